//! `encrypt`, `decrypt`, `rewrap` and `datakey`.
//!
//! The bytes inside a Transit ciphertext are an ordinary Quorate ciphertext, so `quorate decrypt`
//! can recover data without a gateway. Those of a `derive` key have the format of `convergent`, and
//! those of an RSA key that of `oaep`.

use super::{
    KeyRequest,
    batch::{Batch, Results, in_groups},
    catalog::{Entry, Source},
    convergent::{self, Convergent},
    fields::{Bytes, Fields},
    keys::{self, Usage},
    oaep,
    old::{self, OldKey},
    reply::Reply,
    tools::random_bytes,
    versioned,
};
use crate::base::{Failure, FailureKind, Protocol, refuse_bulky_batch};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::{Key, KeyVersion, Purpose};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// The entries of an encryption context, in a form by which items can be sorted.
type Pairs = Vec<(&'static str, String)>;

/// The key version and the context of a new ciphertext.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    /// Zero means the newest version.
    version: u32,
    context: Pairs,
}

impl Target {
    fn new(request: &KeyRequest<'_>, item: Fields<'_>) -> Result<Self, Failure> {
        Ok(Self { version: request.requested_version(item)?, context: context(item)? })
    }
}

/// Who opens a ciphertext.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Opener {
    /// With the ciphertext's version, so that a disabled one fails only its own items.
    Quorum(u32),
    /// With the version that the quorum must allow first. Zero means the newest one.
    OldServer(u32),
}

pub(super) async fn encrypt(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let batch = Batch::strict(request.fields)?;
    let items = batch.read(|item| {
        let missing = || Failure::invalid("missing plaintext to encrypt");
        let plaintext = item.bytes("plaintext")?.ok_or_else(missing)?;
        if plaintext.len() > MAX_PLAINTEXT {
            let reason = format!("a plaintext has at most {MAX_PLAINTEXT} bytes");
            return Err(Failure::new(FailureKind::TooLarge, reason));
        }
        Ok((Target::new(request, item)?, plaintext))
    });
    let mut found = request.find(Source::Cache).await?;
    // A request without a valid item must not leave a key behind.
    if found.is_none()
        && let Some((target, _)) = items.iter().flatten().next()
    {
        found = Box::pin(keys::upsert(request, has_context(&target.context))).await?;
    }
    let is_convergent = request.fields.flag("convergent_encryption")?;
    let usage = if is_convergent { Usage::Convergence } else { Usage::Encryption };
    let key = request.accept(usage, found).await?;
    if is_convergent && !derives(&key) {
        return Err(Failure::invalid(
            "convergent_encryption needs a key that was created with it, or has the purpose derive",
        ));
    }
    refuse_bulky_batch(&key.key, items.len(), MAX_PLAINTEXT)?;
    encrypt_items(request, &key, &batch, items).await
}

pub(super) async fn decrypt(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let batch = Batch::strict(request.fields)?;
    let key = request.key(Usage::Convergence).await?;
    let plaintexts = decrypt_items(request, &key, &batch, false).await?;
    // `from_iter` moves the text into the reply, which wipes it. `json!` would leave a copy.
    let row = |plaintext| Value::from_iter([("plaintext", BASE64_STANDARD.encode(plaintext))]);
    let results = plaintexts.into_iter().map(|result| result.map(row)).collect();
    let reply = batch.reply(results, &json!({ "plaintext": "" }))?;
    Ok(oaep::warn_of_context(&key, &batch.items, reply))
}

pub(super) async fn rewrap(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let batch = Batch::lenient(request.fields)?;
    let mut key = request.key(Usage::Convergence).await?;
    // Callers rewrap right after a rotation, when the cache may still have the old version.
    key.key = request.backend.fresh_key(key.key.name().as_str()).await?;
    refuse_bulky_batch(&key.key, batch.items.len(), MAX_PLAINTEXT)?;
    let plaintexts = decrypt_items(request, &key, &batch, true).await?;
    // Each item keeps its context. One that did not decrypt keeps its error.
    let items = std::iter::zip(&batch.items, plaintexts)
        .map(|(item, plaintext)| Ok((Target::new(request, *item)?, plaintext?)))
        .collect();
    encrypt_items(request, &key, &batch, items).await
}

/// Returns a new random key as a ciphertext, and with `reveal` also in the clear.
pub(super) async fn data_key(request: &KeyRequest<'_>, reveal: bool) -> Result<Reply, Failure> {
    let data_key = match request.fields.number("bits")?.unwrap_or(256) {
        bits @ (128 | 256 | 512) => random_bytes(bits / 8),
        _ => return Err(Failure::invalid("invalid bit length: use 128, 256 or 512")),
    };
    let target = Target::new(request, request.fields)?;
    let key = request.key(Usage::Encryption).await?;
    if key.is_oaep() {
        oaep::check_options(request, request.fields)?;
    }
    let version = target.version;
    let mut data = encrypt_group(request, &key, target, vec![data_key.clone()]).await?.remove(0)?;
    if reveal {
        data["plaintext"] = BASE64_STANDARD.encode(data_key).into();
    }
    let reply = oaep::warn_of_context(&key, &[request.fields], Reply::data(data));
    Ok(warn_of_curve_alone(request, &key, version, reply).await)
}

async fn encrypt_items(
    request: &KeyRequest<'_>,
    entry: &Entry,
    batch: &Batch<'_>,
    mut items: Results<(Target, Bytes)>,
) -> Result<Reply, Failure> {
    if entry.is_oaep() {
        let options = batch.read(|item| oaep::check_options(request, item));
        items = std::iter::zip(options, items).map(|(options, item)| options.and(item)).collect();
    }
    let versions = items.iter().flatten().map(|(target, _)| target.version);
    let oldest = versions.filter(|version| *version > 0).min().unwrap_or(0);
    let results = in_groups(Some(&request.client), items, |target, group| {
        encrypt_group(request, entry, target, group)
    });
    let reply = batch.reply(results.await?, &json!({}))?;
    let reply = oaep::warn_of_context(entry, &batch.items, reply);
    Ok(warn_of_curve_alone(request, entry, oldest, reply).await)
}

/// Warns if the caller has chosen a version from before the key became hybrid.
async fn warn_of_curve_alone(
    request: &KeyRequest<'_>,
    entry: &Entry,
    version: u32,
    mut reply: Reply,
) -> Reply {
    let is_hybrid = |key: &Key| key.public().scheme().is_hybrid();
    if is_hybrid(&entry.key)
        && request.key_version(&entry.key, version).await.is_ok_and(|key| !is_hybrid(&key))
    {
        reply
            .warn(&format!("version {version} is not hybrid: omit key_version to use one that is"));
    }
    reply
}

async fn encrypt_group(
    request: &KeyRequest<'_>,
    entry: &Entry,
    target: Target,
    plaintexts: Vec<Bytes>,
) -> Result<Results<Value>, Failure> {
    let row = |version: KeyVersion, ciphertext: &[u8]| {
        let ciphertext = versioned::format(&BASE64_STANDARD, version, ciphertext);
        json!({ "ciphertext": ciphertext, "key_version": version.get() })
    };
    if entry.is_oaep() {
        let key = request.writing_version(entry, target.version).await?;
        request.backend.require_enabled(&key).await?;
        let ciphertexts = oaep::encrypt(&key, &plaintexts).await.into_iter();
        return Ok(ciphertexts.map(|ciphertext| Ok(row(key.version(), &ciphertext?))).collect());
    }
    require_context_to_write(request, entry, &target.context).await?;
    let key = request.writing_version(entry, target.version).await?;
    let ciphertexts = if derives(entry) {
        let cipher = Convergent { client: &request.client, key: &key, context: target.context };
        cipher.encrypt(&plaintexts).await?
    } else {
        // A public key encrypts without any node, so the gateway checks the key's state itself.
        request.backend.check_encryption(&key).await?;
        let context = Protocol::TRANSIT.context_with(target.context)?;
        request.client.encrypt_batch(&key, &plaintexts, &context).await?.0
    };
    Ok(ciphertexts.iter().map(|ciphertext| Ok(row(key.version(), ciphertext))).collect())
}

async fn decrypt_items(
    request: &KeyRequest<'_>,
    entry: &Entry,
    batch: &Batch<'_>,
    is_rewrap: bool,
) -> Result<Results<Bytes>, Failure> {
    if entry.is_oaep() {
        return Box::pin(oaep::decrypt(request, entry, batch)).await;
    }
    let old_key = request.old_keys.get(entry.key.name());
    let items = batch.read(|item| {
        let (version, ciphertext) = versioned::ciphertext(item)?;
        let opener = if let Some(old_key) = old_key.filter(|_| old::is_foreign(&ciphertext)) {
            old_key.count_arrival();
            Opener::OldServer(if is_rewrap { request.requested_version(item)? } else { 0 })
        } else {
            check_ciphertext(request, entry, version, &ciphertext)?;
            Opener::Quorum(version.get())
        };
        Ok(((opener, context(item)?), ciphertext))
    });
    let is_old = |at: &usize| matches!(items[*at], Ok(((Opener::OldServer(_), _), _)));
    let mut old_places: Vec<_> = (0..items.len()).filter(is_old).collect();
    let mut results = in_groups(
        Some(&request.client),
        items,
        |(opener, context): (Opener, Pairs), ciphertexts: Vec<Bytes>| async move {
            require_context(entry, &context)?;
            match opener {
                Opener::Quorum(version) => {
                    decrypt_group(request, entry, version, context, ciphertexts).await
                }
                Opener::OldServer(version) => {
                    if is_rewrap {
                        require_context_to_write(request, entry, &context).await?;
                    }
                    let old_key = old_key.expect("only a listed key has such items");
                    let target = Target { version, context };
                    Box::pin(ask_leave(request, entry, old_key, target, ciphertexts)).await
                }
            }
        },
    )
    .await?;
    // The nodes have decided on the whole batch by now, so nothing of a refused one leaves.
    old_places.retain(|at| results[*at].is_ok());
    if let Some(old_key) = old_key.filter(|_| !old_places.is_empty()) {
        let allowed: Vec<_> = old_places.iter().map(|at| batch.items[*at]).collect();
        let opened = Box::pin(old_key.decrypt(request.fields, &allowed)).await?;
        for (at, result) in old_places.into_iter().zip(opened) {
            results[at] = result;
        }
    }
    Ok(results)
}

async fn decrypt_group(
    request: &KeyRequest<'_>,
    entry: &Entry,
    version: u32,
    context: Pairs,
    ciphertexts: Vec<Bytes>,
) -> Result<Results<Bytes>, Failure> {
    if derives(entry) {
        let key = request.key_version(&entry.key, version).await?;
        let cipher = Convergent { client: &request.client, key: &key, context };
        return cipher.decrypt(ciphertexts).await;
    }
    let context = Protocol::TRANSIT.context_with(context)?;
    let results = request.client.decrypt_batch(&ciphertexts, &context).await?;
    Ok(results.into_iter().map(|result| result.map_err(decryption_failure)).collect())
}

/// Has the quorum use the key once for each old ciphertext, with the operation, the context and the
/// claims of a decryption. Returns empty bytes for each that may go to the old server.
async fn ask_leave(
    request: &KeyRequest<'_>,
    entry: &Entry,
    old_key: &OldKey,
    Target { version, context }: Target,
    ciphertexts: Vec<Bytes>,
) -> Result<Results<Bytes>, Failure> {
    let (client, key) = (old_key.client(request)?, request.writing_version(entry, version).await?);
    if derives(entry) {
        let cipher = Convergent { client: &client, key: &key, context };
        let damaged = Failure::new(FailureKind::BadCiphertext, "invalid ciphertext: it is damaged");
        let leave = |is_ours| if is_ours { Err(damaged.clone()) } else { Ok(Bytes::default()) };
        return Ok(cipher.recognize(&ciphertexts).await?.into_iter().map(leave).collect());
    }
    let context = Protocol::TRANSIT.context_with(context)?;
    let blanks = vec![Bytes::default(); ciphertexts.len()];
    let (stand_ins, _) = client.encrypt_batch(&key, &blanks, &context).await?;
    // Nodes cannot tell wrapping from unwrapping, but a public key has encrypted without them.
    if key.public().purpose == Purpose::Wrap {
        return Ok(blanks.into_iter().map(Ok).collect());
    }
    let results = client.decrypt_batch(&stand_ins, &context).await?;
    Ok(results.into_iter().map(|result| result.map_err(Failure::from)).collect())
}

/// Refuses a ciphertext that is not of a live version of the key in the path.
fn check_ciphertext(
    request: &KeyRequest<'_>,
    entry: &Entry,
    version: KeyVersion,
    ciphertext: &[u8],
) -> Result<(), Failure> {
    let invalid =
        |reason| Failure::new(FailureKind::BadCiphertext, format!("invalid ciphertext: {reason}"));
    entry.policy.check_live(version)?;
    if derives(entry) {
        if !convergent::is_well_formed(ciphertext) {
            return Err(invalid("it is not a convergent one, as this key makes them".to_owned()));
        }
        return Ok(());
    }
    let key = &entry.key;
    let (name, actual) =
        request.backend.ciphertext_key(ciphertext).map_err(|failure| invalid(failure.message))?;
    // The SDK uses the key that the ciphertext names, but callers rely on the key in the path to
    // keep their tenants apart.
    if name != *key.name() || actual != version {
        return Err(invalid(format!("it is not of key {} version {version}", key.name())));
    }
    Ok(())
}

/// Returns whether a key's ciphertexts are convergent.
fn derives(entry: &Entry) -> bool {
    entry.key.public().purpose == Purpose::Derive
}

fn has_context(pairs: &Pairs) -> bool {
    pairs.iter().any(|(name, _)| name.starts_with("transit.context"))
}

fn require_context(entry: &Entry, pairs: &Pairs) -> Result<(), Failure> {
    if (entry.policy.derived || derives(entry)) && !has_context(pairs) {
        return Err(Failure::invalid(NO_CONTEXT));
    }
    Ok(())
}

/// Also obeys the tag of an operators' key. Its ciphertexts from before the tag still decrypt.
async fn require_context_to_write(
    request: &KeyRequest<'_>,
    entry: &Entry,
    pairs: &Pairs,
) -> Result<(), Failure> {
    require_context(entry, pairs)?;
    if !entry.is_managed
        && !has_context(pairs)
        && request.catalog.policy(&entry.key, Source::Cache).await?.derived
    {
        return Err(Failure::invalid(NO_CONTEXT));
    }
    Ok(())
}

fn decryption_failure(error: quorate_sdk::Error) -> Failure {
    let Failure { kind, message, .. } = error.into();
    // The text begins like OpenBao's for the same failure.
    Failure::new(kind, format!("cipher: message authentication failed: {message}"))
}

/// Maps `context` and `associated_data` to an encryption context. Stored ciphertexts depend on
/// this mapping, so it must never change.
fn context(item: Fields<'_>) -> Result<Pairs, Failure> {
    let digest = |bytes: &[u8]| hex::encode(Sha256::digest(bytes));
    let mut pairs = Pairs::new();
    if let Some(bytes) = item.bytes("context")?.filter(|bytes| !bytes.is_empty()) {
        // Short text stays readable, so that grants can require it and audit logs show it.
        pairs.push(match std::str::from_utf8(&bytes) {
            Ok(text) if text.len() <= MAX_READABLE && !text.contains(char::is_control) => {
                ("transit.context", text.to_owned())
            }
            // A separate name keeps a digest from matching a text that spells the same digits.
            _ => ("transit.context-sha256", digest(&bytes)),
        });
    }
    if let Some(bytes) = item.bytes("associated_data")?.filter(|bytes| !bytes.is_empty()) {
        // Associated data can be long or binary, so only its digest enters the context.
        pairs.push(("transit.associated-data-sha256", digest(&bytes)));
    }
    Ok(pairs)
}

const NO_CONTEXT: &str = "missing 'context' for key derivation: the key is derived";
/// The longest plaintext in bytes. Its ciphertext must fit into a request again, in base64.
const MAX_PLAINTEXT: usize = 16 << 20;
/// The longest `context` in bytes that is not hashed. It is part of the stored format, and so does
/// not follow the SDK's limit.
const MAX_READABLE: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(field: &str, bytes: &[u8]) -> Pairs {
        context(Fields::new(&json!({ field: BASE64_STANDARD.encode(bytes) })).unwrap()).unwrap()
    }

    #[test]
    fn context_mapping_is_pinned() {
        let abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        let newline = "01ba4719c80b6fe911b091a7c05124b64eeece964e09c058ef8f9805daca546b";
        assert_eq!(pairs("context", b""), []);
        assert_eq!(pairs("context", "grün".as_bytes()), [("transit.context", "grün".into())]);
        assert_eq!(pairs("context", b"\n"), [("transit.context-sha256", newline.into())]);
        assert_eq!(
            pairs("associated_data", b"abc"),
            [("transit.associated-data-sha256", abc.into())]
        );
        assert_eq!(pairs("context", &[b'a'; 1024])[0].0, "transit.context");
        assert_eq!(pairs("context", &[b'a'; 1025])[0].0, "transit.context-sha256");
    }
}
