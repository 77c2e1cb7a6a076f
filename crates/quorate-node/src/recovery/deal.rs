//! Deals old disks to the nodes of a signed recovery, and readies the new home for its start.

use super::{
    DiskSummary, RecoveryError, disk, offered,
    old_home::{OldHome, read_chain},
};
use crate::setup::{
    config::Config,
    home::{self, HomeError},
    kek::{self, Membership},
    own_freezes, receiving, restrictions,
};
use quorate_board::{freeze::OwnFreeze, lasting::Lasting, owner};
use quorate_host::tree;
use quorate_recovery::{
    Choices, Consent, ConsentError, Remains, Signatures, SignedBerth, SignedInventory, epoch_id,
};
use quorate_types::{Hash, Millis, NodeEntry, RosterChain};
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

/// The fewest hexadecimal digits of a recovery with which an administrator consents.
pub const MIN_CONSENT: usize = 12;
/// The largest file that is read: the plan of about half a million key versions.
const MAX_VOLUME: u64 = 8 << 30;

/// A verified recovery with this machine's homes. Nothing is written before [`Self::deal`].
pub struct Dealing {
    dir: PathBuf,
    home: PathBuf,
    /// The home that the new one will replace, and whose file of freezes it will go on with.
    replaced: Option<PathBuf>,
    /// The lasting postings in the plan.
    postings: Vec<Lasting>,
    consent: Consent,
    node: NodeEntry,
    /// The new home's roster file, unless that has the recovery's roster already.
    roster_file: Option<PathBuf>,
    old: Vec<OldHome>,
    /// Whether the plan counts on a disk of the node that this one succeeds.
    expects_disk: bool,
}

/// What [`Dealing::deal`] has done.
#[derive(Debug)]
#[non_exhaustive]
pub struct Dealt {
    /// The old homes.
    pub disks: Vec<DealtDisk>,
    /// What the administrator should know.
    pub warnings: Vec<String>,
}

/// An old home that was dealt.
#[derive(Debug)]
#[non_exhaustive]
pub struct DealtDisk {
    /// The home, with the number of shares that were dealt.
    pub disk: DiskSummary,
    /// The file for the operators.
    pub file: PathBuf,
    /// Whether the home is marked, so that it never starts again.
    pub is_retired: bool,
}

impl Dealing {
    /// Verifies the recovery in `dir`, that it has the node of `home`, and that it continues the
    /// rosters of each old home. `warn` gets each file that is damaged.
    ///
    /// # Errors
    /// [`RecoveryError`].
    pub fn open(
        dir: &Path,
        home: &Path,
        from: &[PathBuf],
        now: Millis,
        mut warn: impl FnMut(String),
    ) -> Result<Self, RecoveryError> {
        let files = read_plan(dir, &mut warn)?;
        let consent = Consent::read(&files, now);
        let consent = consent.map_err(|error| {
            match (&error, files.all().map(|choices: Choices| choices.now).max()) {
                (ConsentError::Time(_), Some(planned)) => {
                    RecoveryError::Clock { error, planned, now }
                }
                _ => RecoveryError::Refused(dir.to_owned(), error),
            }
        })?;
        let files = consent.sources(&files);
        let files = files.map_err(|error| RecoveryError::Refused(dir.to_owned(), error.into()))?;
        let (node, roster_file) = find_berth(home, &consent, &files)?;
        if !offered::is_among(home, &files)? {
            return Err(RecoveryError::OtherOffer(home.to_owned()));
        }
        let old = OldHome::open_all(from, &mut warn)?;
        for old in &old {
            // Retiring a node of the new roster would cost the recovered keys a share.
            if consent.cluster().roster().node_by_identity(&old.identity.public()).is_some() {
                return Err(RecoveryError::NotOld(old.path.clone()));
            }
            let follows = consent.check_follows(&old.cluster);
            follows.map_err(|error| RecoveryError::Refused(old.path.clone(), error))?;
        }
        // The plan may rest on older disks than these, so their own postings count too.
        let mut on_disks = Remains::default();
        for old in &old {
            disk::add_postings(&old.store, &mut on_disks);
        }
        let cluster = consent.cluster();
        owner::check_recovery(cluster, cluster.roster(), files.all().chain(on_disks.all()))?;
        let expects_disk = files.all().any(|disk: SignedInventory| {
            consent.cluster().entry_of(disk.author()).is_some_and(|old| old.index == node.index)
        });
        let (dir, home, postings) = (dir.to_owned(), home.to_owned(), files.all().collect());
        Ok(Self {
            dir,
            home,
            replaced: None,
            postings,
            consent,
            node,
            roster_file,
            old,
            expects_disk,
        })
    }

    /// States that the new home will move into `home`, where the administrator's freezes stay.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn replacing(self, home: &Path) -> Self {
        Self { replaced: Some(home.to_owned()), ..self }
    }

    /// Returns the recovery, which says what is at stake.
    #[must_use]
    pub fn recovery(&self) -> &Consent {
        &self.consent
    }

    /// Returns the new home's node.
    #[must_use]
    pub fn node(&self) -> &NodeEntry {
        &self.node
    }

    /// Returns whether there is an old home to deal, which needs the administrator's consent.
    #[must_use]
    pub fn needs_consent(&self) -> bool {
        !self.old.is_empty()
    }

    /// Returns whether the plan counts on an old disk of this node, and none was given.
    #[must_use]
    pub fn lacks_disk(&self) -> bool {
        self.expects_disk && self.old.is_empty()
    }

    /// Deals the old homes, installs the roster, and retires the old homes. `consent` has the first
    /// digits of the recovery order's hash. After a crash, a second call does the rest.
    ///
    /// # Errors
    /// [`RecoveryError::NoConsent`], or a file that cannot be written.
    pub fn deal(self, consent: Option<&str>, now: Millis) -> Result<Dealt, RecoveryError> {
        let hash = self.consent.decree().hash();
        if !consent.map_or(!self.needs_consent(), |digits| names(digits, &hash)) {
            return Err(RecoveryError::NoConsent);
        }
        let mut disks = Vec::new();
        for old in &self.old {
            let dealt = self.deal_disk(old, now, &disks)?;
            disks.push(dealt);
        }
        let mut warnings = self.keep_freezes(now)?;
        if let Some(file) = &self.roster_file {
            // These come first: after a crash here, the node has no roster and does not start.
            restrictions::write(&self.home, &self.postings)?;
            let chain = RosterChain(self.consent.cluster().chain().to_vec());
            home::replace(file, chain.to_text().as_bytes(), 0o644)?;
        }
        if self.lacks_disk() {
            warnings.push(
                "nothing dealt: the plan expects your old disk. Repeat this command with --from \
                 OLD_HOME, or tell the operators that the disk is gone"
                    .to_owned(),
            );
        }
        for (old, disk) in self.old.iter().zip(&mut disks) {
            match old.retire() {
                Ok(()) => disk.is_retired = true,
                Err(error) => warnings.push(format!(
                    "{} is not marked as retired ({error}); see to it that it never starts again",
                    old.path.display()
                )),
            }
        }
        Ok(Dealt { disks, warnings })
    }

    /// Gives the new home the freezes of the old homes' administrator, and returns a line about each.
    fn keep_freezes(&self, now: Millis) -> Result<Vec<String>, HomeError> {
        let home = self.replaced.as_ref().unwrap_or(&self.home);
        let acting = |home: &Path| {
            let mut freezes = own_freezes::read(home);
            freezes.retain(|freeze| freeze.acts(now));
            freezes
        };
        let line = |freeze: &OwnFreeze, fate: &str| {
            let (by, reason) = (freeze.by.as_str(), freeze.reason.as_str());
            format!("{by} has frozen {} ({reason}), {fate}", freeze.target)
        };
        let (mut freezes, mut left_out) = (acting(home), Vec::new());
        let present = freezes.len();
        let own = self.old.iter().find(|old| old.path == *home);
        for old in &self.old {
            // A thaw leaves no trace, so only a newer disk can add to the file of the home itself.
            let is_outdated = own.is_some_and(|own| old.progress() <= own.progress());
            for freeze in acting(&old.path) {
                if freezes.iter().any(|kept| kept.target == freeze.target) {
                    continue;
                }
                if is_outdated {
                    left_out.push((freeze, old.path.display()));
                } else {
                    freezes.push(freeze);
                }
            }
        }
        left_out.retain(|(freeze, _)| freezes.iter().all(|kept| kept.target != freeze.target));
        let goes_on = "which goes on at the new node until quorate-node thaw";
        let mut lines: Vec<_> = freezes.iter().map(|freeze| line(freeze, goes_on)).collect();
        lines.extend(left_out.iter().map(|(freeze, disk)| {
            line(
                freeze,
                &format!(
                    "but only in {disk}, which is not newer than this home, so that has ended"
                ),
            )
        }));
        if freezes.len() > present {
            own_freezes::write(home, &freezes).map_err(|error| HomeError::Io {
                path: home.clone(),
                action: "keep the freezes in",
                error: std::io::Error::other(error),
            })?;
        }
        Ok(lines)
    }

    fn deal_disk(
        &self,
        old: &OldHome,
        now: Millis,
        earlier: &[DealtDisk],
    ) -> Result<DealtDisk, RecoveryError> {
        let (shares, mut rng) = (old.shares(), UnwrapErr(SysRng));
        let parcels = self.consent.deal_shares(&old.cluster, &old.identity, &shares, now, &mut rng);
        let parcels = parcels.map_err(|error| RecoveryError::Refused(old.path.clone(), error))?;
        let pieces = parcels.iter().flat_map(|parcel| &parcel.body().pieces);
        let dealt: BTreeSet<Hash> = pieces.map(|piece| piece.share.epoch).collect();
        let mut volume = Remains::default();
        parcels.iter().for_each(|parcel| volume.add(parcel));
        let epochs = shares.iter().map(|share| &share.public);
        epochs.filter(|public| dealt.contains(&epoch_id(public))).for_each(|e| volume.add(e));
        let disk = old.summary(dealt.len());
        let (name, identity) = (&old.entry.name, old.entry.identity.to_string());
        let file = format!("{name}.{}.{}.dealt.qvol", &identity[..8], disk.log_length);
        let file = self.dir.join(file);
        // Two copies of one node can have the same log length and differ in their damage.
        if earlier.iter().any(|other| other.file == file) {
            volume.add_volume(&home::read(&file, MAX_VOLUME)?);
        }
        home::replace(&file, &volume.to_volume(), 0o644)?;
        Ok(DealtDisk { disk, file, is_retired: false })
    }
}

/// Returns whether typed digits begin a hash. Case and spaces do not matter.
#[must_use]
pub fn names(typed: &str, hash: &Hash) -> bool {
    let digits = typed.split_whitespace().collect::<String>().to_ascii_lowercase();
    digits.len() >= MIN_CONSENT && hash.to_string().starts_with(&digits)
}

/// Reads the volumes with a plan or with signatures. An offer beside them need not be in the plan.
fn read_plan(dir: &Path, mut warn: impl FnMut(String)) -> Result<Remains, HomeError> {
    let (files, unreadable) = tree::files(dir);
    for (path, error) in unreadable {
        let is_root = path == dir;
        let error = HomeError::Io { path, action: "read", error };
        if is_root {
            return Err(error);
        }
        warn(error.to_string());
    }
    let is_wanted = |file: &&PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.contains(".qvol") && !name.contains(".dealt.qvol")
    };
    let mut remains = Remains::default();
    for file in files.iter().filter(is_wanted) {
        let mut volume = Remains::default();
        // The name comes from another machine, so it is printed with escapes.
        match home::read(file, MAX_VOLUME).map(|bytes| volume.add_volume(&bytes)) {
            Ok(None) => {}
            Ok(Some(damage)) => warn(format!("{file:?}: {damage}")),
            Err(error) => warn(error.to_string().escape_debug().to_string()),
        }
        if volume.all::<Choices>().next().is_some() || volume.all::<Signatures>().next().is_some() {
            remains.append(volume);
        }
    }
    Ok(remains)
}

/// Returns the entry of a new home in the recovery's roster, and its roster file if that must change.
fn find_berth(
    home: &Path,
    consent: &Consent,
    files: &Remains,
) -> Result<(NodeEntry, Option<PathBuf>), RecoveryError> {
    let config = Config::load(home)?;
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let (identity, membership) = kek::open(&config.identity, &kek)?;
    let not_planned = || RecoveryError::NotPlanned(home.to_owned());
    let cluster = consent.cluster();
    let node = cluster.roster().node_by_identity(&identity.public()).ok_or_else(not_planned)?;
    if membership != Membership::New {
        // The node has started. It may have finished the recovery, and know later rosters.
        let own = read_chain(&config.roster);
        let own = own.as_ref().and_then(|own| own.roster_at(cluster.roster().version));
        let is_same = own.is_some_and(|(_, hash)| hash == cluster.roster_hash());
        return is_same.then(|| (node.clone(), None)).ok_or(RecoveryError::NotNew(home.to_owned()));
    }
    let key = receiving::read(home, &kek)?.ok_or_else(not_planned)?.public();
    let is_own = |berth: SignedBerth| *berth.author() == node.identity && berth.body().key == key;
    if !files.all().any(is_own) {
        return Err(not_planned());
    }
    Ok((node.clone(), Some(config.roster)))
}
