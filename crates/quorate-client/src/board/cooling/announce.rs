//! Announces what the nodes make wait, and tells the caller until when.

use super::{CoolingOff, Waiting};
use crate::{
    error::{Error, released::WAITS},
    operator::Operator,
};
use quorate_board::{
    Notice,
    cooling::{Announcement, Stage},
};
use quorate_types::{Millis, Order, SignedRoster, order::MAX_ORDER_LIFE};
use std::time::Duration;

impl Operator {
    /// Announces what the nodes have refused for its cooling-off, and returns the error of its
    /// submission.
    pub(crate) async fn announce(&self, announced: Announcement, expires_at: Millis) -> Error {
        let result = async {
            let state = self.cooling_off().await?;
            self.announce_in(state, announced, expires_at).await
        };
        result.await.map_or_else(|error| error, |(state, waiting)| outcome(&state, &waiting))
    }

    /// Returns whether the order before this one in its chain cools off. Nodes cannot take it yet, even
    /// if it needs no wait itself.
    pub(crate) async fn follows_waiting(&self, order: &Order) -> bool {
        let waits =
            |state: CoolingOff| state.order(&order.predecessor).is_some_and(Waiting::is_open);
        order.chain().is_some() && self.cooling_off().await.is_ok_and(waits)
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
        if 2 * waited.count() > state.nodes.len() { Ok(()) } else { Err(outcome(&state, &waiting)) }
    }

    async fn announce_in(
        &self,
        mut state: CoolingOff,
        announced: Announcement,
        expires_at: Millis,
    ) -> Result<(CoolingOff, Waiting), Error> {
        let hash = announced.subject(self.cluster().fingerprint());
        // A roster outlives its announcement, and can wait again.
        let now = (self.client().0.clock)();
        state.orders.retain(|known| {
            known.is_open() || known.posting.as_ref().is_none_or(|p| now <= p.posting().expires_at)
        });
        if state.order(&hash).is_none_or(|known| known.stages.len() < state.nodes.len()) {
            // The same posting again would not begin a second wait, nor outlive a veto.
            let known = state.order(&hash).and_then(|known| known.posting.clone());
            let signed = match known {
                Some(known) => known.signed().clone(),
                None => {
                    let life = expires_at.0.saturating_sub((self.client().0.clock)().0);
                    let life = Duration::from_millis(life.min(MAX_ORDER_LIFE));
                    self.draft_posting(Notice::Announcement(announced), life).await?
                }
            };
            self.post(&signed).await?;
            state = self.cooling_off().await?;
        }
        let unlisted = || Error::Ceremony("the order has to wait, and no node lists it".into());
        let waiting = state.order(&hash).cloned().ok_or_else(unlisted)?;
        Ok((state, waiting))
    }
}

fn outcome(state: &CoolingOff, waiting: &Waiting) -> Error {
    let (mut text, id) = (waiting.line(), waiting.order.short());
    if !waiting.is_open() {
        let vetoes = state.vetoes.iter().filter(|v| v.order.is_none_or(|o| o == waiting.order));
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
    if let Some(rival) = state.orders.iter().find(is_rival) {
        text += &format!(
            "; order {} changes the same, and only one can take effect",
            rival.order.short()
        );
    }
    Error::Invalid(format!("{WAITS}{text}"))
}
