//! Decides how much of an order the node takes, and counts the peers that vouch for late ones.

use super::Authority;
use crate::{
    cooling,
    keys::Keys,
    local::Local,
    owner,
    records::{self, Read},
    sync::lock,
};
use quorate_recovery::last_recovery;
use quorate_rpc::{Fault, FaultKind, v1::VouchRequest};
use quorate_types::{
    Attested, Format, Hash, KeyName, KeyVersion, OrderError, VerifiedOrder,
    authority::{
        About, Acknowledgement, Holds, Query,
        belief::{Belief, is_by_newest_operators},
        proof::{Admission, admission},
    },
    roster::MAX_NODES,
};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Mutex,
};

/// The most orders whose acknowledgements are remembered. A coordinator sends them just before the
/// orders, so forgetting costs one more round.
const MAX_VOUCHED: usize = 64 * 1024;

/// The number of peers that have acknowledged each order, and the roster in which they were counted.
#[derive(Default)]
pub(crate) struct Vouched(Mutex<HashMap<Hash, (Hash, usize)>>);

impl Vouched {
    fn note(&self, order: Hash, roster: Hash, peers: usize) {
        let mut counts = lock(&self.0);
        if counts.len() >= MAX_VOUCHED {
            counts.clear();
        }
        let known = counts.get(&order).filter(|(counted_in, _)| *counted_in == roster);
        let peers = known.map_or(peers, |(_, known)| peers.max(*known));
        counts.insert(order, (roster, peers));
    }

    /// Notes an order for which the node needs no peers.
    pub(crate) fn note_own(&self, order: Hash, roster: Hash) {
        self.note(order, roster, usize::MAX);
    }

    /// Counts an order's acknowledgements for its predecessor too. It gets no more than those, since
    /// liars can acknowledge an order that names any hash.
    pub(crate) fn note_predecessor(&self, predecessor: Hash, order: &Hash, roster: Hash) {
        self.note(predecessor, roster, self.peers(order, &roster));
    }

    pub(crate) fn peers(&self, order: &Hash, roster: &Hash) -> usize {
        let counts = lock(&self.0);
        counts.get(order).filter(|(counted_in, _)| counted_in == roster).map_or(0, |(_, n)| *n)
    }
}

/// Counts the peers that have signed that they applied the orders of a query, or compares a dealer's
/// policy.
pub(crate) fn vouch(authority: &Authority, request: &VouchRequest) -> Result<(), Fault> {
    let query = Query::from_bytes(&request.query).map_err(|e| Fault::invalid(e.to_string()))?;
    let About::Orders(orders, _) = query.about else {
        return super::inheritance::inherit(authority, &query, request);
    };
    let cluster = authority.local.cluster();
    let mut signers = BTreeSet::new();
    let mut counts = vec![(0, 0); orders.len()];
    for bytes in request.answers.iter().take(MAX_NODES) {
        let Ok(answer) = Attested::<Acknowledgement>::from_bytes(bytes) else { continue };
        if answer.answers(&request.query, authority.local.fingerprint(), cluster.roster())
            && signers.insert(answer.node)
        {
            for ((whole, narrowed), holds) in counts.iter_mut().zip(&answer.body.holds) {
                *whole += usize::from(*holds == Holds::Whole);
                *narrowed += usize::from(*holds == Holds::Withdrawals);
            }
        }
    }
    for (order, (peers, narrowed)) in orders.into_iter().zip(counts) {
        if narrowed > 0 {
            authority.narrowed.note(order, cluster.roster_hash(), narrowed);
        }
        if peers == 0 {
            continue;
        }
        authority.vouched.note(order, cluster.roster_hash(), peers);
        if cooling::is_open(&authority.local, &order)
            && cooling::heeds_peers(&authority.local, &order)?
            && super::peers::has_waited(
                authority,
                &order,
                cooling::key_of(&authority.local, &order)?.as_ref(),
            )?
        {
            cooling::pass(&authority.local, &order)?;
        }
    }
    Ok(())
}

/// Decides about an order that the node does not hold.
pub(crate) fn decide(authority: &Authority, order: &VerifiedOrder) -> Result<Admission, Fault> {
    let local = &*authority.local;
    let cluster = local.cluster();
    let is_acknowledged = is_vouched(authority, &order.hash(), order.order().action.key())?;
    // Earlier releases acknowledge nothing, and a node that joins among them needs their orders.
    let precedes_node = !cluster.has_seal()
        && local.has_joined_after(order.order().roster_version)
        && is_by_newest_operators(&cluster, order);
    let seal = authority.seal.get();
    let belief = Belief::new(&cluster, &seal);
    if !is_acknowledged
        && is_about_namesake(local, order).map_err(|e| e.fault(local))?
        && !belief.is_sealed(&order.hash())
    {
        return Ok(Admission::Unproven);
    }
    let admission =
        admission(&cluster, belief, order, local.now().wall, is_acknowledged || precedes_node);
    if admission == Admission::Whole && order.is_mandated() {
        let is_proven = is_acknowledged || belief.is_sealed(&order.hash());
        super::mandated::admit(authority, order, is_proven)?;
    }
    // No seal has a vetoed order, but its withdrawals outlast its signers.
    if matches!(admission, Admission::Unbelieved | Admission::Unproven)
        && order.order().action.revises().is_some()
        && !order.is_mandated()
        && local.has_joined_after(order.order().roster_version)
        && super::peers::could_deal(
            authority,
            authority.narrowed.peers(&order.hash(), &cluster.roster_hash()),
        )?
    {
        return Ok(Admission::Withdrawals);
    }
    Ok(admission)
}

/// Returns whether an order names a key from before the recovery that freed the name for today's key.
fn is_about_namesake(local: &Local, order: &VerifiedOrder) -> Read<bool> {
    let (stated, cluster, store) = (order.order(), local.cluster(), &*local.store);
    let is_late = stated.roster_version < cluster.sealing_roster().version;
    let Some(name) = stated.action.key().filter(|_| is_late) else { return Ok(false) };
    let founding = match records::record(store, name, KeyVersion::FIRST)? {
        Some(birth) => Some(birth.order),
        // A node outside the committee may have the order alone.
        None => records::newest_order(store, name, None)?,
    };
    let Some(founding) = founding else { return Ok(false) };
    let founding = records::parse_order(&founding)?;
    Ok(founding.action.create_key().is_some_and(|create| create.version == KeyVersion::FIRST)
        && stated.roster_version < last_recovery(&cluster, founding.roster_version))
}

/// Returns whether so many peers have acknowledged a hash that one of them is honest.
fn is_vouched(authority: &Authority, hash: &Hash, key: Option<&KeyName>) -> Result<bool, Fault> {
    let local = &*authority.local;
    let peers = authority.vouched.peers(hash, &local.cluster().roster_hash());
    // Finding the threshold can read all keys, so it waits for an order that needs it.
    Ok(peers > 0
        && peers >= threshold(&authority.keys, key).map_err(|e| e.fault(local))?
        && !owner::could_be_outside(local, peers)?)
}

/// Refuses an order unless the node may take all of it.
pub(crate) fn check(authority: &Authority, order: &VerifiedOrder) -> Result<(), Fault> {
    match decide(authority, order)? {
        Admission::Whole => super::widening::check(authority, order),
        other => Err(refusal(&authority.local, order, other)),
    }
}

/// Explains why the node does not take the whole order.
pub(crate) fn refusal(local: &Local, order: &VerifiedOrder, admission: Admission) -> Fault {
    let named = order.order().roster_version;
    let newest = local.cluster().roster().version;
    let text = match (admission, order.check_fresh(local.now().wall)) {
        (Admission::Unbelieved, _) => format!(
            "the order names roster version {named}, its signers are no operators any more, and \
             the seal of the rosters does not have it; make a new order"
        ),
        (_, Err(error)) => return order_fault(&error),
        (_, Ok(())) => format!(
            "the order names roster version {named}, the newest known here is {newest}; make a \
             new order{}",
            if order.order().action.revises().is_some() {
                ". What this one takes away may be in effect"
            } else {
                ""
            }
        ),
    };
    Fault::new(FaultKind::FailedPrecondition, text)
}

/// Returns the number of peers among which one is honest: the threshold of the key's newest version,
/// or else the highest in use. An order never supplies it, since its signers could state any.
pub(crate) fn threshold(keys: &Keys, key: Option<&KeyName>) -> Read<usize> {
    let store = &*keys.local.store;
    let mut own = None;
    if let Some(name) = key
        && let Some(version) = records::newest_version(store, name)?
    {
        let record = records::newest(store, name, version)?;
        let record =
            record.map_or_else(|| records::record(store, name, version), |r| Ok(Some(r)))?;
        own = record.map(|record| record.certificate.public.committee.threshold());
    }
    let nodes = keys.local.cluster().roster().nodes.len();
    // A node without shares knows no threshold.
    let threshold = own.or_else(|| keys.greatest_threshold());
    Ok(threshold.map_or(nodes / 2 + 1, |t| t.as_usize()).min(nodes - 1))
}

pub(crate) fn order_fault(error: &OrderError) -> Fault {
    let kind = match error {
        OrderError::Codec(_) | OrderError::Rule(_) => FaultKind::InvalidArgument,
        OrderError::Signatures { .. } => FaultKind::PermissionDenied,
        OrderError::Cluster { .. } | OrderError::Roster(_) | OrderError::Expired(_) => {
            FaultKind::FailedPrecondition
        }
    };
    Fault::new(kind, error.to_string())
}
