//! Refreshes the RSA keys of a recovery, whose pieces have come back as they were saved.
//!
//! The orders follow from the plan alone. So each operator derives the same bytes, and only signatures
//! travel in the folder.

use crate::{
    draft::{Admin, AdminError},
    operator::Operator,
    recovery::{Folder, RecoveryError, run::Holdings},
    submit::delivery::CarriedOut,
};
use futures_util::future::join_all;
use quorate_crypto::hash::Label;
use quorate_recovery::{Recovery, VersionId, refresh_nonce, volume::Volume};
use quorate_sdk::internal::now;
use quorate_types::{
    Action, Format, Hash, KeyName, Order, Reshare, Signed, SignedOrder, VerifiedOrder,
    order::{NUMBERS_PER_ORDER, order_hash},
};
use std::collections::BTreeMap;

/// The keys that are refreshed concurrently. Each costs every node a dozen exponentiations or more.
const AT_ONCE: usize = 8;

/// The refreshes that are still to be made.
#[derive(Debug)]
pub(super) struct Refreshes {
    /// Those of each key, in the sequence of its chain.
    lanes: BTreeMap<KeyName, Vec<Refresh>>,
}

#[derive(Debug)]
struct Refresh {
    version: VersionId,
    order: Order,
    /// Whether every member has proven its share. The refresh needs them all.
    has_all_members: bool,
}

/// The versions that were refreshed, and the keys that could not be, with an unsigned reason.
pub(super) type Refreshed = (Vec<VersionId>, BTreeMap<KeyName, String>);

impl Refreshes {
    pub(super) fn new(operator: &Operator, recovery: &Recovery, holdings: &Holdings) -> Self {
        let mut moves: BTreeMap<KeyName, Vec<(&VerifiedOrder, &Reshare)>> = BTreeMap::new();
        for order in recovery.moves() {
            if let Some(to) = order.reshare().filter(|to| is_rsa(to)) {
                moves.entry(to.name.clone()).or_default().push((order, to));
            }
        }
        // A version that is awaited still needs its move at the head of the chain.
        moves.retain(|_, moves| moves.iter().all(|(_, to)| holdings.is_back(to)));
        let roster = operator.cluster().roster_hash();
        let is_valid = |order: &Order| order.roster_hash == roster && order.expires_at > now();
        let lanes = moves.into_iter().map(|(key, moves)| {
            let open = (moves.iter().zip(orders(&moves)))
                .filter(|((_, to), order)| !holdings.has_moved(to) && is_valid(order))
                .map(|((_, to), order)| Refresh {
                    version: (to.name.clone(), to.version),
                    order,
                    has_all_members: holdings.lacking(to).is_empty(),
                });
            (key, open.collect::<Vec<_>>())
        });
        Self { lanes: lanes.filter(|(_, open)| !open.is_empty()).collect() }
    }

    /// Adds this operator's signatures to the folder, and carries out the orders that have their quorum.
    pub(super) async fn carry_out(
        &self,
        operator: &Operator,
        folder: &Folder,
    ) -> Result<Refreshed, RecoveryError> {
        let mut result = Refreshed::default();
        if self.lanes.is_empty() {
            return Ok(result);
        }
        let signed = self.sign(operator, folder)?;
        let lanes: Vec<_> = self.lanes.iter().collect();
        for lanes in lanes.chunks(AT_ONCE) {
            let runs: Vec<_> =
                lanes.iter().map(|(key, lane)| submit(operator, key, lane, &signed)).collect();
            for ((key, _), (done, failure)) in lanes.iter().zip(join_all(runs).await) {
                result.0.extend(done);
                result.1.extend(failure.map(|error| ((*key).clone(), error.to_string())));
            }
        }
        Ok(result)
    }

    /// Returns the orders that have their quorum with this operator's signature.
    fn sign(
        &self,
        operator: &Operator,
        folder: &Folder,
    ) -> Result<BTreeMap<VersionId, SignedOrder>, RecoveryError> {
        let cluster = operator.cluster();
        let (roster, fingerprint) = (cluster.roster(), cluster.fingerprint());
        let own = roster.operator(&operator.identity().public());
        let own = own.ok_or(RecoveryError::NotOperator)?;
        let earlier: Vec<SignedOrder> = folder.refreshes().all().collect();
        let (mut volume, mut complete) = (Volume::default(), BTreeMap::new());
        for refresh in self.lanes.values().flatten() {
            let mut signed = Signed::unsigned(refresh.order.to_bytes());
            operator.sign(&mut signed, Label::SIG_ORDER)?;
            volume.push(&SignedOrder(signed.clone()));
            let body = signed.body.clone();
            // Only valid signatures are taken, so that no file can spoil the order.
            for SignedOrder(copy) in earlier.iter().filter(|copy| copy.0.body == body) {
                let valid = roster.operator_signers(copy, Label::SIG_ORDER, fingerprint);
                let others = roster.operators.iter().filter(|other| other.key != own.key);
                for other in others.filter(|other| valid.contains(&other.key)) {
                    other.entries_in(copy).into_iter().for_each(|entry| signed.add(entry));
                }
            }
            let signed = SignedOrder(signed);
            if VerifiedOrder::verify(&cluster, &signed).is_ok() {
                complete.insert(refresh.version.clone(), signed);
            }
        }
        folder.write_refreshes(&own.plain_name(), &volume.finish())?;
        Ok(complete)
    }
}

pub(super) fn is_rsa(to: &Reshare) -> bool {
    to.committee.layer().is_some_and(|layer| layer.rsa_public_key().is_some())
}

/// Derives one refresh for each of a key's moves. They continue its chain, and keep its committees.
fn orders(moves: &[(&VerifiedOrder, &Reshare)]) -> Vec<Order> {
    let Some((last, to)) = moves.iter().max_by_key(|(_, to)| to.first_number) else {
        return Vec::new();
    };
    let (mut predecessor, mut first_number) = (last.hash(), to.first_number);
    let nonce = refresh_nonce(last.order());
    let refresh = |(moved, to): &(&VerifiedOrder, &Reshare)| {
        first_number = first_number.saturating_add(NUMBERS_PER_ORDER);
        // A member that was left out would keep its old pieces.
        let q = u16::try_from(to.committee.size()).expect("members have indices of 16 bits");
        let action = Action::Reshare(Reshare { q, first_number, ..(*to).clone() });
        let order = Order { nonce, predecessor, action, ..moved.order().clone() };
        predecessor = hash(&order);
        order
    };
    moves.iter().map(refresh).collect()
}

/// Submits the refreshes of one key, up to the first that lacks signatures or fails.
async fn submit(
    operator: &Operator,
    key: &KeyName,
    lane: &[Refresh],
    signed: &BTreeMap<VersionId, SignedOrder>,
) -> (Vec<VersionId>, Option<AdminError>) {
    let mut done = Vec::new();
    for refresh in lane {
        let Some(signed) = signed.get(&refresh.version) else { break };
        if let Err(error) = Box::pin(submit_one(operator, key, refresh, signed)).await {
            return (done, Some(error));
        }
        done.push(refresh.version.clone());
    }
    (done, None)
}

async fn submit_one(
    operator: &Operator,
    key: &KeyName,
    refresh: &Refresh,
    signed: &SignedOrder,
) -> Result<(), AdminError> {
    if !refresh.has_all_members {
        return Err(AdminError::Invalid("a member has not proven its share".into()));
    }
    // After any other order, this one would fork the chain.
    let head = operator.heads(Some(key)).await?.key;
    if head != refresh.order.predecessor && head != hash(&refresh.order) {
        return Err(AdminError::Stale("another order has followed the recovery".into()));
    }
    match Admin::new(operator).submit(signed).await? {
        CarriedOut::Moved(_) => Ok(()),
        _ => Err(AdminError::Invalid("no coordinator has moved the shares".into())),
    }
}

fn hash(order: &Order) -> Hash {
    order_hash(&order.fingerprint, &order.to_bytes())
}
