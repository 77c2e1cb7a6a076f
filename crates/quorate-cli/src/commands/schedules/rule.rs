//! The cluster's refresh rule, as the reports about keys name it.

use crate::render;
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_board::{Section, refresh};
use quorate_client::{
    Error, Key, Operator,
    admin::{Ended, RefreshSchedule},
    operator::ScheduleScope,
};
use quorate_types::{KeyName, Roster};

/// The look-ups that run at once, and the keys that a finding names.
const AT_ONCE: usize = 8;

#[derive(Clone, Copy)]
pub(crate) struct RefreshRule {
    /// The seconds between two refreshes.
    every: u32,
}

impl RefreshRule {
    /// Returns `None` also if the rule cannot be read. `doctor` tells the two cases apart.
    pub(crate) async fn read(operator: &Operator) -> Option<Self> {
        let reading = operator.client().read_board(Section::Cooling, None).await.ok()?;
        refresh::interval(&reading.sheet()).map(|every| Self { every })
    }

    /// Names the rule, with the first of these versions that it cannot refresh.
    pub(crate) fn line<'a>(
        self,
        versions: impl IntoIterator<Item = &'a Key>,
        roster: &Roster,
    ) -> String {
        let rule =
            format!("the cluster's rule refreshes shares every {}", render::span(self.every));
        match versions.into_iter().find(|key| is_used_up(key, roster)) {
            Some(key) => format!(
                "{rule}, but NOT those of version {}, whose schedule is used up: `quorate share \
                 refresh {}`",
                key.version(),
                key.name()
            ),
            None => rule,
        }
    }
}

/// Returns the names of some keys with a version that no rule can refresh.
pub(crate) async fn left_out(operator: &Operator) -> Result<Vec<KeyName>, Error> {
    let (ends, cluster) = (operator.schedule_ends(ScheduleScope::All).await?, operator.cluster());
    let over =
        ends.iter().filter(|end| end.is_over).filter_map(|end| Some((&end.key, end.version?)));
    let reads = over.map(|(name, version)| Box::pin(operator.version_in_force(name, version)));
    let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(AT_ONCE);
    let mut names = Vec::new();
    while names.len() < AT_ONCE
        && let Some(key) = reads.try_next().await?
    {
        names.extend(is_used_up(&key, cluster.roster()).then(|| key.name().clone()));
        names.dedup();
    }
    Ok(names)
}

fn is_used_up(key: &Key, roster: &Roster) -> bool {
    let schedule = RefreshSchedule::from_epoch(key.epoch(), roster);
    schedule.is_some_and(|schedule| schedule.ended == Some(Ended::Attempts))
}
