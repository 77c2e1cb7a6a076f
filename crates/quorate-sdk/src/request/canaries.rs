//! Leaves out the answers of nodes without a valid canary, if the key demands canaries.
//!
//! An honest node refuses by itself, but a seized one does not. The client learns of the demand
//! from its pin of the key's state or from any node's reply, so other keys cost no further call.

use super::demands::Demand;
use crate::{
    client::Inner, error::Error, key::Key, network::transport::Details, request::Call,
    timing::CANARY_LIFETIME,
};
use quorate_types::{Canaries, CanaryState, Format, KeyName, NodeIndex, SignedRefusalDetail, Why};
use std::{collections::BTreeMap, sync::Arc, time::Instant};

impl Call<'_> {
    /// Sets the members whose answers must not count.
    pub(crate) async fn screen_canaries(&mut self, details: &Details) -> Result<(), Error> {
        // The hint needs no signature check, since it only causes a verified look-up.
        let mut details =
            details.iter().filter_map(|(_, b)| SignedRefusalDetail::from_bytes(b).ok());
        let is_hinted = details.any(|signed| matches!(signed.detail.why, Why::Canary(_)));
        if self.client.canary_demands.recent(self.key.name(), is_hinted) != Some(false) {
            // The box keeps the rare look-up out of every request's future.
            self.without_canary = Box::pin(self.client.without_canary(self.key, is_hinted)).await?;
        }
        Ok(())
    }
}

impl Inner {
    async fn without_canary(
        &self,
        key: &Key,
        is_hinted: bool,
    ) -> Result<BTreeMap<NodeIndex, String>, Error> {
        let committee = &key.public().committee;
        let spare = committee.size() - committee.threshold().as_usize();
        let began = Instant::now();
        let excluded = self.excluded(key, is_hinted, None).await?;
        // At least `t` members remain, so the call can succeed without a fresh look-up.
        if excluded.len() <= spare {
            return Ok(excluded);
        }
        // No call fails because of a cache: a renewal or a lifted demand takes effect at once.
        self.canary_demands.keys().remove(key.name());
        self.excluded(key, true, Some(began)).await
    }

    /// Returns the members without a valid canary, by a look-up that is not older than `since`.
    async fn excluded(
        &self,
        key: &Key,
        is_hinted: bool,
        since: Option<Instant>,
    ) -> Result<BTreeMap<NodeIndex, String>, Error> {
        if !self.demands_canaries(key.name(), is_hinted).await? {
            return Ok(BTreeMap::new());
        }
        let canaries = self.recent_canaries(since).await?;
        let now = (self.clock)();
        let cluster = self.cluster();
        let excluded = key.public().committee.members().iter().filter_map(|member| {
            // A replaced node must not answer under the canary of its successor.
            let is_current = cluster.names(member.index, &member.identity);
            let state = if is_current {
                canaries.state(member.index, now)
            } else {
                CanaryState::Unappointed
            };
            (!state.holds())
                .then(|| (member.index, format!("was left out: {}", Why::Canary(state))))
        });
        Ok(excluded.collect())
    }

    async fn demands_canaries(&self, name: &KeyName, is_hinted: bool) -> Result<bool, Error> {
        if let Some(demands) = self.canary_demands.recent(name, is_hinted) {
            return Ok(demands);
        }
        let pinned = self.pinned_state(name)?;
        let is_pinned = pinned.is_some_and(|o| o.key_state().is_some_and(|s| s.demands().canaries));
        // Even a pinned demand is fetched again, since operators may have lifted it.
        let demand = if is_pinned || is_hinted {
            Demand::Stated(self.key_state(name).await?.state.demands().canaries)
        } else {
            Demand::Unasked
        };
        let mut keys = self.canary_demands.keys();
        if keys.len() >= MAX_KEYS {
            keys.clear();
        }
        keys.insert(name.clone(), (Instant::now(), demand));
        Ok(matches!(demand, Demand::Stated(true)))
    }

    async fn recent_canaries(&self, since: Option<Instant>) -> Result<Arc<Canaries>, Error> {
        // The lock is held during the fetch, so concurrent callers can share its result.
        let mut cached = self.canary_demands.canaries.lock().await;
        // The cache must be recent, and no older than `since`.
        if let Some((at, canaries)) = &*cached
            && at.elapsed() < CANARY_LIFETIME
            && since.is_none_or(|since| *at >= since)
        {
            return Ok(Arc::clone(canaries));
        }
        let canaries = Arc::new(self.exchange_canaries(rand::random(), None).await?);
        for canary in canaries.iter() {
            let state = canary.state((self.clock)());
            if state != CanaryState::Valid {
                let node = canary.appointment().node;
                tracing::warn!(target: "quorate_client::canary", "the canary of node {node} {state}");
            }
        }
        *cached = Some((Instant::now(), Arc::clone(&canaries)));
        Ok(canaries)
    }
}

/// The limit for remembered keys. A full map is emptied, and later requests fill it again.
const MAX_KEYS: usize = 16_384;
