//! The rule under which coordinators refresh the shares of every key (`docs/protocol/epochs.md`).

use crate::{
    cooling::rank,
    notice::{Kind, Notice, Section},
    posting::Posting,
    sheet::{Held, Sheet},
};
use quorate_types::{CodecError, Hash, Part, Reader, Writer, reshare::REPEAT_EVERY};

/// Sets the interval of refreshes, or ends them. The latest confirmed rule counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The seconds between two refreshes of a version, by each node's clock; 0 ends the rule.
    pub every: u32,
}

impl Kind for Rule {
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        true
    }

    fn check(&self, _: &Posting) -> Result<(), String> {
        if self.every == 0 || REPEAT_EVERY.contains(&self.every) {
            return Ok(());
        }
        Err("shares are refreshed every 10 seconds to 366 days".into())
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        w.u32(self.every);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { every: r.u32("interval")? })
    }
}

/// Returns the interval in force, in seconds.
#[must_use]
pub fn interval(sheet: &Sheet) -> Option<u32> {
    let (_, rule) = rules(sheet).max_by_key(|(held, _)| rank(held))?;
    (rule.every > 0).then_some(rule.every)
}

/// Returns the posting with the shortest interval, of those that no later one has replaced.
pub fn in_force(sheet: &Sheet, can_replace: impl Fn(&Hash) -> bool) -> Option<Hash> {
    let replaced = replaced_rules(sheet, can_replace);
    let all = rules(sheet).map(|(held, rule)| (rule.every, held.posting.hash()));
    all.filter(|(every, hash)| *every > 0 && !replaced.contains(hash)).min().map(|(_, hash)| hash)
}

/// Returns the rules that a later one has replaced.
pub fn replaced_rules(sheet: &Sheet, can_replace: impl Fn(&Hash) -> bool) -> Vec<Hash> {
    let ranks = || rules(sheet).map(|(held, _)| rank(held));
    let latest = ranks().filter(|(_, hash)| can_replace(hash)).max();
    ranks().filter(|own| Some(*own) < latest).map(|(_, hash)| hash).collect()
}

fn rules(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Rule)> {
    sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::RefreshRule(rule) if held.confirmed.is_some() => Some((held, rule)),
        _ => None,
    })
}
