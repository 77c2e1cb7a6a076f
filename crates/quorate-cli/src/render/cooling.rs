//! The text of rules about cooling-off, vetoes and announcements.

use super::{backups::decree, order_after, roster::describe_roster, span};
use quorate_board::cooling::{Announcement, Rule, Veto};
use quorate_recovery::Decree;
use quorate_types::{Cluster, Format, KeyName, Order, Roster, SignedRoster, roster::roster_hash};

/// Returns what a rule is about.
pub(crate) fn scope(key: Option<&KeyName>) -> String {
    key.map_or("the cluster".into(), |key| format!("key {key}"))
}

/// Returns a wait in milliseconds as people read it.
pub(crate) fn wait(millis: u64) -> String {
    span(u32::try_from(millis / 1000).unwrap_or(u32::MAX))
}

pub(super) fn rule(rule: &Rule) -> Vec<String> {
    let scope = scope(rule.key.as_ref());
    let title = match rule.wait {
        0 => format!("END THE COOLING-OFF of {scope}"),
        millis => format!("COOLING-OFF of {scope}: {}", wait(millis)),
    };
    vec![
        title,
        "  meanwhile     any one operator can veto an order that widens access, and any roster"
            .into(),
        "  begins        at once if it is longer than today's, and otherwise after that".into(),
    ]
}

pub(super) fn rollback(rule: &quorate_board::rollback::Rule) -> Vec<String> {
    let scope = scope(rule.key.as_ref());
    if rule.wait == 0 {
        return vec![format!("END QUICK ROLLBACKS under the cooling-off of {scope}")];
    }
    vec![
        format!("ALLOW QUICK ROLLBACKS under the cooling-off of {scope}: {}", wait(rule.wait)),
        "  then          all operators together restore access of the last 7 days after that time"
            .into(),
    ]
}

pub(super) fn veto(veto: &Veto) -> Vec<String> {
    let title = match veto.order {
        Some(order) => format!("VETO of order {}", order.short()),
        None if veto.until.0 == 0 => return vec!["END OF A VETO of everything".into()],
        None => format!("VETO of all that waits, or begins to before {}", veto.until),
    };
    vec![title, format!("  reason        {}", veto.reason.as_str())]
}

pub(super) fn announcement(announced: &Announcement, cluster: &Cluster) -> Vec<String> {
    let mut lines =
        vec![format!("ANNOUNCE order {}", announced.subject(cluster.fingerprint()).short())];
    lines.extend(content(announced, cluster).into_iter().map(|line| format!("  {line}")));
    lines
}

/// Describes all that an announced order does.
pub(crate) fn content(announced: &Announcement, cluster: &Cluster) -> Vec<String> {
    let lines = match announced {
        Announcement::Order(signed) => {
            Order::from_bytes(&signed.0.body).ok().map(|order| order_after(&order, cluster, None).0)
        }
        Announcement::Rosters(rosters) => chain(rosters, cluster),
        Announcement::Decree(_, signed) => {
            Decree::from_bytes(&signed.body).ok().as_ref().map(decree)
        }
        _ => None,
    };
    lines.unwrap_or_else(|| vec!["an order that this command cannot show: veto it".into()])
}

/// Describes every roster, since a node that lags can be given only the first ones. `None` if one is
/// missing between them and those that this home knows.
fn chain(rosters: &[SignedRoster], cluster: &Cluster) -> Option<Vec<String>> {
    let first = Roster::from_bytes(&rosters.first()?.0.body).ok()?;
    let mut previous = cluster.roster_at(first.version.checked_sub(1)?)?.1;
    let mut lines = Vec::new();
    for signed in rosters {
        let next = Roster::from_bytes(&signed.0.body).ok().filter(|r| r.previous == previous)?;
        lines.extend(describe_roster(cluster, &next));
        previous = roster_hash(cluster.fingerprint(), &signed.0.body);
    }
    Some(lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_fixtures::{Genesis, node_entries, operator_entry, signed_cluster};
    use quorate_types::{Hash, Signed};

    fn roster(version: u32, previous: Hash, operator: &str, seed: u8) -> Roster {
        let genesis = Genesis::of(node_entries(&[("Alpenhost", "CH"); 3]))
            .operators(1, [operator_entry(operator, seed)]);
        Roster { version, previous, ..genesis.roster() }
    }

    #[test]
    fn harmless_roster_hides_none_before_it() {
        let cluster = signed_cluster(&roster(1, Hash::default(), "alice", 101), &[101]);
        let unsigned = |roster: Roster| SignedRoster(Signed::unsigned(roster.to_bytes()));
        let takeover = unsigned(roster(2, cluster.roster_hash(), "mallory", 102));
        let previous = roster_hash(cluster.fingerprint(), &takeover.0.body);
        let harmless = unsigned(roster(3, previous, "alice", 101));
        let text = |rosters| content(&Announcement::Rosters(rosters), &cluster).join("\n");
        assert!(text(vec![takeover, harmless.clone()]).contains("mallory"));
        assert!(text(vec![harmless]).contains("cannot show: veto it"));
    }
}
