//! Finds a decision by any ID that a command, an event or a log has shown for it.

use super::{
    Content, Decision, Fate, History,
    sources::{Sources, read_section},
};
use crate::{
    board::{CoolingOff, Inbox, Pending, Stage, Waiting},
    error::Error,
    ordering::Ordering,
    timing::{BOARD_TIMEOUT, VETO_PATIENCE},
};
use quorate_board::{Section, inbox::Replies};
use quorate_types::{
    Cluster, Hash, Millis,
    history::{HashPrefix, Topic},
};
use std::collections::BTreeSet;

impl Ordering<'_> {
    /// Finds the decision whose hash begins with these digits, or whose proposal's or announcement's
    /// does. A set of orders yields each of them, and an unknown ID nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] for fewer than four digits, or if they fit several; otherwise as
    /// [`Self::history`].
    pub async fn find(&self, id: &str) -> Result<History, Error> {
        let (prefix, mut found) = (parse(id)?, History::default());
        found.add_orders(self.operator.history(&[Topic::Order(prefix.clone())]).await?, self);
        let mut meanings: BTreeSet<_> =
            found.decisions.iter().map(|order| vec![order.id]).collect();
        // The eight digits that lists print fit no second decision by chance.
        if !self.reads_all() || (!meanings.is_empty() && id.len() >= 8) {
            return only(meanings, id).map(|_| found);
        }
        let blank = Sources::default();
        let (sources, proposals) =
            tokio::join!(Sources::read(self.operator, &blank, true), self.proposals());
        let (cluster, others) = (self.operator.cluster(), sources.decisions());
        for decision in &others {
            let posted = decision.held().is_some_and(|held| prefix.matches(&held.posting.hash()));
            meanings.extend((posted || prefix.matches(&decision.id)).then(|| vec![decision.id]));
        }
        meanings.extend(proposed(&proposals, &prefix, &cluster));
        let ids = only(meanings, id)?;
        if found.decisions.is_empty() && !ids.is_empty() {
            let topics: Vec<_> = ids.iter().map(|id| Topic::Order((*id).into())).collect();
            found.add_orders(self.operator.history(&topics).await?, self);
        }
        found.decisions.extend(others.into_iter().filter(|decision| ids.contains(&decision.id)));
        found.merge();
        found.note_replies(&proposals);
        let lacking = ids.iter().find(|id| found.decisions.iter().all(|known| known.id != **id));
        let has_it = |p: &Pending| lacking.is_some_and(|id| p.papers.hashes(&cluster).contains(id));
        let pending = proposals.into_iter().filter(has_it).min_by_key(|p| p.stage.is_finished());
        if let Some(pending) = pending {
            let pending = Box::pin(Inbox::new(self.operator).completed(pending)).await;
            found.decisions.push(from_pending(pending, &cluster, sources.now));
        }
        found.gaps = sources.gaps(None);
        found.gaps.retain(|gap| gap.is_outage || ids.is_empty());
        Ok(found)
    }

    /// Like [`Self::find`], among what has entered its cooling-off. It needs no coordinator. Of a set,
    /// it returns the orders that still wait, if there are any.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the digits fit nothing or several; [`Error::Party`] if no node answers.
    pub async fn find_waiting(&self, id: &str) -> Result<Vec<Waiting>, Error> {
        let prefix = parse(id)?;
        let state = self.operator.cooling_off().await?;
        let mut meanings = announced(&state, &prefix);
        let mut is_open = false;
        if meanings.is_empty() {
            let (mut proposals, cluster) = (self.proposals().await, self.operator.cluster());
            meanings = proposed(&proposals, &prefix, &cluster);
            proposals.retain(|pending| pending.stage == Stage::Open);
            is_open = !proposed(&proposals, &prefix, &cluster).is_empty();
        }
        let ids = only(meanings, id)?;
        let mut parts: Vec<Waiting> =
            ids.iter().filter_map(|id| state.order(id)).cloned().collect();
        if parts.iter().any(Waiting::is_open) {
            parts.retain(Waiting::is_open);
        }
        Err(Error::Invalid(match parts[..] {
            [] if is_open => format!(
                "{id} still needs signatures, so it does not wait yet: see quorate order reject"
            ),
            [] => "no such order is announced: see quorate order waiting".into(),
            _ => return Ok(parts),
        }))
    }

    /// Returns the hashes that vetoes of `id` must name. A whole hash stands for itself unless a
    /// look-up soon shows otherwise, so that nobody can hinder a veto.
    ///
    /// # Errors
    /// As [`Self::find_waiting`], for less than a whole hash.
    pub async fn find_for_veto(&self, id: &str) -> Result<Vec<Hash>, Error> {
        let hashes = |found: Vec<Waiting>| found.iter().map(|waiting| waiting.order).collect();
        let prefix = parse(id)?;
        let soon = Box::pin(self.operator.cooling_off_within(Some(VETO_PATIENCE)));
        if let Ok(Ok(state)) = tokio::time::timeout(3 * VETO_PATIENCE, soon).await {
            let mut meanings = announced(&state, &prefix);
            if let (Some(found), true) = (meanings.pop_first(), meanings.is_empty()) {
                return Ok(found);
            }
        }
        let Ok(whole) = prefix.whole_bytes().try_into().map(Hash) else {
            return self.find_waiting(id).await.map(hashes);
        };
        let look_up = async {
            match self.find_waiting(id).await {
                Ok(found) => Some(hashes(found)),
                // A veto also covers what is announced later.
                Err(_) => {
                    proposed(&self.proposals().await, &prefix, &self.operator.cluster()).pop_first()
                }
            }
        };
        let found = tokio::time::timeout(3 * BOARD_TIMEOUT, look_up).await;
        Ok(found.ok().flatten().unwrap_or_else(|| vec![whole]))
    }

    /// Reads the entries of the inbox, and those that have left it.
    async fn proposals(&self) -> Vec<Pending> {
        let inbox = Inbox::new(self.operator);
        let read = |is_ended| read_section(self.operator, Section::Inbox, None, is_ended);
        let (listed, live, ended) = tokio::join!(inbox.read(), read(false), read(true));
        let (mut all, cluster) = (listed.unwrap_or_default().orders, self.operator.cluster());
        let mut known: BTreeSet<Hash> = all.iter().map(Pending::proposal).collect();
        let mut replies = Replies::index(&live.sheet());
        // Without a coordinator, only these readings have the live ones.
        for (hash, held) in live.sheet().0.into_iter().chain(ended.sheet().0) {
            if known.insert(hash)
                && let Some(mut pending) =
                    Pending::new(&cluster, &held, replies.remove(&hash).unwrap_or_default())
            {
                if !live.postings.contains_key(&hash) {
                    pending.stage = Stage::Stale("it has left the inbox".into());
                }
                all.push(pending);
            }
        }
        all
    }
}

/// Returns what a prefix can mean among the orders that have entered their cooling-off.
fn announced(state: &CoolingOff, prefix: &HashPrefix) -> BTreeSet<Vec<Hash>> {
    let is_named = |waiting: &&Waiting| {
        prefix.matches(&waiting.order) || waiting.posting.iter().any(|p| prefix.matches(&p.hash()))
    };
    state.orders.iter().filter(is_named).map(|waiting| vec![waiting.order]).collect()
}

/// Returns what a prefix can mean in the inbox: all papers of a proposal, or one of them.
fn proposed(proposals: &[Pending], prefix: &HashPrefix, cluster: &Cluster) -> BTreeSet<Vec<Hash>> {
    let mut meanings = BTreeSet::new();
    for pending in proposals {
        let hashes = pending.papers.hashes(cluster);
        meanings.extend(hashes.iter().filter(|hash| prefix.matches(hash)).map(|hash| vec![*hash]));
        meanings.extend(
            [pending.id, pending.proposal()].iter().any(|id| prefix.matches(id)).then_some(hashes),
        );
    }
    meanings
}

impl History {
    /// Tells which proposed rules are withdrawn or rejected. Only the inbox has the replies.
    pub(super) fn note_replies(&mut self, inbox: &[Pending]) {
        for decision in self.decisions.iter_mut().filter(|found| found.fate == Fate::Proposed) {
            let entry = inbox.iter().find(|pending| pending.id == decision.id);
            decision.fate = match entry.map(|pending| &pending.stage) {
                Some(Stage::Withdrawn) => Fate::Withdrawn,
                Some(Stage::Rejected) => Fate::Rejected,
                _ => Fate::Proposed,
            };
        }
    }
}

fn from_pending(pending: Pending, cluster: &Cluster, now: Millis) -> Decision {
    let fate = match pending.stage {
        Stage::Open | Stage::Ready => Fate::Proposed,
        Stage::Submitted => Fate::Ended,
        Stage::Stale(_) if now <= pending.expires_at => Fate::Overtaken,
        Stage::Stale(_) => Fate::Lapsed,
        Stage::Rejected => Fate::Rejected,
        Stage::Withdrawn => Fate::Withdrawn,
    };
    let signers = pending.signers.iter().map(|key| {
        cluster.roster().operator(key).map_or(key.to_string(), |o| o.plain_name().to_string())
    });
    let (id, signed_by, at) = (pending.id, signers.collect(), pending.proposed_at);
    Decision { fate, ..Decision::applied(id, signed_by, at, Content::Proposal(Box::new(pending))) }
}

fn parse(id: &str) -> Result<HashPrefix, Error> {
    HashPrefix::new(id)
        .ok_or_else(|| Error::Invalid("an order's ID has 4 to 64 hexadecimal digits".into()))
}

fn only(mut meanings: BTreeSet<Vec<Hash>>, id: &str) -> Result<Vec<Hash>, Error> {
    match meanings.len() {
        0 | 1 => Ok(meanings.pop_first().unwrap_or_default()),
        count => Err(Error::Invalid(format!("{count} orders begin with {id}: give more digits"))),
    }
}
