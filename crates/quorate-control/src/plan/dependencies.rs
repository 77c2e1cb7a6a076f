//! Which decisions of a plan need which others.
//!
//! A signed plan states only a sequence, which earlier releases deliver as a queue. The dependencies
//! follow from that sequence and from the decisions' content, so they hold for those releases' plans
//! too. An order does not state what it replaces. Where that would matter, the dependency is assumed.

use crate::decision::{Content, Decision, Step};
use quorate_board::Notice;
use quorate_types::{
    Action, Disabled, Grantee, GroupName, KeyName, SetAccess,
    authority::{Effect, proof::stated_effect},
    mandate::overlap,
};

/// What a decision needs of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// The earlier one is in effect.
    Effect,
    /// The earlier one is in effect or cools off, so what it takes away is gone.
    Submission,
    /// The earlier one has had its attempt, or will get none. Its failure stops nothing.
    Turn,
}

/// How far a decision has come in one run of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    InEffect,
    /// It is submitted, and cools off.
    Waiting,
    /// It is not submitted, because it needs a decision that cools off.
    Deferred,
    /// It has failed, or one that it needs has.
    Failed,
}

/// Returns the needs of each decision, with the decisions of all steps numbered in sequence.
#[must_use]
pub fn needs(steps: &[Step]) -> Vec<Vec<(usize, Need)>> {
    let (mut earlier, mut all) = (Vec::<&Decision>::new(), Vec::new());
    // The decisions before the latest step that awaits an effect.
    let mut awaited = 0;
    for step in steps {
        if step.awaits_effect {
            awaited = earlier.len();
        }
        all.extend(step.decisions.iter().map(|later| {
            let each = earlier.iter().enumerate();
            each.filter_map(|(at, other)| Some((at, need(later, other, at < awaited)?))).collect()
        }));
        earlier.extend(&step.decisions);
    }
    all
}

/// Returns what becomes of a decision that cannot be submitted; `None` if its needs are met.
#[must_use]
pub fn hindrance(needs: &[(usize, Need)], progress: &[Progress]) -> Option<Progress> {
    let hindrances = needs.iter().filter_map(|(at, need)| match (progress[*at], need) {
        (Progress::Failed, Need::Effect | Need::Submission) => Some(Progress::Failed),
        (Progress::Deferred, _) | (Progress::Waiting, Need::Effect) => Some(Progress::Deferred),
        _ => None,
    });
    hindrances.max()
}

fn need(later: &Decision, earlier: &Decision, is_awaited: bool) -> Option<Need> {
    if builds_on(later, earlier) || is_awaited && relies_on_gift(later, earlier) {
        return Some(Need::Effect);
    }
    if relies_on_gift(later, earlier) || relies_on_restriction(later, earlier) {
        return Some(Need::Submission);
    }
    let Some(Notice::Rule(rule)) = notice(later) else { return None };
    let would_delay = rule.key.is_none() || rule.key.as_ref() == key(earlier);
    would_delay.then_some(Need::Turn)
}

/// Returns whether nodes may refuse `later` until `earlier` is in effect.
fn builds_on(later: &Decision, earlier: &Decision) -> bool {
    if later.order().is_some_and(|order| order.predecessor == earlier.stamp.order) {
        return true;
    }
    match (action(earlier), notice(earlier)) {
        (Some(Action::CreateKey(create)), _) => key(later) == Some(&create.name),
        // The new client may take the name of the revoked one.
        (Some(Action::RevokeClient { .. }), _) => {
            matches!(action(later), Some(Action::AddClient { .. }))
        }
        (_, Some(Notice::HybridRule(rule))) => !rule.is_required && creates_versions(later),
        (_, Some(Notice::OwnerRule(_))) => creates_versions(later),
        (_, Some(Notice::EndMandate(end))) => {
            matches!(notice(later), Some(Notice::Mandate(new)) if overlap(&new.prefix, &end.prefix))
        }
        _ => false,
    }
}

/// Returns whether `later` removes something for which `earlier` provides the substitute.
fn relies_on_gift(later: &Decision, earlier: &Decision) -> bool {
    match (action(later), action(earlier)) {
        (Some(Action::SetAccess(access)), Some(Action::SetGroup(group)))
        | (Some(Action::SetGroup(group)), Some(Action::SetAccess(access))) => {
            effect(later).withdraws && effect(earlier).gives && names(access, &group.name)
        }
        // A new member comes under its group's rule about approvals.
        (_, Some(Action::SetGroup(_))) => ends_approvals(later) && effect(earlier).gives,
        // A holder or the custodians get their authority only once the operators' own keys exist.
        (_, Some(Action::CreateKey(_))) => match &later.value {
            Content::Backup(order) => order.generation.is_some(),
            content => matches!(content, Content::Notice(Notice::Mandate(_))),
        },
        _ => false,
    }
}

/// Returns whether `later` could give what neither the old nor the new state gives, without `earlier`.
fn relies_on_restriction(later: &Decision, earlier: &Decision) -> bool {
    let is_about_key = key(later).is_some() && key(later) == key(earlier);
    let is_revocation = matches!(action(earlier), Some(Action::RevokeClient { .. }));
    let narrowed_group = match action(earlier) {
        Some(Action::SetGroup(group)) if effect(earlier).withdraws => Some(&group.name),
        _ => None,
    };
    let limits_key = is_about_key || is_revocation || narrowed_group.is_some();
    let gives = effect(later).gives;
    match (action(later), notice(later)) {
        (Some(Action::SetAccess(access)), _) if gives => {
            is_about_key
                || narrowed_group.is_some_and(|group| names(access, group))
                || is_revocation && access.grants.iter().any(|g| matches!(g.to, Grantee::Group(_)))
        }
        (Some(Action::SetGroup(_)), _) => match (action(earlier), notice(earlier)) {
            (Some(Action::SetAccess(_) | Action::SetKeyState(_)), _) => {
                gives && effect(earlier).withdraws
            }
            (_, Some(Notice::Mandate(_) | Notice::EndMandate(_))) => gives,
            // Whoever leaves a group also leaves its rule about approvals.
            (_, Some(Notice::ApprovalRule(rule))) => gives || rule.replaces.is_empty(),
            _ => false,
        },
        (Some(Action::SetKeyState(state)), _) => state.disabled != Disabled::All && limits_key,
        (Some(Action::RotateKey(_)), _) => gives && is_about_key,
        // The revoked client may be a member.
        (_, Some(Notice::Mandate(mandate))) if is_revocation => {
            matches!(mandate.holder, Grantee::Group(_)) || mandate.grant_within.is_some()
        }
        (_, Some(Notice::Mandate(mandate))) => narrowed_group.is_some_and(|group| {
            is_group(&mandate.holder, group) || mandate.grant_within.as_ref() == Some(group)
        }),
        _ => ends_approvals(later) && limits_key,
    }
}

fn creates_versions(decision: &Decision) -> bool {
    matches!(action(decision), Some(Action::CreateKey(_) | Action::RotateKey(_)))
        && effect(decision).gives
}

fn ends_approvals(decision: &Decision) -> bool {
    matches!(notice(decision), Some(Notice::ApprovalRule(rule)) if !rule.replaces.is_empty())
}

fn names(access: &SetAccess, group: &GroupName) -> bool {
    access.grants.iter().any(|grant| is_group(&grant.to, group))
}

fn is_group(grantee: &Grantee, group: &GroupName) -> bool {
    matches!(grantee, Grantee::Group(name) if name == group)
}

fn key(decision: &Decision) -> Option<&KeyName> {
    match notice(decision) {
        Some(Notice::ApprovalRule(rule)) => Some(&rule.key),
        Some(Notice::Rule(rule)) => rule.key.as_ref(),
        _ => action(decision)?.key(),
    }
}

fn effect(decision: &Decision) -> Effect {
    decision.order().map(stated_effect).unwrap_or_default()
}

pub(super) fn action(decision: &Decision) -> Option<&Action> {
    Some(&decision.order()?.action)
}

pub(super) fn notice(decision: &Decision) -> Option<&Notice> {
    if let Content::Notice(notice) = &decision.value { Some(notice) } else { None }
}
