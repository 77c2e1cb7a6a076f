//! Makes a signature, a token and a root certificate with an ECDSA key:
//! `cargo run -p quorate-sdk --example ecdsa -- HOME KEY`
//!
//! The key needs the suite `ecdsa-p256`, like `demo-ecdsa` of `quorate dev`.

use quorate_sdk::{
    Client, EncryptionContext,
    x509::{Profile, Usage},
};
use std::{error::Error, time::UNIX_EPOCH};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, name] = &args[..] else { return Err("usage: ecdsa HOME KEY".into()) };
    let client = Client::open(home)?;
    let key = client.key(name).await?;
    // Optional: this does the slow part now, so each signature below takes one round trip.
    client.prepare_signing(&key, 3).await?;

    let signature = client.sign_ecdsa(name, b"v1.2.3 is good").await?;
    key.verify_ecdsa(b"v1.2.3 is good", &signature)?;
    println!("a signature of {} bytes in DER", signature.to_der().len());

    let claims =
        serde_json::json!({ "sub": "alice", "exp": UNIX_EPOCH.elapsed()?.as_secs() + 600 });
    println!("{}", client.sign_jwt(name, &claims).await?);
    println!("{}", key.verifying_key()?.to_jwk());

    let mut profile = Profile::new([Usage::Authority]);
    profile.subject = Some("O=Example,CN=Example Root".parse()?);
    let root =
        client.self_signed_certificate(&key, &profile, &EncryptionContext::default()).await?;
    print!("{}", root.to_pem());
    Ok(())
}
