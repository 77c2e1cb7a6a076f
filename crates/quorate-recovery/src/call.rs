//! The calls to a node about backups and recoveries, and its replies.
//!
//! They travel as canonical bytes in `Recovery.Call`, so a new one needs no change of the service.

use crate::{
    authored::{Authored, unknown},
    backup::Paper,
    parcel::{Parcel, ShareId},
    restore::Delivery,
};
use quorate_types::{
    Attested, Certificate, CodecError, EpochPublic, Fingerprint, Format, Hash, KeyRecord,
    NodeSignature, Part, Reader, SignedOrder, Writer, codec::ascending, roster::MAX_NODES,
};

/// The most items of a call.
pub const MAX_ITEMS: usize = 64;
/// The most papers that a node keeps: a hundred generations of sixteen custodians.
pub const MAX_PAPERS: usize = 4096;
/// The most papers that one call fetches.
pub const MAX_FETCHED: usize = 64;
/// The longest text of a refusal, in bytes.
const MAX_TEXT: usize = 2048;

/// A request to one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Call {
    /// Asks for the node's [`Register`]. The reply signs this call's bytes, with this nonce.
    Read([u8; 32]),
    /// Asks for papers by their hashes.
    Fetch(Vec<Hash>),
    /// Stores a paper. A decree that the node cannot judge alone needs its peers' registers, which
    /// answer `Read(nonce)`.
    Keep {
        /// The paper.
        paper: Paper,
        /// The nonce of the vouchers.
        nonce: [u8; 32],
        /// The peers' registers.
        vouchers: Vec<Attested<Register>>,
    },
    /// Deals shares to the generation with this hash, if the node obeys its order.
    Back(Hash, Vec<ShareId>),
    /// Applies orders without beginning any ceremony.
    Orders(Vec<SignedOrder>),
    /// Takes shares of a recovery, and signs receipts. An operator must have signed, or a coordinator
    /// could use up the orders' epoch numbers with parts of its own.
    Receive(Authored<Delivery>),
    /// Serves certified epochs of a recovery, and signs them active.
    Activate(Vec<Activation>),
    /// Stores the records of a recovery's epochs.
    Retire(Vec<Retirement>),
    /// Erases the receiving key. An operator must have signed.
    Finish(Authored<Finish>),
}

/// A node's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// To `Keep` and `Finish`: the effect is durable.
    Done,
    /// To `Read`.
    Register(Attested<Register>),
    /// To `Fetch`: those that the node has.
    Papers(Vec<Paper>),
    /// To `Back`: the shares that the node could deal, if any, and their epochs.
    Parcel(Option<Parcel>, Vec<EpochPublic>),
    /// To the other calls: one outcome for each item.
    Items(Vec<Outcome>),
}

/// What a node holds about backups and recoveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Register {
    /// The hash of its newest roster. It keeps an old register from vouching to a newer node.
    pub roster: Hash,
    /// The hashes of its papers, ascending.
    pub papers: Vec<Hash>,
    /// The backup order that it obeys, which may be one that ends backups.
    pub obeys: Option<Hash>,
    /// Whether it still has the receiving key of a recovery.
    pub is_receiving: bool,
}

/// An epoch with `q` receipts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activation {
    /// The move.
    pub order: SignedOrder,
    /// The receipts.
    pub certificate: Certificate,
}

/// An epoch with `q` active signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retirement {
    /// Its record.
    pub record: KeyRecord,
    /// The version's birth certificate.
    pub birth: KeyRecord,
}

/// An operator's statement that a recovery needs the receiving keys no more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finish {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The hash of the roster with which the nodes joined.
    pub roster: Hash,
}

/// The result of one item.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The order or the record is stored.
    Done,
    /// The receipt, or the active signature.
    Signed(NodeSignature),
    /// The version has come back already, or has moved on since: the record of its epoch in force.
    Recovered(Box<KeyRecord>),
    /// The values at these positions of the item are wrong. Only the node can see that.
    Rejects(Vec<u16>),
    /// The node has given a receipt for another epoch of this number.
    Used,
    /// The node refuses, in its own words.
    Refused(String),
}

impl Part for Call {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Read(nonce) => tagged(w, 1).raw(nonce),
            Self::Fetch(hashes) => tagged(w, 2).list(hashes),
            Self::Keep { paper, nonce, vouchers } => {
                paper.write(tagged(w, 3));
                w.raw(nonce);
                w.list(vouchers);
            }
            Self::Back(generation, shares) => {
                generation.write(tagged(w, 4));
                w.list(shares);
            }
            Self::Orders(orders) => tagged(w, 5).list(orders),
            Self::Receive(delivery) => delivery.write(tagged(w, 6)),
            Self::Activate(epochs) => tagged(w, 7).list(epochs),
            Self::Retire(epochs) => tagged(w, 8).list(epochs),
            Self::Finish(finish) => finish.write(tagged(w, 9)),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(match r.u8("call")? {
            1 => Self::Read(r.array("nonce")?),
            2 => Self::Fetch(r.list(MAX_FETCHED, "papers")?),
            3 => Self::Keep {
                paper: Part::read(r)?,
                nonce: r.array("nonce")?,
                vouchers: r.list(MAX_NODES, "vouchers")?,
            },
            4 => Self::Back(Part::read(r)?, r.list(MAX_ITEMS, "shares")?),
            5 => Self::Orders(r.list(MAX_ITEMS, "orders")?),
            6 => Self::Receive(Part::read(r)?),
            7 => Self::Activate(r.list(MAX_ITEMS, "epochs")?),
            8 => Self::Retire(r.list(MAX_ITEMS, "epochs")?),
            9 => Self::Finish(Part::read(r)?),
            other => return Err(unknown("call", other)),
        })
    }
}

impl Format for Call {
    const KIND: &'static str = "QRCL";
}

impl Part for Reply {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Done => w.u8(1),
            Self::Register(register) => register.write(tagged(w, 2)),
            Self::Papers(papers) => tagged(w, 3).list(papers),
            Self::Parcel(parcel, epochs) => {
                tagged(w, 4).option(parcel.as_ref());
                w.list(epochs);
            }
            Self::Items(outcomes) => tagged(w, 5).list(outcomes),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(match r.u8("reply")? {
            1 => Self::Done,
            2 => Self::Register(Part::read(r)?),
            3 => Self::Papers(r.list(MAX_FETCHED, "papers")?),
            4 => Self::Parcel(r.option("parcel")?, r.list(MAX_ITEMS, "epochs")?),
            5 => Self::Items(r.list(MAX_ITEMS, "outcomes")?),
            other => return Err(unknown("reply", other)),
        })
    }
}

impl Format for Reply {
    const KIND: &'static str = "QRRP";
}

impl Part for Register {
    fn write(&self, w: &mut Writer) {
        self.roster.write(w);
        w.list(&self.papers);
        w.option(self.obeys.as_ref());
        w.bool(self.is_receiving);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (roster, papers) = (Part::read(r)?, r.list::<Hash>(MAX_PAPERS, "papers")?);
        ascending(&papers, "papers", |hash| *hash)?;
        Ok(Self { roster, papers, obeys: r.option("obeyed")?, is_receiving: r.bool("receiving")? })
    }
}

impl Format for Register {
    const KIND: &'static str = "QREG";
}

impl Part for Activation {
    fn write(&self, w: &mut Writer) {
        self.order.write(w);
        self.certificate.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { order: Part::read(r)?, certificate: Part::read(r)? })
    }
}

impl Part for Retirement {
    fn write(&self, w: &mut Writer) {
        self.record.write(w);
        self.birth.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { record: Part::read(r)?, birth: Part::read(r)? })
    }
}

impl Part for Finish {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        self.roster.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { fingerprint: Part::read(r)?, roster: Part::read(r)? })
    }
}

impl Format for Finish {
    const KIND: &'static str = "QFIN";
}

impl Part for Outcome {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Done => w.u8(1),
            Self::Signed(signature) => signature.write(tagged(w, 2)),
            Self::Recovered(record) => record.write(tagged(w, 3)),
            Self::Rejects(positions) => {
                tagged(w, 4)
                    .bytes(&positions.iter().flat_map(|at| at.to_be_bytes()).collect::<Vec<_>>());
            }
            Self::Used => w.u8(5),
            Self::Refused(text) => {
                let end = (0..=text.len().min(MAX_TEXT)).rfind(|at| text.is_char_boundary(*at));
                tagged(w, 6).bytes(&text.as_bytes()[..end.unwrap_or(0)]);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(match r.u8("outcome")? {
            1 => Self::Done,
            2 => Self::Signed(Part::read(r)?),
            3 => Self::Recovered(Box::new(Part::read(r)?)),
            4 => match r.bytes(2 * crate::restore::MAX_PARTS, "positions")?.as_chunks::<2>() {
                (positions, []) => {
                    Self::Rejects(positions.iter().copied().map(u16::from_be_bytes).collect())
                }
                _ => return Err(CodecError::invalid("positions", "have two bytes each")),
            },
            5 => Self::Used,
            6 => Self::Refused(r.text(MAX_TEXT, "refusal")?.to_owned()),
            other => return Err(unknown("outcome", other)),
        })
    }
}

fn tagged(w: &mut Writer, tag: u8) -> &mut Writer {
    w.u8(tag);
    w
}
