//! `quorate mandate take-over`: a new holder grants itself all keys of its mandate.

use crate::{context::Context, error::Failure, io::output::Report};
use futures_util::{StreamExt, stream};
use quorate_client::{Client, ErrorKind, MandateError, board::MandateStage};
use quorate_types::KeyName;
use serde_json::{Value, json};

pub(super) async fn run(cx: &Context, prefix: &KeyName) -> Result<Report, Failure> {
    let client = cx.client()?;
    let mandates = client.mandates().await?;
    let is_held = mandates.iter().any(|m| m.prefix == *prefix && m.stage == MandateStage::InForce);
    if !is_held || client.cluster().roster().is_operator(&client.identity()) {
        return Err(MandateError::NoMandate(prefix.clone()).into());
    }
    let holder = client.mandated();
    holder.learn_from(&mandates)?;
    let calls = names(&client, prefix).await?.into_iter().map(|name| {
        let holder = holder.clone();
        async move { (holder.take_over(&name).await, name) }
    });
    let mut results = stream::iter(calls.collect::<Vec<_>>()).buffered(PARALLEL_KEYS);
    let (mut granted, mut unchanged, mut left) = (0_usize, 0_usize, Vec::new());
    while let Some((result, name)) = results.next().await {
        match result {
            Ok(true) => granted += 1,
            Ok(false) => unchanged += 1,
            // In an outage each further key would wait for its own timeouts.
            Err(MandateError::Call(error)) if OUTAGES.contains(&error.kind()) => {
                return Err(error.into());
            }
            Err(error) => left.push((name, Failure::from(error))),
        }
    }
    let count = left.len();
    let mut lines = vec![format!(
        "keys under {prefix}: {granted} taken over, {unchanged} unchanged, {count} left"
    )];
    lines.extend(left.iter().map(|(name, failure)| format!("  {name}: {}", failure.message)));
    let ends = left.first().map(|(_, failure)| {
        failure.summarized(format!("not all keys are taken over: {count} left"))
    });
    let left: Value = left
        .iter()
        .map(|(name, failure)| json!({ "key": name, "reason": failure.message }))
        .collect();
    let json = json!({ "taken_over": granted, "unchanged": unchanged, "left": left });
    Ok(Report::new(lines.join("\n"), json).ending(ends))
}

/// Lists the live keys under a prefix. The list is a coordinator's word.
async fn names(client: &Client, prefix: &KeyName) -> Result<Vec<String>, Failure> {
    let (mut names, mut after) = (Vec::new(), prefix.to_string());
    for _ in 0..MAX_PAGES {
        let page = client.list_keys_after(&after).await?;
        let live = page.keys.into_iter().filter(|key| key.is_created() && !key.is_destroyed());
        names.extend(live.map(|key| key.name).filter(|name| name.starts_with(prefix.as_str())));
        match page.next.filter(|next| next.starts_with(prefix.as_str())) {
            Some(next) => after = next,
            None => return Ok(names),
        }
    }
    Err(Failure::new(format!("the coordinator's list of keys under {prefix} does not end")))
}

const OUTAGES: [ErrorKind; 3] = [ErrorKind::NoQuorum, ErrorKind::Unavailable, ErrorKind::Timeout];
/// The keys whose orders are at the nodes at a time.
const PARALLEL_KEYS: usize = 8;
/// Pages of 500 names: the largest quota, and nine times as many destroyed keys.
const MAX_PAGES: usize = 20_000;
