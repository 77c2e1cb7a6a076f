//! What cools off, as an operator keeps it.

use quorate_board::{
    VerifiedPosting,
    cooling::{Stage, announced_order},
};
use quorate_types::{Hash, Millis, NodeIndex, Order};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Mutex, Semaphore};

/// An order, roster or rule that has to wait.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Waiting {
    /// Its hash, by which a veto names it.
    pub order: Hash,
    /// What it does, in a few words.
    pub title: String,
    /// Its stage at the node where it is nearest to taking effect.
    pub stage: Stage,
    /// Its stage at each node that has it.
    pub stages: BTreeMap<NodeIndex, Stage>,
    /// The time at which it becomes due at the first node, by this computer's clock.
    pub due_at: Option<Millis>,
    /// Whether an operator must submit it when it is due. Coordinators submit all others.
    pub needs_operator: bool,
    /// Its posting; `None` if nobody has supplied it. Not a stable interface.
    #[doc(hidden)]
    pub posting: Option<Arc<VerifiedPosting>>,
}

impl Waiting {
    /// Returns the order that waits, if it is one. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn announced(&self) -> Option<Order> {
        announced_order(self.posting.as_deref()?)
    }

    /// Returns whether it can still take effect at some node.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(self.stage, Stage::Waits(_) | Stage::Due)
    }
}

/// The orders that have a veto, according to these nodes.
#[derive(Default)]
pub(crate) struct Vetoes {
    pub(crate) orders: Vec<Hash>,
    pub(crate) nodes: Vec<NodeIndex>,
}

/// What cooled off when the first order of a batch had to, and what the batch has announced since. A
/// reading of everything for each order would make the cost of a drain quadratic.
#[derive(Debug)]
pub(crate) struct Announced {
    pub(crate) orders: Mutex<Option<Vec<Waiting>>>,
    /// A node stores one posting at a time, so on a busy machine a longer queue would time out.
    pub(crate) turns: Semaphore,
}

impl Default for Announced {
    fn default() -> Self {
        Self { orders: Mutex::default(), turns: Semaphore::new(POSTS_AT_ONCE) }
    }
}

const POSTS_AT_ONCE: usize = 12;
