//! Calls to the old server.
//!
//! Only that server's verdict on one ciphertext makes it a bad one. Anything else is an outage:
//! after a 400 callers give their data up, and after a 403 their own token.

use crate::{
    base::{Failure, FailureKind, SecretFile, StartError},
    timing::OLD_SERVER_TIMEOUT,
    transit::{
        batch::{Results, in_groups},
        fields::{self, Bytes, Fields, SecretJson},
    },
};
use quorate_issuer::WebTarget;
use quorate_sdk::KeyVersion;
use serde_json::{Value, json};
use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::{sync::Semaphore, time::timeout};
use zeroize::Zeroizing;

/// What the calls for all keys share.
pub(super) struct OldServer {
    token: SecretFile<Zeroizing<String>>,
    /// The place in `--old-server` of the last address that has served.
    preferred: AtomicUsize,
    calls: Semaphore,
}

/// The routes of one key at each address.
pub(super) struct Endpoint {
    server: Arc<OldServer>,
    decryptions: Vec<WebTarget>,
    descriptions: Vec<WebTarget>,
}

impl OldServer {
    pub(super) fn open(token_file: &Path) -> Result<Self, StartError> {
        let token = SecretFile::open(token_file, parse_token)?;
        Ok(Self { token, preferred: AtomicUsize::new(0), calls: Semaphore::new(MAX_CALLS) })
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.token.reload_fails()
    }

    pub(super) fn endpoint(
        self: &Arc<Self>,
        addresses: &[String],
        mount: &str,
        name: &str,
        ca_file: Option<&Path>,
    ) -> Result<Endpoint, StartError> {
        let target = |address: &String, route: &str| {
            let url = format!("{}/v1/{mount}/{route}/{name}", address.trim_end_matches('/'));
            match WebTarget::new(&url, ca_file) {
                Ok(target) if target.is_protected() => Ok(target.with_retries()),
                Ok(_) => Err(StartError::config(UNPROTECTED)),
                Err(error) => Err(StartError::config(format!("--old-server: {error}"))),
            }
        };
        let targets = |route: &str| {
            addresses.iter().map(|address| target(address, route)).collect::<Result<Vec<_>, _>>()
        };
        let (decryptions, descriptions) = (targets("decrypt")?, targets("keys")?);
        Ok(Endpoint { server: Arc::clone(self), decryptions, descriptions })
    }
}

impl Endpoint {
    /// Returns the key's newest version, from the first address that tells it.
    pub(super) async fn newest_version(&self) -> Result<KeyVersion, String> {
        let _place = self.server.calls.acquire().await;
        let (token, mut reasons) = (self.server.token.current(), Vec::new());
        let headers = [("x-vault-token", token.as_str()), ("x-vault-request", "true")];
        for target in &self.descriptions {
            match target.get_truncating(&headers, OLD_SERVER_TIMEOUT, MAX_DESCRIPTION).await {
                Ok(response) => match read_version(&response.body) {
                    Some(version) => return Ok(version),
                    None => reasons.push(format!("{target}: status {}", response.status)),
                },
                Err(error) => reasons.push(format!("{target}: {error}")),
            }
        }
        Err(reasons.join("; "))
    }

    /// Returns a result for each item of a request, in order.
    pub(super) async fn decrypt(
        &self,
        request: Fields<'_>,
        items: &[Fields<'_>],
    ) -> Result<Results<Bytes>, Failure> {
        // Vault refuses a batch in which only some items have a context.
        let mut counts = [0; 2];
        let mut grouped = Results::new();
        for item in items {
            let mut input = json!({});
            for name in ["ciphertext", "context", "associated_data"] {
                if let Some(text) = item.text(name)?.filter(|text| !text.trim().is_empty()) {
                    input[name] = text.into();
                }
            }
            // Vault's RSA ciphertexts do not tell their padding.
            for fields in [request, *item] {
                for name in ["padding_scheme", "decrypt_padding_scheme"] {
                    if fields.value(name) == "pkcs1v15" || fields.value(name) == "oaep" {
                        input["padding_scheme"] = fields.value(name).clone();
                    }
                }
            }
            let has_context = input.get("context").is_some();
            let count: &mut usize = &mut counts[usize::from(has_context)];
            grouped.push(Ok(((has_context, *count / MAX_ITEMS), input)));
            *count += 1;
        }
        in_groups(None, grouped, |_, inputs| self.call(inputs)).await
    }

    /// Tries each address. A standby's redirect is not followed, so the token goes nowhere else.
    async fn call(&self, inputs: Vec<Value>) -> Result<Results<Bytes>, Failure> {
        let OldServer { preferred, calls, .. } = &*self.server;
        let _place = (timeout(OLD_SERVER_TIMEOUT, calls.acquire()).await)
            .map_err(|_| outage("too many calls wait for it"))?;
        let (count, body) = (inputs.len(), json!({ "batch_input": inputs }).to_string());
        let (first, mut reasons) = (preferred.load(Ordering::Relaxed), Vec::new());
        for place in (first..self.decryptions.len()).chain(0..first) {
            let target = &self.decryptions[place];
            match self.ask(target, &body, count).await {
                Ok(results) => {
                    preferred.store(place, Ordering::Relaxed);
                    return Ok(results);
                }
                Err(reason) => reasons.push(format!("{target}: {reason}")),
            }
        }
        Err(outage(&reasons.join("; ")))
    }

    async fn ask(
        &self,
        target: &WebTarget,
        body: &str,
        count: usize,
    ) -> Result<Results<Bytes>, String> {
        let token = self.server.token.current();
        if token.is_empty() {
            return Err("--old-token-file is missing or invalid".into());
        }
        let headers = [
            ("x-vault-token", token.as_str()),
            ("x-vault-request", "true"),
            ("content-type", "application/json"),
        ];
        // A plaintext is shorter than its ciphertext. A longer response is cut, and so is no JSON.
        let limit = body.len() + (count + 1) * MAX_FRAMING;
        let response = target.post_truncating(&headers, body.into(), OLD_SERVER_TIMEOUT, limit);
        let response = response.await.map_err(|error| error.to_string())?;
        let answer = fields::parse(&Zeroizing::new(response.body));
        let answer = answer.unwrap_or(SecretJson(Value::Null));
        match (response.status, answer.0["data"]["batch_results"].as_array()) {
            // The status tells only whether an item has failed.
            (200 | 400 | 500, Some(rows)) if rows.len() == count => {
                rows.iter().map(read_row).collect()
            }
            (200, _) => Err("its response has no result for each ciphertext".into()),
            (300..=399, _) => Err(REDIRECTS.into()),
            (403, _) => Err(REFUSES.into()),
            (status, _) => {
                let error = answer.0["errors"][0].as_str().unwrap_or_default();
                Err(format!("status {status} {error:.200}"))
            }
        }
    }
}

/// Returns the plaintext or the fault of one ciphertext, or else the fault of the server.
fn read_row(row: &Value) -> Result<Result<Bytes, Failure>, String> {
    match row["error"].as_str().filter(|error| !error.is_empty()) {
        Some(error) if VERDICTS.iter().any(|verdict| error.contains(verdict)) => {
            let reason = format!("{error:.200} (says the old server)");
            Ok(Err(Failure::new(FailureKind::BadCiphertext, reason)))
        }
        Some(error) => Err(format!("{error:.200}")),
        None => {
            let plaintext = Fields::new(row).and_then(|row| row.bytes("plaintext")).ok().flatten();
            plaintext.map(Ok).ok_or_else(|| "a result has no plaintext".into())
        }
    }
}

fn read_version(description: &[u8]) -> Option<KeyVersion> {
    let version = fields::parse(description).ok()?.0["data"]["latest_version"].as_u64()?;
    KeyVersion::new(version.try_into().ok()?)
}

fn parse_token(text: &str) -> Result<Zeroizing<String>, String> {
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("expected one token, and nothing else".into());
    }
    Ok(Zeroizing::new(token.to_owned()))
}

fn outage(reason: &str) -> Failure {
    Failure::new(FailureKind::Unavailable, format!("the old server does not serve: {reason}"))
}

/// The words with which Vault and OpenBao blame an item.
const VERDICTS: [&str; 6] = [
    "message authentication failed",
    "invalid ciphertext",
    "failed to RSA decrypt",
    "disallowed by policy",
    "missing 'context'",
    "provided for non-AEAD",
];
const UNPROTECTED: &str =
    "--old-server sends plaintexts: use https, or a loopback address such as 127.0.0.1";
const REDIRECTS: &str = "it redirects, as a standby does: add the active server to --old-server";
const REFUSES: &str = "it refuses --old-token-file: renew the token, or let its policy decrypt";
/// The items of one call, which stays below the limits that servers set for values in JSON.
const MAX_ITEMS: usize = 100;
/// The bytes that a response may add for each item, and for its envelope.
const MAX_FRAMING: usize = 4096;
/// The bytes of a key's description, which has up to a kilobyte for each version.
const MAX_DESCRIPTION: usize = 4 << 20;
/// Calls at a time. Each has its own connection.
const MAX_CALLS: usize = 64;
