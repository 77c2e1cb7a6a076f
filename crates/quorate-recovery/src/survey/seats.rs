//! Who has held the seats of a hybrid version, and who can take them in a recovery.

use super::{Survey, Version};
use quorate_types::{Committee, Layer, Member, NodeEntry, NodeIndex, Reshare, seating::SeatHolder};
use std::{cmp::Reverse, collections::BTreeSet};

/// The known seatings of a hybrid version.
#[derive(Debug)]
pub(crate) struct Seats {
    /// The newest committee, with the union of the seatings.
    united: Committee,
    /// The holders in seatings that contradict it. Nodes refuse such an order if they know the other.
    contrary: Vec<SeatHolder>,
}

impl Survey {
    /// Unites the seatings of each hybrid version. An epoch that contradicts newer ones is no source.
    pub(super) fn unite_seatings(&mut self) {
        for version in self.versions.values_mut() {
            let orders = self.by_key.get(&version.birth().public().key).into_iter().flatten();
            let moves = orders.filter_map(|hash| self.orders[hash].reshare());
            version.seats = Seats::new(version, moves.collect());
            if let Some(seats) = &version.seats {
                version.sources.retain(|_, s| seats.united.continues(&s.public.committee));
            }
        }
    }
}

impl Seats {
    /// Takes all epochs and then all moves, the newest first. An unfinished move has dealt seats too.
    fn new(version: &Version, mut moves: Vec<&Reshare>) -> Option<Self> {
        let (birth, newest) = (version.birth().public(), version.terms().committee);
        let (mut united, mut contrary) = (newest.seating()?.clone(), Vec::new());
        let mut epochs: Vec<_> = version.sources().values().map(|source| &source.public).collect();
        epochs.sort_by_key(|public| Reverse(public.epoch));
        moves.retain(|to| to.version == birth.version && birth.is_moved_by(to));
        moves.sort_by_key(|to| Reverse(to.first_number));
        let committees = epochs.iter().map(|public| &public.committee);
        let committees = committees.chain(moves.iter().map(|to| &to.committee));
        for seating in committees.filter_map(Committee::seating) {
            match united.union(seating) {
                Ok(both) => united = both,
                Err(_) => contrary.extend(seating.holders()),
            }
        }
        let united = newest.clone().with_layer(Some(Layer::Hybrid(united))).ok()?;
        Some(Self { united, contrary })
    }

    /// Seats some of `nodes`: the successors of the newest members, then former holders whose seat is
    /// vacant, then nodes that never had one.
    pub(crate) fn successors(&self, nodes: &[NodeEntry]) -> Result<Committee, String> {
        let (t, n) = (self.united.threshold(), self.united.size());
        let mut nodes: Vec<_> = nodes.iter().map(|node| (node, self.seat(node.index))).collect();
        nodes
            .sort_by_key(|(node, seat)| (self.united.member(node.index).is_none(), seat.is_none()));
        let (mut members, mut taken, mut barred) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (&NodeEntry { index, identity, .. }, seat) in nodes {
            let had_other = |h: &SeatHolder| h.member.index == index && Some(h.seat) != seat;
            let is_clear =
                self.united.member(index).is_some() || !self.contrary.iter().any(had_other);
            if is_clear && seat.is_none_or(|seat| taken.insert(seat)) {
                members.push(Member { index, identity });
            } else {
                barred.push(index.to_string());
            }
        }
        if members.len() < n {
            let barred = match barred.is_empty() {
                true => String::new(),
                false => format!(" (node {} would get a second seat)", barred.join(", ")),
            };
            return Err(format!(
                "a hybrid version stays {t} of {n} for life, and the plan can seat {} nodes{barred}; \
                 leave fewer nodes out: `quorate-node recovery prepare` makes a successor for a node \
                 that is gone",
                members.len()
            ));
        }
        members.truncate(n);
        let committee = Committee::new(members, t.get()).map_err(|error| error.to_string())?;
        committee.continuing(&self.united).map_err(|error| error.to_string())
    }

    fn seat(&self, index: NodeIndex) -> Option<usize> {
        let mut holders = self.united.seating()?.holders().iter();
        holders.find(|holder| holder.member.index == index).map(|holder| holder.seat)
    }
}
