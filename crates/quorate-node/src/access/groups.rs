//! Group membership, which comes from an order or from an issuer's statement in a request.

use super::{Access, announced::Announced};
use crate::{
    local::board::Derived,
    records::{ClientStatus, Read, RecordError, values},
    sync::{self, lock},
};
use quorate_board::Section;
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_store::Store;
use quorate_types::{
    Action, Format, GroupName, PartyName, Revised, SetGroup, SignedMembership,
    group::{MAX_STATEMENT, MAX_STATEMENTS, MembershipError},
};
use std::{
    collections::HashMap,
    sync::{Mutex, RwLock},
};

/// The most verified statements that are cached, about 400 bytes each.
const REMEMBERED: usize = 65_536;

/// The groups, and the issuers' statements that this process has verified.
#[derive(Default)]
pub(crate) struct Groups {
    announced: Derived<Announced>,
    groups: RwLock<HashMap<GroupName, SetGroup>>,
    /// The newest verified and logged statement for each client and group.
    verified: Mutex<HashMap<(PublicKey, GroupName), Vec<u8>>>,
}

/// A membership that an issuer has stated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Vouched {
    pub(crate) group: GroupName,
    pub(crate) issuer: PublicKey,
    /// The statement, if it is not in the audit log yet.
    pub(crate) unlogged: Option<Vec<u8>>,
}

impl Groups {
    /// Adds a group, or replaces its previous revision.
    pub(crate) fn set(&self, group: SetGroup) {
        let mut groups = sync::write(&self.groups);
        groups.insert(group.name.clone(), group);
    }

    /// Replaces all groups with these.
    pub(crate) fn replace(&self, groups: Vec<SetGroup>) {
        let groups = groups.into_iter().map(|group| (group.name.clone(), group)).collect();
        *sync::write(&self.groups) = groups;
    }

    /// Returns whether operators have put a client into a group.
    pub(crate) fn has(&self, name: &GroupName, client: &PublicKey) -> bool {
        let groups = sync::read(&self.groups);
        groups.get(name).is_some_and(|group| group.has(client))
    }

    /// Returns the name under which operators have put a client into a group.
    pub(crate) fn name_in(&self, name: &GroupName, client: &PublicKey) -> Option<PartyName> {
        let groups = sync::read(&self.groups);
        let member = groups.get(name)?.members.iter().find(|member| member.client == *client);
        member.map(|member| member.name.clone())
    }

    /// Returns the groups into which operators have put a client.
    pub(crate) fn of(&self, client: &PublicKey) -> Vec<GroupName> {
        let groups = sync::read(&self.groups);
        groups.values().filter(|group| group.has(client)).map(|group| group.name.clone()).collect()
    }

    /// Returns whether operators have put a client into any group.
    pub(crate) fn know(&self, client: &PublicKey) -> bool {
        let groups = sync::read(&self.groups);
        groups.values().any(|group| group.has(client))
    }

    /// Returns whether a group has an issuer, and so may have members that no order names.
    pub(crate) fn has_issuer(&self, name: &GroupName) -> bool {
        sync::read(&self.groups).get(name).is_some_and(|group| !group.issuers.is_empty())
    }

    /// Caches a statement after it has been logged.
    pub(crate) fn remember(&self, client: PublicKey, group: GroupName, statement: Vec<u8>) {
        let mut verified = lock(&self.verified);
        if verified.len() >= REMEMBERED {
            // Forgetting is safe: each statement is only verified and logged once more.
            verified.clear();
        }
        verified.insert((client, group), statement);
    }

    pub(crate) fn knows(&self, client: PublicKey, group: &GroupName, statement: &[u8]) -> bool {
        let verified = lock(&self.verified);
        verified.get(&(client, group.clone())).is_some_and(|known| known == statement)
    }
}

/// Returns a group as the newest order states it that has taken effect whole.
pub(crate) fn applied(store: &dyn Store, name: &GroupName) -> Read<SetGroup> {
    match values::read(store, &Revised::Group(name.clone()))?.base.map(|base| base.order.action) {
        Some(Action::SetGroup(group)) => Ok(group),
        Some(_) => Err(RecordError::Damaged("group")),
        None => Ok(SetGroup::initial(name.clone())),
    }
}

/// Returns whether a group's rules bind a client. While an order waits, the group's grants serve
/// those who are members before and after it, and its rules bind those who are before or after.
pub(crate) fn binds(
    access: &Access,
    name: &GroupName,
    client: &PublicKey,
    statements: &[SignedMembership],
) -> Result<bool, Fault> {
    let (local, store) = (&*access.local, &*access.local.store);
    // Here a statement only restricts its bearer. So it needs no valid signature, and also counts
    // if its issuer is frozen or revoked, neither of which waits.
    let includes = |group: &SetGroup| {
        group.contains(client)
            || statements.iter().any(|s| s.check(group, client, local.now().wall).is_ok())
    };
    let revision = match sync::read(&access.groups.groups).get(name) {
        Some(group) if includes(group) => return Ok(true),
        group => group.map_or(0, |group| group.revision),
    };
    let failed = |e: RecordError| e.fault(local);
    let narrowing = values::narrowing(store, &Revised::Group(name.clone())).map_err(failed)?;
    if !narrowing.is_empty() && includes(&applied(store, name).map_err(failed)?) {
        return Ok(true);
    }
    let announced = access.groups.announced.get(local, Section::Waiting, Announced::new)?;
    Ok(announced.is_some_and(|all| all.groups(local, name, revision).into_iter().any(includes)))
}

/// Returns the memberships that the statements prove now, and the error of the last invalid
/// statement.
pub(crate) fn vouched(
    access: &Access,
    client: PublicKey,
    statements: &[Vec<u8>],
) -> (Vec<Vouched>, Option<MembershipError>) {
    let mut memberships = Vec::new();
    let mut fault = None;
    // Strangers can send statements too, so limit the signatures that one request can cost.
    for bytes in statements.iter().take(MAX_STATEMENTS) {
        match verify_statement(access, client, bytes) {
            Ok(vouched) => memberships.push(vouched),
            // A bad statement refuses nothing by itself, since another grant may cover the request.
            Err(error) => fault = Some(error),
        }
    }
    (memberships, fault)
}

fn verify_statement(
    access: &Access,
    client: PublicKey,
    bytes: &[u8],
) -> Result<Vouched, MembershipError> {
    let statement = parse(bytes).ok_or(MembershipError::Other)?;
    let group = statement.membership.group.clone();
    // A revoked issuer vouches for nobody, even if the group's order still names it.
    if access.clients.status(&statement.issuer) == Some(ClientStatus::Revoked) {
        return Err(MembershipError::Issuer);
    }
    // The block releases the lock on the groups before the costly check of the signature.
    {
        let groups = sync::read(&access.groups.groups);
        let group = groups.get(&group).ok_or(MembershipError::Issuer)?;
        statement.check(group, &client, access.local.now().wall)?;
    }
    // The cache saves only the signature check. Issuer and expiry are checked on every request.
    if access.groups.knows(client, &group, bytes) {
        return Ok(Vouched { group, issuer: statement.issuer, unlogged: None });
    }
    statement.verify(access.local.fingerprint())?;
    Ok(Vouched { group, issuer: statement.issuer, unlogged: Some(bytes.to_vec()) })
}

/// Decodes the statements of a request, and verifies none.
pub(crate) fn shown(statements: &[Vec<u8>]) -> Vec<SignedMembership> {
    statements.iter().take(MAX_STATEMENTS).filter_map(|bytes| parse(bytes)).collect()
}

fn parse(statement: &[u8]) -> Option<SignedMembership> {
    (statement.len() <= MAX_STATEMENT).then(|| SignedMembership::from_bytes(statement).ok())?
}
