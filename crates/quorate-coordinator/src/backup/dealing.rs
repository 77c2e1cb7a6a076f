//! Backs key versions up: asks their members to deal, checks the parcels, and stores them.

use super::{
    Backups,
    calls::{blocking, call, collect},
    papers::Arrangement,
    pieces::good_shares,
    shelf::{Dealt, Entry},
};
use crate::{key::records::Known, nodes::Nodes, timing};
use quorate_recovery::{Call, MAX_ITEMS, Parcel, Reply, ShareId, VersionId, epoch_id};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{EpochPublic, Hash, NodeIndex};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};
use tokio::task::JoinSet;

/// The members that have not dealt all that they were asked for, each with the reason.
pub(super) type Shortfalls = BTreeMap<NodeIndex, String>;

/// The shares that are asked for.
#[derive(Default)]
struct Wanted {
    /// Their epochs, each with the number of dealers that it still needs.
    epochs: HashMap<Hash, (EpochPublic, usize)>,
    shares: BTreeMap<NodeIndex, Vec<ShareId>>,
}

/// What came of asking one member.
struct Answer {
    node: NodeIndex,
    dealt: Dealt,
    fault: Option<Fault>,
}

impl Backups {
    /// Stores the records of these versions, and parcels for those that the order covers and that
    /// have too few. The index shows the result.
    pub(super) async fn back_up(
        &self,
        arrangement: Option<&Arc<Arrangement>>,
        versions: &[Arc<Known>],
    ) -> Result<Shortfalls, Fault> {
        let (dealt, shortfalls) = match arrangement.filter(|order| order.pause.is_none()) {
            Some(order) => self.ask_members(order, self.wanted(order, versions)).await,
            None => (Vec::new(), Shortfalls::new()),
        };
        let counts = dealers_by_epoch(dealt.iter());
        let mut entries = Vec::new();
        for known in versions {
            let (birth, public) = (known.birth.epoch(), known.public());
            entries.extend([Entry::record(birth), Entry::Order(birth.order().signed().clone())]);
            // A refresh adds nothing, unless its epoch is the one that was dealt.
            if counts.contains_key(&epoch_id(public))
                || self.shelf.index().lacks_committee(birth.public(), public)
            {
                entries.push(Entry::record(known.epoch()));
            }
        }
        self.shelf.store(entries, dealt).await?;
        Ok(shortfalls)
    }

    fn wanted(&self, order: &Arrangement, versions: &[Arc<Known>]) -> Wanted {
        let (cluster, index) = (self.nodes.cluster(), self.shelf.index());
        let mut wanted = Wanted::default();
        for known in versions.iter().filter(|known| order.coverage.includes(&known.public().key)) {
            let public = known.public();
            // An RSA key is dealt again after a move, which the index has yet to see.
            let has_moved = public.rsa_public_key().is_some()
                && index.lacks_committee(known.birth.public(), public);
            let key = Some(public.public_key());
            let version = version_id(public);
            let is_partial = index.lacks_members(&version, public.epoch.number, &order.occasion);
            if !has_moved && !is_partial && index.is_backed(&version, key, &order.occasion) {
                continue;
            }
            let epoch = epoch_id(public);
            let dealers = index.dealers(&epoch, &order.occasion);
            // A node that has replaced a member has its index, but not its share.
            let members = (public.committee.members().iter())
                .filter(|m| cluster.names(m.index, &m.identity) && !dealers.contains(&m.index));
            for member in members.map(|member| member.index) {
                let share =
                    ShareId { key: public.key.clone(), version: public.version, epoch, member };
                wanted.shares.entry(member).or_default().push(share);
            }
            // Only other members can confirm a hybrid key's parts, so each is waited for.
            let (n, q) = (public.committee.size(), known.epoch().terms().q.into());
            let needed =
                if public.scheme().is_hybrid() { n } else { q }.saturating_sub(dealers.len());
            wanted.epochs.insert(epoch, (public.clone(), needed));
        }
        wanted
    }

    async fn ask_members(
        &self,
        order: &Arc<Arrangement>,
        wanted: Wanted,
    ) -> (Vec<Dealt>, Shortfalls) {
        let wanted = Arc::new(wanted);
        let mut calls = JoinSet::new();
        for node in wanted.shares.keys().copied() {
            let (nodes, order) = (Arc::clone(&self.nodes), Arc::clone(order));
            calls.spawn(Member { nodes, node, order, wanted: Arc::clone(&wanted) }.ask());
        }
        let is_enough = |answers: &[Answer]| {
            let counts = dealers_by_epoch(answers.iter().map(|answer| &answer.dealt));
            let count = |epoch| counts.get(epoch).copied().unwrap_or(0);
            wanted.epochs.iter().all(|(epoch, (_, needed))| count(epoch) >= *needed)
        };
        let (mut parcels, mut shortfalls) = (Vec::new(), Shortfalls::new());
        for Answer { node, dealt, fault } in collect(calls, is_enough).await {
            shortfalls.extend(fault.map(|fault| (node, fault.message)));
            parcels.extend((!dealt.parcels.is_empty()).then_some(dealt));
        }
        (parcels, shortfalls)
    }
}

/// The question to one member.
#[derive(Clone)]
struct Member {
    nodes: Arc<Nodes>,
    node: NodeIndex,
    order: Arc<Arrangement>,
    wanted: Arc<Wanted>,
}

impl Member {
    async fn ask(self) -> Answer {
        let generation = (self.order.generation.number(), self.order.occasion);
        let mut dealt = Dealt { generation, parcels: Vec::new(), shares: Vec::new() };
        let asked = self.wanted.shares.get(&self.node).map_or(&[][..], Vec::as_slice);
        let mut fault = None;
        let is_layered = |share: &ShareId| {
            let epoch = self.wanted.epochs.get(&share.epoch);
            epoch.is_some_and(|(public, _)| public.committee.layer().is_some())
        };
        // A node deals one key with a layer in a call. Programs that know no layers can read the other parcels.
        let (layered, plain): (Vec<_>, Vec<_>) = asked.iter().cloned().partition(is_layered);
        for shares in plain.chunks(MAX_ITEMS).chain(layered.chunks(1)) {
            match self.ask_for(shares).await {
                Ok(Some((parcel, good))) if !good.is_empty() => {
                    dealt.parcels.push(parcel);
                    dealt.shares.extend(good);
                }
                Ok(_) => {}
                Err(failure) => {
                    fault = Some(failure);
                    break;
                }
            }
        }
        if fault.is_none() && dealt.shares.len() < asked.len() {
            fault = Some(Fault::unavailable("it lacks a share, or has dealt a wrong one"));
        }
        Answer { node: self.node, dealt, fault }
    }

    /// Returns the member's parcel, with those of the shares that it deals correctly.
    async fn ask_for(&self, shares: &[ShareId]) -> Result<Option<(Parcel, Vec<ShareId>)>, Fault> {
        let back = Call::Back(self.order.occasion, shares.to_vec());
        let deadline = Deadline::after(timing::STEP_CALL_TIMEOUT);
        let Reply::Parcel(Some(parcel), _) = call(&self.nodes, self.node, back, deadline).await?
        else {
            return Ok(None);
        };
        let (member, shares) = (self.clone(), shares.to_vec());
        blocking(move || member.check(&parcel, &shares).map(|good| Some((parcel, good)))).await?
    }

    fn check(&self, parcel: &Parcel, asked: &[ShareId]) -> Result<Vec<ShareId>, Fault> {
        let (header, pieces) = (&parcel.body().header, parcel.body().pieces.len());
        // A custodian deals only under a chain that has the dealer's roster.
        let roster = self.nodes.cluster().roster_at(header.roster_version).map(|(_, hash)| hash);
        if roster != Some(header.roster_hash) {
            return Err(Fault::unavailable("it has dealt under a roster that is not known here"));
        }
        if pieces > asked.len() {
            return Err(Fault::unavailable("it has dealt more than it was asked for"));
        }
        let epochs = |id: &Hash| self.wanted.epochs.get(id).map(|(public, _)| public);
        let good = good_shares(parcel, &self.order.generation, epochs);
        if good.len() < pieces {
            tracing::warn!(node = %self.node, "a node has signed a wrong piece of a backup");
        }
        // Going by the question drops repetitions, and shares of other members.
        Ok(asked.iter().filter(|share| good.contains(share)).cloned().collect())
    }
}

fn dealers_by_epoch<'a>(dealt: impl Iterator<Item = &'a Dealt>) -> HashMap<Hash, usize> {
    let mut counts = HashMap::new();
    for share in dealt.flat_map(|dealt| &dealt.shares) {
        *counts.entry(share.epoch).or_default() += 1;
    }
    counts
}

pub(super) fn version_id(public: &EpochPublic) -> VersionId {
    (public.key.clone(), public.version)
}

/// Explains why versions have too few dealers. The reasons are the nodes' own words.
pub(super) fn explain(shortfalls: &Shortfalls) -> String {
    if shortfalls.is_empty() {
        return "too few members have dealt their shares: `quorate share status`".into();
    }
    let reasons = shortfalls.iter().take(MAX_QUOTED).map(|(node, reason)| {
        let printable = reason.chars().filter(|c| !c.is_control());
        format!("node {node}: {}", printable.take(MAX_REASON).collect::<String>())
    });
    format!("too few members have dealt their shares ({})", reasons.collect::<Vec<_>>().join("; "))
}

/// Explains why a hybrid version has too few dealers that agree.
pub(super) const DISPUTED: &str = "members of a hybrid version have dealt different parts of one \
    secret, so one of them is faulty; fetch the backup, and see `quorate backup verify`";

/// The most nodes that an explanation quotes, and the most characters of each.
const MAX_QUOTED: usize = 3;
const MAX_REASON: usize = 160;
