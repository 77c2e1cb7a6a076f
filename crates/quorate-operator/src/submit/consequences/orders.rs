//! The losses by orders about grants, groups, the states of keys, and clients.

use super::{Consequence, Onset, names, rules};
use crate::read::ListedSchedule;
use quorate_control::snapshot::Snapshot;
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Disabled, Grantee, KeyGrant, KeyName, KeyVersion, Operation, Order, Purpose, SetAccess,
    SetGroup, SetKeyState, Terms,
    authority::{meet::meet, proof::stated_effect},
    schedule::is_same_place,
};

/// Compares an order with the cluster that it meets, after any earlier steps of its plan.
pub(super) fn losses(
    [start, cluster]: [&Snapshot; 2],
    order: &Order,
    waits: bool,
) -> Vec<Consequence> {
    if let Action::RevokeClient { client } = &order.action {
        let unmet = rules::without_approvers(cluster, |a| a.key == *client, Onset::AtOnce);
        return [revocation(cluster, client), unmet].concat();
    }
    let Some((_, revision)) = order.action.revises() else { return Vec::new() };
    match cluster.setting_of(&order.action).map(|setting| &setting.served) {
        Some(before) if before.revises().is_some_and(|(_, held)| held < revision) => {
            let when = if waits { Onset::DespiteWait } else { Onset::AtOnce };
            // What an earlier step has given for the time of the plan is nobody's loss.
            let Some(first) = start.setting_of(&order.action) else { return Vec::new() };
            replacement(cluster, &meet(before, &first.served), &order.action, when)
        }
        None if stated_effect(order).withdraws => {
            let what = "ends, also during a cooling-off and after a veto";
            vec![Consequence::new("all that this withdraws", what, Onset::AtOnce)]
        }
        // The order has acted already, or never will.
        _ => Vec::new(),
    }
}

/// Returns the terms of an order that says where the newest version of an existing key lives.
pub(super) fn placement(order: &Order) -> Option<Terms<'_>> {
    let is_reshare = matches!(order.action, Action::Reshare(_));
    Terms::from_action(&order.action)
        .filter(|t| t.version == t.newest && (is_reshare || t.version != KeyVersion::FIRST))
}

/// Nodes hold a schedule of versions back where it would undo a move.
pub(super) fn paused_schedule(
    schedules: &[ListedSchedule],
    orders: &[&Order],
) -> Option<Consequence> {
    let rotate = schedules.iter().find_map(|listed| listed.order.as_ref()?.rotation())?;
    let is_renewed = orders.iter().any(|order| matches!(order.action, Action::RotateKey(_)));
    let mut places = orders.iter().copied().filter_map(placement);
    let differs = places.any(|terms| !is_same_place(terms.committee, &rotate.create.committee));
    (differs && !is_renewed).then(|| {
        let who = format!("the schedule of versions of {}", rotate.name());
        let what = "pauses if the key has moved, since it names other nodes or another threshold";
        Consequence::new(who, what, Onset::WithEffect)
            .with_remedy("afterwards run: quorate share schedule --ended")
    })
}

/// Compares a value with what nodes serve from the order's arrival on: its meet with the order.
pub(super) fn replacement(
    cluster: &Snapshot,
    before: &Action,
    after: &Action,
    when: Onset,
) -> Vec<Consequence> {
    match (before, &meet(before, after), after) {
        (Action::SetAccess(before), Action::SetAccess(both), Action::SetAccess(after)) => {
            access([before, both, after], cluster, when)
        }
        (Action::SetGroup(before), _, Action::SetGroup(after)) => {
            group(cluster, before, after, when)
        }
        (Action::SetKeyState(before), Action::SetKeyState(both), Action::SetKeyState(after)) => {
            state([before, both, after])
        }
        _ => Vec::new(),
    }
}

fn access(
    [before, both, after]: [&SetAccess; 3],
    cluster: &Snapshot,
    when: Onset,
) -> Vec<Consequence> {
    let (key, now, mut found) = (&before.name, cluster.now, Vec::new());
    let purpose = cluster.key(key).map(|key| key.newest().terms.purpose);
    let whole = format!("loses its grant of key {key}");
    for old in before.grants.iter().filter(|old| old.until.is_none_or(|end| now <= end)) {
        let [kept, new] =
            [both, after].map(|list| list.grants.iter().find(|g| g.to.matches(&old.to)));
        let Some(new) = new else {
            found.push(Consequence::new(&old.to, &whole, when));
            continue;
        };
        found.extend(callers(key, old, new, when));
        // A client may have a grant of its own and those of its groups, and any of them serves.
        let is_group = |to: &Grantee| matches!(to, Grantee::Group(_));
        let mut others = after.grants.iter().filter(|other| !other.to.matches(&old.to));
        let overlaps = others.any(|other| is_group(&other.to) || is_group(&old.to));
        let scope = if overlaps { " under this grant" } else { "" };
        let lost = conditions(old, new, purpose).into_iter();
        found.extend(
            lost.map(|how| {
                Consequence::new(&old.to, format!("can use key {key} {how}{scope}"), when)
            }),
        );
        if let Some(end) = new.until.filter(|end| old.until.is_none_or(|old| *end < old)) {
            found.push(Consequence::new(&old.to, &whole, Onset::At(end)));
        }
        // No request has two values for one entry of its context.
        let is_void = |kept: &KeyGrant| {
            kept.required.windows(2).any(|two| two[0].name == two[1].name && two[0].value.is_some())
        };
        if when == Onset::DespiteWait && kept.is_none_or(is_void) {
            let what = format!(
                "cannot use key {key} under this grant at all until a new one has waited, as no \
                 request meets both the old terms and the new"
            );
            found.push(Consequence::new(&old.to, what, when));
        }
    }
    found
}

/// Names the callers that a grant no longer accepts.
fn callers(key: &KeyName, old: &KeyGrant, new: &KeyGrant, when: Onset) -> Vec<Consequence> {
    let mut found = Vec::new();
    for claim in &new.claims {
        let (name, values) = (claim.name(), claim.values());
        let loss =
            |whom| Consequence::new(&old.to, format!("loses key {key} for callers {whom}"), when);
        match old.claims.iter().find(|old| old.name() == name).map(|old| old.values()) {
            Some(_) if values.is_empty() => {}
            None | Some([]) => found.push(loss(format!("without {claim}"))),
            Some(accepted) => {
                let lost = accepted.iter().filter(|value| !values.contains(value));
                let lost: Vec<_> = lost.map(|value| format!("{name}={value:?}")).collect();
                if !lost.is_empty() {
                    let remedy = "--add-claim adds a caller and keeps the others";
                    found.push(loss(format!("with {}", names(lost))).with_remedy(remedy));
                }
            }
        }
    }
    found
}

/// Words the operations, context and limits by which a grant becomes narrower.
fn conditions(old: &KeyGrant, new: &KeyGrant, purpose: Option<Purpose>) -> Vec<String> {
    let mut found = Vec::new();
    let digests = Operation::SignDigest;
    // A grant without operations allows the one of the key's purpose, so naming that takes nothing.
    // Where the key was not read, the draft's check that each operation fits it has to do.
    let is_implied = |operation: &Operation| {
        ![digests, Operation::SignCommit].contains(operation)
            && purpose.is_none_or(|purpose| purpose.allows(*operation))
    };
    if new.operations.is_empty() {
        found.extend(old.operations.contains(&digests).then(|| format!("no longer to {digests}")));
    } else if (old.operations.is_empty() && !new.operations.iter().any(is_implied))
        || old.operations.iter().any(|o| !new.operations.contains(o))
    {
        found.push(format!("only to {}", names(&new.operations)));
    }
    let added = new.required.iter().filter(|entry| {
        let mut same_name = old.required.iter().filter(|own| own.name == entry.name);
        !same_name.any(|own| entry.value.is_none() || own.value == entry.value)
    });
    found.extend(added.map(|entry| format!("only with context {entry}")));
    for (old, new, period) in [
        (old.limits.per_minute, new.limits.per_minute, "minute"),
        (old.limits.per_day, new.limits.per_day, "day"),
    ] {
        let lower = new.filter(|new| old.is_none_or(|old| *new < old));
        found.extend(lower.map(|limit| format!("only up to a limit of {limit} a {period}")));
    }
    found
}

fn group(cluster: &Snapshot, before: &SetGroup, after: &SetGroup, when: Onset) -> Vec<Consequence> {
    let group = Grantee::Group(before.name.clone());
    let (leaving, joining) = (only_in(before, after), only_in(after, before));
    let mut found = Vec::new();
    if !leaving.is_empty() {
        let held = rules::mandates(cluster).filter(|mandate| mandate.holder == group);
        let mut rights = vec![format!("the grants of {group}")];
        rights.extend(held.map(|mandate| format!("its mandate for {}", mandate.prefix)));
        found.push(Consequence::new(names(&leaving), format!("will lose {}", names(rights)), when));
    }
    for rule in rules::approvals(cluster).filter(|rule| rule.grantee.as_ref() == Some(&group)) {
        let key = format!("key {}", rule.key);
        if !leaving.is_empty() {
            let what = format!(
                "loses the approvals that {group} needs, for uses by {} under any other grant",
                names(&leaving)
            );
            found.push(Consequence::new(&key, what, Onset::WithEffect));
        }
        if !joining.is_empty() {
            let what = format!("will need approvals for each use of {key}, under any grant");
            found.push(Consequence::new(names(&joining), what, Onset::AtOnce));
        }
    }
    found
}

/// Names those who belong to one revision of a group, and not to the other.
fn only_in(group: &SetGroup, other: &SetGroup) -> Vec<String> {
    let members = group.members.iter().filter(|member| !other.contains(&member.client));
    let machines = group.issuers.iter().filter_map(|issuer| {
        let all = format!("the machines of issuer {}", issuer.name);
        let Some(same) = other.issuers.iter().find(|same| same.key == issuer.key) else {
            return Some(all);
        };
        (same.longest < issuer.longest)
            .then(|| format!("{all} with statements for more than {} seconds", same.longest))
    });
    members.map(|member| format!("client {}", member.name)).chain(machines).collect()
}

fn state([before, both, after]: [&SetKeyState; 3]) -> Vec<Consequence> {
    let (key, mut found) = (&before.name, Vec::new());
    let mut lose = |what, when| found.push(Consequence::new("every client", what, when));
    match &both.disabled {
        same if *same == before.disabled || before.deletion.is_some() => {}
        Disabled::All => lose(format!("loses the use of key {key}"), Onset::AtOnce),
        Disabled::Versions(versions) => {
            let added = names(versions.iter().filter(|v| !before.disabled.includes(**v)));
            lose(format!("loses the use of key {key} in version {added}"), Onset::AtOnce);
        }
    }
    if both.demands() != before.demands() {
        lose(format!("can use key {key} only with {}", both.demands()), Onset::AtOnce);
    }
    for alias in before.aliases.iter().filter(|alias| !after.aliases.contains(alias)) {
        lose(format!("loses the name {alias} for key {key}"), Onset::WithEffect);
    }
    if let Some(at) = after.deletion.filter(|at| before.deletion != Some(*at)) {
        lose(format!("loses key {key} for good"), Onset::At(at));
    }
    let scheduled = before.version_deletions();
    for (version, at) in after.version_deletions() {
        if scheduled.get(&version) != Some(&at) {
            lose(format!("loses version {version} of key {key} for good"), Onset::At(at));
        }
    }
    found
}

fn revocation(cluster: &Snapshot, client: &PublicKey) -> Vec<Consequence> {
    let known = cluster.client(client);
    let name = known.and_then(|known| known.name.as_ref());
    let who = name.map_or_else(|| format!("client {client}"), |name| format!("client {name}"));
    let mut found = vec![Consequence::new(&who, "loses every key, for good", Onset::AtOnce)];
    let groups = cluster.groups.iter().flatten().filter_map(|name| cluster.group(name));
    for group in groups.filter(|g| g.issuers.iter().any(|i| i.key == *client)) {
        let machines = format!("the machines that {who} has admitted as an issuer");
        let what = format!("lose the grants of group {}", group.name);
        found.push(Consequence::new(machines, what, Onset::AtOnce));
    }
    for mandate in rules::mandates(cluster) {
        if matches!(&mandate.holder, Grantee::Client { client: holder, .. } if holder == client) {
            found.push(rules::mandate_end(mandate));
        }
    }
    found
}
