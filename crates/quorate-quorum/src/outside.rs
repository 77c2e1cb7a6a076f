//! Witnesses outside the cluster, which coordinators and auditors ask by C2SP tlog-witness.

mod key;

use self::key::WitnessKey;
use crate::timing::OUTSIDE_TIMEOUT;
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_audit::{MAX_NOTE, Note, NoteSignature};
use quorate_host::bounded;
use quorate_rpc::web::{WebError, WebResponse, WebTarget};
use quorate_witness::{NodeLog, Offer, SignedHead};
use serde::Deserialize;
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use thiserror::Error;

/// A witness that somebody else runs.
#[derive(Clone, Debug)]
pub struct OutsideWitness {
    key: WitnessKey,
    target: WebTarget,
    interval: Duration,
}

/// The reason why an outside witness has not cosigned, as the end of a sentence about the witness.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OutsideError {
    /// The log does not extend the checkpoint that the witness claims to have.
    #[error("has cosigned {0} entries that the log no longer begins with")]
    Disputed(u64),
    /// The witness is not configured for this log.
    #[error("does not know the log's key; give it the key from `quorate audit witnesses`")]
    UnknownLog,
    /// The response has no valid cosignature.
    #[error("sent no cosignature that verifies under its configured key")]
    Unsigned,
    /// The response has an unexpected status.
    #[error("answered with HTTP status {0}")]
    Status(u16),
    /// The node made no valid offer.
    #[error("was not asked, because the node offered no checkpoint")]
    NoOffer,
    /// The witness did not respond.
    #[error("is unreachable: {0}")]
    Web(#[from] WebError),
}

impl OutsideWitness {
    /// The name of the list in the home of a coordinator or an operator.
    pub const FILE: &str = "witnesses.toml";

    /// Reads a list of witnesses.
    ///
    /// # Errors
    /// The file's error, or `InvalidData` with the setting that is wrong.
    pub fn read_list(path: &Path) -> io::Result<Vec<Self>> {
        let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
        let text = quorate_types::text::decode(&bounded::read(path, bounded::MAX_SETTINGS)?)?;
        let list: List = toml::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        let witness = |(number, entry): (usize, &Entry)| {
            Self::new(entry, path).map_err(|rule| invalid(format!("witness {number}: {rule}")))
        };
        (1..).zip(&list.witness).map(witness).collect()
    }

    fn new(entry: &Entry, list: &Path) -> Result<Self, String> {
        let key = WitnessKey::parse(&entry.key).map_err(|rule| format!("key: {rule}"))?;
        let url = format!("{}/add-checkpoint", entry.url.trim_end_matches('/'));
        // A relative path begins at the folder of the list.
        let ca_file = entry.ca_file.as_ref().map(|file| list.with_file_name("").join(file));
        let seconds = entry.interval_seconds.unwrap_or(60);
        if !(1..=86_400).contains(&seconds) {
            return Err("interval_seconds must be 1 to 86400".into());
        }
        let target = WebTarget::new(&url, ca_file.as_deref()).map_err(|error| error.to_string())?;
        // A request that arrives twice gets a 409 with the new size, from which `cosign` continues.
        Ok(Self { key, target: target.with_retries(), interval: Duration::from_secs(seconds) })
    }

    /// Returns the name in the witness's key.
    #[must_use]
    pub fn name(&self) -> &str {
        self.key.name()
    }

    /// Returns the pause between a coordinator's submissions.
    #[must_use]
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// Has the witness cosign the newest checkpoint of a log, and returns it with its cosigned note.
    ///
    /// `size` is a guess of the size that the witness knows. `fetch` returns a fresh, verified offer
    /// with a link from the given size.
    ///
    /// # Errors
    /// [`OutsideError`].
    pub async fn cosign<F: Future<Output = Option<Offer>>>(
        &self,
        log: &NodeLog,
        mut size: u64,
        fetch: impl Fn(u64) -> F,
    ) -> Result<(SignedHead, Note), OutsideError> {
        for _ in 0..ATTEMPTS {
            let offer = fetch(size).await.ok_or(OutsideError::NoOffer)?;
            // The offer is fresh, so an honest log cannot be shorter than a size that was cosigned.
            if offer.head.tree.size < size {
                return Err(OutsideError::Disputed(size));
            }
            // After this check, a rejected proof can only mean that the witness has another root.
            offer.tree_at(size).ok_or(OutsideError::NoOffer)?;
            let note = offer.head.note(log);
            let request = add_checkpoint(&offer, size, &note);
            // Sixteen post-quantum signatures must fit, and only one of them matters.
            let WebResponse { status, body, .. } =
                self.target.post_truncating(&[], request, OUTSIDE_TIMEOUT, MAX_NOTE).await?;
            let body = String::from_utf8_lossy(&body);
            match (status, body.trim().parse()) {
                (200, _) => return Ok((offer.head, self.add_cosignature(note, &body)?)),
                // 409 carries the witness's size: the guess was wrong, or another carrier came
                // first.
                (409, Ok(known)) if known != size => size = known,
                // Every log extends the empty tree, so a rejection at size 0 is no dispute.
                (409 | 422, _) if size > 0 => return Err(OutsideError::Disputed(size)),
                (403 | 404, _) => return Err(OutsideError::UnknownLog),
                _ => return Err(OutsideError::Status(status)),
            }
        }
        Err(OutsideError::Status(409))
    }

    fn add_cosignature(&self, mut note: Note, response: &str) -> Result<Note, OutsideError> {
        // A witness may sign with further keys, which the protocol requires us to ignore.
        let mut lines = response.lines().filter_map(|line| NoteSignature::parse(line).ok());
        let line = lines.find(|line| self.key.has_cosigned(note.text(), line));
        note.add(line.ok_or(OutsideError::Unsigned)?);
        Ok(note)
    }
}

/// Returns the body of a request: the old size, the proof, an empty line and the checkpoint.
fn add_checkpoint(offer: &Offer, size: u64, note: &Note) -> String {
    // Links are unsigned, and a needless one would make the witness reject an honest log.
    let link = offer.link(size).filter(|_| (1..offer.head.tree.size).contains(&size));
    let hashes = link.iter().flat_map(|link| &link.proof);
    let proof: String = hashes.map(|hash| STANDARD.encode(hash) + "\n").collect();
    format!("old {size}\n{proof}\n{note}")
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    #[serde(default)]
    witness: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    key: String,
    url: String,
    ca_file: Option<PathBuf>,
    interval_seconds: Option<u64>,
}

/// One request learns the witness's size. The others allow for races with other carriers.
const ATTEMPTS: usize = 4;
