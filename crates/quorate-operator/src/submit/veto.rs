//! Signs and reads vetoes, even if coordinators stand in the way.

use crate::{operator::Operator, read::waiting::Vetoes, timing::VETO_PATIENCE};
use futures_util::future::join_all;
use quorate_board::{
    Notice, Posting, Section, SignedPosting, VerifiedPosting,
    call::{Call, Query},
    cooling::{Veto, vetoes},
    notice::Remark,
};
use quorate_crypto::hash::Label;
use quorate_quorum::{
    Pool,
    board::{listing, parse},
};
use quorate_rpc::{Deadline, Fault};
use quorate_sdk::{Error, Missing, NodeRef, board::Posted, internal::BOARD_TIMEOUT};
use quorate_types::{
    Cluster, Format, Hash, Millis,
    order::{MAX_ORDER_LIFE, ORDER_CLOCK_SLACK},
    text::one_line,
};
use std::{collections::BTreeMap, time::Duration};

/// The most earlier rosters under which a veto is tried.
const MAX_EARLIER: usize = 4;

impl Operator {
    /// Ends the wait of an order for good, or of all that wait now. For `life`, at most 30 days, it
    /// also ends the wait of what is announced later. It replaces this operator's earlier veto of the
    /// same, so a `life` of zero ends a veto of everything.
    ///
    /// If this machine's clock is wrong, or an earlier veto or end has a later date, it signs a second
    /// time, with a date that the nodes accept.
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
        let life = u64::try_from(life.as_millis()).unwrap_or(u64::MAX);
        let end = |start: Millis| if life == 0 { Millis(0) } else { start.plus(life) };
        let (by, own_time) = (self.identity().public(), self.client().inner().now());
        let veto = Veto { by, order, until: end(own_time), reason };
        let first = self.post_veto(veto.clone(), own_time).await;
        // The nodes are asked for their dates only now, so that no reading delays a veto.
        let Some(dates) = self.dates_after(&first, &veto).await else { return first };
        let Some((now, issued_at)) = dates.correct(own_time, life) else { return first };
        self.post_veto(Veto { until: end(now), ..veto }, issued_at).await.or(first)
    }

    /// Reads the dates that a veto must fit. `None` if it has fitted, or no node answers.
    async fn dates_after(&self, result: &Result<Posted, Error>, veto: &Veto) -> Option<Dates> {
        let has_fitted = |posted: &Posted| {
            let is_end = veto.until == Millis(0);
            let has_lapsed = posted.holders.values().any(|entry| entry.arrived > veto.until);
            // A node also acknowledges a veto that has acted without a place on its board. Coordinators
            // would not bring that one to the missing nodes.
            posted.missing.is_empty() && (is_end || !has_lapsed)
        };
        match result {
            Ok(posted) if has_fitted(posted) => return None,
            // The veto was not signed, so its date is not the cause.
            Err(Error::Invalid(_)) => return None,
            _ => {}
        }
        let reading = self.read_beside(Section::Cooling, Some(VETO_PATIENCE)).await.ok()?;
        let mut clocks: Vec<Millis> = reading.by.values().map(|listing| listing.body.now).collect();
        clocks.sort_unstable();
        let sheet = reading.sheet();
        // Some nodes may hold the first signature, which needs no successor.
        let first = result.as_ref().ok().map(|posted| posted.posting.hash());
        let alike = vetoes(&sheet).filter(|(held, other)| {
            (other.by, other.order) == (veto.by, veto.order) && Some(held.posting.hash()) != first
        });
        Some(Dates {
            at_nodes: *clocks.get(clocks.len() / 2)?,
            earlier: alike.map(|(held, _)| held.posting.posting().issued_at).collect(),
        })
    }

    async fn post_veto(&self, veto: Veto, issued_at: Millis) -> Result<Posted, Error> {
        // It outlives the vetoes that it replaces, so that nobody can bring those back.
        let posting = Posting::new(&self.cluster(), issued_at, MAX_ORDER_LIFE, Notice::Veto(veto));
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
        (!holders.is_empty()).then(|| Posted::new(posting, holders, missing))
    }
}

/// What the nodes have signed about the dates that a veto must fit.
struct Dates {
    /// The median of the nodes' clocks.
    at_nodes: Millis,
    /// The issue times of the operator's vetoes and ends about the same subject.
    earlier: Vec<Millis>,
}

impl Dates {
    /// Returns the present time and the issue time for a second signature on a veto that was dated
    /// `own_time`. `None` if other dates would not help.
    fn correct(&self, own_time: Millis, life: u64) -> Option<(Millis, Millis)> {
        // Malicious nodes must not obtain an end that is dated ahead, and could be used against a
        // later veto. So only a veto goes by their clocks.
        let is_end = life == 0;
        let is_early = own_time > self.at_nodes.plus(ORDER_CLOCK_SLACK / 2);
        let has_lapsed = own_time.plus(life) < self.at_nodes;
        let now = if !is_end && (is_early || has_lapsed) { self.at_nodes } else { own_time };
        // A node takes no posting that is far ahead of its clock, so such a rival replaces nothing.
        let horizon = if is_end { own_time } else { self.at_nodes }.plus(2 * ORDER_CLOCK_SLACK);
        let rivals = self.earlier.iter().filter(|at| **at <= horizon);
        let issued_at = rivals.map(|at| at.plus(1)).fold(now, Ord::max);
        (issued_at != own_time).then_some((now, issued_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = Millis(100 * Millis::DAY);
    const MINUTE: u64 = 60_000;

    fn correct(own_time: Millis, life: u64, rivals: &[Millis]) -> Option<(Millis, Millis)> {
        Dates { at_nodes: NOW, earlier: rivals.to_vec() }.correct(own_time, life)
    }

    #[test]
    fn second_signature_follows_rivals_and_the_nodes_clocks() {
        let (ahead, slow) = (NOW.plus(4 * MINUTE), Millis(NOW.0 - 9 * Millis::DAY));
        assert_eq!(correct(NOW, MINUTE, &[slow]), None);
        assert_eq!(correct(NOW, MINUTE, &[slow, ahead]), Some((NOW, ahead.plus(1))));
        assert_eq!(correct(NOW, 0, &[ahead]), Some((NOW, ahead.plus(1))));
        assert_eq!(correct(slow, MINUTE, &[]), Some((NOW, NOW)));
        assert_eq!(correct(NOW.plus(Millis::DAY), MINUTE, &[ahead]), Some((NOW, ahead.plus(1))));
    }

    #[test]
    fn malicious_nodes_obtain_no_postdated_end() {
        let own_time = Millis(NOW.0 - Millis::DAY);
        assert_eq!(correct(own_time, 0, &[NOW]), None);
    }
}
