//! The key-encryption key, and the identity key under it.

use super::{
    config::KekSource,
    home::{self, HomeError},
    kek_command::KekCommand,
};
use quorate_crypto::{
    IdentityKey,
    envelope::{self, Cost, EnvelopeError},
};
use quorate_store::{Kek, StoreError};
use quorate_types::{
    CodecError,
    armor::{self, Title},
    keyfile::{self, KeyFileError},
    text::{self, Encoding},
};
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::{
    env,
    fs::File,
    path::{Path, PathBuf},
};
use thiserror::Error;
use zeroize::Zeroizing;

/// An error in loading the key-encryption key or the identity.
#[derive(Debug, Error)]
pub enum KekError {
    /// The key file cannot be used.
    #[error(transparent)]
    File(#[from] StoreError),
    /// The passphrase file or the identity file cannot be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The process did not get this credential from systemd.
    #[error(
        "credential {0} is not available: $CREDENTIALS_DIRECTORY is not set (LoadCredential= in the \
         systemd unit) or the name is no plain file name. From a shell, put `systemd-run --pty --uid \
         quorate-node -p LoadCredentialEncrypted={0}:/etc/quorate/{0}.cred` before the command"
    )]
    Credential(String),
    /// The passphrase is too short.
    #[error("{0}: the passphrase must have {MIN_PASSPHRASE} bytes at least")]
    Passphrase(PathBuf),
    /// The identity's file is damaged.
    #[error("{path}: {error}")]
    Armor {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: CodecError,
    },
    /// The identity does not open under this KEK.
    #[error("{path}: {error}")]
    Envelope {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: EnvelopeError,
    },
    /// The sealed content is not an identity.
    #[error("{path}: {error}")]
    Identity {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: KeyFileError,
    },
}

/// The shortest passphrase, in bytes.
pub const MIN_PASSPHRASE: usize = 12;
/// The longest passphrase, in bytes.
const MAX_PASSPHRASE: u64 = 4096;
/// Largest identity file: an envelope in base64.
const MAX_IDENTITY: u64 = 16 * 1024;

/// Whether a node has ever had a store. The seal of the identity file binds this mark, so a node
/// that has lost everything else still refuses to start over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Membership {
    /// `init` has made the identity; no store was ever made.
    New,
    /// The node has joined its cluster.
    Joined,
    /// The node's shares were dealt in a recovery. Earlier releases cannot open such an identity, so
    /// they do not start it either.
    Retired,
}

impl Membership {
    /// Returns the context under which the identity is sealed.
    const fn context(self) -> &'static [u8] {
        match self {
            Self::New => b"quorate node identity key, of a node that has not joined",
            Self::Joined => b"quorate node identity key",
            Self::Retired => b"quorate node identity key, retired by a recovery",
        }
    }
}

/// Fetches the key-encryption key, taking a passphrase file byte for byte. [`unlock`] also
/// understands the file's encoding.
///
/// # Errors
/// [`KekError`].
pub fn load(source: &KekSource) -> Result<Kek, KekError> {
    match source {
        KekSource::File(path) => from_key_file(&handed_over(path)),
        KekSource::Credential(name) => from_key_file(&credential(name)?),
        KekSource::PassphraseFile(path) => {
            passphrase(path, home::read_secret(path, MAX_PASSPHRASE)?)
        }
    }
}

/// Reads the key in a file, or runs the program that the file names.
fn from_key_file(file: &Path) -> Result<Kek, KekError> {
    match KekCommand::from_key_file(file)? {
        Some(command) => command.key().map(Kek::from_bytes),
        None => Ok(Kek::from_file(file)?),
    }
}

/// Returns the file that has the key or names its program, or `None` for a passphrase.
pub(super) fn key_file(source: &KekSource) -> Result<Option<PathBuf>, KekError> {
    match source {
        KekSource::File(path) => Ok(Some(handed_over(path))),
        KekSource::Credential(name) => credential(name).map(Some),
        KekSource::PassphraseFile(_) => Ok(None),
    }
}

/// Fetches the key-encryption key of a new node. A passphrase does not depend on its file's encoding.
pub(crate) fn load_new(source: &KekSource) -> Result<Kek, KekError> {
    if let Some(command) = KekCommand::from_source(source)? {
        return command.fetch_twice();
    }
    let KekSource::PassphraseFile(path) = source else { return load(source) };
    let raw = home::read_secret(path, MAX_PASSPHRASE)?;
    passphrase(path, decoded(&raw).unwrap_or(raw))
}

/// Fetches the key-encryption key of the node whose identity is in the file `identity`.
///
/// # Errors
/// [`KekError`].
pub fn unlock(source: &KekSource, identity: &Path) -> Result<Kek, KekError> {
    let KekSource::PassphraseFile(path) = source else { return load(source) };
    let raw = home::read_secret(path, MAX_PASSPHRASE)?;
    match decoded(&raw).map(|text| passphrase(path, text)) {
        Some(Ok(kek)) if open(identity, &kek).is_ok() => Ok(kek),
        // Release 0.1.0 sealed under the raw bytes, whatever their encoding.
        _ => passphrase(path, raw),
    }
}

/// Converts text in UTF-16 or with a byte-order mark to plain UTF-8. Other bytes give `None`.
fn decoded(raw: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    if Encoding::detect(raw) == (Encoding::Utf8, 0) {
        return None;
    }
    text::decode(raw).ok().map(|text| Zeroizing::new(text.into_bytes()))
}

fn passphrase(path: &Path, mut text: Zeroizing<Vec<u8>>) -> Result<Kek, KekError> {
    // Editors and `echo` append a line ending that is not part of the passphrase.
    while text.last().is_some_and(|b| matches!(b, b'\n' | b'\r')) {
        text.pop();
    }
    if text.len() < MIN_PASSPHRASE {
        return Err(KekError::Passphrase(path.to_owned()));
    }
    Ok(Kek::from_passphrase(text))
}

/// Returns the path itself if it is readable, or else systemd's credential of the same name. A unit
/// with `LoadCredential=kek:/etc/quorate/kek` runs as a user who cannot read the original.
fn handed_over(path: &Path) -> PathBuf {
    if File::open(path).is_ok() {
        return path.to_owned();
    }
    let name = path.file_name().and_then(|name| name.to_str());
    let credential = name.and_then(|name| credential(name).ok()).filter(|file| file.exists());
    // Without a credential keep the original path, so that the error names it.
    credential.unwrap_or_else(|| path.to_owned())
}

fn credential(name: &str) -> Result<PathBuf, KekError> {
    // A name with a separator could point outside the credentials directory.
    let plain = Path::new(name).file_name().is_some_and(|n| n == name);
    match env::var_os("CREDENTIALS_DIRECTORY") {
        Some(dir) if plain => Ok(Path::new(&dir).join(name)),
        _ => Err(KekError::Credential(name.to_owned())),
    }
}

/// Seals an identity under the KEK, as armored text.
pub(crate) fn seal_identity(
    identity: &IdentityKey,
    kek: &Kek,
    cost: &Cost,
    membership: Membership,
) -> Result<String, EnvelopeError> {
    // The context binds the sealed key to the node's membership.
    let sealed = seal(kek, membership.context(), &keyfile::plain_bytes(identity), cost)?;
    Ok(armor::encode(Title::SEALED_IDENTITY, &sealed))
}

pub(super) fn seal(
    kek: &Kek,
    context: &[u8],
    secret: &[u8],
    cost: &Cost,
) -> Result<Vec<u8>, EnvelopeError> {
    let mut rng = UnwrapErr(SysRng);
    match kek {
        Kek::Key(key) => envelope::seal_with_key(key, context, secret, &mut rng),
        Kek::Passphrase(p) => envelope::seal_with_passphrase(p, context, secret, cost, &mut rng),
    }
}

pub(super) fn unseal(
    kek: &Kek,
    context: &[u8],
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, EnvelopeError> {
    match kek {
        Kek::Key(key) => envelope::open_with_key(key, context, sealed),
        Kek::Passphrase(p) => envelope::open_with_passphrase(p, context, sealed, &Cost::FLOOR),
    }
}

/// Changes the mark of an identity file, atomically and durably.
pub(crate) fn mark(
    path: &Path,
    identity: &IdentityKey,
    kek: &Kek,
    membership: Membership,
) -> Result<(), KekError> {
    let sealed = seal_identity(identity, kek, &Cost::DEFAULT, membership)
        .map_err(|error| KekError::Envelope { path: path.to_owned(), error })?;
    Ok(home::replace(path, sealed.as_bytes(), 0o600)?)
}

/// Opens the identity in a file.
///
/// # Errors
/// [`KekError`].
pub fn open_identity(path: &Path, kek: &Kek) -> Result<IdentityKey, KekError> {
    open(path, kek).map(|(identity, _)| identity)
}

/// Opens the identity in a file, and returns whether its node has joined.
pub(crate) fn open(path: &Path, kek: &Kek) -> Result<(IdentityKey, Membership), KekError> {
    // The file is sealed, so unlike the key-encryption key it needs no check of its mode.
    let text = home::read_text(path, MAX_IDENTITY)?;
    let sealed = armor::decode(Title::SEALED_IDENTITY, &text)
        .map_err(|error| KekError::Armor { path: path.to_owned(), error })?;
    let opened = |mark: Membership| unseal(kek, mark.context(), &sealed).map(|key| (key, mark));
    // The mark is only the seal's context, so try each. The usual case comes first, since each
    // attempt with a passphrase runs Argon2id.
    let (secret, membership) = opened(Membership::Joined)
        .or_else(|error| {
            opened(Membership::New).or_else(|_| opened(Membership::Retired)).map_err(|_| error)
        })
        .map_err(|error| KekError::Envelope { path: path.to_owned(), error })?;
    // The key file's parser takes armored text. That copy of the secret is wiped too.
    let plain = Zeroizing::new(armor::encode(Title::IDENTITY, &secret));
    keyfile::read(&plain, None, &Cost::FLOOR)
        .map(|identity| (identity, membership))
        .map_err(|error| KekError::Identity { path: path.to_owned(), error })
}

/// Returns whether a copy of `home` has the key or the passphrase itself. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn lies_in(source: &KekSource, home: &Path) -> bool {
    let (KekSource::File(file) | KekSource::PassphraseFile(file)) = source else { return false };
    // A missing file would be made there.
    let place = file.ancestors().find_map(|path| path.canonicalize().ok());
    let is_inside =
        place.zip(home.canonicalize().ok()).map(|(place, home)| place.starts_with(home));
    let is_program = matches!(super::kek_command::KekCommand::from_source(source), Ok(Some(_)));
    is_inside.unwrap_or(false) && !is_program
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "ci"]
    fn passphrase_opens_in_every_encoding() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("passphrase");
        let identity = dir.path().join("identity.key");
        let source = KekSource::PassphraseFile(file.clone());
        let save = |bytes: &[u8]| home::replace(&file, bytes, 0o600).unwrap();
        let seal = |kek: Kek| {
            let key = IdentityKey::from_seed(&[1; 32]);
            let sealed = seal_identity(&key, &kek, &Cost::FLOOR, Membership::Joined).unwrap();
            home::replace(&identity, sealed.as_bytes(), 0o600).unwrap();
        };
        let opens = || open(&identity, &unlock(&source, &identity).unwrap()).is_ok();
        let marked = "\u{feff}correct horse\r\n";
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();

        save(&wide);
        seal(Kek::from_passphrase(wide[..wide.len() - 1].to_vec()));
        assert!(opens(), "a seal under the raw bytes");
        seal(load_new(&source).unwrap());
        for bytes in [&wide[..], marked.as_bytes(), b"correct horse"] {
            save(bytes);
            assert!(opens(), "{bytes:?}");
        }
        save("\u{feff}another horse".as_bytes());
        assert!(!opens());
    }
}
