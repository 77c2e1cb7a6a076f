//! The events that a watch creates itself.

use super::{Event, Severity};
use crate::{io::output::joined, render::uses, time};
use quorate_client::{
    admin::{Finding, internal::facts::schedule_ends},
    operator::ScheduleEnd,
};
use quorate_control::findings::schedules;
use quorate_types::Cluster;
use serde_json::{Map, Value, json};

impl Event {
    /// Creates the sign of life that comes `every` so many seconds.
    pub(crate) fn heartbeat(every: u32, unread: usize, cluster: &Cluster) -> Self {
        let fields = json!({
            "cluster": cluster.fingerprint().to_string(), "every": every, "unread": unread,
        });
        Self::notice("heartbeat", Severity::Info, "the watch is alive".into(), fields)
    }

    pub(crate) fn from_schedule(end: &ScheduleEnd, cluster: &Cluster) -> Self {
        let class = if end.is_over { "schedule_run_out" } else { "schedule_ending" };
        let line: String =
            Finding::list(schedules::ends(&schedule_ends(std::slice::from_ref(end))))
                .iter()
                .map(|found| found.line())
                .collect();
        let fields = json!({
            "cluster": cluster.fingerprint().to_string(), "order": end.order.to_string(),
            "key": end.key.as_str(), "version": end.version.map(|version| version.get()),
            "changes": [line],
        });
        Self::notice(class, Severity::Warning, line, fields)
    }

    /// Creates the alarm that a receiver lacks `count` of these events. It has no client's text.
    pub(crate) fn undelivered(events: &[Self], count: u64) -> Self {
        let names: Vec<String> = events.iter().map(Self::name).collect();
        let line = format!("the receiver has not taken {count} of: {}", names.join(", "));
        let cluster = events.first().map(|event| &event.fields["cluster"]);
        let fields = json!({ "cluster": cluster, "items": count, "changes": names });
        Self::notice("undelivered", Severity::Alarm, line, fields)
    }

    /// Returns the event without its fields of free text or of unbounded length. It keeps its class,
    /// so that the receiver's rules still fire.
    pub(crate) fn shortened(&self) -> Self {
        let kept = |name: &&str| Some((name.to_string(), self.fields.get(*name)?.clone()));
        let mut fields: Map<String, Value> = SHORT_FIELDS.iter().filter_map(kept).collect();
        fields.insert("shortened".into(), true.into());
        let line = format!("{}, shortened because the receiver has refused it", self.name());
        Self { line, fields: fields.into(), ..*self }
    }

    /// Returns the class and the id, by which people find the event again.
    pub(crate) fn name(&self) -> String {
        let id = self.fields["id"].as_str().map_or_else(|| uses::rfc3339(self.at), str::to_owned);
        format!("{} {id}", self.class)
    }

    pub(super) fn notice(
        class: &'static str,
        severity: Severity,
        line: String,
        fields: Value,
    ) -> Self {
        let at = time::now();
        let event = json!({ "event": class, "at": at.0, "time": uses::rfc3339(at) });
        Self { at, class, severity, line, fields: joined([event, fields]) }
    }
}

const SHORT_FIELDS: [&str; 16] = [
    "event",
    "cluster",
    "id",
    "at",
    "time",
    "key",
    "version",
    "operation",
    "client",
    "items",
    "outcome",
    "granted_at",
    "threshold",
    "coverage",
    "node",
    "stage",
];
