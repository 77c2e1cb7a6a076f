//! The entries of a node's audit log. A node writes each of them durably before the answer that it
//! is about leaves.

use crate::{
    checkpoint::Split,
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{EpochName, Hash, KeyName, KeyVersion, Millis, NodeIndex},
    orders::group::MAX_STATEMENT,
    requests::{answer::RefusalReason, request::MAX_HEAD},
};
use quorate_crypto::Signature;

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The node sent partials made with its share of this epoch.
    Granted(EpochName),
    /// The node refused the request.
    Refused(RefusalReason),
}

/// An event in the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The process started. An earlier process wrote all entries before this one.
    Started,
    /// A client's authenticated request. The client's own signature is part of the entry, so a node
    /// cannot invent a use.
    Request {
        /// The canonical bytes of the request's head.
        head: Vec<u8>,
        /// The client's signature over the head.
        signature: Signature,
        /// The outcome of the request.
        decision: Decision,
    },
    /// The node applied an order.
    Order {
        /// The hash of the order.
        order: Hash,
    },
    /// The node completed a step of a ceremony.
    Ceremony {
        /// The step that it completed.
        step: CeremonyStep,
        /// The name of the key.
        key: KeyName,
        /// The version of the key.
        version: KeyVersion,
        /// The epoch number of the attempt.
        number: u64,
        /// The hash of the bytes that the node signed in this step.
        statement: Hash,
    },
    /// The node destroyed all its data of a key, as an order had asked.
    Destroyed {
        /// The name of the key.
        key: KeyName,
        /// The hash of the order.
        order: Hash,
    },
    /// The node sealed its share to the recipient of an export order.
    Exported {
        /// The hash of the order.
        order: Hash,
        /// The name of the key.
        key: KeyName,
        /// The version of the key.
        version: KeyVersion,
        /// The epoch of the share.
        epoch: EpochName,
        /// The hash of the bytes that left the node.
        statement: Hash,
    },
    /// The node accepted an issuer's statement about a client, before the client's first use of a
    /// key under it.
    Vouched {
        /// The canonical bytes of the `SignedMembership`, or of a
        /// [`DigestList`](crate::digests::DigestList) about the request that follows.
        statement: Vec<u8>,
    },
    /// An alarm: an identity, possibly the node's own, has signed two progress statements that
    /// contradict each other.
    Split {
        /// The node with this identity.
        node: NodeIndex,
        /// The probable reason for the contradiction.
        split: Split,
        /// The hash of the sighting that proves it.
        evidence: Hash,
    },
}

/// The steps of a ceremony in the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum CeremonyStep {
    /// The node made a ceremony key.
    Prepare = 1,
    /// The node made its dealing.
    Deal = 2,
    /// The node stored its share and signed a receipt.
    Receive = 3,
    /// The node complained about an invalid value.
    Complain = 4,
    /// The node activated the epoch.
    Activate = 5,
    /// The node stored the epoch's record, which ends all earlier epochs.
    Retire = 6,
}

impl CeremonyStep {
    /// Returns the name of the step, for people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Prepare => "prepare",
            Self::Deal => "deal",
            Self::Receive => "receive",
            Self::Complain => "complain",
            Self::Activate => "activate",
            Self::Retire => "retire",
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        use CeremonyStep::{Activate, Complain, Deal, Prepare, Receive, Retire};
        [Prepare, Deal, Receive, Complain, Activate, Retire].into_iter().find(|s| *s as u8 == code)
    }
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// The time of the event, by the node's clock.
    pub at: Millis,
    /// The event that the node recorded.
    pub event: Event,
}

impl Part for AuditEntry {
    fn write(&self, w: &mut Writer) {
        self.at.write(w);
        match &self.event {
            // Codes are permanent: nodes verify and read logs of any age.
            Event::Started => w.u8(1),
            Event::Request { head, signature, decision } => {
                w.u8(2);
                // The head stays as received, so that an auditor can verify the client's signature.
                w.bytes(head);
                signature.write(w);
                match decision {
                    Decision::Granted(epoch) => {
                        w.u8(1);
                        epoch.write(w);
                    }
                    Decision::Refused(reason) => {
                        w.u8(2);
                        w.u16(reason.code());
                    }
                }
            }
            Event::Order { order } => {
                w.u8(3);
                order.write(w);
            }
            Event::Ceremony { step, key, version, number, statement } => {
                w.u8(4);
                w.u8(*step as u8);
                key.write(w);
                version.write(w);
                w.u64(*number);
                statement.write(w);
            }
            Event::Destroyed { key, order } => {
                w.u8(6);
                key.write(w);
                order.write(w);
            }
            Event::Exported { order, key, version, epoch, statement } => {
                w.u8(8);
                order.write(w);
                key.write(w);
                version.write(w);
                epoch.write(w);
                statement.write(w);
            }
            Event::Vouched { statement } => {
                w.u8(9);
                w.bytes(statement);
            }
            Event::Split { node, split, evidence } => {
                w.u8(5);
                node.write(w);
                w.u8(*split as u8);
                evidence.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let at = Part::read(r)?;
        // Code 7 is not in use.
        let event = match r.u8("audit event")? {
            1 => Event::Started,
            2 => Event::Request {
                head: r.bytes(MAX_HEAD, "request head")?.to_vec(),
                signature: Part::read(r)?,
                decision: read_decision(r)?,
            },
            3 => Event::Order { order: Part::read(r)? },
            4 => Event::Ceremony {
                step: CeremonyStep::from_code(r.u8("ceremony step")?)
                    .ok_or_else(|| CodecError::invalid("ceremony step", "is not known here"))?,
                key: Part::read(r)?,
                version: Part::read(r)?,
                number: r.u64("epoch number")?,
                statement: Part::read(r)?,
            },
            5 => Event::Split {
                node: Part::read(r)?,
                split: Split::from_code(r.u8("split")?)
                    .ok_or_else(|| CodecError::invalid("split", "is not known here"))?,
                evidence: Part::read(r)?,
            },
            6 => Event::Destroyed { key: Part::read(r)?, order: Part::read(r)? },
            8 => Event::Exported {
                order: Part::read(r)?,
                key: Part::read(r)?,
                version: Part::read(r)?,
                epoch: Part::read(r)?,
                statement: Part::read(r)?,
            },
            9 => Event::Vouched { statement: r.bytes(MAX_STATEMENT, "statement")?.to_vec() },
            other => {
                return Err(CodecError::invalid("audit event", format!("{other} is not known")));
            }
        };
        Ok(Self { at, event })
    }
}

fn read_decision(r: &mut Reader<'_>) -> Result<Decision, CodecError> {
    match r.u8("decision")? {
        1 => Ok(Decision::Granted(Part::read(r)?)),
        2 => {
            let code = r.u16("refusal reason")?;
            RefusalReason::from_code(code)
                .map(Decision::Refused)
                .ok_or_else(|| CodecError::invalid("refusal reason", "is not known here"))
        }
        other => Err(CodecError::invalid("decision", format!("{other} is not known here"))),
    }
}

impl Format for AuditEntry {
    const KIND: &'static str = "QAUD";
}
