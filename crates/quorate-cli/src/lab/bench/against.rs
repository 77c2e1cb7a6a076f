//! `quorate bench compare --against`: the rates of a key, as shares of another key's.
//!
//! A shared machine changes its speed within seconds, so the two keys take short turns.

use super::{
    Bench, batch_size,
    load::{Measured, closed_loop, continue_loop},
    operation::{Kind, Operation},
};
use crate::{
    context::Context,
    error::Failure,
    io::output::{Progress, Render, Report, table_of_width, terminal_width},
    timing,
};
use quorate_client::Client;
use quorate_types::Purpose;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};

const HEADINGS: [&str; 8] =
    ["KEY", "OPERATION", "AT ONCE", "ITEMS/S", "AGAINST", "RATIO", "TURNS", "FAILED"];

/// One operation at one level of concurrency. Pairs have the key first, then its baseline.
struct Row {
    operations: [Arc<Operation>; 2],
    at_once: usize,
    measured: [Measured; 2],
    /// The ratio of the rates in each turn, ascending.
    ratios: Vec<f64>,
}

pub(super) async fn run(cx: &Context, args: &Bench, against: &str) -> Result<Report, Failure> {
    let unpaired =
        || Failure::usage("--against takes a key for each one of --key, with the same purpose");
    if args.key.split(',').count() != against.split(',').count() {
        return Err(unpaired());
    }
    let client = cx.client()?;
    // All keys come first, so that a misspelt name wastes no measurement.
    let mut pairs = Vec::new();
    for (name, other) in args.key.split(',').zip(against.split(',')) {
        let (key, baseline) = (client.key(name.trim()).await?, client.key(other.trim()).await?);
        if key.public().purpose != baseline.public().purpose {
            return Err(unpaired());
        }
        pairs.push((key, baseline));
    }
    let span = Duration::from_secs_f64(args.seconds);
    let mut progress = Progress::new();
    let mut rows = Vec::new();
    for (key, baseline) in &pairs {
        let stream = matches!(key.public().purpose, Purpose::Decrypt | Purpose::Wrap)
            && !key.scheme().is_rsa_oaep();
        let kinds = Kind::all(key, batch_size(args)).into_iter();
        for kind in kinds.chain(stream.then_some(Kind::Stream)) {
            let prepare = |key| Operation::prepare(&client, key, kind, args.size);
            let operations = [prepare(key).await?, prepare(baseline).await?];
            for &at_once in operations[0].levels() {
                progress.show(&format!("{}, {at_once} at once", operations[0].name()));
                rows.push(measure(&client, operations.clone(), at_once, span).await?);
            }
        }
    }
    progress.clear();
    Ok(Ratios(rows).report())
}

/// Loads each of the two keys for the time `span`, in turns.
async fn measure(
    client: &Client,
    operations: [Arc<Operation>; 2],
    at_once: usize,
    span: Duration,
) -> Result<Row, Failure> {
    for operation in &operations {
        closed_loop(client, operation, at_once, timing::BENCH_WARM_UP.min(span / 4)).await?;
    }
    let turns = (span.div_duration_f64(timing::BENCH_SLICE) as u32).max(1);
    let mut measured = [Measured::new()?, Measured::new()?];
    let mut ratios = Vec::new();
    for turn in 0..turns {
        let mut rates = [0.0; 2];
        // Each key goes first in half of the turns, so that a steady drift favours neither.
        for side in if turn % 2 == 0 { [0, 1] } else { [1, 0] } {
            let sum = std::mem::replace(&mut measured[side], Measured::new()?);
            let (served, elapsed) = (sum.latency.len(), sum.elapsed);
            let sum = continue_loop(sum, client, &operations[side], at_once, span / turns).await?;
            rates[side] =
                (sum.latency.len() - served) as f64 / (sum.elapsed - elapsed).as_secs_f64();
            measured[side] = sum;
        }
        ratios.push(rates[0] / rates[1]);
    }
    ratios.sort_by(f64::total_cmp);
    Ok(Row { operations, at_once, measured, ratios })
}

impl Row {
    fn items_per_second(&self) -> [f64; 2] {
        self.measured.each_ref().map(|side| side.rate() * self.operations[0].items() as f64)
    }

    fn ratio(&self) -> f64 {
        self.measured[0].rate() / self.measured[1].rate()
    }

    fn cells(&self) -> Vec<String> {
        let [rate, against] = self.items_per_second();
        let failed = self.measured.iter().flat_map(|side| side.failed.values());
        vec![
            self.operations[0].key.name().to_string(),
            self.operations[0].name().into(),
            self.at_once.to_string(),
            format!("{rate:.0}"),
            format!("{against:.0}"),
            format!("{:.2}", self.ratio()),
            format!("{:.2}-{:.2}", self.ratios[0], self.ratios[self.ratios.len() - 1]),
            failed.sum::<u64>().to_string(),
        ]
    }

    fn json(&self) -> Value {
        let side = |at: usize| {
            json!({
                "name": self.operations[at].key.name().as_str(),
                "items_per_second": self.items_per_second()[at],
                "measured": self.measured[at].json(),
            })
        };
        json!({
            "operation": self.operations[0].name(),
            "at_once": self.at_once,
            "key": side(0),
            "against": side(1),
            "ratio": self.ratio(),
            "turns": self.ratios,
        })
    }
}

struct Ratios(Vec<Row>);

impl Render for Ratios {
    fn text(&self) -> String {
        let headings = HEADINGS.map(String::from).to_vec();
        let cells: Vec<_> = [headings].into_iter().chain(self.0.iter().map(Row::cells)).collect();
        format!(
            "{}\n\nAGAINST    items per second of the other key\n\
             TURNS      the lowest and the highest ratio of a single turn\n\
             A stream's item is 64 MiB (or a larger --size), encrypted and decrypted.",
            table_of_width(&cells, terminal_width()),
        )
    }

    fn json(&self) -> Value {
        json!({ "workload": "compare", "ratios": self.0.iter().map(Row::json).collect::<Value>() })
    }
}
