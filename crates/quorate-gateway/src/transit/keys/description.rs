//! Lists of keys, and the description with which most routes below `keys/` answer.

use super::Usage;
use crate::{
    base::{Failure, Scheme, shown_public_key},
    transit::{
        KeyRequest,
        catalog::{Catalog, Entry, Source},
        now,
        reply::{Reply, timestamp},
    },
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::Key;
use serde_json::{Value, json};

pub(in crate::transit) async fn list(
    catalog: &Catalog,
    mount: &str,
    query: Option<&str>,
) -> Result<Reply, Failure> {
    Reply::page(&catalog.list(&catalog.mount(mount, Source::Cluster).await?).await?, query)
}

pub(in crate::transit) async fn read(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    // Bypass the cache: callers read a key to learn whether a rotation has happened.
    let Some(mut entry) = request.find_in_full().await? else { return Ok(Reply::nothing()) };
    request.catalog.rotate_if_due(&mut entry, now()).await;
    describe(request, &entry).await
}

pub(super) async fn describe(request: &KeyRequest<'_>, entry: &Entry) -> Result<Reply, Failure> {
    let (usage, policy) = (Usage::from_entry(entry), &entry.policy);
    let encrypts = usage == Usage::Encryption;
    let is_symmetric = encrypts && !entry.is_oaep();
    let derived = policy.derived && !entry.is_oaep();
    let versions = request.client.versions(&entry.key).await?;
    let mut data = json!({
        "name": request.name,
        "type": key_type(entry)?,
        "latest_version": entry.key.version().get(),
        "imported_key": versions.iter().any(|key| key.verified().order().import().is_some()),
        "supports_encryption": encrypts,
        "supports_decryption": encrypts,
        "supports_derivation": is_symmetric,
        "supports_signing": usage == Usage::Signing,
        // These fields describe what Transit's routes permit, not what operators can order.
        "allow_plaintext_backup": false,
        "exportable": false,
        "auto_rotate_period": policy.rotation_period,
        "deletion_allowed": policy.deletion_allowed,
        "derived": derived,
        "min_available_version": policy.min_available,
        "min_decryption_version": policy.min_decryption,
        "min_encryption_version": policy.min_encryption,
        "soft_deleted": policy.is_soft_deleted(),
    });
    if derived {
        data["kdf"] = "quorate".into();
        data["convergent_encryption"] = policy.convergent.into();
    }
    // An HMAC key reports its size instead of a list of versions.
    if usage == Usage::Hmac {
        data["key_size"] = 32.into();
    } else {
        // Verifiers trust every public key in this list. Other versions are listed only as times.
        let is_listed = |key: &&Key| {
            if is_symmetric && policy.is_soft_deleted() {
                return key.version().get() >= policy.min_decryption;
            }
            policy.check_live(key.version()).is_ok()
        };
        let live = versions.iter().filter(is_listed);
        let hybrid = live.clone().filter(|key| key.scheme().is_hybrid());
        let hybrid: Vec<_> = hybrid.map(|key| key.version().get()).collect();
        // OpenBao has no such field, so other keys look as they do there.
        if !hybrid.is_empty() {
            data["hybrid_versions"] = hybrid.into();
        }
        let described = live.map(|key| (key.version().to_string(), describe_version(key)));
        data["keys"] = Value::Object(described.collect());
    }
    Ok(Reply::data(data))
}

/// Returns the type that clients associate with the routes of a key.
pub(super) fn key_type(entry: &Entry) -> Result<String, Failure> {
    if let Some(name) = rsa_type(&entry.key) {
        return Ok(name);
    }
    Ok(match Usage::from_entry(entry) {
        Usage::Signing => Scheme::from_key(&entry.key)?.to_string(),
        Usage::Hmac => "hmac".to_owned(),
        _ => entry.policy.key_type.as_deref().unwrap_or("aes256-gcm96").to_owned(),
    })
}

/// Returns the type of an RSA key, which is the same whether it signs or decrypts.
fn rsa_type(key: &Key) -> Option<String> {
    Some(format!("rsa-{}", key.rsa_public_key()?.bits()))
}

fn describe_version(key: &Key) -> Value {
    // A certificate states no time, so this reports the time of the order.
    let ordered_at = key.verified().order().order().issued_at;
    // OpenBao gives Unix seconds for a symmetric version, and an object for an asymmetric one.
    let Ok(public) = shown_public_key(key) else {
        return (ordered_at.0 / 1000).into();
    };
    // Clients choose their parser by this name.
    let (name, public_key) = match (rsa_type(key), key.public().suite.curve()) {
        (Some(name), _) => (name, public.to_pem()),
        (_, Some(curve)) => (curve.as_str().to_owned(), public.to_pem()),
        (_, None) => ("ed25519".to_owned(), BASE64_STANDARD.encode(key.public().public_key())),
    };
    json!({
        "name": name,
        "public_key": public_key,
        "creation_time": timestamp(ordered_at),
        "certificate_chain": "",
    })
}
