//! Logs refused requests that state a legal process, even where other refusals go unlogged.
//!
//! Those refusals are unlogged because anyone could repeat them until the disk is full, so the
//! exception has an hourly budget. Strangers have their own, and cannot use up that of clients.

use crate::{core::Core, decide::Denial, requests::Authentic, sync::lock};
use quorate_types::{Hash, LegalProcess, RefusalReason};
use std::{collections::HashSet, sync::Mutex};

/// The requests that were logged as an exception in the current hour.
#[derive(Default)]
pub(crate) struct LegalBudget(Mutex<Hour>);

#[derive(Default)]
struct Hour {
    number: u64,
    clients: HashSet<Hash>,
    strangers: HashSet<Hash>,
}

/// Marks a refusal for the log if its request states a legal process.
pub(crate) fn log_anyway(core: &Core, request: &Authentic, denial: Denial) -> Denial {
    if denial.logged || LegalProcess::from_claims(&request.claims).is_none() {
        return denial;
    }
    // Hours come from the steady clock, so a jump of the wall clock renews no budget.
    let number = core.now().steady.as_secs() / 3600;
    let mut hour = lock(&core.legal.0);
    if hour.number != number {
        *hour = Hour { number, ..Hour::default() };
    }
    let (seen, limit) = match denial.reason {
        RefusalReason::UnknownClient => (&mut hour.strangers, STRANGERS_PER_HOUR),
        _ => (&mut hour.clients, CLIENTS_PER_HOUR),
    };
    if seen.len() >= limit {
        core.metrics.count("legal_process", "unlogged");
        return denial;
    }
    // A coordinator that repeats one request spends nothing of the budget.
    Denial { logged: seen.insert(request.hash), ..denial }
}

/// The budget of all strangers together: a few megabytes of log a day at most.
pub(crate) const STRANGERS_PER_HOUR: usize = 16;
/// The budget of all known clients together.
const CLIENTS_PER_HOUR: usize = 4096;
