//! Spares callers the wait for a cluster that is silent.
//!
//! A look-up that has waited in vain begins an outage. From then on pins stand in, and one task repeats
//! the question without a pause. So the outage ends as soon as the cluster answers, also for a client
//! that is idle meanwhile.

use super::{MAX_KEYS, facts::Verified, state::Outage};
use crate::{
    client::{Client, Inner},
    error::Error,
    key::Key,
    timing::{OUTAGE_LIFE, OUTAGE_PIN_AGE, OUTAGE_WAIT},
};
use quorate_host::sync;
use quorate_types::{KeyName, KeyVersion};
use std::sync::{Arc, Weak};
use tokio::time::Instant;

impl Client {
    /// Returns a pinned version (default: the newest) with its pinned state, if an outage is under way.
    pub(crate) fn pin_for_outage(
        &self,
        name: &KeyName,
        version: Option<KeyVersion>,
    ) -> Option<Key> {
        let trusted = &self.0.trusted;
        let outage = sync::lock(&trusted.outage).filter(is_alive)?;
        sync::lock(&trusted.looked_up).get(name).filter(|at| at.elapsed() < OUTAGE_PIN_AGE)?;
        // The look-up reports a damaged pin, and finds out how far a deletion has come.
        let key = self.pinned_record(name.clone(), version).ok()??;
        let key = self.watched(self.0.with_pinned_state(key));
        // Nodes that are enough to serve a key can also show its changes, which is worth the wait.
        let is_served = outage.heard >= key.public().committee.threshold().as_usize();
        (key.deletion().is_none() && !is_served).then_some(key)
    }

    /// Notes the end of a look-up with its answer about the key's state, and begins an outage if it
    /// shows one.
    pub(super) fn note_look_up(
        &self,
        name: &KeyName,
        orders: &Result<Verified, Error>,
        began: Instant,
    ) {
        let mut looked_up = sync::lock(&self.0.trusted.looked_up);
        if looked_up.len() >= MAX_KEYS {
            looked_up.clear();
        }
        looked_up.insert(name.clone(), Instant::now());
        drop(looked_up);
        let mut outage = sync::lock(&self.0.trusted.outage);
        if let Some(begun) = self.0.shown_outage(orders, began)
            && outage.filter(is_alive).is_none()
        {
            *outage = Some(begun);
            tokio::spawn(probe(Arc::downgrade(&self.0), name.clone(), begun));
        }
    }
}

impl Inner {
    /// Returns an outage if a question was slow, and has still reached too few nodes.
    fn shown_outage(&self, orders: &Result<Verified, Error>, began: Instant) -> Option<Outage> {
        let nodes = self.cluster().roster().nodes.len();
        let heard = match orders {
            Ok((states, _)) => states.lacks_nodes(nodes).then(|| states.heard())?,
            Err(error) => error.is_outage().then_some(0)?,
        };
        (began.elapsed() >= OUTAGE_WAIT).then(|| Outage { noted: Instant::now(), heard })
    }
}

/// Asks for a key's state until the outage ends or the client is dropped.
async fn probe(client: Weak<Inner>, name: KeyName, mut last: Outage) {
    while let Some(inner) = client.upgrade() {
        let began = Instant::now();
        let orders = inner.orders_for_use(&name, false).await;
        let mut outage = sync::lock(&inner.trusted.outage);
        // This task was held up for so long that another one has taken over.
        if *outage != Some(last) {
            return;
        }
        *outage = inner.shown_outage(&orders, began);
        let Some(lasting) = *outage else { return };
        last = lasting;
    }
}

fn is_alive(outage: &Outage) -> bool {
    outage.noted.elapsed() < OUTAGE_LIFE
}
