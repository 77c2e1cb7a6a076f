//! Operators' signatures on a plan, and the recovery that a quorum of them makes.

use super::{Draft, Plan, PlanError};
use crate::{
    authored::identifier,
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

/// One operator's signatures on everything in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signatures {
    recovery: Hash,
    operator: PublicKey,
    roster: Signature,
    decree: Signature,
    /// On the holds, then on the moves.
    orders: Vec<Signature>,
}

impl Part for Signatures {
    fn write(&self, w: &mut Writer) {
        self.recovery.write(w);
        self.operator.write(w);
        self.roster.write(w);
        self.decree.write(w);
        w.bytes(&self.orders.iter().flat_map(|signature| signature.0).collect::<Vec<u8>>());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (recovery, operator) = (Part::read(r)?, Part::read(r)?);
        let (roster, decree) = (Part::read(r)?, Part::read(r)?);
        let (orders, []) = r.bytes(MAX_FRAME, "signatures")?.as_chunks::<64>() else {
            return Err(CodecError::invalid("signatures", "have 64 bytes each"));
        };
        let orders = orders.iter().copied().map(Signature).collect();
        Ok(Self { recovery, operator, roster, decree, orders })
    }
}

impl Format for Signatures {
    const KIND: &'static str = "QSGS";
}

impl Plan {
    /// Signs the roster, the decree and every order.
    #[must_use]
    pub fn sign(&self, operator: &IdentityKey) -> Signatures {
        let cluster = self.decree.fingerprint.as_bytes();
        let sign = |label, bytes: Vec<u8>| operator.sign(label, cluster, &bytes);
        Signatures {
            recovery: identifier(&self.decree),
            operator: operator.public(),
            roster: sign(Label::SIG_ROSTER, self.roster.to_bytes()),
            decree: sign(Label::SIG_DECREE, self.decree.to_bytes()),
            orders: self.orders().map(|order| sign(Label::SIG_ORDER, order.to_bytes())).collect(),
        }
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
    ) -> BTreeMap<PublicKey, Signatures> {
        let (recovery, cluster) = (identifier(&self.decree), before.fingerprint().as_bytes());
        let (roster, decree) = (self.roster.to_bytes(), self.decree.to_bytes());
        let is_valid = |s: &Signatures| {
            s.recovery == recovery
                && before.roster().is_operator(&s.operator)
                && s.operator.verify(Label::SIG_ROSTER, cluster, &roster, &s.roster).is_ok()
                && s.operator.verify(Label::SIG_DECREE, cluster, &decree, &s.decree).is_ok()
        };
        files.all().filter(is_valid).map(|s: Signatures| (s.operator, s)).collect()
    }

    /// Returns the chain with the new roster, and the decree.
    pub(super) fn verify(
        &self,
        before: &Cluster,
        signatures: &BTreeMap<PublicKey, Signatures>,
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
    signatures: &BTreeMap<PublicKey, Signatures>,
    select: impl Fn(&Signatures) -> Option<Signature>,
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
