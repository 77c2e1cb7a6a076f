//! What an operator must know about a file beside the steps of its plan.

use super::Subject;
use crate::{
    decision::Stamp,
    diagnostic::{Code, Diagnostic, Field},
    findings::codes::remarks as codes,
    snapshot::{Doubt, Part, RuleName, Unknown},
};
use quorate_board::freeze::Target;
use quorate_types::{Grantee, Hash, KeyName, Millis, PartyName, Revised, Scheme};
use std::fmt;

/// How a remark counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemarkKind {
    /// The plan reverses an earlier decision, which the file's author may not have seen.
    Undoes,
    /// An order that cools off contradicts the file.
    Unwanted,
    /// The cluster differs from the file, and this plan does not change that.
    ByHand,
    /// The comparison lacks evidence, which counts as drift.
    Unknown,
    /// The cluster has access or a rule that the file omits: [`Desired::must_list`](super::Desired::must_list).
    Unlisted,
    Warning,
}

/// One finding of the comparison of a file with a cluster. Its code has its text and its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remark {
    Restores { subject: Subject, by: Stamp },
    Relaxes { subject: Subject, by: Stamp },
    Vetoed { subject: Subject, order: Hash },
    VetoedPlan(Hash),
    Drained { subject: Subject, node: String },

    Unwanted { subject: Subject, order: Hash },
    VetoPostponed { subject: Subject, order: Hash },

    Deleted(KeyName),
    Lost(KeyName),
    Disabled(KeyName),
    Committee { key: KeyName, actual: (u16, Vec<String>), stated: (Option<u16>, Vec<String>) },
    Absences { key: KeyName, actual: u16, stated: u16, is_default: bool },
    Scheme(KeyName, Scheme),
    Rights(KeyName),
    Demands { key: KeyName, actual: Vec<String>, is_stated: bool },
    RotationRefused { key: KeyName, every: u32, rule: &'static str },
    MandateRefused { prefix: KeyName, rule: &'static str },
    NoOwnNodes,
    SpentSeeds,
    SeedLife { ends_at: Millis, is_longer: bool },
    BackupWaiver(&'static str, bool),
    Deferred(Subject),
    OnlyLosses,
    LeftOut(Subject, String),

    Unobserved(Part, Unknown),
    Doubt(Doubt),

    Unlisted(Subject),
    UnlistedClient(PartyName),
    UnlistedRight(KeyName, &'static str),
    UnlistedCommittees(KeyName),
    // It is drift only if all versions have one threshold, which a file can state, and that is lower.
    UnlistedThreshold { key: KeyName, actual: u16, is_drift: bool },
    UnlistedNode(KeyName, String),

    FormerApprover { key: KeyName, approver: PartyName },
    Frozen(Target),
    ExpiredMandate(KeyName, Millis),
    DisabledVersions(KeyName),
    Expired { key: KeyName, to: Grantee, until: Millis },
    Unsatisfiable { key: KeyName, to: Grantee },
    Interrupted { key: KeyName, client: PartyName },
    RefreshBegins,
    RefreshEnds,
}

impl Remark {
    #[must_use]
    pub fn kind(&self) -> RemarkKind {
        match self.diagnostic().code.subject {
            "undoes" => RemarkKind::Undoes,
            "unwanted" => RemarkKind::Unwanted,
            "unknown" => RemarkKind::Unknown,
            "unlisted" => RemarkKind::Unlisted,
            "warnings" => RemarkKind::Warning,
            _ => RemarkKind::ByHand,
        }
    }

    /// Returns whether it names something that the file omits, and that gives somebody access. The
    /// other rules only restrict.
    pub(super) fn is_unlisted_access(&self) -> bool {
        match self {
            Self::Unlisted(Subject::Rule(rule)) => {
                matches!(rule, RuleName::Mandate(_) | RuleName::Readers)
            }
            Self::Unlisted(Subject::Rotation(_)) => false,
            Self::Unlisted(_) | Self::UnlistedClient(_) => true,
            _ => false,
        }
    }

    /// Returns the remark as a code with fields.
    #[must_use]
    pub fn diagnostic(&self) -> Diagnostic {
        let new = Diagnostic::new;
        let of_key = |code: &'static Code, key: &KeyName| new(code).with("key", key);
        let of_mandate = |code: &'static Code, prefix: &KeyName| new(code).with("prefix", prefix);
        let either = |is_first: &bool, codes: [&'static Code; 2]| codes[usize::from(!is_first)];
        match self {
            Self::Restores { subject, by } => {
                about_order(&codes::RESTRICTION_REVERSED, subject, &by.order).with("time", by.at)
            }
            Self::Relaxes { subject, by } => {
                about_order(&codes::RULE_RELAXED, subject, &by.order).with("time", by.at)
            }
            Self::Vetoed { subject, order } => {
                about_order(&codes::VETOED_ORDER_REPEATED, subject, order)
            }
            Self::VetoedPlan(plan) => with_order(new(&codes::VETOED_PLAN_REPEATED), plan),
            Self::Drained { subject, node } => {
                about(&codes::DRAIN_REVERSED, subject).with("name", node)
            }
            Self::Unwanted { subject, order } => {
                about_order(&codes::ORDER_UNWANTED, subject, order)
            }
            Self::VetoPostponed { subject, order } => {
                about_order(&codes::VETO_POSTPONED, subject, order)
            }
            Self::Deleted(key) => of_key(&codes::STATED_KEY_DELETED, key),
            Self::Lost(key) => of_key(&codes::STATED_KEY_LOST, key),
            Self::Disabled(key) => of_key(&codes::STATED_KEY_DISABLED, key),
            Self::Committee { key, actual, stated: (threshold, nodes) } => {
                of_key(&codes::COMMITTEE_DIFFERS, key)
                    .with("actual_threshold", actual.0)
                    .with("actual_nodes", Field::names(&actual.1))
                    .with_some("threshold", *threshold)
                    .with_some("nodes", (!nodes.is_empty()).then(|| Field::names(nodes)))
            }
            Self::Absences { key, actual, stated, is_default } => {
                let both = [&codes::ALLOW_ABSENT_UNLISTED, &codes::ALLOW_ABSENT_DIFFERS];
                let found = of_key(either(is_default, both), key);
                found.with("actual", *actual).with("allow_absent", *stated)
            }
            Self::Scheme(key, scheme) => {
                of_key(&codes::SCHEME_DIFFERS, key).with("scheme", Field::detail(scheme))
            }
            Self::Rights(key) => of_key(&codes::RIGHTS_DIFFER, key),
            Self::Demands { key, actual, is_stated } => {
                of_key(either(is_stated, [&codes::DEMANDS_DIFFER, &codes::DEMANDS_UNLISTED]), key)
                    .with("actual", Field::names(actual))
                    .with("line", Field::Detail(format!("requires = {actual:?}")))
            }
            Self::RotationRefused { key, every, rule } => {
                let found = of_key(&codes::STATED_ROTATION_REFUSED, key);
                found.with("every", super::writer::duration((*every).into())).with("rule", *rule)
            }
            Self::MandateRefused { prefix, rule } => {
                of_mandate(&codes::STATED_MANDATE_REFUSED, prefix).with("rule", *rule)
            }
            Self::NoOwnNodes => new(&codes::OWN_NODES_MISSING),
            Self::SpentSeeds => new(&codes::STATED_SEEDS_SPENT),
            Self::SeedLife { ends_at, is_longer } => {
                new(either(is_longer, [&codes::SEEDS_LAST_LONGER, &codes::SEEDS_END_SOONER]))
                    .with("until", *ends_at)
            }
            Self::BackupWaiver(waiver, actual) => new(&codes::BACKUP_WAIVER_DIFFERS)
                .with("waiver", *waiver)
                .with("actual", actual.to_string()),
            Self::Deferred(subject) => about(&codes::CHANGE_DEFERRED, subject),
            Self::OnlyLosses => new(&codes::GAINS_DEFERRED),
            Self::LeftOut(subject, cause) => {
                about(&codes::CHANGE_LEFT_OUT, subject).with("cause", Field::detail(cause))
            }
            Self::Unobserved(part, cause) => new(&codes::PART_UNOBSERVED)
                .with("part", Field::detail(part))
                .with("cause", Field::detail(cause)),
            Self::Doubt(doubt) => about_doubt(doubt).with("doubt", Field::detail(doubt)),
            Self::Unlisted(subject) => about(&codes::ENTRY_UNLISTED, subject),
            Self::UnlistedClient(name) => new(&codes::CLIENT_UNLISTED).with("client", name),
            Self::UnlistedRight(key, right) => {
                of_key(&codes::RIGHT_UNLISTED, key).with("right", *right)
            }
            Self::UnlistedCommittees(prefix) => of_mandate(&codes::COMMITTEES_UNLISTED, prefix),
            Self::UnlistedThreshold { key, actual, is_drift } => {
                let both = [&codes::THRESHOLD_UNLISTED, &codes::THRESHOLD_NOT_DEFAULT];
                of_key(either(is_drift, both), key).with("actual", *actual)
            }
            Self::UnlistedNode(key, node) => of_key(&codes::NODE_UNLISTED, key).with("name", node),
            Self::FormerApprover { key, approver } => {
                of_key(&codes::STATED_APPROVER_UNKNOWN, key).with("approver", approver)
            }
            Self::Frozen(Target::Key(key)) => {
                about(&codes::STATED_ENTRY_FROZEN, &Subject::Key(key.clone()))
            }
            Self::Frozen(Target::Client(client)) => {
                about(&codes::STATED_ENTRY_FROZEN, &Subject::Client(*client))
            }
            Self::Frozen(other) => {
                new(&codes::STATED_ENTRY_FROZEN).with("subject", Field::detail(other))
            }
            Self::ExpiredMandate(prefix, until) => {
                of_mandate(&codes::STATED_MANDATE_EXPIRED, prefix).with("until", *until)
            }
            Self::DisabledVersions(key) => of_key(&codes::STATED_VERSIONS_DISABLED, key),
            Self::Expired { key, to, until } => {
                with_grantee(of_key(&codes::STATED_GRANT_EXPIRED, key), to).with("until", *until)
            }
            Self::Unsatisfiable { key, to } => {
                with_grantee(of_key(&codes::STATED_GRANT_UNSATISFIABLE, key), to)
            }
            Self::Interrupted { key, client } => {
                of_key(&codes::ACCESS_INTERRUPTED, key).with("client", client)
            }
            Self::RefreshBegins => new(&codes::REFRESH_RULE_BEGINS),
            Self::RefreshEnds => new(&codes::REFRESH_RULE_ENDS),
        }
    }
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.diagnostic();
        match found.advice_text() {
            advice if advice.is_empty() => f.write_str(&found.text()),
            advice => write!(f, "{}: {advice}", found.text()),
        }
    }
}

/// Names a subject for people, and for programs by its `setting` and what that belongs to.
fn about(code: &'static Code, subject: &Subject) -> Diagnostic {
    let key = |key: &KeyName| Some(("key", key.to_string()));
    let (setting, owner) = match subject {
        Subject::Key(name) => ("key", key(name)),
        Subject::Client(client) => ("client", Some(("client_key", client.to_string()))),
        Subject::Value(Revised::Access(name)) => ("grants", key(name)),
        Subject::Value(Revised::KeyState(name)) => ("state", key(name)),
        Subject::Value(Revised::Group(name)) => ("group", Some(("group", name.to_string()))),
        Subject::Rotation(name) => ("rotation", key(name)),
        Subject::Rule(RuleName::Wait(name)) => ("cooling_off", name.as_ref().and_then(key)),
        Subject::Rule(RuleName::Rollback(name)) => ("quick_rollback", name.as_ref().and_then(key)),
        Subject::Rule(RuleName::Refresh) => ("refresh", None),
        Subject::Rule(RuleName::Hybrid) => ("hybrid", None),
        Subject::Rule(RuleName::Owner) => ("owner", None),
        Subject::Rule(RuleName::Readers) => ("readers", None),
        Subject::Rule(RuleName::Approvals(name)) => ("approvals", key(name)),
        Subject::Rule(RuleName::Mandate(name)) => ("mandate", Some(("prefix", name.to_string()))),
        Subject::Backup => ("backup", None),
    };
    let found = Diagnostic::new(code).with("subject", Field::detail(subject));
    owner.into_iter().fold(found.with("setting", setting), |all, (name, is)| all.with(name, is))
}

fn about_order(code: &'static Code, subject: &Subject, order: &Hash) -> Diagnostic {
    with_order(about(code, subject), order)
}

fn about_doubt(doubt: &Doubt) -> Diagnostic {
    let code = &codes::ANSWERS_INCONCLUSIVE;
    match doubt {
        Doubt::SilentQuorum(key) => about(code, &Revised::Access(key.clone()).into()),
        Doubt::Disputed(value) | Doubt::Unread(value) => about(code, &value.clone().into()),
        Doubt::Revocation(client) => about(code, &Subject::Client(*client)),
        Doubt::Order(order) => with_order(Diagnostic::new(code), order),
    }
}

fn with_order(found: Diagnostic, order: &Hash) -> Diagnostic {
    found.with("id", order.short()).with("order", order.to_string())
}

fn with_grantee(found: Diagnostic, to: &Grantee) -> Diagnostic {
    match to {
        Grantee::Client { name, .. } => found.with("client", name),
        Grantee::Group(name) => found.with("group", name.to_string()),
    }
    .with("grantee", Field::detail(to))
}
