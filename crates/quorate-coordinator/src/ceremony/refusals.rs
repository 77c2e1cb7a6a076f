//! Collects the reasons why nodes do not take part in a ceremony. The conductor only counts these
//! nodes, but an operator needs their messages.

use crate::nodes::postman::StepAnswer;
use quorate_ceremony::FailReason;
use quorate_types::{Committee, NodeIndex, Roster, VerifiedOrder, schedule};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

/// The messages of the nodes that did not perform a step.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// Nodes that refused the call itself, for example for its protocol version. The conductor sees
    /// them as silent.
    silent: BTreeMap<NodeIndex, String>,
    /// Nodes that refused a step, each with its latest code and message.
    refused: BTreeMap<NodeIndex, (u16, String)>,
    /// Dealers whose policy a member could not get, though it holds that of the others.
    pub(crate) unmatched: Arc<Mutex<BTreeSet<NodeIndex>>>,
}

impl Refusals {
    pub(crate) fn note(&mut self, node: NodeIndex, answer: &StepAnswer) {
        match answer {
            StepAnswer::Unreachable(fault) if fault.kind.is_decision() => {
                self.silent.insert(node, fault.message.clone());
            }
            // An outage explains less than an earlier refusal, which therefore stays.
            StepAnswer::Unreachable(_) => {}
            StepAnswer::Done(_) => drop(self.silent.remove(&node)),
            StepAnswer::Fault { code, message } => {
                self.silent.remove(&node);
                self.refused.insert(node, (*code, message.clone()));
            }
        }
    }

    /// Returns whether `t` members have refused an order's ceremony with this code. A refusal is
    /// unsigned and proves nothing, but one of `t` members is honest.
    pub(crate) fn is_confirmed(&self, code: u16, order: &VerifiedOrder) -> bool {
        let agrees = |node: &NodeIndex| self.refused.get(node).is_some_and(|(c, _)| *c == code);
        schedule::committee(order.order()).is_some_and(|committee| {
            committee.indices().filter(agrees).count() >= usize::from(committee.threshold().get())
        })
    }

    /// Quotes the reasons that these members gave for having no share.
    pub(crate) fn quote_absent(&self, absent: &[NodeIndex]) -> String {
        let quotes = absent.iter().filter_map(|node| {
            let message = self.silent.get(node).or_else(|| Some(&self.refused.get(node)?.1))?;
            Some(format!("node {node} says: {message}"))
        });
        quotes.collect::<Vec<_>>().join("; ")
    }

    /// Names the members that a version was born without, and quotes their reasons.
    pub(crate) fn describe_birth(
        &self,
        absent: &[NodeIndex],
        awaited: &[NodeIndex],
        roster: &Roster,
    ) -> String {
        let quotes = self.quote_absent(if awaited.is_empty() { absent } else { awaited });
        if awaited.is_empty() {
            return quotes;
        }
        let gap = format!(
            "created without {}; a coordinator completes the shares once all members answer, if the \
             refresh rule is on; otherwise operators run `quorate share repair NODE`",
            names(awaited, roster)
        );
        if quotes.is_empty() { gap } else { format!("{gap}; {quotes}") }
    }

    pub(crate) fn explain(&self, reason: &FailReason) -> String {
        // A member that is frozen or in quarantine counts as silent, but its disk is not gone.
        if let FailReason::FewShares { silent, .. } = reason {
            let quotes = self.quote_absent(silent);
            return if quotes.is_empty() {
                reason.to_string()
            } else {
                format!("{reason}; {quotes}")
            };
        }
        self.with_quotes(reason.to_string())
    }

    /// Like [`Self::explain`], but names silent nodes, and says how to go on without them.
    pub(crate) fn explain_to_operator(
        &self,
        reason: &FailReason,
        order: &VerifiedOrder,
        roster: &Roster,
    ) -> String {
        let (step, nodes) = match reason {
            FailReason::Silent { step, nodes } if !nodes.contains(&NodeIndex::OWNER) => {
                (step, nodes)
            }
            _ => return self.explain(reason),
        };
        let names = names(nodes, roster);
        let subject = if nodes.len() == 1 { "it is" } else { "they are" };
        let mut text =
            format!("no answer to the {step} step from {names}; try again when {subject} back");
        // All members take part in the birth of a hybrid version.
        let terms = order.terms().filter(|t| !(t.is_birth() && t.scheme().is_hybrid()));
        // Signers derive the moves of a renewal, and choose no `q`.
        let terms = terms.filter(|_| !quorate_types::sequel::is_part(order.order()));
        if let Some(absent) = terms.and_then(|t| absent_to_allow(t.committee, t.q, nodes)) {
            text += &if order.is_mandated() {
                format!(
                    ", or have the mandate given with --allow-absent {absent} (allow_absent in a cluster's file)"
                )
            } else {
                format!(", or order it with --allow-absent-once {absent}")
            };
        }
        self.with_quotes(text)
    }

    fn with_quotes(&self, text: String) -> String {
        let quotes =
            self.silent.iter().map(|(node, message)| format!("; node {node} says: {message}"));
        quotes.fold(text, |text, message| text + &message)
    }
}

fn names(nodes: &[NodeIndex], roster: &Roster) -> String {
    let name = |node: &NodeIndex| {
        roster.node(*node).map_or_else(|| format!("node {node}"), |entry| entry.name.to_string())
    };
    nodes.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// Returns the number of silent members, if `q` is too high for them and a lower one is valid.
fn absent_to_allow(committee: &Committee, q: u16, silent: &[NodeIndex]) -> Option<usize> {
    let absent = committee.indices().filter(|member| silent.contains(member)).count();
    let present = committee.size() - absent;
    (usize::from(committee.least_q())..usize::from(q)).contains(&present).then_some(absent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_ceremony::StepKind;
    use quorate_rpc::{Fault, FaultKind};

    #[test]
    fn refused_call_is_quoted_until_one_succeeds() {
        let node = |i| NodeIndex::new(i).unwrap();
        let silent = FailReason::Silent { step: StepKind::Prepare, nodes: vec![node(2), node(4)] };
        let fault = |kind, text: &str| StepAnswer::Unreachable(Fault::new(kind, text));
        let mut refusals = Refusals::default();
        refusals.note(node(2), &fault(FaultKind::Unavailable, "no connection"));
        refusals.note(node(4), &fault(FaultKind::FailedPrecondition, "only 2.0"));
        // A later timeout does not erase the refusal.
        refusals.note(node(4), &fault(FaultKind::DeadlineExceeded, "too late"));
        let text = refusals.explain(&silent);
        assert_eq!(text, format!("{silent}; node 4 says: only 2.0"));
        refusals.note(node(4), &StepAnswer::Done(Vec::new()));
        assert_eq!(refusals.explain(&silent), silent.to_string());
    }

    #[test]
    fn silent_nodes_are_named_with_a_remedy() {
        use crate::tests::fixtures::{cluster, genesis, key, node};
        let cluster = cluster([1, 2, 3]);
        let silent = FailReason::Silent { step: StepKind::Prepare, nodes: vec![node(1)] };
        assert_eq!(
            Refusals::default().explain_to_operator(
                &silent,
                &genesis(&cluster, 2),
                cluster.roster()
            ),
            "no answer to the prepare step from node-1; try again when it is back"
        );
        let members =
            (1..=5).map(|i| quorate_types::Member { index: node(i), identity: key(i).public() });
        let committee = Committee::new(members.collect(), 3).unwrap();
        // Node 6 is no member, and 3 of 5 need a `q` of at least 4.
        assert_eq!(absent_to_allow(&committee, 5, &[node(1), node(6)]), Some(1));
        assert_eq!(absent_to_allow(&committee, 5, &[node(1), node(2)]), None);
        assert_eq!(absent_to_allow(&committee, 4, &[node(1)]), None);
    }

    #[test]
    fn code_is_confirmed_by_t_nodes() {
        use crate::tests::fixtures::{cluster, genesis, node};
        use quorate_ceremony::fault::{DESTROYED, NOT_DUE};
        let order = genesis(&cluster([1, 2, 3]), 1);
        let mut refusals = Refusals::default();
        // Node 4 is no member.
        let answers =
            [(1, DESTROYED), (1, DESTROYED), (2, NOT_DUE), (4, DESTROYED), (3, DESTROYED)];
        let confirmed = answers.map(|(index, code)| {
            refusals.note(node(index), &StepAnswer::Fault { code, message: String::new() });
            refusals.is_confirmed(DESTROYED, &order)
        });
        assert_eq!(confirmed, [false, false, false, false, true]);
    }

    #[test]
    fn lack_of_shares_quotes_the_members_that_withhold_theirs() {
        let node = |i| NodeIndex::new(i).unwrap();
        let silent = vec![node(2), node(3)];
        let few = FailReason::FewShares { epoch: 1, holders: vec![node(1)], needed: 2, silent };
        let mut refusals = Refusals::default();
        assert_eq!(refusals.explain(&few), few.to_string());
        let code = quorate_ceremony::fault::QUARANTINED;
        refusals.note(node(2), &StepAnswer::Fault { code, message: "the key is frozen".into() });
        assert_eq!(refusals.explain(&few), format!("{few}; node 2 says: the key is frozen"));
    }

    #[test]
    fn absent_members_are_quoted_with_their_refusals() {
        let node = |i| NodeIndex::new(i).unwrap();
        let mut refusals = Refusals::default();
        let message = "it has missed orders".to_owned();
        refusals.note(node(3), &StepAnswer::Fault { code: 7, message });
        assert_eq!(refusals.quote_absent(&[node(2), node(3)]), "node 3 says: it has missed orders");
        assert_eq!(refusals.quote_absent(&[node(2)]), "");
    }
}
