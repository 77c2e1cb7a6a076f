//! The issuers' statements that this client belongs to a group until some time. They are stored in
//! the home, and renewed before they expire.
//!
//! ```text
//! memberships/   one armored statement for each group; read again at half of its lifetime
//! ```
//!
//! Another program can renew statements by replacing these files. Or the home's configuration names
//! a command as `renew`, which prints a new statement.

mod renew;

use crate::{
    disk::{
        file::{self, FileError},
        state_folder,
    },
    error::{Error, kind::ErrorKind},
    timing::{REFRESH_INTERVAL_MILLIS, now},
    workload::renewal::Renewal,
};
use quorate_host::sync;
use quorate_rpc::Deadline;
use quorate_types::{
    CodecError, Format, GroupName, Millis, SignedMembership,
    armor::{self, Title},
    group::{MAX_STATEMENT, MAX_STATEMENTS},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};
use thiserror::Error as ThisError;
use tokio::{sync::OwnedMutexGuard, task::JoinHandle};

/// The size limit of an armored statement, in bytes.
const MAX_TEXT: u64 = 4 * 1024;
/// The most files that are read from the folder.
const MAX_FILES: usize = 64;

/// The reason for which a statement cannot be read, stored or renewed.
#[derive(Debug, ThisError)]
pub enum StatementError {
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file or the command's output is not a statement.
    #[error("{path}: {error}")]
    Format {
        /// The path of the file or the command.
        path: PathBuf,
        /// The defect in the text.
        error: CodecError,
    },
    /// The `renew` command failed.
    #[error("the command `renew` of quorate.toml: {0}")]
    Command(String),
}

/// The statements of one client.
#[derive(Debug)]
pub(crate) struct Statements {
    dir: Option<PathBuf>,
    renew: Vec<String>,
    /// The statements of a workload, which replace those in files.
    workload: Option<Arc<Renewal>>,
    /// The clock that decides which statements are valid.
    clock: fn() -> Millis,
    cache: Mutex<Cache>,
    /// Held while files are read and the command runs.
    refreshing: Arc<tokio::sync::Mutex<()>>,
}

/// The statements in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cache {
    statements: Vec<SignedMembership>,
    /// Renewed statements that could not be written, by group.
    unwritten: BTreeMap<GroupName, SignedMembership>,
    /// The earliest time at which the files are read again.
    next: Millis,
    /// The group of the last statement that the `renew` command printed.
    asked: Option<GroupName>,
}

impl Default for Statements {
    /// Creates a set that always stays empty.
    fn default() -> Self {
        Self {
            dir: None,
            renew: Vec::new(),
            workload: None,
            clock: now,
            cache: Mutex::default(),
            refreshing: Arc::default(),
        }
    }
}

impl Statements {
    /// Uses the statements in `dir`. `renew` is a program with its arguments, or empty.
    pub(crate) fn from_home(dir: PathBuf, renew: Vec<String>, clock: fn() -> Millis) -> Self {
        Self { dir: Some(dir), renew, clock, ..Self::default() }
    }

    /// Uses the statements that a workload gets for its token.
    pub(crate) fn from_workload(renewal: Renewal, clock: fn() -> Millis) -> Self {
        Self { workload: Some(Arc::new(renewal)), clock, ..Self::default() }
    }

    pub(crate) fn cached(&self) -> Cache {
        self.lock().clone()
    }

    /// Starts with an earlier client's statements, if their folder cannot be read.
    pub(crate) fn inherit(&self, cache: Cache) {
        let is_unreadable = self.dir.as_ref().is_some_and(|dir| dir.read_dir().is_err());
        if is_unreadable && !cache.statements.is_empty() {
            *self.lock() = cache;
        }
    }

    /// Replaces the cluster's denial by its cause, if a workload has no statement.
    pub(crate) fn explain_denial(&self, error: Error) -> Error {
        self.failure().filter(|_| error.kind() == ErrorKind::Denied).unwrap_or(error)
    }

    /// Returns why a workload has no statement, if it has none.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.workload.as_ref()?.failure()
    }

    /// Returns the valid statements for a request, and reads or renews them if that is due.
    pub(crate) async fn for_request(self: &Arc<Self>, deadline: Deadline) -> Vec<Vec<u8>> {
        let now = (self.clock)();
        if let Some(workload) = &self.workload {
            workload.prepare(deadline).await;
        } else if self.is_due(now) {
            if self.known(now).is_empty() {
                // Without a statement the nodes may refuse the client as unknown, so wait for one.
                // A quarter of the time stays reserved for the request.
                let _ = tokio::time::timeout(deadline.remaining() * 3 / 4, self.refreshed()).await;
            } else if let Ok(turn) = Arc::clone(&self.refreshing).try_lock_owned() {
                // The statements that are still valid serve until the refresh ends.
                self.refresh_in_background(turn);
            }
        }
        // Read the clock again, since a statement may have expired during the wait.
        self.known((self.clock)()).iter().map(Format::to_bytes).collect()
    }

    /// Returns the cached statements that have not expired.
    pub(crate) fn known(&self, now: Millis) -> Vec<SignedMembership> {
        if let Some(workload) = &self.workload {
            return workload.known(now);
        }
        self.lock().statements.iter().filter(|s| now <= s.membership.until).cloned().collect()
    }

    /// Returns whether a refresh is due: none was read yet, or one is past half its lifetime.
    fn is_due(&self, now: Millis) -> bool {
        self.dir.is_some() && self.lock().next <= now
    }

    /// Waits for a running refresh, or starts one.
    async fn refreshed(self: &Arc<Self>) {
        let turn = Arc::clone(&self.refreshing).lock_owned().await;
        // Another call may have finished a refresh while this one waited.
        if self.is_due((self.clock)()) {
            let _ = self.refresh_in_background(turn).await;
        }
    }

    /// Starts a refresh that continues if its caller stops waiting.
    fn refresh_in_background(self: &Arc<Self>, turn: OwnedMutexGuard<()>) -> JoinHandle<()> {
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            // The task owns the lock, so that even a panic releases it.
            let _turn = turn;
            this.refresh();
        })
    }

    fn refresh(&self) {
        let Some(dir) = &self.dir else { return };
        let now = (self.clock)();
        let mut statements = read_all(dir);
        // In a read-only home the files are older than the renewed statements.
        for unwritten in self.lock().unwritten.values() {
            take_later(&mut statements, unwritten.clone());
        }
        if !self.renew.is_empty() && self.should_ask(&statements, now) {
            match renew::run(&self.renew) {
                Ok(new) => {
                    self.keep_renewed(dir, &new);
                    statements.insert(new.membership.group.clone(), new);
                }
                Err(error) => {
                    tracing::warn!(target: "quorate_client::disk::statements", %error, "no new statement of an issuer")
                }
            }
        }
        // The command may have taken seconds.
        let now = (self.clock)();
        let mut statements: Vec<_> =
            statements.into_values().filter(|s| now <= s.membership.until).collect();
        // A request has room for only a few statements. Prefer those that last longest.
        statements.sort_by_key(|s| std::cmp::Reverse(s.membership.until));
        statements.truncate(MAX_STATEMENTS);
        // Refresh again when the first statement reaches the middle of its life.
        let next = statements.iter().map(|s| middle(s).0).min().unwrap_or(0);
        let mut cache = self.lock();
        cache.statements = statements;
        // Without the pause, every request would repeat a refresh that brought nothing.
        cache.next = Millis(next).max(now.plus(REFRESH_INTERVAL_MILLIS));
    }

    /// Returns whether to run the command, because its last statement is old or missing.
    fn should_ask(&self, statements: &BTreeMap<GroupName, SignedMembership>, now: Millis) -> bool {
        match &self.lock().asked {
            // The command renews one group. Other groups' old statements must not trigger it.
            Some(group) => statements.get(group).is_none_or(|s| is_old(s, now)),
            None => statements.is_empty() || statements.values().any(|s| is_old(s, now)),
        }
    }

    /// Stores a renewed statement. If that fails, it stays in memory, and the next process renews
    /// it again.
    fn keep_renewed(&self, dir: &Path, new: &SignedMembership) {
        let group = new.membership.group.clone();
        // Only `Ok(true)` means that the statement is on disk.
        let written = match keep(dir, new) {
            Err(StatementError::File(error)) => state_folder::unless_unwritable(Err(error)),
            other => Ok(other.is_ok()),
        };
        if let Err(error) = &written {
            tracing::warn!(target: "quorate_client::disk::statements", %error, "a renewed statement of an issuer is kept in memory only");
        }
        let mut cache = self.lock();
        if matches!(written, Ok(true)) {
            cache.unwritten.remove(&group);
        } else {
            cache.unwritten.insert(group.clone(), new.clone());
        }
        cache.asked = Some(group);
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        sync::lock(&self.cache)
    }
}

/// Returns the middle of a statement's lifetime, from which on it is due for renewal.
fn middle(statement: &SignedMembership) -> Millis {
    let from = statement.membership.issued_at.0;
    let until = statement.membership.until.0;
    // Renewing halfway leaves the other half for an outage of the issuer.
    Millis(from + until.saturating_sub(from) / 2)
}

fn is_old(statement: &SignedMembership, now: Millis) -> bool {
    now >= middle(statement)
}

/// Adds a statement, unless one about the same group ends at least as late.
fn take_later(statements: &mut BTreeMap<GroupName, SignedMembership>, statement: SignedMembership) {
    let known = statements.get(&statement.membership.group);
    if known.is_none_or(|known| known.membership.until < statement.membership.until) {
        statements.insert(statement.membership.group.clone(), statement);
    }
}

/// Reads the statements in a folder.
fn read_all(dir: &Path) -> BTreeMap<GroupName, SignedMembership> {
    let mut statements = BTreeMap::new();
    let Ok(entries) = std::fs::read_dir(dir) else { return statements };
    for entry in entries.filter_map(Result::ok).take(MAX_FILES) {
        let path = entry.path();
        // Opening a FIFO would block.
        if !path.is_file() || quorate_host::stray::is_litter(&path) {
            continue;
        }
        match read(&path) {
            Ok(statement) => take_later(&mut statements, statement),
            // An editor's backup or a half-written file must not hide the other statements.
            Err(error) => {
                tracing::warn!(target: "quorate_client::disk::statements", %error, "no statement of an issuer")
            }
        }
    }
    statements
}

fn read(path: &Path) -> Result<SignedMembership, StatementError> {
    let text = file::read_text(path, MAX_TEXT)?;
    armor::read(Title::MEMBERSHIP, &text)
        .map_err(|error| StatementError::Format { path: path.to_owned(), error })
}

/// Stores a statement in a folder, replacing the one about the same group.
///
/// # Errors
/// [`StatementError::File`].
pub(crate) fn keep(dir: &Path, statement: &SignedMembership) -> Result<(), StatementError> {
    debug_assert!(statement.to_bytes().len() <= MAX_STATEMENT);
    file::private_dir(dir)?;
    // A `GroupName` has no `/` and no leading dot, so the path stays inside the folder.
    let path = dir.join(statement.membership.group.as_str());
    Ok(file::replace(&path, armor::write(Title::MEMBERSHIP, statement).as_bytes(), 0o644)?)
}

impl From<StatementError> for Error {
    fn from(error: StatementError) -> Self {
        Self::Invalid(error.to_string())
    }
}

#[cfg(test)]
pub(crate) mod tests;
