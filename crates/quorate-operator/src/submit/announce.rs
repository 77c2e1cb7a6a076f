//! Announces what the nodes make wait, and tells the caller until when.

use crate::{
    operator::Operator,
    read::{CoolingOff, Veto, Waiting, waiting::Announced},
};
use quorate_board::{
    Notice, Section, SignedPosting,
    cooling::{Announcement, Stage},
};
use quorate_quorum::board::Reading;
use quorate_sdk::{Error, internal::WAITS};
use quorate_types::{Hash, Millis, Order, SignedRoster, Terms, order::MAX_ORDER_LIFE};
use std::time::Duration;
use tokio::sync::{MappedMutexGuard, MutexGuard};

impl Operator {
    /// Announces what the nodes have refused for its cooling-off, and returns the error of its
    /// submission.
    pub(crate) async fn announce(&self, announced: Announcement, expires_at: Millis) -> Error {
        let result = async {
            if let Some(batch) = &self.announced {
                return Box::pin(self.announce_among(batch, announced, expires_at)).await;
            }
            let state = self.cooling_off().await?;
            let (state, waiting) = self.announce_in(state, announced, expires_at).await?;
            Ok(outcome(&state.orders, &state.vetoes, &waiting))
        };
        result.await.unwrap_or_else(|error| error)
    }

    /// Returns whether the order before this one in its chain cools off. Nodes cannot take it yet, even
    /// if it needs no wait itself.
    pub(crate) async fn follows_waiting(&self, order: &Order) -> bool {
        let waits =
            |orders: &[Waiting]| find(orders, &order.predecessor).is_some_and(Waiting::is_open);
        order.chain().is_some()
            && match &self.announced {
                Some(batch) => self.orders_of(batch).await.is_ok_and(|orders| waits(&orders)),
                None => self.cooling_off().await.is_ok_and(|state| waits(&state.orders)),
            }
    }

    /// Announces a chain's new rosters if rosters wait, and fails until they have done so.
    pub(crate) async fn announce_rosters(&self, chain: &[SignedRoster]) -> Result<(), Error> {
        let cluster = self.cluster();
        let shared = cluster.chain().iter().zip(chain).take_while(|(a, b)| a.0.body == b.0.body);
        let mut from = shared.count();
        // Rosters can be submitted while no node is up, and each node checks for itself.
        let is_new = matches!(cluster.extended(chain), Ok(Some(_)));
        let state =
            if is_new { self.cooling_off().await.unwrap_or_default() } else { return Ok(()) };
        if state.rules.is_empty() {
            return Ok(());
        }
        let announce = |from: usize| Announcement::Rosters(chain[from..].to_vec());
        // The nodes on the other side of a fork lack the winning rosters from its beginning.
        if let Ok(Some(next)) = cluster.extended(chain)
            && cluster.falls_by(next.roster()).is_some()
        {
            for branch in self.branches().await? {
                let fork = branch.cluster.fork(&next).map(|fork| fork.version as usize - 1);
                from = from.min(fork.unwrap_or(from));
            }
        }
        let (state, waiting) = self.announce_in(state, announce(from), Millis(u64::MAX)).await?;
        let waited = waiting.stages.values().filter(|s| matches!(s, Stage::Due | Stage::Passed));
        if 2 * waited.count() > state.nodes.len() {
            Ok(())
        } else {
            Err(outcome(&state.orders, &state.vetoes, &waiting))
        }
    }

    async fn announce_in(
        &self,
        mut state: CoolingOff,
        announced: Announcement,
        expires_at: Millis,
    ) -> Result<(CoolingOff, Waiting), Error> {
        let hash = announced.subject(self.cluster().fingerprint());
        let known = self.announcement(&state.orders, &hash);
        if known.is_none_or(|known| known.stages.len() < state.nodes.len()) {
            self.post(&self.posting(known, announced, expires_at).await?).await?;
            state = self.cooling_off().await?;
        }
        let waiting = state.order(&hash).cloned().ok_or_else(unlisted)?;
        Ok((state, waiting))
    }

    /// Announces an order of a batch, and reads only its own stages.
    async fn announce_among(
        &self,
        batch: &Announced,
        announced: Announcement,
        expires_at: Millis,
    ) -> Result<Error, Error> {
        let cluster = self.cluster();
        let hash = announced.subject(cluster.fingerprint());
        let _turn = batch.turns.acquire().await;
        let known = self.announcement(&self.orders_of(batch).await?, &hash).cloned();
        let signed = self.posting(known.as_ref(), announced, expires_at).await?;
        // A node that holds the posting answers as it did the first time.
        let posted = self.post(&signed).await?;
        // It would never be due, as when nodes of an earlier release have no room for more.
        if 2 * posted.refused_by.len() >= cluster.roster().nodes.len()
            && let Some(first) =
                posted.missing.iter().find(|m| posted.refused_by.contains(&m.node.index))
        {
            let text = format!(
                "most nodes refuse to let the order wait; {}: {}",
                first.node, first.reason
            );
            return Err(Error::Ceremony(text));
        }
        let asked = self.client().inner().now();
        let own = self.client().read_board(Section::Waiting, Some(signed.hash())).await?;
        let own = CoolingOff::new(
            &cluster,
            &Reading::default(),
            &own,
            &[],
            [asked, self.client().inner().now()],
        );
        let mut waiting = own.order(&hash).cloned().ok_or_else(unlisted)?;
        let rules = match waiting.is_open() {
            true => CoolingOff::default(),
            false => self.cooling_rules().await.unwrap_or_default(),
        };
        let mut orders = self.orders_of(batch).await?;
        let order = waiting.announced().filter(|order| Terms::from_action(&order.action).is_some());
        if let Some(before) = order.and_then(|order| find(&orders, &order.predecessor)) {
            waiting.stage = waiting.stage.after(before.stage);
            waiting.due_at = waiting.due_at.max(before.due_at).filter(|_| waiting.is_open());
        }
        let error = outcome(&orders, &rules.vetoes, &waiting);
        orders.extend(known.is_none().then_some(waiting));
        Ok(error)
    }

    async fn orders_of<'a>(
        &self,
        batch: &'a Announced,
    ) -> Result<MappedMutexGuard<'a, Vec<Waiting>>, Error> {
        let mut orders = batch.orders.lock().await;
        if orders.is_none() {
            *orders = Some(Box::pin(self.cooling_off()).await?.orders);
        }
        Ok(MutexGuard::map(orders, Option::get_or_insert_default))
    }

    /// Returns a subject's announcement, unless that has expired. A roster outlives its announcement,
    /// and can wait again.
    fn announcement<'a>(&self, orders: &'a [Waiting], subject: &Hash) -> Option<&'a Waiting> {
        let now = self.client().inner().now();
        find(orders, subject).filter(|known| {
            known.is_open() || known.posting.as_ref().is_none_or(|p| now <= p.posting().expires_at)
        })
    }

    /// Drafts an announcement, or repeats the known one. That begins no second wait, and outlives no veto.
    async fn posting(
        &self,
        known: Option<&Waiting>,
        announced: Announcement,
        expires_at: Millis,
    ) -> Result<SignedPosting, Error> {
        if let Some(known) = known.and_then(|known| known.posting.as_ref()) {
            return Ok(known.signed().clone());
        }
        let life = expires_at.0.saturating_sub(self.client().inner().now().0);
        let life = Duration::from_millis(life.min(MAX_ORDER_LIFE));
        self.draft_posting(Notice::Announcement(announced), life).await
    }
}

fn find<'a>(orders: &'a [Waiting], subject: &Hash) -> Option<&'a Waiting> {
    orders.iter().find(|waiting| waiting.order == *subject)
}

fn unlisted() -> Error {
    Error::Ceremony("the order has to wait, and no node lists it".into())
}

fn outcome(orders: &[Waiting], vetoes: &[Veto], waiting: &Waiting) -> Error {
    let (mut text, id) = (waiting.line(), waiting.order.short());
    if !waiting.is_open() {
        let vetoes = vetoes.iter().filter(|v| v.order.is_none_or(|o| o == waiting.order));
        vetoes.for_each(|veto| text += &format!("; {}: {}", veto.by, veto.reason));
        return Error::ceremony(&text, &[]);
    }
    text += &match waiting.needs_operator {
        true => format!("; then an operator runs quorate order resume {id}"),
        false => "; a coordinator then submits it".into(),
    };
    text += &format!("; until then any operator can stop it: quorate order veto {id}");
    let is_rival = |other: &&Waiting| {
        let predecessor = |waiting: &Waiting| waiting.announced().map(|order| order.predecessor);
        other.is_open()
            && other.order != waiting.order
            && other.title == waiting.title
            && predecessor(other) == predecessor(waiting)
    };
    if let Some(rival) = orders.iter().find(is_rival) {
        text += &format!(
            "; order {} changes the same, and only one can take effect",
            rival.order.short()
        );
    }
    Error::Invalid(format!("{WAITS}{text}"))
}
