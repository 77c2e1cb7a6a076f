//! Keeps the metrics of canaries current, and brings canaries to nodes that missed them.

use super::CustodyWatch;
use crate::{clock::now, timing};
use quorate_quorum::merge_canaries;
use quorate_rpc::{Deadline, v1::CanariesRequest};
use quorate_types::{Canaries, Format};
use std::sync::Arc;

/// Keeps the metrics about canaries current, and all nodes at the newest canaries.
pub(crate) async fn watch_canaries(custody: Arc<CustodyWatch>) {
    let mut known = Canaries::default();
    loop {
        let mut canaries = custody.exchange_canaries(Vec::new()).await;
        // An outage must not make a withdrawn canary vanish from the metrics.
        known.iter().for_each(|canary| canaries.add(&custody.nodes.cluster(), canary.clone()));
        custody.metrics.canaries(&canaries, now());
        // A canary is delivered again if any node that has reported lacks it.
        let missed = canaries.iter().filter(|c| canaries.holders(c).len() < canaries.reporters());
        let missed: Vec<_> = missed.map(|canary| canary.canary().to_bytes()).collect();
        if !missed.is_empty() {
            custody.exchange_canaries(missed).await;
        }
        known = canaries;
        tokio::time::sleep(timing::CANARY_INTERVAL).await;
    }
}

impl CustodyWatch {
    pub(crate) async fn exchange_canaries(&self, deliver: Vec<Vec<u8>>) -> Canaries {
        // A fresh nonce keeps an old report from passing as a current one.
        let nonce: [u8; 32] = rand::random();
        let request = CanariesRequest { nonce: nonce.to_vec(), deliver };
        let deadline = Deadline::after(timing::AUDIT_TIMEOUT);
        let response = self.nodes.pool.exchange_canaries(&request, &[], deadline).await;
        merge_canaries(&self.nodes.cluster(), &nonce, &response.unwrap_or_default())
    }
}
