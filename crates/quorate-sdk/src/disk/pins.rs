//! Pins: the verified records and orders by which the client detects a later substitution or
//! rollback.

mod copies;
mod listing;
pub(crate) mod remains;

use self::{copies::Copies, listing::Listing};
use crate::{
    disk::{file, state_folder},
    error::PinError,
};
use quorate_host::sync;
use quorate_types::{
    Attested, Canary, CodecError, Fingerprint, Format, Hash, KeyName, KeyRecord, KeyVersion,
    Millis, NodeIndex, Order, Part, Reader, SetKeyState, SignedOrder, Writer,
    armor::{self, Title},
    renewal_report::{RenewalQuery, RenewalReport},
};
use quorate_witness::{AuditedLog, NodeLog};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
};

/// A version's public key and the newest record that proved it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The encoded public key `Y`.
    pub public: [u8; 32],
    /// The birth certificate. Verified when it was pinned; verified again when it is used.
    pub record: KeyRecord,
    /// The newest retire certificate, if the shares have moved.
    pub newest: Option<KeyRecord>,
}

impl Pin {
    /// Returns the number of the pinned epoch.
    pub(crate) fn number(&self) -> u64 {
        self.newest.as_ref().unwrap_or(&self.record).certificate.public.epoch.number
    }
}

impl Part for Pin {
    fn write(&self, w: &mut Writer) {
        self.public.write(w);
        self.record.write(w);
        w.option(self.newest.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            public: Part::read(r)?,
            record: Part::read(r)?,
            newest: r.option("newest record")?,
        })
    }
}

impl Format for Pin {
    const KIND: &'static str = "QPIN";
    const VERSION: u16 = 2;
}

/// The newest known order about a key's state, its grants or an alias.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatePin {
    /// Verified when it was pinned; verified again when it is used.
    pub(crate) order: SignedOrder,
}

impl Part for StatePin {
    fn write(&self, w: &mut Writer) {
        self.order.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { order: Part::read(r)? })
    }
}

impl Format for StatePin {
    const KIND: &'static str = "QSPN";
}

/// The public part of a key's state, and the time by the client's clock at which nodes last showed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfirmationPin {
    pub(crate) state: SetKeyState,
    pub(crate) at: Millis,
}

impl Part for ConfirmationPin {
    fn write(&self, w: &mut Writer) {
        self.state.write(w);
        self.at.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { state: Part::read(r)?, at: Part::read(r)? })
    }
}

impl Format for ConfirmationPin {
    const KIND: &'static str = "QCFP";
}

/// A part of a seal. It is verified whenever it is read.
struct SealPin(Vec<u8>);

impl Part for SealPin {
    fn write(&self, w: &mut Writer) {
        w.bytes(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self(r.bytes(r.remaining(), "part of a seal")?.to_vec()))
    }
}

impl Format for SealPin {
    const KIND: &'static str = "QSLP";
}

/// A node's last report on renewals, with the question that its signature covers.
pub struct RenewalPin {
    /// The question that the report answers.
    pub query: RenewalQuery,
    /// It is verified whenever it is used.
    pub report: Attested<RenewalReport>,
}

impl Part for RenewalPin {
    fn write(&self, w: &mut Writer) {
        self.query.write(w);
        self.report.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { query: Part::read(r)?, report: Part::read(r)? })
    }
}

impl Format for RenewalPin {
    const KIND: &'static str = "QRNP";
}

/// Pins for the life of a process.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    keys: BTreeMap<(KeyName, KeyVersion), Pin>,
    /// The pinned orders, by the file names that they would have.
    states: BTreeMap<String, StatePin>,
    confirmations: BTreeMap<KeyName, ConfirmationPin>,
    canaries: BTreeMap<NodeIndex, Canary>,
    /// The listing of each folder, by its position.
    listings: BTreeMap<usize, Listing>,
    may_share_listings: bool,
    copies: Copies,
}

/// The store of pins: one file for each, or memory if no folder is writable. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Pins {
    /// The folders that are searched, in order. Only the first is written to.
    dirs: Vec<PathBuf>,
    /// The cluster of the home, if pins of any other are an error.
    cluster: Option<Fingerprint>,
    memory: Arc<Mutex<Memory>>,
}

impl Pins {
    /// Creates a store without a folder.
    pub(crate) fn memory() -> Self {
        Self::default()
    }

    /// Reads pins from all of these folders, and writes them to the first.
    pub fn in_folders(dirs: Vec<PathBuf>) -> Self {
        Self { dirs, ..Self::default() }
    }

    /// Refuses the pins of other clusters, which stay when a new home is unpacked over an old one.
    pub(crate) fn for_cluster(self, cluster: Fingerprint) -> Self {
        Self { cluster: Some(cluster), ..self }
    }

    /// Keeps copies of the files from now on, for reads that are denied later.
    pub(crate) fn copy_folders(&self) {
        for dir in &self.dirs {
            self.lock().copies.add_folder(dir);
        }
    }

    pub(crate) fn get(&self, name: &KeyName, version: KeyVersion) -> Result<Option<Pin>, PinError> {
        // A pin in memory could not be written, so it is newer than any file.
        let known = self.lock().keys.get(&(name.clone(), version)).cloned();
        if known.is_some() {
            return Ok(known);
        }
        let file = format!("{}@{version}", file_name(name));
        self.read_checked(&file, |pin: &Pin| {
            self.check_cluster(pin.record.certificate.public.fingerprint)
        })
    }

    pub(crate) fn put(&self, pin: &Pin) -> Result<(), PinError> {
        let public = &pin.record.certificate.public;
        let file = format!("{}@{}", file_name(&public.key), public.version);
        let id = (public.key.clone(), public.version);
        // After a successful write, an older pin in memory would hide the file.
        if self.write(&file, pin)? {
            let mut memory = self.lock();
            memory.keys.remove(&id);
            memory.listings.entry(0).or_default().note(&file);
        } else {
            self.lock().keys.insert(id, pin.clone());
        }
        Ok(())
    }

    /// Returns the newest known order about a key's state.
    pub(crate) fn state(&self, name: &KeyName) -> Result<Option<StatePin>, PinError> {
        self.get_state(&format!("{}@state", file_name(name)))
    }

    pub(crate) fn put_state(&self, name: &KeyName, pin: &StatePin) -> Result<(), PinError> {
        self.keep_state(format!("{}@state", file_name(name)), pin)
    }

    /// Returns the last confirmation of a key's state.
    pub(crate) fn confirmation(&self, name: &KeyName) -> Result<Option<ConfirmationPin>, PinError> {
        let known = self.lock().confirmations.get(name).cloned();
        if known.is_some() { Ok(known) } else { self.read(&confirmation_file(name)) }
    }

    pub(crate) fn put_confirmation(&self, pin: &ConfirmationPin) -> Result<(), PinError> {
        let name = &pin.state.name;
        if self.write(&confirmation_file(name), pin)? {
            self.lock().confirmations.remove(name);
        } else {
            self.lock().confirmations.insert(name.clone(), pin.clone());
        }
        Ok(())
    }

    /// Returns the newest known order about a key's grants.
    pub(crate) fn access(&self, name: &KeyName) -> Result<Option<StatePin>, PinError> {
        self.get_state(&format!("{}@access", file_name(name)))
    }

    pub(crate) fn put_access(&self, name: &KeyName, pin: &StatePin) -> Result<(), PinError> {
        self.keep_state(format!("{}@access", file_name(name)), pin)
    }

    /// Returns the order that gave the alias to a key when the alias was last used.
    pub(crate) fn alias(&self, alias: &KeyName) -> Result<Option<StatePin>, PinError> {
        self.get_state(&format!("{}@alias", file_name(alias)))
    }

    pub(crate) fn put_alias(&self, alias: &KeyName, pin: &StatePin) -> Result<(), PinError> {
        self.keep_state(format!("{}@alias", file_name(alias)), pin)
    }

    /// Returns the newest known canary of a node.
    pub(crate) fn canary(&self, node: NodeIndex) -> Result<Option<Canary>, PinError> {
        let known = self.lock().canaries.get(&node).cloned();
        if known.is_some() { Ok(known) } else { self.read(&format!("{node}@canary")) }
    }

    pub(crate) fn put_canary(&self, node: NodeIndex, canary: &Canary) -> Result<(), PinError> {
        if self.write(&format!("{node}@canary"), canary)? {
            self.lock().canaries.remove(&node);
        } else {
            self.lock().canaries.insert(node, canary.clone());
        }
        Ok(())
    }

    /// Returns a node's last report on renewals.
    pub fn renewals(&self, node: NodeIndex) -> Result<Option<RenewalPin>, PinError> {
        self.read(&format!("{node}@renewals"))
    }

    /// Pins a node's report on its renewals.
    pub fn put_renewals(&self, pin: &RenewalPin) -> Result<(), PinError> {
        self.write(&format!("{}@renewals", pin.report.node), pin).map(drop)
    }

    /// Returns a part of the seal with this nonce.
    pub(crate) fn seal_part(
        &self,
        nonce: &[u8; 32],
        part: u32,
    ) -> Result<Option<Vec<u8>>, PinError> {
        Ok(self.read(&seal_file(nonce, part))?.map(|SealPin(bytes)| bytes))
    }

    pub(crate) fn put_seal_part(
        &self,
        nonce: &[u8; 32],
        part: u32,
        bytes: Vec<u8>,
    ) -> Result<(), PinError> {
        self.write(&seal_file(nonce, part), &SealPin(bytes)).map(drop)
    }

    /// Returns the state of a log after its last verification.
    pub fn audited(&self, log: &NodeLog) -> Result<AuditedLog, PinError> {
        let file = log_file(log);
        let state: AuditedLog = self.read(&file)?.unwrap_or_default();
        // A damaged checkpoint would look like a fork by an honest node.
        if !state.is_valid(log) {
            let error = CodecError::invalid("a verified log", "is signed by its node");
            return Err(PinError::Format { path: file.into(), error });
        }
        Ok(state)
    }

    /// Pins how far a log has been verified.
    pub fn put_audited(&self, log: &NodeLog, state: &AuditedLog) -> Result<(), PinError> {
        self.write(&log_file(log), state).map(drop)
    }

    fn get_state(&self, file: &str) -> Result<Option<StatePin>, PinError> {
        let known = self.lock().states.get(file).cloned();
        if known.is_some() {
            return Ok(known);
        }
        // An order that does not parse is reported when it is verified.
        self.read_checked(file, |pin: &StatePin| {
            Order::from_bytes(&pin.order.0.body)
                .map_or(Ok(()), |o| self.check_cluster(o.fingerprint))
        })
    }

    /// Compared with another cluster's pin, an honest answer would look like a substitution. Nor is
    /// that pin replaced: it may be the only sign that the wrong home was copied here.
    fn check_cluster(&self, pinned: Fingerprint) -> Result<(), CodecError> {
        match self.cluster {
            Some(own) if own != pinned => Err(CodecError::invalid(
                "the pin is of another cluster",
                format!(
                    "{pinned}, while this home is of {own}. First ask an operator which of the \
                     two is right"
                ),
            )),
            _ => Ok(()),
        }
    }

    fn keep_state(&self, file: String, pin: &StatePin) -> Result<(), PinError> {
        if self.write(&file, pin)? {
            self.lock().states.remove(&file);
        } else {
            self.lock().states.insert(file, pin.clone());
        }
        Ok(())
    }

    /// Lets many calls of [`Self::newest`] share a listing, which can miss the pins of others for
    /// some seconds. Only for operators: a client that encrypts must notice every rollback.
    pub fn share_listings(&self) {
        self.lock().may_share_listings = true;
    }

    /// Returns the highest pinned version of a key.
    pub(crate) fn newest(&self, name: &KeyName) -> Result<Option<KeyVersion>, PinError> {
        let key = file_name(name);
        let mut memory = self.lock();
        let may_share = memory.may_share_listings;
        let stored = (self.dirs.iter().enumerate())
            .filter_map(|(at, dir)| {
                memory.listings.entry(at).or_default().newest(dir, &key, may_share)
            })
            .max();
        let pinned = memory.keys.range((name.clone(), KeyVersion::FIRST)..);
        let in_memory =
            pinned.map_while(|((n, version), _)| (n == name).then_some(*version)).last();
        Ok(stored.max(in_memory).max(memory.copies.newest(&key)))
    }

    /// Returns the newest pinned record of each version of a key, or of all keys. They are unverified.
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn records(
        &self,
        key: Option<&KeyName>,
    ) -> impl Iterator<Item = Result<KeyRecord, PinError>> + use<'_> {
        let prefix = key.map(|key| format!("{}@", file_name(key))).unwrap_or_default();
        let entries = self.dirs.iter().filter_map(|dir| dir.read_dir().ok()).flatten().flatten();
        let files = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let versions = files.filter(move |file| {
            let version = file.split_once('@').map(|(_, version)| version.parse::<u32>());
            file.starts_with(&prefix) && matches!(version, Some(Ok(_)))
        });
        let pins = versions.filter_map(|file| self.read::<Pin>(&file).transpose());
        pins.map(|pin| pin.map(|pin| pin.newest.unwrap_or(pin.record)))
    }

    /// Reads a pin from the first folder that has its file.
    fn read<F: Format>(&self, file: &str) -> Result<Option<F>, PinError> {
        self.read_checked(file, |_| Ok(()))
    }

    fn read_checked<F: Format>(
        &self,
        file: &str,
        check: impl Fn(&F) -> Result<(), CodecError>,
    ) -> Result<Option<F>, PinError> {
        for dir in &self.dirs {
            let path = dir.join(file);
            let text = match file::read(&path, MAX_PIN) {
                Ok(text) => text,
                Err(error) => self.lock().copies.recall(dir, file, error)?.map(Into::into),
            };
            let Some(text) = text else { continue };
            self.lock().copies.note(dir, file, Some(text.as_str()));
            let read = armor::read(TITLE, &text).and_then(|pin| check(&pin).map(|()| pin));
            // A damaged pin is an error. Treating it as absent would allow a substitution.
            return read.map(Some).map_err(|error| PinError::Format { path, error });
        }
        Ok(None)
    }

    /// Writes a pin. Returns `false` if there is no writable folder.
    fn write<F: Format>(&self, file: &str, pin: &F) -> Result<bool, PinError> {
        let Some(dir) = self.dirs.first() else { return Ok(false) };
        let text = armor::write(TITLE, pin);
        let written = file::private_dir(dir)
            .and_then(|()| file::replace(&dir.join(file), text.as_bytes(), 0o644));
        if written.is_ok() {
            self.lock().copies.note(dir, file, Some(text.as_str()));
        }
        Ok(state_folder::unless_unwritable(written)?)
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        sync::lock(&self.memory)
    }
}

fn confirmation_file(name: &KeyName) -> String {
    format!("{}@confirmed", file_name(name))
}

fn seal_file(nonce: &[u8; 32], part: u32) -> String {
    format!("{}-{part}@seal", Hash(*nonce))
}

fn log_file(log: &NodeLog) -> String {
    // A replacement starts a new log, which must not look like a rewind of the old one.
    format!("{}-{}@log", log.node, log.identity)
}

/// Maps `payroll/2026` to `payroll%2026`. No key name contains `%`, so names cannot collide.
fn file_name(name: &KeyName) -> String {
    name.as_str().replace('/', "%")
}

const TITLE: Title = Title("QUORATE PIN");
/// The size limit of a pin file, in bytes.
const MAX_PIN: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Signed;

    #[test]
    fn written_pin_replaces_one_in_memory() {
        let dir = tempfile::tempdir().unwrap();
        let pins = Pins::in_folders(vec![dir.path().to_owned()]);
        let name = "demo".parse().unwrap();
        let pin = |n| StatePin { order: SignedOrder(Signed::unsigned(vec![n])) };
        // As if the folder had been read-only for a while.
        pins.lock().states.insert("demo@access".into(), pin(4));
        pins.put_access(&name, &pin(5)).unwrap();
        assert_eq!(pins.access(&name).unwrap(), Some(pin(5)));
    }
}
