//! The lasting postings that backups and old disks carry into a recovery
//! (`docs/protocol/recovery.md`).

use crate::{
    cooling::{replaced_rules, rules},
    freeze::Freezes,
    hybrid,
    mandate::{self, Mandates},
    notice::{Notice, Section},
    posting::{SignedPosting, VerifiedPosting},
    sheet::{Held, Sheet},
};
use quorate_types::{Cluster, CodecError, Format, Hash, Millis, Part, Reader, Writer};
use std::{collections::BTreeSet, convert::Infallible, sync::Arc};

/// The sections that have lasting postings.
pub const SECTIONS: [Section; 4] =
    [Section::Freezes, Section::Mandates, Section::Approvers, Section::Cooling];

/// A confirmed posting that lasts, as a frame of a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lasting {
    /// The posting.
    pub signed: SignedPosting,
    /// Whether it has waited unvetoed, or needed no wait. This is the word of the frame's writer.
    pub has_passed: bool,
}

impl Part for Lasting {
    fn write(&self, w: &mut Writer) {
        self.signed.write(w);
        w.bool(self.has_passed);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { signed: Part::read(r)?, has_passed: r.bool("has passed")? })
    }
}

impl Format for Lasting {
    const KIND: &'static str = "QLPO";
}

/// Returns the freezes, rules and mandates that were in force, by the frames of any sources.
///
/// Former operators can sign at any time, so only today's quorum ends a restriction.
#[must_use]
pub fn in_force(cluster: &Cluster, frames: &[Lasting], now: Millis) -> Vec<Arc<VerifiedPosting>> {
    let (mut sheet, mut passed) = (Sheet::default(), BTreeSet::new());
    for frame in frames {
        let Ok(posting) = VerifiedPosting::verify(cluster, &frame.signed) else { continue };
        let (hash, at) = (posting.hash(), posting.posting().issued_at);
        let is_thaw = matches!(posting.notice(), Notice::Thaw(_));
        let counts = if is_thaw { posting.has_quorum() } else { posting.had_quorum() };
        if counts && posting.notice().lasts() {
            passed.extend((frame.has_passed && posting.has_quorum()).then_some(hash));
            let held = Held { posting: Arc::new(posting), arrived: at, confirmed: Some(at) };
            sheet.0.insert(hash, held);
        }
    }
    let (freezes, mandates) = (Freezes::new(&sheet), Mandates::new(&sheet));
    let (waits, approvals) = (longest_waits(&sheet, &passed), ended_approvals(&sheet, &passed));
    let hybrid = hybrid::in_force(&sheet, |hash| passed.contains(hash));
    let acts = |hash: &Hash, held: &Held| match held.posting.notice() {
        Notice::Freeze(_) => !freezes.is_lifted(hash),
        Notice::Rule(_) => waits.contains(hash),
        Notice::HybridRule(_) => hybrid == Some(*hash),
        Notice::ApprovalRule(rule) => rule.needed > 0 && !approvals.contains(hash),
        Notice::Mandate(given) => {
            let is_due = |_: &Held| Ok::<_, Infallible>(true);
            let Ok(last) = mandate::in_force(mandates.of_prefix(&given.prefix), now, is_due);
            last.is_some_and(|(last, _)| last.posting.hash() == *hash)
        }
        _ => false,
    };
    let acting = sheet.0.iter().filter(|(hash, held)| acts(hash, held));
    let mut acting: Vec<_> = acting.map(|(_, held)| Arc::clone(&held.posting)).collect();
    acting.sort_by_key(|posting| (posting.notice().section(), posting.posting().issued_at));
    acting
}

/// Returns the rule that sets each wait. Of several that are given anew, only the last would count.
fn longest_waits(sheet: &Sheet, passed: &BTreeSet<Hash>) -> BTreeSet<Hash> {
    let replaced = replaced_rules(sheet, |hash| passed.contains(hash));
    let mut open: Vec<_> = rules(sheet).filter(|(_, rule)| rule.wait > 0).collect();
    open.retain(|(held, _)| !replaced.contains(&held.posting.hash()));
    open.sort_by_key(|(_, rule)| (rule.key.clone(), std::cmp::Reverse(rule.wait)));
    open.dedup_by_key(|(_, rule)| rule.key.clone());
    open.into_iter().map(|(held, _)| held.posting.hash()).collect()
}

fn ended_approvals(sheet: &Sheet, passed: &BTreeSet<Hash>) -> BTreeSet<Hash> {
    let rule = |hash: &Hash| match sheet.0.get(hash)?.posting.notice() {
        Notice::ApprovalRule(rule) => Some(rule),
        _ => None,
    };
    let mut ended = BTreeSet::new();
    for later in passed.iter().filter_map(rule) {
        let is_ended = |hash: &&Hash| rule(hash).is_some_and(|old| later.ends(hash, old));
        ended.extend(later.replaces.iter().filter(is_ended).copied());
    }
    ended
}
