//! Turns the nodes' answers into decisions, each with its fate.

use super::{Content, Decision, Fate, sources::Sources};
use quorate_board::{
    Held, Notice, Section, Sheet,
    approvals::Rule,
    cooling::Stage,
    freeze::{Freezes, OwnFreezes},
    mandate::{Mandates, in_force},
    posting::hash_of,
    rollback,
};
use quorate_quorum::{board::Reading, cooling::all_courses};
use quorate_recovery::{Papers, VerifiedDecree, identifier};
use quorate_types::{Cluster, Format, Hash, KeyName};
use std::collections::{BTreeMap, BTreeSet};

impl Sources {
    /// Returns all decisions but the applied orders. An announcement is an entry of its own.
    pub(super) fn decisions(&self) -> Vec<Decision> {
        let (Some(cluster), Some(registers)) = (&self.cluster, &self.registers) else {
            return Vec::new();
        };
        let mut all = Decision::from_rosters(cluster);
        all.extend(about_backups(&registers.papers, cluster));
        let mut applied = self.applied.clone();
        applied.extend(all.iter().map(|decision| (decision.id, true)));
        all.extend(self.postings(cluster, &applied));
        all.extend(
            self.live.get(&Section::Freezes).map(|r| node_freezes(r, cluster)).unwrap_or_default(),
        );
        all
    }

    fn postings(&self, cluster: &Cluster, applied: &BTreeMap<Hash, bool>) -> Vec<Decision> {
        let [live, mut ended] = [&self.live, &self.ended]
            .map(|board| Sheet(board.values().flat_map(|reading| reading.sheet().0).collect()));
        ended.0.retain(|hash, _| !live.0.contains_key(hash));
        let postings = || live.0.values().chain(ended.0.values());
        let section = |section| self.live.get(&section).cloned().unwrap_or_default();
        let courses = all_courses(&section(Section::Cooling), &section(Section::Waiting), &[]);
        let vetoed: BTreeSet<Hash> = postings().filter_map(vetoed_order).collect();
        let freezes = Freezes::new(&live);
        let mandates = Mandates::new(&live);
        let has_waited = |held: &Held| {
            let course = courses.get(&held.posting.hash());
            held.confirmed.is_some() && course.is_none_or(|course| course.stage() == Stage::Passed)
        };
        let mandate_of = |prefix: &KeyName| {
            let found =
                in_force(mandates.of_prefix(prefix), self.now, |h| Ok::<_, ()>(has_waited(h)));
            found.ok().flatten().map(|(held, _)| held.posting.hash())
        };
        let is_replaced = |id: &Hash, rule: &Rule| {
            live.0.values().any(|held| match held.posting.notice() {
                Notice::ApprovalRule(later) => later.ends(id, rule) && has_waited(held),
                _ => false,
            })
        };
        let rules =
            postings().filter(|held| matches!(held.posting.notice(), Notice::RollbackRule(_)));
        let rules = Sheet(rules.map(|held| (held.posting.hash(), held.clone())).collect());
        let decision = |held: &Held| {
            let decision = Decision::from_posting(held, cluster);
            let (id, is_live) = (&decision.id, live.0.contains_key(&held.posting.hash()));
            let fate = match (courses.get(id).map(|course| course.stage()), held.posting.notice()) {
                (_, Notice::Freeze(_)) if is_live && freezes.acts(held, self.now) => Fate::Applied,
                (_, Notice::Freeze(_)) => Fate::Ended,
                (_, notice) if notice.seeks_quorum() && held.confirmed.is_none() => {
                    if is_live {
                        Fate::Proposed
                    } else {
                        Fate::Lapsed
                    }
                }
                // A mandate that only narrows acts during its wait.
                (_, Notice::Mandate(given)) if mandate_of(&given.prefix) == Some(*id) => {
                    Fate::Applied
                }
                (None, Notice::Mandate(_)) => Fate::Ended,
                (None, Notice::ApprovalRule(rule)) if is_replaced(id, rule) => Fate::Ended,
                (Some(Stage::Waits(_) | Stage::Due), _) => Fate::Waiting,
                (Some(Stage::Passed), _) => Fate::Applied,
                (Some(Stage::Vetoed), _) => Fate::Vetoed,
                (Some(_), _) if vetoed.contains(id) => Fate::Vetoed,
                (Some(_), _) if held.is_over(self.now) => Fate::Lapsed,
                (Some(_), _) => Fate::Overtaken,
                (None, Notice::Announcement(_)) => match applied.get(id) {
                    Some(true) => Fate::Applied,
                    _ if is_live => Fate::Waiting,
                    Some(false) if vetoed.contains(id) => Fate::Vetoed,
                    Some(false) => Fate::Lapsed,
                    None => Fate::Ended,
                },
                (None, _) if is_live => Fate::Applied,
                (None, _) => Fate::Ended,
            };
            let may_be_rollback =
                rollback::may_be_one(&rules, held, cluster, fate == Fate::Waiting);
            Decision { fate, may_be_rollback, ..decision }
        };
        postings().map(decision).collect()
    }
}

fn vetoed_order(held: &Held) -> Option<Hash> {
    if let Notice::Veto(veto) = held.posting.notice() { veto.order } else { None }
}

fn about_backups(papers: &Papers, cluster: &Cluster) -> Vec<Decision> {
    let newest = papers.newest_backup().map(VerifiedDecree::hash);
    let mut all = Vec::new();
    for decree in papers.decrees() {
        let is_replaced = decree.backup().is_some() && newest != Some(decree.hash());
        let fate = if is_replaced { Fate::Ended } else { Fate::Applied };
        all.push(Decision { fate, ..Decision::from_decree(decree, cluster) });
    }
    for account in papers.generations() {
        for note in account.checks.values().chain(account.destroyed.values()) {
            let cards = account.generation.custodians().iter();
            let author = cards.filter(|card| card.author() == note.author());
            let signed_by = author.map(|card| format!("custodian {}", card.body().name)).collect();
            let content = Content::Note(note.body().clone());
            all.push(Decision::applied(identifier(note), signed_by, note.body().at, content));
        }
    }
    all
}

fn node_freezes(reading: &Reading, cluster: &Cluster) -> Vec<Decision> {
    let mut all = Vec::new();
    for node in &cluster.roster().nodes {
        let stated = reading.by.get(&node.index).map(|l| OwnFreezes::from_annex(&l.body.annex));
        for freeze in stated.into_iter().flatten().flat_map(|stated| stated.0) {
            // It is no posting, so only readers give it a hash.
            let mut bytes = OwnFreezes(vec![freeze.clone()]).to_bytes();
            bytes.extend(node.index.get().to_be_bytes());
            let (at, content) = (freeze.since, Content::NodeFreeze(node.index, Box::new(freeze)));
            all.push(Decision::applied(hash_of(&bytes), vec![node.name.to_string()], at, content));
        }
    }
    all
}
