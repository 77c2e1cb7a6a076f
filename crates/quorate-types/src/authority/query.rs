//! Questions to nodes about orders, and the answers that they sign as [`Attested`](crate::Attested).

use crate::{
    cluster::roster::Cluster,
    committees::committee::Committee,
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{Hash, KeyName, KeyVersion},
    orders::action::Revised,
};
use quorate_crypto::PublicKey;

/// The most orders in one question.
pub const MAX_ORDERS: usize = 1024;
/// The most committees in an acknowledgement: 512 KiB of committees of 7.
pub const MAX_COMMITTEES: usize = 2048;
/// The most entries on a page of an inventory.
pub const MAX_ENTRIES: usize = 2048;
/// The cursor that begins an inventory of the [live](crate::history::Topic::Live) orders. Earlier
/// releases answer it with an empty inventory. Not a stable interface.
#[doc(hidden)]
pub const LIVE_CURSOR: u8 = 128;
/// The most orders that a node reports beside the base of a value.
pub const MAX_BESIDE: usize = 8;
/// The longest cursor of an inventory.
const MAX_CURSOR: usize = 256;

/// A question. Its random nonce makes every answer younger than itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// Random bytes.
    pub nonce: [u8; 32],
    /// What is asked.
    pub about: About,
}

/// What a node says about its own machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    /// Whether a copy of its home has the key that opens its shares.
    pub has_key_in_home: bool,
    /// Whether it copies its log to an archive.
    pub has_archive: bool,
}

impl Part for Setup {
    fn write(&self, w: &mut Writer) {
        w.bool(self.has_key_in_home);
        w.bool(self.has_archive);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { has_key_in_home: r.bool("key in home")?, has_archive: r.bool("archive")? })
    }
}

impl Format for Setup {
    const KIND: &'static str = "QSTU";
}

/// The kinds of questions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum About {
    /// Which of these orders does the node hold? The answer is an [`Acknowledgement`].
    Orders(Vec<Hash>, Committees),
    /// Which orders decide a subject? The answer is a [`ValueReport`], and the orders come along.
    Value(Revised),
    /// What would a seal have to list, after this cursor? The answer is an [`Inventory`].
    Inventory(Vec<u8>),
    /// Sends an order along, whether it is believed or not. The answer is an [`Acknowledgement`].
    Show(Hash),
    /// Sends the records of a key version along. The answer is an [`Acknowledgement`].
    ShowRecords(KeyName, KeyVersion),
    /// What does the node hold about the use of a key? The answer is a [`Policy`](super::policy::Policy).
    Policy(KeyName),
    /// How has its administrator set the node up? The answer is a [`Setup`].
    Setup,
}

impl About {
    /// Returns whether the answer can take a node a reading of all its keys.
    #[must_use]
    pub fn reads_all_keys(&self) -> bool {
        matches!(self, Self::Orders(_, Committees::All) | Self::Inventory(_))
    }

    /// Returns whether an operator may ask this. One whom the newest roster has removed may still
    /// learn whether the nodes have that roster.
    #[must_use]
    pub fn is_open_to(&self, cluster: &Cluster, key: &PublicKey) -> bool {
        let before = cluster.roster_at(cluster.roster().version - 1);
        let is_about_roster = matches!(self, Self::Orders(orders, Committees::None | Committees::All) if orders.is_empty());
        cluster.roster().is_operator(key)
            || is_about_roster && before.is_some_and(|(roster, _)| roster.is_operator(key))
    }
}

/// The committees that an acknowledgement names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Committees {
    /// None.
    None,
    /// Those of all versions of one key.
    Key(KeyName),
    /// Those of all keys.
    All,
}

/// How a node holds an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Holds {
    /// Not at all.
    No = 0,
    /// It obeys what the order withdraws.
    Withdrawals = 1,
    /// It has applied the order, or one that descends from it.
    Whole = 2,
}

/// A node's statement of what it holds durably.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The hash of the node's newest roster.
    pub roster: Hash,
    /// Whether the node has that chain's newest seal, and has put aside what it voids.
    pub has_seal: bool,
    /// The number of orders and epochs that the node has put aside.
    pub held: u64,
    /// One entry for each order of the question.
    pub holds: Vec<Holds>,
    /// The distinct committees that were asked for; `None` if they are too many to list.
    pub committees: Option<Vec<Committee>>,
}

/// A node's statement of a subject's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueReport {
    /// The base, or zeros.
    pub base: Hash,
    /// The orders that narrow it.
    pub narrowing: Vec<Hash>,
    /// The threshold by which the node counts acknowledgements for this subject.
    pub threshold: u16,
}

/// A page of what a node relies on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inventory {
    /// The orders and epochs on this page.
    pub entries: Vec<Entry>,
    /// The cursor of the next page; empty at the end.
    pub next: Vec<u8>,
}

/// An order or an epoch of an inventory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The hash of the order or of the certificate.
    pub hash: Hash,
    /// Whether the node has put it aside, because it no longer believes it.
    pub is_held: bool,
    /// The details of an epoch; `None` for an order.
    pub epoch: Option<EpochEntry>,
}

/// What an inventory states about an epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EpochEntry {
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The [`lineup`](super::belief::lineup) of the epoch.
    pub lineup: Hash,
    /// The threshold of its committee.
    pub threshold: u16,
}

impl Part for Query {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
        match &self.about {
            About::Orders(orders, committees) => {
                w.u8(1);
                w.list(orders);
                committees.write(w);
            }
            About::Value(subject) => {
                w.u8(2);
                subject.write(w);
            }
            About::Inventory(cursor) => {
                w.u8(3);
                w.bytes(cursor);
            }
            About::Show(order) => {
                w.u8(4);
                order.write(w);
            }
            About::ShowRecords(key, version) => {
                w.u8(5);
                key.write(w);
                version.write(w);
            }
            About::Setup => w.u8(7),
            About::Policy(key) => {
                w.u8(6);
                key.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let nonce = r.array("nonce of a query")?;
        let about = match r.u8("query")? {
            1 => About::Orders(r.list(MAX_ORDERS, "orders")?, Part::read(r)?),
            2 => About::Value(Part::read(r)?),
            3 => About::Inventory(r.bytes(MAX_CURSOR, "cursor")?.to_vec()),
            4 => About::Show(Part::read(r)?),
            5 => About::ShowRecords(Part::read(r)?, Part::read(r)?),
            6 => About::Policy(Part::read(r)?),
            7 => About::Setup,
            other => return Err(unknown("query", other)),
        };
        Ok(Self { nonce, about })
    }
}

impl Format for Query {
    const KIND: &'static str = "QVQU";
}

impl Part for Revised {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::KeyState(name) => {
                w.u8(1);
                name.write(w);
            }
            Self::Access(name) => {
                w.u8(2);
                name.write(w);
            }
            Self::Group(name) => {
                w.u8(3);
                name.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("subject")? {
            1 => Part::read(r).map(Self::KeyState),
            2 => Part::read(r).map(Self::Access),
            3 => Part::read(r).map(Self::Group),
            other => Err(unknown("subject", other)),
        }
    }
}

impl Part for Committees {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::None => w.u8(0),
            Self::Key(name) => {
                w.u8(1);
                name.write(w);
            }
            Self::All => w.u8(2),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("committees")? {
            0 => Ok(Self::None),
            1 => Part::read(r).map(Self::Key),
            2 => Ok(Self::All),
            other => Err(unknown("committees", other)),
        }
    }
}

impl Part for Holds {
    fn write(&self, w: &mut Writer) {
        w.u8(*self as u8);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("acknowledgement")? {
            0 => Ok(Self::No),
            1 => Ok(Self::Withdrawals),
            2 => Ok(Self::Whole),
            other => Err(unknown("acknowledgement", other)),
        }
    }
}

impl Part for Acknowledgement {
    fn write(&self, w: &mut Writer) {
        self.roster.write(w);
        w.bool(self.has_seal);
        w.u64(self.held);
        w.list(&self.holds);
        w.bool(self.committees.is_some());
        if let Some(committees) = &self.committees {
            w.list(committees);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            roster: Part::read(r)?,
            has_seal: r.bool("seal")?,
            held: r.u64("held")?,
            holds: r.list(MAX_ORDERS, "acknowledgements")?,
            committees: r
                .bool("committees")?
                .then(|| r.list(MAX_COMMITTEES, "committees"))
                .transpose()?,
        })
    }
}

impl Format for Acknowledgement {
    const KIND: &'static str = "QACK";
}

impl Part for ValueReport {
    fn write(&self, w: &mut Writer) {
        self.base.write(w);
        w.list(&self.narrowing);
        w.u16(self.threshold);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            base: Part::read(r)?,
            narrowing: r.list(MAX_BESIDE, "narrowing orders")?,
            threshold: r.u16("threshold")?,
        })
    }
}

impl Format for ValueReport {
    const KIND: &'static str = "QVAL";
}

impl Part for Inventory {
    fn write(&self, w: &mut Writer) {
        w.list(&self.entries);
        w.bytes(&self.next);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let entries = r.list(MAX_ENTRIES, "entries")?;
        Ok(Self { entries, next: r.bytes(MAX_CURSOR, "cursor")?.to_vec() })
    }
}

impl Format for Inventory {
    const KIND: &'static str = "QIVT";
}

impl Part for Entry {
    fn write(&self, w: &mut Writer) {
        self.hash.write(w);
        w.bool(self.is_held);
        w.option(self.epoch.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { hash: Part::read(r)?, is_held: r.bool("held")?, epoch: r.option("epoch")? })
    }
}

impl Part for EpochEntry {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.version.write(w);
        self.lineup.write(w);
        w.u16(self.threshold);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            key: Part::read(r)?,
            version: Part::read(r)?,
            lineup: Part::read(r)?,
            threshold: r.u16("threshold")?,
        })
    }
}

fn unknown(what: &'static str, code: u8) -> CodecError {
    CodecError::invalid(what, format!("{code} is not known here"))
}
