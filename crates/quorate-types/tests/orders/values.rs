//! Invariants 1 and 2, and expiry. They concern one node, and here any order may come with `t`
//! acknowledgements. So the result holds for every committee and any number of liars.

use crate::{
    bits, broken, has,
    history::{Signers::*, *},
    holds,
    node::{Arrival, Mutant, Node, Rules},
};
use stateright::{Model, Property};

struct Values(Rules);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Deliver(usize, Arrival),
    Seal,
}

impl Model for Values {
    type State = Node;
    type Action = Step;

    fn init_states(&self) -> Vec<Node> {
        vec![Node::default()]
    }

    fn actions(&self, node: &Node, steps: &mut Vec<Step>) {
        steps.extend((!node.has_seal).then_some(Step::Seal));
        for arrival in [Arrival::Fresh, Arrival::Expired, Arrival::Vouched] {
            steps.extend(self.0.history.all().map(|order| Step::Deliver(order, arrival)));
        }
    }

    fn next_state(&self, node: &Node, step: Step) -> Option<Node> {
        Some(match step {
            Step::Deliver(order, arrival) => self.0.deliver(*node, order, arrival),
            Step::Seal => self.0.seal(*node),
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I1", Self::rests_on_believed_order),
            Property::always("I2", Self::obeys_what_it_holds),
            Property::always("withdrawals never expire", Self::obeys_what_comes_late),
            Property::always("grants expire", Self::gains_nothing_late),
            Property::sometimes("a fork narrows", |model: &Self, node: &Node| {
                let history = &model.0.history;
                model.0.served(node) != history.uses(history.content(node.base))
            }),
        ]
    }
}

impl Values {
    fn rests_on_believed_order(&self, node: &Node) -> bool {
        let history = &self.0.history;
        let is_believed = node.base.is_none_or(|base| history.draft(base).signers != Former);
        let beyond = self.0.served(node) & !history.uses(history.content(node.base));
        beyond == 0 && (is_believed || !node.has_seal)
    }

    /// A receiver of shares may get only its dealer's newest order. So an order also binds the node
    /// to the withdrawals of its ancestors that it repeats.
    fn obeys_what_it_holds(&self, node: &Node) -> bool {
        let history = &self.0.history;
        bits(node.stored).all(|held| {
            let absent = !history.uses(history.content(Some(held)));
            let is_repeated = |order| history.cancels(order) && order == held;
            bits(history.entries[held].ancestors).all(|order| {
                self.obeys(node, order, history.withdrawn(order) & absent, is_repeated(order))
            })
        })
    }

    fn obeys_what_comes_late(&self, node: &Node) -> bool {
        let history = &self.0.history;
        let counts = |order: &usize| {
            let draft = history.draft(*order);
            node.has_seal && draft.signers != Former && draft.is_marked
        };
        history.all().filter(counts).all(|order| {
            let next = self.0.deliver(*node, order, Arrival::Expired);
            self.obeys(&next, order, history.withdrawn(order), history.cancels(order))
        })
    }

    /// A deletion counts as a gain.
    fn gains_nothing_late(&self, node: &Node) -> bool {
        let history = &self.0.history;
        history.all().filter(|order| history.draft(*order).signers == Newest).all(|order| {
            let next = self.0.deliver(*node, order, Arrival::Expired);
            history.content(next.base) & !history.content(node.base) == 0
        })
    }

    /// Returns whether the node refuses the uses that an order withdraws, and destroys nothing that
    /// it keeps, unless an applied order that descends from it says otherwise.
    fn obeys(&self, node: &Node, order: usize, withdrawn: u8, cancels: bool) -> bool {
        let history = &self.0.history;
        let later = history.all().filter(|o| has(node.applied, *o) && history.descends(*o, order));
        let (mut regranted, mut deletes_again) = (0, false);
        for content in later.map(|later| history.content(Some(later))) {
            regranted |= history.uses(content);
            deletes_again |= history.deletes(content);
        }
        self.0.served(node) & withdrawn & !regranted == 0
            && (!cancels || deletes_again || self.0.deletion(node).is_none())
    }
}

/// Two branches, of which the one without the withdrawal is longer, and the order that joins them.
fn forked_grants() -> History {
    let drafts = [
        draft(1, &[], 0),
        draft(2, &[0], B),
        draft(3, &[1], A | C),
        draft(1, &[], A | C),
        draft(4, &[3], A | B | C),
        draft(5, &[4, 1], B),
        draft(2, &[3], C),
    ];
    History::new(Kind::Access, &drafts)
}

/// Former operators go on signing: a grant, an end of a fork, and an order as released commands do.
fn former_operators() -> History {
    let drafts = [
        draft(1, &[], B).by(Sealed),
        draft(2, &[], A | B).by(Sealed),
        draft(3, &[1, 0], A | B | C).by(Former),
        draft(9, &[], A | C).by(Former).unmarked(),
        draft(2, &[0], 0).by(Former),
        draft(3, &[1], A),
    ];
    History::new(Kind::Access, &drafts)
}

/// A deletion, an edit that repeats it, two cancellations, and orders whose signers saw none of them.
fn forked_deletions() -> History {
    let drafts = [
        draft(1, &[], ENABLED | DELETES),
        draft(2, &[0], DELETES),
        draft(2, &[0], ENABLED),
        draft(3, &[1], ENABLED | ALIAS),
        draft(4, &[], ENABLED | ALIAS),
        draft(5, &[4], ENABLED | ALIAS | DELETES),
    ];
    History::new(Kind::State, &drafts)
}

/// Released and current commands in turn.
fn mixed_releases() -> History {
    let drafts = [
        draft(1, &[], A | B).unmarked(),
        draft(2, &[0], B),
        draft(3, &[1], A | B).unmarked(),
        draft(4, &[2], A | C),
        draft(3, &[0], A | B | C),
    ];
    History::new(Kind::Access, &drafts)
}

#[test]
fn a_node_obeys_withdrawals_and_seals() {
    holds("forked grants", Values(Rules::new(forked_grants(), None)));
    holds("former operators", Values(Rules::new(former_operators(), None)));
    holds("forked deletions", Values(Rules::new(forked_deletions(), None)));
    holds("mixed releases", Values(Rules::new(mixed_releases(), None)));
}

#[test]
fn broken_rules_for_values_are_found() {
    use Mutant::*;
    let find = |mutant, rule, history| broken(rule, Values(Rules::new(history, Some(mutant))));
    let found = [
        find(VouchersOutrankSeal, "I1", former_operators()),
        find(SealVoidsNothing, "I1", former_operators()),
        find(SealRestoresOnlyBase, "I2", former_operators()),
        find(HighestRevisionWins, "I2", forked_grants()),
        find(DeletionsDoNotNarrow, "I2", forked_deletions()),
        find(WithdrawalsExpire, "withdrawals never expire", forked_grants()),
        find(CancellationsDoNotNarrow, "withdrawals never expire", forked_deletions()),
        find(StatedEffectSuffices, "grants expire", forked_deletions()),
    ];
    // Shortest paths: a change of the model that makes one longer hides something.
    assert_eq!(found, [2, 2, 3, 3, 2, 1, 2, 1]);
}
