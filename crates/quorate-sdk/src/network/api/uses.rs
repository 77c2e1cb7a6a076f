//! The call for a page of uses, which is the same at a node and at a coordinator.

use crate::network::transport::SignedBytes;
use quorate_crypto::Signature;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, array64, bounded,
    v1::{ReadUsesRequest, uses_client::UsesClient},
};
use quorate_types::NodeIndex;

pub(super) fn request(
    node: NodeIndex,
    (query, signature): SignedBytes,
    statements: Vec<Vec<u8>>,
) -> ReadUsesRequest {
    ReadUsesRequest {
        node: node.get().into(),
        query,
        signature: signature.0.to_vec(),
        statements,
        refuses_partial: true,
    }
}

pub(super) async fn read(
    channel: Channel,
    request: ReadUsesRequest,
    deadline: Deadline,
) -> Result<SignedBytes, Fault> {
    let mut party = bounded!(UsesClient::new(channel), MAX_CEREMONY_BYTES);
    let response = party.read(deadline.request(request)?).await?.into_inner();
    Ok((response.page, Signature(array64("signature", &response.signature)?)))
}
