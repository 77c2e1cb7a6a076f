//! Who could use the recovered keys, from the values that the nodes sign.

use super::{least_reports, untouched::Untouched};
use crate::{
    operator::Operator,
    read::Current,
    recovery::{
        RecoveryError,
        progress::{Meter, Observer, Step},
    },
};
use futures_util::{StreamExt, stream};
use quorate_crypto::PublicKey;
use quorate_recovery::Recovery;
use quorate_types::{
    Action, Grantee, GroupName, KeyGrant, KeyName, Millis, Revised, SetAccess, SetGroup,
    SetKeyState, VerifiedOrder, authority::meet::effect,
};
use std::collections::{BTreeMap, BTreeSet};

/// The number of keys that are read at once.
const AT_ONCE: usize = 16;

type Grants = Vec<(KeyName, KeyGrant)>;

/// The grants of some keys, by grantee.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct AccessList {
    /// The grants in force of each client.
    pub clients: BTreeMap<PublicKey, Vec<(KeyName, KeyGrant)>>,
    /// Each group without its revoked members, and its grants in force.
    pub groups: Vec<(SetGroup, Vec<(KeyName, KeyGrant)>)>,
    /// The grants of revoked clients, which give nothing.
    pub revoked: Vec<(KeyName, KeyGrant)>,
    /// The grants that have ended.
    pub expired: Vec<(KeyName, KeyGrant)>,
}

/// The signed values that decide who could use the keys that are back.
#[derive(Debug, Default)]
pub(super) struct Values {
    states: BTreeMap<KeyName, Current>,
    access: BTreeMap<KeyName, SetAccess>,
    /// The grants with which each moved version of a key was created.
    births: BTreeMap<KeyName, Vec<SetAccess>>,
    groups: BTreeMap<GroupName, SetGroup>,
    revoked: BTreeSet<PublicKey>,
}

impl Values {
    /// Asks about each of the keys that is not among the `known` ones, and about their groups.
    pub(super) async fn read(
        operator: &Operator,
        mut keys: BTreeSet<KeyName>,
        known: Untouched,
        revoked: BTreeSet<PublicKey>,
        observer: Observer<'_>,
    ) -> Result<Self, RecoveryError> {
        let mut values = Self { revoked, ..Self::default() };
        let mut meter = Meter::new(observer, Step::Access, keys.len());
        for (key, (state, access)) in known {
            keys.remove(&key);
            values.access.insert(key.clone(), access);
            values.states.insert(key, state);
        }
        meter.show(values.states.len(), 0);
        let reads: Vec<_> = keys.into_iter().map(|key| read_key(operator, key)).collect();
        let mut reads = stream::iter(reads).buffer_unordered(AT_ONCE);
        while let Some(read) = reads.next().await {
            let (key, state, access) = read?;
            if let Action::SetAccess(access) = access.value {
                values.access.insert(key.clone(), access);
                values.states.insert(key, state);
            }
            meter.show(values.states.len(), 0);
        }
        let names: BTreeSet<GroupName> = values.access.values().flat_map(groups).cloned().collect();
        for name in names {
            let read =
                signed_value(operator, Revised::Group(name.clone()), "group", name.to_string());
            if let Action::SetGroup(group) = read.await?.value {
                values.groups.insert(name, group);
            }
        }
        Ok(values)
    }

    /// Adds the grants of the orders that created the moved versions. They name no groups.
    pub(super) fn with_births(mut self, recovery: &Recovery) -> Self {
        let versions = recovery.plan().survey().versions();
        let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        for version in moves.filter_map(|to| versions.get(&(to.name.clone(), to.version))) {
            let birth = version.birth();
            let access = SetAccess::initial(birth.create(), birth.order().order().issued_at);
            self.births.entry(access.name.clone()).or_default().push(access);
        }
        self
    }

    pub(super) fn state(&self, key: &KeyName) -> Option<(&Current, &SetKeyState)> {
        let current = self.states.get(key)?;
        match &current.value {
            Action::SetKeyState(state) => Some((current, state)),
            _ => None,
        }
    }

    /// Iterates over the access of all keys, and over all groups.
    pub(super) fn all(&self) -> impl Iterator<Item = Action> {
        let groups = self.groups.values().cloned().map(Action::SetGroup);
        self.access.values().cloned().map(Action::SetAccess).chain(groups)
    }

    /// Returns whether a key or one of its groups allows anything that `seen` does not.
    pub(super) fn has_widened(&self, key: &KeyName, seen: &BTreeMap<Revised, Action>) -> bool {
        let Some(access) = self.access.get(key) else { return true };
        let groups = self.groups_of(access).cloned().map(Action::SetGroup);
        groups.chain([Action::SetAccess(access.clone())]).any(|value| {
            let before = value.revises().and_then(|(subject, _)| seen.get(&subject));
            before.is_none_or(|before| effect(before, &value).gives)
        })
    }

    /// Returns whether the nodes allow anything that a withdrawal takes away.
    pub(super) fn contradicts(&self, action: &Action) -> bool {
        let value = match action {
            Action::RevokeClient { client } => return !self.revoked.contains(client),
            Action::SetAccess(a) => {
                let mut values = self.applied(&a.name).cloned().map(Action::SetAccess);
                return values.any(|value| effect(&value, action).withdraws);
            }
            Action::SetGroup(g) => self.groups.get(&g.name).cloned().map(Action::SetGroup),
            _ => None,
        };
        value.is_some_and(|value| effect(&value, action).withdraws)
    }

    /// Returns whether a withdrawal could change who may use a key.
    pub(super) fn concerns(&self, action: &Action, key: &KeyName) -> bool {
        let Some(access) = self.access.get(key) else { return false };
        match action {
            Action::SetGroup(group) => groups(access).any(|name| *name == group.name),
            // An issuer can admit any client.
            Action::RevokeClient { client } => {
                self.grants(key).into_iter().any(|grant| client_of(grant) == Some(*client))
                    || self.groups_of(access).any(|g| g.contains(client) || !g.issuers.is_empty())
            }
            action => action.key() == Some(key),
        }
    }

    pub(super) fn list(&self, keys: &[KeyName], now: Millis) -> AccessList {
        let mut list = AccessList::default();
        let mut by_group: BTreeMap<&GroupName, Grants> = BTreeMap::new();
        for key in keys {
            for grant in self.grants(key) {
                let grants = match &grant.to {
                    Grantee::Client { client, .. } if self.revoked.contains(client) => {
                        &mut list.revoked
                    }
                    _ if grant.until.is_some_and(|until| until < now) => &mut list.expired,
                    Grantee::Client { client, .. } => list.clients.entry(*client).or_default(),
                    Grantee::Group(name) => by_group.entry(name).or_default(),
                };
                grants.push((key.clone(), grant.clone()));
            }
        }
        for (name, grants) in by_group {
            let known = self.groups.get(name).cloned();
            let mut group = known.unwrap_or_else(|| SetGroup::initial(name.clone()));
            group.members.retain(|member| !self.revoked.contains(&member.client));
            list.groups.push((group, grants));
        }
        list
    }

    /// Iterates over the access that nodes apply to a key. Until its first access order, each version
    /// has its own.
    fn applied<'a>(&'a self, key: &KeyName) -> impl Iterator<Item = &'a SetAccess> + use<'a> {
        let access = self.access.get(key);
        let births = self.births.get(key).filter(|_| access.is_some_and(|a| a.revision == 0));
        access.into_iter().chain(births.into_iter().flatten())
    }

    /// Returns each grant that applies to some version of a key, once.
    fn grants(&self, key: &KeyName) -> Vec<&KeyGrant> {
        let mut grants = Vec::new();
        for grant in self.applied(key).flat_map(|access| &access.grants) {
            if !grants.contains(&grant) {
                grants.push(grant);
            }
        }
        grants
    }

    fn groups_of<'a>(&'a self, access: &'a SetAccess) -> impl Iterator<Item = &'a SetGroup> {
        groups(access).filter_map(|name| self.groups.get(name))
    }
}

/// Returns a key with its state and its access.
async fn read_key(
    operator: &Operator,
    key: KeyName,
) -> Result<(KeyName, Current, Current), RecoveryError> {
    let read = |subject| signed_value(operator, subject, "key", key.to_string());
    let state = read(Revised::KeyState(key.clone())).await?;
    let access = read(Revised::Access(key.clone())).await?;
    Ok((key, state, access))
}

async fn signed_value(
    operator: &Operator,
    subject: Revised,
    kind: &'static str,
    name: String,
) -> Result<Current, RecoveryError> {
    let current = operator.current(&subject).await?;
    let (got, needed) = (current.reported_by.len(), least_reports(&current));
    if got < needed {
        let text = format!("{needed} nodes must report on {kind} {name}, and {got} did");
        return Err(RecoveryError::Unproven(text));
    }
    Ok(current)
}

fn groups(access: &SetAccess) -> impl Iterator<Item = &GroupName> {
    access.grants.iter().filter_map(|grant| match &grant.to {
        Grantee::Group(name) => Some(name),
        Grantee::Client { .. } => None,
    })
}

fn client_of(grant: &KeyGrant) -> Option<PublicKey> {
    match grant.to {
        Grantee::Client { client, .. } => Some(client),
        Grantee::Group(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::GroupMember;

    fn member() -> GroupMember {
        let client = IdentityKey::generate(&mut rand::rng()).public();
        GroupMember { client, name: "crm".parse().unwrap() }
    }

    fn grant(member: &GroupMember) -> KeyGrant {
        KeyGrant::new(Grantee::Client { client: member.client, name: member.name.clone() })
    }

    /// A key with these grants, and one to a group with these members.
    fn values(mut grants: Vec<KeyGrant>, members: Vec<GroupMember>) -> (KeyName, Values) {
        let (key, name): (KeyName, GroupName) = ("k".parse().unwrap(), "apps".parse().unwrap());
        grants.push(KeyGrant::new(Grantee::Group(name.clone())));
        let access = [(key.clone(), SetAccess { name: key.clone(), revision: 1, grants })].into();
        let groups = [(name.clone(), SetGroup { members, ..SetGroup::initial(name) })].into();
        (key, Values { access, groups, ..Values::default() })
    }

    #[test]
    fn revoked_and_expired_grants_stand_apart() {
        let (live, revoked) = (member(), member());
        let ended = KeyGrant { until: Some(Millis(9)), ..grant(&member()) };
        let grants = vec![grant(&live), grant(&revoked), ended.clone()];
        let (key, mut values) = values(grants, vec![live.clone(), revoked.clone()]);
        values.revoked.insert(revoked.client);
        let list = values.list(std::slice::from_ref(&key), Millis(10));
        assert_eq!(list.clients.keys().collect::<Vec<_>>(), [&live.client]);
        assert_eq!(list.revoked, [(key.clone(), grant(&revoked))]);
        assert_eq!(list.expired, [(key, ended)]);
        assert_eq!(list.groups[0].0.members, [live]);
    }

    #[test]
    fn older_versions_keep_their_grants_until_an_access_order() {
        let (old, new, key) = (member(), member(), "k".parse::<KeyName>().unwrap());
        let access = |revision, to: &GroupMember| SetAccess {
            name: key.clone(),
            revision,
            grants: vec![grant(to)],
        };
        for (revision, has_old) in [(0, true), (1, false)] {
            let values = Values {
                access: [(key.clone(), access(revision, &new))].into(),
                births: [(key.clone(), vec![access(0, &old), access(0, &new)])].into(),
                ..Values::default()
            };
            let list = values.list(std::slice::from_ref(&key), Millis(10));
            assert_eq!(list.clients[&new.client], [(key.clone(), grant(&new))]);
            assert_eq!(list.clients.contains_key(&old.client), has_old);
            assert_eq!(
                values.concerns(&Action::RevokeClient { client: old.client }, &key),
                has_old
            );
            assert_eq!(values.contradicts(&Action::SetAccess(access(2, &new))), has_old);
        }
    }

    #[test]
    fn new_grant_or_member_widens_access() {
        let (old, new) = (member(), member());
        let (key, before) = values(vec![grant(&old)], vec![old.clone()]);
        let seen = before.all().map(|value| (value.revises().unwrap().0, value)).collect();
        let has_widened = |grants, members| values(grants, members).1.has_widened(&key, &seen);
        assert!(!before.has_widened(&key, &seen) && !has_widened(vec![], vec![]));
        assert!(has_widened(vec![grant(&new)], vec![]));
        assert!(has_widened(vec![], vec![new]));
        assert!(before.has_widened(&key, &BTreeMap::new()));
    }
}
