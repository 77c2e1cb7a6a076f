//! Makes policy travel with shares: a node that joins a key's committee signs no receipt until it holds
//! what each dealer holds about the key's use.
//!
//! Otherwise a coordinator could keep withdrawals from the new members, and they would serve the
//! clients of the key's first day.

use super::{Authority, answers::holds, peers, restrictions};
use crate::{
    access::Access,
    records::{self, Read, RecordError, Scan, is_held, tag, values},
    sync::lock,
};
use quorate_ceremony::{Request, VersionState, message::ReceiveRequest};
use quorate_crypto::PublicKey;
use quorate_rpc::{Fault, FaultKind, v1::VouchRequest};
use quorate_store::{Store, Tree};
use quorate_types::{
    Action, Attested, Format, Grantee, Hash, KeyName, KeyVersion, NodeIndex, Revised, Terms,
    authority::{
        About, Holds, Query,
        lineage::is_marked,
        policy::{MAX_REVOKED, Policy, Stated, Tag, dealing_nonce, tag as client_tag},
    },
};
use std::{collections::HashSet, sync::Mutex};

/// The most dealers' statements that are remembered. Each is used within a second.
const MAX_INHERITED: usize = 16 * 1024;

/// The dealings whose dealers' policy this node has been shown, and holds.
#[derive(Default)]
pub(crate) struct Inherited(Mutex<HashSet<([u8; 32], NodeIndex, KeyName)>>);

/// States what this node holds about the use of a key, without what a seal has put aside.
pub(super) fn policy(access: &Access, name: &KeyName, nonce: &[u8; 32]) -> Read<Policy> {
    let store = &*access.local.store;
    let mut subjects = vec![Revised::Access(name.clone()), Revised::KeyState(name.clone())];
    let grants = crate::access::held(store, name)?.map(|list| list.grants).unwrap_or_default();
    subjects.extend(grants.into_iter().filter_map(|grant| match grant.to {
        Grantee::Group(group) => Some(Revised::Group(group)),
        Grantee::Client { .. } => None,
    }));
    let mut orders = Vec::new();
    for subject in subjects {
        let value = values::read(store, &subject)?;
        for link in value.base.into_iter().chain(value.narrowing) {
            if !is_held(store, &link.hash)? {
                let revision = link.rank().revision;
                orders.push(Stated { subject: subject.clone(), revision, order: link.hash });
            }
        }
    }
    orders.extend(
        restrictions::state(&access.local, name).map_err(|_| RecordError::Damaged("posting"))?,
    );
    let unbelieved = held_revocations(&*access.local.store)?;
    let revoked =
        access.clients.revoked().into_iter().filter(|client| !unbelieved.contains(client));
    let revoked: Vec<Tag> = revoked.map(|client| client_tag(nonce, &client)).collect();
    if revoked.len() > MAX_REVOKED {
        return Err(RecordError::Damaged("list of revoked clients: it is too long"));
    }
    Ok(Policy { orders, revoked })
}

fn held_revocations(store: &dyn Store) -> Read<Vec<PublicKey>> {
    let mut clients = Vec::new();
    for record in Scan::new(store, Tree::Orders, tag::HELD) {
        let hash = Hash(record?.0[1..].try_into().map_err(|_| RecordError::Damaged("held order"))?);
        if let Some(signed) = records::order(store, &hash)?
            && let Action::RevokeClient { client } = records::parse_order(&signed)?.action
            && is_held(store, &hash)?
        {
            clients.push(client);
        }
    }
    Ok(clients)
}

/// Compares a dealer's statement with what this node holds, and remembers it if nothing is missing.
pub(super) fn inherit(
    authority: &Authority,
    query: &Query,
    request: &VouchRequest,
) -> Result<(), Fault> {
    let local = &*authority.local;
    let cluster = local.cluster();
    let answer = request.answers.first().and_then(|b| Attested::<Policy>::from_bytes(b).ok());
    let answer =
        answer.filter(|a| a.answers(&request.query, local.fingerprint(), cluster.roster()));
    let (Some(answer), About::Policy(key)) = (answer, &query.about) else {
        return Err(Fault::invalid("no node of the newest roster has signed this policy"));
    };
    let lacks = |what: String| {
        let text = format!("this node lacks {what} that dealer {} holds", answer.node);
        Err(Fault::new(FaultKind::FailedPrecondition, text))
    };
    for stated in &answer.body.orders {
        if !restrictions::obeys(authority, stated)?
            && !obeys(&*local.store, stated).map_err(|e| e.fault(local))?
        {
            let order = stated.order.short();
            return lacks(match restrictions::is_posting(stated) {
                true => format!("the freeze or rule {order}"),
                false => format!("order {order} (a new order about its subject replaces it)"),
            });
        }
    }
    let own: HashSet<Tag> =
        authority.access.clients.revoked().iter().map(|c| client_tag(&query.nonce, c)).collect();
    if !answer.body.revoked.iter().all(|client| own.contains(client)) {
        return lacks("a revocation".into());
    }
    let mut inherited = lock(&authority.inherited.0);
    if inherited.len() >= MAX_INHERITED {
        inherited.clear();
    }
    inherited.insert((query.nonce, answer.node, key.clone()));
    Ok(())
}

/// Returns whether this node allows no more than an order does, or holds a successor of it.
fn obeys(store: &dyn Store, stated: &Stated) -> Read<bool> {
    let value = values::read(store, &stated.subject)?;
    Ok(match holds(store, &stated.order)? {
        Holds::Whole => true,
        // An order that only narrows does not bring its pending deletion along.
        Holds::Withdrawals => {
            value.narrowing.iter().any(|link| link.hash == stated.order && link.rank().keeps)
        }
        // An unmarked order follows all lower revisions.
        Holds::No => value
            .base
            .is_some_and(|base| !is_marked(&base.order) && base.rank().revision > stated.revision),
    })
}

/// Returns whether a request would give this node a share before it has its dealers' policy.
pub(crate) fn is_awaited(
    authority: &Authority,
    request: &Request,
    state: &VersionState,
) -> Read<bool> {
    let Request::Receive(receive) = request else { return Ok(false) };
    let has_received =
        state.standing.live(receive.subject.number).is_some_and(|l| l.epoch.is_some());
    // Before the first seal, dealers and coordinators may run a release that states no policy.
    if has_received || !authority.local.cluster().has_seal() || !joins(authority, receive, state)? {
        return Ok(false);
    }
    let inherited = lock(&authority.inherited.0);
    let key = &receive.subject.key;
    let is_known = |dealing: &quorate_types::SignedDealing| {
        inherited.contains(&(dealing_nonce(dealing), dealing.dealer, key.clone()))
    };
    Ok(!receive
        .bundle
        .iter()
        .filter(|dealing| ![authority.local.index(), NodeIndex::OWNER].contains(&dealing.dealer))
        .all(is_known))
}

/// Returns whether a share would put this node among others than those who were told of its rules.
fn joins(authority: &Authority, receive: &ReceiveRequest, state: &VersionState) -> Read<bool> {
    let Some(parent) = &receive.parent else {
        if receive.subject.version == KeyVersion::FIRST {
            return Ok(peers::is_newcomer(authority));
        }
        let served = records::versions_prefix(tag::SERVING, &receive.subject.key);
        return Ok(authority.local.store.scan(Tree::Records, &served, None, 1)?.is_empty());
    };
    let parent = &parent.certificate.public;
    let order = state.order.as_ref().map(records::parse_order).transpose()?;
    let terms = order.as_ref().and_then(|order| Terms::stated(&order.action));
    // A refresh leaves every acknowledgement in the committee in which it was counted.
    let is_refresh = state.standing.holds_active(parent.epoch)
        && terms.is_some_and(|terms| *terms.committee == parent.committee);
    Ok(!is_refresh)
}
