//! Lines of `--jsonl` that have their own key or context. Each is a request of its own.
//!
//! A result repeats the context that its line has given, so that the next command of a pipeline finds
//! it, and a file that is replaced does not lose it.

use super::{
    crypt::warnings,
    derive::{NAME_THE_VERSION, Version},
    sealing::{Sealing, check_for_lines},
};
use crate::{
    error::Failure,
    io::jsonl::{Converted, Item, Settings, bytes_field},
};
use quorate_client::{Client, EncryptionContext, Key, KeyVersion, Report};
use serde_json::{Map, Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

type Results = Vec<Result<Converted, Failure>>;
/// A key's name, and perhaps a version.
type Named = (String, Option<KeyVersion>);

/// Converts lines with their own settings, under a command's options.
pub(super) struct Records<'a> {
    client: &'a Client,
    /// The key of lines that name none.
    default: Option<Named>,
    keys: BTreeMap<Named, Result<Sealing, Failure>>,
    /// The warnings that were printed, so that a thousand lines cause one.
    warned: Mutex<BTreeSet<String>>,
}

impl<'a> Records<'a> {
    /// `default` is the key of the command's options, if they name one.
    pub(super) fn new(client: &'a Client, default: Option<Sealing>) -> Self {
        let named =
            default.as_ref().map(|own| (own.key.name().to_string(), Some(own.key.version())));
        let keys = named.clone().zip(default.map(Ok)).into_iter().collect();
        Self { client, default: named, keys, warned: Mutex::default() }
    }

    /// Returns the key of the options, if one request under it and `context` serves all these lines.
    pub(super) fn common_key(
        &self,
        lines: &[Settings],
        context: &EncryptionContext,
    ) -> Option<Key> {
        let line = lines.first().filter(|_| Settings::are_absent(lines))?;
        self.sealing_key(line, context).ok().cloned()
    }

    pub(super) async fn encrypt(
        &mut self,
        (items, lines): (&[[Item; 1]], &[Settings]),
        context: &EncryptionContext,
    ) -> Results {
        let this = self.look_up(lines, true).await;
        let call = |at: usize| async move {
            let (line, context) = (&lines[at], merged(context, lines[at].context.as_ref())?);
            let key = this.sealing_key(line, &context)?;
            let sealed = this.only(this.client.encrypt_batch(key, &items[at], &context).await?)?;
            Ok(with_context(bytes_field("ciphertext", &sealed), line.context.as_ref()).into())
        };
        this.client.each(lines.len(), call).await
    }

    pub(super) async fn decrypt(
        &self,
        (items, lines): (&[[Item; 1]], &[Settings]),
        context: &EncryptionContext,
    ) -> Results {
        let call = |at: usize| async move {
            let own = lines[at].context.as_ref();
            let plaintext = self.open(&items[at][0], &merged(context, own)?).await?;
            let fields = with_context(bytes_field("plaintext", &plaintext), own);
            Ok(Converted { fields, plaintext: Some(plaintext) })
        };
        self.client.each(lines.len(), call).await
    }

    /// Returns the key to which each line is to move, for warnings before it does.
    pub(super) async fn targets(&mut self, lines: &[Settings]) -> Vec<Option<Key>> {
        let this = self.look_up(lines, true).await;
        lines.iter().map(|line| Some(this.key(line).ok()?.key.clone())).collect()
    }

    /// Needs [`Self::targets`] first.
    pub(super) async fn reencrypt(
        &self,
        (items, lines): (&[[Item; 1]], &[Settings]),
        (from, to): (&EncryptionContext, &EncryptionContext),
    ) -> Results {
        let call = |at: usize| async move {
            let line = &lines[at];
            // The default keeps the line's context, so that a forgotten field does not unbind the data.
            let own = line.to_context.as_ref().or(line.context.as_ref());
            let (from, to) = (merged(from, line.context.as_ref())?, merged(to, own)?);
            // A line whose ciphertext names no key must fail for that.
            self.client.ciphertext_key(&items[at][0])?;
            let key = self.sealing_key(line, &to)?;
            key.must_seal()?;
            let plaintext = self.open(&items[at][0], &from).await?;
            let sealed = self.only(self.client.encrypt_batch(key, &[&plaintext], &to).await?)?;
            let fields = with_context(bytes_field("ciphertext", &sealed), own);
            Ok(Converted { fields, plaintext: Some(plaintext) })
        };
        self.client.each(lines.len(), call).await
    }

    pub(super) async fn data_keys(
        &mut self,
        lines: &[Settings],
        context: &EncryptionContext,
        with_plaintext: bool,
    ) -> Results {
        let this = self.look_up(lines, true).await;
        let call = |at: usize| async move {
            let (line, context) = (&lines[at], merged(context, lines[at].context.as_ref())?);
            let key = this.sealing_key(line, &context)?;
            let data_key = this.only(this.client.data_keys(key, 1, &context).await?)?;
            let fields = super::datakey::fields(&data_key, with_plaintext);
            Ok(with_context(fields, line.context.as_ref()).into())
        };
        this.client.each(lines.len(), call).await
    }

    /// `name` and `version` are those of the options, and each holds for a line that lacks its own.
    pub(super) async fn derive(
        &mut self,
        (items, mut lines): (&[[Item; 1]], Vec<Settings>),
        context: &EncryptionContext,
        (name, version): (Option<&str>, Option<Version>),
    ) -> Results {
        for line in &mut lines {
            // With a version among the options, their key is looked up already.
            if version.is_none() && line.key.is_none() {
                line.key = name.map(str::to_owned);
            }
            line.key_version = line.key_version.or(version.and_then(Version::number));
        }
        let lines = &lines;
        let this = self.look_up(lines, false).await;
        let call = |at: usize| async move {
            let (line, context) = (&lines[at], merged(context, lines[at].context.as_ref())?);
            if version.is_none() && line.key_version.is_none() {
                return Err(Failure::usage(format!("no \"key_version\", and {NAME_THE_VERSION}")));
            }
            let key = &this.key(line)?.key;
            let derived = this.client.derive_with_report(key, &items[at], &context).await?;
            let fields = super::derive::fields(key, &this.only(derived)?);
            Ok(with_context(fields, line.context.as_ref()).into())
        };
        this.client.each(lines.len(), call).await
    }

    /// Looks up the keys that no earlier line has named, all at once, and checks those that are to seal.
    async fn look_up(&mut self, lines: &[Settings], seals: bool) -> &Self {
        let mut names: BTreeSet<Named> = lines.iter().filter_map(|line| self.named(line)).collect();
        // A lookup that has failed for an earlier batch may succeed now.
        names.retain(|named| !self.keys.get(named).is_some_and(Result::is_ok));
        let (client, names) = (self.client, &Vec::from_iter(names));
        let find = |at: usize| async move {
            match &names[at] {
                (name, _) if seals => check_for_lines(client, client.key_facts(name).await?).await,
                (name, Some(version)) => Ok(client.derivation_key(name, *version).await?.into()),
                (name, None) => Ok(client.key_record(name).await?.into()),
            }
        };
        let found = client.each(names.len(), find).await;
        self.keys.extend(names.iter().cloned().zip(found));
        self
    }

    fn named(&self, line: &Settings) -> Option<Named> {
        match (&line.key, &self.default) {
            (Some(name), _) => Some((name.clone(), line.key_version)),
            (None, Some((name, version))) => Some((name.clone(), line.key_version.or(*version))),
            (None, None) => None,
        }
    }

    fn key(&self, line: &Settings) -> Result<&Sealing, Failure> {
        let found = self.named(line).and_then(|named| self.keys.get(&named));
        let unnamed = || Failure::usage("name the key: \"key\" in the line, or --key NAME for all");
        found.ok_or_else(unnamed)?.as_ref().map_err(Failure::clone)
    }

    fn sealing_key(&self, line: &Settings, context: &EncryptionContext) -> Result<&Key, Failure> {
        let sealing = self.key(line)?;
        self.warn(sealing.context_warning(self.client, context));
        Ok(&sealing.key)
    }

    async fn open(&self, ciphertext: &[u8], context: &EncryptionContext) -> Result<Item, Failure> {
        let (plaintext, report) = self.client.decrypt_with_report(ciphertext, context).await?;
        self.only((vec![plaintext], report))
    }

    /// Returns the result of a request for one item, and prints the warnings of its report.
    fn only<T>(&self, (mut results, report): (Vec<T>, Report)) -> Result<T, Failure> {
        self.warn(warnings(self.client, &report));
        results.pop().ok_or_else(|| Failure::new("no result"))
    }

    fn warn(&self, warnings: impl IntoIterator<Item = String>) {
        let mut warned = quorate_host::sync::lock(&self.warned);
        for warning in warnings.into_iter().filter(|warning| warned.insert(warning.clone())) {
            eprintln!("warning: {warning}");
        }
    }
}

/// Adds a line's own context to that of the options.
fn merged(
    common: &EncryptionContext,
    own: Option<&EncryptionContext>,
) -> Result<EncryptionContext, Failure> {
    let mut pairs = common.pairs().clone();
    for (name, value) in own.iter().flat_map(|own| own.pairs()) {
        // Keeping either value would bind the ciphertext to an unexpected context.
        if pairs.insert(name.clone(), value.clone()).is_some_and(|other| other != *value) {
            let text = format!("the line's context and the options give {name} different values");
            return Err(Failure::usage(text));
        }
    }
    EncryptionContext::new(pairs).map_err(Failure::usage)
}

fn with_context(
    mut fields: Map<String, Value>,
    own: Option<&EncryptionContext>,
) -> Map<String, Value> {
    fields.extend(own.map(|own| ("context".to_owned(), json!(own.pairs()))));
    fields
}
