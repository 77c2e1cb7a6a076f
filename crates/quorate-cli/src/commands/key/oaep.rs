//! What `quorate key` checks and prints for an RSA key that decrypts.

use crate::{error::Failure, io::prompt::confirmed};
use quorate_client::{Key, Operator, VerifyingKey};
use serde_json::Value;
use std::io::{IsTerminal, stderr, stdin};

/// The `alg` values of RSA-OAEP in JSON Web Encryption (RFC 7518, 4.3), the default first.
const JWE_ALGORITHMS: [&str; 2] = ["RSA-OAEP-256", "RSA-OAEP"];

/// Refuses a new version that an option or the operators' rule would make hybrid. If the rule
/// cannot be read, the nodes still enforce it.
pub(super) async fn refuse_hybrid(operator: &Operator, is_asked: bool) -> Result<(), Failure> {
    if is_asked {
        return Err(Failure::usage("an RSA key cannot be hybrid: omit --hybrid"));
    }
    if operator.hybrid_rule().await.is_ok_and(|rule| rule.is_in_force()) {
        return Err(Failure::usage(
            "operators require hybrid keys, and an RSA key cannot be hybrid; `quorate cluster \
             hybrid --end` ends that rule",
        ));
    }
    Ok(())
}

/// Warns the owner of an existing key that its clients could sign with it, and asks on a terminal.
pub(super) fn warn_of_import(yes: bool) -> Result<(), Failure> {
    eprintln!(
        "warning: a grant to decrypt is the raw RSA private operation, which can also sign. Import \
         this key only if it was never used or certified for signing"
    );
    if yes || !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(());
    }
    if confirmed("Go on? [y/N] ")? { Ok(()) } else { Err(Failure::new("not ordered")) }
}

/// Returns the JSON Web Key to which senders encrypt.
pub(super) fn jwk(key: &Key, algorithm: Option<&str>) -> Result<Value, Failure> {
    let algorithm = algorithm.unwrap_or(JWE_ALGORITHMS[0]);
    if !JWE_ALGORITHMS.contains(&algorithm) {
        let (name, known) = (key.name(), JWE_ALGORITHMS.join(" or "));
        return Err(Failure::usage(format!("{name} decrypts, so --alg is {known}")));
    }
    let mut jwk = VerifyingKey::Rsa(key.oaep_public_key()?).to_jwk();
    jwk["alg"] = algorithm.into();
    jwk["use"] = "enc".into();
    Ok(jwk)
}
