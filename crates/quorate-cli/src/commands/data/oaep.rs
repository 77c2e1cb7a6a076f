//! `quorate encrypt` and `decrypt` with an RSA key. Its ciphertext is the bare number of RFC 8017,
//! which states no key, version or hash.

use super::crypt::warn;
use crate::{
    error::Failure,
    io::{
        destination::{Content, Destination},
        input::Input,
        jsonl::{self, Item, bytes_field},
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use quorate_client::{
    Candidates, Client, EncryptionContext, Error, Key,
    rsa::{Oaep, OaepHash},
};
use quorate_types::{KeyVersion, armor::Title, text};
use std::io::{Read, Write};
use zeroize::Zeroizing;

/// The most bytes of input that are read: enough for the longest ciphertext as base64 in UTF-16.
const MAX_INPUT: usize = 2048;
/// The bytes of a ciphertext under the usual keys.
const USUAL_SIZES: [usize; 3] = [256, 384, 512];

/// The advice for input that is no Quorate ciphertext, and has the size of an RSA one.
pub(super) const NAME_THE_KEY: &str =
    "an RSA-OAEP ciphertext does not name its key: say --key NAME";
const MATCH_THE_SENDER: &str = "--hash, --mgf1-hash, --label and any --key-version must be the \
    sender's; unless told otherwise, OpenSSL uses --hash sha1 for OAEP, and without \
    rsa_padding_mode:oaep a padding that is not read";

/// The parameters of the padding.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "RSA-OAEP")]
pub(crate) struct OaepOptions {
    /// The hash: sha1, sha224, sha256 (default), sha384 or sha512
    #[arg(long, value_name = "NAME", value_parser = hash)]
    hash: Option<OaepHash>,
    /// The hash of MGF1 (default: as --hash)
    #[arg(long, value_name = "NAME", value_parser = hash)]
    mgf1_hash: Option<OaepHash>,
    /// The label, in hexadecimal (default: empty)
    #[arg(long, value_name = "HEX", value_parser = label)]
    label: Option<Box<[u8]>>,
}

impl OaepOptions {
    pub(super) fn is_stated(&self) -> bool {
        self.hash.is_some() || self.mgf1_hash.is_some() || self.label.is_some()
    }

    fn padding(&self) -> Oaep {
        let hash = self.hash.unwrap_or(OaepHash::Sha256);
        Oaep::new(hash)
            .with_mgf1(self.mgf1_hash.unwrap_or(hash))
            .with_label(self.label.as_deref().unwrap_or_default())
    }
}

fn hash(text: &str) -> Result<OaepHash, String> {
    text.parse().map_err(|_| "expected sha1, sha224, sha256, sha384 or sha512".into())
}

fn label(text: &str) -> Result<Box<[u8]>, &'static str> {
    hex::decode(text).map(Into::into).map_err(|_| "expected pairs of hexadecimal digits")
}

/// Refuses the options of RSA-OAEP for another kind of key.
pub(super) fn require_key(key: &Key) -> Result<(), Failure> {
    if key.scheme().is_rsa_oaep() {
        return Ok(());
    }
    let (name, scheme) = (key.name(), key.scheme());
    Err(Failure::usage(format!("RSA-OAEP needs a key of rsa-oaep-N, and {name} is {scheme}")))
}

/// Encrypts the input as one message, and writes the bytes or a line of base64.
pub(super) fn encrypt(
    key: &Key,
    options: &OaepOptions,
    mut input: Input,
    as_base64: bool,
) -> Result<(), Failure> {
    let mut ciphertext = encrypt_message(key, &options.padding(), &read_start(&mut input)?)?;
    if as_base64 {
        ciphertext = (STANDARD.encode(ciphertext) + "\n").into_bytes();
    }
    write(input.output(Content::Public)?, &ciphertext)
}

pub(super) async fn encrypt_lines(
    key: &Key,
    options: &OaepOptions,
    input: Input,
) -> Result<(), Failure> {
    let padding = options.padding();
    let line = |[message]: &[Item; 1]| {
        Ok(bytes_field("ciphertext", &encrypt_message(key, &padding, message)?))
    };
    let work = async |items: Vec<[Item; 1]>| Ok(items.iter().map(line).collect());
    let output = input.output(Content::Public)?;
    jsonl::run(input, output, ["plaintext"], work).await
}

fn encrypt_message(key: &Key, padding: &Oaep, message: &[u8]) -> Result<Vec<u8>, Failure> {
    let most = padding.max_message(&key.oaep_public_key()?);
    if message.len() > most {
        return Err(Failure::usage(format!(
            "with this hash, {} encrypts at most {most} bytes; for more, encrypt a random key of \
             your own cipher, or use a key that is not RSA",
            key.name()
        )));
    }
    Ok(key.encrypt_oaep(padding, message)?)
}

/// Decryptions under one key.
pub(super) struct Decryptor<'a> {
    pub(super) client: &'a Client,
    pub(super) versions: Candidates,
    pub(super) options: &'a OaepOptions,
    /// Nodes log it, but no ciphertext is bound to it.
    pub(super) context: &'a EncryptionContext,
}

impl Decryptor<'_> {
    /// Decrypts a ciphertext, as it is or in base64. `file` comes from [`read_start`].
    pub(super) async fn file(&self, file: &[u8], output: Destination) -> Result<(), Failure> {
        let size_of = |key: &Key| Ok::<_, Error>(key.oaep_public_key()?.size());
        let mut sizes = self.versions.keys.iter().map(size_of).collect::<Result<Vec<_>, _>>()?;
        if !self.versions.unreachable.is_empty() {
            // Their sizes are unknown.
            sizes.extend(USUAL_SIZES);
        }
        let (key, size) = (&self.versions.keys[0], sizes[0]);
        // The size is public, so this message tells nothing about a plaintext.
        let ciphertext = with_size(file, &sizes).ok_or_else(|| {
            let length = match file.len() {
                ..MAX_INPUT => file.len().to_string(),
                _ => "more".into(),
            };
            Failure::invalid_ciphertext(format!(
                "a ciphertext of {} version {} has {size} bytes, as they are or in base64, and the \
                 input has {length}",
                key.name(),
                key.version()
            ))
        })?;
        write(output, &self.open(&ciphertext).await??)
    }

    /// Decrypts JSON Lines, with a request for each.
    pub(super) async fn lines(&self, input: Input, output: Destination) -> Result<(), Failure> {
        let work = async |items: Vec<[Item; 1]>| {
            let mut results = Vec::with_capacity(items.len());
            for [ciphertext] in &items {
                let opened = self.open(ciphertext).await?;
                results.push(opened.map(|plaintext| bytes_field("plaintext", &plaintext)));
            }
            Ok(results)
        };
        jsonl::run(input, output, ["ciphertext"], work).await
    }

    /// The outer error is that of the request, the inner one that of the ciphertext.
    async fn open(&self, ciphertext: &[u8]) -> Result<Result<Item, Failure>, Failure> {
        let Self { client, versions, options, context } = self;
        match client.decrypt_oaep_trying(versions, &options.padding(), ciphertext, context).await {
            Ok((plaintext, report, _)) => {
                warn(client, &report);
                Ok(Ok(plaintext))
            }
            Err(error) if error.unexpected_key().is_some() => Ok(Err(error.into())),
            Err(error @ Error::Ciphertext(_)) => {
                Ok(Err(Failure::from(error).advising(MATCH_THE_SENDER)))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Looks up a key's newest version, or the named one.
pub(super) async fn find_key(
    client: &Client,
    name: &str,
    version: Option<u32>,
) -> Result<Key, Failure> {
    let Some(version) = version else { return Ok(client.key_record(name).await?) };
    let version =
        KeyVersion::new(version).ok_or_else(|| Failure::usage("--key-version begins at 1"))?;
    Ok(client.version_record(name, version).await?)
}

/// Reads as much as a message or a ciphertext can have, into a buffer that never moves.
pub(super) fn read_start(input: &mut impl Read) -> Result<Item, Failure> {
    let mut start = Zeroizing::new(Vec::with_capacity(MAX_INPUT + 1));
    input.take(MAX_INPUT as u64).read_to_end(&mut start).map_err(|e| Failure::io("input", &e))?;
    Ok(start)
}

/// Returns whether the input begins like a Quorate ciphertext, binary or armoured.
pub(super) fn states_its_key(start: &[u8]) -> bool {
    let title = Title::CIPHERTEXT.0.as_bytes();
    start.starts_with(b"QRT1") || start.windows(title.len()).any(|w| w == title)
}

pub(super) fn has_usual_size(file: &[u8]) -> bool {
    with_size(file, &USUAL_SIZES).is_some()
}

/// Returns the file or its base64 decoding, whichever has one of these sizes.
fn with_size(file: &[u8], sizes: &[usize]) -> Option<Vec<u8>> {
    if sizes.contains(&file.len()) {
        return Some(file.to_vec());
    }
    // The input goes on, perhaps with a second ciphertext.
    if file.len() >= MAX_INPUT {
        return None;
    }
    let digits: String = text::decode(file).ok()?.split_whitespace().collect();
    STANDARD.decode(digits).ok().filter(|bytes| sizes.contains(&bytes.len()))
}

fn write(mut output: Destination, bytes: &[u8]) -> Result<(), Failure> {
    output.write_all(bytes).map_err(|e| Failure::io("output", &e))?;
    Ok(output.keep()?)
}
