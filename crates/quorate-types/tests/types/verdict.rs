//! The verdict on arbitrary trees of orders, which arrive in any sequence and with any standing.

use crate::authority::{any_access, any_group, any_state, is_within, link, permitted};
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
};
use quorate_types::{
    Action, Hash, Order,
    authority::{
        Lineage, Link, Value,
        meet::effect,
        proof::{Admission, stated_effect},
        verdict::{Fit, Standing, Verdict, judge},
    },
};

/// A node or a recovery.
#[derive(Clone, Debug)]
struct Party {
    initial: Action,
    value: Value,
    stored: Vec<Link>,
}

impl Party {
    fn new(initial: &Action) -> Self {
        Self { initial: initial.clone().with_revision(0), value: Value::default(), stored: vec![] }
    }

    fn after(&self, order: &Link, standing: Standing) -> (Self, Verdict) {
        let find = |start: &[u8]| self.stored.iter().find(|l| l.hash.0.starts_with(start)).cloned();
        let (value, verdict) = judge(&self.value, order, standing, &self.initial, &find);
        let mut next = Self { value, ..self.clone() };
        next.stored.extend(verdict.is_stored().then(|| order.clone()));
        (next, verdict)
    }

    fn allowed(&self) -> Action {
        self.value.allowed(&self.initial)
    }

    /// Returns the order that an honest command drafts on `parent`.
    fn draft(&self, number: usize, parent: Option<&Link>, value: &Action) -> Link {
        let action = value.clone().with_revision(parent.map_or(0, |p| p.rank().revision) + 1);
        let effect = effect(parent.map_or(&self.initial, |p| &p.order.action), &action);
        let nonce = Lineage { effect, merges: Vec::new() }.to_nonce([0; 6]);
        let predecessor = parent.map(|parent| parent.hash).unwrap_or_default();
        let order = Order { nonce, predecessor, action, ..link(0, None, &[]).order };
        Link { hash: Hash([u8::try_from(number).unwrap() + 1; 32]), order }
    }
}

const WAITING: Standing = Standing { admission: Admission::Whole, must_wait: true, fit: Fit::Free };

fn any_values() -> impl Strategy<Value = Vec<Action>> {
    prop_oneof![vec(any_access(), 6), vec(any_group(), 6), vec(any_state(), 6)]
}

fn any_standing() -> impl Strategy<Value = Standing> {
    use Admission::{Unbelieved, Unproven, Whole, Withdrawals};
    let admission = select(vec![Whole, Whole, Whole, Withdrawals, Unproven, Unbelieved]);
    let fit = select(vec![Fit::Free, Fit::Free, Fit::Free, Fit::Fulfilled, Fit::Conflict]);
    (admission, prop::bool::weighted(0.3), fit).prop_map(|(admission, must_wait, fit)| Standing {
        admission,
        must_wait,
        fit,
    })
}

/// A party that has met some orders of a tree, and any order of that tree.
fn any_arrival() -> impl Strategy<Value = (Party, Link)> {
    let past = vec((any::<Index>(), any_standing()), 0..8);
    (any_values(), any::<[Index; 6]>(), past).prop_map(|(values, choices, past)| {
        let (mut party, mut orders) = (Party::new(&values[0]), Vec::<Link>::new());
        for (at, value) in values[1..].iter().enumerate() {
            orders.push(party.draft(at, orders.get(choices[at].index(at + 1)), value));
        }
        for (order, standing) in past {
            party = party.after(order.get(&orders), standing).0;
        }
        (party, choices[5].get(&orders).clone())
    })
}

proptest! {
    #[test]
    fn an_unproven_order_changes_nothing((party, order) in any_arrival(), rest in any_standing()) {
        for admission in [Admission::Unproven, Admission::Unbelieved] {
            let (next, verdict) = party.after(&order, Standing { admission, ..rest });
            prop_assert_eq!((&next.value, verdict), (&party.value, Verdict::Refused));
        }
    }

    #[test]
    fn a_verdict_states_what_has_changed((party, order) in any_arrival(), standing in any_standing()) {
        let (next, verdict) = party.after(&order, standing);
        if verdict == Verdict::Applies {
            prop_assert!(!standing.must_wait && standing.fit == Fit::Free);
            prop_assert_eq!(next.value.base.as_ref(), Some(&order));
        } else {
            prop_assert_eq!(&next.value.base, &party.value.base);
        }
        prop_assert!(verdict.is_stored() || next.value == party.value);
    }

    #[test]
    fn a_waiting_order_is_never_listed((party, order) in any_arrival()) {
        let (_, verdict) = party.after(&order, WAITING);
        let unlisted = [Verdict::Refused, Verdict::Narrows { has_lost: false }];
        prop_assert!(unlisted.contains(&verdict));
    }

    #[test]
    fn an_expired_order_gives_nothing((party, order) in any_arrival()) {
        let (next, verdict) = party.after(&order, Standing::new(Admission::Withdrawals));
        prop_assert!(verdict != Verdict::Applies || !effect(&party.allowed(), &next.allowed()).gives);
    }

    #[test]
    fn a_newer_withdrawal_acts_at_once((party, order) in any_arrival(), must_wait: bool) {
        let is_newer = party.value.base.as_ref().is_none_or(|base| base.rank() < order.rank());
        if is_newer && stated_effect(&order.order).withdraws {
            for admission in [Admission::Whole, Admission::Withdrawals] {
                let (next, _) = party.after(&order, Standing { must_wait, ..Standing::new(admission) });
                prop_assert!(is_within(&next.allowed(), &order.order.action));
            }
        }
    }

    #[test]
    fn a_loss_acts_and_a_gain_waits(values in any_values()) {
        let mut party = Party::new(&values[0]);
        for (at, value) in values[1..].iter().enumerate() {
            let order = party.draft(at, party.value.base.as_ref(), value);
            let both = permitted(&party.allowed()).into_iter().zip(permitted(value));
            let both: Vec<bool> = both.map(|(before, after)| before && after).collect();
            let (waiting, _) = party.after(&order, WAITING);
            prop_assert_eq!(permitted(&waiting.allowed()), both);
            prop_assert_eq!(&waiting.after(&order, WAITING).0.value, &waiting.value);
            party = waiting.after(&order, Standing::new(Admission::Whole)).0;
            prop_assert_eq!(&party.value, &Value { base: Some(order), narrowing: Vec::new() });
        }
    }
}
