//! Derives rules and mandates from the nodes' postings.

use super::{Nodes, Postings, Quorums, Reports, requested, require_most};
use crate::{
    decision::{Decided, Stamp},
    snapshot::{Doubt, HeldMandate, Known, RuleName, Rules, Snapshot},
};
use quorate_board::{
    Held, Notice, Section, Sheet, approvals,
    cooling::{Stage, Stages, Waits, announced_order, latest_vetoes},
    hybrid, mandate, readers, refresh, rollback,
};
use quorate_types::{Action, Format, Hash, KeyName, NodeIndex};
use std::collections::BTreeMap;

pub(super) fn assemble(snapshot: &mut Snapshot, reports: &Reports, quorums: &Quorums) {
    let mut read = |section| -> Known<Tally<'_>> {
        let postings = requested(reports.board.get(&section))?;
        let silent = require_most(snapshot, &postings.annexes.keys().copied().collect())?;
        Ok(Tally { postings, silent, quorums })
    };
    let [freezes, cooling, waiting, inbox, mandates, approvers] = [
        Section::Freezes,
        Section::Cooling,
        Section::Waiting,
        Section::Inbox,
        Section::Mandates,
        Section::Approvers,
    ]
    .map(&mut read);
    snapshot.freezes = freezes.and(requested(reports.freezes.as_ref()).cloned());
    snapshot.announced_grants = (waiting.iter().flat_map(|tally| tally.postings.sheet.0.values()))
        .filter_map(|held| announced_order(&held.posting))
        .filter(|order| matches!(order.action, Action::SetAccess(_)))
        .collect();
    snapshot.waiting = waiting.and(requested(reports.waiting.as_ref()).cloned());
    snapshot.proposals = inbox.and(requested(reports.proposals.as_ref()).cloned());
    snapshot.backup = requested(reports.backup.as_ref()).cloned();
    snapshot.rules =
        cooling.map(|tally| Rules { owner: reports.owner.clone(), ..tally.rules(snapshot) });
    snapshot.approvals = approvers.map(|tally| tally.approvals(snapshot));
    snapshot.posted_mandates = (mandates.iter().flat_map(|tally| tally.postings.sheet.0.values()))
        .filter(|held| held.confirmed.is_some())
        .filter_map(|held| mandate::given(held).cloned())
        .collect();
    snapshot.mandates = mandates.map(|tally| tally.mandates(snapshot));
}

/// A section for which most nodes have answered.
struct Tally<'a> {
    postings: &'a Postings,
    silent: Nodes,
    quorums: &'a Quorums,
}

impl Tally<'_> {
    fn rules(&self, snapshot: &mut Snapshot) -> Rules {
        let (sheet, stages) = (self.confirmed(snapshot), self.annexes::<Stages>());
        let has_passed = |hash: &Hash| {
            self.is_most(&stating(&stages, |stages| stages.0.get(hash) == Some(&Stage::Passed)))
        };
        let vetoes = latest_vetoes(&self.postings.sheet).into_values().map(|(_, veto)| veto);
        Rules {
            waits: Waits::new(&sheet, has_passed),
            rollbacks: rollback::in_force(&sheet, has_passed),
            refresh: refresh::interval(&sheet),
            is_hybrid: hybrid::in_force(&sheet, has_passed).is_some(),
            owner: None,
            readers: readers::in_force(&sheet).0,
            vetoes: vetoes.filter(|veto| snapshot.now <= veto.until).cloned().collect(),
        }
    }

    fn approvals(&self, snapshot: &mut Snapshot) -> Vec<Decided<approvals::Rule>> {
        let (mut rules, enforced) = (Vec::new(), self.annexes::<approvals::InForce>());
        for (hash, held) in self.confirmed(snapshot).0 {
            let Notice::ApprovalRule(rule) = held.posting.notice() else { continue };
            if rule.needed > 0 && self.is_most(&stating(&enforced, |all| all.0.contains(&hash))) {
                let is_avoidable =
                    self.may_serve(&stating(&enforced, |all| !all.0.contains(&hash)));
                snapshot.doubts.extend(is_avoidable.then_some(Doubt::Order(hash)));
                rules.push(Decided { value: rule.clone(), stamp: Stamp::from(&*held.posting) });
            }
        }
        rules.sort_by_key(|rule| rule.stamp);
        rules
    }

    fn mandates(&self, snapshot: &mut Snapshot) -> BTreeMap<KeyName, HeldMandate> {
        let (sheet, stated) = (self.confirmed(snapshot), self.annexes::<mandate::InForce>());
        let (ended, mut mandates) = (mandate::superseded(&sheet), BTreeMap::new());
        let mut postings: Vec<&Held> = sheet.0.values().collect();
        postings.sort_by_key(|held| mandate::rank(held));
        for held in postings {
            let (hash, Some(given)) = (held.posting.hash(), mandate::given(held)) else { continue };
            let used =
                |all: &mandate::InForce| all.0.iter().find(|u| u.posting == hash).map(|u| u.keys);
            let nodes = stating(&stated, |all| used(all).is_some());
            // Nodes no longer state a mandate that has expired.
            let has_expired = given.until.is_some_and(|until| snapshot.now > until);
            if !ended.contains(&hash) && (has_expired || self.is_most(&nodes)) {
                let mut counts: Vec<u32> = stated.values().filter_map(used).collect();
                counts.sort_unstable();
                let used = counts.get(counts.len() / 2).copied().unwrap_or(0);
                let (mandate, signers) = (given.clone(), held.posting.operators().to_vec());
                mandates.insert(given.prefix.clone(), HeldMandate { mandate, signers, used });
            } else if self.may_serve(&nodes) {
                snapshot.doubts.insert(Doubt::Order(hash));
            }
        }
        mandates
    }

    /// Returns the rules that most nodes have confirmed. Others that a quorum may obey are doubts.
    fn confirmed(&self, snapshot: &mut Snapshot) -> Sheet {
        let mut sheet = Sheet::default();
        for (hash, nodes) in &self.postings.confirmed {
            let held = self.postings.sheet.0.get(hash);
            match held.map(|held| (held, RuleName::from_notice(held.posting.notice()))) {
                Some((_, None)) => {}
                Some((held, Some(name))) if self.is_most(nodes) => {
                    sheet.0.insert(*hash, held.clone());
                    if snapshot.waiting.iter().flatten().all(|waiting| waiting.order != *hash) {
                        let latest = snapshot.decided.entry(name).or_default();
                        *latest = Stamp::from(&*held.posting).max(*latest);
                    }
                }
                _ if self.is_most(nodes) || self.may_serve(nodes) => {
                    snapshot.doubts.insert(Doubt::Order(*hash));
                }
                _ => {}
            }
        }
        sheet
    }

    fn annexes<T: Format + Default>(&self) -> BTreeMap<NodeIndex, T> {
        let annexes = self.postings.annexes.iter();
        annexes.map(|(node, bytes)| (*node, T::from_bytes(bytes).unwrap_or_default())).collect()
    }

    fn is_most(&self, nodes: &Nodes) -> bool {
        2 * nodes.len() > self.postings.annexes.len()
    }

    /// Returns whether some nodes that answer would be a quorum together with the silent ones.
    fn may_serve(&self, nodes: &Nodes) -> bool {
        !nodes.is_empty() && self.quorums.is_among(&(nodes | &self.silent))
    }
}

fn stating<T>(annexes: &BTreeMap<NodeIndex, T>, states: impl Fn(&T) -> bool) -> Nodes {
    annexes.iter().filter(|(_, annex)| states(annex)).map(|(node, _)| *node).collect()
}
