//! Cooling-off: what widens access is announced and waits, and one operator can veto it meanwhile.

use crate::{
    notice::{Kind, Notice, Remark, Section, unknown},
    posting::Posting,
    sheet::{Held, MAX_POSTINGS, Sheet},
};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};
use quorate_types::{
    CodecError, Fingerprint, Format, Hash, KeyName, Millis, Order, Part, Reader, Signed,
    SignedOrder, SignedRoster, Writer,
    order::order_hash,
    roster::{MAX_CHAIN, roster_hash},
};
use std::collections::{BTreeMap, BTreeSet};

/// The longest wait, in milliseconds. Twice that fits into the life of a posting.
pub const MAX_WAIT: u64 = 14 * Millis::DAY;

/// The words by which a caller recognises a node's refusal of something that has to wait.
pub const MUST_WAIT: &str = "a cooling-off time applies";

/// Sets the wait of a key, or of the whole cluster. The latest rule that has passed counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The key; `None` for all keys.
    pub key: Option<KeyName>,
    /// The wait in milliseconds; 0 for none.
    pub wait: u64,
}

impl Kind for Rule {
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        true
    }

    fn check(&self, _: &Posting) -> Result<(), String> {
        if self.wait > MAX_WAIT {
            return Err(format!("a cooling-off lasts at most {} days", MAX_WAIT / Millis::DAY));
        }
        Ok(())
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        w.option(self.key.as_ref());
        w.u64(self.wait);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { key: r.option("key")?, wait: r.u64("wait")? })
    }
}

/// One operator's no. It ends the wait of what it covers for good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Veto {
    /// The operator. Others' signatures add nothing.
    pub by: PublicKey,
    /// The order, roster or posting; `None` for all that waits now, or begins to before `until`.
    pub order: Option<Hash>,
    /// The end of the time in which it covers new announcements.
    pub until: Millis,
    /// Why.
    pub reason: Remark,
}

impl Kind for Veto {
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        false
    }

    fn check(&self, posting: &Posting) -> Result<(), String> {
        if self.until > posting.expires_at {
            return Err("a veto lasts at most 30 days".into());
        }
        Ok(())
    }
}

impl Part for Veto {
    fn write(&self, w: &mut Writer) {
        self.by.write(w);
        w.option(self.order.as_ref());
        self.until.write(w);
        self.reason.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            by: Part::read(r)?,
            order: r.option("order")?,
            until: Part::read(r)?,
            reason: Part::read(r)?,
        })
    }
}

/// Shows the nodes what a quorum has signed, so that they begin to count.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Announcement {
    /// An order.
    Order(SignedOrder),
    /// A new roster; at the end of a fork, with the winning rosters before it.
    Rosters(Vec<SignedRoster>),
    /// A backup order, with its identifier.
    Decree(Hash, Signed),
}

impl Announcement {
    /// Returns the hash of what is announced, by which a veto names it.
    #[must_use]
    pub fn subject(&self, fingerprint: &Fingerprint) -> Hash {
        match self {
            Self::Order(order) => order_hash(fingerprint, &order.0.body),
            Self::Rosters(rosters) => rosters
                .last()
                .map(|last| roster_hash(fingerprint, &last.0.body))
                .unwrap_or_default(),
            Self::Decree(hash, _) => *hash,
        }
    }
}

impl Kind for Announcement {
    const SECTION: Section = Section::Waiting;

    fn lasts(&self) -> bool {
        false
    }

    // Readers check this too, or a lying node could show a harmless text under any order's hash.
    fn check(&self, _: &Posting) -> Result<(), String> {
        match self {
            Self::Decree(hash, decree)
                if hash.0 != hash32(Label::RECOVERY_HASH, &[&decree.body]) =>
            {
                Err("the announced backup order has another hash".into())
            }
            _ => Ok(()),
        }
    }
}

impl Part for Announcement {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Order(order) => {
                w.u8(1);
                order.write(w);
            }
            Self::Rosters(rosters) => {
                w.u8(2);
                w.list(rosters);
            }
            Self::Decree(hash, decree) => {
                w.u8(3);
                hash.write(w);
                decree.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("announcement")? {
            1 => Part::read(r).map(Self::Order),
            2 => r.list(MAX_CHAIN, "rosters").map(Self::Rosters),
            3 => Ok(Self::Decree(Part::read(r)?, Part::read(r)?)),
            other => Err(unknown("announcement", other)),
        }
    }
}

/// Returns the hash by which a veto names a posting, or what the posting announces.
#[must_use]
pub fn subject(posting: &crate::VerifiedPosting) -> Hash {
    posting.subject
}

/// Returns whether a posting can give something, or end a restriction, once it has passed.
#[must_use]
pub fn can_give(notice: &Notice) -> bool {
    match notice {
        // Whether a rule shortens a wait depends on the rules that a node has.
        Notice::Rule(_) | Notice::Mandate(_) => true,
        Notice::HybridRule(rule) => !rule.is_required,
        Notice::RollbackRule(rule) => rule.wait > 0,
        Notice::ApprovalRule(rule) => !rule.replaces.is_empty(),
        // Any rule may replace one that named other nodes.
        Notice::OwnerRule(_) => true,
        _ => false,
    }
}

/// Returns whether a confirmed posting only restricts, at least until it has passed.
#[must_use]
pub fn restricts(notice: &Notice) -> bool {
    matches!(
        notice,
        Notice::Freeze(_)
            | Notice::Rule(_)
            | Notice::HybridRule(_)
            | Notice::RollbackRule(_)
            | Notice::RefreshRule(_)
            | Notice::ApprovalRule(_)
            | Notice::OwnerRule(_)
            | Notice::Mandate(_)
            | Notice::EndMandate(_)
    )
}

/// Returns the order that a posting announces. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn announced_order(posting: &crate::VerifiedPosting) -> Option<Order> {
    posting.order().cloned()
}

/// The waits in force, in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waits(pub BTreeMap<Option<KeyName>, u64>);

impl Waits {
    /// Takes the longest of the confirmed rules that no later one has replaced.
    #[must_use]
    pub fn new(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Self {
        let replaced = replaced_rules(sheet, has_passed);
        let mut waits = BTreeMap::new();
        for (_, rule) in rules(sheet).filter(|(h, _)| !replaced.contains(&h.posting.hash())) {
            let wait = waits.entry(rule.key.clone()).or_default();
            *wait = rule.wait.max(*wait);
        }
        waits.retain(|_, wait| *wait > 0);
        Self(waits)
    }

    /// Returns the wait that the rules about exactly this key, or about the cluster, set.
    #[must_use]
    pub fn own(&self, key: Option<&KeyName>) -> u64 {
        self.0.get(&key.cloned()).copied().unwrap_or(0)
    }

    /// Returns the wait of a key: its own or the cluster's, whichever is longer.
    #[must_use]
    pub fn of(&self, key: Option<&KeyName>) -> u64 {
        self.own(key).max(self.own(None))
    }

    /// Returns the longest wait of the cluster and of the keys that are concerned.
    #[must_use]
    pub fn among(&self, is_concerned: impl Fn(&KeyName) -> bool) -> u64 {
        let waits = self.0.iter().filter(|(key, _)| key.as_ref().is_none_or(&is_concerned));
        waits.map(|(_, wait)| *wait).max().unwrap_or(0)
    }

    /// Returns the longest wait of all.
    #[must_use]
    pub fn longest(&self) -> u64 {
        self.among(|_| true)
    }

    /// Returns the time for which a confirmed posting waits before it gives anything.
    #[must_use]
    pub fn for_posting(&self, notice: &Notice) -> u64 {
        match notice {
            Notice::Rule(rule) if rule.wait >= self.own(rule.key.as_ref()) => 0,
            Notice::Rule(rule) => self.of(rule.key.as_ref()),
            Notice::EndMandate(_) | Notice::RefreshRule(_) | Notice::Readers(_) => 0,
            Notice::HybridRule(rule) if rule.is_required => 0,
            Notice::RollbackRule(rule) if rule.wait == 0 => 0,
            Notice::RollbackRule(rule) => self.of(rule.key.as_ref()),
            Notice::ApprovalRule(rule) if rule.replaces.is_empty() => 0,
            Notice::ApprovalRule(rule) => self.of(Some(&rule.key)),
            _ => self.longest(),
        }
    }
}

/// Returns the confirmed rules.
pub fn rules(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Rule)> {
    sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::Rule(rule) if held.confirmed.is_some() => Some((held, rule)),
        _ => None,
    })
}

/// Returns the rules after which a later one about the same key has passed.
#[must_use]
pub fn replaced_rules(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> BTreeSet<Hash> {
    let mut latest = BTreeMap::new();
    for (held, rule) in rules(sheet).filter(|(held, _)| has_passed(&held.posting.hash())) {
        let known = latest.entry(&rule.key).or_insert(rank(held));
        *known = rank(held).max(*known);
    }
    let replaced = rules(sheet).filter(|(h, r)| latest.get(&r.key).is_some_and(|l| rank(h) < *l));
    replaced.map(|(held, _)| held.posting.hash()).collect()
}

/// Returns the vetoes that today's operators have signed, also those that cover nothing any more.
pub fn vetoes(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Veto)> {
    sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::Veto(veto) if held.posting.operators().contains(&veto.by) => Some((held, veto)),
        _ => None,
    })
}

/// Returns each operator's latest veto of each order, and of everything. It replaces the earlier.
#[must_use]
pub fn latest_vetoes(sheet: &Sheet) -> BTreeMap<(Option<Hash>, PublicKey), (&Held, &Veto)> {
    let mut all: Vec<_> = vetoes(sheet).collect();
    all.sort_by_key(|(held, _)| rank(held));
    all.into_iter().map(|(held, veto)| ((veto.order, veto.by), (held, veto))).collect()
}

/// Returns the vetoes that a later one of the same operator replaces. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn replaced_vetoes(sheet: &Sheet) -> BTreeSet<Hash> {
    let mut replaced: BTreeSet<Hash> = vetoes(sheet).map(|(held, _)| held.posting.hash()).collect();
    for (latest, _) in latest_vetoes(sheet).into_values() {
        replaced.remove(&latest.posting.hash());
    }
    replaced
}

pub(crate) fn rank(held: &Held) -> (Millis, Hash) {
    (held.posting.posting().issued_at, held.posting.hash())
}

/// How far a posting, or what it announces, has come at one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// It waits for so many more milliseconds.
    Waits(u64),
    /// It has waited, and can be submitted.
    Due,
    /// It has taken effect.
    Passed,
    /// An operator has vetoed it.
    Vetoed,
    /// It can no longer take effect: another order or a new roster came first, or it has expired.
    Overtaken,
}

impl Stage {
    /// Returns the stage of an order of a chain, which cannot apply before its predecessor, nor without
    /// it. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn after(self, predecessor: Self) -> Self {
        match (predecessor, self) {
            (_, Self::Passed | Self::Vetoed) => self,
            (Self::Vetoed | Self::Overtaken, _) | (Self::Waits(_), Self::Due) => predecessor,
            (Self::Waits(first), Self::Waits(second)) => Self::Waits(first.max(second)),
            _ => self,
        }
    }
}

/// The annex of the sections about cooling-off: the stages of postings, by their hashes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stages(pub BTreeMap<Hash, Stage>);

impl Part for Stages {
    fn write(&self, w: &mut Writer) {
        let count = self.0.len().min(MAX_POSTINGS);
        w.u32(u32::try_from(count).unwrap_or(u32::MAX));
        for (hash, stage) in self.0.iter().take(count) {
            hash.write(w);
            match stage {
                Stage::Waits(left) => {
                    w.u8(1);
                    w.u64(*left);
                }
                Stage::Due => w.u8(2),
                Stage::Passed => w.u8(3),
                Stage::Vetoed => w.u8(4),
                Stage::Overtaken => w.u8(5),
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut stages = BTreeMap::new();
        for _ in 0..r.u32("stages")? {
            let hash = Part::read(r)?;
            if stages.len() == MAX_POSTINGS
                || stages.last_key_value().is_some_and(|(h, _)| *h >= hash)
            {
                return Err(CodecError::invalid("stages", "must ascend, and fit a section"));
            }
            let stage = match r.u8("stage")? {
                1 => Stage::Waits(r.u64("time left")?),
                2 => Stage::Due,
                3 => Stage::Passed,
                4 => Stage::Vetoed,
                5 => Stage::Overtaken,
                other => return Err(unknown("stage", other)),
            };
            stages.insert(hash, stage);
        }
        Ok(Self(stages))
    }
}

impl Format for Stages {
    const KIND: &'static str = "QCST";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_order_cannot_borrow_another_hash() {
        let posting = |hash| Posting {
            fingerprint: Fingerprint([7; 32]),
            roster_version: 1,
            issued_at: Millis(2),
            expires_at: Millis(3),
            notice: Notice::Announcement(Announcement::Decree(hash, Signed::unsigned(vec![7]))),
        };
        assert!(posting(Hash([9; 32])).check().is_err());
        assert_eq!(posting(Hash(hash32(Label::RECOVERY_HASH, &[&[7u8][..]]))).check(), Ok(()));
    }

    #[test]
    fn notices_and_stages_keep_their_bytes() {
        let (hash, nines) = (Hash([9; 32]), "09".repeat(32));
        let by = quorate_crypto::IdentityKey::from_seed(&[1; 32]).public();
        let veto = Veto { by, order: Some(hash), until: Millis(5), reason: Remark::default() };
        let body = Signed::unsigned(vec![7]);
        for (notice, bytes) in [
            (Notice::Rule(Rule { key: None, wait: 3 }), format!("1000{:016x}", 3)),
            (
                Notice::Veto(veto),
                format!("11{}01{nines}{:016x}00000000", hex::encode(by.as_bytes()), 5),
            ),
            (
                Notice::Announcement(Announcement::Order(SignedOrder(body.clone()))),
                "120100000001070000".into(),
            ),
            (
                Notice::Announcement(Announcement::Rosters(vec![SignedRoster(body.clone())])),
                "1202000100000001070000".into(),
            ),
            (
                Notice::Announcement(Announcement::Decree(hash, body)),
                format!("1203{nines}00000001070000"),
            ),
        ] {
            let mut w = Writer::new();
            notice.write(&mut w);
            assert_eq!(hex::encode(w.finish()), bytes);
            assert_eq!(Notice::read(&mut Reader::new(&hex::decode(bytes).unwrap())), Ok(notice));
        }
        let stages = Stages([(hash, Stage::Waits(2))].into());
        assert_eq!(
            hex::encode(stages.to_bytes()),
            format!("51435354000100000001{nines}01{:016x}", 2)
        );
        assert_eq!(Stages::from_bytes(&stages.to_bytes()), Ok(stages));
    }
}
