//! Takes requests that arrive together through the stages together. They share one sum over their
//! ciphertexts' proofs and one flush, but each is decided, logged and answered on its own.

use super::{
    Answered, Granted, Incoming, Logged, Reply, Requests, admit, budgets, check_item_sizes,
    decide::{self, Examined},
    detail, digests, evaluate, log_vouched,
    proofs::Proofs,
    refuse,
};
use crate::{
    access::{Access, Authentic, Denial, authenticate},
    cosigning::release::Hold,
    local::{Local, permits::Permit},
    log::receipts,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{Decision, Event};
use std::time::Instant;

/// A request that is granted or refused, and not logged yet.
struct Decided {
    request: Authentic,
    verdict: Result<Granted, Denial>,
    /// The decision for the audit log; `None` for a refusal that is not logged.
    entry: Option<Decision>,
    /// The events with the digests of a granted request's items, which precede its entry.
    digests: Vec<Event>,
}

/// A request whose decision is durable, if it is logged at all.
pub(super) type Settled = Result<(Authentic, Result<Logged, Denial>), Fault>;

/// Answers requests, in their order. Blocks, so it must not run on an async thread.
pub(crate) fn answer_all(requests: &Requests, batch: &[&Incoming]) -> Vec<Result<Answered, Fault>> {
    let (settled, _permit) = settle_all(requests, batch);
    let alone = |request, logged| evaluate(requests, request, logged);
    settled.iter().map(|settled| answer(requests, settled, alone)).collect()
}

/// Decides and logs requests, and returns the permit under which to answer them.
pub(super) fn settle_all<'a>(
    requests: &'a Requests,
    batch: &[&Incoming],
) -> (Vec<Settled>, Permit<'a>) {
    let permit = requests.local.permits.take();
    // Check each request, but only collect the proofs of its ciphertexts.
    let mut proofs = Proofs::default();
    let examined: Vec<_> =
        batch.iter().map(|incoming| examine(requests, incoming, &mut proofs)).collect();
    // Verify all proofs at once, and then finish each decision.
    let mut proved = proofs.verify();
    let decided: Vec<_> = (examined.into_iter().zip(batch))
        .map(|(examined, incoming)| {
            let (request, examined) = examined?;
            let verdict = decide::conclude(requests, &request, examined, &mut proved);
            Decided::new(requests, request, verdict, &incoming.items)
        })
        .collect();
    // The entries are durable before share or nonces are touched, so the log misses no use.
    let (mut next_index, permit) = permit.lend(|| log_all(&requests.access, &decided));
    let settle = |decided: Result<Decided, Fault>| {
        let Decided { request, verdict, entry, digests } = decided?;
        let index = next_index.clone().map(|first| first + digests.len() as u64);
        // Only logged decisions take an index. If the write has failed, they fail with it.
        if entry.is_some() {
            next_index = Ok(index.clone()? + 1);
        }
        match verdict {
            Ok(granted) => Ok((request, Ok(Logged { granted, index: index? }))),
            Err(denial) => Ok((request, Err(denial))),
        }
    };
    (decided.into_iter().map(settle).collect(), permit)
}

/// Refuses a request, or answers it with the reply of `evaluate`.
pub(super) fn answer<'a>(
    requests: &Requests,
    settled: &'a Settled,
    evaluate: impl FnOnce(&'a Authentic, &'a Logged) -> Result<Reply, Fault>,
) -> Result<Answered, Fault> {
    match settled.as_ref().map_err(Fault::clone)? {
        (request, Ok(logged)) => Ok(grant(requests, request, logged, evaluate(request, logged)?)),
        (request, Err(denial)) => Ok(deny(&requests.local, request, denial)),
    }
}

fn examine(
    requests: &Requests,
    incoming: &Incoming,
    proofs: &mut Proofs,
) -> Result<(Authentic, Result<Examined, Denial>), Fault> {
    admit(&requests.local, incoming)?;
    // The wait for a worker may have used up the deadline. Working on would add to the overload.
    if Instant::now() >= incoming.deadline {
        return Err(Fault::new(FaultKind::DeadlineExceeded, "the request waited too long"));
    }
    let mut request =
        authenticate(&requests.local, &incoming.head, &incoming.signature, incoming.divisor)?;
    check_item_sizes(&request.head, &incoming.items)?;
    let examined = decide::examine(requests, &mut request, incoming, proofs)?;
    Ok((request, examined))
}

impl Decided {
    fn new(
        requests: &Requests,
        request: Authentic,
        verdict: Result<Granted, Denial>,
        items: &[Vec<u8>],
    ) -> Result<Self, Fault> {
        let entry = match &verdict {
            Ok(granted) => Some(Decision::Granted(granted.epoch()?)),
            Err(denial) => budgets::admit(requests, &request, denial)
                .then_some(Decision::Refused(denial.reason)),
        };
        // The items of a refused request are unchecked, and its entry has a budget.
        let digests = match &verdict {
            Ok(_) => digests::events(request.head.operation, items)?,
            Err(_) => Vec::new(),
        };
        Ok(Self { request, verdict, entry, digests })
    }
}

/// Logs the decisions as consecutive entries, and returns the first one's index once all are durable.
fn log_all(access: &Access, decided: &[Result<Decided, Fault>]) -> Result<u64, Fault> {
    let mut events = Vec::with_capacity(decided.len());
    for Decided { request, verdict, entry, digests } in decided.iter().flatten() {
        if let Ok(granted) = verdict {
            log_vouched(access, request, granted.vouched.as_ref())?;
        }
        // The digests come first, so a cosignature of the use covers them too.
        events.extend_from_slice(digests);
        events.extend(entry.clone().map(|decision| request.event(decision)));
    }
    // Strangers must cause no flush. Without entries, nobody reads the index.
    if events.is_empty() { Ok(0) } else { access.local.log_indexed(events) }
}

fn grant(requests: &Requests, request: &Authentic, logged: &Logged, reply: Reply) -> Answered {
    let local = &*requests.local;
    let ends = logged
        .granted
        .notice(&requests.custody)
        .map(|why| detail(local, request, why))
        .unwrap_or_default();
    let receipt = receipts::sign(local, request.hash, logged.index);
    let operation = request.head.operation;
    // The answer is sealed already. `Api::use_key` keeps it back until the hold is met.
    let hold = Hold::new(local, logged.granted.key.demands(), operation, logged.index);
    Answered { operation, reply, ends, receipt, hold }
}

fn deny(local: &Local, request: &Authentic, denial: &Denial) -> Answered {
    let reply = refuse(local, request, denial);
    Answered {
        operation: request.head.operation,
        reply,
        ends: Vec::new(),
        receipt: Vec::new(),
        hold: None,
    }
}
