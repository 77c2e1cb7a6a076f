//! `quorate bench sign` with an ECDSA key: each way to sign, one request after the other.

use super::{
    Bench,
    compare::{busy_time, millis},
    load::Measured,
};
use crate::{
    error::Failure,
    io::output::{Progress, Render, Report, table},
    lab::floor::{self, micros},
};
use quorate_client::{
    Client, EncryptionContext, Error, Key, Why,
    ecdsa::{Curve, Input},
};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The most that a presigned signature should take, in Ed25519 signatures.
const BAR: f64 = 5.0;
/// The most presigned signatures that are measured.
const MAX_SAMPLES: usize = 256;
/// The presignatures of one request, for thresholds up to 5.
const STEP: usize = 8;
/// The stock above which the SDK starts no refill, which would disturb the measurement.
const RESERVE: usize = 40;

/// The ways to sign that are measured.
#[derive(Clone, Copy)]
enum Way {
    Presigned,
    Digest,
    Ed25519,
}

struct Run<'a> {
    client: &'a Client,
    message: Vec<u8>,
    span: Duration,
}

/// Measures `key`, and compares it with the Ed25519 key `baseline`.
pub(super) async fn run(
    client: &Client,
    key: &Key,
    curve: Curve,
    baseline: Option<&Key>,
    args: &Bench,
) -> Result<Report, Failure> {
    let run =
        Run { client, message: vec![0x5a; args.size], span: Duration::from_secs_f64(args.seconds) };
    let mut progress = Progress::new();
    progress.show("pairing and presigning …");
    // Pair the nodes first, so that this one-time cost stays out of the measurements.
    client.prepare_signing(key, RESERVE).await?;
    let presigning = run.presign(key).await?;
    progress.show("signing …");
    // Stop when the new presignatures are used up.
    let mut rows = vec![("presigned", run.measure(key, Way::Presigned, presigning.count).await?)];
    if let Some(baseline) = baseline {
        // Ed25519 gets the same advantage: its nonces are ready too.
        client.prepare_signing(baseline, presigning.count + RESERVE).await?;
        rows.push(("ed25519", run.measure(baseline, Way::Ed25519, presigning.count).await?));
    }
    let ratio = (rows.get(1))
        .map(|(_, ed25519)| rows[0].1.quantile(0.5).div_duration_f64(ed25519.quantile(0.5)));
    // One trial signature shows whether the grant allows digests.
    match run.sign(key, Way::Digest).await {
        Err(error) if error.unmet() == Some(Why::Operation) => {
            eprintln!("digests are not measured: the grant does not name sign-digest");
        }
        _ => rows.push(("digest", run.measure(key, Way::Digest, MAX_SAMPLES).await?)),
    }
    progress.show("measuring the floor …");
    let t = key.public().committee.threshold().get();
    let costs = tokio::task::spawn_blocking(move || floor::ecdsa::costs(curve, t))
        .await
        .map_err(Failure::new)?;
    progress.clear();
    Ok(Signatures { rows, ratio, presigning, costs }.report())
}

struct Presigning {
    count: usize,
    per_second: f64,
    /// The whole machine's processor time for one presignature, if the system reports it.
    cpu: Option<Duration>,
}

impl Run<'_> {
    async fn presign(&self, key: &Key) -> Result<Presigning, Error> {
        let before = busy_time();
        let begun = Instant::now();
        let mut count = 0;
        // Raise the stock step by step. At least one step runs, since `count` is a divisor below.
        while count == 0 || (count < MAX_SAMPLES && begun.elapsed() < self.span) {
            count += STEP;
            self.client.prepare_signing(key, RESERVE + count).await?;
        }
        let busy = busy_time().zip(before).map(|(after, before)| after.saturating_sub(before));
        let per_second = count as f64 / begun.elapsed().as_secs_f64();
        Ok(Presigning { count, per_second, cpu: busy.map(|busy| busy.div_f64(count as f64)) })
    }

    async fn measure(&self, key: &Key, way: Way, most: usize) -> Result<Measured, Failure> {
        let mut measured = Measured::new()?;
        let begun = Instant::now();
        // Sign one at a time, until `most` samples are taken or the time is up.
        for _ in 0..most {
            let started = Instant::now();
            self.sign(key, way).await?;
            measured.count(started.elapsed(), Ok(()));
            if begun.elapsed() >= self.span {
                break;
            }
        }
        measured.elapsed = begun.elapsed();
        Ok(measured)
    }

    async fn sign(&self, key: &Key, way: Way) -> Result<(), Error> {
        let context = &EncryptionContext::default();
        // A real digest of the message, so that no signature of unknown data comes about.
        let digest = Input::Message(&self.message).digest();
        let input = match way {
            Way::Presigned => Input::Message(&self.message),
            Way::Digest => Input::Digest(&digest),
            Way::Ed25519 => {
                return self
                    .client
                    .sign_with_report(key, &[&self.message], context)
                    .await
                    .map(drop);
            }
        };
        self.client.sign_ecdsa_with_report(key, &[input], context).await.map(drop)
    }
}

struct Signatures {
    rows: Vec<(&'static str, Measured)>,
    /// The median of ECDSA over that of Ed25519, if there is a baseline.
    ratio: Option<f64>,
    presigning: Presigning,
    costs: floor::ecdsa::Costs,
}

impl Render for Signatures {
    fn text(&self) -> String {
        let Self { rows, ratio, presigning, costs } = self;
        let mut cells =
            vec![["SIGNATURE", "COUNT", "P50 MS", "P90 MS", "P99 MS"].map(String::from).to_vec()];
        for (name, measured) in rows {
            let mut row = vec![(*name).to_owned(), measured.latency.len().to_string()];
            row.extend([0.5, 0.9, 0.99].map(|q| millis(measured.quantile(q))));
            cells.push(row);
        }
        let ratio_text = match ratio {
            Some(ratio) => format!("presigned p50 is {ratio:.2} times Ed25519's (bar: {BAR})"),
            None => "to compare, name an Ed25519 key too: --key ECDSA,ED25519".into(),
        };
        format!(
            "{}\n\nratio     {ratio_text}\n\
             presign   {:.1} per second, each {} ms of CPU in all programs on this machine\n\
             floor     {} ms at each of {} nodes for a presignature, and {} ms once to pair",
            table(&cells).trim_end(),
            presigning.per_second,
            presigning.cpu.map_or("-".into(), millis),
            millis(costs.signature.node),
            costs.signature.threshold,
            costs.pairing.as_millis(),
        )
    }

    fn json(&self) -> Value {
        let Self { rows, ratio, presigning, costs } = self;
        let rows: Value = rows.iter().map(|(name, measured)| (*name, measured.json())).collect();
        json!({
            "workload": "sign", "rows": rows, "p50_over_ed25519": ratio, "bar": BAR,
            "presign": {
                "per_second": presigning.per_second, "cpu_us": presigning.cpu.map(micros),
            },
            "floor": costs.signature.json(), "pairing_node_us": micros(costs.pairing),
        })
    }
}
