//! Signs and reads vetoes, even if coordinators stand in the way.

use crate::{
    board::{Posted, waiting::Vetoes},
    error::{Error, Missing, NodeRef},
    operator::Operator,
    timing::BOARD_TIMEOUT,
};
use futures_util::future::join_all;
use quorate_board::{
    Notice, Posting, Section, SignedPosting, VerifiedPosting,
    call::{Call, Query},
    cooling::Veto,
    notice::Remark,
};
use quorate_crypto::hash::Label;
use quorate_quorum::{
    Pool,
    board::{listing, parse},
};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Cluster, Format, Hash, Millis, order::MAX_ORDER_LIFE, text::one_line};
use std::{collections::BTreeMap, time::Duration};

/// The most earlier rosters under which a veto is tried.
const MAX_EARLIER: usize = 4;

impl Operator {
    /// Ends the wait of an order for good, or of all that wait now. For `life`, at most 30 days, it
    /// also ends the wait of what is announced later. It replaces this operator's earlier veto of the
    /// same, so a `life` of zero ends a veto of everything.
    ///
    /// # Errors
    /// Fails if the reason or the time is too long, or no node takes the veto. It acts only at the
    /// nodes that hold it, so the caller checks those.
    pub async fn veto(
        &self,
        order: Option<Hash>,
        reason: &str,
        life: Duration,
    ) -> Result<Posted, Error> {
        let reason = Remark::new(reason).map_err(Error::Invalid)?;
        let (cluster, by) = (self.cluster(), self.identity().public());
        let now = (self.client().0.clock)();
        let life = u64::try_from(life.as_millis()).unwrap_or(u64::MAX);
        let until = if life == 0 { Millis(0) } else { now.plus(life) };
        // It outlives the vetoes that it replaces, so that nobody can bring those back.
        let veto = Notice::Veto(Veto { by, order, until, reason });
        let posting = Posting::new(&cluster, now, MAX_ORDER_LIFE, veto);
        posting.check().map_err(|e| Error::Invalid(e.to_string()))?;
        let mut signed = SignedPosting::unsigned(&posting);
        self.sign(&mut signed.0, Label::SIG_POSTING).map_err(|e| Error::Invalid(e.to_string()))?;
        let mut result = self.post(&signed).await;
        // A coordinator can show this home a thief's roster while that still waits at the nodes.
        for length in (1..self.cluster().chain().len()).rev().take(MAX_EARLIER) {
            if result.is_ok() {
                break;
            }
            let earlier = Cluster::from_genesis(&self.cluster().chain()[..length])?;
            result = self.post_under(&earlier, &signed).await.map_or(result, Ok);
        }
        result
    }

    /// Reads which orders have a veto at the nodes that answer each call within `patience`.
    pub(crate) async fn vetoes_within(&self, patience: Option<Duration>) -> Result<Vetoes, Error> {
        let (state, _) = self.cooling_off_within(patience).await?;
        // A node that has applied an order holds its veto, but does not list the order as vetoed.
        let named = state.vetoes.iter().filter_map(|veto| veto.order);
        let announced = state.orders.iter().map(|waiting| waiting.order);
        let orders = announced.filter(|order| state.is_vetoed(order)).chain(named).collect();
        Ok(Vetoes { orders, nodes: state.nodes })
    }

    /// Posts directly at the nodes of an earlier roster. `None` if none takes the posting.
    async fn post_under(&self, cluster: &Cluster, signed: &SignedPosting) -> Option<Posted> {
        let posting =
            VerifiedPosting::verify(cluster, signed).ok().filter(|p| !p.operators().is_empty())?;
        let pool = &Pool::from_roster(cluster.roster(), self.identity()).ok()?;
        let (hash, section) = (posting.hash(), Section::Cooling);
        let query = &Query { nonce: rand::random(), section, only: Some(hash), viewer: None };
        let call = &Call::Post(query.clone(), signed.clone(), Vec::new()).to_bytes();
        let post = |node| async move {
            let reply = pool.call_board(node, call.clone(), Deadline::after(BOARD_TIMEOUT)).await?;
            let entry = listing(cluster, node, query, parse(&reply)?)?.body.entry(&hash).copied();
            entry.ok_or_else(|| Fault::unavailable("it does not list the posting"))
        };
        let nodes: Vec<_> = cluster.roster().nodes.iter().map(|node| node.index).collect();
        let (mut holders, mut missing) = (BTreeMap::new(), Vec::new());
        for (node, result) in nodes.iter().zip(join_all(nodes.iter().copied().map(post)).await) {
            match result {
                Ok(entry) => drop(holders.insert(*node, entry)),
                Err(fault) => missing.push(Missing {
                    node: NodeRef::from_roster(cluster.roster(), *node),
                    reason: one_line(&fault.message),
                }),
            }
        }
        (!holders.is_empty()).then_some(Posted {
            posting,
            holders,
            missing,
            refused_by: Vec::new(),
        })
    }
}
