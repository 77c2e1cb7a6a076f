//! Decides from the nodes' signed marks whether a cached key is current, and when to look it up again
//! (`docs/protocol/news.md`). Time is an argument, and only the client's monotonic clock counts.

use crate::timing::{LONGEST_NEWS_RETRY, STALE_AFTER, STALE_PAUSES};
use quorate_board::news::Mark;
use quorate_types::{KeyName, NodeIndex, StateRank};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// What the cache has of a key.
pub(super) struct Cached<'a> {
    /// The key, if the entry's name is an alias.
    pub(super) alias_of: Option<&'a KeyName>,
    pub(super) version: u32,
    pub(super) epoch: u64,
    pub(super) state: State,
    /// The members of its committee that are in the roster.
    pub(super) members: Vec<NodeIndex>,
    pub(super) threshold: usize,
}

/// What the cache has of a key's state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unasked,
    Known(StateRank),
    /// The client has no grant, and knows only the public part of the state with this rank.
    Denied(StateRank),
    /// The lookup has failed.
    Unknown,
}

/// How the questions to one node have gone.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Feed {
    /// Since when its answers have listed every change; `None` if it has never signed one.
    pub(super) since: Option<Instant>,
    /// Up to when they have.
    pub(super) until: Option<Instant>,
    pub(super) last: Outcome,
}

/// The result of a question.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Outcome {
    Answered,
    /// The node or a coordinator runs a release without news.
    Unsupported,
    #[default]
    Failed,
}

pub(super) type Feeds = BTreeMap<NodeIndex, Feed>;

/// What can be said of a cached key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// `t` members have lately signed that they hold nothing newer.
    Current,
    /// Too few members have news, so the key is looked up after each pause, on a coordinator's word.
    Polled,
    /// Fewer than `t` members have confirmed it for too long.
    Stale,
    /// It is stale, and `t` members have signed something that no lookup shows.
    Withheld,
}

/// The nodes' word on one cached key.
pub(super) struct Freshness {
    reports: BTreeMap<NodeIndex, Report>,
    /// The highest version that a node outside the committee has named.
    elsewhere: u32,
    /// The last time at which the cached values were known to be current, or not in use.
    confirmed: Instant,
    dispute: Dispute,
    /// Whether a mark has changed since the last lookup began.
    has_news: bool,
    looked_up: Instant,
    /// The lookups since the last news.
    lookups: u32,
    pub(super) is_due: bool,
    pub(super) verdict: Verdict,
}

struct Report {
    mark: Mark,
    /// When the question was sent, which is before the node signed.
    asked: Instant,
}

/// Whether so many members sign something newer that fewer than `t` agree with the cache.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dispute {
    None,
    /// Since this time, callers wait for a lookup.
    Open(Instant),
    /// A lookup has not settled it, so callers use what there is.
    Tried,
}

impl Cached<'_> {
    /// Returns whether too few members are left to confirm the entry, as after a recovery.
    fn is_orphaned(&self) -> bool {
        self.members.len() < self.threshold
    }

    /// Returns whether a member signs something that changes what callers are told.
    fn misses(&self, mark: &Mark) -> bool {
        let misses_state = match self.state {
            State::Unasked => false,
            // An alias has no state of its own.
            State::Known(rank) => !mark.is_own || (self.alias_of.is_none() && mark.state > rank),
            State::Denied(rank) => mark.is_own || mark.state > rank,
            State::Unknown => true,
        };
        let has_moved = self.alias_of.is_some() && self.alias_of != mark.alias_of.as_ref();
        misses_state || has_moved || mark.version > self.version
    }

    /// Like [`Self::misses`], also for a later epoch, which requests would follow by themselves.
    fn lags(&self, mark: &Mark) -> bool {
        self.misses(mark) || (mark.version, mark.epoch) > (self.version, self.epoch)
    }

    /// Like [`Self::lags`], also for something older. Operators can void versions and revisions.
    fn differs(&self, mark: &Mark) -> bool {
        self.lags(mark) || self.contradicts(mark)
    }

    /// Like [`Self::differs`], whatever the epoch.
    fn contradicts(&self, mark: &Mark) -> bool {
        let is_other = matches!(self.state, State::Known(rank) if rank != mark.state);
        self.misses(mark) || mark.version != self.version || (is_other && self.alias_of.is_none())
    }
}

impl Freshness {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            reports: BTreeMap::new(),
            elsewhere: 0,
            confirmed: now,
            dispute: Dispute::None,
            has_news: false,
            looked_up: now,
            lookups: 0,
            is_due: false,
            verdict: Verdict::Current,
        }
    }

    /// Returns a member's last mark.
    pub(super) fn mark(&self, node: NodeIndex) -> Option<&Mark> {
        self.reports.get(&node).map(|report| &report.mark)
    }

    /// Returns whether a member would list the next change of the key without being asked for it.
    pub(super) fn is_followed(&self, node: NodeIndex, feed: &Feed) -> bool {
        self.reports.get(&node).is_some_and(|report| report.is_followed(feed))
    }

    /// Notes a signed mark.
    pub(super) fn note(&mut self, cached: &Cached<'_>, node: NodeIndex, mark: Mark, at: Instant) {
        let is_news = if cached.members.contains(&node) {
            let is_news = match self.mark(node) {
                Some(earlier) => *earlier != mark && cached.differs(&mark),
                None => cached.lags(&mark),
            };
            self.reports.insert(node, Report { mark, asked: at });
            is_news
        } else {
            // A rotation can give a key another committee, and so does a recovery.
            let is_news = mark.version > cached.version
                || (cached.is_orphaned() && mark.epoch > cached.epoch);
            self.elsewhere = self.elsewhere.max(mark.version);
            is_news
        };
        if is_news {
            (self.has_news, self.lookups) = (true, 0);
        }
    }

    /// Returns whether callers must wait for a lookup.
    pub(super) fn is_outdated(&self) -> bool {
        matches!(self.dispute, Dispute::Open(_))
    }

    pub(super) fn is_disputed(&self) -> bool {
        self.dispute != Dispute::None
    }

    /// Returns whether the cached values were known to be current less than `age` ago, and no member
    /// has disputed them since.
    pub(super) fn is_confirmed_within(&self, age: Duration, now: Instant) -> bool {
        !self.is_disputed() && now.duration_since(self.confirmed) < age
    }

    /// Returns whether `t` members sign something newer, so that an honest one is among them.
    pub(super) fn is_behind(&self, cached: &Cached<'_>) -> bool {
        self.count(|mark| cached.misses(mark)) >= cached.threshold
    }

    /// Returns the latest epoch that a member signs, if the entry is confirmed and lacks nothing else.
    pub(super) fn later_epoch(&self, cached: &Cached<'_>) -> Option<u64> {
        let agrees = self.verdict == Verdict::Current
            && !self.is_disputed()
            && self.elsewhere <= cached.version
            && self.count(|mark| cached.contradicts(mark)) == 0;
        let latest = self.reports.values().map(|report| report.mark.epoch).max()?;
        (agrees && latest > cached.epoch).then_some(latest)
    }

    /// Returns a value by which the most urgent lookup sorts first.
    pub(super) fn turn(&self) -> (bool, Instant) {
        (!self.is_outdated(), self.looked_up)
    }

    pub(super) fn begin_lookup(&mut self) {
        (self.has_news, self.is_due) = (false, false);
    }

    /// Notes that a lookup has ended, or has taken too long for its callers.
    pub(super) fn end_lookup(&mut self, begun: Instant, now: Instant) {
        if matches!(self.dispute, Dispute::Open(since) if since <= begun) {
            self.dispute = Dispute::Tried;
        }
        self.end_move(now);
    }

    /// Notes the end of a lookup that has asked only for an epoch, and so settles no dispute.
    pub(super) fn end_move(&mut self, now: Instant) {
        (self.looked_up, self.lookups) = (now, self.lookups.saturating_add(1));
        self.is_due = self.has_news || self.is_outdated();
    }

    /// Brings the verdict up to date, and decides whether a lookup is due.
    pub(super) fn review(
        &mut self,
        cached: &Cached<'_>,
        feeds: &Feeds,
        pause: Duration,
        now: Instant,
    ) {
        self.reports.retain(|node, _| cached.members.contains(node));
        let agreeing = self.reports.iter().filter(|(_, report)| !cached.misses(&report.mark));
        let mut times: Vec<Instant> =
            agreeing.map(|(node, report)| report.holds_until(feeds.get(node))).collect();
        times.sort_unstable();
        let quorum = times.len().checked_sub(cached.threshold).and_then(|at| times.get(at));
        self.dispute = match self.dispute {
            _ if quorum.is_some() || times.len() == self.reports.len() => Dispute::None,
            Dispute::None => Dispute::Open(now),
            dispute => dispute,
        };
        let feeds = || cached.members.iter().filter_map(|node| feeds.get(node));
        let count = |outcome| feeds().filter(|feed| feed.last == outcome).count();
        let is_polled =
            count(Outcome::Unsupported) > 0 && count(Outcome::Answered) < cached.threshold;
        // A coordinator must not hide its silence behind the claim that a node has lost the call.
        let is_excused = is_polled
            && feeds().any(|feed| feed.last == Outcome::Unsupported && feed.since.is_none());
        self.confirmed = match quorum {
            _ if is_excused || self.is_outdated() => now,
            Some(time) => self.confirmed.max(*time),
            None => self.confirmed,
        };
        let is_late = now.duration_since(self.confirmed) >= stale_after(pause);
        self.verdict = match is_late {
            true if self.is_behind(cached) => Verdict::Withheld,
            true => Verdict::Stale,
            false if is_polled => Verdict::Polled,
            false => Verdict::Current,
        };
        let wait = if is_polled || self.is_disputed() || cached.state == State::Unknown {
            Some(pause)
        } else {
            self.retry(cached, pause)
        };
        let has_waited = wait.is_some_and(|wait| now.duration_since(self.looked_up) >= wait);
        self.is_due = self.has_news || self.is_outdated() || has_waited;
    }

    /// Returns the pause between lookups for what too few nodes claim, or what is not urgent. It
    /// doubles, since a liar can claim anything for ever.
    fn retry(&self, cached: &Cached<'_>, pause: Duration) -> Option<Duration> {
        let is_open = self.elsewhere > cached.version
            || cached.is_orphaned()
            || self.count(|mark| cached.lags(mark)) > 0
            || self.count(|mark| cached.differs(mark)) >= cached.threshold;
        // New members list their changes under the key's own name, so an alias gets no news.
        let is_unheard = cached.is_orphaned() && cached.alias_of.is_some();
        let longest = if is_unheard { STALE_AFTER } else { LONGEST_NEWS_RETRY };
        is_open.then(|| (pause * (1_u32 << self.lookups.min(20))).min(longest))
    }

    fn count(&self, is_meant: impl Fn(&Mark) -> bool) -> usize {
        self.reports.values().filter(|report| is_meant(&report.mark)).count()
    }
}

impl Report {
    /// Nodes list only keys that the client may use, and only by their own names.
    fn is_followed(&self, feed: &Feed) -> bool {
        self.mark.is_own
            && self.mark.alias_of.is_none()
            && feed.since.is_some_and(|since| since <= self.asked)
    }

    /// Returns the last time at which the node is known to have had this mark.
    fn holds_until(&self, feed: Option<&Feed>) -> Instant {
        let until = feed.filter(|feed| self.is_followed(feed)).and_then(|feed| feed.until);
        until.map_or(self.asked, |until| until.max(self.asked))
    }
}

/// Returns the time without a confirmation after which a key is stale.
pub(super) fn stale_after(pause: Duration) -> Duration {
    STALE_AFTER.max(STALE_PAUSES * pause)
}

#[cfg(test)]
mod tests;
