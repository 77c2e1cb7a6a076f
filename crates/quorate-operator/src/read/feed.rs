//! One feed of all decisions: orders, freezes, rules, mandates, vetoes, backup orders and rosters.
//!
//! ```no_run
//! use quorate_operator::{read::feed::HistoryFilter, submit::Ordering};
//!
//! # async fn example(operator: quorate_operator::Operator) -> Result<(), quorate_sdk::Error> {
//! let history = Ordering::new(&operator).history(&HistoryFilter::default()).await?;
//! for decision in &history.decisions {
//!     println!("{} {} {}", decision.id, decision.kind.as_str(), decision.fate.as_str());
//! }
//! assert!(history.gaps.is_empty(), "the list may be incomplete");
//! # Ok(())
//! # }
//! ```
//!
//! [`Ordering::find`] looks one up, and [`Ordering::follow`] delivers the new ones.

mod decision;
mod fates;
mod find;
mod follow;
mod sources;
mod topics;

#[doc(hidden)]
pub use decision::Content;
pub use decision::{Decision, DecisionKind, Fate};
pub use follow::{Feed, FeedCursor};

use crate::submit::{Inbox, Ordering};
use quorate_sdk::{
    Error,
    audit::{LogCopies, Uncovered},
    internal::HistoryBounds,
};
use quorate_types::{Member, Millis, VerifiedOrder, history::Topic};
use sources::Sources;
use std::{collections::BTreeSet, sync::Arc};

/// The decisions that a reader wants. The default is all that it may see; a client sees only orders.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct HistoryFilter {
    /// Only those about any of these keys, clients and groups; `None` for all.
    pub topics: Option<Vec<Topic>>,
    /// Only these kinds.
    pub kinds: Kinds,
    /// The earliest time of issue. For a [`Feed`], it places a new cursor.
    pub since: Option<Millis>,
    /// The first time of issue that is too late.
    pub until: Option<Millis>,
    /// Only this many of the newest. A [`Feed`] ignores it.
    pub last: Option<usize>,
    /// Copies of logs whose postings are listed too. A [`Feed`] ignores them. Not a stable interface.
    #[doc(hidden)]
    pub copies: Option<Arc<LogCopies>>,
}

/// A choice among the kinds of decisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kinds {
    /// Every kind.
    #[default]
    All,
    /// Only [`DecisionKind::Order`].
    Orders,
    /// What should alarm an operator who did not expect it: all but applied orders and custodians'
    /// notes.
    Flagged,
}

/// Some decisions, with the reasons for which there may be more.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct History {
    /// The decisions, oldest first.
    pub decisions: Vec<Decision>,
    /// What the reader cannot know.
    pub gaps: Vec<Gap>,
    /// Whether no filter has left out an applied order.
    pub has_all_orders: bool,
    /// With copies of logs: the periods for which neither those nor a running node have any record.
    /// Not a stable interface.
    #[doc(hidden)]
    pub uncovered: Vec<Uncovered>,
}

/// A reason for which decisions may be missing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Gap {
    /// What may be missing, as a noun.
    pub what: &'static str,
    /// Why, for people.
    pub reason: String,
    /// Whether a later reading can close it. Otherwise the nodes do not have that part.
    pub is_outage: bool,
}

impl Ordering<'_> {
    /// Lists the decisions that match, each once, also those that wait, were vetoed or have ended.
    ///
    /// # Errors
    /// As [`Operator::history`](crate::Operator::history). Other failures are gaps.
    pub async fn history(&self, filter: &HistoryFilter) -> Result<History, Error> {
        let mut history = History::default();
        if filter.kinds != Kinds::Flagged {
            let last = filter.last.filter(|_| filter.until.is_none());
            let mut bounds = HistoryBounds::default();
            (bounds.since, bounds.last) = (filter.since, last);
            match self.operator.history_within(filter.order_topics(), bounds).await {
                Err(error) if error.is_outage() && filter.copies.is_some() => {
                    history.gaps.push(error.into());
                }
                orders => history.add_orders(orders?, self),
            }
            history.has_all_orders = history.gaps.is_empty()
                && filter.order_topics() == [Topic::All]
                && (filter.since, filter.until, filter.last) == (None, None, None);
        }
        if filter.kinds != Kinds::Orders && self.reads_all() {
            let sources = Sources::read(self.operator, &Sources::default(), true).await;
            let (mut all, cluster) = (sources.decisions(), self.operator.cluster());
            // These come last, so that the merge keeps the stage that nodes state.
            let logged = filter.copies.iter().flat_map(|copies| copies.postings(&cluster));
            all.extend(logged.map(|(held, trusted)| Decision::from_log(&held, trusted, &cluster)));
            history.decisions.extend(topics::select(all, filter.topics.as_deref()));
            history.gaps.extend(sources.gaps(filter.since));
            let is_running = |node: &Member| {
                let answers = sources.live.values().any(|read| read.by.contains_key(&node.index));
                (answers && cluster.names(node.index, &node.identity)).then_some(Millis(0))
            };
            let selected = (filter.since, filter.until);
            let lacking =
                filter.copies.iter().flat_map(|c| c.uncovered(&cluster, selected, 0, is_running));
            // Every node logs every decision.
            history.uncovered = lacking.filter(|period| period.is_total).collect();
        }
        history.decisions.retain(|found| filter.admits(found) && Some(found.at) >= filter.since);
        history.merge();
        let excess = history.decisions.len().saturating_sub(filter.last.unwrap_or(usize::MAX));
        history.decisions.drain(..excess);
        if history.decisions.iter().any(|decision| decision.fate == Fate::Proposed) {
            let inbox = Inbox::new(self.operator);
            let read = Box::pin(inbox.read()).await.unwrap_or_default();
            history.note_replies(&read.orders);
        }
        Ok(history)
    }

    fn reads_all(&self) -> bool {
        self.operator.cluster().roster().is_operator(&self.operator.identity().public())
    }
}

impl HistoryFilter {
    fn order_topics(&self) -> &[Topic] {
        self.topics.as_deref().unwrap_or(&[Topic::All])
    }

    /// Applies the kinds and the end of the period.
    fn admits(&self, decision: &Decision) -> bool {
        // The first roster founds the cluster, and changes nothing.
        !matches!(decision.content, Content::Roster(1))
            && (self.kinds != Kinds::Flagged || decision.kind != DecisionKind::CustodianNote)
            && self.until.is_none_or(|until| decision.at < until)
    }
}

impl History {
    /// Returns the applied orders among the decisions.
    #[must_use]
    pub fn orders(&self) -> Vec<VerifiedOrder> {
        self.decisions.iter().filter_map(Decision::order).cloned().collect()
    }

    fn add_orders(&mut self, orders: Vec<VerifiedOrder>, reader: &Ordering<'_>) {
        let cluster = reader.operator.cluster();
        self.decisions.extend(orders.into_iter().map(|o| Decision::from_order(o, &cluster)));
    }

    /// Keeps one entry for each ID, and sorts by time. What was applied replaces its announcement.
    fn merge(&mut self) {
        let mut listed = BTreeSet::new();
        self.decisions.sort_by_key(|decision| decision.kind == DecisionKind::Announced);
        self.decisions.retain(|decision| listed.insert(decision.id));
        self.decisions.sort_by_key(|decision| decision.at);
    }
}

impl std::fmt::Display for Gap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no {} can be read: {}", self.what, self.reason)
    }
}
