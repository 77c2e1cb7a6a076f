//! Encryption and decryption with an RSA-OAEP key.
//!
//! The bytes inside a ciphertext are OpenBao's: RSAES-OAEP (RFC 8017) with SHA-256 and an empty
//! label. So what OpenBao has encrypted opens once its key is imported.

use super::{
    KeyRequest,
    batch::{Batch, Results, in_groups},
    catalog::Entry,
    fields::{Bytes, Fields},
    reply::Reply,
    unsupported, versioned,
};
use crate::base::{Failure, FailureKind, Protocol};
use quorate_sdk::{Key, KeyVersion, rsa::Oaep};

/// Refuses the options of an item, and of its request, that an RSA-OAEP key cannot honour.
pub(super) fn check_options(request: &KeyRequest<'_>, item: Fields<'_>) -> Result<(), Failure> {
    if item.bytes("associated_data")?.is_some_and(|bytes| !bytes.is_empty()) {
        return Err(Failure::invalid(
            "'associated_data' provided for non-AEAD cipher suite: an RSA key cannot bind it",
        ));
    }
    for fields in [request.fields, item] {
        for option in PADDING_OPTIONS {
            match fields.word(option)?.as_deref() {
                None | Some("" | "oaep") => {}
                Some("pkcs1v15") => return Err(unsupported(format!("{option} {NO_PKCS1}"))),
                Some(_) => return Err(Failure::invalid(format!("{option} must be oaep"))),
            }
        }
    }
    Ok(())
}

/// Returns a ciphertext for each plaintext that fits. This asks no node.
pub(super) async fn encrypt(key: &Key, plaintexts: &[Bytes]) -> Results<Vec<u8>> {
    let mut ciphertexts = Vec::with_capacity(plaintexts.len());
    for plaintext in plaintexts {
        ciphertexts.push(key.encrypt_oaep(&Oaep::default(), plaintext).map_err(Failure::from));
        // A full batch takes seconds, in which this thread's other requests must go on.
        tokio::task::yield_now().await;
    }
    ciphertexts
}

/// Has the quorum decrypt each item with the version that its text names.
pub(super) async fn decrypt(
    request: &KeyRequest<'_>,
    entry: &Entry,
    batch: &Batch<'_>,
) -> Result<Results<Bytes>, Failure> {
    let items = batch.read(|item| {
        check_options(request, item)?;
        let (version, ciphertext) = versioned::ciphertext(item)?;
        entry.policy.check_live(version)?;
        Ok((version, ciphertext))
    });
    // A request to the nodes holds one such ciphertext, so each item is a group of its own.
    let alone = items.into_iter().enumerate().map(|(position, item)| Ok((position, item?)));
    in_groups(
        Some(&request.client),
        alone.collect(),
        |_, group: Vec<(KeyVersion, Bytes)>| async move {
            let mut plaintexts = Results::new();
            for (version, ciphertext) in group {
                let key = request.key_version(&entry.key, version.get()).await?;
                plaintexts.push(Ok(decrypt_one(request, &key, &ciphertext).await?));
            }
            Ok(plaintexts)
        },
    )
    .await
}

async fn decrypt_one(
    request: &KeyRequest<'_>,
    key: &Key,
    ciphertext: &[u8],
) -> Result<Bytes, Failure> {
    // The caller's `context` stays out. It is not bound, so a grant that demands it would only seem
    // to keep tenants apart.
    let (oaep, context) = (Oaep::default(), Protocol::TRANSIT.context());
    let opened = request.client.decrypt_oaep_with_report(key, &oaep, ciphertext, &context).await;
    let (plaintext, _) = opened.map_err(|error| {
        let mut failure = Failure::from(error);
        if failure.kind == FailureKind::BadCiphertext {
            // The text begins like OpenBao's for the same failure.
            failure.message.insert_str(0, "failed to RSA decrypt the ciphertext: ");
        }
        failure
    })?;
    Ok(plaintext)
}

/// Warns a caller who has sent a `context` to an RSA-OAEP key. OpenBao ignores it in silence.
pub(super) fn warn_of_context(entry: &Entry, items: &[Fields<'_>], mut reply: Reply) -> Reply {
    let has_context =
        |item: &Fields<'_>| matches!(item.text("context"), Ok(Some(text)) if !text.is_empty());
    if entry.is_oaep() && items.iter().any(has_context) {
        reply.warn("context is ignored: an RSA key cannot bind it");
    }
    reply
}

pub(super) const PADDING_OPTIONS: [&str; 3] =
    ["padding_scheme", "decrypt_padding_scheme", "encrypt_padding_scheme"];
const NO_PKCS1: &str = "pkcs1v15 is not supported, since its errors let a caller decrypt other \
    ciphertexts: use oaep, and have the old server rewrap what it has encrypted";
