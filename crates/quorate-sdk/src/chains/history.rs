//! Reads the orders of a topic, at a cost that does not grow with the other orders.

use super::{ChainReader, paging::EmptyPages};
use crate::{error::Error, network::api::OrdersApi, timing::CALL_TIMEOUT};
use quorate_rpc::{BoxFuture, Deadline, FaultKind};
use quorate_types::{
    Millis, VerifiedOrder,
    history::{MAX_READ_ORDERS, MAX_TOPICS, Position, Topic},
};
use std::collections::BTreeMap;

/// The part of a history that a reader wants. The default is all of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryBounds {
    /// Only this many of the newest orders.
    pub last: Option<usize>,
    /// Only the orders that were issued at this time or later.
    pub since: Option<Millis>,
}

/// The orders of some topics.
#[derive(Default)]
pub struct Found {
    orders: BTreeMap<Position, VerifiedOrder>,
    /// Whether grants may name clients that the orders about clients do not.
    pub has_unregistered: bool,
}

impl Found {
    fn add(&mut self, orders: Vec<VerifiedOrder>, topics: &[Topic]) {
        let wanted =
            orders.into_iter().filter(|o| Topic::any_includes(topics, o.order(), &o.hash()));
        self.orders.extend(wanted.map(|o| (Position::new(o.order().issued_at, o.hash()), o)));
    }

    /// Returns the orders within the bounds.
    pub fn oldest_first(self, bounds: HistoryBounds) -> Vec<VerifiedOrder> {
        let recent =
            self.orders.into_values().filter(|o| Some(o.order().issued_at) >= bounds.since);
        let mut orders: Vec<_> = recent.take(bounds.last.unwrap_or(usize::MAX)).collect();
        orders.reverse();
        orders
    }
}

impl ChainReader {
    /// Fetches and verifies the orders that belong to any of the topics, oldest first.
    pub async fn history(&self, topics: &[Topic]) -> Result<Vec<VerifiedOrder>, Error> {
        self.history_within(topics, HistoryBounds::default()).await
    }

    /// Fetches the newest part of [`Self::history`], and reads no further.
    pub fn history_within<'a>(
        &'a self,
        topics: &'a [Topic],
        bounds: HistoryBounds,
    ) -> BoxFuture<'a, Result<Vec<VerifiedOrder>, Error>> {
        Box::pin(async move {
            let found = match self.indexed(topics, bounds).await? {
                Some(found) => found,
                None => {
                    let mut found = Found::default();
                    found.add(self.listed_orders(false).await?, topics);
                    found
                }
            };
            Ok(found.oldest_first(bounds))
        })
    }

    /// Reads topics from the nodes' index. Returns `None` if only the list of all orders can answer.
    pub fn indexed<'a>(
        &'a self,
        topics: &'a [Topic],
        bounds: HistoryBounds,
    ) -> BoxFuture<'a, Result<Option<Found>, Error>> {
        Box::pin(async move {
            self.client.0.ask_roster_once().await?;
            self.ask_parties(|party| async move {
                let mut found = Found::default();
                for topics in topics.chunks(MAX_TOPICS) {
                    let mut part = self.read_pages(&party, topics, bounds).await;
                    if topics.contains(&Topic::Live) && part.as_ref().is_err_and(lacks_topic) {
                        part = self.read_pages(&party, &[Topic::All], bounds).await;
                    }
                    match part {
                        Ok(part) => {
                            found.orders.extend(part.orders);
                            found.has_unregistered |= part.has_unregistered;
                        }
                        Err(error) if self.needs_list(&error) => return Ok(None),
                        Err(error) => return Err(error),
                    }
                }
                Ok(Some(found))
            })
            .await
        })
    }

    /// Returns whether the party is of an earlier release, or refuses a client a topic of which it
    /// may read only a part.
    fn needs_list(&self, error: &Error) -> bool {
        matches!(error, Error::Party { fault, .. } if fault.kind == FaultKind::Unimplemented)
            || (error.is_denied()
                && !self.client.cluster().roster().is_operator(&self.client.identity()))
    }

    async fn read_pages(
        &self,
        party: &OrdersApi,
        topics: &[Topic],
        bounds: HistoryBounds,
    ) -> Result<Found, Error> {
        let wanted = bounds.last.unwrap_or(usize::MAX);
        // An order that was issued before `since` has a position beyond this one.
        let end = bounds.since.map(|since| Position::new(since, quorate_types::Hash([0xff; 32])));
        let mut found = Found::default();
        let mut empty_pages = EmptyPages::default();
        let mut after = None;
        while found.orders.len() < wanted {
            let size =
                u32::try_from(wanted - found.orders.len()).unwrap_or(u32::MAX).min(PAGE_SIZE);
            let page = party.history(topics, after, size, Deadline::after(CALL_TIMEOUT)).await;
            let page = page.map_err(|fault| Error::party(&party.party, fault))?;
            let known = found.orders.len();
            found.add(self.receive_orders(&party.party, &page.orders).await?, topics);
            found.has_unregistered |= page.has_unregistered;
            // A page that repeats known orders is as empty as one without any.
            empty_pages.check(&party.party, &page.orders[..found.orders.len() - known])?;
            after = page.next;
            if after.is_none() || (end.is_some() && after >= end) {
                break;
            }
            if found.orders.len() >= MAX_READ_ORDERS {
                let offence = format!("lists more than {MAX_READ_ORDERS} orders: no more are read");
                return Err(Error::coordinator(&party.party, offence));
            }
        }
        Ok(found)
    }
}

/// Returns whether a party, or half of the nodes behind it, may be of a release without a topic.
fn lacks_topic(error: &Error) -> bool {
    let kinds = [FaultKind::InvalidArgument, FaultKind::Unimplemented];
    matches!(error, Error::Party { fault, .. } if kinds.contains(&fault.kind))
}

/// The largest page that parties send.
const PAGE_SIZE: u32 = 1000;
