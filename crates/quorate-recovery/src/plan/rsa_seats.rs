//! Keeps a recovery from giving a node a second seat of an RSA key's saved sharing.
//!
//! A recovery returns the pieces unchanged, and newcomers take the vacant seats in turn. So two
//! recoveries of one sharing onto different nodes could give a node the pieces of two seats. Dealers
//! know nothing of earlier recoveries. The plan does, and chooses the members.

use super::is_move;
use crate::{
    parcel::{Depot, may_return},
    survey::{Survey, Version},
};
use quorate_types::{Committee, EpochPublic, Member, NodeEntry, NodeIndex, Roster};
use std::collections::{BTreeMap, BTreeSet};

/// The most nodes among which members are sought, which makes at most 924 committees.
const CANDIDATES: usize = 12;

/// A seat, by the commitments to its pieces. A recovery renumbers seats, and leaves these as they are.
type Seat = BTreeSet<Vec<u8>>;

/// An epoch with its sharing, which its offset identifies in every epoch that repeats it.
struct Saved<'a> {
    epoch: &'a EpochPublic,
    depot: Depot<'a>,
    offset: Vec<u8>,
    seats: Vec<Seat>,
}

impl<'a> Saved<'a> {
    fn new(epoch: &'a EpochPublic) -> Option<Self> {
        let sharing = epoch.rsa_sharing()?;
        let (layout, size, mut offset) =
            (sharing.layout(), sharing.key().size(), sharing.to_bytes());
        let commitments = offset.split_off(offset.len() - size * layout.sets().count());
        let seat = |seat: usize| {
            let all = layout.sets().zip(commitments.chunks(size));
            all.filter(|(set, _)| set.contains(seat)).map(|(_, bytes)| bytes.to_vec()).collect()
        };
        let seats = (0..layout.seats()).map(seat).collect();
        Some(Self { epoch, depot: Depot::of(epoch)?, offset, seats })
    }

    /// Returns the seats that the members of `to` get. Dealers deal every epoch that fits a move.
    fn dealt_to(&self, to: &Committee) -> Vec<(NodeIndex, &Seat)> {
        if !may_return(&self.epoch.committee, to) {
            return Vec::new();
        }
        to.indices()
            .zip(self.depot.seats_of(to))
            .map(|(node, at)| (node, &self.seats[at]))
            .collect()
    }
}

/// Returns `first` if it gives no index a second seat, as for every key that is not RSA. Otherwise
/// returns the nearest committee of the roster that does not.
pub(super) fn without_second_seat(
    survey: &Survey,
    version: &Version,
    roster: &Roster,
    first: Committee,
) -> Result<Committee, String> {
    let Some(node) = second_seat(survey, version, &first) else { return Ok(first) };
    let other = alternatives(&first, roster)
        .into_iter()
        .find(|to| second_seat(survey, version, to).is_none());
    other.ok_or_else(|| {
        format!(
            "node {node} would get the RSA pieces of a second seat, because of an earlier \
             recovery; leave fewer nodes out, or accept that with --danger-concentrated"
        )
    })
}

/// Returns a member of `to` that would get a second seat of one of the version's sharings.
pub(super) fn second_seat(survey: &Survey, version: &Version, to: &Committee) -> Option<NodeIndex> {
    let saved: Vec<_> = version.sources().values().filter_map(|s| Saved::new(&s.public)).collect();
    if saved.is_empty() {
        return None;
    }
    let birth = version.birth().public();
    let moves = survey.orders_of(&birth.key).filter(|order| is_move(order.order()));
    let moves: Vec<_> = moves
        .filter_map(|order| order.reshare())
        .filter(|to| to.version == birth.version)
        .collect();
    let mut held: BTreeMap<(&[u8], NodeIndex), BTreeSet<&Seat>> = BTreeMap::new();
    for saved in &saved {
        // A recovery that never finished has handed out pieces too.
        let later = moves.iter().filter(|to| to.first_number > saved.epoch.epoch.number);
        for earlier in later.map(|to| &to.committee).chain([&saved.epoch.committee]) {
            for (node, seat) in saved.dealt_to(earlier) {
                held.entry((&saved.offset[..], node)).or_default().insert(seat);
            }
        }
    }
    // Two epochs of one sharing may also seat a newcomer differently within this recovery.
    let mut given = BTreeMap::new();
    for saved in &saved {
        for (node, seat) in saved.dealt_to(to) {
            let holder = (&saved.offset[..], node);
            let is_other = held.get(&holder).is_some_and(|had| !had.contains(seat));
            if is_other || *given.entry(holder).or_insert(seat) != seat {
                return Some(node);
            }
        }
    }
    None
}

/// Returns the committees of the same shape, first those that keep the most members.
fn alternatives(first: &Committee, roster: &Roster) -> Vec<Committee> {
    let member = |node: &NodeEntry| Member { index: node.index, identity: node.identity };
    let mut nodes: Vec<Member> = roster.nodes.iter().map(member).collect();
    nodes.sort_by_key(|node| first.member(node.index).is_none());
    nodes.truncate(CANDIDATES);
    let mut choices: Vec<u16> = (0..1 << nodes.len()).collect();
    choices.retain(|choice| choice.count_ones() as usize == first.size());
    choices.sort_by_key(|choice| (choice >> first.size()).count_ones());
    let committee = |choice: u16| {
        let chosen = nodes.iter().enumerate().filter(|(at, _)| choice >> at & 1 == 1);
        let committee =
            Committee::new(chosen.map(|(_, node)| *node).collect(), first.threshold().get());
        committee.ok()?.with_layer(first.layer().cloned()).ok()
    };
    choices.into_iter().filter_map(committee).collect()
}
