//! What lets a reader stop before every node has answered: two headers of look-ups, and the ping that
//! tells a silent node from a busy one (`docs/protocol/reads.md`). Not a stable interface.

use crate::{Channel, Deadline, Fault, FaultKind};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// Marks a look-up that a majority of agreeing nodes may answer.
#[doc(hidden)]
pub fn ask_for_quorum(metadata: &mut MetadataMap) {
    metadata.insert(QUORUM_HEADER, MetadataValue::from(1_u16));
}

/// Returns whether a look-up has the mark of [`ask_for_quorum`].
#[must_use]
pub fn asks_for_quorum(metadata: &MetadataMap) -> bool {
    metadata.contains_key(QUORUM_HEADER)
}

/// Adds to a node's answer about a key the highest version that its orders can have created by now,
/// or 0. The node need not hold that version.
pub fn state_ordered(metadata: &mut MetadataMap, version: u32) {
    metadata.insert(ORDERED_HEADER, MetadataValue::from(version));
}

/// Returns the version of [`state_ordered`]. Nodes of earlier releases state none.
#[must_use]
pub fn stated_ordered(metadata: &MetadataMap) -> Option<u32> {
    metadata.get(ORDERED_HEADER)?.to_str().ok()?.parse().ok()
}

/// Returns whether a server responds at all. Every release does so without its disk, if only with a
/// refusal.
pub async fn ping(channel: Channel, deadline: Deadline) -> bool {
    let Ok(request) = deadline.request(HealthCheckRequest::default()) else { return false };
    let mut server = HealthClient::new(channel).max_decoding_message_size(MAX_PING_BYTES);
    match tokio::time::timeout_at(deadline.instant(), server.check(request)).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => {
            let kind = Fault::from(status).kind;
            kind.is_decision() || kind == FaultKind::ResourceExhausted
        }
        Err(_) => false,
    }
}

const QUORUM_HEADER: &str = "quorate-quorum";
const ORDERED_HEADER: &str = "quorate-ordered";
/// The answer to a ping has one number.
const MAX_PING_BYTES: usize = 64;
