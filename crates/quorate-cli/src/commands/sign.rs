//! `quorate sign`: signatures, bare or in the formats of SSH and minisign.

mod ecdsa;
mod encoding;
pub(crate) mod jwt;
pub(crate) mod rsa;
pub(crate) mod verify;
pub(crate) mod x509;

use super::{data::crypt::context, legal::Legal};
use crate::{
    context::Context,
    error::Failure,
    io::{
        destination::{Content, Destination, is_terminal, protect_input, replaced_file},
        input::{Input, redirected_into, refuse_redirection},
        jsonl::{self, Item, bytes_field},
        output::Output as Form,
    },
    render,
    time::now,
};
use clap::{Args, ValueEnum};
use quorate_client::{
    Client, EncryptionContext, FormatError, Key, MAX_SIGN_MESSAGE, NodeRef, Signature, minisign,
    ssh,
};
use quorate_types::{KeyVersion, NodeIndex};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    path::{Path, PathBuf},
};

/// The nodes that signed or lied, over all signatures of a command.
#[derive(Default)]
struct Participants {
    nodes: BTreeMap<NodeIndex, NodeRef>,
    liars: BTreeMap<NodeIndex, NodeRef>,
    epoch: Option<u64>,
}

impl Participants {
    fn add(&mut self, report: quorate_client::Report) {
        self.nodes.extend(report.nodes.into_iter().map(|n| (n.index, n)));
        self.liars.extend(report.liars.into_iter().map(|n| (n.index, n)));
        self.epoch = report.epoch.map(|e| e.number);
    }

    fn warn(&self) {
        for liar in self.liars.values() {
            eprintln!("warning: {liar} spoiled a signature and was left out");
        }
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct Sign {
    /// The key's name
    #[arg(long)]
    pub(crate) key: String,
    /// Fail unless this is the version that signs
    #[arg(long, value_name = "N")]
    pub(crate) key_version: Option<u32>,
    /// Context as NAME=VALUE (repeat); nodes log it, but the signature does not cover it
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    #[command(flatten)]
    pub(crate) message: Message,
    /// Output file (default or -: stdout)
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The format of the signature (default: raw for Ed25519 and RSA, der for ECDSA)
    #[arg(long, value_enum)]
    pub(crate) format: Option<SignFormat>,
    /// The namespace of an SSH signature; verifiers must use the same one
    #[arg(long, default_value = "file")]
    pub(crate) namespace: String,
    /// The signed comment of a minisign signature (default: time and file name)
    #[arg(long, value_name = "TEXT")]
    pub(crate) trusted_comment: Option<String>,
    /// Batch mode: convert lines of {"message": base64} to {"signature": base64}, with an optional
    /// "id"
    #[arg(long, conflicts_with_all = ["format", "namespace", "trusted_comment"])]
    pub(crate) jsonl: bool,
    /// Sign this hash instead of a file (RSA; or ECDSA, with 32 bytes and a grant that names
    /// sign-digest)
    #[arg(long, value_name = "HEX", value_parser = Digest::parse)]
    #[arg(conflicts_with_all = ["positional", "input", "jsonl"])]
    pub(crate) digest: Option<Digest>,
    #[command(flatten)]
    pub(crate) rsa: rsa::RsaOptions,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

/// The message to sign or verify.
#[derive(Debug, Clone, Default, Args)]
pub struct Message {
    /// The file that is signed (default or -: stdin)
    #[arg(value_name = "FILE", conflicts_with = "input")]
    positional: Option<PathBuf>,
    /// The same file, as an option
    #[arg(long = "in", visible_alias = "file", value_name = "FILE")]
    input: Option<PathBuf>,
}

impl Message {
    /// The file, named either way; `None` for stdin.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

/// The format of a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum SignFormat {
    /// 64 bytes of Ed25519, or of r and s of ECDSA; RSA for `openssl dgst -verify`.
    Raw,
    /// ECDSA for `openssl dgst -sha256 -verify`.
    Der,
    /// ECDSA for wallets: r, s and one byte of recovery id.
    Recoverable,
    /// SSHSIG, for `ssh-keygen -Y verify` (Ed25519, P-256, RSA).
    Ssh,
    /// A signature file for `minisign -V` (Ed25519).
    Minisign,
}

impl SignFormat {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Der => "der",
            Self::Recoverable => "recoverable",
            Self::Ssh => "ssh",
            Self::Minisign => "minisign",
        }
    }

    /// Returns whether the format is a signature's bytes, and not a text file.
    pub(crate) const fn is_binary(self) -> bool {
        !matches!(self, Self::Ssh | Self::Minisign)
    }
}

/// A SHA-256, SHA-384 or SHA-512 from the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Digest {
    bytes: [u8; 64],
    length: usize,
}

impl Digest {
    fn parse(text: &str) -> Result<Self, &'static str> {
        const RULE: &str = "a digest has 64 hexadecimal digits, or for RSA also 96 or 128";
        let digits = text.strip_prefix("0x").unwrap_or(text);
        if ![64, 96, 128].contains(&digits.len()) {
            return Err(RULE);
        }
        let (mut bytes, length) = ([0; 64], digits.len() / 2);
        hex::decode_to_slice(digits, &mut bytes[..length]).map_err(|_| RULE)?;
        Ok(Self { bytes, length })
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

/// Signs stdin or a file; writes the signature only when it has been verified.
///
/// # Errors
/// The exit code distinguishes a refusal, a missing quorum and a failed verification.
pub(crate) async fn run(cx: &Context, args: &Sign) -> Result<(), Failure> {
    let json = cx.output == Form::Json;
    let context = context(&args.context)?;
    // Checked first, so that nodes do not log and count a signature that is then discarded.
    let (path, out) = (args.message.path(), args.out.as_deref());
    if args.jsonl {
        refuse_redirection(path, out)?;
    } else {
        protect_input(path, out)?;
        // `>>` may append a signature to its message.
        if redirected_into(path, out).is_some_and(|file| file.len() == 0) {
            return Err(Failure::usage(
                "one file is the input and the output; after `>` the shell has emptied it already",
            ));
        }
    }
    if args.format.is_none_or(SignFormat::is_binary)
        && !json
        && !args.jsonl
        && is_terminal(args.out.as_deref())
    {
        return Err(Failure::usage(
            "a raw signature is binary, and is not written to a terminal: use --out FILE, --out - \
             to write it anyway, or --format ssh or minisign",
        ));
    }
    // A file that cannot be replaced fails here. Opening a FIFO would end its reader.
    if replaced_file(out).is_some() {
        Destination::open(out, Content::Public)?;
    }
    let client = args.legal.attach(cx.client()?)?;
    let signer = Signer {
        client: &client,
        key: key(&client, &args.key, args.key_version).await?,
        exactly: args.key_version.is_some(),
        context: &context,
        participants: Participants::default(),
    };
    let from = Input::open(path, out)?;
    let from = if args.jsonl { from } else { from.protected() };
    args.rsa.check_key(&signer.key)?;
    if signer.key.public().rsa_public_key().is_some() {
        return rsa::sign(signer, from, args, json).await;
    }
    let needs_ecdsa = args.digest.is_some()
        || matches!(args.format, Some(SignFormat::Der | SignFormat::Recoverable));
    // The key's suite selects the scheme: ECDSA, or else Ed25519.
    match signer.key.ecdsa_public_key() {
        Some(_) if args.jsonl => ecdsa::sign_lines(signer, from).await,
        Some(_) => ecdsa::sign_file(signer, from, args, json).await,
        None if needs_ecdsa => Err(Failure::usage(format!(
            "the formats der and recoverable need an ECDSA key, and --digest one for ECDSA or RSA; \
             {} has the suite {}",
            signer.key.name(),
            signer.key.public().suite
        ))),
        None if args.jsonl => sign_lines(signer, from).await,
        None => sign_file(signer, from, args, json).await,
    }
}

async fn sign_lines(mut signer: Signer<'_>, from: Input) -> Result<(), Failure> {
    let output = from.output(Content::Public)?;
    let ended = jsonl::run(from, output, ["message"], async |items: Vec<[Item; 1]>| {
        let messages: Vec<&[u8]> = items.iter().map(|[m]| &m[..]).collect();
        let signatures = signer.sign_batch(&messages).await?;
        Ok(signatures.iter().map(|s| Ok(bytes_field("signature", s))).collect())
    })
    .await;
    // Liars in earlier batches are named even if a later batch failed.
    signer.participants.warn();
    ended
}

async fn sign_file(
    mut signer: Signer<'_>,
    from: impl Read,
    args: &Sign,
    as_json: bool,
) -> Result<(), Failure> {
    let format = args.format.unwrap_or(SignFormat::Raw);
    let (signature, framed) = match format {
        // The caller has refused the formats of ECDSA.
        SignFormat::Raw | SignFormat::Der | SignFormat::Recoverable => {
            let signature = signer.sign(&read_raw_message(from)?).await?;
            (signature, signature.to_vec())
        }
        SignFormat::Ssh => {
            let message = ssh::message(&args.namespace, from);
            let message = message.map_err(|e| read_failure(&e))?;
            let signature = signer.sign(&message).await?;
            // Read after signing, which may have followed a rotation to another public key.
            let public = signer.key.public().public_key();
            (signature, ssh::signature(public, &args.namespace, &signature).into_bytes())
        }
        SignFormat::Minisign => {
            // minisign needs two signatures: of the file's hash, then of that one and the comment.
            let hash = minisign::message(from).map_err(|e| read_failure(&e))?;
            let comment = comment(args);
            let (file, global) = loop {
                let (file, version) = (signer.sign(&hash).await?, signer.key.version());
                let second = minisign::global_message(&file, &comment).map_err(usage)?;
                let global = signer.sign(&second).await?;
                // Both signatures must use one version, so a rotation between them repeats them.
                if signer.key.version() == version {
                    break (file, global);
                }
            };
            let signatures = minisign::Signatures { file, comment, global };
            let text = signatures.write_with(
                signer.client.minisign_id(&signer.key).await?,
                signer.key.name().as_str(),
            );
            (file, text.into_bytes())
        }
    };
    signer.participants.warn();
    if !as_json {
        return write(args, &framed);
    }
    let file = (!format.is_binary()).then(|| String::from_utf8_lossy(&framed));
    let document = signer.document(format.as_str(), &signature, file.as_deref());
    write(args, format!("{document:#}\n").as_bytes())
}

fn write(args: &Sign, bytes: &[u8]) -> Result<(), Failure> {
    // The output is opened only now, when there is a verified signature for it.
    let mut output = Destination::open(args.out.as_deref(), Content::Public)?;
    output.write_all(bytes).map_err(|e| Failure::io("output", &e))?;
    Ok(output.keep()?)
}

/// Names the nodes that may have spoiled ECDSA signatures, and returns their indices.
pub(super) fn warn_of_suspects(client: &Client, key: &Key) -> Vec<u16> {
    let suspects = client.ecdsa_suspects(key);
    for node in &suspects {
        eprintln!("warning: {node} may have spoiled a signature and was left out");
    }
    suspects.iter().map(|node| node.index.get()).collect()
}

struct Signer<'a> {
    client: &'a Client,
    key: Key,
    /// Whether to fail instead of following a rotation to a newer version.
    exactly: bool,
    context: &'a EncryptionContext,
    participants: Participants,
}

impl Signer<'_> {
    async fn sign(&mut self, message: &[u8]) -> Result<Signature, Failure> {
        let signatures = self.sign_batch(&[message]).await?;
        signatures.first().copied().ok_or_else(|| Failure::new("the message has no signature"))
    }

    async fn sign_batch(
        &mut self,
        messages: &[&[u8]],
    ) -> Result<Vec<Signature>, quorate_client::Error> {
        // A version that the user has named must not be replaced by a newer one.
        let (signatures, report) = if self.exactly {
            self.client.sign_with_report(&self.key, messages, self.context).await?
        } else {
            self.client.sign_newest(&mut self.key, messages, self.context).await?
        };
        self.participants.add(report);
        Ok(signatures)
    }

    /// The result for `--output json`.
    fn document(&self, format: &str, signature: &[u8], file: Option<&str>) -> Value {
        let Participants { nodes, liars, epoch } = &self.participants;
        json!({
            "key": self.key.name().as_str(),
            "version": self.key.version().get(),
            "public_key": render::public_key(self.key.public()),
            "format": format,
            "signature": hex::encode(signature),
            "file": file,
            "epoch": epoch,
            "nodes": nodes.keys().map(|node| node.get()).collect::<Vec<_>>(),
            "liars": liars.keys().map(|node| node.get()).collect::<Vec<_>>(),
        })
    }
}

pub(super) async fn key(client: &Client, name: &str, number: Option<u32>) -> Result<Key, Failure> {
    let Some(version) = version(number)? else { return Ok(client.signing_record(name).await?) };
    Ok(client.version_record(name, version).await?)
}

fn version(number: Option<u32>) -> Result<Option<KeyVersion>, Failure> {
    let parse = |n| KeyVersion::new(n).ok_or_else(|| Failure::usage("--key-version begins at 1"));
    number.map(parse).transpose()
}

/// Reads a message that nodes sign without hashing it first.
fn read_raw_message(from: impl Read) -> Result<Vec<u8>, Failure> {
    let most = u64::try_from(MAX_SIGN_MESSAGE).unwrap_or(u64::MAX);
    let mut bytes = Vec::with_capacity(MAX_SIGN_MESSAGE + 1);
    // One extra byte reveals a longer message, which must not be signed in truncated form.
    from.take(most + 1).read_to_end(&mut bytes).map_err(|e| read_failure(&e))?;
    if bytes.len() > MAX_SIGN_MESSAGE {
        return Err(Failure::usage(format!(
            "a message that is signed as it is has at most {MAX_SIGN_MESSAGE} bytes; --format ssh \
             and --format minisign sign files of any size"
        )));
    }
    Ok(bytes)
}

/// The trusted comment, by default in minisign's own format.
fn comment(args: &Sign) -> String {
    args.trusted_comment.clone().unwrap_or_else(|| {
        let name = args.message.path().and_then(Path::file_name);
        let name = name.map_or("-".into(), |n| n.to_string_lossy().into_owned());
        format!("timestamp:{}\tfile:{name}\thashed", now().0 / 1000)
    })
}

pub(super) fn read_failure(error: &std::io::Error) -> Failure {
    match error.kind() {
        // `ssh::message` reports an invalid namespace with this kind, and `Input` a protected file.
        std::io::ErrorKind::InvalidInput => Failure::usage(error),
        _ => Failure::io("input", error),
    }
}

fn usage(error: FormatError) -> Failure {
    Failure::usage(error)
}
