//! The ciphertexts of an old Vault or OpenBao, which that server opens (docs/guides/migration.md).
//!
//! The gateway's token opens them for everybody. So `cipher` first has the quorum use the key in
//! the caller's name, and sends only what the nodes have allowed and logged.

mod overlap;
mod server;

use super::{
    KeyRequest,
    batch::Results,
    convergent,
    fields::{Bytes, Fields},
    route::check_mount,
    versioned,
};
use crate::base::{Door, Failure, StartError};
use prometheus_client::metrics::counter::Counter;
use quorate_sdk::{
    Client, Format, KeyName,
    types::{
        CiphertextHeader,
        ciphertext::{MAX_HEAD, Sealed},
    },
};
use server::{Endpoint, OldServer};
use std::{
    collections::HashMap,
    path::PathBuf,
    sync::{Arc, atomic::AtomicU32},
};
use tokio::sync::OnceCell;

// The settings of a move from Vault. (clap would show a doc comment here as the door's help.)
#[derive(Debug, Default, clap::Args, serde::Deserialize)]
#[serde(default)]
pub(super) struct OldSettings {
    /// The Vault or OpenBao that opens its earlier ciphertexts; repeat it for a cluster's servers
    #[arg(long, value_name = "URL")]
    old_server: Vec<String>,
    /// A key whose earlier ciphertexts go there, with its path there if that differs; repeatable
    #[arg(long, value_name = "NAME[=MOUNT/NAME]")]
    old_key: Vec<String>,
    /// A private file with a token that may decrypt there
    #[arg(long, value_name = "FILE")]
    old_token_file: Option<PathBuf>,
    /// The CA certificates of the old server, in PEM [default: the system's]
    #[arg(long, value_name = "FILE")]
    old_ca_file: Option<PathBuf>,
    /// Serve this key of --old-key although its version is not above the old key's, because your programs rewrap every value; repeatable
    #[arg(long, value_name = "NAME")]
    allow_version_overlap: Vec<String>,
}

/// The listed keys, by their names in the cluster. A caller's name would not do: whoever deletes a
/// frozen key and creates it again would get the old ciphertexts with it.
pub(super) struct OldKeys(HashMap<KeyName, Arc<OldKey>>);

/// The old server's counterpart of a key.
pub(super) struct OldKey {
    door: Door,
    /// `MOUNT/NAME` at the old server.
    path: String,
    endpoint: Endpoint,
    arrivals: Counter,
    /// The highest version that the old key is known to have.
    newest: AtomicU32,
    /// Set once the old server has been asked for that version, with or without success.
    first_look: OnceCell<()>,
    is_overlap_allowed: bool,
}

impl OldKeys {
    /// Checks the settings. It waits for no server, so the door starts while the old one is away.
    pub(super) fn open(
        door: &Door,
        settings: &OldSettings,
        mount: &str,
    ) -> Result<Self, StartError> {
        let OldSettings { old_server, old_key, old_token_file, old_ca_file, allow_version_overlap } =
            settings;
        let is_listed = |name: &str| old_key.iter().any(|key| key.split('=').next() == Some(name));
        if let Some(name) = allow_version_overlap.iter().find(|name| !is_listed(name)) {
            return Err(StartError::config(format!(
                "--allow-version-overlap {name} is no --old-key"
            )));
        }
        let mut keys = HashMap::new();
        let token_file = match (old_token_file, old_server.is_empty(), old_key.is_empty()) {
            (Some(file), false, false) => file,
            (None, true, true) if old_ca_file.is_none() => return Ok(Self(keys)),
            _ => return Err(StartError::config(INCOMPLETE)),
        };
        let server = Arc::new(OldServer::open(token_file)?);
        for listed in old_key {
            let (name, old_mount, old_name) = split_key(listed, mount).ok_or_else(|| {
                StartError::config(format!("--old-key {listed}: expected NAME or NAME=MOUNT/NAME"))
            })?;
            let key = Arc::new(OldKey {
                door: door.clone(),
                path: format!("{old_mount}/{old_name}"),
                endpoint: server.endpoint(
                    old_server,
                    old_mount,
                    old_name,
                    old_ca_file.as_deref(),
                )?,
                arrivals: door.old_ciphertexts(name.as_str()),
                newest: AtomicU32::new(1),
                first_look: OnceCell::new(),
                is_overlap_allowed: allow_version_overlap.iter().any(|own| own == name.as_str()),
            });
            if keys.insert(name.clone(), Arc::clone(&key)).is_some() {
                return Err(StartError::config(format!("--old-key lists {name} twice")));
            }
            door.spawn(key.watch(name));
        }
        door.watch_files("old_token", move || server.reload_fails());
        Ok(Self(keys))
    }

    pub(super) fn get(&self, name: &KeyName) -> Option<&OldKey> {
        self.0.get(name).map(Arc::as_ref)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl OldKey {
    pub(super) fn count_arrival(&self) {
        self.arrivals.inc();
    }

    /// Returns the caller's client, with a claim that marks its uses in the nodes' logs.
    pub(super) fn client(&self, request: &KeyRequest<'_>) -> Result<Client, Failure> {
        let mark = ("transit.old-key", self.path.as_str());
        self.door.client(request.peer, request.claims.iter().copied().chain([mark]))
    }

    /// Has the old server open items that the quorum has allowed, and returns a result for each.
    pub(super) async fn decrypt(
        &self,
        request: Fields<'_>,
        items: &[Fields<'_>],
    ) -> Result<Results<Bytes>, Failure> {
        let results = self.endpoint.decrypt(request, items).await?;
        for (item, _) in items.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
            self.note_version(versioned::ciphertext(*item)?.0);
        }
        Ok(results)
    }
}

/// Returns whether bytes can be an old server's ciphertext, and are none of any Quorate cluster.
/// Vault's begin with a random nonce, so one in 2³¹ of them is taken for ours.
pub(super) fn is_foreign(bytes: &[u8]) -> bool {
    let kind = CiphertextHeader::KIND.as_bytes();
    if bytes.len() < SHORTEST || bytes.starts_with(kind) || bytes.starts_with(convergent::MAGIC) {
        return false;
    }
    // If kind or version is damaged, the rest of the head still has our layout.
    let mut head = [kind, &CiphertextHeader::VERSION.to_be_bytes()].concat();
    head.extend_from_slice(&bytes[head.len()..bytes.len().min(MAX_HEAD)]);
    Sealed::split(&head).is_err()
}

/// Returns a key's name in the cluster, and its mount and name at the old server.
fn split_key<'a>(listed: &'a str, mount: &'a str) -> Option<(KeyName, &'a str, &'a str)> {
    let (name, (old_mount, old_name)) = match listed.split_once('=') {
        Some((name, path)) => (name, path.rsplit_once('/')?),
        None => (listed, (mount, listed)),
    };
    let old_name = check_mount(old_name).ok().filter(|name| !name.contains('/'))?;
    Some((KeyName::new(name).ok()?, check_mount(old_mount).ok()?, old_name))
}

/// The bytes of Vault's shortest ciphertext: a nonce and a tag.
const SHORTEST: usize = 12 + 16;
const INCOMPLETE: &str = "give all of --old-server, --old-key and --old-token-file, or none";
