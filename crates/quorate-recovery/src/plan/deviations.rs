//! The ways in which a plan's committees differ from what operators may expect.

use super::Plan;
use crate::survey::VersionId;
use quorate_types::{Committee, Terms};

/// A committee of a version whose threshold or nodes are not those that the plan gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deviation {
    /// The key and the version.
    pub version: VersionId,
    /// The plan's committee.
    pub planned: Committee,
    /// The other one.
    pub other: Committee,
    /// Where that comes from.
    pub origin: Origin,
}

/// The origin of a committee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The newest applied order, which the saved shares or the new nodes cannot follow.
    Ordered,
    /// The newest epoch, before a reshare that the plan finishes.
    Held,
    /// A later order that may have waited, was vetoed, or was never submitted.
    Signed,
}

impl Plan {
    /// Compares the committee of each move. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn deviations(&self) -> Vec<Deviation> {
        let mut found = Vec::new();
        for to in self.moves.iter().filter_map(|order| Terms::from_action(&order.action)) {
            let id = (to.name.clone(), to.version);
            let version = &self.survey.versions()[&id];
            let signed = self.survey.later_reshare(version, |_| true);
            let signed = signed.as_ref().and_then(|order| Terms::from_action(&order.action));
            let mut seen = vec![to.committee];
            for (origin, other) in [
                (Origin::Ordered, version.terms().committee),
                (Origin::Held, &version.newest().public().committee),
                (Origin::Signed, signed.map_or(to.committee, |terms| terms.committee)),
            ] {
                let is_alike = |known: &&Committee| {
                    known.threshold() == other.threshold() && known.indices().eq(other.indices())
                };
                if !seen.iter().any(is_alike) {
                    seen.push(other);
                    let (planned, other) = (to.committee.clone(), other.clone());
                    found.push(Deviation { version: id.clone(), planned, other, origin });
                }
            }
        }
        found
    }
}
