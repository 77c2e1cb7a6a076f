//! The way from one set of grants and groups to another. Orders take effect one by one, and one that gives
//! may cool off while what it withdraws acts at once. Meanwhile nobody may have a key that neither side
//! gives them, or lack one that both give.
//!
//! 1. *Bridge:* a client that keeps a key by another way than before gets a grant of its own.
//! 2. *Narrow:* a key leaves the changing groups that it is to leave, before they get new members.
//! 3. The groups change.
//! 4. *Widen:* each key gets its new grants, when no former member can use them any more.
//! 5. *Finish:* the bridges go.
//!
//! Steps 2 and 5 await the effect of all before them. Where bridges cool off, a step 0 first withdraws all
//! that needs no bridge, so that a loss does not wait with them.

use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Grantee, GroupName, KeyGrant, SetAccess, SetGroup, authority::meet::meet,
};
use std::collections::BTreeMap;

pub(super) type Groups = BTreeMap<GroupName, SetGroup>;

/// A key's grants after the steps 1, 2, 4 and 5. `waits` says whether the key has a cooling-off.
pub(super) fn stages(
    [old, new]: [&SetAccess; 2],
    [before, after]: [&Groups; 2],
    waits: bool,
) -> [SetAccess; 4] {
    let changes = |grant: &KeyGrant| matches!(&grant.to, Grantee::Group(name) if before.get(name) != after.get(name));
    let (mut bridged, mut target) = (old.clone(), new.clone());
    if waits || old.grants.iter().chain(&new.grants).any(changes) {
        for (to, terms) in holders(new, after) {
            let Grantee::Client { client, .. } = to else { continue };
            if !changes_way(client, [old, new], [before, after]) {
                continue;
            }
            let own = |access: &SetAccess| {
                access.grants.iter().find(|grant| grant.to.matches(&to)).cloned()
            };
            let bridge =
                own(&bridged).or(own(new)).unwrap_or(KeyGrant { to: to.clone(), ..terms.clone() });
            if own(&target).is_none() {
                target.put(bridge.clone());
            }
            bridged.put(bridge);
        }
    }
    let leaves = old.grants.iter().any(|grant| changes(grant) && !new.grants.contains(grant));
    let narrowed =
        match meet(&Action::SetAccess(bridged.clone()), &Action::SetAccess(target.clone())) {
            Action::SetAccess(both) if leaves => both,
            _ => bridged.clone(),
        };
    [bridged, narrowed, target, new.clone()]
}

/// Returns the grants and groups after step 0, from each key's old and new grants. They have nothing that
/// the old ones lack, and each client that keeps a key still has a way to it.
pub(super) fn without_losses(
    keys: &[[&SetAccess; 2]],
    [before, after]: [&Groups; 2],
) -> (Vec<SetAccess>, Groups) {
    let narrowed = keys.iter().map(|&[old, new]| {
        let mut kept = new.clone();
        for (to, grant) in holders(old, before) {
            if matches!(to, Grantee::Client { client, .. } if changes_way(client, [old, new], [before, after]))
            {
                kept.put(grant.clone());
            }
        }
        match meet(&Action::SetAccess(old.clone()), &Action::SetAccess(kept)) {
            Action::SetAccess(both) => both,
            _ => old.clone(),
        }
    });
    let groups = before.iter().map(|(name, old)| {
        let (mut kept, to) = (after.get(name).unwrap_or(old).clone(), Grantee::Group(name.clone()));
        let granted = || keys.iter().filter(|[old, _]| old.grants.iter().any(|g| g.to == to));
        let needs = |client| granted().any(|key| changes_way(client, *key, [before, after]));
        kept.members = (old.members.iter())
            .filter(|member| kept.contains(&member.client) || needs(member.client))
            .cloned()
            .collect();
        match meet(&Action::SetGroup(old.clone()), &Action::SetGroup(kept)) {
            Action::SetGroup(both) => (name.clone(), both),
            _ => (name.clone(), old.clone()),
        }
    });
    (narrowed.collect(), groups.collect())
}

/// Returns whether a client has a key on both sides, but through no grant that stays.
fn changes_way(
    client: PublicKey,
    [old, new]: [&SetAccess; 2],
    [before, after]: [&Groups; 2],
) -> bool {
    let stays = |grant: &KeyGrant| {
        new.grants.iter().any(|other| other.to.matches(&grant.to)) && covers(grant, after, client)
    };
    let mut ways = old.grants.iter().filter(|grant| covers(grant, before, client)).peekable();
    ways.peek().is_some()
        && !ways.any(stays)
        && new.grants.iter().any(|grant| covers(grant, after, client))
}

/// Returns each client that has a key, with the grant through which it does.
pub(super) fn holders<'a>(access: &'a SetAccess, groups: &Groups) -> Vec<(Grantee, &'a KeyGrant)> {
    let mut all = Vec::new();
    for grant in &access.grants {
        match &grant.to {
            Grantee::Client { .. } => all.push((grant.to.clone(), grant)),
            Grantee::Group(name) => {
                let members = groups.get(name).into_iter().flat_map(|group| &group.members);
                all.extend(
                    members.map(|m| {
                        (Grantee::Client { client: m.client, name: m.name.clone() }, grant)
                    }),
                );
            }
        }
    }
    all
}

fn covers(grant: &KeyGrant, groups: &Groups, client: PublicKey) -> bool {
    match &grant.to {
        Grantee::Client { client: own, .. } => *own == client,
        Grantee::Group(name) => {
            groups.get(name).is_some_and(|group| group.members.iter().any(|m| m.client == client))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::{GroupMember, KeyName, PartyName};

    /// One key, one client and two groups: three bits for the grants, and two for the memberships.
    fn world(bits: u8, member: &GroupMember) -> (SetAccess, Groups) {
        let names = ["g", "h"].map(|name| GroupName::new(name).unwrap());
        let mut access =
            SetAccess { name: KeyName::new("k").unwrap(), revision: 0, grants: Vec::new() };
        let own = Grantee::Client { client: member.client, name: member.name.clone() };
        let grantees = names.iter().cloned().map(Grantee::Group).chain([own]);
        (0..)
            .zip(grantees)
            .filter(|(at, _)| bits >> at & 1 == 1)
            .for_each(|(_, to)| access.put(KeyGrant::new(to)));
        let groups = (3..).zip(names).map(|(at, name)| {
            let members = Vec::from_iter((bits >> at & 1 == 1).then(|| member.clone()));
            (name.clone(), SetGroup { members, ..SetGroup::initial(name) })
        });
        (access, groups.collect())
    }

    #[test]
    fn first_step_takes_exactly_what_is_lost() {
        let client = IdentityKey::from_seed(&[1; 32]).public();
        let member = GroupMember { client, name: PartyName::new("c").unwrap() };
        let has = |access: &SetAccess, groups: &Groups| !holders(access, groups).is_empty();
        for (from, to) in (0..32).flat_map(|a| (0..32).map(move |b| (a, b))) {
            let ((old, before), (new, after)) = (world(from, &member), world(to, &member));
            let (keys, groups) = without_losses(&[[&old, &new]], [&before, &after]);
            let keeps = has(&old, &before) && has(&new, &after);
            assert_eq!(has(&keys[0], &groups), keeps, "{from:05b} to {to:05b}");
        }
    }

    /// Keys and clients do not affect each other's stages, so these are all cases with two groups.
    #[test]
    fn no_moment_gives_more_or_less_than_both() {
        let client = IdentityKey::from_seed(&[1; 32]).public();
        let member = GroupMember { client, name: PartyName::new("c").unwrap() };
        let has = |access: &SetAccess, groups: &Groups| !holders(access, groups).is_empty();
        let narrow = |a: &SetAccess, b: &SetAccess| SetAccess {
            grants: a.grants.iter().filter(|g| b.grants.contains(g)).cloned().collect(),
            ..a.clone()
        };
        for (from, to, waits) in
            (0..32).flat_map(|a| (0..32).flat_map(move |b| [(a, b, false), (a, b, true)]))
        {
            let ((old, before), (new, after)) = (world(from, &member), world(to, &member));
            let [bridged, narrowed, target, last] = stages([&old, &new], [&before, &after], waits);
            assert_eq!(last, new);
            // Each group is as before or as afterwards. One that cools off is the narrower of the two.
            let mixed = [0, 8, 16, 24].map(|mask| world(from & !mask | to & mask, &member).1);
            let cooling = [0, 8, 16, 24].map(|mask| world(to & (from | mask), &member).1);
            let mut moments = vec![
                (bridged.clone(), &before),
                (narrowed.clone(), &before),
                (target.clone(), &after),
            ];
            moments.extend(mixed.iter().map(|groups| (narrowed.clone(), groups)));
            for groups in cooling.iter().filter(|_| waits) {
                moments.extend(
                    [narrowed.clone(), narrow(&narrowed, &target), target.clone()]
                        .map(|a| (a, groups)),
                );
            }
            let (had, gets) = (has(&old, &before), has(&new, &after));
            for (access, groups) in moments {
                let now = has(&access, groups);
                assert!(now == had || now == gets, "{from:05b} to {to:05b}, waits: {waits}");
            }
        }
    }
}
