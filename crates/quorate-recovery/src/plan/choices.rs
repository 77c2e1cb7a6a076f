//! What the author of a plan decides.

use quorate_types::{
    CodecError, CoordinatorEntry, Format, KeyName, Millis, NodeIndex, Part, Reader, Writer,
    roster::{MAX_COORDINATORS, MAX_NODES},
};

/// The most keys that a plan adopts, and the most that it revives.
const MAX_NAMED: usize = u16::MAX as usize;

/// The inputs of a plan beside the remains.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Choices {
    /// The author's time.
    pub now: Millis,
    /// Random bytes for the orders' nonces.
    pub seed: [u8; 32],
    /// Keys that come back although they rest on former operators or nodes, or on a generation of
    /// custodians that has ended.
    pub adopted: Vec<KeyName>,
    /// Keys that come back although their deletion was due.
    pub revived: Vec<KeyName>,
    /// Nodes that get no successor.
    pub without: Vec<NodeIndex>,
    /// The coordinators of the new roster; none keeps the present ones.
    pub coordinators: Vec<CoordinatorEntry>,
    /// Goes on although no source has the whole newest seal. Then what former operators signed counts
    /// again, as before that seal.
    pub accept_lost_seal: bool,
    /// Permits one provider or jurisdiction to hold `t` shares, also of keys whose orders did not.
    /// Also permits a second seat of an RSA key for a node, if no committee avoids that.
    pub danger_concentrated: bool,
    /// Confirms that the loss of one jurisdiction may make keys unusable, likewise.
    pub acknowledge_fragile: bool,
    /// The IDs of the versions that keep a name or a number which several have had. A plan stores them
    /// beside this format, and not in it.
    pub chosen: Vec<u64>,
}

impl Choices {
    /// Chooses nothing out of the ordinary.
    #[must_use]
    pub fn new(now: Millis, seed: [u8; 32]) -> Self {
        Self {
            now,
            seed,
            adopted: Vec::new(),
            revived: Vec::new(),
            without: Vec::new(),
            coordinators: Vec::new(),
            accept_lost_seal: false,
            danger_concentrated: false,
            acknowledge_fragile: false,
            chosen: Vec::new(),
        }
    }
}

impl Part for Choices {
    fn write(&self, w: &mut Writer) {
        self.now.write(w);
        w.raw(&self.seed);
        w.list(&self.adopted);
        w.list(&self.revived);
        w.list(&self.without);
        w.list(&self.coordinators);
        w.bool(self.accept_lost_seal);
        w.bool(self.danger_concentrated);
        w.bool(self.acknowledge_fragile);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            now: Part::read(r)?,
            seed: r.array("seed")?,
            adopted: r.list(MAX_NAMED, "adopted keys")?,
            revived: r.list(MAX_NAMED, "revived keys")?,
            without: r.list(MAX_NODES, "nodes without a successor")?,
            coordinators: r.list(MAX_COORDINATORS, "coordinators")?,
            accept_lost_seal: r.bool("accept_lost_seal")?,
            danger_concentrated: r.bool("danger_concentrated")?,
            acknowledge_fragile: r.bool("acknowledge_fragile")?,
            chosen: Vec::new(),
        })
    }
}

impl Format for Choices {
    const KIND: &'static str = "QCHO";
}
