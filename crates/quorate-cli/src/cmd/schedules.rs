//! Finds the refresh and rotation schedules that are running, and those that ended early.
//!
//! A refresh schedule counts only while it heads its key's chain. Nodes carry out no order from an
//! older roster, so every roster change ends all schedules.

pub(super) mod renew;
pub(super) mod rotation;

use crate::{render, time::now};
use quorate_client::{KeySummary, Operator};
use quorate_types::{
    Cluster, Hash, KeyName, Millis, Repeat, Roster, RotateKey, VerifiedOrder, fork::fallen,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A key's refresh schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Schedule {
    key: KeyName,
    pub(super) repeat: Repeat,
    pub(super) ended: Option<Ended>,
    /// The number of operators that must sign a renewal.
    quorum: u16,
}

/// The reason why a schedule has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// A change of the roster, with the new version.
    Roster(u32),
    /// A newer order of the key.
    Order(Hash),
    /// The schedule reached its end date.
    Time,
}

impl Schedule {
    /// The schedule in an order, if it has one. `head` is the newest order of its chain, if known.
    pub(super) fn from_order(
        order: &VerifiedOrder,
        head: Option<&VerifiedOrder>,
        roster: &Roster,
    ) -> Option<Self> {
        let terms = order.terms()?;
        let repeat = terms.repeat?;
        let newer = head.map(VerifiedOrder::hash).filter(|hash| *hash != order.hash());
        let made_under = order.order().roster_version;
        let ended = match newer {
            // Expiry comes first, because an expired schedule needs no renewal.
            _ if repeat.until <= now() => Some(Ended::Time),
            Some(newer) => Some(Ended::Order(newer)),
            // The first roster after the order has ended it, whichever is current now.
            None if made_under < roster.version => Some(Ended::Roster(made_under + 1)),
            None => None,
        };
        Some(Self { key: terms.name.clone(), repeat, ended, quorum: roster.quorum })
    }

    /// `every 30 d until 2027-11-24 00:00:00Z`.
    pub(super) fn text(&self) -> String {
        let every = render::span(self.repeat.every);
        let until = render::time(self.repeat.until);
        format!("every {every} until {until}")
    }

    /// The schedule's line in `share status`.
    pub(super) fn line(&self) -> String {
        let text = self.text();
        let again = self.command();
        // Only a schedule that was cut short gets the command that renews it.
        match &self.ended {
            None => format!("scheduled: {text}"),
            Some(Ended::Time) => format!("its schedule is over: {text}"),
            Some(Ended::Roster(version)) => format!(
                "its schedule ({text}) was ENDED by roster version {version}; give it again: `{again}`"
            ),
            Some(Ended::Order(hash)) => format!(
                "its schedule ({text}) was ENDED by order {}, which came after it; give it again: \
                 `{again}`",
                hash.short()
            ),
        }
    }

    /// The command that renews the schedule for its remaining time.
    pub(super) fn command(&self) -> String {
        let left = self.repeat.until.0.saturating_sub(now().0).div_ceil(Millis::DAY);
        let out = if self.quorum > 1 { " --order-out FILE" } else { "" };
        format!(
            "quorate share schedule {} --every {} --times {} --days {}{out}",
            self.key,
            short_span(self.repeat.every),
            self.repeat.times,
            // The range that `--days` accepts.
            left.clamp(1, 3660)
        )
    }

    pub(super) fn json(&self) -> Value {
        let ended = self.ended.map(|ended| match ended {
            Ended::Roster(version) => json!({ "by": "roster", "version": version }),
            Ended::Order(hash) => json!({ "by": "order", "hash": hash.to_string() }),
            Ended::Time => json!({ "by": "time" }),
        });
        json!({
            "key": self.key.as_str(), "every": self.repeat.every, "times": self.repeat.times,
            "until": self.repeat.until.0, "ended": ended, "again": self.command(),
        })
    }
}

/// Formats seconds as `--every` accepts them: `30d`.
fn short_span(seconds: u32) -> String {
    let units = [(86_400, "d"), (3600, "h"), (60, "m")];
    let unit = units.iter().find(|(n, _)| seconds > 0 && seconds.is_multiple_of(*n));
    unit.map_or_else(|| format!("{seconds}s"), |(n, unit)| format!("{}{unit}", seconds / n))
}

/// The unexpired schedules of keys that still exist.
struct Schedules {
    refreshes: Vec<(VerifiedOrder, Schedule)>,
    versions: Vec<RotationSchedule>,
}

async fn fetch(operator: &Operator) -> Result<Schedules, quorate_client::Error> {
    let orders = operator.orders().await?;
    let keys = operator.keys().await?;
    let cluster = operator.cluster();
    let versions = RotationSchedule::all(&orders, &keys, cluster.roster());
    let destroyed = keys.into_iter().filter(|k| k.is_destroyed());
    let destroyed: BTreeSet<String> = destroyed.map(|k| k.name).collect();
    // Only the newest order of each key gets here, so no head needs to be compared.
    let to_schedule = |order: VerifiedOrder| {
        let schedule = Schedule::from_order(&order, None, cluster.roster())?;
        let counts =
            schedule.ended != Some(Ended::Time) && !destroyed.contains(schedule.key.as_str());
        counts.then_some((order, schedule))
    };
    Ok(Schedules {
        refreshes: newest(orders).into_values().filter_map(to_schedule).collect(),
        versions,
    })
}

/// The newest order of each key.
fn newest(orders: Vec<VerifiedOrder>) -> BTreeMap<KeyName, VerifiedOrder> {
    let fallen = fallen(&orders);
    let mut newest: BTreeMap<KeyName, VerifiedOrder> = BTreeMap::new();
    for order in orders.into_iter().filter(|o| !fallen.contains(&o.hash())) {
        let Some(terms) = order.terms() else { continue };
        // Epoch numbers grow along a chain, while operators' clocks may disagree.
        let first = |o: &VerifiedOrder| o.terms().map_or(0, |t| t.first_number);
        if newest.get(terms.name).is_none_or(|known| first(known) < terms.first_number) {
            newest.insert(terms.name.clone(), order);
        }
    }
    newest
}

/// Names the schedules that a roster change ended and nobody renewed.
pub(super) async fn ended(operator: &Operator) -> Result<Vec<String>, quorate_client::Error> {
    // Without a roster change there are none, which saves fetching all orders.
    if operator.cluster().roster().version == 1 {
        return Ok(Vec::new());
    }
    let Schedules { refreshes, versions } = fetch(operator).await?;
    let refreshes = refreshes.into_iter().filter(|(_, s)| s.ended.is_some());
    let versions = versions.into_iter().filter(|v| v.ended);
    let refreshes = refreshes.map(|(_, s)| s.key.to_string());
    Ok(refreshes.chain(versions.map(|v| format!("versions of {}", v.key))).collect())
}

/// The effect of the next roster on schedules.
pub(super) enum Ending {
    /// The schedules could not be fetched, for this reason.
    Unknown(String),
    Known {
        /// The refresh schedules that end, each with whether `cluster apply` will renew it.
        ends: Vec<(Schedule, bool)>,
        /// The rotation schedules that end.
        versions: Vec<RotationSchedule>,
        /// The number of schedules that earlier rosters ended.
        before: usize,
    },
}

impl Ending {
    /// Finds the schedules that the roster `next` would end.
    pub(super) async fn for_roster(operator: &Operator, next: &Roster) -> Self {
        let schedules = match fetch(operator).await {
            Ok(schedules) => schedules,
            // A roster must be changeable during an outage, so this only becomes a warning.
            Err(error) => return Self::Unknown(error.to_string()),
        };
        let (ended, running): (Vec<_>, Vec<_>) =
            schedules.refreshes.into_iter().partition(|(_, s)| s.ended.is_some());
        let (waiting, versions): (Vec<_>, Vec<_>) =
            schedules.versions.into_iter().partition(|v| v.ended);
        let ends = running.into_iter().map(|(order, schedule)| {
            let committee = order.terms().map(|terms| terms.committee.clone());
            // A key that loses a member gets a reshare order, which carries its schedule along.
            let moves = committee.is_some_and(|c| {
                !c.members()
                    .iter()
                    .all(|m| next.node(m.index).is_some_and(|n| n.identity == m.identity))
            });
            (schedule, moves)
        });
        Self::Known { ends: ends.collect(), versions, before: ended.len() + waiting.len() }
    }

    /// The warning to show before the roster is signed or submitted.
    pub(super) fn warning(&self) -> Vec<String> {
        match self {
            Self::Unknown(why) => vec![format!(
                "  SCHEDULES    of refreshes and new versions END with it; they could not be \
                 listed ({why})"
            )],
            Self::Known { ends, versions, .. } => {
                let refreshes = ends.iter().map(|(s, _)| s.key.as_str()).collect();
                let versions = versions.iter().map(|v| v.key.as_str()).collect();
                let lines =
                    [ending_line("refreshes", refreshes), ending_line("new versions", versions)];
                lines.into_iter().flatten().collect()
            }
        }
    }

    /// The commands that renew the schedules once the roster takes effect.
    pub(super) fn next(&self, cluster: &Cluster) -> Vec<String> {
        let Self::Known { ends, versions, before } = self else {
            return vec!["`quorate share status` shows which schedules have ended".into()];
        };
        let mut lines = Vec::new();
        // If several operators must sign, the suggested commands have to write files.
        let dir = if cluster.roster().quorum > 1 { " --order-out DIR" } else { "" };
        // Keys that must move keep their schedules through the move. The others need new orders.
        let (moved, stay): (Vec<_>, Vec<_>) = ends.iter().partition(|(_, moves)| *moves);
        if !moved.is_empty() {
            lines.push(format!(
                "schedules that end, of keys that the change touches: {}; this moves them and carries \
                 their schedules on:",
                moved.len()
            ));
            lines.push(format!("  quorate cluster apply{dir}"));
        }
        if !stay.is_empty() {
            lines.push(format!(
                "schedules that end, of other keys: {}; give them again:",
                stay.len()
            ));
            lines.extend(stay.iter().take(SHOWN).map(|(s, _)| format!("  {}", s.command())));
            if stay.len() > SHOWN {
                lines.push(format!("  and {} more (all with --output json)", stay.len() - SHOWN));
            }
        }
        if !versions.is_empty() {
            lines.push(format!(
                "schedules of new versions that end: {}; give them again:",
                versions.len()
            ));
            lines.extend(versions.iter().take(SHOWN).map(|v| format!("  {}", v.command())));
        }
        // For more than one schedule, offer the command that renews them all.
        if ends.len() + versions.len() + before > 1 {
            lines.push("or, for all that rosters have ended, as they were:".into());
            lines.push(format!("  quorate share schedule --ended{dir}"));
        }
        lines
    }

    pub(super) fn json(&self) -> Value {
        match self {
            Self::Unknown(_) => Value::Null,
            Self::Known { ends, .. } => {
                let entry = |(s, moves): &(Schedule, bool)| {
                    let mut json = s.json();
                    json["moved_by_apply"] = json!(moves);
                    json
                };
                json!(ends.iter().map(entry).collect::<Vec<_>>())
            }
        }
    }

    /// The rotation schedules that end, as JSON.
    pub(super) fn versions_json(&self) -> Value {
        match self {
            Self::Unknown(_) => Value::Null,
            Self::Known { versions, .. } => {
                json!(
                    versions
                        .iter()
                        .map(|v| json!({ "key": v.key.as_str(), "again": v.command() }))
                        .collect::<Vec<_>>()
                )
            }
        }
    }
}

/// The warning for one kind of schedule, unless no key has one.
fn ending_line(kind: &str, names: Vec<&str>) -> Option<String> {
    let shown = names[..names.len().min(SHOWN)].join(", ");
    let rest = match names.len().saturating_sub(SHOWN) {
        0 => String::new(),
        rest => format!(" and {rest} more"),
    };
    let text = format!("  ENDS         the schedules of {kind} of {shown}{rest}");
    (!names.is_empty()).then_some(text)
}

/// Maximum number of keys or commands to list.
const SHOWN: usize = 20;

/// A rotation schedule with versions still to come.
pub(crate) struct RotationSchedule {
    pub(crate) key: KeyName,
    /// Whether a roster change has ended the schedule.
    pub(crate) ended: bool,
    /// The number of operators that must sign a renewal.
    quorum: u16,
}

impl RotationSchedule {
    /// Finds the unfinished schedules of all keys that still exist.
    pub(crate) fn all(orders: &[VerifiedOrder], keys: &[KeySummary], roster: &Roster) -> Vec<Self> {
        let fallen = fallen(orders);
        // First find each key's newest schedule, ignoring orders that lost a fork.
        let mut newest: BTreeMap<&KeyName, (&VerifiedOrder, &RotateKey)> = BTreeMap::new();
        for order in orders.iter().filter(|o| !fallen.contains(&o.hash())) {
            let Some(rotate) = order.rotation() else { continue };
            // Epoch numbers grow along a chain, while operators' clocks may disagree.
            let first = rotate.create.first_number;
            if newest.get(rotate.name()).is_none_or(|(_, r)| r.create.first_number < first) {
                newest.insert(rotate.name(), (order, rotate));
            }
        }
        let current = |name: &KeyName| {
            let key = keys.iter().find(|k| k.name == name.as_str() && !k.is_destroyed());
            key.map(|k| k.version)
        };
        // Then keep those that still have a version to create.
        let is_unfinished = |rotate: &RotateKey| {
            // `times` is zero in an order that ends a schedule.
            let last = rotate.last_in_time().filter(|_| rotate.times > 0 && now() < rotate.until);
            last.is_some_and(|last| {
                current(rotate.name()).is_some_and(|current| current < last.get())
            })
        };
        let unfinished = newest.into_values().filter(|(_, rotate)| is_unfinished(rotate));
        unfinished
            .map(|(order, rotate)| Self {
                key: rotate.name().clone(),
                ended: order.order().roster_version < roster.version,
                quorum: roster.quorum,
            })
            .collect()
    }

    /// The command that renews the schedule.
    pub(crate) fn command(&self) -> String {
        let out = if self.quorum > 1 { " --order-out FILE" } else { "" };
        format!("quorate key schedule-rotation {} --again{out}", self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_command_renews_the_schedule() {
        let schedule = Schedule {
            key: KeyName::new("payroll").expect("a name"),
            repeat: Repeat { every: 90 * 60, times: 12, until: now().plus(2 * Millis::DAY + 5) },
            ended: Some(Ended::Roster(7)),
            quorum: 2,
        };
        let line = schedule.line();
        assert!(line.starts_with("its schedule (every 90 min until "), "{line}");
        assert!(line.contains("ENDED by roster version 7; give it again: `"), "{line}");
        let command = schedule.command();
        assert!(line.contains(&command), "{line}");
        let wanted =
            "quorate share schedule payroll --every 90m --times 12 --days 3 --order-out FILE";
        assert_eq!(command, wanted);
        let parsed = <crate::args::Cli as clap::Parser>::try_parse_from(command.split(' '));
        assert!(parsed.is_ok(), "{parsed:?}");
        for (seconds, text) in [(10, "10s"), (3600, "1h"), (30 * 86_400, "30d"), (90, "90s")] {
            assert_eq!(short_span(seconds), text);
        }
    }
}
