//! Has a returning node erase its superseded shares, in a cluster with too many keys to list.
//!
//! The node names the epochs that it serves, and each peer picks those that it knows to be over.
//! A peer must prove each pick with a record. One that fails to, or hangs, is not asked again, so it
//! delays the others only once.

use super::CatchUp;
use crate::{
    nodes::postman::{MAX_ITEMS, StepAnswer},
    timing,
};
use prost::Message;
use quorate_ceremony::{RetireRequest, StepKind};
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, MAX_REQUEST_BYTES, bounded,
    v1::{
        GetKeyRequest, GetKeyResponse, ServedEpoch, ServedEpochs, ServedEpochsRequest, StepRequest,
        StepResult, epochs_client::EpochsClient, lookups_client::LookupsClient,
        step_result::Outcome,
    },
};
use quorate_types::{Format, KeyName, NodeIndex};
use std::collections::HashSet;
use tokio::{task::JoinSet, time::timeout_at};

impl CatchUp {
    /// Delivers a newer record for each epoch that the node serves and a peer has retired. Returns
    /// `None` if the time runs out or the node is away again.
    pub(crate) async fn erase_superseded(&self, node: NodeIndex, deadline: Deadline) -> Option<()> {
        let mut peers = self.nodes.all();
        peers.retain(|peer| *peer != node);
        let mut after = None;
        // The deadline ends the loop for a node that invents pages.
        loop {
            let page = self.served_page(node, after, deadline).await?;
            let Some(last) = page.epochs.last() else { return Some(()) };
            after = Some(last.clone());
            let picks = self.ask_superseded(&peers, &page, deadline).await;
            let mut open: HashSet<ServedEpoch> = page.epochs.into_iter().collect();
            peers.clear();
            for (peer, mut picked) in picks {
                // This drops repetitions, and the epochs that an earlier peer has settled.
                picked.retain(|epoch| open.remove(epoch));
                let unproven = self.retire_picked(node, peer, &picked, deadline).await?;
                if unproven.is_empty() {
                    peers.push(peer);
                }
                open.extend(unproven.iter().cloned());
            }
        }
    }

    async fn served_page(
        &self,
        node: NodeIndex,
        after: Option<ServedEpoch>,
        deadline: Deadline,
    ) -> Option<ServedEpochs> {
        let mut epochs =
            bounded!(EpochsClient::new(self.nodes.pool.channel(node)?), MAX_REQUEST_BYTES);
        let request = deadline.request(ServedEpochsRequest { after }).ok()?;
        let answer = timeout_at(deadline.instant(), epochs.served(request)).await.ok()?;
        answer.map(tonic::Response::into_inner).or_else(empty_if_older).ok()
    }

    async fn ask_superseded(
        &self,
        peers: &[NodeIndex],
        page: &ServedEpochs,
        deadline: Deadline,
    ) -> Vec<(NodeIndex, Vec<ServedEpoch>)> {
        let deadline = deadline.within(timing::LOOKUP_TIMEOUT);
        let outcome = self.nodes.pool.read(Read::Upkeep, peers, deadline, |_, channel| {
            let request = deadline.request(page.clone());
            async move {
                let mut peer = bounded!(EpochsClient::new(channel), MAX_REQUEST_BYTES);
                let answer = peer.superseded(request?).await.map(tonic::Response::into_inner);
                // A peer of an earlier release lacks this call, and counts as reporting nothing.
                Ok(answer.or_else(empty_if_older)?.epochs)
            }
        });
        let mut picks = outcome.await.answers;
        // Make the result independent of which peer answered first.
        picks.sort_by_key(|(peer, _)| *peer);
        picks
    }

    /// Brings the node a peer's records, and returns the picks that remain without one.
    async fn retire_picked<'a>(
        &self,
        node: NodeIndex,
        peer: NodeIndex,
        mut picked: &'a [ServedEpoch],
        deadline: Deadline,
    ) -> Option<&'a [ServedEpoch]> {
        while !picked.is_empty() {
            let (epochs, rest) = picked.split_at(picked.len().min(MAX_ITEMS));
            let Some(requests) = self.read_proofs(peer, epochs, deadline).await else { break };
            // Concurrent messages share a call, and one rewrite of the node's key file.
            let mut calls = JoinSet::new();
            for request in requests {
                let postman = self.nodes.postman.clone();
                calls.spawn(async move {
                    postman.send(node, StepKind::Retire, request.to_bytes(), deadline).await
                });
            }
            // A refusal concerns one key. An unreachable node ends the whole delivery.
            for answer in calls.join_all().await {
                match answer {
                    StepAnswer::Done(_) => {}
                    StepAnswer::Fault { message, .. } => {
                        tracing::warn!(%node, message, "a certificate was refused");
                    }
                    StepAnswer::Unreachable(_) => return None,
                }
            }
            tracing::info!(%node, brought = epochs.len(), "a node had superseded shares");
            picked = rest;
        }
        Some(picked)
    }

    /// Reads a peer's records. Returns `None` unless they retire all of these epochs.
    async fn read_proofs(
        &self,
        peer: NodeIndex,
        epochs: &[ServedEpoch],
        deadline: Deadline,
    ) -> Option<Vec<RetireRequest>> {
        let deadline = deadline.within(timing::LOOKUP_TIMEOUT);
        let items = epochs.iter().map(|epoch| {
            GetKeyRequest { name: epoch.key.clone(), version: epoch.version, fresh: false }
                .encode_to_vec()
        });
        let request = deadline.request(StepRequest { items: items.collect() }).ok()?;
        let mut peer =
            bounded!(LookupsClient::new(self.nodes.pool.channel(peer)?), MAX_CEREMONY_BYTES);
        let answer = timeout_at(deadline.instant(), peer.records(request)).await.ok()?.ok()?;
        let mut results = answer.into_inner().results.into_iter();
        // Results match the questions by position. One missing or invalid result fails all.
        epochs.iter().map(|epoch| self.verify_proof(epoch, results.next()?)).collect()
    }

    fn verify_proof(&self, epoch: &ServedEpoch, result: StepResult) -> Option<RetireRequest> {
        let Outcome::Done(bytes) = result.outcome? else { return None };
        let name = KeyName::new(epoch.key.as_str()).ok()?;
        let known =
            self.directory.verify_records(&name, &GetKeyResponse::decode(&bytes[..]).ok()?)?;
        // A valid record that erases nothing must not settle the pick, or a liar could keep the
        // honest peers from being asked.
        let public = known.public();
        if public.version.get() != epoch.version || public.epoch.number <= epoch.number {
            return None;
        }
        let birth = known.newest.is_some().then(|| known.birth.record().clone());
        Some(RetireRequest { record: known.epoch().record().clone(), birth })
    }
}

/// Lets a node of an earlier release name no epochs. The background pass covers it.
fn empty_if_older(status: tonic::Status) -> Result<ServedEpochs, Fault> {
    let fault = Fault::from(status);
    if fault.kind == FaultKind::Unimplemented { Ok(ServedEpochs::default()) } else { Err(fault) }
}
