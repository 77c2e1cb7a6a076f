//! `quorate datakey`: data keys, in the clear and encrypted.

use super::{
    crypt::{context, warn},
    records::Records,
    sealing::{check_before_sealing, check_for_lines},
};
use crate::{
    commands::legal::Legal,
    context::Context,
    error::Failure,
    io::{
        destination::{Content, Destination},
        input::{Input, refuse_redirection},
        jsonl::{self, Field, Setting, Settings, bytes_field, write_line},
    },
};
use clap::Args;
use quorate_client::{Client, EncryptionContext};
use serde_json::{Map, Value};
use std::path::PathBuf;

/// Data keys per batch: the limit of one request.
const BATCH_SIZE: u32 = 1024;

#[derive(Debug, Default, Args)]
pub(crate) struct DataKey {
    /// The decrypt or wrap key that protects the data keys
    #[arg(long, required_unless_present = "jsonl")]
    pub(crate) key: Option<String>,
    /// Encryption context as NAME=VALUE (repeat); the same is needed to decrypt
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    /// Number of data keys
    #[arg(long, default_value_t = 1, value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) count: u32,
    /// Omit the plaintext, for a caller that only stores the keys
    #[arg(long)]
    pub(crate) wrapped_only: bool,
    /// Output file, lines of {"plaintext", "wrapped"} in base64 (default: stdout); `decrypt --jsonl`
    /// and `reencrypt --jsonl` accept them
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Batch mode: make a data key for each input line, which is an object with an optional "id", and its
    /// own "key" and "context"
    #[arg(long, conflicts_with = "count")]
    pub(crate) jsonl: bool,
    /// Input file of --jsonl (default or -: stdin)
    #[arg(long = "in", value_name = "FILE", requires = "jsonl")]
    pub(crate) input: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

/// Generates data keys and writes a JSON line for each.
///
/// # Errors
/// Fails if the key does not verify or I/O fails; with a wrap key also on a refusal or without a
/// quorum.
pub(crate) async fn run(cx: &Context, args: &DataKey) -> Result<(), Failure> {
    let context = context(&args.context)?;
    let client = args.legal.attach(cx.client()?)?;
    let content = if args.wrapped_only { Content::Public } else { Content::Secret };
    let Some(name) = args.key.as_deref().filter(|_| !args.jsonl) else {
        return for_lines(&client, args, &context, content).await;
    };
    let facts = client.key_facts(name).await?;
    args.legal.check_logged(&facts.key)?;
    let key = check_before_sealing(&client, facts, &context).await?;
    let mut output = Destination::open(args.out.as_deref(), content)?;
    let mut left = args.count;
    // Work in batches, so that memory does not grow with `--count`.
    while left > 0 {
        let count = left.min(BATCH_SIZE);
        let (data_keys, report) = client.data_keys(&key, count as usize, &context).await?;
        warn(&client, &report);
        for data_key in &data_keys {
            write_line(&mut output, fields(data_key, !args.wrapped_only))?;
        }
        left -= count;
    }
    Ok(output.keep()?)
}

/// Generates a data key for each input line.
async fn for_lines(
    client: &Client,
    args: &DataKey,
    context: &EncryptionContext,
    content: Content,
) -> Result<(), Failure> {
    let (path, out) = (args.input.as_deref(), args.out.as_deref());
    refuse_redirection(path, out)?;
    let key = match &args.key {
        Some(name) => Some(check_for_lines(client, client.key_facts(name).await?).await?),
        None => None,
    };
    key.iter().try_for_each(|sealing| args.legal.check_logged(&sealing.key))?;
    let (mut records, input) = (Records::new(client, key), Input::open(path, out)?);
    let output = input.output(content)?;
    let work = async |_, lines: Vec<Settings>| {
        Ok(records.data_keys(&lines, context, !args.wrapped_only).await)
    };
    let none: [Field; 0] = [];
    jsonl::run_with(input, output, (none, &[Setting::Context, Setting::Key]), work).await
}

/// Returns the fields of a data key's line.
pub(super) fn fields(
    data_key: &quorate_client::DataKey,
    with_plaintext: bool,
) -> Map<String, Value> {
    let mut line = bytes_field("wrapped", &data_key.wrapped);
    if with_plaintext {
        line.extend(bytes_field("plaintext", data_key.plaintext.expose()));
    }
    line
}
