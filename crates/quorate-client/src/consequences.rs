//! Tells signers who loses what by their papers, and when.
//!
//! `scene.rs` reads the part of the cluster's state that the papers touch. The other files are pure:
//! each compares one kind of paper with that state.

mod orders;
mod rosters;
mod rules;
mod scene;
#[cfg(test)]
mod tests;

use crate::{board::Papers, operator::Operator};
use quorate_types::{Format, Millis, Order, Roster, text::one_line};
use scene::Scene;
use std::fmt;

/// The most names in one sentence.
const MAX_NAMED: usize = 12;

/// A loss that papers cause once they are signed and submitted. It displays as one sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Consequence {
    /// The sentence's subject, such as `client crm`.
    pub who: String,
    /// What happens to it, such as `loses its grant of key payroll`.
    pub what: String,
    /// When it happens.
    pub when: Onset,
    /// How operators avoid or mend it, if it may be unintended.
    pub remedy: Option<String>,
}

/// The time at which a loss begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Onset {
    /// With the submission.
    AtOnce,
    /// With the submission, although the rest of the order waits. A veto does not undo it.
    DespiteWait,
    /// When the papers take effect, which is after any cooling-off.
    WithEffect,
    /// At this time.
    At(Millis),
    /// The state that decides about this loss could not be read.
    Unknown,
}

impl Onset {
    /// Returns its name in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AtOnce => "at_once",
            Self::DespiteWait => "despite_wait",
            Self::WithEffect => "with_effect",
            Self::At(_) => "at_time",
            Self::Unknown => "unknown",
        }
    }
}

impl Operator {
    /// Returns who loses what by these papers, and when. What cannot be read within some seconds
    /// becomes an entry with [`Onset::Unknown`]. A freeze, a veto and a new grant cost no call.
    pub async fn consequences(&self, papers: &Papers) -> Vec<Consequence> {
        let mut scene = Scene::new(self);
        // Papers that cannot be decoded take nothing from anybody, and their review objects to them.
        let mut found = match papers {
            Papers::Orders(signed) => {
                let set = signed.iter().filter_map(|order| Order::from_bytes(&order.0.body).ok());
                let set: Vec<Order> = set.collect();
                Box::pin(scene.read_for_orders(self, &set)).await;
                orders::losses(&scene, &set)
            }
            Papers::Plan(steps) => {
                let (mut found, mut is_later) = (Vec::new(), false);
                for step in steps {
                    is_later |= step.awaits_effect;
                    let own = Box::pin(self.consequences(&step.papers)).await;
                    found.extend(own.into_iter().map(|loss| loss.in_step(is_later)));
                }
                found
            }
            Papers::Roster(chain) => {
                let next = chain.0.last().and_then(|last| Roster::from_bytes(&last.0.body).ok());
                let (cluster, Some(next)) = (self.cluster(), next) else { return Vec::new() };
                Box::pin(scene.read_for_roster(self, &next)).await;
                rosters::losses(&scene, cluster.roster(), &next)
            }
            Papers::Backup(proposal) => {
                Box::pin(scene.read_for_backup(self)).await;
                Vec::from_iter(rules::backup_loss(&scene, proposal.order()))
            }
            Papers::Posting(posting) => {
                Box::pin(scene.read_for_notice(self, posting.notice())).await;
                rules::losses(&scene, posting.notice())
            }
        };
        if !scene.unread.is_empty() {
            let what = "could not be read, so further losses are possible";
            found.push(Consequence::new(names(&scene.unread), what, Onset::Unknown));
        }
        found
    }
}

impl Consequence {
    fn new(who: impl fmt::Display, what: impl Into<String>, when: Onset) -> Self {
        Self { who: who.to_string(), what: what.into(), when, remedy: None }
    }

    /// Returns it for a step of a plan. One that awaits the effect of others takes nothing at once.
    pub(crate) fn in_step(self, is_later: bool) -> Self {
        match self.when {
            Onset::AtOnce | Onset::DespiteWait if is_later => {
                Self { when: Onset::WithEffect, ..self }
            }
            _ => self,
        }
    }

    fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }
}

impl fmt::Display for Consequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let when = match self.when {
            Onset::AtOnce => "at once on submission, ".into(),
            Onset::DespiteWait => {
                "at once on submission, despite the cooling-off and any veto, ".into()
            }
            Onset::WithEffect => "when this takes effect, ".into(),
            Onset::At(time) => format!("at {time}, "),
            Onset::Unknown => String::new(),
        };
        write!(f, "{when}{} {}", one_line(&self.who), one_line(&self.what))?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "; {}", one_line(remedy)))
    }
}

/// Lists the first items, and counts the rest.
fn names(items: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let mut items = items.into_iter();
    let first: Vec<String> = items.by_ref().take(MAX_NAMED).map(|item| item.to_string()).collect();
    match items.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
