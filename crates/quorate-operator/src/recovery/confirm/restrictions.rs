//! Gives the freezes and rules of the old cluster to the board of the new one.

use super::ConfirmOptions;
use crate::{
    operator::Operator,
    recovery::{
        RecoveryError, remembered,
        unexpired::{blocking, has_lapsed},
    },
};
use quorate_board::{
    Notice, Posting, VerifiedPosting, approvals,
    cooling::Announcement,
    lasting::{self, Lasting, key_of},
    posting::hash_of,
};
use quorate_recovery::{Recovery, Remains, last_recovery};
use quorate_sdk::internal::{ORDER_LIFE, now};
use quorate_types::{
    Cluster, Format, Grantee, Hash, KeyName, Millis, NodeIndex, Roster, VerifiedOrder,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The fewest digits that name a restriction to drop.
const MIN_DIGITS: usize = 8;

/// The lasting postings that were in force before a recovery. Not a stable interface.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restrictions {
    /// The freezes and rules that a confirmation gives again.
    pub renewed: Vec<Arc<VerifiedPosting>>,
    /// Those that the operator has dropped.
    pub dropped: Vec<Arc<VerifiedPosting>>,
    /// The mandates. They name the old nodes, so operators must give new ones.
    pub mandates: Vec<Arc<VerifiedPosting>>,
    /// Those that an earlier confirmation of this recovery has given again or dropped.
    pub settled: Vec<Arc<VerifiedPosting>>,
    /// Those about keys that do not come back, also if a new key has the name by now.
    pub lapsed: Vec<Arc<VerifiedPosting>>,
    /// The orders, rules and mandates that were waiting or vetoed. The new nodes get none of them.
    pub stranded: Vec<Arc<VerifiedPosting>>,
    /// Those of [`Self::renewed`] of which a home has a copy with too few signatures, and no source
    /// more. Other operators may have completed them.
    pub partly_signed: Vec<Arc<VerifiedPosting>>,
    /// Those of [`Self::partly_signed`] that the operator has not kept by name.
    undecided: Vec<Hash>,
    /// What the thaw has to name that ends this confirmation; empty if it needs none.
    pub(super) to_lift: Vec<Hash>,
}

impl Restrictions {
    /// Returns whether a confirmation has anything to sign about them.
    #[must_use]
    pub fn are_open(&self) -> bool {
        !self.to_lift.is_empty()
    }

    /// Refuses to enact by default what one operator may only have proposed. To leave it out by default
    /// could end a restriction that was in force.
    ///
    /// # Errors
    /// [`RecoveryError::Undecided`].
    pub fn check_decided(&self) -> Result<(), RecoveryError> {
        if self.undecided.is_empty() {
            return Ok(());
        }
        Err(RecoveryError::Undecided(self.undecided.clone()))
    }

    /// Sorts what was in force, by the frames of the plan and of later finds, and what may have been
    /// after their `reach`. `lifted` has what thaws on the new board name.
    pub(super) fn new(
        cluster: &Cluster,
        recovery: &Recovery,
        [planned, late]: [&[Lasting]; 2],
        reach: Millis,
        lifted: &BTreeSet<Hash>,
        ConfirmOptions { dropped, kept, .. }: &ConfirmOptions,
    ) -> Result<Self, RecoveryError> {
        let names = |digits: &String, posting: &VerifiedPosting| {
            digits.len() >= MIN_DIGITS && posting.hash().to_string().starts_with(digits.as_str())
        };
        let mut sorted = Self::default();
        let roster = recovery.cluster().roster_hash();
        let is_awaited = lasting::any_restricts(planned) && !lifted.contains(&roster);
        sorted.to_lift.extend(is_awaited.then_some(roster));
        // A whole copy is a late find also if the plan has a part, which `run` has posted.
        let copy = |posting: &VerifiedPosting| (posting.hash(), posting.had_quorum());
        let planned_copies = planned.iter().map(|f| VerifiedPosting::verify(cluster, &f.signed));
        let in_plan = BTreeSet::from_iter(planned_copies.flatten().map(|posting| copy(&posting)));
        let current = unsettled(cluster, recovery, [planned, late].concat());
        let partly_signed = remembered::partly_signed(recovery, &current, reach);
        sorted.partly_signed = partly_signed.into_iter().map(Arc::new).collect();
        let mut acting = in_force(cluster, recovery, current);
        acting.extend(sorted.partly_signed.iter().cloned());
        for posting in acting.iter().cloned() {
            // A partly signed freeze may still act, and a thaw that named it would end that.
            let name = match posting.hash() {
                _ if in_plan.contains(&copy(&posting)) => roster,
                hash if sorted.partly_signed.contains(&posting) => hash_of(&hash.0),
                hash => hash,
            };
            if matches!(posting.notice(), Notice::Mandate(_)) {
                sorted.mandates.push(posting);
            } else if has_lapsed(recovery, &posting) {
                sorted.lapsed.push(posting);
            } else if lifted.contains(&name) {
                sorted.settled.push(posting);
            } else {
                sorted.to_lift.extend((name != roster).then_some(name));
                let is_dropped = dropped.iter().any(|digits| names(digits, &posting));
                if is_dropped { &mut sorted.dropped } else { &mut sorted.renewed }.push(posting);
            }
        }
        sorted.partly_signed.retain(|posting| sorted.renewed.contains(posting));
        let is_kept = |posting: &VerifiedPosting| kept.iter().any(|digits| names(digits, posting));
        let undecided = sorted.partly_signed.iter().filter(|posting| !is_kept(posting));
        sorted.undecided = undecided.map(|posting| posting.hash()).collect();
        // Operators must not have to lift both the old freeze and the one that takes its place.
        let lone = sorted.partly_signed.iter().filter(|p| matches!(p.notice(), Notice::Freeze(_)));
        sorted.to_lift.extend(lone.map(|posting| posting.hash()));
        let is_unknown = |digits: &&String| {
            !acting.iter().any(|p| names(digits, p) && !sorted.mandates.contains(p))
        };
        if let Some(digits) = dropped.iter().find(is_unknown) {
            let text = format!("the sources have no restriction {digits:?} to drop");
            return Err(quorate_sdk::Error::Invalid(text).into());
        }
        if let Some(digits) = kept.iter().find(is_unknown) {
            let text = format!("the sources have no restriction {digits:?} to keep");
            return Err(quorate_sdk::Error::Invalid(text).into());
        }
        if let Some(both) = sorted.dropped.iter().find(|posting| is_kept(posting)) {
            let text =
                format!("restriction {} cannot be both kept and dropped", both.hash().short());
            return Err(quorate_sdk::Error::Invalid(text).into());
        }
        Ok(sorted)
    }

    /// Adds what had its signatures, had not expired, and had not taken effect by any source.
    pub(super) fn with_stranded(mut self, recovery: &Recovery, sources: &Remains) -> Self {
        let (plan, cluster) = (recovery.plan(), recovery.cluster());
        let (passed, open): (Vec<Lasting>, _) = sources.all().partition(|f: &Lasting| f.has_passed);
        let listed = [&self.renewed, &self.dropped, &self.mandates, &self.settled, &self.lapsed];
        let mut done: BTreeSet<Hash> = listed.into_iter().flatten().map(|p| p.hash()).collect();
        done.extend(passed.iter().map(|frame| frame.signed.hash()));
        done.extend((1..).map_while(|version| Some(cluster.roster_at(version)?.1)));
        done.extend(plan.survey().papers().decrees().map(|decree| decree.hash()));
        let since = last_recovery(plan.survey().cluster(), u32::MAX);
        for signed in open.into_iter().map(|frame| frame.signed).chain(sources.all()) {
            let Ok(posting) = VerifiedPosting::verify(cluster, &signed) else { continue };
            let subject = match posting.notice() {
                Notice::Announcement(announced)
                    if is_overtaken(announced, plan.survey().cluster()) =>
                {
                    continue;
                }
                Notice::Announcement(announced) => announced.subject(cluster.fingerprint()),
                Notice::Rule(_) | Notice::ApprovalRule(_) if !posting.had_quorum() => continue,
                Notice::Mandate(_)
                | Notice::Rule(_)
                | Notice::ApprovalRule(_)
                | Notice::HybridRule(_)
                | Notice::OwnerRule(_) => posting.hash(),
                _ => continue,
            };
            let Posting { roster_version, expires_at, .. } = *posting.posting();
            let is_recent = roster_version >= since && expires_at >= plan.survey().state_at();
            if is_recent && !plan.survey().was_applied(&subject) && done.insert(subject) {
                self.stranded.push(Arc::new(posting));
            }
        }
        self
    }

    /// Returns the keys with an approval rule for a group that an unproven order changes. A member that
    /// it removes would need no approvals any more.
    pub(super) fn weakened_by(&self, unproven: &[VerifiedOrder]) -> BTreeSet<KeyName> {
        let groups = unproven.iter().filter_map(VerifiedOrder::group);
        let groups: Vec<_> = groups.map(|group| Some(Grantee::Group(group.name.clone()))).collect();
        let keys = self.renewed.iter().chain(&self.settled).filter_map(|p| match p.notice() {
            Notice::ApprovalRule(rule) if groups.contains(&rule.grantee) => Some(rule.key.clone()),
            _ => None,
        });
        keys.collect()
    }

    /// Proposes or signs each restriction. Returns those that do not bind the new nodes yet.
    pub(super) async fn renew(
        &self,
        operator: &Operator,
        recovery: &Recovery,
    ) -> Result<Vec<Hash>, RecoveryError> {
        let needed = blocking(operator, recovery);
        let cluster = operator.cluster();
        let own = self.renewed.iter().find_map(|posting| match posting.notice() {
            Notice::OwnerRule(rule) => rule.nodes(&cluster),
            _ => None,
        });
        // Under the owner's rule, the word of outside nodes must not end the freeze of the own ones.
        let own = own.map(|own| (own.own(cluster.roster()), own.blocking(cluster.roster())));
        let are_enough = |nodes: Vec<NodeIndex>| {
            nodes.len() >= needed
                && own.as_ref().is_none_or(|(own, blocking)| {
                    own.iter().filter(|node| nodes.contains(node)).count() >= *blocking
                })
        };
        let (since, mut open) = (recovery.plan().roster().version, Vec::new());
        // Of several waits for one key, the last that is signed would count.
        let is_needless = |old: &VerifiedPosting| {
            let is_longer = |other: &Notice| other != old.notice() && covers(other, old.notice());
            self.renewed.iter().chain(&self.settled).any(|other| is_longer(other.notice()))
        };
        for old in self.renewed.iter().filter(|old| !is_needless(old)) {
            if !renew(operator, anew(old.notice()), since, &are_enough).await? {
                open.push(old.hash());
            }
        }
        Ok(open)
    }
}

/// Returns whether a roster was proposed for a version that the chain already has.
fn is_overtaken(announced: &Announcement, cluster: &Cluster) -> bool {
    // Several rosters end a fork, and are meant to take the place of others.
    let Announcement::Rosters(rosters) = announced else { return false };
    let [only] = &rosters[..] else { return false };
    Roster::from_bytes(&only.0.body).is_ok_and(|roster| roster.version <= cluster.roster().version)
}

/// Returns the frames that no earlier confirmation has settled. A rule has passed only with the nodes'
/// proof.
fn unsettled(cluster: &Cluster, recovery: &Recovery, mut frames: Vec<Lasting>) -> Vec<Lasting> {
    let plan = recovery.plan();
    let adopted = |notice: &Notice| {
        key_of(notice).filter(|key| plan.choices().adopted.contains(key)).cloned()
    };
    let notices = frames.iter().filter_map(|f| Posting::from_bytes(&f.signed.0.body).ok());
    let cooled = BTreeSet::from_iter(notices.filter_map(|posting| match posting.notice {
        Notice::Rule(rule) => Some(rule.key),
        _ => None,
    }));
    // Only a cooling-off allows a veto. Without one, an end that is newer than the nodes' statements
    // needs no more proof than a thaw does.
    let never_waits = |notice: &Notice| {
        let Notice::ApprovalRule(rule) = notice else { return false };
        !cooled.contains(&None) && !cooled.contains(&Some(rule.key.clone()))
    };
    for frame in &mut frames {
        let (hash, posting) = (frame.signed.hash(), Posting::from_bytes(&frame.signed.0.body));
        let notice = posting.as_ref().ok().map(|posting| &posting.notice);
        // A mandate is only listed, so a source's word will do.
        let needs_no_proof =
            matches!(notice, Some(Notice::Mandate(_))) || notice.is_some_and(never_waits);
        frame.has_passed = needs_no_proof && frame.has_passed
            || plan.survey().has_passed(&hash).unwrap_or(frame.has_passed)
            // Today's nodes have never held an adopted key, and know nothing of its rules.
            || notice.and_then(adopted).is_some_and(|key| plan.survey().has_passed_at_holders(&hash, &key));
    }
    let is_earlier = |at: u32| at < plan.roster().version && last_recovery(cluster, at) == at;
    let confirmed = lasting::confirmed_recovery(cluster, &frames, is_earlier);
    // That confirmation has passed over the keys that it left out.
    frames.retain(|frame| {
        Posting::from_bytes(&frame.signed.0.body).is_ok_and(|posting| {
            posting.roster_version >= confirmed
                || matches!(posting.notice, Notice::Thaw(_))
                || adopted(&posting.notice).is_some()
        })
    });
    frames
}

/// Returns what was in force before a recovery.
fn in_force(
    cluster: &Cluster,
    recovery: &Recovery,
    mut frames: Vec<Lasting>,
) -> Vec<Arc<VerifiedPosting>> {
    let plan = recovery.plan();
    // The rules of another key of the same name replace none of this key's.
    let is_namesakes = |posting: &Posting| {
        key_of(&posting.notice)
            .is_some_and(|key| plan.survey().was_namesake(key, posting.roster_version))
    };
    let is_proven = |end: &Hash| plan.survey().has_passed(end) == Some(true);
    let mut foreign = lasting::in_force_by(cluster, &frames, now(), is_proven);
    foreign.retain(|posting| is_namesakes(posting.posting()));
    frames
        .retain(|frame| Posting::from_bytes(&frame.signed.0.body).is_ok_and(|p| !is_namesakes(&p)));
    [lasting::in_force_by(cluster, &frames, now(), is_proven), foreign].concat()
}

/// Returns whether enough nodes have confirmed the notice, under the roster `since` or a later one.
async fn renew(
    operator: &Operator,
    notice: Notice,
    since: u32,
    are_enough: &(dyn Fn(Vec<NodeIndex>) -> bool + Sync),
) -> Result<bool, RecoveryError> {
    let reading = operator.client().read_board(notice.section(), None).await?;
    let confirmers = |hash| {
        let confirmed = reading.holders(hash).filter(|(_, entry)| entry.confirmed.is_some());
        confirmed.map(|(node, _)| node).collect::<Vec<_>>()
    };
    // New nodes may hold the old freeze itself, if it has not expired. The next recovery passes over it.
    let postings = || reading.postings.values().filter(|p| p.posting().roster_version >= since);
    if postings().any(|p| covers(p.notice(), &notice) && are_enough(confirmers(p.hash()))) {
        return Ok(true);
    }
    // The operator has reviewed this notice, and signs no other.
    let proposed = postings()
        .filter(|p| *p.notice() == notice && p.posting().check_fresh(now()).is_ok())
        .max_by_key(|p| p.operators().len());
    let signed = if let Some(proposed) = proposed {
        let mut signed = proposed.signed().clone();
        operator.sign_posting(&mut signed)?;
        signed
    } else {
        let life = ORDER_LIFE.min(Duration::from_millis(notice.max_life()));
        operator.draft_posting(notice, life).await?
    };
    let holders = operator.post(&signed).await?.holders.into_iter();
    Ok(are_enough(holders.filter(|(_, e)| e.confirmed.is_some()).map(|(node, _)| node).collect()))
}

/// Returns a notice without its references to the old board.
fn anew(notice: &Notice) -> Notice {
    match notice {
        Notice::ApprovalRule(rule) => {
            Notice::ApprovalRule(approvals::Rule { replaces: Vec::new(), ..rule.clone() })
        }
        other => other.clone(),
    }
}

/// Returns whether a notice makes the wanted one needless. An old wait must not shorten a new one.
fn covers(given: &Notice, wanted: &Notice) -> bool {
    match (given, wanted) {
        (Notice::Rule(given), Notice::Rule(wanted)) => {
            given.key == wanted.key && given.wait >= wanted.wait
        }
        _ => given == wanted,
    }
}
