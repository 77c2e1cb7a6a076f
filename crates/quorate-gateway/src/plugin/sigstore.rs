//! Sigstore's KMS plugin protocol: the call is JSON in an argument, the message comes on stdin, and
//! the result or the error is JSON on stdout.

use super::{Result, read_stdin, with_backend};
use crate::base::{Backend, ClientSettings};
use base64::{Engine, prelude::BASE64_STANDARD};
use clap::Parser;
use quorate_client::{Claims, EncryptionContext, Key, MAX_SIGN_MESSAGE, Purpose, Signature};
use serde_json::{Value, json};
use std::{
    io::{self, Write},
    process::ExitCode,
};

/// Signs for cosign with a quorum. Set QUORATE_HOME, and give cosign `--key quorate://NAME`.
#[derive(Parser)]
#[command(name = "sigstore-kms-quorate", version, arg_required_else_help = true)]
struct Arguments {
    /// The version of the plugin protocol
    protocol: String,
    /// The call, in JSON
    call: String,
    #[command(flatten)]
    client: ClientSettings,
}

/// Runs `sigstore-kms-quorate` with the arguments of this process.
#[must_use]
pub fn main() -> ExitCode {
    let (response, code) = match respond(&Arguments::parse()) {
        Ok(response) => (response, ExitCode::SUCCESS),
        Err(error) => (json!({ "errorMessage": error.to_string() }), ExitCode::FAILURE),
    };
    writeln!(io::stdout(), "{response}").map_or(ExitCode::FAILURE, |()| code)
}

fn respond(arguments: &Arguments) -> Result<Value> {
    if !matches!(arguments.protocol.as_str(), "v1" | "1") {
        return Err(format!("expected protocol v1, got {}", arguments.protocol).into());
    }
    let call: Value = serde_json::from_str(&arguments.call)?;
    let method = text(&call, "/methodName")?;
    let result = match method {
        // These two need no key, and so work without a home or a cluster.
        "defaultAlgorithm" => json!({ method: ALGORITHM }),
        "supportedAlgorithms" => json!({ method: [ALGORITHM] }),
        _ => {
            with_backend(&arguments.client, async |backend| use_key(&backend, method, &call).await)?
        }
    };
    Ok(json!({ method: result }))
}

async fn use_key(backend: &Backend, method: &str, call: &Value) -> Result<Value> {
    let key = signing_key(backend, text(call, "/initOptions/keyResourceID")?).await?;
    match method {
        // Only operators create keys. Like other key services, we return the existing one.
        "publicKey" | "createKey" => {
            // Go's JSON has bytes in base64, so even the PEM text is encoded.
            Ok(json!({ "publicKeyPEM": BASE64_STANDARD.encode(pem(&key)) }))
        }
        "signMessage" => {
            let message = read_message(&call[method]["signOptions"])?;
            let client =
                backend.client().with_claims(Claims::from_pairs([("gateway", "sigstore")])?);
            let (signatures, _) =
                client.sign_with_report(&key, &[message], &EncryptionContext::default()).await?;
            Ok(json!({ "signature": BASE64_STANDARD.encode(signatures[0]) }))
        }
        "verifySignature" => {
            let signature = BASE64_STANDARD.decode(text(call, "/verifySignature/signature")?)?;
            let signature =
                Signature::try_from(signature).map_err(|_| "a signature has 64 bytes")?;
            key.verify_signature(&read_message(&call[method]["verifyOptions"])?, &signature)?;
            Ok(json!({}))
        }
        _ => Err(format!("the method {method} is not supported").into()),
    }
}

/// Looks up `NAME` or `NAME@VERSION`.
async fn signing_key(backend: &Backend, reference: &str) -> Result<Key> {
    let reference = reference.strip_prefix("quorate://").unwrap_or(reference);
    // Version 0 selects the newest one.
    let (name, version) = reference.split_once('@').unwrap_or((reference, "0"));
    let version = version.parse().map_err(|_| "write quorate://NAME or quorate://NAME@VERSION")?;
    let key = backend.key_version(name, version).await?;
    if key.public().purpose != Purpose::Sign {
        return Err(format!("key {name} does not have the purpose sign").into());
    }
    Ok(key)
}

fn read_message(options: &Value) -> Result<Vec<u8>> {
    let message = read_stdin(MAX_SIGN_MESSAGE)?;
    // With a digest, stdin may be empty. A signature of the empty message must not pass for any file.
    if message.is_empty() && !options["messageOptions"]["digest"].is_null() {
        return Err("Quorate needs the message: it makes no Ed25519ph signature of a digest".into());
    }
    Ok(message)
}

fn pem(key: &Key) -> String {
    let der = BASE64_STANDARD.encode([SPKI_PREFIX, key.public().public_key()].concat());
    format!("-----BEGIN PUBLIC KEY-----\n{der}\n-----END PUBLIC KEY-----\n")
}

fn text<'a>(call: &'a Value, pointer: &str) -> Result<&'a str> {
    let text = call.pointer(pointer).and_then(Value::as_str);
    text.ok_or_else(|| format!("the call lacks {pointer}").into())
}

const ALGORITHM: &str = "ed25519";
/// The DER before an Ed25519 public key (RFC 8410, section 4).
const SPKI_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
