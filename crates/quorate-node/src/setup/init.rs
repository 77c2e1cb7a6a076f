//! Creates a node's home. Its keys are generated on its own machine and never leave it.

use super::{
    config::{self, KekSource},
    home::{self, HomeError},
    kek::{self, KekError, Membership},
};
use quorate_crypto::{
    IdentityKey,
    envelope::{Cost, EnvelopeError},
};
use quorate_rpc::everywhere;
use quorate_store::{Kek, StoreError};
use quorate_types::{
    Endpoint, Jurisdiction, NodeCard, NodeEntry, NodeIndex, PartyName, ProviderName,
    armor::{self, Title},
};
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};
use thiserror::Error;

/// The file in a home with the node's card, its public part.
pub const CARD: &str = "node.card";

/// An error in creating a home.
#[derive(Debug, Error)]
pub enum InitError {
    /// A file exists already, or cannot be written.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The key-encryption key cannot be loaded.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// The file for the key-encryption key cannot be created.
    #[error(transparent)]
    KekFile(#[from] StoreError),
    /// The identity cannot be sealed.
    #[error(transparent)]
    Seal(#[from] EnvelopeError),
}

/// The settings of a new node.
#[derive(Clone, Debug)]
pub struct InitOptions {
    /// The directory to create. It may exist, but must not contain a node's files.
    pub home: PathBuf,
    /// The node's name in the roster.
    pub name: PartyName,
    /// The address that others dial.
    pub endpoint: Endpoint,
    /// The company that runs the machine.
    pub provider: ProviderName,
    /// The country in which the provider is based.
    pub home_jurisdiction: Jurisdiction,
    /// The country in which the machine is located.
    pub location: Jurisdiction,
    /// The index that the node would like; the operators decide.
    pub index: NodeIndex,
    /// The listen address; by default all interfaces, on the endpoint's port.
    pub listen: Option<SocketAddr>,
    /// The address for metrics, if they are wanted.
    pub metrics_listen: Option<SocketAddr>,
    /// The key that seals the identity and the store. A missing key file is created.
    pub kek: KekSource,
    /// A path for a second copy of the node's card.
    pub public_out: Option<PathBuf>,
}

impl InitOptions {
    /// Returns options with 1 as the preferred index. A relative path in `kek` begins at the home,
    /// so that every copy of the home opens its shares.
    #[must_use]
    pub fn new(
        home: impl Into<PathBuf>,
        name: PartyName,
        endpoint: Endpoint,
        provider: ProviderName,
        home_jurisdiction: Jurisdiction,
        location: Jurisdiction,
        kek: KekSource,
    ) -> Self {
        Self {
            home: home.into(),
            name,
            endpoint,
            provider,
            home_jurisdiction,
            location,
            index: NodeIndex::new(1).expect("1 is not 0"),
            listen: None,
            metrics_listen: None,
            kek,
            public_out: None,
        }
    }
}

/// Creates a node's home: the key-encryption key unless it exists, the sealed identity key,
/// `node.toml` and the card. Returns the card, which operators put into the roster.
///
/// A crash on the way leaves a home that the next attempt refuses: nobody has seen its
/// identity, so it can be removed.
///
/// # Errors
/// [`InitError`]; existing files are left unchanged.
pub fn init(options: &InitOptions) -> Result<NodeCard, InitError> {
    let toml = options.home.join(config::FILE);
    let identity_file = options.home.join("identity.key");
    // Check all paths before the first write, so that a refusal leaves nothing behind.
    for path in [Some(&toml), Some(&identity_file), options.public_out.as_ref()] {
        path.map_or(Ok(()), |p| home::must_be_free(p))?;
    }
    home::make_dir(&options.home)?;
    let kek = kek_of(options)?;

    let identity = IdentityKey::generate(&mut UnwrapErr(SysRng));
    let sealed = kek::seal_identity(&identity, &kek, &Cost::DEFAULT, Membership::New)?;
    let card = NodeCard::sign(entry(options, &identity), &identity);
    home::write_new(&identity_file, sealed.as_bytes(), 0o600)?;
    home::write_new(&toml, toml_text(options).as_bytes(), 0o600)?;
    // Publish the card last: the identity that it names must be durable by then.
    let text = armor::write(Title::NODE, &card);
    if let Some(path) = &options.public_out {
        home::write_new(path, text.as_bytes(), 0o644)?;
    }
    home::replace(&options.home.join(CARD), text.as_bytes(), 0o644)?;
    Ok(card)
}

fn kek_of(options: &InitOptions) -> Result<Kek, InitError> {
    // Resolve the paths as `Config::load` will, so that the start finds the same file.
    let source = match &options.kek {
        KekSource::File(path) => KekSource::File(options.home.join(path)),
        KekSource::PassphraseFile(path) => KekSource::PassphraseFile(options.home.join(path)),
        KekSource::Credential(name) => KekSource::Credential(name.clone()),
    };
    // A user who cannot see the file may have it as systemd's credential.
    if let KekSource::File(path) = &source
        && !kek::key_file(&source)?.is_some_and(|file| file.exists())
    {
        path.parent().map_or(Ok(()), home::make_dir)?;
        return Ok(Kek::generate_file(path)?);
    }
    Ok(kek::load_new(&source)?)
}

fn entry(options: &InitOptions, identity: &IdentityKey) -> NodeEntry {
    NodeEntry {
        index: options.index,
        name: options.name.clone(),
        endpoint: options.endpoint.clone(),
        provider: options.provider.clone(),
        location: options.location.clone(),
        home: options.home_jurisdiction.clone(),
        identity: identity.public(),
    }
}

fn toml_text(options: &InitOptions) -> String {
    // Let the TOML library quote the values, since paths can contain any character.
    let quoted = |s: &str| toml::Value::String(s.to_owned()).to_string();
    let path = |p: &Path| quoted(&p.to_string_lossy());
    let kek = match &options.kek {
        KekSource::File(p) => format!("{{ file = {} }}", path(p)),
        KekSource::PassphraseFile(p) => format!("{{ passphrase-file = {} }}", path(p)),
        KekSource::Credential(name) => format!("{{ credential = {} }}", quoted(name)),
    };
    let endpoint = &options.endpoint;
    let listen = options.listen.unwrap_or_else(|| everywhere(endpoint.as_str(), endpoint.port()));
    let mut text = format!(
        "# Node {}. `quorate-node config` prints every key with its manual and default.\n\
         listen = \"{listen}\"\nkek = {kek}\n",
        options.name
    );
    if let Some(metrics) = options.metrics_listen {
        text.push_str(&format!("metrics_listen = \"{metrics}\"\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::config::Config;
    use std::{fs, os::unix::fs::PermissionsExt};

    fn options(home: &Path) -> InitOptions {
        InitOptions::new(
            home,
            PartyName::new("node-1").unwrap(),
            Endpoint::new("node-1.example.org:7401").unwrap(),
            ProviderName::new("Nordlys Cloud").unwrap(),
            Jurisdiction::new("US").unwrap(),
            Jurisdiction::new("DE").unwrap(),
            KekSource::File("kek".into()),
        )
    }

    #[test]
    fn home_is_private_and_created_only_once() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().join("n");
        let card = init(&options(&home)).unwrap();
        for (file, mode) in [("", 0o700), ("kek", 0o400), ("identity.key", 0o600)] {
            let meta = fs::metadata(home.join(file)).unwrap();
            assert_eq!(meta.permissions().mode() & 0o777, mode, "{file}");
        }
        let config = Config::load(&home).unwrap();
        assert_eq!(config.listen.to_string(), "[::]:7401");
        let key = kek::open_identity(&config.identity, &kek::load(&config.kek).unwrap()).unwrap();
        assert_eq!(key.public(), card.entry.identity);

        let before = fs::read(home.join("identity.key")).unwrap();
        assert!(matches!(init(&options(&home)), Err(InitError::Home(HomeError::Exists { .. }))));
        assert_eq!(fs::read(home.join("identity.key")).unwrap(), before);
        // Text, armored, with nothing of the seed in it.
        let seed = key.seed();
        assert!(!before.windows(8).any(|w| w == &seed[..8]));
    }

    #[test]
    fn wrong_or_exposed_kek_opens_no_identity() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().join("n");
        init(&options(&home)).unwrap();
        let other = Kek::generate_file(&dir.path().join("other")).unwrap();
        let refused = kek::open_identity(&home.join("identity.key"), &other);
        assert!(matches!(refused, Err(KekError::Envelope { .. })), "{refused:?}");
        fs::set_permissions(home.join("kek"), fs::Permissions::from_mode(0o644)).unwrap();
        assert!(kek::load(&KekSource::File(home.join("kek"))).is_err());
    }
}
