//! Lists and counts the schedules that run out soon, or have run out.

use super::{
    Scheduler, Slot,
    list::{MAX_ENTRIES, Page, merge, verify},
};
use crate::timing;
use quorate_quorum::{Outcome, reads::Read};
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, bounded,
    v1::{
        ListEndsRequest, ListEndsResponse, ListSchedulesResponse,
        schedule_ends_client::ScheduleEndsClient,
    },
};
use quorate_types::{KeyName, KeyVersion, NodeIndex};
use std::collections::BTreeMap;

impl Scheduler {
    /// Asks all nodes for one page, and merges the answers like those about running schedules.
    pub(crate) async fn ends_page(
        &self,
        request: ListEndsRequest,
        deadline: Deadline,
    ) -> Result<ListEndsResponse, Fault> {
        let (cluster, nodes) = (self.nodes.cluster(), self.nodes.all());
        let soon = deadline.within(timing::SCHEDULE_PAGE_TIMEOUT);
        let ask = |_, channel| read(channel, request.clone(), soon);
        let Outcome { answers, failures, .. } =
            self.nodes.pool.read(Read::Report, &nodes, soon, ask).await;
        if answers.is_empty() {
            if failures.iter().any(|(_, fault)| fault.kind == FaultKind::Unimplemented) {
                let text = "the nodes run a release that lists no ends of schedules";
                return Err(Fault::new(FaultKind::Unimplemented, text));
            }
            return Err(Fault::unavailable("no node could be asked for its schedules"));
        }
        // For each subject, by how many the nodes that call it over outnumber the others.
        let mut leads: BTreeMap<Slot, i32> = BTreeMap::new();
        let mut pages: Vec<(NodeIndex, ListSchedulesResponse)> = Vec::new();
        for (node, ListEndsResponse { page, is_over }) in answers {
            let page = page.unwrap_or_default();
            let votes = page.schedules.iter().zip(is_over).take(MAX_ENTRIES);
            let votes = votes.filter_map(|(entry, is_over)| {
                let key = KeyName::new(entry.key.as_str()).ok()?;
                Some((Slot { key, version: KeyVersion::new(entry.version) }, is_over))
            });
            for (slot, is_over) in votes.collect::<BTreeMap<_, _>>() {
                *leads.entry(slot).or_default() += if is_over { 1 } else { -1 };
            }
            pages.push((node, page));
        }
        let mut orders = BTreeMap::new();
        verify(&cluster, &pages, &mut orders);
        let mut page: Page = merge(&cluster, &pages, &orders);
        page.schedules.retain(|_, order| order.is_some());
        let is_over = |slot: &Slot| leads.get(slot).is_some_and(|lead| *lead >= 0);
        let is_over = page.schedules.keys().map(is_over).collect();
        Ok(ListEndsResponse { page: Some(page.into_response()), is_over })
    }

    /// Counts the schedules of all keys for the metrics, which keep their values if that fails.
    pub(super) async fn count_ends(&self, max_pages: usize) -> Result<(), Fault> {
        let mut request = ListEndsRequest::default();
        let mut counts = [0; 2];
        for _ in 0..max_pages {
            let deadline = Deadline::after(timing::ORDER_TIMEOUT);
            let response = self.ends_page(request.clone(), deadline).await?;
            for is_over in response.is_over {
                counts[usize::from(is_over)] += 1;
            }
            request.after = response.page.unwrap_or_default().next;
            if request.after.is_empty() {
                break;
            }
        }
        self.metrics.schedule_ends(counts);
        Ok(())
    }
}

async fn read(
    channel: Channel,
    request: ListEndsRequest,
    deadline: Deadline,
) -> Result<ListEndsResponse, Fault> {
    let mut node = bounded!(ScheduleEndsClient::new(channel), MAX_CEREMONY_BYTES);
    let after = request.after.clone();
    let response = node.list(deadline.request(request)?).await?.into_inner();
    if response.page.as_ref().is_some_and(|page| !page.next.is_empty() && page.next <= after) {
        return Err(Fault::unavailable("the node's list of schedules does not advance"));
    }
    Ok(response)
}
