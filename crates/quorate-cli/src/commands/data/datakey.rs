//! `quorate datakey`: data keys, in the clear and encrypted.

use super::{
    crypt::{context, warn},
    sealing::check_before_sealing,
};
use crate::{
    commands::legal::Legal,
    context::Context,
    error::Failure,
    io::{
        destination::{Content, Destination},
        jsonl::{bytes_field, write_line},
    },
};
use clap::Args;
use std::path::PathBuf;

/// Data keys per batch: the limit of one request.
const BATCH_SIZE: u32 = 1024;

#[derive(Debug, Default, Args)]
pub(crate) struct DataKey {
    /// The decrypt or wrap key that protects the data keys
    #[arg(long)]
    pub(crate) key: String,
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
    let facts = client.key_facts(&args.key).await?;
    args.legal.warn_if_unlogged(&facts.key);
    let key = check_before_sealing(&client, facts, &context).await?;
    let content = if args.wrapped_only { Content::Public } else { Content::Secret };
    let mut output = Destination::open(args.out.as_deref(), content)?;
    let mut left = args.count;
    // Work in batches, so that memory does not grow with `--count`.
    while left > 0 {
        let count = left.min(BATCH_SIZE);
        let (data_keys, report) = client.data_keys(&key, count as usize, &context).await?;
        warn(&client, &report);
        for data_key in &data_keys {
            let mut line = bytes_field("wrapped", &data_key.wrapped);
            if !args.wrapped_only {
                line.extend(bytes_field("plaintext", data_key.plaintext.expose()));
            }
            write_line(&mut output, line)?;
        }
        left -= count;
    }
    Ok(output.keep()?)
}
