//! The seating of a hybrid key version: every node that was ever given one of its seats.
//!
//! A seat's secrets are never renewed. So a node must never get a second seat, and whoever asks who
//! owns the version must count all holders.

use crate::{
    committees::{committee::Member, layer::LayerError},
    encoding::codec::{CodecError, Part, Reader, Writer, ascending},
};
use quorate_crypto::seats::MAX_SEATS;

/// The most entries of a seating.
pub const MAX_HOLDERS: usize = 256;
/// The most holders that a move may lead to. The rest of a seating is left for recoveries.
pub const MAX_MOVED_HOLDERS: usize = MAX_HOLDERS / 2;

/// A node with the seat that it holds, or has held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct SeatHolder {
    /// The node.
    pub member: Member,
    /// Its seat, from 0.
    pub seat: usize,
}

impl SeatHolder {
    /// Returns whether both entries together give one node two seats.
    #[must_use]
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.is_like(&other.member) && self.seat != other.seat
    }

    /// An index stands for a place and its administrators, and so counts like an identity.
    fn is_like(&self, member: &Member) -> bool {
        self.member.index == member.index || self.member.identity == member.identity
    }

    fn rank(&self) -> (u16, [u8; 32]) {
        (self.member.index.get(), *self.member.identity.as_bytes())
    }
}

/// All holders of a version's seats. No index and no identity has two seats.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Seating(Vec<SeatHolder>);

impl Seating {
    /// Returns all holders, present and former, by ascending index.
    #[must_use]
    pub fn holders(&self) -> &[SeatHolder] {
        &self.0
    }

    /// Returns the seat of a listed node.
    #[must_use]
    pub fn seat(&self, member: &Member) -> Option<usize> {
        self.0.iter().find(|holder| holder.member == *member).map(|holder| holder.seat)
    }

    /// Returns whether every holder of `earlier` is listed here with the same seat.
    #[must_use]
    pub fn contains(&self, earlier: &Self) -> bool {
        earlier.0.iter().all(|holder| self.0.contains(holder))
    }

    /// Returns the holders of both seatings, as after an order that has never finished.
    ///
    /// # Errors
    /// [`LayerError`] if they give a node two seats, or are too many.
    pub fn union(&self, other: &Self) -> Result<Self, LayerError> {
        let mut holders = [&self.0[..], &other.0].concat();
        holders.sort_by_key(SeatHolder::rank);
        holders.dedup();
        Self::new(holders)
    }

    /// Seats `members`: those that have had a seat get it again, and newcomers the vacant ones in turn.
    pub(crate) fn extended(&self, members: &[Member]) -> Result<Self, LayerError> {
        let known = |member: &Member| self.0.iter().find(|h| h.is_like(member)).map(|h| h.seat);
        let taken: Vec<usize> = members.iter().filter_map(known).collect();
        let mut vacant = (0..).filter(|seat| !taken.contains(seat));
        let mut holders = self.0.clone();
        for member in members.iter().filter(|member| self.seat(member).is_none()) {
            let seat = known(member).or_else(|| vacant.next()).unwrap_or_default();
            holders.push(SeatHolder { member: *member, seat });
        }
        holders.sort_by_key(SeatHolder::rank);
        Self::new(holders)
    }

    /// Checks that `members` fill all seats.
    pub(crate) fn check_members(&self, members: &[Member]) -> Result<(), LayerError> {
        let mut seated = [None; MAX_SEATS];
        for member in members {
            let seat = self.seat(member).ok_or(LayerError::Unseated(member.index))?;
            if let Some(other) = seated[seat].replace(member.index) {
                return Err(LayerError::SameSeat(other, member.index));
            }
        }
        match self.0.iter().find(|holder| holder.seat >= members.len()) {
            Some(holder) => Err(LayerError::Unseated(holder.member.index)),
            None => Ok(()),
        }
    }

    fn new(holders: Vec<SeatHolder>) -> Result<Self, LayerError> {
        if holders.len() > MAX_HOLDERS {
            return Err(LayerError::TooManyHolders);
        }
        for holder in &holders {
            if holder.seat >= MAX_SEATS {
                return Err(LayerError::Unseated(holder.member.index));
            }
            if holders.iter().any(|other| other.conflicts_with(holder)) {
                return Err(LayerError::SecondSeat(holder.member.index));
            }
        }
        Ok(Self(holders))
    }
}

impl Part for SeatHolder {
    fn write(&self, w: &mut Writer) {
        self.member.write(w);
        w.u8(u8::try_from(self.seat).unwrap_or(u8::MAX));
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { member: Part::read(r)?, seat: r.u8("seat")?.into() })
    }
}

impl Part for Seating {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let holders: Vec<SeatHolder> = r.list(MAX_HOLDERS, "seating")?;
        ascending(&holders, "seating", SeatHolder::rank)?;
        Self::new(holders).map_err(|error| CodecError::invalid("seating", error))
    }
}
