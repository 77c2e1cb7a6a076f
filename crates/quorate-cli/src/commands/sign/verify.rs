//! `quorate verify`: signatures of a key, wherever they were made.

use super::{
    Message, SignFormat,
    encoding::{Encoded, digest},
    key, read_failure,
    rsa::RsaOptions,
    version,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::{
        destination::Content,
        input::Input,
        jsonl::{self, Item, LineResult},
        output::{Render, Report},
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use quorate_client::{
    Client, FormatError, Key, Signature, SignatureFileError, VersionStatus, ecdsa, minisign, ssh,
};
use quorate_types::{KeyVersion, text};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    io::Read,
    path::{Path, PathBuf},
};

/// Maximum size of a signature file, in bytes.
const MAX_SIGNATURE_FILE: u64 = 16 * 1024;

/// A signature file, by its format.
enum ParsedSignature {
    Raw(Signature),
    /// The text of an SSH signature.
    Ssh(String),
    /// The text of a minisign or signify signature.
    Minisign(String),
}

#[derive(Debug, Default, Args)]
pub(crate) struct Verify {
    /// The key's name
    #[arg(long)]
    pub(crate) key: String,
    /// Accept only this version (default: any enabled one)
    #[arg(long, value_name = "N")]
    pub(crate) key_version: Option<u32>,
    /// The signature: raw, DER, SSH, minisign or signify, over a file of any size
    #[arg(long, value_name = "FILE", required_unless_present = "jsonl", conflicts_with = "jsonl")]
    pub(crate) signature: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) message: Message,
    /// The namespace that an SSH signature must have
    #[arg(long, default_value = "file")]
    pub(crate) namespace: String,
    /// Batch mode: convert lines of {"message": base64, "signature": base64} to {"good": true,
    /// "key_version": N} or an error, with an optional "id"
    #[arg(long)]
    pub(crate) jsonl: bool,
    /// Accept a version that is disabled or scheduled for deletion, without asking the cluster
    #[arg(long)]
    pub(crate) allow_retired: bool,
    #[command(flatten)]
    pub(crate) rsa: RsaOptions,
}

/// Verifies a signature under a key that is pinned, or is fetched and verified.
///
/// # Errors
/// With exit code 5 if it does not verify.
pub(crate) async fn run(cx: &Context, args: &Verify) -> Result<Option<Report>, Failure> {
    let client = cx.client()?;
    let mut signers = Signers::find(&client, args).await?;
    let from = Input::open(args.message.path(), None)?;
    // clap allows `--signature` to be absent only with `--jsonl`.
    let Some(signature) = &args.signature else {
        let verify = async |items: Vec<[Item; 2]>| {
            let mut results: Vec<LineResult> = Vec::with_capacity(items.len());
            for item in &items {
                let signer = verify_line(&signers.versions, args, item).cloned();
                let signer = signers.judge(&client, signer).await;
                results.push(signer.map(|key| good_line(&key)));
            }
            Ok(results)
        };
        let output = from.output(Content::Public)?;
        return jsonl::run(from, output, ["message", "signature"], verify).await.map(|()| None);
    };
    let verified = verify_file(&signers.versions, from, &read(signature)?, args);
    let good = verified.map_err(|failure| signers.explain(failure))?;
    require_namespace(args, good.format)?;
    let (report, signer) = (good.report(), good.key.clone());
    signers.judge(&client, Ok(signer)).await?;
    Ok(Some(report))
}

/// The versions that may have made a signature. They are listed first, since a pipe can be read only once.
struct Signers {
    /// The likeliest first. Retired ones are among them, so that a refusal can give the true reason.
    versions: Vec<Key>,
    /// The failure for which the list lacks versions.
    gap: Option<Failure>,
    /// Whether the signatures of a version count, for those that have made one.
    verdicts: BTreeMap<KeyVersion, Result<(), Failure>>,
    /// The status of the first version, or `None` with `--allow-retired`.
    first_status: Option<VersionStatus>,
}

impl Signers {
    async fn find(client: &Client, args: &Verify) -> Result<Self, Failure> {
        let (first, first_status) = if args.allow_retired {
            (key(client, &args.key, args.key_version).await?, None)
        } else {
            let (key, status) =
                client.key_with_status(&args.key, version(args.key_version)?).await?;
            (key, Some(status))
        };
        args.rsa.check_key(&first)?;
        let mut others = Vec::new();
        let gap = match args.key_version {
            Some(_) => None,
            None => list_versions(client, &first, &mut others).await.err(),
        };
        others.retain(|key| key.version() != first.version());
        let versions = [first].into_iter().chain(others.into_iter().rev());
        let versions = versions.map(Key::allowing_retired).collect();
        Ok(Self { versions, gap, verdicts: BTreeMap::new(), first_status })
    }

    /// Refuses a signature whose version is retired.
    async fn judge(
        &mut self,
        client: &Client,
        signer: Result<Key, Failure>,
    ) -> Result<Key, Failure> {
        let key = signer.map_err(|failure| self.explain(failure))?;
        let Some(first_status) = self.first_status else { return Ok(key) };
        let version = key.version();
        if !self.verdicts.contains_key(&version) {
            let status = match version == self.versions[0].version() {
                true => first_status,
                false => client.key_with_status(key.name().as_str(), Some(version)).await?.1,
            };
            self.verdicts.insert(version, refuse_retired(&key, status));
        }
        self.verdicts[&version].clone().map(|()| key)
    }

    /// A signature is not known to be false while a version that may have made it is out of reach.
    fn explain(&self, failure: Failure) -> Failure {
        self.gap.clone().filter(|_| failure.code == code::VERIFICATION).unwrap_or(failure)
    }
}

/// Lists a key's versions. After a failure, the list has those that are within reach.
async fn list_versions(client: &Client, signer: &Key, list: &mut Vec<Key>) -> Result<(), Failure> {
    let name = signer.name().as_str();
    // The look-up has pinned the newest version, which may be published ahead.
    let newest = client.pinned_key(name)?.unwrap_or_else(|| signer.clone());
    *list = client.versions(&newest).await?;
    for version in client.unreachable_versions(list).await {
        list.push(client.version_record(name, version).await?);
    }
    Ok(())
}

/// Returns the first version that passes a check, or else the failure of the first.
pub(super) fn first_match(
    versions: &[Key],
    mut check: impl FnMut(&Key) -> Result<(), Failure>,
) -> Result<&Key, Failure> {
    let mut first = None;
    for key in versions {
        match check(key) {
            Ok(()) => return Ok(key),
            Err(failure) => first = first.or(Some(failure)),
        }
    }
    Err(first.unwrap_or_else(|| Failure::new("the key has no version")))
}

fn refuse_retired(key: &Key, status: VersionStatus) -> Result<(), Failure> {
    let (name, version) = (key.name(), key.version());
    if status.is_retired {
        return Err(Failure::from(key.retired_signature()).reworded(|_| {
            format!(
                "{name} version {version} is disabled or scheduled for deletion; to accept its \
                 signatures anyway, say --allow-retired"
            )
        }));
    }
    if !status.is_fresh {
        eprintln!(
            "warning: the cluster has not confirmed that {name} version {version} is still enabled"
        );
    }
    Ok(())
}

/// Verifies a signature in any format that the key has. All versions of a key have one algorithm.
fn verify_file<'a>(
    versions: &'a [Key],
    from: impl Read,
    file: &[u8],
    args: &Verify,
) -> Result<Good<'a>, Failure> {
    let is_rsa = versions[0].rsa_public_key().is_some();
    let is_ecdsa = versions[0].ecdsa_public_key().is_some();
    // Of their signatures, only SSH's have armour. Anything else is taken for a bare one.
    let ssh_text = text::decode(file).ok().filter(|text| ssh::looks_so(text));
    let (key, format) = match ssh_text {
        Some(text) if is_rsa || is_ecdsa => {
            args.rsa.check_ssh()?;
            (verify_ssh(versions, &args.namespace, from, &text)?, SignFormat::Ssh)
        }
        None if is_rsa => (args.rsa.verify(versions, from, file)?, SignFormat::Raw),
        None if is_ecdsa => verify_bare_ecdsa(versions, from, file)?,
        _ => match parse(file).map_err(malformed)? {
            ParsedSignature::Raw(signature) => {
                (Key::find_stream_signer(versions, from, &signature)?, SignFormat::Raw)
            }
            ParsedSignature::Ssh(text) => {
                (verify_ssh(versions, &args.namespace, from, &text)?, SignFormat::Ssh)
            }
            ParsedSignature::Minisign(text) => {
                let (key, trusted) =
                    Key::find_minisign_signer(versions, from, &text).map_err(unverified)?;
                return Ok(Good { key, format: SignFormat::Minisign, trusted });
            }
        },
    };
    Ok(Good { key, format, trusted: None })
}

/// Refuses a signature without a namespace if one is demanded: it may be meant for anything else.
fn require_namespace(args: &Verify, format: SignFormat) -> Result<(), Failure> {
    if format == SignFormat::Ssh || matches!(args.namespace.as_str(), "" | "file") {
        return Ok(());
    }
    let format = format.as_str();
    Err(Failure::invalid_signature(format!(
        "--namespace needs an SSH signature; this one is {format}"
    )))
}

/// A signature that verifies.
struct Good<'a> {
    key: &'a Key,
    format: SignFormat,
    /// The signed comment of a minisign signature.
    trusted: Option<String>,
}

impl Render for Good<'_> {
    fn text(&self) -> String {
        let mut text =
            format!("good: signed by {} version {}", self.key.name(), self.key.version());
        if let Some(comment) = &self.trusted {
            text += &format!("\ntrusted comment: {comment}");
        }
        text
    }

    fn json(&self) -> Value {
        json!({
            "key": self.key.name().as_str(),
            "version": self.key.version().get(),
            "format": self.format.as_str(),
            "trusted_comment": self.trusted,
        })
    }
}

/// An SSH signature contains its public key, so only the version with that key reads the file.
fn verify_ssh<'a>(
    versions: &'a [Key],
    namespace: &str,
    mut from: impl Read,
    text: &str,
) -> Result<&'a Key, Failure> {
    let mut first = None;
    for key in versions {
        match key.verify_ssh(namespace, &mut from, text) {
            Ok(()) => return Ok(key),
            Err(SignatureFileError::Format(error)) => first = first.or(Some(malformed(error))),
            Err(error) => return Err(unverified(error)),
        }
    }
    Err(first.unwrap_or_else(|| Failure::new("the key has no version")))
}

fn verify_bare_ecdsa<'a>(
    versions: &'a [Key],
    from: impl Read,
    file: &[u8],
) -> Result<(&'a Key, SignFormat), Failure> {
    let encoded = Encoded::read(file).map_err(malformed)?;
    let digest = digest(from).map_err(|e| read_failure(&e))?;
    let (Encoded::Der(signature) | Encoded::Raw(signature) | Encoded::Recoverable(signature, _)) =
        encoded;
    let key = first_match(versions, |key| Ok(key.verify_ecdsa_digest(&digest, &signature)?))?;
    let recovers = |public: ecdsa::PublicKey, id| signature.recovery_id(&public, &digest) == Ok(id);
    let format = match encoded {
        Encoded::Der(_) => SignFormat::Der,
        Encoded::Raw(_) => SignFormat::Raw,
        Encoded::Recoverable(_, id) if key.ecdsa_public_key().is_some_and(|p| recovers(p, id)) => {
            SignFormat::Recoverable
        }
        // A wallet would attribute this signature to another key.
        Encoded::Recoverable(..) => {
            return Err(Failure::invalid_signature("the recovery id is wrong"));
        }
    };
    Ok((key, format))
}

/// Verifies one line of a batch, and returns the version that has signed it.
fn verify_line<'a>(
    versions: &'a [Key],
    args: &Verify,
    [message, signature]: &[Item; 2],
) -> Result<&'a Key, Failure> {
    if versions[0].rsa_public_key().is_some() {
        return args.rsa.verify(versions, &message[..], signature);
    }
    if versions[0].ecdsa_public_key().is_some() {
        return Ok(verify_bare_ecdsa(versions, &message[..], signature)?.0);
    }
    // Otherwise the signature is Ed25519's: R ‖ S, with 32 bytes each.
    let signature: Signature = signature[..].try_into().map_err(|_| {
        let length = signature.len();
        malformed(FormatError(format!("a raw signature has 64 bytes, got {length}")))
    })?;
    first_match(versions, |key| Ok(key.verify_signature(message, &signature)?))
}

fn good_line(key: &Key) -> serde_json::Map<String, Value> {
    let fields = [("good", json!(true)), ("key_version", json!(key.version().get()))];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    // One byte beyond the limit distinguishes an oversized file from one that just fits.
    Input::open(Some(path), None)?
        .take(MAX_SIGNATURE_FILE + 1)
        .read_to_end(&mut bytes)
        .map_err(|e| Failure::io(path.display(), &e))?;
    if bytes.len() as u64 > MAX_SIGNATURE_FILE {
        let text = format!("a signature file has at most {MAX_SIGNATURE_FILE} bytes");
        return Err(malformed(FormatError(text)));
    }
    Ok(bytes)
}

fn parse(bytes: &[u8]) -> Result<ParsedSignature, FormatError> {
    // Every text form is longer than 64 bytes, so this length is unambiguous.
    if let Ok(signature) = bytes.try_into() {
        return Ok(ParsedSignature::Raw(signature));
    }
    let none = || {
        FormatError(format!(
            "a raw signature has 64 bytes, as they are, in hexadecimal digits or in base64, got {}; SSH \
             and minisign signatures are known by their first line",
            bytes.len()
        ))
    };
    let text = text::decode(bytes).map_err(|_| none())?;
    let text = text.trim();
    if ssh::looks_so(text) {
        return Ok(ParsedSignature::Ssh(text.to_owned()));
    }
    if minisign::looks_so(text) {
        return Ok(ParsedSignature::Minisign(text.to_owned()));
    }
    // `base64` and `xxd -p` wrap their output in lines.
    let digits: String = text.split_whitespace().collect();
    let decoded = match digits.len() {
        // Hex digits are also valid base64, so the length must decide.
        128 => hex::decode(&digits).ok(),
        _ => STANDARD.decode(&digits).ok(),
    };
    let signature = decoded.and_then(|bytes| bytes.try_into().ok());
    signature.map(ParsedSignature::Raw).ok_or_else(none)
}

fn unverified(error: SignatureFileError) -> Failure {
    match error {
        SignatureFileError::Read(error) => read_failure(&error),
        SignatureFileError::Call(error) => error.into(),
        malformed => Failure::invalid_signature(malformed),
    }
}

/// A malformed signature has the same codes as a false one.
fn malformed(error: FormatError) -> Failure {
    Failure::invalid_signature(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raw_signature_is_read_in_any_digits() {
        let signature = [0xab; 64];
        let lines = format!("{}\r\n{}\r\n", "ab".repeat(30), "AB".repeat(34));
        let base64 = STANDARD.encode(signature) + "\n";
        for bytes in [&signature[..], lines.as_bytes(), base64.as_bytes()] {
            assert!(matches!(parse(bytes), Ok(ParsedSignature::Raw(read)) if read == signature));
        }
        assert!(parse(&signature[..63]).is_err() && parse(b"hello").is_err());
    }
}
