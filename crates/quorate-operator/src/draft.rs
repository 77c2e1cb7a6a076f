//! The administration of a cluster: what an operator does with the command `quorate`, as calls.
//!
//! Every change takes three steps. A method of [`Admin`] reads the cluster and *drafts* an unsigned
//! [`Order`]. Enough operators *sign* it. One of them *submits* it, and the nodes prove its effect.
//! Where one signature is enough, [`Admin::execute`] takes the last two steps.
//!
//! ```no_run
//! use quorate_operator::{
//!     Operator, Via,
//!     draft::{Admin, NewGrant, NewKey, Threshold},
//! };
//! use quorate_sdk::Purpose;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let operator = Operator::open("operator-1", None, &Via::default())?;
//! let admin = Admin::new(&operator);
//!
//! let mut key = NewKey::new("payroll".parse()?, Purpose::Decrypt);
//! key.threshold = Threshold::Exactly(3);
//! admin.execute(&admin.create_key(&key).await?).await?;
//!
//! let mut grant = NewGrant::to_client("billing");
//! grant.limits.per_day = Some(10_000);
//! admin.execute(&admin.grant(&key.name, &grant).await?).await?;
//! # Ok(())
//! # }
//! ```
//!
//! | task | start at |
//! | --- | --- |
//! | create or import a key | [`Admin::create_key`], [`Admin::import_key`] |
//! | create new versions | [`Admin::rotate_key`], [`Admin::schedule_rotation`] |
//! | decide who uses a key | [`Admin::add_client`], [`Admin::grant`], [`Admin::change_group`] |
//! | disable, describe or delete a key | [`Admin::change_state`] |
//! | renew or move shares, now or at intervals | [`Admin::refresh`], [`Admin::reshare`] |
//! | change nodes, operators or coordinators; seal | [`Admin::next_roster`], [`Admin::review_roster`] |
//! | end a fork | [`Admin::resolve_fork`], [`Admin::resolve_roster_fork`] |
//! | follow a new roster | [`Admin::plan`], [`Admin::schedule_gaps`] |
//! | find what needs attention | [`Admin::health`] |
//! | sign with several operators | [`Admin::sign`], then [`submit`](crate::submit) |
//!
//! Options are structs with public fields, which later releases may extend. Create one with its
//! constructor or `default`, and then set fields.
//!
//! A draft builds on verified records and orders, and on values that nodes have signed. Only
//! [`Nodes::Placed`] and the policies of [`Threshold`] use a coordinator's word. An order names its
//! predecessor, so submit one order about a key before you draft the next.

pub(crate) mod access;
pub(crate) mod approval_rules;
pub(crate) mod batch;
pub(crate) mod chain;
pub(crate) mod clients;
pub(crate) mod committee;
pub(crate) mod deletions;
mod error;
mod exports;
mod forks;
mod freezes;
pub(crate) mod hybrid;
mod hybrid_rule;
mod keys;
pub(crate) mod mandates;
mod many;
mod notice;
mod owner;
mod owner_rule;
mod plan;
pub(crate) mod redraft;
pub(crate) mod refreshes;
pub(crate) mod rosters;
pub(crate) mod rotations;
mod sealing;
pub(crate) mod sequel;
mod shares;
mod terms;
pub(crate) mod values;
pub(crate) mod versions;

pub use access::NewGrant;
pub use batch::{Batch, BatchProgress};
pub use clients::Clients;
pub use committee::{Nodes, Threshold, Tolerance};
pub use error::AdminError;
pub use exports::{NewExport, Reconstruction, SilentNode};
pub use forks::ForkSide;
/// Not a stable interface.
#[doc(hidden)]
pub use freezes::describe_target;
pub use freezes::{FreezeList, Frozen};
pub use hybrid_rule::HybridRule;
pub use keys::NewKey;
pub use mandates::NewMandate;
pub use many::{DraftedMove, KeyMoves, ManyMoves, MovedVersion};
pub use notice::Notice;
pub use plan::{Plan, PlannedMove};
pub use quorate_board::freeze::Target as FreezeTarget;
pub use refreshes::{Ended, RefreshCoverage, RefreshSchedule, Renewals, ScheduleGaps};
pub use rosters::{
    ForkConsent, ForkLosses, KeyAtRisk, NewOperator, NextRoster, RosterChangeError, RosterDraft,
    RosterFork, SealState, SignedChain,
};
pub use rotations::RotationSchedule;
pub use sealing::{Difference, Disputed, SealDraft};
pub use shares::{Change, NewShares};
pub use versions::{NewVersion, Rotation};

use crate::operator::Operator;
use quorate_sdk::{Error, internal::ORDER_LIFE};
use quorate_types::{Action, Hash, Millis, Order};
use std::{fmt, time::Duration};

/// Drafts, signs and submits the orders of one operator. See the [module](self).
#[derive(Clone, Copy)]
pub struct Admin<'a> {
    pub(crate) operator: &'a Operator,
    pub(crate) life: Duration,
    notify: &'a (dyn Fn(&Notice) + Sync),
    fork_consent: Option<&'a ForkConsent>,
}

impl<'a> Admin<'a> {
    /// Administers the operator's cluster. Orders last for seven days, and notices go to `tracing`.
    #[must_use]
    pub fn new(operator: &'a Operator) -> Self {
        Self { operator, life: ORDER_LIFE, notify: &notice::log, fork_consent: None }
    }

    /// Sets the time for which drafted orders can be signed and submitted.
    #[must_use]
    pub fn order_life(self, life: Duration) -> Self {
        Self { life, ..self }
    }

    /// Sets the receiver of the facts that an operator should learn although the call goes on.
    #[must_use]
    pub fn on_notice(self, notify: &'a (dyn Fn(&Notice) + Sync)) -> Self {
        Self { notify, ..self }
    }

    /// Sets the losses that the operator accepts in submitting a roster that ends a fork.
    #[must_use]
    pub fn fork_consent(self, consent: &'a ForkConsent) -> Self {
        Self { fork_consent: Some(consent), ..self }
    }

    fn order(&self, action: Action, predecessor: Hash) -> Order {
        self.operator.draft(action, predecessor, self.life)
    }

    /// Fetches the newest roster, unless no party answers: operators can sign offline.
    pub(crate) async fn catch_up(&self) -> Result<(), Error> {
        match self.operator.client().refresh_roster().await {
            Ok(()) | Err(Error::Party { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn notice(&self, notice: Notice) {
        (self.notify)(&notice);
    }

    pub(crate) fn now(&self) -> Millis {
        self.operator.client().inner().now()
    }
}

impl fmt::Debug for Admin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admin").field("life", &self.life).finish_non_exhaustive()
    }
}
