//! Signs a message with a quorum, and verifies the signature locally:
//! `cargo run -p quorate-sdk --example sign -- HOME KEY MESSAGE`
//!
//! The key needs the purpose `sign`.

use quorate_sdk::{Client, EncryptionContext};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, key, message] = &args[..] else {
        return Err("usage: sign HOME KEY MESSAGE".into());
    };
    let client = Client::open(home)?;
    // The nodes log the context. The signature covers only the message.
    let context = EncryptionContext::from_pairs([("pipeline", "release")])?;

    // After a rotation, `sign_newest` replaces `key` with the version that signed.
    let mut key = client.key(key).await?;
    let (signatures, report) = client.sign_newest(&mut key, &[message], &context).await?;
    key.verify_signature(message.as_bytes(), &signatures[0])?;

    let hex: String = signatures[0].iter().map(|byte| format!("{byte:02x}")).collect();
    println!("{hex}");
    println!("signed with version {} by {} nodes", key.version(), report.nodes.len());
    Ok(())
}
