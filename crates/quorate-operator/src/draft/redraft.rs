//! Makes the change of a dropped order again, on the value that holds today.
//!
//! An order states a whole value, so repeating it would undo the order that overtook it.

use crate::{
    draft::{
        Admin, AdminError,
        values::{sort_group, sort_state},
    },
    read::{CoolingOff, Waiting},
};
use quorate_board::{
    Notice,
    cooling::{Announcement, Stage},
};
use quorate_types::{
    Action, Hash, KeyGrant, Order, RequiredClaim, Roster, SetAccess, SetGroup, SetKeyState,
    VerifiedOrder,
    authority::{
        Lineage,
        belief::is_by_newest_operators,
        lineage::prefix,
        meet::{effect, meet},
    },
    history::Topic,
};

impl Admin<'_> {
    /// Drafts a new order with the change of a dropped one about grants, a group or a key's state. All
    /// that the dropped order left alone stays as it is today. The new one needs its own signatures and
    /// its own wait.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] for any other order, or if nothing would change.
    pub async fn redraft(&self, dropped: &Waiting) -> Result<Order, AdminError> {
        let refusal = |why: &str| AdminError::Invalid(format!("{}: {why}", dropped.line()));
        if dropped.stage != Stage::Overtaken {
            return Err(refusal("only an overtaken or expired order is made again"));
        }
        let other_kind = || refusal("give it with its own command");
        let order = self.verified(dropped).ok_or_else(other_kind)?;
        let order = order.order();
        let (subject, _) = order.action.revises().ok_or_else(other_kind)?;
        let history = self.operator.history(Topic::subject(&order.action).as_slice()).await?;
        let state = self.operator.cooling_off().await?;
        let before = self.value_before(order, &history, &state).ok_or_else(other_kind)?;
        let current = self.operator.current(&subject).await?;
        let value = carry_over([&before, &order.action], &current.value).ok_or_else(other_kind)?;
        if value == current.value && !current.is_forked() {
            return Err(refusal("its change is in effect by now"));
        }
        let action = value.with_revision(current.next_revision());
        Ok(self.operator.draft_change(&current, action, self.life))
    }

    /// Returns the value that an order's signers saw. The withdrawals of other orders may have narrowed
    /// it, and the order may give those back.
    pub(crate) fn value_before(
        &self,
        order: &Order,
        history: &[VerifiedOrder],
        state: &CoolingOff,
    ) -> Option<Action> {
        let merges = Lineage::from_order(order).map(|lineage| lineage.merges).unwrap_or_default();
        let is_merged = |hash: &Hash| merges.contains(&prefix(hash));
        let announced = state.orders.iter().filter(|other| is_merged(&other.order));
        let listed = history.iter().filter(|other| is_merged(&other.hash())).cloned();
        let merged = listed.chain(announced.filter_map(|other| self.verified(other)));
        // An order also dismisses those of former operators, which have narrowed nothing.
        let cluster = self.operator.cluster();
        let merged = merged.filter(|other| is_by_newest_operators(&cluster, other));
        Some(
            merged.fold(base_value(order, history)?, |value, other| {
                meet(&value, &other.order().action)
            }),
        )
    }

    pub(crate) fn verified(&self, waiting: &Waiting) -> Option<VerifiedOrder> {
        let Notice::Announcement(Announcement::Order(signed)) = waiting.posting.as_ref()?.notice()
        else {
            return None;
        };
        VerifiedOrder::verify(&self.operator.cluster(), signed).ok()
    }
}

/// Returns the value that an order follows. `history` has its subject's orders, oldest first.
fn base_value(order: &Order, history: &[VerifiedOrder]) -> Option<Action> {
    if order.predecessor != Hash::default() {
        let before = history.iter().find(|other| other.hash() == order.predecessor)?;
        return Some(before.order().action.clone());
    }
    Some(match &order.action {
        Action::SetGroup(group) => Action::SetGroup(SetGroup::initial(group.name.clone())),
        Action::SetKeyState(state) => Action::SetKeyState(SetKeyState::initial(state.name.clone())),
        _ => {
            let mut earlier =
                history.iter().rev().filter(|o| o.order().issued_at <= order.issued_at);
            let grants =
                |o: &VerifiedOrder| Some(SetAccess::initial(o.create_key()?, o.order().issued_at));
            Action::SetAccess(earlier.find_map(grants)?)
        }
    })
}

/// Applies the difference between two values to a third; `None` unless all are of one kind.
pub(crate) fn carry_over([before, after]: [&Action; 2], onto: &Action) -> Option<Action> {
    let mut value = onto.clone();
    match (before, after, &mut value) {
        (Action::SetAccess(a), Action::SetAccess(b), Action::SetAccess(access)) => {
            let today = std::mem::take(&mut access.grants);
            let mut grants = today.clone();
            entries([&a.grants, &b.grants], &mut grants, |x, y| x.to.matches(&y.to));
            // The order's own withdrawals have acted, and may have ended a grant that it changes.
            let withdraws = effect(before, after).withdraws;
            grants.retain_mut(|grant| {
                let find =
                    |list: &[KeyGrant]| list.iter().find(|g| g.to.matches(&grant.to)).cloned();
                match (find(&a.grants), find(&b.grants), find(&today)) {
                    (Some(old), Some(new), Some(now)) => *grant = terms([&old, &new], now),
                    (Some(_), Some(_), None) => return withdraws,
                    _ => {}
                }
                true
            });
            grants.into_iter().for_each(|grant| access.put(grant));
        }
        (Action::SetGroup(a), Action::SetGroup(b), Action::SetGroup(group)) => {
            entries([&a.members, &b.members], &mut group.members, |x, y| x.client == y.client);
            entries([&a.issuers, &b.issuers], &mut group.issuers, |x, y| x.key == y.key);
            sort_group(group);
        }
        (Action::SetKeyState(a), Action::SetKeyState(b), Action::SetKeyState(state)) => {
            entries([&a.tags, &b.tags], &mut state.tags, |x, y| x.name == y.name);
            entries([&a.aliases, &b.aliases], &mut state.aliases, PartialEq::eq);
            field([&a.description, &b.description], &mut state.description);
            field([&a.disabled, &b.disabled], &mut state.disabled);
            field([&a.deletion, &b.deletion], &mut state.deletion);
            sort_state(state);
        }
        _ => return None,
    }
    Some(value)
}

/// Applies the difference between two grants of one grantee to a third.
fn terms([a, b]: [&KeyGrant; 2], mut grant: KeyGrant) -> KeyGrant {
    field([&a.until, &b.until], &mut grant.until);
    field([&a.operations, &b.operations], &mut grant.operations);
    field([&a.required, &b.required], &mut grant.required);
    field([&a.limits.per_minute, &b.limits.per_minute], &mut grant.limits.per_minute);
    field([&a.limits.per_day, &b.limits.per_day], &mut grant.limits.per_day);
    let today = grant.claims.clone();
    entries([&a.claims, &b.claims], &mut grant.claims, |x, y| x.name() == y.name());
    for claim in &mut grant.claims {
        if let Some(merged) = callers(claim.name(), [&a.claims, &b.claims, &today]) {
            *claim = merged;
        }
    }
    grant.claims.sort();
    grant
}

/// Applies the difference between the values that two grants accept for a claim to a third. `None`
/// unless all three and the result list values, since a claim without values accepts any.
fn callers(name: &str, grants: [&Vec<RequiredClaim>; 3]) -> Option<RequiredClaim> {
    let [before, after, today] = grants.map(|claims| {
        let claim = claims.iter().find(|claim| claim.name() == name)?;
        Some(claim.values().to_vec()).filter(|values| !values.is_empty())
    });
    let (before, after, mut values) = (before?, after?, today?);
    entries([&before, &after], &mut values, PartialEq::eq);
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    RequiredClaim::new(name, &values).ok()
}

/// Returns whether a roster has all that distinguishes the second of two others from the first.
pub(crate) fn has_change([a, b]: [&Roster; 2], roster: &Roster) -> bool {
    let mut changed = roster.clone();
    entries([&a.nodes, &b.nodes], &mut changed.nodes, PartialEq::eq);
    entries([&a.operators, &b.operators], &mut changed.operators, PartialEq::eq);
    entries([&a.coordinators, &b.coordinators], &mut changed.coordinators, PartialEq::eq);
    field([&a.quorum, &b.quorum], &mut changed.quorum);
    changed == *roster
}

fn entries<T: Clone + PartialEq>(
    [before, after]: [&Vec<T>; 2],
    onto: &mut Vec<T>,
    is_same: impl Fn(&T, &T) -> bool,
) {
    let has = |list: &[T], entry: &T| list.iter().any(|other| is_same(other, entry));
    onto.retain(|entry| !has(before, entry) || has(after, entry));
    for changed in after.iter().filter(|entry| !before.contains(entry)) {
        match onto.iter_mut().find(|entry| is_same(entry, changed)) {
            Some(entry) => entry.clone_from(changed),
            None => onto.push(changed.clone()),
        }
    }
}

fn field<T: Clone + PartialEq>([before, after]: [&T; 2], onto: &mut T) {
    if before != after {
        onto.clone_from(after);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Grantee;

    fn grants(groups: &str) -> Action {
        let grant = |name: &str| KeyGrant::new(Grantee::Group(name.parse().unwrap()));
        let grants = groups.split(' ').map(grant).collect();
        Action::SetAccess(SetAccess { name: "payroll".parse().unwrap(), revision: 1, grants })
    }

    #[test]
    fn redraft_keeps_what_happened_meanwhile() {
        // The dropped order gave c in place of b. Meanwhile a has lost its grant, and d has got one.
        let value = carry_over([&grants("a b"), &grants("a c")], &grants("b d"));
        assert_eq!(value, Some(grants("c d")));
    }

    #[test]
    fn redraft_keeps_newer_terms_of_the_same_grant() {
        let teams = |values: &[&str], per_day: Option<u32>| {
            let mut grant = KeyGrant::new(Grantee::Group("web".parse().unwrap()));
            grant.claims = vec![RequiredClaim::new("team", values).unwrap()];
            grant.limits.per_day = per_day;
            let name = "payroll".parse().unwrap();
            Action::SetAccess(SetAccess { name, revision: 1, grants: vec![grant] })
        };
        let (before, dropped) = (teams(&["x"], None), teams(&["a", "x"], None));
        let value = carry_over([&before, &dropped], &teams(&["b", "x"], Some(5)));
        assert_eq!(value, Some(teams(&["a", "b", "x"], Some(5))));
        // A further caller does not bring back a grant that was withdrawn meanwhile.
        assert_eq!(carry_over([&before, &dropped], &grants("d")), Some(grants("d")));
    }
}
