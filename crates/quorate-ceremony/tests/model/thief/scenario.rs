//! What a run is about: the orders, the thief's start, a restriction, and the rule that is broken.

/// Identities, one bit each. Nodes are 1 to 7, and each has one [`successor`].
pub(super) type Set = u16;

const MACHINES: usize = 8;

/// The most orders of a scenario, with the genesis.
pub(super) const MAX_ORDERS: usize = 4;

/// The second identity on a node's machine, which has the same index.
pub(super) fn successor(node: usize) -> usize {
    node + MACHINES
}

pub(super) fn set(nodes: &[usize]) -> Set {
    nodes.iter().fold(0, |set, node| set | 1 << node)
}

pub(super) fn nodes(set: Set) -> impl Iterator<Item = usize> {
    (0..2 * MACHINES).filter(move |node| set >> node & 1 == 1)
}

pub(super) fn count(set: Set) -> usize {
    set.count_ones() as usize
}

/// Both identities on each machine that has one of these.
pub(super) fn machines(set: Set) -> Set {
    set | set.swap_bytes()
}

/// The terms of an order. Its members are also its roster, and it serves as a schedule of refreshes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Order {
    pub(super) members: Set,
    pub(super) t: usize,
    pub(super) q: usize,
}

/// A decision that reaches the nodes one by one, and forbids some dealings.
#[derive(Clone, Copy, Debug)]
pub(super) enum Restriction {
    /// Nobody deals to a committee with one of these suspects.
    Halt(Set),
    /// Nobody deals to a committee with `t` members beside these own nodes.
    Owner(Set),
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    None,
    /// A renewal begins although fewer than `t` other members prove their shares.
    BeginsWithoutProofs,
    /// Operators take a new identity on the signature of the old one.
    OldIdentityVouches,
    /// The reports of `n − t + 1` nodes close a committee, or confirm a restriction.
    FewReportsSuffice,
    /// A node reports a committee as closed while it has a ceremony key of it.
    ReportOmitsCeremonyKeys,
    /// A committee closes although an old home is not erased.
    OldHomeIsKept,
    /// An old home is erased before the next epoch has a record.
    ErasesBeforeRecord,
    /// The deal step does not check the restriction again.
    OnlyPrepareChecks,
    /// A halt permits a list of receivers that leaves the suspects out.
    HaltLooksAtList,
    /// The owner's rule counts against the threshold of the parent.
    ShapeTakesOldThreshold,
    /// Whoever has the index of an own node counts as one.
    OwnByIndex,
    /// A new node gets a share before it has the restriction.
    SuccessorLacksRule,
    /// "Has needed your nodes since its creation" looks only at epochs with a record.
    AccountOmitsFailedMoves,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    /// The genesis, then the orders that operators may sign, each once the last has its record.
    pub(super) orders: Vec<Order>,
    /// The members that have dealt in the genesis, and missed their share.
    pub(super) missed: Set,
    /// The identities that the thief has at the start, with outdated shares.
    pub(super) copied: Set,
    /// The copied identities without a running process.
    pub(super) stopped: Set,
    /// Without one, the thief copies whatever the claim about renewals allows.
    pub(super) restriction: Option<Restriction>,
    pub(super) flaw: Flaw,
}

impl Scenario {
    pub(super) fn born(n: usize, t: usize, q: usize) -> Self {
        let orders = vec![Order { members: (1 << (n + 1)) - 2, t, q }];
        Self { orders, missed: 0, copied: 0, stopped: 0, restriction: None, flaw: Flaw::None }
    }

    /// Adds a move to the successors of these nodes, with `q = n`.
    pub(super) fn replace(mut self, nodes: &[usize]) -> Self {
        let last = self.orders[self.orders.len() - 1];
        let members = last.members ^ machines(set(nodes));
        self.orders.push(Order { members, q: count(members), ..last });
        self
    }

    /// Adds a move to another threshold.
    pub(super) fn threshold(mut self, t: usize) -> Self {
        self.orders.push(Order { t, ..self.orders[self.orders.len() - 1] });
        self
    }

    pub(super) fn missed_by(self, node: usize) -> Self {
        Self { missed: set(&[node]), ..self }
    }

    pub(super) fn copied(self, nodes: &[usize]) -> Self {
        Self { copied: set(nodes), ..self }
    }

    pub(super) fn stopped(self, nodes: &[usize]) -> Self {
        Self { stopped: set(nodes), ..self }
    }

    pub(super) fn halt(self, suspects: &[usize]) -> Self {
        Self { restriction: Some(Restriction::Halt(set(suspects))), ..self }
    }

    pub(super) fn owner(self, own: &[usize]) -> Self {
        Self { restriction: Some(Restriction::Owner(set(own))), ..self }
    }

    pub(super) fn with(self, flaw: Flaw) -> Self {
        Self { flaw, ..self }
    }

    /// The identities whose nodes the thief runs: under the owner's rule, all but the own ones.
    pub(super) fn hostile(&self) -> Set {
        match self.restriction {
            Some(Restriction::Owner(own)) => !own,
            _ => 0,
        }
    }

    /// Whether an order would give `t` shares to outside nodes.
    pub(super) fn breaks_shape(&self, order: usize) -> bool {
        count(self.orders[order].members & self.hostile()) >= self.orders[order].t
    }

    /// The receivers to which a node that has the restriction deals under an order, if any.
    pub(super) fn permitted(&self, order: usize) -> Option<Set> {
        let Order { members, t, q } = self.orders[order];
        match self.restriction {
            None => Some(members),
            Some(Restriction::Halt(suspects)) if self.flaw == Flaw::HaltLooksAtList => {
                Some(members & !suspects).filter(|list| count(*list) >= q)
            }
            Some(Restriction::Halt(suspects)) => (members & suspects == 0).then_some(members),
            Some(Restriction::Owner(own)) => {
                let own = if self.flaw == Flaw::OwnByIndex { machines(own) } else { own };
                let old_t = self.orders[order.saturating_sub(1)].t;
                let t = if self.flaw == Flaw::ShapeTakesOldThreshold { old_t } else { t };
                (count(members & !own) < t).then_some(members)
            }
        }
    }

    /// Whether the reports of these nodes suffice for an order's members.
    pub(super) fn suffice(&self, reports: Set, order: usize) -> bool {
        let Order { members, t, .. } = self.orders[order];
        let spared = if self.flaw == Flaw::FewReportsSuffice { t - 1 } else { 0 };
        count(members & !reports) <= spared
    }
}
