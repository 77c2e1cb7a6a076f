//! The operators' demand for approvals.

use crate::{
    notice::{Kind, Section},
    posting::{Posting, VerifiedPosting},
    sheet::MAX_POSTINGS,
};
use quorate_crypto::PublicKey;
use quorate_types::{CodecError, Format, Grantee, Hash, KeyName, Part, PartyName, Reader, Writer};
use std::collections::BTreeSet;

/// The most approvers of a rule.
pub const MAX_APPROVERS: usize = 16;

/// The most rules about one key. Replaced ones count, since nodes keep them against replays.
pub const MAX_RULES_PER_KEY: usize = 256;

/// A party whose signature approves a use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approver {
    /// Its identity.
    pub key: PublicKey,
    /// The name under which logs show it.
    pub name: PartyName,
    /// Whether it approves as an operator, and so only while it is one.
    pub is_operator: bool,
}

impl Approver {
    /// Returns whether it has approved the use of another party.
    #[must_use]
    pub fn has_approved(&self, posting: &VerifiedPosting, requester: &PublicKey) -> bool {
        let has_signed = if self.is_operator {
            posting.operators().contains(&self.key)
        } else {
            posting.signers().contains(&self.key)
        };
        has_signed && self.key != *requester
    }
}

impl Part for Approver {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.name.write(w);
        w.bool(self.is_operator);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { key: Part::read(r)?, name: Part::read(r)?, is_operator: r.bool("operator")? })
    }
}

/// Demands approvals for each use of a key, from its confirmation on.
///
/// A request must meet every rule in force. The rules that this one replaces end only after the
/// key's cooling-off, so what it adds acts at once and what it drops waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The key, in all its versions.
    pub key: KeyName,
    /// The client or group whose uses need approvals, under any grant; `None` for everybody.
    pub grantee: Option<Grantee>,
    /// The number of approvals; 0 for a rule that only ends others.
    pub needed: u8,
    /// The parties who may approve.
    pub approvers: Vec<Approver>,
    /// The hashes of the earlier rules about this key and grantee that it ends.
    pub replaces: Vec<Hash>,
}

impl Rule {
    /// Returns whether both rules are about the same key and grantee.
    #[must_use]
    pub fn has_subject_of(&self, other: &Self) -> bool {
        self.key == other.key
            && match (&self.grantee, &other.grantee) {
                (Some(own), Some(other)) => own.matches(other),
                (own, other) => own.is_none() && other.is_none(),
            }
    }

    /// Returns whether it replaces the rule with this hash. A signer cannot read a hash, so it ends
    /// nothing about another grantee.
    #[must_use]
    pub fn ends(&self, hash: &Hash, other: &Self) -> bool {
        self.replaces.contains(hash) && self.has_subject_of(other)
    }
}

impl Kind for Rule {
    const SECTION: Section = Section::Approvers;

    fn lasts(&self) -> bool {
        true
    }

    fn check(&self, _: &Posting) -> Result<(), String> {
        let keys: BTreeSet<_> = self.approvers.iter().map(|approver| approver.key).collect();
        let names: BTreeSet<_> = self.approvers.iter().map(|a| a.name.as_str()).collect();
        if keys.len().min(names.len()) < self.approvers.len() {
            return Err("two approvers have the same key or name".into());
        }
        if self.needed == 0 {
            let only_ends = self.approvers.is_empty() && !self.replaces.is_empty();
            return only_ends.then_some(()).ok_or_else(|| "a rule needs 1 approval or more".into());
        }
        let is_requester = |key: &&PublicKey| matches!(&self.grantee, Some(Grantee::Client { client, .. }) if client == *key);
        let others = keys.iter().filter(|key| !is_requester(key)).count();
        if others < usize::from(self.needed) {
            return Err(format!(
                "it needs {} approvals, and names {others} approvers beside the requester",
                self.needed
            ));
        }
        Ok(())
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        w.option(self.grantee.as_ref());
        w.u8(self.needed);
        w.list(&self.approvers);
        w.list(&self.replaces);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            key: Part::read(r)?,
            grantee: r.option("grantee")?,
            needed: r.u8("approvals")?,
            approvers: r.list(MAX_APPROVERS, "approvers")?,
            replaces: r.list(MAX_RULES_PER_KEY, "replaced rules")?,
        })
    }
}

/// The listed rules that a node enforces now. It is the annex of their section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InForce(pub Vec<Hash>);

impl Part for InForce {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.list(MAX_POSTINGS, "rules").map(Self)
    }
}

impl Format for InForce {
    const KIND: &'static str = "QAIF";
}
