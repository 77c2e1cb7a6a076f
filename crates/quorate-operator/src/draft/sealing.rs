//! Drafts the seal of a new roster from the nodes' signed inventories, and stores it at the nodes.

use crate::{
    operator::Operator,
    read::authority::{Answers, explain},
};
use quorate_recovery::{is_lost_name, lost_name};
use quorate_rpc::{
    Deadline, FaultKind,
    v1::{AskNodesRequest, PutSealRequest, SealRequest},
};
use quorate_sdk::{Error, internal::CALL_TIMEOUT};
use quorate_types::{
    Committee, Format, Hash, KeyName, KeyRecord, KeyVersion, NodeIndex, Roster, VerifiedEpoch,
    VerifiedOrder,
    authority::{
        About, Acknowledgement, Query, Seal,
        belief::{Belief, lineup},
        proof::stated_effect,
        query::{Committees, Entry, EpochEntry, Inventory},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The most pages of one node's inventory: ten years of a monthly refresh of 100,000 keys.
const MAX_PAGES: usize = 8192;
/// The most entries that few nodes report and that are examined. A lying node can invent any number.
const MAX_EXAMINED: usize = 4096;

/// The seal for a new roster, with all that its signers should see.
#[derive(Debug)]
#[non_exhaustive]
pub struct SealDraft {
    /// Orders and epochs that too few nodes report, and whose fate the seal decides.
    pub differences: Vec<Difference>,
    /// The nodes that signed no inventory.
    pub silent: Vec<NodeIndex>,
    /// Keys of which fewer than `t` members signed one.
    pub short_keys: BTreeSet<KeyName>,
    /// Whether the cluster has no seal yet, so that this one ends the first ECDSA engine.
    pub is_first: bool,
    /// The number of lost keys whose names the roster gives up.
    pub freed_names: usize,
    seal: Seal,
}

/// An order or an epoch that the new roster would void unless its seal has it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Difference {
    /// The hash by which operators name it.
    pub hash: Hash,
    /// The order or the epoch.
    pub what: Disputed,
    /// The nodes that report it.
    pub reported_by: Vec<NodeIndex>,
    /// Whether the seal has it.
    pub enters: bool,
}

/// The subject of a [`Difference`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Disputed {
    /// An order.
    Order(Box<VerifiedOrder>),
    /// An epoch of a key version.
    Epoch(Box<VerifiedEpoch>),
}

impl SealDraft {
    /// Returns the nonce of the roster that carries this seal.
    #[must_use]
    pub fn nonce(&self) -> [u8; 32] {
        self.seal.nonce()
    }

    /// Iterates over the hashes that the seal has.
    pub fn entries(&self) -> impl Iterator<Item = &Hash> {
        self.seal.entries()
    }

    /// Ends the reservation of a lost key's name.
    pub(crate) fn free_name(&mut self, name: &KeyName) -> Result<(), String> {
        let mut entries: BTreeSet<Hash> = self.entries().copied().collect();
        if !entries.remove(&lost_name(name)) {
            return Err(format!("{name} is not reserved for a lost key"));
        }
        self.seal = Seal::new(&entries).map_err(|error| error.to_string())?;
        self.freed_names += 1;
        Ok(())
    }
}

/// What becomes of a first seal while a party is said to run an earlier release. That is the unsigned
/// word of one node or coordinator, so it must not be able to prevent the seal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum EarlierReleases {
    #[default]
    Refused,
    /// Such a node counts as silent.
    Ignored,
}

/// The nodes that report each entry.
type Reports = BTreeMap<Entry, Vec<NodeIndex>>;

/// A seal that is being drafted.
struct Sealing<'a> {
    next: &'a Roster,
    previous: &'a Seal,
    adopts: &'a (dyn Fn(&Hash) -> bool + Sync),
    threshold: usize,
    entries: BTreeSet<Hash>,
    differences: Vec<Difference>,
}

impl Sealing<'_> {
    /// Returns whether the next roster believes an order without an entry of its own.
    fn outlasts(&self, order: &VerifiedOrder) -> bool {
        order.is_signed_under(self.next)
            || order.warrant().is_some_and(|warrant| self.entries.contains(&warrant.posting_hash()))
    }
}

impl Operator {
    /// Drafts the seal of the roster `next`. What that roster would not believe enters only if `t`
    /// nodes report it, if it was sealed before, if it only withdraws, or if `adopts` names it.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] if fewer than `t` nodes answer; [`Error::Invalid`] while a party runs an
    /// earlier release; [`Error::Party`].
    pub async fn draft_seal(
        &self,
        next: &Roster,
        adopts: &(dyn Fn(&Hash) -> bool + Sync),
    ) -> Result<SealDraft, Error> {
        self.draft_seal_with(next, adopts, EarlierReleases::Refused).await
    }

    pub(crate) async fn draft_seal_with(
        &self,
        next: &Roster,
        adopts: &(dyn Fn(&Hash) -> bool + Sync),
        earlier: EarlierReleases,
    ) -> Result<SealDraft, Error> {
        let (reports, answered) = self.inventories(earlier).await?;
        // Liars can state any threshold, but they are fewer than the true one.
        let proven = reports.iter().filter_map(|(entry, nodes)| {
            let threshold = usize::from(entry.epoch.as_ref()?.threshold);
            (!entry.is_held && nodes.len() >= threshold).then_some(threshold)
        });
        let threshold = proven.max().unwrap_or(0).max(2);
        if answered.by.len() < threshold {
            return Err(self.too_few(&answered, threshold));
        }
        let cluster = self.cluster();
        let nodes = cluster.roster().nodes.iter().map(|node| node.index);
        let silent: Vec<NodeIndex> = nodes.filter(|node| !answered.by.contains_key(node)).collect();
        // If the previous seal is lost, the nodes' reports alone make the new one.
        let previous = self.whole_seal(cluster.seal()).await.unwrap_or_else(|_| cluster.seal());
        // Two silent nodes may be all that is left of a committee, whose keys must stay sealed.
        let kept =
            previous.entries().filter(|e| silent.len() >= 2 || is_lost_name(e)).copied().collect();
        let mut sealing = Sealing {
            next,
            previous: &previous,
            adopts,
            threshold,
            entries: kept,
            differences: Vec::new(),
        };
        sealing.entries.extend(Box::pin(self.mandates_in_force(threshold)).await);
        // Former members report a moved key too, and know nothing of its later orders.
        let moved = match !silent.is_empty() && self.has_short_committee(&silent).await? {
            true => moved_versions(&reports),
            false => BTreeSet::new(),
        };
        let mut doubtful = Vec::new();
        for (entry, nodes) in &reports {
            if !entry.is_held && (nodes.len() >= threshold || previous.contains(&entry.hash)) {
                // A lone node may lie about an epoch's lineup, which the previous seal would have.
                let lineup = entry.epoch.as_ref().map(|epoch| epoch.lineup);
                sealing.entries.insert(entry.hash);
                sealing
                    .entries
                    .extend(lineup.filter(|l| nodes.len() >= threshold || previous.contains(l)));
            }
            // While most nodes are silent, no key shows its true threshold above.
            let own = entry.epoch.as_ref().map_or(0, |epoch| usize::from(epoch.threshold));
            let has_moved =
                entry.epoch.as_ref().is_some_and(|e| moved.contains(&(&e.key, e.version)));
            if entry.is_held || nodes.len() < threshold.max(own) || has_moved {
                doubtful.push((entry, nodes));
            }
        }
        // Entries that more nodes report go first, so that a liar's inventions are the ones left out.
        doubtful.sort_by_key(|(_, nodes)| std::cmp::Reverse(nodes.len()));
        let (epochs, orders): (Vec<_>, Vec<_>) =
            doubtful.into_iter().partition(|d| d.0.epoch.is_some());
        self.examine_orders(&mut sealing, &orders).await?;
        let short_keys = self.examine_epochs(&mut sealing, &epochs, &reports, &silent).await?;
        let seal = Seal::new(&sealing.entries).map_err(|e| Error::Invalid(e.to_string()))?;
        let is_first = !cluster.has_seal();
        Ok(SealDraft {
            differences: sealing.differences,
            silent,
            short_keys,
            is_first,
            freed_names: 0,
            seal,
        })
    }

    /// Stores a seal at the nodes, which must have it before they get its roster.
    ///
    /// # Errors
    /// [`Error::Party`]; [`Error::Invalid`] if no node has it afterwards.
    pub async fn store_seal(&self, draft: &SealDraft) -> Result<(), Error> {
        self.put_seal(&draft.seal).await?;
        self.sealed_entries(draft.nonce()).await.map(drop)
    }

    /// Sends every part of a seal to the nodes that answer.
    pub(crate) async fn put_seal(&self, seal: &Seal) -> Result<(), Error> {
        for part in 0..seal.parts() {
            let content = seal.part(part).unwrap_or_default();
            let request = &PutSealRequest { nonce: seal.nonce().to_vec(), part, content };
            let deadline = || Deadline::after(CALL_TIMEOUT);
            if self.is_single_node() {
                let pool = self.own_pool()?;
                pool.put_seal(&pool.indices(), request, deadline()).await;
                continue;
            }
            let put = self.reader.ask_parties(|api| async move {
                let put = api.put_seal(request.clone(), deadline()).await;
                put.map_err(|fault| Error::party(&api.party, explain(fault)))
            });
            put.await?;
        }
        Ok(())
    }

    /// Fetches the hashes in the seal that a roster's nonce names.
    ///
    /// # Errors
    /// [`Error::Party`] if no node that answers has it.
    pub async fn sealed_entries(&self, nonce: [u8; 32]) -> Result<BTreeSet<Hash>, Error> {
        Ok(self.whole_seal(Seal::named(nonce)).await?.entries().copied().collect())
    }

    /// Fetches an order that any node has stored, whether it is believed or not.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn shown_order(&self, hash: &Hash) -> Result<Option<VerifiedOrder>, Error> {
        let shown = self.ask_nodes::<Acknowledgement>(About::Show(*hash), None).await?;
        Ok(self.attached_orders(&shown).remove(hash))
    }

    /// Returns the nodes that have signed a whole inventory, and each order in any of those with the
    /// number of nodes that rely on it.
    pub(crate) async fn inventoried_orders(
        &self,
    ) -> Result<(Vec<NodeIndex>, BTreeMap<Hash, usize>), Error> {
        let (reports, answered) = self.inventories(EarlierReleases::Refused).await?;
        let mut orders = BTreeMap::new();
        for (entry, nodes) in reports.into_iter().filter(|(entry, _)| entry.epoch.is_none()) {
            *orders.entry(entry.hash).or_default() += if entry.is_held { 0 } else { nodes.len() };
        }
        Ok((answered.by.into_keys().collect(), orders))
    }

    async fn whole_seal(&self, mut seal: Seal) -> Result<Seal, Error> {
        while let Some(part) = seal.missing() {
            let known = &seal.without_pages();
            let read = self.reader.ask_parties(|api| async move {
                let request = SealRequest { nonce: known.nonce().to_vec(), part };
                let bytes = api.read_seal(request, Deadline::after(CALL_TIMEOUT)).await;
                let bytes = bytes.map_err(|fault| Error::party(&api.party, explain(fault)))?;
                let checked = known.clone().add(part, &bytes);
                checked.map_err(|error| Error::coordinator(&api.party, format!("sent {error}")))?;
                Ok(bytes)
            });
            seal.add(part, &read.await?).map_err(|e| Error::Invalid(e.to_string()))?;
        }
        Ok(seal)
    }

    /// Reads all inventories. Also returns the nodes that have signed theirs to the end.
    async fn inventories(
        &self,
        earlier: EarlierReleases,
    ) -> Result<(Reports, Answers<Acknowledgement>), Error> {
        let probe = About::Orders(Vec::new(), Committees::None);
        let mut answered: Answers<Acknowledgement> = self.ask_nodes(probe.clone(), None).await?;
        if earlier == EarlierReleases::Refused
            && !self.cluster().has_seal()
            && (answered.has_older_release() || self.has_older_coordinator(probe).await)
        {
            let text = "a node or a coordinator runs an earlier release, which knows no seals: \
                        upgrade it; if it is upgraded, it lies, and `quorate cluster seal \
                        --despite-earlier` goes on without it";
            return Err(Error::Invalid(text.into()));
        }
        let mut reports = Reports::new();
        for node in answered.by.keys().copied().collect::<Vec<_>>() {
            let Some((entries, _)) = self.inventory(node, Vec::new()).await? else {
                answered.by.remove(&node);
                continue;
            };
            entries.into_iter().for_each(|entry| reports.entry(entry).or_default().push(node));
        }
        Ok((reports, answered))
    }

    /// Returns whether the nodes know a committee of which fewer than `t` members may have answered.
    async fn has_short_committee(&self, silent: &[NodeIndex]) -> Result<bool, Error> {
        let about = About::Orders(Vec::new(), Committees::All);
        let answers = self.ask_nodes::<Acknowledgement>(about, None).await?;
        let cluster = self.cluster();
        Ok(answers.by.values().any(|answer| {
            let known = answer.committees.as_ref();
            known.is_none_or(|known| known.iter().any(|c| is_short(c, cluster.roster(), silent)))
        }))
    }

    async fn has_older_coordinator(&self, probe: About) -> bool {
        let query = Query { nonce: rand::random(), about: probe }.to_bytes();
        for api in &self.reader.links().orders {
            // No node has this index, so the coordinator answers at once.
            let request = AskNodesRequest { query: query.clone(), node: u32::MAX };
            let asked =
                api.ask_nodes(request, Deadline::after(quorate_sdk::internal::PROBE_TIMEOUT)).await;
            if asked.is_err_and(|fault| fault.kind == FaultKind::Unimplemented) {
                return true;
            }
        }
        false
    }

    /// Reads a node's inventory from a cursor on, and the unsigned attachments of its first page.
    pub(crate) async fn inventory(
        &self,
        node: NodeIndex,
        mut cursor: Vec<u8>,
    ) -> Result<Option<(BTreeSet<Entry>, Vec<Vec<u8>>)>, Error> {
        let (mut entries, mut attached) = (BTreeSet::new(), None);
        for _ in 0..MAX_PAGES {
            let mut answers =
                self.ask_nodes::<Inventory>(About::Inventory(cursor), Some(node)).await?;
            let Some(page) = answers.by.remove(&node) else { break };
            entries.extend(page.entries);
            attached.get_or_insert(answers.attached);
            if page.next.is_empty() {
                return Ok(Some(entries).zip(attached));
            }
            cursor = page.next;
        }
        Ok(None)
    }

    async fn examine_orders(
        &self,
        sealing: &mut Sealing<'_>,
        orders: &[(&Entry, &Vec<NodeIndex>)],
    ) -> Result<(), Error> {
        let cluster = self.cluster();
        // A node that lags reports an old head of a chain, which the others hold and do not list.
        let hashes: Vec<Hash> = orders.iter().take(MAX_EXAMINED).map(|(e, _)| e.hash).collect();
        let acknowledged = self.acknowledgements(&hashes).await?;
        let mut seen = BTreeSet::new();
        for (entry, nodes) in orders.iter().take(MAX_EXAMINED) {
            let hash = entry.hash;
            if acknowledged[&hash].len() >= sealing.threshold && !entry.is_held {
                sealing.entries.insert(hash);
            }
            if sealing.entries.contains(&hash) || !seen.insert(hash) {
                continue;
            }
            let Some(order) = self.shown_order(&hash).await? else { continue };
            let is_adopted = (sealing.adopts)(&hash);
            // The new roster believes it anyway, and the seal would only keep it from expiring.
            if sealing.outlasts(&order) && !is_adopted {
                continue;
            }
            let only_withdraws = !stated_effect(order.order()).gives
                && order.order().chain().is_none()
                && !order.is_mandated();
            let is_believed = Belief::new(&cluster, sealing.previous).order(&order);
            let enters = is_adopted || only_withdraws && is_believed;
            sealing.entries.extend(enters.then_some(hash));
            let what = Disputed::Order(Box::new(order));
            sealing.differences.push(Difference {
                hash,
                what,
                reported_by: nodes.to_vec(),
                enters,
            });
        }
        Ok(())
    }

    /// Examines the epochs that few nodes report, and returns the keys with fewer than `t` reports.
    async fn examine_epochs(
        &self,
        sealing: &mut Sealing<'_>,
        epochs: &[(&Entry, &Vec<NodeIndex>)],
        reports: &Reports,
        silent: &[NodeIndex],
    ) -> Result<BTreeSet<KeyName>, Error> {
        let cluster = self.cluster();
        let belief = Belief::new(&cluster, sealing.previous);
        let mut reporters: BTreeMap<Hash, BTreeSet<NodeIndex>> = BTreeMap::new();
        for (entry, nodes) in reports.iter().filter(|(entry, _)| entry.epoch.is_some()) {
            reporters.entry(entry.hash).or_default().extend(nodes);
        }
        let mut versions = BTreeSet::<(&KeyName, KeyVersion)>::new();
        let mut short_keys = BTreeSet::new();
        let mut lone = 0;
        for (entry, nodes) in epochs {
            let Some(EpochEntry { key, version, .. }) = &entry.epoch else { continue };
            lone += usize::from(nodes.len() == 1);
            if lone > MAX_EXAMINED || !versions.insert((key, *version)) {
                continue;
            }
            let records = self.shown_epochs(key, *version).await?;
            let births: Vec<_> =
                records.iter().filter_map(|e| e.clone().into_birth().ok()).collect();
            // Births come first, so that each later epoch finds the fate of its own.
            let later = records.iter().filter(|epoch| !epoch.terms().is_birth());
            for epoch in births.iter().map(|birth| birth.epoch()).chain(later) {
                let hash = epoch.record().certificate.hash();
                let Some(birth) = births.iter().find(|birth| birth.includes(epoch)) else {
                    continue;
                };
                let Some(nodes) = reporters.get(&hash) else { continue };
                let order = epoch.order();
                let is_ordered = sealing.entries.contains(&order.hash()) || sealing.outlasts(order);
                let born = birth.record().certificate.hash();
                let threshold = birth.public().committee.threshold().as_usize();
                // The threshold of a birth that enters is the key's own, and not this order's.
                let is_vouched = sealing.entries.contains(&born) && nodes.len() >= threshold;
                let is_believed = belief.birth(birth) && belief.epoch(birth, epoch);
                let is_plain = sealing.entries.contains(&hash)
                    || is_believed
                        && (is_ordered
                            || is_vouched
                            || sealing.entries.contains(&lineup(epoch.public())));
                let enters = is_plain || (sealing.adopts)(&hash) || (sealing.adopts)(&order.hash());
                if enters {
                    sealing.entries.extend([hash, lineup(epoch.public())]);
                }
                let newest = records.iter().filter(|e| birth.includes(e)).max_by_key(|e| e.name());
                let committee = &epoch.public().committee;
                if is_plain
                    && newest == Some(epoch)
                    && is_short(committee, cluster.roster(), silent)
                    && !Box::pin(self.is_destroyed(epoch)).await
                {
                    short_keys.insert(key.clone());
                }
                if !is_plain {
                    let what = Disputed::Epoch(Box::new(epoch.clone()));
                    let reported_by = nodes.iter().copied().collect();
                    sealing.differences.push(Difference { hash, what, reported_by, enters });
                }
            }
        }
        Ok(short_keys)
    }

    /// Returns whether the records of this epoch are only what a destruction has left. Its committee
    /// follows no new identity, so it must not hold up a seal.
    async fn is_destroyed(&self, epoch: &VerifiedEpoch) -> bool {
        let (public, cluster) = (epoch.public(), self.cluster());
        let is_member = |node: NodeIndex| {
            public.committee.member(node).is_some_and(|m| cluster.names(node, &m.identity))
        };
        // Other nodes sign without the members' consent, while silent members may hold a cancellation.
        let is_dissolved = is_short(&public.committee, cluster.roster(), &[]);
        let destroyers = self.client().destroyers(&public.key, public.version).await;
        destroyers.into_iter().any(|node| is_dissolved || is_member(node))
    }

    /// Fetches the distinct valid records that nodes have of a key version, held ones too.
    async fn shown_epochs(
        &self,
        key: &KeyName,
        version: KeyVersion,
    ) -> Result<Vec<VerifiedEpoch>, Error> {
        let about = About::ShowRecords(key.clone(), version);
        let shown = self.ask_nodes::<Acknowledgement>(about, None).await?;
        let cluster = self.cluster();
        let records = shown.attached.iter().filter_map(|bytes| KeyRecord::from_bytes(bytes).ok());
        let epochs = records.filter_map(|record| record.verify_epoch(&cluster).ok());
        let epochs = epochs.filter(|e| (&e.public().key, e.public().version) == (key, version));
        let distinct: BTreeMap<Hash, _> =
            epochs.map(|e| (e.record().certificate.hash(), e)).collect();
        Ok(distinct.into_values().collect())
    }
}

/// Returns whether fewer than `t` members of a committee are in the roster and have answered.
fn is_short(committee: &Committee, roster: &Roster, silent: &[NodeIndex]) -> bool {
    let answered = committee.members().iter().filter(|member| {
        roster.node_by_identity(&member.identity).is_some() && !silent.contains(&member.index)
    });
    answered.count() < committee.threshold().as_usize()
}

/// Returns the key versions that are reported in more than one committee.
fn moved_versions(reports: &Reports) -> BTreeSet<(&KeyName, KeyVersion)> {
    let mut lineups = BTreeMap::new();
    let epochs = reports.keys().filter_map(|entry| entry.epoch.as_ref());
    epochs
        .filter(|e| *lineups.entry((&e.key, e.version)).or_insert(e.lineup) != e.lineup)
        .map(|epoch| (&epoch.key, epoch.version))
        .collect()
}
