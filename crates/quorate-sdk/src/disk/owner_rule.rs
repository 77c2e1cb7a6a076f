//! The newest posting about the owner's rule that a client has believed. Without it, outside nodes and
//! a coordinator could silence the own nodes, and deny that there is a rule.

use super::{file, home::Home};
use quorate_board::{Notice, SignedPosting, VerifiedPosting, lasting::Lasting, posting::TITLE};
use quorate_host::sync::lock;
use quorate_recovery::last_recovery;
use quorate_types::{Cluster, armor};
use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
};

const FILE: &str = "owner.rule";
/// The largest file, in bytes: the largest posting fits.
const MAX_FILE: u64 = 256 * 1024;

/// The pinned posting: in the home, and in memory for a client that can write none.
#[derive(Clone)]
pub(crate) struct OwnerPin {
    path: Option<PathBuf>,
    last: Arc<Mutex<Option<SignedPosting>>>,
}

impl OwnerPin {
    pub(crate) fn new(home: Option<&Home>) -> Self {
        Self { path: home.map(|home| home.written_dir().join(FILE)), last: Arc::default() }
    }

    /// Returns the later of the two, since other processes write the file too.
    pub(crate) fn get(&self, cluster: &Cluster) -> Option<Arc<VerifiedPosting>> {
        let text = self.path.as_ref().and_then(|path| file::read(path, MAX_FILE).ok()?);
        let stored = text.and_then(|text| armor::read::<SignedPosting>(TITLE, &text).ok());
        let last = lock(&self.last).clone();
        let signed = stored.iter().chain(&last);
        let valid = signed.filter_map(|signed| VerifiedPosting::verify(cluster, signed).ok());
        valid.max_by_key(|posting| (posting.posting().issued_at, posting.hash())).map(Arc::new)
    }

    /// Copies the file's posting into memory, unless that has one.
    pub(crate) fn copy_file(&self, cluster: &Cluster) {
        if let Some(pinned) = self.get(cluster) {
            lock(&self.last).get_or_insert_with(|| pinned.signed().clone());
        }
    }

    pub(crate) fn set(&self, posting: &SignedPosting) {
        *lock(&self.last) = Some(posting.clone());
        if let Some(path) = &self.path
            && let Err(error) = file::replace(path, armor::write(TITLE, posting).as_bytes(), 0o644)
        {
            tracing::warn!(target: "quorate_client::disk::owner_rule", %error, "the owner's rule is not pinned in the home");
        }
    }
}

/// Returns a home's pinned rule for a recovery, whose other sources may all be older. A rule from before
/// the last recovery was given again or dropped there.
pub fn lasting(home: &Home) -> Option<Lasting> {
    let cluster = home.cluster();
    let pinned = OwnerPin::new(Some(home)).get(cluster)?;
    let is_rule = matches!(pinned.notice(), Notice::OwnerRule(rule) if !rule.is_end());
    (is_rule && pinned.posting().roster_version >= last_recovery(cluster, u32::MAX))
        .then(|| Lasting { signed: pinned.signed().clone(), has_passed: true })
}
