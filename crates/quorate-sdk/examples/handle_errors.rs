//! Decrypts a small file, retries during an outage, and reacts to each kind of error:
//! `cargo run -p quorate-sdk --example handle_errors -- HOME FILE`

use quorate_sdk::{Client, EncryptionContext, Error, ErrorKind, Plaintext};
use std::{process::ExitCode, time::Duration};

/// The longest pause. A grant's daily limit can ask for hours.
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, file] = &args[..] else {
        return Err("usage: handle_errors HOME FILE".into());
    };
    let client = Client::open(home)?;
    match decrypt_with_retries(&client, &std::fs::read(file)?).await {
        Ok(plaintext) => {
            println!("decrypted {} bytes", plaintext.len());
            Ok(ExitCode::SUCCESS)
        }
        Err(error) => {
            eprintln!("{}: {error}\n{}", error.kind(), advice(error.kind()));
            Ok(error.exit_code().into())
        }
    }
}

async fn decrypt_with_retries(client: &Client, ciphertext: &[u8]) -> Result<Plaintext, Error> {
    let context = EncryptionContext::default();
    for backoff in [200, 400, 800].map(Duration::from_millis) {
        let error = match client.decrypt(ciphertext, &context).await {
            Err(error) if error.is_retryable() => error,
            result => return result,
        };
        let pause = error.retry_after().unwrap_or_default().max(backoff);
        if pause > MAX_PAUSE {
            return Err(error);
        }
        eprintln!("{}; trying again in {pause:?}", error.kind());
        tokio::time::sleep(pause).await;
    }
    client.decrypt(ciphertext, &context).await
}

fn advice(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::InvalidCiphertext => "Check the file and its context.",
        ErrorKind::Denied => "Ask an operator for a grant.",
        ErrorKind::Disabled => "Ask an operator to enable the key.",
        ErrorKind::PendingDeletion => "Ask an operator whether the deletion can be cancelled.",
        ErrorKind::Destroyed => "Nothing brings the key back.",
        ErrorKind::Tampering => "Alert the operators: the error names a party that lied.",
        _ if kind.is_retryable() => "Try again later.",
        // Later releases may add kinds.
        _ => "Repeating the call will not help.",
    }
}
