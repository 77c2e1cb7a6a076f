//! Brings a node the records of the epochs that began while it was away.
//!
//! The node then erases superseded shares without waiting for the next reshare. A node with an old
//! disk image learns that its epochs have ended, and one that missed a genesis learns that it lacks
//! a share.

use super::CatchUp;
use crate::{nodes::postman::StepAnswer, timing};
use quorate_ceremony::{RetireRequest, StepKind};
use quorate_host::sync::lock;
use quorate_rpc::{
    Deadline, MAX_REQUEST_BYTES, bounded,
    v1::{KeySummary, ListKeysRequest, ListKeysResponse, node_client::NodeClient},
};
use quorate_types::{Format, KeyName, KeyVersion, NodeIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::time::{Instant, sleep};

/// The number of keys on a page.
const PAGE: u32 = 250;

/// Compares the epochs of all keys for the nodes that wait for it. Never returns.
///
/// With many keys one pass outlasts any catch-up. So it has no deadline, and serves all waiting nodes
/// together.
pub(crate) async fn sweep(catch_up: Arc<CatchUp>) {
    loop {
        sleep(timing::CATCH_UP_PAUSE).await;
        // A node that begins to wait during a pass has missed pages, and joins the next one.
        let mut nodes = std::mem::take(&mut *lock(&catch_up.unswept));
        let mut after = String::new();
        while !nodes.is_empty() {
            let begun = Instant::now();
            match catch_up.sweep_page(&mut nodes, &after).await {
                Some(next) if next.is_empty() => break,
                Some(next) => after = next,
                // The cursor stays, so the same page is tried again.
                None => sleep(timing::CATCH_UP_PAUSE).await,
            }
            // Three quarters of the time are left to requests and ceremonies.
            sleep((3 * begun.elapsed()).min(timing::CATCH_UP_PAUSE)).await;
        }
    }
}

impl CatchUp {
    /// Brings the nodes one page of epochs, and returns the next cursor. A node that fails waits for
    /// the next pass.
    async fn sweep_page(&self, nodes: &mut BTreeSet<NodeIndex>, after: &str) -> Option<String> {
        let deadline = || Deadline::after(timing::CATCH_UP_TIMEOUT);
        // A node that is away gets a new catch-up when it returns.
        let roster = self.nodes.all();
        nodes.retain(|node| roster.contains(node) && !self.nodes.away().contains(node));
        let page = ListKeysRequest { page_size: PAGE, after: after.to_owned() };
        let ListKeysResponse { keys, next } =
            self.directory.list_keys(page, deadline()).await.ok()?;
        for node in nodes.clone() {
            if self.bring_page(node, after, &keys, &mut 0, deadline()).await.is_none() {
                nodes.remove(&node);
                lock(&self.unswept).insert(node);
            }
        }
        Some(next)
    }

    /// Compares a node's current epochs with those of the other nodes, and delivers the record of
    /// each newer one. Their reports are only hints: the node verifies each record.
    ///
    /// Returns whether all keys were compared. Only one page of keys is in memory at a time.
    pub(crate) async fn bring_epochs(&self, node: NodeIndex, deadline: Deadline) -> bool {
        let mut delivered = 0;
        let complete = self.bring_pages(node, &mut delivered, deadline).await.is_some();
        if delivered > 0 {
            tracing::info!(%node, brought = delivered, "delivered newer epochs to a node that was behind");
        }
        complete
    }

    /// Returns `None` if the time runs out or the node is away again.
    async fn bring_pages(
        &self,
        node: NodeIndex,
        brought: &mut u32,
        deadline: Deadline,
    ) -> Option<()> {
        let mut after = String::new();
        loop {
            let page = ListKeysRequest { page_size: PAGE, after: after.clone() };
            let ListKeysResponse { keys, next } =
                self.directory.list_keys(page, deadline).await.ok()?;
            self.bring_page(node, &after, &keys, brought, deadline).await?;
            if next.is_empty() {
                return Some(());
            }
            after = next;
        }
    }

    /// Delivers the newer epochs of the `keys` that follow the name `after`.
    async fn bring_page(
        &self,
        node: NodeIndex,
        after: &str,
        keys: &[KeySummary],
        brought: &mut u32,
        deadline: Deadline,
    ) -> Option<()> {
        let Some(last) = keys.last() else { return Some(()) };
        // The node may lack keys, so its own pages end at other names than the merged one.
        let known = self.epochs_at(node, after, &last.name, deadline).await?;
        for key in keys {
            *brought += self.bring_epochs_of(node, key.clone(), &known, deadline).await?;
        }
        Some(())
    }

    /// Delivers the newer epochs of one key and returns their number, or `None` if the node is away
    /// again.
    async fn bring_epochs_of(
        &self,
        node: NodeIndex,
        key: KeySummary,
        known: &BTreeMap<Version, Epoch>,
        deadline: Deadline,
    ) -> Option<u32> {
        // One node's word neither ends a key nor keeps it alive.
        let older = key.older.iter().flat_map(|v| [&v.serving, &v.unsettled]);
        let holders = BTreeSet::from_iter(older.chain([&key.serving, &key.unsettled]).flatten());
        let is_destroyed = holders.len() < 2 && (key.lifecycle == "destroyed" || key.deletion != 0);
        let mut delivered = 0;
        for Epoch { id, newest, is_member, .. } in epochs(key, node) {
            let has_nothing = |held: &Epoch| held.newest == 0 && !held.is_unsettled;
            // A member's successor has no tombstone, so with these records it would count the key.
            if is_destroyed && known.get(&id).is_none_or(has_nothing) {
                continue;
            }
            if is_member
                && !known.get(&id).is_some_and(|held| held.is_served)
                && let (Ok(name), Some(version)) = (KeyName::new(&*id.0), KeyVersion::new(id.1))
            {
                self.nodes.gaps.note((name, version));
            }
            // An outsider has nothing to erase. Otherwise every node would collect every key's records.
            let is_outsider = |held: &Epoch| !is_member && has_nothing(held);
            if known.get(&id).is_some_and(|held| held.newest >= newest || is_outsider(held)) {
                continue;
            }
            let (name, version) = id;
            let Ok(name) = KeyName::new(name) else { continue };
            // The list is only a hint. The node needs the signed record itself.
            let Ok(found) = self.directory.fresh_record(&name, version, deadline).await else {
                continue;
            };
            let birth = found.birth.record().clone();
            let request = match &found.newest {
                // A node that also missed the genesis needs the birth certificate to check this
                // record.
                Some(epoch) => RetireRequest { record: epoch.record().clone(), birth: Some(birth) },
                // If the shares have never moved, a node outside the committee has nothing to
                // erase.
                None if is_member => RetireRequest { record: birth, birth: None },
                None => continue,
            };
            match self
                .nodes
                .postman
                .send(node, StepKind::Retire, request.to_bytes(), deadline)
                .await
            {
                StepAnswer::Done(_) => delivered += 1,
                // A refusal concerns only this key, so the others are still brought.
                StepAnswer::Fault { message, .. } => {
                    tracing::warn!(%node, key = %name, message, "a certificate was refused");
                }
                StepAnswer::Unreachable(_) => return None,
            }
        }
        Some(delivered)
    }

    /// Returns the epochs that the node reports as current, for the keys after `after` up to
    /// `last`.
    async fn epochs_at(
        &self,
        node: NodeIndex,
        after: &str,
        last: &str,
        deadline: Deadline,
    ) -> Option<BTreeMap<Version, Epoch>> {
        let mut known = BTreeMap::new();
        let mut after = after.to_owned();
        loop {
            let page = ListKeysRequest { page_size: PAGE, after: after.clone() };
            let ListKeysResponse { keys, next } = self.list_keys_of(node, page, deadline).await?;
            let is_past = keys.last().is_none_or(|key| *key.name >= *last);
            known.extend(
                keys.into_iter().flat_map(|key| epochs(key, node)).map(|e| (e.id.clone(), e)),
            );
            // A cursor that does not advance would let a lying node keep this loop running.
            if is_past || next.is_empty() || next <= after {
                return Some(known);
            }
            after = next;
        }
    }

    async fn list_keys_of(
        &self,
        node: NodeIndex,
        page: ListKeysRequest,
        deadline: Deadline,
    ) -> Option<ListKeysResponse> {
        let only = [node];
        // A node that has left the roster is still reached, unless another one has its index.
        let pool =
            if self.nodes.all().contains(&node) { &self.nodes.pool } else { &self.nodes.former };
        let outcome = pool.ask_all(&only, deadline, |_, channel| {
            let request = deadline.request(page.clone());
            async move {
                let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
                Ok(node.list_keys(request?).await?.into_inner())
            }
        });
        outcome.await.answers.pop().map(|(_, answer)| answer)
    }
}

/// A key's name and a version.
type Version = (String, u32);

/// The current epoch of a key version.
struct Epoch {
    id: Version,
    newest: u64,
    /// Whether the node is in the epoch's committee.
    is_member: bool,
    /// Whether the node reports that it serves the epoch.
    is_served: bool,
    /// Whether a share of another epoch of the key is reported.
    is_unsettled: bool,
}

fn epochs(key: KeySummary, node: NodeIndex) -> impl Iterator<Item = Epoch> {
    let node = u32::from(node.get());
    let is_unsettled = !key.unsettled.is_empty();
    // A summary has its newest version inline and the others in a list. Unify them.
    let newest = (key.version, key.epoch, key.committee, key.serving);
    let older = key.older.into_iter().map(|v| (v.version, v.epoch, v.committee, v.serving));
    older.chain([newest]).map(move |(version, newest, committee, serving)| Epoch {
        id: (key.name.clone(), version),
        newest,
        is_member: committee.contains(&node),
        is_served: serving.contains(&node),
        is_unsettled,
    })
}
