//! Keeps the roster chain in step between operators, this coordinator and the nodes. The longer
//! chain wins, and after a fork the chain that resolves it.

use super::Nodes;
use crate::{paging::MAX_PAGE_BYTES, timing};
use quorate_host::sync::{self, lock};
use quorate_quorum::cooling::must_wait;
use quorate_quorum::{Pool, reads::Read};
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{PutRosterRequest, RosterRequest, RosterResponse, orders_client::OrdersClient},
};
use quorate_types::{Cluster, Format, NodeIndex, RosterError, SignedRoster, roster::MAX_CHAIN};
use std::collections::BTreeSet;

impl Nodes {
    /// Adopts newer rosters, and returns the newest version known afterwards.
    pub(crate) fn adopt(&self, brought: &[SignedRoster]) -> Result<u32, RosterError> {
        // The write lock covers check and update, so two rosters of one version cannot both be
        // adopted.
        let mut known = sync::write(&self.cluster);
        if let Some(longer) = known.extended(brought)? {
            // The chain is valid even if an endpoint in it is not, so it is adopted in either case.
            if let Err(error) = self.dial(&longer) {
                tracing::error!(%error, "the nodes of a newer roster cannot be dialled");
            }
            if let Some(fork) = known.fork(&longer) {
                // Nothing that was verified under the losing rosters is proven any more.
                (self.forget_verified)();
                // Nodes on each side of the fork lack the orders of the other side.
                self.away().extend(longer.roster().nodes.iter().map(|n| n.index));
                tracing::warn!(falls = %fork.here, stays = %fork.there, "a fork of rosters has ended");
            }
            if known.sealing_hash() != longer.sealing_hash() {
                // The seal may void records and orders that were believed until now.
                (self.forget_verified)();
            }
            tracing::info!(version = longer.roster().version, "adopted a newer roster");
            // Saving under the lock keeps an older chain from overwriting a newer one.
            self.saved_roster.put(&longer);
            *known = longer.into();
        }
        Ok(known.roster().version)
    }

    /// Learns newer rosters from the nodes, and updates the nodes that are behind, except those in
    /// `away`. Returns the resulting version of each node that answers.
    pub(crate) async fn exchange_rosters(
        &self,
        away: &BTreeSet<NodeIndex>,
        deadline: Deadline,
    ) -> Vec<(NodeIndex, u32)> {
        let mut versions = self.learn_rosters(deadline).await;
        let newest = self.cluster();
        for (node, version) in &mut versions {
            if *version < newest.roster().version && !away.contains(node) {
                let upto = newest.roster().version;
                // A node that hangs has used up the time of the question, so delivery gets its own.
                let deadline = deadline.within(timing::ROSTER_TIMEOUT);
                *version = self.bring_rosters(&self.pool, *node, *version, upto, deadline).await;
            }
        }
        versions
    }

    /// Sends the newest roster to the nodes that have left it. Returns those that answer and whose
    /// index is unused, since only they can be sent newer epochs.
    pub(crate) async fn update_former_nodes(&self, deadline: Deadline) -> BTreeSet<NodeIndex> {
        let answers_due = deadline.within(timing::ROSTER_TIMEOUT);
        let newest = self.cluster();
        let indices = self.former.indices();
        let upto = newest.roster().version;
        let mut reachable = BTreeSet::new();
        for (node, answer) in ask(&self.former, &indices, upto, answers_due).await {
            if answer.version < upto {
                // Each delivery gets its own time limit, within the caller's deadline.
                let deadline = deadline.within(timing::ROSTER_TIMEOUT);
                self.bring_rosters(&self.former, node, answer.version, upto, deadline).await;
            }
            if newest.roster().node(node).is_none() {
                reachable.insert(node);
            }
        }
        reachable
    }

    /// Asks the nodes for newer rosters, and returns the version of each node that is on the same
    /// chain as this coordinator.
    pub(crate) async fn learn_rosters(&self, deadline: Deadline) -> Vec<(NodeIndex, u32)> {
        // A node that hangs uses up the time of the question, so the seal gets its own.
        let seal_due = deadline.within(2 * timing::ROSTER_TIMEOUT);
        let deadline = deadline.within(timing::ROSTER_TIMEOUT);
        loop {
            let known = self.cluster();
            let mut versions = Vec::new();
            for (node, answer) in
                ask(&self.pool, &self.all(), known.roster().version, deadline).await
            {
                // A chain that cannot be adopted has forked. `None` means that the fork remains.
                let version = if self.adopt_from(node, &answer) {
                    Some(answer.version)
                } else {
                    self.end_fork(node, deadline).await
                };
                self.note_fork(node, version.is_none());
                versions.extend(version.map(|version| (node, version)));
            }
            // A long chain comes in several answers; a new roster names new nodes to ask.
            let is_current = self.cluster().roster_hash() == known.roster_hash();
            if is_current || deadline.remaining().is_zero() {
                self.learn_seal(seal_due).await;
                return versions;
            }
        }
    }

    /// Adopts a node's newer rosters, and returns false if they conflict with the chain known here.
    fn adopt_from(&self, node: NodeIndex, answer: &RosterResponse) -> bool {
        let Some(rosters) = parse(&answer.rosters) else {
            // Malformed bytes are no evidence of a fork.
            tracing::warn!(%node, "a node sent a malformed roster");
            return true;
        };
        if let Err(error) = self.adopt(&rosters) {
            tracing::warn!(%node, %error, "a node's rosters are refused");
            return false;
        }
        // Nodes of an older release do not name their newest roster.
        let cluster = self.cluster();
        let known = cluster.at(answer.version).map(|(_, hash)| hash.0.to_vec());
        // A fork at the same or a lower version brings no rosters, and shows only in this hash.
        answer.newest.is_empty() || known.is_none_or(|hash| hash == answer.newest)
    }

    /// Handles a node with conflicting rosters: adopts its chain if that resolves the fork, and
    /// otherwise offers it ours. Returns the node's version if both are on one chain afterwards.
    async fn end_fork(&self, node: NodeIndex, deadline: Deadline) -> Option<u32> {
        let chain = whole_chain(&self.pool, node, deadline).await?;
        let remote = Cluster::verify(self.cluster().fingerprint(), &chain).ok()?;
        if self.adopt(&chain).is_ok() {
            return Some(remote.roster().version);
        }
        let local = self.cluster();
        let Some(fork) = local.fork(&remote) else { return Some(remote.roster().version) };
        // The node's rosters from the fork on are not ours, so resend from the last common one.
        let before = fork.version - 1;
        let newest = local.roster().version;
        let version = self.bring_rosters(&self.pool, node, before, newest, deadline).await;
        // A node that has refused our rosters leaves the version at `before`: the fork remains.
        (version > before).then_some(version)
    }

    fn note_fork(&self, node: NodeIndex, is_forked: bool) {
        let mut forked = lock(&self.forked);
        if is_forked {
            // Rosters are compared every few seconds, but the alarm is logged once.
            if forked.insert(node) {
                tracing::error!(%node, "alarm: the rosters have forked: quorate cluster resolve");
            }
        } else if forked.remove(&node) {
            // The node lacks the orders that were made under the winning rosters.
            self.away().insert(node);
            self.request_visits([node]);
        }
    }

    /// Returns whether a node follows other rosters than this coordinator.
    pub(crate) fn is_forked(&self, node: NodeIndex) -> bool {
        lock(&self.forked).contains(&node)
    }

    /// Sends a node the rosters after `after` up to `upto`, and returns its resulting version.
    pub(crate) async fn bring_rosters(
        &self,
        pool: &Pool,
        node: NodeIndex,
        after: u32,
        upto: u32,
        deadline: Deadline,
    ) -> u32 {
        let cluster = self.cluster();
        // A node that has a roster without its seal refuses all uses.
        if (after + 1..=upto).contains(&cluster.sealing_roster().version) {
            self.bring_seal(pool, node, deadline).await;
        }
        let mut reached = after;
        let only = [node];
        while reached < upto {
            let mut page = page(&cluster, reached);
            // A catch-up delivers each roster's orders before the next roster, so stop at `upto`.
            page.truncate((upto - reached) as usize);
            let send = || {
                pool.ask_all(&only, deadline, |_, channel| {
                    let request = PutRosterRequest { rosters: page.clone() };
                    async move { put(channel, request, deadline).await }
                })
            };
            let mut outcome = send().await;
            // A node that has missed a roster's cooling-off, or the end of a rule that forbade the
            // roster, takes its peers' word for it.
            let needs_peers = |f: &Fault| must_wait(f) || f.kind == FaultKind::FailedPrecondition;
            if outcome.failures.iter().any(|(_, fault)| needs_peers(fault)) {
                let hashes = (reached + 1..=upto).filter_map(|v| Some(cluster.roster_at(v)?.1));
                self.vouch_through(pool, node, &hashes.collect::<Vec<_>>(), deadline).await;
                outcome = send().await;
            }
            for (node, fault) in &outcome.failures {
                tracing::debug!(%node, %fault, "a node did not take the roster");
            }
            match outcome.answers.first().map(|(_, version)| *version) {
                Some(version) if version > reached => reached = version,
                // Sending the same page again would not change the answer.
                _ => return reached,
            }
        }
        reached
    }

    /// Sends the newest rosters to every node, and returns the nodes that still lack them. These
    /// get the rosters when they come back.
    pub(crate) async fn spread_rosters(&self, deadline: Deadline) -> Vec<NodeIndex> {
        let newest = self.cluster().roster().version;
        // No node is skipped, since the operator waits to learn which ones have the roster.
        let away = BTreeSet::new();
        let (versions, _) = tokio::join!(
            self.exchange_rosters(&away, deadline),
            self.update_former_nodes(deadline)
        );
        let updated: BTreeSet<NodeIndex> = versions
            .into_iter()
            .filter(|(_, version)| *version >= newest)
            .map(|(n, _)| n)
            .collect();
        self.all().into_iter().filter(|n| !updated.contains(n)).collect()
    }
}

async fn ask(
    pool: &Pool,
    nodes: &[NodeIndex],
    after: u32,
    deadline: Deadline,
) -> Vec<(NodeIndex, RosterResponse)> {
    let outcome = pool.read(Read::Report, nodes, deadline, |_, channel| async move {
        let mut node = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
        let request = deadline.request(RosterRequest { after })?;
        Ok(node.get_roster(request).await?.into_inner())
    });
    outcome.await.answers
}

/// Reads all rosters of a node, oldest first.
async fn whole_chain(
    pool: &Pool,
    node: NodeIndex,
    deadline: Deadline,
) -> Option<Vec<SignedRoster>> {
    let mut chain = Vec::new();
    loop {
        let after = u32::try_from(chain.len()).ok()?;
        let (_, page) = ask(pool, &[node], after, deadline).await.pop()?;
        let rosters = parse(&page.rosters)?;
        let ends = rosters.is_empty();
        chain.extend(rosters);
        // The node's own version cannot be trusted to end the loop.
        if ends || chain.len() >= page.version as usize || chain.len() >= MAX_CHAIN {
            return Some(chain);
        }
    }
}

fn parse(rosters: &[Vec<u8>]) -> Option<Vec<SignedRoster>> {
    rosters.iter().map(|bytes| SignedRoster::from_bytes(bytes).ok()).collect()
}

async fn put(
    channel: Channel,
    request: PutRosterRequest,
    deadline: Deadline,
) -> Result<u32, Fault> {
    let mut node = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
    Ok(node.put_roster(deadline.request(request)?).await?.into_inner().version)
}

/// Returns the rosters after a version, as many as fit into one message.
pub(crate) fn page(cluster: &Cluster, after: u32) -> Vec<Vec<u8>> {
    let mut bytes = 0;
    // Versions begin at 1, so the first `after` rosters are those that the caller has.
    let later = cluster.chain().iter().skip(after as usize).map(Format::to_bytes);
    let fit = later.enumerate().take_while(|(at, roster)| {
        bytes += roster.len();
        // A page holds at least one roster, or the reader would never advance.
        *at == 0 || bytes <= MAX_PAGE_BYTES
    });
    fit.map(|(_, roster)| roster).collect()
}
