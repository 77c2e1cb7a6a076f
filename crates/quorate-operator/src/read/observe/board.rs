//! Reads each needed section of the board once.

use super::{Observation, Observer, Scope};
use crate::{
    draft::FreezeList,
    read::{Board, CoolingOff},
    submit::{Inbox, Papers, PendingOrders, Stage},
};
use futures_util::future::join_all;
use quorate_board::{Notice, Section, cooling::Stage as CoolingStage};
use quorate_control::{
    assemble::{Postings, Reports},
    decision::Decision,
    snapshot::{Freeze, Part, Proposal, Waiting},
};
use quorate_quorum::{board::Reading, cooling::courses};
use quorate_rpc::FaultKind;
use quorate_sdk::internal::{approval_rules_in, mandates_in};
use quorate_types::Cluster;
use std::collections::BTreeSet;

/// The sections whose postings can wait, though only that of the rules states their stages.
const STAGED: [Section; 2] = [Section::Mandates, Section::Approvers];

impl Observer<'_> {
    pub(super) async fn board(&self, seen: &mut Observation, reports: &mut Reports) {
        let (client, asked) = (self.operator.client(), seen.snapshot.now);
        reports
            .board
            .extend(seen.board.iter().map(|(section, read)| (*section, Ok(postings(read)))));
        let needed = self.scope.parts.iter().flat_map(|part| sections(*part)).copied().collect();
        self.sections(needed, &mut seen.board, reports).await;
        let rules = seen.board.get(&Section::Cooling).filter(|_| self.scope.has(Part::Waiting));
        if rules.is_some_and(|rules| courses(rules, &[]).values().any(|c| c.posting.is_none())) {
            self.sections(STAGED.into(), &mut seen.board, reports).await;
        }
        let (cluster, board) = (self.operator.cluster(), &seen.board);
        let owner = board.get(&Section::Cooling).and_then(|rules| client.owner_rule_in(rules));
        reports.owner = owner.as_ref().map(|rule| rule.nodes.clone());
        if let Some((rules, waiting)) =
            board.get(&Section::Cooling).zip(board.get(&Section::Waiting))
        {
            let others: Vec<Reading> =
                STAGED.iter().filter_map(|s| board.get(s).cloned()).collect();
            let times = [asked, client.inner().now()];
            seen.cooling.insert(CoolingOff::new(&cluster, rules, waiting, &others, times)).owner =
                owner;
        }
        let me = self.operator.identity().public();
        seen.freezes =
            board.get(&Section::Freezes).map(|read| FreezeList::new(&cluster, read, &me));
        seen.mandates = board.get(&Section::Mandates).map(|read| mandates_in(&cluster, read));
        seen.approvals = board.get(&Section::Approvers).map(approval_rules_in);
        if board.len() == Section::ALL.len() {
            let (inbox, readings) = (Inbox::new(self.operator), Vec::from_iter(board.values()));
            seen.inbox = Some(match self.scope.patience {
                Some(_) => inbox.entries(&readings).0,
                None => Box::pin(inbox.check_all(Box::pin(inbox.read_from(&readings)).await)).await,
            });
        }
        // What lacks one of its sections is unknown for that section's reason.
        let failure = reports.board.values().find_map(|read| read.as_ref().err()).cloned();
        let lacking = |part| failure.clone().filter(|_| self.scope.has(part));
        reports.freezes = seen.freezes.as_ref().map(|list| self.whole(Ok(freezes(list))));
        reports.waiting = seen
            .cooling
            .as_ref()
            .map(|all| self.whole(Ok(waiting(all))))
            .or(lacking(Part::Waiting).map(Err));
        let proposed = seen.inbox.as_ref().map(|inbox| proposals(inbox, &cluster));
        reports.proposals =
            proposed.map(|all| self.whole(Ok(all))).or(lacking(Part::Proposals).map(Err));
    }

    async fn sections(
        &self,
        mut needed: BTreeSet<Section>,
        board: &mut Board,
        reports: &mut Reports,
    ) {
        needed.retain(|section| !reports.board.contains_key(section));
        let (operator, mut calls) = (self.operator, Vec::new());
        // A coordinator must not be able to hide what waits, so those nodes are also called directly.
        let direct = if self.scope.has(Part::Waiting) { sections(Part::Waiting) } else { &[] };
        for section in needed.iter().copied() {
            calls.push(self.read(async move {
                if direct.contains(&section) {
                    operator.read_beside(section, None).await
                } else {
                    operator.client().read_board(section, None).await
                }
            }));
        }
        for (section, reading) in needed.into_iter().zip(join_all(calls).await) {
            let kept = self
                .whole(reading.map(|reading| postings(board.entry(section).or_insert(reading))));
            reports.board.insert(section, kept);
        }
    }
}

impl Scope {
    /// Returns the sections of a board that the scope needs, and for which no node was silent.
    pub(crate) fn reusable(&self, board: &Board) -> Board {
        let needed = self.parts.iter().flat_map(|part| sections(*part));
        let whole =
            needed.filter_map(|s| board.get_key_value(s)).filter(|(_, r)| r.silent.is_empty());
        whole.map(|(section, reading)| (*section, reading.clone())).collect()
    }
}

fn sections(part: Part) -> &'static [Section] {
    match part {
        Part::Rules => &[Section::Cooling],
        // What waits has withdrawn grants already.
        Part::Waiting | Part::Keys => &[Section::Cooling, Section::Waiting],
        Part::Approvals => &[Section::Approvers],
        Part::Mandates => &[Section::Mandates],
        Part::Freezes => &[Section::Freezes],
        Part::Proposals => &Section::ALL,
        Part::Clients | Part::Groups | Part::Backup => &[],
    }
}

fn postings(reading: &Reading) -> Postings {
    let mut postings = Postings { sheet: reading.sheet(), ..Postings::default() };
    for (node, listing) in &reading.by {
        postings.annexes.insert(*node, listing.body.annex.clone());
        for entry in listing.body.entries.iter().filter(|entry| entry.confirmed.is_some()) {
            postings.confirmed.entry(entry.hash).or_default().insert(*node);
        }
    }
    let earlier = reading.silent.iter().filter(|(_, fault)| fault.kind == FaultKind::Unimplemented);
    postings.annexes.extend(earlier.map(|(node, _)| (*node, Vec::new())));
    postings
}

fn freezes(list: &FreezeList) -> Vec<Freeze> {
    let all = list.freezes.iter().cloned();
    let entries = all.map(|f| {
        let node = f.nodes.first().copied().filter(|_| f.order.is_none());
        Freeze { order: f.order, node, target: f.target, by: f.by, until: f.until }
    });
    entries.collect()
}

fn waiting(cooling: &CoolingOff) -> Vec<Waiting> {
    let stopped = cooling.orders.iter().filter(|waiting| waiting.stage != CoolingStage::Passed);
    let entries = stopped.map(|waiting| Waiting {
        order: waiting.order,
        decision: waiting.posting.as_deref().and_then(Decision::from_posting),
        stage: waiting.stage,
    });
    entries.collect()
}

fn proposals(inbox: &PendingOrders, cluster: &Cluster) -> Vec<Proposal> {
    let open = inbox.orders.iter().filter(|pending| {
        let is_use =
            matches!(&pending.papers, Papers::Posting(p) if matches!(p.notice(), Notice::Use(_)));
        !is_use && matches!(pending.stage, Stage::Open | Stage::Ready)
    });
    let entries = open.map(|pending| Proposal {
        id: pending.id,
        steps: pending.papers.steps(cluster),
        is_plan: matches!(pending.papers, Papers::Plan(_)),
        is_signed: pending.stage == Stage::Ready,
        authors: pending.authors.clone(),
    });
    entries.collect()
}
