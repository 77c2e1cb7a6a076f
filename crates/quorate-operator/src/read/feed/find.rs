//! Finds a decision by any ID that a command, an event or a log has shown for it.

use super::{
    Content, Decision, Fate, History,
    sources::{Sources, read_section},
};
use crate::{
    read::{Board, CoolingOff, Waiting, observe::MAX_EXPLAINED},
    submit::{Inbox, Ordering, Papers, Pending, Stage},
    timing::VETO_PATIENCE,
};
use quorate_board::{Section, inbox::Replies};
use quorate_control::rows::Row;
use quorate_sdk::{Error, internal::BOARD_TIMEOUT};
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
        Ok(self.look_up(id, 0).await?.0)
    }

    /// Does [`Self::find`], and says what the decisions change that can still take effect. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As [`Self::find`].
    #[doc(hidden)]
    pub async fn find_explained(&self, id: &str) -> Result<(History, Vec<Row>), Error> {
        self.look_up(id, MAX_EXPLAINED).await
    }

    async fn look_up(&self, id: &str, explained: usize) -> Result<(History, Vec<Row>), Error> {
        let (prefix, mut found) = (parse(id)?, History::default());
        found.add_orders(self.operator.history(&[Topic::Order(prefix.clone())]).await?, self);
        let mut meanings: BTreeSet<_> =
            found.decisions.iter().map(|order| vec![order.id]).collect();
        // The eight digits that lists print fit no second decision by chance.
        if !self.reads_all() || (!meanings.is_empty() && id.len() >= 8) {
            return only(meanings, id).map(|_| (found, Vec::new()));
        }
        let blank = Sources::default();
        let (sources, proposals) =
            tokio::join!(Sources::read(self.operator, &blank, true), self.proposals());
        let (cluster, mut others) = (self.operator.cluster(), sources.decisions());
        for decision in &others {
            let posted = decision.held().is_some_and(|held| prefix.matches(&held.posting.hash()));
            meanings.extend((posted || prefix.matches(&decision.id)).then(|| vec![decision.id]));
        }
        meanings.extend(proposed(&proposals, &prefix, &cluster));
        let ids = only(meanings, id)?;
        found.gaps = sources.gaps(None);
        found.gaps.retain(|gap| gap.is_outage || ids.is_empty());
        others.retain(|decision| ids.contains(&decision.id));
        // Which of these are still open shows only later. To explain them then would cost a round.
        let proposal = proposal_of_rest(&proposals, &ids, &others, &cluster);
        let proposal = proposal.map(|pending| from_pending(pending, &cluster, sources.now));
        let open = others.iter().chain(&proposal).filter_map(|d| Some((d.id, open_papers(d)?)));
        let (open, papers): (Vec<Hash>, Vec<Papers>) = open.take(explained).unzip();
        let board = if papers.is_empty() { Board::new() } else { sources.live };
        let (completed, rows) = tokio::join!(
            Box::pin(self.add_decisions(&mut found, &ids, others, &proposals)),
            Box::pin(self.operator.explain(&papers, board))
        );
        completed?;
        let is_open = |id| found.decisions.iter().any(|d| d.id == id && open_papers(d).is_some());
        let rows = open.into_iter().zip(rows).filter(|(id, _)| is_open(*id));
        let rows = rows.flat_map(|(_, rows)| rows).collect();
        Ok((found, rows))
    }

    /// Adds the decisions with these IDs: applied orders, else those on the board, else their proposal.
    async fn add_decisions(
        &self,
        found: &mut History,
        ids: &[Hash],
        posted: Vec<Decision>,
        proposals: &[Pending],
    ) -> Result<(), Error> {
        if found.decisions.is_empty() && !ids.is_empty() {
            let topics: Vec<_> = ids.iter().map(|id| Topic::Order((*id).into())).collect();
            found.add_orders(self.operator.history(&topics).await?, self);
        }
        found.decisions.extend(posted);
        found.merge();
        found.note_replies(proposals);
        let cluster = self.operator.cluster();
        if let Some(pending) = proposal_of_rest(proposals, ids, &found.decisions, &cluster) {
            let pending = Box::pin(Inbox::new(self.operator).completed(pending)).await;
            found.decisions.push(from_pending(pending, &cluster, self.admin.now()));
        }
        Ok(())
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
        Ok(self.find_veto_targets(id).await?.0)
    }

    /// Does [`Self::find_for_veto`], and also returns what it has seen waiting, and the sections of the
    /// board that show it. Not a stable interface.
    ///
    /// # Errors
    /// As [`Self::find_for_veto`].
    #[doc(hidden)]
    pub async fn find_veto_targets(
        &self,
        id: &str,
    ) -> Result<(Vec<Hash>, CoolingOff, Board), Error> {
        let prefix = parse(id)?;
        let soon = Box::pin(self.operator.cooling_off_within(Some(VETO_PATIENCE)));
        let read = tokio::time::timeout(3 * VETO_PATIENCE, soon).await;
        let (state, board) = read.ok().and_then(Result::ok).unwrap_or_default();
        let mut meanings = announced(&state, &prefix);
        let orders = match (meanings.pop_first(), meanings.is_empty()) {
            (Some(found), true) => found,
            _ => Box::pin(self.find_patiently(id, prefix)).await?,
        };
        Ok((orders, state, board))
    }

    async fn find_patiently(&self, id: &str, prefix: HashPrefix) -> Result<Vec<Hash>, Error> {
        let hashes = |found: Vec<Waiting>| found.iter().map(|waiting| waiting.order).collect();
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

/// Returns the papers of a decision that can still take effect.
fn open_papers(decision: &Decision) -> Option<Papers> {
    match &decision.content {
        Content::Proposal(pending) if !pending.stage.is_finished() => Some(pending.papers.clone()),
        Content::Posting(held) if matches!(decision.fate, Fate::Proposed | Fate::Waiting) => {
            Some(Papers::Posting(held.posting.clone()))
        }
        _ => None,
    }
}

/// Returns the proposal that has the first of some IDs for which no decision is known.
fn proposal_of_rest(
    proposals: &[Pending],
    ids: &[Hash],
    known: &[Decision],
    cluster: &Cluster,
) -> Option<Pending> {
    let lacking = ids.iter().find(|id| known.iter().all(|decision| decision.id != **id))?;
    let having =
        proposals.iter().filter(|pending| pending.papers.hashes(cluster).contains(lacking));
    having.min_by_key(|pending| pending.stage.is_finished()).cloned()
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
