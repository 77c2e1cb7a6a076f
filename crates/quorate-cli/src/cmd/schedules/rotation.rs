//! Computes and describes the rotation schedule of a key.

use crate::{
    args::{Global, KeyScheduleRotation, When},
    failure::Failure,
    render, session,
    time::now,
};
use quorate_client::{Heads, Key};
use quorate_types::{CreateKey, KeyVersion, Millis, RotateKey, order::MAX_VERSIONS};
use serde_json::{Value, json};

/// The timing of a rotation schedule.
pub(crate) struct Times {
    pub(crate) from: Millis,
    pub(crate) every: u32,
    pub(crate) until: Millis,
    /// Maximum number of versions.
    pub(crate) most: u32,
}

impl Times {
    pub(crate) fn from_args(args: &KeyScheduleRotation, every: u32, now: Millis) -> Self {
        let seconds = |seconds: u32| now.plus(u64::from(seconds) * 1000);
        let from = match args.from {
            // By default the first new version is due one interval from now.
            None => seconds(every),
            Some(When::In(wait)) => seconds(wait),
            Some(When::At(at)) => at,
        };
        let most = args.times.map_or(MAX_VERSIONS, u32::from);
        Self { from, every, until: now.plus(args.days * Millis::DAY), most }
    }
}

/// Builds a rotation schedule. `last_before` is the last version of the schedule that it replaces.
pub(crate) fn schedule(
    create: CreateKey,
    times: &Times,
    last_before: u32,
) -> Result<RotateKey, Failure> {
    let Times { from, every, until, most } = *times;
    let step = u64::from(every) * 1000;
    let first = create.version.get();
    let most = most.min(MAX_VERSIONS + 1 - first);
    // End a second before one more version would be due, which gives the last one a full interval.
    let enough = from.plus(step.saturating_mul(u64::from(most))).0.saturating_sub(1000);
    let until = until.min(Millis(enough));
    // The range of versions may not end below the previous schedule's. If that makes it too long,
    // `until` still limits how many are created.
    let times = most.max(last_before.saturating_add(1).saturating_sub(first));
    let times = u16::try_from(times).map_err(Failure::usage)?;
    let mut rotate = RotateKey { create, from, every, times, until };
    let Some(last) = rotate.last_in_time() else {
        let text = format!(
            "no version would be due before it ends ({}): use --days, or --from",
            render::time(until)
        );
        return Err(Failure::usage(text));
    };
    // Claim no more versions than necessary, since the next schedule must cover them too.
    let stated = last.get().max(last_before) + 1 - first;
    rotate.times = u16::try_from(stated).map_err(Failure::usage)?;
    Ok(rotate)
}

/// The schedule of a key's versions, for people and programs.
pub(crate) struct RotationStatus {
    pub(crate) rotate: RotateKey,
    pub(crate) newest: Option<KeyVersion>,
    /// The schedule's roster version, if a newer roster has suspended it.
    pub(crate) waits: Option<u32>,
}

impl RotationStatus {
    /// Returns whether operators must renew the schedule under the newest roster.
    pub(crate) fn waits(&self) -> bool {
        self.waits.is_some()
    }

    /// The key's schedule, unless it has none or it has ended.
    pub(crate) fn from_heads(heads: &Heads, newest: Option<KeyVersion>) -> Option<Self> {
        let order = heads.rotation_order.as_ref()?;
        let rotate = order.rotation().filter(|rotate| rotate.times > 0)?;
        (now() <= rotate.until).then(|| Self { rotate: rotate.clone(), newest, waits: None })
    }

    /// Marks the schedule as suspended if its roster is not version `newest`.
    pub(crate) fn under(self, heads: &Heads, newest: u32) -> Self {
        let order = heads.rotation_order.as_ref();
        let order_roster = order.map(|order| order.order().roster_version);
        Self { waits: order_roster.filter(|version| *version != newest), ..self }
    }

    /// The next version, with the time at which it is due.
    fn next(&self) -> Option<(KeyVersion, Millis)> {
        let next = KeyVersion::new(self.newest?.get().saturating_add(1))?;
        let due = self.rotate.due(next).filter(|due| *due <= self.rotate.until)?;
        Some((next, due))
    }

    /// Describes the schedule as text.
    pub(crate) fn lines(&self) -> Vec<String> {
        let rotate = &self.rotate;
        // Zero rotations encode the end of a schedule.
        if rotate.times == 0 {
            return vec![format!("the schedule of versions of {} has ended", rotate.name())];
        }
        let mut lines = Vec::new();
        match (self.next(), rotate.last_in_time()) {
            (Some((next, due)), Some(last)) => {
                lines.push(format!(
                    "schedule    version {next} is due {}, the next ones every {}",
                    render::time(due),
                    render::span(rotate.every)
                ));
                let due = rotate.due(last).map_or_else(String::new, render::time);
                lines.push(format!("            version {last} is the last one, due {due}"));
            }
            _ => lines.push("schedule    no further version is due under it".into()),
        }
        if let Some(given) = self.waits {
            lines.push(format!(
                "            IT WAITS: it was given under roster version {given}; give it again with \
                 `quorate key schedule-rotation {} --again`",
                rotate.name()
            ));
        }
        lines
    }

    /// Describes the schedule as JSON.
    pub(crate) fn json(&self) -> Value {
        let rotate = &self.rotate;
        let next = self.next();
        json!({
            "every": rotate.every, "until": rotate.until.0, "times": rotate.times,
            "next_version": next.map(|(version, _)| version.get()),
            "next_due": next.map(|(_, due)| due.0),
            "last_version": rotate.last_in_time().map(|version| version.get()),
            "roster_version_of_old": self.waits,
        })
    }
}

/// Describes a key's rotation schedule, if it has one and this home may read orders.
pub(crate) async fn describe_rotation(global: &Global, key: &Key) -> Option<(Vec<String>, Value)> {
    let operator = session::operator(global).ok()?;
    let heads = operator.heads(Some(key.name())).await.ok()?;
    let roster = operator.cluster().roster().version;
    let shown = RotationStatus::from_heads(&heads, Some(key.version()))?.under(&heads, roster);
    Some((shown.lines(), shown.json()))
}
