//! The checks before `encrypt`, `reencrypt` and `datakey` seal: the result should open later, and
//! be no weaker than the input.

use crate::{
    error::{Failure, code},
    render,
    time::now,
};
use quorate_client::{
    Client, EncryptionContext, Error, Key, KeyAccess, KeyFacts, Standing,
    admin::internal::{GRANT_EXPIRY_NOTICE, notice_horizon},
};
use quorate_types::{KeyGrant, KeyName, KeyVersion, SetAccess};
use std::collections::BTreeSet;

/// A key that has passed the checks, with its grants if this client may see them.
pub(super) struct Sealing {
    pub(super) key: Key,
    access: Option<SetAccess>,
}

impl From<Key> for Sealing {
    fn from(key: Key) -> Self {
        Self { key, access: None }
    }
}

/// Checks that ciphertexts under a key can be decrypted later, and returns the key. Every command
/// that seals calls this or [`check_for_lines`] before it opens its output.
pub(super) async fn check_before_sealing(
    client: &Client,
    facts: KeyFacts,
    context: &EncryptionContext,
) -> Result<Key, Failure> {
    let sealing = check_for_lines(client, facts).await?;
    if let Some(warning) = sealing.context_warning(client, context) {
        eprintln!("warning: {warning}");
    }
    Ok(sealing.key)
}

/// Does the checks that need no context, since each line may have its own.
pub(super) async fn check_for_lines(client: &Client, facts: KeyFacts) -> Result<Sealing, Failure> {
    // The SDK would refuse it too, but only after `reencrypt` has spent a decryption.
    if facts.key.scheme().is_rsa_oaep() {
        return Err(Failure::usage(format!(
            "{0} is an RSA key, which takes only short messages: use `quorate encrypt --key {0}`, \
             or another key",
            facts.key.name()
        )));
    }
    let access = facts.access.as_ref().map(|current| current.access.clone());
    Ok(Sealing { key: check_key(client, facts).await?, access })
}

/// Does [`check_for_lines`] for any key.
pub(super) async fn check_key(
    client: &Client,
    KeyFacts { key, state, access }: KeyFacts,
) -> Result<Key, Failure> {
    let name = key.name();
    if let Some(deletion) = key.deletion() {
        let failure = Failure::with_code(code::REFUSED, deletion.to_string());
        return Err(failure.diagnosed(deletion.diagnostic()));
    }
    let is_denied = state.as_ref().is_err_and(Error::is_denied);
    match state {
        // The handle decides in an outage and without a grant.
        Ok(_) | Err(Error::Party { .. } | Error::NoQuorum { .. }) => key.check_encryption()?,
        Err(error @ Error::Verification { .. }) => {
            key.check_encryption()?;
            eprintln!("warning: the last known state of {name} stands in: {error}");
        }
        Err(error) => return Err(error.into()),
    }
    if key.is_held() {
        eprintln!(
            "warning: {name} is disabled: nobody decrypts with it until operators confirm the \
             recovery: quorate recovery confirm DIR"
        );
    }
    if !is_denied {
        warn_of_access(client, &key, access.as_ref()).await;
    } else if key.public().purpose != quorate_types::Purpose::Wrap {
        // Wrapping needs the grant too, so there the nodes' refusal follows.
        eprintln!(
            "warning: this client may encrypt with {name} and not decrypt; an operator can change \
             that: quorate key grant {name} --client {}",
            client.identity()
        );
    }
    Ok(key)
}

/// Warns, once for each version, of hybrid data that moves to a key without that layer.
pub(super) struct Downgrades<'a> {
    client: &'a Client,
    seen: BTreeSet<(KeyName, KeyVersion)>,
}

impl<'a> Downgrades<'a> {
    pub(super) fn new(client: &'a Client) -> Self {
        Self { client, seen: BTreeSet::new() }
    }

    /// Looks at the key that a ciphertext names. Its decryption reports any defect.
    pub(super) async fn check(&mut self, ciphertext: &[u8], to: &Key) {
        let is_hybrid = |key: &Key| key.public().scheme().is_hybrid();
        if !is_hybrid(to)
            && let Ok((name, version)) = self.client.ciphertext_key(ciphertext)
            && self.seen.insert((name.clone(), version))
            && self.client.version_record(name.as_str(), version).await.is_ok_and(|k| is_hybrid(&k))
        {
            eprintln!(
                "warning: {name} version {version} is hybrid and {} version {} is not: a quantum \
                 computer could open the result",
                to.name(),
                to.version()
            );
        }
    }
}

/// Warns if this client cannot decrypt, or soon will not. That is no error: the ciphertext may be
/// meant for another client.
async fn warn_of_access(client: &Client, key: &Key, access: Option<&KeyAccess>) {
    let name = key.name();
    let help =
        format!("an operator can change that at any time: quorate key grant {name} --client");
    let standing = match access {
        Some(access) => Ok(client.standing_by(access)),
        None => client.standing(key, GRANT_EXPIRY_NOTICE).await,
    };
    match standing {
        // A failed lookup proves nothing about the grant, and encryption must work offline.
        Ok(Standing::Granted) | Err(_) => {}
        Ok(Standing::Until(at)) if at > notice_horizon(now()) => {}
        Ok(Standing::None) => {
            let me = client.identity();
            eprintln!("warning: this client may encrypt with {name} and not decrypt; {help} {me}");
        }
        Ok(Standing::Ended(at)) => {
            let at = render::time(at);
            eprintln!("warning: this client's grant for {name} expired {at}; {help} NAME");
        }
        Ok(Standing::Until(at)) => {
            let at = render::time(at);
            eprintln!("warning: this client may use {name} until {at} only; {help} NAME --days N");
        }
    }
}

impl Sealing {
    /// Returns a warning if each of this client's grants requires an entry that the context lacks.
    pub(super) fn context_warning(
        &self,
        client: &Client,
        context: &EncryptionContext,
    ) -> Option<String> {
        let access = self.access.as_ref()?;
        // A client cannot see the members of groups, so every group's grant may be its own.
        let grants = access
            .grants_for(client.identity())
            .filter(|grant| grant.until.is_none_or(|until| now() <= until));
        let lacking = |grant: &KeyGrant| {
            grant.required.iter().find(|entry| !entry.is_in(context)).map(ToString::to_string)
        };
        // Collecting gives `None` as soon as one grant lacks nothing.
        let entries =
            grants.map(lacking).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())?;
        Some(format!(
            "this client cannot decrypt the result: its grant for {} needs the context {}",
            access.name,
            entries.join(" or ")
        ))
    }
}
