//! Invariant 5: no deletion has both its consents and a proven cancellation.
//!
//! `t − 1` members lie, and sign both. All nodes outside the committee acknowledge the cancellation.

use crate::{
    Memo, SHAPES, broken, has,
    history::*,
    holds,
    node::{Arrival, Node, Rules},
    rosters::{NODES, committee_of},
    set_of,
};
use quorate_types::authority::{Holds, proof::Claim};
use stateright::{Model, Property};

/// The position of the cancellation in the history.
const CANCELLATION: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutant {
    /// A member acknowledges the cancellation after its consent, as if a restart had erased that.
    ConsentIsForgotten,
    /// Only a consent to the cancellation's own predecessor bars the acknowledgement.
    ConsentBindsOneOrder,
    /// A member consents while the cancellation narrows its value.
    ConsentsInFork,
    /// The count for withdrawals proves a cancellation.
    CountsAsWithdrawal,
}

struct Deletions {
    n: usize,
    t: usize,
    rules: Rules,
    mutant: Option<Mutant>,
    proofs: Memo<usize, bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Member {
    node: Node,
    /// The deletions to which it has consented.
    consents: u16,
    has_acknowledged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Deliver(usize, Arrival),
    Consent,
}

impl Model for Deletions {
    /// The honest members, sorted since they are alike.
    type State = Vec<Member>;
    type Action = (usize, Step);

    fn init_states(&self) -> Vec<Vec<Member>> {
        let member = Member { node: Node::sealed(), consents: 0, has_acknowledged: false };
        vec![vec![member; self.n - (self.t - 1)]]
    }

    fn actions(&self, members: &Vec<Member>, steps: &mut Vec<(usize, Step)>) {
        for at in (0..members.len()).filter(|at| *at == 0 || members[at - 1] != members[*at]) {
            steps.push((at, Step::Consent));
            let orders = self.rules.history.all();
            steps.extend(orders.map(|order| (at, Step::Deliver(order, Arrival::Fresh))));
            steps.push((at, Step::Deliver(CANCELLATION, Arrival::Expired)));
        }
    }

    fn next_state(&self, members: &Vec<Member>, (at, step): (usize, Step)) -> Option<Vec<Member>> {
        let mut member = members[at];
        match step {
            Step::Deliver(order, how) => member.node = self.rules.deliver(member.node, order, how),
            Step::Consent => {
                let mut node = member.node;
                if self.mutant == Some(Mutant::ConsentsInFork) {
                    node.narrowing = 0;
                }
                member.consents |= 1 << self.rules.deletion(&node)?;
            }
        }
        let has_consented = match self.mutant {
            Some(Mutant::ConsentIsForgotten) => false,
            Some(Mutant::ConsentBindsOneOrder) => has(member.consents, 0),
            _ => member.consents != 0,
        };
        // An early acknowledgement can only help the coordinator, so it is no step of its own.
        member.has_acknowledged |= member.node.holds(CANCELLATION) > Holds::No && !has_consented;
        (member != members[at]).then(|| {
            let mut next = members.clone();
            next[at] = member;
            next.sort();
            next
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I5", |model: &Self, members: &Vec<Member>| {
                !(model.is_cancelled(members) && model.is_destroyed(members))
            }),
            Property::sometimes("a key is destroyed", |m: &Self, s: &Vec<Member>| {
                m.is_destroyed(s)
            }),
            Property::sometimes("a key is kept", |m: &Self, s: &Vec<Member>| m.is_cancelled(s)),
        ]
    }
}

impl Deletions {
    fn new((n, t): (usize, usize), drafts: &[Draft], mutant: Option<Mutant>) -> Self {
        let rules = Rules::new(History::new(Kind::State, drafts), None);
        Self { n, t, rules, mutant, proofs: Memo::new() }
    }

    fn is_destroyed(&self, members: &[Member]) -> bool {
        self.rules.history.all().any(|order| {
            let honest = members.iter().filter(|member| has(member.consents, order)).count();
            honest + self.t > Claim::Cancels.needed(self.n, self.t)
        })
    }

    fn is_cancelled(&self, members: &[Member]) -> bool {
        let signers = members.iter().filter(|member| member.has_acknowledged).count() + self.t - 1;
        self.proofs.get(signers, || {
            let is_withdrawal = self.mutant == Some(Mutant::CountsAsWithdrawal);
            let claim = if is_withdrawal { Claim::Withdraws } else { Claim::Cancels };
            let committee = committee_of(set_of(0..self.n), self.t);
            let nodes = set_of((0..signers).chain(self.n..NODES));
            self.rules.history.views[1].proves(claim, &committee, nodes)
        })
    }
}

/// A deletion, its cancellation, and an edit of the key whose signers missed the cancellation.
fn drafts() -> [Draft; 3] {
    [draft(1, &[], ENABLED | DELETES), draft(2, &[0], ENABLED | ALIAS), draft(3, &[0], DELETES)]
}

#[test]
fn no_key_is_both_kept_and_destroyed() {
    for (n, t) in SHAPES {
        holds(&format!("deletions, {t} of {n}"), Deletions::new((n, t), &drafts(), None));
    }
}

#[test]
fn broken_rules_for_deletions_are_found() {
    use Mutant::*;
    let find = |mutant, shape| broken("I5", Deletions::new(shape, &drafts(), Some(mutant)));
    let found = [
        find(ConsentIsForgotten, (3, 2)),
        find(ConsentBindsOneOrder, (3, 2)),
        find(ConsentsInFork, (3, 2)),
        find(CountsAsWithdrawal, (5, 4)),
    ];
    assert_eq!(found, [6, 6, 6, 4]);
}
