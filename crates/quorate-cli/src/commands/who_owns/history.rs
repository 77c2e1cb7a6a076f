//! A key's last uses and legal processes, from the nodes' logs.

use super::sections::party;
use crate::{io::output::count, render, timing::HISTORY_TIMEOUT};
use quorate_client::{
    Client,
    audit::{Coverage, Outcome, Use, UseFilter},
};
use quorate_crypto::PublicKey;
use quorate_types::{KeyCustody, LegalProcess, Millis};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The two searches of the logs.
pub(super) struct History {
    uses: Listing,
    legal: Listing,
}

/// The result of one search.
struct Listing {
    /// The uses, newest first; `None` if no log was read.
    found: Option<Vec<Use>>,
    /// The reasons for which the result may be incomplete.
    gaps: Vec<String>,
}

/// The requests of one client under one legal process.
struct Process {
    process: LegalProcess,
    client: PublicKey,
    granted: usize,
    refused: usize,
    last: Millis,
}

impl History {
    pub(super) async fn read(client: &Client, custody: &KeyCustody, count: usize) -> Self {
        let mut filter = UseFilter::default();
        filter.key = Some(custody.name().clone());
        // If the nodes do not say, the searches ask for everything, and report why that fails.
        let reads_all = tokio::time::timeout(HISTORY_TIMEOUT, client.reads_all_uses()).await;
        let only_own = matches!(reads_all, Ok(Ok(false)));
        filter.client = only_own.then(|| client.identity());
        let mut legal = filter.clone();
        legal.legal = true;
        let (mut uses, mut legal) =
            tokio::join!(search(client, &filter, count), search(client, &legal, MAX_LEGAL));
        // "None found" alone would be a false assurance.
        if only_own {
            for listing in [&mut uses, &mut legal] {
                listing.gaps.push(NARROWED.into());
            }
        }
        Self { uses, legal }
    }

    pub(super) fn use_lines(&self, custody: &KeyCustody) -> Vec<String> {
        self.uses.lines(|uses| uses.iter().map(|used| describe(custody, used)).collect())
    }

    pub(super) fn legal_lines(&self, custody: &KeyCustody) -> Vec<String> {
        self.legal
            .lines(|uses| processes(uses).iter().map(|process| process.line(custody)).collect())
    }

    pub(super) fn json(&self, custody: &KeyCustody) -> Value {
        let roster = custody.cluster.roster();
        // Null if no log was read. An empty list would claim that nothing happened.
        let uses: Option<Value> = (self.uses.found.as_deref())
            .map(|uses| uses.iter().map(|used| render::uses::json(used, roster)).collect());
        let legal: Option<Value> = self
            .legal
            .found
            .as_deref()
            .map(|uses| processes(uses).iter().map(Process::json).collect());
        json!({
            "last_uses": uses, "legal_processes": legal,
            "gaps": { "last_uses": self.uses.gaps, "legal_processes": self.legal.gaps },
        })
    }
}

async fn search(client: &Client, filter: &UseFilter, limit: usize) -> Listing {
    // A failed or slow search leaves a gap in the report, and does not fail it.
    let list = match tokio::time::timeout(HISTORY_TIMEOUT, client.last_uses(filter, limit)).await {
        Ok(Ok(list)) => list,
        Ok(Err(error)) => return Listing { found: None, gaps: vec![format!("unknown: {error}")] },
        Err(_) => {
            let gap = "unknown: the search took too long; see quorate audit query";
            return Listing { found: None, gaps: vec![gap.into()] };
        }
    };
    let unread = list
        .unread
        .iter()
        .map(|log| format!("the log of {} was not read: {}", log.node, log.reason));
    let mut gaps: Vec<String> =
        unread.chain(list.departed.iter().map(ToString::to_string)).collect();
    let tallies = list.uses.iter().filter_map(|used| used.tally.as_ref());
    if filter.legal && tallies.clone().next().is_some() {
        let counted = tallies.fold(0, |sum: u64, tally| sum.saturating_add(tally.legal));
        let refusals = count(counted, "further refusal", "further refusals");
        gaps.push(format!("nodes only counted {refusals}; see quorate audit query --legal"));
    }
    // A full list may be cut off. That matters only here, where the rows show totals.
    if filter.legal && list.uses.len() == limit {
        gaps.push(format!("only the newest {limit} requests are counted; see quorate audit query"));
    }
    Listing { found: Some(list.uses), gaps }
}

impl Listing {
    fn lines(&self, rows: impl FnOnce(&[Use]) -> Vec<String>) -> Vec<String> {
        let mut lines = match self.found.as_deref().map(rows) {
            Some(rows) if rows.is_empty() => vec!["none found".into()],
            rows => rows.unwrap_or_default(),
        };
        // A reason can quote another party, which must not be able to add lines.
        lines.extend(self.gaps.iter().map(|gap| gap.replace(char::is_control, " ")));
        lines
    }
}

fn describe(custody: &KeyCustody, used: &Use) -> String {
    if let Some(tally) = &used.tally {
        return format!("{}: {}", used.at, render::uses::tally_text(tally));
    }
    let by = used.client().map_or("operators".into(), |client| party(custody, &client));
    // For a refused request, count the nodes that have logged it.
    let nodes = if used.granted_at() > 0 { used.granted_at() } else { used.entries.len() };
    let alarm = if matches!(used.coverage, Coverage::BelowThreshold) {
        ", FEWER THAN THE THRESHOLD"
    } else {
        ""
    };
    format!(
        "{}: {} by {by}, {} at {}{alarm}",
        used.at,
        used.operation(),
        used.outcome().as_str(),
        count(nodes, "node", "nodes")
    )
}

/// Sums up the requests of each process and client. `uses` has the newest first.
fn processes(uses: &[Use]) -> Vec<Process> {
    let mut groups: BTreeMap<_, Vec<&Use>> = BTreeMap::new();
    // A tally names no process. The listing's gaps report it.
    for used in uses.iter().filter(|used| used.tally.is_none()) {
        // Only requests whose claims name a legal process count.
        if let Some(request) = &used.request
            && let Some(process) = LegalProcess::from_claims(&request.claims)
        {
            groups.entry((process, request.head.client)).or_default().push(used);
        }
    }
    let rows = groups.into_iter().map(|((process, client), uses)| {
        let granted = uses.iter().filter(|used| matches!(used.outcome(), Outcome::Granted)).count();
        Process { process, client, granted, refused: uses.len() - granted, last: uses[0].at }
    });
    rows.collect()
}

impl Process {
    fn line(&self, custody: &KeyCustody) -> String {
        let Self { process, client, granted, refused, last } = self;
        let by = party(custody, client);
        format!("{process}, stated by {by}: {granted} granted, {refused} refused, last {last}")
    }

    fn json(&self) -> Value {
        let Self { process, client, granted, refused, last } = self;
        json!({
            "authority": process.authority, "reference": process.reference,
            "may_be_told": process.may_be_told, "client": client.to_string(),
            "granted": granted, "refused": refused, "last_at": last.0,
        })
    }
}

const NARROWED: &str =
    "only this client's own requests are shown; operators and named readers see all";
/// The most requests under a legal process that are read.
const MAX_LEGAL: usize = 1000;
