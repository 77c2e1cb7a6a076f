//! A sender's checks before it encrypts: whose key is this, and will nodes still decrypt with it?

use crate::{CertifiedRecipient, Error, Identity, Recipient, home};
use quorate_sdk::{Client, EncryptionKey, Key};
use std::{env, time::Duration};

/// Parses a recipient, and refuses it if the sender can know that it is foreign or unusable.
/// Also returns a hint for the user if the key has a newer version.
pub(crate) async fn checked_recipient(text: &str) -> Result<(Recipient, Option<String>), Error> {
    let recipient = match env::var_os("QUORATE_AGE_CLUSTERS") {
        // An empty or mistyped list matches nothing, so a mistake cannot turn the check off.
        Some(trusted) => trusted_recipient(text, &trusted.to_string_lossy())?,
        None => text.parse()?,
    };
    let home = home::find_home(&Identity::new(&recipient, None));
    // Without the connection to age, this optional check never prompts for a passphrase.
    let Ok(client) = home.and_then(|home| home::client(&home, None)) else {
        return Ok((recipient, None));
    };
    let key = &recipient.0;
    let lookup = async {
        let (version, hint) =
            tokio::join!(check_version(&client, key), rotation_hint(&client, key));
        version.and(hint)
    };
    match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
        Ok(Ok(hint)) => Ok((recipient, hint)),
        Ok(Err(error @ (Error::Disabled(_) | Error::NotHybrid(_)))) => Err(error),
        // Encryption to a recipient needs no home, no grant and no network.
        _ => match client.refuse_seen_retirement(key.name(), key.version()) {
            Ok(()) => Ok((recipient, None)),
            Err(_) => Err(Error::Disabled(key.name().clone())),
        },
    }
}

/// Refuses a retired version, and a recipient that somebody has assembled from the point of a hybrid one.
async fn check_version(client: &Client, key: &EncryptionKey) -> Result<(), Error> {
    let known = client.key_version(key.name().as_str(), key.version()).await?;
    if known.scheme().is_hybrid() && !key.is_hybrid() {
        return Err(Error::NotHybrid(key.name().clone()));
    }
    check_state(&known)
}

async fn rotation_hint(client: &Client, key: &EncryptionKey) -> Result<Option<String>, Error> {
    let (name, version) = (key.name(), key.version());
    let newest = client.key_record(name.as_str()).await?.version();
    Ok((newest > version).then(|| {
        format!(
            "key {name} has version {newest}, but this recipient encrypts to version {version}: \
             replace it with the output of `quorate key show {name} --age`"
        )
    }))
}

fn trusted_recipient(text: &str, trusted: &str) -> Result<Recipient, Error> {
    // A plain recipient only claims its fingerprint, so a certificate is required here.
    let certified: CertifiedRecipient = text.parse()?;
    let cluster = *certified.key().cluster();
    if !trusted.split(',').any(|entry| entry.trim().eq_ignore_ascii_case(&cluster.to_string())) {
        return Err(Error::Untrusted(cluster));
    }
    Ok(certified.into())
}

/// Refuses a version that is retired, or of which its client cannot tell.
pub(crate) fn check_state(key: &Key) -> Result<(), Error> {
    key.check_encryption().map_err(|error| match error {
        quorate_sdk::Error::Refused { .. } => Error::Disabled(key.name().clone()),
        error => error.into(),
    })
}

/// The longest delay for a sender that has a home and is offline. A lookup takes few round trips.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
