//! `quorate order pending --watch`: tells a program or a webhook of each change in the inbox, at
//! least once.

use super::pending::OrderPending;
use crate::{
    commands::audit::{
        event::{Event, EventFormat},
        sink::{MAX_EVENTS, Sink},
    },
    context::Context,
    error::Failure,
    io::{hangup, output::tell, text_file},
    render,
    time::now,
    timing::SHORTEST_WATCH_PAUSE,
};
use quorate_client::{
    board::{Inbox, Pending},
    file,
};
use quorate_types::Millis;
use serde_json::json;
use std::{collections::BTreeMap, fs::File, path::Path, time::Duration};

/// The pause between two readings, in seconds. People answer in minutes.
const INTERVAL: u32 = 5;
/// The largest cursor, in bytes: a full inbox takes a few megabytes.
const MAX_CURSOR: u64 = 16 << 20;

/// Follows the inbox until the process is ended. It waits out every outage of cluster or receiver.
pub(super) async fn run(cx: &Context, args: &OrderPending) -> Result<(), Failure> {
    hangup::ignore_without_terminal()?;
    let (headers, authorities) = (args.header_file.as_deref(), args.ca_file.as_deref());
    // Other users of the machine can read the arguments, and an address can be a secret.
    let hidden = std::env::var("QUORATE_WEBHOOK").ok().filter(|_| args.program.is_empty());
    let webhook = args.webhook.clone().or(hidden.filter(|address| !address.is_empty()));
    let mut sink = Sink::new(
        EventFormat::Jsonl,
        webhook.as_deref(),
        headers,
        authorities,
        &args.program,
        &args.pulse,
    )?;
    let operator = cx.operator()?;
    super::pending::note_partial_view(&operator);
    let mut told = Told::open(args.cursor.as_deref())?;
    let pause = Duration::from_secs(args.interval.unwrap_or(INTERVAL).into());
    // Whether the last reading has succeeded; `None` before the first.
    let mut was_read = None;
    loop {
        let listed = Inbox::new(&operator).list().await;
        let cluster = operator.cluster();
        match &listed {
            Ok(listed) => {
                let news: Vec<_> = listed.orders.iter().filter(|p| told.is_news(p)).collect();
                for chunk in news.chunks(MAX_EVENTS) {
                    let event = |pending: &&Pending| {
                        let line = render::inbox::lines(pending, &cluster).join("\n");
                        Event::from_pending(line, render::inbox::json(pending, &cluster), &cluster)
                    };
                    let events: Vec<_> = chunk.iter().map(event).collect();
                    sink.deliver(&events).await?;
                    if args.cursor.is_some() {
                        sink.flush().await?;
                    }
                    // Only after the delivery, so a crash repeats a report and loses none.
                    told.note(chunk)?;
                }
                sink.note_reading(listed.silent.len(), &cluster).await?;
                if was_read != Some(true) {
                    tell("watching the inbox");
                }
            }
            // A refusal at the start is the user's mistake. Later it could be a hostile coordinator's.
            Err(error) if was_read.is_none() && error.is_denied() => {
                let failure = Failure::with_code(error.exit_code(), error);
                return Err(failure.diagnosed(error.diagnostic()));
            }
            // One event for each outage: silence must not read like an empty inbox.
            Err(error) if was_read != Some(false) => {
                tell(format_args!("warning: the inbox cannot be read: {error}"));
                let event = Event::from_outage("pending order", &error.to_string(), &cluster);
                sink.deliver(&[event]).await?;
            }
            Err(_) => {}
        }
        was_read = Some(listed.is_ok());
        tokio::time::sleep(pause.max(SHORTEST_WATCH_PAUSE)).await;
    }
}

/// What the receiver knows of each order, with the order's expiry.
struct Told<'a> {
    states: BTreeMap<String, (String, u64)>,
    /// The cursor, and the lock on it.
    file: Option<(&'a Path, File)>,
    /// A watch without a past begins with the unfinished orders.
    since: Millis,
}

impl<'a> Told<'a> {
    fn open(path: Option<&'a Path>) -> Result<Self, Failure> {
        let mut told = Self { states: BTreeMap::new(), file: None, since: now() };
        let Some(path) = path else { return Ok(told) };
        told.file = Some((path, text_file::lock_cursor(path)?));
        if path.try_exists().map_err(|e| Failure::io(path.display(), &e))? {
            let text = file::read_text(path, MAX_CURSOR).map_err(Failure::new)?;
            let (since, states) = serde_json::from_str(&text).map_err(|error| {
                Failure::usage(format!("{} is no cursor of the inbox: {error}", path.display()))
            })?;
            (told.since, told.states) = (Millis(since), states);
        }
        told.note(&[])?;
        Ok(told)
    }

    fn is_news(&self, pending: &Pending) -> bool {
        match self.states.get(&pending.proposal().to_string()) {
            Some((known, _)) => *known != state(pending),
            None => !pending.stage.is_finished() || pending.proposed_at >= self.since,
        }
    }

    fn note(&mut self, delivered: &[&Pending]) -> Result<(), Failure> {
        let time = now().0;
        self.states.retain(|_, (_, expiry)| *expiry >= time);
        for pending in delivered {
            self.states
                .insert(pending.proposal().to_string(), (state(pending), pending.expires_at.0));
        }
        let Some((path, _)) = &self.file else { return Ok(()) };
        let text = json!([self.since.0, self.states]).to_string();
        file::replace_output(path, text.as_bytes(), 0o600).map_err(Failure::new)
    }
}

fn state(pending: &Pending) -> String {
    format!("{} {} {}", pending.stage.word(), pending.signers.len(), pending.rejections.len())
}
