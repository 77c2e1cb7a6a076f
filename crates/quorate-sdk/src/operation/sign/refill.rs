//! Requests for nonces in the background, as many as the running signatures call for.

use super::{
    Drawing,
    pool::{PoolId, REFILL_PAIRS},
    pool_id,
};
use crate::{client::Client, key::Key};
use quorate_types::EncryptionContext;

/// A signature's need for pairs, which counts for its key's stock until it is dropped.
pub(super) struct Demand<'a> {
    client: &'a Client,
    id: PoolId,
    pairs: usize,
}

impl<'a> Demand<'a> {
    pub(super) fn new(client: &'a Client, key: &Key, pairs: usize) -> Self {
        let id = pool_id(key);
        client.0.nonces.add_demand(&id, pairs);
        Self { client, id, pairs }
    }

    /// Starts requests until stock and running requests cover the demand. No call waits for them.
    pub(super) fn refill(&self, key: &Key, context: &EncryptionContext) {
        let t = key.public().committee.threshold().as_usize();
        while self.client.0.nonces.begin_refill(&self.id, t) {
            let (client, key, context) = (self.client.clone(), key.clone(), context.clone());
            tokio::spawn(async move {
                let drawing = Drawing { count: REFILL_PAIRS, context: &context };
                // In the queue this request would wait behind the signatures that it is for.
                let result = client.work_now(&key, &drawing).await;
                client.0.nonces.end_refill(&pool_id(&key), result.is_ok());
                if let Err(failed) = result {
                    // The next signature then requests its own nonces, and reports any error.
                    tracing::debug!(target: "quorate_client::operation::sign::refill", error = %failed.into_error(), "cannot request nonces in advance");
                }
            });
        }
    }
}

impl Drop for Demand<'_> {
    fn drop(&mut self) {
        self.client.0.nonces.remove_demand(&self.id, self.pairs);
    }
}
