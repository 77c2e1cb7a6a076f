//! Carries a client's question about what has changed to one node.

use crate::{Pool, repeat::if_unprocessed};
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{NewsRequest, NewsResponse, news_client::NewsClient},
};
use quorate_types::NodeIndex;

/// Asks a node, or a coordinator for it.
///
/// # Errors
/// The fault of that party or of the connection. A node's fault behind a coordinator is in the response.
pub async fn ask(
    channel: Channel,
    request: NewsRequest,
    deadline: Deadline,
) -> Result<NewsResponse, Fault> {
    let mut party = bounded!(NewsClient::new(channel), MAX_REQUEST_BYTES);
    let response =
        tokio::time::timeout_at(deadline.instant(), party.changes(deadline.request(request)?));
    let response = response.await.map_err(|_| Fault::unavailable("no answer in time"))?;
    Ok(response?.into_inner())
}

/// Returns the unverified answer in a response.
///
/// # Errors
/// The node's fault, if the response has one.
pub fn answer(response: NewsResponse) -> Result<Vec<u8>, Fault> {
    response.failure.map_or(Ok(response.answer), |failure| Err(failure.into()))
}

impl Pool {
    /// Sends a canonical question to one node, and returns the bytes of its answer.
    ///
    /// # Errors
    /// The node's fault; `Unimplemented` if it runs an earlier release.
    #[doc(hidden)]
    pub async fn ask_news(
        &self,
        node: NodeIndex,
        question: Vec<u8>,
        deadline: Deadline,
    ) -> Result<Vec<u8>, Fault> {
        let unknown = || Fault::unavailable(format!("the roster here has no node {node}"));
        let channel = self.channel(node).ok_or_else(unknown)?;
        // A call to a silent node outlives its caller, so anybody could pile questions up.
        if self.is_silent(node) {
            return Err(Fault::unavailable("no answer in time"));
        }
        let request = NewsRequest { node: 0, question };
        let call = if_unprocessed(move || ask(channel.clone(), request.clone(), deadline));
        answer(self.unless_silent(node, deadline, call).await?)
    }
}
