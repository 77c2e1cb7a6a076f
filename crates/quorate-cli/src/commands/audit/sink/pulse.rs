//! The signs of life of a watch, by which its silence becomes an alarm: heartbeats and metrics.

use crate::{
    error::Failure,
    time::{now, seconds},
};
use clap::Args;
use quorate_rpc::metrics_port::{self, Pages};
use std::{
    net::{SocketAddr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio_util::sync::{CancellationToken, DropGuard};

#[derive(Debug, Clone, Default, Args)]
pub(crate) struct PulseOptions {
    /// Send an event `heartbeat` this often while the cluster can be read, such as 5m
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    heartbeat: Option<u32>,
    /// Serve Prometheus metrics at this address, such as 127.0.0.1:9473
    #[arg(long, value_name = "ADDRESS")]
    metrics_listen: Option<SocketAddr>,
}

#[derive(Default)]
pub(super) struct Pulse {
    /// The seconds between heartbeats.
    every: Option<u32>,
    last_beat: Option<Instant>,
    figures: Arc<Figures>,
    _server: Option<DropGuard>,
}

impl Pulse {
    pub(super) fn start(options: &PulseOptions) -> Result<Self, Failure> {
        let mut pulse = Self { every: options.heartbeat, ..Self::default() };
        if let Some(address) = options.metrics_listen {
            let listener = TcpListener::bind(address).and_then(|listener| {
                listener.set_nonblocking(true)?;
                tokio::net::TcpListener::from_std(listener)
            });
            let listener = listener.map_err(|e| Failure::io(address, &e))?;
            let (pages, stop) = (Arc::clone(&pulse.figures), CancellationToken::new());
            tokio::spawn(metrics_port::serve(listener, pages, stop.clone()));
            pulse._server = Some(stop.drop_guard());
        }
        Ok(pulse)
    }

    /// Returns the interval of heartbeats if one is due.
    pub(super) fn note_reading(&mut self, unread: usize) -> Option<u32> {
        self.figures.read_at.store(now().0 / 1000, Relaxed);
        self.figures.unread.store(unread as u64, Relaxed);
        let every = self.every?;
        let pause = Duration::from_secs(every.into());
        if self.last_beat.is_some_and(|last| last.elapsed() < pause) {
            return None;
        }
        self.last_beat = Some(Instant::now());
        Some(every)
    }

    pub(super) fn note_delivery(&self, events: usize) {
        self.figures.events.fetch_add(events as u64, Relaxed);
        self.figures.is_failing.store(0, Relaxed);
    }

    pub(super) fn note_failure(&self) {
        self.figures.is_failing.store(1, Relaxed);
    }

    pub(super) fn note_refusal(&self, events: u64) {
        self.figures.refused.fetch_add(events, Relaxed);
    }
}

#[derive(Default)]
struct Figures {
    read_at: AtomicU64,
    unread: AtomicU64,
    is_failing: AtomicU64,
    events: AtomicU64,
    refused: AtomicU64,
}

impl Pages for Figures {
    fn metrics(&self) -> String {
        let rows = [
            ("read_seconds", "gauge", "Unix time of the last reading", &self.read_at),
            ("nodes_unread", "gauge", "Nodes that the last reading lacked", &self.unread),
            ("delivery_failing", "gauge", "1 while a delivery is repeated", &self.is_failing),
            ("events", "counter", "Events that were handed over", &self.events),
            ("events_refused", "counter", "Events that were refused or dropped", &self.refused),
        ];
        let family = |(name, kind, help, value): (&str, &str, &str, &AtomicU64)| {
            let (name, value) = (format!("quorate_watch_{name}"), value.load(Relaxed));
            let suffix = if kind == "counter" { "_total" } else { "" };
            format!("# HELP {name} {help}.\n# TYPE {name} {kind}\n{name}{suffix} {value}\n")
        };
        rows.map(family).concat() + "# EOF\n"
    }

    /// A watch waits out every outage, so a restart cures nothing.
    fn healthy(&self) -> bool {
        true
    }
}
