//! Describes for each version of a key whether a refresh schedule covers it.

use super::Schedule;
use crate::{error::Failure, ordering::admin};
use quorate_client::{Key, Operator, admin::RefreshCoverage};
use serde_json::{Value, json};

/// The relation of a key version to its key's refresh schedule.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The version's schedule, even if it has ended.
    schedule: Option<Schedule>,
    /// Whether another version is refreshed, and this one is not.
    pub(crate) is_left_out: bool,
}

impl Coverage {
    /// Returns the coverage of each of a key's versions.
    pub(crate) async fn of_versions(
        operator: &Operator,
        versions: &[Key],
    ) -> Result<Vec<Self>, Failure> {
        let cluster = operator.cluster();
        let describe = |RefreshCoverage { schedule, is_left_out, .. }| Self {
            schedule: schedule.map(|state| Schedule::new(state, cluster.roster())),
            is_left_out,
        };
        Ok(admin(operator).refresh_coverage(versions).await?.into_iter().map(describe).collect())
    }

    /// The version's line in `share status`.
    pub(crate) fn line(&self) -> Option<String> {
        self.problem().or_else(|| self.schedule.as_ref().map(Schedule::line))
    }

    /// The reason why the version is not refreshed although its key has a schedule.
    pub(crate) fn problem(&self) -> Option<String> {
        if self.is_left_out {
            let text = "NOT COVERED by its key's schedule: `quorate share schedule --ended`";
            return Some(text.into());
        }
        self.schedule.as_ref().filter(|schedule| schedule.state.waits()).map(Schedule::line)
    }

    pub(crate) fn schedule_json(&self) -> Value {
        json!(self.schedule.as_ref().map(Schedule::json))
    }
}
