//! The state of refresh schedules, and the gaps in all schedules.
//!
//! Each version of a key has a standing order of its own, which only a later order about that version
//! ends. Schedules outlast rosters, but wait while a member of their committee is retired.

use super::{Admin, AdminError};
use crate::read::{ListedSchedule, ScheduleScope};
use quorate_rpc::FaultKind;
use quorate_sdk::{Error, Key, internal::now};
use quorate_types::{
    Hash, KeyName, KeyVersion, NodeIndex, Repeat, Roster, VerifiedEpoch, VerifiedOrder, schedule,
};
use std::{collections::BTreeMap, sync::Arc};

/// The refresh schedule of a key version.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefreshSchedule {
    /// The name of the key.
    pub key: KeyName,
    /// The version that is refreshed.
    pub version: KeyVersion,
    /// The interval and the end.
    pub repeat: Repeat,
    /// The reason why the schedule no longer runs.
    pub ended: Option<Ended>,
    /// The retired members, for whose replacement the schedule waits.
    pub retired: Vec<NodeIndex>,
}

/// The reason why a schedule has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ended {
    /// A later order about the version. The hash is that of the key's newest order.
    Order(Hash),
    /// The schedule reached its end date.
    Time,
    /// The schedule has used all its attempts.
    Attempts,
}

/// The relation of a key version to its key's refresh schedule.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RefreshCoverage {
    /// The version's schedule, even if it has ended.
    pub schedule: Option<RefreshSchedule>,
    /// Whether another version is refreshed, and this one is not.
    pub is_left_out: bool,
}

/// The schedule that each version gets, by key.
pub type Renewals = BTreeMap<KeyName, BTreeMap<KeyVersion, Repeat>>;

/// The schedules that wait for a move, or leave a version out.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ScheduleGaps {
    /// The refresh schedules that [`Change::Renew`](super::Change::Renew) gives to these keys.
    pub refreshes: Arc<Renewals>,
    /// The keys that need [`Admin::renew_rotation`].
    pub rotations: Vec<KeyName>,
}

impl RefreshSchedule {
    /// Returns whether the schedule would run if its retired members were replaced.
    #[must_use]
    pub fn waits(&self) -> bool {
        self.ended.is_none() && !self.retired.is_empty()
    }

    /// Returns a schedule that no member holds up. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn new(key: KeyName, version: KeyVersion, repeat: Repeat) -> Self {
        let ended = (repeat.until <= now()).then_some(Ended::Time);
        Self { key, version, repeat, ended, retired: Vec::new() }
    }

    /// Returns the schedule that an order states for a version. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn from_order(order: &VerifiedOrder, version: KeyVersion, roster: &Roster) -> Option<Self> {
        let order = order.order();
        let repeat = schedule::refresh(order, version)?;
        let stated = Self::new(order.action.key()?.clone(), version, repeat);
        Some(Self { retired: schedule::retired(order, roster), ..stated })
    }

    /// Returns the schedule in the order that made an epoch. A later order may have ended it.
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn from_epoch(epoch: &VerifiedEpoch, roster: &Roster) -> Option<Self> {
        let mut schedule = Self::from_order(epoch.order(), epoch.public().version, roster)?;
        let is_used_up = epoch.name().number >= *epoch.terms().numbers().end();
        schedule.ended = schedule.ended.or(is_used_up.then_some(Ended::Attempts));
        Some(schedule)
    }

    /// Returns the running schedule of the newest of these versions that has one.
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn running(versions: &[Key], roster: &Roster) -> Option<Self> {
        let mut schedules =
            versions.iter().rev().filter_map(|key| Self::from_epoch(key.epoch(), roster));
        schedules.find(|schedule| schedule.ended.is_none())
    }
}

impl Admin<'_> {
    /// Returns the coverage of each of a key's versions, as
    /// [`Operator::versions_in_force`](crate::Operator::versions_in_force) lists them.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn refresh_coverage(
        &self,
        versions: &[Key],
    ) -> Result<Vec<RefreshCoverage>, AdminError> {
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let mut schedules: Vec<_> =
            versions.iter().map(|key| RefreshSchedule::from_epoch(key.epoch(), roster)).collect();
        // An epoch's order has the schedule, but only the nodes know whether a later one ended it.
        if let Some(name) = schedules.iter().flatten().next().map(|first| first.key.clone()) {
            let heads = self.operator.heads(Some(&name)).await?;
            let standing = self.standing(&name, versions, heads.key_order.as_ref()).await?;
            for (key, schedule) in versions.iter().zip(&mut schedules) {
                if let Some(order) = standing.get(&key.version()) {
                    // The epoch also shows whether its own order has attempts left.
                    if order.hash() != key.epoch().order().hash() {
                        *schedule = RefreshSchedule::from_order(order, key.version(), roster);
                    }
                } else if let Some(schedule) = schedule {
                    schedule.ended.get_or_insert(Ended::Order(heads.key));
                }
            }
        }
        let runs = |s: &Option<RefreshSchedule>| s.as_ref().is_some_and(|s| s.ended.is_none());
        let is_scheduled = schedules.iter().any(runs);
        let coverage =
            |schedule| RefreshCoverage { is_left_out: is_scheduled && !runs(&schedule), schedule };
        Ok(schedules.into_iter().map(coverage).collect())
    }

    /// Returns the standing order of each version that has one.
    async fn standing(
        &self,
        name: &KeyName,
        versions: &[Key],
        head: Option<&VerifiedOrder>,
    ) -> Result<BTreeMap<KeyVersion, VerifiedOrder>, Error> {
        let error = match self.operator.schedules(ScheduleScope::Key(name)).await {
            Ok(listed) => {
                let own = listed.into_iter().filter(|listed| listed.key == *name);
                return Ok(own.filter_map(|listed| listed.version.zip(listed.order)).collect());
            }
            Err(error) if cannot_list(&error) => error,
            Err(error) => return Err(error),
        };
        let mut orders = BTreeMap::new();
        // A client has only the records to go by. Servers of an earlier release follow only the head.
        if error.is_denied() {
            orders.extend(versions.iter().map(|key| (key.version(), key.epoch().order().clone())));
        }
        orders.extend(head.and_then(|order| Some((order.terms()?.version, order.clone()))));
        Ok(orders)
    }

    /// Finds the schedules of all keys that need an order to go on.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn schedule_gaps(&self) -> Result<ScheduleGaps, AdminError> {
        let listed = self.operator.schedules(ScheduleScope::Gaps).await?;
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let mut rotations = Vec::new();
        for entries in listed.chunk_by(|a, b| a.key == b.key) {
            let Some(entry) = entries.iter().find(|entry| entry.version.is_none()) else {
                continue;
            };
            let Some(rotate) = entry.order.as_ref().and_then(VerifiedOrder::rotation) else {
                continue;
            };
            if is_gap(entry, roster)
                || has_moved(entries, roster)
                || self.move_since(rotate).await?.is_some()
            {
                rotations.push(entry.key.clone());
            }
        }
        Ok(ScheduleGaps { refreshes: Arc::new(renewals(&listed, roster)), rotations })
    }

    /// Names the keys whose schedules have gaps, for a finding. Not a stable interface.
    ///
    /// # Errors
    /// As [`Operator::schedules`](crate::Operator::schedules).
    #[doc(hidden)]
    pub async fn names_of_gaps(&self, scope: ScheduleScope<'_>) -> Result<Vec<String>, Error> {
        let listed = self.operator.schedules(scope).await?;
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let lists_gaps = matches!(scope, ScheduleScope::Gaps | ScheduleScope::FirstGaps);
        let gaps = listed.chunk_by(|a, b| a.key == b.key).flat_map(|entries| {
            let has_moved = lists_gaps && has_moved(entries, roster);
            entries.iter().filter(move |e| is_gap(e, roster) || (has_moved && e.version.is_none()))
        });
        let mut names: Vec<String> = gaps
            .map(|listed| match listed.version {
                Some(_) => listed.key.to_string(),
                None => format!("versions of {}", listed.key),
            })
            .collect();
        names.dedup();
        Ok(names)
    }
}

/// Returns whether nodes list a key among the gaps for the one reason that its entries do not show: it
/// has left the committee of its schedule of versions.
fn has_moved(entries: &[ListedSchedule], roster: &Roster) -> bool {
    !entries.iter().any(|entry| is_gap(entry, roster))
}

/// A version that waits keeps its own schedule. One that is left out gets that of the newest
/// version that has one.
fn renewals(listed: &[ListedSchedule], roster: &Roster) -> Renewals {
    let own =
        |entry: &ListedSchedule| schedule::refresh(entry.order.as_ref()?.order(), entry.version?);
    let of_key = |entries: &[ListedSchedule]| {
        let newest = entries.iter().rev().find_map(own)?;
        let gaps = entries.iter().filter(|entry| is_gap(entry, roster));
        let versions =
            gaps.filter_map(|entry| Some((entry.version?, own(entry).unwrap_or(newest))));
        Some((entries.first()?.key.clone(), versions.collect()))
    };
    listed.chunk_by(|a, b| a.key == b.key).filter_map(of_key).collect()
}

/// Returns whether an entry is a schedule that waits under `roster`, or a version without one.
#[must_use]
pub fn is_gap(listed: &ListedSchedule, roster: &Roster) -> bool {
    listed.order.as_ref().is_none_or(|order| !schedule::retired(order.order(), roster).is_empty())
}

/// Returns whether an error shows that this caller or these servers can never list schedules.
#[must_use]
pub fn cannot_list(error: &Error) -> bool {
    error.is_denied()
        || matches!(error, Error::Party { fault, .. } if fault.kind == FaultKind::Unimplemented)
}
