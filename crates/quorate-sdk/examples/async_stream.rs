//! Encrypts a file and decrypts it again with tokio's I/O, which also works for sockets:
//! `cargo run -p quorate-sdk --example async_stream -- HOME KEY FILE`

use quorate_sdk::{Client, EncryptionContext};
use std::error::Error;
use tokio::fs::File;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, key, file] = &args[..] else {
        return Err("usage: async_stream HOME KEY FILE".into());
    };
    let client = Client::open(home)?;
    let context = EncryptionContext::default();
    let key = client.key(key).await?;

    let path = format!("{file}.qrt");
    let input = File::open(file).await?;
    let output = File::create_new(&path).await?;
    let encrypted = client.encrypt_async_stream(&key, input, output, &context).await?;
    // The call flushes the writer. Making the file durable is the caller's job.
    encrypted.writer.sync_all().await?;
    println!("{path}: {} bytes encrypted", encrypted.bytes);

    // Decrypting into a sink verifies the whole file without storing its plaintext.
    let input = File::open(&path).await?;
    let decrypted = client.decrypt_async_stream(input, tokio::io::sink(), &context).await?;
    println!("{path}: verified with {} nodes", decrypted.report.nodes.len());
    Ok(())
}
