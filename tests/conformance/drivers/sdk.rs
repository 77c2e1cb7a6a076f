//! Drives the Rust SDK for the conformance suite: `quorate-conformance-driver HOME`.
//!
//! `DRIVER_CACHE_MS` turns the key cache on, with that staleness.

use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client::{Client, EncryptionContext, Error, Key, KeyVersion, ToDecrypt};
use serde_json::{Value, json};
use std::{collections::HashMap, env, io, time::Duration};
use tokio::runtime::Runtime;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let home = env::args().nth(1).ok_or("usage: quorate-conformance-driver HOME")?;
    let mut builder = Client::builder().home(home).timeout(Duration::from_secs(60));
    if let Ok(milliseconds) = env::var("DRIVER_CACHE_MS") {
        builder = builder.key_cache(Duration::from_millis(milliseconds.parse()?));
    }
    // The runtime's own threads keep the connections alive while this one waits for input.
    let runtime = Runtime::new()?;
    let client = runtime.block_on(async { builder.build() })?;
    let mut driver = Driver { client, handles: HashMap::new() };
    for line in io::stdin().lines() {
        let request = Request::new(&serde_json::from_str(&line?)?);
        let reply = runtime.block_on(Box::pin(driver.answer(&request)));
        println!("{}", reply.unwrap_or_else(|error| failure(&error)));
    }
    Ok(())
}

struct Driver {
    client: Client,
    handles: HashMap<String, Key>,
}

impl Driver {
    async fn answer(&mut self, request: &Request) -> Result<Value, Error> {
        let Request { key, data, context, version, .. } = request;
        let client = &self.client;
        Ok(match request.call.as_str() {
            "encrypt" => success(&client.encrypt(&client.key(key).await?, data, context).await?),
            "decrypt" if key.is_empty() => success(&client.decrypt(data, context).await?),
            "decrypt" => success(&client.requiring_key(key).await?.decrypt(data, context).await?),
            "reencrypt" => {
                let to = client.key(key).await?;
                success(&client.reencrypt(data, context, &to, context).await?)
            }
            "data_key" => {
                let made = client.data_key(&client.key(key).await?, context).await?;
                let secret = BASE64_STANDARD.encode(made.plaintext.expose());
                json!({"data": BASE64_STANDARD.encode(made.wrapped), "secret": secret})
            }
            "sign" => success(&client.sign(key, data).await?),
            "verify" if version.is_none() => {
                client.verify(key, |key| request.verify(key).map(drop)).await.map(|_| json!({}))?
            }
            "verify" => request.verify(&client.verification_key(key, *version).await?)?,
            "derive" => match *version {
                Some(version) => {
                    success(client.derive_version(key, version, data, context).await?.expose())
                }
                // Such a call does not compile.
                None => return Err(Error::Invalid("a derivation needs a version".into())),
            },
            "decrypt_each" => json!({"items": self.decrypt_each(&request.items).await}),
            "list_keys" => {
                let keys = client.list_keys().await?;
                json!({"names": Vec::from_iter(keys.iter().map(|key| &key.name))})
            }
            "inspect" => {
                let (key, version) = client.ciphertext_key(data)?;
                json!({"key": key.as_str(), "version": version.get()})
            }
            "encrypt_with_handle" => success(&self.handle(key).await?.encrypt(data, context)?),
            "verify_with_handle" => request.verify(self.handle(key).await?)?,
            call => panic!("unknown call: {call}"),
        })
    }

    async fn decrypt_each(&self, items: &[Request]) -> Vec<Value> {
        let items = Vec::from_iter(items.iter().map(|request| {
            let item = ToDecrypt::new(&request.data, &request.context);
            if request.key.is_empty() { item } else { item.requiring_key(&request.key) }
        }));
        let results = self.client.decrypt_each(&items).await.into_iter();
        results.map(|result| result.map_or_else(|e| failure(&e), |text| success(&text))).collect()
    }

    async fn handle(&mut self, name: &str) -> Result<&Key, Error> {
        if !self.handles.contains_key(name) {
            self.handles.insert(name.to_owned(), self.client.key(name).await?);
        }
        Ok(&self.handles[name])
    }
}

/// A line of input. Fields that it lacks are empty.
struct Request {
    call: String,
    key: String,
    data: Vec<u8>,
    signature: Vec<u8>,
    context: EncryptionContext,
    version: Option<KeyVersion>,
    items: Vec<Self>,
}

impl Request {
    fn new(line: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let bytes = |value| BASE64_STANDARD.decode(text(value)).expect("the runner sends base64");
        let pairs = line["context"].as_object().into_iter().flatten();
        let context = EncryptionContext::from_pairs(pairs.map(|(name, value)| (name, text(value))));
        let version = line["version"].as_u64().and_then(|number| u32::try_from(number).ok());
        Self {
            call: text(&line["call"]),
            key: text(&line["key"]),
            data: bytes(&line["data"]),
            signature: bytes(&line["signature"]),
            context: context.expect("the runner sends valid contexts"),
            version: version.map(|number| KeyVersion::new(number).expect("versions begin at 1")),
            items: line["items"].as_array().into_iter().flatten().map(Self::new).collect(),
        }
    }

    fn verify(&self, key: &Key) -> Result<Value, Error> {
        let signature = self.signature[..].try_into().expect("the runner sends whole signatures");
        key.verify_signature(&self.data, signature).map(|()| json!({}))
    }
}

fn success(data: &[u8]) -> Value {
    json!({"data": BASE64_STANDARD.encode(data)})
}

fn failure(error: &Error) -> Value {
    let (code, retryable) = (error.code(), error.is_retryable());
    json!({"error": {"code": code, "retryable": retryable, "message": error.to_string()}})
}
