//! Finds a fork of rosters, and drafts the roster that ends it.

use super::{RosterChangeError, RosterDraft, SealState, link};
use crate::{draft::Admin, read::Branch};
use quorate_types::Fork;
use std::sync::Arc;

/// Two roster chains that contradict each other.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RosterFork<'a> {
    /// The side whose roster has the hash `split.here`.
    pub here: &'a Branch,
    /// The side whose roster has the hash `split.there`.
    pub there: &'a Branch,
    /// The version in which they split.
    pub split: Fork,
}

impl<'a> RosterFork<'a> {
    /// Finds the forks among [the nodes' branches](crate::Operator::branches), each from both sides.
    pub fn among(branches: &'a [Branch]) -> impl Iterator<Item = Self> {
        let pairs = branches.iter().flat_map(|one| branches.iter().map(move |other| (one, other)));
        pairs.filter_map(|(here, there)| {
            Some(Self { here, there, split: here.cluster.fork(&there.cluster)? })
        })
    }
}

impl Admin<'_> {
    /// Drafts the roster that ends a fork in favour of the roster whose hash begins with `stays`.
    /// Operators of both sides must sign it. Orders given under the other side become invalid.
    ///
    /// # Errors
    /// [`RosterChangeError::UnknownSide`]; [`RosterChangeError::Invalid`] if several sides match.
    pub async fn resolve_roster_fork(&self, stays: &str) -> Result<RosterDraft, RosterChangeError> {
        let branches = self.operator.branches().await?;
        let prefix = stays.to_lowercase();
        let mut matching = RosterFork::among(&branches)
            .filter(|fork| fork.split.here.to_string().starts_with(&prefix));
        let RosterFork { here, there, split } =
            matching.next().ok_or_else(|| RosterChangeError::UnknownSide(stays.to_owned()))?;
        // The other side's orders become invalid, so the choice must not be a guess.
        if matching.any(|other| other.split.here != split.here) {
            let rule = format!("several sides begin with {stays:?}; give more digits");
            return Err(RosterChangeError::Invalid(rule));
        }
        self.require_operator()?;
        // The resolving roster extends the chain of the side that stays.
        let mut roster = here.cluster.roster().clone();
        link(&mut roster, &here.cluster, self.now())?;
        let (follows, roster) = (Arc::new(here.cluster.clone()), roster.without(&split.there));
        let discarded = (split.version..).map_while(|version| there.cluster.at(version));
        let discarded = discarded.map(|(roster, _)| roster.clone()).collect();
        Ok(RosterDraft { discarded, ..RosterDraft::new(follows, roster, SealState::NotNeeded) })
    }
}
