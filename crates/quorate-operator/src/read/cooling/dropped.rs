//! Finds what a quorum has approved and the cluster has not carried out.

use super::CoolingOff;
use crate::{
    draft::{
        Admin, AdminError,
        redraft::{carry_over, has_change},
    },
    read::Waiting,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_board::{
    Notice,
    cooling::{Announcement, Stage},
};
use quorate_control::snapshot::health::{Dropped, Fate};
use quorate_sdk::ListedKey;
use quorate_types::{
    Action, Format, Hash, Order, Roster, Terms, VerifiedOrder,
    authority::{
        Lineage,
        lineage::{Prefix, prefix},
        meet::effect,
    },
    history::Topic,
    schedule::is_same_place,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
};

/// The number of subjects whose orders are read concurrently.
const AT_ONCE: usize = 8;

impl Admin<'_> {
    /// Returns the announced orders, rosters and backup orders that were overtaken or have expired,
    /// unless one was vetoed or has been made again. Nodes keep them for 90 days after their expiry.
    ///
    /// # Errors
    /// [`AdminError::Call`] if the later orders cannot be read.
    pub async fn dropped_orders(&self, state: &CoolingOff) -> Result<Vec<Waiting>, AdminError> {
        let mut checks = Vec::new();
        for waiting in &state.orders {
            let is_vetoed = state.vetoes.iter().any(|veto| veto.order == Some(waiting.order));
            if waiting.stage == Stage::Overtaken && waiting.posting.is_some() && !is_vetoed {
                checks.push(self.unless_made_again(waiting, state));
            }
        }
        let found: Vec<_> = stream::iter(checks).buffered(AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn unless_made_again(
        &self,
        dropped: &Waiting,
        state: &CoolingOff,
    ) -> Result<Option<Waiting>, AdminError> {
        let issue = |waiting: &Waiting| waiting.posting.as_ref().map(|p| p.posting().issued_at);
        // If the repetition is dropped too, it has the finding.
        let others = state.orders.iter().filter(|o| o.is_open() || issue(o) > issue(dropped));
        let others: Vec<&Waiting> = others.collect();
        let is_made = if let Some(order) = self.verified(dropped) {
            let order = order.order();
            let topic = Topic::subject(&order.action).unwrap_or(Topic::Clients);
            let history = self.operator.history(&[topic]).await?;
            let before = self.value_before(order, &history, state);
            let announced = others.iter().filter_map(|other| other.posting.as_ref()?.order());
            // Nodes also list an order whose withdrawals alone act.
            let applied = history.iter().filter(|other| other.hash() != dropped.order);
            let mut all = applied.map(VerifiedOrder::order).chain(announced);
            all.any(|other| repeats(other, order, before.as_ref()))
        } else if let Some(roster) = roster(dropped) {
            let cluster = self.operator.cluster();
            let applied = (roster.version..).map_while(|at| Some(cluster.roster_at(at)?.0.clone()));
            let mut all = applied.chain(others.into_iter().filter_map(self::roster));
            let before = cluster.roster_at(roster.version.saturating_sub(1));
            before.is_some_and(|(before, _)| all.any(|other| has_change([before, &roster], &other)))
        } else {
            // A backup order replaces all before it.
            is_backup(dropped) && others.into_iter().any(is_backup)
        };
        Ok((!is_made).then(|| dropped.clone()))
    }

    /// Returns the dropped orders, and those whose ceremony has not finished.
    pub(crate) async fn not_carried_out(
        &self,
        state: &CoolingOff,
        keys: &[ListedKey],
    ) -> Result<Vec<Dropped>, AdminError> {
        let keys = &Keys::from_iter(keys.iter().map(|key| (key.name.as_str(), key)));
        let mut found = Vec::new();
        for dropped in self.dropped_orders(state).await? {
            let key = dropped.announced().and_then(|order| listed(&order, keys));
            if key.is_none_or(|key| !key.is_destroyed()) {
                let is_over = dropped.posting.iter().any(|p| p.posting().expires_at < self.now());
                let fate = if is_over { Fate::Expired } else { Fate::Overtaken };
                found.push(Dropped { order: dropped.facts(), fate });
            }
        }
        for passed in state.orders.iter().filter(|waiting| waiting.stage == Stage::Passed) {
            let Some(order) = passed.announced().filter(|o| lacks_epoch(o, keys)) else { continue };
            let can_resume = self.now() <= order.expires_at
                && order.roster_hash == self.operator.cluster().roster_hash()
                && !passed.needs_operator;
            found.push(Dropped { order: passed.facts(), fate: Fate::Interrupted { can_resume } });
        }
        Ok(found)
    }
}

/// Marks the orders as overtaken that nodes have applied beside another that was made without them. The
/// higher revision replaces the lower, and of two equal ones only what both allow counts. A rival that
/// takes something away acts without having passed.
pub(super) fn mark_overwritten(orders: &mut [Waiting]) {
    let unpassed = orders.iter().filter(|waiting| waiting.stage != Stage::Passed);
    let unpassed = unpassed.filter_map(|waiting| Some((waiting.order, waiting.announced()?)));
    let unpassed = Vec::from_iter(unpassed.filter(|(_, order)| order.action.revises().is_some()));
    let mut rivals: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for waiting in orders.iter_mut().filter(|waiting| waiting.stage == Stage::Passed) {
        let Some(order) = waiting.announced() else { continue };
        let ended = ended_forks(&order, &unpassed);
        let mut open = unpassed.iter().filter(|(hash, _)| !ended.contains(&prefix(hash)));
        if open.any(|(_, rival)| is_cut_by(&order, rival)) {
            waiting.stage = Stage::Overtaken;
        }
        let Some((subject, revision)) = order.action.revises() else { continue };
        // Without a lineage, an order does not say which value its signers saw.
        let base = Lineage::from_order(&order).map(|_| order.predecessor).ok_or(revision);
        rivals.entry((subject, base)).or_default().push((revision, waiting));
    }
    for mut rivals in rivals.into_values() {
        rivals.sort_by_key(|(revision, _)| *revision);
        if !matches!(rivals[..], [.., (lower, _), (highest, _)] if lower == highest) {
            rivals.pop();
        }
        rivals.into_iter().for_each(|(_, waiting)| waiting.stage = Stage::Overtaken);
    }
}

/// Returns the forks that an order names, and those that they name in turn as far as they are `known`.
fn ended_forks(order: &Order, known: &[(Hash, Order)]) -> BTreeSet<Prefix> {
    let merges = |order: &Order| Lineage::from_order(order).unwrap_or_default().merges;
    let (mut ended, mut open) = (BTreeSet::new(), merges(order));
    while let Some(fork) = open.pop() {
        if ended.insert(fork)
            && let Some((_, order)) = known.iter().find(|(hash, _)| prefix(hash) == fork)
        {
            open.extend(merges(order));
        }
    }
    ended
}

/// Returns whether an order gives something that a withdrawal, made beside it, does not allow.
fn is_cut_by(order: &Order, rival: &Order) -> bool {
    let subject = |order: &Order| order.action.revises().map(|(subject, _)| subject);
    Lineage::from_order(order).zip(Lineage::from_order(rival)).is_some_and(|(own, other)| {
        order.predecessor == rival.predecessor
            && subject(order) == subject(rival)
            && other.effect.withdraws
            && own.effect.gives
            && effect(&rival.action, &order.action).gives
    })
}

/// Returns whether an order does what a dropped one was to do. `before` is the value that the dropped
/// one replaced.
fn repeats(other: &Order, dropped: &Order, before: Option<&Action>) -> bool {
    let (new, old) = (&other.action, &dropped.action);
    if discriminant(new) != discriminant(old) || new.key() != old.key() {
        return false;
    }
    if let Some(((subject, revision), (own, lost))) = new.revises().zip(old.revises()) {
        let carried = before.and_then(|before| carry_over([before, old], new));
        let carried = carried.unwrap_or_else(|| old.clone().with_revision(revision));
        return subject == own && revision >= lost && is_as_good(new, carried);
    }
    match Terms::stated(new).zip(Terms::stated(old)) {
        Some((new, old)) => {
            new.first_number >= old.first_number
                && (old.is_birth() || new.version == old.version)
                && is_same_place(new.committee, old.committee)
        }
        None => other.issued_at > dropped.issued_at,
    }
}

/// Compares two values. A grant for some days gets a later end when it is given again.
fn is_as_good(value: &Action, mut wanted: Action) -> bool {
    if let (Action::SetAccess(value), Action::SetAccess(wanted)) = (value, &mut wanted) {
        for (given, wanted) in value.grants.iter().zip(&mut wanted.grants) {
            wanted.until = wanted.until.zip(given.until).map(|(a, b)| a.max(b));
        }
    }
    *value == wanted
}

fn announcement(waiting: &Waiting) -> Option<&Announcement> {
    match waiting.posting.as_ref()?.notice() {
        Notice::Announcement(announced) => Some(announced),
        _ => None,
    }
}

fn is_backup(waiting: &Waiting) -> bool {
    matches!(announcement(waiting), Some(Announcement::Decree(..)))
}

fn roster(waiting: &Waiting) -> Option<Roster> {
    let Announcement::Rosters(rosters) = announcement(waiting)? else { return None };
    Roster::from_bytes(&rosters.last()?.0.body).ok()
}

type Keys<'a> = BTreeMap<&'a str, &'a ListedKey>;

fn listed<'a>(order: &Order, keys: &Keys<'a>) -> Option<&'a ListedKey> {
    keys.get(order.action.key()?.as_str()).copied()
}

/// Returns whether a version has neither the epoch that an order asks for, nor a later one.
fn lacks_epoch(order: &Order, keys: &Keys<'_>) -> bool {
    let key = listed(order, keys).filter(|key| !key.is_destroyed());
    let Some((terms, key)) = Terms::from_action(&order.action).zip(key) else { return false };
    let version = terms.version.get();
    if terms.is_birth() {
        return version > key.version || key.epoch == 0;
    }
    let older = key.older.iter().map(|older| (older.version, older.epoch));
    let mut epochs = older.chain([(key.version, key.epoch)]);
    epochs.any(|(of, epoch)| of == version && (1..terms.first_number).contains(&epoch))
}
