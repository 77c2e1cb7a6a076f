//! The access that a client keeps through a group when its own grant is withdrawn or narrowed.

use crate::time::now;
use quorate_client::{Error, KeyAccess};
use quorate_types::{
    Action, Grantee, GroupName, KeyGrant, Operation, SetAccess,
    authority::meet::{effect, meet},
    group::GroupMember,
};

/// A group whose grant would undo a restriction of a client, if the client belongs to it.
pub(super) struct Bypass {
    /// The client's name or public key.
    client: String,
    group: GroupName,
}

/// Returns the ways around the withdrawal of these clients' grants.
pub(super) fn of_withdrawal(after: &SetAccess, clients: &[String]) -> Vec<Bypass> {
    let each = |client: &String| {
        Vec::from_iter(
            groups(after).map(|(group, _)| Bypass { client: client.clone(), group: group.clone() }),
        )
    };
    clients.iter().flat_map(each).collect()
}

/// Returns the ways around the conditions of these grantees' new grants.
pub(super) fn of_conditions(before: &SetAccess, after: &SetAccess, to: &[Grantee]) -> Vec<Bypass> {
    let alone = |grant: &KeyGrant, to: &Grantee| {
        let mut grant = KeyGrant { to: to.clone(), ..grant.clone() };
        // A key has one operation beside the signing of digests, so naming it restricts nothing.
        if !grant.operations.contains(&Operation::SignDigest) {
            grant.operations.clear();
        }
        Action::SetAccess(SetAccess { grants: vec![grant], ..after.clone() })
    };
    let mut found = Vec::new();
    for to in to {
        let own = |list: &SetAccess| live(list).find(|g| g.to.matches(to)).map(|g| alone(g, to));
        let (Grantee::Client { client, .. }, Some(new)) = (to, own(after)) else { continue };
        let old = own(before);
        for (group, grant) in groups(after) {
            let shared = alone(grant, to);
            // A grant that only adds to the group's, such as one for digests, confines nobody.
            let compared = effect(&shared, &new);
            let is_idle = compared.withdraws && !compared.gives;
            let gives_back = |old| effect(&meet(old, &shared), &new).withdraws;
            if is_idle || old.as_ref().is_some_and(gives_back) {
                found.push(Bypass { client: client.to_string(), group: group.clone() });
            }
        }
    }
    found
}

/// Words the ways that are open, or may be. `how` says what the client can still do.
pub(super) fn lines(
    bypasses: &[Bypass],
    shown: &Result<KeyAccess, Error>,
    how: &str,
) -> Vec<String> {
    let line = |Bypass { client, group }: &Bypass| match shown {
        Ok(shown) => {
            let is_named =
                |m: &&GroupMember| m.name.as_str() == client || m.client.to_string() == *client;
            let members = &shown.groups.iter().find(|g| g.name == *group)?.members;
            let name = &members.iter().find(is_named)?.name;
            Some(format!(
                "{name} may still use {how} as a member of group {group}; to end that: quorate \
                 group remove {group} {name}"
            ))
        }
        Err(error) => Some(format!(
            "{client} may still use {how} if it is a member of group {group}, which could not be \
             read ({error}); see quorate group list"
        )),
    };
    bypasses.iter().filter_map(line).collect()
}

fn live(access: &SetAccess) -> impl Iterator<Item = &KeyGrant> {
    access.grants.iter().filter(|grant| grant.until.is_none_or(|end| now() <= end))
}

fn groups(access: &SetAccess) -> impl Iterator<Item = (&GroupName, &KeyGrant)> {
    live(access).filter_map(|grant| match &grant.to {
        Grantee::Group(name) => Some((name, grant)),
        Grantee::Client { .. } => None,
    })
}
