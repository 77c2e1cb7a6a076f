//! Decides sample requests from the orders in a snapshot.
//!
//! It shares no comparison with the crate: it never merges two values, but asks each order in turn.

use crate::world::{self, CLIENTS, GROUPS, KEYS, NOW, Rng, VALUES};
use quorate_control::snapshot::Snapshot;
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Grantee, GroupName, KeyGrant, KeyName, KeyVersion, Millis, Operation, Revised,
};

/// A request to decrypt.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) client: PublicKey,
    pub(crate) key: KeyName,
    pub(crate) version: KeyVersion,
    /// The context's entry `app`.
    app: Option<&'static str>,
    /// The claim `user`.
    user: Option<&'static str>,
    items: u32,
    at: Millis,
    /// The issuer's statement of a membership, with its life in seconds.
    pub(crate) statement: Option<(GroupName, u32)>,
    pub(crate) approved_by: Vec<PublicKey>,
}

/// Returns two requests of each client for each key.
pub(crate) fn sample(rng: &mut Rng) -> Vec<Request> {
    let texts = [None, Some(VALUES[0]), Some(VALUES[1]), Some(VALUES[0]), Some("other")];
    let requests = (0..2 * CLIENTS * KEYS).map(|at| Request {
        client: world::client(at % CLIENTS).client,
        key: world::key_name(at / CLIENTS % KEYS),
        version: KeyVersion::new(*rng.pick(&[1, 1, 1, 2])).unwrap(),
        app: *rng.pick(&texts),
        user: *rng.pick(&texts),
        items: *rng.pick(&[1, 1, 50, 500]),
        at: NOW.plus(*rng.pick(&[0, 0, 45, 75]) * Millis::DAY),
        statement: rng
            .chance(15)
            .then(|| (world::group_name(rng.below(GROUPS)), *rng.pick(&[60, 7200]))),
        approved_by: (11..=13).filter(|_| rng.chance(30)).map(world::public).collect(),
    });
    requests.collect()
}

pub(crate) fn allows(cluster: &Snapshot, request: &Request) -> bool {
    let version = cluster.key(&request.key).and_then(|key| key.versions.get(&request.version));
    let Some(version) = version.filter(|version| version.exists) else { return false };
    let (state, narrowing) = orders(cluster, &Revised::KeyState(request.key.clone()));
    let is_enabled = state.into_iter().chain(narrowing).all(|state| {
        matches!(state, Action::SetKeyState(s) if s.deletion.is_none() && !s.disabled.includes(request.version))
    });
    let is_approved = cluster.approvals.iter().flatten().map(|rule| &rule.value).all(|rule| {
        let approvals = rule.approvers.iter().filter(|a| request.approved_by.contains(&a.key));
        rule.key != request.key
            || rule.grantee.as_ref().is_some_and(|to| !is(cluster, request, to))
            || approvals.count() >= rule.needed.into()
    });
    let (base, narrowing) = orders(cluster, &Revised::Access(request.key.clone()));
    let own = Action::SetAccess(version.grants());
    let is_granted = covering(base.unwrap_or(&own), request).any(|to| {
        is(cluster, request, to)
            && narrowing.iter().all(|list| covering(list, request).any(|o| o.matches(to)))
    });
    is_granted && is_enabled && is_approved && !cluster.is_revoked(&request.client)
}

/// Returns the base of a setting, and the orders that narrow it.
fn orders<'a>(cluster: &'a Snapshot, subject: &Revised) -> (Option<&'a Action>, Vec<&'a Action>) {
    let Some(setting) = cluster.settings.get(subject) else { return (None, Vec::new()) };
    let narrowing = setting.orders.narrowing.iter().map(|link| &link.order.action);
    (setting.orders.base.as_ref().map(|link| &link.order.action), narrowing.collect())
}

fn is(cluster: &Snapshot, request: &Request, to: &Grantee) -> bool {
    let name = match to {
        Grantee::Client { client, .. } => return *client == request.client,
        Grantee::Group(name) => name,
    };
    let (Some(base), mut all) = orders(cluster, &Revised::Group(name.clone())) else {
        return false;
    };
    all.push(base);
    let groups =
        || all.iter().filter_map(|a| if let Action::SetGroup(g) = a { Some(g) } else { None });
    let is_vouched = |(group, life): &(GroupName, u32)| {
        group == name
            && groups()
                .all(|g| g.issuers.iter().any(|i| i.key == world::issuer() && *life <= i.longest))
    };
    groups().all(|group| group.members.iter().any(|member| member.client == request.client))
        || request.statement.as_ref().is_some_and(is_vouched)
}

/// Returns the grantees in a list whose conditions a request meets.
pub(crate) fn covering<'a>(
    list: &'a Action,
    request: &'a Request,
) -> impl Iterator<Item = &'a Grantee> {
    let Action::SetAccess(access) = list else { panic!("{list:?} has no grants") };
    access.grants.iter().filter(|grant| meets(request, grant)).map(|grant| &grant.to)
}

fn meets(request: &Request, grant: &KeyGrant) -> bool {
    let has_context = grant.required.iter().all(|entry| {
        entry.name == "app" && request.app.is_some_and(|app| entry.value.iter().all(|v| v == app))
    });
    let has_claims = grant.claims.iter().all(|claim| {
        let accepts = |user| claim.values().is_empty() || claim.values().iter().any(|v| v == user);
        claim.name() == "user" && request.user.is_some_and(accepts)
    });
    let limits = [grant.limits.per_minute, grant.limits.per_day];
    has_context
        && has_claims
        && limits.into_iter().flatten().all(|limit| request.items <= limit)
        && grant.until.is_none_or(|end| request.at <= end)
        && (grant.operations.is_empty() || grant.operations.contains(&Operation::Decrypt))
}
