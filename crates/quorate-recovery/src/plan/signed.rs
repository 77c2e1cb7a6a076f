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
    Cluster, CodecError, Format, Hash, OperatorEntry, Order, Part, Reader, Roster, Signed,
    SignedOrder, SignedRoster, Signer, VerifiedOrder, Writer,
};
use std::{collections::BTreeMap, convert::Infallible};

/// One operator's signatures on everything in a plan. They are signed as a whole too, so that nobody
/// can make a second copy in which some are wrong.
pub type Signatures = Authored<Approval>;

/// The content of [`Signatures`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approval {
    recovery: Hash,
    /// On the roster, the decree, the holds, the moves and the restatements. Each takes one place,
    /// or three if the operator has an SSH key ([`OperatorEntry::signer_keys`]).
    signatures: Vec<Signature>,
}

// The positions of the signed bodies in an approval.
const ROSTER: usize = 0;
const DECREE: usize = 1;
const ORDERS: usize = 2;

impl Approval {
    /// Adds the operator's signature on the body at `position`.
    fn add_to(&self, signed: &mut Signed, position: usize, operator: &OperatorEntry) {
        let keys = operator.signer_keys();
        let signatures = self.signatures.iter().skip(position * keys.len());
        for (key, signature) in keys.into_iter().zip(signatures) {
            signed.add(Signer { key, signature: *signature });
        }
    }
}

impl Part for Approval {
    fn write(&self, w: &mut Writer) {
        self.recovery.write(w);
        // Every approval has at least two signatures, which need no length before them.
        let (first, rest) = self.signatures.split_at(ORDERS);
        first.iter().for_each(|signature| signature.write(w));
        w.bytes(&rest.iter().flat_map(|signature| signature.0).collect::<Vec<u8>>());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let recovery = Part::read(r)?;
        let mut signatures = vec![Signature::read(r)?, Signature::read(r)?];
        let (rest, []) = r.bytes(MAX_FRAME, "signatures")?.as_chunks::<64>() else {
            return Err(CodecError::invalid("signatures", "have 64 bytes each"));
        };
        signatures.extend(rest.iter().copied().map(Signature));
        Ok(Self { recovery, signatures })
    }
}

impl Format for Approval {
    const KIND: &'static str = "QSGS";
}

impl Plan {
    /// Signs the roster, the decree and every order, as an operator without an SSH key.
    #[must_use]
    pub fn sign(&self, operator: &IdentityKey) -> Signatures {
        let Ok(signatures) = self.sign_with(operator, |_, _| Ok::<_, Infallible>(()));
        signatures
    }

    /// Signs like [`Self::sign`], and lets `add` put the SSH key's signature on each body.
    ///
    /// # Errors
    /// Those of `add`.
    pub fn sign_with<E>(
        &self,
        operator: &IdentityKey,
        mut add: impl FnMut(&mut Signed, Label) -> Result<(), E>,
    ) -> Result<Signatures, E> {
        let own = self.survey.cluster().roster().operator(&operator.public());
        let first = [
            (Label::SIG_ROSTER, self.roster.to_bytes()),
            (Label::SIG_DECREE, self.decree.to_bytes()),
        ];
        let orders = self.orders().map(|order| (Label::SIG_ORDER, order.to_bytes()));
        let mut signatures = Vec::new();
        for (label, body) in first.into_iter().chain(orders) {
            let mut signed = Signed::unsigned(body);
            add(&mut signed, label)?;
            signatures.push(operator.sign(label, self.decree.fingerprint.as_bytes(), &signed.body));
            let entries = own.into_iter().flat_map(|own| own.entries_in(&signed));
            let ssh = entries.filter(|entry| entry.key != operator.public());
            signatures.extend(ssh.map(|entry| entry.signature));
        }
        Ok(Authored::sign(Approval { recovery: identifier(&self.decree), signatures }, operator))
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
        // Whoever carries the file could otherwise drop the last restatement with its withdrawal.
        let signs_more = |(key, all): (&PublicKey, &Approval)| {
            let each = before.roster().operator(key).map_or(1, |own| own.signer_keys().len());
            all.signatures.len() > each * (ORDERS + self.orders().count())
        };
        let exact = signatures.len() - signatures.iter().filter(|all| signs_more(*all)).count();
        if exact < usize::from(before.roster().quorum) {
            return Err(PlanError::Differs);
        }
        let verify = |(at, order): (usize, &Order)| {
            let signed = join(order, ORDERS + at, before.roster(), &signatures);
            VerifiedOrder::verify(&cluster, &SignedOrder(signed))
                .map_err(|error| PlanError::Rule(error.to_string()))
        };
        let mut holds: Vec<_> = self.orders().enumerate().map(verify).collect::<Result<_, _>>()?;
        let mut moves = holds.split_off(self.holds.len());
        let restatements = moves.split_off(self.moves.len());
        Ok(Recovery { plan: self, cluster, decree, holds, moves, restatements })
    }

    fn orders(&self) -> impl Iterator<Item = &Order> {
        self.holds.iter().chain(&self.moves).chain(&self.restatements)
    }
}

impl Draft {
    /// Returns the valid signatures of the chain's operators.
    pub(super) fn signatures(
        &self,
        before: &Cluster,
        files: &Remains,
    ) -> BTreeMap<PublicKey, Approval> {
        let (recovery, roster) = (identifier(&self.decree), before.roster());
        let bodies = [
            (ROSTER, Label::SIG_ROSTER, self.roster.to_bytes()),
            (DECREE, Label::SIG_DECREE, self.decree.to_bytes()),
        ];
        let is_valid = |(key, all): &(PublicKey, Approval)| {
            let Some(operator) = roster.operator(key) else { return false };
            all.recovery == recovery
                && bodies.iter().all(|(position, label, body)| {
                    let mut signed = Signed::unsigned(body.clone());
                    all.add_to(&mut signed, *position, operator);
                    roster.operator_signers(&signed, *label, before.fingerprint()).contains(key)
                })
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
        let roster = SignedRoster(join(&self.roster, ROSTER, before.roster(), signatures));
        let cluster = before.extended(&[roster])?.ok_or(PlanError::Differs)?;
        let decree = SignedDecree(join(&self.decree, DECREE, before.roster(), signatures));
        let decree = VerifiedDecree::verify(&cluster, &decree)?;
        if self.decree.roster_hash != cluster.roster_hash() {
            return Err(PlanError::Differs);
        }
        Ok((cluster, decree))
    }
}

fn join(
    body: &impl Format,
    position: usize,
    roster: &Roster,
    signatures: &BTreeMap<PublicKey, Approval>,
) -> Signed {
    let mut signed = Signed::unsigned(body.to_bytes());
    for operator in &roster.operators {
        if let Some(all) = signatures.get(&operator.key) {
            all.add_to(&mut signed, position, operator);
        }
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
    restatements: Vec<VerifiedOrder>,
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

    /// Returns the orders that move the versions, by key and version.
    #[must_use]
    pub fn moves(&self) -> &[VerifiedOrder] {
        &self.moves
    }

    /// Returns the orders that put unproven withdrawals into effect, without what those would give.
    #[must_use]
    pub fn restatements(&self) -> &[VerifiedOrder] {
        &self.restatements
    }

    /// Iterates over holds, moves and restatements, in the sequence in which nodes get them.
    pub fn own_orders(&self) -> impl Iterator<Item = &VerifiedOrder> {
        self.holds.iter().chain(&self.moves).chain(&self.restatements)
    }
}
