//! `quorate bench overload`: offers ten times the load that the cluster serves, from one client, from
//! a hundred, from a hundred that must connect first, and from a hundred of which some send batches.

use super::{
    Bench, batch_size,
    compare::millis,
    load::{Measured, closed_loop},
    operation::{Kind, Operation},
};
use crate::{
    context::Context,
    error::Failure,
    io::output::{Progress, Render, Report, table},
    timing,
};
use quorate_client::{Client, Error};
use serde_json::{Value, json};
use std::{
    future::poll_fn,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The offered load, as a multiple of the knee.
const FACTOR: f64 = 10.0;
/// The concurrency at which throughput stops growing: the *knee*.
const KNEE_AT_ONCE: usize = 64;
/// The number of clients in the second run. They share an identity, and each has a connection.
const CROWD: usize = 100;
/// One in this many clients sends batches in the third run.
const BATCH_SENDERS: usize = 10;
/// The concurrency at which the throughput of batches stops growing.
const BATCHES_AT_ONCE: usize = 4;

const HEADINGS: [&str; 9] = [
    "CLIENTS",
    "SERVED/S",
    "OF KNEE",
    "P99",
    "REFUSED",
    "REFUSAL P50",
    "REFUSAL P99",
    "FAILED",
    "LEAST/MEAN",
];

/// A client of a flood, and what it sends.
struct Sender<'a> {
    client: &'a Client,
    operation: &'a Arc<Operation>,
    /// The number of single requests that take the cluster as long as one of these.
    weight: f64,
}

/// The results of one overload.
struct Flood {
    knee: f64,
    served: Measured,
    /// The refusals that state a time to retry. All other errors count as failures.
    refused: Measured,
    /// The weight that was served for each client while the load lasted.
    by_client: Vec<f64>,
    span: Duration,
}

/// A finished request, with its planned start and its end as times since the flood began.
struct Finished {
    client: usize,
    weight: f64,
    due: Duration,
    ended: Duration,
    result: Result<(), Error>,
}

pub(super) async fn run(cx: &Context, args: &Bench) -> Result<Report, Failure> {
    let clients = cx.clients(CROWD)?;
    let first = &clients[0];
    let key = first.key(&args.key).await?;
    let operation = Operation::prepare(first, &key, Kind::all(&key, 1)[0], args.size).await?;
    let span = Duration::from_secs_f64(args.seconds);
    let mut progress = Progress::new();
    progress.show("finding the knee");
    // Open every client's connection now, so that the flood measures no handshakes.
    for client in &clients {
        operation.request(client, 0).await?;
    }
    closed_loop(first, &operation, KNEE_AT_ONCE, timing::BENCH_WARM_UP.min(span)).await?;
    // The knee is the rate that the cluster sustains when callers wait for their answers. A shared
    // machine changes its speed, so each flood directly follows its knee.
    let find_knee = async || closed_loop(first, &operation, KNEE_AT_ONCE, span).await;
    let single = |client| Sender { client, operation: &operation, weight: 1.0 };
    let mut senders: Vec<_> = clients.iter().map(single).collect();
    progress.show("overload from one client");
    let alone = flood(&senders[..1], find_knee().await?.rate(), span).await?;
    // A client that remembers the overload would hold the knee down.
    tokio::time::sleep(timing::BENCH_RECOVERY).await;
    progress.show(&format!("overload from {CROWD} clients"));
    let crowd = flood(&senders, find_knee().await?.rate(), span).await?;
    tokio::time::sleep(timing::BENCH_RECOVERY).await;
    progress.show(&format!("overload from {CROWD} clients that connect during it"));
    let connecting = {
        let fresh = cx.clients(CROWD)?;
        let fresh: Vec<_> = fresh.iter().map(|client| Sender { client, ..senders[0] }).collect();
        flood(&fresh, find_knee().await?.rate(), span).await?
    };
    let mut with_batches = None;
    let batch;
    if operation.kind == Kind::Decrypt(1) && !key.scheme().is_rsa_oaep() {
        progress.show(&format!("overload from {CROWD} clients, with batches"));
        tokio::time::sleep(timing::BENCH_RECOVERY).await;
        batch = Operation::prepare(first, &key, Kind::Decrypt(batch_size(args)), args.size).await?;
        let batch_knee = closed_loop(first, &batch, BATCHES_AT_ONCE, span).await?.rate();
        let knee = find_knee().await?.rate();
        for sender in senders.iter_mut().step_by(BATCH_SENDERS) {
            (sender.operation, sender.weight) = (&batch, (knee / batch_knee).max(1.0));
        }
        with_batches = Some(flood(&senders, knee, span).await?);
    }
    progress.clear();
    Ok(Overloads { singles: [alone, crowd], connecting, with_batches }.report())
}

struct Overloads {
    /// The floods from one client and from many.
    singles: [Flood; 2],
    /// The flood from clients that have no connection when it begins.
    connecting: Flood,
    /// `None` for a key that decrypts no batches.
    with_batches: Option<Flood>,
}

impl Render for Overloads {
    fn text(&self) -> String {
        let mut cells = vec![HEADINGS.map(String::from).to_vec()];
        cells.extend(self.singles.iter().map(|flood| flood.cells("")));
        cells.push(self.connecting.cells("+"));
        cells.extend(self.with_batches.iter().map(|flood| flood.cells("*")));
        let floods = self.singles.iter().chain([&self.connecting]).chain(&self.with_batches);
        let knees: Vec<_> = floods.map(|flood| format!("{:.0}/s", flood.knee)).collect();
        let batches = self.with_batches.as_ref().map(|_| {
            format!(
                "\n* One client in {BATCH_SENDERS} sends batches. A batch counts as the single \
                 requests that take as long."
            )
        });
        format!(
            "{}\n\nBefore each row, {KNEE_AT_ONCE} callers reached the knee: {}.\n\
             Then {FACTOR} times as much was offered. SERVED/S is the goodput.\n\
             Times are milliseconds. LEAST/MEAN compares the least served client with the mean.\n\
             + The clients connect during the flood.{}",
            table(&cells).trim_end(),
            knees.join(", "),
            batches.unwrap_or_default(),
        )
    }

    fn json(&self) -> Value {
        json!({
            "workload": "overload",
            "knee_per_second": self.singles[0].knee,
            "rows": self.singles.iter().map(Flood::json).collect::<Value>(),
            "connecting": self.connecting.json(),
            "with_batches": self.with_batches.as_ref().map(Flood::json),
        })
    }
}

/// Offers a multiple of the knee, an equal weight from each sender, and waits for all requests.
async fn flood(senders: &[Sender<'_>], knee: f64, span: Duration) -> Result<Flood, Failure> {
    let (served, refused) = (Measured::new()?, Measured::new()?);
    let mut flood = Flood { knee, served, refused, by_client: vec![0.0; senders.len()], span };
    let rate = FACTOR * knee;
    // Each turn earns a sender a weight of one. The starts are spread, so that batches come evenly.
    let start = |(at, sender): (usize, &Sender<'_>)| {
        (sender.weight - 1.0) * (1.0 - at as f64 / senders.len() as f64)
    };
    let mut credits: Vec<f64> = senders.iter().enumerate().map(start).collect();
    let mut calls = JoinSet::new();
    let begun = Instant::now();
    for number in 0..(rate * span.as_secs_f64()) as usize {
        let due = Duration::from_secs_f64(number as f64 / rate);
        // A generator that has fallen behind catches up without sleeping.
        if begun.elapsed() < due {
            tokio::time::sleep_until((begun + due).into()).await;
        }
        let client = number % senders.len();
        let Sender { operation, weight, .. } = senders[client];
        credits[client] += 1.0;
        if credits[client] < weight {
            continue;
        }
        credits[client] -= weight;
        let mut request = operation.request(senders[client].client, number);
        let finish = move |result| Finished { client, weight, due, ended: begun.elapsed(), result };
        // Make the call here. As a new task it would wait behind all connections of this process,
        // and the measurement would show the runtime's queue instead of the client's.
        match poll_fn(|context| Poll::Ready(request.as_mut().poll(context))).await {
            Poll::Ready(result) => flood.count(finish(result)),
            Poll::Pending => drop(calls.spawn(async move { finish(request.await) })),
        }
        // Collect results on the way, so that finished tasks do not pile up in memory.
        while let Some(finished) = calls.try_join_next() {
            flood.count(finished.map_err(Failure::new)?);
        }
    }
    while let Some(finished) = calls.join_next().await {
        flood.count(finished.map_err(Failure::new)?);
    }
    flood.served.elapsed = begun.elapsed();
    flood.refused.elapsed = span;
    Ok(flood)
}

impl Flood {
    fn count(&mut self, Finished { client, weight, due, ended, result }: Finished) {
        // Queues empty at full speed once the load ends, which would flatter the goodput.
        if result.is_ok() && ended <= self.span {
            self.by_client[client] += weight;
        }
        let latency = ended.saturating_sub(due);
        match result {
            // A refusal is recorded as `Ok`, since only successes enter a histogram.
            Err(error) if error.retry_after().is_some() => self.refused.count(latency, Ok(())),
            result => self.served.count(latency, result),
        }
    }

    fn goodput(&self) -> f64 {
        self.by_client.iter().sum::<f64>() / self.span.as_secs_f64()
    }

    fn least_over_mean(&self) -> f64 {
        let least = self.by_client.iter().copied().reduce(f64::min).unwrap_or(0.0);
        let total = self.by_client.iter().sum::<f64>().max(1.0);
        // least / (total / clients): 1 is perfectly fair, and 0 means that a client starved.
        least * self.by_client.len() as f64 / total
    }

    fn cells(&self, mark: &str) -> Vec<String> {
        vec![
            format!("{}{mark}", self.by_client.len()),
            format!("{:.0}", self.goodput()),
            format!("{:.0} %", 100.0 * self.goodput() / self.knee),
            millis(self.served.quantile(0.99)),
            self.refused.latency.len().to_string(),
            millis(self.refused.quantile(0.5)),
            millis(self.refused.quantile(0.99)),
            self.served.failed.values().sum::<u64>().to_string(),
            format!("{:.2}", self.least_over_mean()),
        ]
    }

    fn json(&self) -> Value {
        json!({
            "clients": self.by_client.len(),
            "goodput_per_second": self.goodput(),
            "knee_per_second": self.knee,
            "of_knee": self.goodput() / self.knee,
            "least_over_mean": self.least_over_mean(),
            "measured": self.served.json(),
            "refusals": self.refused.json(),
        })
    }
}
