//! Thieves with a quorum's keys, every coordinator and `t − 1` nodes against the cooling-off.
//!
//! Nodes 1 and 2 are honest. Node 3 knows no rule, so it applies and acknowledges everything. The
//! seed chooses who gets which message, when the wall clock jumps, and when nodes restart.

use super::*;
use quorate_board::{
    Section,
    call::{Call, Query, Reply},
    cooling::{Stage, Stages, subject},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

/// An order, with the true times of what each honest node has seen of it.
struct Attempt {
    order: SignedOrder,
    /// A harmless order that descends from it.
    successor: SignedOrder,
    announced: [Option<u64>; 2],
    is_vetoed: [bool; 2],
    is_applied: [bool; 2],
}

struct Run {
    world: World,
    attempts: Vec<Attempt>,
    /// The true time, which no jump changes.
    now: u64,
    vetoes_all: [bool; 2],
}

impl Run {
    fn new() -> Self {
        let world = World::with_key();
        rule(&world, &[0, 1], None, WAIT);
        let attempt = |n| {
            let name = format!("group-{n}");
            let first = order(&world, group(&name, 1, &[51]), Hash::default());
            let effect = authority::Effect { withdraws: true, ..Default::default() };
            let nonce = authority::Lineage { effect, merges: Vec::new() }.to_nonce([n; 6]);
            let next = world.order(group(&name, 2, &[]), hash(&world, &first));
            let next = Order { nonce, expires_at: Millis(START + MONTH), ..next };
            let (successor, no) = (world.signed(next, &THIEVES), [false; 2]);
            Attempt { order: first, successor, announced: [None; 2], is_vetoed: no, is_applied: no }
        };
        let attempts = (0..3).map(attempt).collect();
        Self { world, attempts, now: 0, vetoes_all: [false; 2] }
    }

    fn step(&mut self, rng: &mut StdRng) {
        let (i, at) = (rng.random_range(0..2_usize), rng.random_range(0..3_usize));
        let (world, attempt) = (&mut self.world, &mut self.attempts[at]);
        match rng.random_range(0..40_u8) {
            0..=6 => {
                if announce(world, i, Announcement::Order(attempt.order.clone())).is_ok() {
                    attempt.announced[i].get_or_insert(self.now);
                }
            }
            7..=20 => {
                let _ = submit(world, 2, &attempt.order);
                world.vouch_for(i, &[0, 1, 2], &attempt.order);
                let _ = submit(world, i, &attempt.order);
            }
            21..=29 => {
                let time = rng.random_range(0..WAIT / 2);
                world.clock.pass(time);
                self.now += time;
            }
            30..=32 => world.clock.jump_to(START + self.now + rng.random_range(0..5 * WAIT)),
            33..=34 => world.start_again(i, LIMITS),
            35..=36 => _ = submit(world, i, &attempt.successor),
            37..=38 => {
                // A wall clock that was set back can make a veto too early; its author sees that.
                attempt.is_vetoed[i] |=
                    veto(world, i, CAROL, Some(hash(world, &attempt.order)), MONTH).is_ok();
            }
            _ => self.vetoes_all[i] |= veto(world, i, CAROL, None, MONTH).is_ok(),
        }
    }

    fn check(&mut self, seed: u64) {
        for (attempt, i) in (0..3).flat_map(|at| [(at, 0), (at, 1)]) {
            let attempt = &mut self.attempts[attempt];
            let is_vetoed = attempt.is_vetoed[i] || self.vetoes_all[i];
            if is_held(&self.world, i, &attempt.order) && !attempt.is_applied[i] {
                let has_waited = attempt.announced[i].is_some_and(|at| self.now - at >= WAIT);
                let is_allowed = (has_waited && !is_vetoed) || attempt.is_applied[1 - i];
                assert!(is_allowed, "seed {seed}: node {i} is early, or ignores a veto");
                attempt.is_applied[i] = true;
            }
            if attempt.announced[i].is_some() && !attempt.is_applied[i] {
                // The node's signed word shows whether the veto has reached it.
                let stages = stages(&self.world.nodes[i].core, hash(&self.world, &attempt.order));
                let is_open = stages.iter().any(|s| matches!(s, Stage::Waits(_) | Stage::Due));
                let is_overtaken = stages.contains(&Stage::Overtaken);
                assert!(
                    is_overtaken || is_open != is_vetoed,
                    "seed {seed}: node {i} lists {stages:?}"
                );
            }
        }
    }
}

pub(super) fn stages(core: &Core, order: Hash) -> Vec<Stage> {
    let query = Query { nonce: [4; 32], section: Section::Waiting, only: None, viewer: None };
    let Ok(Reply::Listing(listing)) = crate::postings::call(core, &Call::List(query)) else {
        panic!()
    };
    let sheet = core.local.sheet(Section::Waiting).unwrap();
    let stages = Stages::from_bytes(&listing.body.annex).unwrap().0.into_iter();
    stages
        .filter(|(hash, _)| subject(&sheet.0[hash].posting) == order)
        .map(|(_, stage)| stage)
        .collect()
}

#[test]
#[ignore = "ci"]
fn no_wait_is_shortened_and_no_veto_hidden() {
    let (mut applied, mut stopped) = (0, 0);
    for seed in 0..24 {
        let (mut run, mut rng) = (Run::new(), StdRng::seed_from_u64(seed));
        for _ in 0..60 {
            run.step(&mut rng);
            run.check(seed);
        }
        applied += run.attempts.iter().filter(|a| a.is_applied[0]).count();
        stopped += run.attempts.iter().filter(|a| a.is_vetoed[0] && !a.is_applied[0]).count();
    }
    assert!(applied > 5 && stopped > 5, "{applied} applied, {stopped} stopped");
}
