//! A caller of a Transit gateway that never rests, and notes all that the gateway acknowledges.

use crate::step::Name;
use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::Duration,
};

pub(crate) const TOKEN: &str = "the-token-of-the-lifes-only-caller";
const PAUSE: Duration = Duration::from_millis(250);
/// Only a gateway that hangs takes so long.
const TIMEOUT: Duration = Duration::from_secs(120);

/// What a gateway has acknowledged.
#[derive(Clone, Debug)]
pub(crate) enum Receipt {
    Sealed(Sealed),
    /// The secret with this number is in the store.
    Stored(u64),
}

#[derive(Clone, Debug)]
pub(crate) struct Sealed {
    pub(crate) name: Name,
    pub(crate) version: u32,
    pub(crate) ciphertext: String,
    pub(crate) plaintext: String,
}

#[derive(Clone, Copy)]
pub(crate) struct Transit(pub(crate) SocketAddr);

impl Transit {
    /// Returns the answer's data, or else its status and errors.
    pub(crate) fn call(self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let answer = self.exchange(method, path, body).map_err(|error| error.to_string())?;
        let (head, body) = answer.split_once("\r\n\r\n").ok_or("no answer")?;
        let mut body: Value = serde_json::from_str(body).unwrap_or_default();
        match head.split(' ').nth(1).unwrap_or_default() {
            "200" | "204" => Ok(body.get_mut("data").map(Value::take).unwrap_or_default()),
            status => Err(format!("{status} {body}")),
        }
    }

    fn exchange(self, method: &str, path: &str, body: &Value) -> io::Result<String> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = format!(
            "{method} /v1/{path} HTTP/1.1\r\nHost: {}\r\nX-Vault-Token: {TOKEN}\r\n\
             Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            self.0,
            body.len()
        );
        let mut stream = TcpStream::connect(self.0)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).map(|_| answer)
    }

    pub(crate) fn encrypt(self, name: Name, record: u64) -> Result<Sealed, String> {
        let plaintext = BASE64_STANDARD.encode(format!("record {record}"));
        let path = format!("transit/encrypt/{name}");
        let data = self.call("POST", &path, &json!({ "plaintext": plaintext }))?;
        let ciphertext = data["ciphertext"].as_str().unwrap_or_default().to_owned();
        let version = ciphertext.split(':').nth(1).and_then(|v| v.strip_prefix('v')?.parse().ok());
        Ok(Sealed { name, version: version.unwrap_or_default(), ciphertext, plaintext })
    }

    /// Returns whether the plaintext is right.
    pub(crate) fn opens(self, sealed: &Sealed) -> Result<bool, String> {
        let path = format!("transit/decrypt/{}", sealed.name);
        let data = self.call("POST", &path, &json!({ "ciphertext": sealed.ciphertext }))?;
        Ok(data["plaintext"] == sealed.plaintext)
    }

    pub(crate) fn write(self, secret: u64) -> Result<Value, String> {
        self.call("POST", &format!("kv/secret-{secret}"), &json!({ "number": secret }))
    }

    /// Returns whether the secret's value is right.
    pub(crate) fn has(self, secret: u64) -> Result<bool, String> {
        Ok(self.call("GET", &format!("kv/secret-{secret}"), &Value::Null)?["number"] == secret)
    }
}

/// The caller's thread, which ends with this value.
pub(crate) struct Traffic {
    receipts: Arc<Mutex<Vec<Receipt>>>,
    _alive: mpsc::Sender<()>,
}

impl Traffic {
    /// Encrypts under each name in turn, whether a key has it or not, and writes a secret.
    pub(crate) fn start(transit: Transit, turn: Arc<Mutex<()>>) -> Self {
        let ((alive, end), receipts) = (mpsc::channel(), Arc::<Mutex<Vec<_>>>::default());
        let noted = Arc::clone(&receipts);
        thread::spawn(move || {
            let names = [Some(Name::A), Some(Name::B), Some(Name::C), None];
            for (record, name) in (0..).zip(names.into_iter().cycle()) {
                if end.recv_timeout(PAUSE) == Err(mpsc::RecvTimeoutError::Disconnected) {
                    return;
                }
                let _turn = turn.lock().expect("no panic");
                let receipt = match name {
                    Some(name) => transit.encrypt(name, record).map(Receipt::Sealed),
                    None => transit.write(record).map(|_| Receipt::Stored(record)),
                };
                noted.lock().expect("no panic").extend(receipt);
            }
        });
        Self { receipts, _alive: alive }
    }

    pub(crate) fn forget_secrets(&self) {
        let mut receipts = self.receipts.lock().expect("no panic");
        receipts.retain(|receipt| matches!(receipt, Receipt::Sealed(_)));
    }

    /// Returns the receipts since the last call.
    pub(crate) fn take(&self) -> Vec<Receipt> {
        std::mem::take(&mut self.receipts.lock().expect("no panic"))
    }
}
