//! `quorate audit query`: prints the uses of keys while it reads them.

use super::{
    filter::{self, AuditFilter},
    names::Names,
};
use crate::{
    commands::copies,
    context::Context,
    error::{Failure, code},
    io::output::{Output, count, tell},
    render::uses,
    time::moment,
};
use clap::{Args, value_parser};
use quorate_client::audit::{Coverage, Departed, LogCopies, Uncovered, Unread, Use};
use quorate_types::{Millis, Operation, Roster};
use serde_json::Value;
use std::{
    io::{self, Write},
    path::PathBuf,
};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct AuditQuery {
    #[command(flatten)]
    pub filter: AuditFilter,
    /// The first time after the period
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub until: Option<Millis>,
    /// Only requests with this claim, such as workspace.user=kim@example.com (repeat for several)
    #[arg(long, value_name = "NAME=VALUE", value_parser = claim, conflicts_with = "last")]
    pub claim: Vec<(String, String)>,
    /// Only the newest N requests (1,000 at most)
    #[arg(long, short = 'n', value_name = "N", conflicts_with = "flagged")]
    #[arg(value_parser = value_parser!(u16).range(1..=1000))]
    pub last: Option<u16>,
    /// Exit with code 6 also if a request is flagged or undecided, or a single log is unread
    #[arg(long)]
    pub check: bool,
    /// Also read the logs in this archive, old disk or directory of such (repeat); no cluster needs
    /// to run
    #[arg(long, value_name = "DIR", conflicts_with = "last")]
    pub from: Vec<PathBuf>,
}

fn claim(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.into(), value.into()))
}

/// Prints the uses that match, oldest first.
///
/// # Errors
/// Fails if no log can be read, if a node has signed something false, if the list may lack whole
/// uses, or if `--check` finds a problem.
pub(crate) async fn run(cx: &Context, args: &AuditQuery) -> Result<(), Failure> {
    let (client, mut filter) = filter::open(cx, &args.filter, args.until).await?;
    filter::tell_period(cx, &filter);
    let only_own = only_browses(args) && !client.reads_all_uses().await?;
    if only_own {
        filter.client = Some(client.identity());
        tell("requests: only this client's own; operators and named readers see all");
    }
    filter.copies = copies::open(&client, &args.from).await?;
    let (names, output) = (Names::new(cx, &client)?, cx.output);
    let mut listing = Listing {
        args,
        names,
        output,
        only_own,
        shown: 0,
        wraps: 0,
        flagged: 0,
        undecided: 0,
        counted: 0,
    };
    if let Some(count) = args.last {
        let mut last = client.last_uses(&filter, count.into()).await?;
        // The SDK returns the newest use first.
        last.uses.reverse();
        listing.names.learn(&last.uses).await;
        listing.add(&last.uses, client.cluster().roster())?;
        return listing.finish(&last.unread, last.departed.as_ref(), None, &[]);
    }
    let mut uses = client.uses(&filter).await?;
    while let Some(batch) = uses.next_batch().await? {
        listing.names.learn(&batch).await;
        listing.add(&batch, client.cluster().roster())?;
    }
    listing.finish(&uses.unread(), uses.departed(), filter.copies.as_deref(), &uses.uncovered())
}

/// Returns whether the command only browses. A client then gets its own requests. A question about a
/// key or a client, and a search for trouble, must be answered in full or refused.
fn only_browses(args: &AuditQuery) -> bool {
    let AuditFilter { key, client, legal, flagged, .. } = &args.filter;
    key.is_none() && client.is_none() && args.from.is_empty() && !(*legal || *flagged || args.check)
}

/// Warns of all that was not read, and fails if a node has signed something false or a copy is altered.
pub(super) fn warn(
    unread: &[Unread],
    departed: Option<&Departed>,
    copied: Option<&LogCopies>,
    uncovered: &[Uncovered],
) -> Result<(), Failure> {
    // The uncovered periods say more exactly what has left, but nothing proves where a copy ends.
    if let Some(logs) = departed.filter(|logs| copied.is_none() || logs.may_hide_uses()) {
        tell(format_args!("warning: {logs}"));
    }
    copies::lines(copied, uncovered).into_iter().for_each(tell);
    for log in unread {
        tell(format_args!("warning: {}", uses::unread_line(log)));
    }
    match unread.iter().find(|log| log.is_proven_fault) {
        Some(log) => Err(Failure::verification(format!("the log of {} does not verify", log.node))),
        None => copies::check(copied),
    }
}

/// Output in progress. The JSON document is written in pieces, since it can have any size.
struct Listing<'a> {
    args: &'a AuditQuery,
    names: Names,
    output: Output,
    /// Whether the command has selected the requests of this home's client by itself.
    only_own: bool,
    shown: u64,
    /// The uses of wrap keys among those shown.
    wraps: u64,
    flagged: u64,
    undecided: u64,
    /// The refusals in the tallies that were shown, summed over all nodes.
    counted: u64,
}

impl Listing<'_> {
    fn add(&mut self, batch: &[Use], roster: &Roster) -> Result<(), Failure> {
        let mut text = String::new();
        for used in batch {
            // Count before filtering, so that `--flagged` hides no undecided use from `--check`.
            self.flagged += u64::from(used.coverage == Coverage::BelowThreshold);
            self.undecided += u64::from(used.coverage == Coverage::Undecided);
            let has = |(name, value): &(String, String)| {
                used.request.as_ref().is_some_and(|r| r.claims.pairs().get(name) == Some(value))
            };
            if filter::keeps(&self.args.filter, used) && self.args.claim.iter().all(has) {
                let lead = if self.shown == 0 { JSON_START } else { "," };
                text += &match self.output {
                    Output::Text => self.names.line(used, roster) + "\n",
                    Output::Json => format!("{lead}\n{}", self.names.json(used, roster)),
                };
                self.shown += 1;
                let operation = used.request.as_ref().map(|request| request.head.operation);
                self.wraps += u64::from(operation == Some(Operation::Wrap));
                // A hostile node can state any count.
                let counted = used.tally.as_ref().map_or(0, |tally| tally.count);
                self.counted = self.counted.saturating_add(counted);
            }
        }
        print(&text)
    }

    fn finish(
        self,
        unread: &[Unread],
        departed: Option<&Departed>,
        copied: Option<&LogCopies>,
        uncovered: &[Uncovered],
    ) -> Result<(), Failure> {
        let Self { only_own, shown, flagged, undecided, counted, .. } = self;
        let mut summary = format!(
            "{}, {flagged} below the threshold, {undecided} undecided, {} unread",
            count(shown, "use", "uses"),
            count(unread.len(), "log", "logs")
        );
        summary.extend(departed.map(|logs| format!(", {} gone", logs.nodes.len())));
        if !uncovered.is_empty() {
            summary += &format!(", {} uncovered", count(uncovered.len(), "period", "periods"));
        }
        if counted > 0 {
            summary += &format!("; nodes only counted {}", count(counted, "refusal", "refusals"));
        }
        // Close the document before any failure, so that stdout is valid JSON.
        if self.output == Output::Json {
            // Without any use, the start of the document has not been printed yet.
            let lead = if shown == 0 { JSON_START } else { "\n" };
            let logs: Value = unread.iter().map(uses::unread_json).collect();
            let gone = uses::departed_json(departed);
            let more = copies::json(copied, uncovered);
            let more = more.as_object().into_iter().flatten();
            let more =
                more.fold(String::new(), |all, (name, value)| format!("{all},\"{name}\":{value}"));
            print(&format!(
                "{lead}],\"only_own\":{only_own},\"flagged\":{flagged},\"undecided\":{undecided},\"counted\":{counted},\"unread\":{logs},\"departed\":{gone}{more}}}\n"
            ))?;
        }
        if self.wraps > 0 && self.args.filter.operation == Some(Operation::Decrypt) {
            tell(format_args!(
                "note: the list has {} that may have encrypted or decrypted, because nodes get the \
                 same request for both",
                count(self.wraps, "use of a wrap key", "uses of wrap keys")
            ));
        }
        warn(unread, departed, copied, uncovered)?;
        // No key has a threshold below two, so the other logs show each use that one log has.
        let missing = unread.len() + departed.map_or(0, |logs| logs.nodes.len());
        let may_lack_uses = missing >= 2 || uncovered.iter().any(Uncovered::may_hide_uses);
        // An unread log could be the only honest one, so it fails the check too.
        let has_findings = flagged + undecided > 0 || !unread.is_empty();
        if may_lack_uses || (self.args.check && has_findings) {
            return Err(Failure::with_code(code::ATTENTION, summary));
        }
        if self.output == Output::Text {
            tell(summary);
        }
        Ok(())
    }
}

fn print(text: &str) -> Result<(), Failure> {
    let text = quorate_host::visible::json(text);
    io::stdout().write_all(text.as_bytes()).map_err(|e| Failure::io("stdout", &e))
}

const JSON_START: &str = r#"{"uses":["#;
