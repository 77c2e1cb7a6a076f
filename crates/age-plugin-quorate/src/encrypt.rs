//! The state machine `recipient-v1`.

use crate::{
    Error, Identity, Recipient, STANZA_TYPE, STANZA_VERSION, connection::Connection, context, home,
    sender,
};
use std::io::{self, BufRead, Write};

/// Encrypts each file key that age sends to each recipient that it names.
///
/// # Errors
/// If the conversation with age breaks. All other errors are reported to age.
pub async fn wrap_file_keys(input: impl BufRead, output: impl Write) -> io::Result<()> {
    let mut age = Connection::new(input, output);
    let mut recipients: Vec<Recipient> = Vec::new();
    // Two lists, because age numbers recipients and identities separately in errors.
    let mut from_identities = Vec::new();
    let mut file_keys = Vec::new();
    let mut takes_labels = false;
    for command in age.receive_commands()? {
        match command.words()[..] {
            ["add-recipient", text] => match sender::checked_recipient(text, &mut age).await {
                Ok((recipient, hint)) => {
                    if let Some(hint) = hint {
                        age.call("msg", hint.as_bytes())?;
                    }
                    recipients.push(recipient);
                }
                Err(error) => return age.fail(&format!("recipient {}", recipients.len()), &error),
            },
            // `age -e -i FILE` encrypts to an identity, which has no public key and needs a lookup.
            ["add-identity", text] => match newest_recipient(text, &mut age).await {
                Ok(recipient) => from_identities.push(recipient),
                Err(error) => {
                    return age.fail(&format!("identity {}", from_identities.len()), &error);
                }
            },
            ["wrap-file-key"] => file_keys.push(command.body),
            ["extension-labels"] => takes_labels = true,
            // age sends unknown commands on purpose, to keep the protocol extensible.
            _ => {}
        }
    }
    recipients.extend(from_identities);
    // All stanzas hold the same file key, so the weakest one decides. With the label, age applies
    // this rule to the recipients that this process does not see.
    if recipients.iter().any(|Recipient(key)| key.is_hybrid()) {
        if !recipients.iter().all(|Recipient(key)| key.is_hybrid()) {
            return age.fail("internal", &Error::Mixed);
        }
        if takes_labels {
            age.call("labels postquantum", &[])?;
        }
    }
    // The protocol allows no stanza if any recipient fails, so none is sent before all exist.
    let mut stanzas = Vec::new();
    for (file, file_key) in file_keys.iter().enumerate() {
        for Recipient(key) in &recipients {
            match key.encrypt(file_key, &context()) {
                Ok(ciphertext) => stanzas.push((file, ciphertext)),
                Err(error) => return age.fail("internal", &error.into()),
            }
        }
    }
    for (file, ciphertext) in stanzas {
        age.call(&format!("recipient-stanza {file} {STANZA_TYPE} {STANZA_VERSION}"), &ciphertext)?;
    }
    age.finish()
}

/// Returns the newest version of an identity's key, verified by its certificate.
async fn newest_recipient(text: &str, age: &mut Connection<'_>) -> Result<Recipient, Error> {
    let identity: Identity = text.parse()?;
    let (_, name) = identity.key.as_ref().ok_or(Error::NoKey)?;
    let client = home::open_client(&identity, age)?;
    let key = client.key(name.as_str()).await?;
    let recipient = Recipient::from_key(&key)?;
    sender::check_state(&key)?;
    Ok(recipient)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::tests::recipient;

    /// Returns the plugin's commands for two files, a valid recipient and the given one.
    async fn commands(second: &str) -> Vec<String> {
        let input = format!(
            "-> add-recipient {}\n\n-> grease x\nAA\n-> add-recipient {second}\n\n{}-> done\n\n{}",
            recipient("a"),
            "-> wrap-file-key\nAAAAAAAAAAAAAAAAAAAAAA\n".repeat(2),
            "-> ok\n\n".repeat(4),
        );
        let mut output = Vec::new();
        wrap_file_keys(input.as_bytes(), &mut output).await.unwrap();
        let commands = Connection::new(&output[..], io::sink()).receive_commands().unwrap();
        commands.iter().map(|command| command.words().join(" ")).collect()
    }

    #[tokio::test]
    async fn each_file_gets_a_stanza_per_recipient() {
        let expected = [0, 0, 1, 1].map(|file| format!("recipient-stanza {file} quorate v1"));
        assert_eq!(commands(&recipient("b").to_string()).await, expected);
    }

    #[tokio::test]
    async fn one_bad_recipient_prevents_all_stanzas() {
        assert_eq!(commands("age1quorate1x").await, ["error recipient 1"]);
    }
}
