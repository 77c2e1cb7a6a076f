//! A door's store: its settings, its opening, and its part in the gateway's readiness.

use super::{Door, Failure, FailureKind, StartError};
use crate::timing::{STORE_CHECK, STORE_SILENCE};
use quorate_records::{Error, HEAD, Location, Missing, Store, StoreKey};
use quorate_sdk::Claims;
use std::pin::pin;
use tokio::time::timeout;

// The settings beside `--store`. (clap would show a doc comment here as the door's help.)
#[derive(Debug, Default, clap::Args, serde::Deserialize)]
#[serde(default)]
pub(crate) struct StoreSettings {
    /// The key, with the purpose wrap, that guards a database's records [default: --wrap-key or --kv-key]
    #[arg(long, value_name = "NAME")]
    store_key: Option<String>,
    /// Create the store if there is none; only for the first start
    #[arg(long)]
    create_store: bool,
    /// Whether these are flags. A stored file that names a key for a folder still opens.
    #[arg(skip = true)]
    #[serde(skip)]
    are_flags: bool,
}

impl StoreSettings {
    /// Opens the store of `--store`. With `replaces_lost`, a new one may take a lost one's place.
    pub(crate) fn open(
        &self,
        door: &Door,
        location: Location,
        default_key: Option<&str>,
        replaces_lost: bool,
    ) -> Result<Store, StartError> {
        let missing = match location.path() {
            _ if self.create_store && replaces_lost => Missing::Replace,
            _ if self.create_store => Missing::Create,
            // Earlier releases knew KMIP's store by its lock file.
            Some(dir) if dir.join("lock").exists() => Missing::Adopt,
            Some(dir)
                if !dir.join(HEAD).try_exists().map_err(|e| StartError::io(&location, &e))? =>
            {
                return Err(StartError::config(format!(
                    "{location} is no store: is its volume mounted? At the first start, give --create-store"
                )));
            }
            _ => Missing::Refuse,
        };
        if location.path().is_some() && self.store_key.is_some() && self.are_flags {
            return Err(StartError::config("--store-key has no effect on a folder: remove it"));
        }
        door.store(location, missing, self.store_key.as_deref().or(default_key))
    }

    pub(crate) fn is_given(&self) -> bool {
        self.store_key.is_some() || self.create_store
    }
}

impl Door {
    /// Opens a store whose marker is in the gateway's state, or still in its home.
    pub(crate) fn store(
        &self,
        location: Location,
        missing: Missing,
        key: Option<&str>,
    ) -> Result<Store, StartError> {
        for warning in location.warnings() {
            tracing::warn!(door = self.name(), "{warning}");
        }
        let claims = Claims::from_pairs([("gateway", self.name())]).expect("is within the limits");
        let key = key.map(|name| StoreKey::new(self.backend().client().with_claims(claims), name));
        Store::inheriting(location, missing, &self.state_path(""), &self.home_path(""), key)
            .map_err(StartError::config)
    }

    /// Keeps the gateway from being ready while `check` fails, and keeps the store's marker current.
    /// Returns a folder's first result. A database's comes later, so that it holds up no start.
    pub(crate) async fn watch_store<F>(
        &self,
        store: &Store,
        check: impl Fn() -> F + Send + Sync + 'static,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), Error>> + Send,
    {
        let (door, store, place) = (self.clone(), store.clone(), store.location().to_string());
        let mut first = Ok(());
        if store.location().path().is_some() {
            first = check().await;
            door.note_store(&place, &first);
        } else {
            door.metrics().set_store_fault(
                door.name(),
                &place,
                Some(format!("{place} is being opened")),
            );
        }
        self.spawn(async move {
            loop {
                let mut checking = pin!(check());
                let result = loop {
                    if let Ok(result) = timeout(STORE_SILENCE, &mut checking).await {
                        break result;
                    }
                    // The search for another server goes on, and may take long.
                    if !door.has_store_fault() {
                        door.note_store(
                            &place,
                            &Err(Error::Away(format!("{place} has not answered"))),
                        );
                    }
                };
                door.note_store(&place, &result);
                store.mark();
                tokio::time::sleep(STORE_CHECK).await;
            }
        });
        first
    }

    /// Returns whether one of this door's stores failed its last check.
    pub(crate) fn has_store_fault(&self) -> bool {
        self.metrics().has_store_fault(self.name())
    }

    fn note_store(&self, place: &str, result: &Result<(), Error>) {
        // A folder that could never be made has lost nothing.
        let fault = result.as_ref().err().filter(|error| !matches!(error, Error::Uncreated(_)));
        if self.metrics().set_store_fault(self.name(), place, fault.map(Error::to_string)) {
            match fault {
                Some(error) => tracing::error!(door = self.name(), %error, "cannot use the store"),
                None => tracing::info!(door = self.name(), store = place, "the store answers"),
            }
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let is_away = matches!(error, Error::Away(_));
        Self::new(if is_away { FailureKind::Unavailable } else { FailureKind::Internal }, error)
    }
}
