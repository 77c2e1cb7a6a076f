//! The half of the drill that wipes and restores a scratch cluster. Of the real backup it takes only
//! the [`Shape`].

use super::{DrillRestore, probe::Probe};
use crate::{
    commands::key::create::create,
    context::Context,
    error::{Failure, code},
    io::output::{Progress, tell},
    lab::{
        local::LocalCluster,
        new_key,
        total_loss::{self, Restoration, StandIn},
    },
    timing::DRILL_POLL_INTERVAL,
};
use quorate_client::{
    Client,
    backup::{Folder, Generation, NewGeneration},
    recovery::Dealings,
};
use quorate_types::{Fingerprint, Purpose, Scheme};
use std::{
    path::Path,
    time::{Duration, Instant},
};

/// What the scratch cluster copies from the real one. All of it is public.
pub(super) struct Shape {
    pub(super) nodes: u16,
    pub(super) kinds: Vec<Kind>,
    /// The newest generation.
    pub(super) generation: Generation,
}

/// A suite and a purpose, with the committee of the backup's first such key.
pub(super) struct Kind {
    pub(super) suite: Scheme,
    pub(super) purpose: Purpose,
    pub(super) threshold: u16,
    pub(super) members: u16,
}

/// A restore after which every stand-in key has passed its [`Probe`].
pub(super) struct Restored {
    pub(super) fingerprint: Fingerprint,
    /// The custodians who have dealt.
    pub(super) dealt: Vec<String>,
    /// The custodians whose files were left out.
    pub(super) unusable: Vec<String>,
}

impl Shape {
    pub(super) fn from_backup(folder: &Folder) -> Result<Self, Failure> {
        let limited = |size: usize| u16::try_from(size).unwrap_or(u16::MAX).min(MAX_NODES);
        let mut kinds: Vec<Kind> = Vec::new();
        for version in folder.survey().versions().values() {
            let public = version.newest().public();
            let (purpose, committee) = (public.purpose, &public.committee);
            let suite = match public.scheme() {
                // An imported key may have a size that is not generated.
                Scheme::Rsa { bits } => Scheme::Rsa { bits: bits.next_multiple_of(1024) },
                Scheme::RsaOaep { bits } => Scheme::RsaOaep { bits: bits.next_multiple_of(1024) },
                other => other,
            };
            if kinds.iter().any(|kind| kind.suite == suite && kind.purpose == purpose) {
                continue;
            }
            let (members, mut threshold) = (limited(committee.size()), committee.threshold().get());
            // A smaller committee must keep the 2t − 1 members that ECDSA needs.
            if usize::from(members) < committee.size() {
                threshold = threshold.min(members.div_ceil(2));
            }
            kinds.push(Kind { suite, purpose, threshold, members });
        }
        let largest = kinds.iter().map(|kind| kind.members).max();
        let Some((largest, newest)) = largest.zip(folder.survey().papers().generations().pop())
        else {
            return Err(Failure::verification("the backup has no key; see quorate backup verify"));
        };
        let nodes = limited(folder.cluster().roster().nodes.len()).max(largest);
        Ok(Self { nodes, kinds, generation: newest.generation.clone() })
    }
}

/// Runs the scratch cluster below `dir`, and stops it whatever the result.
pub(super) async fn rehearse(
    shape: &Shape,
    dir: &Path,
    args: &DrillRestore,
) -> Result<Restored, Failure> {
    // Each key states its own threshold, so the cluster's default only has to be valid.
    let mut cluster = LocalCluster::lay_out_plain(&dir.join("cluster"), NAME, shape.nodes, 2)?;
    let restored = lose_and_restore(&mut cluster, shape, args).await;
    cluster.stop().await;
    restored
}

async fn lose_and_restore(
    cluster: &mut LocalCluster,
    shape: &Shape,
    args: &DrillRestore,
) -> Result<Restored, Failure> {
    let mut progress = Progress::new();
    progress.show("creating stand-in keys on scratch nodes …");
    let probes = start(cluster, shape).await?;
    progress.show("backing them up …");
    let stand_ins = back_up(cluster, &shape.generation, args).await?;
    total_loss::wipe(cluster).await?;

    progress.show("planning their restore …");
    let dir = args.with_custodians.clone().unwrap_or_else(|| cluster.home("recovery"));
    let restoration = Restoration::begin(cluster, &dir).await?;
    let fingerprint = *client(cluster)?.cluster().fingerprint();
    let needed = shape.generation.threshold().as_usize();
    stand_ins.iter().take(needed).try_for_each(|custodian| restoration.deal(custodian))?;
    let dealings = if args.with_custodians.is_some() {
        progress.clear();
        tell(invitation(&shape.generation, &fingerprint, &dir, restoration.digits()));
        await_custodians(cluster, &restoration, args.wait).await?
    } else {
        restoration.dealings(cluster)?
    };

    progress.show("restoring them …");
    restoration.run(cluster, &dealings).await?;
    restoration.confirm(cluster, &dealings).await?;
    let client = client(cluster)?;
    for probe in &probes {
        probe.verify(&client).await?;
    }
    let readiness = dealings.readiness();
    let unusable = readiness.unusable.iter().map(|(name, _)| name.clone()).collect();
    Ok(Restored { fingerprint, dealt: readiness.dealt.clone(), unusable })
}

/// Starts the cluster, and creates and uses one key of each kind.
async fn start(cluster: &mut LocalCluster, shape: &Shape) -> Result<Vec<Probe>, Failure> {
    for index in 1..=shape.nodes {
        cluster.start_node(index).await?;
    }
    cluster.start_coordinator().await?;
    cluster.settle().await?;
    let (operator, client) = (Context::from_home(cluster.home("operator-1")), client(cluster)?);
    let mut probes = Vec::new();
    for (number, kind) in (1..).zip(&shape.kinds) {
        let name = format!("stand-in-{number}");
        let mut new = new_key(&name, kind.purpose, None);
        new.key.suite.scheme = Some(kind.suite);
        new.key.threshold = Some(kind.threshold);
        new.key.committee = (1..=kind.members).collect();
        // The real key may have no node to spare.
        new.key.acknowledge_fragile = true;
        create(&operator, &new).await?;
        probes.push(Probe::record(&client, &name).await?);
    }
    Ok(probes)
}

/// Backs the keys up to the real custodians' cards, or else to stand-ins, which it returns.
async fn back_up(
    cluster: &LocalCluster,
    real: &Generation,
    args: &DrillRestore,
) -> Result<Vec<StandIn>, Failure> {
    let (mut cards, mut stand_ins) = (real.custodians().to_vec(), Vec::new());
    if args.with_custodians.is_none() {
        stand_ins = StandIn::several(cards.len())?;
        cards = stand_ins.iter().map(|custodian| custodian.card.clone()).collect();
    }
    let mut generation = NewGeneration::new(cards, real.threshold().get());
    // The real order may have waived these rules, and stand-in keys need no protection.
    generation.danger_concentrated = true;
    generation.acknowledge_fragile = true;
    total_loss::back_up(cluster, &generation).await?;
    Ok(stand_ins)
}

fn invitation(real: &Generation, fingerprint: &Fingerprint, dir: &Path, digits: &str) -> String {
    let names: Vec<_> = real.custodians().iter().map(|card| card.body().name.as_str()).collect();
    format!(
        "Send {dir} to the custodians ({names}), and tell them by telephone:\n  \
         recovery {digits}\n  \
         cluster {NAME}, fingerprint {fingerprint}\n\
         Each runs `quorate custodian deal DIR`, and deals only if it shows that cluster, and \
         not the real one's fingerprint.\n\
         Put the .dealt.qvol files of {k} of them into {dir}. Waiting; Ctrl-C ends the drill.",
        dir = dir.display(),
        names = names.join(", "),
        k = real.threshold(),
    )
}

/// Reads the recovery's folder until every version has enough dealers.
async fn await_custodians(
    cluster: &LocalCluster,
    restoration: &Restoration,
    limit: Duration,
) -> Result<Dealings, Failure> {
    let (begun, mut progress) = (Instant::now(), Progress::new());
    loop {
        // A read may fail while somebody copies the whole folder back, so only the last one counts.
        let waiting = match restoration.dealings(cluster) {
            Ok(dealings) if dealings.readiness().ready == dealings.readiness().versions => {
                return Ok(dealings);
            }
            Ok(dealings) => awaited(&dealings),
            Err(failure) => failure.message,
        };
        if begun.elapsed() >= limit {
            let text = format!("too few custodians have dealt within --wait; {waiting}");
            return Err(Failure::with_code(code::NO_QUORUM, text));
        }
        progress.show(&waiting);
        tokio::time::sleep(DRILL_POLL_INTERVAL).await;
    }
}

fn awaited(dealings: &Dealings) -> String {
    let readiness = dealings.readiness();
    let mut parts = vec![format!("awaited: {}", readiness.awaited.join(", "))];
    parts.extend(readiness.unusable.iter().map(|(name, _)| format!("unusable: {name}")));
    parts.extend((!readiness.damaged.is_empty()).then(|| "a file is damaged".to_owned()));
    parts.join("; ")
}

/// Opens the client as a new process would, with the pins that it has so far.
fn client(cluster: &LocalCluster) -> Result<Client, Failure> {
    // This overrides `QUORATE_JOURNAL`, which is for requests to the real cluster.
    let builder = Client::builder().home(cluster.home("client")).journal(cluster.home("journal"));
    Ok(builder.build()?)
}

/// The scratch cluster's name, which `custodian deal` shows first.
const NAME: &str = "drill";
/// The most scratch nodes. More would slow one machine down, and run no other code.
const MAX_NODES: u16 = 9;
