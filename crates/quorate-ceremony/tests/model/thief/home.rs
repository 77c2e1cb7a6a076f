//! The disk of one honest identity. An order's position also names its epoch.

use crate::world::{Public, Rules};
use quorate_ceremony::Receiving;
use quorate_types::EpochName;
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Home {
    pub(super) node: usize,
    /// The newest order that it knows, with that order's roster.
    pub(super) head: usize,
    /// Whether it has the scenario's restriction.
    pub(super) is_bound: bool,
    /// Whether it has prepared an attempt of the thief under `head`, which will never finish.
    pub(super) is_lured: bool,
    history: Rules,
}

impl Home {
    /// An empty home, as a renewal makes it.
    pub(super) fn new(node: usize, head: usize) -> Self {
        Self { node, head, is_bound: false, is_lured: false, history: Rules::default() }
    }

    /// A member of the genesis.
    pub(super) fn founder(node: usize, has_share: bool) -> Self {
        let mut home = Self::new(node, 0);
        home.begin(0);
        if has_share {
            home.receive(0);
        }
        home.retire(0);
        home
    }

    pub(super) fn learn(&mut self, order: usize) {
        if order > self.head {
            (self.head, self.is_lured) = (order, false);
        }
    }

    /// Step 1, with the record of the parent.
    pub(super) fn prepare(&mut self, order: usize, is_in_parent: bool) {
        self.learn(order);
        self.history.put_in_force(name(order - 1), is_in_parent);
        if !self.has_secrets(order) {
            self.begin(order);
        }
    }

    /// Every node counts as having dealt, since its ceremony key then lasts longest.
    fn begin(&mut self, order: usize) {
        let Public { epoch, parent } = public(order);
        if self.history.descends(epoch.number, parent) {
            self.history.prepare(epoch.number, parent, false).expect("few attempts");
            assert!(self.history.deal(epoch.number));
        }
    }

    /// Step 3.
    pub(super) fn receive(&mut self, order: usize) {
        let in_force = self.in_force().map(public);
        let receives = match self.history.receiving(&public(order), in_force.as_ref()) {
            Receiving::Always => true,
            Receiving::UnderNewestOrder => self.head == order,
            Receiving::Never => false,
        };
        if receives && self.history.receive(name(order)) {
            self.history.retire(name(order), true);
        }
    }

    /// Step 5, which also stands for step 4.
    pub(super) fn retire(&mut self, order: usize) {
        self.learn(order);
        self.history.put_in_force(name(order), true);
    }

    pub(super) fn in_force(&self) -> Option<usize> {
        self.history.in_force.map(|epoch| epoch.number as usize - 1)
    }

    /// The epoch whose share it would deal.
    pub(super) fn dealable(&self) -> Option<usize> {
        self.in_force().filter(|order| self.history.holds_active(name(*order)))
    }

    pub(super) fn has_share(&self, order: usize) -> bool {
        self.history.live(name(order).number).is_some_and(|live| live.epoch.is_some())
    }

    /// Whether it has the share of an epoch, or the ceremony key that opens it.
    pub(super) fn has_secrets(&self, order: usize) -> bool {
        self.history.is_live(name(order).number)
    }
}

impl Hash for Home {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let mut word = self.node << 8 | self.head << 4 | self.in_force().map_or(0, |at| at + 1);
        word = word << 2 | usize::from(self.is_bound) << 1 | usize::from(self.is_lured);
        for live in &self.history.live {
            let flags = usize::from(live.epoch.is_some()) << 1 | usize::from(live.active);
            word = word << 8 | (live.number as usize) << 2 | flags;
        }
        state.write_usize(self.history.live.len());
        state.write_usize(word);
    }
}

fn name(order: usize) -> EpochName {
    EpochName { number: order as u64 + 1, bundle: quorate_types::Hash::default() }
}

fn public(order: usize) -> Public {
    Public { epoch: name(order), parent: order.checked_sub(1).map(name) }
}
