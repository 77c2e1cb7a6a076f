//! The owner's side of an import. The key is dealt on the owner's machine, and leaves it only as
//! shares, each sealed to one node.

mod file;

pub use file::{ImportFileError, KeyFile, KeyFileFault, KeyForm, KeySource, Reading};
pub use quorate_sdk::ImportError;

use quorate_crypto::{
    EncodedPoint, IdentityKey, SecretScalar,
    curve::CurvePoint,
    dealing::{DealingParams, Receivers, deal_owned_annexed},
    rsa,
};
use quorate_types::{
    AttemptId, CeremonyContext, DealRequest, Layer, NodeIndex, SignedDealing, Suite, VerifiedOrder,
    dealing::list_hash,
};

/// An existing private key on its owner's machine. It is wiped on drop and never printed.
#[derive(Debug)]
pub struct OwnedKey {
    secret: SecretScalar,
    source: KeySource,
    /// With an RSA key, `secret` is that of its carrier.
    rsa: Option<rsa::PrivateKey>,
}

impl From<rsa::PrivateKey> for OwnedKey {
    fn from(key: rsa::PrivateKey) -> Self {
        Self::of_rsa(key, KeySource::RsaInMemory)
    }
}

impl OwnedKey {
    /// Generates an RSA key, which exists only in this value until it is dealt. Blocks for up to a
    /// few seconds.
    ///
    /// # Errors
    /// Fails unless `bits` is 2048, 3072 or 4096.
    pub fn generate_rsa(bits: usize) -> Result<Self, rsa::KeyError> {
        rsa::PrivateKey::generate(bits).map(Self::from)
    }

    fn of_rsa(key: rsa::PrivateKey, source: KeySource) -> Self {
        Self { secret: key.carrier_secret(), source, rsa: Some(key) }
    }

    /// Returns the public key, if this is an RSA key.
    #[must_use]
    pub fn rsa_public_key(&self) -> Option<rsa::PublicKey> {
        self.rsa.as_ref().map(rsa::PrivateKey::public)
    }

    /// Returns the layer that the order's committee must have.
    #[must_use]
    pub fn layer(&self) -> Option<Layer> {
        self.rsa_public_key().map(Layer::from)
    }

    /// Returns the public key in the group of `suite`, as an order states it: for ECDSA its digest,
    /// and for RSA that of its carrier.
    ///
    /// # Errors
    /// [`ImportError::Form`] for an Ed25519 key in a suite that does not sign;
    /// [`ImportError::PublicKey`] if key and suite differ in their ECDSA curve.
    pub fn public_key(&self, suite: Suite) -> Result<[u8; 32], ImportError> {
        let point = self.ecdsa_public_key();
        if point.map(|point| point.curve()) != suite.curve() {
            return Err(ImportError::PublicKey);
        }
        if let Some(point) = point {
            return Ok(point.digest());
        }
        // The owner expects the key's Ed25519 public key to stay, which no other suite preserves.
        let fits = match self.layer() {
            Some(layer) => layer.scheme(suite).suite() == suite,
            None => self.source == KeySource::Scalar || suite == Suite::FrostEd25519,
        };
        if !fits {
            return Err(ImportError::Form);
        }
        Ok(suite.group().mul_base(&self.secret).encode())
    }

    /// Returns the public key, if this is an ECDSA key.
    #[must_use]
    pub fn ecdsa_public_key(&self) -> Option<CurvePoint> {
        self.secret.curve_secret().map(|secret| secret.public())
    }

    /// Returns the format from which the key was read.
    #[must_use]
    pub fn source(&self) -> KeySource {
        self.source
    }

    /// Returns the format as one of the three that release 0.1.0 knows.
    #[must_use]
    pub fn form(&self) -> KeyForm {
        match self.source {
            KeySource::Scalar => KeyForm::Scalar,
            KeySource::OpenSsh => KeyForm::OpenSsh,
            _ => KeyForm::Pkcs8,
        }
    }

    /// Deals the key that the order states to the nodes that the order names. The same request
    /// always gets the same bytes.
    ///
    /// # Errors
    /// [`ImportError`], in which case nothing is dealt.
    pub fn deal(
        &self,
        order: &VerifiedOrder,
        request: &DealRequest,
        owner: &IdentityKey,
    ) -> Result<SignedDealing, ImportError> {
        let import = order.import().ok_or(ImportError::Action)?;
        let terms = order.terms().ok_or(ImportError::Action)?;
        if import.dealer != owner.public() {
            return Err(ImportError::Dealer);
        }
        // Nodes would refuse the dealing, but only after receiving shares of the wrong key.
        if self.public_key(terms.suite)? != import.public_key
            || self.layer().as_ref() != terms.committee.layer()
        {
            return Err(ImportError::PublicKey);
        }
        // The request comes from the coordinator, so check all of it against the signed order.
        let subject = &request.subject;
        if (&subject.key, subject.version) != (terms.name, terms.version)
            || !terms.numbers().contains(&subject.number)
            || request.dealers != [NodeIndex::OWNER]
        {
            return Err(ImportError::Subject);
        }
        // A coordinator that could substitute `t` ceremony keys would learn the secret.
        let receivers = receivers(order, request)?;
        let fingerprint = &order.order().fingerprint;
        // The context binds the dealing to this attempt and these receivers.
        let list = list_hash(fingerprint, &request.answers, &request.dealers);
        let context =
            CeremonyContext::for_attempt(order, subject.version, None, subject.number, list);
        let ctx = context.ok_or(ImportError::Action)?.hash();
        let params = DealingParams::new(
            terms.suite.group(),
            *ctx.as_bytes(),
            NodeIndex::OWNER,
            *import.dealer.as_bytes(),
            terms.committee.threshold(),
            &receivers,
        )?;
        // The context as coins makes the pieces repeatable too.
        let annex = self.rsa.as_ref().zip(terms.committee.layout()).map(|(key, layout)| {
            let seats = receivers.iter().filter_map(|(index, _)| terms.committee.seat(index));
            key.deal_with_coins(layout, ctx.as_bytes()).annex(seats)
        });
        let dealing = deal_owned_annexed(&params, &self.secret, annex.as_ref())?;
        Ok(SignedDealing::sign(fingerprint, &ctx, NodeIndex::OWNER, &dealing, owner))
    }
}

/// Returns the ceremony keys of as many members as the order needs, each signed by its node for this attempt.
fn receivers(order: &VerifiedOrder, request: &DealRequest) -> Result<Receivers, ImportError> {
    let terms = order.terms().ok_or(ImportError::Action)?;
    let attempt = AttemptId {
        fingerprint: order.order().fingerprint,
        key: terms.name.clone(),
        version: terms.version,
        order: order.hash(),
        number: request.subject.number,
    };
    // In strict order, no member counts twice.
    if request.answers.len() < quorate_types::absence::least_members(order.order(), &terms)
        || !request.answers.is_sorted_by(|a, b| a.node < b.node)
    {
        return Err(ImportError::Receivers);
    }
    let keys = request.answers.iter().map(|answer| {
        let member = terms.committee.member(answer.node).ok_or(ImportError::Receivers)?;
        // Only the owner deals in an import, so no node may announce a dealing.
        let signed = answer.commitment.is_none() && answer.verifies(&attempt, &member.identity);
        let key = EncodedPoint::decode(&answer.ceremony_key).ok().filter(|_| signed);
        key.map(|key| (member.index, key)).ok_or(ImportError::Receivers)
    });
    Ok(Receivers::new(keys.collect::<Result<Vec<_>, _>>()?)?)
}

#[cfg(test)]
mod tests;
