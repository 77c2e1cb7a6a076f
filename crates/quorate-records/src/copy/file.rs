//! A copy as a file of JSON lines: the head, the records, and an end that vouches for both.
//!
//! The end has a hash of all before it. If the head has a key, the hash's tag follows.

use super::{Needs, taken};
use crate::{
    error::Error,
    head::{HEAD, Head, Tagger},
    record::{MAX_RECORD, MAX_REVISION, Record},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_host::{
    durable,
    readers::{self, Kept},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, BufWriter, Read, Write},
    path::{Path, PathBuf},
};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    QuorateStoreV1 { head: Head, revision: u64 },
    Record { name: String, value: String },
    Needs(Needs),
    End(String),
}

/// A file that is being read. Nothing in it is trustworthy before [`Reader::finish`].
pub(super) struct Reader {
    pub(super) path: PathBuf,
    lines: BufReader<File>,
    number: usize,
    hash: Sha256,
    needs: Needs,
}

/// A file that is being written, under another name until it is whole.
pub(super) struct Writer {
    path: PathBuf,
    draft: PathBuf,
    /// The identifier and the revision of the store.
    id: String,
    revision: u64,
    lines: BufWriter<File>,
    hash: Sha256,
}

impl Reader {
    /// Returns the reader with the file's head and revision.
    pub(super) fn open(path: &Path) -> Result<(Self, Head, u64), Error> {
        let lines = BufReader::new(File::open(path).map_err(|error| Error::io(path, &error))?);
        let (hash, needs) = Default::default();
        let mut this = Self { path: path.to_owned(), lines, number: 0, hash, needs };
        let Ok(Line::QuorateStoreV1 { head, revision: revision @ ..MAX_REVISION }) = this.line()
        else {
            return Err(Error::damaged(
                path.display(),
                "this is no copy of a store in UTF-8, or one from a later release",
            ));
        };
        Ok((this, Head::parse(&head.to_bytes(), path.display())?, revision))
    }

    pub(super) fn next(&mut self) -> Result<Option<Record>, Error> {
        match self.line()? {
            Line::Record { name, value } => {
                let value = BASE64_STANDARD.decode(value).map_err(|_| self.damaged())?;
                Ok(Some(Record { name, value }))
            }
            Line::Needs(needs) => {
                self.needs = needs;
                Ok(None)
            }
            _ => Err(self.damaged()),
        }
    }

    /// Reads the end, and returns the key versions that the copy needs. Without a `tagger`, the
    /// hash shows only that the file has not been damaged.
    pub(super) fn finish(mut self, tagger: Option<&Tagger>) -> Result<Needs, Error> {
        let hash = self.hash.clone().finalize();
        let Line::End(end) = self.line()? else { return Err(self.damaged()) };
        let end = hex::decode(end).unwrap_or_default();
        let (stated, tag) = end.split_at(end.len().min(hash.len()));
        if *stated != hash[..] || tagger.is_some_and(|tagger| !tagger.verifies(HEAD, &hash, tag)) {
            return Err(Error::damaged(self.path.display(), "the copy was altered"));
        }
        Ok(self.needs)
    }

    fn line(&mut self) -> Result<Line, Error> {
        let mut text = Vec::new();
        // Editors and transfers add empty lines, carriage returns and a byte-order mark.
        while text.trim_ascii().is_empty() {
            text.clear();
            self.number += 1;
            let length = (&mut self.lines).take(MAX_LINE).read_until(b'\n', &mut text);
            if length.map_err(|error| Error::io(&self.path, &error))? == 0 {
                return Err(Error::damaged(self.path.display(), "the copy is cut short"));
            }
        }
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text).trim_ascii();
        hash_line(&mut self.hash, text);
        serde_json::from_slice(text).map_err(|_| self.damaged())
    }

    fn damaged(&self) -> Error {
        Error::damaged(self.path.display(), format!("line {} is damaged or cut short", self.number))
    }
}

impl Writer {
    pub(super) fn create(path: &Path, head: &Head, revision: u64) -> Result<Self, Error> {
        check_target(path, &head.id, revision)?;
        let mut draft = path.as_os_str().to_owned();
        draft.push(format!(".{:08x}.tmp", rand::random::<u32>()));
        let draft = PathBuf::from(draft);
        let file = durable::create(&draft, 0o600).map_err(|error| {
            Error::damaged(path.display(), format!("cannot write into its folder: {error}"))
        })?;
        let (id, lines, hash) = (head.id.clone(), BufWriter::new(file), Sha256::new());
        let mut this = Self { path: path.to_owned(), draft, id, revision, lines, hash };
        this.keep_readers()?;
        this.line(&Line::QuorateStoreV1 { head: head.clone(), revision })?;
        // A newer copy recognizes this draft by that line.
        this.lines.flush().map_err(|error| Error::io(path, &error))?;
        Ok(this)
    }

    pub(super) fn add(&mut self, record: Record) -> Result<(), Error> {
        self.line(&Line::Record { name: record.name, value: BASE64_STANDARD.encode(record.value) })
    }

    pub(super) fn finish(&mut self, needs: &Needs, tagger: Option<&Tagger>) -> Result<(), Error> {
        self.line(&Line::Needs(needs.clone()))?;
        let hash = self.hash.clone().finalize();
        let tag = tagger.map(|tagger| tagger.tag(HEAD, &hash)).unwrap_or_default();
        self.line(&Line::End(hex::encode([&hash[..], &tag].concat())))?;
        self.keep_readers()?;
        let flushed = self.lines.flush().and_then(|()| self.lines.get_ref().sync_all());
        flushed.map_err(|error| Error::io(&self.path, &error))?;
        self.remove_older_drafts();
        let check = || check_target(&self.path, &self.id, self.revision);
        check()?;
        let published =
            fs::rename(&self.draft, &self.path).and_then(|()| durable::sync_name(&self.path));
        // If a newer copy has removed this draft, the check says so.
        published.or_else(|error| check().and(Err(Error::io(&self.path, &error))))
    }

    /// Gives the draft the readers of the copy that it replaces. It is never copied into that file,
    /// which may be the last good copy.
    fn keep_readers(&self) -> Result<(), Error> {
        match readers::inherit(self.lines.get_ref(), &self.path) {
            Ok(Kept::All | Kept::Readers) => Ok(()),
            Ok(Kept::Less) => Err(Error::io(&self.path, &readers::refusal())),
            Err(error) => Err(Error::io(&self.path, &error)),
        }
    }

    /// Makes the rename of an older copy fail, which may be stalled just after its last check.
    fn remove_older_drafts(&self) {
        let entries = fs::read_dir(self.path.with_file_name(".")).into_iter().flatten().flatten();
        for draft in entries.map(|entry| self.path.with_file_name(entry.file_name())) {
            let is_older = |(_, head, revision): (Reader, Head, u64)| {
                head.id == self.id && revision < self.revision
            };
            if self.is_draft(&draft) && Reader::open(&draft).is_ok_and(is_older) {
                let _ = fs::remove_file(draft);
            }
        }
    }

    /// Returns whether a file has the name of a draft for the same target.
    fn is_draft(&self, file: &Path) -> bool {
        let [own, name] =
            [&*self.path, file].map(|path| path.file_name().unwrap_or_default().as_encoded_bytes());
        let rest = name.strip_prefix(own).and_then(|rest| rest.strip_prefix(b"."));
        let digits = rest.and_then(|rest| rest.strip_suffix(b".tmp"));
        digits.is_some_and(|digits| digits.len() == 8 && digits.iter().all(u8::is_ascii_hexdigit))
    }

    fn line(&mut self, line: &Line) -> Result<(), Error> {
        let text = serde_json::to_string(line).expect("its keys are text");
        hash_line(&mut self.hash, text.as_bytes());
        writeln!(self.lines, "{text}").map_err(|error| Error::io(&self.path, &error))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // After the rename there is no such file.
        let _ = fs::remove_file(&self.draft);
    }
}

/// Keeps a daily job from replacing the last good copy after a loss, or a newer one.
fn check_target(path: &Path, id: &str, revision: u64) -> Result<(), Error> {
    let reason = match path.exists().then(|| Reader::open(path)) {
        Some(Ok((_, old, _))) if old.id != id => "is a copy of another store",
        Some(Ok((.., old))) if old > revision => "is newer than the store",
        Some(Err(_)) => "exists, and is no copy of a store",
        Some(Ok(_)) | None => return Ok(()),
    };
    Err(taken(path.display(), reason))
}

fn hash_line(hash: &mut Sha256, text: &[u8]) {
    hash.update(text);
    hash.update(b"\n");
}

/// Bytes of a line: the largest record in base64, and its name.
const MAX_LINE: u64 = MAX_RECORD as u64 * 4 / 3 + 4096;
