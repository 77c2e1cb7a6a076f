//! `quorate sign`: Ed25519 signatures, raw or in the formats of SSH and minisign.

use super::{
    crypt::{context, input},
    jsonl::{self, Item, bytes_field},
};
use crate::{
    args::{Global, Output as Form, Sign, SignatureForm},
    destination::{Content, Destination, is_terminal},
    failure::Failure,
    session,
    signature::{
        FormatError,
        minisign::{self, KeyId},
        ssh,
    },
    time::now,
};
use quorate_client::{Client, EncryptionContext, Key, MAX_SIGN_MESSAGE, NodeRef, Signature};
use quorate_types::{KeyVersion, NodeIndex};
use serde_json::json;
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    path::Path,
};

pub use super::verify::run as verify;

/// The tag that stores an imported key's minisign id.
pub(super) const KEY_ID_TAG: &str = "minisign-key-id";

/// The nodes that signed or lied, over all signatures of a command.
#[derive(Default)]
struct Participants {
    nodes: BTreeMap<NodeIndex, NodeRef>,
    liars: BTreeMap<NodeIndex, NodeRef>,
    epoch: Option<u64>,
}

impl Participants {
    fn warn(&self) {
        for liar in self.liars.values() {
            eprintln!("warning: {liar} spoilt a signature and was left out");
        }
    }
}

/// Signs stdin or a file; writes the signature only when it has been verified.
///
/// # Errors
/// The exit code distinguishes a refusal, a missing quorum and a failed verification.
pub async fn sign(global: &Global, args: &Sign) -> Result<(), Failure> {
    let json = global.output == Form::Json;
    let context = context(&args.context)?;
    // Checked first, so that nodes do not log and count a signature that is then discarded.
    if args.format == SignatureForm::Raw && !json && !args.jsonl && is_terminal(args.out.as_deref())
    {
        return Err(Failure::usage(
            "a raw signature is no text, and is not written to a terminal: say --out FILE, --out - to \
             have it all the same, or --format ssh or minisign",
        ));
    }
    let client = session::client(global)?;
    let mut key = key(&client, &args.key, args.key_version).await?;
    let exactly = args.key_version.is_some();
    let from = input(args.message.path())?;
    let mut participants = Participants::default();
    if args.jsonl {
        let sign = async |items: Vec<[Item; 1]>| {
            let messages: Vec<&[u8]> = items.iter().map(|[m]| &m[..]).collect();
            let (signatures, report) =
                sign_batch(&client, &mut key, exactly, &messages, &context).await?;
            participants.liars.extend(report.liars.into_iter().map(|n| (n.index, n)));
            Ok(signatures.iter().map(|s| Ok(bytes_field("signature", s))).collect())
        };
        let output = Destination::open(args.out.as_deref(), Content::Public)?;
        let ended = jsonl::run(from, output, ["message"], sign).await;
        // Liars in earlier batches are named even if a later batch failed.
        participants.warn();
        return ended;
    }
    let mut signer = Signer {
        client: &client,
        key,
        exactly,
        context: &context,
        participants: &mut participants,
    };
    let (signature, framed) = match args.format {
        SignatureForm::Raw => {
            let signature = signer.sign(&read_raw_message(from)?).await?;
            (signature, signature.to_vec())
        }
        SignatureForm::Ssh => {
            let message = ssh::message(&args.namespace, from);
            let message = message.map_err(|e| read_failure(&e))?;
            let signature = signer.sign(&message).await?;
            // Read after signing, which may have followed a rotation to another public key.
            let public = signer.key.public().public_key();
            (signature, ssh::signature(public, &args.namespace, &signature).into_bytes())
        }
        SignatureForm::Minisign => {
            // minisign needs two signatures: of the file's hash, then of that one and the comment.
            let file = signer.sign(&minisign::message(from).map_err(|e| read_failure(&e))?).await?;
            let comment = comment(args);
            let second = minisign::global_message(&file, &comment).map_err(usage)?;
            // Both signatures must use one version, even if the key rotates between them.
            signer.exactly = true;
            let global = signer.sign(&second).await?;
            let both = minisign::Signatures { file, comment, global };
            let text = both
                .write_with(minisign_id(&client, &signer.key).await?, signer.key.name().as_str());
            (file, text.into_bytes())
        }
    };
    let key = signer.key;
    participants.warn();
    // The output is opened only now, when there is a verified signature for it.
    let written =
        if json { document(&key, args.format, &signature, &framed, &participants) } else { framed };
    let mut output = Destination::open(args.out.as_deref(), Content::Public)?;
    output.write_all(&written).map_err(|e| Failure::io("output", &e))?;
    output.keep()
}

struct Signer<'a> {
    client: &'a Client,
    key: Key,
    /// Whether to fail instead of following a rotation to a newer version.
    exactly: bool,
    context: &'a EncryptionContext,
    participants: &'a mut Participants,
}

impl Signer<'_> {
    async fn sign(&mut self, message: &[u8]) -> Result<Signature, Failure> {
        let client = self.client;
        let key = &mut self.key;
        let (signatures, report) =
            sign_batch(client, key, self.exactly, &[message], self.context).await?;
        self.participants.nodes.extend(report.nodes.into_iter().map(|n| (n.index, n)));
        self.participants.liars.extend(report.liars.into_iter().map(|n| (n.index, n)));
        self.participants.epoch = report.epoch.map(|e| e.number);
        signatures.first().copied().ok_or_else(|| Failure::new("the message has no signature"))
    }
}

/// Signs with exactly this version, or else with the newest, to which it updates `key`.
async fn sign_batch(
    client: &Client,
    key: &mut Key,
    exactly: bool,
    messages: &[&[u8]],
    context: &EncryptionContext,
) -> Result<(Vec<Signature>, quorate_client::Report), quorate_client::Error> {
    if exactly {
        client.sign_with_report(key, messages, context).await
    } else {
        client.sign_newest(key, messages, context).await
    }
}

pub(super) async fn key(client: &Client, name: &str, version: Option<u32>) -> Result<Key, Failure> {
    let Some(version) = version else { return Ok(client.key(name).await?) };
    let version =
        KeyVersion::new(version).ok_or_else(|| Failure::usage("--key-version begins at 1"))?;
    Ok(client.key_version(name, version).await?)
}

/// Reads a message that nodes sign without hashing it first.
fn read_raw_message(from: impl Read) -> Result<Vec<u8>, Failure> {
    let most = u64::try_from(MAX_SIGN_MESSAGE).unwrap_or(u64::MAX);
    let mut bytes = Vec::with_capacity(MAX_SIGN_MESSAGE + 1);
    // One extra byte reveals a longer message, which must not be signed in truncated form.
    from.take(most + 1).read_to_end(&mut bytes).map_err(|e| Failure::io("input", &e))?;
    if bytes.len() > MAX_SIGN_MESSAGE {
        return Err(Failure::usage(format!(
            "a message that is signed as it is has at most {MAX_SIGN_MESSAGE} bytes; --format ssh \
             and --format minisign sign files of any size"
        )));
    }
    Ok(bytes)
}

/// The key's minisign id. An imported key keeps its published id, which operators store as a tag.
pub(super) async fn minisign_id(client: &Client, key: &Key) -> Result<KeyId, Failure> {
    let derived = KeyId::from_public_key(key.public().public_key());
    // A version created in the cluster has a new public key, so the tag does not apply to it.
    if key.verified().order().import().is_none() {
        return Ok(derived);
    }
    let state = client.key_state(key.name().as_str()).await?.state;
    let tag = state.tags.iter().find(|tag| tag.name.as_str() == KEY_ID_TAG);
    tag.map_or(Ok(derived), |tag| {
        tag.value
            .as_str()
            .parse()
            .map_err(|e| Failure::new(format!("the tag {KEY_ID_TAG} of {}: {e}", key.name())))
    })
}

/// The trusted comment, by default in minisign's own format.
fn comment(args: &Sign) -> String {
    args.trusted_comment.clone().unwrap_or_else(|| {
        let name = args.message.path().and_then(Path::file_name);
        let name = name.map_or("-".into(), |n| n.to_string_lossy().into_owned());
        format!("timestamp:{}\tfile:{name}\thashed", now().0 / 1000)
    })
}

/// The result for `--output json`.
fn document(
    key: &Key,
    format: SignatureForm,
    signature: &Signature,
    framed: &[u8],
    participants: &Participants,
) -> Vec<u8> {
    let indices =
        |nodes: &BTreeMap<NodeIndex, NodeRef>| nodes.keys().map(|i| i.get()).collect::<Vec<_>>();
    let framed = match format {
        SignatureForm::Raw => None,
        SignatureForm::Ssh | SignatureForm::Minisign => Some(String::from_utf8_lossy(framed)),
    };
    let document = json!({
        "key": key.name().as_str(),
        "version": key.version().get(),
        "public_key": hex::encode(key.public().public_key()),
        "format": format.as_str(),
        "signature": hex::encode(signature),
        "file": framed,
        "epoch": participants.epoch,
        "nodes": indices(&participants.nodes),
        "liars": indices(&participants.liars),
    });
    format!("{document:#}\n").into_bytes()
}

pub(super) fn read_failure(error: &std::io::Error) -> Failure {
    match error.kind() {
        // `ssh::message` reports an invalid namespace with this kind.
        std::io::ErrorKind::InvalidInput => Failure::usage(error),
        _ => Failure::io("input", error),
    }
}

fn usage(error: FormatError) -> Failure {
    Failure::usage(error)
}
