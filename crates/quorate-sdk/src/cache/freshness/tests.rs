//! One key of 3 of 5, under a clock that the tests move.

use super::*;

const PAUSE: Duration = Duration::from_secs(5);
const ALL: [u16; 5] = [1, 2, 3, 4, 5];

struct Scene {
    cached: Cached<'static>,
    freshness: Freshness,
    feeds: Feeds,
    now: Instant,
}

fn node(index: u16) -> NodeIndex {
    NodeIndex::new(index).unwrap()
}

fn rank(revision: u64) -> StateRank {
    StateRank { revision, keeps: true }
}

fn mark(revision: u64) -> Mark {
    Mark { is_own: true, version: 1, epoch: 1, state: rank(revision), ..Mark::BLANK }
}

impl Scene {
    fn unheard() -> Self {
        let (now, state) = (Instant::now(), State::Known(rank(1)));
        let members = ALL.map(node).to_vec();
        let cached = Cached { alias_of: None, version: 1, epoch: 1, state, members, threshold: 3 };
        Self { cached, freshness: Freshness::new(now), feeds: Feeds::new(), now }
    }

    fn new() -> Self {
        let mut scene = Self::unheard();
        scene.sign(&ALL, &mark(1));
        scene
    }

    fn sign(&mut self, nodes: &[u16], mark: &Mark) {
        for node in nodes.iter().copied().map(node) {
            self.feeds.entry(node).or_default().since.get_or_insert(self.now);
            self.freshness.note(&self.cached, node, mark.clone(), self.now);
        }
        self.review();
    }

    /// Lets pauses pass in which these nodes report no change, and runs the lookups that are due.
    fn pass(&mut self, pauses: u32, answering: &[u16]) -> u32 {
        let mut lookups = 0;
        for _ in 0..pauses {
            if self.freshness.is_due {
                lookups += 1;
                self.freshness.begin_lookup();
                self.freshness.end_lookup(self.now, self.now);
            }
            self.now += PAUSE;
            for node in answering.iter().copied().map(node) {
                let feed = self.feeds.entry(node).or_default();
                (feed.until, feed.last) = (Some(self.now), Outcome::Answered);
            }
            self.review();
        }
        lookups
    }

    fn review(&mut self) {
        self.freshness.review(&self.cached, &self.feeds, PAUSE, self.now);
    }

    fn lose_call(&mut self, nodes: &[u16]) {
        for node in nodes.iter().copied().map(node) {
            self.feeds.entry(node).or_default().last = Outcome::Unsupported;
        }
    }
}

#[test]
fn quiet_quorum_confirms_without_any_lookup() {
    let mut scene = Scene::new();
    assert_eq!((scene.pass(1000, &[1, 3, 5]), scene.freshness.verdict), (0, Verdict::Current));
}

#[test]
fn withheld_answers_make_a_key_stale() {
    let mut scene = Scene::new();
    scene.pass(5, &[1, 2]);
    assert_eq!(scene.freshness.verdict, Verdict::Current);
    scene.pass(1, &[1, 2]);
    assert_eq!(scene.freshness.verdict, Verdict::Stale);
    scene.pass(1, &ALL);
    assert_eq!(scene.freshness.verdict, Verdict::Current);
}

#[test]
fn only_a_quorum_renews_a_bounded_entry() {
    let mut scene = Scene::new();
    let is_served = |scene: &Scene| scene.freshness.is_confirmed_within(3 * PAUSE, scene.now);
    scene.pass(10, &[1, 3, 5]);
    scene.pass(2, &[1, 2]);
    assert!(is_served(&scene));
    scene.pass(1, &[1, 2]);
    assert!(!is_served(&scene));
    scene.pass(1, &ALL);
    assert!(is_served(&scene));
    // A change that no lookup shows ends it too, although a gateway would go on.
    scene.sign(&[1, 2, 3], &mark(2));
    scene.pass(1, &ALL);
    assert!(!scene.freshness.is_outdated() && !is_served(&scene));
}

#[test]
fn signed_change_outdates_the_cache_until_looked_up() {
    let ungranted = Mark { is_own: false, ..mark(0) };
    for change in [mark(2), ungranted, Mark { version: 2, ..mark(1) }] {
        let mut scene = Scene::new();
        scene.sign(&[1, 2, 3], &change);
        assert!(scene.freshness.is_outdated() && scene.freshness.is_due);
        scene.cached.version = change.version;
        scene.cached.state =
            if change.is_own { State::Known(change.state) } else { State::Denied(change.state) };
        assert_eq!(scene.pass(4, &ALL), 1 + u32::from(!change.is_own), "{change:?}");
        assert!(!scene.freshness.is_disputed());
    }
}

#[test]
fn only_a_confirmed_key_with_no_other_change_follows_its_epoch_alone() {
    let moved = Mark { epoch: 2, ..mark(1) };
    let mut scene = Scene::new();
    assert_eq!(scene.freshness.later_epoch(&scene.cached), None);
    scene.sign(&[1, 2, 3], &moved);
    assert_eq!(scene.freshness.later_epoch(&scene.cached), Some(2));
    scene.pass(6, &[1, 2]);
    assert_eq!(scene.freshness.later_epoch(&scene.cached), None);

    let ungranted = Mark { is_own: false, ..mark(1) };
    for change in [mark(0), mark(2), ungranted, Mark { version: 2, ..mark(1) }] {
        let mut scene = Scene::new();
        scene.sign(&[1, 2, 3], &moved);
        scene.sign(&[4], &change);
        assert_eq!(scene.freshness.later_epoch(&scene.cached), None, "{change:?}");
    }
}

#[test]
fn withheld_change_shows_despite_two_liars() {
    let mut scene = Scene::new();
    scene.sign(&[1, 2, 3], &mark(2));
    for round in 0..6 {
        assert_eq!(scene.freshness.verdict, Verdict::Current);
        // Their own news must not begin the wait anew.
        scene.sign(&[4, 5], &mark(round % 2));
        assert_eq!(scene.pass(1, &ALL), 1);
    }
    assert_eq!(scene.freshness.verdict, Verdict::Withheld);
}

#[test]
fn invented_denial_shows_as_withheld() {
    let mut scene = Scene::new();
    scene.cached.state = State::Denied(Mark::BLANK.state);
    scene.review();
    scene.pass(6, &ALL);
    assert_eq!(scene.freshness.verdict, Verdict::Withheld);
}

#[test]
fn invented_changes_cost_few_lookups_and_no_readiness() {
    let mut scene = Scene::new();
    scene.sign(&[4, 5], &mark(99));
    assert!(scene.freshness.is_due && !scene.freshness.is_outdated());
    assert_eq!((scene.pass(500, &ALL), scene.freshness.verdict), (8, Verdict::Current));
}

#[test]
fn marks_from_before_a_restart_confirm_nothing() {
    let mut scene = Scene::new();
    scene.pass(1, &ALL);
    for restarted in [1, 2, 3].map(node) {
        let feed = scene.feeds.get_mut(&restarted).unwrap();
        feed.since = Some(scene.now);
        assert!(!scene.freshness.is_followed(restarted, feed));
    }
    scene.pass(6, &ALL);
    assert_eq!(scene.freshness.verdict, Verdict::Stale);
    scene.sign(&[1], &mark(1));
    assert_eq!((scene.pass(1, &ALL), scene.freshness.verdict), (0, Verdict::Current));
}

#[test]
fn outsiders_bring_news_but_confirm_nothing() {
    let mut scene = Scene::unheard();
    scene.sign(&[6, 7, 8], &mark(1));
    assert_eq!((scene.pass(6, &[6, 7, 8]), scene.freshness.verdict), (0, Verdict::Stale));
    scene.sign(&[6], &Mark { version: 2, ..mark(1) });
    assert!(scene.freshness.is_due);
}

#[test]
fn only_nodes_that_never_had_news_excuse_polling() {
    for (mut scene, verdict) in
        [(Scene::unheard(), Verdict::Polled), (Scene::new(), Verdict::Stale)]
    {
        scene.lose_call(&[1, 2, 3]);
        assert_eq!((scene.pass(11, &[4, 5]), scene.freshness.verdict), (10, verdict));
    }
}

#[test]
fn key_whose_members_have_left_is_looked_up() {
    let mut scene = Scene::new();
    assert_eq!(scene.pass(2, &ALL), 0);
    // No node of a recovered cluster says anything about a key that it has lost.
    scene.cached.members.clear();
    assert_eq!(scene.pass(2, &ALL), 1);
    assert!(scene.pass(40, &ALL) < 8, "the pauses grow");
    scene.freshness.end_lookup(scene.now, scene.now);
    scene.sign(&[1], &mark(1));
    assert!(!scene.freshness.is_due);
    scene.sign(&[1], &Mark { epoch: 2, ..mark(1) });
    assert!(scene.freshness.is_due);
    scene.cached.alias_of = Some(Box::leak(Box::new("key".parse().unwrap())));
    scene.pass(60, &ALL);
    assert_eq!(scene.pass(60, &ALL), 10, "an alias is looked up every 30 s");
}
