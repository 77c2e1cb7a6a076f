//! The SDK's warnings, such as that of a canary which is not valid, kept for Python's `logging`.

use crate::process::lock;
use pyo3::prelude::*;
use std::{
    fmt::{Debug, Write},
    mem,
    sync::Mutex,
};
use tracing::{Event, Level, Metadata, Subscriber, field::Field, level_filters::LevelFilter, span};

static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Starts to keep warnings. This library has a `tracing` of its own, so no other module notices.
pub(crate) fn collect() {
    // It fails only if the module is imported again.
    let _ = tracing::subscriber::set_global_default(Collector);
}

/// Returns the warnings since the last time.
#[pyfunction]
pub(crate) fn take_warnings() -> Vec<String> {
    mem::take(&mut *lock(&WARNINGS))
}

struct Collector;

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::WARN && metadata.target().starts_with("quorate")
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let mut warnings = lock(&WARNINGS);
        if warnings.len() < MAX_WARNINGS {
            warnings.push(text);
        }
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

/// The most warnings that wait for the end of a call. Further ones are dropped.
const MAX_WARNINGS: usize = 64;
