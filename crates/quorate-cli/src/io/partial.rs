//! Temporary files and directories, which are removed if the command fails or a signal ends it.

use quorate_client::file::target;
use quorate_host::readers::Method;
use rustix::fs::{FlockOperation, flock};
use std::{
    ffi::OsStr,
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Mutex, OnceLock, PoisonError, mpsc},
    thread,
};
use tokio::{
    runtime::Builder,
    signal::unix::{Signal, SignalKind, signal},
};

/// The temporary files of this process. They may hold plaintext.
static PARTIALS: Mutex<Vec<Unfinished>> = Mutex::new(Vec::new());

/// A temporary file, as the signal handler sees it.
#[derive(Debug)]
struct Unfinished {
    path: PathBuf,
    /// The target that this file is being copied over. Until the copy ends, only this file is
    /// complete.
    overwrites: Option<PathBuf>,
}

/// A temporary file that is removed on drop.
#[derive(Debug)]
pub struct Partial(PathBuf);

impl Partial {
    /// Creates a temporary file beside `target`, so that a rename can replace that.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn create(target: &Path, mode: u32) -> io::Result<(File, Self)> {
        watch_signals_once()?;
        let path = target::beside(target, ".part-", "");
        // Register the file before it exists, so that a signal cannot miss it.
        with_partials(|all| all.push(Unfinished { path: path.clone(), overwrites: None }));
        // `create_new` also refuses a symbolic link that somebody has put at this name.
        match OpenOptions::new().write(true).create_new(true).mode(mode).open(&path) {
            Ok(file) => Ok((file, Self(path))),
            Err(error) => {
                forget(&path);
                Err(error)
            }
        }
    }

    /// Returns the other temporary files of the same target, as far as its folder can be listed.
    pub(super) fn rivals(&self) -> Vec<PathBuf> {
        fn stem(name: &OsStr) -> Option<&[u8]> {
            let (stem, digits) = name.as_encoded_bytes().split_last_chunk::<16>()?;
            digits.iter().all(u8::is_ascii_hexdigit).then_some(stem)
        }
        let own = self.0.file_name().unwrap_or_default();
        let entries = fs::read_dir(self.0.with_file_name(".")).into_iter().flatten().flatten();
        let names = entries.map(|entry| entry.file_name());
        let others = names.filter(|name| name != own && stem(name) == stem(own));
        others.map(|name| self.0.with_file_name(name)).collect()
    }

    /// Moves the complete file to `target`.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn put(self, target: &Path) -> io::Result<()> {
        self.replace(target, Method::Rename, false, target::overwrite)
    }

    /// As [`Self::put`]. If the target `is_contended`, copies over it take turns, because the removal
    /// of its temporary file does not stop a copy that has begun.
    pub(super) fn replace(
        self,
        target: &Path,
        method: Method,
        is_contended: bool,
        copy: fn(&Path, &Path) -> io::Result<()>,
    ) -> io::Result<()> {
        if method == Method::Rename && target::rename(&self.0, target)? {
            return Ok(());
        }
        let turn = is_contended.then(|| OpenOptions::new().write(true).open(target)).transpose()?;
        turn.iter().try_for_each(|file| flock(file, FlockOperation::LockExclusive))?;
        // The target cannot be renamed over, so copy. Meanwhile this is the only complete file, and
        // neither a signal nor an error may delete it.
        let path = self.release(target);
        let written = copy(&path, target);
        forget(&path);
        written
    }

    /// Protects the file from removal while it is copied over `target`.
    fn release(mut self, target: &Path) -> PathBuf {
        let path = std::mem::take(&mut self.0);
        with_partials(|all| {
            for partial in all.iter_mut().filter(|partial| partial.path == path) {
                partial.overwrites = Some(target.to_owned());
            }
        });
        path
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // This fails harmlessly after a rename, and after `release` has emptied the path.
        let _ = fs::remove_file(&self.0);
        forget(&self.0);
    }
}

/// A private temporary directory that is removed on drop.
#[derive(Debug)]
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    pub(crate) fn create(parent: &Path, prefix: &str) -> io::Result<Self> {
        watch_signals_once()?;
        let path = parent.join(format!("{prefix}{:016x}", rand::random::<u64>()));
        // Under the lock, a signal comes either before the directory or after its registration.
        let mut partials = PARTIALS.lock().unwrap_or_else(PoisonError::into_inner);
        fs::DirBuilder::new().mode(0o700).create(&path)?;
        partials.push(Unfinished { path: path.clone(), overwrites: None });
        Ok(Self(path))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        remove_tree(&self.0);
        forget(&self.0);
    }
}

fn remove_tree(path: &Path) {
    // Other threads may still create files, which makes a removal fail half-way.
    const ATTEMPTS: usize = 100;
    if !(0..ATTEMPTS).any(|_| fs::remove_dir_all(path).is_ok() || !path.exists()) {
        eprintln!("{} could not be removed", path.display());
    }
}

fn forget(path: &Path) {
    with_partials(|all| all.retain(|partial| partial.path != path));
}

/// Cleans up before an abrupt exit: removes incomplete files, and reports interrupted copies.
fn clear(partials: &[Unfinished]) {
    for Unfinished { path, overwrites } in partials {
        match overwrites {
            // The copy has finished and removed its source.
            Some(_) if !path.exists() => {}
            Some(target) => eprintln!(
                "{} is incomplete; copy the complete output from {}",
                target.display(),
                path.display()
            ),
            None if path.is_dir() => remove_tree(path),
            None => drop(fs::remove_file(path)),
        }
    }
}

fn with_partials(change: impl FnOnce(&mut Vec<Unfinished>)) {
    change(&mut PARTIALS.lock().unwrap_or_else(PoisonError::into_inner));
}

fn watch_signals_once() -> io::Result<()> {
    static WATCHED: OnceLock<()> = OnceLock::new();
    if WATCHED.get().is_none() {
        watch_signals()?;
        let _ = WATCHED.set(());
    }
    Ok(())
}

/// Starts a thread that removes the temporary files when a signal ends the process.
fn watch_signals() -> io::Result<()> {
    let (watching, begun) = mpsc::channel();
    let watch = move || {
        // A separate runtime, because blocking I/O may occupy the command's.
        let signals = Builder::new_current_thread().enable_all().build().and_then(|runtime| {
            // tokio can register a signal handler only inside a runtime's context.
            let entered = runtime.enter();
            let kinds = [
                SignalKind::interrupt(),
                SignalKind::terminate(),
                SignalKind::hangup(),
                SignalKind::quit(),
            ];
            // Installing a handler for an ignored signal would defeat `nohup`.
            let handled = kinds.into_iter().filter(|kind| !is_ignored(*kind));
            let signals: io::Result<Vec<_>> =
                handled.map(|kind| Ok((kind, signal(kind)?))).collect();
            drop(entered);
            Ok((runtime, signals?))
        });
        match signals {
            Ok((runtime, signals)) => {
                for (kind, signal) in signals {
                    runtime.spawn(end_on(kind, signal));
                }
                let _ = watching.send(Ok(()));
                // This thread drives the handlers for the rest of the process's life.
                runtime.block_on(std::future::pending::<()>());
            }
            Err(error) => drop(watching.send(Err(error))),
        }
    };
    thread::Builder::new().name("signals".into()).spawn(watch)?;
    // Wait for the handlers, so that no file exists without them.
    begun.recv().map_err(io::Error::other)?
}

async fn end_on(kind: SignalKind, mut signal: Signal) {
    signal.recv().await;
    // Exit with the lock held, so that no other thread registers a file after the cleanup.
    with_partials(|all| {
        clear(all);
        // Shells report death by a signal with this code.
        std::process::exit(128 + kind.as_raw_value())
    });
}

/// Returns whether the parent made this process ignore the signal, as `nohup` does.
fn is_ignored(kind: SignalKind) -> bool {
    // `sigaction` would need unsafe code. Without /proc, no signal counts as ignored.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    // Signal numbers begin at 1, and the mask's bits at 0.
    mask >> (kind.as_raw_value() - 1) & 1 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_keeps_the_only_whole_copy() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("file");
        let (_, half) = Partial::create(&target, 0o600).unwrap();
        let (_, whole) = Partial::create(&target, 0o600).unwrap();
        let half_path = half.0.clone();
        let whole_path = whole.release(&target);
        with_partials(|all| {
            let (ours, others) =
                std::mem::take(all).into_iter().partition(|p| p.path.starts_with(dir.path()));
            *all = others;
            clear(&ours);
        });
        assert!(!half_path.exists() && whole_path.exists());
    }
}
