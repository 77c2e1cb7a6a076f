//! Erases the home that a renewal has left, and keeps its log (`docs/protocol/renewal.md`).
//! Not a stable interface.
//!
//! A coordinator can hide a key from the operators who move the others. So the old store decides what
//! must have moved, and the running node shows the record of each move.

use crate::{
    archive::{Settings, former},
    keys::renewals,
    recovery::disk,
    setup::{
        config::{Config, KekSource},
        home, kek, probe, receiving,
        succession::{self, IDENTITY, KEK, ROSTER, Succession, refusal},
    },
    timing::PROBE_TIMEOUT,
};
use quorate_crypto::PublicKey;
use quorate_recovery::epoch_id;
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, bounded,
    v1::{GetKeyRequest, KeyStateRequest, node_client::NodeClient},
};
use quorate_store::{SledStore, Store, TileFolder};
use quorate_types::{
    DestroyedReceipt, EpochPublic, Format, KeyName, KeyRecord, KeyVersion,
    version_deletion::VersionReceipt,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fs,
    path::Path,
};

type Failure = Box<dyn Error + Send + Sync>;

/// The file that says that the checks have passed and the log is copied.
const BEGUN: &str = "erasing";
/// The folder of that copy, until the secrets are gone.
const LOG: &str = "log";

/// The result of [`erase_former`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Erasure {
    /// The home has no former one.
    Nothing,
    /// The former home is erased.
    Done,
    /// Nothing is erased, because the shares of these versions may still be needed.
    Refused(BTreeSet<(KeyName, KeyVersion)>),
}

/// Erases the former home, if the running node shows that each of its shares is superseded or destroyed.
/// Those of the `abandoned` keys need no proof. After a crash the same call continues.
///
/// # Errors
/// Fails if the old store cannot be read, the node does not answer, or the log has no room.
pub async fn erase_former(
    home: &Path,
    config: &Config,
    abandoned: &[KeyName],
) -> Result<Erasure, Failure> {
    let places = Succession::new(home, config);
    places.must_be_owner()?;
    if places.is_committed() {
        return Err(refusal(home, "its switch is not over: start the node").into());
    }
    // A crash can leave the folder empty, and only then does this succeed.
    if !places.former("").exists() || fs::remove_dir(places.former("")).is_ok() {
        return Ok(Erasure::Nothing);
    }
    if !places.former(BEGUN).exists() {
        let needed = Box::pin(check_and_copy(&places, home, config, abandoned)).await?;
        if !needed.is_empty() {
            return Ok(Erasure::Refused(needed));
        }
        home::replace(&places.former(BEGUN), b"", 0o600)?;
    }
    destroy(&places, home)?;
    Ok(Erasure::Done)
}

/// Returns the versions whose shares may be needed. If there is none, it copies the log.
async fn check_and_copy(
    places: &Succession,
    home: &Path,
    config: &Config,
    abandoned: &[KeyName],
) -> Result<BTreeSet<(KeyName, KeyVersion)>, Failure> {
    let own = Some(places.former(KEK)).filter(|file| file.exists()).map(KekSource::File);
    let file = places.former(IDENTITY);
    let kek = kek::unlock(own.as_ref().unwrap_or(&config.kek), &file)?;
    let identity = kek::open_identity(&file, &kek)?;
    let cluster = places.rosters(&places.former(ROSTER))?;
    let entry = cluster.entry_of(&identity.public());
    let entry = entry.ok_or_else(|| refusal(&file, "no roster has this identity"))?;
    let opening = succession::opening(&cluster, entry, identity.clone(), kek);
    let store = SledStore::open(&places.store_in("former"), opening)?;

    // The first list fails on a record that the second would skip. Only the second has the shares that a
    // seal has put aside.
    let listed = renewals::all_held(&store).map_err(|error| format!("the old store: {error}"))?;
    let salvaged = disk::shares(&store, &identity).into_iter().map(|share| share.public);
    let held: BTreeMap<_, _> =
        listed.into_iter().chain(salvaged).map(|e| (epoch_id(&e), e)).collect();
    let (channel, mut needed) = (probe::dial(config)?, BTreeSet::new());
    for epoch in held.values().filter(|epoch| !abandoned.contains(&epoch.key)) {
        let is_over = is_over(channel.clone(), epoch, &entry.identity).await;
        if !is_over.map_err(|fault| format!("the running node must show its records: {fault}"))? {
            needed.insert((epoch.key.clone(), epoch.version));
        }
    }
    if needed.is_empty() {
        if let Some(folder) = Settings::load(home)?.and_then(|settings| settings.readable) {
            let name = TileFolder::name(entry.index.get(), entry.identity.as_bytes());
            store.set_audit_archive(folder.join(name));
        }
        succession::remove_folder(&places.former(LOG))?;
        // The running node stops serving if its disk fills up. Tiles add a tenth to the entries.
        let (room, bytes) = (rustix::fs::statvfs(home)?, store.audit_bytes());
        let wanted = bytes.saturating_add(bytes / 4).saturating_add(store.space().soft);
        if room.f_bavail.saturating_mul(room.f_frsize) < wanted {
            return Err(format!("the copy of the old log needs {} MiB free", wanted >> 20).into());
        }
        succession::make_folder(&places.former(LOG))?;
        former::export(&store, (cluster.fingerprint(), entry), &identity, &places.former(LOG))?;
    }
    store.close()?;
    Ok(needed)
}

/// Returns whether the running node holds the record of a later epoch without the old identity, or has
/// destroyed the version. It has verified both, and the connection proves its key.
async fn is_over(channel: Channel, held: &EpochPublic, old: &PublicKey) -> Result<bool, Fault> {
    let mut node = bounded!(NodeClient::new(channel), MAX_CEREMONY_BYTES);
    let name = held.key.to_string();
    let request = GetKeyRequest { name: name.clone(), version: held.version.get(), fresh: false };
    let records = node.get_key(Deadline::after(PROBE_TIMEOUT).request(request)?).await;
    match records.map(tonic::Response::into_inner).map_err(Fault::from) {
        Ok(records) => {
            let newest = if records.newest.is_empty() { records.record } else { records.newest };
            let later = KeyRecord::from_bytes(&newest).map(|record| record.certificate.public);
            if later.is_ok_and(|later| {
                later.epoch.number > held.epoch.number
                    && later.committee.members().iter().all(|member| member.identity != *old)
            }) {
                return Ok(true);
            }
        }
        Err(fault) if fault.kind == FaultKind::NotFound => {}
        Err(fault) => return Err(fault),
    }
    let request = Deadline::after(PROBE_TIMEOUT).request(KeyStateRequest { name })?;
    let states = match node.key_state(request).await.map_err(Fault::from) {
        Err(fault) if fault.kind == FaultKind::NotFound => return Ok(false),
        states => states?.into_inner().nodes,
    };
    // The name may be another key's alias, so the receipt must name this one.
    Ok(states.iter().any(|state| {
        DestroyedReceipt::from_bytes(&state.receipt).is_ok_and(|r| r.destroyed.key == held.key)
            || VersionReceipt::from_bytes(&state.receipt)
                .is_ok_and(|r| r.key == held.key && r.of(held.version).is_some())
    }))
}

/// Overwrites the secrets, removes the rest, and only then lets the node serve the log: so a reader who
/// gets the log knows that this has run.
fn destroy(places: &Succession, home: &Path) -> Result<(), Failure> {
    let store = places.store_in("former");
    if store.exists() {
        home::shred(&SledStore::key_file(&store))?;
    }
    for name in [IDENTITY, KEK, receiving::FILE] {
        home::shred(&places.former(name))?;
    }
    succession::remove_folder(&store)?;
    let kept = home.join(former::FOLDER);
    succession::make_folder(&kept)?;
    if places.former(LOG).exists() {
        for log in fs::read_dir(places.former(LOG))? {
            let log = log?;
            succession::rename(&log.path(), &kept.join(log.file_name()))?;
        }
    }
    succession::remove_folder(&places.former(LOG))?;
    for file in fs::read_dir(places.former(""))? {
        let file = file?;
        if file.file_name() != BEGUN && !file.path().is_dir() {
            fs::remove_file(file.path())?;
        }
    }
    Ok(succession::remove_folder(&places.former(""))?)
}
