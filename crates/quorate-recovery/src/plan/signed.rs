//! Operators' signatures on a plan, and the recovery that a quorum of them makes.

use super::{Draft, Plan, PlanError};
use crate::{
    authored::{Authored, identifier},
    decree::{SignedDecree, VerifiedDecree},
    remains::Remains,
    volume::MAX_FRAME,
};
use quorate_crypto::{IdentityKey, PublicKey, Signature, hash::Label};
use quorate_types::{
    Cluster, CodecError, Format, Hash, Order, Part, Reader, Signed, SignedOrder, SignedRoster,
    Signer, VerifiedOrder, Writer,
};
use std::collections::BTreeMap;

/// One operator's signatures on everything in a plan. They are signed as a whole too, so that nobody
/// can make a second copy in which some are wrong.
pub type Signatures = Authored<Approval>;

/// The content of [`Signatures`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approval {
    recovery: Hash,
    roster: Signature,
    decree: Signature,
    /// On the holds, then on the moves.
    orders: Vec<Signature>,
}

impl Part for Approval {
    fn write(&self, w: &mut Writer) {
        self.recovery.write(w);
        self.roster.write(w);
        self.decree.write(w);
        w.bytes(&self.orders.iter().flat_map(|signature| signature.0).collect::<Vec<u8>>());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let recovery = Part::read(r)?;
        let (roster, decree) = (Part::read(r)?, Part::read(r)?);
        let (orders, []) = r.bytes(MAX_FRAME, "signatures")?.as_chunks::<64>() else {
            return Err(CodecError::invalid("signatures", "have 64 bytes each"));
        };
        let orders = orders.iter().copied().map(Signature).collect();
        Ok(Self { recovery, roster, decree, orders })
    }
}

impl Format for Approval {
    const KIND: &'static str = "QSGS";
}

impl Plan {
    /// Signs the roster, the decree and every order.
    #[must_use]
    pub fn sign(&self, operator: &IdentityKey) -> Signatures {
        let cluster = self.decree.fingerprint.as_bytes();
        let sign = |label, bytes: Vec<u8>| operator.sign(label, cluster, &bytes);
        let approval = Approval {
            recovery: identifier(&self.decree),
            roster: sign(Label::SIG_ROSTER, self.roster.to_bytes()),
            decree: sign(Label::SIG_DECREE, self.decree.to_bytes()),
            orders: self.orders().map(|order| sign(Label::SIG_ORDER, order.to_bytes())).collect(),
        };
        Authored::sign(approval, operator)
    }

    /// Returns the operators whose signatures are among `files`.
    #[must_use]
    pub fn signers(&self, files: &Remains) -> Vec<PublicKey> {
        self.draft().signatures(self.survey.cluster(), files).into_keys().collect()
    }

    /// Joins the plan with the signatures among `files`.
    ///
    /// # Errors
    /// [`PlanError::Unsigned`]; [`PlanError::Rule`] if a signer has left out an order.
    pub fn into_recovery(self, files: &Remains) -> Result<Recovery, PlanError> {
        let (draft, before) = (self.draft(), self.survey.cluster());
        let signatures = draft.signatures(before, files);
        let (cluster, decree) = draft.verify(before, &signatures)?;
        let verify = |(at, order): (usize, &Order)| {
            let signed = join(order, &signatures, |all| all.orders.get(at).copied());
            VerifiedOrder::verify(&cluster, &SignedOrder(signed))
                .map_err(|error| PlanError::Rule(error.to_string()))
        };
        let mut holds: Vec<_> = self.orders().enumerate().map(verify).collect::<Result<_, _>>()?;
        let moves = holds.split_off(self.holds.len());
        Ok(Recovery { plan: self, cluster, decree, holds, moves })
    }

    fn orders(&self) -> impl Iterator<Item = &Order> {
        self.holds.iter().chain(&self.moves)
    }
}

impl Draft {
    /// Returns the valid signatures of the chain's operators.
    pub(super) fn signatures(
        &self,
        before: &Cluster,
        files: &Remains,
    ) -> BTreeMap<PublicKey, Approval> {
        let (recovery, cluster) = (identifier(&self.decree), before.fingerprint().as_bytes());
        let (roster, decree) = (self.roster.to_bytes(), self.decree.to_bytes());
        let is_valid = |(operator, all): &(PublicKey, Approval)| {
            all.recovery == recovery
                && before.roster().is_operator(operator)
                && operator.verify(Label::SIG_ROSTER, cluster, &roster, &all.roster).is_ok()
                && operator.verify(Label::SIG_DECREE, cluster, &decree, &all.decree).is_ok()
        };
        files.all().map(|s: Signatures| (*s.author(), s.body().clone())).filter(is_valid).collect()
    }

    /// Returns the chain with the new roster, and the decree.
    pub(super) fn verify(
        &self,
        before: &Cluster,
        signatures: &BTreeMap<PublicKey, Approval>,
    ) -> Result<(Cluster, VerifiedDecree), PlanError> {
        let needed = before.roster().quorum;
        if signatures.len() < usize::from(needed) {
            return Err(PlanError::Unsigned { needed, got: signatures.len() });
        }
        let roster = SignedRoster(join(&self.roster, signatures, |all| Some(all.roster)));
        let cluster = before.extended(&[roster])?.ok_or(PlanError::Differs)?;
        let decree = SignedDecree(join(&self.decree, signatures, |all| Some(all.decree)));
        let decree = VerifiedDecree::verify(&cluster, &decree)?;
        if self.decree.roster_hash != cluster.roster_hash() {
            return Err(PlanError::Differs);
        }
        Ok((cluster, decree))
    }
}

fn join(
    body: &impl Format,
    signatures: &BTreeMap<PublicKey, Approval>,
    select: impl Fn(&Approval) -> Option<Signature>,
) -> Signed {
    let mut signed = Signed::unsigned(body.to_bytes());
    for (key, all) in signatures {
        select(all).into_iter().for_each(|signature| signed.add(Signer { key: *key, signature }));
    }
    signed
}

/// A plan that a quorum of operators has signed.
#[derive(Debug)]
pub struct Recovery {
    plan: Plan,
    cluster: Cluster,
    decree: VerifiedDecree,
    holds: Vec<VerifiedOrder>,
    moves: Vec<VerifiedOrder>,
}

impl Recovery {
    /// Returns the plan.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the chain that ends in the roster of the new identities.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the recovery order.
    #[must_use]
    pub fn decree(&self) -> &VerifiedDecree {
        &self.decree
    }

    /// Returns the earlier orders that the seal keeps, in a sequence in which nodes accept them.
    #[must_use]
    pub fn carried(&self) -> &[SignedOrder] {
        &self.plan.carried
    }

    /// Returns the orders that disable the keys, by key. Nodes get them after the carried ones.
    #[must_use]
    pub fn holds(&self) -> &[VerifiedOrder] {
        &self.holds
    }

    /// Returns the orders that move the versions, by key and version. Nodes get them last.
    #[must_use]
    pub fn moves(&self) -> &[VerifiedOrder] {
        &self.moves
    }
}
