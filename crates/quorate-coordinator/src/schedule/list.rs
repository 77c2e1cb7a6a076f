//! Merges the nodes' lists of schedules.
//!
//! A standing order proves that operators gave it, but not that it is still the newest. So it counts
//! if at least half of its committee's answering members list it. A member that lags or lies can
//! then neither revive a schedule nor hide one.

use super::{Scheduler, Slot, first_number};
use crate::timing;
use quorate_quorum::{Outcome, reads::Read};
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, bounded,
    v1::{
        ListSchedulesRequest, ListSchedulesResponse, ListedSchedule,
        schedules_client::SchedulesClient,
    },
};
use quorate_types::{
    Cluster, Committee, Format, Hash, KeyName, KeyVersion, NodeIndex, SignedOrder, VerifiedOrder,
    order::order_hash, schedule,
};
use std::collections::{BTreeMap, BTreeSet};

/// The most entries or orders that are read from one node's page. An honest page has fewer.
pub(super) const MAX_ENTRIES: usize = 8192;

/// The schedules of a range of keys.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// The standing order of each subject; `None` for a version that its key's schedule leaves out.
    pub(super) schedules: BTreeMap<Slot, Option<VerifiedOrder>>,
    /// The name after which the next page starts; empty at the end.
    pub(super) next: String,
    /// The number of nodes that have answered.
    pub(super) answers: usize,
}

type Orders = BTreeMap<Hash, VerifiedOrder>;
type Answers = [(NodeIndex, ListSchedulesResponse)];

impl Page {
    pub(crate) fn into_response(self) -> ListSchedulesResponse {
        let orders = self.schedules.values().flatten().map(|order| (order.hash(), order));
        let orders: BTreeMap<_, _> = orders.collect();
        let schedules = self.schedules.iter().map(|(slot, order)| ListedSchedule {
            key: slot.key.to_string(),
            version: slot.version.map_or(0, KeyVersion::get),
            order: order.as_ref().map(|order| order.hash().0.to_vec()).unwrap_or_default(),
        });
        ListSchedulesResponse {
            schedules: schedules.collect(),
            orders: orders.values().map(|order| order.signed().to_bytes()).collect(),
            next: self.next,
        }
    }
}

impl Scheduler {
    /// Asks all nodes for one page of schedules.
    ///
    /// # Errors
    /// `UNIMPLEMENTED` if only nodes of an earlier release answer, `UNAVAILABLE` if none does.
    pub(crate) async fn schedule_page(
        &self,
        mut request: ListSchedulesRequest,
        deadline: Deadline,
    ) -> Result<Page, Fault> {
        let (cluster, nodes) = (self.nodes.cluster(), self.nodes.all());
        let mut orders = Orders::new();
        // A full page is large, so one node sends its orders and the others only what differs.
        if request.key.is_empty() && !request.gaps {
            let soon = deadline.within(timing::SCHEDULE_PAGE_TIMEOUT);
            let ask = |_, channel| read(channel, request.clone(), soon);
            verify(&cluster, &self.nodes.pool.ask(&nodes, 1, soon, ask).await.answers, &mut orders);
        }
        request.known = orders.keys().map(|hash| hash.0.to_vec()).collect();
        let soon = deadline.within(timing::SCHEDULE_PAGE_TIMEOUT);
        let ask = |_, channel| read(channel, request.clone(), soon);
        let Outcome { answers, failures, .. } =
            self.nodes.pool.read(Read::Report, &nodes, soon, ask).await;
        if answers.is_empty() {
            if failures.iter().any(|(_, fault)| fault.kind == FaultKind::Unimplemented) {
                let text = "the nodes run a release that lists no schedules";
                return Err(Fault::new(FaultKind::Unimplemented, text));
            }
            return Err(Fault::unavailable("no node could be asked for its schedules"));
        }
        verify(&cluster, &answers, &mut orders);
        Ok(merge(&cluster, &answers, &orders))
    }
}

async fn read(
    channel: Channel,
    request: ListSchedulesRequest,
    deadline: Deadline,
) -> Result<ListSchedulesResponse, Fault> {
    let mut node = bounded!(SchedulesClient::new(channel), MAX_CEREMONY_BYTES);
    let after = request.after.clone();
    let page = node.list(deadline.request(request)?).await?.into_inner();
    if !page.next.is_empty() && page.next <= after {
        return Err(Fault::unavailable("the node's list of schedules does not advance"));
    }
    Ok(page)
}

/// Adds the valid orders of the answers.
pub(super) fn verify(cluster: &Cluster, answers: &Answers, orders: &mut Orders) {
    for bytes in answers.iter().flat_map(|(_, page)| page.orders.iter().take(MAX_ENTRIES)) {
        let Ok(signed) = SignedOrder::from_bytes(bytes) else { continue };
        let hash = order_hash(cluster.fingerprint(), &signed.0.body);
        if !orders.contains_key(&hash) {
            orders.extend(VerifiedOrder::verify(cluster, &signed).map(|order| (hash, order)));
        }
    }
}

pub(super) fn merge(cluster: &Cluster, answers: &Answers, orders: &Orders) -> Page {
    // The median end, so that a few nodes can neither shorten the page nor make it skip keys.
    let mut ends: Vec<&str> = answers.iter().map(|(_, page)| page.next.as_str()).collect();
    ends.sort_by_key(|end| (end.is_empty(), *end));
    let next = ends.get(ends.len() / 2).copied().unwrap_or_default();
    let reaches = |end: &str, slot: &Slot| end.is_empty() || slot.key.as_str() <= end;
    let mut page = Page { next: next.to_owned(), answers: answers.len(), ..Page::default() };
    for (slot, listed) in votes(answers).into_iter().filter(|(slot, _)| reaches(next, slot)) {
        let answering = answers.iter().filter(|(_, page)| reaches(&page.next, &slot));
        let answering: BTreeSet<NodeIndex> = answering.map(|(node, _)| *node).collect();
        let supported = listed.iter().filter_map(|(hash, nodes)| {
            let order = orders.get(hash.as_ref()?).filter(|order| slot.until(order).is_some())?;
            let committee = schedule::committee(order.order())?;
            let count = |nodes| members_among(cluster, committee, nodes);
            (2 * count(nodes) >= count(&answering)).then_some(order)
        });
        let order = supported.max_by_key(|order| first_number(order)).cloned();
        if order.is_some() || (slot.version.is_some() && listed.contains_key(&None)) {
            page.schedules.insert(slot, order);
        }
    }
    // A version is left out only if another one of its key is refreshed.
    let refreshes = page.schedules.iter().filter(|(s, o)| s.version.is_some() && o.is_some());
    let refreshed: BTreeSet<KeyName> = refreshes.map(|(slot, _)| slot.key.clone()).collect();
    page.schedules.retain(|slot, order| order.is_some() || refreshed.contains(&slot.key));
    page
}

/// Returns the nodes that list each order, or the lack of one, for each subject.
fn votes(answers: &Answers) -> BTreeMap<Slot, BTreeMap<Option<Hash>, BTreeSet<NodeIndex>>> {
    let mut votes: BTreeMap<Slot, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
    for (node, page) in answers {
        for entry in page.schedules.iter().take(MAX_ENTRIES) {
            let Ok(key) = KeyName::new(entry.key.as_str()) else { continue };
            let slot = Slot { key, version: KeyVersion::new(entry.version) };
            let hash = entry.order.as_slice().try_into().ok().map(Hash);
            votes.entry(slot).or_default().entry(hash).or_default().insert(*node);
        }
    }
    votes
}

/// Counts the members among `nodes`. A replacement has a member's index, but is none.
fn members_among(cluster: &Cluster, committee: &Committee, nodes: &BTreeSet<NodeIndex>) -> usize {
    let members = committee.members().iter();
    members.filter(|m| nodes.contains(&m.index) && cluster.names(m.index, &m.identity)).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{
        fixtures::*,
        mock::{Behaviour, start},
    };
    use quorate_types::{Action, Millis, RotateKey};

    #[tokio::test]
    async fn one_member_neither_revives_nor_hides_schedules() {
        let cluster = start(Behaviour::Honest).cluster();
        let create = genesis(&cluster, 2).create_key().unwrap().clone();
        let key = create.name.to_string();
        let until = Millis(10 * Millis::DAY);
        let rotate = RotateKey { create, from: Millis(1_000), every: 86_400, times: 1, until };
        let signed = sign(&order(&cluster, Action::RotateKey(rotate)));
        let standing = VerifiedOrder::verify(&cluster, &signed).unwrap();
        let entry = ListedSchedule { key, version: 0, order: standing.hash().0.to_vec() };
        let orders = Orders::from([(standing.hash(), standing)]);
        let merged = |pages: [(bool, &str); 3]| {
            let answers = (1..).zip(pages).map(|(index, (lists, next))| {
                let schedules = Vec::from_iter(lists.then(|| entry.clone()));
                let next = next.to_owned();
                (node(index), ListSchedulesResponse { schedules, orders: Vec::new(), next })
            });
            let page = merge(&cluster, &answers.collect::<Vec<_>>(), &orders);
            (page.schedules.len(), page.next)
        };
        assert_eq!(merged([(true, ""), (true, ""), (false, "")]), (1, String::new()));
        assert_eq!(merged([(true, ""), (false, ""), (false, "")]), (0, String::new()));
        // Nor does one page that ends early hold the list up.
        assert_eq!(merged([(true, "zz"), (true, "zz"), (false, "0")]), (1, "zz".to_owned()));
    }
}
