//! The routes of version 2 of the key/value engine.

use super::{SecretRequest, history::History};
use crate::{
    base::{Failure, FailureKind},
    transit::{
        document::Document,
        fields::Fields,
        ignored, now,
        reply::Reply,
        route::{self, Verb},
        unsupported,
    },
};
use http::{Method, StatusCode};
use quorate_records::Change;
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl SecretRequest<'_> {
    pub(super) async fn perform_with_versions(&self) -> Result<Reply, Failure> {
        let (action, path) = self.target.path.split_once('/').unwrap_or((&self.target.path, ""));
        let is_patch = self.call.head.method == Method::PATCH;
        match (action, self.target.verb) {
            ("config", verb) if path.is_empty() => self.configure(verb).await,
            ("data", Verb::Read) => self.read(path).await,
            ("data", Verb::Write) => self.write(path).await,
            ("data", _) if is_patch => self.patch(path).await,
            ("data", Verb::Delete) => self.mark(path, "delete", None).await,
            ("delete" | "undelete" | "destroy", Verb::Write) => {
                self.mark(path, action, Some(version_numbers(self.call.fields.value("versions"))?))
                    .await
            }
            ("metadata", Verb::List) => self.list(path).await,
            ("metadata", Verb::Read) => Ok(self
                .history(path)
                .await?
                .map_or_else(Reply::nothing, |it| Reply::data(it.describe()))),
            ("metadata", Verb::Write) => self.write_metadata(path, false).await,
            ("metadata", _) if is_patch => self.write_metadata(path, true).await,
            ("metadata", Verb::Delete) => {
                if let Some(history) = self.history(path).await? {
                    self.ask_quorum(path, Some(&history)).await?;
                    let turn = self.secrets.turn(&self.target.mount).await?;
                    turn.commit(&[Change::remove(self.name(path)?)]).await?;
                }
                Ok(Reply::no_content())
            }
            ("data" | "metadata" | "delete" | "undelete" | "destroy", _) => {
                Ok(Reply::wrong_method())
            }
            ("subkeys" | "detailed-metadata", _) => {
                Err(unsupported(format!("{action} is not supported")))
            }
            _ => Ok(unversioned_path()),
        }
    }

    async fn configure(&self, verb: Verb) -> Result<Reply, Failure> {
        let mount = &self.target.mount;
        match verb {
            Verb::Read => Ok(Reply::data(json!({
                "max_versions": mount.max_versions, "cas_required": mount.cas_required, "delete_version_after": "0s",
            }))),
            Verb::Write => {
                self.manager.clone()?;
                let fields = self.call.fields;
                self.secrets
                    .revise(mount, |it| {
                        set_limits(fields, &mut it.max_versions, &mut it.cas_required)
                    })
                    .await?;
                Ok(Reply::no_content())
            }
            _ => Ok(Reply::wrong_method()),
        }
    }

    async fn read(&self, path: &str) -> Result<Reply, Failure> {
        let asked =
            route::parameter(self.call.head.uri.query(), "version").filter(|text| !text.is_empty());
        let asked: i64 = asked
            .map_or(Ok(0), str::parse)
            .map_err(|_| Failure::invalid("version must be a whole number"))?;
        let Some(history) = self.history(path).await? else { return Ok(Reply::nothing()) };
        let number =
            if asked <= 0 { history.current } else { asked.try_into().unwrap_or(u32::MAX) };
        let Some(metadata) = history.describe_version(number) else { return Ok(Reply::nothing()) };
        let answer = json!({ "data": null, "metadata": metadata });
        let Some(ciphertext) = history.readable(number) else {
            return Ok(Reply::data(answer).with_status(StatusCode::NOT_FOUND));
        };
        let secret = Document::parse(&self.open(path, ciphertext).await?)?;
        Ok(Reply::secret(Document::from_value(&answer).with("data", secret)))
    }

    async fn write(&self, path: &str) -> Result<Reply, Failure> {
        let (data, expected) = self.data()?;
        if self.history(path).await?.is_none() {
            self.secrets.make_room().await?;
        }
        let ciphertext = self.seal(path, data).await?;
        let history = self.revise(path, |history| self.add(history, ciphertext, expected)).await?;
        Ok(self.written(&history))
    }

    async fn patch(&self, path: &str) -> Result<Reply, Failure> {
        let (patch, expected) = self.data()?;
        // The quorum answers outside the turn, so another write may come in between.
        for _ in 0..MAX_ATTEMPTS {
            let Some(read) = self.history(path).await? else { return Ok(Reply::nothing()) };
            self.check_and_set(&read, expected)?;
            let Some(old) = read.readable(read.current) else {
                let reply =
                    read.describe_version(read.current).map_or_else(Reply::nothing, Reply::data);
                return Ok(reply.with_status(StatusCode::NOT_FOUND));
            };
            let secret = Document::parse(&self.open(path, old).await?)?.merge(patch);
            let ciphertext = self.seal(path, &secret).await?;
            let mut is_outdated = false;
            let result = self
                .revise(path, |history| {
                    is_outdated = history.readable(history.current) != Some(old);
                    if is_outdated {
                        Err(conflict())
                    } else {
                        self.add(history, ciphertext, expected)
                    }
                })
                .await;
            if !is_outdated {
                return Ok(self.written(&result?));
            }
        }
        Err(Failure::new(FailureKind::Throttled, "other callers keep changing this secret"))
    }

    /// Deletes, undeletes or destroys versions, or else the current one.
    async fn mark(
        &self,
        path: &str,
        action: &str,
        numbers: Option<Vec<u32>>,
    ) -> Result<Reply, Failure> {
        let Some(history) = self.history(path).await? else { return Ok(Reply::no_content()) };
        self.ask_quorum(path, Some(&history)).await?;
        self.revise(path, |history| {
            for number in numbers.unwrap_or_else(|| vec![history.current]) {
                let Some(version) = history.versions.get_mut(&number) else { continue };
                match action {
                    _ if version.ciphertext.is_none() => {}
                    "delete" => version.deleted = version.deleted.or(Some(now().0)),
                    "undelete" => version.deleted = None,
                    _ => version.ciphertext = None,
                }
            }
            Ok(())
        })
        .await?;
        Ok(Reply::no_content())
    }

    async fn write_metadata(&self, path: &str, is_patch: bool) -> Result<Reply, Failure> {
        let (history, fields) = (self.history(path).await?, self.call.fields);
        match &history {
            None if is_patch => return Ok(Reply::nothing()),
            None if fields.names().next().is_none() => return Ok(Reply::no_content()),
            None => self.secrets.make_room().await?,
            Some(_) => {}
        }
        // A lower limit destroys versions at the next write.
        self.ask_quorum(path, history.as_ref()).await?;
        self.revise(path, |history| {
            set_limits(fields, &mut history.max_versions, &mut history.cas_required)?;
            if fields.has("custom_metadata") {
                let mut custom =
                    history.custom_metadata.take().filter(|_| is_patch).unwrap_or_default();
                set_custom(&mut custom, fields.value("custom_metadata"))?;
                history.custom_metadata = Some(custom).filter(|map| !map.is_empty());
            }
            Ok(())
        })
        .await?;
        let mut reply = Reply::no_content();
        if self.target.mount.cas_required
            && fields.has("cas_required")
            && !fields.is_set("cas_required")
        {
            reply.warn("cas_required=false has no effect while the mount's config requires cas");
        }
        Ok(reply)
    }

    /// Has the nodes decide on a change that needs no key, and log it: the caller must be able to
    /// read the secret, or to write it if it has no value.
    async fn ask_quorum(&self, path: &str, history: Option<&History>) -> Result<(), Failure> {
        let newest = history.and_then(|it| {
            it.versions.values().rev().find_map(|version| version.ciphertext.as_ref())
        });
        match newest {
            Some(ciphertext) => self.open(path, &ciphertext.0).await.map(drop),
            None => self.seal(path, &Document::Null).await.map(drop),
        }
    }

    /// Returns the data of a write, and the version that it expects to replace.
    fn data(&self) -> Result<(&Document, Option<u32>), Failure> {
        let data = self.body.get("data").filter(|data| data.is_object());
        let expected = self.call.fields.object("options")?.number("cas")?;
        Ok((data.ok_or_else(|| Failure::invalid("no data provided"))?, expected))
    }

    fn add(
        &self,
        history: &mut History,
        ciphertext: Vec<u8>,
        expected: Option<u32>,
    ) -> Result<(), Failure> {
        self.check_and_set(history, expected)?;
        history.add(ciphertext, self.target.mount.max_versions, now())
    }

    fn written(&self, history: &History) -> Reply {
        let mut reply =
            Reply::data(history.describe_version(history.current).expect("it was just added"));
        // A `cas` outside of `options` protects nothing.
        let unread = self
            .call
            .fields
            .names()
            .filter(|name| !matches!(*name, "data" | "options" | "version"));
        if let Some(warning) = ignored::describe(&unread.collect()) {
            reply.warn(&warning);
        }
        reply
    }

    fn check_and_set(&self, history: &History, expected: Option<u32>) -> Result<(), Failure> {
        let mount = &self.target.mount;
        match expected {
            Some(version) if version != history.current => Err(conflict()),
            None if mount.cas_required || history.cas_required => {
                Err(Failure::invalid("check-and-set parameter required for this call"))
            }
            _ => Ok(()),
        }
    }

    async fn history(&self, path: &str) -> Result<Option<History>, Failure> {
        self.secrets.store.get(&self.name(path)?).await?.as_deref().map(History::parse).transpose()
    }

    /// Changes a secret's record while no other writer can.
    async fn revise(
        &self,
        path: &str,
        edit: impl FnOnce(&mut History) -> Result<(), Failure>,
    ) -> Result<History, Failure> {
        let name = self.name(path)?;
        let mut turn = self.secrets.turn(&self.target.mount).await?;
        let stored = turn.get(&name).await?;
        let mut history =
            stored.as_deref().map_or_else(|| Ok(History::new(now())), History::parse)?;
        edit(&mut history)?;
        turn.commit(&[Change::put(name, history.to_bytes())]).await?;
        Ok(history)
    }
}

/// Returns the reply to a request for version 1. Clients recognize it by Vault's words, which some
/// look for among the warnings, and others in the error.
fn unversioned_path() -> Reply {
    let hint = "Invalid path for a versioned K/V secrets engine. This mount has version 2: \
                put data/ or metadata/ before the secret's path, or use the `kv` commands.";
    Reply::bare(
        StatusCode::NOT_FOUND,
        json!({ "errors": ["unsupported path", hint], "warnings": [hint] }),
    )
}

/// Clients match on this text.
fn conflict() -> Failure {
    Failure::invalid("check-and-set parameter did not match the current version")
}

fn set_limits(
    fields: Fields<'_>,
    max_versions: &mut u32,
    cas_required: &mut bool,
) -> Result<(), Failure> {
    if fields.seconds("delete_version_after")?.is_some_and(|seconds| seconds > 0) {
        return Err(unsupported(
            "delete_version_after is not supported: time alone deletes no secret",
        ));
    }
    if fields.is_set("metadata_cas_required") || fields.has("metadata_cas") {
        return Err(unsupported("check-and-set of metadata is not supported"));
    }
    *max_versions = fields.number("max_versions")?.unwrap_or(*max_versions);
    if fields.has("cas_required") {
        *cas_required = fields.flag("cas_required")?;
    }
    Ok(())
}

/// Reads a list of numbers, which `bao` sends as text, and `bao write` with commas.
fn version_numbers(value: &Value) -> Result<Vec<u32>, Failure> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let texts: Vec<String> = items
        .iter()
        .map(|item| item.as_str().map_or_else(|| item.to_string(), str::to_owned))
        .collect();
    let numbers =
        texts.iter().flat_map(|text| text.split(',')).map(|text| text.trim().parse().ok());
    let numbers = numbers.collect::<Option<Vec<u32>>>().filter(|numbers| !numbers.is_empty());
    numbers.ok_or_else(|| Failure::invalid("no version number provided"))
}

/// Applies the members of a request's `custom_metadata`. A null removes its name.
fn set_custom(custom: &mut BTreeMap<String, String>, changes: &Value) -> Result<(), Failure> {
    let illegal = || {
        Failure::invalid(
            "custom_metadata has at most 64 names of 128 bytes, each with a text of 512",
        )
    };
    for (name, change) in changes.as_object().ok_or_else(illegal)? {
        match change {
            Value::Null => custom.remove(name),
            Value::String(text) => custom.insert(name.clone(), text.clone()),
            // Vault turns these into text too. Any other number may have been rounded.
            Value::Number(number) if !number.is_f64() => {
                custom.insert(name.clone(), number.to_string())
            }
            Value::Bool(flag) => custom.insert(name.clone(), u8::from(*flag).to_string()),
            _ => return Err(illegal()),
        };
    }
    let fits = custom.iter().all(|(name, text)| name.len() <= 128 && text.len() <= 512);
    if fits && custom.len() <= 64 { Ok(()) } else { Err(illegal()) }
}

/// Attempts at a patch. Each failure means that another write has succeeded.
const MAX_ATTEMPTS: usize = 8;
