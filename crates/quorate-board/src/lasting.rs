//! The postings that backups and old disks carry into a recovery
//! (`docs/protocol/recovery.md`).

use crate::{
    cooling::{latest_vetoes, replaced_rules, rules},
    freeze::{Freeze, Freezes, Target},
    hybrid,
    mandate::{self, Mandates},
    notice::{Notice, Section},
    owner,
    posting::{Posting, SignedPosting, VerifiedPosting},
    refresh,
    sheet::{Held, Sheet},
};
use quorate_types::{Cluster, CodecError, Format, Hash, KeyName, Millis, Part, Reader, Writer};
use std::{collections::BTreeSet, convert::Infallible, sync::Arc};

/// The sections that have lasting postings.
pub const SECTIONS: [Section; 4] =
    [Section::Freezes, Section::Mandates, Section::Approvers, Section::Cooling];

/// The name under which a node lists its own freeze while its recovery is not confirmed.
pub const BY_RECOVERY: &str = "a recovery";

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
    in_force_by(cluster, frames, now, |_| false)
}

/// Does [`in_force`], and also lets former operators end a restriction if nodes have provably obeyed
/// them. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn in_force_by(
    cluster: &Cluster,
    frames: &[Lasting],
    now: Millis,
    is_proven: impl Fn(&Hash) -> bool,
) -> Vec<Arc<VerifiedPosting>> {
    let (mut sheet, mut passed) = (Sheet::default(), BTreeSet::new());
    let waited: BTreeSet<Hash> =
        frames.iter().filter(|frame| frame.has_passed).map(|frame| frame.signed.hash()).collect();
    for frame in frames {
        let Ok(posting) = VerifiedPosting::verify(cluster, &frame.signed) else { continue };
        let (hash, at) = (posting.hash(), posting.posting().issued_at);
        let is_thaw = matches!(posting.notice(), Notice::Thaw(_));
        let may_end = posting.has_quorum() || posting.had_quorum() && is_proven(&hash);
        let counts = if is_thaw { may_end } else { posting.had_quorum() };
        if counts && posting.notice().lasts() {
            passed.extend((frame.has_passed && may_end).then_some(hash));
            let held = Held { posting: Arc::new(posting), arrived: at, confirmed: Some(at) };
            sheet.0.insert(hash, held);
        }
    }
    let owner = owner::in_force(&sheet, |hash| passed.contains(hash));
    let (freezes, mandates) = (Freezes::new(&sheet), Mandates::new(&sheet));
    let (waits, approvals) = (longest_waits(&sheet, &passed), ended_approvals(&sheet, &passed));
    let hybrid = hybrid::in_force(&sheet, |hash| passed.contains(hash));
    // A refresh rule never waits, so it needs no word that it has passed.
    let can_replace = |hash: &Hash| sheet.0[hash].posting.has_quorum() || is_proven(hash);
    let refresh = refresh::in_force(&sheet, can_replace);
    let acts = |hash: &Hash, held: &Held| match held.posting.notice() {
        Notice::Freeze(_) => !freezes.is_lifted(hash),
        Notice::Rule(_) => waits.contains(hash),
        Notice::HybridRule(_) => hybrid == Some(*hash),
        Notice::RefreshRule(_) => refresh == Some(*hash),
        Notice::ApprovalRule(rule) => rule.needed > 0 && !approvals.contains(hash),
        Notice::OwnerRule(_) => owner.is_some_and(|(rule, _)| rule.posting.hash() == *hash),
        Notice::Mandate(given) => {
            let is_due = |held: &Held| Ok::<_, Infallible>(waited.contains(&held.posting.hash()));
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

/// Returns whether any frame is a freeze or a rule, in force or not. New nodes and operators must agree
/// on this, whatever their clocks and further sources say.
#[must_use]
pub fn any_restricts(frames: &[Lasting]) -> bool {
    let mut postings = frames.iter().filter_map(|f| Posting::from_bytes(&f.signed.0.body).ok());
    postings.any(|p| {
        p.notice.section() != Section::Mandates
            && !matches!(p.notice, Notice::Thaw(_) | Notice::RollbackRule(_))
    })
}

/// Returns the roster version of the newest recovery whose confirmation is among the frames, or 0.
/// That confirmation has given again, or dropped, all earlier restrictions.
#[must_use]
pub fn confirmed_recovery(
    cluster: &Cluster,
    frames: &[Lasting],
    is_recovery: impl Fn(u32) -> bool,
) -> u32 {
    let mut lifted: BTreeSet<Hash> = BTreeSet::new();
    for posting in frames.iter().filter_map(|f| VerifiedPosting::verify(cluster, &f.signed).ok()) {
        if let (Notice::Thaw(thaw), true) = (posting.notice(), posting.has_quorum()) {
            lifted.extend(&thaw.lifts);
        }
    }
    let is_lifted = |at: u32| cluster.roster_at(at).is_some_and(|(_, hash)| lifted.contains(&hash));
    (1..=cluster.roster().version).rfind(|at| is_lifted(*at) && is_recovery(*at)).unwrap_or(0)
}

/// Returns the only key that a freeze or a rule concerns. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn key_of(notice: &Notice) -> Option<&KeyName> {
    match notice {
        Notice::Freeze(Freeze { target: Target::Key(key), .. }) => Some(key),
        Notice::ApprovalRule(rule) => Some(&rule.key),
        Notice::Rule(rule) => rule.key.as_ref(),
        _ => None,
    }
}

/// Returns whether a notice counts with one operator's signature, so that a recovery carries it even
/// if no quorum has confirmed it.
#[must_use]
pub fn acts_alone(notice: &Notice) -> bool {
    matches!(notice, Notice::Freeze(_) | Notice::Thaw(_) | Notice::Veto(_))
}

/// Returns the freezes and vetoes among `postings` that still act, and have not become lasting.
#[must_use]
pub fn unexpired(
    cluster: &Cluster,
    postings: impl Iterator<Item = SignedPosting>,
    frames: &[Lasting],
    now: Millis,
) -> Vec<VerifiedPosting> {
    let mut sheet = Sheet::default();
    let lasting = frames.iter().map(|frame| (frame.signed.clone(), true));
    for (signed, lasts) in postings.map(|signed| (signed, false)).chain(lasting) {
        let Ok(posting) = VerifiedPosting::verify(cluster, &signed) else { continue };
        let known = sheet.0.get(&posting.hash()).map(|held| &held.posting);
        let posting = known.and_then(|known| posting.merged(cluster, known)).unwrap_or(posting);
        let at = posting.posting().issued_at;
        // The confirmation signs a lasting freeze again, also if one of its signers has left.
        let is_freeze = matches!(posting.notice(), Notice::Freeze(_));
        let counts = if is_freeze { posting.had_quorum() } else { posting.has_quorum() };
        let confirmed = (lasts && counts).then_some(at);
        sheet.0.insert(posting.hash(), Held { posting: Arc::new(posting), arrived: at, confirmed });
    }
    let freezes = Freezes::new(&sheet);
    let vetoes = latest_vetoes(&sheet).into_values().map(|(held, _)| held);
    let acting = freezes.in_force(now).filter(|held| held.ends().is_some()).chain(vetoes);
    let fresh = acting.filter(|held| held.posting.posting().check_fresh(now).is_ok());
    fresh.map(|held| VerifiedPosting::clone(&held.posting)).collect()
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
