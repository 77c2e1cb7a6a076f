//! `quorate encrypt`, `decrypt` and `reencrypt`, for a stream of any size or a batch of items.

use super::{
    oaep::{self, Decryptor, OaepOptions},
    records::Records,
    sealing::{Downgrades, Sealing, check_before_sealing, check_for_lines, check_key},
};
use crate::{
    commands::legal::Legal,
    context::Context,
    error::Failure,
    io::{
        armored::{Sealed, Surplus, unarmored_from},
        destination::Content,
        input::{Input, refuse_redirection},
        jsonl::{self, Converted, Item, SEALED, Setting, Settings, bytes_field},
    },
    render,
};
use clap::Args;
use quorate_client::{CiphertextError, Client, EncryptionContext, Error, Key, Plaintext, Report};
use quorate_types::{Purpose, ciphertext::MAX_HEAD};
use std::{
    collections::BTreeMap,
    io::{self, Read},
    path::{Path, PathBuf},
};

#[derive(Debug, Default, Args)]
pub(crate) struct Crypt {
    /// The key's name
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Encryption context as NAME=VALUE (repeat); the same is needed to decrypt
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    /// Input file (default or -: stdin)
    #[arg(value_name = "FILE", conflicts_with = "input")]
    pub(crate) positional: Option<PathBuf>,
    /// The same file, as an option
    #[arg(long = "in", visible_alias = "file", value_name = "FILE")]
    pub(crate) input: Option<PathBuf>,
    /// Output file (default or -: stdout)
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Batch mode: convert lines of {"plaintext": base64} to {"ciphertext": base64} or back, with
    /// an optional "id". A line may have its own "context": {NAME: VALUE}, and to encrypt its own "key".
    /// `decrypt` also accepts the output of `datakey`
    #[arg(long)]
    pub(crate) jsonl: bool,
}

impl Crypt {
    /// The input file, named either way; `None` for stdin.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct Encrypt {
    #[command(flatten)]
    pub(crate) crypt: Crypt,
    /// Require a wrap key, which uses one-time keys from a quorum instead of a public key
    #[arg(long)]
    pub(crate) symmetric: bool,
    /// Write text that can be pasted or mailed; `decrypt` accepts both forms
    #[arg(long, visible_alias = "armour", conflicts_with = "jsonl")]
    pub(crate) armor: bool,
    #[command(flatten)]
    pub(crate) oaep: OaepOptions,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

/// Runs `quorate encrypt`. Only a wrap key needs a quorum; other keys need just their certificates.
///
/// # Errors
/// Fails if the key does not verify or I/O fails; with a wrap key also on a refusal or without a
/// quorum.
pub(crate) async fn encrypt(cx: &Context, args: &Encrypt) -> Result<(), Failure> {
    let Encrypt { crypt: args, symmetric, armor, oaep: options, legal } = args;
    refuse_redirection(args.path(), args.out.as_deref())?;
    // JSON Lines are text, so a terminal can show them.
    if !args.jsonl {
        Sealed::must_fit(args.out.as_deref(), *armor)?;
    }
    let is_plain_batch = args.jsonl && !symmetric && !options.is_stated();
    if args.key.is_none() && is_plain_batch {
        return encrypt_lines(&legal.attach(cx.client()?)?, None, args, false).await;
    }
    let name = args
        .key
        .as_deref()
        .ok_or_else(|| Failure::usage("name the key to encrypt to, with --key NAME"))?;
    let context = context(&args.context)?;
    let client = legal.attach(cx.client()?)?;
    let facts = client.key_facts(name).await?;
    let purpose = facts.key.public().purpose;
    // The key's purpose selects the scheme. The flag only asserts it.
    if *symmetric && purpose != Purpose::Wrap {
        return Err(Failure::usage(format!(
            "--symmetric takes a key that wraps, and {name} is to {purpose}; omit it, or create a \
             key with --purpose wrap"
        )));
    }
    legal.check_logged(&facts.key)?;
    if options.is_stated() || facts.key.scheme().is_rsa_oaep() {
        oaep::require_key(&facts.key)?;
        if !args.context.is_empty() {
            return Err(Failure::usage("RSA-OAEP binds no context: omit it, or use --label"));
        }
        let (key, input) =
            (check_key(&client, facts).await?, Input::open(args.path(), args.out.as_deref())?);
        return match args.jsonl {
            true => oaep::encrypt_lines(&key, options, input).await,
            false => oaep::encrypt(&key, options, input, *armor),
        };
    }
    if args.jsonl {
        let key = check_for_lines(&client, facts).await?;
        return encrypt_lines(&client, Some(key), args, *symmetric).await;
    }
    let key = check_before_sealing(&client, facts, &context).await?;
    let input = Input::open(args.path(), args.out.as_deref())?;
    // Otherwise the whole input becomes one ciphertext, as a stream.
    let output = Sealed::new(input.output(Content::Public)?, *armor)?;
    let streamed = client.encrypt_stream(&key, input, output, &context).await?;
    warn(&client, &streamed.report);
    Ok(streamed.writer.keep()?)
}

/// Encrypts each line as a plaintext of its own. `is_key_fixed` keeps lines from naming another key.
async fn encrypt_lines(
    client: &Client,
    key: Option<Sealing>,
    args: &Crypt,
    is_key_fixed: bool,
) -> Result<(), Failure> {
    let (context, mut records) = (context(&args.context)?, Records::new(client, key));
    let input = Input::open(args.path(), args.out.as_deref())?;
    let output = input.output(Content::Public)?;
    let seal = async |items: Vec<[Item; 1]>, lines: Vec<Settings>| {
        let Some(key) = records.common_key(&lines, &context) else {
            return Ok(records.encrypt((&items, &lines), &context).await);
        };
        let plain: Vec<&[u8]> = items.iter().map(|[p]| &p[..]).collect();
        let (ciphertexts, report) = client.encrypt_batch(&key, &plain, &context).await?;
        warn(client, &report);
        Ok(ciphertexts.iter().map(|c| Ok(bytes_field("ciphertext", c).into())).collect())
    };
    let allowed: &[_] =
        if is_key_fixed { &[Setting::Context] } else { &[Setting::Context, Setting::Key] };
    jsonl::run_with(input, output, (["plaintext"], allowed), seal).await
}

#[derive(Debug, Default, Args)]
pub(crate) struct Decrypt {
    #[command(flatten)]
    pub(crate) input: Ciphertext,
    /// The version to which the sender has encrypted (default: try the enabled ones; nodes count each try)
    #[arg(long, value_name = "N", help_heading = "RSA-OAEP")]
    pub(crate) key_version: Option<u32>,
    #[command(flatten)]
    pub(crate) oaep: OaepOptions,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

#[derive(Debug, Default, Args)]
#[command(mut_arg("key", |key| key.help(REQUIRED_KEY).visible_alias("require-key")))]
pub(crate) struct Ciphertext {
    #[command(flatten)]
    pub(crate) crypt: Crypt,
}

const REQUIRED_KEY: &str = "Refuse a ciphertext of any other key, before a node is asked to decrypt \
    it; an alias counts as its key. RSA-OAEP needs this option";

async fn requiring(client: Client, name: Option<&str>) -> Result<Client, Error> {
    match name {
        Some(name) => client.requiring_key(name).await,
        None => Ok(client),
    }
}

/// Runs `quorate decrypt`. It writes only verified plaintext, and an output file appears only when
/// the whole stream has verified.
///
/// # Errors
/// The exit code distinguishes a refusal, a missing quorum and a failed verification.
pub(crate) async fn decrypt(cx: &Context, args: &Decrypt) -> Result<(), Failure> {
    let crypt = &args.input.crypt;
    refuse_redirection(crypt.path(), crypt.out.as_deref())?;
    let context = context(&crypt.context)?;
    let client = requiring(args.legal.attach(cx.client()?)?, crypt.key.as_deref()).await?;
    let mut input = Input::open(crypt.path(), crypt.out.as_deref())?;
    // Opened before any node is asked, so that a wrong path costs no use of the key.
    let output = input.output(Content::Secret)?;
    let start = if crypt.jsonl { Item::default() } else { oaep::read_start(&mut input)? };
    if let Some(key) = args.rsa_key(&client, &start).await? {
        let versions = match args.key_version {
            Some(_) => key.into(),
            None => client.versions_to_try(key).await?,
        };
        let decryptor =
            Decryptor { client: &client, versions, options: &args.oaep, context: &context };
        return match crypt.jsonl {
            true => decryptor.lines(input, output).await,
            false => decryptor.file(&start, output).await,
        };
    }
    if crypt.jsonl {
        let records = Records::new(&client, None);
        let open = async |items: Vec<[Item; 1]>, lines: Vec<Settings>| {
            if !Settings::are_absent(&lines) {
                return Ok(records.decrypt((&items, &lines), &context).await);
            }
            let opened = decrypt_batch(&client, &items, &context).await?;
            let to_line = |result: Result<Plaintext, Error>| {
                let plaintext = result?;
                let fields = bytes_field("plaintext", &plaintext);
                Ok(Converted { fields, plaintext: Some(plaintext) })
            };
            Ok(opened.into_iter().map(to_line).collect())
        };
        return jsonl::run_with(input, output, ([SEALED], &[Setting::Context]), open).await;
    }
    let may_be_rsa = oaep::has_usual_size(&start);
    let origin = input.origin();
    let input = unarmored_from(io::Cursor::new(start).chain(input), origin)?;
    let streamed = match client.decrypt_stream(input, output, &context).await {
        Err(error @ Error::Ciphertext(CiphertextError::NotQuorate)) if may_be_rsa => {
            return Err(Failure::from(error).advising(oaep::NAME_THE_KEY));
        }
        streamed => streamed.map_err(Surplus::explain)?,
    };
    warn(&client, &streamed.report);
    // Only now is the last chunk verified. A truncated stream must not leave an output file.
    Ok(streamed.writer.keep()?)
}

impl Decrypt {
    fn has_rsa_option(&self) -> bool {
        self.oaep.is_stated() || self.key_version.is_some()
    }

    /// Returns the key, if the input is for RSA-OAEP.
    async fn rsa_key(&self, client: &Client, start: &[u8]) -> Result<Option<Key>, Failure> {
        let name = match &self.input.crypt.key {
            None if self.has_rsa_option() => return Err(Failure::usage(oaep::NAME_THE_KEY)),
            Some(name) if self.has_rsa_option() || !oaep::states_its_key(start) => name,
            _ => return Ok(None),
        };
        // A key keeps its kind, so a pin spares every other ciphertext the look-up.
        let looks_like_rsa = self.has_rsa_option() || oaep::has_usual_size(start);
        let is_other = |key: &Key| !looks_like_rsa && !key.scheme().is_rsa_oaep();
        if client.pinned_key(name)?.is_some_and(|key| is_other(&key)) {
            return Ok(None);
        }
        let key = oaep::find_key(client, name, self.key_version).await?;
        if is_other(&key) {
            return Ok(None);
        }
        oaep::require_key(&key)?;
        Ok(Some(key))
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct Reencrypt {
    /// The key to encrypt to, in its newest version
    #[arg(long, required_unless_present = "jsonl")]
    pub(crate) key: Option<String>,
    /// Encryption context of the input as NAME=VALUE (repeat)
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    /// Encryption context of the output (repeat; default: that of the input)
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) to_context: Vec<String>,
    /// Input file (default or -: stdin)
    #[arg(value_name = "FILE", conflicts_with = "input")]
    pub(crate) positional: Option<PathBuf>,
    /// The same file, as an option
    #[arg(long = "in", visible_alias = "file", value_name = "FILE")]
    pub(crate) input: Option<PathBuf>,
    /// Output file (default or -: stdout)
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Write text instead of bytes; the input may have either form
    #[arg(long, visible_alias = "armour", conflicts_with = "jsonl")]
    pub(crate) armor: bool,
    /// Batch mode: read and write lines of {"ciphertext": base64}, with an optional "id". A line may
    /// have its own "key", "context" and "to_context". Also accepts the output of `datakey`
    #[arg(long)]
    pub(crate) jsonl: bool,
    /// Refuse input of any other key, before a node is asked to decrypt it; an alias counts as its key
    #[arg(long, value_name = "NAME")]
    pub(crate) require_key: Option<String>,
    #[command(flatten)]
    pub(crate) legal: Legal,
}

impl Reencrypt {
    /// The input file, named either way; `None` for stdin.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

/// Runs `quorate reencrypt`, which keeps the plaintext in this process.
///
/// # Errors
/// The exit code distinguishes a refusal, a missing quorum and a failed verification.
pub(crate) async fn reencrypt(cx: &Context, args: &Reencrypt) -> Result<(), Failure> {
    let from = context(&args.context)?;
    refuse_redirection(args.path(), args.out.as_deref())?;
    // The default keeps the context, so that a forgotten option does not unbind the data.
    let to = if args.to_context.is_empty() { from.clone() } else { context(&args.to_context)? };
    if !args.jsonl {
        Sealed::must_fit(args.out.as_deref(), args.armor)?;
    }
    let client = requiring(args.legal.attach(cx.client()?)?, args.require_key.as_deref()).await?;
    let Some(name) = args.key.as_deref().filter(|_| !args.jsonl) else {
        return reencrypt_lines(&client, args, &from, &to).await;
    };
    let key = check_before_sealing(&client, client.key_facts(name).await?, &to).await?;
    let input = Input::open(args.path(), args.out.as_deref())?;
    let (origin, output) = (input.origin(), input.output(Content::Public)?);
    // Otherwise the input is one ciphertext, binary or armoured.
    let (mut input, mut head) = (unarmored_from(input, origin)?, Vec::new());
    let read = (&mut input).take(MAX_HEAD as u64).read_to_end(&mut head);
    Downgrades::new(&client).check(&head, &key).await;
    read.map_err(|error| Surplus::explain(Error::Io { what: "reading the ciphertext", error }))?;
    // Encryption begins beside decryption, and would ask nodes and write a head for nothing.
    if let Some(foreign) =
        client.ciphertext_key(&head).err().filter(|e| e.unexpected_key().is_some())
    {
        return Err(foreign.into());
    }
    let input = io::Cursor::new(head).chain(input);
    let output = Sealed::new(output, args.armor)?;
    let streamed = client.reencrypt_stream(input, output, &from, &key, &to).await;
    let streamed = streamed.map_err(Surplus::explain)?;
    warn(&client, &streamed.report);
    Ok(streamed.writer.keep()?)
}

/// Re-encrypts each line as a ciphertext of its own.
async fn reencrypt_lines(
    client: &Client,
    args: &Reencrypt,
    from: &EncryptionContext,
    to: &EncryptionContext,
) -> Result<(), Failure> {
    let key = match &args.key {
        Some(name) => Some(check_for_lines(client, client.key_facts(name).await?).await?),
        None => None,
    };
    let (mut records, mut downgrades) = (Records::new(client, key), Downgrades::new(client));
    let input = Input::open(args.path(), args.out.as_deref())?;
    let output = input.output(Content::Public)?;
    let work = async |items: Vec<[Item; 1]>, mut lines: Vec<Settings>| {
        // Without any name, a record stays under its own key.
        for ([ciphertext], line) in items.iter().zip(&mut lines).filter(|_| args.key.is_none()) {
            let own = || client.ciphertext_key(ciphertext).ok().map(|(name, _)| name.to_string());
            line.key = line.key.take().or_else(own);
        }
        for ([ciphertext], key) in items.iter().zip(records.targets(&lines).await) {
            if let Some(key) = key {
                downgrades.check(ciphertext, &key).await;
            }
        }
        match records.common_key(&lines, to) {
            Some(key) => reencrypt_batch(client, &key, &items, from, to).await,
            None => Ok(records.reencrypt((&items, &lines), (from, to)).await),
        }
    };
    let allowed = [Setting::Context, Setting::ToContext, Setting::Key];
    jsonl::run_with(input, output, ([SEALED], &allowed), work).await
}

/// Re-encrypts a batch. An item that does not decrypt keeps its position, as an error.
async fn reencrypt_batch(
    client: &Client,
    key: &Key,
    items: &[[Item; 1]],
    from: &EncryptionContext,
    to: &EncryptionContext,
) -> Result<Vec<Result<Converted, Failure>>, Failure> {
    let opened = decrypt_batch(client, items, from).await?;
    let plain: Vec<&[u8]> = opened.iter().flatten().map(|p| &p[..]).collect();
    let (sealed, report) = client.encrypt_batch(key, &plain, to).await?;
    warn(client, &report);
    // `sealed` has entries for the successes only, so merge it back in the input's order.
    let mut sealed = sealed.into_iter();
    let to_line = |result: Result<Plaintext, Error>| match result {
        Ok(plaintext) => {
            let sealed = sealed.next().ok_or_else(|| Failure::new("no ciphertext was made"))?;
            Ok(Converted { fields: bytes_field("ciphertext", &sealed), plaintext: Some(plaintext) })
        }
        Err(error) => {
            Err(Failure::with_code(error.exit_code(), &error).diagnosed(error.diagnostic()))
        }
    };
    Ok(opened.into_iter().map(to_line).collect())
}

async fn decrypt_batch(
    client: &Client,
    items: &[[Item; 1]],
    context: &EncryptionContext,
) -> Result<Vec<Result<Plaintext, Error>>, Failure> {
    let sealed: Vec<&[u8]> = items.iter().map(|[c]| &c[..]).collect();
    let (opened, report) = client.decrypt_batch_with_report(&sealed, context).await?;
    warn(client, &report);
    Ok(opened)
}

/// Warns about nodes that lied, and about a grant that expires soon.
pub(super) fn warn(client: &Client, report: &Report) {
    warnings(client, report).for_each(|warning| eprintln!("warning: {warning}"));
}

pub(super) fn warnings(client: &Client, report: &Report) -> impl Iterator<Item = String> {
    let end = client.grant_ends(report).map(render::time).map(|at| {
        format!("this client may use the key until {at} only: quorate key grant renews that")
    });
    let liars = report.liars.iter().map(|liar| format!("{liar} answered wrongly and was left out"));
    end.into_iter().chain(liars)
}

/// Parses `NAME=VALUE` pairs into an encryption context.
///
/// # Errors
/// Fails for a pair without `=`, a name twice, and text that is too long.
pub(crate) fn context(pairs: &[String]) -> Result<EncryptionContext, Failure> {
    let mut map = BTreeMap::new();
    for pair in pairs {
        let (name, value) = pair
            .split_once('=')
            .ok_or_else(|| Failure::usage(format!("--context takes NAME=VALUE, got {pair}")))?;
        // Keeping either value would bind the ciphertext to an unexpected context.
        if map.insert(name.to_owned(), value.to_owned()).is_some() {
            return Err(Failure::usage(format!("--context names {name} twice")));
        }
    }
    EncryptionContext::new(map).map_err(Failure::usage)
}
