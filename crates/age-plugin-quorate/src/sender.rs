//! A sender's checks before it encrypts: whose key is this, and will nodes still decrypt with it?

use crate::{CertifiedRecipient, Error, Identity, Recipient, connection::Connection, home};
use quorate_sdk::{Client, EncryptionKey, Key};
use std::{env, pin::pin, time::Duration};

/// Parses a recipient, and refuses it if the sender can know that it is foreign or unusable.
/// Also returns a hint for the user if the key has a newer version.
pub(crate) async fn checked_recipient(
    text: &str,
    age: &mut Connection<'_>,
) -> Result<(Recipient, Option<String>), Error> {
    let recipient = match env::var_os("QUORATE_AGE_CLUSTERS") {
        // An empty or mistyped list matches nothing, so a mistake cannot turn the check off.
        Some(trusted) => trusted_recipient(text, &trusted.to_string_lossy())?,
        None => text.parse()?,
    };
    if home::is_set("QUORATE_AGE_OFFLINE") {
        return Ok((recipient, None));
    }
    match check_with_home(&recipient, age).await {
        Ok(hint) => Ok((recipient, hint)),
        Err(error @ (Error::Disabled(_) | Error::NotHybrid(_) | Error::Replaced(..))) => Err(error),
        Err(error) => Err(Error::Unchecked(Box::new(error))),
    }
}

/// Checks a recipient as any client would, if the sender has a home of its cluster.
async fn check_with_home(
    recipient: &Recipient,
    age: &mut Connection<'_>,
) -> Result<Option<String>, Error> {
    let Some(home) = home::senders_home(&Identity::new(recipient, None))? else { return Ok(None) };
    let (client, key) = (home::client(&home, Some(age))?, &recipient.0);
    let mut lookup = pin!(async {
        let (version, hint) =
            tokio::join!(check_version(&client, key), rotation_hint(&client, key));
        version.map(|()| hint.unwrap_or_default())
    });
    match tokio::time::timeout(LOOKUP_TIMEOUT, &mut lookup).await {
        Ok(Err(Error::Client(error))) if error.is_outage() => {
            if is_vouched_for(&client, key)? {
                Ok(None)
            } else {
                Err(error.into())
            }
        }
        Ok(result) => result,
        Err(_) if is_vouched_for(&client, key)? => Ok(None),
        // Only the cluster can tell, and it may just be slow.
        Err(_) => lookup.await,
    }
}

/// Returns whether the home's knowledge of the key is recent enough to stand in for the cluster.
/// Refuses a version that it has seen retired, or with another public key.
fn is_vouched_for(client: &Client, key: &EncryptionKey) -> Result<bool, Error> {
    let name = key.name();
    if let Some(pinned) = client.inner().pinned_key(name, key.version())? {
        check_public_key(&pinned, key)?;
    }
    client
        .refuse_seen_retirement(name, key.version())
        .map_err(|_| Error::Disabled(name.clone()))?;
    Ok(client.pinned_key(name.as_str())?.is_some_and(|known| known.check_knowledge().is_ok()))
}

/// Refuses a retired or replaced version, and a recipient that somebody has assembled from the point of
/// a hybrid one.
async fn check_version(client: &Client, key: &EncryptionKey) -> Result<(), Error> {
    let known = client.key_version(key.name().as_str(), key.version()).await?;
    check_public_key(&known, key)?;
    if known.scheme().is_hybrid() && !key.is_hybrid() {
        return Err(Error::NotHybrid(key.name().clone()));
    }
    check_state(&known)
}

/// After a recovery, a new key can have the name and version of a lost one.
fn check_public_key(known: &Key, key: &EncryptionKey) -> Result<(), Error> {
    if known.public().public_key() != key.public_key() {
        return Err(Error::Replaced(key.name().clone(), key.version()));
    }
    Ok(())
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

/// The longest delay for an offline sender whose home knows the key. A lookup takes few round trips.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
