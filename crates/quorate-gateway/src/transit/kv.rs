//! Vault's key/value engines (docs/gateways/transit-secrets.md).
//!
//! Each value is an ordinary ciphertext, bound to the secret's path. A quorum decides on every read,
//! write and deletion. `plain` has version 1, and `versions` has version 2.

mod history;
mod key_check;
mod mount;
mod path;
mod plain;
mod versions;

pub(super) use mount::{Mount, manage};

use super::{document::Document, engine::Call, reply::Reply, route::Verb};
use crate::{
    base::{Backend, Door, Failure, FailureKind, StartError},
    timing::SECRET_COUNT,
};
use history::History;
use key_check::KeyCheck;
use path::{decode, encode};
use quorate_host::sync;
use quorate_records::{Kind, Needs, Record, Store};
use quorate_sdk::{Client, EncryptionContext, KeyName, Plaintext, Purpose};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Instant,
};

/// The secrets of all mounts.
pub(super) struct Secrets {
    store: Store,
    key: KeyName,
    pub(super) key_check: Arc<KeyCheck>,
    backend: Backend,
    /// The number of secrets when they were last counted, with those that this process has added.
    count: Mutex<Option<(Instant, usize)>>,
    /// When the log last warned of a request for version 2 at a mount of version 1.
    warned: Mutex<Option<Instant>>,
}

/// The part of a request's path that a mount serves.
pub(super) struct Target {
    pub(super) mount: Mount,
    pub(super) path: String,
    pub(super) verb: Verb,
}

/// An authenticated request below a mount.
pub(super) struct SecretRequest<'a> {
    pub(super) secrets: &'a Secrets,
    pub(super) target: Target,
    pub(super) call: Call<'a>,
    pub(super) body: Document,
    /// A client whose requests name the caller in their claims.
    pub(super) client: Client,
    /// The refusal, if the caller may not change mounts.
    pub(super) manager: Result<(), Failure>,
}

impl Secrets {
    pub(super) fn new(door: &Door, store: Store, key: &str) -> Result<Self, StartError> {
        door.check_key(key, Purpose::Wrap);
        let key_check =
            Arc::new(KeyCheck::new(store.clone(), door.backend().client().clone(), key));
        let key = key.parse().map_err(StartError::config)?;
        Ok(Self {
            store,
            key,
            key_check,
            backend: door.backend().clone(),
            count: Mutex::default(),
            warned: Mutex::default(),
        })
    }

    /// Refuses one more secret if the store is full. Replicas together may exceed that a little.
    async fn make_room(&self) -> Result<(), Failure> {
        let is_current =
            |(at, count): &(Instant, usize)| at.elapsed() < SECRET_COUNT && *count < MAX_SECRETS;
        if let Some((_, count)) = sync::lock(&self.count).as_mut().filter(|last| is_current(last)) {
            *count += 1;
            return Ok(());
        }
        let count = self.store.names(Kind::Secrets, "").await?.len();
        *sync::lock(&self.count) = Some((Instant::now(), count + 1));
        if count < MAX_SECRETS { Ok(()) } else { Err(too_large("the store is full")) }
    }
}

impl Target {
    /// Returns the operation's name in metrics, logs and claims.
    pub(super) fn label(&self) -> &'static str {
        let removes = |action| self.mount.has_versions && self.path.starts_with(action);
        match self.verb {
            Verb::Read => "kv_read",
            Verb::List => "kv_list",
            Verb::Delete => "kv_delete",
            _ if removes("delete/") || removes("destroy/") => "kv_delete",
            _ => "kv_write",
        }
    }
}

impl SecretRequest<'_> {
    pub(super) async fn perform(&self) -> Result<Reply, Failure> {
        use FailureKind::{
            Denied, Disabled, Internal, NotFound, Throttled, TooLarge, Unavailable, WrongPurpose,
        };
        self.answer().await.map_err(|failure| {
            // Castellan takes a write for stored unless its status is 403, 500 or 503.
            let kind = match failure.kind {
                // The statuses of the built-in mount are released.
                kind if self.target.mount.id.is_none() => kind,
                Disabled => Denied,
                Throttled => Unavailable,
                NotFound | WrongPurpose | TooLarge => Internal,
                kind => kind,
            };
            Failure { kind, ..failure }
        })
    }

    async fn answer(&self) -> Result<Reply, Failure> {
        if self.target.mount.has_versions {
            return Box::pin(self.perform_with_versions()).await;
        }
        self.perform_plain().await
    }

    async fn open(&self, path: &str, ciphertext: &[u8]) -> Result<Plaintext, Failure> {
        // Anybody can encrypt to a public key, and so could plant a secret that they know.
        let (found, own) = (self.secrets.backend.ciphertext_key(ciphertext)?.0, &self.secrets.key);
        if found != *own {
            let reason = format!("{path} is not encrypted with --kv-key {own}, but with {found}");
            return Err(Failure::new(FailureKind::Internal, reason));
        }
        Ok(self.client.decrypt(ciphertext, &self.context(path)?).await?)
    }

    async fn seal(&self, path: &str, secret: &Document) -> Result<Vec<u8>, Failure> {
        let json = secret.to_bytes();
        if json.len() > MAX_SECRET {
            let size = json.len();
            return Err(too_large(&format!(
                "the secret has {size} bytes, and the limit is {MAX_SECRET}"
            )));
        }
        let Secrets { backend, key: name, .. } = self.secrets;
        let encrypt = || async {
            let key = backend.key(name.as_str()).await?;
            // `open` accepts only this very name, and relies on a key that strangers cannot encrypt to.
            if key.public().purpose != Purpose::Wrap || key.name() != name {
                let reason = "--kv-key must be a key with the purpose wrap, and no alias";
                return Err(Failure::new(FailureKind::WrongPurpose, reason));
            }
            Ok(self.client.encrypt(&key, json.as_slice(), &self.context(path)?).await?)
        };
        backend.looking_again(encrypt).await
    }

    async fn list(&self, folder: &str) -> Result<Reply, Failure> {
        let mount = &self.target.mount;
        let folder = if folder.is_empty() { String::new() } else { encode(folder)? + "+" };
        let prefix = mount.prefix() + &folder;
        let names = self.secrets.store.names(Kind::Secrets, &prefix).await?;
        let paths = names
            .iter()
            .filter_map(|name| name.strip_prefix(&prefix)?.strip_suffix(mount.suffix()));
        // A subfolder appears once, with its slash. Only another mount's names have a `=` here.
        let entries: BTreeSet<String> = (paths.filter(|path| !path.contains('=')))
            .filter_map(|path| path.split_inclusive('+').next().map(decode))
            .collect();
        Reply::page(&entries, self.call.head.uri.query())
    }

    fn name(&self, path: &str) -> Result<String, Failure> {
        let mount = &self.target.mount;
        Ok(mount.prefix() + &encode(path)? + mount.suffix())
    }

    fn context(&self, path: &str) -> Result<EncryptionContext, Failure> {
        let mount = &self.target.mount;
        let named = mount.id.is_some().then_some(("quorate.kv.mount", &*mount.path));
        // The prefix `quorate.` is reserved, so no caller of another door can ask for this context.
        Ok(EncryptionContext::from_pairs([("quorate.kv", path)].into_iter().chain(named))?)
    }
}

/// Adds the keys of the cluster that wrap a secret.
pub(crate) fn note_needs(
    record: &Record,
    client: &Client,
    needs: &mut Needs,
) -> Result<(), String> {
    let history = record.name.ends_with(".kv").then(|| History::parse(&record.value));
    let ciphertexts = match history.transpose().map_err(|failure| failure.message)? {
        Some(history) => history
            .versions
            .into_values()
            .filter_map(|version| version.ciphertext)
            .map(|c| c.0)
            .collect(),
        None => vec![record.value.clone()],
    };
    for ciphertext in ciphertexts {
        let (key, version) =
            client.ciphertext_key(&ciphertext).map_err(|error| error.to_string())?;
        needs.insert((key.to_string(), version.get()));
    }
    Ok(())
}

fn too_large(reason: &str) -> Failure {
    Failure::new(
        FailureKind::TooLarge,
        format!("{reason}: the engine holds {MAX_SECRETS} secrets of {MAX_SECRET} bytes"),
    )
}

/// Bytes of a secret's JSON. A key of KES has a few hundred.
const MAX_SECRET: usize = 64 * 1024;
/// Secrets in the store, so that a caller cannot fill the disk.
const MAX_SECRETS: usize = 100_000;
