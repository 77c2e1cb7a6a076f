//! Decides what each caller may read.
//!
//! Operators, coordinators and nodes read everything, and a client reads about the keys that it may
//! use. Strangers read nothing, because anyone with the roster file can connect, and the names of
//! keys and clients reveal much. Refusing a stranger needs no disk access.

use crate::{
    access::{self, Access, groups, mandates},
    core::Core,
    custody::canaries,
    lifecycle::states,
    orders,
    records::{self, ClientStatus, Read, RecordError},
    views,
};
use quorate_crypto::PublicKey;
use quorate_rpc::{
    Fault,
    v1::{
        HeadsResponse, KeyStateResponse, ListKeysRequest, ListKeysResponse, ReadableRequest,
        ReadableResponse, Reader as Kind,
    },
};
use quorate_types::{
    Action, Format, Grantee, GroupName, KeyName, Order, SignedOrder, history::Topic,
};
use std::collections::BTreeMap;

/// The most keys that one call asks about: a page of a list.
const MAX_KEYS: usize = 1000;

/// A caller that the cluster knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// An operator, a coordinator or a node of the newest roster, or this node's own command line.
    Party,
    /// A client, with the groups into which issuers' statements put it.
    Client(PublicKey, Vec<GroupName>),
}

impl Reader {
    /// Identifies a caller; `None` for a stranger or a revoked client.
    pub(crate) fn new(core: &Core, key: PublicKey, statements: &[Vec<u8>]) -> Option<Self> {
        let local = &*core.local;
        let is_node = local.cluster().roster().node_by_identity(&key).is_some();
        if is_node || local.conducts(&key) || key == local.me.identity {
            return Some(Self::Party);
        }
        let status = core.access.clients.status(&key);
        // A revocation overrides every membership in a group.
        if status == Some(ClientStatus::Revoked) {
            return None;
        }
        let (vouched, _) = groups::vouched(&core.access, key, statements);
        let known = status.is_some() || !vouched.is_empty() || core.access.groups.know(&key);
        // A node's administrator reads rosters and canaries, like a client without grants.
        let known = known || canaries::is_administrator(&core.custody, &key);
        known.then(|| Self::Client(key, vouched.into_iter().map(|v| v.group).collect()))
    }

    /// Returns the reader's relation to a key. An expired grant still counts: the client needs the
    /// key's certificate to make the request whose refusal explains the expiry.
    fn reads(&self, access: &Access, name: &KeyName) -> Read<Relation> {
        let Self::Client(client, vouched) = self else { return Ok(Relation::Own) };
        let relation = Self::by_grants(access, name, client, vouched)?;
        if relation == Relation::Own {
            return Ok(relation);
        }
        let over = mandates::over(access, name).map_err(|_| RecordError::Damaged("mandates"))?;
        let Some((_, mandate)) = over else { return Ok(relation) };
        let is_own = mandates::holds(access, &mandate, client, vouched)
            && mandates::owns(&*access.local.store, &mandate.prefix, name)?;
        // To others, a free name under the prefix looks like a taken one.
        let is_tenant = mandates::is_tenant(access, &mandate, client, vouched);
        Ok(match (is_own, is_tenant) {
            (true, _) => Relation::Own,
            (false, true) => relation,
            (false, false) => Relation::Others,
        })
    }

    fn by_grants(
        access: &Access,
        name: &KeyName,
        client: &PublicKey,
        vouched: &[GroupName],
    ) -> Read<Relation> {
        let store = &*access.local.store;
        let is_granted = match access::held(store, name)? {
            Some(list) => list.grants_for(*client).any(|grant| match &grant.to {
                Grantee::Client { .. } => true,
                Grantee::Group(group) => {
                    access.groups.has(group, client) || vouched.contains(group)
                }
            }),
            // Until the first access order, the grants of the creating orders apply.
            None => {
                let creations = records::creations(store, name)?;
                if creations.is_empty() {
                    return Ok(Relation::Unknown);
                }
                creations.iter().any(|create| create.grant(client).is_some())
            }
        };
        Ok(if is_granted { Relation::Own } else { Relation::Others })
    }

    /// Returns the reader's relation to a key, given its unparsed name or an alias.
    fn reads_named(&self, access: &Access, name: &str) -> Result<Relation, Fault> {
        // The function that looks the key up reports an invalid name.
        let Ok(name) = KeyName::new(name) else { return Ok(Relation::Unknown) };
        // Resolve the alias first. Otherwise it would count as an unknown key, and bypass the
        // check.
        let key = states::alias(&*access.local.store, &name);
        let reads = key.and_then(|key| self.reads(access, key.as_ref().unwrap_or(&name)));
        reads.map_err(|e| e.fault(&access.local))
    }

    /// Returns whether the reader may read every order of a topic.
    pub(crate) fn reads_topic(&self, access: &Access, topic: &Topic) -> Read<bool> {
        Ok(match (self, topic) {
            (Self::Party, _) => true,
            (_, Topic::Key(name)) => self.reads(access, name)? == Relation::Own,
            (Self::Client(own, _), Topic::Client(client)) => own == client,
            _ => false,
        })
    }

    /// Refuses a client that asks about a key of others.
    pub(crate) fn must_read(&self, access: &Access, name: &str) -> Result<(), Fault> {
        match self.reads_named(access, name)? {
            Relation::Own | Relation::Unknown => Ok(()),
            Relation::Others => Err(Fault::not_granted()),
        }
    }
}

/// The relation between a reader and a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// The reader may use it, or reads everything.
    Own,
    /// The key is granted only to others.
    Others,
    /// No key has this name.
    Unknown,
}

/// Returns the records of a key version. Any client gets them, unless a holder has made the key.
pub(crate) fn get_key(
    access: &Access,
    reader: &Reader,
    name: &str,
    version: u32,
) -> Result<quorate_rpc::v1::GetKeyResponse, Fault> {
    let local = &*access.local;
    if let (Reader::Client(..), Ok(key)) = (reader, KeyName::new(name)) {
        let birth = records::record(&*local.store, &key, quorate_types::KeyVersion::FIRST);
        let birth = birth.map_err(|e| e.fault(local))?;
        if birth.is_some_and(|birth| quorate_types::mandate::is_mandated(&birth.order.0.body))
            && reader.reads_named(access, name)? != Relation::Own
        {
            return Err(views::no_record());
        }
    }
    views::get_key(local, name, version)
}

/// Returns a page of the keys that the reader may see.
pub(crate) fn list_keys(
    access: &Access,
    reader: &Reader,
    page: &ListKeysRequest,
) -> Result<ListKeysResponse, Fault> {
    views::list_keys(&access.local, page, |name| Ok(reader.reads(access, name)? == Relation::Own))
}

/// Returns the state of a key, like [`views::key_state`], if the reader may see it.
pub(crate) fn key_state(
    access: &Access,
    reader: &Reader,
    name: &str,
) -> Result<KeyStateResponse, Fault> {
    reader.must_read(access, name)?;
    let mut shown = views::key_state(&access.local, name)?;
    if *reader != Reader::Party {
        // Drop the orders about groups, which would reveal the other members.
        shown.access.retain(|order| action_of(order).is_some_and(|a| a.key().is_some()));
    }
    Ok(shown)
}

/// Returns the heads of the policy chain and, unless `key` is empty, of that key's chains.
pub(crate) fn heads(access: &Access, reader: &Reader, key: &str) -> Result<HeadsResponse, Fault> {
    reader.must_read(access, key)?;
    let (policy, head, rotation) = orders::heads(&access.local, key)?;
    let (order, rotation_order) =
        if key.is_empty() { (None, None) } else { orders::head_orders(&access.local, key)? };
    Ok(HeadsResponse {
        policy_head: policy.0.to_vec(),
        key_head: head.0.to_vec(),
        key_order: order.map(|order| order.to_bytes()).unwrap_or_default(),
        rotation_head: rotation.0.to_vec(),
        rotation_order: rotation_order.map(|order| order.to_bytes()).unwrap_or_default(),
    })
}

/// Returns a page of orders, like [`orders::list`]. A client sees only those about its keys and
/// itself.
pub(crate) fn list_orders(
    access: &Access,
    reader: &Reader,
    after: u64,
    size: u32,
) -> Result<(Vec<Vec<u8>>, u64), Fault> {
    let (page, next) = orders::list(&access.local, after, size)?;
    let Reader::Client(client, _) = reader else { return Ok((page, next)) };
    // Cache the decision for each key, since a page can have a thousand orders about one.
    let mut read: BTreeMap<KeyName, bool> = BTreeMap::new();
    let mut visible = Vec::new();
    for order in page {
        let Some(action) = action_of(&order) else { continue };
        let is_own = match action.key() {
            Some(key) => match read.get(key) {
                Some(reads) => *reads,
                None => {
                    let reads = reader.reads(access, key).map_err(|e| e.fault(&access.local))?
                        == Relation::Own;
                    read.insert(key.clone(), reads);
                    reads
                }
            },
            // An order without a key is visible only to the client that it concerns.
            None => action.client() == Some(client),
        };
        if is_own {
            visible.push(order);
        }
    }
    // The cursor is that of the unfiltered page, so an empty page need not be the last.
    Ok((visible, next))
}

fn action_of(order: &[u8]) -> Option<Action> {
    let signed = SignedOrder::from_bytes(order).ok()?;
    Order::from_bytes(&signed.0.body).ok().map(|order| order.action)
}

/// Reports to a coordinator what one of its callers may read.
pub(crate) fn readable(core: &Core, request: &ReadableRequest) -> Result<ReadableResponse, Fault> {
    let identity = quorate_rpc::array32("identity", &request.identity)?;
    // An invalid public key belongs to no client, so its caller is a stranger.
    let Ok(identity) = PublicKey::from_bytes(identity) else {
        return Ok(ReadableResponse::default());
    };
    if request.keys.len() > MAX_KEYS {
        return Err(Fault::invalid(format!("at most {MAX_KEYS} keys are asked about at once")));
    }
    let Some(reader) = Reader::new(core, identity, &request.statements) else {
        return Ok(ReadableResponse::default());
    };
    if reader == Reader::Party {
        // A party reads every key, so its answer needs no list.
        return Ok(ReadableResponse { reader: Kind::Party.into(), ..ReadableResponse::default() });
    }
    let mut own_positions = Vec::new();
    let mut unknown = Vec::new();
    // The response refers to keys by their positions in the request.
    for (at, name) in (0..).zip(&request.keys) {
        match reader.reads_named(&core.access, name)? {
            Relation::Own => own_positions.push(at),
            Relation::Unknown => unknown.push(at),
            Relation::Others => {}
        }
    }
    Ok(ReadableResponse { reader: Kind::Client.into(), own: own_positions, unknown })
}
