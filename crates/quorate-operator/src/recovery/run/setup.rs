//! Prepares the new nodes for their shares: roster, seal, papers and orders.

use crate::{
    operator::Operator,
    recovery::{
        RecoveryError,
        new_nodes::NewNodes,
        progress::{Meter, Observer, Step},
    },
    timing::{NEW_NODES_GRACE, NEW_NODES_POLL_INTERVAL, NEW_NODES_TIMEOUT},
};
use futures_util::future::join_all;
use quorate_recovery::{Call, Paper, Recovery, Reply};
use quorate_rpc::Deadline;
use quorate_sdk::{
    Error, Missing, NodeRef,
    internal::{CALL_TIMEOUT, now},
};
use quorate_types::{
    Action, Hash, NodeIndex, Revised, Roster, VerifiedOrder, order::order_hash, text::one_line,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};

type Reasons = BTreeMap<NodeIndex, String>;

/// Delivers roster and seal, and waits until the nodes serve. Returns those that stay out, and warnings.
pub(super) async fn bring_roster(
    operator: &Operator,
    recovery: &Recovery,
    allow_absent: usize,
    observer: Observer<'_>,
) -> Result<(Reasons, Vec<String>), Error> {
    refuse_overtaken(operator, recovery).await?;
    let chain = recovery.cluster().chain();
    // A new coordinator is only in the new roster, so this home adopts it before it delivers it.
    operator.client().inner().adopt(chain, |error| Error::Invalid(error.to_string()))?;
    // A surviving coordinator cannot learn it from its nodes, which are gone.
    operator.put_rosters(chain).await?;
    let warnings = reach_coordinators(operator).await;
    let cluster = operator.cluster();
    let total = cluster.roster().nodes.len();
    let (mut meter, begun) = (Meter::new(observer, Step::Nodes, total), Instant::now());
    loop {
        let absent = unready(operator, recovery).await?;
        meter.show(total - absent.len(), 0);
        let is_enough = absent.len() <= allow_absent.min(total - 1);
        // A node that is about to serve would otherwise need a repair of all its shares.
        if absent.is_empty() || is_enough && begun.elapsed() >= NEW_NODES_GRACE {
            return Ok((absent, warnings));
        }
        if begun.elapsed() >= NEW_NODES_TIMEOUT {
            return Err(too_few(cluster.roster(), absent, allow_absent));
        }
        sleep(NEW_NODES_POLL_INTERVAL).await;
    }
}

/// Delivers the roster to every coordinator, since one that waits for the old nodes never learns it.
/// Returns a warning for each that has not confirmed it, also if the operator has chosen other parties.
async fn reach_coordinators(operator: &Operator) -> Vec<String> {
    let (cluster, links) = (operator.cluster(), operator.reader.links());
    let (roster, later) = (cluster.roster(), cluster.chain().get(1..).unwrap_or_default());
    let calls = links.orders.iter().map(|api| api.put_roster(later, Deadline::after(CALL_TIMEOUT)));
    let mut lacking = Vec::from_iter(&roster.coordinators);
    for (api, answer) in links.orders.iter().zip(join_all(Vec::from_iter(calls)).await) {
        if answer.is_ok_and(|(version, _)| version >= roster.version) {
            lacking.retain(|entry| api.coordinator != Some(entry.tls_key));
        }
    }
    let advice = "without it, that coordinator serves nobody. Once it runs, run `quorate recovery \
                  run DIR` with the recovery's directory, and without --direct, --coordinator or --node";
    lacking
        .iter()
        .map(|c| format!("{} has not confirmed the new roster: {advice}", c.name))
        .collect()
}

/// Refuses a recovery whose roster version is taken. A surviving coordinator may know a roster that
/// the plan's sources lack, and that roster may have removed an operator.
async fn refuse_overtaken(operator: &Operator, recovery: &Recovery) -> Result<(), Error> {
    let (version, own) = (recovery.cluster().roster().version, recovery.cluster().roster_hash());
    if operator.cluster().roster().version < version
        && let Err(error) = operator.client().refresh_roster().await
    {
        tracing::debug!(target: "quorate_client::recovery::run::setup", %error, "no coordinator of the earlier roster answers");
    }
    match operator.cluster().roster_at(version) {
        Some((_, hash)) if hash != own => Err(Error::Invalid(format!(
            "the cluster has another roster of version {version}, which the plan's sources lack, so \
             nothing was sent. Stop the new nodes, have new offers written from the old disks, and \
             plan again from this home, without this folder"
        ))),
        _ => Ok(()),
    }
}

/// Returns the nodes that cannot take shares yet, and sends the seal if one lacks it.
async fn unready(operator: &Operator, recovery: &Recovery) -> Result<Reasons, Error> {
    let standings = operator.standings().await?;
    if standings.values().any(|standing| !standing.is_current) {
        operator.put_seal(recovery.plan().seal()).await?;
    }
    let (status, cluster) = (operator.status().await?, operator.cluster());
    let reason = |node: NodeIndex| {
        let health = status.nodes.iter().find(|health| health.node == u32::from(node.get()));
        let reason = match (standings.get(&node), health) {
            (None, _) | (_, None) => "no answer under its new identity".into(),
            (Some(standing), _) if !standing.is_current => "it lacks the roster or its seal".into(),
            (_, Some(health)) if health.is_serving() => return None,
            (_, Some(health)) => one_line(format!("{} {}", health.state, health.detail).trim()),
        };
        Some((node, reason))
    };
    Ok(cluster.roster().nodes.iter().filter_map(|node| reason(node.index)).collect())
}

/// Has each node keep the recovery order and the papers about backups. Returns warnings.
pub(super) async fn bring_papers(
    nodes: &NewNodes,
    recovery: &Recovery,
) -> Result<Vec<String>, RecoveryError> {
    let registers = nodes.operator.registers().await?;
    let own = (recovery.decree().hash(), Paper::Decree(recovery.decree().signed().clone()));
    let mut papers = recovery.plan().survey().papers().to_list();
    papers.insert(0, own);
    let mut warnings = Vec::new();
    for (hash, paper) in papers {
        let holders = registers.holders(&hash);
        // The seal has the earlier decrees, so they need no vouchers.
        let call = Call::Keep { paper, nonce: registers.nonce, vouchers: Vec::new() };
        let lacking = nodes.present().into_iter().filter(|node| !holders.contains(node));
        let calls = lacking.map(|node| (node, call.clone())).collect();
        let mut refused = Reasons::new();
        for (node, reply) in nodes.call_each(calls).await {
            refused.extend(match reply {
                Ok(Reply::Done) => None,
                Ok(_) => Some((node, "its reply does not fit the call".into())),
                Err(reason) => Some((node, reason)),
            });
        }
        let Some(reasons) = refusers(nodes, &refused) else { continue };
        if hash == recovery.decree().hash() {
            return Err(refused_error(recovery, format!("the recovery order: {reasons}")));
        }
        warnings.push(format!("paper {} about backups is refused: {reasons}", hash.short()));
    }
    Ok(warnings)
}

/// Delivers the carried orders, and then those of the recovery. Returns warnings.
pub(super) async fn bring_orders(
    nodes: &NewNodes,
    recovery: &Recovery,
    allow_absent: usize,
    observer: Observer<'_>,
) -> Result<Vec<String>, RecoveryError> {
    let mut orders = carried(recovery);
    let mut essential = deciding_access(&orders);
    essential.extend(recovery.own_orders().map(VerifiedOrder::hash));
    orders.extend(recovery.own_orders());
    let refusals = nodes.deliver(&orders, observer).await?;
    let absent = nodes.absent();
    if absent.len() > allow_absent {
        return Err(too_few(nodes.operator.cluster().roster(), absent, allow_absent).into());
    }
    let mut warnings = Vec::new();
    for order in orders {
        let refused = refusals.get(&order.hash());
        let Some(reasons) = refused.and_then(|refused| refusers(nodes, refused)) else { continue };
        let about = order.order().action.key().map(|key| format!(" about key {key}"));
        let name = format!("order {}{}", order.hash().short(), about.unwrap_or_default());
        if essential.contains(&order.hash()) {
            return Err(refused_error(recovery, format!("{name}: {reasons}")));
        }
        warnings.push(format!("the earlier {name} is refused: {reasons}"));
    }
    Ok(warnings)
}

/// Returns the earlier orders that the new nodes take over, in their sequence.
pub(in crate::recovery) fn carried(recovery: &Recovery) -> Vec<&VerifiedOrder> {
    let survey = recovery.plan().survey();
    let verified: BTreeMap<Hash, _> = survey.orders().map(|order| (order.hash(), order)).collect();
    let hashes =
        recovery.carried().iter().map(|o| order_hash(survey.cluster().fingerprint(), &o.0.body));
    hashes.filter_map(|hash| verified.get(&hash).copied()).collect()
}

/// Returns the revocations, and the newest order about each key's access and each group.
fn deciding_access(orders: &[&VerifiedOrder]) -> BTreeSet<Hash> {
    let mut newest: BTreeMap<Revised, (u64, Hash)> = BTreeMap::new();
    let mut deciding = BTreeSet::new();
    for order in orders {
        let action = &order.order().action;
        if let Some((subject, revision)) = action.revises() {
            let known = newest.entry(subject).or_insert((revision, order.hash()));
            // Of two orders with one revision, a node keeps the first.
            if revision > known.0 {
                *known = (revision, order.hash());
            }
        } else if matches!(action, Action::RevokeClient { .. }) {
            deciding.insert(order.hash());
        }
    }
    deciding.extend(newest.into_values().map(|(_, hash)| hash));
    deciding
}

/// Names the nodes that have refused, with their reasons. Silent ones are counted elsewhere.
fn refusers(nodes: &NewNodes, refused: &Reasons) -> Option<String> {
    let (cluster, absent) = (nodes.operator.cluster(), nodes.absent());
    let refused = refused.iter().filter(|(node, _)| !absent.contains_key(node));
    let name = |node: &NodeIndex| NodeRef::from_roster(cluster.roster(), *node);
    let named: Vec<_> = refused.map(|(node, reason)| format!("{}: {reason}", name(node))).collect();
    (!named.is_empty()).then(|| named.join("; "))
}

fn refused_error(recovery: &Recovery, what: String) -> RecoveryError {
    match recovery.decree().decree().check_fresh(now()) {
        Ok(()) => RecoveryError::Refused(format!("nodes refuse {what}")),
        Err(error) => RecoveryError::Untimely(error.to_string()),
    }
}

fn too_few(roster: &Roster, absent: Reasons, allow_absent: usize) -> Error {
    let total = roster.nodes.len();
    let (needed, got) = (total.saturating_sub(allow_absent).max(1), total - absent.len());
    let missing = |(node, reason)| Missing { node: NodeRef::from_roster(roster, node), reason };
    Error::NoQuorum { missing: absent.into_iter().map(missing).collect(), needed, got }
}
