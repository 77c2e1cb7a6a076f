//! The rosters and keys that the client trusts. All are verified from the pinned fingerprint, and
//! an older one never replaces a newer one.

pub(crate) mod access;
mod ahead;
mod belief;
pub(crate) mod facts;
pub(crate) mod key_state;
mod look_up;
pub(crate) mod mandated;
mod named;
mod outage;
mod recovered;
mod retirement;
pub(crate) mod state;
mod tls_root;
mod watches;

use crate::{
    client::Inner,
    disk::pins::Pin,
    error::{Error, bad_record},
    key::{Key, RecordError},
    network::{
        failover::{Failures, first_success},
        routes::Route,
        transport::{Records, Transport},
    },
    trust::{
        belief::{Judged, Verdict, void},
        look_up::Heard,
    },
};
use quorate_host::sync;
use quorate_rpc::{BoxFuture, Deadline, Fault, FaultKind, reason::Reason};
use quorate_types::{
    CertificateError, Cluster, EpochName, Format, KeyName, KeyRecord, KeyVersion, OrderError,
    RosterError, SignedRoster,
};
use std::{
    cmp::Reverse,
    sync::{Arc, atomic::Ordering},
};

impl Inner {
    /// Returns a version of a key from memory, from its pin, or else from the cluster.
    pub(crate) async fn key_version(
        &self,
        name: &KeyName,
        version: KeyVersion,
    ) -> Result<Key, Error> {
        match self.known_version(name, version)? {
            Some(key) => Ok(key),
            None => self.fetch_key(name, Some(version), false).await,
        }
    }

    /// Returns a version of a key from memory or from its pin.
    pub(crate) fn known_version(
        &self,
        name: &KeyName,
        version: KeyVersion,
    ) -> Result<Option<Key>, Error> {
        // A stale epoch is harmless here: the public key never changes, and a request learns from
        // the nodes' replies that the shares have moved.
        match self.trusted.cached(name, version) {
            Some(key) => Ok(Some(key)),
            None => self.pinned_key(name, version),
        }
    }

    /// Returns the newest pinned version of a key, if it is in memory. This verifies no pin.
    pub(crate) fn newest_known(&self, name: &KeyName) -> Option<Key> {
        // A look-up reports a damaged pin.
        self.trusted.cached(name, self.pins.newest(name).ok()??)
    }

    /// Returns the key in the newest epoch that the client has verified. Callers may keep a [`Key`]
    /// over many reshares.
    pub(crate) fn in_newest_epoch(&self, key: &Key) -> Key {
        let newer = self.trusted.cached(key.name(), key.version()).filter(|known| {
            // A reshare never changes the public key, so another one is not the same key.
            known.public().epoch > key.public().epoch && known.public_key() == key.public_key()
        });
        newer.unwrap_or_else(|| key.clone())
    }

    /// Fetches a key again after its shares have moved. `fresh` bypasses a coordinator's cache.
    pub(crate) async fn moved_key(
        &self,
        transport: &dyn Transport,
        key: &Key,
        fresh: bool,
    ) -> Result<Key, Error> {
        let (name, version) = (key.name(), Some(key.version()));
        let shown =
            transport.key(name.clone(), version, fresh, Deadline::after(self.timeout)).await;
        self.verify_key(transport, name, version, shown).await
    }

    /// Fetches all versions of a key with their current epochs, in ascending order. Versions that were
    /// destroyed one by one have no epoch, and are left out.
    pub async fn versions_in_force(&self, name: &KeyName) -> Result<Vec<Key>, Error> {
        let newest = self.newest_key(name, true).await?;
        let mut versions = Vec::new();
        // A repair must work without the state. Nodes refuse a destroyed version in any case.
        let destroyed = match newest.version() > KeyVersion::FIRST {
            true => self.destroyed_versions(name).await.unwrap_or_default(),
            false => std::collections::BTreeSet::new(),
        };
        let older = (1..newest.version().get()).filter_map(KeyVersion::new);
        for version in older.filter(|version| !destroyed.contains(version)) {
            match self.fresh_version(name, version).await {
                Ok(key) => versions.push(key),
                // This version's ceremony never finished, and the next version replaced it.
                Err(error) if error.is_key_unseen() => {}
                Err(error) => return Err(error),
            }
        }
        versions.push(newest);
        Ok(versions)
    }

    /// Fetches a version of a key from the nodes, bypassing all caches.
    pub(crate) async fn fresh_version(
        &self,
        name: &KeyName,
        version: KeyVersion,
    ) -> Result<Key, Error> {
        self.fetch_key(name, Some(version), true).await
    }

    /// Fetches the newest version of a key. `fresh` bypasses a coordinator's cache.
    pub async fn newest_key(&self, name: &KeyName, fresh: bool) -> Result<Key, Error> {
        self.fetch_key(name, None, fresh).await
    }

    /// Fetches a key from the first party that sends a valid record.
    pub fn fetch_key<'a>(
        &'a self,
        name: &'a KeyName,
        version: Option<KeyVersion>,
        fresh: bool,
    ) -> BoxFuture<'a, Result<Key, Error>> {
        let all = move |route: Route| async move {
            route.transport().key(name.clone(), version, fresh, Deadline::after(self.timeout)).await
        };
        let fetch = move |route: Route| async move {
            let deadline = Deadline::after(self.timeout);
            let quorum = route.transport().quorum_key(name.clone(), version, deadline);
            Heard::ask(quorum.filter(|_| !fresh), || all(route.clone())).await
        };
        let verify = move |route: Route, heard: Heard<Result<Vec<Records>, Fault>>| async move {
            let verify = |shown| self.verify_key(route.transport(), name, version, shown);
            // A concurrent call may have pinned a new version while this answer was on its way.
            let heard = if version.is_none() { heard.provisional() } else { heard };
            heard.verify(|| all(route.clone()), verify).await
        };
        Box::pin(self.look_up(fetch, verify))
    }

    /// Verifies the key by its order and its certificate ([`KeyRecord::verify`]) and pins the result.
    async fn verify_key(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        version: Option<KeyVersion>,
        shown: Result<Vec<Records>, Fault>,
    ) -> Result<Key, Error> {
        let party = transport.party();
        let records = match shown {
            Err(fault) if fault.kind == FaultKind::NotFound => {
                self.review_missing_key(transport, name).await;
                return Err(match Reason::KeyUnreachable.explains(&fault) {
                    true => Error::party(&party, fault),
                    false => Error::UnknownKey { name: name.clone(), version },
                });
            }
            other => other.map_err(|fault| Error::party(&party, fault))?,
        };
        let mut best: Option<Key> = None;
        let mut failures = Failures::default();
        // Without a coordinator several nodes answer. The newest valid record wins, so one that
        // lags or lies does no harm.
        for records in records {
            match self.verify_records(transport, &party, &records, name, version).await {
                Ok(key) if best.as_ref().is_none_or(|b| rank(b) < rank(&key)) => best = Some(key),
                Ok(_) => {}
                Err(error) => failures.add(error),
            }
        }
        // A pin that contradicts the answer gives way only if the seal proves it void.
        self.judge_newest_pins(transport, name).await?;
        if self.cluster().sealing_roster().version > 1
            && let Some(version) = best.as_ref().map(Key::version)
            && let Some(pinned) = self.read_pin(name, version)?
        {
            self.believes(transport, Judged::Key(&pinned)).await?;
        }
        match (best, failures.into_option()) {
            // Only a request for the newest version can reveal a rollback of versions.
            (Some(key), _) => self.pin(&party, key, version.is_none()),
            (None, Some(error)) => Err(error),
            (None, None) => Err(Error::UnknownKey { name: name.clone(), version }),
        }
    }

    /// Verifies one party's records. Fetches the roster chain if they name an unknown roster.
    async fn verify_records(
        &self,
        transport: &dyn Transport,
        party: &str,
        records: &Records,
        name: &KeyName,
        version: Option<KeyVersion>,
    ) -> Result<Key, Error> {
        let record = parse_record(party, name, &records.birth)?;
        let newest = match &records.newest[..] {
            // The shares have never moved, so the birth certificate is the current record.
            [] => None,
            bytes => Some(parse_record(party, name, bytes)?),
        };
        let newest = newest.as_ref();
        let verified = match Key::verify(&self.cluster(), &record, newest, name, version, party) {
            Err(error) if error.is_unknown_roster() => {
                self.refresh_roster_from(transport).await?;
                // The chain is read again, since it now has the new rosters.
                Key::verify(&self.cluster(), &record, newest, name, version, party)
            }
            other => other,
        };
        let key = verified.map_err(|e| e.into_error(party, name))?;
        if !self.believes_shown(transport, Judged::Key(&key)).await? {
            return Err(void(
                party,
                format_args!("a record of key {name} version {}", key.version()),
            ));
        }
        Ok(key)
    }

    /// Pins a verified key. Blames `party` for another public key than the pinned one, and for a
    /// "newest" version below a pinned one.
    pub(crate) fn pin(&self, party: &str, key: Key, is_newest: bool) -> Result<Key, Error> {
        // Comparing and storing are one step, or a concurrent call could pin an older epoch last.
        let _turn = self.trusted.lock();
        let name = key.name();
        let version = key.version();
        // Otherwise a coordinator could undo a rotation, and new data would use the old version.
        if is_newest && let Some(seen) = self.newest_pin(name)?.filter(|seen| *seen > version) {
            // Only the file's name was seen so far, and the pin may be damaged or of another cluster.
            self.pins.get(name, seen)?;
            let offence = format!(
                "says that version {version} of key {name} is the newest, but {seen} is pinned"
            );
            return Err(Error::coordinator(party, offence));
        }
        let pin = self.pins.get(name, version)?;
        if let Some(pin) = pin.filter(|_| !self.is_void(name, version, Judged::birth)) {
            // A version's public key never changes, even if operators and nodes all sign another.
            if pin.public != *key.public_key() {
                let offence = format!(
                    "sent another public key for {name} version {version} than the pinned one"
                );
                return Err(Error::coordinator(party, offence));
            }
            // The pinned epoch never goes back. An older record is no lie, since caches may lag.
            if pin.number() >= key.public().epoch.number
                && !self.is_void(name, version, Judged::key)
            {
                return Ok(self.cache(self.pinned_key(name, version)?.unwrap_or(key)));
            }
        }
        let record = key.record().clone();
        let newest = key.newest().cloned();
        // Store the pin before the key is used, so that no ciphertext depends on an unpinned key.
        self.pins.put(&Pin { public: *key.public_key(), record, newest })?;
        Ok(self.cache(key))
    }

    /// Returns the highest pinned version that no seal has voided.
    pub(crate) fn newest_pin(&self, name: &KeyName) -> Result<Option<KeyVersion>, Error> {
        let Some(newest) = self.pins.newest(name)? else { return Ok(None) };
        if !self.is_void(name, newest, Judged::birth) {
            return Ok(Some(newest));
        }
        for version in (1..newest.get()).rev().filter_map(KeyVersion::new) {
            if self.pins.get(name, version)?.is_some()
                && !self.is_void(name, version, Judged::birth)
            {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }

    /// Returns whether the newest seal voids a pin. A damaged pin is not void: its readers report it.
    fn is_void(&self, name: &KeyName, version: KeyVersion, part: fn(&Key) -> Judged<'_>) -> bool {
        self.cluster().sealing_roster().version > 1
            && matches!(self.read_pin(name, version), Ok(Some(key)) if self.judge(part(&key)) == Verdict::Void)
    }

    /// Returns a pinned key, as far as it is believed under the newest seal.
    pub fn pinned_key(&self, name: &KeyName, version: KeyVersion) -> Result<Option<Key>, Error> {
        let Some(key) = self.read_pin(name, version)? else { return Ok(None) };
        if self.judge(Judged::Key(&key)) == Verdict::Believed {
            return Ok(Some(self.cache(key)));
        }
        // The birth alone serves encryption, and a request learns the epoch from the nodes.
        let birth =
            Key::verify(&self.cluster(), key.record(), None, name, None, "the pin file").ok();
        Ok(birth.filter(|birth| self.judge(Judged::Birth(birth)) == Verdict::Believed))
    }

    /// Reads a pin and verifies it again, since the file may have been changed.
    fn read_pin(&self, name: &KeyName, version: KeyVersion) -> Result<Option<Key>, Error> {
        let Some(pin) = self.pins.get(name, version)? else { return Ok(None) };
        let party = "the pin file";
        let newest = pin.newest.as_ref();
        let verify =
            || Key::verify(&self.cluster(), &pin.record, newest, name, Some(version), party);
        let verified = match (verify(), &self.home) {
            // Another process of this home has written the pin, and before it the newer roster.
            (Err(error), Some(home)) if error.is_unknown_roster() => {
                for written in home.written_rosters() {
                    self.adopt(written.chain(), Error::Roster)?;
                }
                verify()
            }
            (verified, _) => verified,
        };
        let key = verified.map_err(|e| e.into_error(party, name))?;
        // No signature covers `pin.public`, and later records are compared with it.
        if pin.public != *key.public_key() {
            return Err(Error::coordinator(party, format!("of {name} disagrees with itself")));
        }
        Ok(Some(key))
    }

    /// Caches a key unless the cache has a newer epoch of it. Returns the newer of the two.
    fn cache(&self, key: Key) -> Key {
        let mut keys = sync::lock(&self.trusted.keys);
        let id = (key.name().clone(), key.version());
        // A concurrent call may have followed a reshare since this key was read.
        let is_newer =
            |known: &&Key| known.public_key() == key.public_key() && rank(known) > rank(&key);
        if let Some(known) = keys.get(&id).filter(is_newer) {
            return known.clone();
        }
        if keys.len() >= MAX_KEYS {
            keys.clear();
        }
        keys.insert(id, key.clone());
        key
    }

    /// Fetches the roster chain from the first coordinator that sends one, or else from the nodes.
    pub(crate) async fn refresh_roster(&self) -> Result<(), Error> {
        let known = self.cluster();
        let fetched = first_success(
            self.routes.in_order(),
            // After any error, even a false chain, another coordinator may have the right one.
            |_| true,
            |route| async move { self.refresh_roster_from(route.transport()).await },
        );
        match fetched.await {
            // Finding other parties means that one of them has supplied the newer chain.
            Err(error) if self.find_parties(&known, &error).await => {}
            result => result.map_err(|error| self.explain_outage(error))?,
        }
        self.trusted.roster_asked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Fetches one party's chain. Adopts a longer one, ignores a shorter one, refuses any other.
    pub(crate) async fn refresh_roster_from(&self, transport: &dyn Transport) -> Result<(), Error> {
        self.take_rosters(transport, Deadline::after(self.timeout)).await
    }

    pub(crate) fn take_rosters<'a>(
        &'a self,
        transport: &'a dyn Transport,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let party = transport.party();
            let chains = transport.roster_chains(deadline).await;
            let mut chains = chains.map_err(|fault| Error::party(&party, fault))?;
            let bad = |e: RosterError| {
                Error::coordinator(&party, format!("sent a roster chain that does not verify: {e}"))
            };
            // An empty list means that the party serves no chain.
            chains.retain(|chain| !chain.is_empty());
            // The longest valid chain counts, so a node that pads its own cannot hide the others'.
            chains.sort_by_key(|chain| Reverse(chain.len()));
            let mut failures = Failures::default();
            for chain in chains {
                match self.verify_chain(&chain) {
                    Ok(cluster) => {
                        let before = self.cluster().sealing_roster().nonce;
                        self.adopt(cluster.chain(), bad)?;
                        if self.cluster().sealing_roster().nonce != before {
                            self.prefetch_seal(transport).await;
                        }
                        return Ok(());
                    }
                    Err(error) => failures.add(bad(error)),
                }
            }
            failures.into_option().map_or(Ok(()), Err)
        })
    }

    /// Verifies a chain from its first roster, so that errors distinguish another cluster from a
    /// fork.
    fn verify_chain(&self, rosters: &[Vec<u8>]) -> Result<Cluster, RosterError> {
        let chain = rosters.iter().map(|bytes| SignedRoster::from_bytes(bytes));
        let (chain, known) = (chain.collect::<Result<Vec<_>, _>>()?, self.cluster());
        if known.chain() == chain {
            return Ok(Cluster::clone(&known));
        }
        Cluster::verify(known.fingerprint(), &chain)
    }

    /// Stores and uses a chain that extends the known one, and ignores a shorter one. `bad` creates
    /// the error for any other chain.
    pub fn adopt(
        &self,
        chain: &[SignedRoster],
        bad: impl FnOnce(RosterError) -> Error,
    ) -> Result<(), Error> {
        // Comparing and storing are one step, or a concurrent call could store a shorter chain.
        let _turn = sync::lock(&self.trusted.roster_turn);
        let Some(newer) = self.cluster().extended(chain).map_err(bad)? else { return Ok(()) };
        // Store first: pins that depend on the new roster must still verify after a restart.
        if let Some(home) = &self.home {
            home.write_roster(&newer)?;
        }
        let before = self.cluster();
        self.routes.follow(&self.identity, before.roster(), newer.roster());
        let has_new_seal = before.sealing_hash() != newer.sealing_hash();
        if before.fork(&newer).is_some() || has_new_seal {
            // Cached keys may rest on a discarded branch, or on signers whom the seal voids.
            sync::lock(&self.trusted.keys).clear();
        }
        *sync::write(&self.trusted.cluster) = Arc::new(newer);
        Ok(())
    }
}

impl RecordError {
    fn is_unknown_roster(&self) -> bool {
        matches!(self, Self::Certificate(CertificateError::Order(OrderError::Roster(_))))
    }
}

fn parse_record(party: &str, name: &KeyName, bytes: &[u8]) -> Result<KeyRecord, Error> {
    KeyRecord::from_bytes(bytes).map_err(|e| bad_record(party, name, &CertificateError::Codec(e)))
}

/// Orders the records of a key from older to newer.
fn rank(key: &Key) -> (KeyVersion, EpochName) {
    (key.version(), key.public().epoch)
}

/// The limit for verified keys in memory. A full cache is emptied, and refilled from the pins.
const MAX_KEYS: usize = 16_384;
