//! Invariant 6: from every state, the orders that a command drafts next bring all nodes to one value.
//!
//! Nodes that are dead or lie stay silent. One case is left out: an order that builds on one which no
//! remaining node has. Nodes may then be narrowed by different orders, none of which `t` report.

use crate::{
    Memo, SHAPES, bits, broken,
    history::*,
    holds,
    node::{Arrival, Mutant, Node, Rules},
    set_of,
};
use quorate_types::authority::{Holds, lineage::MAX_MERGED};
use stateright::{Model, Property};
use std::{cmp::Reverse, sync::Arc};

struct Forks {
    t: usize,
    honest: usize,
    stage: Stage,
}

/// The rules for the orders so far, and for each order that a command has drafted after them.
struct Stage {
    rules: Rules,
    next: Memo<(Vec<usize>, u64, u8), Arc<Stage>>,
    verdicts: Memo<Vec<Node>, bool>,
}

impl Model for Forks {
    /// The honest nodes, sorted since they are alike.
    type State = Vec<Node>;
    type Action = (usize, usize, Arrival);

    fn init_states(&self) -> Vec<Vec<Node>> {
        vec![vec![Node::sealed(); self.honest]]
    }

    fn actions(&self, nodes: &Vec<Node>, deliveries: &mut Vec<Self::Action>) {
        let history = &self.stage.rules.history;
        let stored = nodes.iter().fold(0, |all, node| all | node.stored);
        let is_drafted = |o: &usize| set_of(history.draft(*o).parents.clone()) & !stored == 0;
        for order in history.all().filter(is_drafted) {
            for at in (0..nodes.len()).filter(|at| *at == 0 || nodes[at - 1] != nodes[*at]) {
                deliveries.extend([Arrival::Fresh, Arrival::Expired].map(|how| (at, order, how)));
            }
        }
    }

    fn next_state(&self, nodes: &Vec<Node>, (at, order, how): Self::Action) -> Option<Vec<Node>> {
        let node = self.stage.rules.deliver(nodes[at], order, how);
        (node != nodes[at]).then(|| {
            let mut next = nodes.clone();
            next[at] = node;
            next.sort();
            next
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I6", |model: &Self, nodes: &Vec<Node>| {
                // The histories have at most four sides, and one order joins three.
                model.stage.converges(nodes.clone(), model.t, 2)
            }),
            Property::sometimes("nodes differ for good", |model: &Self, nodes: &Vec<Node>| {
                nodes.iter().all(|node| node.base.is_some())
                    && !is_uniform(&model.stage.spread(nodes.clone(), model.t))
            }),
        ]
    }
}

impl Stage {
    fn new(rules: Rules) -> Self {
        Self { rules, next: Memo::new(), verdicts: Memo::new() }
    }

    fn converges(&self, nodes: Vec<Node>, t: usize, orders: usize) -> bool {
        let nodes = self.spread(nodes, t);
        self.verdicts.get(nodes.clone(), || {
            if is_uniform(&nodes) || orders == 0 {
                return is_uniform(&nodes);
            }
            let draft = self.next_order(&nodes, t);
            let next =
                self.next.get((draft.parents.clone(), draft.revision, draft.content), || {
                    let mut history = self.rules.history.clone();
                    history.push(draft);
                    Arc::new(Self::new(Rules::new(history, self.rules.mutant)))
                });
            let order = self.rules.history.entries.len();
            let nodes = nodes.iter().map(|node| next.rules.deliver(*node, order, Arrival::Fresh));
            next.converges(nodes.collect(), t, orders - 1)
        })
    }

    /// An honest coordinator brings each node the others' orders, all expired, until nothing changes.
    fn spread(&self, mut nodes: Vec<Node>, t: usize) -> Vec<Node> {
        loop {
            let before = nodes.clone();
            for order in bits(before.iter().fold(0, |all, node| all | node.stored)) {
                let vouchers = before.iter().filter(|n| n.holds(order) == Holds::Whole).count();
                let arrival = if vouchers >= t { Arrival::Vouched } else { Arrival::Expired };
                nodes.iter_mut().for_each(|node| *node = self.rules.deliver(*node, order, arrival));
            }
            if nodes == before {
                nodes.sort();
                return nodes;
            }
        }
    }

    /// Drafts an order from the nodes' reports, as the operator's side of the SDK does.
    fn next_order(&self, nodes: &[Node], t: usize) -> Draft {
        let history = &self.rules.history;
        let revision = |order: usize| history.draft(order).revision;
        let reports = |base: Option<usize>| nodes.iter().filter(|node| node.base == base).count();
        let bases = || nodes.iter().filter_map(|node| node.base);
        let vouched = bases().filter(|o| reports(Some(*o)) >= t).max_by_key(|o| revision(*o));
        let commonest = bases().max_by_key(|o| (reports(Some(*o)), Reverse(revision(*o))));
        let base = vouched.or(commonest.filter(|o| reports(Some(*o)) > reports(None)));
        let floor = base.map_or(0, revision);
        let named = nodes.iter().fold(0, |all, node| all | node.narrowing | set_of(node.base));
        // A liar could report any old order, so a lower revision needs `t` reports.
        let is_fork = |order: &usize| {
            let narrowed = nodes.iter().filter(|node| crate::has(node.narrowing, *order)).count();
            revision(*order) >= floor || narrowed >= t
        };
        let forks: Vec<usize> = bits(named & !set_of(base)).filter(is_fork).collect();
        let content = |all: u8, fork: &usize| all & history.content(Some(*fork));
        let highest = forks.iter().map(|fork| revision(*fork)).fold(floor, u64::max);
        let parents: Vec<_> = base.iter().chain(forks.iter().take(MAX_MERGED)).copied().collect();
        draft(highest + 1, &parents, forks.iter().fold(history.content(base), content))
    }
}

fn is_uniform(nodes: &[Node]) -> bool {
    nodes.iter().all(|node| node.base == nodes[0].base && node.narrowing == 0)
}

fn forks(t: usize, honest: usize, drafts: &[Draft], mutant: Option<Mutant>) -> Forks {
    Forks { t, honest, stage: Stage::new(Rules::new(History::new(Kind::Access, drafts), mutant)) }
}

/// Two operators grant at the same time, and one of them goes on.
fn rival_grants() -> [Draft; 3] {
    [draft(1, &[], A | B), draft(1, &[], A | C), draft(2, &[1], C)]
}

/// A grant follows a withdrawal, on the side of a fork that loses.
fn buried_withdrawal() -> [Draft; 4] {
    [draft(1, &[], 0), draft(2, &[0], B), draft(1, &[], A | C), draft(3, &[2], B | C)]
}

#[test]
fn the_next_orders_end_every_fork() {
    // With `n − t` nodes silent, only `t` tells the committees apart.
    for (n, t) in &SHAPES[..3] {
        holds(&format!("rival grants, {t} left of {n}"), forks(*t, *t, &rival_grants(), None));
    }
    holds("rival grants, 2 of 5 with a liar", forks(2, 4, &rival_grants(), None));
    holds("a buried withdrawal, 2 left", forks(2, 2, &buried_withdrawal(), None));
    holds("a buried withdrawal, 3 left", forks(3, 3, &buried_withdrawal(), None));
}

#[test]
fn a_fork_that_nobody_sees_is_found() {
    let mutant = Some(Mutant::FormerBaseAlwaysNarrows);
    assert_eq!(broken("I6", forks(2, 2, &rival_grants(), mutant)), 3);
}
