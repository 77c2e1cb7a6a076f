//! Makes the home of a node's successor, and the offer from which operators plan a recovery.

use super::{DiskSummary, RecoveryError, disk, offered, old_home::OldHome, paths};
use crate::setup::{
    config::{self, Config, KekSource},
    enrol::{EnrolError, MAX_ROSTER},
    home::{self, HomeError},
    init::{CARD, InitOptions, init},
    kek::{self, Membership},
    receiving, restrictions,
};
use quorate_recovery::{Berth, Manifest, Remains, SignedBerth};
use quorate_types::{
    Endpoint, Format, Hash, Jurisdiction, NodeCard, NodeEntry, NodeIndex, PartyName, ProviderName,
    armor::{self, Title},
};
use std::{
    fs,
    net::SocketAddr,
    path::{self, Path, PathBuf},
};

/// The settings of `node.toml` that belong to one home, or that [`init`] writes.
const OWN_SETTINGS: [&str; 7] =
    ["identity", "kek", "roster", "orders", "store", "listen", "metrics_listen"];

/// The new home. A setting that is `None` is taken from the first old home.
#[derive(Clone, Debug, Default)]
pub struct NewHome {
    /// The directory.
    pub home: PathBuf,
    /// The node's name in the roster.
    pub name: Option<PartyName>,
    /// The index of the node that it succeeds.
    pub index: Option<NodeIndex>,
    /// The address that others dial.
    pub endpoint: Option<Endpoint>,
    /// The company that runs the machine.
    pub provider: Option<ProviderName>,
    /// The country in which the provider is based.
    pub home_jurisdiction: Option<Jurisdiction>,
    /// The country in which the machine is located.
    pub location: Option<Jurisdiction>,
    /// The listen address. It is inherited only together with the endpoint.
    pub listen: Option<SocketAddr>,
    /// The address for metrics.
    pub metrics_listen: Option<SocketAddr>,
    /// The key-encryption key. It is required, unless the old one lies outside its home.
    pub kek: Option<KekSource>,
}

/// What [`prepare`] has written.
#[derive(Debug)]
#[non_exhaustive]
pub struct Offer {
    /// The new node.
    pub node: Option<NodeEntry>,
    /// The code of the whole offer, which each operator enters before signing.
    pub code: Option<Hash>,
    /// The old homes.
    pub disks: Vec<DiskSummary>,
    /// What the administrator should know.
    pub warnings: Vec<String>,
    /// The one of these warnings that asks for an archive in the new home.
    pub archive_warning: Option<String>,
}

/// Prepares a new home unless it is prepared, and writes to `out` its berth and what the old homes
/// hold. The old homes stay unchanged.
///
/// # Errors
/// [`RecoveryError`]. If an old home cannot be opened, nothing is written.
pub fn prepare(
    new: Option<&NewHome>,
    from: &[PathBuf],
    out: &Path,
) -> Result<Offer, RecoveryError> {
    if new.is_none() && from.is_empty() {
        return Err(RecoveryError::Nothing);
    }
    check_replaceable(out)?;
    let mut offer = Offer {
        node: None,
        code: None,
        disks: Vec::new(),
        warnings: Vec::new(),
        archive_warning: None,
    };
    let old = OldHome::open_all(from, |warning| offer.warnings.push(warning))?;
    let (mut remains, mut subject) = (Remains::default(), Hash::default());
    if let Some(folder) = out.parent() {
        fs::create_dir_all(folder).map_err(HomeError::io("create", folder))?;
    }
    if let Some(new) = new {
        if is_half_prepared(&new.home) {
            return Err(RecoveryError::HalfPrepared(new.home.clone()));
        }
        if !new.home.join(config::FILE).exists() {
            create(new, old.first())?;
            offer.archive_warning = archive_warning(new, &old);
            offer.warnings.extend(offer.archive_warning.clone());
        }
        let berth = berth(new, &old)?;
        offer.node = Some(berth.body().entry.clone());
        subject = berth.body().code();
        remains.add(&berth);
    }
    for old in &old {
        let shares = old.shares();
        let mut listed = disk::list(&old.store, &old.identity, &old.cluster, &shares);
        offer.warnings.extend(old.warnings());
        let node = old.identity.public();
        offer.warnings.extend(restrictions::offer(&old.path, &old.cluster, &node, &mut listed));
        remains.append(listed);
        offer.disks.push(old.summary(shares.len()));
    }
    let manifest = Manifest::new(subject, &remains);
    new.iter().try_for_each(|new| offered::note(&new.home, &manifest))?;
    offer.code = Some(manifest.code());
    remains.add(&manifest);
    home::replace(out, &remains.to_volume(), 0o644)?;
    Ok(offer)
}

/// Refuses to overwrite anything but a volume, so that a mistyped path costs no key file.
fn check_replaceable(out: &Path) -> Result<(), HomeError> {
    let is_volume = out.extension().is_some_and(|extension| extension == "qvol");
    if is_volume { Ok(()) } else { home::must_be_free(out) }
}

/// Returns whether [`init`] has written an identity, and not the card that comes last.
fn is_half_prepared(home: &Path) -> bool {
    let has = |name: &str| home.join(name).exists();
    has("identity.key") && ![CARD, "receiving.key", "roster.json", "store"].into_iter().any(has)
}

fn create(new: &NewHome, old: Option<&OldHome>) -> Result<(), RecoveryError> {
    init(&options(new, old)?)?;
    let Some(old) = old else { return Ok(()) };
    Ok(inherit_settings(&old.path, &new.home)?)
}

fn archive_warning(new: &NewHome, old: &[OldHome]) -> Option<String> {
    old.iter().any(|old| old.path.join("archive.toml").exists()).then(|| {
        format!(
            "archive.toml was not copied: the new node begins a new log, which needs a place of its \
             own. Write {} with another folder or command",
            new.home.join("archive.toml").display()
        )
    })
}

fn options(new: &NewHome, old: Option<&OldHome>) -> Result<InitOptions, RecoveryError> {
    fn choose<T: Clone>(
        given: Option<&T>,
        inherited: Option<&T>,
        option: &'static str,
    ) -> Result<T, RecoveryError> {
        given.or(inherited).cloned().ok_or(RecoveryError::Missing(option))
    }
    let (entry, config) = (old.map(|old| &old.entry), old.map(|old| &old.config));
    let defaults = InitOptions::new(
        new.home.clone(),
        choose(new.name.as_ref(), entry.map(|e| &e.name), "name")?,
        choose(new.endpoint.as_ref(), entry.map(|e| &e.endpoint), "endpoint")?,
        choose(new.provider.as_ref(), entry.map(|e| &e.provider), "provider")?,
        choose(new.home_jurisdiction.as_ref(), entry.map(|e| &e.home), "home-jurisdiction")?,
        choose(new.location.as_ref(), entry.map(|e| &e.location), "location")?,
        new.kek.clone().or_else(|| outside_kek(old?)).ok_or(RecoveryError::NoKek)?,
    );
    let has_same_endpoint = entry.is_some_and(|entry| entry.endpoint == defaults.endpoint);
    Ok(InitOptions {
        index: choose(new.index.as_ref(), entry.map(|e| &e.index), "index")?,
        listen: new.listen.or(config.filter(|_| has_same_endpoint).map(|config| config.listen)),
        metrics_listen: new.metrics_listen.or(config.and_then(|config| config.metrics_listen)),
        ..defaults
    })
}

/// Returns the old KEK if it lies outside every home, since old homes are moved and erased. A new one
/// beside the store would protect less.
fn outside_kek(old: &OldHome) -> Option<KekSource> {
    let outside = |file: &Path| {
        // A link in the old home goes with that home, so the new one names its target.
        let is_in_old_home = file.starts_with(&old.path);
        let file = if is_in_old_home { file.canonicalize() } else { path::absolute(file) };
        file.ok().filter(|file| paths::enclosing_home(file).is_none())
    };
    match &old.config.kek {
        KekSource::File(file) => outside(file).map(KekSource::File),
        KekSource::PassphraseFile(file) => outside(file).map(KekSource::PassphraseFile),
        KekSource::Credential(name) => Some(KekSource::Credential(name.clone())),
    }
}

/// Copies the limits and the settings of logging.
fn inherit_settings(old: &Path, new: &Path) -> Result<(), HomeError> {
    let read = |home: &Path| home::read_text(&home.join(config::FILE), MAX_ROSTER);
    // `Config::load` has parsed the same text.
    let settings: toml::Table = toml::from_str(&read(old)?).unwrap_or_default();
    let mut text = read(new)?;
    for (key, value) in settings.iter().filter(|(key, _)| !OWN_SETTINGS.contains(&key.as_str())) {
        text.push_str(&format!("{key} = {value}\n"));
    }
    home::replace(&new.join(config::FILE), text.as_bytes(), 0o600)
}

/// Signs the berth of a home, and draws its receiving key if it has none yet.
fn berth(new: &NewHome, old: &[OldHome]) -> Result<SignedBerth, RecoveryError> {
    let config = Config::load(&new.home)?;
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let (identity, membership) = kek::open(&config.identity, &kek)?;
    let is_old = old.iter().any(|old| old.identity.public() == identity.public());
    let key = match (receiving::read(&new.home, &kek)?, membership) {
        (Some(key), Membership::New | Membership::Joined) if !is_old => key,
        (None, Membership::New) if !is_old => receiving::create(&new.home, &kek)?,
        _ => return Err(RecoveryError::NotNew(new.home.clone())),
    };
    let entry = NodeEntry { identity: identity.public(), ..read_card(&new.home)? };
    check_options(new, &entry)?;
    Ok(SignedBerth::sign(Berth { entry, key: key.public() }, &identity))
}

fn read_card(home: &Path) -> Result<NodeEntry, EnrolError> {
    let path = home.join(CARD);
    let bytes = armor::decode(Title::NODE, &home::read_text(&path, MAX_ROSTER)?);
    let card = bytes.and_then(|bytes| NodeCard::from_bytes(&bytes));
    Ok(card.map_err(|error| EnrolError::Codec { path, error })?.entry)
}

/// Refuses options that a prepared home would silently ignore.
fn check_options(new: &NewHome, entry: &NodeEntry) -> Result<(), RecoveryError> {
    fn differs<T: PartialEq>(given: Option<&T>, kept: &T) -> bool {
        given.is_some_and(|given| given != kept)
    }
    let options = [
        ("name", differs(new.name.as_ref(), &entry.name)),
        ("index", differs(new.index.as_ref(), &entry.index)),
        ("endpoint", differs(new.endpoint.as_ref(), &entry.endpoint)),
        ("provider", differs(new.provider.as_ref(), &entry.provider)),
        ("home-jurisdiction", differs(new.home_jurisdiction.as_ref(), &entry.home)),
        ("location", differs(new.location.as_ref(), &entry.location)),
    ];
    match options.into_iter().find(|(_, differs)| *differs) {
        Some((option, _)) => Err(RecoveryError::Differs(new.home.clone(), option)),
        None => Ok(()),
    }
}
