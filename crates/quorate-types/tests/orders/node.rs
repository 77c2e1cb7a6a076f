//! One node's value of a subject, and the calls of the rules by which it changes.

use crate::{Memo, bits, fixtures::NOW, has, history::History, set_of};
use quorate_types::{
    Millis, VerifiedOrder,
    authority::{
        Holds, Link, Value,
        proof::{Admission, admission},
        value::descends,
        verdict::{Standing, Verdict, judge},
    },
};

/// What a node has stored. Orders are positions in a [`History`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Node {
    pub(crate) has_seal: bool,
    pub(crate) base: Option<usize>,
    pub(crate) narrowing: u16,
    /// The orders that it has taken and still believes.
    pub(crate) stored: u16,
    /// Those of them that were the base, or an ancestor of it.
    pub(crate) applied: u16,
}

impl Node {
    pub(crate) fn sealed() -> Self {
        Self { has_seal: true, ..Self::default() }
    }

    pub(crate) fn holds(&self, order: usize) -> Holds {
        match (has(self.stored, order), has(self.narrowing, order)) {
            (false, _) => Holds::No,
            (true, true) => Holds::Withdrawals,
            (true, false) => Holds::Whole,
        }
    }
}

/// The circumstances under which an order reaches a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Arrival {
    Fresh,
    Expired,
    /// Expired, with `t` acknowledgements.
    Vouched,
}

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Mutant {
    /// `t` acknowledgements admit an order that the seal does not have.
    VouchersOutrankSeal,
    /// A seal leaves the stored value as it is.
    SealVoidsNothing,
    /// A seal takes the base back, but not the end that it put to other orders.
    SealRestoresOnlyBase,
    /// The highest revision counts alone.
    HighestRevisionWins,
    /// An expired order changes nothing.
    WithdrawalsExpire,
    /// A cancellation that does not become the base changes nothing.
    CancellationsDoNotNarrow,
    /// A deletion that does not become the base stops no use.
    DeletionsDoNotNarrow,
    /// An expired order is taken whole if it states that it gives nothing.
    StatedEffectSuffices,
    /// A base that is replaced in a fork narrows the value, even if it only gives.
    FormerBaseAlwaysNarrows,
}

pub(crate) struct Rules {
    pub(crate) history: History,
    pub(crate) mutant: Option<Mutant>,
    admissions: Memo<(bool, usize, Arrival), Option<Admission>>,
    steps: Memo<(Node, usize, bool), Node>,
    served: Memo<(Option<usize>, u16), u8>,
}

impl Rules {
    pub(crate) fn new(history: History, mutant: Option<Mutant>) -> Self {
        Self { history, mutant, admissions: Memo::new(), steps: Memo::new(), served: Memo::new() }
    }

    pub(crate) fn deliver(&self, node: Node, order: usize, arrival: Arrival) -> Node {
        if node.holds(order) == Holds::Whole {
            return node;
        }
        let may_give = match self.admission(node.has_seal, order, arrival) {
            Some(Admission::Whole) => true,
            Some(Admission::Withdrawals) => false,
            _ => return node,
        };
        self.take(node, order, may_give)
    }

    /// Gives the node the sealing roster. It puts aside what it no longer believes.
    pub(crate) fn seal(&self, node: Node) -> Node {
        let mut next = Node { has_seal: true, ..node };
        if self.is(Mutant::SealVoidsNothing) {
            return next;
        }
        let belief = self.history.views[1].belief();
        next.stored = set_of(bits(node.stored).filter(|o| belief.order(&self.entry(*o).order)));
        next.applied &= next.stored;
        if let Some(void) = node.base.filter(|base| !has(next.stored, *base)) {
            next.narrowing |= 1 << void;
            next.base = bits(next.applied).max_by_key(|order| self.entry(*order).link.rank());
            next.narrowing &= !set_of(next.base);
            if !self.is(Mutant::SealRestoresOnlyBase) {
                next = bits(next.stored).fold(next, |next, order| self.take(next, order, false));
            }
        }
        next
    }

    /// Returns the uses for which the node answers.
    pub(crate) fn served(&self, node: &Node) -> u8 {
        self.served.get((node.base, node.narrowing), || {
            let mut value = self.value(node);
            if self.is(Mutant::DeletionsDoNotNarrow) {
                let deletes = |link: &Link| self.history.deletes(self.content(link));
                value.narrowing.retain(|link| !deletes(link));
            }
            History::served(&value.allowed(&self.history.action(0, self.history.content(None))))
        })
    }

    /// Returns the deletion to which the node would consent.
    pub(crate) fn deletion(&self, node: &Node) -> Option<usize> {
        let deletes = self.history.deletes(self.history.content(node.base));
        node.base.filter(|_| deletes && node.narrowing == 0)
    }

    /// Returns `None` for an order under a roster that the node lacks.
    fn admission(&self, has_seal: bool, order: usize, arrival: Arrival) -> Option<Admission> {
        self.admissions.get((has_seal, order, arrival), || {
            let view = &self.history.views[usize::from(has_seal)];
            let order =
                VerifiedOrder::verify(&view.cluster, self.entry(order).order.signed()).ok()?;
            let now = if arrival == Arrival::Fresh { NOW } else { NOW.plus(2 * Millis::DAY) };
            let is_vouched = arrival == Arrival::Vouched;
            let gives = quorate_types::authority::proof::stated_effect(order.order()).gives;
            Some(match admission(&view.cluster, view.belief(), &order, now, is_vouched) {
                _ if is_vouched && self.is(Mutant::VouchersOutrankSeal) => Admission::Whole,
                Admission::Withdrawals if self.is(Mutant::WithdrawalsExpire) => Admission::Unproven,
                Admission::Withdrawals if !gives && self.is(Mutant::StatedEffectSuffices) => {
                    Admission::Whole
                }
                admission => admission,
            })
        })
    }

    fn take(&self, node: Node, order: usize, may_give: bool) -> Node {
        self.steps.get((node, order, may_give), || {
            let history = &self.history;
            // An order that a seal has put aside can still narrow the value.
            let known = node.stored | node.narrowing;
            let lookup = |start: &[u8]| Some(self.entry(history.find(known, start)?).link.clone());
            let (link, initial) =
                (&self.entry(order).link, history.action(0, history.content(None)));
            let value = self.value(&node);
            let before = value.base.clone();
            let admission = if may_give { Admission::Whole } else { Admission::Withdrawals };
            let (mut value, verdict) =
                judge(&value, link, Standing::new(admission), &initial, &lookup);
            let narrows = matches!(verdict, Verdict::Narrows { .. });
            let is_lost = self.is(Mutant::CancellationsDoNotNarrow) && history.cancels(order);
            match verdict {
                Verdict::Refused => return node,
                Verdict::Narrows { .. } if is_lost => return node,
                Verdict::Applies if self.is(Mutant::HighestRevisionWins) => value.narrowing.clear(),
                _ => {}
            }
            if self.is(Mutant::FormerBaseAlwaysNarrows) {
                let base = value.base.clone();
                let is_replaced = |old: &Link| base.iter().any(|b| descends(b, old, &lookup));
                let former = self.value(&node).narrowing.into_iter().chain(before);
                value.narrowing.extend(former.filter(|old| !is_replaced(old)));
            }
            Node {
                has_seal: node.has_seal,
                base: value.base.as_ref().map(|link| self.position(link)),
                narrowing: set_of(value.narrowing.iter().map(|link| self.position(link))),
                stored: node.stored | 1 << order,
                applied: node.applied | u16::from(!narrows) << order,
            }
        })
    }

    fn value(&self, node: &Node) -> Value {
        let link = |order| self.entry(order).link.clone();
        Value { base: node.base.map(link), narrowing: bits(node.narrowing).map(link).collect() }
    }

    fn entry(&self, order: usize) -> &crate::history::Entry {
        &self.history.entries[order]
    }

    fn position(&self, link: &Link) -> usize {
        self.history.find(u16::MAX, &link.hash.0).unwrap()
    }

    fn content(&self, link: &Link) -> u8 {
        self.history.content(Some(self.position(link)))
    }

    fn is(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }
}
