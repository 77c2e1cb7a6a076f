//! Asks the nodes about keys under mandates. Only their signed word shows that a holder's order was
//! taken: the signer may have left its group, and its mandate may have ended.

use crate::{client::Inner, error::Error, network::transport::Transport, timing::BOARD_TIMEOUT};
use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_board::{
    Section,
    call::{Call, MAX_STATEMENTS, Query, Reply, Viewer},
    mandate::{Report, Ruling},
};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Format, KeyName, NodeIndex, SignedMembership, VerifiedOrder};
use std::collections::BTreeMap;

/// The nodes' verified reports.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(crate) by: BTreeMap<NodeIndex, Report>,
    /// An unsigned reason for a missing report.
    pub(crate) fault: Option<Fault>,
}

impl Reports {
    /// Returns the nodes that hold the order of the question.
    pub(crate) fn holders(&self) -> impl Iterator<Item = NodeIndex> {
        let holds = |report: &Report| report.verdict.iter().any(|v| v.ruling == Ruling::Held);
        self.by.iter().filter(move |(_, report)| holds(report)).map(|(node, _)| *node)
    }
}

impl Inner {
    /// Returns this client as it calls the board; `None` for an operator.
    pub(crate) async fn viewer(&self) -> Result<Option<Viewer>, Error> {
        let key = self.identity.public();
        if self.reads_all() {
            return Ok(None);
        }
        let statements = self.statements.for_request(Deadline::after(BOARD_TIMEOUT)).await;
        let statements = statements.iter().take(MAX_STATEMENTS);
        let statements = statements.map(|bytes| SignedMembership::from_bytes(bytes));
        Ok(Some(Viewer { key, statements: statements.collect::<Result<_, _>>()? }))
    }

    /// Asks every node about a key and an order, until all have answered or the reports are enough.
    pub(crate) async fn inspect(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        order: Option<&VerifiedOrder>,
        is_enough: &(dyn Fn(&Reports) -> bool + Sync),
    ) -> Result<Reports, Error> {
        let viewer = self.viewer().await?;
        let query = Query { nonce: rand::random(), section: Section::Mandates, only: None, viewer };
        let call = Call::Inspect(query, name.clone(), order.map(|o| o.signed().clone())).to_bytes();
        let (cluster, deadline) = (self.cluster(), Deadline::after(BOARD_TIMEOUT));
        let mut replies = FuturesUnordered::new();
        for node in &cluster.roster().nodes {
            replies.push(transport.board(node.index, call.clone(), deadline));
        }
        let mut reports = Reports::default();
        while let Some(reply) = replies.next().await {
            match reply.and_then(|reply| quorate_quorum::board::parse(&reply)) {
                Ok(Reply::Report(report))
                    if report.answers(&call, cluster.fingerprint(), cluster.roster()) =>
                {
                    reports.by.insert(report.node, report.body);
                }
                Ok(_) => reports.fault = Some(Fault::unavailable("a node's reply is not signed")),
                Err(fault) => reports.fault = Some(fault),
            }
            if is_enough(&reports) {
                break;
            }
        }
        Ok(reports)
    }

    /// Refuses a holder's order that is not pinned, unless `t` nodes sign that they hold it.
    pub(super) async fn confirm_mandated(
        &self,
        transport: &dyn Transport,
        order: &VerifiedOrder,
    ) -> Result<(), Error> {
        let (Some(warrant), Some(name)) = (order.warrant(), order.order().action.key()) else {
            return Ok(());
        };
        let pinned = [self.pinned_state(name)?, self.pinned_access(name)?];
        if pinned.iter().flatten().any(|pinned| pinned.hash() == order.hash()) {
            return Ok(());
        }
        let mandate = warrant.mandate();
        let needed = mandate.seats[mandate.seat_of(name)].committee.threshold().as_usize();
        let is_enough = move |reports: &Reports| reports.holders().count() >= needed;
        if is_enough(&self.inspect(transport, name, Some(order), &is_enough).await?) {
            return Ok(());
        }
        // The order may be on its way to the nodes, so nobody is blamed.
        let hash = order.hash().short();
        let text = format!("fewer than {needed} nodes confirm the order {hash} about key {name}");
        Err(Error::party(&transport.party(), Fault::unavailable(text)))
    }
}
