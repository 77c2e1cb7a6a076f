//! Words what waits, and what needs attention about it.

use super::{CoolingOff, Waiting};
use crate::{
    admin::{Finding, Severity},
    timing::now,
};
use quorate_board::{
    Notice,
    cooling::{Announcement, Stage},
};
use quorate_types::{Action, Format, NodeIndex, Order};

/// The most waiting orders with a finding of their own.
pub(super) const MAX_NAMED: usize = 8;

impl CoolingOff {
    /// Returns a finding for what waits, and for each gap in the rules' protection.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        let warning =
            |text, mend: &str| Finding::new(Severity::Warning, "cooling-off", text, mend.into());
        let open: Vec<&Waiting> = self.orders.iter().filter(|order| order.is_open()).collect();
        let mut found: Vec<Finding> =
            open.iter().take(MAX_NAMED).map(|o| self.finding(o)).collect();
        if open.len() > MAX_NAMED {
            let text = format!("{} more orders wait", open.len() - MAX_NAMED);
            found.push(warning(text, "quorate order waiting; quorate order veto --all stops them"));
        }
        for veto in self.vetoes.iter().filter(|veto| veto.order.is_none()) {
            let text = format!(
                "{} vetoes all that widens access, until {} ({})",
                veto.by, veto.until, veto.reason
            );
            found.push(warning(text, "that operator ends it with quorate order veto --end"));
        }
        for rule in self.rules.iter().filter(|rule| rule.nodes.len() < self.nodes.len()) {
            let of = rule.key.as_ref().map_or("the cluster".into(), |key| format!("key {key}"));
            let text =
                format!("only node {} enforces this cooling-off of {of}", list(rule.nodes.iter()));
            found.push(warning(
                text,
                "quorate cooling-off show; --direct spreads it without a coordinator",
            ));
        }
        if !self.hybrid.enforced_by.is_empty() && !self.hybrid.lacking.is_empty() {
            let nodes = list(self.hybrid.lacking.iter());
            let text = format!("hybrid keys are required, but not at node {nodes}");
            found.push(warning(text, "run a coordinator, which spreads the rule and its end"));
        }
        if !self.rules.is_empty() && !self.silent.is_empty() {
            let nodes = list(self.silent.iter().map(|missing| &missing.node.index));
            let text = format!("node {nodes} does not say what waits there, and may miss a veto");
            found.push(warning(text, "quorate --direct order waiting"));
        }
        found
    }

    fn finding(&self, order: &Waiting) -> Finding {
        let id = order.order.short();
        let is_vetoed = order.stages.values().any(|stage| *stage == Stage::Vetoed);
        let mut text = order.line();
        if is_vetoed {
            let open =
                order.stages.iter().filter(|(_, s)| matches!(s, Stage::Waits(_) | Stage::Due));
            text += &format!(
                ", and its veto has not reached node {}",
                list(open.map(|(node, _)| node))
            );
        } else if order.stages.len() < self.nodes.len() {
            text += &format!(", at node {} only", list(order.stages.keys()));
        }
        let mut mend =
            format!("read it with quorate order waiting; quorate order veto {id} stops it");
        if order.needs_operator && order.stage == Stage::Due {
            mend += &format!(", and quorate order resume {id} submits it");
        }
        let is_hidden = is_vetoed || order.posting.is_none();
        Finding::new(
            if is_hidden { Severity::Critical } else { Severity::Warning },
            "cooling-off",
            text,
            mend,
        )
    }
}

impl Waiting {
    /// Returns the order and its stage in a sentence.
    #[must_use]
    pub fn line(&self) -> String {
        let stage = match (self.stage, self.due_at) {
            (_, Some(at)) => format!("waits until {at}"),
            (Stage::Due, _) => "has waited, and is due".into(),
            (Stage::Passed, _) => "has taken effect".into(),
            (Stage::Vetoed, _) => "is vetoed".into(),
            _ if self.posting.as_ref().is_some_and(|p| p.posting().expires_at < now()) => {
                "has expired, and must be made again".into()
            }
            _ => "was overtaken by another order or roster, and must be made again".into(),
        };
        format!("order {} ({}) {stage}", self.order.short(), self.title)
    }
}

pub(super) fn list<'a>(nodes: impl Iterator<Item = &'a NodeIndex>) -> String {
    nodes.map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Returns a title, and whether only an operator can submit what the notice announces.
pub(super) fn describe(notice: Option<&Notice>) -> (String, bool) {
    let title = match notice {
        None => "its content is withheld".into(),
        Some(Notice::Announcement(Announcement::Rosters(_))) => {
            return ("a new roster".into(), true);
        }
        Some(Notice::Announcement(Announcement::Order(signed))) => {
            match Order::from_bytes(&signed.0.body).map(|order| order.action) {
                Ok(action) => return (title(&action), matches!(action, Action::ImportKey(_))),
                Err(_) => "unreadable".into(),
            }
        }
        Some(Notice::Announcement(_)) => "backups to other custodians, or of more keys".into(),
        Some(Notice::Rule(rule)) => rule.key.as_ref().map_or("a shorter cooling-off".into(), |k| {
            format!("a shorter cooling-off of key {k}")
        }),
        Some(Notice::HybridRule(_)) => "the end of the rule about hybrid keys".into(),
        Some(Notice::OwnerRule(rule)) if rule.is_end() => "the end of the owner's rule".into(),
        Some(Notice::OwnerRule(_)) => "a rule that names the owner's nodes".into(),
        Some(notice) if notice.section() == quorate_board::Section::Mandates => "a mandate".into(),
        Some(_) => "a rule about approvals".into(),
    };
    (title, false)
}

fn title(action: &Action) -> String {
    let what = match action {
        Action::SetGroup(group) => return format!("members or issuers of group {}", group.name),
        Action::SetAccess(_) => "grants",
        Action::SetKeyState(_) => "aliases or demands",
        Action::ExportKey(_) => "export",
        Action::Reshare(_) => "move",
        Action::CreateKey(_) | Action::ImportKey(_) | Action::RotateKey(_) => "new version",
        Action::ResolveFork(_) => "end of a fork",
        Action::AddClient { .. } | Action::RevokeClient { .. } => "a client",
    };
    action.key().map_or(what.into(), |key| format!("{what} of key {key}"))
}
