//! Step 3. Each member computes its share from the dealings and signs a receipt, or proves that a
//! dealer cheated it.

use super::{PrepareAnswer, SignedDealing, read_answers, statement, unknown_tag};
use quorate_crypto::{
    IdentityKey, MAX_COMMITTEE, PublicKey, Signature,
    complaint::{COMPLAINT_LEN, Complaint},
    hash::Label,
};
use quorate_types::{
    CodecError, EpochPublic, Fingerprint, Format, Hash, KeyRecord, NodeIndex, NodeSignature, Part,
    Reader, Subject, Writer, codec::ascending,
};

/// Asks a node to take its share from a bundle. The node stores the request as long as the share,
/// so that members that missed the step can still get theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiveRequest {
    /// Key, version and number of the attempt.
    pub subject: Subject,
    /// The list under which the dealings were made.
    pub answers: Vec<PrepareAnswer>,
    /// The bundle: one dealing of each dealer of the list, by ascending dealer.
    pub bundle: Vec<SignedDealing>,
    /// In a reshare: the record of the parent epoch, which late members no longer have.
    pub parent: Option<Box<KeyRecord>>,
}

impl ReceiveRequest {
    /// The dealers of the bundle.
    #[must_use]
    pub fn dealers(&self) -> Vec<NodeIndex> {
        self.bundle.iter().map(|d| d.dealer).collect()
    }
}

impl Part for ReceiveRequest {
    fn write(&self, w: &mut Writer) {
        self.subject.write(w);
        w.list(&self.answers);
        w.list(&self.bundle);
        w.option(self.parent.as_deref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let subject = Part::read(r)?;
        let answers = read_answers(r)?;
        let bundle: Vec<SignedDealing> = r.list(MAX_COMMITTEE, "bundle")?;
        // The bundle hash depends on the sequence, so only one sequence may decode.
        ascending(&bundle, "bundle", |d| d.dealer)?;
        let parent = r.option("parent record")?.map(Box::new);
        Ok(Self { subject, answers, bundle, parent })
    }
}

impl Format for ReceiveRequest {
    const KIND: &'static str = "QC3R";
    const VERSION: u16 = 2;
}

/// A node's signature that it has stored its share of an epoch durably.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The epoch, as the receiver computed it.
    pub public: EpochPublic,
    /// The signature from [`EpochPublic::sign_receipt`].
    pub signature: NodeSignature,
}

impl Part for Receipt {
    fn write(&self, w: &mut Writer) {
        self.public.write(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { public: Part::read(r)?, signature: Part::read(r)? })
    }
}

/// A receiver's signed proof that a dealer sent it a bad value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedComplaint {
    /// The dealer that is accused.
    pub dealer: NodeIndex,
    /// [`Complaint`], encoded; it names the receiver.
    pub complaint: [u8; COMPLAINT_LEN],
    /// The receiver's signature over the context, the dealer, the dealing's hash and the complaint.
    pub signature: Signature,
}

impl SignedComplaint {
    /// Signs a complaint about the dealing with this hash.
    #[must_use]
    pub fn sign(
        fingerprint: &Fingerprint,
        ctx: &Hash,
        dealer: NodeIndex,
        dealing: &Hash,
        complaint: &Complaint,
        identity: &IdentityKey,
    ) -> Self {
        let complaint = complaint.to_bytes();
        let bytes = signed_bytes(ctx, dealer, dealing, &complaint);
        let signature = identity.sign(Label::SIG_COMPLAINT, fingerprint.as_bytes(), &bytes);
        Self { dealer, complaint, signature }
    }

    /// Returns whether `identity` signed this complaint about the dealing with this hash.
    #[must_use]
    pub fn verifies(
        &self,
        fingerprint: &Fingerprint,
        ctx: &Hash,
        dealing: &Hash,
        identity: &PublicKey,
    ) -> bool {
        let bytes = signed_bytes(ctx, self.dealer, dealing, &self.complaint);
        identity
            .verify(Label::SIG_COMPLAINT, fingerprint.as_bytes(), &bytes, &self.signature)
            .is_ok()
    }
}

fn signed_bytes(
    ctx: &Hash,
    dealer: NodeIndex,
    dealing: &Hash,
    complaint: &[u8; COMPLAINT_LEN],
) -> Vec<u8> {
    let mut bytes = statement(&[ctx, &dealer, dealing]);
    bytes.extend_from_slice(complaint);
    bytes
}

impl Part for SignedComplaint {
    fn write(&self, w: &mut Writer) {
        self.dealer.write(w);
        w.raw(&self.complaint);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            dealer: Part::read(r)?,
            complaint: r.array("complaint")?,
            signature: Part::read(r)?,
        })
    }
}

/// A node's answer to a [`ReceiveRequest`]. It never changes for an epoch number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReceiveAnswer {
    /// The share is held.
    Receipt(Box<Receipt>),
    /// A dealer cheated this receiver.
    Complaint(Box<SignedComplaint>),
}

impl Part for ReceiveAnswer {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Receipt(receipt) => {
                w.u8(1);
                receipt.write(w);
            }
            Self::Complaint(complaint) => {
                w.u8(2);
                complaint.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("receive answer")? {
            1 => Part::read(r).map(|x| Self::Receipt(Box::new(x))),
            2 => Part::read(r).map(|x| Self::Complaint(Box::new(x))),
            other => Err(unknown_tag("receive answer", other)),
        }
    }
}

impl Format for ReceiveAnswer {
    const KIND: &'static str = "QC3A";
    const VERSION: u16 = 2;
}
