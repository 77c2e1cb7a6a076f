//! Asks the members of a key which of its versions are retired, for a client that may not read the order
//! about its state (`docs/protocol/news.md`).

use crate::{
    client::Inner,
    error::Error,
    key::{Key, watch::Destruction},
    network::{routes::Route, transport::Transport},
    timing::NEWS_TIMEOUT,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_board::{
    call::Viewer,
    retirement::{Answer, Question, agreed},
};
use quorate_rpc::{BoxFuture, Deadline, Fault, FaultKind};
use quorate_types::{Attested, Format, NodeIndex};
use std::time::Instant;

impl Inner {
    /// Learns the state on which `t` members of a key agree.
    pub(super) fn ask_retirement<'a>(&'a self, key: &'a Key) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let known = self.newest_known(key.name()).unwrap_or_else(|| key.clone());
            let roster = self.cluster().roster_hash();
            let Err(error) = self.ask_members(&known).await else { return Ok(()) };
            // The key may have moved to other nodes, or its nodes have new identities.
            let _ = self.refresh_roster().await;
            let newest = self.newest_key(key.name(), false).await.unwrap_or_else(|_| known.clone());
            let is_same = newest.public().committee == known.public().committee
                && self.cluster().roster_hash() == roster;
            if is_same { Err(error) } else { self.ask_members(&newest).await }
        })
    }

    async fn ask_members(&self, key: &Key) -> Result<(), Error> {
        let bare = || Viewer { key: self.identity.public(), statements: Vec::new() };
        let viewer = self.viewer().await?.unwrap_or_else(bare);
        let question = Question { nonce: rand::random(), viewer, name: key.name().clone() };
        let question = &question.to_bytes();
        self.ask_routes(move |route: Route| async move {
            let transport = route.transport();
            let learned = self.learn_from_members(transport, key, question).await;
            learned.map_err(|fault| Error::party(&transport.party(), fault))
        })
        .await
    }

    async fn learn_from_members(
        &self,
        transport: &dyn Transport,
        key: &Key,
        question: &[u8],
    ) -> Result<(), Fault> {
        let (committee, asked) = (&key.public().committee, Instant::now());
        let threshold = committee.threshold().as_usize();
        let mut pending = FuturesUnordered::new();
        for member in committee.members() {
            pending.push(self.answer_of(transport, member.index, question));
        }
        let (mut answers, mut willing) = (Vec::new(), pending.len());
        while let Some(answer) = pending.next().await {
            match answer {
                Ok(answer) if answer.state.is_some() => answers.push(answer),
                // A server of an earlier release does not know the question.
                Ok(_)
                | Err(Fault {
                    kind: FaultKind::InvalidArgument | FaultKind::Unimplemented, ..
                }) => {
                    willing -= 1;
                }
                Err(_) => {}
            }
            if willing < threshold {
                return Err(Fault::not_granted());
            }
            if let Some(state) = agreed(&answers, threshold).filter(|s| s.name == *key.name()) {
                let watch = self.watch(key.name());
                watch.learn(state, asked, true);
                let reports = answers.iter().map(|answer| answer.destroyed.clone()).collect();
                let nodes = self.cluster().roster().nodes.len();
                watch.note_destruction(Destruction { reports, nodes });
                return Ok(());
            }
        }
        Err(Fault::unavailable(format!("too few nodes agree on the state of key {}", key.name())))
    }

    async fn answer_of(
        &self,
        transport: &dyn Transport,
        node: NodeIndex,
        question: &[u8],
    ) -> Result<Answer, Fault> {
        let deadline = Deadline::after(NEWS_TIMEOUT.min(self.timeout));
        let reply = transport.news(node, question.to_vec(), deadline).await?;
        let cluster = self.cluster();
        let answer = Attested::<Answer>::from_bytes(&reply).ok().filter(|answer| {
            answer.node == node && answer.answers(question, cluster.fingerprint(), cluster.roster())
        });
        // The node may have been replaced by a roster that is not known here, so nobody is blamed.
        let unsigned = || Fault::unavailable(format!("node {node} has not signed this answer"));
        Ok(answer.ok_or_else(unsigned)?.body)
    }
}
