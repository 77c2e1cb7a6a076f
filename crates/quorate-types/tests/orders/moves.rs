//! Invariant 3: a proven withdrawal holds in its committee, and in the one to which the key moves.
//!
//! Liars acknowledge, serve everybody, and deal without any policy. `a` acknowledgements with fewer
//! than `a − (n − t)` liars are `n − t + 1` honest ones, so only those are counted. Dead nodes are
//! those that the coordinator never calls.

use crate::{
    Memo, SHAPES, bits, broken, has,
    history::*,
    holds,
    node::{Arrival, Node, Rules},
    rosters::committee_of,
    set_of,
};
use quorate_types::authority::{Holds, proof::Claim};
use stateright::{Model, Property};

/// The position of the order that takes the key from client `A`.
const WITHDRAWAL: usize = 0;
const OLD: usize = 0;
const NEW: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutant {
    /// A receiver does not wait for its dealers' values.
    PolicyStaysBehind,
    /// A dealer does not name the committee to which it has dealt.
    HidesDealing,
    /// A dealer names that committee only until it has erased its own share.
    ForgetsDealing,
    /// `t` acknowledgements prove a withdrawal.
    CountsAsGrant,
}

struct Moves {
    /// The members and the threshold of the old committee and of the new one.
    committees: [(u16, usize); 2],
    liars: u16,
    rules: Rules,
    mutant: Option<Mutant>,
    proofs: Memo<(usize, u16), bool>,
}

/// An honest node. The first field groups the nodes that are alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Member {
    is_in: [bool; 2],
    node: Node,
    has_share: [bool; 2],
    /// The orders of the value that it signed as a dealer.
    dealt: Option<u16>,
    /// The committees that it named in its acknowledgement.
    named: Option<[bool; 2]>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Deliver,
    Deal,
    Receive,
    Erase,
}

impl Model for Moves {
    type State = Vec<Member>;
    type Action = (usize, Step);

    fn init_states(&self) -> Vec<Vec<Member>> {
        let member = |at| {
            let is_in = self.committees.map(|(members, _)| has(members, at));
            let has_share = [is_in[OLD], false];
            Member { is_in, node: Node::sealed(), has_share, dealt: None, named: None }
        };
        let honest = (self.committees[OLD].0 | self.committees[NEW].0) & !self.liars;
        let mut members: Vec<Member> = bits(honest).map(member).collect();
        members.sort();
        vec![members]
    }

    fn actions(&self, members: &Vec<Member>, steps: &mut Vec<(usize, Step)>) {
        let is_dealt = self.is_quorum(OLD, members, |member| member.dealt.is_some());
        let is_moved = self.is_quorum(NEW, members, |member| member.has_share[NEW]);
        for (at, member) in members.iter().enumerate() {
            let possible = [
                (Step::Deliver, member.named.is_none()),
                (Step::Deal, !is_dealt && member.has_share[OLD] && member.dealt.is_none()),
                (Step::Receive, is_dealt && member.is_in[NEW] && !member.has_share[NEW]),
                (Step::Erase, is_moved && member.has_share[OLD]),
            ];
            if at == 0 || members[at - 1] != *member {
                steps.extend(possible.iter().filter(|(_, is)| *is).map(|(step, _)| (at, *step)));
            }
        }
    }

    fn next_state(&self, members: &Vec<Member>, (at, step): (usize, Step)) -> Option<Vec<Member>> {
        let mut next = members.clone();
        let member = &mut next[at];
        let deliver = |node, order| self.rules.deliver(node, order, Arrival::Expired);
        match step {
            Step::Deliver => member.node = deliver(member.node, WITHDRAWAL),
            Step::Deal => member.dealt = Some(set_of(member.node.base) | member.node.narrowing),
            Step::Receive => {
                let mut policy = members.iter().filter_map(|m| m.dealt).fold(0, |all, p| all | p);
                if self.mutant == Some(Mutant::PolicyStaysBehind) {
                    policy = 0;
                }
                member.node = bits(policy).fold(member.node, deliver);
                member.has_share[NEW] = bits(policy).all(|o| member.node.holds(o) > Holds::No);
            }
            Step::Erase => member.has_share[OLD] = false,
        }
        // A node answers when it first holds the order. A later answer is a later delivery.
        if member.named.is_none() && member.node.holds(WITHDRAWAL) > Holds::No {
            let names_dealing = match self.mutant {
                Some(Mutant::HidesDealing) => false,
                Some(Mutant::ForgetsDealing) => member.has_share[OLD],
                _ => true,
            };
            let names_new = member.has_share[NEW] || member.dealt.is_some() && names_dealing;
            member.named = Some([member.has_share[OLD], names_new]);
        }
        next.sort();
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I3", |model: &Self, members: &Vec<Member>| {
                // The coordinator passes on all answers, or hides those that name the new committee.
                [false, true].into_iter().all(|hides| match model.proven_from(members, hides) {
                    Some(first) => (first..=NEW).all(|at| !model.serves(at, members)),
                    None => true,
                })
            }),
            Property::sometimes(
                "a proof precedes the move",
                |model: &Self, members: &Vec<Member>| {
                    model.is_quorum(NEW, members, |member| member.has_share[NEW])
                        && model.proven_from(members, true) == Some(OLD)
                },
            ),
        ]
    }
}

impl Moves {
    /// Moves a key of the first `n` nodes to the `n` nodes from `shift` on.
    fn new((n, t): (usize, usize), shift: usize, liars: u16, mutant: Option<Mutant>) -> Self {
        // The order also gives, so it only narrows the value where it comes late.
        let rules = Rules::new(History::new(Kind::Access, &[draft(1, &[], B)]), None);
        let committees = [(set_of(0..n), t), (set_of(shift..shift + n), t)];
        Self { committees, liars, rules, mutant, proofs: Memo::new() }
    }

    /// Returns the first committee that the answers name, if the command accepts them.
    fn proven_from(&self, members: &[Member], hides_new: bool) -> Option<usize> {
        let answer = |member: &Member| member.named.filter(|named| !(hides_new && named[NEW]));
        let is_named = |at: &usize| members.iter().filter_map(answer).any(|named| named[*at]);
        let is_proven = |at: usize| {
            let count = members.iter().filter(|m| m.is_in[at] && answer(m).is_some()).count();
            let (committee, t) = self.committees[at];
            let nodes = set_of(bits(committee).take(count));
            self.proofs.get((at, nodes), || {
                let is_grant = self.mutant == Some(Mutant::CountsAsGrant);
                let claim = if is_grant { Claim::Gives } else { Claim::Withdraws };
                self.rules.history.views[1].proves(claim, &committee_of(committee, t), nodes)
            })
        };
        (OLD..=NEW).find(is_named).filter(|_| (OLD..=NEW).filter(is_named).all(is_proven))
    }

    fn serves(&self, at: usize, members: &[Member]) -> bool {
        self.is_quorum(at, members, |m| m.has_share[at] && self.rules.served(&m.node) & A != 0)
    }

    fn is_quorum(&self, at: usize, members: &[Member], helps: impl Fn(&Member) -> bool) -> bool {
        let (committee, t) = self.committees[at];
        let liars = (committee & self.liars).count_ones() as usize;
        members.iter().filter(|member| helps(member)).count() + liars >= t
    }
}

#[test]
fn no_quorum_serves_against_a_proven_withdrawal() {
    for (n, t) in SHAPES {
        let liars = set_of(1..t);
        holds(&format!("moves, {t} of {n}, liars"), Moves::new((n, t), 1, liars, None));
    }
    holds("moves, 2 of 3", Moves::new((3, 2), 1, 0, None));
    holds("moves, 3 of 5, one liar", Moves::new((5, 3), 1, 2, None));
    holds("moves, 2 of 3 to other nodes", Moves::new((3, 2), 3, 0, None));
}

#[test]
fn broken_rules_for_moves_are_found() {
    use Mutant::*;
    let find = |mutant, shape, shift| broken("I3", Moves::new(shape, shift, 0, Some(mutant)));
    let found = [
        find(PolicyStaysBehind, (3, 2), 3),
        find(HidesDealing, (3, 2), 3),
        find(ForgetsDealing, (3, 2), 3),
        find(CountsAsGrant, (5, 2), 0),
    ];
    assert_eq!(found, [6, 6, 7, 2]);
}
