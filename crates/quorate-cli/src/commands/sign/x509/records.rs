//! The records of an authority: what it has issued and revoked, and its last revocation list.
//!
//! ```text
//! KEY/issued/SERIAL.pem      KEY is the hash of the public key
//! KEY/revoked/SERIAL.json
//! KEY/last-list.json
//! KEY/origin                 exists if these records began with the root, and says when
//! ```
//!
//! They are in a store: a folder, or a database. A certificate has a record of its own under a
//! random name, so issuing needs no lock. Revocations and lists take turns. A database can end a
//! turn unnoticed, so their writes are also conditional on what they have read.

use crate::{context::Context, error::Failure, time::now};
use clap::{
    Args, ValueEnum,
    builder::{PathBufValueParser, TypedValueParser},
};
use quorate_client::{
    Client, Key, Millis, ecdsa,
    x509::{Document, Revoked, Summary, rcgen::RevocationReason},
};
use quorate_host::durable;
use quorate_records::{Change, Error, Hold, Kind, Location, Missing, Store, StoreKey};
use quorate_types::text;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

/// The place of the records.
#[derive(Debug, Clone, Args)]
pub(crate) struct Place {
    /// The directory, or the database at postgres://USER@HOST/NAME, that records what CAs issue and
    /// revoke (default: `authorities` in the home)
    #[arg(long, env = "QUORATE_CA_RECORDS", hide_env_values = true, value_name = "DIR|URL")]
    #[arg(value_parser = PathBufValueParser::new().map(Location::from))]
    records: Option<Location>,
    /// The key, with the purpose wrap, that guards the database of --records
    #[arg(long, env = "QUORATE_STORE_KEY", value_name = "NAME")]
    store_key: Option<String>,
}

/// The records of one version of a key. They print as their place.
pub(super) struct Records {
    store: Store,
    /// The first part of their names.
    id: String,
}

/// Revocations by their serial numbers.
pub(super) type Revocations = BTreeMap<String, Revocation>;

/// The reason for a revocation (RFC 5280, §5.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Reason {
    KeyCompromise,
    CaCompromise,
    AffiliationChanged,
    Superseded,
    CessationOfOperation,
    PrivilegeWithdrawn,
    // These come only from other programs' lists.
    #[value(hide = true)]
    CertificateHold,
    #[value(hide = true)]
    AaCompromise,
}

/// The record of a revocation.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Revocation {
    pub(super) at: Millis,
    pub(super) reason: Option<Reason>,
    /// The end of the certificate, if it is known.
    pub(super) not_after: Option<Millis>,
}

/// The last revocation list that was signed.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct LastList {
    pub(super) number: u64,
    pub(super) at: Millis,
    pub(super) next_update: Millis,
}

impl Records {
    /// Finds the records of a key, which may not exist yet.
    pub(super) fn find(
        cx: &Context,
        place: &Place,
        client: &Client,
        key: &Key,
    ) -> Result<Self, Failure> {
        let state = || cx.home().map(|home| home.state_dir().to_owned());
        let location = match &place.records {
            Some(location) => location.clone(),
            None => state()?.join(DEFAULT).into(),
        };
        for warning in location.warnings() {
            eprintln!("warning: {warning}");
        }
        let store = if location.path().is_some() {
            if place.store_key.is_some() {
                eprintln!("warning: --store-key has no effect on the folder {location}");
            }
            // Folders of earlier releases have no head. A loss shows when a list is signed.
            Store::new(location, Missing::Ignore, None, None)
        } else {
            let guard = place.store_key.as_ref().map(|name| StoreKey::new(client.clone(), name));
            Store::new(location, Missing::Refuse, Some(&state()?), guard)
        };
        // A name could be an alias, or come back after a recovery. A public key is one authority.
        let id = ecdsa::digest(&key.verifying_key()?.to_spki_der());
        Ok(Self { store: store.map_err(failure)?, id: hex::encode(&id[..16]) })
    }

    /// Returns the revocations that were recorded without `--records` or a state directory.
    pub(super) async fn left_behind(&self, cx: &Context) -> Result<Revocations, Failure> {
        let (home, mut found) = (cx.home()?, Revocations::new());
        let dirs = BTreeSet::from([home.dir(), home.state_dir()].map(|dir| dir.join(DEFAULT)));
        for dir in dirs {
            if self.store.location().path() != Some(&dir) && dir.join(&self.id).exists() {
                let store = Store::new(dir.into(), Missing::Ignore, None, None).map_err(failure)?;
                found.extend(Self { store, id: self.id.clone() }.revocations().await?);
            }
        }
        Ok(found)
    }

    /// Opens the records for new certificates. One that is not recorded could not be listed, and
    /// nobody would know to revoke it.
    pub(super) async fn for_issuing(
        cx: &Context,
        place: &Place,
        client: &Client,
        key: &Key,
    ) -> Result<Self, Failure> {
        let records = Self::find(cx, place, client, key)?;
        if let Some(dir) = records.dir()
            && let Err(error) = lay_out(&dir)
        {
            let is_read_only =
                matches!(error.kind(), ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied);
            if !is_read_only || place.records.is_some() || dir.exists() {
                return Err(Failure::io(dir.display(), &error));
            }
            return Err(Failure::usage(
                "the home is read-only, so the certificate cannot be recorded: name a directory \
                 with --records or QUORATE_CA_RECORDS",
            ));
        }
        // The nodes should sign no certificate that cannot be recorded.
        records.store.check().await.map_err(failure)?;
        Ok(records)
    }

    pub(super) async fn exist(&self) -> Result<bool, Failure> {
        match self.dir() {
            Some(dir) => Ok(dir.exists()),
            None => Ok(!self.names("").await?.is_empty()),
        }
    }

    /// Notes that a root was made here, so that the first list needs no earlier one.
    pub(super) async fn mark_origin(&self) -> Result<(), Failure> {
        let _turn = self.take_turn().await?;
        if self.origin().await?.is_some() {
            return Ok(());
        }
        let origin = self.put_json(ORIGIN, json!({ "at": now().0 }));
        self.replace(&[origin], None, |_| Some(())).await
    }

    /// Returns the time at which the authority began here; zero if an earlier release has noted it.
    pub(super) async fn origin(&self) -> Result<Option<Millis>, Failure> {
        let time = |bytes: &[u8]| parse_json(bytes)?["at"].as_u64().map(Millis);
        self.read(ORIGIN, |bytes| Some(time(bytes).unwrap_or_default())).await
    }

    /// Returns whether the authority has begun here, or has signed a list from these records.
    pub(super) async fn are_established(&self) -> Result<bool, Failure> {
        Ok(self.origin().await?.is_some() || self.last_list().await?.is_some())
    }

    /// Waits for other revocations and lists. The turn ends with the hold, or with the process.
    pub(super) async fn take_turn(&self) -> Result<Hold, Failure> {
        if let Some(dir) = self.dir() {
            lay_out(&dir).map_err(|error| Failure::io(dir.display(), &error))?;
        }
        self.store.hold(&self.name("lock")).await.map_err(failure)
    }

    pub(super) async fn add(&self, certificate: &Document) -> Result<(), Failure> {
        let serial = serial_text(&Summary::parse(certificate.der())?.serial);
        let change = Change::put(self.name(&ISSUED.name(&serial)), certificate.to_pem());
        self.store.write(&[change]).await.map_err(failure)?;
        self.store.mark();
        Ok(())
    }

    /// Returns the file of a certificate, which a database does not have.
    pub(super) fn certificate_path(&self, serial: &str) -> Option<PathBuf> {
        Some(self.dir()?.join(ISSUED.name(serial)))
    }

    /// Reads a certificate as `parse` does.
    pub(super) async fn certificate<T>(
        &self,
        serial: &str,
        parse: fn(&[u8]) -> Result<T, quorate_client::Error>,
    ) -> Result<Option<T>, Failure> {
        self.read(&ISSUED.name(serial), |bytes| parse(bytes).ok()).await
    }

    /// Returns those of these certificates that are recorded.
    pub(super) async fn certificates(
        &self,
        serials: &[String],
    ) -> Result<BTreeMap<String, Summary>, Failure> {
        self.read_all(ISSUED, serials, |bytes| Summary::parse(bytes).ok()).await
    }

    pub(super) async fn issued(&self) -> Result<Vec<String>, Failure> {
        self.serials(ISSUED).await
    }

    pub(super) async fn revocation(&self, serial: &str) -> Result<Option<Revocation>, Failure> {
        self.read(&REVOKED.name(serial), Revocation::parse).await
    }

    pub(super) async fn revocations(&self) -> Result<Revocations, Failure> {
        self.read_all(REVOKED, &self.serials(REVOKED).await?, Revocation::parse).await
    }

    /// Records revocations, each in place of `earlier`.
    pub(super) async fn revoke(
        &self,
        revocations: &Revocations,
        earlier: Option<Revocation>,
    ) -> Result<(), Failure> {
        let change = |(serial, revocation): (&String, &Revocation)| {
            let fields = json!({
                "at": revocation.at.0,
                "reason": revocation.reason.map(Reason::word),
                "not_after": revocation.not_after.map(|end| end.0),
            });
            self.put_json(&REVOKED.name(serial), fields)
        };
        let changes: Vec<_> = revocations.iter().map(change).collect();
        self.replace(&changes, earlier, Revocation::parse).await
    }

    pub(super) async fn last_list(&self) -> Result<Option<LastList>, Failure> {
        self.read(LAST_LIST, LastList::parse).await
    }

    /// Records a list, unless the last list or the revocations from which it was made have changed.
    pub(super) async fn note_list(
        &self,
        list: LastList,
        last: Option<LastList>,
        revocations: &Revocations,
    ) -> Result<(), Failure> {
        if self.revocations().await? != *revocations {
            return Err(overtaken(self));
        }
        let LastList { number, at, next_update } = list;
        let fields = json!({ "number": number, "at": at.0, "next_update": next_update.0 });
        self.replace(&[self.put_json(LAST_LIST, fields)], last, LastList::parse).await
    }

    fn dir(&self) -> Option<PathBuf> {
        Some(self.store.location().path()?.join(&self.id))
    }

    fn name(&self, rest: &str) -> String {
        format!("{}/{rest}", self.id)
    }

    async fn names(&self, prefix: &str) -> Result<Vec<String>, Failure> {
        self.store.names(Kind::Authorities, &self.name(prefix)).await.map_err(failure)
    }

    async fn serials(&self, series: Series) -> Result<Vec<String>, Failure> {
        let names = self.names(series.folder).await?;
        let serials = names.iter().filter_map(|name| series.serial(name));
        Ok(serials.filter(|serial| hex::decode(serial).is_ok()).map(str::to_owned).collect())
    }

    async fn read<T>(
        &self,
        rest: &str,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        let name = self.name(rest);
        let bytes = self.store.get(&name).await.map_err(failure)?;
        self.store.mark();
        bytes.map(|bytes| parse(&bytes).ok_or_else(|| self.damaged(&name))).transpose()
    }

    async fn read_all<T>(
        &self,
        series: Series,
        serials: &[String],
        parse: fn(&[u8]) -> Option<T>,
    ) -> Result<BTreeMap<String, T>, Failure> {
        let mut found = BTreeMap::new();
        for chunk in serials.chunks(CHUNK) {
            let names: Vec<String> = chunk.iter().map(|s| self.name(&series.name(s))).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            for record in self.store.get_all(&names).await.map_err(failure)? {
                // Skipping a damaged revocation would make its certificate valid again.
                let parsed = series.serial(&record.name).zip(parse(&record.value));
                let (serial, value) = parsed.ok_or_else(|| self.damaged(&record.name))?;
                found.insert(serial.to_owned(), value);
            }
        }
        Ok(found)
    }

    fn put_json(&self, rest: &str, mut fields: Value) -> Change {
        fields["format"] = FORMAT.into();
        Change::put(self.name(rest), format!("{fields}\n"))
    }

    /// Writes records that must still be `earlier`, as `parse` reads them.
    async fn replace<T: Copy + PartialEq>(
        &self,
        changes: &[Change],
        earlier: Option<T>,
        parse: fn(&[u8]) -> Option<T>,
    ) -> Result<(), Failure> {
        for chunk in changes.chunks(CHUNK) {
            let written = self.store.write_if(chunk, |value| value.map(parse) == earlier.map(Some));
            if !written.await.map_err(failure)? {
                return Err(overtaken(self));
            }
        }
        // The next command then notices a database that has lost this write.
        self.store.mark();
        Ok(())
    }

    fn damaged(&self, name: &str) -> Failure {
        let record = match self.store.location().path() {
            Some(root) => root.join(name).display().to_string(),
            None => format!("{name} in {self}"),
        };
        Failure::new(format!("{record} is damaged, or from a later release: restore it"))
    }
}

impl fmt::Display for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.dir() {
            Some(dir) => write!(f, "{}", dir.display()),
            None => write!(f, "{}", self.store.location()),
        }
    }
}

/// The records that are named by serial numbers.
#[derive(Clone, Copy)]
struct Series {
    folder: &'static str,
    suffix: &'static str,
}

impl Series {
    fn name(self, serial: &str) -> String {
        format!("{}{serial}{}", self.folder, self.suffix)
    }

    fn serial(self, name: &str) -> Option<&str> {
        name.rsplit_once('/')?.1.strip_suffix(self.suffix)
    }
}

impl LastList {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let json = parse_json(bytes)?;
        Some(Self {
            number: json["number"].as_u64()?,
            at: Millis(json["at"].as_u64()?),
            next_update: Millis(json["next_update"].as_u64()?),
        })
    }
}

impl Revocation {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let json = parse_json(bytes)?;
        let reason = json["reason"].as_str().map(|word| Reason::from_str(word, false));
        Some(Self {
            at: Millis(json["at"].as_u64()?),
            reason: reason.transpose().ok()?,
            not_after: json["not_after"].as_u64().map(Millis),
        })
    }

    pub(super) fn to_entry(self, serial: &str) -> Revoked {
        let serial = hex::decode(serial).expect("serial numbers are listed in hexadecimal digits");
        let mut entry = Revoked::new(serial, self.at);
        entry.reason = self.reason.map(Reason::code);
        entry
    }
}

impl Reason {
    pub(super) fn from_entry(entry: &Revoked) -> Option<Self> {
        Self::value_variants().iter().copied().find(|reason| Some(reason.code()) == entry.reason)
    }

    pub(super) fn word(self) -> String {
        self.to_possible_value().expect("no reason is skipped").get_name().to_owned()
    }

    fn code(self) -> RevocationReason {
        match self {
            Self::KeyCompromise => RevocationReason::KeyCompromise,
            Self::CaCompromise => RevocationReason::CaCompromise,
            Self::AffiliationChanged => RevocationReason::AffiliationChanged,
            Self::Superseded => RevocationReason::Superseded,
            Self::CessationOfOperation => RevocationReason::CessationOfOperation,
            Self::PrivilegeWithdrawn => RevocationReason::PrivilegeWithdrawn,
            Self::CertificateHold => RevocationReason::CertificateHold,
            Self::AaCompromise => RevocationReason::AaCompromise,
        }
    }
}

/// Returns a serial number as `openssl x509 -serial` prints it.
pub(super) fn serial_text(serial: &[u8]) -> String {
    let zeros = serial.iter().take_while(|byte| **byte == 0).count();
    hex::encode_upper(&serial[zeros.min(serial.len().saturating_sub(1))..])
}

pub(super) fn overtaken(place: impl fmt::Display) -> Failure {
    Failure::new(format!("another command has changed {place} meanwhile: run this one again"))
}

/// Makes an authority's folders, which shows early whether they can be written.
fn lay_out(dir: &Path) -> io::Result<()> {
    let create = |name: &str| durable::create_folder(&dir.join(name.trim_end_matches('/')));
    create(ISSUED.folder).and_then(|()| create(REVOKED.folder))
}

fn parse_json(bytes: &[u8]) -> Option<Value> {
    let json: Value = serde_json::from_str(&text::decode(bytes).ok()?).ok()?;
    (json["format"] == FORMAT).then_some(json)
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Setting(_) => Failure::usage(error),
        _ => Failure::new(error),
    }
}

const ISSUED: Series = Series { folder: "issued/", suffix: ".pem" };
const REVOKED: Series = Series { folder: "revoked/", suffix: ".json" };
const DEFAULT: &str = "authorities";
const ORIGIN: &str = "origin";
const LAST_LIST: &str = "last-list.json";
const FORMAT: u64 = 1;
/// The records of one round trip to a database: about a megabyte of certificates.
const CHUNK: usize = 1000;
