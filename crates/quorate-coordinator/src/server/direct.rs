//! The temporary coordinator behind `--direct`. It runs inside an operator's command, under the
//! operator's key, on loopback.
//!
//! Nodes accept the same calls from operators as from coordinators, so a cluster that has lost all
//! coordinators can recover. This coordinator brings nodes up to date, ends their quarantine,
//! delivers orders and rosters, and conducts ceremonies. It does not run schedules.

use crate::{
    backup,
    home::start::StartError,
    server::{Coordinator, listen, serve, spawn_visits},
    state::State,
    timing,
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_rpc::{Deadline, Limits, Server, v1::NodeHealth};
use quorate_types::{Cluster, PartyName};
use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The most concurrent requests, which all come from one command.
const IN_FLIGHT: usize = 64;

impl Coordinator {
    /// Starts a coordinator on a free loopback port that serves only the operator's own key. Nodes
    /// treat it as a coordinator only if the roster names that key as an operator.
    ///
    /// It has no backup folder, so it creates no key that a backup order covers.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_direct(
        cluster: Cluster,
        operator: &IdentityKey,
    ) -> Result<Self, StartError> {
        Self::start_direct_with_backup_dir(cluster, operator, None).await
    }

    /// Starts like [`Self::start_direct`], with a folder for the backups that the command causes.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_direct_with_backup_dir(
        cluster: Cluster,
        operator: &IdentityKey,
        backup_dir: Option<PathBuf>,
    ) -> Result<Self, StartError> {
        let public = operator.public();
        let name = name(&cluster, &public);
        let conducts = cluster.roster().is_operator(&public);
        let state = Arc::new(State::new(cluster, operator, name, timing::DEFAULT_STEP_TIMEOUT)?);
        if let Some(path) = backup_dir {
            state.backups.shelf.place(path);
        }
        let stop = CancellationToken::new();
        // Other users of this machine can reach the port, and must not act as the operator.
        let only_own = Arc::new(move |key: &PublicKey| *key == public);
        let port = Server::builder(operator)?.limits(Limits::default()).allow(only_own);
        let listener = listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        let (server, health) = serve(&state, port, listener, IN_FLIGHT, &stop).await?;
        // Nodes refuse visits from any other key, for which this coordinator only relays.
        if conducts {
            spawn_visits(&state, &stop);
            backup::spawn_tasks(&state.backups, false, &stop);
        }
        Ok(Self { server, health, state, stop })
    }

    /// Waits until every reachable node is up to date and out of quarantine, or makes no more
    /// progress.
    pub async fn settle(&self) {
        let begun = Instant::now();
        let mut last = BTreeSet::new();
        let mut changed = begun;
        while begun.elapsed() < timing::SETTLE_TIMEOUT {
            let waiting = self.waiting().await;
            if waiting.is_empty() {
                return;
            }
            if waiting != last {
                (last, changed) = (waiting, Instant::now());
            } else if changed.elapsed() >= timing::SETTLE_STALL {
                // These nodes need statements of peers that are away.
                tracing::info!(nodes = ?last, "nodes still wait in quarantine");
                return;
            }
            sleep(timing::SETTLE_POLL_INTERVAL).await;
        }
    }

    /// Returns the reachable nodes that are in quarantine or have not been visited yet.
    async fn waiting(&self) -> BTreeSet<u32> {
        let health = self.state.node_health(Deadline::after(timing::SETTLE_STATUS_TIMEOUT)).await;
        let away: BTreeSet<u32> =
            self.state.nodes.away().iter().map(|node| u32::from(node.get())).collect();
        let waits =
            |n: &&NodeHealth| n.reachable && (n.quarantine == "waiting" || away.contains(&n.node));
        health.iter().filter(waits).map(|n| n.node).collect()
    }
}

/// Returns the name that `cluster status` shows for this coordinator: the operator's.
fn name(cluster: &Cluster, public: &PublicKey) -> PartyName {
    let operator = cluster.roster().operators.iter().find(|o| o.key == *public);
    operator.map_or_else(
        || PartyName::new("direct").expect("a word of letters is a name"),
        |operator| operator.plain_name(),
    )
}
