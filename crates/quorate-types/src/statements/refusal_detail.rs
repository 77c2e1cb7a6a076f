//! Details about a grant that accompany a node's answer: the condition that a refused request does
//! not meet, or that the grant ends soon. Clients that do not know them read the answer alone.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{Fingerprint, Hash, Millis, NodeIndex},
    orders::{access::Required, group::MembershipError},
    requests::claims::RequiredClaim,
    statements::{approval::Unapproved, canary::CanaryState},
};
use quorate_crypto::{IdentityKey, PublicKey, Signature, SignatureError, hash::Label};
use std::fmt;

/// A period in which nodes count the items that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Window {
    /// A minute of the node's clock.
    Minute = 1,
    /// A day of UTC.
    Day = 2,
}

impl Window {
    /// Returns the length in milliseconds.
    #[must_use]
    pub const fn length(self) -> u64 {
        match self {
            Self::Minute => 60 * 1000,
            Self::Day => Millis::DAY,
        }
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Minute => "minute",
            Self::Day => "day",
        })
    }
}

/// The condition of a grant that a request does not meet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Why {
    /// The grant does not permit the operation.
    Operation,
    /// The encryption context lacks this entry.
    Required(Required),
    /// The request has more items than the grant's limit leaves.
    Limit {
        /// The period for which the limit is set.
        window: Window,
        /// The number of items that the node would still answer in this period.
        left: u32,
        /// The time, by the node's clock, from which on the full number is available again.
        retry_at: Millis,
    },
    /// No condition is violated. The node answers the request, and the grant ends at this time.
    Ends(Millis),
    /// The issuer's statement about the client is not valid.
    Statement(MembershipError),
    /// The key demands approvals, and the request lacks them.
    Approval(Unapproved),
    /// The request lacks this claim, or has another value for it.
    Claim(RequiredClaim),
    /// The key demands canaries, and the node's canary is in this state.
    Canary(CanaryState),
    /// A freeze stops the use.
    Frozen(Box<Frozen>),
    /// The node has just started, and cannot tell which requests it has answered before. It takes
    /// those that are issued from this time on.
    Starting(Millis),
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operation => write!(f, "the grant does not cover this operation"),
            Self::Required(entry) => {
                write!(f, "the grant requires the encryption context to have {entry}")
            }
            Self::Limit { window, left, .. } => {
                let used = format!("the grant's items for this {window} are used");
                write!(f, "{used}: {left} left until the next {window} (UTC) begins")
            }
            Self::Claim(claim) => write!(f, "the grant requires the claim {claim}"),
            Self::Canary(state) => {
                write!(f, "the key demands canaries, and the node's canary {state}")
            }
            Self::Approval(defect) => fmt::Display::fmt(defect, f),
            Self::Ends(_) => write!(f, "the grant ends soon"),
            Self::Frozen(frozen) => frozen.fmt(f),
            Self::Starting(from) => write!(
                f,
                "the node has just started, after a change of its clock or with too many recent \
                 requests to recall; ask again at {from}"
            ),
            Self::Statement(error) => {
                write!(f, "the issuer's statement about the client is not valid: {error}")
            }
        }
    }
}

impl Part for Why {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Operation => w.u8(1),
            Self::Required(entry) => {
                w.u8(2);
                entry.write(w);
            }
            Self::Limit { window, left, retry_at } => {
                w.u8(3);
                w.u8(*window as u8);
                w.u32(*left);
                retry_at.write(w);
            }
            Self::Canary(state) => {
                w.u8(32);
                state.write(w);
            }
            Self::Approval(defect) => {
                w.u8(44);
                defect.write(w);
            }
            Self::Frozen(frozen) => {
                w.u8(40);
                frozen.write(w);
            }
            Self::Starting(from) => {
                w.u8(7);
                from.write(w);
            }
            Self::Ends(at) => {
                w.u8(4);
                at.write(w);
            }
            Self::Statement(error) => {
                w.u8(5);
                error.write(w);
            }
            Self::Claim(claim) => {
                w.u8(6);
                claim.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("detail of a refusal")? {
            1 => Ok(Self::Operation),
            2 => Ok(Self::Required(Part::read(r)?)),
            3 => {
                let window = match r.u8("window")? {
                    1 => Window::Minute,
                    2 => Window::Day,
                    other => {
                        let rule = format!("{other} is not known here");
                        return Err(CodecError::invalid("window", rule));
                    }
                };
                Ok(Self::Limit { window, left: r.u32("items left")?, retry_at: Part::read(r)? })
            }
            4 => Ok(Self::Ends(Part::read(r)?)),
            5 => Ok(Self::Statement(Part::read(r)?)),
            6 => Ok(Self::Claim(Part::read(r)?)),
            7 => Ok(Self::Starting(Part::read(r)?)),
            32 => Ok(Self::Canary(Part::read(r)?)),
            40 => Ok(Self::Frozen(Box::new(Part::read(r)?))),
            44 => Ok(Self::Approval(Part::read(r)?)),
            // A newer node may state conditions that this version does not know.
            other => Err(CodecError::invalid(
                "detail of a refusal",
                format!("{other} is not known here"),
            )),
        }
    }
}

/// A freeze, as the node that refuses describes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Frozen {
    /// What is frozen, such as "the key".
    pub what: String,
    /// Who froze it.
    pub by: String,
    /// Their reason.
    pub reason: String,
    /// The end; `None` if it lasts until it is lifted.
    pub until: Option<Millis>,
}

/// The longest text about a freeze, in bytes. The names of all operators fit.
const MAX_FROZEN_TEXT: usize = 8192;

impl Frozen {
    /// Describes a freeze. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn new(what: &str, by: &str, reason: &str, until: Option<Millis>) -> Self {
        Self { what: what.into(), by: by.into(), reason: reason.into(), until }
    }
}

impl fmt::Display for Frozen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { what, by, reason, until } = self;
        let until = until.map_or("it is lifted".into(), |until| until.to_string());
        let text = format!("{what} is frozen by {by} until {until}: {reason}");
        f.write_str(&crate::encoding::text::one_line(&text))
    }
}

impl Part for Frozen {
    fn write(&self, w: &mut Writer) {
        [&self.what, &self.by, &self.reason].iter().for_each(|text| w.bytes(text.as_bytes()));
        w.option(self.until.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut text = || r.text(MAX_FROZEN_TEXT, "freeze").map(String::from);
        let (what, by, reason) = (text()?, text()?, text()?);
        Ok(Self { what, by, reason, until: r.option("end of the freeze")? })
    }
}

/// A node's statement about its refusal of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalDetail {
    /// The node that refuses.
    pub node: NodeIndex,
    /// The hash of the request.
    pub request: Hash,
    /// The condition that the request does not meet.
    pub why: Why,
}

impl Part for RefusalDetail {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        self.request.write(w);
        self.why.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { node: Part::read(r)?, request: Part::read(r)?, why: Part::read(r)? })
    }
}

/// A refusal's detail with the signature of its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRefusalDetail {
    /// The detail that the node signed.
    pub detail: RefusalDetail,
    signature: Signature,
}

impl SignedRefusalDetail {
    /// Signs a detail as its node.
    #[must_use]
    pub fn sign(detail: RefusalDetail, fingerprint: &Fingerprint, identity: &IdentityKey) -> Self {
        let label = Label::SIG_REFUSAL_DETAIL;
        let signature = identity.sign(label, fingerprint.as_bytes(), &body(&detail));
        Self { detail, signature }
    }

    /// Verifies the node's signature.
    ///
    /// # Errors
    /// [`SignatureError`] unless the node's identity signed it.
    pub fn verify(
        &self,
        fingerprint: &Fingerprint,
        identity: &PublicKey,
    ) -> Result<(), SignatureError> {
        let signed = body(&self.detail);
        identity.verify(Label::SIG_REFUSAL_DETAIL, fingerprint.as_bytes(), &signed, &self.signature)
    }
}

fn body(detail: &RefusalDetail) -> Vec<u8> {
    let mut w = Writer::new();
    detail.write(&mut w);
    w.finish()
}

impl Part for SignedRefusalDetail {
    fn write(&self, w: &mut Writer) {
        self.detail.write(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { detail: Part::read(r)?, signature: Part::read(r)? })
    }
}

impl Format for SignedRefusalDetail {
    const KIND: &'static str = "QRFD";
}
