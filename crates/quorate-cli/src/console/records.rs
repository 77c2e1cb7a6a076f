//! The pages of history, clients and operators, fetched on request from verified orders and rosters.

use crate::{
    commands::order::history::entries,
    io::output::joined,
    ordering::revision::list_doubt,
    render::{self, history::Entry, roster_history},
    time::now,
};
use quorate_client::{
    Error, Operator,
    operator::{AccessOrders, ClientEntry, NEVER},
    ordering::{Ordering, feed::HistoryFilter},
};
use quorate_types::SetGroup;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Describes the newest orders as `order list` and `order show` do, the newest first.
pub(super) async fn history(operator: &Operator) -> Result<Value, Error> {
    let mut filter = HistoryFilter::default();
    filter.last = Some(LAST_ORDERS);
    let history = Ordering::new(operator).history(&filter).await?;
    let described = history.decisions.iter().zip(entries(operator, &history).await?);
    let rows = described.rev().map(|(decision, Entry { lines, json, .. })| {
        json!({
            "hash": json["hash"], "at": decision.at.0, "lines": lines, "stage": decision.fate.as_str(),
            "changes": json["changes"], "signed_by": json["signed_by"], "fell": json["fell"],
        })
    });
    let gaps: Value = history.gaps.iter().map(|gap| gap.reason.as_str()).collect();
    Ok(
        json!({ "at": now().0, "orders": rows.collect::<Value>(), "gaps": gaps, "limit": LAST_ORDERS }),
    )
}

pub(super) async fn clients(operator: &Operator) -> Result<Value, Error> {
    let orders = AccessOrders::all(operator).await?;
    let (mut clients, groups) = (orders.clients(), orders.groups());
    clients.sort_by(|a, b| (a.revoked, &a.name).cmp(&(b.revoked, &b.name)));
    let doubt = Box::pin(list_doubt(operator, &orders.0)).await;
    Ok(json!({
        "at": now().0, "unproven": doubt.as_slice(),
        "clients": clients.iter().map(|entry| client(entry, &groups)).collect::<Value>(),
        "groups": groups.iter().map(render::access::group_json).collect::<Value>(),
    }))
}

fn client(entry: &ClientEntry, groups: &[SetGroup]) -> Value {
    // Each version's order repeats a grant, and the latest end counts.
    let mut ends = BTreeMap::new();
    for (key, until) in &entry.grants {
        let end = ends.entry(key.as_str()).or_insert(*until);
        *end = (*end).max(*until);
    }
    let grants = (ends.iter().take(SHOWN_GRANTS))
        .map(|(key, until)| json!({ "key": key, "until": (*until != NEVER).then_some(until.0) }));
    let groups = groups.iter().filter(|group| group.contains(&entry.client));
    json!({
        "name": entry.name.as_ref().map(|name| name.as_str()), "key": entry.client.to_string(),
        "revoked": entry.revoked, "keys": ends.len(), "grants": grants.collect::<Value>(),
        "groups": groups.map(|group| group.name.as_str()).collect::<Value>(),
    })
}

/// Lists the operators and the changes of the roster, with the history that shows who signs.
pub(super) async fn operators(operator: &Operator) -> Result<Value, Error> {
    let history = history(operator).await?;
    let cluster = operator.cluster();
    let operators = (cluster.roster().operators.iter())
        .map(|entry| json!({ "name": entry.plain_name().as_str(), "key": entry.key.to_string() }));
    let (_, rosters) = roster_history::describe(&cluster);
    Ok(joined([history, json!({ "operators": operators.collect::<Value>(), "rosters": rosters })]))
}

/// The orders in the history. `quorate order list` has all.
const LAST_ORDERS: usize = 200;
/// The keys that are named for each client.
const SHOWN_GRANTS: usize = 12;
