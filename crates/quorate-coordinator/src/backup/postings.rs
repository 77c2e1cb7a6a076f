//! Copies the board's postings, so that a recovery knows the restrictions.

use super::{Backups, shelf::Entry};
use crate::timing;
use quorate_board::{
    Notice, Section,
    call::{Call, Query},
    cooling::{Announcement, Stage, Stages},
    lasting::{Lasting, SECTIONS, acts_alone},
};
use quorate_quorum::board::{Reading, parse};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{
    Cluster, Format, Hash, NodeIndex, VerifiedOrder, authority::proof::stated_effect,
};
use std::collections::BTreeMap;

/// The hash of a roster, and the last readings under it: of each of [`SECTIONS`], and of what waits.
pub(super) type Readings = (Hash, [Reading; SECTIONS.len()], Reading);

impl Backups {
    /// Copies the confirmed lasting postings that the folder lacks, or has only as waiting. Also
    /// copies what acts without a confirmation. Announcements are read anew only `with_announced`.
    pub(super) async fn copy_postings(&self, with_announced: bool) -> Result<(), Fault> {
        let mut last = self.postings.lock().await;
        let cluster = self.nodes.cluster();
        if last.0 != cluster.roster_hash() {
            *last = (cluster.roster_hash(), Default::default(), Reading::default());
        }
        let mut nodes = self.nodes.all();
        for (section, reading) in SECTIONS.into_iter().zip(&mut last.1) {
            *reading = self.read_section(&cluster, section, reading, &nodes).await;
            // A silent node costs one timeout.
            nodes.retain(|node| reading.by.contains_key(node));
        }
        if with_announced {
            last.2 = self.read_section(&cluster, Section::Waiting, &last.2, &nodes).await;
        }
        // The rules were read last, and their annex names every posting that has not passed.
        let [.., rules] = &last.1;
        let stages: BTreeMap<NodeIndex, Stages> = (rules.by.iter())
            .filter_map(|(node, l)| Some((*node, Stages::from_bytes(&l.body.annex).ok()?)))
            .collect();
        let mut entries = waiting_withdrawals(&cluster, &last.2);
        for reading in &last.1 {
            for (hash, held) in reading.sheet().0 {
                // No recovery gives it again, and earlier programs could not parse it.
                if matches!(held.posting.notice(), Notice::RollbackRule(_)) {
                    continue;
                }
                let signed = held.posting.signed().clone();
                if held.ends().is_some() {
                    let acts =
                        acts_alone(held.posting.notice()) && !held.posting.operators().is_empty();
                    entries.extend(acts.then_some(Entry::Unconfirmed(signed)));
                    continue;
                }
                let confirmers = reading.holders(hash).filter(|(_, e)| e.confirmed.is_some());
                let passed = (confirmers.filter_map(|(node, _)| stages.get(&node)))
                    .filter(|own| own.0.get(&hash).is_none_or(|stage| *stage == Stage::Passed));
                let has_passed = 2 * passed.count() > cluster.roster().nodes.len();
                entries.push(Entry::Posting(Lasting { signed, has_passed }));
            }
        }
        self.shelf.store(entries, Vec::new()).await
    }

    async fn read_section(
        &self,
        cluster: &Cluster,
        section: Section,
        last: &Reading,
        nodes: &[NodeIndex],
    ) -> Reading {
        let nonce = Query::marked_nonce(rand::random());
        let query = Query { nonce, section, only: None, viewer: None };
        let ask = |node: NodeIndex, call: Call| async move {
            if !nodes.contains(&node) {
                return Err(Fault::unavailable("it was silent before"));
            }
            let deadline = Deadline::after(timing::BOARD_READ_TIMEOUT);
            parse(&self.nodes.pool.call_board(node, call.to_bytes(), deadline).await?)
        };
        Reading::read(cluster, &query, last, ask).await
    }
}

/// Returns the announced orders whose withdrawals act already. Nodes list none before its wait is over.
fn waiting_withdrawals(cluster: &Cluster, waiting: &Reading) -> Vec<Entry> {
    let others = waiting.postings.values().filter(|posting| !posting.is_move());
    let orders = others.filter_map(|posting| match posting.notice() {
        Notice::Announcement(Announcement::Order(signed)) => {
            VerifiedOrder::verify(cluster, signed).ok()
        }
        _ => None,
    });
    let narrows = |order: &VerifiedOrder| {
        let effect = stated_effect(order.order());
        order.order().action.revises().is_some() && (effect.withdraws || effect.cancels)
    };
    orders.filter(narrows).map(|order| Entry::Order(order.signed().clone())).collect()
}
