//! Creates a data key for an application's own cipher, and recovers it through a cache:
//! `cargo run -p quorate-sdk --example data_key -- HOME KEY`

use quorate_sdk::{CacheLimits, Client, DataKeyCache, EncryptionContext};
use std::{error::Error, time::Duration};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, key] = &args[..] else {
        return Err("usage: data_key HOME KEY".into());
    };
    let client = Client::open(home)?;
    let context = EncryptionContext::from_pairs([("tenant", "acme")])?;

    // Encrypt the data with `plaintext`, and store only `wrapped` beside it.
    let key = client.key(key).await?;
    let data_key = client.data_key(&key, &context).await?;
    println!("store these {} bytes with the data", data_key.wrapped.len());

    // Only the first read asks a quorum. In return, a revocation takes up to `max_age` to act.
    let limits = CacheLimits { max_age: Duration::from_secs(60), max_uses: 1000, max_entries: 100 };
    let cache = DataKeyCache::new(client, limits)?;
    for _ in 0..100 {
        let recovered = cache.unwrap_data_key(&data_key.wrapped, &context).await?;
        // `assert_eq!` would print the keys if it failed.
        assert!(recovered.expose() == data_key.plaintext.expose());
    }
    println!("recovered the data key 100 times");
    Ok(())
}
