//! The rules that a client applies by itself, and the constructors that they share with the control
//! plane's rules.

use crate::{Code, Diagnostic, Field, Severity, codes};
use quorate_types::{Grantee, NodeIndex, Roster, mandate::Mandate, owner::OwnNodes};

/// Whether the holder of a mandate can act, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MandateState {
    InForce,
    Expired,
    HolderRevoked,
    /// A node of its committees has left the roster.
    Stranded,
    /// Too few of its signers are still operators.
    Unsigned,
}

/// Returns what in a mandate's own state keeps its holder from creating keys, or soon will.
#[must_use]
pub fn mandate(terms: &Mandate, state: MandateState, used: u32) -> Option<Diagnostic> {
    let code = match state {
        MandateState::Unsigned => &codes::MANDATE_UNSIGNED,
        MandateState::Stranded => &codes::MANDATE_STRANDED,
        MandateState::Expired => &codes::MANDATE_EXPIRED,
        MandateState::HolderRevoked => &codes::MANDATE_HOLDER_REVOKED,
        MandateState::InForce if used >= terms.quota => &codes::MANDATE_QUOTA_FULL,
        MandateState::InForce if u64::from(used) * 10 < u64::from(terms.quota) * 9 => return None,
        MandateState::InForce => &codes::MANDATE_QUOTA_LOW,
    };
    Some(about_mandate(code, terms).with("used", used))
}

/// Creates a finding with the prefix, quota and holder of a mandate.
pub fn about_mandate(code: &'static Code, terms: &Mandate) -> Diagnostic {
    let found = Diagnostic::new(code).with("prefix", &terms.prefix).with("quota", terms.quota);
    with_grantee(found, &terms.holder)
}

/// Adds the field `client` or `group`.
pub fn with_grantee(found: Diagnostic, grantee: &Grantee) -> Diagnostic {
    match grantee {
        Grantee::Client { name, .. } => found.with("client", name),
        Grantee::Group(name) => found.with("group", name.to_string()),
    }
}

/// Reports the nodes that are `lacking` the owner's rule, and keys that provider nodes can use alone.
/// Each of the `versions` is a key's name, a threshold and the indices of a committee.
pub fn owner<'a>(
    own: &OwnNodes,
    roster: &Roster,
    lacking: &[NodeIndex],
    versions: impl Iterator<Item = (&'a str, usize, Vec<u32>)>,
) -> Vec<Diagnostic> {
    // Only the owner's nodes can stop the others, so they matter most.
    let lacks_own_node = own.own(roster).iter().any(|node| lacking.contains(node));
    let unenforced = about_nodes(&codes::OWNER_RULE_UNENFORCED, lacking)
        .map(|found| if lacks_own_node { found.rated(Severity::Critical) } else { found });

    let broken = own.check_roster(roster).err().map(Field::detail);
    let broken =
        broken.map(|cause| Diagnostic::new(&codes::OWNER_RULE_BROKEN).with("cause", cause));

    let outside: Vec<u32> = own.outside(roster).iter().map(|node| node.get().into()).collect();
    let exposed = versions.filter(|(_, threshold, members)| {
        members.iter().filter(|node| outside.contains(node)).count() >= *threshold
    });
    let exposed = about_keys(&codes::KEY_NEEDS_NO_OWNER, exposed.map(|(name, ..)| name));
    let exposed = exposed.map(|found| found.with("threshold", own.threshold()));
    [unenforced, broken, exposed].into_iter().flatten().collect()
}

/// Creates one finding for all keys with the same problem. Its commands can name a single key.
pub fn about_keys(
    code: &'static Code,
    keys: impl IntoIterator<Item = impl ToString>,
) -> Option<Diagnostic> {
    let mut keys: Vec<String> = keys.into_iter().map(|key| key.to_string()).collect();
    keys.dedup();
    let only = (keys.len() == 1).then_some(keys.first()?);
    Some(Diagnostic::new(code).with_some("key", only).with("keys", Field::Names(keys)))
}

/// Creates one finding for all nodes with the same problem.
pub fn about_nodes(
    code: &'static Code,
    nodes: impl IntoIterator<Item = impl ToString>,
) -> Option<Diagnostic> {
    some_names(nodes).map(|nodes| Diagnostic::new(code).with("nodes", nodes))
}

/// Returns the names as a field, unless there are none.
pub fn some_names(names: impl IntoIterator<Item = impl ToString>) -> Option<Field> {
    Some(Field::names(names)).filter(|names| names.count() > 0)
}
