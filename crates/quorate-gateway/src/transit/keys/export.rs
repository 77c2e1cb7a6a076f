//! `export/public-key`, the only export that needs no private key.

use super::{Usage, description::key_type};
use crate::{
    base::{Failure, FailureKind, shown_public_key},
    transit::{
        KeyRequest,
        reply::Reply,
        route::{Versions, parameter},
    },
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::{Key, KeyVersion};
use serde_json::{Map, json};

pub(in crate::transit) async fn export(
    request: &KeyRequest<'_>,
    wanted: Versions,
) -> Result<Reply, Failure> {
    let format = parameter(request.query, "format").unwrap_or_default();
    let Some(entry) = request.find_in_full().await? else { return Ok(Reply::nothing()) };
    let entry = if entry.is_oaep() { entry } else { Usage::Signing.check(Some(entry))? };
    let is_wanted = |version: KeyVersion| match wanted {
        Versions::All => true,
        Versions::Latest => version == entry.key.version(),
        Versions::One(number) => version.get() == number,
    };
    let is_needed = |version| is_wanted(version) && entry.policy.check_live(version).is_ok();
    let mut versions = request.client.whole_versions(&entry.key, is_needed).await?;
    versions.retain(|key| is_wanted(key.version()));
    let missing = "version does not exist or cannot be found";
    let mut refusal = Failure::new(FailureKind::NotFound, missing);
    let mut keys = Map::new();
    for key in &versions {
        // Verifiers trust every public key that they get.
        match entry.policy.check_live(key.version()) {
            Ok(()) => drop(keys.insert(key.version().to_string(), encode(key, format)?.into())),
            Err(failure) => refusal = failure,
        }
    }
    if keys.is_empty() {
        return Err(refusal);
    }
    Ok(Reply::data(json!({ "name": request.name, "type": key_type(&entry)?, "keys": keys })))
}

fn encode(key: &Key, format: &str) -> Result<String, Failure> {
    let public = shown_public_key(key)?;
    let is_rsa = key.rsa_public_key().is_some();
    let is_ed25519 = !is_rsa && key.public().suite.curve().is_none();
    Ok(match format {
        "" | "raw" if is_ed25519 => BASE64_STANDARD.encode(key.public().public_key()),
        "der" => BASE64_STANDARD.encode(public.to_spki_der()),
        // OpenBao keeps the last line feed only for RSA.
        "" | "pem" if is_rsa => public.to_pem(),
        "" | "pem" => public.to_pem().trim_end().to_owned(),
        _ => return Err(Failure::invalid("invalid format: use der, pem, or for ed25519 raw")),
    })
}
