//! Takes mandates along when keys move, and finds those that a move has left behind.

use super::{giving_command, highest};
use crate::{
    draft::{
        Admin, AdminError, Change, NewShares,
        committee::{committee, receipts},
        hybrid::hybrid_committee,
    },
    submit::{Inbox, Stage},
};
use quorate_board::{Notice, VerifiedPosting, cooling::Stage as CoolingStage};
use quorate_control::snapshot::health::Misplaced;
use quorate_sdk::{
    Error, ListedKey,
    board::{MandateStage, MandateStatus},
};
use quorate_types::{
    Committee, Hash, KeyName, NodeIndex, Roster,
    mandate::{Mandate, Seat},
    schedule::undoes,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The most keys of a mandate whose records a status reads.
const MAX_EXAMINED: usize = 8;

impl Admin<'_> {
    /// Drafts the mandates that name a drained node again, without it. One that already has a
    /// successor on its way is left alone. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the mandates cannot be read, or a committee would break a rule.
    #[doc(hidden)]
    pub async fn mandates_after(&self, new: &NewShares) -> Result<Vec<Notice>, AdminError> {
        let Change::Drain { from, .. } = new.change else { return Ok(Vec::new()) };
        let (client, mut notices) = (self.operator.client(), Vec::new());
        let listed = client.mandates().await?;
        for of_prefix in listed.chunk_by(|a, b| a.prefix == b.prefix) {
            let Some(mut mandate) = of_prefix.last().and_then(in_force).cloned() else { continue };
            if mandate.seats.iter().all(|seat| seat.committee.member(from).is_none()) {
                continue;
            }
            mandate.seats.iter_mut().try_for_each(|seat| self.move_seat(seat, &new.change))?;
            let revision = highest(&client.read_mandates().await?, &mandate.prefix);
            mandate.revision = revision.unwrap_or(mandate.revision).saturating_add(1);
            mandate.danger_concentrated |= new.tolerance.danger_concentrated;
            mandate.acknowledge_fragile |= new.tolerance.acknowledge_fragile;
            self.check_seats(&mandate, self.operator.cluster().roster())?;
            notices.push(Notice::Mandate(mandate));
        }
        Ok(notices)
    }

    /// Returns the mandates in force that name an identity which `roster` has replaced: each with the
    /// identities of that roster, after its posting. One that names a removed node needs a decision,
    /// and the status asks for it.
    pub(crate) async fn mandates_following(
        &self,
        roster: &Roster,
    ) -> Result<Vec<(Arc<VerifiedPosting>, Mandate)>, AdminError> {
        let follow = |seat: &Seat| {
            let before = &seat.committee;
            let nodes: Vec<u16> = before.indices().map(NodeIndex::get).collect();
            let after = committee(roster, &nodes, before.threshold().get()).ok()?;
            let after =
                if before.seating().is_some() { hybrid_committee(after).ok()? } else { after };
            Some(Seat { committee: after, q: seat.q })
        };
        let listed = self.operator.client().mandates().await?;
        let following = listed.iter().filter_map(|status| {
            let mandate = in_force(status)?;
            let seats: Vec<_> = mandate.seats.iter().map(follow).collect::<Option<_>>()?;
            let mut pairs = seats.iter().zip(&mandate.seats);
            let differs =
                pairs.any(|(new, old)| new.committee.members() != old.committee.members());
            differs.then(|| (Arc::clone(&status.posting), Mandate { seats, ..mandate.clone() }))
        });
        Ok(following.collect())
    }

    /// Words a warning for each mandate that names a drained node, and that [`Self::mandates_after`]
    /// leaves alone. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the mandates cannot be read.
    #[doc(hidden)]
    pub async fn mandates_left(&self, new: &NewShares) -> Result<Vec<String>, AdminError> {
        let Change::Drain { from, .. } = new.change else { return Ok(Vec::new()) };
        let listed = self.operator.client().mandates().await?;
        let mut left: Vec<&MandateStatus> = Vec::new();
        for of_prefix in listed.chunk_by(|a, b| a.prefix == b.prefix) {
            if of_prefix.last().is_some_and(|last| !last.is_current()) {
                left.extend(of_prefix.iter().filter(|status| members(status).contains(&from)));
            }
        }
        if left.is_empty() {
            return Ok(Vec::new());
        }
        let stopped = Box::pin(self.stopped_orders()).await;
        left.retain(|status| status.is_current() || !stopped.contains(&status.order));
        Ok(left.into_iter().filter_map(|status| warning(status, from)).collect())
    }

    /// Returns the orders that are withdrawn, rejected or vetoed, as far as they can be read.
    async fn stopped_orders(&self) -> BTreeSet<Hash> {
        let inbox = Inbox::new(self.operator).read().await.unwrap_or_default().orders;
        let waiting = self.operator.cooling_off().await.unwrap_or_default().orders;
        let ended = inbox.iter().filter(|p| matches!(p.stage, Stage::Withdrawn | Stage::Rejected));
        let vetoed = waiting.iter().filter(|order| order.stage == CoolingStage::Vetoed);
        ended.map(|pending| pending.id).chain(vetoed.map(|order| order.order)).collect()
    }

    fn move_seat(&self, seat: &mut Seat, change: &Change) -> Result<(), AdminError> {
        let (cluster, before) = (self.operator.cluster(), &seat.committee);
        let Some((nodes, threshold)) = change.apply(cluster.roster(), before)? else {
            return Ok(());
        };
        let absent = before.size().saturating_sub(seat.q.into());
        let after = committee(cluster.roster(), &nodes, threshold)?;
        let after = if before.seating().is_some() { hybrid_committee(after)? } else { after };
        let q = receipts(&after, absent.try_into().map_err(AdminError::invalid)?)?;
        *seat = Seat { committee: after, q };
        Ok(())
    }

    /// Reports a mandate under which nodes refuse versions, because they would undo a move.
    pub(crate) async fn left_behind(
        &self,
        status: &MandateStatus,
        keys: &[ListedKey],
    ) -> Result<Option<Misplaced>, Error> {
        let Some(mandate) = in_force(status) else { return Ok(None) };
        for (name, seat) in elsewhere(mandate, keys) {
            let versions = self.operator.versions_in_force(&name).await?;
            let made = versions.iter().rev().find(|key| key.verified().order().is_mandated());
            let Some((made, newest)) = made.zip(versions.last()) else { continue };
            let (prefix, now) = (&mandate.prefix, &newest.public().committee);
            if undoes([&made.ordered().committee, now], seat) {
                let (prefix, committee) = (prefix.clone(), now.clone());
                return Ok(Some(Misplaced::Mandate { prefix, key: name, committee }));
            }
        }
        Ok(None)
    }
}

fn members(status: &MandateStatus) -> BTreeSet<NodeIndex> {
    status.committees.iter().flat_map(|committee| committee.indices()).collect()
}

fn warning(status: &MandateStatus, node: NodeIndex) -> Option<String> {
    let (id, prefix) = (status.order.short(), &status.prefix);
    let (state, first) = match status.stage {
        MandateStage::Expired => return None,
        MandateStage::Proposed => {
            ("is proposed", format!("its author runs quorate order reject {id} --reason TEXT"))
        }
        MandateStage::Waiting => ("waits", format!("quorate order veto {id} stops it")),
        _ => ("stays in force", "see its successor in quorate mandate list".to_owned()),
    };
    let again = giving_command(prefix, &status.holder, status.quota, " --committee LIST");
    Some(format!(
        "the mandate for {prefix} (order {id}) {state}, and would place new keys on node {node}: \
         {first}; to give it without that node: {again}"
    ))
}

fn in_force(status: &MandateStatus) -> Option<&Mandate> {
    match status.posting.notice() {
        Notice::Mandate(mandate) if status.is_current() => Some(mandate),
        _ => None,
    }
}

/// Returns keys that lack a node of their seat or have a higher threshold: one for each committee.
fn elsewhere<'a>(mandate: &'a Mandate, keys: &[ListedKey]) -> Vec<(KeyName, &'a Committee)> {
    let mut found = BTreeMap::new();
    for key in keys.iter().filter(|key| key.name.starts_with(mandate.prefix.as_str())) {
        let Ok(name) = KeyName::new(key.name.as_str()) else { continue };
        let at = mandate.seat_of(&name);
        let seat = &mandate.seats[at].committee;
        let differs = key.threshold > u32::from(seat.threshold().get())
            || seat.indices().any(|node| !key.committee.contains(&node.get().into()));
        // A key in its first epoch has never moved.
        if differs && key.epoch > 1 && key.deletion.is_none() {
            found.insert((at, key.threshold, &key.committee), (name, seat));
        }
    }
    found.into_values().take(MAX_EXAMINED).collect()
}
