//! The history of a key's exports.

use crate::{client::Client, error::Error, key::Key, network::failover::Failures};
use quorate_rpc::Deadline;
use quorate_types::{Cluster, Format, SignedOrder, VerifiedOrder, export::MAX_EXPORTS};
use std::collections::BTreeMap;

/// # Show who holds a key
impl Client {
    /// Fetches all orders that ever exported a key version, oldest first. Asks every reachable
    /// party, so that an export stays hidden only if all of them withhold it.
    ///
    /// # Errors
    /// [`Error::Party`] if no party answers.
    pub async fn exports(&self, key: &Key) -> Result<Vec<VerifiedOrder>, Error> {
        let mut orders = BTreeMap::new();
        let mut has_response = false;
        let mut failures = Failures::default();
        for route in self.0.routes.in_order() {
            let transport = route.transport();
            let deadline = Deadline::after(self.0.timeout);
            // `true` bypasses the coordinator's cache, which may be older than an export.
            let records =
                transport.key(key.name().clone(), Some(key.version()), true, deadline).await;
            match records {
                Ok(records) => {
                    has_response = true;
                    for bytes in records.iter().flat_map(|r| r.exports.iter().take(MAX_EXPORTS)) {
                        if let Some(order) = export_order(&self.cluster(), bytes, key) {
                            // The map sorts the orders by time, and drops those that several
                            // parties sent.
                            orders.insert((order.order().issued_at, order.hash()), order);
                        }
                    }
                }
                Err(fault) => {
                    let error = Error::party(&transport.party(), fault);
                    failures.add(error);
                }
            }
        }
        if !has_response {
            return Err(self.0.explain_outage(failures.into_error()));
        }
        Ok(orders.into_values().collect())
    }
}

/// Returns the order if it verifies and opens an export of this key version.
fn export_order(cluster: &Cluster, bytes: &[u8], key: &Key) -> Option<VerifiedOrder> {
    let order = VerifiedOrder::verify(cluster, &SignedOrder::from_bytes(bytes).ok()?).ok()?;
    // An order without a recipient closes an export.
    let export = order.export().filter(|export| export.recipient().is_some())?;
    ((&export.name, export.version) == (key.name(), key.version())).then_some(order)
}
