//! Keeps a client's access while its way to a key changes, such as from one group to another.
//!
//! Keys and groups change by separate orders, and one that gives may cool off while what it takes away
//! acts immediately. A *bridge* is a grant of the client's own that covers all that both states give it,
//! and nothing that the new state does not.

use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Grantee, GroupMember, GroupName, KeyGrant, KeyName, Millis, PartyName, SetAccess,
    SetGroup, authority::meet::meet,
};
use std::collections::BTreeMap;

pub(super) type Groups = BTreeMap<GroupName, SetGroup>;

/// A key's grants with the groups that they name, before or after a plan.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) access: &'a SetAccess,
    pub(super) groups: &'a Groups,
}

/// The bridges of one key, and what has to stay until they are in effect.
#[derive(Default)]
pub(super) struct Bridges {
    pub(super) grants: Vec<KeyGrant>,
    pub(super) kept_grants: Vec<KeyGrant>,
    pub(super) kept_members: Vec<(GroupName, PublicKey)>,
    /// The clients that keep more than one grant can state.
    pub(super) uncovered: Vec<PartyName>,
}

impl<'a> Side<'a> {
    /// Returns the grants through which a client has the key. Its own is the first.
    pub(super) fn ways(self, client: PublicKey) -> impl Iterator<Item = &'a KeyGrant> {
        self.access.grants_for(client).filter(move |grant| match &grant.to {
            Grantee::Client { .. } => true,
            Grantee::Group(name) => self.groups.get(name).is_some_and(|g| g.contains(&client)),
        })
    }

    fn holders(self) -> BTreeMap<PublicKey, &'a PartyName> {
        let mut holders = BTreeMap::new();
        for grant in &self.access.grants {
            match &grant.to {
                Grantee::Client { client, name } => holders.extend([(*client, name)]),
                Grantee::Group(group) => {
                    let members = self.groups.get(group).into_iter().flat_map(|g| &g.members);
                    holders.extend(members.map(|member| (member.client, &member.name)));
                }
            }
        }
        holders
    }
}

impl Bridges {
    pub(super) fn new(old: Side<'_>, new: Side<'_>, now: Millis) -> Self {
        let mut bridges = Self::default();
        for (client, name) in new.holders() {
            bridges.add(&GroupMember { client, name: name.clone() }, [old, new], now);
        }
        bridges
    }

    fn add(&mut self, member: &GroupMember, [old, new]: [Side<'_>; 2], now: Millis) {
        let (key, client, own) = (&new.access.name, member.client, grantee(member));
        let pairs = old.ways(client).flat_map(|a| new.ways(client).map(move |b| (a, b)));
        let shared: Vec<_> = pairs.filter_map(|(a, b)| Some((a, b, both(key, a, b)?))).collect();
        let stays_in_group = |terms: &KeyGrant| {
            let mut lasting =
                shared.iter().filter(|(a, b, _)| a.to.matches(&b.to) && !a.to.matches(&own));
            lasting.any(|(.., lasting)| covers(key, lasting, terms))
        };
        let is_at_risk =
            |terms: &KeyGrant| terms.until.is_none_or(|end| now <= end) && !stays_in_group(terms);
        let at_risk: Vec<_> = shared.iter().filter(|(.., terms)| is_at_risk(terms)).collect();
        let covers_all =
            |grant: &KeyGrant| at_risk.iter().all(|(.., terms)| covers(key, grant, terms));
        let [had, gets] = [old, new].map(|side| find(side.access, &own));
        if at_risk.is_empty() || had.is_some_and(covers_all) && gets.is_some_and(covers_all) {
            return;
        }
        // The final grant saves an order. Of the others, the narrowest come first.
        let narrowest = at_risk.iter().map(|(.., terms)| terms);
        let mut candidates = gets.into_iter().chain(narrowest).chain(new.ways(client));
        let Some(bridge) = candidates.find(|grant| covers_all(grant)) else {
            return self.uncovered.push(member.name.clone());
        };
        self.grants.push(KeyGrant { to: own, ..bridge.clone() });
        for (way, _, terms) in &at_risk {
            let suffices = |grant: &KeyGrant| covers(key, grant, terms);
            if let Grantee::Group(group) = &way.to
                && !had.is_some_and(suffices)
            {
                self.kept_members.push((group.clone(), client));
                if !find(new.access, &way.to).is_some_and(suffices) {
                    self.kept_grants.push(KeyGrant::clone(way));
                }
            }
        }
    }
}

pub(super) fn grantee(member: &GroupMember) -> Grantee {
    Grantee::Client { client: member.client, name: member.name.clone() }
}

pub(super) fn find<'a>(access: &'a SetAccess, to: &Grantee) -> Option<&'a KeyGrant> {
    access.grants.iter().find(|grant| grant.to.matches(to))
}

/// Returns whether the terms of `wide` allow all that those of `narrow` do, whoever holds them.
pub(super) fn covers(key: &KeyName, wide: &KeyGrant, narrow: &KeyGrant) -> bool {
    both(key, narrow, wide).as_ref() == Some(narrow)
}

/// Returns the terms that two grants both allow, for the grantee of the first.
fn both(key: &KeyName, a: &KeyGrant, b: &KeyGrant) -> Option<KeyGrant> {
    let alone = |grant: &KeyGrant| {
        let grants = vec![KeyGrant { to: a.to.clone(), ..grant.clone() }];
        SetAccess { name: key.clone(), revision: 0, grants }
    };
    narrowed(&alone(a), &alone(b)).grants.pop()
}

/// Narrows a list of grants to what another allows too, as nodes do.
pub(super) fn narrowed(access: &SetAccess, other: &SetAccess) -> SetAccess {
    match meet(&Action::SetAccess(access.clone()), &Action::SetAccess(other.clone())) {
        Action::SetAccess(both) => both,
        _ => unreachable!("a value keeps its kind"),
    }
}
