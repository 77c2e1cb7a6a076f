//! Freezes: one operator stops the use of a key, a client or everything, and a quorum confirms or
//! lifts that.

use crate::{
    notice::{Kind, Notice, Remark, Section, unknown},
    sheet::{Held, Sheet},
};
use quorate_crypto::PublicKey;
use quorate_types::{CodecError, Format, Hash, KeyName, Millis, Part, Reader, Writer};
use std::{collections::BTreeMap, fmt};

/// The longest freeze by one operator, in milliseconds: a weekend, in which a quorum can meet.
pub const MAX_LONE_FREEZE: u64 = 3 * Millis::DAY;

/// The most freezes that one thaw lifts.
pub const MAX_LIFTED: usize = 1024;

/// The most freezes of one node's administrator.
pub const MAX_OWN: usize = 256;

/// What a freeze stops.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Target {
    /// Every use of every key.
    Everything,
    /// Every use of this key, in all its versions.
    Key(KeyName),
    /// Every request of this client.
    Client(PublicKey),
    /// Every ceremony that would give a share to the node with this identity. Uses go on.
    Dealings(PublicKey),
}

impl Target {
    /// Returns whether it covers a use of this key, or by this client.
    #[must_use]
    pub fn covers(&self, key: Option<&KeyName>, client: Option<&PublicKey>) -> bool {
        match self {
            Self::Everything => true,
            Self::Key(name) => key == Some(name),
            Self::Client(frozen) => client == Some(frozen),
            Self::Dealings(_) => false,
        }
    }

    /// Returns what a refused client is told is frozen.
    #[must_use]
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Everything => "every key",
            Self::Key(_) => "the key",
            Self::Client(_) => "this client",
            Self::Dealings(_) => "dealing to a node",
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everything => f.write_str("every key"),
            Self::Key(name) => write!(f, "key {name}"),
            Self::Client(key) => write!(f, "client {key}"),
            Self::Dealings(key) => write!(f, "dealing to the node {key}"),
        }
    }
}

impl Part for Target {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Everything => w.u8(1),
            Self::Key(name) => {
                w.u8(2);
                name.write(w);
            }
            Self::Client(key) => {
                w.u8(3);
                key.write(w);
            }
            Self::Dealings(key) => {
                w.u8(4);
                key.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("target of a freeze")? {
            1 => Ok(Self::Everything),
            2 => Part::read(r).map(Self::Key),
            3 => Part::read(r).map(Self::Client),
            4 => Part::read(r).map(Self::Dealings),
            other => Err(unknown("target of a freeze", other)),
        }
    }
}

/// Stops uses from its first signature until its posting expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freeze {
    /// What it stops.
    pub target: Target,
    /// Why. Every refused client reads this.
    pub reason: Remark,
    /// Whether a quorum's signatures make it last until it is lifted.
    pub may_last: bool,
}

impl Kind for Freeze {
    const SECTION: Section = Section::Freezes;

    fn lasts(&self) -> bool {
        self.may_last
    }

    fn max_life(&self) -> u64 {
        MAX_LONE_FREEZE
    }
}

impl Part for Freeze {
    fn write(&self, w: &mut Writer) {
        self.target.write(w);
        self.reason.write(w);
        w.bool(self.may_last);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { target: Part::read(r)?, reason: Part::read(r)?, may_last: r.bool("may last")? })
    }
}

/// Lifts freezes: any with a quorum's signatures, and before that those that only its signers signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Thaw {
    /// The hashes of the freezes.
    pub lifts: Vec<Hash>,
    /// An operator whose signature freezes nothing, from the confirmation until the posting's expiry.
    pub bars: Option<PublicKey>,
    /// Whether it needs a quorum. Otherwise its author takes back their own freezes.
    pub by_quorum: bool,
}

impl Kind for Thaw {
    const SECTION: Section = Section::Freezes;

    // Without it, old listings could vouch for the freeze again.
    fn lasts(&self) -> bool {
        self.by_quorum
    }
}

impl Part for Thaw {
    fn write(&self, w: &mut Writer) {
        w.list(&self.lifts);
        w.option(self.bars.as_ref());
        w.bool(self.by_quorum);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            lifts: r.list(MAX_LIFTED, "freezes")?,
            bars: r.option("barred operator")?,
            by_quorum: r.bool("by quorum")?,
        })
    }
}

/// The freezes and thaws of a sheet, indexed for the path of a request.
#[derive(Clone, Debug, Default)]
pub struct Freezes {
    by_target: BTreeMap<Target, Vec<Held>>,
    /// The thaws that name each freeze.
    thaws: BTreeMap<Hash, Vec<Held>>,
    /// The end of each operator's bar.
    barred: BTreeMap<PublicKey, Millis>,
}

impl Freezes {
    /// Indexes the section of freezes.
    #[must_use]
    pub fn new(sheet: &Sheet) -> Self {
        let mut index = Self::default();
        for held in sheet.0.values() {
            let Notice::Thaw(thaw) = held.posting.notice() else { continue };
            for freeze in &thaw.lifts {
                index.thaws.entry(*freeze).or_default().push(held.clone());
            }
            if let Some(operator) = thaw.bars.filter(|_| held.confirmed.is_some()) {
                let end = index.barred.entry(operator).or_default();
                *end = held.posting.posting().expires_at.max(*end);
            }
        }
        for held in sheet.0.values() {
            if let Notice::Freeze(freeze) = held.posting.notice() {
                index.by_target.entry(freeze.target.clone()).or_default().push(held.clone());
            }
        }
        index
    }

    /// Returns the freeze in force on a target that ends last.
    #[must_use]
    pub fn on(&self, target: &Target, now: Millis) -> Option<&Held> {
        let acting = self.by_target.get(target)?.iter().filter(|held| self.acts(held, now));
        acting.max_by_key(|held| held.ends().unwrap_or(Millis(u64::MAX)))
    }

    /// Returns all freezes in force.
    pub fn in_force(&self, now: Millis) -> impl Iterator<Item = &Held> {
        self.by_target.values().flatten().filter(move |held| self.acts(held, now))
    }

    /// Returns whether a freeze is in force, whether or not the sheet has it.
    #[must_use]
    pub fn acts(&self, freeze: &Held, now: Millis) -> bool {
        let hash = freeze.posting.hash();
        !freeze.is_over(now)
            && !self.is_lifted(&hash)
            && (freeze.confirmed.is_some() || self.upholders(freeze, now).next().is_some())
    }

    /// Returns whether a quorum has lifted a freeze, which then never acts again.
    #[must_use]
    pub fn is_lifted(&self, freeze: &Hash) -> bool {
        self.thaws.get(freeze).is_some_and(|thaws| thaws.iter().any(|t| t.confirmed.is_some()))
    }

    /// Returns the freezes that a quorum has lifted.
    #[must_use]
    pub fn lifted(&self) -> Vec<Hash> {
        let hashes = self.by_target.values().flatten().map(|held| held.posting.hash());
        hashes.filter(|hash| self.is_lifted(hash)).collect()
    }

    /// Returns the signers of a freeze who are not barred, and have not taken it back.
    pub fn upholders<'a>(
        &'a self,
        freeze: &'a Held,
        now: Millis,
    ) -> impl Iterator<Item = &'a PublicKey> {
        let thaws = self.thaws.get(&freeze.posting.hash()).map_or(&[][..], Vec::as_slice);
        freeze.posting.operators().iter().filter(move |signer| {
            self.barred_until(signer, now).is_none()
                && !thaws.iter().any(|thaw| thaw.posting.operators().contains(signer))
        })
    }

    /// Returns the end of an operator's bar, while it lasts.
    #[must_use]
    pub fn barred_until(&self, operator: &PublicKey, now: Millis) -> Option<Millis> {
        self.barred.get(operator).copied().filter(|end| now <= *end)
    }
}

/// A node's freeze by its own administrator, which no operator can lift.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnFreeze {
    /// What it stops.
    pub target: Target,
    /// The time at which it began, by the node's clock.
    pub since: Millis,
    /// Its end; `None` if it lasts until the administrator lifts it.
    pub until: Option<Millis>,
    /// The name that the administrator gave.
    pub by: Remark,
    /// Why.
    pub reason: Remark,
}

impl OwnFreeze {
    /// Returns whether it is in force.
    #[must_use]
    pub fn acts(&self, now: Millis) -> bool {
        self.until.is_none_or(|until| now <= until)
    }
}

impl Part for OwnFreeze {
    fn write(&self, w: &mut Writer) {
        self.target.write(w);
        self.since.write(w);
        w.option(self.until.as_ref());
        self.by.write(w);
        self.reason.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            target: Part::read(r)?,
            since: Part::read(r)?,
            until: r.option("end of the freeze")?,
            by: Part::read(r)?,
            reason: Part::read(r)?,
        })
    }
}

/// The administrator's freezes in force: the annex of a node's listing of freezes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnFreezes(pub Vec<OwnFreeze>);

impl OwnFreezes {
    /// Decodes an annex without the entry by which a halted node names its next identity.
    ///
    /// # Errors
    /// [`CodecError`].
    pub fn from_annex(annex: &[u8]) -> Result<Self, CodecError> {
        let mut own = Self::from_bytes(annex)?;
        own.0.retain(|freeze| !matches!(freeze.target, Target::Dealings(_)));
        Ok(own)
    }
}

impl Part for OwnFreezes {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.list(MAX_OWN, "freezes").map(Self)
    }
}

impl Format for OwnFreezes {
    const KIND: &'static str = "QOFZ";
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Posting, SignedPosting, sheet::Stored};
    use quorate_types::Fingerprint;

    fn posting(notice: Notice) -> Posting {
        let (issued_at, expires_at) = (Millis(2), Millis(3));
        Posting {
            fingerprint: Fingerprint([7; 32]),
            roster_version: 1,
            issued_at,
            expires_at,
            notice,
        }
    }

    #[test]
    fn stored_freezes_and_thaws_keep_their_bytes() {
        let (target, reason) = (Target::Everything, Remark::new("why").unwrap());
        let freeze = Notice::Freeze(Freeze { target, reason, may_last: true });
        let thaw = Notice::Thaw(Thaw { lifts: vec![Hash([9; 32])], bars: None, by_quorum: true });
        let head = format!("515053540001{}00000001{:016x}{:016x}", "07".repeat(32), 2, 3);
        for (notice, tail) in [
            (freeze, "01010000000377687901".into()),
            (thaw, format!("020001{}0001", "09".repeat(32))),
        ] {
            let (posting, body) = (posting(notice), format!("{head}{tail}"));
            assert_eq!(Posting::from_bytes(&hex::decode(&body).unwrap()), Ok(posting.clone()));
            let signed = SignedPosting::unsigned(&posting);
            let stored = Stored { signed, arrived: Millis(4), confirmed: Some(Millis(5)) };
            let record =
                format!("5148504f0001{:08x}{body}0000{:016x}01{:016x}", body.len() / 2, 4, 5);
            assert_eq!(hex::encode(stored.to_bytes()), record);
        }
    }

    #[test]
    fn reason_cannot_control_a_terminal() {
        for text in ["a\nb", "\u{1b}[2K", "a\u{202e}b", &"x".repeat(201)] {
            assert!(Remark::new(text).is_err(), "{text:?}");
        }
        assert_eq!(Remark::new("größe <b>").unwrap().as_str(), "größe <b>");
    }
}
