//! Delivers events at least once, in bounded batches. Clients choose much of an event's text, so no
//! event may keep later ones from the receiver.

mod pulse;
mod receiver;

pub(crate) use pulse::PulseOptions;

use self::{
    pulse::Pulse,
    receiver::{Cause, Receiver, Setback},
};
use super::event::{self, Event, EventFormat};
use crate::{
    error::Failure,
    timing::{LONGEST_REDELIVERY_PAUSE, LONGEST_RETRY_AFTER, SHORTEST_WATCH_PAUSE},
};
use quorate_types::Cluster;
use std::{ffi::OsString, path::Path, slice};

/// The most events in one delivery.
pub(crate) const MAX_EVENTS: usize = 100;
/// The most bytes in a delivery of several events: a quarter of nginx's usual limit.
const MAX_BYTES: usize = 256 << 10;
/// The repeats of a delivery that fails for no clear reason, before its content is suspected.
const PLAIN_REPEATS: u32 = 2;
/// The same for a failure that usually passes. Their pauses add up to a minute.
const PATIENT_REPEATS: u32 = 8;

/// A receiver, with the format of its events.
pub(crate) struct Sink {
    receiver: Receiver,
    format: EventFormat,
    pulse: Pulse,
}

impl Sink {
    /// Chooses the webhook, the program with its arguments, or else stdout.
    pub(crate) fn new(
        format: EventFormat,
        webhook: Option<&str>,
        header_file: Option<&Path>,
        ca_file: Option<&Path>,
        command: &[OsString],
        pulse: &PulseOptions,
    ) -> Result<Self, Failure> {
        let receiver = Receiver::new(webhook, header_file, ca_file, command)?;
        Ok(Self { receiver, format, pulse: Pulse::start(pulse)? })
    }

    /// Opens a file for appending, or stdout.
    pub(super) fn stream(format: EventFormat, path: Option<&Path>) -> Result<Self, Failure> {
        Ok(Self { receiver: Receiver::stream(path)?, format, pulse: Pulse::default() })
    }

    /// Returns when the receiver has each event, or a notice in its place. A failing batch is
    /// halved until its culprit stands alone.
    ///
    /// # Errors
    /// Fails only if a file or stdout cannot be written.
    pub(crate) async fn deliver(&mut self, mut events: &[Event]) -> Result<(), Failure> {
        let (mut most, mut repeats, mut pause) = (MAX_EVENTS, 0, SHORTEST_WATCH_PAUSE);
        while !events.is_empty() {
            let batch = &events[..self.fitting(events, most)];
            if let Err(setback) = self.receiver.deliver(self.format, batch).await {
                let is_suspect = setback.cause == Cause::Refused
                    || (setback.cause == Cause::Unclear && repeats >= PLAIN_REPEATS)
                    || (setback.cause == Cause::Doubtful && repeats >= PATIENT_REPEATS);
                let is_settled = match (setback.cause, batch) {
                    (Cause::Fatal, _) => return Err(setback.failure),
                    (Cause::Dropped(count), _) => self.report_dropped(batch, count, &setback).await,
                    (_, [event]) if is_suspect => self.substitute(event, &setback).await,
                    _ if is_suspect => {
                        most = batch.len().div_ceil(2);
                        continue;
                    }
                    _ => false,
                };
                if !is_settled {
                    let asked =
                        if let Cause::Passing(asked) = setback.cause { asked } else { None };
                    let wait = pause.max(asked.unwrap_or_default().min(LONGEST_RETRY_AFTER));
                    eprintln!("warning: {}; trying again in {wait:?}", setback.failure);
                    self.pulse.note_failure();
                    tokio::time::sleep(wait).await;
                    (repeats, pause) = (repeats + 1, (2 * pause).min(LONGEST_REDELIVERY_PAUSE));
                    continue;
                }
            }
            self.pulse.note_delivery(batch.len());
            events = &events[batch.len()..];
            (most, pause) = ((2 * batch.len()).clamp(most, MAX_EVENTS), SHORTEST_WATCH_PAUSE);
        }
        Ok(())
    }

    /// Records a reading of the cluster, and sends a heartbeat if one is due. A watch that cannot
    /// read therefore falls silent, like one that has died.
    pub(crate) async fn note_reading(
        &mut self,
        unread: usize,
        cluster: &Cluster,
    ) -> Result<(), Failure> {
        match self.pulse.note_reading(unread) {
            Some(every) => self.deliver(&[Event::heartbeat(every, unread, cluster)]).await,
            None => Ok(()),
        }
    }

    /// Waits until the deliveries are safe, before a cursor moves beyond them.
    pub(crate) async fn flush(&self) -> Result<(), Failure> {
        self.receiver.flush().await
    }

    /// Returns how many of the first events form a batch: at least one.
    fn fitting(&self, events: &[Event], most: usize) -> usize {
        let mut bytes = 0;
        let fits = |event: &&Event| {
            bytes += event::lines(self.format, slice::from_ref(*event)).len();
            bytes <= MAX_BYTES
        };
        events.iter().take(most).take_while(fits).count().max(1)
    }

    /// Sends an event without its clients' text, or else a bare notice. Returns false if the receiver
    /// takes neither: then the event is not the cause, and giving it up would help no later one.
    async fn substitute(&mut self, event: &Event, setback: &Setback) -> bool {
        let notice = Event::undelivered(slice::from_ref(event), 1);
        for substitute in [event.shortened(), notice] {
            let sent = self.receiver.deliver(self.format, &[substitute]).await;
            match sent.map_err(|setback| setback.cause) {
                Ok(()) => {}
                Err(Cause::Passing(_)) => return false,
                Err(_) => continue,
            }
            // The receiver may just have come back.
            let is_whole = setback.cause != Cause::Refused
                && self.receiver.deliver(self.format, slice::from_ref(event)).await.is_ok();
            if !is_whole {
                let (failure, name) = (&setback.failure, event.name());
                eprintln!("warning: {failure}; it got a short notice in place of {name}");
                self.pulse.note_refusal(1);
            }
            return true;
        }
        false
    }

    /// Reports a partial success, which OTLP forbids to repeat. The receiver does not say which
    /// events it has dropped, so the notice names all of the batch.
    async fn report_dropped(&mut self, batch: &[Event], count: u64, setback: &Setback) -> bool {
        let count = count.min(batch.len() as u64);
        let names: Vec<String> = batch.iter().map(Event::name).collect();
        eprintln!("warning: {}; the batch had {}", setback.failure, names.join(", "));
        self.pulse.note_refusal(count);
        let notice = [Event::undelivered(batch, count)];
        if let Err(Setback { failure, .. }) = self.receiver.deliver(self.format, &notice).await {
            eprintln!("warning: the notice about them is lost too: {failure}");
        }
        true
    }
}
