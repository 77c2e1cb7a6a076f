//! One key in the cache.

use super::{
    Miss,
    freshness::{Cached, Feeds, Freshness, State, Verdict},
};
use crate::{key::Key, timing::GRANT_CHECK};
use quorate_board::news::Mark;
use quorate_types::{
    Cluster, KeyName, KeyVersion, Millis, NodeIndex, SetAccess, SetKeyState, StateRank,
};
use std::time::{Duration, Instant};

pub(super) struct CachedKey {
    pub(super) newest: Key,
    /// Fetched only for the keys whose state a caller asks about. A failure is kept until the next
    /// refresh, so that not every request waits for a cluster that is away.
    pub(super) state: Option<Result<SetKeyState, Miss>>,
    /// The rank of the state that the members have signed, if the client has no grant.
    pub(super) public_rank: StateRank,
    pub(super) last_used: Instant,
    pub(super) freshness: Freshness,
    /// Whether the last lookup has failed for more than an outage. Each caller then repeats it,
    /// and sees the reason.
    pub(super) is_refused: bool,
    pub(super) grant_end: Option<Millis>,
    /// When the grants are to be read, if they may have another end.
    pub(super) grant_due: Option<Instant>,
    pub(super) grant_checked: Option<Instant>,
}

/// The parts of an entry by which a request can be refused. Not a stable interface.
#[doc(hidden)]
pub struct View {
    key: (KeyName, KeyVersion),
    state: State,
}

impl CachedKey {
    pub(super) fn new(newest: Key) -> Self {
        let now = Instant::now();
        Self {
            grant_due: is_born_with_end(&newest).then_some(now),
            newest,
            state: None,
            public_rank: Mark::BLANK.state,
            last_used: now,
            freshness: Freshness::new(now),
            is_refused: false,
            grant_end: None,
            grant_checked: None,
        }
    }

    /// Takes another version or epoch, or another key for an alias.
    pub(super) fn replace(&mut self, key: Key) {
        let is_other = (key.name(), key.version()) != (self.newest.name(), self.newest.version());
        if is_other && (self.grant_end.is_some() || is_born_with_end(&key)) {
            self.grant_due = Some(Instant::now());
        }
        self.newest = key;
    }

    /// Keeps a state, unless a slow lookup brings it after a later one.
    pub(super) fn remember(&mut self, state: SetKeyState) {
        let known = self.state.as_ref().and_then(|known| known.as_ref().ok());
        if known.is_none_or(|known| known.revision <= state.revision) {
            self.state = Some(Ok(state));
        }
    }

    /// Returns whether a caller may use the entry without a lookup.
    pub(super) fn is_usable(&self) -> bool {
        !self.is_refused && !self.freshness.is_outdated()
    }

    pub(super) fn view(&self) -> View {
        let key = (self.newest.name().clone(), self.newest.version());
        View { key, state: self.described_state() }
    }

    fn described_state(&self) -> State {
        match &self.state {
            None => State::Unasked,
            Some(Ok(state)) => State::Known(state.rank()),
            Some(Err(miss)) if miss.is_denial() => State::Denied(self.public_rank),
            Some(Err(_)) => State::Unknown,
        }
    }

    /// Returns whether the entry has a key or a state that a view lacks.
    pub(super) fn has_changed_from(&self, seen: &View) -> bool {
        let View { key, state } = self.view();
        let has_new_state =
            matches!(state, State::Known(_)) && ![State::Unasked, state].contains(&seen.state);
        !self.is_refused && (key != seen.key || has_new_state)
    }

    /// Returns `None` for an entry that no caller gets.
    pub(super) fn verdict(&self) -> Option<Verdict> {
        (!self.is_refused).then_some(self.freshness.verdict)
    }

    /// Notes a node's signed mark. `name` is the one under which the entry is cached.
    pub(super) fn note(
        &mut self,
        name: &str,
        cluster: &Cluster,
        node: NodeIndex,
        mark: Mark,
        asked: Instant,
    ) {
        let cached = describe(&self.newest, self.described_state(), name, cluster);
        let earlier = self.freshness.mark(node).map_or(0, |earlier| earlier.access);
        if cached.members.contains(&node) && mark.is_own && mark.access != earlier {
            self.grant_due = Some(asked);
        }
        self.freshness.note(&cached, node, mark, asked);
    }

    pub(super) fn review(&mut self, name: &str, cluster: &Cluster, feeds: &Feeds, pause: Duration) {
        let cached = describe(&self.newest, self.described_state(), name, cluster);
        let now = Instant::now();
        self.freshness.review(&cached, feeds, pause, now);
        if self.freshness.verdict == Verdict::Polled {
            self.grant_due.get_or_insert(self.grant_checked.map_or(now, |at| at + GRANT_CHECK));
        }
    }

    /// Returns the epoch to which the shares have moved, if nothing else has changed.
    pub(super) fn later_epoch(&self, name: &str, cluster: &Cluster) -> Option<u64> {
        self.freshness.later_epoch(&describe(&self.newest, self.described_state(), name, cluster))
    }

    /// Returns whether `t` members sign something that the entry lacks.
    pub(super) fn is_behind(&self, name: &str, cluster: &Cluster) -> bool {
        self.freshness.is_behind(&describe(&self.newest, self.described_state(), name, cluster))
    }
}

fn describe<'a>(key: &'a Key, state: State, name: &str, cluster: &Cluster) -> Cached<'a> {
    let committee = &key.public().committee;
    // A node that has replaced a member has none of its records.
    let members = committee.members().iter().filter(|m| cluster.names(m.index, &m.identity));
    Cached {
        alias_of: Some(key.name()).filter(|own| own.as_str() != name),
        version: key.version().get(),
        epoch: key.public().epoch.number,
        state,
        members: members.map(|member| member.index).collect(),
        threshold: committee.threshold().as_usize(),
    }
}

/// Returns whether the order that created a version gives any grant an end.
fn is_born_with_end(key: &Key) -> bool {
    let access = SetAccess::initial(key.ordered(), key.verified().order().order().issued_at);
    access.grants.iter().any(|grant| grant.until.is_some())
}
