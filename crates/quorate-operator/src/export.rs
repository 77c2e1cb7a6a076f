//! The recipient's side of an export.

pub use quorate_sdk::SealedShares;

use crate::{operator::Operator, timing::EXPORT_TIMEOUT};
use quorate_crypto::{
    RecipientKey, SecretScalar,
    sharing::{CombineError, CommitmentsError, reconstruct},
};
use quorate_rpc::Deadline;
use quorate_sdk::{Error, NodeRef, internal::Failures};
use quorate_types::{Cluster, NodeIndex, SealedShare, SignedOrder, VerifiedEpoch, VerifiedOrder};
use std::collections::BTreeMap;
use thiserror::Error;

/// A key that was reconstructed from its shares. It is wiped on drop and never printed.
#[derive(Debug)]
pub struct Combined {
    /// The secret scalar. The seed of an Ed25519 key cannot be recovered from shares.
    pub secret: SecretScalar,
    /// The nodes whose shares were used.
    pub used: Vec<NodeIndex>,
    /// Shares that were left out.
    pub left_out: Vec<LeftOut>,
}

/// A share that was left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// The node that the share names.
    pub node: NodeIndex,
    /// The defect of the share.
    pub reason: Reason,
}

/// The reason for which a share is left out.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Reason {
    /// The node signed a wrong share, which is evidence against it.
    #[error("WRONG SHARE, signed by the node: {0}")]
    Wrong(String),
    /// The share is unsigned or belongs elsewhere, which proves nothing against the node.
    #[error("{0}")]
    NotUsed(&'static str),
}

/// The reason for which a key cannot be reconstructed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CombineFailure {
    /// The order opens no export.
    #[error("the order exports no key")]
    Action,
    /// The shares are sealed to another recipient's key.
    #[error("the order names another recipient: this private key's public half is {0}")]
    Recipient(String),
    /// The order is about another key than the epoch, or [`combine`] was given an ECDSA key.
    #[error(
        "the order is about another key or version, or a suite that this program cannot export"
    )]
    Key,
    /// Fewer than `t` shares are valid.
    #[error("{got} right shares of epoch {epoch} are here, {needed} are needed")]
    TooFew {
        /// The number of valid shares.
        got: usize,
        /// The threshold `t` of the epoch.
        needed: usize,
        /// The number of the epoch.
        epoch: u64,
        /// The shares that were left out.
        left_out: Vec<LeftOut>,
    },
    /// A bug: the commitments of a verified epoch do not decode.
    #[error(transparent)]
    Commitments(#[from] CommitmentsError),
    /// A bug: verified shares do not combine.
    #[error(transparent)]
    Combine(#[from] CombineError),
}

/// Opens shares, and reconstructs the key from those that lie on the epoch's committed polynomial.
/// Shares of other epochs are left out, since a mix would give a wrong key.
///
/// # Errors
/// [`CombineFailure`]; [`CombineFailure::Key`] for an ECDSA key, which needs [`combine_any`].
pub fn combine(
    order: &VerifiedOrder,
    epoch: &VerifiedEpoch,
    shares: &[SealedShare],
    recipient: &RecipientKey,
) -> Result<Combined, CombineFailure> {
    // Callers of this function take the result for a little-endian number mod ℓ.
    if epoch.public().suite.curve().is_some() {
        return Err(CombineFailure::Key);
    }
    combine_any(order, epoch, shares, recipient)
}

/// Reconstructs a key of any suite, as [`combine`] does. [`SecretScalar::curve_secret`] returns an
/// ECDSA key from the result.
///
/// # Errors
/// [`CombineFailure`].
pub fn combine_any(
    order: &VerifiedOrder,
    epoch: &VerifiedEpoch,
    shares: &[SealedShare],
    recipient: &RecipientKey,
) -> Result<Combined, CombineFailure> {
    let export = order.export().ok_or(CombineFailure::Action)?;
    let to = export.recipient().ok_or(CombineFailure::Action)?;
    // With a wrong private key no share would open, and every node would seem to lie.
    if *to != recipient.public() {
        return Err(CombineFailure::Recipient(hex(&recipient.public())));
    }
    let public = epoch.public();
    if (&export.name, export.version) != (&public.key, public.version) {
        return Err(CombineFailure::Key);
    }
    let commitments = public.decode_commitments()?;
    let mut valid: BTreeMap<NodeIndex, SecretScalar> = BTreeMap::new();
    let mut left_out = Vec::new();
    for sealed in shares {
        let node = sealed.scope.node;
        // Only a valid share settles a node, so a forged one cannot displace the real one.
        if valid.contains_key(&node) {
            continue;
        }
        let opened = belongs(sealed, order, epoch).map_err(Reason::NotUsed).and_then(|()| {
            // The node signed these bytes, so it is to blame for any defect from here on.
            let share = sealed
                .open_in(commitments.group(), recipient)
                .map_err(|e| Reason::Wrong(e.to_string()))?;
            // Feldman's check, s_i·B = Σ i^k·C_k, shows a wrong share before it spoils the key.
            if !commitments.verify_share(node, &share) {
                return Err(Reason::Wrong("it is not on the committed polynomial".into()));
            }
            Ok(share)
        });
        match opened {
            Ok(share) => drop(valid.insert(node, share)),
            Err(reason) => left_out.push(LeftOut { node, reason }),
        }
    }
    let needed = public.committee.threshold().as_usize();
    if valid.len() < needed {
        let epoch = public.epoch.number;
        return Err(CombineFailure::TooFew { got: valid.len(), needed, epoch, left_out });
    }
    // `reconstruct` interpolates the first `t` shares, in this same sequence.
    let used: Vec<NodeIndex> = valid.keys().copied().take(needed).collect();
    let valid: Vec<(NodeIndex, SecretScalar)> = valid.into_iter().collect();
    let secret = reconstruct(&commitments, &valid)?;
    Ok(Combined { secret, used, left_out })
}

/// Checks that a share names this export and epoch, and that its node signed it.
fn belongs(
    sealed: &SealedShare,
    order: &VerifiedOrder,
    epoch: &VerifiedEpoch,
) -> Result<(), &'static str> {
    let scope = &sealed.scope;
    let public = epoch.public();
    let member = public.committee.member(scope.node).ok_or("the node is not in the committee")?;
    if !sealed.verifies(&member.identity) {
        return Err("its node has not signed it: it was made up, or changed on the way");
    }
    // An honest node's share of another export is validly signed too. Replaying it must not make
    // the node look like a liar.
    if scope.fingerprint != public.fingerprint
        || (&scope.key, scope.version) != (&public.key, public.version)
        || scope.order != order.hash()
        || order.export().and_then(|e| e.recipient()) != Some(&scope.recipient)
    {
        return Err("it is of another export");
    }
    // A share of another epoch is honest, but lies on another polynomial.
    if scope.epoch != public.epoch {
        return Err("it does not belong to the current epoch");
    }
    Ok(())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

impl Operator {
    /// Fetches the nodes' shares of an export, each sealed to the order's recipient. Merges the
    /// responses of all parties, so that no single one can withhold a share.
    ///
    /// # Errors
    /// [`Error::Order`] if the order is invalid; [`Error::Party`].
    pub async fn sealed_shares(&self, order: &SignedOrder) -> Result<SealedShares, Error> {
        self.client().inner().ask_roster_once().await?;
        VerifiedOrder::verify(&self.cluster(), order)?;
        let mut merged: Option<SealedShares> = None;
        let mut failures = Failures::default();
        for party in &self.reader.links().orders {
            match party.export(order, Deadline::after(EXPORT_TIMEOUT)).await {
                // `merged` stays `None` only if no party has answered.
                Ok(received) => merge(merged.get_or_insert_default(), received),
                Err(fault) => failures.add(Error::party(&party.party, fault)),
            }
        }
        merged.ok_or_else(|| self.reader.explain_outage(failures.into_error()))
    }
}

/// Adds another party's response to those that are merged.
fn merge(merged: &mut SealedShares, mut other: SealedShares) {
    // Differing shares of one node are all kept, since none is verified yet.
    other.shares.retain(|share| !merged.shares.contains(share));
    merged.shares.append(&mut other.shares);
    // A node is missing only if no party delivered its share.
    other.failures.retain(|(node, _)| {
        !merged.shares.iter().any(|share| u32::from(share.scope.node.get()) == *node)
    });
    merged.failures = other.failures;
}

/// Returns the nodes that signed a wrong share.
#[must_use]
pub fn liars(cluster: &Cluster, left_out: &[LeftOut]) -> Vec<NodeRef> {
    let wrong = left_out.iter().filter(|l| matches!(l.reason, Reason::Wrong(_)));
    wrong.map(|l| NodeRef::from_roster(cluster.roster(), l.node)).collect()
}
