//! A plan in the inbox: orders, rules and a backup order that are approved together, and submitted in
//! steps. It has as many parts as its size needs, and each is answered like a proposal.

use crate::{
    inbox::{Form, Proposal},
    notice::{Kind, Section},
    posting::{Posting, hash_of},
};
use quorate_types::{CodecError, Hash, Part, Reader, Writer};

/// The most parts of a plan. With its replies it stays within an operator's room in the inbox.
pub const MAX_PARTS: usize = 400;

/// One posting of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanPart {
    /// The [`id`] of the whole plan.
    pub plan: Hash,
    /// The position among the parts, from 0.
    pub position: u16,
    /// The step that the papers belong to. Large steps have several parts.
    pub step: u16,
    /// Whether the step begins only once all earlier ones are in effect, and none cools off.
    pub awaits_effect: bool,
    /// The papers, with their author's signatures.
    pub proposal: Proposal,
}

impl Kind for PlanPart {
    const SECTION: Section = Section::Inbox;

    fn lasts(&self) -> bool {
        false
    }

    fn check(&self, posting: &Posting) -> Result<(), String> {
        if self.proposal.form == Form::Roster {
            return Err("a plan changes no roster".into());
        }
        self.proposal.check(posting)
    }
}

impl Part for PlanPart {
    fn write(&self, w: &mut Writer) {
        self.plan.write(w);
        w.u16(self.position);
        w.u16(self.step);
        w.bool(self.awaits_effect);
        self.proposal.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            plan: Part::read(r)?,
            position: r.u16("position")?,
            step: r.u16("step")?,
            awaits_effect: r.bool("awaits effect")?,
            proposal: Part::read(r)?,
        })
    }
}

/// Returns the hash that names a plan. It covers the author, every signed byte and their sequence, so a
/// plan with a part more or less has another.
pub fn id<'a>(parts: impl IntoIterator<Item = &'a PlanPart>) -> Hash {
    let mut w = Writer::new();
    for part in parts {
        PlanPart { plan: Hash::default(), ..part.clone() }.write(&mut w);
    }
    hash_of(&[b"QPLN", &w.finish()[..]].concat())
}
