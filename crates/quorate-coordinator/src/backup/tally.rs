//! Counts the living key versions with and without a backup, for the status and the metrics.

use super::{
    papers::{Arrangement, View},
    shelf::Index,
};
use crate::{clock::now, metrics::BackupFigures, nodes::summaries::Summaries};
use quorate_recovery::{
    FrameId, VersionId,
    fetch_report::{SignedFetch, is_unfetched, version_id},
};
use quorate_rpc::v1::BackupStatusResponse;
use quorate_types::{EpochPublic, Hash, KeyName, KeyVersion, Millis};
use std::{collections::BTreeMap, sync::Arc};

/// The living versions as the passes have found them, and the state of the passes.
#[derive(Debug, Default)]
pub(super) struct Tally {
    versions: BTreeMap<VersionId, Living>,
    /// The order by which the versions were judged.
    arrangement: Option<Arc<Arrangement>>,
    /// The sealing roster and the edition of the index under which their records were copied.
    basis: Option<(Hash, u64)>,
    /// The summaries before a listing that found nothing to do, while that holds.
    pub(super) idle_since: Option<Summaries>,
    /// Whether a task runs passes. A coordinator under a client's key has none.
    pub(super) has_worker: bool,
    pub(super) has_begun: bool,
    pub(super) is_wanted: bool,
    pub(super) is_running: bool,
    /// The start of the last pass under this order that left nothing out.
    pub(super) complete_at: Millis,
    /// Why the last pass left something out.
    pub(super) problem: String,
    pub(super) last_fetch: Option<Arc<SignedFetch>>,
}

#[derive(Debug, Default)]
struct Living {
    /// The epoch number and the public key of the record that was last copied.
    copied: Option<(u64, [u8; 32])>,
    /// Its ID in the report of a fetch, and the earliest time at which it can have been created.
    created: Option<(FrameId, Millis)>,
    standing: Standing,
    /// Whether it was noted since the running pass began, whose list may lack it.
    is_recent: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Uncovered,
    Missing,
    Backed,
}

impl Tally {
    pub(super) fn is_busy(&self) -> bool {
        self.has_worker && (self.is_wanted || self.is_running)
    }

    pub(super) fn len(&self) -> usize {
        self.versions.len()
    }

    /// Judges all versions again if another order is in force, which then needs a pass of its own.
    pub(super) fn follow(&mut self, view: &View, index: &Index) {
        if self.is_under(view) {
            return;
        }
        self.arrangement.clone_from(&view.arrangement);
        self.idle_since = None;
        (self.complete_at, self.problem) = (Millis::default(), String::new());
        for (version, living) in &mut self.versions {
            living.judge(version, self.arrangement.as_deref(), index);
        }
    }

    /// Returns whether the versions are judged by the order of this view.
    pub(super) fn is_under(&self, view: &View) -> bool {
        self.arrangement.as_ref().map(|a| a.order) == view.arrangement.as_ref().map(|a| a.order)
    }

    /// Returns whether another listing would find nothing to do, as the last one did.
    pub(super) fn is_idle(&self, basis: (Hash, u64), now: Option<&Summaries>) -> bool {
        self.basis == Some(basis) && Summaries::are_unchanged(now, self.idle_since.as_ref())
    }

    /// Begins a listing. Under another basis, a seal may have voided records, or the folder lost some.
    pub(super) fn begin_listing(&mut self, basis: (Hash, u64)) {
        self.idle_since = None;
        let holds = self.basis.replace(basis) == Some(basis);
        for living in self.versions.values_mut() {
            (living.copied, living.is_recent) = (living.copied.filter(|_| holds), false);
        }
    }

    /// Notes a listed version, and returns whether the pass must read its records.
    pub(super) fn note_listed(&mut self, version: &VersionId, epoch: u64, index: &Index) -> bool {
        let living = self.versions.entry(version.clone()).or_default();
        living.is_recent = true;
        living.judge(version, self.arrangement.as_deref(), index);
        let lacks_members =
            |order: &Arc<Arrangement>| index.lacks_members(version, epoch, &order.occasion);
        living.standing == Standing::Missing
            || self.arrangement.as_ref().is_some_and(lacks_members)
            || living.copied.is_none_or(|(at, _)| at != epoch)
    }

    /// Forgets the versions that the listing has not shown.
    pub(super) fn end_listing(&mut self) {
        self.versions.retain(|_, living| living.is_recent);
    }

    /// Notes a version with the epoch whose records are copied.
    pub(super) fn note_copied(&mut self, version: &VersionId, epoch: &EpochPublic, index: &Index) {
        let living = self.versions.entry(version.clone()).or_default();
        (living.copied, living.is_recent) = (Some((epoch.epoch.number, *epoch.public_key())), true);
        living.judge(version, self.arrangement.as_deref(), index);
    }

    /// Notes the age of a version whose records are copied.
    pub(super) fn note_created(&mut self, version: &VersionId, at: Millis) {
        if let Some(living) = self.versions.get_mut(version) {
            living.created = Some((version_id(version), at));
        }
    }

    pub(super) fn forget(&mut self, version: &VersionId) {
        self.versions.remove(version);
    }

    pub(super) fn has_missing(&self) -> bool {
        self.versions.values().any(|living| living.standing == Standing::Missing)
    }

    /// Returns whether a version lacks its backup because its members contradict each other.
    pub(super) fn has_disputed(&self, index: &Index) -> bool {
        let Some(order) = &self.arrangement else { return false };
        let mut missing = self.versions.iter().filter(|(_, l)| l.standing == Standing::Missing);
        missing.any(|(version, _)| index.is_disputed(version, &order.occasion))
    }

    pub(super) fn report(&self, view: &View, key: Option<&KeyName>) -> BackupStatusResponse {
        let pause = view.arrangement.as_ref().and_then(|order| order.pause);
        let mut status = BackupStatusResponse {
            order: view.obeyed().map(|order| order.0.to_vec()).unwrap_or_default(),
            complete_at: self.complete_at.0,
            running: self.is_busy(),
            problem: pause.unwrap_or(&self.problem).to_owned(),
            paused: pause.is_some(),
            ..BackupStatusResponse::default()
        };
        let versions = match key {
            Some(key) => self.versions.range((key.clone(), KeyVersion::FIRST)..),
            None => self.versions.range::<VersionId, _>(..),
        };
        let own = versions.take_while(|((name, _), _)| key.is_none_or(|key| key == name));
        for ((name, version), living) in own {
            status.uncovered += u64::from(living.standing == Standing::Uncovered);
            status.covered += u64::from(living.standing != Standing::Uncovered);
            status.backed_up += u64::from(living.standing == Standing::Backed);
            if living.standing == Standing::Missing && status.missing.len() < MAX_NAMED {
                status.missing.push(format!("{name}@{version}"));
            }
        }
        status
    }

    pub(super) fn figures(&self, view: &View) -> BackupFigures {
        let status = self.report(view, None);
        let mut figures = BackupFigures {
            is_paused: status.paused || view.spent_coverage().is_some(),
            complete_at: self.complete_at,
            missing: status.covered - status.backed_up,
            uncovered: status.uncovered,
            ..BackupFigures::default()
        };
        let account = view.arrangement.as_ref().map(|order| &order.occasion);
        let Some(account) = account.and_then(|hash| view.registers.papers.generation(hash)) else {
            return figures;
        };
        let checks = account.content_custodians().filter_map(|c| account.checks.get(c.author()));
        let mut times: Vec<Millis> = checks.map(|note| note.body().at).collect();
        times.sort_unstable();
        let k = account.generation.threshold().as_usize();
        let last = self.last_fetch.as_deref().map(SignedFetch::body);
        let (generation, now) = (account.generation.hash(), now());
        let covered = self.versions.values().filter(|own| own.standing != Standing::Uncovered);
        let unfetched = (covered.filter_map(|own| own.created.as_ref()))
            .filter(|(id, at)| is_unfetched(last, &generation, (id, *at), now));
        figures.unfetched = unfetched.count();
        figures.fetched_at = last.map(|report| report.at).unwrap_or_default();
        figures.is_ordered = true;
        figures.custodians_needed = k;
        figures.custodians_checked = times.len();
        figures.checked_at = times.iter().rev().nth(k - 1).copied().unwrap_or_default();
        figures.ends_at = account.generation.ends_at();
        figures
    }
}

impl Living {
    fn judge(&mut self, version: &VersionId, order: Option<&Arrangement>, index: &Index) {
        let public_key = self.copied.as_ref().map(|(_, key)| key);
        self.standing = match order.filter(|order| order.coverage.includes(&version.0)) {
            None => Standing::Uncovered,
            Some(order) if index.is_backed(version, public_key, &order.occasion) => {
                Standing::Backed
            }
            Some(_) => Standing::Missing,
        };
    }
}

/// The most versions without a backup that a status names.
const MAX_NAMED: usize = 32;
