//! Step 1. An attempt begins: each member creates a ceremony key and commits to its dealing.

use super::{Certified, PrepareAnswer, read_number, unknown_tag};
use quorate_types::{CodecError, Format, KeyRecord, KeyVersion, Part, Reader, SignedOrder, Writer};

/// The most missed orders that a prepare request can deliver.
pub const MAX_EARLIER: usize = 16;

/// Asks a node to take part in an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrepareRequest {
    /// The order behind the ceremony.
    pub order: SignedOrder,
    /// Earlier orders of the key's chain, oldest first, for nodes that missed them.
    pub earlier: Vec<SignedOrder>,
    /// The number of the epoch that this attempt makes.
    pub number: u64,
    /// In a reshare: the proof of the parent epoch.
    pub descent: Option<Box<Descent>>,
    /// Under a schedule of versions: the version to create. Never set together with `descent`.
    pub scheduled: Option<KeyVersion>,
}

/// The records that prove a reshare's parent epoch, even to a node that does not know the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descent {
    /// The birth certificate of the key version.
    pub birth: KeyRecord,
    /// The retire certificate of the parent epoch, unless that is the version's first epoch.
    pub newest: Option<KeyRecord>,
}

impl Descent {
    /// The proof of the parent epoch.
    #[must_use]
    pub fn parent(&self) -> &KeyRecord {
        self.newest.as_ref().unwrap_or(&self.birth)
    }
}

impl Part for Descent {
    fn write(&self, w: &mut Writer) {
        self.birth.write(w);
        w.option(self.newest.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { birth: Part::read(r)?, newest: r.option("newest record")? })
    }
}

impl Part for PrepareRequest {
    fn write(&self, w: &mut Writer) {
        self.order.write(w);
        w.list(&self.earlier);
        w.u64(self.number);
        // One tag covers both options: 0 for neither, 1 for a descent, 2 for a scheduled version.
        match (&self.descent, &self.scheduled) {
            (Some(descent), _) => {
                w.u8(1);
                descent.write(w);
            }
            (None, Some(version)) => {
                w.u8(2);
                version.write(w);
            }
            (None, None) => w.u8(0),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut request = Self {
            order: Part::read(r)?,
            earlier: r.list(MAX_EARLIER, "earlier orders")?,
            number: read_number(r)?,
            descent: None,
            scheduled: None,
        };
        // The tag selects at most one of the two optional fields.
        match r.u8("descent")? {
            0 => {}
            1 => request.descent = Some(Box::new(Part::read(r)?)),
            2 => request.scheduled = Some(Part::read(r)?),
            other => return Err(unknown_tag("descent", other)),
        }
        Ok(request)
    }
}

impl Format for PrepareRequest {
    const KIND: &'static str = "QC1R";
    const VERSION: u16 = 2;
}

/// A node's answer to a [`PrepareRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrepareReply {
    /// The node takes part.
    Prepared(PrepareAnswer),
    /// The node has signed another genesis attempt active, which the conductor should finish.
    Certified(Box<Certified>),
    /// The key version already exists.
    Born(Box<KeyRecord>),
    /// In a reshare: the record of the current epoch at the node, which is not the parent.
    Past(Box<KeyRecord>),
}

impl Part for PrepareReply {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Prepared(answer) => {
                w.u8(1);
                answer.write(w);
            }
            Self::Certified(certified) => {
                w.u8(2);
                certified.write(w);
            }
            Self::Born(record) => {
                w.u8(3);
                record.write(w);
            }
            Self::Past(record) => {
                w.u8(4);
                record.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("prepare reply")? {
            1 => Part::read(r).map(Self::Prepared),
            2 => Part::read(r).map(|c| Self::Certified(Box::new(c))),
            3 => Part::read(r).map(|k| Self::Born(Box::new(k))),
            4 => Part::read(r).map(|k| Self::Past(Box::new(k))),
            other => Err(unknown_tag("prepare reply", other)),
        }
    }
}

impl Format for PrepareReply {
    const KIND: &'static str = "QC1A";
    const VERSION: u16 = 2;
}
