//! The derivation of secrets from inputs that only the client sees (RFC 9497).
//!
//! Unlike decryption, derivation has no fast path. A wrong partial would give a wrong secret that
//! looks like any other, so the client verifies every node's proof before it combines.

use crate::{
    client::Client,
    error::Error,
    key::Key,
    request::{
        AnswerCheck, Bundling, Call, Collection, Failed, Work, answers::Beside, max_items,
        report::Report, sharing::MAX_SHARED,
    },
};
use quorate_crypto::{
    SecretBytes,
    dleq::Proof,
    voprf::{Batch, BlindedElement, OUTPUT_LEN, VerifiedPartials, private_input},
};
use quorate_host::sync;
use quorate_rpc::BoxFuture;
use quorate_types::{Answer, EncryptionContext, Hash, KeyVersion, NodeIndex, Operation};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// A derived secret of 64 bytes, wiped on drop.
pub type Derived = SecretBytes<OUTPUT_LEN>;

/// The longest input that [`Client::derive_version`] accepts, in bytes.
pub const MAX_DERIVE_INPUT: usize = 64 * 1024;

/// # Derive secrets
impl Client {
    /// Derives a secret from an input under one version of a key. A version always gives the same
    /// secret, with any quorum, and a rotation does not change it. Nodes and coordinators see neither
    /// input nor output, nor whether two requests have the same input.
    ///
    /// `context` is part of the input; nodes see it too and may decide by it, but cannot check
    /// that it is the one in the input.
    ///
    /// A version that the client has seen before costs no look-up. [`Client::key`] finds the newest.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// use quorate_sdk::{EncryptionContext, KeyVersion};
    ///
    /// let context = EncryptionContext::from_pairs([("app", "crm")])?;
    /// let index = client.derive_version("ids", KeyVersion::FIRST, b"alice@example.org", &context).await?;
    /// assert_eq!(index.expose().len(), 64);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not derive; [`Error::Invalid`] for an alias, and for
    /// an input of more than [`MAX_DERIVE_INPUT`] bytes; otherwise as for [`Client::decrypt`].
    pub async fn derive_version(
        &self,
        key: &str,
        version: KeyVersion,
        input: &[u8],
        context: &EncryptionContext,
    ) -> Result<Derived, Error> {
        self.derive_one(&self.derivation_key(key, version).await?, input, context).await
    }

    /// Looks up a version by its key's own name. Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an alias, otherwise as for [`Client::key_version`].
    #[doc(hidden)]
    pub async fn derivation_key(&self, name: &str, version: KeyVersion) -> Result<Key, Error> {
        let key = self.version_record(name, version).await?;
        // Once the alias has moved, the same call would give another key's secret.
        if key.name().as_str() != name {
            return Err(Error::Invalid(format!(
                "{name} is an alias, which can move: use the key's own name, {}",
                key.name()
            )));
        }
        Ok(key)
    }

    pub(super) async fn derive_one(
        &self,
        key: &Key,
        input: &[u8],
        context: &EncryptionContext,
    ) -> Result<Derived, Error> {
        let (mut derived, _) = self.derive_with_report(key, &[input], context).await?;
        derived.pop().ok_or_else(|| Error::internal("the input has no result"))
    }

    /// Derives secrets from many inputs under one context, in order, all or none. One request
    /// carries up to 1,023 inputs (fewer if `t` is above 28).
    ///
    /// # Errors
    /// The same as for [`Client::derive_version`].
    pub async fn derive_batch(
        &self,
        key: &str,
        version: KeyVersion,
        inputs: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<Vec<Derived>, Error> {
        let key = self.derivation_key(key, version).await?;
        self.derive_with_report(&key, inputs, context).await.map(|(derived, _)| derived)
    }

    /// Derives like [`Client::derive_batch`] under the version of a handle, and reports which nodes
    /// answered and which lied. Each version derives different secrets.
    ///
    /// # Errors
    /// The same as for [`Client::derive_version`].
    pub async fn derive_with_report(
        &self,
        key: &Key,
        inputs: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<(Vec<Derived>, Report), Error> {
        key.must_allow(Operation::Derive)?;
        self.0.queue.check_allowance()?;
        let label = context.label();
        // Check all inputs before the first request, so that a bad one wastes no use of the key.
        let mut hashed = Vec::with_capacity(inputs.len());
        for input in inputs {
            let input = input.as_ref();
            if input.len() > MAX_DERIVE_INPUT {
                let length = input.len();
                return Err(Error::Invalid(format!(
                    "an input has at most {MAX_DERIVE_INPUT} bytes, got {length}"
                )));
            }
            // The hash includes the context, so each context has independent secrets.
            hashed.push(Arc::new(private_input(&label, input)));
        }
        let mut derived = Vec::with_capacity(inputs.len());
        let mut report = Report::default();
        // The batch adds a check element, which takes the place of one input.
        for hashes in hashed.chunks(max_items(key) - 1) {
            let request = |hashes| self.derive_hashed(key, hashes, context);
            let (secrets, batch_report) =
                self.shared(key, context, hashes.to_vec(), MAX_SHARED, request).await?;
            derived.extend(secrets);
            report.merge(batch_report);
        }
        Ok((derived, report))
    }

    async fn derive_hashed(
        &self,
        key: &Key,
        hashes: Vec<Arc<SecretBytes<64>>>,
        context: &EncryptionContext,
    ) -> Result<(Vec<Derived>, Report), Error> {
        let hashes: Vec<&[u8]> = hashes.iter().map(|h| &h.expose()[..]).collect();
        // Fresh blinds make equal inputs look different to the nodes.
        let batch = Batch::new(&hashes, &mut rand::rng()).map_err(Error::internal)?;
        self.work(key, &Deriving { batch, context }).await.map_err(Failed::into_error)
    }
}

/// A request for the evaluation of blinded inputs.
struct Deriving<'a> {
    batch: Batch,
    context: &'a EncryptionContext,
}

impl Work for Deriving<'_> {
    type Output = (Vec<Derived>, Report);

    fn operation(&self) -> Operation {
        Operation::Derive
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        self.batch.elements().iter().map(|e| e.bytes().to_vec()).collect()
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        Box::pin(attempt(&self.batch, call))
    }
}

async fn attempt(batch: &Batch, mut call: Call<'_>) -> Result<(Vec<Derived>, Report), Failed> {
    let check = ProofCheck { key: call.key, batch, verified: Mutex::default() };
    let points = batch.elements().iter().map(BlindedElement::encoded).collect();
    let bundling = Bundling { points, ..Bundling::default() };
    // `true` asks for proofs at once, since no commitment would reveal a wrong result.
    let quorum = Collection::new(&mut call, &check, true)?.bundled(bundling).gather(None).await?;
    let mut verified = check.verified.into_inner().unwrap_or_else(PoisonError::into_inner);
    // More than `t` answers may have verified. Use those of the nodes that the report names.
    let nodes: Vec<_> =
        quorum.partials.iter().filter_map(|(i, _)| Some((*i, verified.remove(i)?))).collect();
    let threshold = call.key.public().committee.threshold();
    // Every partial is proved, so no node can have caused a failure here.
    let derived = batch.finalize(threshold, &nodes).map_err(Error::internal)?;
    Ok((derived, call.report(&quorum)))
}

/// Accepts only answers with a valid proof, and keeps their decoded partials.
struct ProofCheck<'a> {
    key: &'a Key,
    batch: &'a Batch,
    verified: Mutex<BTreeMap<NodeIndex, VerifiedPartials>>,
}

impl AnswerCheck for ProofCheck<'_> {
    fn accepts(&self, node: NodeIndex, _: Hash, answer: &Answer) -> bool {
        // The node's public share comes from the verified record, never from its answer.
        let Ok(public) = self.key.commitments().ristretto_at(node) else { return false };
        let Some(Ok(proof)) = answer.proof.as_ref().map(Proof::from_bytes) else { return false };
        // The RFC's proof has no place for the request's hash. The fresh blinds tie it to this
        // batch, and the answer's seal to this request.
        let Ok(partials) = self.batch.verify(&public, &answer.partials, &proof) else {
            return false;
        };
        sync::lock(&self.verified).insert(node, partials);
        true
    }

    fn accepts_with(
        &self,
        node: NodeIndex,
        request: Hash,
        answer: &Answer,
        beside: Beside,
    ) -> bool {
        let Beside::Joint(verdict) = beside else { return self.accepts(node, request, answer) };
        let Some(Ok(partials)) = verdict.map(|proved| self.batch.accept(&proved)) else {
            return false;
        };
        sync::lock(&self.verified).insert(node, partials);
        true
    }
}
