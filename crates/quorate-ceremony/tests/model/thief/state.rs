//! The homes, the progress of the orders, and what the thief knows; and every step that changes them.
//!
//! The thief conducts all ceremonies and records all traffic. Any step may be withheld for ever.
//! Where the model is coarse, it favours the thief: a list always finds its `q` answers.

use super::{
    home::Home,
    scenario::{Flaw, MAX_ORDERS, Order, Scenario, Set, count, machines, nodes},
};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    /// Operators sign the next order. New homes start, and those that it replaces stop.
    Sign,
    Prepare {
        node: usize,
        order: usize,
    },
    /// `t` dealers make the newest order's epoch.
    Deal,
    Receive {
        node: usize,
        order: usize,
    },
    /// `q` members have signed that epoch, or the thief for them.
    Record,
    Retire {
        node: usize,
        order: usize,
    },
    /// An administrator erases a replaced home.
    Erase(usize),
    /// Operators take the oldest open committee for closed.
    Close,
    /// The thief copies the machine of a node, with all homes on it.
    Copy(usize),
    /// A node prepares for an attempt of the thief.
    Lure {
        node: usize,
        order: usize,
    },
    /// It deals to a list with `t` ceremony keys of the thief.
    Spill(usize),
    /// A node gets the restriction.
    Bind(usize),
    /// Operators take the restriction for in force.
    Confirm,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct State {
    /// The homes that are not erased.
    pub(super) homes: Vec<Arc<Home>>,
    /// The newest order that is signed, that is dealt, and that has a record.
    pub(super) signed: usize,
    pub(super) dealt: usize,
    pub(super) recorded: usize,
    /// The number of committees that are closed.
    pub(super) closed: usize,
    /// The identities that the thief has.
    pub(super) exposed: Set,
    /// Those that it has from a copy of their own home, which the claim counts.
    pub(super) counted: Set,
    /// For each epoch, the members whose shares the thief knows.
    stolen: [Set; MAX_ORDERS],
    /// Once the restriction is confirmed: whether the thief still lacked the key then.
    pub(super) confirmed: Option<bool>,
    /// Whether an own node has logged an order that breaks the owner's rule.
    pub(super) is_tainted: bool,
}

impl State {
    pub(super) fn born(scenario: &Scenario) -> Self {
        let (members, hostile) = (scenario.orders[0].members, scenario.hostile());
        let founder = |node: usize| Arc::new(Home::founder(node, scenario.missed >> node & 1 == 0));
        let mut stolen = [0; MAX_ORDERS];
        stolen[0] = members & hostile;
        Self {
            homes: nodes(members & !hostile & !scenario.stopped).map(founder).collect(),
            signed: 0,
            dealt: 0,
            recorded: 0,
            closed: 0,
            exposed: scenario.copied | hostile,
            counted: 0,
            stolen,
            confirmed: None,
            is_tainted: false,
        }
    }

    /// The homes that fulfil a condition.
    pub(super) fn those(&self, condition: impl Fn(&Home) -> bool) -> Set {
        self.homes.iter().filter(|home| condition(home)).fold(0, |set, home| set | 1 << home.node)
    }

    pub(super) fn thief_has_key(&self, scenario: &Scenario) -> bool {
        scenario.orders.iter().zip(self.stolen).any(|(order, shares)| count(shares) >= order.t)
    }

    /// Takes a step, if the rules allow it now.
    pub(super) fn take(&mut self, scenario: &Scenario, action: Action) {
        match action {
            Action::Sign => self.sign(scenario),
            Action::Prepare { node, order } => {
                let is_in_parent = scenario.orders[order - 1].members >> node & 1 == 1;
                if self.admits(scenario, node, order) {
                    self.change(node).prepare(order, is_in_parent);
                }
            }
            Action::Deal => self.deal(scenario),
            Action::Receive { node, order } => {
                let awaits_rule = self.confirmed.is_some() && !self.home(node).is_bound;
                if !awaits_rule || scenario.flaw == Flaw::SuccessorLacksRule {
                    self.change(node).receive(order);
                }
            }
            Action::Record => {
                let Order { members, q, .. } = scenario.orders[self.dealt];
                let signers = self.those(|home| home.has_share(self.dealt)) | self.exposed;
                if count(signers & members) >= q {
                    self.recorded = self.dealt;
                }
            }
            Action::Retire { node, order } => self.change(node).retire(order),
            Action::Erase(node) => {
                let is_early = scenario.flaw == Flaw::ErasesBeforeRecord;
                let proven = if is_early { self.signed } else { self.recorded };
                if scenario.orders[proven].members >> node & 1 == 0 {
                    self.homes.retain(|home| home.node != node);
                }
            }
            Action::Close => self.close(scenario),
            Action::Copy(node) => self.copy(scenario, node),
            Action::Lure { node, order } => {
                if self.admits(scenario, node, order) {
                    let home = self.change(node);
                    home.learn(order);
                    home.is_lured = true;
                }
            }
            Action::Spill(node) => self.spill(scenario, node),
            Action::Bind(node) => self.change(node).is_bound = true,
            Action::Confirm => {
                // The thief acknowledges in the name of every identity that it has.
                if scenario.suffice(self.those(|home| home.is_bound) | self.exposed, self.signed) {
                    self.confirmed = Some(!self.thief_has_key(scenario));
                }
            }
        }
    }

    fn sign(&mut self, scenario: &Scenario) {
        let Some(next) = scenario.orders.get(self.signed + 1) else { return };
        let last = scenario.orders[self.signed];
        let proofs = self.those(|home| home.has_share(self.signed)) | self.stolen[self.signed];
        let is_proven = count(proofs & next.members) >= last.t;
        if self.recorded < self.signed || !(is_proven || scenario.flaw == Flaw::BeginsWithoutProofs)
        {
            return;
        }
        self.signed += 1;
        let (new, head) = (next.members & !last.members, self.signed);
        let homes = nodes(new & !scenario.hostile()).map(|node| Arc::new(Home::new(node, head)));
        self.homes.extend(homes);
        if scenario.flaw == Flaw::OldIdentityVouches {
            self.exposed |= new & machines(self.exposed);
        }
    }

    /// The checks of the first step. A node that passes them logs the order.
    fn admits(&mut self, scenario: &Scenario, node: usize, order: usize) -> bool {
        let home = self.home(node);
        let admits = home.head <= order && (!home.is_bound || scenario.permitted(order).is_some());
        self.is_tainted |= admits && scenario.breaks_shape(order);
        admits
    }

    fn deal(&mut self, scenario: &Scenario) {
        let (parent, order) = (self.dealt, self.signed);
        let is_dealer = |home: &Home| {
            home.has_secrets(order)
                && home.dealable() == Some(parent)
                && receivers(scenario, home).is_some()
        };
        // A replaced identity deals nothing, whoever has it.
        let members = scenario.orders[order].members;
        let dealers = (self.those(is_dealer) | self.stolen[parent]) & members;
        if parent < order && count(dealers) >= scenario.orders[parent].t {
            self.dealt = order;
            // The thief lists a ceremony key of its own for each of its identities.
            self.stolen[order] = self.exposed & members;
        }
    }

    fn spill(&mut self, scenario: &Scenario, node: usize) {
        let home = self.home(node);
        let Some((epoch, list)) = home.dealable().zip(receivers(scenario, home)) else { return };
        // A dealer refuses a list with a forged answer in its own name.
        if count(list & self.exposed & !(1 << node)) >= scenario.orders[home.head].t {
            self.stolen[epoch] |= 1 << node;
        }
    }

    fn close(&mut self, scenario: &Scenario) {
        let old = self.closed;
        let running = scenario.orders[self.signed].members;
        let is_rid = |home: &Home| match scenario.flaw {
            Flaw::ReportOmitsCeremonyKeys => !home.has_share(old),
            _ => !home.has_secrets(old),
        };
        // The thief reports in the name of every identity that it has.
        let reports = (self.those(|home| home.head > old && is_rid(home)) | self.exposed) & running;
        let erased = match scenario.flaw {
            Flaw::OldHomeIsKept => !running,
            _ => !self.those(|_| true),
        };
        if old < self.recorded && scenario.suffice(reports | erased, old) {
            self.closed += 1;
        }
    }

    /// Copies a machine, unless that exposes `t` identities of an open committee.
    fn copy(&mut self, scenario: &Scenario, node: usize) {
        let copied = self.those(|_| true) & machines(1 << node);
        let counted = self.counted | copied;
        let open = &scenario.orders[self.closed..=self.signed];
        if open.iter().any(|order| count(counted & order.members) >= order.t) {
            return;
        }
        self.counted = counted;
        self.exposed |= copied;
        for epoch in 0..=self.dealt {
            let secrets = self.those(|home| home.has_secrets(epoch));
            self.stolen[epoch] |= secrets & copied;
        }
    }

    fn home(&self, node: usize) -> &Home {
        self.homes.iter().find(|home| home.node == node).expect("actions name homes")
    }

    fn change(&mut self, node: usize) -> &mut Home {
        Arc::make_mut(self.homes.iter_mut().find(|home| home.node == node).expect("as above"))
    }
}

/// The checks of the second step: to whom a prepared node deals under its newest order.
fn receivers(scenario: &Scenario, home: &Home) -> Option<Set> {
    if home.is_bound && scenario.flaw != Flaw::OnlyPrepareChecks {
        return scenario.permitted(home.head);
    }
    Some(scenario.orders[home.head].members)
}
