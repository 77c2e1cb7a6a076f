//! The check that an answer comes from the store that this place has had before.

use super::{Backend, Inner, Missing, Store};
use crate::{
    error::Error,
    folder::{Folder, blocking},
    head::{HEAD, Head, Lineage, StoreKey, Tagger},
    marker::{Marker, Seen},
    record::{Change, Kind, Snapshot},
    timing::{TURN_WAIT, UNWRAP_PAUSE},
};
use quorate_host::sync;
use std::sync::Arc;
use tokio::time::Instant;

/// What this process knows of its store.
#[derive(Default)]
pub(super) struct Known {
    /// The marker's content at first, and then the newest answer's.
    pub(super) seen: Option<Seen>,
    /// What this process has last read or written in the marker.
    marked: Option<Seen>,
    has_warned: bool,
    /// The head that was last admitted, with the key of its tags.
    opened: Option<(Vec<u8>, Option<Arc<Tagger>>)>,
    /// A store that has gone back stays refused, even when other writers raise its revision again.
    setback: Option<Error>,
}

impl Known {
    pub(super) fn new(marker: &Marker) -> Result<Self, Error> {
        let seen = marker.read()?;
        Ok(Self { marked: seen.clone().filter(|_| marker.path.exists()), seen, ..Self::default() })
    }
}

impl Store {
    /// Returns the stores whose records this one has.
    ///
    /// # Errors
    /// If the store is away, lost or foreign.
    pub async fn lineage(&self) -> Result<Lineage, Error> {
        self.check().await?;
        let head = sync::lock(&self.0.known).opened.as_ref().map(|(head, _)| head.clone());
        if let Some(head) = head {
            return Ok(Head::parse(&head, &self.0.location)?.lineage());
        }
        let has_unnamed_tokens = !self.names(Kind::Tokens, "").await?.is_empty();
        Ok(Lineage { ids: Vec::new(), has_unnamed_tokens })
    }

    /// Returns the revision that any answer must have which is asked for from now on.
    pub(super) fn floor(&self) -> u64 {
        sync::lock(&self.0.known).seen.as_ref().map_or(0, |seen| seen.revision)
    }

    /// Checks an answer's head, and returns the key of its tags.
    pub(super) async fn admit(
        &self,
        answer: &Snapshot,
        floor: u64,
    ) -> Result<Option<Arc<Tagger>>, Error> {
        let Some(bytes) = &answer.head else { return self.admit_headless().map(|()| None) };
        let tagger = match self.opened(bytes) {
            Some(tagger) => tagger,
            None => self.open(bytes).await?,
        };
        let mut known = sync::lock(&self.0.known);
        if answer.revision < floor {
            let now = answer.revision;
            let fault = format!("has gone back in time, from revision {floor} to {now}");
            known.setback = Some(self.lost(&fault, "restore its newest state"));
        }
        if let Some(seen) = &mut known.seen {
            seen.revision = seen.revision.max(answer.revision);
        }
        known.setback.clone().map_or(Ok(tagger), Err)
    }

    /// Notes the revision of this process's own commit.
    pub(super) fn advance(&self, revision: u64) {
        if let Some(seen) = &mut sync::lock(&self.0.known).seen {
            seen.revision = seen.revision.max(revision);
        }
    }

    /// Brings the marker up to date. A gateway with a read-only home serves without one.
    pub fn mark(&self) {
        if self.0.unmarked().is_some() {
            blocking(|| self.0.mark());
        }
    }

    /// Returns whether a place without a head may get one.
    pub(super) fn may_create(&self) -> bool {
        let known = sync::lock(&self.0.known);
        match self.0.missing {
            Missing::Refuse | Missing::Ignore => false,
            Missing::Adopt | Missing::Create => known.seen.is_none(),
            Missing::Replace => known.opened.is_none(),
        }
    }

    /// Gives the place a head, unless another process has just done so.
    pub(super) async fn create(&self) -> Result<(), Error> {
        let place = &self.0.location;
        let mut head = Head::new(None);
        head.has_named_tokens = true;
        match &self.0.backend {
            Backend::Folder(folder) => {
                if self.0.missing != Missing::Adopt {
                    blocking(|| folder.create())?;
                }
                // Only the first releases wrote records into a folder without a head.
                head.has_named_tokens =
                    blocking(|| folder.names(Some(Kind::Tokens), ""))?.is_empty();
                // A folder of an earlier release may be read-only, and then serves without a head.
                if let Err(error) = name_folder(folder, &head).await {
                    tracing::debug!(%error, "cannot write the head of a store");
                }
            }
            Backend::Database(database) => {
                let tagger =
                    StoreKey::required(self.0.key.as_ref(), place)?.equip(&mut head).await?;
                let mut connection = database.connect().await?;
                if connection.begin_creation().await? {
                    connection.write(&[Change::put(HEAD, head.to_bytes())], &tagger, 0).await?;
                    connection.commit().await?;
                }
            }
        }
        let mut known = sync::lock(&self.0.known);
        if self.0.missing == Missing::Replace
            && known.opened.is_none()
            && known.seen.take().is_some()
        {
            tracing::warn!(store = %place, "the store was lost, and a new one has begun");
        }
        Ok(())
    }

    fn admit_headless(&self) -> Result<(), Error> {
        let place = &self.0.location;
        if sync::lock(&self.0.known).seen.is_some() {
            return Err(self.lost("has lost its store", "mount or restore it"));
        }
        match (self.0.missing, place.path()) {
            (Missing::Ignore, Some(_)) => Ok(()),
            (Missing::Adopt | Missing::Create | Missing::Replace, Some(path)) if path.is_dir() => {
                Ok(())
            }
            _ => Err(Error::Lost(format!(
                "{place} is no store: restore it, or at the first start run `quorate-gateway store create`"
            ))),
        }
    }

    fn opened(&self, bytes: &[u8]) -> Option<Option<Arc<Tagger>>> {
        let known = sync::lock(&self.0.known);
        known.opened.as_ref().filter(|(own, _)| own == bytes).map(|(_, tagger)| tagger.clone())
    }

    /// Admits a head for the first time. A restored store has the same identifier and a new key.
    async fn open(&self, bytes: &[u8]) -> Result<Option<Arc<Tagger>>, Error> {
        let place = &self.0.location;
        let mut failure = self.0.opening.lock().await;
        if let Some(tagger) = self.opened(bytes) {
            return Ok(tagger);
        }
        let head = Head::parse(bytes, place)?;
        if sync::lock(&self.0.known).seen.as_ref().is_some_and(|seen| seen.id != head.id) {
            return Err(self.lost("has another store than before", "put the right one back"));
        }
        let tagger = match (&self.0.backend, &*failure) {
            (Backend::Folder(_), _) => None,
            (_, Some((at, error))) if at.elapsed() < UNWRAP_PAUSE => return Err(error.clone()),
            (Backend::Database(_), _) => {
                let tagger =
                    StoreKey::required(self.0.key.as_ref(), place)?.open(&head, place).await;
                Some(Arc::new(
                    tagger.inspect_err(|e| *failure = Some((Instant::now(), e.clone())))?,
                ))
            }
        };
        {
            let mut known = sync::lock(&self.0.known);
            known.seen.get_or_insert(Seen { id: head.id, revision: 0 });
            known.opened = Some((bytes.to_vec(), tagger.clone()));
        }
        // The marker is written before anything is acknowledged.
        self.mark();
        Ok(tagger)
    }

    fn lost(&self, fault: &str, cure: &str) -> Error {
        let (place, files) = (&self.0.location, self.0.marker.iter().flat_map(Marker::files));
        let marker: String = files.map(|file| format!("remove {} and ", file.display())).collect();
        Error::Lost(format!("{place} {fault}: {cure}; to accept the loss, {marker}start again"))
    }
}

impl Inner {
    fn unmarked(&self) -> Option<Seen> {
        let known = sync::lock(&self.known);
        known
            .seen
            .clone()
            .filter(|seen| self.marker.is_some() && known.marked.as_ref() != Some(seen))
    }

    fn mark(&self) {
        let (Some(marker), Some(seen)) = (&self.marker, self.unmarked()) else { return };
        let written = marker.write(seen.clone());
        let mut known = sync::lock(&self.known);
        match written {
            Ok(()) => known.marked = Some(seen),
            Err(error) if !std::mem::replace(&mut known.has_warned, true) => {
                tracing::warn!(%error, "without a marker, a lost store looks like a first start: give --state");
            }
            Err(_) => {}
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.mark();
    }
}

async fn name_folder(folder: &Folder, head: &Head) -> Result<(), Error> {
    let _turn = folder.lock(TURN_WAIT).await?;
    blocking(|| if folder.get(HEAD)?.is_none() { folder.write_head(head) } else { Ok(()) })
}
