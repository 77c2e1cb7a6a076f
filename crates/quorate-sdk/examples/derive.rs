//! Derives stable pseudonyms from identifiers that no node sees:
//! `cargo run -p quorate-sdk --example derive -- HOME KEY IDENTIFIER...`
//!
//! The key needs the purpose `derive`.

use quorate_sdk::{Client, EncryptionContext, KeyVersion};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, key, identifiers @ ..] = &args[..] else {
        return Err("usage: derive HOME KEY IDENTIFIER...".into());
    };
    let client = Client::open(home)?;
    // Another context gives unrelated pseudonyms, so two data sets cannot be joined.
    let context = EncryptionContext::from_pairs([("dataset", "survey")])?;

    // Name the version, or a rotation of the key would change every pseudonym.
    let key = client.key_version(key, KeyVersion::FIRST).await?;
    let (secrets, _) = client.derive_with_report(&key, identifiers, &context).await?;
    for (identifier, secret) in identifiers.iter().zip(secrets) {
        let pseudonym: String = secret.expose()[..16].iter().map(|b| format!("{b:02x}")).collect();
        println!("{pseudonym}  {identifier}");
    }
    Ok(())
}
