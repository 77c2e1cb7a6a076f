//! Asks the members for their proofs, and finds the exact shares behind a proof that fails.

use super::{Asker, Loss, ShareAuditor, Shortfall, invalid_answer};
use quorate_crypto::{group::Element, possession};
use quorate_rpc::Fault;
use quorate_types::{
    EpochPublic, NodeIndex,
    share_proof::{MAX_BATCH, Presence, ShareId, ShareQuery, ShareReport, proven_groups},
};
use std::collections::BTreeMap;
use tokio::task::{JoinSet, yield_now};

/// A share that one node must prove.
struct Owed {
    /// The position of its epoch on the page.
    position: usize,
    share: ShareId,
    verifying_key: Element,
}

impl ShareAuditor {
    /// Returns each epoch with the results of its members.
    pub(super) async fn prove(
        &mut self,
        epochs: Vec<EpochPublic>,
    ) -> Vec<(EpochPublic, Shortfall)> {
        // Every member begins as unanswered, so a share that is skipped never counts as proven.
        let mut results: Vec<Shortfall> = epochs.iter().map(Shortfall::unanswered).collect();
        let mut owed: BTreeMap<NodeIndex, Vec<Owed>> = BTreeMap::new();
        for (position, public) in epochs.iter().enumerate() {
            let Ok(commitments) = public.decode_commitments() else { continue };
            for member in public.committee.members() {
                let node = member.index;
                // A replacement inherits the index, but not the share.
                if !self.asker.cluster.names(node, &member.identity) {
                    results[position].set(node, Some(Loss::Departed));
                } else if !self.audit.silent.contains_key(&node) {
                    // The key comes from the certificate, never from the node that proves.
                    let verifying_key = commitments.verifying_key(node);
                    owed.entry(node).or_default().push(Owed {
                        position,
                        share: public.into(),
                        verifying_key,
                    });
                }
            }
            // Computing verifying keys is costly, and a coordinator relays requests meanwhile.
            yield_now().await;
        }
        let mut calls = JoinSet::new();
        for (node, owed) in owed {
            let asker = self.asker.clone();
            calls.spawn(async move { (node, asker.examine(node, owed).await) });
        }
        for (node, verdicts) in calls.join_all().await {
            match verdicts {
                Ok(verdicts) => {
                    verdicts.into_iter().for_each(|(at, loss)| results[at].set(node, loss))
                }
                Err(fault) => drop(self.audit.silent.insert(node, fault)),
            }
        }
        epochs.into_iter().zip(results).collect()
    }
}

impl Asker {
    /// Returns the position of each share with its loss, or with `None` if it is proven.
    async fn examine(
        &self,
        node: NodeIndex,
        owed: Vec<Owed>,
    ) -> Result<Vec<(usize, Option<Loss>)>, Fault> {
        let mut verdicts = Vec::new();
        // A report has proofs for two groups, so a mixed batch would leave shares unproven.
        let (ecdsa, non_ecdsa): (Vec<Owed>, Vec<Owed>) =
            owed.into_iter().partition(|owed| owed.verifying_key.group().curve().is_some());
        let mut batches: Vec<&[Owed]> =
            ecdsa.chunks(MAX_BATCH).chain(non_ecdsa.chunks(MAX_BATCH)).collect();
        while let Some(batch) = batches.pop() {
            match (self.check(node, batch).await?, batch) {
                (Some(losses), _) => verdicts.extend(batch.iter().map(|o| o.position).zip(losses)),
                (None, [single]) => verdicts.push((single.position, Some(Loss::Wrong))),
                // A failed proof does not show which share is wrong, so each half is proven again.
                (None, _) => batches.extend(batch.chunks(batch.len().div_ceil(2))),
            }
        }
        Ok(verdicts)
    }

    /// Asks for one proof. Returns `None` if the node has signed a proof that fails.
    async fn check(
        &self,
        node: NodeIndex,
        batch: &[Owed],
    ) -> Result<Option<Vec<Option<Loss>>>, Fault> {
        let shares = batch.iter().map(|owed| owed.share.clone()).collect();
        let query = ShareQuery::Prove { nonce: self.nonce, shares };
        let (claims, proofs) = match self.ask(node, &query).await? {
            ShareReport::Proved { shares, proofs } if shares.len() == batch.len() => {
                (shares, proofs)
            }
            // A damaged store counts as the loss of every share in the batch.
            ShareReport::Damaged => return Ok(Some(vec![Some(Loss::Damaged); batch.len()])),
            _ => return Err(invalid_answer()),
        };
        let context = query.context(self.cluster.fingerprint(), node);
        // Only the shares that the node claims to hold need a proof.
        let held = batch.iter().zip(&claims).filter(|(_, claim)| **claim == Presence::Held);
        let held: Vec<Element> = held.map(|(owed, _)| owed.verifying_key).collect();
        let groups = proven_groups(held.iter().map(Element::group));
        // One proof covers all of those shares that are in the same group.
        let holds = groups.into_iter().zip(&proofs).all(|(group, proof)| {
            let keys = held.iter().copied().filter(|key| key.group() == group);
            possession::verify(group, &context, &keys.collect::<Vec<_>>(), proof).is_ok()
        });
        let losses = claims.iter().map(|claim| match claim {
            Presence::Held => None,
            Presence::Missing => Some(Loss::Missing),
            Presence::Deleted => Some(Loss::Deleted),
        });
        Ok(holds.then(|| losses.collect()))
    }
}
