//! The text of rules about cooling-off, vetoes and announcements.

use super::{order_after, roster::describe_roster, span};
use quorate_board::cooling::{Announcement, Rule, Veto};
use quorate_recovery::{Decree, Decreed};
use quorate_types::{Cluster, Format, KeyName, Order, Roster};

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
        Announcement::Rosters(rosters) => {
            let last = rosters.last().and_then(|last| Roster::from_bytes(&last.0.body).ok());
            last.map(|next| describe_roster(cluster, &next))
        }
        Announcement::Decree(_, signed) => Decree::from_bytes(&signed.body).ok().and_then(backup),
        _ => None,
    };
    lines.unwrap_or_else(|| vec!["an order that this command cannot show: veto it".into()])
}

fn backup(decree: Decree) -> Option<Vec<String>> {
    let Decreed::Backup(order) = decree.decreed else { return None };
    let keys: Vec<String> = order.coverage.patterns().iter().map(ToString::to_string).collect();
    let mut lines = vec![format!("BACK UP {}", keys.join(", "))];
    for card in order.generation.iter().flat_map(|generation| generation.custodians()) {
        lines.push(format!("  custodian     {} ({})", card.body().name, card.author()));
    }
    Some(lines)
}
