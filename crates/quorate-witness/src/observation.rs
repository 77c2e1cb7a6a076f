//! A witness's memory of one log.

use crate::{Cosignature, Evidence, NodeLog, Offer, SignedHead, Verdict};
use quorate_types::{
    Cluster, CodecError, Format, Millis, NodeIndex, Part, Reader, Writer, codec::ascending,
};

/// The most marks that a witness keeps of one log.
pub const MAX_MARKS: usize = 64;

/// Everything that a witness knows about a peer's log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Observation {
    /// The node whose log this is.
    pub node: NodeIndex,
    /// The newest checkpoint that the witness has cosigned, with that cosignature.
    pub cosigned: Option<(SignedHead, Cosignature)>,
    /// The log's growth over time, by ascending size.
    pub marks: Vec<Mark>,
    /// The first evidence against the log. It is permanent, and ends all cosigning.
    pub evidence: Option<Evidence>,
}

/// The times at which a log had one size, by the witness's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The number of entries.
    pub size: u64,
    /// All these entries existed at this time.
    pub reached_by: Millis,
    /// No further entry existed at this time.
    pub kept_until: Millis,
}

impl Observation {
    /// Returns the observation of a log that the witness has not seen yet.
    #[must_use]
    pub fn new(node: NodeIndex) -> Self {
        Self { node, cosigned: None, marks: Vec::new(), evidence: None }
    }

    /// Returns the newest cosigned checkpoint.
    #[must_use]
    pub fn head(&self) -> Option<SignedHead> {
        self.cosigned.map(|(head, _)| head)
    }

    /// Takes an offer whose signatures are verified. Returns whether its checkpoint is cosigned.
    pub fn take(&mut self, offer: &Offer, cosign: impl FnOnce() -> Cosignature) -> bool {
        if self.evidence.is_some() {
            return false;
        }
        match self.head() {
            Some(known) if offer.compare(&known) != Verdict::Extends => {
                // An undecided offer leaves no evidence, and is only not cosigned.
                self.evidence = Evidence::find(&known, offer);
                return false;
            }
            // An unchanged log costs neither a signature nor a write.
            Some(known) if known.tree == offer.head.tree => {}
            // The offer extends the known log, or is the first one and has nothing to contradict.
            _ => self.cosigned = Some((offer.head, cosign())),
        }
        true
    }

    /// Records that the cosigned checkpoint answered a challenge from the time `asked_at`.
    ///
    /// A cosignature's own time cannot show that the log was no longer, because a carrier can
    /// deliver an old checkpoint late.
    pub fn confirm(&mut self, asked_at: Millis) {
        let Some((head, cosignature)) = self.cosigned else { return };
        let size = head.tree.size;
        // A log that has not grown keeps one mark, whose time is extended.
        self.marks.retain(|mark| mark.size < size);
        self.marks.push(Mark { size, reached_by: cosignature.at(), kept_until: asked_at });
        if self.marks.len() > MAX_MARKS {
            // Drop the mark that leaves the smallest gap for its age, so recent times stay exact.
            let cost = |at: &usize| {
                let before = self.marks[at - 1].kept_until.0;
                let gap = self.marks[at + 1].kept_until.0.abs_diff(before);
                // The shift keeps the fraction that an integer division would lose.
                (u128::from(gap) << 32) / u128::from(asked_at.0.abs_diff(before).max(1))
            };
            // The range leaves out the oldest and the newest mark, which always stay.
            let cheapest = (1..MAX_MARKS).min_by_key(cost).expect("the range is not empty");
            self.marks.remove(cheapest);
        }
    }

    /// Returns whether the signatures are those of `witness` and of the log's present node.
    #[must_use]
    pub fn is_valid(&self, cluster: &Cluster, witness: NodeIndex) -> bool {
        let Some(log) = NodeLog::find(cluster, self.node) else { return false };
        // No node witnesses itself. Evidence and cosignature are optional, but must verify.
        self.node != witness
            && self.evidence.as_ref().is_none_or(|evidence| evidence.convicts(&log))
            && self.cosigned.is_none_or(|(head, cosignature)| {
                cosignature.witness == witness
                    && head.is_signed(&log)
                    && cosignature.counts(cluster, &log, &head)
            })
    }
}

impl Part for Observation {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        w.bool(self.cosigned.is_some());
        if let Some((head, cosignature)) = &self.cosigned {
            head.write(w);
            cosignature.write(w);
        }
        w.list(&self.marks);
        w.option(self.evidence.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let node = Part::read(r)?;
        let is_cosigned = r.bool("cosigned")?;
        let cosigned = if is_cosigned { Some((Part::read(r)?, Part::read(r)?)) } else { None };
        let marks: Vec<Mark> = r.list(MAX_MARKS, "marks")?;
        // `Timeline` searches the marks by size.
        ascending(&marks, "marks", |mark| mark.size)?;
        Ok(Self { node, cosigned, marks, evidence: r.option("evidence")? })
    }
}

impl Format for Observation {
    const KIND: &'static str = "QWOB";
}

impl Part for Mark {
    fn write(&self, w: &mut Writer) {
        w.u64(self.size);
        self.reached_by.write(w);
        self.kept_until.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { size: r.u64("size")?, reached_by: Part::read(r)?, kept_until: Part::read(r)? })
    }
}
