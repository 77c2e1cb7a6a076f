//! Takes a [`LocalCluster`] through a backup, the loss of every node, and a restore. `demo` and
//! `drill restore` share these steps, which are those of `docs/recovery.md`.
//!
//! The cluster has one operator, who signs without asking. Never use this on a real one.

use super::local::LocalCluster;
use crate::{
    commands::cluster::init::layout::{cast, trial_kek},
    context::Context,
    error::Failure,
    time::now,
};
use quorate_client::{
    Error, Home, Operator,
    backup::{
        Backups, CustodianCard, NewGeneration, Seed,
        custodian::{self, Restore},
    },
    recovery::{Choices, ConfirmOptions, Dealings, Folder, Proposal, Review, SignOptions, Sources},
};
use quorate_node::recovery::{Dealing, NewHome, prepare};
use quorate_types::{Jurisdiction, NodeEntry, PartyName};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// A custodian whose seed exists only in this process.
pub(super) struct StandIn {
    seed: Seed,
    pub(super) card: CustodianCard,
}

impl StandIn {
    /// Creates custodians in different jurisdictions, as far as the invented ones reach.
    pub(super) fn several(count: usize) -> Result<Vec<Self>, Failure> {
        let new = |number: usize| {
            let name = PartyName::new(format!("custodian-{number}")).map_err(Failure::new)?;
            let place = Jurisdiction::new(cast(USUAL_NODES + number - 1).1);
            let seed = custodian::generate();
            Ok(Self { card: seed.card(name, place.map_err(Failure::new)?), seed })
        };
        (1..=count).map(new).collect()
    }
}

/// Orders a backup of all keys, and copies it out of the cluster. Returns the number of versions that
/// the verified copy restores.
pub(super) async fn back_up(
    cluster: &LocalCluster,
    generation: &NewGeneration,
) -> Result<usize, Failure> {
    let operator = operator(cluster)?;
    let backups = Backups::new(&operator);
    let mut order = backups.start(generation).await?;
    backups.sign(&mut order)?;
    backups.submit(&order).await?;
    let fetched = backups.fetch(&cluster.home(BACKUP), |_| {}).await?;
    if !fetched.missing?.is_empty() {
        let warnings = fetched.copied.warnings.join("; ");
        return Err(Failure::new(format!("the local cluster's backup is incomplete: {warnings}")));
    }
    let generations = fetched.folder.inspect(now()).generations;
    Ok(generations.last().map_or(0, |newest| newest.versions()))
}

/// Ends the backups whose seeds a recovery has spent. Until then the cluster creates no key.
pub(super) async fn end_backups(cluster: &LocalCluster) -> Result<(), Failure> {
    let operator = operator(cluster)?;
    let backups = Backups::new(&operator);
    let mut order = backups.stop().await?;
    backups.sign(&mut order)?;
    Ok(backups.submit(&order).await?)
}

/// Stops the cluster, and deletes the home of every node.
pub(super) async fn wipe(cluster: &mut LocalCluster) -> Result<(), Failure> {
    cluster.stop().await;
    for node in &operator_home(cluster)?.cluster().roster().nodes {
        let home = cluster.home(node.name.as_str());
        fs::remove_dir_all(&home).map_err(|e| Failure::io(home.display(), &e))?;
    }
    Ok(())
}

/// A signed recovery whose new nodes are running.
pub(super) struct Restoration {
    folder: Folder,
    digits: String,
}

impl Restoration {
    /// Plans a recovery in `dir` from the backup alone, and starts new nodes at the old addresses.
    pub(super) async fn begin(cluster: &mut LocalCluster, dir: &Path) -> Result<Self, Failure> {
        let home = operator_home(cluster)?;
        let nodes = &home.cluster().roster().nodes;
        let mut sources = Sources::new(home.cluster().clone());
        sources.add(&cluster.home(BACKUP))?;
        for node in nodes {
            sources.add(&prepare_successor(cluster, node)?)?;
        }
        let proposal = Proposal::new(sources, Choices::new(now(), rand::random()))?;
        let (folder, digits) = (Folder::new(dir), format!("{:.16}", proposal.hash().to_string()));
        let identity = home.identity(None).map_err(Error::from)?;
        proposal.sign(&folder, &home, &identity, &SignOptions::default())?;

        for node in nodes {
            // Without an old disk, dealing only installs the roster.
            Dealing::open(dir, &cluster.home(node.name.as_str()), &[], now(), drop)
                .and_then(|dealing| dealing.deal(None, now()))
                .map_err(Failure::new)?;
            cluster.start_node(node.index.get()).await?;
        }
        let roster = cluster.home("coordinator").join("roster.json");
        fs::copy(folder.roster_file(), &roster).map_err(|e| Failure::io(roster.display(), &e))?;
        cluster.start_coordinator().await?;
        Ok(Self { folder, digits })
    }

    /// Returns the digits with which a custodian consents.
    pub(super) fn digits(&self) -> &str {
        &self.digits
    }

    /// Does what `quorate custodian deal` does.
    pub(super) fn deal(&self, custodian: &StandIn) -> Result<(), Failure> {
        Restore::read(self.folder.path(), now())?.deal(&custodian.seed, &self.digits, now())?;
        Ok(())
    }

    /// Reads what custodians have dealt so far.
    pub(super) fn dealings(&self, cluster: &LocalCluster) -> Result<Dealings, Failure> {
        Ok(Dealings::read(&self.folder, operator_home(cluster)?.cluster())?)
    }

    /// Moves every version to the new nodes, where it is disabled.
    pub(super) async fn run(
        &self,
        cluster: &LocalCluster,
        dealings: &Dealings,
    ) -> Result<(), Failure> {
        let operator = operator(cluster)?;
        // Settling only hurries the coordinator. The run reports nodes that do not serve.
        let (recovered, _) = tokio::join!(dealings.run(&operator, 0, |_, _| {}), cluster.settle());
        let (recovered, planned) = (recovered?, dealings.readiness().versions);
        if recovered.back.len() == planned {
            return Ok(());
        }
        let reason = recovered.failed.values().flat_map(|nodes| nodes.values()).next();
        Err(Failure::new(format!(
            "only {} of {planned} versions are back on the local nodes: {}",
            recovered.back.len(),
            reason.map_or("too few custodians have dealt", String::as_str)
        )))
    }

    /// Confirms access, which enables the keys.
    pub(super) async fn confirm(
        &self,
        cluster: &LocalCluster,
        dealings: &Dealings,
    ) -> Result<(), Failure> {
        let (operator, recovery) = (operator(cluster)?, dealings.recovery());
        let sources = Sources::from_home(&operator_home(cluster)?);
        let options = ConfirmOptions::default();
        let review =
            Review::new(&operator, &self.folder, recovery, sources, &options, |_, _| {}).await?;
        let confirmed = review.confirm(&operator, &self.folder, recovery, |_, _| {}).await?;
        match confirmed.unproven.iter().next() {
            Some((key, reason)) => Err(Failure::new(format!("{key} stays disabled: {reason}"))),
            None => Ok(()),
        }
    }
}

/// Creates a new home in the place of a wiped one, and returns the path of its offer.
fn prepare_successor(cluster: &LocalCluster, node: &NodeEntry) -> Result<PathBuf, Failure> {
    let new = NewHome {
        home: cluster.home(node.name.as_str()),
        name: Some(node.name.clone()),
        index: Some(node.index),
        endpoint: Some(node.endpoint.clone()),
        provider: Some(node.provider.clone()),
        home_jurisdiction: Some(node.home.clone()),
        location: Some(node.location.clone()),
        listen: Some(node.endpoint.as_str().parse().map_err(Failure::new)?),
        kek: Some(trial_kek()),
        ..NewHome::default()
    };
    let offer = cluster.home(&format!("{}.qvol", node.name));
    prepare(Some(&new), &[], &offer).map_err(Failure::new)?;
    Ok(offer)
}

fn operator(cluster: &LocalCluster) -> Result<Operator, Failure> {
    Context::from_home(cluster.home(OPERATOR)).operator()
}

fn operator_home(cluster: &LocalCluster) -> Result<Home, Failure> {
    Context::from_home(cluster.home(OPERATOR)).home()
}

const OPERATOR: &str = "operator-1";
/// The copy of the backup, beside the homes.
const BACKUP: &str = "backup";
/// The invented jurisdictions that stand-ins skip, since the nodes of `demo` have them.
const USUAL_NODES: usize = 5;
