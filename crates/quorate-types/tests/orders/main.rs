//! The rules about orders, checked exhaustively. Each model calls [`quorate_types::authority`] on real
//! signed orders, rosters and records. A coordinator has no state here: it may deliver anything to
//! any node at any time, or never. Each delivery may find the order expired, so clocks are arbitrary.
//!
//! | invariant | model |
//! | --- | --- |
//! | 1. No party with a sealed roster grants, deals or encrypts by an order that is neither sealed nor signed by its operators | [`values`], [`epochs`] |
//! | 2. A node obeys a withdrawal until an order descends from it | [`values`] |
//! | 3. With `a` acknowledgements and fewer than `a − (n − t)` liars, no quorum serves against a withdrawal, here or in a later committee | [`moves`] |
//! | 4. With at most `q − t` members lying, dead or behind in rosters, `t` honest nodes hold one believed epoch | [`epochs`] |
//! | 5. No deletion has both its consents and a proven cancellation | [`deletions`] |
//! | 6. Once faults end, the next orders bring all nodes to one value | [`forks`] |
//!
//! What nodes and commands do around the rules is restated here, and so is not checked: storage,
//! ceremonies, and the drafting of seals.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod deletions;
mod epochs;
#[allow(dead_code)] // most of them serve the other test program
#[path = "../types/fixtures.rs"]
mod fixtures;
mod forks;
mod history;
mod moves;
mod node;
mod rosters;
mod values;

use stateright::{Checker, Model, Property};
use std::{collections::HashMap, fmt::Debug, hash::Hash, sync::Mutex, time::Instant};

/// The size and threshold of the committees that every model of a committee checks.
const SHAPES: [(usize, usize); 4] = [(3, 2), (5, 3), (5, 4), (5, 2)];

/// Visits every state, and checks all properties.
fn holds<M>(what: &str, model: M)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let begun = Instant::now();
    let checker = model.checker().spawn_bfs().join();
    let (states, seconds) = (checker.unique_state_count(), begun.elapsed().as_secs_f32());
    println!("{what}: {states} states, {} transitions, {seconds:.1} s", checker.state_count());
    checker.assert_properties();
}

/// Returns the length of a shortest path to a state in which the invariant is broken.
fn broken<M>(invariant: &'static str, model: M) -> usize
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let property = model.property(invariant);
    let checker = Only { model, property }.checker().spawn_bfs().join();
    let path = checker.discovery(invariant).unwrap_or_else(|| panic!("{invariant} holds"));
    let actions = path.into_actions();
    println!("{invariant} is broken by {actions:?}");
    actions.len()
}

/// A model with one of its invariants. The first counterexample ends the search, and is a shortest one.
struct Only<M: Model> {
    model: M,
    property: Property<M>,
}

impl<M: Model> Model for Only<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        self.model.next_state(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let holds = |only: &Self, state: &M::State| (only.property.condition)(&only.model, state);
        vec![Property::always(self.property.name, holds)]
    }
}

/// Iterates over the members of a set of small numbers.
fn bits(set: u16) -> impl Iterator<Item = usize> {
    (0..(u16::BITS - set.leading_zeros()) as usize).filter(move |at| has(set, *at))
}

fn has(set: u16, at: usize) -> bool {
    set >> at & 1 == 1
}

fn set_of(members: impl IntoIterator<Item = usize>) -> u16 {
    members.into_iter().fold(0, |set, at| set | 1 << at)
}

/// The results of a rule so far. The rules check signatures, and a model asks the same thing often.
struct Memo<K, V>(Mutex<HashMap<K, V>>);

impl<K: Eq + Hash, V: Clone> Memo<K, V> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn get(&self, key: K, compute: impl FnOnce() -> V) -> V {
        if let Some(known) = self.0.lock().unwrap().get(&key) {
            return known.clone();
        }
        let value = compute();
        self.0.lock().unwrap().insert(key, value.clone());
        value
    }
}
