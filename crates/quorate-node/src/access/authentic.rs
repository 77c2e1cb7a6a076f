//! The first stage of a request: its client's signature is valid.

use crate::local::Local;
use quorate_crypto::{PublicKey, Signature, hash::Label, tdh2::Divisor};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Claims, Decision, Event, Format, Hash, HeadWithClaims, Operation, RequestHead,
    request::claimed_client,
};

/// A request with a valid signature of its client.
#[derive(Clone)]
pub(crate) struct Authentic {
    pub(crate) head: RequestHead,
    pub(crate) claims: Claims,
    pub(crate) hash: Hash,
    /// The issuer of the client's first valid statement, once the statements are checked.
    pub(crate) issuer: Option<PublicKey>,
    /// The session of the answer's inner seal, once the client's card is checked.
    pub(crate) inner: Option<std::sync::Arc<quorate_crypto::kem::SealingSession>>,
    bytes: Vec<u8>,
    signature: Signature,
    /// The divisor of the partials. It is not signed, so the answer's seal binds it.
    pub(crate) divisor: Divisor,
}

impl Authentic {
    /// Returns the length of the signed head in bytes.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn event(&self, decision: Decision) -> Event {
        // Log the signed bytes themselves, so that auditors can verify that the client made the
        // request.
        Event::Request { head: self.bytes.clone(), signature: self.signature, decision }
    }
}

/// Verifies the client's signature over the head's bytes, and only then parses them.
pub(crate) fn authenticate(
    local: &Local,
    bytes: &[u8],
    signature: &[u8],
    divisor: u64,
) -> Result<Authentic, Fault> {
    let client = claimed_client(bytes).map_err(|e| Fault::invalid(e.to_string()))?;
    let signature = Signature(quorate_rpc::array64("signature", signature)?);
    // The fingerprint is signed too, so a request is useless in any other cluster.
    client.verify(Label::SIG_REQUEST, local.fingerprint().as_bytes(), bytes, &signature).map_err(
        |_| {
            let text = "the request is not signed by its client for this cluster";
            Fault::new(FaultKind::Unauthenticated, text)
        },
    )?;
    let HeadWithClaims { head, claims } =
        HeadWithClaims::from_bytes(bytes).map_err(|e| Fault::invalid(e.to_string()))?;
    let hash = RequestHead::hash(local.fingerprint(), bytes);
    // Proofs cover plain partials, and no other operation combines partials without proofs.
    let divides = !head.prove && matches!(head.operation, Operation::Decrypt | Operation::Wrap);
    let divisor = if divides { Divisor::new(divisor) } else { Divisor::ONE };
    let bytes = bytes.to_vec();
    Ok(Authentic { head, claims, hash, issuer: None, inner: None, bytes, signature, divisor })
}
