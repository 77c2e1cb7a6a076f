//! Asks the nodes and coordinators that still answer. It only reads: no node is shown another's
//! statement, which could make its quarantine permanent.

use super::Sources;
use crate::{
    backup::copy::read_new,
    read::hint,
    timing::{SHARE_PROOF_TIMEOUT, SURVIVORS_TIMEOUT},
};
use futures_util::{StreamExt, future::join_all, stream};
use quorate_board::lasting::Lasting;
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_quorum::{
    holders::{Holders, Obstacles},
    recovery::{Registers, parse},
    share_audit::{Carrier, ShareAudit, ShareAuditor},
};
use quorate_recovery::{
    Acknowledged, Call, Manifest, Papers, Remains, SignedBerth, SignedInventory, VersionId,
};
use quorate_rpc::{
    Deadline, DialOptions, Dialer, Fault,
    v1::{AskNodesRequest, RecoveryRequest, SealRequest},
};
use quorate_sdk::{
    CoordinatorTransport, Error, NodesTransport,
    internal::{CALL_TIMEOUT, OrdersApi, PROBE_TIMEOUT},
    transport::Transport,
};
use quorate_types::{
    Cluster, Endpoint, Format, KeyRecord, NodeIndex, RosterChain, SignedOrder, SignedRoster,
    authority::query::MAX_ORDERS, order::order_hash,
};
use std::{collections::BTreeSet, sync::Arc};
use tokio::time::timeout;

/// The most pages of a thousand orders that are read from one party.
const MAX_PAGES: usize = 1000;
/// The number of key records that are fetched at once.
const AT_ONCE: usize = 16;

/// What the parties that still answer have shown.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Survivors {
    /// The names of the nodes and coordinators that answer.
    pub answering: Vec<String>,
    /// The versions that enough nodes prove and serve. They need no recovery.
    pub in_reach: Vec<VersionId>,
    /// The versions of which enough nodes prove a share, while too few are known to serve it.
    pub rescuable: Vec<VersionId>,
    /// The versions of which too few nodes prove a share.
    pub short: Vec<VersionId>,
    /// Whether the time ran out before everything was read.
    pub is_partial: bool,
    /// The coordinators with a backup that the sources lack, or lack in part.
    pub unread_backups: Vec<String>,
}

impl Sources {
    /// Adds the rosters, seal, orders, key records and papers of the parties that answer, and has the
    /// nodes prove their shares. `coordinators` are addresses beside the roster's. A silent or faulty
    /// party costs only time, and that is limited.
    ///
    /// If the sources have a backup, it also adds what the coordinators have backed up since.
    pub async fn ask_cluster(
        &mut self,
        identity: &IdentityKey,
        coordinators: &[Endpoint],
    ) -> Survivors {
        let known = self.cluster();
        let mut parties = Parties::find(identity, &known, coordinators, &mut self.remains).await;
        let cluster = self.cluster();
        if cluster.roster_hash() != known.roster_hash() {
            parties = Parties::find(identity, &cluster, coordinators, &mut self.remains).await;
        }
        let answering = parties.0.iter().map(|party| party.orders.party.clone()).collect();
        let mut survivors = Survivors { answering, ..Survivors::default() };
        if !parties.0.is_empty() {
            for party in parties.0.iter().filter(|party| party.node.is_none()) {
                if !self.complete_backup(&party.keys).await {
                    survivors.unread_backups.push(party.orders.party.clone());
                }
            }
            let (parties, remains) = (Arc::new(parties), &mut self.remains);
            let read = read_all(&parties, identity, &cluster, remains, &mut survivors);
            survivors.is_partial = timeout(SURVIVORS_TIMEOUT, read).await.is_err();
        }
        survivors
    }

    /// Returns whether the sources now have all of a coordinator's backup. Without any backup they get
    /// none, since operators leave it out when the custodians have lost their seeds.
    async fn complete_backup(&mut self, coordinator: &CoordinatorTransport) -> bool {
        let files = coordinator.backup_files("", Deadline::after(CALL_TIMEOUT)).await;
        if !files.is_ok_and(|files| !files.is_empty()) {
            return true;
        }
        if !self.volumes.iter().any(|file| quorate_recovery::names::twin(file).is_some()) {
            return false;
        }
        let mut newer = Remains::default();
        let read =
            timeout(SURVIVORS_TIMEOUT, read_new(coordinator, &self.volumes, &mut newer)).await;
        // Only the operator's own files may name new nodes and old disks.
        newer.remove::<SignedBerth>();
        newer.remove::<Manifest>();
        newer.remove::<SignedInventory>();
        self.remains.append(newer);
        matches!(read, Ok(Ok(true)))
    }
}

async fn read_all(
    parties: &Arc<Parties>,
    identity: &IdentityKey,
    cluster: &Cluster,
    remains: &mut Remains,
    survivors: &mut Survivors,
) {
    parties.read_seal(cluster, remains).await;
    // Each party may be the only one with some withdrawal.
    let pages = parties.0.iter().map(|party| Box::pin(party.order_pages()));
    let mut pages = stream::select_all(pages.collect::<Vec<_>>());
    while let Some(page) = pages.next().await {
        let orders = page.iter().filter_map(|bytes| SignedOrder::from_bytes(bytes).ok());
        orders.for_each(|order| remains.add(&order));
    }
    parties.read_acknowledgements(cluster, remains).await;
    let call = |node, call| parties.call(node, call);
    let registers = Registers::read(cluster, Papers::default(), rand::random(), call).await;
    registers.papers.to_list().iter().for_each(|(_, paper)| remains.add(paper));

    let Some(audit) = prove_shares(parties, cluster).await else { return };
    let obstacles = parties.obstacles(identity, cluster).await;
    for result in audit.results() {
        let is_served = |obstacles| Holders::from_proofs(result, obstacles).spare() >= 0;
        let list = match obstacles.as_ref().is_some_and(is_served) {
            true => &mut survivors.in_reach,
            false if result.proven.len() >= result.threshold => &mut survivors.rescuable,
            false => &mut survivors.short,
        };
        list.push((result.share.key.clone(), result.share.version));
    }
    parties.read_records(&audit, remains).await;
}

async fn prove_shares(parties: &Arc<Parties>, cluster: &Cluster) -> Option<ShareAudit> {
    let parties = Arc::clone(parties);
    let carrier: Carrier = Arc::new(move |node, query| {
        let parties = Arc::clone(&parties);
        Box::pin(async move {
            let deadline = Deadline::after(SHARE_PROOF_TIMEOUT);
            parties.towards(node)?.keys.ask_shares(node, &query, deadline).await
        })
    });
    ShareAuditor::new(Arc::new(cluster.clone()), carrier, None).run().await.ok()
}

/// A node or a coordinator. Both answer the same calls.
struct Party {
    node: Option<NodeIndex>,
    keys: CoordinatorTransport,
    orders: OrdersApi,
}

impl Party {
    fn dial(
        identity: &IdentityKey,
        (name, endpoint, key): (String, &Endpoint, PublicKey),
        node: Option<NodeIndex>,
    ) -> Result<Self, Error> {
        let channel =
            Dialer::new(identity, DialOptions::default())?.channel(endpoint.as_str(), key)?;
        let keys = CoordinatorTransport::beside(identity, endpoint, key)?;
        Ok(Self { node, keys, orders: OrdersApi::new(name, channel) })
    }

    fn order_pages(&self) -> impl futures_util::Stream<Item = Vec<Vec<u8>>> + '_ {
        let pages = stream::unfold(Some(0), move |after: Option<u64>| async move {
            let after = after?;
            let page = self.orders.list(after, false, Deadline::after(CALL_TIMEOUT)).await;
            page.ok().map(|(orders, next)| (orders, (next > after).then_some(next)))
        });
        pages.take(MAX_PAGES)
    }
}

/// The parties that have answered, coordinators first.
struct Parties(Vec<Party>);

impl Parties {
    /// Asks all parties at once for their roster chains.
    async fn find(
        identity: &IdentityKey,
        cluster: &Cluster,
        endpoints: &[Endpoint],
        remains: &mut Remains,
    ) -> Self {
        let (roster, mut all) = (cluster.roster(), Vec::new());
        for entry in &roster.coordinators {
            for endpoint in endpoints.iter().chain([&entry.endpoint]).collect::<BTreeSet<_>>() {
                let address = (entry.name.to_string(), endpoint, entry.tls_key);
                all.extend(Party::dial(identity, address, None).ok());
            }
        }
        for entry in &roster.nodes {
            let address = (entry.name.to_string(), &entry.endpoint, entry.identity);
            all.extend(Party::dial(identity, address, Some(entry.index)).ok());
        }
        let deadline = Deadline::after(PROBE_TIMEOUT);
        let probes: Vec<_> =
            all.iter().map(|party| timeout(PROBE_TIMEOUT, party.keys.rosters(deadline))).collect();
        let chains = join_all(probes).await;
        let mut answering = Vec::new();
        for (party, chain) in all.into_iter().zip(chains) {
            let Ok(Ok(chain)) = chain else { continue };
            let chain = chain.iter().map_while(|bytes| SignedRoster::from_bytes(bytes).ok());
            let chain: Vec<_> = chain.collect();
            if Cluster::verify(cluster.fingerprint(), &chain).is_ok() {
                remains.add(&RosterChain(chain));
            }
            answering.push(party);
        }
        Self(answering)
    }

    /// Returns the node itself, or else a coordinator, which may reach nodes that this machine cannot.
    fn towards(&self, node: NodeIndex) -> Result<&Party, Fault> {
        let find = |node| self.0.iter().find(|party| party.node == node);
        find(Some(node)).or_else(|| find(None)).ok_or_else(|| Fault::unavailable("no answer"))
    }

    async fn call(&self, node: NodeIndex, call: Call) -> Result<quorate_recovery::Reply, Fault> {
        let party = self.towards(node)?;
        let node = if party.node.is_some() { 0 } else { node.get().into() };
        let request = RecoveryRequest { node, call: call.to_bytes() };
        parse(&party.orders.call_node(request, Deadline::after(PROBE_TIMEOUT)).await?)
    }

    async fn read_seal(&self, cluster: &Cluster, remains: &mut Remains) {
        let mut seal = remains.seal(cluster);
        for party in &self.0 {
            while let Some(part) = seal.missing() {
                let request = SealRequest { nonce: seal.nonce().to_vec(), part };
                let read = party.orders.read_seal(request, Deadline::after(PROBE_TIMEOUT)).await;
                if !read.is_ok_and(|bytes| seal.add(part, &bytes).is_ok()) {
                    break;
                }
            }
        }
        remains.add_seal(&seal);
    }

    /// Asks the nodes what the orders and rules of all sources did.
    async fn read_acknowledgements(&self, cluster: &Cluster, remains: &mut Remains) {
        let orders = remains.all::<SignedOrder>().map(|signed| signed.0.body);
        let mut hashes: Vec<_> =
            orders.map(|body| order_hash(cluster.fingerprint(), &body)).collect();
        hashes.extend(remains.all::<Lasting>().map(|frame| frame.signed.hash()));
        let nodes = cluster.roster().nodes.iter();
        let reads: Vec<_> =
            nodes.map(|node| self.acknowledgements_of(node.index, &hashes)).collect();
        join_all(reads).await.iter().flatten().for_each(|page| remains.add(page));
    }

    async fn acknowledgements_of(
        &self,
        node: NodeIndex,
        hashes: &[quorate_types::Hash],
    ) -> Vec<Acknowledged> {
        let Ok(party) = self.towards(node) else { return Vec::new() };
        let node = if party.node.is_some() { 0 } else { node.get().into() };
        let mut pages = Vec::new();
        for hashes in hashes.chunks(MAX_ORDERS) {
            let request = AskNodesRequest { query: Acknowledged::query(hashes), node };
            let response = party.orders.ask_nodes(request, Deadline::after(PROBE_TIMEOUT)).await;
            let Some(answer) = response.ok().and_then(|mut response| response.answers.pop()) else {
                break;
            };
            pages.extend(Acknowledged::from_answer(hashes, &answer));
        }
        pages
    }

    /// Returns what keeps nodes from serving, by a coordinator's word or their own.
    async fn obstacles(&self, identity: &IdentityKey, cluster: &Cluster) -> Option<Obstacles> {
        let deadline = Deadline::after(CALL_TIMEOUT);
        let status = match self.0.iter().find(|party| party.node.is_none()) {
            Some(coordinator) => coordinator.keys.status(deadline).await,
            None => {
                NodesTransport::new(identity, cluster.roster()).ok()?.cluster_status(deadline).await
            }
        };
        Some(hint::obstacles(&status.ok()?.nodes))
    }

    /// Fetches the records of the proven epochs that no source has, each from a node that proved it.
    async fn read_records(&self, audit: &ShareAudit, remains: &mut Remains) {
        let known = remains.all::<KeyRecord>().map(|record| record.certificate.public);
        let known: BTreeSet<_> = known.map(|p| (p.key, p.version, p.epoch)).collect();
        let mut fetches = Vec::new();
        for result in audit.results() {
            let (key, version) = (result.share.key.clone(), result.share.version);
            let holder = result.proven.first().and_then(|node| self.towards(*node).ok());
            if let Some(party) = holder.or(self.0.first())
                && !known.contains(&(key.clone(), version, result.share.epoch))
            {
                fetches.push(async move {
                    party.keys.key(key, Some(version), true, Deadline::after(CALL_TIMEOUT)).await
                });
            }
        }
        let mut fetched = stream::iter(fetches).buffer_unordered(AT_ONCE);
        while let Some(answer) = fetched.next().await {
            let records = answer.into_iter().flatten().flat_map(|both| [both.birth, both.newest]);
            let records = records.filter_map(|bytes| KeyRecord::from_bytes(&bytes).ok());
            records.for_each(|record| remains.add(&record));
        }
    }
}
