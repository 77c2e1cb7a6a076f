//! Rebuilds the index from the files of the backup folder.

use super::{
    folder::Folder,
    index::{Entry, Index},
};
use crate::backup::pieces::good_shares;
use quorate_board::{SignedPosting, lasting::Lasting};
use quorate_recovery::{
    Acknowledged, Generation, Paper, Parcel, SealPart, VerifiedDecree, names::twin, volume,
};
use quorate_types::{Cluster, Format, Hash, KeyRecord, RosterChain, SignedOrder};
use std::{collections::HashMap, io};

/// An index that is being built.
pub(super) struct Reading<'a> {
    folder: &'a Folder,
    cluster: &'a Cluster,
    generations: HashMap<Hash, Generation>,
    pub(super) index: Index,
}

impl<'a> Reading<'a> {
    pub(super) fn new(folder: &'a Folder, cluster: &'a Cluster) -> Self {
        Self { folder, cluster, generations: HashMap::new(), index: Index::default() }
    }

    /// Reads the files that earlier calls have not seen.
    pub(super) fn read_new_files(&mut self) -> io::Result<()> {
        // In this direction the state comes before the parcels, whose check needs it.
        for (name, stamp) in self.folder.scan()?.into_iter().rev() {
            if self.index.files.get(&name) == Some(&stamp) {
                continue;
            }
            self.index.add_file(name.clone(), stamp);
            if let Err(error) = self.read_file(&name) {
                tracing::warn!(file = name, %error, "a file of the backup is damaged");
                self.index.damaged.insert(name);
            }
        }
        Ok(())
    }

    fn read_file(&mut self, name: &str) -> io::Result<()> {
        let bytes = self.folder.read(name)?;
        if twin(name).is_some_and(|twin| self.index.is_intact(&twin)) {
            return Ok(());
        }
        let (frames, damage) = volume::read(&bytes);
        damage.map_or(Ok(()), |damage| Err(io::Error::other(damage)))?;
        for frame in frames {
            if let Ok(parcel) = Parcel::from_bytes(frame) {
                self.add_parcel(&parcel);
            } else if let Some(entry) = self.parse_entry(frame) {
                self.generations.extend(self.generation(&entry).map(|g| (g.hash(), g)));
                self.index.add_entry(entry.id(self.cluster.fingerprint()), &entry);
            }
        }
        Ok(())
    }

    fn add_parcel(&mut self, parcel: &Parcel) {
        let occasion = parcel.body().header.occasion;
        let Some(generation) = self.generations.get(&occasion) else { return };
        let shares = good_shares(parcel, generation, |id| self.index.epoch(id));
        self.index.add_shares(occasion, &shares, &parcel.body().pieces);
    }

    /// Returns `None` for a frame of a later release, and for a record of another cluster.
    fn parse_entry(&self, frame: &[u8]) -> Option<Entry> {
        if let Ok(record) = KeyRecord::from_bytes(frame) {
            return Some(Entry::Record(Box::new(record.verify_epoch(self.cluster).ok()?)));
        }
        if let Ok(page) = Acknowledged::from_bytes(frame) {
            return Some(Entry::Acknowledged(page.signer(self.cluster)?.identity, page));
        }
        (SignedOrder::from_bytes(frame).map(Entry::Order))
            .or_else(|_| Paper::from_bytes(frame).map(Entry::Paper))
            .or_else(|_| Lasting::from_bytes(frame).map(Entry::Posting))
            .or_else(|_| SignedPosting::from_bytes(frame).map(Entry::Unconfirmed))
            .or_else(|_| SealPart::from_bytes(frame).map(Entry::Seal))
            .or_else(|_| RosterChain::from_bytes(frame).map(Entry::Chain))
            .ok()
    }

    fn generation(&self, entry: &Entry) -> Option<Generation> {
        let Entry::Paper(Paper::Decree(signed)) = entry else { return None };
        VerifiedDecree::verify(self.cluster, signed).ok()?.backup()?.generation.clone()
    }
}
