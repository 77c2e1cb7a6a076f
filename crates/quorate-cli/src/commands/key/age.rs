//! `quorate key show --age` and `--age-identity`.

use crate::{context::Context, error::Failure};
use age_plugin_quorate::{Identity, Recipient};
use quorate_client::{Key, Role};

/// Returns the recipient to which age encrypts for this version of the key.
pub(super) fn recipient(key: &Key) -> Result<String, Failure> {
    let text = from_key(key)?.to_string();
    if let Some(hint) = Recipient::length_hint(&text) {
        eprintln!("{hint}");
    }
    Ok(text)
}

fn from_key(key: &Key) -> Result<Recipient, Failure> {
    Recipient::from_key(key).map_err(|_| {
        let name = key.name();
        if key.scheme().is_rsa_oaep() {
            return Failure::new(format!("age cannot use {name}, which is an RSA key"));
        }
        let purpose = key.public().purpose;
        Failure::new(format!("age needs a key with the purpose decrypt, and {name} has {purpose}"))
    })
}

/// Returns the identity with which age decrypts, for all versions of the key.
pub(super) fn identity(cx: &Context, key: &Key) -> Result<Identity, Failure> {
    let home = cx.home()?;
    // age starts the plugin in another working directory.
    let path =
        std::path::absolute(home.dir()).map_err(|e| Failure::io(home.dir().display(), &e))?;
    // Operators cannot decrypt, so their home would be of no use to the plugin.
    let is_client = home.config().role == Role::Client;
    let identity = Identity::new(&from_key(key)?, is_client.then_some(&path));
    if identity.home().is_none() {
        eprintln!("this identity names no home: set QUORATE_HOME to a client's home to use it");
    }
    Ok(identity)
}
