//! The commands that try each gateway on a development cluster, and the keys and files they need.

use super::{KEY, ensure_key};
use crate::{
    commands::{self, key::access::GrantArgs},
    context::Context,
    error::Failure,
    io::output::shell_word,
    ordering::OrderOut,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client::{Client, Operation, Purpose, SecretBytes, Suite, file};
use std::path::Path;

/// Creates missing keys and credentials, and returns the text with the commands.
pub(super) async fn prepare(dir: &Path) -> Result<String, Failure> {
    // Each key has one purpose, and the doors need keys of all kinds.
    for purpose in [Purpose::Sign, Purpose::Derive, Purpose::Wrap] {
        ensure_key(dir, &format!("{KEY}-{purpose}"), purpose, None).await?;
    }
    ensure_ecdsa_key(dir).await?;
    // Then the credentials with which callers authenticate to the doors.
    let secret = || hex::encode(SecretBytes::<32>::random(&mut rand::rng()).expose());
    let credentials = format!(
        "[default]\naws_access_key_id = QUORATEDEVELOPMENTONLY\naws_secret_access_key = {}\n",
        secret()
    );
    let files =
        [("token", secret()), ("aws-credentials", credentials), ("kmip.pem", self_signed()?)];
    for (name, content) in files {
        let path = dir.join(name);
        // Clients that were set up during an earlier run keep working.
        if !path.exists() {
            file::replace(&path, content.as_bytes(), 0o600).map_err(Failure::new)?;
        }
    }
    Ok(commands(&shell_word(dir)))
}

/// Creates a P-256 key that also signs digests. Its first signature pairs the nodes, not the start.
async fn ensure_ecdsa_key(dir: &Path) -> Result<(), Failure> {
    let name = format!("{KEY}-ecdsa");
    ensure_key(dir, &name, Purpose::Sign, Some(Suite::EcdsaP256)).await?;
    let client = Client::open(dir.join("client"))?;
    // An access order is that of an earlier run, or the user's own.
    if client.access(&name).await?.order.is_some() {
        return Ok(());
    }
    // Digests can be signed only under a grant that names the operation.
    let grant = GrantArgs {
        name,
        client: vec![client.identity().to_string()],
        operations: vec![Operation::Sign, Operation::SignDigest],
        order: OrderOut { order_out: None, order_days: 7 },
        ..GrantArgs::default()
    };
    commands::key::access::grant(&Context::from_home(dir.join("operator-1")), &grant)
        .await
        .map(drop)
}

fn commands(dir: &str) -> String {
    let home = format!("--home {dir}/client");
    let credentials = format!("--credentials-file {dir}/aws-credentials");
    let pem = format!("{dir}/kmip.pem");
    format!(
        r#"Other tools use the cluster through a gateway or a plugin (docs/gateways):
  # gRPC and HTTP/JSON, for any language
  quorate-gateway api {home} --socket {dir}/api.sock
  # Vault and OpenBao Transit
  quorate-gateway transit {home} --listen 127.0.0.1:8200 --token-file {dir}/token
  # Kubernetes KMS v2
  quorate-gateway kms2 {home} --socket {dir}/kms2.sock --key {KEY}-wrap
  # AWS External Key Store, with the key {KEY}-wrap
  quorate-gateway xks {home} --listen 127.0.0.1:8443 {credentials}
  # AWS KMS
  quorate-gateway aws-kms {home} --listen 127.0.0.1:4599 {credentials}
  # ssh and git, with the key {KEY}-sign
  quorate-gateway ssh-agent {home} --socket {dir}/agent.sock
  # KMIP; clients use kmip.pem as certificate, key and authority too
  quorate-gateway kmip {home} --listen 127.0.0.1:5696 --key {KEY}-derive --wrap-key {KEY}-wrap --store {dir}/kmip --create-store --tls-cert {pem} --tls-key {pem} --tls-client-ca {pem}
  # age
  quorate {home} key show {KEY} --age-identity > {dir}/age.txt && echo hello | age -e -i {dir}/age.txt | age -d -i {dir}/age.txt
  # Clevis, with the scripts of deploy/clevis on PATH
  echo hello | QUORATE_HOME={dir}/client clevis encrypt quorate '{{"key": "{KEY}", "id": "test"}}'
  # OpenTofu's key provider
  echo null | quorate-gateway opentofu {home} --key {KEY}-wrap
  # cosign
  QUORATE_HOME={dir}/client cosign public-key --key quorate://{KEY}-sign"#
    )
}

/// Returns a certificate for loopback and its private key, in PEM.
fn self_signed() -> Result<String, Failure> {
    let names = ["localhost", "127.0.0.1"].map(String::from);
    let pair = rcgen::generate_simple_self_signed(names).map_err(Failure::new)?;
    Ok(pem("CERTIFICATE", pair.cert.der()) + &pem("PRIVATE KEY", pair.signing_key.serialized_der()))
}

fn pem(label: &str, der: &[u8]) -> String {
    // 48 bytes make the 64 characters of a line (RFC 7468).
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
