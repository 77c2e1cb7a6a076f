//! OpenTofu's external key provider, version 1.
//!
//! Every run draws a new data key. OpenTofu stores its ciphertext beside the state, and passes it
//! back to read that state.

use super::{Result, read_stdin, with_backend};
use crate::base::{Backend, ClientSettings, Protocol, refuse_alias};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::{Claims, Purpose};
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// The arguments in the provider's `command`.
#[derive(Debug, clap::Args)]
pub(crate) struct Settings {
    /// The key that protects the state, with the purpose wrap or decrypt
    #[arg(long, value_name = "NAME")]
    key: String,
    /// A pair of the encryption context; the same is needed to read the state (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    context: Vec<String>,
}

#[derive(Serialize)]
struct Output {
    keys: Keys,
    meta: Metadata,
}

#[derive(Serialize, ZeroizeOnDrop)]
struct Keys {
    encryption_key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    decryption_key: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    external_data: Option<StoredKey>,
}

/// The data key as state files keep it. The ciphertext has its own version.
#[derive(Serialize, Deserialize)]
struct StoredKey {
    quorate_ciphertext: String,
}

/// Answers one request on stdin and stdout.
pub(crate) fn run(settings: &Settings, client: &ClientSettings) -> Result<()> {
    // The protocol begins with the provider's header, before any input is read.
    writeln!(io::stdout(), "{HEADER}")?;
    // The input is `null` if OpenTofu has nothing to decrypt.
    let input: Option<Metadata> = serde_json::from_slice(&read_stdin(MAX_INPUT)?)
        .map_err(|error| format!("the input is not this provider's metadata: {error}"))?;
    let stored = input.and_then(|metadata| metadata.external_data);
    let output = with_backend(client, async |backend| provide(settings, &backend, stored).await)?;
    Ok(writeln!(io::stdout(), "{}", *Zeroizing::new(serde_json::to_string(&output)?))?)
}

async fn provide(
    settings: &Settings,
    backend: &Backend,
    stored: Option<StoredKey>,
) -> Result<Output> {
    let pairs: Option<Vec<_>> = settings.context.iter().map(|pair| pair.split_once('=')).collect();
    let context = Protocol::OPENTOFU.context_with(pairs.ok_or("write --context NAME=VALUE")?)?;
    let client = backend.client().with_claims(Claims::from_pairs([("gateway", "opentofu")])?);
    // The state must stay with one key (see below), so moving an alias would make it unreadable.
    let key = refuse_alias(&settings.key, backend.encryption_key(&settings.key).await?)?;

    let fresh = client.data_key(&key, &context).await?;
    // A public key encrypts under any context, even one that the grant would not let us read.
    if key.public().purpose == Purpose::Decrypt {
        client.unwrap_data_key(&fresh.wrapped, &context).await?;
    }
    let encryption_key = BASE64_STANDARD.encode(fresh.plaintext.expose());
    let mut keys = Keys { encryption_key, decryption_key: None };
    if let Some(stored) = stored {
        let ciphertext = BASE64_STANDARD.decode(stored.quorate_ciphertext)?;
        // Otherwise anybody could forge a state under some public key that this client may use.
        let (name, _) = backend.ciphertext_key(&ciphertext)?;
        if name != *key.name() {
            return Err(format!(
                "the state belongs to key {name}, not to {}: leave this key_provider as it was, for \
                 the fallback, and add the new key under another name",
                key.name()
            )
            .into());
        }
        let data_key = client.unwrap_data_key(&ciphertext, &context).await?;
        keys.decryption_key = Some(BASE64_STANDARD.encode(data_key.expose()));
    }
    let stored = StoredKey { quorate_ciphertext: BASE64_STANDARD.encode(fresh.wrapped) };
    Ok(Output { keys, meta: Metadata { external_data: Some(stored) } })
}

const HEADER: &str = r#"{"magic":"OpenTofu-External-Key-Provider","version":1}"#;
/// Bytes of metadata. Ours has fewer than 1,000, or 12,000 with a hybrid key that decrypts.
const MAX_INPUT: usize = 64 * 1024;
