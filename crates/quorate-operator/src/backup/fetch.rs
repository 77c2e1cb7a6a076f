//! Brings a folder up to date from the coordinators, and holds it against the cluster.

use super::{
    Arrangement, BackupError, BackupState, Backups, Copied, Expected, Folder, ShortVersion,
    contents,
    copy::Copier,
    folder::{ROSTER, stored_chain},
    last_fetch,
};
use quorate_crypto::IdentityKey;
use quorate_host::{bounded, durable};
use quorate_recovery::{
    Authored, Manifest, Remains, VerifiedDecree, VersionId,
    fetch_report::{FetchReport, SignedFetch, version_id},
    volume::MAX_FRAME,
};
use quorate_sdk::{ListedKey, internal::BackupStatus};
use quorate_types::{Cluster, KeyName, KeyVersion, Millis, RosterChain};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use std::{fs::File, path::Path};

/// The empty file that a fetch locks. NFS cannot lock the folder itself.
const LOCK: &str = "fetch.lock";

/// The step that a fetch has reached.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum FetchProgress<'a> {
    /// A coordinator brings its own folder up to date.
    Pass(&'a BackupStatus),
    /// This many of a coordinator's files are done, of that many.
    Files(usize, usize),
    /// The folder is being verified.
    Verifying,
}

/// The result of a fetch.
#[derive(Debug)]
#[non_exhaustive]
pub struct Fetched {
    /// What was copied, and what went wrong on the way.
    pub copied: Copied,
    /// The folder as it is now.
    pub folder: Folder,
    /// Whether nodes deal to custodians; `None` if too few have answered.
    pub state: Option<BackupState>,
    /// The covered versions in the coordinator's list of keys that the folder does not restore, or
    /// the reason for which the folder could not be compared with the cluster.
    pub missing: Result<Vec<ShortVersion>, BackupError>,
    /// The coordinators that have stored the report of this fetch.
    pub reported_to: Vec<String>,
    /// Whether writing the manifest or the home's note has failed. A recovery needs them to notice a
    /// damaged or older copy.
    pub is_unrecorded: bool,
}

impl Backups<'_> {
    /// Asks for a pass, copies from every coordinator what `dir` lacks or has damaged, and verifies
    /// `dir`. It then signs a manifest of the state, and tells the coordinators and the home what `dir`
    /// holds. It deletes nothing and replaces no intact file of a coordinator, so it can be repeated
    /// after any interruption. It blocks its thread while it reads and writes files. A named reader
    /// may call it too.
    ///
    /// # Errors
    /// Fails if `dir` cannot be written, is of another cluster, or has no backup afterwards, and if
    /// no coordinator lists its files. [`BackupError::Running`] while another fetch writes to `dir`.
    pub async fn fetch(
        &self,
        dir: &Path,
        progress: impl FnMut(FetchProgress<'_>),
    ) -> Result<Fetched, BackupError> {
        self.fetch_and(Folder::open, dir, progress).await
    }

    /// Like [`Self::fetch`], and verifies with [`Folder::open_in_parts`], which needs far less memory.
    ///
    /// # Errors
    /// As [`Self::fetch`].
    pub async fn fetch_in_parts(
        &self,
        dir: &Path,
        progress: impl FnMut(FetchProgress<'_>),
    ) -> Result<Fetched, BackupError> {
        self.fetch_and(Folder::open_in_parts, dir, progress).await
    }

    async fn fetch_and(
        &self,
        open: fn(&Path, Expected<'_>) -> Result<Folder, BackupError>,
        dir: &Path,
        mut progress: impl FnMut(FetchProgress<'_>),
    ) -> Result<Fetched, BackupError> {
        self.operator.reader.try_newer_roster().await;
        let (cluster, begun) = (self.operator.cluster(), self.now());
        // Another cluster's folder must stay as it is.
        has_roster(dir, &cluster)?;
        // The keys are listed first, so that one which is created meanwhile is not missed. Without
        // the nodes the files are still copied: that is when they are needed most.
        let (arrangement, keys) = (self.arrangement().await, self.operator.listed_keys().await);
        let state = arrangement.as_ref().ok().map(Arrangement::state);
        let newest = arrangement.as_ref().ok().map(|known| known.newest().ok_or(BackupError::Off));
        let order = newest.transpose()?.map(VerifiedDecree::hash);
        let (_lock, mut copier) = (lock(dir)?, Copier::new(dir));
        if let Some(order) = order.filter(|_| state == Some(BackupState::On)) {
            let pass = self.wait(&order, |status| progress(FetchProgress::Pass(status))).await;
            copier.note_pass(pass, &order);
        }
        let coordinators = self.operator.reader.links().coordinators.clone();
        let files = |done, total| progress(FetchProgress::Files(done, total));
        let mut copied = copier.run(&coordinators, files).await?;
        if !has_roster(dir, &cluster)? {
            let text = RosterChain(cluster.chain().to_vec()).to_text();
            durable::replace(&dir.join(ROSTER), text.as_bytes(), 0o600)
                .map_err(|failed| BackupError::Io(failed.path, failed.error))?;
        }
        progress(FetchProgress::Verifying);
        let mut folder = open(dir, Expected::Cluster(&cluster))?;
        let missing = arrangement.and_then(|known| folder.compare(&known, &keys?, self.now()));
        // Only then does the time of the fetch say how recent the copy is.
        let is_current = state == Some(BackupState::On) && !copied.is_behind && missing.is_ok();
        let report = SignedFetch::sign(folder.report(begun), self.operator.identity());
        let dated = is_current.then_some(&report);
        let mut is_unrecorded = false;
        if let Err(error) = folder.sign_contents(dir, self.operator.identity(), dated) {
            is_unrecorded = true;
            copied.warnings.push(format!("the manifest is not written: {error}"));
        }
        if let Some(home) = self.operator.client().inner().home().filter(|_| !folder.is_incomplete)
            && let Err(error) = last_fetch::note(home, &report, dir, is_current)
        {
            // A note that lists more than this copy is kept on purpose.
            is_unrecorded |= !matches!(error, BackupError::Stale(_));
            copied.warnings.push(format!("the home has not noted this fetch: {error}"));
        }
        let reported_to = last_fetch::report(&coordinators, &report, &mut copied.warnings).await;
        Ok(Fetched { copied, folder, state, missing, reported_to, is_unrecorded })
    }
}

/// Keeps other fetches out of a folder until the result is dropped, or the process ends. Each file
/// has one temporary name, which a second writer would take away from the first.
fn lock(dir: &Path) -> Result<File, BackupError> {
    durable::create_folder(dir).map_err(BackupError::at(dir))?;
    let path = dir.join(LOCK);
    let file = File::options().create(true).append(true).open(&path);
    let file = file.map_err(BackupError::at(&path))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(BackupError::Running(dir.to_owned())),
        // A file system without locks must still get its copy.
        _ => Ok(file),
    }
}

/// Returns whether a folder's roster file has this chain, or a longer one.
fn has_roster(dir: &Path, cluster: &Cluster) -> Result<bool, BackupError> {
    match stored_chain(dir).and_then(|chain| Cluster::from_genesis(&chain.0).ok()) {
        Some(stored) if stored.fingerprint() != cluster.fingerprint() => {
            Err(BackupError::OtherCluster(vec![*stored.fingerprint()]))
        }
        Some(stored) => Ok(matches!(stored.extended(cluster.chain()), Ok(None))),
        None => Ok(false),
    }
}

impl Folder {
    /// Says what the newest generation can restore. A recovery refuses a copy that has lost a part,
    /// so such a copy holds nothing.
    fn report(&self, at: Millis) -> FetchReport {
        let state = self.contents.as_ref().filter(|_| !self.is_incomplete);
        let newest = self.summary.papers.newest_backup().and_then(VerifiedDecree::backup);
        let generation = newest.and_then(|order| Some(order.generation.as_ref()?.hash()));
        let generation = generation.unwrap_or_default();
        let backed_up = self.summary.backed_up(&generation);
        let held = self.summary.versions.iter().filter(|(_, version)| {
            state.is_some() && backed_up(version).is_some_and(|(dealers, needed)| dealers >= needed)
        });
        let subject = contents::subject(self.cluster());
        FetchReport {
            at,
            roster_version: self.cluster().roster().version,
            generation,
            state: state.map(Manifest::code).unwrap_or_default(),
            versions: Manifest::from_ids(subject, held.map(|(id, _)| version_id(id))),
        }
    }

    /// Replaces the signed manifest, unless that would hide a loss. A crash leaves the earlier one, all of
    /// whose frames the folder still has.
    fn sign_contents(
        &mut self,
        dir: &Path,
        operator: &IdentityKey,
        report: Option<&SignedFetch>,
    ) -> Result<(), BackupError> {
        let Some(list) = self.contents.clone().filter(|_| !self.is_incomplete) else {
            return Ok(());
        };
        let (path, mut volume) = (dir.join(contents::FILE), Remains::default());
        let mut earlier = Remains::default();
        if report.is_none() {
            // The date of an earlier fetch still holds for the same state.
            earlier.add_volume(&bounded::read(&path, 2 * MAX_FRAME as u64).unwrap_or_default());
        }
        let kept = earlier.all().filter(|kept: &SignedFetch| kept.body().state == list.code());
        kept.chain(report.cloned()).for_each(|report| volume.add(&report));
        volume.add(&Authored::sign(list, operator));
        durable::replace(&path, &volume.to_volume(), 0o600)
            .map_err(|failed| BackupError::Io(failed.path, failed.error))?;
        self.damaged.retain(|file| file.path != path);
        Ok(())
    }

    /// Returns the listed versions that the newest order covers, and that this folder lacks.
    fn compare(
        &self,
        arrangement: &Arrangement,
        keys: &[ListedKey],
        now: Millis,
    ) -> Result<Vec<ShortVersion>, BackupError> {
        let Some((newest, order)) = arrangement.newest().zip(arrangement.order()) else {
            return Ok(Vec::new());
        };
        let Some(generation) = order.generation.as_ref().map(|generation| generation.hash()) else {
            return Ok(Vec::new());
        };
        if self.summary.papers.decree(&newest.hash()).is_none() {
            let order = newest.hash().short();
            return Err(BackupError::Stale(format!("no coordinator's files have order {order}")));
        }
        // The roster file may be newer than the volumes, and a restore follows the newest roster.
        if self.summary.doubts.lacks_seal {
            let text = "no coordinator's files have the whole seal of the newest roster";
            return Err(BackupError::Stale(text.into()));
        }
        let backed_up = self.summary.backed_up(&generation);
        let short = |id: VersionId| {
            let Some(version) = self.summary.versions.get(&id) else {
                return Some(ShortVersion::absent(id));
            };
            let undealt = (0, version.needed);
            let (dealers, t) = backed_up(version).unwrap_or(undealt);
            (dealers < t).then_some(ShortVersion { id, dealers, needed: Some(t) })
        };
        let versions = keys.iter().flat_map(|key| living_versions(key, now));
        Ok(versions.filter(|id| order.coverage.includes(&id.0)).filter_map(short).collect())
    }
}

fn living_versions(key: &ListedKey, now: Millis) -> Vec<VersionId> {
    let is_living =
        key.is_created() && !key.is_destroyed() && key.deletion.is_none_or(|at| at > now.0);
    let Some(name) = key.name.parse::<KeyName>().ok().filter(|_| is_living) else {
        return Vec::new();
    };
    let numbers = key.older.iter().map(|older| older.version).chain([key.version]);
    numbers.filter_map(KeyVersion::new).map(|version| (name.clone(), version)).collect()
}
