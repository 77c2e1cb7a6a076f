//! Facts about orders on their way, and about rules, node by node.

use crate::decision::Content;
use quorate_board::cooling::Stage;
use quorate_types::{Hash, KeyName, Millis, NodeIndex, PartyName};
use std::collections::BTreeMap;

/// What waits for its cooling-off.
#[derive(Clone, Debug, Default)]
pub struct Cooling {
    /// The orders that can still take effect.
    pub orders: Vec<Announced>,
    /// The vetoes of all orders: operator, end and reason.
    pub vetoes: Vec<(String, Millis, String)>,
    /// Each wait, by its key, with the nodes that enforce it.
    pub rules: Vec<(Option<KeyName>, Vec<NodeIndex>)>,
    /// The nodes that lack the rule about hybrid keys, if others have it.
    pub not_hybrid: Vec<NodeIndex>,
    pub answered: usize,
    pub silent: Vec<NodeIndex>,
}

/// An order that was announced for its cooling-off.
#[derive(Clone, Debug)]
pub struct Announced {
    pub order: Hash,
    /// What it does, for people.
    pub title: String,
    /// `None` if nobody has supplied it.
    pub content: Option<Content>,
    pub stages: BTreeMap<NodeIndex, Stage>,
    /// `None` once it is due.
    pub due_at: Option<Millis>,
    /// Whether an operator must submit it. Coordinators submit all others.
    pub needs_operator: bool,
}

/// An order that a quorum has approved, and the cluster has not carried out.
#[derive(Clone, Debug)]
pub struct Dropped {
    pub order: Announced,
    pub fate: Fate,
}

/// What became of a [`Dropped`] order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Expired,
    Overtaken,
    /// It was applied, and its ceremony has not finished.
    Interrupted {
        can_resume: bool,
    },
}

/// A freeze that some nodes obey.
#[derive(Clone, Debug, Default)]
pub struct ActiveFreeze {
    /// `None` for the freeze of a single node.
    pub order: Option<Hash>,
    /// What it stops, for people.
    pub target: String,
    pub by: Vec<String>,
    pub reason: String,
    pub until: Option<Millis>,
    pub is_by_recovery: bool,
    pub halts_dealings: bool,
    /// The node of the newest roster to which it halts dealings.
    pub suspect: Option<(NodeIndex, String)>,
    /// The answering nodes that do not obey it.
    pub lacking: Vec<NodeIndex>,
}

/// An entry of the inbox that somebody still has to act on.
#[derive(Clone, Debug)]
pub struct Unfinished {
    pub id: Hash,
    pub progress: Progress,
    pub is_plan: bool,
    /// Whether an operator has vetoed it, or one of its steps.
    pub is_vetoed: bool,
    pub restriction: Option<Restriction>,
    /// The node whose identity it rotates.
    pub renews: Option<PartyName>,
}

/// How far an [`Unfinished`] entry has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Unsigned,
    Signed,
    Stale,
}

/// What a proposal takes away.
#[derive(Clone, Debug)]
pub struct Restriction {
    /// A predicate for people, such as "revokes client ann".
    pub effect: String,
    /// The kind and the name of a target whose freeze would bridge the time.
    pub freeze: Option<(&'static str, String)>,
}

/// A rule, with the nodes that lack it.
#[derive(Clone, Debug)]
pub enum Unenforced {
    Approvals(KeyName, Vec<NodeIndex>),
    Owner(Vec<NodeIndex>),
}
