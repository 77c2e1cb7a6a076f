//! Sigstore's KMS plugin protocol: the call is JSON in an argument, the message comes on stdin, and
//! the result or the error is JSON on stdout.

mod payload;

use super::{Result, with_backend};
use crate::base::{
    Backend, ClientSettings, Encoding, Failure, Scheme, ToSign, ToVerify, rsa_creation_refusal,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use clap::Parser;
use payload::Payload;
use quorate_sdk::{
    Claims, Client, EncryptionContext, Error, Key, KeyVersion, MandateError, Purpose, Suite,
};
use serde_json::{Value, json};
use std::{
    io::{self, Write},
    process::ExitCode,
};

/// Signs for cosign with a quorum. Set QUORATE_HOME, and give cosign `--key quorate://NAME`.
#[derive(Parser)]
#[command(name = "sigstore-kms-quorate", arg_required_else_help = true)]
#[command(version = quorate_host::version::text())]
struct Arguments {
    /// The version of the plugin protocol
    protocol: String,
    /// The call, in JSON
    call: String,
    /// The algorithm of the keys that `cosign generate-key-pair` creates under a mandate
    #[arg(long, env = "QUORATE_SIGSTORE_ALGORITHM", default_value = "ed25519")]
    algorithm: String,
    #[command(flatten)]
    client: ClientSettings,
}

/// Runs `sigstore-kms-quorate` with the arguments of this process.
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
        "defaultAlgorithm" => json!({ method: arguments.algorithm }),
        "supportedAlgorithms" => json!({ method: ALGORITHMS.map(|(name, _)| name) }),
        _ => {
            with_backend(&arguments.client, async |backend| use_key(&backend, method, &call).await)?
        }
    };
    Ok(json!({ method: result }))
}

async fn use_key(backend: &Backend, method: &str, call: &Value) -> Result<Value> {
    let client = backend.client();
    let options = match method {
        "createKey" => &Value::Null,
        "publicKey" => &call[method]["publicKeyOptions"],
        "signMessage" => &call[method]["signOptions"],
        "verifySignature" => &call[method]["verifyOptions"],
        _ => return Err(format!("the method {method} is not supported").into()),
    };
    let rpc = [&options["rpcOptions"], &call["initOptions"]["rpcOptions"]];
    let (name, version) = reference(text(call, "/initOptions/keyResourceID")?, rpc)?;
    let mut key = match version {
        Some(version) => client.version_record(name, version).await?,
        None if method == "createKey" => create_key(client, name, call).await?,
        None => client.signing_record(name).await?,
    };
    check_suite(&key)?;
    // Nodes refuse a retired version themselves, but only signing asks them.
    let is_remote = rpc.iter().any(|rpc| rpc["remoteVerification"] == true);
    match method {
        "signMessage" => {
            let payload = Payload::read(Scheme::from_key(&key)?, call, options)?;
            let request = ToSign {
                inputs: &[payload.as_input()],
                context: &EncryptionContext::default(),
                encoding: Encoding::Der,
                follows_rotation: version.is_none(),
            };
            // The claim shows in the nodes' logs that the use came through this plugin.
            let client = client.with_claims(Claims::from_pairs([("gateway", "sigstore")])?);
            let (signatures, _) = request.sign::<Failure>(&client, &mut key).await?;
            Ok(json!({ "signature": BASE64_STANDARD.encode(&signatures[0]) }))
        }
        "verifySignature" => {
            let signature = BASE64_STANDARD.decode(text(call, "/verifySignature/signature")?)?;
            let payload = Payload::read(Scheme::from_key(&key)?, call, options)?;
            let input = payload.as_input();
            let signed = ToVerify { input, signature: &signature, encoding: Encoding::Der };
            let signer = match version {
                Some(_) => signed.verify(&key).map(|()| key)?,
                None => signed.find_signer(backend, name, &key).await?,
            };
            refuse_retired(client, &signer, is_remote).await?;
            // An empty result means that the signature is valid.
            Ok(json!({}))
        }
        _ => {
            refuse_retired(client, &key, is_remote).await?;
            // Go's JSON has bytes in base64, so even the PEM text is encoded.
            Ok(json!({ "publicKeyPEM": BASE64_STANDARD.encode(key.verifying_key()?.to_pem()) }))
        }
    }
}

/// Reads `NAME` or `NAME@VERSION`, and the `keyVersion` of the options.
fn reference<'a>(resource: &'a str, rpc: [&Value; 2]) -> Result<(&'a str, Option<KeyVersion>)> {
    let resource = resource.strip_prefix("quorate://").unwrap_or(resource);
    // Version 0 selects the one that signs.
    let (name, version) = resource.split_once('@').unwrap_or((resource, "0"));
    let version = version.parse().map_err(|_| "write quorate://NAME or quorate://NAME@VERSION")?;
    // A call's option replaces that of the client. Go sends an empty text for none.
    let option = rpc.iter().find_map(|rpc| rpc["keyVersion"].as_str().filter(|v| !v.is_empty()));
    let option = option.unwrap_or("0").parse().map_err(|_| "keyVersion must be a number")?;
    match (KeyVersion::new(version), KeyVersion::new(option)) {
        (Some(a), Some(b)) if a != b => {
            Err(format!("the reference names version {a}, and keyVersion {b}").into())
        }
        (version, option) => Ok((name, version.or(option))),
    }
}

/// Creates a key under a mandate. Like other key services, returns an existing one as it is.
async fn create_key(client: &Client, name: &str, call: &Value) -> Result<Key> {
    match client.signing_record(name).await {
        // A mandate hides from clients whether a name is taken.
        Err(error) if matches!(error, Error::UnknownKey { .. }) || error.is_denied() => {}
        found => return Ok(found?),
    }
    let algorithm = text(call, "/createKey/algorithm")?;
    let known = ALGORITHMS.into_iter().find(|(known, _)| *known == algorithm);
    let Some((_, suite)) = known else {
        let mut reason = "the algorithm must be ed25519 or ecdsa-p256".to_owned();
        if algorithm.starts_with("rsa") {
            let size = ["3072", "4096"].into_iter().find(|size| algorithm.contains(size));
            let suite = format!("rsa-{}", size.unwrap_or("2048"));
            reason += &format!("; {}", rsa_creation_refusal(name, &suite));
        }
        return Err(reason.into());
    };
    match client.mandated().create_with_suite(name, Purpose::Sign, suite).await {
        Err(MandateError::Exists(_)) => Ok(client.signing_record(name).await?),
        created => Ok(created?),
    }
}

fn check_suite(key: &Key) -> Result<()> {
    let name = key.name();
    match Scheme::from_key(key) {
        Ok(Scheme::Ed25519 | Scheme::P256 | Scheme::Rsa { .. }) => Ok(()),
        // Go's parser would reject the public key without naming the key or its curve.
        Ok(Scheme::Secp256k1) => {
            Err(format!("key {name} is on secp256k1: Sigstore needs P-256, Ed25519 or RSA").into())
        }
        Err(_) => Err(format!("key {name} does not have the purpose sign").into()),
    }
}

async fn refuse_retired(client: &Client, key: &Key, needs_cluster: bool) -> Result<()> {
    let status = client.version_status(key).await?;
    let (name, version) = (key.name(), key.version());
    if status.is_retired {
        return Err(
            format!("key {name} version {version} is disabled or scheduled for deletion").into()
        );
    }
    if needs_cluster && !status.is_fresh {
        return Err(format!("remoteVerification: the cluster has not confirmed key {name}").into());
    }
    Ok(())
}

fn text<'a>(call: &'a Value, pointer: &str) -> Result<&'a str> {
    let text = call.pointer(pointer).and_then(Value::as_str);
    text.ok_or_else(|| format!("the call lacks {pointer}").into())
}

const ALGORITHMS: [(&str, Suite); 2] =
    [("ed25519", Suite::FrostEd25519), ("ecdsa-p256", Suite::EcdsaP256)];
