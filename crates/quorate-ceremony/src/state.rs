//! A node's state of one key version, and the changes that steps make to it.
//!
//! Public values and secrets are separate. A store seals each attempt's secrets under a separate
//! key ([`crate::Subject::store_epoch`]) and erases them together.

mod history;

/// The former name of [`EpochHistory`].
#[doc(hidden)]
pub use history::EpochHistory as Standing;
pub use history::{Activation, End, EpochHistory, Live, MAX_LIVE, Named, Proof, Receiving};

use crate::message::{
    Certified, PrepareAnswer, Receipt, SignedComplaint, SignedDealing, read_answers, unknown_tag,
};
use quorate_crypto::SecretScalar;
use quorate_types::{
    CertificateError, Cluster, CodecError, Format, KeyName, KeyRecord, KeyVersion, NodeIndex,
    OrderError, Part, Reader, RotateKey, SignedOrder, VerifiedEpoch, VerifiedKey, VerifiedOrder,
    Writer, codec::ascending,
};
use zeroize::Zeroizing;

/// The state that a step reads. The driver loads it for one [`crate::Subject`] and one step.
///
/// Steps trust it, so it must contain only what earlier steps have persisted.
#[derive(Default)]
pub struct VersionState {
    /// The newest order of the key's chain known here. For a step under a refresh schedule, the
    /// driver may skip later orders about other versions, which do not end that schedule.
    pub head: Option<SignedOrder>,
    /// The newest known order of the key's other chain, which schedules its versions.
    pub rotation: Option<SignedOrder>,
    /// The evidence that somebody else signed with this node's identity. Blocks all ceremonies.
    pub frozen: Option<Frozen>,
    /// The version's epochs at this node.
    pub standing: EpochHistory,
    /// The version's birth certificate.
    pub record: Option<KeyRecord>,
    /// The newest retire certificate, if that is not the birth certificate.
    pub newest: Option<KeyRecord>,
    /// The share of the current epoch ([`EpochHistory::in_force`]), if it is held.
    pub share_in_force: Option<SecretScalar>,
    /// The stored bundle of the attempt with the subject's number.
    pub bundle: Option<Vec<u8>>,
    /// The attempt with the subject's number; for number 0, of [`EpochHistory::highest_active`].
    pub attempt: Option<Attempt>,
    /// The order of that attempt.
    pub order: Option<SignedOrder>,
    /// The secrets of that attempt.
    pub secrets: Secrets,
}

impl VersionState {
    /// Returns the newest known orders of `order`'s chain and of the key's other chain.
    #[must_use]
    pub fn head_beside(
        &self,
        order: &VerifiedOrder,
    ) -> (Option<&SignedOrder>, Option<&SignedOrder>) {
        match order.rotation() {
            Some(_) => (self.rotation.as_ref(), self.head.as_ref()),
            None => (self.head.as_ref(), self.rotation.as_ref()),
        }
    }

    /// Returns the orders of [`Self::head_beside`], verified.
    pub(crate) fn verified_heads(
        &self,
        cluster: &Cluster,
        order: &VerifiedOrder,
        birth: Option<&VerifiedKey>,
    ) -> Result<(Option<VerifiedOrder>, Option<VerifiedOrder>), OrderError> {
        let (head, beside) = self.head_beside(order);
        let verify = |signed: &SignedOrder| VerifiedOrder::verify(cluster, signed);
        let head = head.map(verify).transpose()?;
        let mut beside = beside.map(verify).transpose()?;
        let last = |order: &VerifiedOrder| order.rotation().map_or(0, RotateKey::last);
        // A birth certificate may prove a schedule that the node has missed, and that reaches a
        // higher version than the one it knows.
        if let Some(proven) = birth.map(VerifiedKey::order)
            && order.rotation().is_none()
            && last(proven) > beside.as_ref().map_or(0, last)
        {
            beside = Some(proven.clone());
        }
        Ok((head, beside))
    }

    /// Verifies the record of an epoch. The nodes' signatures in a stored record were verified
    /// before it was stored, so a copy that is equal in every byte needs only its order checked.
    pub(crate) fn verify_epoch(
        &self,
        cluster: &Cluster,
        record: &KeyRecord,
    ) -> Result<VerifiedEpoch, CertificateError> {
        if self.record.iter().chain(&self.newest).any(|stored| stored == record) {
            return record.danger_verify_order_only(cluster);
        }
        record.verify_epoch(cluster)
    }

    /// Returns the change that stores `history`, unless it equals the stored one.
    pub(crate) fn history_change(&self, history: EpochHistory) -> Option<Change> {
        (history != self.standing).then(|| Change::Standing(Box::new(history)))
    }

    /// The proof of the current epoch: the retire certificate, or the birth certificate.
    #[must_use]
    pub fn in_force(&self) -> Option<&KeyRecord> {
        self.newest.as_ref().or(self.record.as_ref())
    }
}

/// The state of an attempt, named for the message that the node awaits. The conductor's requests
/// move it forward, and nothing moves it back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// Prepared: awaits everybody's prepare answers, to deal. Holds the ceremony secret
    /// and the polynomial.
    ExpectPrepareList(PrepareAnswer),
    /// Dealt: awaits everybody's dealings, to receive. Holds the ceremony secret.
    ExpectBundle(Box<Dealt>),
    /// Has signed a receipt: awaits the certificate. Holds the ceremony secret and the pending
    /// share. The epoch may never be served.
    ExpectCertificate(Box<Dealt>, Box<Receipt>),
    /// Has signed active: serves the epoch and awaits its record. In a reshare it holds the proof
    /// with which any conductor can finish the epoch.
    Active(Box<Dealt>, Box<Receipt>, Option<Box<Certified>>),
    /// Has complained about a dealer: awaits nothing.
    Complained(Box<Dealt>, Box<SignedComplaint>),
}

/// The prepare list under which a member has dealt or received, with its contribution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dealt {
    /// The member's own prepare answer.
    pub prepared: PrepareAnswer,
    /// The answers of the list.
    pub answers: Vec<PrepareAnswer>,
    /// The dealers of the list.
    pub dealers: Vec<NodeIndex>,
    /// The member's dealing, stored so that it can be sent again. `None` if it only receives.
    pub dealing: Option<SignedDealing>,
}

impl Attempt {
    /// The node's own prepare answer.
    #[must_use]
    pub fn prepared(&self) -> &PrepareAnswer {
        match self {
            Self::ExpectPrepareList(answer) => answer,
            Self::ExpectBundle(d)
            | Self::ExpectCertificate(d, _)
            | Self::Active(d, _, _)
            | Self::Complained(d, _) => &d.prepared,
        }
    }

    /// The list and the node's dealing, once the node has dealt or received.
    #[must_use]
    pub fn dealt(&self) -> Option<&Dealt> {
        match self {
            Self::ExpectPrepareList(_) => None,
            Self::ExpectBundle(d)
            | Self::ExpectCertificate(d, _)
            | Self::Active(d, _, _)
            | Self::Complained(d, _) => Some(d),
        }
    }

    /// The receipt that the node signed, if it did.
    #[must_use]
    pub fn receipt(&self) -> Option<&Receipt> {
        match self {
            Self::ExpectCertificate(_, receipt) | Self::Active(_, receipt, _) => Some(receipt),
            Self::ExpectPrepareList(_) | Self::ExpectBundle(_) | Self::Complained(..) => None,
        }
    }
}

impl Part for Dealt {
    fn write(&self, w: &mut Writer) {
        self.prepared.write(w);
        w.list(&self.answers);
        w.list(&self.dealers);
        w.option(self.dealing.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let prepared = Part::read(r)?;
        let answers = read_answers(r)?;
        let dealers: Vec<NodeIndex> = r.list(quorate_crypto::MAX_COMMITTEE, "dealers")?;
        ascending(&dealers, "dealers", |d| *d)?;
        Ok(Self { prepared, answers, dealers, dealing: r.option("dealing")? })
    }
}

impl Part for Attempt {
    fn write(&self, w: &mut Writer) {
        // Every stage after the deal stores `dealt` first, followed by what the stage adds.
        match self {
            Self::ExpectPrepareList(answer) => {
                w.u8(1);
                answer.write(w);
            }
            Self::ExpectBundle(dealt) => {
                w.u8(2);
                dealt.write(w);
            }
            Self::ExpectCertificate(dealt, receipt) => {
                w.u8(3);
                dealt.write(w);
                receipt.write(w);
            }
            Self::Active(dealt, receipt, proof) => {
                w.u8(4);
                dealt.write(w);
                receipt.write(w);
                w.option(proof.as_deref());
            }
            Self::Complained(dealt, complaint) => {
                w.u8(5);
                dealt.write(w);
                complaint.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let tag = r.u8("attempt")?;
        if tag == 1 {
            return Part::read(r).map(Self::ExpectPrepareList);
        }
        // All later states begin with the list under which the node dealt or received.
        let dealt = Box::new(Dealt::read(r)?);
        match tag {
            2 => Ok(Self::ExpectBundle(dealt)),
            3 => Ok(Self::ExpectCertificate(dealt, Box::new(Part::read(r)?))),
            4 => {
                let receipt = Box::new(Part::read(r)?);
                Ok(Self::Active(dealt, receipt, r.option("proof")?.map(Box::new)))
            }
            5 => Ok(Self::Complained(dealt, Box::new(Part::read(r)?))),
            other => Err(unknown_tag("attempt", other)),
        }
    }
}

impl Format for Attempt {
    const KIND: &'static str = "QATT";
    const VERSION: u16 = 2;
}

/// The largest evidence that a freeze keeps, in bytes.
pub const MAX_EVIDENCE: usize = 128 * 1024;

/// The reason why a key is frozen at a node: the node saw its signature on something that it did
/// not sign. Operators must give the node a new identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frozen {
    /// The kind of the forged message.
    pub what: Forgery,
    /// The forged message, with its valid signature.
    pub evidence: Vec<u8>,
}

/// A kind of message that somebody else signed in a node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Forgery {
    /// A prepare answer, with a ceremony key.
    CeremonyKey = 1,
    /// A dealing.
    Dealing = 2,
    /// A receipt.
    Receipt = 3,
    /// An active signature.
    Active = 4,
}

impl std::fmt::Display for Forgery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::CeremonyKey => "a ceremony key that it did not make",
            Self::Dealing => "a dealing that it did not make",
            Self::Receipt => "a receipt that it did not sign",
            Self::Active => "an active signature that it did not give",
        })
    }
}

impl Part for Frozen {
    fn write(&self, w: &mut Writer) {
        w.u8(self.what as u8);
        w.bytes(&self.evidence);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let what = match r.u8("forgery")? {
            1 => Forgery::CeremonyKey,
            2 => Forgery::Dealing,
            3 => Forgery::Receipt,
            4 => Forgery::Active,
            other => return Err(unknown_tag("forgery", other)),
        };
        Ok(Self { what, evidence: r.bytes(MAX_EVIDENCE, "evidence")?.to_vec() })
    }
}

impl Format for Frozen {
    const KIND: &'static str = "QFRZ";
}

/// The secrets of one attempt. Its state determines which of them exist.
#[derive(Default)]
pub struct Secrets {
    /// The key that opens the values dealt to this node.
    pub ceremony_key: Option<SecretScalar>,
    /// The encoded polynomial that this node will deal.
    pub polynomial: Option<Zeroizing<Vec<u8>>>,
    /// The pending or active share.
    pub share: Option<SecretScalar>,
}

impl Secrets {
    /// Encodes a secret as in [`Change::Seal`], without the secrets of a layer.
    #[must_use]
    pub fn get(&self, kind: SecretKind) -> Option<Zeroizing<Vec<u8>>> {
        match kind {
            SecretKind::CeremonyKey => self.ceremony_key.as_ref().map(SecretScalar::to_stored),
            SecretKind::Polynomial => self.polynomial.clone(),
            SecretKind::Share => self.share.as_ref().map(SecretScalar::to_stored),
        }
    }

    /// Restores a secret from the bytes of a [`Change::Seal`].
    ///
    /// # Errors
    /// [`CodecError`] if the bytes are not a canonical scalar.
    pub fn set(&mut self, kind: SecretKind, bytes: &[u8]) -> Result<(), CodecError> {
        // Decoding a polynomial needs the threshold, which only the deal step knows.
        if kind == SecretKind::Polynomial {
            self.polynomial = Some(Zeroizing::new(bytes.to_vec()));
            return Ok(());
        }
        // A hybrid key's ceremony key is followed by a seed, which the driver passes beside the state.
        let has_seed = kind == SecretKind::CeremonyKey && crate::receiving_seed(bytes).is_some();
        let bytes = if has_seed { &bytes[..32] } else { bytes };
        let scalar = crate::layer::split_share(bytes)
            .map(|(scalar, _)| scalar)
            // Ceremony keys are over ristretto255 in every suite, so they name no curve.
            .filter(|_| kind == SecretKind::Share || bytes.len() == 32)
            .ok_or_else(|| CodecError::invalid("stored secret", "must be a canonical scalar"))?;
        match kind {
            SecretKind::CeremonyKey => self.ceremony_key = Some(scalar),
            // A polynomial has returned above, so this is always a share.
            SecretKind::Polynomial | SecretKind::Share => self.share = Some(scalar),
        }
        Ok(())
    }
}

/// The kinds of secret that an attempt has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum SecretKind {
    /// The secret half of the ceremony key.
    CeremonyKey = 1,
    /// The polynomial, until it is dealt.
    Polynomial = 2,
    /// The node's share of the new epoch.
    Share = 3,
}

impl SecretKind {
    /// All kinds, in the order of their codes.
    pub const ALL: [Self; 3] = [Self::CeremonyKey, Self::Polynomial, Self::Share];
}

/// A step's changes to one key version. The driver commits them atomically and durably before it
/// sends anything.
pub struct Changes {
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The changes, to be applied in order.
    pub list: Vec<Change>,
}

/// A change to the stored state. Each `u64` is the number of an attempt.
pub enum Change {
    /// Store an order as the newest of its chain.
    Head(Box<VerifiedOrder>),
    /// Replace the state of an attempt.
    Attempt(u64, Box<Attempt>),
    /// Store an attempt's receive request, for members that missed it.
    Bundle(u64, Vec<u8>),
    /// Seal a secret under the attempt's key.
    Seal(u64, SecretKind, Zeroizing<Vec<u8>>),
    /// Delete a secret that is no longer needed.
    Drop(u64, SecretKind),
    /// Replace the version's epoch history.
    Standing(Box<EpochHistory>),
    /// Store the birth certificate.
    Record(Box<KeyRecord>),
    /// Replace the newest retire certificate.
    Newest(Box<KeyRecord>),
    /// Freeze the key and store the evidence.
    Freeze(Box<Frozen>),
    /// Erase the bundle and all secrets of an attempt, so that nothing opens them again.
    Erase(u64),
    /// Erase as [`Self::Erase`] does, and delete the attempt too: it is below the current epoch.
    Forget(u64),
}

impl Change {
    /// Returns the change that ends an attempt.
    pub(crate) fn from_end(end: End) -> Self {
        match end {
            End::Erase(number) => Self::Erase(number),
            End::Forget(number) => Self::Forget(number),
        }
    }
}
