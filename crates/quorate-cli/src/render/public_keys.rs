//! Formats the public keys of epochs and orders. An RSA key appears as its fingerprint, and the key
//! that carries it is never shown in its place.

use quorate_client::VerifyingKey;
use quorate_types::{Committee, EpochPublic, Layer, Suite};
use sha2::{Digest, Sha256};

/// Formats the public key of an epoch in hexadecimal; for ECDSA, the compressed point.
pub(crate) fn public_key(public: &EpochPublic) -> String {
    match public.ecdsa_public_key() {
        Some(point) => hex::encode(point.to_compressed()),
        None => stated_key(&public.committee, public.public_key()),
    }
}

/// Formats the public key that an order states, for programs.
pub(crate) fn stated_key(committee: &Committee, public_key: &[u8; 32]) -> String {
    fingerprint(committee).unwrap_or_else(|| hex::encode(public_key))
}

/// Like [`stated_key`], with a word that says so if the order has only the key's digest.
pub(super) fn labelled_key(suite: Suite, committee: &Committee, public_key: &[u8; 32]) -> String {
    let note = match committee.layer() {
        Some(layer) => format!("{} ", layer.scheme(suite)),
        None if suite.curve().is_some() => "digest ".to_owned(),
        None => String::new(),
    };
    note + &stated_key(committee, public_key)
}

/// Returns the SHA-256 of an RSA key's `SubjectPublicKeyInfo`, which other tools can compute too.
fn fingerprint(committee: &Committee) -> Option<String> {
    let key = committee.layer().and_then(Layer::rsa_public_key)?;
    Some(format!("sha256:{}", hex::encode(Sha256::digest(VerifyingKey::Rsa(key).to_spki_der()))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::{IdentityKey, rsa};
    use quorate_types::{Member, NodeIndex};

    #[test]
    fn an_rsa_key_is_shown_by_its_fingerprint() {
        // Computed with OpenSSL.
        const SPKI: &str = "60086cf4ed9f8f4335ac3050a06705772f48c85c4a45f95f825ccfeb34ed111d";
        let member = |n: u8| Member {
            index: NodeIndex::new(n.into()).unwrap(),
            identity: IdentityKey::from_seed(&[n; 32]).public(),
        };
        let plain = Committee::new((1..=3).map(member).collect(), 2).unwrap();
        let key = rsa::PublicKey::new(&[0xc5; 256], &[1, 0, 1]).unwrap();
        let layered = plain.clone().with_layer(Some(key.into())).unwrap();
        let shown = |committee| labelled_key(Suite::FrostEd25519, committee, &[7; 32]);
        assert_eq!(shown(&plain), "07".repeat(32));
        assert_eq!(shown(&layered), format!("rsa-2048 sha256:{SPKI}"));
    }
}
