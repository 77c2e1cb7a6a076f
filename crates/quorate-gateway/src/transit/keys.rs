//! The routes below `keys/`, and the look-up of keys for all other routes.

use super::{
    KeyRequest,
    fields::Fields,
    orders::OrderFolder,
    reply::{Reply, timestamp},
    route::{normalize, parameter},
    unsupported,
};
use crate::base::{Backend, Failure, FailureKind, Scheme, refuse_alias};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client::{Key, Purpose, Suite, types::Action};
use serde_json::{Value, json};

/// The family of Transit routes that a key supports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Encryption,
    Signing,
    Hmac,
}

impl Usage {
    fn from_purpose(purpose: Purpose) -> Self {
        match purpose {
            Purpose::Decrypt | Purpose::Wrap => Self::Encryption,
            Purpose::Sign => Self::Signing,
            Purpose::Derive => Self::Hmac,
        }
    }

    /// Checks that a look-up has found a key with this usage.
    pub(super) fn check(self, found: Result<Key, Failure>) -> Result<Key, Failure> {
        let usage = match self {
            Self::Encryption => "encryption",
            Self::Signing => "signing",
            Self::Hmac => "HMAC",
        };
        let Some(key) = optional(found)? else {
            let reason = format!("{usage} key not found: operators must create and grant it");
            return Err(Failure::new(FailureKind::NotFound, reason));
        };
        let purpose = key.public().purpose;
        if Self::from_purpose(purpose) != self {
            let name = key.name();
            let reason = format!("key {name} does not support {usage}: its purpose is {purpose}");
            return Err(Failure::new(FailureKind::WrongPurpose, reason));
        }
        Ok(key)
    }
}

impl KeyRequest<'_> {
    /// Returns the newest version of the key in the path.
    pub(super) async fn key(&self, usage: Usage) -> Result<Key, Failure> {
        // A `vault:vN:` value works only with its own key, so a moved alias would strand it.
        refuse_alias(self.name, usage.check(self.backend.key(self.name).await)?)
    }

    /// Returns a version of a key. Zero means the newest one.
    pub(super) async fn key_version(&self, newest: &Key, version: u32) -> Result<Key, Failure> {
        match version {
            0 => Ok(newest.clone()),
            _ => self.backend.key_version(newest.name().as_str(), version).await,
        }
    }

    /// Returns the `key_version` of an item, or else that of the request, or else zero.
    pub(super) fn requested_version(&self, item: Fields<'_>) -> Result<u32, Failure> {
        Ok(item.number("key_version")?.or(self.fields.number("key_version")?).unwrap_or(0))
    }
}

pub(super) async fn list(backend: &Backend, query: Option<&str>) -> Result<Reply, Failure> {
    // Clients escape the slashes of a key's name in the query as well.
    let after = normalize(parameter(query, "after").unwrap_or_default());
    let limit = parameter(query, "limit").and_then(|limit| limit.parse().ok());
    let keys = backend.keys().await?;
    let names: Vec<_> = keys
        .iter()
        .filter(|key| key.state == "active" && !key.is_destroyed() && key.name > after)
        .map(|key| &key.name)
        .take(limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX))
        .collect();
    // OpenBao answers an empty list with 404.
    Ok(if names.is_empty() { Reply::nothing() } else { Reply::data(json!({ "keys": names })) })
}

pub(super) async fn read(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    // Bypass the cache: callers read a key to learn whether a rotation has happened.
    match optional(request.backend.fresh_key(request.name).await)? {
        Some(key) => describe(request, &key).await,
        None => Ok(Reply::nothing()),
    }
}

pub(super) async fn create(
    request: &KeyRequest<'_>,
    orders: Option<&OrderFolder>,
) -> Result<Reply, Failure> {
    let (purpose, suite) = requested_type(request.fields)?;
    // Many applications create their key at each start, and expect success if it exists.
    if let Some(key) = optional(request.backend.fresh_key(request.name).await)? {
        let key = Usage::from_purpose(purpose).check(Ok(key))?;
        // The caller's verifiers would reject the signatures of another scheme.
        if purpose == Purpose::Sign && key.public().suite != suite {
            let reason = format!("key {} exists with the type {}", key.name(), key_type(&key)?);
            return Err(Failure::invalid(reason));
        }
        return describe(request, &key).await;
    }
    let mut command = format!("create {} --purpose {purpose}", request.name);
    if suite != purpose.suite() {
        command += &format!(" --suite {suite}");
    }
    let orders = orders.ok_or_else(|| for_operators(&command))?;
    let mut order = request.client.propose_key(request.name, purpose).await?;
    // The proposal has the purpose's default suite, on which none of its other terms depend.
    if let Action::CreateKey(create) = &mut order.action {
        create.suite = suite;
    }
    orders.file(order).await
}

pub(super) async fn rotate(
    request: &KeyRequest<'_>,
    orders: Option<&OrderFolder>,
) -> Result<Reply, Failure> {
    let key = optional(request.backend.key(request.name).await)?
        .ok_or_else(|| Failure::new(FailureKind::NotFound, "key not found"))?;
    let orders = orders.ok_or_else(|| for_operators(&format!("rotate {}", key.name())))?;
    orders.file(request.client.propose_rotation(key.name()).await?).await
}

fn for_operators(command: &str) -> Failure {
    let reason =
        format!("the gateway has no --orders-dir: ask an operator for `quorate key {command}`");
    Failure::new(FailureKind::Denied, reason)
}

/// Returns purpose and suite of a new key, and refuses options that it would not honour.
fn requested_type(fields: Fields<'_>) -> Result<(Purpose, Suite), Failure> {
    let (purpose, suite) = match fields.text("type")? {
        // As with a symmetric key, only permitted callers can make ciphertexts of a key that wraps.
        None | Some("" | "aes256-gcm96") => (Purpose::Wrap, Purpose::Wrap.suite()),
        Some("ed25519") => (Purpose::Sign, Suite::FrostEd25519),
        Some("ecdsa-p256") => (Purpose::Sign, Suite::EcdsaP256),
        Some("ecdsa-secp256k1") => (Purpose::Sign, Suite::EcdsaSecp256k1),
        Some("hmac") => (Purpose::Derive, Purpose::Derive.suite()),
        Some(_) => {
            return Err(unsupported(
                "unknown key type: a quorum serves aes256-gcm96, ed25519, ecdsa-p256, \
                 ecdsa-secp256k1 and hmac, and neither RSA nor larger curves",
            ));
        }
    };
    if let Some(option) = UNSUPPORTED_OPTIONS.iter().find(|option| fields.is_set(option)) {
        return Err(unsupported(format!("{option} is not supported")));
    }
    // Every encryption binds its `context`. Signatures and MACs would ignore it.
    if fields.is_set("derived") && purpose != Purpose::Wrap {
        return Err(unsupported("derived is supported for encryption keys only"));
    }
    Ok((purpose, suite))
}

/// Returns the type that clients associate with the routes of a key.
fn key_type(key: &Key) -> Result<&'static str, Failure> {
    Ok(match Usage::from_purpose(key.public().purpose) {
        Usage::Encryption => "aes256-gcm96",
        Usage::Signing => Scheme::from_key(key)?.as_str(),
        Usage::Hmac => "hmac",
    })
}

async fn describe(request: &KeyRequest<'_>, key: &Key) -> Result<Reply, Failure> {
    let usage = Usage::from_purpose(key.public().purpose);
    let encrypts = usage == Usage::Encryption;
    let versions = request.client.versions(key).await?;
    let mut data = json!({
        "name": request.name,
        "type": key_type(key)?,
        "latest_version": key.version().get(),
        "imported_key": versions.iter().any(|key| key.verified().order().import().is_some()),
        "supports_encryption": encrypts,
        "supports_decryption": encrypts,
        "supports_derivation": encrypts,
        "supports_signing": usage == Usage::Signing,
        // These fields describe what Transit's routes permit, not what operators can order.
        "allow_plaintext_backup": false,
        "auto_rotate_period": 0,
        "deletion_allowed": false,
        "derived": false,
        "exportable": false,
        "min_available_version": 0,
        "min_decryption_version": 1,
        "min_encryption_version": 0,
        "soft_deleted": false,
    });
    // An HMAC key reports its size instead of a list of versions.
    if usage == Usage::Hmac {
        data["key_size"] = 32.into();
    } else {
        data["keys"] =
            versions.iter().map(|key| (key.version().to_string(), describe_version(key))).collect();
    }
    Ok(Reply::data(data))
}

fn describe_version(key: &Key) -> Value {
    // A certificate states no time, so this reports the time of the order.
    let ordered_at = key.verified().order().order().issued_at;
    // OpenBao gives Unix seconds for a symmetric version, and an object for an asymmetric one.
    let Ok(verifying_key) = key.verifying_key() else {
        return (ordered_at.0 / 1000).into();
    };
    // Clients choose their parser by this name.
    let (name, public_key) = match key.public().suite.curve() {
        Some(curve) => (curve.as_str(), verifying_key.to_pem()),
        None => ("ed25519", BASE64_STANDARD.encode(key.public().public_key())),
    };
    json!({
        "name": name,
        "public_key": public_key,
        "creation_time": timestamp(ordered_at),
        "certificate_chain": "",
    })
}

/// Turns the failure for an unknown key into `None`.
fn optional(found: Result<Key, Failure>) -> Result<Option<Key>, Failure> {
    match found {
        Err(failure) if failure.kind == FailureKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

const UNSUPPORTED_OPTIONS: [&str; 4] =
    ["convergent_encryption", "exportable", "allow_plaintext_backup", "auto_rotate_period"];
