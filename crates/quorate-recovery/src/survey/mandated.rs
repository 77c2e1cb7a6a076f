//! Drops the holders' orders that no node can have taken.
//!
//! Nodes judge such an order by more than its signatures, and they are gone. Whoever wrote the backup
//! folder could add one, so a recovery repeats the checks that the other orders allow, unless the
//! nodes have acknowledged it.

use super::{Survey, proof::Evidence};
use crate::reinstated::binding;
use quorate_types::{
    Action, Grantee, GroupName, Hash, KeyName, SetAccess, VerifiedOrder,
    authority::{
        meet::{effect, meet},
        proof::stated_effect,
    },
    mandate::Mandate,
};
use std::collections::BTreeSet;

impl Survey {
    pub(super) fn drop_exceeding_orders(&mut self) {
        let born: BTreeSet<Hash> =
            self.versions.values().map(|version| version.birth().order().hash()).collect();
        let groups: Vec<_> = self.orders().filter_map(VerifiedOrder::group).cloned().collect();
        let was_member = |group: &GroupName, client: &quorate_crypto::PublicKey| {
            groups.iter().any(|known| known.name == *group && known.contains(client))
        };
        self.doubts.unbelieved_orders += self.drop_orders(|survey, order| {
            !born.contains(&order.hash())
                && survey.evidence(order) != Evidence::Proven
                && survey.exceeds(order, &was_member).unwrap_or(false)
        });
    }

    /// Returns `None` for an operators' order, and for one about a key that is not recovered.
    fn exceeds(
        &self,
        order: &VerifiedOrder,
        was_member: &dyn Fn(&GroupName, &quorate_crypto::PublicKey) -> bool,
    ) -> Option<bool> {
        let (warrant, action) = (order.warrant()?, &order.order().action);
        let (mandate, name) = (warrant.mandate(), action.key()?);
        let oldest = self.versions_of(name).next()?.birth().order();
        // Operators may have ordered every version that is left of a holder's key.
        let mut foundings = self.foundings(name);
        foundings.retain(|founding| self.evidence(founding) != Evidence::Unapplied);
        foundings.extend(foundings.is_empty().then_some(oldest));
        let is_own = |founding: &&VerifiedOrder| {
            founding.warrant().is_some_and(|warrant| warrant.mandate().prefix == mandate.prefix)
        };
        if !foundings.iter().all(is_own) {
            return Some(true);
        }
        let Some((subject, revision)) = action.revises() else { return Some(false) };
        let number = |other: &VerifiedOrder| {
            other.order().action.revises().filter(|(of, _)| *of == subject).map(|(_, at)| at)
        };
        let is_earlier = |o: &&VerifiedOrder| number(o).is_some_and(|number| number < revision);
        let theirs: Vec<_> =
            self.orders_of(name).filter(|o| !o.is_mandated()).filter(is_earlier).collect();
        let newest = theirs.iter().max_by_key(|o| number(o)).map(|o| binding(o.order()));
        let newest = newest.as_ref();
        Some(match (action, newest) {
            // The meet has all that either disables or demands.
            (Action::SetKeyState(_), Some(newest)) => meet(action, newest) != *action,
            (Action::SetAccess(access), _) => {
                let has_withdrawn = theirs.iter().any(|o| stated_effect(o.order()).withdraws);
                newest.is_some_and(|newest| has_withdrawn && effect(newest, action).gives)
                    || !self.is_in_reach(name, access, was_member)
            }
            _ => false,
        })
    }

    /// Returns whether a mandate of the key, or operators, could have named every grantee.
    fn is_in_reach(
        &self,
        name: &KeyName,
        access: &SetAccess,
        was_member: &dyn Fn(&GroupName, &quorate_crypto::PublicKey) -> bool,
    ) -> bool {
        let allows = |mandate: &Mandate, to: &Grantee| {
            mandate.holder.matches(to)
                || mandate.grant_within.as_ref().is_some_and(|within| match to {
                    Grantee::Group(group) => group == within,
                    Grantee::Client { client, .. } => was_member(within, client),
                })
        };
        let names = |order: &VerifiedOrder, to: &Grantee| match (order.warrant(), to) {
            (Some(warrant), _) => allows(warrant.mandate(), to),
            (None, Grantee::Client { client, .. })
                if order.create_key().is_some_and(|create| create.grant(client).is_some()) =>
            {
                true
            }
            (None, _) => order.access().is_some_and(|a| a.grants.iter().any(|g| g.to.matches(to))),
        };
        access.grants.iter().all(|grant| self.orders_of(name).any(|order| names(order, &grant.to)))
    }
}
