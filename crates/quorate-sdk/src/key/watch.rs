//! What a client knows about the retired versions of one key, and the age of that knowledge.
//!
//! No node sees an encryption or a verification under a public key, so only the client can refuse it.
//! All handles of a key share one [`Watch`], which every look-up and a background task keep current.

use super::Key;
use crate::{
    error::{Error, deletion::Deletion},
    timing::{STATE_LIFETIME, STATE_OVERDUE, STATE_RENEWAL, STATE_STORING},
};
use quorate_board::retirement::public_part;
use quorate_host::sync;
use quorate_recovery::is_hold_revision;
use quorate_rpc::Fault;
use quorate_types::{Disabled, KeyName, KeyVersion, Millis, SetKeyState};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// A client's knowledge about one key.
#[derive(Debug)]
pub(crate) struct Watch {
    pub(crate) name: KeyName,
    clock: fn() -> Millis,
    known: Mutex<Known>,
    /// Held during a renewal, so that concurrent callers wait for the same one.
    pub(crate) turn: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Known {
    /// The public part of the key's state.
    state: SetKeyState,
    /// When that state has arrived.
    learned: Option<Instant>,
    /// When enough nodes have last shown it.
    confirmed: Option<Moment>,
    destruction: Destruction,
    obstacle: Option<Obstacle>,
    /// The versions that were handed out, by their public keys. A recovery can reuse a number.
    versions: BTreeMap<[u8; 32], Version>,
    /// What the home has of this knowledge; `None` until it is read.
    stored: Option<Stored>,
    /// Whether a handle was made from knowledge that is due. Servers make one for each request.
    is_wanted: bool,
    /// The end of the last renewal, and the pause after it.
    rest: Option<(Moment, Duration)>,
}

#[derive(Debug)]
struct Version {
    key: Key,
    /// A version was not retired when it was ordered, so that counts as its first confirmation.
    ordered: Moment,
    is_void: bool,
}

#[derive(Debug)]
struct Stored {
    state: SetKeyState,
    confirmed: Option<Millis>,
}

/// The nodes' signed reports of what they have destroyed.
#[derive(Debug, Default)]
pub(crate) struct Destruction {
    /// At most one for each node.
    pub(crate) reports: Vec<Disabled>,
    /// The size of the roster.
    pub(crate) nodes: usize,
}

/// The reason for which a cluster that answers has not shown a key's state.
#[derive(Clone, Debug)]
pub(crate) enum Obstacle {
    /// The client is unknown or revoked, the key is another tenant's, or the servers are too old.
    Denied,
    /// Its pin cannot be read or written, with this error.
    Unverified(String),
}

/// Why nodes refuse a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Retired {
    /// A recovery has disabled the key until operators confirm it.
    Held,
    Disabled,
    Deleted(Deletion),
}

/// A time by both clocks. The monotonic one stands still while a machine is suspended, and the time of
/// day can be set back, so the greater age counts.
#[derive(Clone, Copy, Debug)]
struct Moment {
    wall: Millis,
    noted: Instant,
    age_when_noted: Duration,
}

impl Watch {
    pub(crate) fn new(name: KeyName, clock: fn() -> Millis) -> Self {
        let known = Known {
            state: SetKeyState::initial(name.clone()),
            learned: None,
            confirmed: None,
            destruction: Destruction::default(),
            obstacle: None,
            versions: BTreeMap::new(),
            stored: None,
            is_wanted: false,
            rest: None,
        };
        Self { name, clock, known: Mutex::new(known), turn: tokio::sync::Mutex::default() }
    }

    /// Returns the public part of the last known state.
    pub(crate) fn state(&self) -> SetKeyState {
        self.known().state.clone()
    }

    /// Returns why a version is retired, if it is known to be.
    pub(crate) fn retired(&self, version: KeyVersion) -> Option<Retired> {
        self.known().retired(version, self.clock)
    }

    /// Refuses a version of which the client cannot tell whether it is retired.
    pub(crate) fn check_knowledge(&self, public_key: &[u8; 32]) -> Result<(), Error> {
        let (known, name) = (self.known(), &self.name);
        let Some(version) = known.versions.get(public_key) else { return Ok(()) };
        if version.is_void {
            return Err(Error::void_version(name, version.key.version()));
        }
        match &known.obstacle {
            Some(Obstacle::Denied) => {
                let text = format!(
                    "does not tell this client whether key {name} is disabled or deleted: the client \
                     is revoked or may not see the key, or the servers need an upgrade"
                );
                return Err(Error::party("the cluster", Fault::denied(text)));
            }
            Some(Obstacle::Unverified(error)) => {
                let offence = format!("of the state of key {name} is unusable: {error}");
                return Err(Error::coordinator("the pin file", offence));
            }
            None => {}
        }
        if known.age(version, (self.clock)()) < STATE_LIFETIME {
            return Ok(());
        }
        let text = format!(
            "has not confirmed within three days that key {name} is still enabled; check the \
             connection and this machine's clock, or use the exported public key offline"
        );
        Err(Error::party("the cluster", Fault::unavailable(text)))
    }

    /// Returns whether an answer to a question from the time `asked` ranks below what this client or its
    /// home (`stored`) knew by then. A state among `pinned` does not count: its order has guarded it.
    pub(crate) fn is_rollback(
        &self,
        shown: &SetKeyState,
        asked: Instant,
        stored: Option<(SetKeyState, Millis)>,
        pinned: &[SetKeyState],
    ) -> bool {
        let known = self.known();
        let own = known.learned.is_none_or(|at| at <= asked).then_some(&known.state);
        let stored = stored.filter(|(_, at)| known.confirmed.is_none_or(|own| own.wall < *at));
        let mut seen = own.into_iter().chain(stored.as_ref().map(|(state, _)| state));
        seen.any(|seen| shown.rank() < seen.rank() && !pinned.contains(seen))
    }

    /// Takes a state that the cluster has shown in answer to a question from the time `asked`. Unless
    /// `t` members have signed it, the caller first rules out [a rollback](Self::is_rollback).
    pub(crate) fn learn(&self, state: &SetKeyState, asked: Instant, is_confirmed: bool) {
        let mut known = self.known();
        // Operators can void a revision, so a lower one may be the truth, unless its answer was overtaken.
        if state.rank() < known.state.rank() && known.learned.is_some_and(|at| at > asked) {
            return;
        }
        (known.state, known.learned) = (public_part(state), Some(Instant::now()));
        known.obstacle = None;
        if is_confirmed {
            let now = (self.clock)();
            known.confirmed = Some(Moment::new(now, now));
        }
    }

    /// Takes a state of unknown age, unless a later one is known.
    pub(crate) fn recall(&self, state: &SetKeyState) {
        let mut known = self.known();
        if known.state.rank() < state.rank() {
            (known.state, known.learned) = (public_part(state), Some(Instant::now()));
        }
    }

    pub(crate) fn note_destruction(&self, destruction: Destruction) {
        self.known().destruction = destruction;
    }

    pub(crate) fn note_obstacle(&self, obstacle: Obstacle) {
        self.known().obstacle = Some(obstacle);
    }

    pub(crate) fn note_void(&self, key: &Key) {
        if let Some(version) = self.known().versions.get_mut(key.public_key()) {
            version.is_void = true;
        }
    }

    /// Notes that a handle of this version is handed out.
    pub(crate) fn follow(&self, key: &Key) {
        let (mut known, now) = (self.known(), (self.clock)());
        known.versions.entry(*key.public_key()).or_insert_with(|| Version {
            key: key.clone().unwatched(),
            ordered: Moment::new(key.verified().order().order().issued_at, now),
            is_void: false,
        });
        let is_old = known.age(&known.versions[key.public_key()], now) >= STATE_RENEWAL;
        let is_due = is_old || known.obstacle.is_some();
        known.is_wanted |= is_due;
    }

    /// Returns the versions that were handed out and are not void, ascending.
    pub(crate) fn versions(&self) -> Vec<Key> {
        let known = self.known();
        let mut keys = Vec::from_iter(known.live_versions().map(|version| version.key.clone()));
        keys.sort_by_key(Key::version);
        keys
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.known().learned.is_some_and(|at| at.elapsed() < STATE_RENEWAL)
    }

    pub(crate) fn has_read_home(&self) -> bool {
        self.known().stored.is_some()
    }

    /// Takes what an earlier process has stored: a state, and the time of its confirmation.
    pub(crate) fn restore(&self, stored: Option<(SetKeyState, Millis)>) {
        let (state, confirmed) = stored.unzip();
        let state = state.unwrap_or_else(|| SetKeyState::initial(self.name.clone()));
        let mut known = self.known();
        if known.confirmed.is_none() {
            known.confirmed = confirmed.map(|at| Moment::new(at, (self.clock)()));
            if known.state.rank() < state.rank() {
                known.state = state.clone();
            }
        }
        known.stored = Some(Stored { state, confirmed });
    }

    /// Returns the state and the time to store, if the home lags behind. They then count as stored.
    pub(crate) fn take_unstored(&self, key: &Key) -> Option<(SetKeyState, Millis)> {
        let mut known = self.known();
        let (confirmed, stored) = (known.confirmed?.wall, known.stored.as_ref()?);
        // A write is durable and so slow, which not every command should wait for.
        let before = stored.confirmed.unwrap_or(key.verified().order().order().issued_at);
        if stored.state == known.state && distance(before, confirmed) < STATE_STORING {
            return None;
        }
        let state = known.state.clone();
        known.stored = Some(Stored { state: state.clone(), confirmed: Some(confirmed) });
        Some((state, confirmed))
    }

    /// Returns whether the background task should ask the cluster.
    pub(crate) fn is_due(&self, has_handles: bool) -> bool {
        let (known, now) = (self.known(), (self.clock)());
        if !(has_handles || known.is_wanted) || known.is_resting(now) {
            return false;
        }
        known.obstacle.is_some()
            || known.live_versions().any(|version| known.age(version, now) >= STATE_RENEWAL)
    }

    /// Returns whether a call that can wait should ask the cluster before it uses a version.
    pub(crate) fn is_overdue(&self, key: &Key) -> bool {
        let known = self.known();
        let Some(version) = known.versions.get(key.public_key()) else { return false };
        // Only the nodes' receipts tell whether a deletion has been carried out.
        let lacks_receipts = matches!(
            known.retired(key.version(), self.clock),
            Some(Retired::Deleted(deletion)) if deletion.lacks_receipts()
        );
        let now = (self.clock)();
        let age = known.age(version, now);
        // A call that would fail anyway loses nothing by waiting.
        age >= STATE_LIFETIME
            || (!known.is_resting(now) && (lacks_receipts || age >= STATE_OVERDUE))
    }

    /// Notes the end of a renewal, after which none is due for `pause`.
    pub(crate) fn rest(&self, pause: Duration) {
        let (mut known, now) = (self.known(), (self.clock)());
        (known.is_wanted, known.rest) = (false, Some((Moment::new(now, now), pause)));
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        sync::lock(&self.known)
    }
}

impl Known {
    fn retired(&self, version: KeyVersion, clock: fn() -> Millis) -> Option<Retired> {
        if !is_retired(&self.state, version) {
            return None;
        }
        // A deletion counts also under a hold, which may keep those of single versions.
        if let Some(deletion) = Deletion::from_state(&self.state, version, clock()) {
            let Destruction { reports, nodes } = &self.destruction;
            let signed = reports.iter().filter(|destroyed| destroyed.includes(version)).count();
            return Some(Retired::Deleted(deletion.with_receipts(signed, *nodes)));
        }
        Some(if stops_encryption(&self.state, version) { Retired::Disabled } else { Retired::Held })
    }

    fn age(&self, version: &Version, now: Millis) -> Duration {
        let ordered = version.ordered.age(now);
        self.confirmed.map_or(ordered, |confirmed| confirmed.age(now).min(ordered))
    }

    fn is_resting(&self, now: Millis) -> bool {
        self.rest.is_some_and(|(since, pause)| since.age(now) < pause)
    }

    fn live_versions(&self) -> impl Iterator<Item = &Version> {
        self.versions.values().filter(|version| !version.is_void)
    }
}

impl Moment {
    fn new(wall: Millis, now: Millis) -> Self {
        Self { wall, noted: Instant::now(), age_when_noted: distance(wall, now) }
    }

    fn age(&self, now: Millis) -> Duration {
        distance(self.wall, now).max(self.age_when_noted + self.noted.elapsed())
    }
}

/// A time in the future shows that a clock is or was wrong, so it counts like one in the past.
fn distance(first: Millis, second: Millis) -> Duration {
    Duration::from_millis(first.0.abs_diff(second.0))
}

/// Returns whether nodes refuse a version: it is disabled, awaits deletion or is destroyed. Not a stable
/// interface.
#[doc(hidden)]
#[must_use]
pub fn is_retired(state: &SetKeyState, version: KeyVersion) -> bool {
    // A version that is deleted on its own is disabled too.
    state.deletion.is_some() || state.disabled.includes(version)
}

/// Returns whether a version is retired by more than a recovery's hold, which is no decision about the
/// key. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn stops_encryption(state: &SetKeyState, version: KeyVersion) -> bool {
    let is_only_held = is_hold_revision(state.revision)
        && state.disabled == Disabled::All
        && state.deletion.is_none()
        && !state.version_deletions().contains_key(&version);
    is_retired(state, version) && !is_only_held
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_millis(Millis::DAY);

    fn disabled(revision: u64) -> SetKeyState {
        SetKeyState { revision, disabled: Disabled::All, ..initial() }
    }

    fn initial() -> SetKeyState {
        SetKeyState::initial("k".parse().unwrap())
    }

    #[test]
    fn no_single_clock_makes_knowledge_younger() {
        let day = |number: u64| Millis(number * Millis::DAY);
        let fresh = Moment::new(day(10), day(10));
        assert_eq!(fresh.age(day(18)), 8 * DAY, "the machine was suspended");
        assert_eq!(fresh.age(day(2)), 8 * DAY, "the clock was ahead");
        assert!(Moment::new(day(10), day(14)).age(day(10)) >= 4 * DAY, "the clock was set back");
    }

    #[test]
    fn hold_stops_only_deleted_versions() {
        let (mut hold, second) = (disabled(2_000_000), KeyVersion::new(2).unwrap());
        hold.set_version_deletions(&[(KeyVersion::FIRST, Millis(9))].into(), Millis(0)).unwrap();
        assert!(stops_encryption(&public_part(&hold), KeyVersion::FIRST));
        assert!(is_retired(&hold, second) && !stops_encryption(&hold, second));
        assert!(stops_encryption(&disabled(2_000_001), second));
    }

    #[test]
    fn lower_answer_is_a_rollback_unless_its_pin_has_given_way() {
        let watch = Watch::new(initial().name, || Millis(5));
        let is_rollback = |stored: Option<u64>, pinned: &[SetKeyState]| {
            let stored = stored.map(|at| (disabled(1), Millis(at)));
            watch.is_rollback(&initial(), Instant::now(), stored, pinned)
        };
        assert!(!is_rollback(None, &[]) && is_rollback(Some(1), &[]));
        watch.learn(&disabled(1), Instant::now(), true);
        assert!(is_rollback(None, &[]) && !is_rollback(None, &[disabled(1)]));
        watch.learn(&initial(), Instant::now(), true);
        assert!(!is_rollback(Some(1), &[]), "the members have signed the lower state since");
        assert!(is_rollback(Some(9), &[]), "another process has learned more");
    }

    #[test]
    fn overtaken_answer_enables_nothing() {
        let watch = Watch::new(initial().name, || Millis(0));
        let earlier = Instant::now().checked_sub(Duration::from_millis(1)).unwrap();
        watch.learn(&disabled(1), Instant::now(), true);
        watch.learn(&initial(), earlier, true);
        assert_eq!(watch.retired(KeyVersion::FIRST), Some(Retired::Disabled));
        watch.learn(&initial(), Instant::now(), true);
        assert_eq!(watch.retired(KeyVersion::FIRST), None, "operators have voided the order");
    }
}
