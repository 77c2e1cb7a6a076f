//! What operators sign, without the signatures.

use quorate_board::{
    Notice, VerifiedPosting,
    cooling::{self, Announcement},
};
use quorate_recovery::{BackupOrder, Decree, Decreed};
use quorate_types::{Format, Hash, Millis, Order, Roster, authority::Link, order::order_hash};

/// The order that decided a value, and its time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The issue time, by its author's clock.
    pub at: Millis,
    /// The hash by which logs and vetoes name the order.
    pub order: Hash,
}

impl From<&Link> for Stamp {
    fn from(link: &Link) -> Self {
        Self { at: link.order.issued_at, order: link.hash }
    }
}

impl From<&VerifiedPosting> for Stamp {
    fn from(posting: &VerifiedPosting) -> Self {
        Self { at: posting.posting().issued_at, order: cooling::subject(posting) }
    }
}

/// A value with the order that decided it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided<T> {
    pub value: T,
    pub stamp: Stamp,
}

/// One thing that a quorum of operators signs.
pub type Decision = Decided<Content>;

/// The content of a [`Decision`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    Order(Order),
    /// A rule, a mandate or a freeze.
    Notice(Notice),
    Backup(BackupOrder),
    Roster(Roster),
}

/// Decisions that are submitted together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    pub decisions: Vec<Decision>,
    /// Whether it begins only once all earlier steps are in effect.
    pub awaits_effect: bool,
}

impl From<Decision> for Step {
    fn from(decision: Decision) -> Self {
        Self { decisions: vec![decision], awaits_effect: false }
    }
}

impl Decision {
    /// Wraps an order under its hash.
    #[must_use]
    pub fn from_order(order: Order) -> Self {
        let hash = order_hash(&order.fingerprint, &order.to_bytes());
        Self { stamp: Stamp { at: order.issued_at, order: hash }, value: Content::Order(order) }
    }

    /// Returns what a posting decides or announces; `None` if that cannot be decoded.
    #[must_use]
    pub fn from_posting(posting: &VerifiedPosting) -> Option<Self> {
        let value = match posting.notice() {
            Notice::Announcement(Announcement::Rosters(chain)) => {
                Content::Roster(Roster::from_bytes(&chain.last()?.0.body).ok()?)
            }
            Notice::Announcement(Announcement::Decree(_, signed)) => {
                let decreed = Decree::from_bytes(&signed.body).ok()?.decreed;
                let Decreed::Backup(order) = decreed else { return None };
                Content::Backup(order)
            }
            Notice::Announcement(_) => {
                return cooling::announced_order(posting).map(Self::from_order);
            }
            notice => Content::Notice(notice.clone()),
        };
        Some(Self { value, stamp: posting.into() })
    }

    /// Returns the order, if it is one.
    #[must_use]
    pub fn order(&self) -> Option<&Order> {
        if let Content::Order(order) = &self.value { Some(order) } else { None }
    }
}
