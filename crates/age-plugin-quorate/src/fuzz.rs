//! The entry point of the target in `fuzz/`. It is no stable interface.

use crate::{
    CertifiedRecipient, Identity, Recipient, connection::Connection, decrypt::parse_header,
};
use std::io;

/// Reads bytes as age's commands, and as the content of recipients and identities.
pub fn stanzas(bytes: &[u8]) {
    for stanza in Connection::new(bytes, io::sink()).receive_commands().unwrap_or_default() {
        let _ = parse_header(&stanza);
        for word in stanza.words() {
            let _ = (word.parse::<Recipient>(), word.parse::<Identity>());
        }
    }
    // A fuzzer does not find Bech32's checksums.
    let _ = (Recipient::from_fields(bytes), Identity::from_fields(bytes));
    let _ = (CertifiedRecipient::from_fields(bytes), Recipient::from_hybrid_fields(bytes));
}

/// A well-formed input, from which a fuzzer starts.
pub const SEED: &[u8] = b"-> recipient-stanza 0 quorate v1\nUVJUMQ\n-> done\n\n";
