//! Describes what waits, for people and for the rules.

use super::CoolingOff;
use crate::read::Waiting;
use quorate_board::{
    Notice,
    cooling::{Announcement, Stage},
};
use quorate_control::{
    decision::Decision,
    findings::orders,
    snapshot::health::{Announced, Cooling},
};
use quorate_sdk::{Finding, internal::now};
use quorate_types::{Action, Format, Order};

impl CoolingOff {
    /// Returns a finding for what waits, and for each gap in the rules' protection.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        Finding::list(orders::waiting(&self.facts()))
    }

    pub(crate) fn facts(&self) -> Cooling {
        let vetoes = self.vetoes.iter().filter(|veto| veto.order.is_none());
        let is_hybrid = !self.hybrid.enforced_by.is_empty();
        Cooling {
            orders: self.orders.iter().filter(|o| o.is_open()).map(Waiting::facts).collect(),
            vetoes: vetoes.map(|veto| (veto.by.clone(), veto.until, veto.reason.clone())).collect(),
            rules: self.rules.iter().map(|rule| (rule.key.clone(), rule.nodes.clone())).collect(),
            not_hybrid: if is_hybrid { self.hybrid.lacking.clone() } else { Vec::new() },
            answered: self.nodes.len(),
            silent: self.silent.iter().map(|missing| missing.node.index).collect(),
        }
    }
}

impl Waiting {
    pub(super) fn facts(&self) -> Announced {
        let decision = self.posting.as_deref().and_then(Decision::from_posting);
        Announced {
            order: self.order,
            title: self.title.clone(),
            content: decision.map(|decision| decision.value),
            stages: self.stages.clone(),
            due_at: self.due_at,
            needs_operator: self.needs_operator,
        }
    }

    /// Returns the order and its stage in a sentence.
    #[must_use]
    pub fn line(&self) -> String {
        let stage = match (self.stage, self.due_at) {
            (_, Some(at)) => format!("waits until {at}"),
            (Stage::Due, _) => "has waited, and is due".into(),
            (Stage::Passed, _) if self.stages.values().any(|stage| *stage == Stage::Vetoed) => {
                "has taken effect at some nodes, and is vetoed at others".into()
            }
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
        Some(Notice::RollbackRule(rule)) => {
            let key = rule.key.as_ref().map(|key| format!(" of key {key}")).unwrap_or_default();
            format!("a rule that allows quick rollbacks{key}")
        }
        Some(Notice::HybridRule(_)) => "the end of the rule about hybrid keys".into(),
        Some(Notice::OwnerRule(rule)) if rule.is_end() => "the end of the owner's rule".into(),
        Some(Notice::OwnerRule(_)) => "a rule that names the owner's nodes".into(),
        Some(notice) if notice.section() == quorate_board::Section::Mandates => "a mandate".into(),
        Some(_) => "a rule about approvals".into(),
    };
    (title, false)
}

pub(crate) fn title(action: &Action) -> String {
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
