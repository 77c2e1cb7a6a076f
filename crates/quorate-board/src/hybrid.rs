//! The rule under which every new version that wraps or decrypts is hybrid.

use crate::{
    cooling::rank,
    notice::{Kind, Notice, Section},
    sheet::{Held, Sheet},
};
use quorate_types::{CodecError, Hash, Part, Reader, Writer};

/// Begins or ends the demand. The latest rule that has passed counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether nodes refuse to create other versions.
    pub is_required: bool,
}

impl Kind for Rule {
    // Its end waits like a shorter cooling-off, and can be vetoed.
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        true
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        w.bool(self.is_required);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { is_required: r.bool("is required")? })
    }
}

/// Returns the posting by which hybrid keys are required, if they are.
pub fn in_force(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Option<Hash> {
    let replaced = replaced_rules(sheet, has_passed);
    let demands = rules(sheet).filter(|(_, rule)| rule.is_required);
    demands.map(|(held, _)| held.posting.hash()).find(|hash| !replaced.contains(hash))
}

/// Returns the rules after which a later one has passed.
pub fn replaced_rules(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Vec<Hash> {
    let ranks = || rules(sheet).map(|(held, _)| rank(held));
    let latest = ranks().filter(|(_, hash)| has_passed(hash)).max();
    ranks().filter(|own| Some(*own) < latest).map(|(_, hash)| hash).collect()
}

fn rules(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Rule)> {
    sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::HybridRule(rule) if held.confirmed.is_some() => Some((held, rule)),
        _ => None,
    })
}
