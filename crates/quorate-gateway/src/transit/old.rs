//! The ciphertexts of an old Vault or OpenBao, which that server opens (docs/migrating.md).
//!
//! The gateway's token opens them for everybody. So `cipher` first has the quorum use the key in
//! the caller's name, and sends only what the nodes have allowed and logged.

mod server;

use super::{
    KeyRequest,
    batch::Results,
    convergent,
    fields::{Bytes, Fields},
    route::check_mount,
};
use crate::base::{Door, Failure, StartError, refuse_oaep};
use prometheus_client::metrics::counter::Counter;
use quorate_client::{
    Client, Format, KeyName,
    types::{
        CiphertextHeader,
        ciphertext::{MAX_HEAD, Sealed},
    },
};
use server::{Endpoint, OldServer};
use std::{collections::HashMap, path::PathBuf, sync::Arc};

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
    /// The certificate authorities of the old server, in PEM [default: the system's]
    #[arg(long, value_name = "FILE")]
    old_ca_file: Option<PathBuf>,
}

/// The listed keys, by their names in the cluster. A caller's name would not do: whoever deletes a
/// frozen key and creates it again would get the old ciphertexts with it.
pub(super) struct OldKeys(HashMap<KeyName, OldKey>);

/// The old server's counterpart of a key.
pub(super) struct OldKey {
    door: Door,
    /// `MOUNT/NAME` at the old server.
    path: String,
    endpoint: Endpoint,
    arrivals: Counter,
}

impl OldKeys {
    /// Checks the settings. It calls no server, so the door starts while the old one is away.
    pub(super) fn open(
        door: &Door,
        settings: &OldSettings,
        mount: &str,
    ) -> Result<Self, StartError> {
        let OldSettings { old_server, old_key, old_token_file, old_ca_file } = settings;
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
            let route = format!("v1/{old_mount}/decrypt/{old_name}");
            let key = OldKey {
                door: door.clone(),
                path: format!("{old_mount}/{old_name}"),
                endpoint: server.endpoint(old_server, &route, old_ca_file.as_deref())?,
                arrivals: door.old_ciphertexts(name.as_str()),
            };
            if keys.insert(name.clone(), key).is_some() {
                return Err(StartError::config(format!("--old-key lists {name} twice")));
            }
            let backend = door.backend().clone();
            // A mistyped name would count nothing, which looks like the end of the move. So would an
            // RSA-OAEP key: the old server's ciphertexts look like its own, and never go there.
            door.spawn(async move {
                let found = backend.key(name.as_str()).await;
                if let Err(error) = found.and_then(|key| refuse_oaep(&key)) {
                    tracing::warn!(key = %name, %error, "cannot use a key of --old-key");
                }
            });
        }
        door.watch_files("old_token", move || server.reload_fails());
        Ok(Self(keys))
    }

    pub(super) fn get(&self, name: &KeyName) -> Option<&OldKey> {
        self.0.get(name)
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
    pub(super) async fn decrypt(&self, items: &[Fields<'_>]) -> Result<Results<Bytes>, Failure> {
        self.endpoint.decrypt(items).await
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
