//! Log before release: an answer counts only with the cosignatures that its key demands.
//!
//! The client knows a demand from the key's pinned state. It fetches the state only when answers
//! disagree with it, so a key without demands costs no call.

use crate::{
    client::Inner,
    error::Error,
    network::{
        api::node_index,
        transport::{Details, Replies, Reply, ReplyOutcome},
    },
    request::Call,
};
use quorate_crypto::MAX_COMMITTEE;
use quorate_types::{Demands, Format, Hash, KeyName, Operation};
use quorate_witness::{NodeLog, Release};

impl Inner {
    /// Returns the demands in a key's pinned state.
    pub(crate) fn pinned_demands(&self, name: &KeyName) -> Result<Demands, Error> {
        // The lock is held while the pin is read, so a concurrent `forget` is never undone.
        let mut known = self.demands.lock();
        if let Some(demands) = known.get(name) {
            return Ok(*demands);
        }
        let order = self.pinned_state(name)?;
        let demands = order.and_then(|order| Some(order.key_state()?.demands()));
        Ok(*known.entry(name.clone()).or_insert(demands.unwrap_or_default()))
    }
}

impl Call<'_> {
    /// Removes the answers that lack the demanded cosignatures. Returns
    /// their nodes, which are not blamed, since a coordinator can remove a proof.
    pub(crate) async fn drop_unreleased(
        &self,
        request: Hash,
        replies: &mut Replies,
        details: &Details,
    ) -> Result<Vec<u32>, Error> {
        let mut needed = self.demanded_cosignatures()?;
        // Proofs that the pinned state does not call for hint at a new demand.
        let has_proofs = details.iter().any(|(_, bytes)| is_release(bytes));
        // Nonce commitments are public and release nothing, so they need no cosignatures.
        if self.operation == Operation::SignCommit || (needed == 0 && !has_proofs) {
            return Ok(Vec::new());
        }
        // Bound the signature checks that a hostile coordinator can cause.
        replies.answers.truncate(MAX_COMMITTEE);
        // A refusal contains no partials, and counts without cosignatures.
        let counts: Vec<(u32, usize)> = (replies.answers.iter())
            .filter(|reply| matches!(reply.outcome, ReplyOutcome::Sealed(_)))
            .map(|reply| (reply.node, self.witnesses(reply, &request, details).unwrap_or(0)))
            .collect();
        if needed == 0 || counts.iter().any(|(_, count)| *count < needed) {
            // Operators may have changed the demand, or replaced a witness. If the cluster shows
            // neither, the pinned state decides.
            let refresh = async {
                let _ = self.client.refresh_roster().await;
                self.client.key_state(self.key.name()).await
            };
            // Half of the time stays reserved for asking other nodes.
            let _ = tokio::time::timeout(self.deadline.remaining() / 2, Box::pin(refresh)).await;
            needed = self.demanded_cosignatures()?;
        }
        let short: Vec<u32> = (replies.answers.iter())
            .filter(|reply| {
                counts.iter().any(|(node, count)| *node == reply.node && *count < needed)
            })
            // A newer roster may know more of the witnesses.
            .filter(|reply| self.witnesses(reply, &request, details).unwrap_or(0) < needed)
            .map(|reply| reply.node)
            .collect();
        replies.answers.retain(|reply| !short.contains(&reply.node));
        Ok(short)
    }

    pub(super) fn demanded_cosignatures(&self) -> Result<usize, Error> {
        let demands = self.client.pinned_demands(self.key.name())?;
        Ok(demands.cosignatures_among(self.client.cluster().roster().nodes.len()))
    }

    /// Returns the number of valid cosignatures that accompany a reply.
    fn witnesses(&self, reply: &Reply, request: &Hash, details: &Details) -> Option<usize> {
        // Only a node's first proof is verified, however many a coordinator sends.
        let (_, bytes) =
            details.iter().find(|(node, bytes)| *node == reply.node && is_release(bytes))?;
        let cluster = self.client.cluster();
        let log = NodeLog::find(&cluster, node_index(reply.node)?)?;
        Some(Release::from_bytes(bytes).ok()?.witnesses(&cluster, &log, request))
    }
}

fn is_release(detail: &[u8]) -> bool {
    detail.starts_with(Release::KIND.as_bytes())
}

/// The description of a dropped answer in error texts.
pub(crate) const UNRELEASED: &str = "lacks the cosignatures that the key demands";
