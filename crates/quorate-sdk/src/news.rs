//! Asks a node what has changed about this client's keys (`docs/protocol/news.md`).
//!
//! Not a stable interface: it serves the gateways.

pub use quorate_board::news::{Answer, Coverage, Cursor, MAX_NAMES, Mark};

use crate::{
    client::Client,
    error::{Error, kind::ErrorKind},
    network::{failover::Failures, transport::Transport},
    timing::NEWS_TIMEOUT,
};
use quorate_board::{call::Viewer, news::Question};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Attested, Format, KeyName, NodeIndex};

impl Client {
    /// Returns a node's signed, fresh answer about its changes after `since`, and about up to
    /// [`MAX_NAMES`] names. Not a stable interface.
    ///
    /// # Errors
    /// If no coordinator brings one. The kind is `Incompatible` if a party's release lacks the call.
    #[doc(hidden)]
    pub async fn ask_news(
        &self,
        node: NodeIndex,
        since: Option<Cursor>,
        names: Vec<KeyName>,
    ) -> Result<Answer, Error> {
        let bare = || Viewer { key: self.identity(), statements: Vec::new() };
        let viewer = self.0.viewer().await?.unwrap_or_else(bare);
        let question = Question { nonce: rand::random(), viewer, since, names };
        let (mut failures, mut lacks_call) = (Failures::default(), None);
        // Every failure leads on: a coordinator that withholds news says that the node is away.
        for route in self.0.routes.in_order() {
            match self.news_from(route.transport(), node, &question).await {
                Ok(answer) => return Ok(answer),
                Err(error) if error.kind() == ErrorKind::Incompatible => lacks_call = Some(error),
                Err(error) => failures.add(error),
            }
        }
        Err(lacks_call.unwrap_or_else(|| failures.into_error()))
    }

    /// Makes later calls begin with another coordinator, since this one has shown less than the
    /// nodes have signed. Not a stable interface.
    #[doc(hidden)]
    pub fn pass_over_coordinator(&self) {
        if let Some(next) = self.0.routes.in_order().get(1) {
            self.0.routes.prefer(next);
        }
    }

    async fn news_from(
        &self,
        transport: &dyn Transport,
        node: NodeIndex,
        question: &Question,
    ) -> Result<Answer, Error> {
        let (party, bytes) = (transport.party(), question.to_bytes());
        let unusable =
            |text: &str| Error::party(&party, Fault::unavailable(format!("node {node} {text}")));
        let reply = transport.news(node, bytes.clone(), Deadline::after(NEWS_TIMEOUT)).await;
        let reply = reply.map_err(|fault| Error::party(&party, fault))?;
        let cluster = self.cluster();
        // The node may have been replaced by a roster that is not known here, so nobody is blamed.
        let answer = Attested::<Answer>::from_bytes(&reply).ok().filter(|answer| {
            answer.node == node
                && answer.body.named.len() == question.names.len()
                && answer.answers(&bytes, cluster.fingerprint(), cluster.roster())
        });
        let answer = answer.ok_or_else(|| unusable("has not signed this answer"))?.body;
        // A roster is news too: its seal can void keys and states.
        if answer.roster > cluster.roster().version {
            self.0.refresh_roster_from(transport).await?;
            if answer.roster > self.cluster().roster().version {
                return Err(unusable("names a roster that is not shown"));
            }
        }
        Ok(answer)
    }
}
