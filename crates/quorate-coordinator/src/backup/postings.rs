//! Copies the board's lasting postings, so that a recovery knows the restrictions.

use super::{Backups, shelf::Entry};
use crate::timing;
use quorate_board::{
    Section,
    call::{Call, Query},
    cooling::{Stage, Stages},
    lasting::{Lasting, SECTIONS},
};
use quorate_quorum::board::{Reading, parse};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Cluster, Format, Hash, NodeIndex};
use std::collections::BTreeMap;

/// The last reading of each of [`SECTIONS`], and the hash of the roster under which it was verified.
pub(super) type Readings = (Hash, [Reading; SECTIONS.len()]);

impl Backups {
    /// Copies the confirmed lasting postings that the folder lacks, or has only as waiting.
    pub(super) async fn copy_postings(&self) -> Result<(), Fault> {
        let mut last = self.postings.lock().await;
        let cluster = self.nodes.cluster();
        if last.0 != cluster.roster_hash() {
            *last = (cluster.roster_hash(), Default::default());
        }
        let mut nodes = self.nodes.all();
        for (section, reading) in SECTIONS.into_iter().zip(&mut last.1) {
            *reading = self.read_section(&cluster, section, reading, &nodes).await;
            // A silent node costs one timeout.
            nodes.retain(|node| reading.by.contains_key(node));
        }
        // The rules were read last, and their annex names every posting that has not passed.
        let [.., rules] = &last.1;
        let stages: BTreeMap<NodeIndex, Stages> = (rules.by.iter())
            .filter_map(|(node, l)| Some((*node, Stages::from_bytes(&l.body.annex).ok()?)))
            .collect();
        let mut entries = Vec::new();
        for reading in &last.1 {
            for (hash, held) in reading.sheet().0.into_iter().filter(|(_, h)| h.ends().is_none()) {
                let confirmers = reading.holders(hash).filter(|(_, e)| e.confirmed.is_some());
                let passed = (confirmers.filter_map(|(node, _)| stages.get(&node)))
                    .filter(|own| own.0.get(&hash).is_none_or(|stage| *stage == Stage::Passed));
                let has_passed = 2 * passed.count() > cluster.roster().nodes.len();
                let signed = held.posting.signed().clone();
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
