//! Judges a holder's change of a key's state or grants, against what operators have ordered.

use super::{Objection, check_base, rule};
use crate::{
    access::{Access, mandates},
    records::{self, Read, index, values},
};
use quorate_board::mandate::{Revision, Ruling};
use quorate_recovery::reinstated;
use quorate_store::Store;
use quorate_types::{
    Action, Grantee, Hash, KeyName, Order, Revised, SetAccess, SetGroup, SetKeyState,
    authority::{
        Lineage,
        lineage::{MAX_MERGED, prefix},
        meet::{effect, meet},
        proof::stated_effect,
    },
    history::{Position, Topic},
    mandate::{Mandate, is_mandated},
};

/// The orders of a key that one scan lists.
const PAGE: usize = 1024;

/// Returns what a holder's next order about a subject builds on.
pub(crate) fn revision(store: &dyn Store, subject: &Revised) -> Read<Revision<Action>> {
    let value = values::read(store, subject)?;
    let mut merges = Vec::new();
    for link in &value.narrowing {
        // Only operators end a fork of which they have signed a side.
        let signed = records::order(store, &link.hash)?;
        merges.extend(signed.filter(|signed| is_mandated(&signed.0.body)).map(|_| link.hash));
    }
    merges.sort();
    merges.truncate(MAX_MERGED);
    let base = value.base.as_ref().map(|base| base.hash).unwrap_or_default();
    Ok(Revision { base, merges, value: value.allowed(&initial(store, subject)?) })
}

/// Returns a value before its first order. It comes from the chain, on which all nodes agree.
fn initial(store: &dyn Store, subject: &Revised) -> Read<Action> {
    Ok(match subject {
        Revised::KeyState(name) => Action::SetKeyState(SetKeyState::initial(name.clone())),
        Revised::Group(name) => Action::SetGroup(SetGroup::initial(name.clone())),
        Revised::Access(name) => {
            let signed = match mandates::newest_creation(store, name, |_| true)? {
                None => records::births(store, name)?.pop().map(|birth| birth.order),
                signed => signed,
            };
            let order = signed.as_ref().map(records::parse_order).transpose()?;
            let access = order.and_then(|order| {
                order.action.create_key().map(|create| SetAccess::initial(create, order.issued_at))
            });
            let none = || SetAccess { name: name.clone(), revision: 0, grants: Vec::new() };
            Action::SetAccess(access.unwrap_or_else(none))
        }
    })
}

/// Judges an order about the state or the grants of a key that is the mandate's own.
pub(super) fn judge(access: &Access, mandate: &Mandate, order: &Order) -> Result<(), Objection> {
    let (store, action) = (&*access.local.store, &order.action);
    let (Some((subject, number)), Some(name), Some(lineage)) =
        (action.revises(), action.key(), Lineage::from_order(order))
    else {
        return rule(Ruling::Outside, "the order revises no state and no grants");
    };
    let Revision { base, merges, value: before } = revision(store, &subject)?;
    check_base(store, name, base, &order.predecessor)?;
    if !lineage.merges.iter().all(|named| merges.iter().any(|hash| prefix(hash) == *named)) {
        return rule(Ruling::Behind, format!("the node knows no such fork of key {name}"));
    }
    // Nodes that get the order late rely on its stated effect.
    let (stated, actual) = (lineage.effect, effect(&before, action));
    let understates = actual.gives && !stated.gives
        || actual.withdraws && !stated.withdraws
        || actual.cancels && !stated.cancels;
    if understates || before.revises().map(|(_, before)| before) != number.checked_sub(1) {
        return rule(Ruling::Stale, format!("the order does not fit the present value of {name}"));
    }
    let operators = by_operators(store, name, &subject)?;
    match (&before, action) {
        (Action::SetKeyState(before), Action::SetKeyState(after)) => {
            check_state(before, after, &operators)?;
            let is_new = after.deletion != before.deletion;
            if is_new && after.is_quick(order.issued_at) && !mandate.quick_deletion {
                return rule(Ruling::Outside, "a deletion waits for 7 days at least");
            }
            Ok(())
        }
        (Action::SetAccess(before), Action::SetAccess(after)) => {
            check_grants(access, mandate, [before, after], &operators)
        }
        _ => rule(Ruling::Outside, "the order revises no state and no grants"),
    }
}

/// What operators have ordered about a subject.
#[derive(Default)]
struct Operators {
    /// Their orders of the highest revision: one, except in a fork.
    newest: Vec<Action>,
    has_withdrawn: bool,
}

/// Returns the hashes of the listed orders about a key.
pub(super) fn listed(store: &dyn Store, name: &KeyName) -> Read<Vec<Hash>> {
    let mut hashes = Vec::new();
    let (topic, mut after) = (Topic::Key(name.clone()), None::<Position>);
    loop {
        let page = index::positions(store, &topic, after, PAGE)?;
        hashes.extend(page.iter().map(|position| position.hash()));
        after = page.last().copied();
        if page.len() < PAGE {
            return Ok(hashes);
        }
    }
}

fn by_operators(store: &dyn Store, name: &KeyName, subject: &Revised) -> Read<Operators> {
    // An order that only narrows may be unlisted.
    let mut hashes: Vec<Hash> = values::narrowing(store, subject)?.iter().map(|l| l.hash).collect();
    hashes.extend(listed(store, name)?);
    let (mut operators, mut highest) = (Operators::default(), 0);
    for hash in hashes {
        let signed = records::order(store, &hash)?.filter(|signed| !is_mandated(&signed.0.body));
        let Some(order) = signed.as_ref().map(records::parse_order).transpose()? else { continue };
        let Some((_, number)) = order.action.revises().filter(|(of, _)| of == subject) else {
            continue;
        };
        operators.has_withdrawn |= stated_effect(&order).withdraws;
        if number > highest {
            (highest, operators.newest) = (number, Vec::new());
        }
        operators.newest.extend((number == highest).then(|| reinstated::binding(&order)));
    }
    Ok(operators)
}

fn check_state(
    before: &SetKeyState,
    after: &SetKeyState,
    operators: &Operators,
) -> Result<(), Objection> {
    let name = &after.name;
    let outside = |text: String| rule(Ruling::Outside, text);
    if !before.aliases.is_empty() {
        return outside(format!("operators have given key {name} an alias, so they set its state"));
    }
    if before.demands() != after.demands() {
        return outside("only operators change what a key demands".into());
    }
    if before.version_deletions() != after.version_deletions() {
        return outside("only operators delete single versions, or cancel that".into());
    }
    // A second date would count as the operators' confirmation that members are gone.
    if before.deletion.is_some() && after.deletion.is_some_and(|at| Some(at) != before.deletion) {
        return outside(format!("key {name} already awaits its deletion; cancel that first"));
    }
    let new = Action::SetKeyState(after.clone());
    for ordered in &operators.newest {
        if matches!(ordered, Action::SetKeyState(state) if state.deletion.is_some()) {
            return outside(format!("operators have ordered the deletion of key {name}"));
        }
        if matches!(meet(&new, ordered), Action::SetKeyState(both) if both.disabled != after.disabled)
        {
            return outside(format!("operators have disabled key {name}, and only they enable it"));
        }
    }
    Ok(())
}

fn check_grants(
    access: &Access,
    mandate: &Mandate,
    [before, after]: [&SetAccess; 2],
    operators: &Operators,
) -> Result<(), Objection> {
    let is_in_reach = |to: &Grantee| {
        mandate.holder.matches(to)
            || mandate.grant_within.as_ref().is_some_and(|within| match to {
                Grantee::Group(group) => group == within,
                Grantee::Client { client, .. } => access.groups.has(within, client),
            })
    };
    let has = |list: &SetAccess, to: &Grantee| list.grants.iter().any(|g| g.to.matches(to));
    let mut changed = after.clone();
    changed.grants.retain(|grant| !before.grants.contains(grant));
    if let Some(grant) = changed.grants.iter().find(|grant| !is_in_reach(&grant.to)) {
        return rule(Ruling::Outside, format!("the mandate allows no grant to {}", grant.to));
    }
    changed.grants.iter().try_for_each(|grant| check_name(access, mandate, before, &grant.to))?;
    let changed = Action::SetAccess(changed);
    for ordered in &operators.newest {
        let Action::SetAccess(theirs) = ordered else { continue };
        let mut removed = before.grants.iter().map(|g| &g.to).filter(|to| !has(after, to));
        if let Some(to) = removed.find(|to| !is_in_reach(to) && has(theirs, to)) {
            return rule(Ruling::Outside, format!("only operators withdraw the grant to {to}"));
        }
        if operators.has_withdrawn && effect(ordered, &changed).gives {
            let text = format!(
                "operators have withdrawn grants of key {}, so only they grant more",
                after.name
            );
            return rule(Ruling::Outside, text);
        }
    }
    Ok(())
}

/// Refuses a client's name that operators have not given. They grant other keys by such names, and
/// approvers read them.
fn check_name(
    access: &Access,
    mandate: &Mandate,
    before: &SetAccess,
    to: &Grantee,
) -> Result<(), Objection> {
    let Grantee::Client { client, name } = to else { return Ok(()) };
    let in_group = mandate.grant_within.as_ref().and_then(|g| access.groups.name_in(g, client));
    if *to == mandate.holder
        || in_group.as_ref() == Some(name)
        || before.grants.iter().any(|grant| grant.to == *to)
    {
        return Ok(());
    }
    let known = in_group.map_or_else(|| mandate.holder.to_string(), |n| format!("client {n}"));
    rule(Ruling::Outside, format!("operators call {client} {known}; grant to it under that name"))
}
