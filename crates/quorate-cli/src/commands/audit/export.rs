//! `quorate audit export`: writes uses and orders for other systems, and continues where it stopped.

use super::{
    cursor::CursorFile,
    event::{Event, EventFormat},
    filter::{self, AuditFilter},
    names::Names,
    orders, query,
    sink::{MAX_EVENTS, Sink},
};
use crate::{
    commands::copies,
    context::Context,
    error::{Failure, code},
    io::{destination::protect_input, output::tell},
    time::moment,
};
use clap::Args;
use quorate_client::{
    audit::{Departed, Uncovered, UseCursor},
    ordering::feed::{Feed, Gap},
};
use quorate_types::Millis;
use std::path::PathBuf;

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct AuditExport {
    #[command(flatten)]
    pub filter: AuditFilter,
    /// The first time after the period
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "cursor")]
    pub until: Option<Millis>,
    /// JSON Lines, Common Event Format, or OpenTelemetry logs in OTLP/JSON
    #[arg(long, value_enum, default_value_t = EventFormat::Jsonl)]
    pub format: EventFormat,
    /// Append to this file instead of writing to stdout
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Keep the position in this file, and continue from it
    #[arg(long, value_name = "FILE")]
    pub cursor: Option<PathBuf>,
    /// Leave out the orders, which an operator otherwise gets too
    #[arg(long)]
    pub no_orders: bool,
    /// Also read the logs in this archive, old disk or directory of such (repeat); no cluster needs
    /// to run
    #[arg(long, value_name = "DIR", conflicts_with = "cursor")]
    pub from: Vec<PathBuf>,
}

/// Writes the orders and then the uses that match, up to the present end of the logs.
///
/// # Errors
/// Fails if the output cannot be written, and after the output if a log could not be read.
pub(crate) async fn run(cx: &Context, args: &AuditExport) -> Result<(), Failure> {
    let (client, mut filter) = filter::open(cx, &args.filter, args.until).await?;
    filter.copies = copies::open(&client, &args.from).await?;
    let mut file = args
        .cursor
        .as_ref()
        .map(|path| CursorFile::open(path, &client, &args.filter))
        .transpose()?;
    let is_resumed = file.as_ref().is_some_and(|file| file.stored.is_some());
    filter::tell_bounds(filter.since.filter(|_| !is_resumed), filter.until);
    let mut orders = None;
    let wants_orders = !args.no_orders && !args.filter.flagged;
    if wants_orders && filter.copies.is_none() {
        let since = filter.since.or(Some(Millis(0)));
        orders = orders::open(&client, &args.filter, &filter, since, file.as_ref()).await?;
    }
    // Three cases: no `--cursor`, a cursor that is new, and one with a stored position.
    let mut uses = match file.as_ref().map(|file| &file.stored) {
        None => client.uses(&filter).await?,
        Some(None) => client.follow_uses(&filter, &UseCursor::default()).await?,
        Some(Some(cursor)) => {
            // An age such as `24h` moves with each run, and would skip the uses of a long pause.
            filter.since = None;
            client.follow_uses(&filter, cursor).await?
        }
    };
    let mut sink = Sink::stream(args.format, args.out.as_deref())?;
    // Only now does the output exist for certain.
    if let Some(cursor) = &args.cursor {
        protect_input(Some(cursor), args.out.as_deref())?;
    }
    let has_orders = match &mut orders {
        Some(orders) => write_orders(orders, &mut sink).await?,
        None if wants_orders && filter.copies.is_some() => {
            let (events, gaps) = orders::with_copies(&client, &args.filter, &filter).await?;
            write(&events, &gaps, &mut sink).await?
        }
        None => true,
    };
    let mut names = Names::new(cx, &client)?;
    loop {
        let batch = uses.next_batch().await?;
        // The cursor must not pass the uses of an identity that came after the look-up.
        if file.is_some() && filter::learn_identities(&client, &args.filter, &mut filter).await? {
            let text = "the client has just got a new identity; the next run delivers its uses";
            return Err(Failure::with_code(code::ATTENTION, text));
        }
        names.learn(batch.as_deref().unwrap_or_default()).await;
        let selected = batch.iter().flatten().filter(|used| filter::keeps(&args.filter, used));
        let cluster = client.cluster();
        for chunk in selected.collect::<Vec<_>>().chunks(MAX_EVENTS) {
            let events: Vec<_> =
                chunk.iter().map(|used| Event::from_use(used, &cluster, &names)).collect();
            sink.deliver(&events).await?;
        }
        if let Some(file) = &mut file {
            // A crash between these two steps repeats the batch, and loses nothing.
            sink.flush().await?;
            file.store(uses.cursor(), orders.as_ref())?;
        }
        // Checked last, so that the cursor is stored even if there was no use.
        if batch.is_none() {
            break;
        }
    }
    if args.out.as_ref().is_some_and(|out| out.is_file()) {
        sink.flush().await?;
    }
    let (unread, uncovered) = (uses.unread(), uses.uncovered());
    query::warn(&unread, uses.departed(), filter.copies.as_deref(), &uncovered)?;
    let skipped = unread.iter().filter_map(|log| log.skipped_until).max();
    if let Some(until) = skipped.filter(|_| file.is_some()) {
        tell(format_args!(
            "warning: the cursor has moved past archived entries that were not read; once the \
             archives are back, repeat this export with --until {} in place of --cursor",
            until.plus(1000).to_string().replace(' ', "T")
        ));
    }
    let may_be_cut = uses.departed().is_some_and(Departed::may_hide_uses);
    let lacking = match (unread.is_empty(), has_orders) {
        _ if may_be_cut || uncovered.iter().any(Uncovered::may_hide_uses) => {
            "the export has uncovered periods"
        }
        (true, true) => return Ok(()),
        (true, false) => "the export lacks orders",
        (false, _) => "the export lacks the entries of unread logs",
    };
    Err(Failure::with_code(code::ATTENTION, lacking))
}

/// Writes the orders up to the present. Returns false if they cannot be read, which must not keep
/// the uses from their receiver.
async fn write_orders(feed: &mut Feed, sink: &mut Sink) -> Result<bool, Failure> {
    loop {
        let (events, gaps) = orders::next(feed).await;
        let is_whole = write(&events, &gaps, sink).await?;
        if !is_whole || !feed.has_more() {
            return Ok(is_whole);
        }
    }
}

/// Returns whether no outage has kept events from this batch.
async fn write(events: &[Event], gaps: &[Gap], sink: &mut Sink) -> Result<bool, Failure> {
    sink.deliver(events).await?;
    gaps.iter().for_each(|gap| tell(format_args!("warning: {gap}")));
    Ok(gaps.iter().all(|gap| !gap.is_outage))
}
