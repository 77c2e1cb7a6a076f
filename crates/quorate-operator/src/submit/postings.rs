//! The steps of papers that live on the board, where nodes gather the signatures themselves.

use super::{Ordering, OrderingError, Outcome, Receipt, Review, State, warnings::LOWEST_THRESHOLD};
use quorate_board::{
    Notice, Section, VerifiedPosting,
    cooling::{Stage as CoolingStage, restricts},
    freeze::{Freeze, Target},
};
use quorate_sdk::board::{MandateStage, Posted};

impl Ordering<'_> {
    pub(super) async fn compare_posting(&self, posting: &VerifiedPosting, review: &mut Review) {
        let expired = posting.posting().check_fresh(self.admin.now()).err();
        review.objection = expired.map(|error| OrderingError::Objection(error.to_string()));
        if let Some(reason) = self.operator.overtaken(posting).await {
            review.objection = Some(OrderingError::Objection(reason));
        }
        // A thaw names only the hashes of its freezes.
        let Notice::Thaw(thaw) = posting.notice() else { return };
        match self.operator.freezes().await {
            Ok(list) => {
                let find = |hash| list.freezes.iter().find(|f| f.order == Some(hash)).cloned();
                review.lifts = thaw.lifts.iter().map(|hash| (*hash, find(*hash))).collect();
            }
            Err(error) => review.warnings.push(format!("what this lifts is unknown: {error}")),
        }
    }

    /// Judges what the nodes have signed about a posting. For a veto, and for a freeze that all nodes
    /// hold, it makes no call.
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn posted(&self, posted: Posted) -> Outcome {
        let notice = posted.posting.notice();
        // The board knows no committee. With liars, one node that lacks a veto lets the order through
        // at all the others.
        let too_many = if matches!(notice, Notice::Veto(_)) { 1 } else { LOWEST_THRESHOLD };
        let state = match notice {
            _ if posted.lacks_signatures() && !matches!(notice, Notice::Freeze(_)) => {
                State::Proposed
            }
            // Each dealer gives away its own share, so one node without the freeze can complete a theft.
            Notice::Freeze(Freeze { target: Target::Dealings(suspect), .. }) => {
                let cluster = self.operator.cluster();
                match posted.missing.iter().all(|m| cluster.names(m.node.index, suspect)) {
                    true => State::InEffect,
                    false => State::Incomplete(OrderingError::NotSpread),
                }
            }
            Notice::OwnerRule(rule) if !rule.is_end() && !posted.refused_by.is_empty() => {
                State::Incomplete(OrderingError::NotEnforced)
            }
            _ if posted.missing.len() >= too_many => State::Incomplete(OrderingError::NotSpread),
            Notice::Veto(_) => State::InEffect,
            _ if Box::pin(self.misses_own_node(&posted)).await => {
                State::Incomplete(OrderingError::NotSpread)
            }
            _ => self.state_of_rule(&posted).await,
        };
        Outcome { state, receipt: Receipt::Posting(Box::new(posted)) }
    }

    /// Returns whether a restriction rests on the word of outside nodes.
    async fn misses_own_node(&self, posted: &Posted) -> bool {
        let notice = posted.posting.notice();
        let cluster = self.operator.cluster();
        // A freeze acts without a quorum.
        let obeys = |node| {
            let entry = posted.holders.get(&node);
            entry.is_some_and(|e| e.confirmed.is_some() || matches!(notice, Notice::Freeze(_)))
        };
        let is_everywhere = cluster.roster().nodes.iter().all(|node| obeys(node.index));
        if is_everywhere || !restricts(notice) || matches!(notice, Notice::Mandate(_)) {
            return false;
        }
        let holds = |node| posted.holders.contains_key(&node);
        let rule = self.operator.client().owner_rule_among(&holds).await;
        let roster = cluster.roster();
        match (rule, notice) {
            (Some(rule), _) => rule.awaited(roster, obeys).is_some(),
            // The first rule has no pin to stand in for a reading that fails, but names its own nodes.
            (None, Notice::OwnerRule(first)) => first.nodes(&cluster).is_some_and(|own| {
                let obeying = own.own(roster).into_iter().filter(|node| obeys(*node));
                obeying.count() < own.blocking(roster)
            }),
            (None, _) => false,
        }
    }

    async fn state_of_rule(&self, posted: &Posted) -> State {
        let section = posted.posting.notice().section();
        let can_wait = matches!(section, Section::Cooling | Section::Mandates | Section::Approvers);
        if !can_wait || posted.confirmations() == 0 {
            return State::InEffect;
        }
        if let Some(reason) = self.operator.overtaken(&posted.posting).await {
            return State::Stalled(reason);
        }
        let Ok(cooling) = Box::pin(self.operator.cooling_off()).await else {
            return State::Unproven;
        };
        let hash = posted.posting.hash();
        // Nodes up to 0.1.2 state a wait also for a mandate that only narrows, and so acts at once.
        if section == Section::Mandates && cooling.order(&hash).is_some() {
            let listed = Box::pin(self.operator.client().mandates()).await.unwrap_or_default();
            if listed.iter().any(|m| m.order == hash && m.stage == MandateStage::InForce) {
                return State::InEffect;
            }
        }
        match cooling.order(&hash).map(|rule| (rule.stage, rule.line())) {
            // Nobody submits a rule: it acts once it is due.
            None | Some((CoolingStage::Due | CoolingStage::Passed, _)) => State::InEffect,
            Some((CoolingStage::Waits(_), line)) => State::Waiting(format!("cooling-off: {line}")),
            Some((_, line)) => State::Stalled(format!("cooling-off: {line}")),
        }
    }
}
