//! All that differs between the layers of RSA keys and of hybrid keys on their way through parcels.
//!
//! Both have a secret for each set of `n − t + 1` seats. A set is its position in the layout's sets.

use super::{Address, ShareId, dealer::scope};
use quorate_crypto::{
    ShareIndex, Threshold,
    layer::LayerSecret,
    rsa::{self, deposit::Secret},
    seats::{Layout, Seats},
    subsets::{self, SeatSecret},
};
use quorate_types::{Committee, EpochPublic, Hash, NodeIndex, Part, Writer, layer::to_words};

/// Splits, checks and joins the secrets of one epoch's layer.
pub(crate) struct Depot<'a> {
    epoch: &'a EpochPublic,
    layout: Layout,
    kind: Kind,
}

enum Kind {
    Rsa(Box<rsa::deposit::Depot>),
    Hybrid(subsets::Sharing),
}

/// Returns whether two committees have the same sets of seats.
pub(crate) fn same_seats(a: &Committee, b: &Committee) -> bool {
    (a.threshold(), a.size()) == (b.threshold(), b.size())
}

/// Returns whether the layer of an epoch, if it has one, may come back with the committee `to`.
///
/// Its secrets are not dealt anew, so they need the same sets. The seating of a hybrid key must
/// contain the epoch's, or a node could get a second seat.
pub(crate) fn may_return(from: &Committee, to: &Committee) -> bool {
    to.continues(from) && (from.layer().is_none() || same_seats(from, to))
}

impl<'a> Depot<'a> {
    /// Returns `None` for a key without a layer, and for a malformed epoch.
    pub(crate) fn of(epoch: &'a EpochPublic) -> Option<Self> {
        let kind = match epoch.hybrid_sharing() {
            Some(sharing) => Kind::Hybrid(sharing),
            None => Kind::Rsa(Box::new(rsa::deposit::Depot::new(epoch.rsa_sharing()?))),
        };
        Some(Self { epoch, layout: epoch.committee.layout()?, kind })
    }

    /// Returns whether the public values are those of the version that began with `birth`.
    pub(crate) fn is_sound(&self, birth: &EpochPublic) -> bool {
        match self.kind {
            Kind::Rsa(_) => self.epoch.rsa_sharing().is_some_and(|s| s.verify().is_ok()),
            Kind::Hybrid(_) => self.epoch.layer_sharing() == birth.layer_sharing(),
        }
    }

    /// Returns a seat's sets, ascending.
    pub(crate) fn sets_of_seat(&self, seat: usize) -> Vec<usize> {
        let sets = self.layout.sets().enumerate();
        sets.filter(|(_, set)| set.contains(seat)).map(|(at, _)| at).collect()
    }

    /// Returns a member's sets, ascending. Its pieces have one dealing for each.
    pub(crate) fn sets_of(&self, member: NodeIndex) -> Vec<usize> {
        self.epoch.committee.seat(member).map(|seat| self.sets_of_seat(seat)).unwrap_or_default()
    }

    /// Returns the seat whose secrets each member of a recovery's committee gets.
    ///
    /// For a hybrid key only the move's seating decides, so all epochs give a node the same seat. A
    /// member of an RSA key keeps its own: with another, its old disk and its new one would hold two
    /// seats of one sharing. Newcomers take the vacant seats in turn.
    pub(crate) fn seats_of(&self, to: &Committee) -> Vec<usize> {
        if let Kind::Hybrid(_) = self.kind {
            return to.indices().map_while(|node| to.seat(node)).collect();
        }
        let from = &self.epoch.committee;
        let left = from.indices().enumerate().filter(|(_, node)| to.member(*node).is_none());
        let mut vacant = left.map(|(seat, _)| seat);
        to.indices().map_while(|node| from.seat(node).or_else(|| vacant.next())).collect()
    }

    /// Returns what the hash of a number binds beside the number.
    ///
    /// For a hybrid key that is neither member nor epoch, so anybody can compare a set's holders.
    pub(crate) fn place(&self, share: &ShareId, set: usize) -> Vec<u8> {
        let mut w = Writer::new();
        match self.kind {
            Kind::Rsa(_) => share.write(&mut w),
            Kind::Hybrid(_) => {
                share.key.write(&mut w);
                share.version.write(&mut w);
            }
        }
        w.u64(set as u64);
        w.finish()
    }

    /// Returns whether these are a member's secrets.
    pub(super) fn are_of(&self, member: NodeIndex, own: &LayerSecret) -> bool {
        self.epoch.committee.seat(member).is_some_and(|seat| match &self.kind {
            Kind::Rsa(depot) => own.rsa().is_some_and(|own| depot.are_of(seat, own)),
            Kind::Hybrid(sharing) => own.hybrid().is_some_and(|own| own.is_of(sharing, seat)),
        })
    }

    /// Splits a set's secret among a generation's custodians. Returns commitments and parts.
    pub(super) fn split(
        &self,
        own: &LayerSecret,
        (share, set): (&ShareId, usize),
        generation: &Hash,
        to: &Address,
    ) -> Option<(Vec<u8>, Vec<Secret>)> {
        let (k, custodians) = (to.threshold, &to.receivers);
        let Kind::Rsa(depot) = &self.kind else {
            // All holders deal one polynomial. Nothing commits to it: a point would reveal it.
            let scope = [&generation.0[..], &self.place(share, set)].concat();
            let secret = own.hybrid()?.of_set(self.seats(set)?)?;
            return Some((Vec::new(), subsets::deposit::split(secret, k, custodians, &scope)));
        };
        let split = depot.split(own.rsa()?, set, k, custodians, &scope(generation, share))?;
        Some((split.commitments, split.parts))
    }

    /// Returns a set's secret as a part that [`Self::join`] takes alone.
    pub(super) fn whole(&self, own: &LayerSecret, set: usize) -> Option<Secret> {
        match &self.kind {
            Kind::Rsa(depot) => depot.whole(own.rsa()?, set),
            Kind::Hybrid(_) => Some(Secret::new(own.hybrid()?.of_set(self.seats(set)?)?.to_vec())),
        }
    }

    /// Returns the lengths of a split's commitments and of each part.
    pub(super) fn lengths(&self, k: Threshold) -> (usize, usize) {
        match &self.kind {
            Kind::Rsa(depot) => (depot.commitments_len(k), depot.part_len()),
            Kind::Hybrid(_) => (0, subsets::set_len(self.layout)),
        }
    }

    /// Returns whether a custodian's part fits its commitments. Of a hybrid key's part only the
    /// length can be checked; see [`super::Agreement`].
    pub(super) fn verify(
        &self,
        (set, k): (usize, Threshold),
        commitments: &[u8],
        custodian: ShareIndex,
        part: &[u8],
    ) -> bool {
        match &self.kind {
            Kind::Rsa(depot) => depot.verify(set, k, commitments, custodian, part),
            Kind::Hybrid(_) => (commitments.len(), part.len()) == self.lengths(k),
        }
    }

    /// Joins parts. Returns `None` unless they make the secret that the epoch commits to.
    pub(crate) fn join(&self, set: usize, parts: &[(ShareIndex, Secret)]) -> Option<Secret> {
        match &self.kind {
            Kind::Rsa(depot) => depot.join(set, parts),
            Kind::Hybrid(sharing) => {
                let secret = subsets::deposit::join(parts)?;
                sharing.commits_to(self.seats(set)?, &secret).then_some(secret)
            }
        }
    }

    /// Makes the secret of the member at position `at` of `to` from those of its sets.
    pub(crate) fn assemble(
        &self,
        to: &Committee,
        at: usize,
        wholes: &[Secret],
    ) -> Option<LayerSecret> {
        let seats = self.seats_of(to);
        match &self.kind {
            Kind::Rsa(depot) => depot.assemble(&seats, at, wholes).map(LayerSecret::Rsa),
            Kind::Hybrid(sharing) => {
                let mut wholes = wholes.iter();
                let seat = SeatSecret::from_sets(sharing, *seats.get(at)?, |_| wholes.next());
                seat.ok().map(LayerSecret::Hybrid)
            }
        }
    }

    /// Returns the public values for an epoch of `to`. Those of a hybrid key never change.
    pub(crate) fn words(&self, to: &Committee) -> Option<Vec<[u8; 32]>> {
        Some(match self.kind {
            Kind::Rsa(_) => {
                to_words(&self.epoch.rsa_sharing()?.reseated(&self.seats_of(to))?.to_bytes())
            }
            Kind::Hybrid(_) => to_words(self.epoch.layer_sharing()?),
        })
    }

    fn seats(&self, set: usize) -> Option<Seats> {
        self.layout.sets().nth(set)
    }
}

/// Estimates from above the bytes that an epoch's layer adds to a delivery. Each number may come
/// from sixteen custodians. At four of seven, four seats share 50 secrets with one of them.
pub(crate) fn layer_weight(epoch: &EpochPublic) -> usize {
    let Some(layout) = epoch.committee.layout() else { return 0 };
    let numbers = match epoch.rsa_public_key() {
        Some(key) => 50 * (key.size() + 160),
        None => {
            let sets = subsets::sets_of_seat(layout);
            layout.threshold() * sets * (subsets::set_len(layout) + 64)
        }
    };
    32 * epoch.commitments.len() + 16 * numbers
}
