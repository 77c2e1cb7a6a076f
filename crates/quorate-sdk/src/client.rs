//! The client, the state that its clones share, and the look-up of keys.

pub(crate) mod builder;
mod disks;
pub(crate) mod knowledge;
mod routing;

use crate::{
    cache::bounded::BoundedCache,
    client::builder::ClientBuilder,
    disk::{
        home::Home, journal::Journal, owner_rule::OwnerPin, pins::Pins, statements::Statements,
    },
    error::Error,
    key::{Key, state::is_local},
    network::{lookout::Lookout, routes::Routes},
    operation::{ecdsa::stock::Stocks, rsa::absences::Absences, sign::pool::NoncePool},
    request::{
        answers::AnswerOpener,
        approval::Approving,
        callers::Callers,
        demands::{CanaryDemands, KnownDemands},
        distances::Distances,
        queue::Queue,
        report::{GrantEnds, Report},
        sharing::{Destination, Sharing},
    },
    trust::state::Trusted,
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{Claims, Cluster, KeyName, KeyVersion, Millis};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// A client of one cluster. Cheap to clone; all clones share keys, sessions and
/// connections.
///
/// | task | start at |
/// | --- | --- |
/// | [open a client](#open-a-client), [look up keys](#look-up-keys) | [`open`](Self::open), [`key`](Self::key) |
/// | [encrypt and decrypt](#encrypt-and-decrypt) | [`encrypt`](Self::encrypt), [`decrypt`](Self::decrypt) |
/// | [process a page of records](#process-a-page-of-records) | [`encrypt_each`](Self::encrypt_each), [`decrypt_each`](Self::decrypt_each) |
/// | [require a key](#require-a-key) when you decrypt | [`requiring_key`](Self::requiring_key) |
/// | [process streams](#encrypt-and-decrypt-streams) | [`encrypt_stream`](Self::encrypt_stream), [`decrypt_stream`](Self::decrypt_stream) |
/// | [get data keys](#get-data-keys) | [`data_key`](Self::data_key), [`unwrap_data_key`](Self::unwrap_data_key) |
/// | sign with [Ed25519](#sign-with-ed25519), [ECDSA](#sign-with-ecdsa) or [RSA](#decrypt-and-sign-with-rsa) | [`sign`](Self::sign), [`sign_ecdsa`](Self::sign_ecdsa), [`sign_rsa`](Self::sign_rsa) |
/// | [sign for other crates](#sign-for-other-crates) | [`signer`](Self::signer) |
/// | [derive secrets](#derive-secrets) | [`derive_version`](Self::derive_version) |
/// | [wrap and unwrap](#wrap-and-unwrap) | [`wrap`](Self::wrap), [`unwrap`](Self::unwrap) |
///
/// The less common tasks follow these: [signing versions](#find-the-versions-that-sign-and-verify),
/// [tokens](#issue-json-web-tokens), [file signatures](#sign-files-for-minisign-ssh-and-git),
/// [certificates](#issue-x509-certificates), [inspection](#inspect-the-cluster-and-its-keys),
/// [audits](#audit-the-uses-of-keys), [canaries](#read-and-publish-canaries),
/// [custody](#show-who-holds-a-key), [proposals](#propose-orders), [approvals](#ask-for-approvals),
/// [mandates](#manage-keys-under-a-mandate) and [the owner's rule](#read-the-owners-rule).
///
/// ```no_run
/// use quorate_sdk::{Client, EncryptionContext};
///
/// # async fn example() -> Result<(), quorate_sdk::Error> {
/// let client = Client::open("quorate-dev/client")?;
/// let context = EncryptionContext::from_pairs([("app", "payroll")])?;
///
/// let key = client.key("demo").await?;
/// let ciphertext = client.encrypt(&key, b"a secret", &context).await?;
/// let plaintext = client.decrypt(&ciphertext, &context).await?;
/// assert_eq!(&plaintext[..], b"a secret");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client(
    pub(crate) Arc<Inner>,
    pub(crate) Arc<Claims>,
    pub(crate) Approving,
    pub(crate) Options,
);

/// The options that a clone passes on to its own clones.
#[derive(Clone, Default)]
pub(crate) struct Options {
    /// The only key under which this clone decrypts.
    pub(crate) required_key: Option<Arc<KeyName>>,
    pub(crate) cache: Option<Arc<BoundedCache>>,
}

/// The state that the clones of a client share.
pub struct Inner {
    pub(crate) identity: IdentityKey,
    pub(crate) trusted: Trusted,
    pub(crate) home: Option<Home>,
    pub(crate) journal: Option<Journal>,
    pub(crate) routes: Routes,
    pub(crate) pins: Pins,
    pub(crate) owner_pin: OwnerPin,
    pub(crate) demands: KnownDemands,
    pub(crate) answers: AnswerOpener,
    pub(crate) nonces: NoncePool,
    pub(crate) stocks: Stocks,
    pub(crate) absences: Absences,
    pub(crate) distances: Distances,
    pub(crate) queue: Queue,
    /// `None` if all calls wait in the order of their arrival.
    pub(crate) callers: Option<Callers>,
    /// `None` if every call has its own request.
    pub(crate) sharing: Option<Sharing>,
    /// Whether requests to wrap keys claim their direction.
    pub(crate) states_directions: bool,
    pub(crate) bundling: Sharing<Destination>,
    pub(crate) canary_demands: CanaryDemands,
    pub(crate) statements: Arc<Statements>,
    pub(crate) grant_ends: GrantEnds,
    pub(crate) timeout: Duration,
    pub(crate) clock: fn() -> Millis,
    /// Whether a client asks as operators do.
    pub(crate) is_reader: std::sync::atomic::AtomicBool,
}

impl Inner {
    /// Returns the time by the client's clock.
    pub fn now(&self) -> Millis {
        (self.clock)()
    }

    /// Returns the home, unless the client keeps all in memory.
    pub fn home(&self) -> Option<&Home> {
        self.home.as_ref()
    }

    /// Returns the pins.
    pub fn pins(&self) -> &Pins {
        &self.pins
    }

    /// Returns what the client knows about silent coordinators.
    pub fn lookout(&self) -> &Arc<Lookout> {
        &self.routes.lookout
    }

    /// Sets whether the client asks as operators do.
    pub fn set_reader(&self, is_reader: bool) {
        self.is_reader.store(is_reader, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns whether the client asks for all that operators read.
    pub fn reads_all(&self) -> bool {
        self.cluster().roster().is_operator(&self.identity.public())
            || self.is_reader.load(std::sync::atomic::Ordering::Relaxed)
    }
}

/// # Open a client
impl Client {
    /// Opens the client of a home directory, which uses the cluster's coordinators. The first call
    /// connects. Use [`Client::builder`] for a sealed identity key or other options.
    ///
    /// Must be called inside a tokio runtime.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), quorate_sdk::Error> {
    /// let client = quorate_sdk::Client::open("quorate-dev/client")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Home`] if the home directory is missing, incomplete or damaged.
    pub fn open(home: impl Into<PathBuf>) -> Result<Self, Error> {
        Self::builder().home(home).build()
    }

    /// Returns a builder for a client with options.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), quorate_sdk::Error> {
    /// use quorate_sdk::Client;
    /// use std::time::Duration;
    ///
    /// let client = Client::builder().home("quorate-dev/client").timeout(Duration::from_secs(3)).build()?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Returns a clone whose requests state these claims about their caller, in place of earlier
    /// claims. The clone shares keys and connections, so a server can make one for each call.
    ///
    /// Nodes log the claims, and grants can require some. No ciphertext is bound to them. Nodes and
    /// coordinators of release 0.1.0 refuse requests with claims.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let claims = quorate_sdk::Claims::from_pairs([("pipeline", "nightly")])?;
    /// let signature = client.with_claims(claims).sign("release", b"v1.2.3").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_claims(&self, claims: Claims) -> Self {
        Self(Arc::clone(&self.0), Arc::new(claims), self.2.clone(), self.3.clone())
    }

    /// Returns the state on which `quorate-operator` builds. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn inner(&self) -> &Inner {
        &self.0
    }

    /// Returns the claims that this client's requests state.
    #[must_use]
    pub fn claims(&self) -> &Claims {
        &self.1
    }

    /// Returns the end of this client's grant for the key of a report, as the nodes last stated it.
    /// Returns `None` if the grant has no end within 30 days.
    #[must_use]
    pub fn grant_ends(&self, report: &Report) -> Option<Millis> {
        self.0.grant_ends.get(&report.epoch?)
    }

    /// Returns the folder of this client's journal, if it keeps one.
    #[must_use]
    pub fn journal(&self) -> Option<&Path> {
        self.0.journal.as_ref().map(|journal| journal.dir.as_path())
    }

    /// Returns the public key by which nodes identify this client.
    #[must_use]
    pub fn identity(&self) -> PublicKey {
        self.0.identity.public()
    }

    /// Returns the newest verified roster chain that the client knows.
    #[must_use]
    pub fn cluster(&self) -> Arc<Cluster> {
        self.0.cluster()
    }
}

/// # Look up keys
impl Client {
    /// Fetches, verifies and pins the newest version of a key, by its name or an alias.
    ///
    /// A key that decrypts or signs comes with its state, which is fetched at the same time, or without a
    /// grant one round trip later. A [retired version](Key#retired-versions) is returned too, and refuses
    /// to encrypt and to verify.
    ///
    /// Each call takes one round trip, and so sees a rotation immediately, unless the client has
    /// [a cache of keys](ClientBuilder::key_cache). In an outage only the first call waits: further ones
    /// return the pins of the keys that were looked up within the last hour, until the cluster answers.
    /// Only a key that awaits deletion is always looked up.
    ///
    /// If the cluster is unreachable, returns the newest pinned version with the last state that the
    /// client saw, so that encryption keeps working for three days. That version may precede a rotation,
    /// even one that made the key hybrid.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let key = client.key("payroll").await?;
    /// println!("{} has version {}", key.name(), key.version());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::UnknownKey`], or [`Error::Verification`] with the party that sent a record which
    /// does not verify or contradicts the pin.
    pub async fn key(&self, name: &str) -> Result<Key, Error> {
        Ok(self.find_key(name, None, is_local).await?.key)
    }

    /// Looks a key up like [`Client::key`], without its state. It is for callers that do not encrypt, or
    /// that follow the state themselves. Not a stable interface.
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    #[doc(hidden)]
    pub async fn key_record(&self, name: &str) -> Result<Key, Error> {
        Ok(self.newest_record(&key_name(name)?).await?.0)
    }

    /// Returns the newest pinned version of a key, by its name or an alias, without asking the
    /// cluster. The key may have been rotated since, and the age of the home's knowledge decides
    /// [whether it encrypts and verifies](Key#retired-versions).
    ///
    /// # Errors
    /// If the name is invalid, or a pin is unreadable or does not verify.
    pub fn pinned_key(&self, name: &str) -> Result<Option<Key>, Error> {
        let key = self.pinned_record(key_name(name)?, None)?;
        Ok(key.map(|key| self.watched(self.0.with_pinned_state(key))))
    }

    pub(crate) fn pinned_record(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
    ) -> Result<Option<Key>, Error> {
        // Keys are pinned under their own names, so an alias needs its pin too.
        let name = self.0.believed_alias(&name)?.unwrap_or(name);
        match version.or(self.0.newest_pin(&name)?) {
            Some(version) => self.0.pinned_key(&name, version),
            None => Ok(None),
        }
    }

    /// Returns one version of a key from its pin, or else fetches, verifies and pins it.
    ///
    /// For a key that decrypts or signs it also fetches the state, as [`Client::key`] does.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let first = client.key_version("payroll", quorate_sdk::KeyVersion::FIRST).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    pub async fn key_version(&self, name: &str, version: KeyVersion) -> Result<Key, Error> {
        let named = key_name(name)?;
        match self.0.known_version(&named, version)? {
            Some(key) if !is_local(&key) => Ok(key),
            _ => Ok(self.find_key(name, Some(version), is_local).await?.key),
        }
    }

    /// Is to [`Client::key_version`] what [`Client::key_record`] is to [`Client::key`]. Not a stable
    /// interface.
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    #[doc(hidden)]
    pub async fn version_record(&self, name: &str, version: KeyVersion) -> Result<Key, Error> {
        let name = key_name(name)?;
        match self.0.known_version(&name, version)? {
            Some(key) => Ok(key),
            None => self.0.named_record(&name, Some(version)).await?,
        }
    }

    /// Returns all versions of a key up to `newest`, ascending. Fetches those that have no pin, and
    /// leaves out [those that are out of reach](Self::unreachable_versions).
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    pub async fn versions(&self, newest: &Key) -> Result<Vec<Key>, Error> {
        Ok(self.versions_and_gaps(newest).await?.0)
    }

    /// Does [`Client::versions`] for a list that others take for the whole. Not a stable interface.
    ///
    /// # Errors
    /// As for [`Client::versions`], and if a version that `is_needed` is out of reach.
    #[doc(hidden)]
    pub async fn whole_versions(
        &self,
        newest: &Key,
        is_needed: impl Fn(KeyVersion) -> bool,
    ) -> Result<Vec<Key>, Error> {
        let (versions, gaps) = self.versions_and_gaps(newest).await?;
        match gaps.into_iter().find(|(version, _)| is_needed(*version)) {
            Some((_, error)) => Err(error),
            None => Ok(versions),
        }
    }

    /// Returns the versions within reach, and the errors of the others, both ascending.
    pub(crate) async fn versions_and_gaps(
        &self,
        newest: &Key,
    ) -> Result<(Vec<Key>, Vec<(KeyVersion, Error)>), Error> {
        let (mut versions, mut gaps) = (Vec::new(), Vec::new());
        for version in (1..newest.version().get()).filter_map(KeyVersion::new) {
            match self.0.key_version(newest.name(), version).await {
                Ok(key) => versions.push(self.tracked_like(key, newest)),
                Err(error) if error.is_key_unreachable() => gaps.push((version, error)),
                // This version's ceremony never finished, and the next version replaced it.
                Err(Error::UnknownKey { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        versions.push(newest.clone());
        Ok((versions, gaps))
    }

    /// Makes a record follow its key's state, if a handle of another version does.
    pub(crate) fn tracked_like(&self, key: Key, other: &Key) -> Key {
        let key = if other.watch().is_some() { self.watched(key) } else { key };
        match other.state() {
            Some(state) => key.with_state(state.clone()),
            None => key,
        }
    }

    /// Returns the versions that an ascending list of a key's versions lacks, and that nodes which do
    /// not answer may hold. A list without gaps costs no call.
    pub async fn unreachable_versions(&self, listed: &[Key]) -> Vec<KeyVersion> {
        let Some(newest) = listed.last() else { return Vec::new() };
        let older = (1..newest.version().get()).filter_map(KeyVersion::new);
        let mut gaps =
            Vec::from_iter(older.filter(|v| listed.binary_search_by_key(v, Key::version).is_err()));
        if !gaps.is_empty() {
            let destroyed =
                Box::pin(self.0.destroyed_versions(newest.name())).await.unwrap_or_default();
            gaps.retain(|version| !destroyed.contains(version));
        }
        let mut unreachable = Vec::new();
        for version in gaps {
            let found = self.0.fresh_version(newest.name(), version).await;
            unreachable.extend(found.is_err_and(|e| e.is_key_unreachable()).then_some(version));
        }
        unreachable
    }

    /// Fetches the roster chain, and keeps it if it extends the known one. The client does this
    /// automatically before it fetches its first key.
    ///
    /// # Errors
    /// [`Error::Verification`] if a party sends a chain that contradicts the known one.
    pub async fn refresh_roster(&self) -> Result<(), Error> {
        self.0.refresh_roster().await
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("identity", &self.identity()).finish_non_exhaustive()
    }
}

impl Inner {
    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        self.trusted.cluster()
    }
}

/// Parses a key's name that a caller has passed.
pub fn key_name(name: &str) -> Result<KeyName, Error> {
    name.parse().map_err(|e: quorate_types::NameError| Error::Invalid(e.to_string()))
}
