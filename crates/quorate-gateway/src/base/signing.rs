//! Signatures of every scheme behind one interface, so that a door only maps names and encodings.

mod rsa;

pub(crate) use rsa::{
    RSA_ONLY_DECRYPTS, RSA_ONLY_SIGNS, RsaInput, RsaPadding, Salt, rsa_creation_refusal,
};

use super::{Backend, Failure, FailureKind};
use quorate_sdk::{
    Client, EncryptionContext, Error, Key, Report, Signature, Suite, Why, ecdsa, rsa::Hash,
};
use std::fmt;

/// The signature scheme of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Ed25519,
    P256,
    Secp256k1,
    Rsa { bits: usize },
}

impl Scheme {
    /// Refuses a key that does not sign.
    pub(crate) fn from_key(key: &Key) -> Result<Self, Failure> {
        // The suite of an RSA key is that of its carrier, which never signs.
        if let Some(public) = rsa::signing_key(key)? {
            return Ok(Self::Rsa { bits: public.bits() });
        }
        match key.public().suite {
            Suite::FrostEd25519 => Ok(Self::Ed25519),
            Suite::EcdsaP256 => Ok(Self::P256),
            Suite::EcdsaSecp256k1 => Ok(Self::Secp256k1),
            Suite::Tdh2Ristretto255 | Suite::VoprfRistretto255 => {
                let purpose = key.public().purpose;
                let text = format!("key {} cannot sign: its purpose is {purpose}", key.name());
                Err(Failure::new(FailureKind::WrongPurpose, text))
            }
        }
    }

    pub(crate) fn is_ecdsa(self) -> bool {
        matches!(self, Self::P256 | Self::Secp256k1)
    }

    pub(crate) fn is_rsa(self) -> bool {
        matches!(self, Self::Rsa { .. })
    }
}

/// Writes the name in the API, in Transit and in Sigstore.
impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ed25519 => f.write_str("ed25519"),
            Self::P256 => f.write_str("ecdsa-p256"),
            Self::Secp256k1 => f.write_str("ecdsa-secp256k1"),
            Self::Rsa { bits } => write!(f, "rsa-{bits}"),
        }
    }
}

/// The data of one signature.
#[derive(Clone, Copy)]
pub(crate) enum Input<'a> {
    /// For Ed25519, or for ECDSA with SHA-256.
    Message(&'a [u8]),
    /// For ECDSA.
    Digest(&'a [u8; 32]),
    Rsa(&'a RsaInput),
}

impl<'a> Input<'a> {
    pub(crate) fn for_ecdsa(self) -> Result<ecdsa::Input<'a>, Failure> {
        match self {
            Self::Message(message) => Ok(ecdsa::Input::Message(message)),
            Self::Digest(digest) => Ok(ecdsa::Input::Digest(digest)),
            Self::Rsa(_) => Err(Failure::invalid("only an RSA key takes a padding")),
        }
    }

    /// Refuses a digest: plain Ed25519 hashes the message together with the nonce and the public key.
    fn for_ed25519(self) -> Result<&'a [u8], Failure> {
        match self {
            Self::Message(message) => Ok(message),
            _ => Err(Failure::invalid(
                "only an ECDSA key or an RSA key works on a digest: send the message",
            )),
        }
    }

    /// Calls `with` on the input. Without a choice it is RS256: PKCS#1 v1.5 with SHA-256.
    fn for_rsa<T>(self, with: impl FnOnce(&RsaInput) -> Result<T, Failure>) -> Result<T, Failure> {
        let (padding, hash) = (RsaPadding::Pkcs1, Hash::Sha256);
        match self {
            Self::Message(message) => with(&RsaInput::from_message(padding, hash, message)),
            Self::Digest(digest) => with(&RsaInput::from_digest(padding, hash, digest)?),
            Self::Rsa(input) => with(input),
        }
    }
}

impl Backend {
    /// Returns the version that signs, given the newest: itself, unless it is published ahead.
    pub(crate) async fn signer(&self, newest: Key) -> Result<Key, Failure> {
        // Without a state the newest stands in, and the nodes decide at a signature.
        let waits = newest.version().get() > 1
            && (self.last_state(&newest).await)
                .is_ok_and(|state| state.demands().holds_back(newest.version()));
        if !waits {
            return Ok(newest);
        }
        Ok(self.client().predecessor(newest).await?)
    }
}

/// The encoding of an ECDSA signature. Those of Ed25519 and RSA are the same in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// `r` and `s` in 32 bytes each, as in JWS and PKCS#11.
    Raw,
    /// A sequence of two integers, as in X.509.
    Der,
}

impl Encoding {
    fn encode(self, signature: &ecdsa::Signature) -> Vec<u8> {
        match self {
            Self::Raw => signature.to_bytes().to_vec(),
            Self::Der => signature.to_der(),
        }
    }

    pub(crate) fn decode(self, bytes: &[u8]) -> Result<ecdsa::Signature, Failure> {
        let decoded = match self {
            Self::Raw => ecdsa::Signature::from_bytes(bytes).map_err(|_| NOT_RAW),
            Self::Der => ecdsa::Signature::from_der(bytes).map_err(|_| "the signature is not DER"),
        };
        decoded.map_err(|reason| Failure::new(FailureKind::BadSignature, reason))
    }
}

/// A request for signatures.
pub(crate) struct ToSign<'a> {
    pub(crate) inputs: &'a [Input<'a>],
    pub(crate) context: &'a EncryptionContext,
    pub(crate) encoding: Encoding,
    /// False if the caller has named a version or a public key, and could verify with no other.
    pub(crate) follows_rotation: bool,
}

impl ToSign<'_> {
    /// Returns a signature for each input. Afterwards `key` is the version that has signed.
    /// `E` is the door's error.
    pub(crate) async fn sign<E>(
        &self,
        client: &Client,
        key: &mut Key,
    ) -> Result<(Vec<Vec<u8>>, Report), E>
    where
        E: From<Error> + From<Failure>,
    {
        let has_digest = key.rsa_public_key().is_some()
            || self.inputs.iter().any(|input| matches!(input, Input::Digest(_)));
        let explain = |error: Error| -> E {
            // A tool rarely tells its user that it sends a digest, and the same grant signs messages.
            if has_digest && error.unmet() == Some(Why::Operation) {
                let text = format!("{error}; to sign a digest, the grant must name sign-digest");
                return Failure::new(FailureKind::Denied, text).into();
            }
            error.into()
        };
        let (inputs, context) = (self.inputs, self.context);
        if let Some(public) = rsa::signing_key(key)? {
            let mut messages = Vec::with_capacity(inputs.len());
            for input in inputs {
                messages.push(input.for_rsa(|input| input.to_message(&public))?);
            }
            let signed = if self.follows_rotation {
                client.sign_rsa_newest(key, &messages, context).await
            } else {
                client.sign_rsa_with_report(key, &messages, context).await
            };
            return signed.map_err(explain);
        }
        // Only the ECDSA suites have a `curve`.
        if key.public().suite.curve().is_some() {
            let inputs = inputs
                .iter()
                .map(|input| input.for_ecdsa())
                .collect::<Result<Vec<_>, Failure>>()?;
            let signed = if self.follows_rotation {
                client.sign_ecdsa_newest(key, &inputs, context).await
            } else {
                client.sign_ecdsa_with_report(key, &inputs, context).await
            };
            let (signatures, report) = signed.map_err(explain)?;
            let encoded = signatures.iter().map(|signature| self.encoding.encode(signature));
            return Ok((encoded.collect(), report));
        }
        let messages =
            inputs.iter().map(|input| input.for_ed25519()).collect::<Result<Vec<_>, Failure>>()?;
        let signed = if self.follows_rotation {
            client.sign_newest(key, &messages, context).await
        } else {
            client.sign_with_report(key, &messages, context).await
        };
        let (signatures, report) = signed.map_err(explain)?;
        Ok((signatures.into_iter().map(Vec::from).collect(), report))
    }
}

/// A signature with the input that it should cover.
pub(crate) struct ToVerify<'a> {
    pub(crate) input: Input<'a>,
    pub(crate) signature: &'a [u8],
    pub(crate) encoding: Encoding,
}

impl ToVerify<'_> {
    /// Checks the signature under one version, whatever its state. This asks no node.
    pub(crate) fn verify(&self, key: &Key) -> Result<(), Failure> {
        if let Some(public) = rsa::signing_key(key)? {
            return self.input.for_rsa(|input| input.verify(&public, self.signature));
        }
        if Scheme::from_key(key)?.is_ecdsa() {
            let signature = self.encoding.decode(self.signature)?;
            return Ok(key.verify_ecdsa_digest(&self.input.for_ecdsa()?.digest(), &signature)?);
        }
        // Ed25519 has one encoding, and needs the message itself.
        let message = self.input.for_ed25519()?;
        let signature = Signature::try_from(self.signature)
            .map_err(|_| Failure::new(FailureKind::BadSignature, NOT_RAW))?;
        Ok(key.verify_signature(message, &signature)?)
    }

    /// Returns the version of a key that has made the signature. `name` may be an alias that has
    /// moved since `cached` was looked up.
    pub(crate) async fn find_signer(
        &self,
        backend: &Backend,
        name: &str,
        cached: &Key,
    ) -> Result<Key, Failure> {
        match self.verify(cached) {
            Err(failure) if failure.kind == FailureKind::BadSignature => {
                // The signer may be older than the cached version, or newer.
                let newest = backend.fresh_key(name).await?;
                let find = |keys: Vec<Key>| keys.into_iter().rfind(|key| self.verify(key).is_ok());
                if let Some(signer) = find(backend.client().versions(&newest).await?) {
                    return Ok(signer);
                }
                // A version that is out of reach may have made the signature.
                find(Box::pin(backend.whole_versions(&newest)).await?).ok_or(failure)
            }
            result => result.map(|()| cached.clone()),
        }
    }
}

const NOT_RAW: &str = "a signature has 64 bytes";
