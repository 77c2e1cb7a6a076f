//! The reason for which a request lacks the approvals that its key demands.

use crate::encoding::codec::{CodecError, Part, Reader, Writer};
use std::fmt;

/// The defect of a request's approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[repr(u8)]
pub enum Unapproved {
    /// The request names no approval.
    Unasked = 1,
    /// The approval has expired, or the node never had it.
    Expired = 2,
    /// The approval is for another request, or the key has moved to another committee.
    Different = 3,
    /// Too few approvers have signed.
    Pending = 4,
    /// An approver has rejected the use.
    Rejected = 5,
    /// The approval is bound to another request.
    Spent = 6,
    /// Too few members have bound the approval to this request.
    Unbound = 7,
}

impl fmt::Display for Unapproved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unasked => {
                "each use of this key needs approval: ask with --ask-approval REASON, or with \
                 Client::with_approvals"
            }
            Self::Expired => "the approval has expired, or is unknown here: ask again",
            Self::Different => "the approval is for other items or another committee: ask again",
            Self::Pending => "too few approvers have signed yet: repeat this once they have",
            Self::Rejected => "an approver has rejected this use",
            Self::Spent => "the approval is spent on an earlier attempt: ask again",
            Self::Unbound => "too few nodes have bound the approval to this request: ask again",
        })
    }
}

impl Part for Unapproved {
    fn write(&self, w: &mut Writer) {
        w.u8(*self as u8);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        use Unapproved::{Different, Expired, Pending, Rejected, Spent, Unasked, Unbound};
        let code = r.u8("defect of an approval")?;
        let all = [Unasked, Expired, Different, Pending, Rejected, Spent, Unbound];
        all.into_iter().find(|defect| *defect as u8 == code).ok_or_else(|| {
            CodecError::invalid("defect of an approval", format!("{code} is not known here"))
        })
    }
}
