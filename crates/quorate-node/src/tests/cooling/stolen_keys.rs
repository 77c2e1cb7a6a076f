//! An attacker with every operator's key prepares the board, and Carol's veto still stops the order.
//!
//! The seed chooses what waits, the attacker's vetoes, ends and rules with their dates, the kind of
//! Carol's veto, and the error of her clock. After her veto the attacker goes on, and tries again.

use super::{
    rollback::{SHORT, allowing, enact, unanimous},
    simulation::stages,
    *,
};
use crate::postings;
use quorate_board::{
    Posting, Section,
    call::{Call, Query, Reply},
    cooling::Stage,
    hybrid, owner,
    posting::hash_of,
    vetoed::MAX_VETOED,
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::collections::BTreeSet;

const EVERYBODY: [u8; 3] = [101, 102, CAROL];
const MINUTE: i64 = 60_000;
const DAY: i64 = 1440 * MINUTE;
/// The errors of a date. Nodes tolerate five minutes ahead.
const SKEWS: [i64; 8] = [0, 1, -1, 4 * MINUTE, -4 * MINUTE, 6 * MINUTE, 400 * DAY, -2 * DAY];

/// What the attacker wants to get past the cooling-off.
enum Target {
    Order(SignedOrder),
    Roster(Vec<SignedRoster>),
    /// The end of the cooling-off.
    Rule(Box<Posting>),
}

struct Run {
    world: World,
    rng: StdRng,
    target: Target,
    subject: Hash,
}

impl Run {
    fn new(seed: u64) -> Self {
        let world = allowing([access(1, &[50])]);
        enact(&world, access(2, &[]));
        let (target, subject) = match seed % 4 {
            // Client 50 returns by a quick rollback, and client 51 is new.
            kind @ (0 | 1) => {
                let grant = unanimous(&world, access(3, &[if kind == 0 { 50 } else { 51 }]));
                (Target::Order(grant.clone()), hash(&world, &grant))
            }
            2 => {
                let (chain, hash) = roster_with(&world, |next| next.operators[2].key = public(111));
                (Target::Roster(chain), hash)
            }
            _ => {
                // It is dated after all of the attacker's other rules, so that none replaces it.
                let end = draft(&world, Notice::Rule(Rule { key: None, wait: 0 }), MONTH);
                let end = Posting { issued_at: end.issued_at.plus(299_000), ..end };
                (Target::Rule(Box::new(end.clone())), end.hash())
            }
        };
        Self { world, rng: StdRng::seed_from_u64(seed), target, subject }
    }

    fn core(&self) -> &Core {
        &self.world.nodes[0].core
    }

    fn date(&mut self) -> Millis {
        let skew = *SKEWS.choose(&mut self.rng).unwrap();
        Millis(self.world.clock.now().wall.0.saturating_add_signed(skew))
    }

    /// Posts with some of the stolen keys. The node may refuse it.
    fn forge(&mut self, date: Millis, notice: Notice) {
        let signers = if self.rng.random() { &EVERYBODY[..] } else { &[CAROL] };
        let _ = post(self.core(), &Posting::new(&self.world.cluster, date, MONTH, notice), signers);
    }

    fn attack(&mut self) {
        self.world.clock.pass(1);
        let (date, now) = (self.date(), self.world.clock.now().wall);
        match self.rng.random_range(0..12_u8) {
            0..=3 => self.forge(date, carols(None, Millis(0))),
            4..=5 => self.forge(date, carols(Some(self.subject), Millis(0))),
            // It replaces her earlier veto as an end does, and lapses immediately.
            6 => self.forge(date, carols(None, now)),
            7 => self.forge(date, carols(Some(Hash([7; 32])), date.plus(MONTH))),
            8 => self.forge(date, Notice::HybridRule(hybrid::Rule { is_required: false })),
            9 => self.forge(date, Notice::OwnerRule(owner::Rule::default())),
            10 => self.forge(date, Notice::Rule(Rule { key: None, wait: WAIT })),
            _ => self.world.restart(0, LIMITS),
        }
    }

    /// Uses up Carol's vetoes and her open postings.
    fn fill_board(&self) {
        let now = self.world.clock.now().wall;
        for n in 0..MAX_PER_SIGNER {
            let made_up = carols(Some(hash_of(&n.to_be_bytes())), now.plus(MONTH));
            if post(self.core(), &draft(&self.world, made_up, MONTH), &[CAROL]).is_err() {
                let rule = Notice::Rule(Rule { key: None, wait: n as u64 });
                let _ = post(self.core(), &draft(&self.world, rule, MONTH), &[CAROL]);
            }
        }
    }

    /// Leaves the node as 4,096 vetoes of the attacker's own orders would.
    fn fill_memory(&self) {
        let (local, all) = (&self.core().local, (0..MAX_VETOED).map(|n| hash_of(&n.to_le_bytes())));
        cooling::settled(local, |counts, _| counts.add_vetoed(&*local.store, &all.collect()))
            .unwrap()
            .unwrap();
    }

    fn announce(&self) {
        let _ = match &self.target {
            Target::Order(order) => announce(&self.world, 0, Announcement::Order(order.clone())),
            Target::Roster(chain) => announce(&self.world, 0, Announcement::Rosters(chain.clone())),
            Target::Rule(end) => post(self.core(), end, &EVERYBODY).map(drop),
        };
    }

    fn waits(&self) -> bool {
        match self.target {
            Target::Rule(_) => {
                let local = &self.core().local;
                cooling::is_open(local, &self.subject)
                    && !cooling::has_met_veto(local, &self.subject)
            }
            _ => matches!(stages(self.core(), self.subject)[..], [Stage::Waits(_)]),
        }
    }

    fn takes_effect(&self) -> bool {
        match &self.target {
            Target::Order(order) => submit(&self.world, 0, order).is_ok(),
            Target::Roster(chain) => put_roster(&self.world, 0, chain).is_ok(),
            Target::Rule(_) => longest(self.core()) == 0,
        }
    }
}

fn carols(order: Option<Hash>, until: Millis) -> Notice {
    Notice::Veto(Veto { by: public(CAROL), order, until, reason: Remark::default() })
}

/// Plays a seed. Returns whether the target has taken effect; `None` if it never waited.
fn play(seed: u64, is_vetoed: bool) -> Option<bool> {
    let mut run = Run::new(seed);
    let signed_at = run.date().plus(1000);
    let order = (seed / 4).is_multiple_of(2).then_some(run.subject);
    let notice = carols(order, signed_at.plus(3 * Millis::DAY));
    let veto = Posting::new(&run.world.cluster, signed_at, MONTH, notice);
    if (seed / 8).is_multiple_of(3) {
        run.fill_board();
    }
    if run.rng.random() {
        run.fill_memory();
    }
    // The attacker guesses the very bytes that Carol is going to sign, and ends that veto.
    let now = run.world.clock.now().wall;
    if signed_at > now && run.rng.random_ratio(1, 3) {
        let _ = post(run.core(), &veto, &[CAROL]);
        run.forge(signed_at.plus(1), carols(order, Millis(0)));
    }
    (0..12).for_each(|_| run.attack());
    run.world.clock.pass(1000);
    run.announce();
    if !run.waits() {
        return None;
    }
    if is_vetoed {
        let posted = post(run.core(), &veto, &[CAROL]);
        assert!(order.is_none() || posted.is_ok(), "seed {seed}: {posted:?}");
        assert!(run.world.nodes[0].logged_orders().contains(&veto.hash()), "seed {seed}");
        (0..6).for_each(|_| run.attack());
    }
    // The last round begins after the first announcement has expired, and only a roster lives so long.
    let takes_effect = [SHORT, 2 * WAIT, MONTH, 2 * WAIT].into_iter().any(|time| {
        run.world.clock.pass(time);
        let has_succeeded = run.takes_effect();
        run.announce();
        has_succeeded
    });
    Some(takes_effect)
}

#[test]
#[ignore = "ci"]
fn nothing_signed_before_shuts_out_a_veto() {
    let first = std::env::var("QUORATE_FIRST").map_or(0, |seed| seed.parse().unwrap());
    let seeds = std::env::var("QUORATE_SIM_SEEDS").map_or(48, |count| count.parse().unwrap());
    let mut stopped = 0;
    for seed in first..first + seeds {
        let result = play(seed, true);
        assert_ne!(result, Some(true), "seed {seed}: the vetoed order has taken effect");
        stopped += u64::from(result.is_some());
    }
    assert!(4 * stopped > 3 * seeds, "only {stopped} orders have waited");
    // Without the veto, the attacker gets each kind of target through.
    (8..12).for_each(|seed| assert_eq!(play(seed, false), Some(true), "seed {seed}"));
}

#[test]
fn ended_veto_cannot_be_replayed_against_later_orders() {
    let world = ruled();
    let core = &world.nodes[0].core;
    let blanket = draft(&world, carols(None, Millis(START + Millis::DAY)), MONTH);
    post(core, &blanket, &[CAROL]).unwrap();
    world.clock.pass(1);
    post(core, &draft(&world, carols(None, Millis(0)), MONTH), &[CAROL]).unwrap();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();

    assert!(post(core, &blanket, &[CAROL]).unwrap_err().message.contains("already lifted"));
    // Nor does a veto act off the board if its author has not signed it.
    let early = Posting { issued_at: Millis(START + HOUR), ..blanket };
    assert!(post(core, &early, &THIEVES).is_err());
    world.clock.pass(WAIT);
    submit(&world, 0, &grant).unwrap();
}

#[test]
#[ignore = "ci"]
fn veto_of_what_waits_displaces_only_one_that_has_acted() {
    let run = Run::new(0);
    let (world, core) = (&run.world, run.core());
    let on_board = || -> BTreeSet<Hash> {
        let sheet = core.local.sheet(Section::Cooling).unwrap();
        quorate_board::cooling::vetoes(&sheet).filter_map(|(_, veto)| veto.order).collect()
    };
    run.fill_board();
    let unannounced = on_board();
    let veto_another = |n: u64| {
        world.clock.pass(1);
        let grant = order(world, access(3 + n, &[51]), Hash::default());
        announce(world, 0, Announcement::Order(grant.clone())).unwrap();
        let (subject, until) = (hash(world, &grant), world.clock.now().wall.plus(MONTH));
        post(core, &draft(world, carols(Some(subject), until), MONTH), &[CAROL]).unwrap();
        subject
    };
    let stopped: Vec<Hash> = (0..241).map(veto_another).collect();
    assert_eq!(on_board(), unannounced.iter().chain(&stopped[1..]).copied().collect());
    assert!(cooling::is_vetoed(&core.local, &stopped[0]).unwrap());
}

#[test]
fn veto_without_a_place_is_kept_among_the_ended() {
    let world = ruled();
    let core = &world.nodes[0].core;
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    let ahead = Millis(START + HOUR);
    let notice = carols(Some(hash(&world, &grant)), ahead.plus(MONTH));
    let early = Posting::new(&world.cluster, ahead, MONTH, notice);
    assert!(post(core, &early, &[CAROL]).unwrap_err().message.contains("future"));

    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    let entries = [(); 2].map(|()| post(core, &early, &[CAROL]).unwrap());
    waits(submit(&world, 0, &grant), "vetoed");
    let query = Query { nonce: [4; 32], section: Section::Cooling, only: None, viewer: None };
    let Ok(Reply::Listing(ended)) = postings::call(core, &Call::ListEnded(query)) else { panic!() };
    assert_eq!((&ended.body.entries[..], entries[1]), (&entries[..1], entries[0]));
    let logged = world.nodes[0].logged_orders();
    assert_eq!(logged.iter().filter(|hash| **hash == early.hash()).count(), 1);
}
