//! `sign`, `hmac` and `verify`.
//!
//! A quorum cannot compute HMAC. The route of that name returns the output of the threshold PRF
//! (RFC 9497) for the SHA-512 of the input, which is also a deterministic MAC.

use super::{
    KeyRequest,
    batch::{Batch, Results, in_groups},
    catalog::{Entry, Source},
    fields::{Bytes, Fields},
    keys::Usage,
    reply::Reply,
    signature_options::{Options, Prepared},
    tools::Algorithm,
    versioned,
};
use crate::base::{Encoding, Failure, FailureKind, Scheme, ToSign, ToVerify, secrets_equal};
use base64::{engine::GeneralPurpose, prelude::BASE64_STANDARD};
use quorate_sdk::{EncryptionContext, Key, MAX_SIGN_MESSAGE, Purpose};
use serde_json::{Value, json};

/// An input with the signature or MAC that is to be verified.
struct Tagged {
    input: Bytes,
    tag: Bytes,
}

pub(super) async fn sign(
    request: &KeyRequest<'_>,
    algorithm: Option<Algorithm>,
) -> Result<Reply, Failure> {
    let batch = Batch::lenient(request.fields)?;
    let key = request.key(Usage::Signing).await?;
    let options = Options::read(request, algorithm, Scheme::from_key(&key.key)?)?;
    let items = batch.read(|item| {
        let prepared = options.prepare(input(item)?)?;
        // The SDK would refuse the other messages of the batch as well.
        if matches!(&prepared, Prepared::Message(message) if message.len() > MAX_SIGN_MESSAGE) {
            let reason = format!("input has more than {MAX_SIGN_MESSAGE} bytes: sign its hash");
            return Err(Failure::invalid(reason));
        }
        Ok((request.requested_version(item)?, prepared))
    });
    let results = in_groups(Some(&request.client), items, |version, group| {
        sign_group(request, &key, version, group, options)
    });
    batch.reply(results.await?, &json!({ "key_version": 0 }))
}

async fn sign_group(
    request: &KeyRequest<'_>,
    entry: &Entry,
    version: u32,
    group: Vec<Prepared>,
    options: Options,
) -> Result<Results<Value>, Failure> {
    let mut key = request.writing_version(entry, version).await?;
    let inputs: Vec<_> = group.iter().map(Prepared::as_input).collect();
    let batch = ToSign {
        inputs: &inputs,
        context: &EncryptionContext::default(),
        encoding: options.encoding,
        // Nodes sign only with the newest version, so a named one fails after a rotation.
        follows_rotation: version == 0,
    };
    let (signatures, _) = batch.sign::<Failure>(&request.client, &mut key).await?;
    let rows = signatures.iter().map(|signature| {
        let signature = versioned::format(options.base64, key.version(), signature);
        Ok(json!({ "signature": signature, "key_version": key.version().get() }))
    });
    Ok(rows.collect())
}

pub(super) async fn hmac(
    request: &KeyRequest<'_>,
    algorithm: Option<Algorithm>,
) -> Result<Reply, Failure> {
    let batch = Batch::lenient(request.fields)?;
    let algorithm = Algorithm::requested(algorithm, request.fields)?;
    let entry = &request.key(Usage::Hmac).await?;
    let items = batch.read(|item| Ok((request.requested_version(item)?, input(item)?)));
    // Items can ask for different versions. Those of one version are computed together.
    let results =
        in_groups(Some(&request.client), items, |version, inputs: Vec<Bytes>| async move {
            let mut key = request.writing_version(entry, version).await?;
            if key.public().purpose != Purpose::Derive {
                key = request.catalog.create_companion(&key).await?;
            }
            let macs = compute_macs(request, &key, algorithm, &inputs).await?;
            let texts =
                macs.iter().map(|mac| versioned::format(&BASE64_STANDARD, key.version(), mac));
            Ok(texts.map(|text| Ok(json!({ "hmac": text }))).collect())
        });
    batch.reply(results.await?, &json!({}))
}

pub(super) async fn verify(
    request: &KeyRequest<'_>,
    algorithm: Option<Algorithm>,
) -> Result<Reply, Failure> {
    let batch = Batch::lenient(request.fields)?;
    // One route verifies both kinds. As in OpenBao, a batch cannot mix them.
    let is_present = |field| batch.items.iter().any(|item| item.is_set(field));
    if !is_present("hmac") {
        return verify_signatures(request, &batch, algorithm).await;
    }
    if is_present("signature") {
        return Err(Failure::invalid("provide one of 'signature' or 'hmac'"));
    }
    verify_macs(request, &batch, Algorithm::requested(algorithm, request.fields)?).await
}

async fn verify_signatures(
    request: &KeyRequest<'_>,
    batch: &Batch<'_>,
    algorithm: Option<Algorithm>,
) -> Result<Reply, Failure> {
    let newest = &request.key(Usage::Signing).await?.key;
    // No node takes part, so the gateway must know which versions are retired.
    let policy = &request.catalog.policy(newest, Source::Cache).await?;
    let scheme = Scheme::from_key(newest)?;
    let options = Options::read(request, algorithm, scheme)?;
    let items = batch.read(|item| read_tagged(item, "signature", options.base64));
    let results =
        in_groups(Some(&request.client), items, |version, group: Vec<Tagged>| async move {
            let key = request.key_version(newest, version).await?;
            if !request.backend.allows_retired() {
                policy.check_live(key.version())?;
            }
            let rows = group.into_iter().map(|Tagged { input, tag }| {
                let encoding = options.encoding;
                // To OpenBao, malformed ASN.1 is an error. Any other wrong signature is a result.
                if scheme.is_ecdsa() && encoding == Encoding::Der {
                    encoding.decode(&tag)?;
                }
                let prepared = options.prepare(input)?;
                let signed = ToVerify { input: prepared.as_input(), signature: &tag, encoding };
                match signed.verify(&key) {
                    // A salt for which the key has no room is a mistake in the request.
                    Err(failure) if scheme.is_rsa() && failure.kind == FailureKind::Invalid => {
                        Err(failure)
                    }
                    verdict => Ok(json!({ "valid": verdict.is_ok() })),
                }
            });
            Ok(rows.collect())
        });
    batch.reply(results.await?, &json!({ "valid": false }))
}

async fn verify_macs(
    request: &KeyRequest<'_>,
    batch: &Batch<'_>,
    algorithm: Algorithm,
) -> Result<Reply, Failure> {
    let entry = &request.key(Usage::Hmac).await?;
    let items = batch.read(|item| read_tagged(item, "hmac", &BASE64_STANDARD));
    let results =
        in_groups(Some(&request.client), items, |version, group: Vec<Tagged>| async move {
            let mut key = request.key_version(&entry.key, version).await?;
            entry.policy.check_live(key.version())?;
            if key.public().purpose != Purpose::Derive {
                let Some(companion) = request.catalog.companion(&key).await? else {
                    // This version has never computed a MAC.
                    return Ok(group.iter().map(|_| Ok(json!({ "valid": false }))).collect());
                };
                key = companion;
            }
            let (inputs, tags): (Vec<_>, Vec<_>) =
                group.into_iter().map(|Tagged { input, tag }| (input, tag)).unzip();
            // A MAC has no public check: the quorum computes it again, and logs that as a use.
            let macs = compute_macs(request, &key, algorithm, &inputs).await?;
            let verdicts = macs.iter().zip(&tags).map(|(mac, tag)| secrets_equal(mac, tag));
            Ok(verdicts.map(|valid| Ok(json!({ "valid": valid }))).collect())
        });
    batch.reply(results.await?, &json!({}))
}

/// Computes the MAC of each input. Callers store MACs, so the construction must never change.
async fn compute_macs(
    request: &KeyRequest<'_>,
    key: &Key,
    algorithm: Algorithm,
    inputs: &[Bytes],
) -> Result<Vec<Bytes>, Failure> {
    // The context keeps a short MAC from being the prefix of a long one, or of a derived secret.
    let context = EncryptionContext::from_pairs([("transit.hmac", algorithm.name())])?;
    // The PRF takes at most 64 KiB.
    let digests: Vec<_> = inputs.iter().map(|input| Algorithm::Sha512.digest(input)).collect();
    let (outputs, _) = request.client.derive_with_report(key, &digests, &context).await?;
    let length = algorithm.output_len();
    Ok(outputs.iter().map(|output| output.expose()[..length].to_vec().into()).collect())
}

/// Returns the key version that the tag in `field` names, and the tag with its input.
fn read_tagged(
    item: Fields<'_>,
    field: &str,
    encoding: &GeneralPurpose,
) -> Result<(u32, Tagged), Failure> {
    let (version, tag) = versioned::parse(encoding, field, item.text(field)?.unwrap_or_default())?;
    Ok((version.get(), Tagged { input: input(item)?, tag }))
}

fn input(item: Fields<'_>) -> Result<Bytes, Failure> {
    item.bytes("input")?.ok_or_else(|| Failure::invalid("missing input"))
}
