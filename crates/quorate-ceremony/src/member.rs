//! The types that all steps at a node share: the node's identity, and a step's result.

use crate::state::Change;
use quorate_crypto::{
    IdentityKey,
    hash::{Label, hash32},
    kem::Seed,
    layer::LayerSecret,
};
use quorate_types::{CeremonyStep, Cluster, Event, Format, Hash, NodeIndex, Subject};

/// The node that performs a step.
#[derive(Clone, Copy)]
pub struct Me<'a> {
    /// The verified roster chain.
    pub cluster: &'a Cluster,
    /// The node's index in the roster.
    pub index: NodeIndex,
    /// The key with which the node signs.
    pub identity: &'a IdentityKey,
}

/// The driver's findings about a reshare's parent epoch: lost shares, and when a refresh is due.
///
/// Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Repair {
    /// Whether evidence of a loss lets the schedule's next run begin before its time.
    pub may_be_early: bool,
    /// Whether this node cannot read its own share, and so can only receive.
    pub lacks_share: bool,
    /// The seconds after which the cluster's rule lets every version be refreshed.
    pub rule: Option<u32>,
}

/// What the driver knows beside the state.
///
/// Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Findings<'a> {
    /// The findings about lost shares.
    pub repair: Repair,
    /// In the deal step of a key with a layer: the secret that is stored with the share in force.
    pub layer: Option<&'a LayerSecret>,
    /// In an attempt of a hybrid key: the seed that is stored with the ceremony key.
    pub receiving_seed: Option<&'a Seed>,
    /// The bytes of the request, which for a hybrid key include the receivers' keys.
    pub request: &'a [u8],
}

/// The effects of a successful step.
pub(crate) struct Done {
    pub(crate) persist: Vec<Change>,
    pub(crate) audit: Vec<Event>,
    pub(crate) send: Vec<u8>,
}

impl Done {
    /// Combines changes and an answer with an audit event. A repeated step is logged again,
    /// because a crash may have prevented the first entry, and no answer may leave unlogged.
    pub(crate) fn new(
        me: &Me<'_>,
        step: CeremonyStep,
        subject: &Subject,
        persist: Vec<Change>,
        answer: &impl Format,
    ) -> Self {
        let send = answer.to_bytes();
        let fingerprint = me.cluster.fingerprint().as_bytes();
        // The log keeps the answer's hash, against which a disputed answer can be compared.
        let statement = Hash(hash32(Label::STATEMENT_HASH, &[fingerprint, &send]));
        let event = Event::Ceremony {
            step,
            key: subject.key.clone(),
            version: subject.version,
            number: subject.number,
            statement,
        };
        Self { persist, audit: vec![event], send }
    }

    /// Inserts events before the event of the step.
    pub(crate) fn after(mut self, mut events: Vec<Event>) -> Self {
        events.append(&mut self.audit);
        self.audit = events;
        self
    }
}
