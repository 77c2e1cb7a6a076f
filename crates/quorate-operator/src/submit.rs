//! The one path of all that operators sign: orders, rules and freezes, backup orders and rosters.
//!
//! [`Papers`] are any of these, with the signatures that they have so far.
//! A signer [reviews](Ordering::review) them and [signs](Ordering::sign) the review.
//! [`Ordering::advance`] takes the next step, and its [`State`] says how far they have come.
//! `docs/orders.md` has the picture.
//!
//! ```no_run
//! use quorate_operator::{Operator, submit::{Ordering, State}};
//!
//! # async fn example(operator: Operator, file: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let ordering = Ordering::new(&operator);
//! let review = ordering.review(ordering.read(file).await?).await;
//! // The signature is this operator's decision: check the papers and their consequences here.
//! let papers = ordering.sign(review)?;
//! match ordering.advance(&papers).await?.state {
//!     State::InEffect => println!("the nodes have proven it"),
//!     state => println!("not in effect: {state:?}"),
//! }
//! # Ok(())
//! # }
//! ```

mod advance;
mod announce;
mod baseline;
mod board;
mod consequences;
pub(crate) mod delivery;
mod error;
pub(crate) mod execute;
mod inbox;
mod key_reports;
mod lanes;
mod orders;
mod papers;
pub(crate) mod pending;
mod plan;
#[doc(hidden)]
pub mod planning;
mod postings;
mod proof;
mod review;
mod rollback;
mod rosters;
mod stalled;
mod targets;
mod veto;
mod warnings;
pub(crate) mod withdrawals;

pub use self::{
    advance::{Outcome, Receipt, State},
    baseline::{EpochBefore, ReviewedOrder},
    error::OrderingError,
    lanes::Tally,
    review::Review,
};
pub use consequences::{Consequence, Onset};
pub use delivery::{CarriedOut, Moved};
#[doc(hidden)]
pub use inbox::plan::PlanStep;
pub use inbox::{Inbox, PendingOrders};
/// Not a stable interface.
#[doc(hidden)]
pub use pending::renewed;
pub use pending::{Papers, Pending, Stage};
pub use proof::{NodeStanding, Proof};
#[doc(hidden)]
pub use rollback::Rollback;
pub use rosters::{RosterConsent, SubmittedRoster};

use crate::{
    draft::{Admin, BatchProgress, ForkConsent, Notice},
    import::OwnedKey,
    operator::Operator,
    read::{Board, observe::Observation},
};
use quorate_sdk::Progress;
use std::{fmt, time::Duration};

/// Takes the papers of one operator through their life. See the [module](self).
#[derive(Clone, Copy)]
pub struct Ordering<'a> {
    pub(crate) operator: &'a Operator,
    pub(crate) admin: Admin<'a>,
    consent: RosterConsent,
    imported: Option<&'a OwnedKey>,
    is_just_drafted: bool,
    observed: Option<&'a Observation>,
    board: Option<&'a Board>,
    progress: &'a (dyn Fn(&Progress) + Sync),
    batch_progress: &'a (dyn Fn(BatchProgress) + Sync),
}

impl<'a> Ordering<'a> {
    /// Acts as this operator. Proposals last for seven days, and notices go to `tracing`.
    #[must_use]
    pub fn new(operator: &'a Operator) -> Self {
        Self {
            operator,
            admin: Admin::new(operator),
            consent: RosterConsent::default(),
            imported: None,
            is_just_drafted: false,
            observed: None,
            board: None,
            progress: &|_| {},
            batch_progress: &|_| {},
        }
    }

    /// Returns the operator who acts.
    #[must_use]
    pub fn operator(&self) -> &'a Operator {
        self.operator
    }

    /// Sets the longest time for which a proposal stays in the inbox.
    #[must_use]
    pub fn proposal_life(self, life: Duration) -> Self {
        Self { admin: self.admin.order_life(life), ..self }
    }

    /// Sets the losses that the operator accepts in a roster.
    #[must_use]
    pub fn consent(self, consent: RosterConsent) -> Self {
        Self { consent, ..self }
    }

    /// Sets the losses that the operator accepts in a roster that ends a fork.
    #[must_use]
    pub fn fork_consent(self, consent: &'a ForkConsent) -> Self {
        Self { admin: self.admin.fork_consent(consent), ..self }
    }

    /// Sets the key that is dealt under an order to import it.
    #[must_use]
    pub fn importing(self, key: &'a OwnedKey) -> Self {
        Self { imported: Some(key), ..self }
    }

    /// Skips the look-ups that only find what has happened since the draft. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn just_drafted(self) -> Self {
        Self { is_just_drafted: true, ..self }
    }

    /// Has the review of a rule or a backup order use sections that were just read. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn having_read(self, board: &'a Board) -> Self {
        Self { board: Some(board), ..self }
    }

    /// Has reviews use an observation of the whole cluster. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn observed(self, observation: &'a Observation) -> Self {
        Self { observed: Some(observation), ..self }
    }

    /// Sets the receiver of the facts that an operator should learn although the call goes on.
    #[must_use]
    pub fn on_notice(self, notify: &'a (dyn Fn(&Notice) + Sync)) -> Self {
        Self { admin: self.admin.on_notice(notify), ..self }
    }

    /// Sets the receivers of the steps of one order, and of the progress of many keys.
    #[must_use]
    pub fn on_progress(
        self,
        progress: &'a (dyn Fn(&Progress) + Sync),
        batch_progress: &'a (dyn Fn(BatchProgress) + Sync),
    ) -> Self {
        Self { progress, batch_progress, ..self }
    }
}

impl fmt::Debug for Ordering<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ordering").field("consent", &self.consent).finish_non_exhaustive()
    }
}
