//! A witness's signed account of its peers' logs, from which a relay can omit nothing.

use crate::{NodeLog, Nonce, Observation};
use quorate_crypto::{IdentityKey, Signature, hash::Label};
use quorate_types::{
    CodecError, Fingerprint, Format, NodeIndex, Part, Reader, Writer, codec::ascending,
    roster::MAX_NODES,
};

/// The observations of one witness at the time of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Testimony {
    /// The nonce of the request.
    pub nonce: Nonce,
    /// Whether observations without evidence are left out.
    pub alarms_only: bool,
    /// The observed logs, by ascending node.
    pub observations: Vec<Observation>,
    /// The nodes of which the witness has long had no fresh checkpoint.
    pub overdue: Vec<NodeIndex>,
}

impl Testimony {
    /// Signs the testimony as its witness.
    #[must_use]
    pub fn sign(self, cluster: &Fingerprint, identity: &IdentityKey) -> SignedTestimony {
        let signature = identity.sign(Label::SIG_TESTIMONY, cluster.as_bytes(), &self.body());
        SignedTestimony { testimony: self, signature }
    }

    fn body(&self) -> Vec<u8> {
        let mut w = Writer::new();
        self.nonce.write(&mut w);
        w.bool(self.alarms_only);
        w.list(&self.observations);
        w.list(&self.overdue);
        w.finish()
    }
}

/// A testimony with an unverified signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedTestimony {
    testimony: Testimony,
    signature: Signature,
}

impl SignedTestimony {
    /// Returns the testimony if `witness` has signed it for exactly this request.
    #[must_use]
    pub fn open(self, witness: &NodeLog, nonce: &Nonce, alarms_only: bool) -> Option<Testimony> {
        let Self { testimony, signature } = self;
        let cluster = witness.cluster.as_bytes();
        witness
            .identity
            .verify(Label::SIG_TESTIMONY, cluster, &testimony.body(), &signature)
            .ok()?;
        // A relay that asked for alarms only would hide the checkpoints that reveal a fork.
        (testimony.nonce == *nonce && testimony.alarms_only == alarms_only).then_some(testimony)
    }
}

impl Part for SignedTestimony {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.testimony.body());
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let testimony = Testimony {
            nonce: Part::read(r)?,
            alarms_only: r.bool("alarms only")?,
            observations: r.list(MAX_NODES, "observations")?,
            overdue: r.list(MAX_NODES, "overdue logs")?,
        };
        // A witness may state only one observation of each log, so that it counts once.
        ascending(&testimony.observations, "observations", |observation| observation.node)?;
        ascending(&testimony.overdue, "overdue logs", |node| *node)?;
        Ok(Self { testimony, signature: Part::read(r)? })
    }
}

impl Format for SignedTestimony {
    const KIND: &'static str = "QWTE";
}
