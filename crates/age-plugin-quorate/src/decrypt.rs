//! The state machine `identity-v1`.

use crate::{
    Error, FILE_KEY_LEN, Identity, STANZA_TYPE, STANZA_VERSION,
    connection::{Connection, Stanza},
    context, home,
};
use quorate_sdk::{
    Client, ErrorKind, Plaintext,
    types::{CiphertextHeader, ciphertext::Sealed},
};
use std::{
    collections::BTreeMap,
    io::{self, BufRead, Write},
};

/// Has a quorum decrypt the key of each file that is addressed to one of age's identities.
///
/// # Errors
/// If the conversation with age breaks. All other errors are reported to age.
pub async fn unwrap_file_keys(input: impl BufRead, output: impl Write) -> io::Result<()> {
    let mut age = Connection::new(input, output);
    let mut openers = Vec::new();
    let mut files: BTreeMap<String, Vec<Stanza>> = BTreeMap::new();
    for command in age.receive_commands()? {
        match command.words()[..] {
            ["add-identity", text] => match text.parse() {
                Ok(identity) => openers.push(Opener { identity, client: None }),
                // age identifies the faulty identity by its position.
                Err(error) => return age.fail(&format!("identity {}", openers.len()), &error),
            },
            // Foreign stanzas are kept too, since errors name a stanza by its position in the file.
            ["recipient-stanza", file, _, ..] => {
                files.entry(file.into()).or_default().push(command)
            }
            // age sends unknown commands on purpose, to keep the protocol extensible.
            _ => {}
        }
    }
    for (file, stanzas) in &files {
        unwrap_file_key(file, stanzas, &mut openers, &mut age).await?;
    }
    age.finish()
}

/// Sends the key of one file or an error. Sends nothing if the file is for other recipients.
async fn unwrap_file_key(
    file: &str,
    stanzas: &[Stanza],
    openers: &mut [Opener],
    age: &mut Connection<'_>,
) -> io::Result<()> {
    // First match stanzas to identities, which needs neither a home nor the network.
    let mut attempts = Vec::new();
    let mut newer_stanza = None;
    for (position, stanza) in stanzas.iter().enumerate() {
        let header = match parse_header(stanza) {
            Ok(Some(header)) => header,
            Ok(None) => continue,
            // It may be for somebody else, who has a newer plugin.
            Err(error @ Error::NewerFormat(_)) => {
                newer_stanza.get_or_insert((format!("stanza {file} {position}"), error));
                continue;
            }
            Err(error) => return age.report(&format!("stanza {file} {position}"), &error),
        };
        let matching = (0..openers.len()).filter(|index| openers[*index].identity.matches(&header));
        attempts.extend(matching.map(|index| (index, header.key.clone(), &stanza.body)));
    }
    // age gives up at the first error, so an error waits until no other stanza can succeed.
    let mut first_error = None;
    for (index, key, ciphertext) in attempts.into_iter().take(MAX_ATTEMPTS) {
        match openers[index].decrypt(ciphertext, age).await {
            Ok(file_key) => return age.call(&format!("file-key {file}"), &file_key).map(drop),
            // After a mere message age goes on to its other identities, such as a backup key.
            // SOPS shows only errors, and its files have one stanza each.
            Err(error) if stanzas.len() > 1 && !is_damage(&error) => {
                age.call("msg", format!("key {key}: {error}").as_bytes())?;
            }
            Err(error) => first_error = first_error.or(Some((format!("identity {index}"), error))),
        }
    }
    first_error.or(newer_stanza).map_or(Ok(()), |(subject, error)| age.report(&subject, &error))
}

/// Returns whether the file is at fault, and not the home or the cluster.
fn is_damage(error: &Error) -> bool {
    match error {
        Error::Client(error) => error.kind() == ErrorKind::InvalidCiphertext,
        error => matches!(error, Error::Malformed(_)),
    }
}

/// Returns the header of a stanza's ciphertext, or `None` for a stanza of another type.
pub(crate) fn parse_header(stanza: &Stanza) -> Result<Option<CiphertextHeader>, Error> {
    match stanza.words()[..] {
        // The first two words are the command and the index of the file.
        [_, _, STANZA_TYPE, STANZA_VERSION] => {
            let (head, _) = Sealed::split(&stanza.body).map_err(|_| Error::Malformed("stanza"))?;
            Ok(Some(head.header().clone()))
        }
        [_, _, STANZA_TYPE, ..] => Err(Error::NewerFormat("stanza")),
        _ => Ok(None),
    }
}

/// An identity with its client, which is opened only when a stanza needs it.
struct Opener {
    identity: Identity,
    client: Option<Client>,
}

impl Opener {
    async fn decrypt(
        &mut self,
        ciphertext: &[u8],
        age: &mut Connection<'_>,
    ) -> Result<Plaintext, Error> {
        let client = match &self.client {
            Some(client) => client,
            None => self.client.insert(home::open_client(&self.identity, age)?),
        };
        let file_key = client.decrypt(ciphertext, &context()).await?;
        // Anybody can encrypt to the public key, so the plaintext need not be a file key.
        if file_key.len() != FILE_KEY_LEN {
            return Err(Error::Malformed("stanza"));
        }
        Ok(file_key)
    }
}

/// The most decryptions for one file, so that a crafted header cannot use up a grant's quota.
const MAX_ATTEMPTS: usize = 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn errors_name_the_file_and_stanza() {
        let input = "-> recipient-stanza 0 X25519 a\n\n-> recipient-stanza 0 quorate v1\nAAAA\n\
                     -> recipient-stanza 1 X25519 a\n\n-> recipient-stanza 2 quorate v2\n\n\
                     -> done\n\n-> ok\n\n-> ok\n\n";
        let mut output = Vec::new();
        unwrap_file_keys(input.as_bytes(), &mut output).await.unwrap();
        let commands = Connection::new(&output[..], io::sink()).receive_commands().unwrap();
        let heads: Vec<_> = commands.iter().map(|command| command.words().join(" ")).collect();
        assert_eq!(heads, ["error stanza 0 1", "error stanza 2 0"]);
        assert!(commands[1].body.ends_with(b"upgrade age-plugin-quorate"));
    }
}
