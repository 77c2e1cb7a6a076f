//! The model as `stateright` takes it: the steps that may happen, and the invariants.

use super::{
    home::Home,
    scenario::{Flaw, Restriction, Scenario, count, nodes},
    state::{Action, State},
};
use stateright::{Model, Property};

pub(super) const SECRET: &str = "the thief gets no key";
pub(super) const HELD: &str = "t homes hold one epoch";
pub(super) const CAN_CLOSE: &str = "an open renewal can close";
pub(super) const ACCOUNT: &str = "the owner's account is true";

pub(super) struct Checked {
    pub(super) scenario: Scenario,
    /// The one invariant that a flaw must break. Its first counterexample ends the search.
    pub(super) only: Option<&'static str>,
}

impl Model for Checked {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::born(&self.scenario)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_restricted = self.scenario.restriction.is_some();
        let running = self.scenario.orders[state.signed].members;
        actions.push(if state.recorded == state.signed {
            Action::Sign
        } else if state.dealt < state.signed {
            Action::Deal
        } else {
            Action::Record
        });
        for home in &state.homes {
            if running >> home.node & 1 == 1 {
                self.steps_of(home, state, actions);
                let node = home.node;
                actions.push(if is_restricted { Action::Bind(node) } else { Action::Copy(node) });
            } else if !is_restricted {
                actions.push(Action::Erase(home.node));
            }
        }
        if !is_restricted {
            actions.push(Action::Close);
        } else if state.confirmed.is_none() {
            actions.push(Action::Confirm);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        next.take(&self.scenario, action);
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = match self.scenario.restriction {
            None => of_renewals(),
            Some(_) => of_restrictions(),
        };
        all.push(Property::sometimes("the last order has a record", |m: &Self, s: &State| {
            s.recorded + 1 == m.scenario.orders.len()
        }));
        all.retain(|property| self.only.is_none_or(|name| name == property.name));
        all
    }
}

impl Checked {
    /// Adds the steps of ceremonies at a running node.
    fn steps_of(&self, home: &Home, state: &State, actions: &mut Vec<Action>) {
        let node = home.node;
        let signed = self.scenario.orders[..=state.signed].iter().enumerate();
        for (order, terms) in signed.skip(home.in_force().unwrap_or(0)) {
            if terms.members >> node & 1 == 0 {
                continue;
            }
            let is_ahead = home.in_force() < Some(order);
            if is_ahead && !home.has_secrets(order) {
                actions.push(Action::Prepare { node, order });
            }
            if order <= state.dealt && home.has_secrets(order) && !home.has_share(order) {
                actions.push(Action::Receive { node, order });
            }
            if is_ahead && order <= state.recorded {
                actions.push(Action::Retire { node, order });
            }
            // Attempts in which the thief could open no dealing would only add states.
            if count(terms.members & state.exposed & !(1 << node)) >= terms.t {
                actions.push(Action::Lure { node, order });
            }
        }
        if home.is_lured {
            actions.push(Action::Spill(node));
        }
    }
}

fn of_renewals() -> Vec<Property<Checked>> {
    vec![
        Property::always(SECRET, |m: &Checked, s: &State| !s.thief_has_key(&m.scenario)),
        Property::always(HELD, |m: &Checked, s: &State| is_held(&m.scenario, s)),
        Property::always(CAN_CLOSE, |m: &Checked, s: &State| can_close(&m.scenario, s)),
        Property::always("a closed committee is gone", |_, s: &State| {
            let lingers =
                |home: &Home| (0..s.closed).any(|o| home.head <= o || home.has_secrets(o));
            s.those(lingers) & !s.exposed == 0
        }),
        Property::always("no copy exposes a successor", |_, s: &State| s.exposed == s.counted),
        // Without renewals, that would be the key.
        Property::sometimes("the thief has t first identities", |m: &Checked, s: &State| {
            let first = m.scenario.orders[0];
            count(s.exposed & first.members) >= first.t
        }),
    ]
}

fn of_restrictions() -> Vec<Property<Checked>> {
    vec![
        Property::always(SECRET, |m: &Checked, s: &State| {
            s.confirmed != Some(true) || !s.thief_has_key(&m.scenario)
        }),
        Property::always(ACCOUNT, |m: &Checked, s: &State| {
            !has_always_needed_owner(&m.scenario, s) || !s.thief_has_key(&m.scenario)
        }),
        Property::sometimes("it comes in time", |_, s: &State| s.confirmed == Some(true)),
        Property::sometimes("it comes too late", |_, s: &State| s.confirmed == Some(false)),
    ]
}

/// A key is lost only if more than `q − t` members of some committee are exposed.
fn is_held(scenario: &Scenario, state: &State) -> bool {
    scenario.orders.iter().enumerate().any(|(epoch, order)| {
        count(state.exposed & order.members) > order.q - order.t
            || count(state.those(|home| home.has_share(epoch))) >= order.t
    })
}

/// Runs the open renewals to their end, without the thief.
fn can_close(scenario: &Scenario, state: &State) -> bool {
    let (order, parent) = (state.signed, state.recorded);
    let running = scenario.orders[order].members;
    let holders = state.those(|home| home.has_share(parent)) & running;
    // False proofs of shares can leave too few dealers. Then only a recovery helps.
    if state.closed == order || (state.exposed != 0 && count(holders) < scenario.orders[parent].t) {
        return true;
    }
    let mut state = state.clone();
    if parent < order {
        nodes(running).for_each(|node| state.take(scenario, Action::Prepare { node, order }));
        state.take(scenario, Action::Deal);
        if state.dealt < order {
            return false;
        }
        nodes(running).for_each(|node| state.take(scenario, Action::Receive { node, order }));
        state.take(scenario, Action::Record);
        if state.recorded < order {
            return false;
        }
    }
    nodes(running).for_each(|node| state.take(scenario, Action::Retire { node, order }));
    let replaced = state.those(|_| true) & !running;
    nodes(replaced).for_each(|node| state.take(scenario, Action::Erase(node)));
    (0..order).for_each(|_| state.take(scenario, Action::Close));
    state.closed == order
}

/// Whether the owner is told that the key has needed own nodes since its creation.
fn has_always_needed_owner(scenario: &Scenario, state: &State) -> bool {
    let is_tainted = match scenario.flaw {
        Flaw::AccountOmitsFailedMoves => (0..=state.recorded).any(|o| scenario.breaks_shape(o)),
        _ => state.is_tainted,
    };
    matches!(scenario.restriction, Some(Restriction::Owner(_)))
        && state.confirmed.is_some()
        && !is_tainted
}
