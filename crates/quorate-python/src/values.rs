//! The values that pass between Python and the SDK. Contexts, keys, states and grants pass in their
//! canonical bytes, which both sides can read.

use crate::failure::{Failure, indices};
use pyo3::{
    buffer::PyBuffer,
    prelude::*,
    types::{PyBytes, PyMemoryView},
};
use quorate_sdk::{
    Candidates, Client, CodecError, Error, Format, Key, KeyVersion, Report,
    rsa::{Oaep, OaepHash},
    types::{Part, Reader, Writer},
};
use std::{convert::Infallible, num::NonZeroU32};
use zeroize::Zeroizing;

/// A key's name or alias, and perhaps a version.
pub(crate) type Named = (String, Option<NonZeroU32>);
/// The name, version and public key of Python's `Key`.
pub(crate) type Handle = (String, NonZeroU32, Vec<u8>);
/// The canonical bytes of an encryption context.
pub(crate) type Label = Vec<u8>;
/// The label of a ciphertext, and perhaps the key that it must be under.
pub(crate) type Reading = (Label, Option<String>);

/// A copy of a caller's bytes, or bytes for a caller. It is wiped on drop.
#[derive(Default)]
pub(crate) struct Secret(pub(crate) Zeroizing<Vec<u8>>);

impl Secret {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        Self(Zeroizing::new(bytes.to_vec()))
    }
}

impl AsRef<[u8]> for Secret {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl<'a, 'py> FromPyObject<'a, 'py> for Secret {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(bytes) = object.cast::<PyBytes>() {
            return Ok(Self::new(bytes.as_bytes()));
        }
        if let Ok(buffer) = PyBuffer::<u8>::get(&object) {
            return Ok(Self(Zeroizing::new(buffer.to_vec(object.py())?)));
        }
        // Buffers of other items, such as those of `ctypes` and `array`, count as their bytes.
        let bytes = PyMemoryView::from(&object)?.call_method0("tobytes")?;
        Ok(Self::new(bytes.cast::<PyBytes>()?.as_bytes()))
    }
}

impl<'py> IntoPyObject<'py> for Secret {
    type Target = PyBytes;
    type Output = Bound<'py, PyBytes>;
    type Error = Infallible;

    fn into_pyobject(self, py: Python<'py>) -> Result<Bound<'py, PyBytes>, Infallible> {
        Ok(PyBytes::new(py, &self.0))
    }
}

/// The fields of Python's `Oaep`: the hash, that of MGF1, and the label.
#[derive(FromPyObject)]
pub(crate) struct OaepFields(String, String, Secret);

impl OaepFields {
    pub(crate) fn parse(&self) -> Result<Oaep, Failure> {
        let Self(hash, mgf1, label) = self;
        let named = |name: &str| name.parse::<OaepHash>().map_err(Failure::invalid);
        Ok(Oaep::new(named(hash)?).with_mgf1(named(mgf1)?).with_label(label.as_ref()))
    }
}

/// The result of one item of a batch.
#[derive(IntoPyObject)]
pub(crate) enum Opened {
    Plaintext(Secret),
    Failed(Failure),
}

impl Opened {
    /// Callers tell a failed item from a plaintext by `CiphertextError`, so any other error fails the
    /// whole batch.
    pub(crate) fn new(result: Result<Zeroizing<Vec<u8>>, Error>) -> Result<Self, Failure> {
        match result {
            Ok(plaintext) => Ok(Self::Plaintext(Secret(plaintext))),
            Err(error @ Error::Ciphertext(_)) => Ok(Self::Failed(error.into())),
            Err(error) => Err(error.into()),
        }
    }
}

/// The indices of the nodes that answered, of liars, and of suspects.
pub(crate) type Nodes = (Vec<u16>, Vec<u16>, Vec<u16>);

pub(crate) fn nodes(report: &Report) -> Nodes {
    (indices(&report.nodes), indices(&report.liars), Vec::new())
}

/// The records of a key's birth and of its newest epoch, and the encoding of its `EncryptionKey`.
type Records = (Vec<u8>, Vec<u8>, Option<Vec<u8>>);

pub(crate) fn records(key: &Key) -> Records {
    let sender = key.sender_key().ok().map(|sender| sender.to_bytes());
    (key.record().to_bytes(), key.epoch().record().to_bytes(), sender)
}

/// Returns the SDK's handle for one of Python's. It is made for each use, since a child process has
/// another client than the one that has looked the key up.
pub(crate) async fn kept(client: &Client, (name, version, public): &Handle) -> Result<Key, Error> {
    let key = look_up(client, name, Some(*version)).await?;
    if key.public().public_key()[..] != public[..] {
        return Err(Error::void_version(key.name(), key.version()));
    }
    Ok(client.renewed(key).await)
}

/// Looks a version of a key up, or else the newest, for an operation that the nodes decide.
pub(crate) async fn look_up(
    client: &Client,
    name: &str,
    version: Option<NonZeroU32>,
) -> Result<Key, Error> {
    match key_version(version) {
        Some(version) => client.version_record(name, version).await,
        None => client.key_record(name).await,
    }
}

/// Looks up the key of a derivation. Python passes no version only if its caller asks for the newest.
pub(crate) async fn deriver(client: &Client, (name, version): &Named) -> Result<Key, Error> {
    match key_version(*version) {
        Some(version) => client.derivation_key(name, version).await,
        None => client.key_record(name).await,
    }
}

/// Looks up the named version, or else all that may have made a bare ciphertext.
pub(crate) async fn versions_to_try(
    client: &Client,
    (name, version): &Named,
) -> Result<Candidates, Error> {
    let key = look_up(client, name, *version).await?;
    match version {
        Some(_) => Ok(key.into()),
        None => client.versions_to_try(key).await,
    }
}

/// Looks up the key of an encryption. Only a handle names a version.
pub(crate) async fn target(client: &Client, (name, version): &Named) -> Result<Key, Error> {
    match key_version(*version) {
        Some(version) => Ok(client.renewed(client.version_record(name, version).await?).await),
        None => client.key(name).await,
    }
}

/// Returns the client that decrypts only under the required key, if there is one.
pub(crate) async fn reader(client: &Client, required: Option<&str>) -> Result<Client, Error> {
    match required {
        Some(name) => client.requiring_key(name).await,
        None => Ok(client.clone()),
    }
}

pub(crate) fn key_version(number: Option<NonZeroU32>) -> Option<KeyVersion> {
    KeyVersion::new(number?.get())
}

pub(crate) fn encode(value: &impl Part) -> Vec<u8> {
    let mut writer = Writer::new();
    value.write(&mut writer);
    writer.finish()
}

pub(crate) fn decode<T: Part>(bytes: &[u8]) -> Result<T, CodecError> {
    let mut reader = Reader::new(bytes);
    let value = T::read(&mut reader)?;
    reader.finish()?;
    Ok(value)
}
