//! A client's own record of its requests, and of the nodes' receipts for them.
//!
//! A journal is a folder with one file for each hour. A record is one line with a checksum. Each
//! write appends whole lines and begins with a line break, so processes share a file without a
//! lock, and the torn line of a crashed process damages no other.

mod read;

pub(crate) use read::Journals;

use crate::{disk::file, error::Error, timing::now};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_crypto::hash::{Label, hash32};
use quorate_types::{Format, JournalRecord, Millis};
use std::{
    collections::BTreeMap,
    env,
    fs::{File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    thread,
};
use tokio::sync::{mpsc, oneshot};

/// The environment variable that names the journal's folder for all clients of a process.
pub const JOURNAL_VARIABLE: &str = "QUORATE_JOURNAL";

/// Checks that the journal in a folder could take a request now. Writes no record.
pub(crate) fn check(dir: &Path) -> Result<(), Error> {
    file::probe(dir).map_err(|error| unwritable(io::Error::other(error)))?;
    let path = file_path(dir, hour(now()));
    match OpenOptions::new().append(true).open(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(unwritable(with_path(&path, &error)))
        }
        _ => Ok(()),
    }
}

/// The writing end of a journal. Its thread ends when it is dropped.
pub(crate) struct Journal {
    pub(crate) dir: PathBuf,
    queue: mpsc::Sender<Append>,
}

/// A record on its way to the disk.
struct Append {
    record: JournalRecord,
    done: oneshot::Sender<io::Result<()>>,
}

impl Journal {
    /// Opens the journal that the builder, the environment or the home asks for, if any does.
    pub(crate) fn configured(
        dir: Option<PathBuf>,
        home: Option<&Path>,
    ) -> Result<Option<Self>, Error> {
        let named = || env::var_os(JOURNAL_VARIABLE).filter(|dir| !dir.is_empty());
        // A dangling link counts too: a missing volume must not silently end the journal.
        let in_home = || Some(home?.join("journal")).filter(|dir| dir.symlink_metadata().is_ok());
        let dir = dir.or_else(|| named().map(PathBuf::from)).or_else(in_home);
        dir.map(|dir| Self::open(&dir).map_err(unwritable)).transpose()
    }

    fn open(dir: &Path) -> io::Result<Self> {
        // The program may change its working directory later.
        let dir = std::path::absolute(dir)?;
        let (queue, appends) = mpsc::channel(MAX_GROUP);
        let folder = Folder { dir: dir.clone(), durable: None };
        thread::Builder::new().name("quorate-journal".into()).spawn(|| folder.serve(appends))?;
        Ok(Self { dir, queue })
    }

    /// Appends a record. A request is durable on return. Answers survive the end of the process,
    /// and are flushed with the next request: their loss accuses nobody.
    pub(crate) async fn append(&self, record: JournalRecord) -> Result<(), Error> {
        let ended = || unwritable(io::Error::other("its thread has ended"));
        let (done, written) = oneshot::channel();
        self.queue.send(Append { record, done }).await.map_err(|_| ended())?;
        written.await.map_err(|_| ended())?.map_err(unwritable)
    }
}

struct Folder {
    dir: PathBuf,
    /// The hour whose file is known to have a durable name.
    durable: Option<u64>,
}

impl Folder {
    /// Writes all waiting records together, so that concurrent requests share one flush.
    fn serve(mut self, mut appends: mpsc::Receiver<Append>) {
        let mut group = Vec::new();
        while appends.blocking_recv_many(&mut group, MAX_GROUP) > 0 {
            // A record goes to the hour of its request's issue time, and a group can span two.
            let mut hours: BTreeMap<u64, Vec<Append>> = BTreeMap::new();
            for append in group.drain(..) {
                hours.entry(hour(append.record.at)).or_default().push(append);
            }
            for (hour, appends) in hours {
                let written = self.write(hour, &appends);
                for append in appends {
                    let result = written.as_ref().map_err(|error| with_path(&self.dir, error));
                    // The caller may have been cancelled.
                    let _ = append.done.send(result.copied());
                }
            }
        }
    }

    fn write(&mut self, hour: u64, appends: &[Append]) -> io::Result<()> {
        let lines: String = appends.iter().map(|append| encode(&append.record) + "\n").collect();
        // The leading line break ends any torn line that a crashed process has left.
        let text = format!("\n{lines}");
        let mut file = self.open(hour)?;
        // `write_all` would continue a short write, possibly after another process's lines.
        if file.write(text.as_bytes())? < text.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        // Only a record without answers is a new request, which must be durable before it is sent.
        if appends.iter().any(|append| append.record.answers.is_empty()) {
            file.sync_data()?;
        }
        Ok(())
    }

    /// Opens the file again for each group, so that no record goes into one that was moved away.
    fn open(&mut self, hour: u64) -> io::Result<File> {
        let path = file_path(&self.dir, hour);
        let mut options = OpenOptions::new();
        // In append mode each write lands at the file's end, even if other processes write too.
        options.append(true);
        // Open without `create`: if the file is gone, its new name needs the flushes below.
        if self.durable == Some(hour)
            && let Ok(file) = options.open(&path)
        {
            return Ok(file);
        }
        self.durable = None;
        // Count the missing folders now, since afterwards they look like the others.
        let new_folders = self.dir.ancestors().take_while(|dir| !dir.exists()).count();
        file::private_dir(&self.dir).map_err(io::Error::other)?;
        let file = options.create(true).open(&path)?;
        // A name is durable only once the folder that contains it is flushed.
        for dir in self.dir.ancestors().take(new_folders + 1) {
            File::open(dir)?.sync_all()?;
        }
        self.durable = Some(hour);
        Ok(file)
    }
}

/// Returns the number of whole hours since 1970.
pub(crate) fn hour(at: Millis) -> u64 {
    at.0 / HOUR
}

fn file_path(dir: &Path, hour: u64) -> PathBuf {
    dir.join(format!("{hour}.{EXTENSION}"))
}

fn encode(record: &JournalRecord) -> String {
    let mut bytes = record.to_bytes();
    let checksum = hash32(Label::JOURNAL_RECORD, &[&bytes]);
    bytes.extend(&checksum[..CHECKSUM]);
    STANDARD.encode(bytes)
}

fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn unwritable(error: io::Error) -> Error {
    Error::Io { what: "the journal cannot be written", error }
}

/// The period of one file in milliseconds. A reconciliation keeps one period in memory.
pub(crate) const HOUR: u64 = 3_600_000;
const EXTENSION: &str = "journal";
/// The bytes of a record's checksum, which detects accidents and no forgery.
const CHECKSUM: usize = 8;
/// The most records that wait for the disk. Further callers wait for room.
const MAX_GROUP: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::{Fingerprint, Hash, Operation};
    use std::fs;

    const CLUSTER: Fingerprint = Fingerprint([1; 32]);

    fn record(number: u8) -> JournalRecord {
        let client = IdentityKey::from_seed(&[2; 32]).public();
        JournalRecord {
            fingerprint: CLUSTER,
            request: Hash([number; 32]),
            at: Millis(5),
            client,
            key: "payroll".parse().unwrap(),
            operation: Operation::Decrypt,
            answers: Vec::new(),
        }
    }

    #[tokio::test]
    async fn torn_line_damages_no_other_record() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::open(dir.path()).unwrap();
        let torn = encode(&record(2));
        for cut in (1..torn.len()).step_by(9) {
            fs::write(
                file_path(dir.path(), 0),
                format!("{}\r\n{}", encode(&record(1)), &torn[..cut]),
            )
            .unwrap();
            journal.append(record(3)).await.unwrap();
            let mut read = Journals::open(&[dir.path().into()], CLUSTER).unwrap();
            assert_eq!(
                [1, 2, 3].map(|n| read.contains(Millis(5), &Hash([n; 32])).unwrap()),
                [true, false, true]
            );
            assert_eq!(read.damaged().values().sum::<u64>(), 1);
        }
    }

    #[test]
    fn companions_from_macos_are_no_damage() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("._0.journal"), b"\0\x05\x16\x07Mac OS X\n").unwrap();
        assert!(Journals::open(&[dir.path().into()], CLUSTER).unwrap().damaged().is_empty());
    }

    #[tokio::test]
    async fn reader_follows_concurrent_writers() {
        let dir = tempfile::tempdir().unwrap();
        let mut read = Journals::open(&[dir.path().into()], CLUSTER).unwrap();
        assert!(!read.contains(Millis(5), &Hash([7; 32])).unwrap());
        let writers = [(); 4].map(|()| Journal::open(&dir.path().join("new")).unwrap());
        let appends =
            (0..200).zip(writers.iter().cycle()).map(|(n, writer)| writer.append(record(n)));
        futures_util::future::try_join_all(appends).await.unwrap();
        writers[0].append(JournalRecord { at: Millis(3 * HOUR), ..record(201) }).await.unwrap();
        writers[0]
            .append(JournalRecord { fingerprint: Fingerprint([9; 32]), ..record(202) })
            .await
            .unwrap();
        read.refresh().unwrap();
        assert!(read.contains(Millis(5), &Hash([7; 32])).unwrap());
        assert_eq!(read.requests(Millis(5)).unwrap().len(), 200);
        assert_eq!(read.hour_after(Millis(5)), Some(3));
    }
}
