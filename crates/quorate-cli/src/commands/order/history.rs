//! `quorate order list` and `quorate order show HASH`: the decisions of every kind.

use crate::{
    commands::{copies, review},
    context::Context,
    error::{Failure, code},
    io::output::{Output, Render, tell},
    render::{changes::withdraws, diff, history::Entry, period},
    time::moment,
    timing::PAST_LOOKUP_TIMEOUT,
};
use clap::Args;
use quorate_client::{
    Error, Operator, PublicKey,
    ordering::{
        Ordering, Past,
        feed::{Content, Decision, History, HistoryFilter, Kinds},
    },
};
use quorate_types::{
    GroupName, KeyName, Millis, Order, VerifiedOrder, authority::Lineage, history::Topic,
    ids::parse_public_key,
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, io::IsTerminal, path::PathBuf};
use tokio::time::timeout;

/// The orders that a person at a terminal gets without asking for more.
const SCREENFUL: usize = 50;

#[derive(Debug, Default, Args)]
pub(crate) struct OrderList {
    /// Only the orders about this key (name or alias)
    #[arg(long, value_name = "NAME", conflicts_with_all = ["client", "group"])]
    pub(crate) key: Option<KeyName>,
    /// Only the orders that add, revoke or freeze this client
    #[arg(long, value_name = "NAME|PUBLIC_KEY", conflicts_with = "group")]
    pub(crate) client: Option<String>,
    /// Only the orders about this group
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Option<GroupName>,
    /// Only the orders issued since a date, a time, or an age such as 24h
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) since: Option<Millis>,
    /// Only the newest N orders (default: 50 for text on a terminal, else all)
    #[arg(long, short = 'n', value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) last: Option<u32>,
    /// List all orders on a terminal too
    #[arg(long, conflicts_with = "last")]
    pub(crate) all: bool,
    /// Also read the logs in this archive, old disk or directory of such (repeat); no cluster needs
    /// to run
    #[arg(long, value_name = "DIR")]
    pub(crate) from: Vec<PathBuf>,
}

/// Lists the cluster's orders, oldest first, with their signers and changes.
///
/// # Errors
/// Fails if no party answers.
pub(crate) async fn list(cx: &Context, args: &OrderList) -> Result<ListReport, Failure> {
    let operator = cx.operator()?;
    let is_text = matches!(cx.output, Output::Text);
    // Scripts search the list for old orders, so only a terminal gets a part unasked.
    let is_capped = !args.all
        && args.last.is_none()
        && args.since.is_none()
        && is_text
        && std::io::stdout().is_terminal();
    let mut filter = HistoryFilter::default();
    filter.topics = Some(topics(&operator, args).await?);
    filter.kinds = Kinds::All;
    filter.since = args.since;
    args.since.iter().for_each(|since| tell(period(Some(*since), None)));
    filter.copies = copies::open(operator.client(), &args.from).await?;
    // One extra order shows whether any is left out.
    filter.last = args.last.map(|n| n as usize).or(is_capped.then_some(SCREENFUL + 1));
    let mut history = Ordering::new(&operator).history(&filter).await?;
    if history.decisions.is_empty() {
        eprintln!("no order matches; check the name and the period");
    }
    if is_capped && history.decisions.len() > SCREENFUL {
        history.decisions.remove(0);
        eprintln!("the newest {SCREENFUL} orders; --last N or --all lists more");
    }
    warn(&history);
    copies::lines(filter.copies.as_deref(), &history.uncovered).into_iter().for_each(tell);
    let is_open =
        !history.uncovered.is_empty() && history.decisions.iter().all(|d| d.held().is_none());
    let unknown = "no freeze, veto or rule was found, but the uncovered periods may have had some";
    let unknown = is_open.then(|| Failure::with_code(code::ATTENTION, unknown));
    Ok(ListReport(
        entries(&operator, &history).await?,
        copies::check(filter.copies.as_deref()).err().or(unknown),
    ))
}

/// The entries, and the failure for an altered or missing copy of a log.
pub(crate) struct ListReport(Vec<Entry>, Option<Failure>);

impl Render for ListReport {
    fn text(&self) -> String {
        self.0.iter().map(|entry| entry.line.as_str()).collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        self.0.iter().map(|entry| entry.json.clone()).collect()
    }

    fn ends(&self) -> Option<Failure> {
        self.1.clone()
    }
}

async fn topics(operator: &Operator, args: &OrderList) -> Result<Vec<Topic>, Failure> {
    if let Some(name) = &args.key {
        return Ok(vec![key_topic(operator, name).await]);
    }
    let Some(text) = &args.client else {
        return Ok(vec![args.group.clone().map_or(Topic::All, Topic::Group)]);
    };
    Ok(identities(operator, text).await?.into_iter().map(Topic::Client).collect())
}

/// Returns all identities that have had a name, or the one with this public key or its first digits.
pub(crate) async fn identities(
    operator: &Operator,
    text: &str,
) -> Result<BTreeSet<PublicKey>, Failure> {
    if let Ok(client) = parse_public_key(text) {
        return Ok([client].into());
    }
    let (named, mut others): (Vec<_>, Vec<_>) = (operator.known_clients().await?.into_iter())
        .partition(|entry| entry.name.as_ref().is_some_and(|name| name.as_str() == text));
    // The minimum length keeps a short name such as `db` from matching a key.
    others.retain(|entry| text.len() >= 8 && entry.client.to_string().starts_with(text));
    match (named.len(), others.len()) {
        (0, 0) => {
            Err(Failure::usage(format!("no order names a client {text}; give its public key")))
        }
        (_, 0) | (0, 1) => Ok(named.iter().chain(&others).map(|entry| entry.client).collect()),
        _ => Err(Failure::usage(format!(
            "several clients are called {text}; give a public key from `quorate client list`"
        ))),
    }
}

/// Returns the topic of a key, given its name or an alias.
pub(crate) async fn key_topic(operator: &Operator, name: &KeyName) -> Topic {
    match operator.client().key(name.as_str()).await {
        Ok(key) => Topic::Key(key.name().clone()),
        // An empty history of an alias would suggest that nothing was ordered.
        Err(error @ Error::Party { .. }) if !error.is_denied() => {
            eprintln!("warning: {name} is taken for the name of a key, not for an alias: {error}");
            Topic::Key(name.clone())
        }
        // A key that was destroyed or never created still has orders.
        Err(_) => Topic::Key(name.clone()),
    }
}

/// Describes decisions, each applied order against its past.
pub(crate) async fn entries(operator: &Operator, history: &History) -> Result<Vec<Entry>, Error> {
    let (orders, cluster) = (history.orders(), operator.cluster());
    let parsed: Vec<&Order> = orders.iter().map(VerifiedOrder::order).collect();
    let mut announced = Vec::from_iter(history.decisions.iter().filter_map(Decision::announced));
    let restricting = Vec::from_iter(announced.iter().filter(|order| withdraws(order)));
    let all = [parsed.as_slice(), &restricting].concat();
    // An announcement is an alarm, so it is delivered even if its past cannot be read.
    let mut past = None;
    if !restricting.is_empty() && !history.has_all_orders {
        let fetched = timeout(PAST_LOOKUP_TIMEOUT, Box::pin(Past::fetch(operator, &all))).await;
        past = fetched.ok().and_then(Result::ok);
    }
    let past = match past {
        Some(past) => past,
        None if orders.is_empty() || history.has_all_orders => Past::new(&orders),
        None => Past::fetch(operator, &parsed).await?,
    };
    // A repair gives back what a vetoed order took, which the selection may lack.
    if all.iter().filter_map(|order| Lineage::from_order(order)).any(|l| !l.merges.is_empty()) {
        let (reader, mut filter) = (Ordering::new(operator), HistoryFilter::default());
        filter.kinds = Kinds::Flagged;
        if let Ok(Ok(others)) =
            timeout(PAST_LOOKUP_TIMEOUT, Box::pin(reader.history(&filter))).await
        {
            announced.extend(others.decisions.iter().filter_map(Decision::announced));
        }
    }
    let past = past.with_announced(announced).with_acknowledgements(operator, &orders).await;
    Ok(history.decisions.iter().map(|decision| Entry::new(decision, &past, &cluster)).collect())
}

/// Shows the decision with this ID, or all orders of a set.
pub(super) async fn show(cx: &Context, id: &str) -> Result<Entry, Failure> {
    let operator = cx.operator()?;
    let (found, rows) = Ordering::new(&operator).find_explained(id).await.map_err(wrong_id)?;
    warn(&found);
    let mut entries = entries(&operator, &found).await?;
    let mut lines: Vec<String> = entries.iter().flat_map(|entry| entry.lines.clone()).collect();
    if let Some(Content::Proposal(pending)) = found.decisions.last().map(|last| &last.content) {
        lines.extend(review::content(&pending.papers, &operator.cluster()));
    }
    lines.extend(diff::fields(&rows));
    let json = match &entries[..] {
        [] => {
            let text = format!("no order {id} is known, and no file; see `quorate order list`");
            return Err(Failure::new(text));
        }
        [entry] => entry.json.clone(),
        set => json!({ "kind": "set", "orders": Vec::from_iter(set.iter().map(|e| &e.json)) }),
    };
    Ok(Entry { lines, json, ..entries.remove(0) })
}

/// Takes an ID that a look-up refuses for a mistake in the command line.
pub(super) fn wrong_id(error: Error) -> Failure {
    if let Error::Invalid(text) = error { Failure::usage(text) } else { error.into() }
}

fn warn(history: &History) {
    history.gaps.iter().for_each(|gap| tell(format_args!("warning: {gap}")));
}
