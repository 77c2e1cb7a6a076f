//! `quorate bench compare`: every operation of some keys beside its floor, in one table.

use super::{
    Bench, Machine, batch_size,
    load::{Measured, closed_loop, continue_loop},
    operation::{Kind, Operation},
};
use crate::{
    context::Context,
    error::Failure,
    io::output::{Progress, Render, Report, table_of_width, terminal_width},
    lab::floor::{Floor, micros},
    timing,
};
use quorate_client::Client;
use serde_json::{Value, json};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const HEADINGS: [&str; 13] = [
    "KEY",
    "OPERATION",
    "AT ONCE",
    "ITEMS/S",
    "FLOOR",
    "CPU",
    "OF FLOOR",
    "P50",
    "P95",
    "P99",
    "P99/P50",
    "P50/LEAST",
    "FAILED",
];

/// One operation at one level of concurrency.
struct Row {
    operation: Arc<Operation>,
    at_once: usize,
    floor: Floor,
    measured: Measured,
    /// The processor time of the whole machine during the run, if the system reports it.
    busy: Option<Duration>,
}

pub(super) async fn run(cx: &Context, args: &Bench) -> Result<Report, Failure> {
    let client = cx.client()?;
    // All keys come first, so that a misspelt name wastes no measurement.
    let mut operations = Vec::new();
    for name in args.key.split(',') {
        let key = client.key(name.trim()).await?;
        for kind in Kind::all(&key, batch_size(args)) {
            operations.push(Operation::prepare(&client, &key, kind, args.size).await?);
        }
    }
    let span = Duration::from_secs_f64(args.seconds);
    let mut progress = Progress::new();
    let mut rows = Vec::new();
    for operation in operations {
        rows.extend(measure_rows(&client, &operation, span, &mut progress).await?);
    }
    progress.clear();
    Ok(Comparison { rows, batch: batch_size(args), machine: Machine::measure()? }.report())
}

/// Measures an operation at each level of concurrency. All rows get the same floor, the least of
/// those between the slices of load: a shared machine changes its speed within seconds, and a floor
/// from a slow moment would be none.
async fn measure_rows(
    client: &Client,
    operation: &Arc<Operation>,
    span: Duration,
    progress: &mut Progress,
) -> Result<Vec<Row>, Failure> {
    let begun = Instant::now();
    let mut floor = measure_floor(operation).await?;
    // Some floors take seconds to measure.
    let is_once = begun.elapsed() > 2 * timing::BENCH_SLICE;
    // In a pause between slices, signers would draw nonces unseen.
    let slices = match is_once || operation.kind == Kind::Sign {
        true => 1,
        false => (span.div_duration_f64(timing::BENCH_SLICE) as u32).max(1),
    };
    let mut results = Vec::new();
    for &at_once in operation.levels() {
        progress.show(&format!("{}, {at_once} at once", operation.name()));
        // Each level has its own warm-up, whose results are discarded.
        closed_loop(client, operation, at_once, timing::BENCH_WARM_UP.min(span / 4)).await?;
        let (mut measured, mut busy) = (Measured::new()?, Some(Duration::ZERO));
        for _ in 0..slices {
            let before = busy_time();
            measured = continue_loop(measured, client, operation, at_once, span / slices).await?;
            let worked = busy_time().zip(before).map(|(now, before)| now.saturating_sub(before));
            busy = busy.zip(worked).map(|(sum, worked)| sum + worked);
            if !is_once {
                floor = floor.least(&measure_floor(operation).await?);
            }
        }
        results.push((at_once, measured, busy));
    }
    let row = |(at_once, measured, busy)| Row {
        operation: Arc::clone(operation),
        at_once,
        floor: floor.clone(),
        measured,
        busy,
    };
    Ok(results.into_iter().map(row).collect())
}

/// Measures the floor. No load may run meanwhile, since the two would compete.
pub(super) async fn measure_floor(operation: &Arc<Operation>) -> Result<Floor, Failure> {
    let operation = Arc::clone(operation);
    tokio::task::spawn_blocking(move || operation.floor()).await.map_err(Failure::new)
}

struct Comparison {
    rows: Vec<Row>,
    /// The items in a batch.
    batch: usize,
    machine: Machine,
}

impl Render for Comparison {
    fn text(&self) -> String {
        let (batch, cores) = (self.batch, self.machine.cores);
        let cells: Vec<_> = self.rows.iter().map(|row| row.cells(&self.machine)).collect();
        format!(
            "{}\n\nTimes are milliseconds for one request. A batch has {batch} items.\n\
             FLOOR      least processor time of the cryptography (ECDSA: with presigning)\n\
             CPU        processor time of every program on this machine\n\
             OF FLOOR   throughput, as a share of what {cores} cores could do at the floor\n\
             LEAST      the floor on {cores} cores, plus one flush of {} ms",
            lay_out(&cells, terminal_width()),
            millis(self.machine.flush),
        )
    }

    fn json(&self) -> Value {
        let Machine { cores, flush } = self.machine;
        let rows: Value = self.rows.iter().map(|row| row.json(&self.machine)).collect();
        json!({ "workload": "compare", "cores": cores, "flush_us": micros(flush), "rows": rows })
    }
}

/// Lays the rows out as one table, or as one for each operation if that is too wide.
fn lay_out(rows: &[Vec<String>], width: usize) -> String {
    let headings = HEADINGS.map(String::from).to_vec();
    let whole = table_of_width(&[std::slice::from_ref(&headings), rows].concat(), usize::MAX);
    if whole.lines().all(|line| line.chars().count() <= width) {
        return whole;
    }
    let blocks = rows.chunk_by(|a, b| a[..2] == b[..2]).map(|rows| {
        let first = &rows[0];
        let cells: Vec<_> = [&headings].into_iter().chain(rows).map(|row| narrow(row)).collect();
        let table = table_of_width(&cells, width);
        format!("{} with key {}, floor {}\n{table}", first[1], first[0], first[4])
    });
    blocks.collect::<Vec<_>>().join("\n\n")
}

/// Leaves out the cells that a block's title states, and one percentile.
fn narrow(row: &[String]) -> Vec<String> {
    let cells = row.iter().zip(HEADINGS);
    let kept = cells.filter(|(_, heading)| !["KEY", "OPERATION", "FLOOR", "P95"].contains(heading));
    kept.map(|(cell, _)| cell.clone()).collect()
}

impl Row {
    fn cells(&self, machine: &Machine) -> Vec<String> {
        vec![
            self.operation.key.name().to_string(),
            self.operation.name().into(),
            self.at_once.to_string(),
            format!("{:.0}", self.items_per_second()),
            millis(self.floor.total()),
            self.cpu().map_or("-".into(), millis),
            format!("{:.0} %", 100.0 * self.of_floor(machine)),
            millis(self.measured.quantile(0.5)),
            millis(self.measured.quantile(0.95)),
            millis(self.measured.quantile(0.99)),
            format!("{:.1}", self.tail()),
            self.over_least(machine).map_or("-".into(), |ratio| format!("{ratio:.1}")),
            self.measured.failed.values().sum::<u64>().to_string(),
        ]
    }

    fn json(&self, machine: &Machine) -> Value {
        json!({
            "key": self.operation.key.name().as_str(),
            "operation": self.operation.name(),
            "at_once": self.at_once,
            "items_per_second": self.items_per_second(),
            "floor": self.floor.json(),
            "cpu_us": self.cpu().map(micros),
            "of_floor_throughput": self.of_floor(machine),
            "p99_over_p50": self.tail(),
            "p50_over_least": self.over_least(machine),
            "measured": self.measured.json(),
        })
    }

    fn items_per_second(&self) -> f64 {
        self.measured.rate() * self.operation.items() as f64
    }

    fn cpu(&self) -> Option<Duration> {
        self.busy?.checked_div(u32::try_from(self.measured.latency.len()).ok()?)
    }

    fn of_floor(&self, machine: &Machine) -> f64 {
        // The measured rate over the ideal one, which is cores / floor.
        (self.floor.total() / machine.cores).as_secs_f64() * self.measured.rate()
    }

    fn tail(&self) -> f64 {
        self.measured.quantile(0.99).div_duration_f64(self.measured.quantile(0.5))
    }

    /// Compares the median with the least possible time, which only a lone request can approach.
    fn over_least(&self, machine: &Machine) -> Option<f64> {
        let least = self.floor.total() / machine.cores + machine.flush;
        (self.at_once == 1).then(|| self.measured.quantile(0.5).div_duration_f64(least))
    }
}

pub(super) fn millis(time: Duration) -> String {
    format!("{:.2}", time.as_secs_f64() * 1000.0)
}

/// Returns the time for which this machine's processors have worked; `None` outside Linux.
pub(super) fn busy_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let fields = stat.lines().next()?.split_whitespace().skip(1);
    let ticks: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks[..] else { return None };
    // The kernel reports hundredths of a second here, whatever its own tick is.
    Some(Duration::from_millis(10 * (user + nice + system + irq + softirq)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrow_terminal_gets_one_line_per_row() {
        let rows = [
            "demo,decrypt,1,547,0.99,2.31,27 %,1.80,2.20,2.70,1.5,2.6,0",
            "demo,batch-decrypt,1,4676,125.00,109.00,114 %,212.00,290.00,308.00,1.5,1.3,0",
            "demo,batch-decrypt,4,4676,125.00,109.00,114 %,212.00,290.00,308.00,1.5,-,0",
        ];
        let rows = rows.map(|row| row.split(',').map(String::from).collect::<Vec<_>>());
        assert_eq!(lay_out(&rows, 120).lines().count(), 4);
        let text = lay_out(&rows, 80);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 8, "{text}");
        assert_eq!(lines[4], "batch-decrypt with key demo, floor 125.00");
        assert!(lines.iter().all(|line| line.len() <= 80), "{text}");
    }
}
