//! The routes of version 1 of the key/value engine.

use super::SecretRequest;
use crate::{
    base::Failure,
    timing::VERSION_WARNING,
    transit::{
        document::Document,
        reply::Reply,
        route::{self, Verb},
    },
};
use quorate_host::sync;
use quorate_records::Change;
use serde_json::Value;
use std::time::Instant;

impl SecretRequest<'_> {
    pub(super) async fn perform_plain(&self) -> Result<Reply, Failure> {
        let (store, path) = (&self.secrets.store, &*self.target.path);
        let (change, is_misdirected, reply) = match self.target.verb {
            Verb::List => {
                return Ok(self.warn_if(self.is_misdirected(None), self.list(path).await?));
            }
            Verb::Other => return Ok(Reply::wrong_method()),
            Verb::Write => {
                let name = self.name(path)?;
                if !matches!(&self.body, Document::Object(members) if !members.is_empty()) {
                    return Err(Failure::invalid("missing data fields"));
                }
                let is_misdirected = self.is_misdirected(Some(&self.body));
                let reply = self.acknowledgement(is_misdirected).await?;
                // An existing secret can be replaced even when the store is full.
                if store.get(&name).await?.is_none() {
                    self.secrets.make_room().await?;
                }
                let change = Change::put(name, self.seal(path, &self.body).await?);
                (change, is_misdirected, reply)
            }
            verb @ (Verb::Read | Verb::Delete) => {
                let name = self.name(path)?;
                let Some(ciphertext) = store.get(&name).await? else {
                    let is_misdirected = self.is_misdirected(None);
                    let reply = match verb {
                        Verb::Read => Reply::nothing(),
                        _ => self.acknowledgement(is_misdirected).await?,
                    };
                    return Ok(self.warn_if(is_misdirected, reply));
                };
                // Only a caller whom the nodes let read a secret may delete it.
                let secret = Document::parse(&self.open(path, &ciphertext).await?);
                let is_misdirected = self.is_misdirected(secret.as_ref().ok());
                if verb == Verb::Read {
                    return Ok(self.warn_if(is_misdirected, Reply::secret(secret?)));
                }
                self.refuse_false_deletion(is_misdirected).await?;
                (Change::remove(name), is_misdirected, Reply::no_content())
            }
        };
        self.secrets.turn(&self.target.mount).await?.commit(&[change]).await?;
        Ok(self.warn_if(is_misdirected, reply))
    }

    /// Returns the reply to a write or a deletion. Like Vault's, it is 204 without a body. Only where
    /// settings go unheeded, it is 200, and so has room for the warning.
    async fn acknowledgement(&self, is_misdirected: bool) -> Result<Reply, Failure> {
        self.refuse_false_deletion(is_misdirected).await?;
        let is_unheeded = match self.target.path.split_once('/').filter(|_| is_misdirected) {
            Some(("data", _)) => self.body.get("options").is_some_and(Document::is_object),
            // The request is about a secret that stays as it is.
            Some((_, meant)) => self.has_data(meant).await?,
            None => false,
        };
        Ok(if is_unheeded { Reply::data(Value::Null) } else { Reply::no_content() })
    }

    /// Refuses a deletion in the form of version 2, after which its secret could still be read.
    async fn refuse_false_deletion(&self, is_misdirected: bool) -> Result<(), Failure> {
        let route = self.target.path.split_once('/').filter(|_| is_misdirected);
        let ((Verb::Delete, Some(("metadata", meant)))
        | (Verb::Write, Some(("delete" | "destroy", meant)))) = (self.target.verb, route)
        else {
            return Ok(());
        };
        if self.has_data(meant).await? {
            return Err(Failure::invalid(format!(
                "nothing is deleted: the request has the shape of key/value version 2, but the \
                 mount has version 1; send DELETE to data/{meant}, or enable a mount of version 2"
            )));
        }
        Ok(())
    }

    /// Returns whether there is a secret where a program for version 2 writes the one of this name.
    async fn has_data(&self, name: &str) -> Result<bool, Failure> {
        Ok(self.secrets.store.get(&self.name(&format!("data/{name}"))?).await?.is_some())
    }

    /// Returns whether the request has the shape of version 2. A folder may be named like one of its
    /// routes, so the secret that is written or found counts too.
    fn is_misdirected(&self, secret: Option<&Document>) -> bool {
        let field = |name: &str| secret?.get(name);
        let has_settings = SETTINGS.into_iter().any(|name| field(name).is_some());
        match self.target.path.split_once('/').unwrap_or((&self.target.path, "")) {
            ("metadata", _) => secret.is_none() || has_settings,
            ("config", "") => has_settings,
            (_, "") => false,
            ("data", _) => {
                field("data").is_some_and(Document::is_object)
                    || route::parameter(self.call.head.uri.query(), "version").is_some()
            }
            ("delete" | "undelete" | "destroy", _) => field("versions").is_some(),
            _ => false,
        }
    }

    /// Warns the caller, and the log too, since few programs show warnings. A 404 carries none:
    /// Vault's Go client would take it for a secret.
    fn warn_if(&self, is_misdirected: bool, mut reply: Reply) -> Reply {
        if is_misdirected {
            reply.remark(MISDIRECTED);
            let mut warned = sync::lock(&self.secrets.warned);
            if warned.is_none_or(|at| at.elapsed() >= VERSION_WARNING) {
                *warned = Some(Instant::now());
                let (mount, caller) = (self.target.mount.path(), self.call.claims);
                tracing::warn!(mount, ?caller, "{MISDIRECTED}");
            }
        }
        reply
    }
}

/// The fields of `config` and `metadata` in version 2.
const SETTINGS: [&str; 4] =
    ["max_versions", "cas_required", "delete_version_after", "custom_metadata"];
const MISDIRECTED: &str = "the request has the shape of key/value version 2, but the mount has version \
    1: it ignores cas, keeps no versions, and deletes only the literal path; enable a mount of version 2";
