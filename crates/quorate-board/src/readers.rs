//! The rule that lets some clients read what operators read, and do nothing else.

use crate::{
    cooling::rank,
    notice::{Kind, Notice, Section},
    sheet::{Held, Sheet},
};
use quorate_types::{CodecError, GroupMember, Hash, Millis, Part, Reader, Writer};

/// The most readers.
pub const MAX_READERS: usize = 64;

/// Names all readers. The latest confirmed rule counts. Coordinators obey it, and nodes for their logs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule(pub Vec<GroupMember>);

impl Kind for Rule {
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        true
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.list(MAX_READERS, "readers").map(Self)
    }
}

/// Returns the readers.
#[must_use]
pub fn in_force(sheet: &Sheet) -> Rule {
    rules(sheet)
        .max_by_key(|(held, _)| rank(held))
        .map(|(_, rule)| rule.clone())
        .unwrap_or_default()
}

/// Returns the rank of the rule in force. A rule of a higher rank replaces it.
#[must_use]
pub fn rank_in_force(sheet: &Sheet) -> Option<(Millis, Hash)> {
    rules(sheet).map(|(held, _)| rank(held)).max()
}

/// Returns the rules that a later one has replaced.
#[must_use]
pub fn replaced_rules(sheet: &Sheet) -> Vec<Hash> {
    let (ranks, latest) = (rules(sheet).map(|(held, _)| rank(held)), rank_in_force(sheet));
    ranks.filter(|own| Some(*own) < latest).map(|(_, hash)| hash).collect()
}

fn rules(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Rule)> {
    // One node's word for a confirmation must not make a single operator's posting count.
    let signed =
        sheet.0.values().filter(|held| held.confirmed.is_some() && held.posting.had_quorum());
    signed.filter_map(|held| match held.posting.notice() {
        Notice::Readers(rule) => Some((held, rule)),
        _ => None,
    })
}
