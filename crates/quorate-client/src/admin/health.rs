//! Collects the facts about a cluster's health, and judges them.

use super::{
    Admin, Finding,
    backups::Backups,
    findings::{
        Known, age, backups, canaries, drains, ends, identities, logs, out_of_reach, seal,
        with_suspects,
    },
    hint,
    refreshes::cannot_list,
};
use crate::{
    error::Error,
    evidence::custody::Identities,
    network::api::{ListedKey, NodeStatus},
    operator::{KeyFilter, ScheduleScope},
};
use quorate_types::{Canaries, Cluster, share_age::DatedShare};
use std::sync::Arc;

/// The problems of a cluster, with the facts behind them. Nodes and keys are a coordinator's
/// unverified report.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Health {
    /// The problems and single points of failure, the most severe first.
    pub findings: Vec<Finding>,
    /// The look-ups that failed. Any may hide a finding, so a check passes only without them.
    pub unchecked: Vec<String>,
    /// Notes on facts that were left out by design.
    pub omitted: Vec<String>,
    /// The newest known roster chain.
    pub cluster: Arc<Cluster>,
    /// The status of each node.
    pub nodes: Vec<NodeStatus>,
    /// The first 5,000 keys.
    pub keys: Vec<ListedKey>,
    /// The verified canaries of the nodes.
    pub canaries: Canaries,
    /// The share that has gone longest without a refresh, if the nodes tell.
    pub oldest_share: Option<DatedShare>,
    /// The ages of the nodes' identities, and the open renewals.
    pub identities: Identities,
    /// The facts about backups. Not a stable interface.
    #[doc(hidden)]
    pub backups: Backups,
}

impl Health {
    /// Takes the roster version of the coordinator that has reported on the nodes. Not a stable
    /// interface.
    #[doc(hidden)]
    pub fn note_coordinator_roster(&mut self, version: u32) {
        let Some(found) = backups::missed_recovery(&self.cluster, version) else { return };
        // Its report is about nodes that are gone, and no present one must be replaced for that.
        self.findings.retain(|finding| !finding.mend.contains("cluster replace"));
        self.findings.insert(0, found);
    }

    /// Adds findings, and keeps the gravest first. Not a stable interface.
    #[doc(hidden)]
    pub fn add_findings(&mut self, found: Vec<Finding>) {
        self.findings.extend(found);
        self.findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    }
}

impl Admin<'_> {
    /// Examines nodes, coordinators, keys, schedules, seal, renewals, canaries, logs and backups. It
    /// also works during an outage, and then lists what it could not check.
    pub async fn health(&self) -> Health {
        let mut version = None;
        let nodes = async {
            let status = self.operator.status().await?;
            version = Some(status.roster_version);
            Ok(status.nodes)
        };
        let mut health = self.health_with(Box::pin(nodes)).await;
        version.into_iter().for_each(|version| health.note_coordinator_roster(version));
        health
    }

    /// Does [`Admin::health`] beside the caller's question for the status. Not a stable interface.
    #[doc(hidden)]
    pub async fn health_with(
        &self,
        nodes: impl Future<Output = Result<Vec<NodeStatus>, Error>>,
    ) -> Health {
        let operator = self.operator;
        let no_filter = KeyFilter::default();
        // Every look-up is about the nodes of the newest roster.
        operator.try_newer_roster().await;
        // These leave out the nodes that cannot answer, and so follow the status.
        let by_status = async {
            let nodes = nodes.await;
            let status = nodes.as_deref().unwrap_or_default();
            let obstacles = hint::obstacles(status);
            let found = tokio::join!(
                age::fetch(operator, &obstacles),
                Box::pin(identities::fetch(operator, &obstacles)),
                Box::pin(Backups::read(operator, None, status)),
            );
            (nodes, found)
        };
        // Concurrently, so that the timeouts of an outage do not add up.
        let (
            alarms,
            canaries,
            silent,
            listed,
            ended,
            ending,
            standings,
            (nodes, (oldest, renewed, backups)),
            freezes,
            mandates,
            approvals,
            cooling,
        ) = tokio::join!(
            operator.log_alarms(),
            operator.client().canaries(),
            operator.silent_coordinators(),
            operator.listed_keys_where(&no_filter, "", MAX_KEYS),
            self.names_of_gaps(ScheduleScope::FirstGaps),
            Box::pin(operator.schedule_ends(ScheduleScope::FirstGaps)),
            seal::fetch(operator),
            Box::pin(by_status),
            Box::pin(operator.freezes()),
            Box::pin(operator.mandates()),
            Box::pin(operator.approval_findings()),
            Box::pin(operator.cooling_off()),
        );
        let mut omitted = Vec::new();
        let mut unchecked = Vec::new();
        let mut note = |subject: &str, error: Error| {
            unchecked.push(format!("could not check {subject}: {error}"));
        };
        // These lookups count as empty if they fail. The note keeps a check from passing.
        let nodes = nodes.map_err(|e| note("the nodes", e)).unwrap_or_default();
        let silent = silent.map_err(|e| note("the coordinators", e)).unwrap_or_default();
        let canaries = canaries.map_err(|e| note("the canaries", e)).unwrap_or_default();
        let (keys, next_page) = listed.map_err(|e| note("the keys", e)).unwrap_or_default();
        let standings = standings.map_err(|e| note("the seal", e)).unwrap_or_default();
        let oldest_share = oldest.map_err(|e| note("the age of shares", e)).unwrap_or_default();
        let renewed = renewed.map_err(|e| note("for open renewals", e));
        let cooling = cooling.map_err(|e| note("for waiting orders", e)).unwrap_or_default();
        let freezes = freezes.map_err(|e| note("for freezes", e)).unwrap_or_default();
        if next_page.is_some() {
            omitted
                .push(format!("{MAX_KEYS} keys were examined; for all, run quorate share status"));
        }
        let ended = match ended {
            // A client may never list them, and its checks must still be able to pass.
            Err(error) if cannot_list(&error) => {
                omitted.push(format!("could not check for ended schedules: {error}"));
                Vec::new()
            }
            ended => ended.map_err(|e| note("for ended schedules", e)).unwrap_or_default(),
        };
        let ending = match ending {
            // The list is denied like the one above, or the servers run an earlier release.
            Err(error) if cannot_list(&error) => Vec::new(),
            ending => ending.map_err(|e| note("when schedules run out", e)).unwrap_or_default(),
        };
        let cluster = operator.cluster();
        let (roster, now) = (cluster.roster(), self.now());
        let known =
            Known { roster, nodes: &nodes, keys: &keys, silent: &silent, ended: &ended, now };
        let mut found = with_suspects(known, &freezes.suspects());
        found.extend(canaries::findings(&canaries, roster, now));
        found.extend(ends::findings(&ending));
        found.extend(freezes.findings());
        // They cannot be read only if most nodes are away, which has its own findings.
        found.extend(mandates.iter().flatten().filter_map(|mandate| mandate.finding()));
        for mandate in mandates.as_deref().unwrap_or_default() {
            found.extend(Box::pin(self.left_behind(mandate, &keys)).await);
        }
        match Box::pin(self.dropped_findings(&cooling, &keys)).await {
            Ok(dropped) => found.extend(dropped),
            Err(error) => unchecked.push(format!("could not check for dropped orders: {error}")),
        }
        let reach: Vec<_> = mandates.iter().flatten().filter_map(|m| m.reach()).collect();
        found.extend(Box::pin(drains::findings(operator, &keys, &reach)).await);
        found.extend(approvals);
        found.extend(cooling.findings());
        found.extend(super::findings::engine::of_listed(&cluster, &keys));
        found.extend(cooling.owner.iter().flat_map(|rule| rule.findings(roster, &keys)));
        found.extend(seal::findings(&cluster, &standings));
        found.extend(oldest_share.as_ref().and_then(|oldest| age::finding(oldest, now)));
        let identities = renewed.unwrap_or_else(|()| Identities::from_rosters(&cluster));
        found.extend(identities::findings(&identities));
        found.extend(backups::findings(&backups, &cluster, &keys, now));
        // Only operators may ask the witnesses.
        found.extend(alarms.map(|all| logs::findings(roster, &all)).unwrap_or_default());
        out_of_reach::revise(&mut found, &nodes, &keys);
        // The sort is stable, so equally severe ones keep their sequence.
        found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        Health {
            findings: found,
            unchecked,
            omitted,
            cluster,
            nodes,
            keys,
            canaries,
            oldest_share,
            identities,
            backups,
        }
    }
}

/// Maximum number of keys to examine, which keeps the status quick.
const MAX_KEYS: usize = 5000;
