//! Decides whether a reader may see all that its query selects.
//!
//! Operators and named readers see every use. A client sees its own requests and the tallies of its
//! refusals, and a signer also sees the revocation lists that others have signed with its key. The
//! decision depends on the query and never on the log, so a refusal reveals nothing about other
//! clients' requests.

use crate::{
    access,
    core::Core,
    records::{self, Read},
    views::readers::Reader,
};
use quorate_board::{Section, readers};
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_types::{
    Grantee, GroupName, KeyGrant, KeyName, Operation, Purpose, SetAccess, uses::UseQuery,
};

/// A reader's access to the log during one call.
pub(super) struct Sight<'a> {
    core: &'a Core,
    /// The client with the groups that issuers vouch for; `None` for a reader of everything.
    client: Option<(PublicKey, Vec<GroupName>)>,
}

/// The answer that a query gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// All that the query asks for.
    Whole,
    /// The key's revocation lists, on a page that is marked as incomplete.
    ///
    /// `ca crl` of 0.1.4 and earlier looks for them among all uses of the key. After a refusal it
    /// would sign, and make the certificates on those lists valid again.
    ListsOnly,
    /// None, since the query can select another client's request.
    Refusal,
}

impl<'a> Sight<'a> {
    pub(super) fn new(
        core: &'a Core,
        reader: PublicKey,
        statements: &[Vec<u8>],
    ) -> Result<Self, Fault> {
        let local = &*core.local;
        let client = match Reader::new(core, reader, statements).ok_or_else(Fault::stranger)? {
            Reader::Client(client, _) if is_named_reader(core, &client)? => None,
            Reader::Client(client, vouched) => Some((client, vouched)),
            Reader::Party if local.conducts(&reader) || reader == local.me.identity => None,
            // A seized node must not learn the uses in which it took no part.
            Reader::Party => return Err(Fault::denied("nodes do not read one another's logs")),
        };
        Ok(Self { core, client })
    }

    /// Returns whether the reader may ask about a key at all.
    pub(super) fn owns(&self, key: &KeyName) -> Result<bool, Fault> {
        let grants = || self.grants(key).map_err(|e| e.fault(&self.core.local));
        Ok(self.client.is_none() || !grants()?.is_empty())
    }

    pub(super) fn answer(&self, query: &UseQuery, refuses_partial: bool) -> Result<Answer, Fault> {
        let Some((client, _)) = &self.client else { return Ok(Answer::Whole) };
        // An empty range asks only for the log's size, or for a key's orders.
        if query.selection.client == Some(*client) || query.indices.is_empty() {
            return Ok(Answer::Whole);
        }
        let Some(key) = &query.selection.key else { return Ok(Answer::Refusal) };
        if !self.signs_with(key).map_err(|e| e.fault(&self.core.local))? {
            return Ok(Answer::Refusal);
        }
        if query.wants_lists() {
            return Ok(Answer::Whole);
        }
        if !refuses_partial && may_be_search_for_lists(query) {
            return Ok(Answer::ListsOnly);
        }
        Ok(Answer::Refusal)
    }

    /// A grant's context and claims do not count: any list of the key replaces all others.
    fn signs_with(&self, key: &KeyName) -> Read<bool> {
        let creations = records::creations(&*self.core.local.store, key)?;
        let signs = |grant: &KeyGrant| {
            grant.operations.is_empty()
                || grant.operations.contains(&Operation::Sign)
                || grant.operations.contains(&Operation::SignDigest)
        };
        Ok(creations.iter().any(|create| create.purpose == Purpose::Sign)
            && self.grants(key)?.iter().any(signs))
    }

    /// Loads the reader's unexpired grants for a key.
    fn grants(&self, key: &KeyName) -> Read<Vec<KeyGrant>> {
        let Some((client, vouched)) = &self.client else { return Ok(Vec::new()) };
        let (store, now) = (&*self.core.local.store, self.core.local.now().wall);
        let lists = match access::held(store, key)? {
            Some(access) => vec![access],
            // The issue time only distinguishes "never" from a distant end, and both lie ahead.
            None => (records::creations(store, key)?.iter())
                .map(|create| SetAccess::initial(create, now))
                .collect(),
        };
        let applies = |grant: &&KeyGrant| {
            grant.until.is_none_or(|until| now <= until)
                && match &grant.to {
                    Grantee::Client { .. } => true,
                    Grantee::Group(group) => {
                        // A member is named by an order, or vouched for by an issuer.
                        self.core.access.groups.has(group, client) || vouched.contains(group)
                    }
                }
        };
        let held = lists.iter().flat_map(|access| access.grants_for(*client).filter(applies));
        Ok(held.cloned().collect())
    }
}

/// Returns the refusal of a query that can select another client's request.
pub(super) fn refusal(client: &PublicKey) -> Fault {
    Fault::denied(format!(
        "a client reads only its own requests: select them with `--client {client}`, or have \
         operators name this client under `readers` in the cluster's file"
    ))
}

fn is_named_reader(core: &Core, client: &PublicKey) -> Result<bool, Fault> {
    let sheet = core.local.sheet(Section::Cooling)?;
    Ok(readers::in_force(&sheet).0.iter().any(|reader| reader.client == *client))
}

/// Returns whether a query has the form in which `ca crl` of 0.1.4 reads forward from a time, or
/// then looks for further entries about what it has found.
fn may_be_search_for_lists(query: &UseQuery) -> bool {
    let selection = &query.selection;
    selection.since.is_some()
        && (selection.until.is_none() || !selection.ids.is_empty())
        && selection.client.is_none()
        && selection.operation.is_none()
        && !selection.legal
        && !query.newest_first
}
