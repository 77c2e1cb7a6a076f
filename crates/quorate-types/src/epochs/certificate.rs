//! The proofs that an epoch of a key is valid.
//!
//! A node signs a *receipt* once it has stored its new share. `q` receipts make a [`Certificate`],
//! with which nodes activate the epoch, and each signs it *active*. The operators' order, the
//! certificate and `q` active signatures together are a [`KeyRecord`]. A conductor collects the
//! signatures; clients and nodes verify the record from the pinned cluster alone.

use crate::{
    cluster::roster::Cluster,
    committees::{
        committee::Committee,
        layer::{self, Layer},
    },
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    epochs::schedule,
    identity::signed::NodeSignature,
    ids::{EpochName, Fingerprint, Hash, KeyName, KeyVersion},
    orders::{
        order::{CreateKey, OrderError, SignedOrder, VerifiedOrder},
        reshare::Reshare,
        terms::Terms,
    },
    requests::{
        scheme::Scheme,
        suite::{Purpose, Suite},
    },
};
use quorate_crypto::{
    IdentityKey, MAX_COMMITTEE, Verdicts,
    curve::CurvePoint,
    group::Group,
    hash::{Label, hash32},
    rsa,
    sharing::{Commitments, CommitmentsError},
    subsets,
};
use std::borrow::Cow;
use thiserror::Error;

/// The sets of signatures that were recently found complete. A reshare shows six, many times each.
static QUORUMS: Verdicts<()> = Verdicts::new(4096);
/// Recently decoded commitments. Each dealing of a reshare is compared with the parent's.
static COMMITMENTS: Verdicts<Commitments> = Verdicts::new(128);

/// The reason for which a certificate is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CertificateError {
    /// The bytes are not a valid certificate.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The order behind the certificate is refused.
    #[error("the order that made the key: {0}")]
    Order(#[from] OrderError),
    /// The certificate differs from what the operators ordered.
    #[error("the {what} in the certificate is not what the operators ordered")]
    NotAsOrdered {
        /// The field that differs.
        what: &'static str,
    },
    /// Too few nodes signed the epoch.
    #[error("{got} of {needed} nodes have validly signed {what}")]
    Signatures {
        /// The kind of signature: receipts or active signatures.
        what: &'static str,
        /// The number `q` of signatures that the order requires.
        needed: u16,
        /// The number of valid signatures by committee members.
        got: usize,
    },
}

/// The public values of one epoch, which receipts and active signatures cover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochPublic {
    /// The fingerprint of the cluster.
    pub fingerprint: Fingerprint,
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The cryptographic scheme of the key.
    pub suite: Suite,
    /// The use that the key was created for.
    pub purpose: Purpose,
    /// The number of the epoch and the hash of its bundle.
    pub epoch: EpochName,
    /// The epoch whose shares were dealt on; `None` in the first epoch of a key.
    pub parent: Option<EpochName>,
    /// The hash of the ceremony context under which the bundle was dealt.
    pub context: Hash,
    /// The hash of the order that made the epoch.
    pub order: Hash,
    /// The nodes that hold shares, with the threshold `t`.
    pub committee: Committee,
    /// The Feldman commitments `C_0 … C_{t−1}` as in [`Commitments::bytes`]; `C_0` is the public key.
    /// With a layer, its public values follow ([`Self::layer_sharing`]).
    pub commitments: Vec<[u8; 32]>,
}

impl EpochPublic {
    /// Returns the scheme of the key: its layer's if it has one, or else its suite.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        layer::scheme(self.suite, self.committee.layer())
    }

    /// Returns the public key `Y = C_0`, encoded. For an ECDSA key this is the
    /// [digest](CurvePoint::digest) of [`Self::ecdsa_public_key`].
    #[must_use]
    pub fn public_key(&self) -> &[u8; 32] {
        // Decoding guarantees exactly `t` commitments, and `t` is at least 2.
        &self.commitments[0]
    }

    /// Returns the public key of an ECDSA key; `None` in other suites, and for invalid commitments.
    #[must_use]
    pub fn ecdsa_public_key(&self) -> Option<CurvePoint> {
        self.suite.curve()?;
        self.decode_commitments().ok()?.constant().curve_point()
    }

    /// Returns the public key of an RSA key. [`Self::public_key`] is then that of its carrier.
    #[must_use]
    pub fn rsa_public_key(&self) -> Option<rsa::PublicKey> {
        self.committee.layer().and_then(Layer::rsa_public_key)
    }

    /// Returns the offset and the commitments of an RSA key in this epoch; `None` for other keys,
    /// and for invalid values, which no honest member signs.
    #[must_use]
    pub fn rsa_sharing(&self) -> Option<rsa::Sharing> {
        let (key, layout) = (self.rsa_public_key()?, self.committee.layout()?);
        rsa::Sharing::from_bytes(&key, layout, self.layer_sharing()?).ok()
    }

    /// Returns the commitments and the seats' keys of a hybrid version; `None` for other keys, and
    /// for invalid values, which no honest member signs.
    #[must_use]
    pub fn hybrid_sharing(&self) -> Option<subsets::Sharing> {
        let layout = self.committee.seating().and(self.committee.layout())?;
        subsets::Sharing::from_bytes(
            layout,
            self.purpose == Purpose::Decrypt,
            self.layer_sharing()?,
        )
    }

    /// Returns the encoded public values of the layer in this epoch, if the key has a layer.
    #[must_use]
    pub fn layer_sharing(&self) -> Option<&[u8]> {
        self.committee.layer()?;
        layer::from_words(&self.commitments[self.feldman_words().len()..]).ok()
    }

    /// Returns whether a reshare states this epoch's public key and its layer.
    #[must_use]
    pub fn is_moved_by(&self, reshare: &Reshare) -> bool {
        *self.public_key() == reshare.public_key && reshare.committee.continues(&self.committee)
    }

    /// Returns the words of [`Self::commitments`] without those of a layer.
    #[must_use]
    pub fn feldman_words(&self) -> &[[u8; 32]] {
        let words = self.suite.group().commitment_words(self.committee.threshold().as_usize());
        let own = self.committee.layer().and_then(|_| self.commitments.get(..words));
        own.unwrap_or(&self.commitments)
    }

    /// Decodes the commitments in the suite's group.
    ///
    /// # Errors
    /// [`CommitmentsError`] for invalid points, which no honest member signs.
    pub fn decode_commitments(&self) -> Result<Commitments, CommitmentsError> {
        let group = self.suite.group();
        let t = self.committee.threshold();
        // The result is cached, so its key must have every input that the decoder reads.
        let words = self.feldman_words();
        let inputs: [&[u8]; 3] = [&[group as u8], &t.get().to_be_bytes(), words.as_flattened()];
        COMMITMENTS.check(&inputs, || Commitments::from_bytes(group, t, words))
    }

    /// Signs a node's receipt, which states that the node has stored its share durably.
    #[must_use]
    pub fn sign_receipt(&self, node: crate::NodeIndex, key: &IdentityKey) -> NodeSignature {
        self.sign(Label::SIG_RECEIPT, node, key)
    }

    /// Signs a node's active signature, which states that the node serves this epoch.
    #[must_use]
    pub fn sign_active(&self, node: crate::NodeIndex, key: &IdentityKey) -> NodeSignature {
        // The bytes are those of a receipt. Only the label keeps `q` receipts from passing as the
        // proof on which nodes erase their old shares.
        self.sign(Label::SIG_ACTIVE, node, key)
    }

    /// Returns whether a receipt is valid under the identity that the committee lists for its node.
    #[must_use]
    pub fn verifies_receipt(&self, s: &NodeSignature) -> bool {
        self.verifies(Label::SIG_RECEIPT, s)
    }

    /// Returns whether an active signature is valid under the identity that the committee lists for
    /// its node.
    #[must_use]
    pub fn verifies_active(&self, s: &NodeSignature) -> bool {
        self.verifies(Label::SIG_ACTIVE, s)
    }

    /// Checks that `needed` members have signed this epoch under `label`.
    fn check_quorum(
        &self,
        what: &'static str,
        label: Label,
        needed: u16,
        signatures: &[NodeSignature],
    ) -> Result<(), CertificateError> {
        // The epoch's bytes contain the cluster and the signers' identities.
        let mut w = Writer::new();
        self.write(&mut w);
        // The cached verdict holds only for this `q` and these signatures.
        w.u16(needed);
        signatures.iter().for_each(|signature| signature.write(&mut w));
        QUORUMS.check(&[label.as_bytes(), &w.finish()], || {
            count(what, needed, signatures, |s| self.verifies(label, s))
        })
    }

    fn sign(&self, label: Label, node: crate::NodeIndex, key: &IdentityKey) -> NodeSignature {
        let signature = key.sign(label, self.fingerprint.as_bytes(), &self.statement(node));
        NodeSignature { node, signature }
    }

    fn verifies(&self, label: Label, s: &NodeSignature) -> bool {
        // The identity comes from the committee and not the newest roster, so a record still
        // verifies after its signers have left the cluster.
        self.committee.member(s.node).is_some_and(|m| {
            let statement = self.statement(s.node);
            m.identity.verify(label, self.fingerprint.as_bytes(), &statement, &s.signature).is_ok()
        })
    }

    /// Returns the signed bytes: those of the epoch, then the index of the signing node.
    fn statement(&self, node: crate::NodeIndex) -> Vec<u8> {
        // Each node signs its own index, so one node's signature never counts for another.
        let mut bytes = self.to_bytes();
        bytes.extend_from_slice(&node.get().to_be_bytes());
        bytes
    }
}

impl Part for EpochPublic {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        self.key.write(w);
        self.version.write(w);
        self.suite.write(w);
        self.purpose.write(w);
        self.epoch.write(w);
        w.option(self.parent.as_ref());
        self.context.write(w);
        self.order.write(w);
        self.committee.write(w);
        w.list(&self.commitments);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut public = Self {
            fingerprint: Part::read(r)?,
            key: Part::read(r)?,
            version: Part::read(r)?,
            suite: Part::read(r)?,
            purpose: Part::read(r)?,
            epoch: Part::read(r)?,
            parent: r.option("parent epoch")?,
            context: Part::read(r)?,
            order: Part::read(r)?,
            committee: Part::read(r)?,
            commitments: Vec::new(),
        };
        let has_layer = public.committee.layer().is_some();
        // No group takes more words than P-256.
        let most = Group::P256.commitment_words(MAX_COMMITTEE)
            + if has_layer { layer::MAX_SHARING / 32 } else { 0 };
        public.commitments = r.list(most, "commitments")?;
        // Exactly t: with another count the real threshold would differ from the stated one.
        let t = public.committee.threshold().as_usize();
        let count = public.feldman_words().len();
        let words = public.suite.group().commitment_words(t);
        if count != words {
            let rule = format!("expected exactly {words} for threshold {t}, got {count}");
            return Err(CodecError::invalid("commitments", rule));
        }
        if has_layer {
            layer::from_words(&public.commitments[words..])?;
        }
        // Epoch numbers only rise, so that an old epoch can never replace a newer one.
        if public.parent.is_some_and(|parent| parent.number >= public.epoch.number) {
            return Err(CodecError::invalid("parent epoch", "must be below the epoch itself"));
        }
        Ok(public)
    }
}

impl Format for EpochPublic {
    const KIND: &'static str = "QEPO";
    const VERSION: u16 = 2; // version 1 had no parent
}

/// An epoch with at least `q` receipts: enough nodes hold their shares, so it may be activated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The public values that the receipts cover.
    pub public: EpochPublic,
    /// The receipts, by ascending node.
    pub receipts: Vec<NodeSignature>,
}

impl Certificate {
    /// Verifies that the order asked for exactly this epoch, and that `q` members signed receipts.
    ///
    /// # Errors
    /// [`CertificateError`].
    pub fn verify(&self, order: &VerifiedOrder) -> Result<(), CertificateError> {
        // Receipts verify under the certificate's own committee. Without this comparison, a forger
        // could list its own keys there.
        matches_order(&self.public, order)?;
        let terms = terms(order, self.public.version)?;
        self.public.check_quorum("receipts", Label::SIG_RECEIPT, terms.q, &self.receipts)
    }

    /// Returns the hash that identifies the certified epoch.
    ///
    /// It does not cover the receipts. Two conductors that reach different members make two
    /// certificates of one epoch, and nodes that keep either must agree.
    #[must_use]
    pub fn hash(&self) -> Hash {
        // The receipts are left out, since different sets of them certify the same epoch.
        Hash(hash32(
            Label::CERTIFICATE_HASH,
            &[self.public.fingerprint.as_bytes(), &self.public.to_bytes()],
        ))
    }
}

impl Part for Certificate {
    fn write(&self, w: &mut Writer) {
        self.public.write(w);
        w.list(&self.receipts);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let public = EpochPublic::read(r)?;
        let receipts: Vec<NodeSignature> = r.list(MAX_COMMITTEE, "receipts")?;
        ascending(&receipts, "receipts", |s| s.node)?;
        Ok(Self { public, receipts })
    }
}

impl Format for Certificate {
    const KIND: &'static str = "QCRT";
    const VERSION: u16 = 2; // version 1 had no parent
}

/// The complete proof that an epoch is valid: the operators' order, the certificate and `q` active
/// signatures.
///
/// The record of a key version's first epoch is its *birth certificate*. The record of a later
/// epoch is the *retire certificate* of all epochs below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRecord {
    /// The order that made the epoch.
    pub order: SignedOrder,
    /// The epoch with its receipts.
    pub certificate: Certificate,
    /// The active signatures, by ascending node.
    pub actives: Vec<NodeSignature>,
}

impl KeyRecord {
    /// Verifies the birth certificate of a key version, as a client does before it uses the key.
    ///
    /// `m` operators must have ordered this name, version, suite, purpose, committee, `t` and `q`,
    /// and `q` members of that committee must have signed the epoch active. `t`, `q` and the
    /// committee come from the order.
    ///
    /// # Errors
    /// [`CertificateError`]; also for the record of a later epoch, which does not prove who created
    /// the key.
    pub fn verify(&self, cluster: &Cluster) -> Result<VerifiedKey, CertificateError> {
        self.verify_epoch(cluster)?.into_birth()
    }

    /// Verifies the record of any epoch of a key.
    ///
    /// The order of a reshare states the public key that the key had from the start. A caller that
    /// has pinned the key compares it ([`VerifiedKey::includes`]).
    ///
    /// # Errors
    /// [`CertificateError`].
    pub fn verify_epoch(&self, cluster: &Cluster) -> Result<VerifiedEpoch, CertificateError> {
        // Trust flows from the roster to the order, and from the order to the nodes' signatures.
        let order = VerifiedOrder::verify(cluster, &self.order)?;
        self.certificate.verify(&order)?;
        let public = &self.certificate.public;
        // `q` and the committee come from the order, which `Certificate::verify` has compared with
        // the certificate. A forged record cannot lower them.
        let q = terms(&order, public.version)?.q;
        public.check_quorum("the epoch active", Label::SIG_ACTIVE, q, &self.actives)?;
        Ok(VerifiedEpoch { record: self.clone(), order })
    }

    /// Does [`Self::verify_epoch`] for a record that has passed it before, and skips the nodes'
    /// signatures. Their verdict depends on the record alone, while the order's depends on `cluster`.
    ///
    /// # Security
    /// The caller must have kept the record safe from changes since it verified it.
    ///
    /// # Errors
    /// [`CertificateError`].
    pub fn danger_verify_order_only(
        &self,
        cluster: &Cluster,
    ) -> Result<VerifiedEpoch, CertificateError> {
        let order = VerifiedOrder::verify(cluster, &self.order)?;
        matches_order(&self.certificate.public, &order)?;
        Ok(VerifiedEpoch { record: self.clone(), order })
    }
}

impl Part for KeyRecord {
    fn write(&self, w: &mut Writer) {
        self.order.write(w);
        self.certificate.write(w);
        w.list(&self.actives);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let order = Part::read(r)?;
        let certificate = Part::read(r)?;
        let actives: Vec<NodeSignature> = r.list(MAX_COMMITTEE, "active signatures")?;
        ascending(&actives, "active signatures", |s| s.node)?;
        Ok(Self { order, certificate, actives })
    }
}

impl Format for KeyRecord {
    const KIND: &'static str = "QKEY";
    const VERSION: u16 = 2; // version 1 had no parent
}

/// An epoch whose record was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedEpoch {
    record: KeyRecord,
    order: VerifiedOrder,
}

impl VerifiedEpoch {
    /// Returns the epoch's public values.
    #[must_use]
    pub fn public(&self) -> &EpochPublic {
        &self.record.certificate.public
    }

    /// Returns the epoch's number and bundle hash.
    #[must_use]
    pub fn name(&self) -> EpochName {
        self.public().epoch
    }

    /// Returns the order that made the epoch.
    #[must_use]
    pub fn order(&self) -> &VerifiedOrder {
        &self.order
    }

    /// Returns the terms that the order states for the epoch.
    ///
    /// # Panics
    /// Never: [`KeyRecord::verify_epoch`] accepts only orders that make an epoch.
    #[must_use]
    pub fn terms(&self) -> Terms<'_> {
        let terms = match self.public().parent {
            None => self.order.terms_of(self.public().version),
            Some(_) => schedule::move_terms(&self.order, self.public()),
        };
        terms.expect("a verified epoch has an order that makes it")
    }

    /// Returns the record as received.
    #[must_use]
    pub fn record(&self) -> &KeyRecord {
        &self.record
    }

    /// Returns the key version whose first epoch this is.
    ///
    /// # Errors
    /// [`CertificateError::NotAsOrdered`] for a later epoch, whose order did not create the key.
    pub fn into_birth(self) -> Result<VerifiedKey, CertificateError> {
        let create = self.order.create_key_of(self.public().version).map(Cow::into_owned);
        // The order that has created a version may also have made later epochs.
        let create = create.filter(|_| self.public().parent.is_none());
        let create = create.ok_or(CertificateError::NotAsOrdered { what: "action" })?;
        Ok(VerifiedKey { epoch: self, create })
    }
}

/// A key version whose first epoch was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedKey {
    epoch: VerifiedEpoch,
    create: CreateKey,
}

impl VerifiedKey {
    /// Returns the first epoch of the key version.
    #[must_use]
    pub fn epoch(&self) -> &VerifiedEpoch {
        &self.epoch
    }

    /// Returns the public values of the first epoch.
    #[must_use]
    pub fn public(&self) -> &EpochPublic {
        self.epoch.public()
    }

    /// Returns the operators' order that created the key version.
    #[must_use]
    pub fn order(&self) -> &VerifiedOrder {
        self.epoch.order()
    }

    /// Returns the parameters that the operators ordered for this version.
    #[must_use]
    pub fn create(&self) -> &CreateKey {
        &self.create
    }

    /// Returns the record of the first epoch as received.
    #[must_use]
    pub fn record(&self) -> &KeyRecord {
        self.epoch.record()
    }

    /// Returns whether an epoch belongs to this key version and has its public key.
    #[must_use]
    pub fn includes(&self, epoch: &VerifiedEpoch) -> bool {
        let first = self.public();
        let later = epoch.public();
        // An order that creates versions refreshes only those, since it states no public key.
        // Otherwise its committee could take over a version that other nodes hold.
        if later.parent.is_some() && epoch.order.reshare().is_none() && later.order != first.order {
            return false;
        }
        // Committee and threshold are left out, because a reshare may change them.
        (&first.key, first.version, first.suite, first.purpose)
            == (&later.key, later.version, later.suite, later.purpose)
            && first.public_key() == later.public_key()
            && later.committee.continues(&first.committee)
            // Senders encrypt to the seats' keys, so these belong to the public key.
            && (!first.scheme().is_hybrid() || first.layer_sharing() == later.layer_sharing())
    }

    /// The earlier name of [`Self::includes`].
    #[doc(hidden)]
    #[must_use]
    pub fn has(&self, epoch: &VerifiedEpoch) -> bool {
        self.includes(epoch)
    }
}

/// Checks that `public` agrees with `order` in every field that the order states.
///
/// # Errors
/// [`CertificateError::NotAsOrdered`].
pub fn matches_order(public: &EpochPublic, order: &VerifiedOrder) -> Result<(), CertificateError> {
    let terms = terms(order, public.version)?;
    // The certificate comes from nodes and the order from operators. The order decides.
    if public.fingerprint != order.order().fingerprint {
        return not_as_ordered("cluster");
    }
    // Receipts for one order must not certify an epoch under another with the same terms.
    if public.order != order.hash() {
        return not_as_ordered("order");
    }
    if (&public.key, public.version) != (terms.name, terms.version) {
        return not_as_ordered("key name or version");
    }
    // A key certified for derivation multiplies any point, and would decrypt without checks.
    if (public.suite, public.purpose) != (terms.suite, terms.purpose) {
        return not_as_ordered("suite or purpose");
    }
    // Members are compared with their identities, under which the receipts are verified.
    if public.committee != *terms.committee {
        return not_as_ordered("committee or threshold");
    }
    // An order covers a range of epoch numbers, so that failed attempts can be repeated.
    if !terms.numbers().contains(&public.epoch.number) {
        return not_as_ordered("epoch number");
    }
    // A reshare continues an earlier epoch, and a new key has none.
    let fits = match public.parent {
        None => terms.is_birth(),
        Some(_) => schedule::move_terms(order, public).is_some(),
    };
    if !fits {
        return not_as_ordered("parent epoch");
    }
    // A new key has no public key yet; a reshare or an import must arrive at the stated one.
    if terms.public_key.is_some_and(|y| y != public.public_key()) {
        return not_as_ordered("public key");
    }
    Ok(())
}

fn not_as_ordered(what: &'static str) -> Result<(), CertificateError> {
    Err(CertificateError::NotAsOrdered { what })
}

/// Returns the terms that the order states for this key version.
fn terms(order: &VerifiedOrder, version: KeyVersion) -> Result<Terms<'_>, CertificateError> {
    order.terms_of(version).ok_or_else(|| {
        // Some orders make no epoch; others make epochs of another key.
        let makes_no_epoch = Terms::stated(&order.order().action).is_none();
        let field = if makes_no_epoch { "action" } else { "key name or version" };
        CertificateError::NotAsOrdered { what: field }
    })
}

/// Checks that at least `needed` of the signatures are valid.
fn count(
    what: &'static str,
    needed: u16,
    signatures: &[NodeSignature],
    verifies: impl Fn(&NodeSignature) -> bool,
) -> Result<(), CertificateError> {
    // Strictly ascending by node, so that no node counts twice.
    ascending(signatures, what, |s| s.node)?;
    // Invalid signatures are ignored, so that one lying node cannot spoil a certificate.
    let valid = signatures.iter().filter(|s| verifies(s)).count();
    if valid < usize::from(needed) {
        return Err(CertificateError::Signatures { what, needed, got: valid });
    }
    Ok(())
}
