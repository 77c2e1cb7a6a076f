//! Whether a change gives or takes away.

use super::{Fact, Subject};
use crate::snapshot::MandateState;
use quorate_board::{approvals::Rule, widening::is_weaker};
use quorate_recovery::{Coverage, Pattern};
use quorate_types::{
    Action, CreateKey, Disabled, KeyGrant, KeyName, SetAccess, SetKeyState, authority::meet::effect,
};

/// The effect of a change on what somebody can do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    Widens,
    Narrows,
    Both,
    Neither,
}

impl Direction {
    pub(super) fn new(subject: &Subject, before: Option<&Fact>, after: Option<&Fact>) -> Self {
        match (exceeds(subject, after, before), exceeds(subject, before, after)) {
            (true, false) => Self::Widens,
            (false, true) => Self::Narrows,
            (true, true) => Self::Both,
            (false, false) => Self::Neither,
        }
    }

    /// Returns whether something becomes possible.
    #[must_use]
    pub fn gives(self) -> bool {
        matches!(self, Self::Widens | Self::Both)
    }

    /// Returns whether something becomes impossible.
    #[must_use]
    pub fn withdraws(self) -> bool {
        matches!(self, Self::Narrows | Self::Both)
    }

    /// Returns its name in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Widens => "widens",
            Self::Narrows => "narrows",
            Self::Both => "both",
            Self::Neither => "neither",
        }
    }
}

/// Returns whether one of two different facts allows something that the other does not.
fn exceeds(subject: &Subject, own: Option<&Fact>, other: Option<&Fact>) -> bool {
    use Subject as S;
    let is_restriction =
        matches!(subject, S::Approvals(..) | S::Wait(_) | S::Hybrid | S::Owner | S::Freeze(_));
    match (subject, own, other) {
        (S::Group(_) | S::Refresh, ..) => false,
        (S::Client(_), ..) => other == Some(&Fact::Revoked),
        (S::State(key), ..) => effect(&usability(key, other), &usability(key, own)).gives,
        (S::Rotation(_), None, _) | (S::Rotation(_), _, None) => false,
        (_, None, _) => is_restriction,
        (_, _, None) => !is_restriction,
        (S::Grant(key, _), Some(Fact::Grant(own)), Some(Fact::Grant(other))) => {
            let alone = |grant: &KeyGrant| {
                let grants = vec![grant.clone()];
                Action::SetAccess(SetAccess { name: key.clone(), revision: 0, grants })
            };
            effect(&alone(other), &alone(own)).gives
        }
        (_, Some(own), Some(other)) => allows_more(own, other),
    }
}

fn allows_more(own: &Fact, other: &Fact) -> bool {
    let is_more_exposed = |own: &CreateKey, other: &CreateKey| {
        is_weaker(&other.committee, &own.committee)
            || own.rights.exportable && !other.rights.exportable
    };
    match (own, other) {
        (Fact::Listed(_), _) => false,
        (Fact::Issuer(own), Fact::Issuer(other)) => own.longest > other.longest,
        (Fact::Duration(own), Fact::Duration(other)) => own < other,
        (Fact::Version(own, _), Fact::Version(other, _)) => is_more_exposed(own, other),
        (Fact::Rotation(own), Fact::Rotation(other)) => is_more_exposed(&own.terms, &other.terms),
        (Fact::Approvals(own), Fact::Approvals(other)) => {
            other.iter().any(|demand| !own.iter().any(|rule| implies(rule, demand)))
        }
        (Fact::Mandate(own, state), Fact::Mandate(other, other_state)) => {
            !own.is_within(other) || *state == MandateState::InForce && state != other_state
        }
        (Fact::Backup(own), Fact::Backup(other)) => {
            own.threshold < other.threshold
                || own.custodians.iter().any(|card| !other.custodians.contains(card))
                || !covers(&other.coverage, &own.coverage)
                || other.is_paused && !own.is_paused
        }
        // Another roster, or other own nodes, can mean anything.
        _ => true,
    }
}

/// Returns a key's state with its deletions as what they are to a client: disabled versions.
fn usability(key: &KeyName, fact: Option<&Fact>) -> Action {
    let mut usable = SetKeyState::initial(key.clone());
    if let Some(Fact::State(state)) = fact {
        usable.disabled = state.deletion.map_or_else(|| state.disabled.clone(), |_| Disabled::All);
        usable.aliases.clone_from(&state.aliases);
        usable.set_demands(state.demands());
    }
    Action::SetKeyState(usable)
}

/// Returns whether each use that meets one rule meets the other.
pub(crate) fn implies(rule: &Rule, other: &Rule) -> bool {
    rule.needed >= other.needed && rule.approvers.iter().all(|own| other.approvers.contains(own))
}

/// Returns whether `outer` has every key of `inner`, also those to come.
#[must_use]
pub fn covers(outer: &Coverage, inner: &Coverage) -> bool {
    inner.patterns().iter().all(|pattern| match pattern {
        Pattern::Key(name) => outer.includes(name),
        _ => outer.patterns().iter().any(|wider| match (pattern, wider) {
            (Pattern::Prefix(own), Pattern::Prefix(wider)) => {
                own.as_str().starts_with(wider.as_str())
            }
            _ => *wider == Pattern::All,
        }),
    })
}
