//! `quorate derive`: a secret from an input that no node sees.

use super::{
    crypt::{context, warn},
    records::Records,
};
use crate::{
    commands::legal::Legal,
    context::Context,
    error::Failure,
    io::{
        destination::{Content, is_terminal},
        input::{Input, refuse_redirection},
        jsonl::{self, Item, Setting, Settings, bytes_field},
        output::Output as Form,
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::{Args, ValueEnum};
use quorate_client::{Derived, Key, MAX_DERIVE_INPUT, Report};
use quorate_types::{KeyVersion, NodeIndex};
use serde_json::{Map, Value, json};
use std::{
    io::{Read, Write},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

#[derive(Debug, Default, Args)]
pub(crate) struct Derive {
    /// The key's name
    #[arg(long, required_unless_present = "jsonl")]
    pub(crate) key: Option<String>,
    #[command(flatten)]
    pub(crate) key_version: VersionOption,
    /// Context as NAME=VALUE (repeat); part of the input, and nodes see it
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    /// Input file, at most 64 KiB (default: stdin)
    #[arg(value_name = "FILE", conflicts_with = "input")]
    pub(crate) positional: Option<PathBuf>,
    /// The same file, as an option
    #[arg(long = "in", visible_alias = "file", value_name = "FILE")]
    pub(crate) input: Option<PathBuf>,
    /// Output file (default: stdout)
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Encoding of the secret (default: hex on a terminal and in JSON, else raw)
    #[arg(long, value_enum)]
    pub(crate) encoding: Option<Encoding>,
    /// Batch mode: convert lines of {"input": base64} to {"secret": base64, "key": NAME, "key_version": N},
    /// with an optional "id". A line may have its own "context", "key" and "key_version"
    #[arg(long, conflicts_with = "encoding")]
    pub(crate) jsonl: bool,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

impl Derive {
    /// The input file, named either way; `None` for stdin.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct VersionOption {
    /// The key's version (required), since each derives different secrets. With `newest`, the secret
    /// changes at every rotation
    #[arg(long, value_name = "N|newest", value_parser = version)]
    key_version: Option<Version>,
}

/// The library's argument types have only numbers.
impl From<Option<u32>> for VersionOption {
    fn from(number: Option<u32>) -> Self {
        Self { key_version: number.and_then(KeyVersion::new).map(Version::Number) }
    }
}

impl From<VersionOption> for Option<u32> {
    fn from(option: VersionOption) -> Self {
        option.key_version.and_then(Version::number).map(KeyVersion::get)
    }
}

/// The version under which a caller asks to derive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    /// This one, so that the secret stays the same.
    Number(KeyVersion),
    /// Whichever is the newest now.
    Newest,
}

impl Version {
    pub(super) const fn number(self) -> Option<KeyVersion> {
        match self {
            Self::Number(version) => Some(version),
            Self::Newest => None,
        }
    }
}

fn version(text: &str) -> Result<Version, &'static str> {
    if text == "newest" {
        return Ok(Version::Newest);
    }
    let number = text.parse().ok().and_then(KeyVersion::new);
    number.map(Version::Number).ok_or("expected a number from 1 on, or newest")
}

/// The refusal of a call without a version. It comes from the first call on, so that no rotation is
/// needed to find the mistake.
pub(super) const NAME_THE_VERSION: &str = "each version of a key derives different secrets: name \
    yours with --key-version N (1 if the key was never rotated), or say --key-version newest";

/// The encoding of a derived secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Encoding {
    /// 128 digits and a newline.
    Hex,
    /// The 64 bytes themselves.
    Raw,
    /// With padding and a newline.
    Base64,
}

/// Runs `quorate derive`. The secret is computed from verified partials only.
///
/// # Errors
/// The exit code distinguishes a refusal, a missing quorum and a failed verification.
pub(crate) async fn run(cx: &Context, args: &Derive) -> Result<(), Failure> {
    let json = cx.output == Form::Json;
    if json && args.encoding == Some(Encoding::Raw) {
        return Err(Failure::usage("--output json takes --encoding hex or base64, not raw"));
    }
    refuse_redirection(args.path(), args.out.as_deref())?;
    let context = context(&args.context)?;
    let version = args.key_version.key_version;
    if version.is_none() && !args.jsonl {
        return Err(Failure::usage(NAME_THE_VERSION));
    }
    let client = args.legal.attach(cx.client()?)?;
    let key = match (&args.key, version) {
        (Some(name), Some(Version::Number(n))) => Some(client.derivation_key(name, n).await?),
        (Some(name), Some(Version::Newest)) => Some(client.key_record(name).await?),
        _ => None,
    };
    let from = Input::open(args.path(), args.out.as_deref())?;
    // Opened before any node is asked, so that a wrong path costs no use of the key.
    let mut output = from.output(Content::Secret)?;
    // With `--jsonl`, each line gives one secret.
    let Some(key) = key.clone().filter(|_| !args.jsonl) else {
        let mut records = Records::new(&client, key.map(Into::into));
        let derive = async |items: Vec<[Item; 1]>, lines: Vec<Settings>| {
            let Some(key) = records.common_key(&lines, &context) else {
                return Ok(records
                    .derive((&items, lines), &context, (args.key.as_deref(), version))
                    .await);
            };
            let inputs: Vec<&[u8]> = items.iter().map(|[i]| &i[..]).collect();
            let (derived, report) = client.derive_with_report(&key, &inputs, &context).await?;
            warn(&client, &report);
            Ok(derived.iter().map(|s| Ok(fields(&key, s).into())).collect())
        };
        let allowed = [Setting::Context, Setting::Key, Setting::KeyVersion];
        return jsonl::run_with(from, output, (["input"], &allowed), derive).await;
    };
    // Otherwise the whole input gives a single secret.
    let input = read_all(from)?;
    let (derived, report) = client.derive_with_report(&key, &[&input[..]], &context).await?;
    let [secret] = &derived[..] else { return Err(Failure::new("the input has no result")) };
    warn(&client, &report);
    let terminal = is_terminal(args.out.as_deref());
    // Neither JSON nor a terminal can carry raw bytes.
    let encoding =
        args.encoding.unwrap_or(if json || terminal { Encoding::Hex } else { Encoding::Raw });
    let written =
        if json { document(&key, secret, encoding, &report) } else { encoded(secret, encoding) };
    output.write_all(&written).map_err(|e| Failure::io("output", &e))?;
    Ok(output.keep()?)
}

/// Returns the fields of a secret's line. Only the same version derives it again, so the line names it.
pub(super) fn fields(key: &Key, secret: &Derived) -> Map<String, Value> {
    let mut line = bytes_field("secret", secret.expose());
    line.insert("key".to_owned(), json!(key.name().as_str()));
    line.insert("key_version".to_owned(), json!(key.version().get()));
    line
}

/// Reads the whole input, up to the limit of a request.
fn read_all(from: Input) -> Result<Zeroizing<Vec<u8>>, Failure> {
    // Allocated once, so that growth leaves no copy of the input in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_DERIVE_INPUT + 1));
    let most = u64::try_from(MAX_DERIVE_INPUT).unwrap_or(u64::MAX);
    // One extra byte distinguishes an input at the limit from a longer one.
    from.take(most + 1).read_to_end(&mut bytes).map_err(|e| Failure::io("input", &e))?;
    if bytes.len() > MAX_DERIVE_INPUT {
        return Err(Failure::usage(format!("an input has at most {MAX_DERIVE_INPUT} bytes")));
    }
    Ok(bytes)
}

fn encoded(secret: &Derived, encoding: Encoding) -> Zeroizing<Vec<u8>> {
    let bytes = secret.expose();
    Zeroizing::new(match encoding {
        Encoding::Hex => (hex::encode(bytes) + "\n").into_bytes(),
        Encoding::Base64 => (STANDARD.encode(bytes) + "\n").into_bytes(),
        Encoding::Raw => bytes.to_vec(),
    })
}

/// The result for `--output json`.
fn document(
    key: &Key,
    secret: &Derived,
    encoding: Encoding,
    report: &Report,
) -> Zeroizing<Vec<u8>> {
    let text = encoded(secret, encoding);
    let text = Zeroizing::new(String::from_utf8_lossy(&text).trim_end().to_owned());
    let encoding_name = if encoding == Encoding::Base64 { "base64" } else { "hex" };
    let document = json!({
        "key": key.name().as_str(),
        "version": key.version().get(),
        "encoding": encoding_name,
        "secret": &text[..],
        "epoch": report.epoch.map(|e| e.number),
        "nodes": indices(&report.nodes),
        "liars": indices(&report.liars),
    });
    Zeroizing::new(format!("{document:#}\n").into_bytes())
}

fn indices(nodes: &[quorate_client::NodeRef]) -> Vec<u16> {
    nodes.iter().map(|n| NodeIndex::get(n.index)).collect::<Vec<_>>()
}
