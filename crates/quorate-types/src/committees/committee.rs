//! Committees: the nodes that share a key, with the threshold.

use crate::{
    committees::{
        layer::{Layer, LayerError, MAX_LAYERED_COMMITTEE},
        seating::Seating,
    },
    encoding::codec::{CodecError, Part, Reader, Writer, ascending},
    ids::NodeIndex,
};
use quorate_crypto::{IndexError, MAX_COMMITTEE, PublicKey, Threshold, rsa::Layout};
use thiserror::Error;

/// Set in the encoded threshold if a layer follows. Programs that know no layers refuse such a
/// threshold, so they never take the carrier for the key.
const HAS_LAYER: u16 = 0x8000;

/// The reason for which a set of nodes is not a valid committee.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CommitteeError {
    /// The threshold does not fit the size.
    #[error(transparent)]
    Threshold(#[from] IndexError),
    /// Two members have the same index or the same identity.
    #[error("node {0} occurs twice in the committee (by index or identity key)")]
    Duplicate(NodeIndex),
    /// The committee has more members than a message can list.
    #[error("a committee has at most {MAX_COMMITTEE} members, got {0}")]
    TooLarge(usize),
}

/// A member of a committee. It contains the identity key, so that a node which gets the same index
/// later does not become a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// The node's index, which is the x-coordinate of its share.
    pub index: NodeIndex,
    /// The node's identity key.
    pub identity: PublicKey,
}

impl Part for Member {
    fn write(&self, w: &mut Writer) {
        self.index.write(w);
        self.identity.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { index: Part::read(r)?, identity: Part::read(r)? })
    }
}

/// The nodes that share a key, with the threshold. Members are sorted by index; indices and
/// identities are unique.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Committee {
    members: Vec<Member>,
    threshold: Threshold,
    layer: Option<Layer>,
}

impl Committee {
    /// Returns a committee with these members in any sequence.
    ///
    /// # Errors
    /// [`CommitteeError`] for duplicates and for a threshold outside `2..=n`.
    pub fn new(mut members: Vec<Member>, threshold: u16) -> Result<Self, CommitteeError> {
        if members.len() > MAX_COMMITTEE {
            return Err(CommitteeError::TooLarge(members.len()));
        }
        let threshold = Threshold::new(threshold, members.len())?;
        // The sequence is part of the encoding, so equal committees must have equal ones.
        members.sort_by_key(|m| m.index);

        for (at, m) in members.iter().enumerate() {
            // An identity under two indices would hold two shares and lower the real threshold.
            if members[..at]
                .iter()
                .any(|other| other.identity == m.identity || other.index == m.index)
            {
                return Err(CommitteeError::Duplicate(m.index));
            }
        }
        Ok(Self { members, threshold, layer: None })
    }

    /// Returns the same members and threshold with this layer, or without any.
    ///
    /// # Errors
    /// [`LayerError`] if the committee does not fit the layer.
    pub fn with_layer(self, layer: Option<Layer>) -> Result<Self, LayerError> {
        if let Some(Layer::Hybrid(seating)) = &layer {
            self.check_hybrid_size()?;
            seating.check_members(&self.members)?;
        }
        if layer.is_some() && self.size() > MAX_LAYERED_COMMITTEE {
            return Err(LayerError::TooManyNodes(self.size()));
        }
        Ok(Self { layer, ..self })
    }

    /// Returns the same members and threshold without any layer.
    #[must_use]
    pub fn without_layer(self) -> Self {
        Self { layer: None, ..self }
    }

    /// Returns the same members and threshold as the committee of a new hybrid version.
    ///
    /// # Errors
    /// [`LayerError::HybridSize`].
    pub fn into_hybrid(self) -> Result<Self, LayerError> {
        self.seated_after(&Seating::default())
    }

    /// Returns the same members and threshold as the next committee of `earlier`'s key version,
    /// with its layer.
    ///
    /// # Errors
    /// [`LayerError`] if that version cannot move to these members.
    pub fn continuing(self, earlier: &Self) -> Result<Self, LayerError> {
        let Some(seating) = earlier.seating() else {
            return self.with_layer(earlier.layer.clone());
        };
        if !self.has_shape_of(earlier) {
            return Err(LayerError::Reshaped { t: earlier.threshold.get(), n: earlier.size() });
        }
        self.seated_after(seating)
    }

    /// Returns whether a key version that `earlier` has held may move to this committee.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        match self.seating().zip(earlier.seating()) {
            Some((now, before)) => self.has_shape_of(earlier) && now.contains(before),
            None => self.layer == earlier.layer,
        }
    }

    /// Returns all holders of a hybrid version's seats; `None` for other keys.
    #[must_use]
    pub fn seating(&self) -> Option<&Seating> {
        if let Some(Layer::Hybrid(seating)) = &self.layer { Some(seating) } else { None }
    }

    fn seated_after(self, earlier: &Seating) -> Result<Self, LayerError> {
        self.check_hybrid_size()?;
        let seating = earlier.extended(&self.members)?;
        self.with_layer(Some(Layer::Hybrid(seating)))
    }

    fn has_shape_of(&self, other: &Self) -> bool {
        (self.threshold, self.size()) == (other.threshold, other.size())
    }

    /// With `t = n` no two nodes share a set, so nothing would reveal a wrong value.
    fn check_hybrid_size(&self) -> Result<(), LayerError> {
        let (t, n) = (self.threshold.get(), self.size());
        let fits = usize::from(t) < n && n <= MAX_LAYERED_COMMITTEE;
        if fits { Ok(()) } else { Err(LayerError::HybridSize { t, n }) }
    }

    /// Returns the layer that the members share on top of the key, if they do.
    #[must_use]
    pub fn layer(&self) -> Option<&Layer> {
        self.layer.as_ref()
    }

    /// Returns the assignment of a layer's pieces to seats, if the committee has a layer.
    #[must_use]
    pub fn layout(&self) -> Option<Layout> {
        self.layer.as_ref().and_then(|_| Layout::new(self.threshold.as_usize(), self.size()).ok())
    }

    /// Returns the seat by which a member gets its secrets of a layer. Unless the key is hybrid,
    /// that is its position in [`Self::members`].
    #[must_use]
    pub fn seat(&self, index: NodeIndex) -> Option<usize> {
        let at = self.position(index)?;
        self.seating().map_or(Some(at), |seating| seating.seat(&self.members[at]))
    }

    fn position(&self, index: NodeIndex) -> Option<usize> {
        self.members.binary_search_by_key(&index, |m| m.index).ok()
    }

    /// Returns the number `n` of members.
    #[must_use]
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Returns the threshold `t`.
    #[must_use]
    pub fn threshold(&self) -> Threshold {
        self.threshold
    }

    /// Returns the members by ascending index.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the members' indices in ascending sequence.
    pub fn indices(&self) -> impl Iterator<Item = NodeIndex> + '_ {
        self.members.iter().map(|m| m.index)
    }

    /// Returns the member with this index.
    #[must_use]
    pub fn member(&self, index: NodeIndex) -> Option<&Member> {
        self.position(index).map(|at| &self.members[at])
    }

    /// Returns the smallest `q` that an order may state: `⌈(n + t) / 2⌉`. With it no epoch number
    /// has two certified bundles, as long as at most `t − 1` members lie.
    #[must_use]
    pub fn least_q(&self) -> u16 {
        // Two sets of q members overlap in at least 2q − n ≥ t of them, so one honest member would
        // have signed both.
        let sum = self.size() + self.threshold.as_usize();
        u16::try_from(sum.div_ceil(2)).unwrap_or(u16::MAX)
    }
}

impl Part for Committee {
    fn write(&self, w: &mut Writer) {
        w.list(&self.members);
        match &self.layer {
            None => w.u16(self.threshold.get()),
            Some(layer) => {
                w.u16(self.threshold.get() | HAS_LAYER);
                layer.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let members: Vec<Member> = r.list(MAX_COMMITTEE, "committee")?;
        // `new` would sort the members, and so hide a second encoding.
        ascending(&members, "committee", |m| m.index)?;
        let t = r.u16("threshold")?;
        let committee =
            Self::new(members, t & !HAS_LAYER).map_err(|e| CodecError::invalid("committee", e))?;
        let layer = (t & HAS_LAYER != 0).then(|| Layer::read(r)).transpose()?;
        committee.with_layer(layer).map_err(|e| CodecError::invalid("committee", e))
    }
}
