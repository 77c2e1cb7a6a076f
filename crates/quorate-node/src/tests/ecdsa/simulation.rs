//! Interleaved requests while shares move, nodes restart, time passes and clocks jump. Handles are
//! used again, and old requests and letters return.
//!
//! The seed fixes the events, though not the engine's randomness. `QUORATE_SEED` sets the first
//! seed, and `QUORATE_ECDSA_SEEDS` runs that many long ones instead of a short one.

use super::rig::{Mail, Opened, Rig, handles, hash, message, presigned, status};
use crate::{
    clock::Clock,
    core::CoreLimits,
    tests::fixture::{Ask, LIMITS},
};
use quorate_crypto::ecdsa::{ROUNDS, digest};
use quorate_types::{
    Decision, Event, Format, Hash, Millis, Suite,
    ecdsa::{EcdsaStatus, EcdsaTask, PresignatureHandle},
};
use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use std::collections::HashSet;

const ROOMY: CoreLimits =
    CoreLimits { replay_entries: 10_000, replay_entries_per_client: 10_000, ..LIMITS };

#[derive(Clone, Copy)]
enum Upset {
    Refresh,
    Reshare,
    Restart,
    Expiry,
    WrongClock,
}

#[derive(Clone)]
struct Flight {
    ask: Ask,
    signers: Vec<usize>,
    task: EcdsaTask,
    round: usize,
}

/// The client and the carrier, with everything that they have seen.
struct Load {
    rng: StdRng,
    /// The node that does not sign at a threshold of two.
    idle: usize,
    flying: Vec<Flight>,
    sent: Vec<Flight>,
    handles: Vec<PresignatureHandle>,
    old_mail: Mail,
    /// Each `r` under which a node has sent a share.
    nonces: HashSet<(usize, [u8; 32])>,
    answered: HashSet<(usize, Hash)>,
    signatures: usize,
}

#[test]
#[ignore = "ci"]
fn disorder_repeats_no_nonce_and_spoils_nothing() {
    use Upset::{Expiry, Refresh, Reshare, Restart, WrongClock};
    let first = number("QUORATE_SEED").unwrap_or(0);
    let Some(seeds) = number("QUORATE_ECDSA_SEEDS") else {
        return run(first, vec![Refresh, Reshare, Restart, Expiry, WrongClock]);
    };
    for seed in first..first + seeds {
        run(seed, [Refresh, Reshare, Restart, Expiry, WrongClock].repeat(2));
    }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn run(seed: u64, mut upsets: Vec<Upset>) {
    println!("QUORATE_SEED={seed}");
    let mut rig = Rig::new([Suite::EcdsaSecp256k1, Suite::EcdsaP256][seed as usize % 2]);
    (0..3).for_each(|node| rig.world.restart(node, ROOMY));
    let mut load = Load::new(seed);
    upsets.shuffle(&mut load.rng);
    for upset in upsets {
        (0..60).for_each(|_| load.step(&rig));
        let t = rig.public().committee.threshold().get();
        match upset {
            Upset::Refresh => rig.reshare(t, |rig| load.step(rig)),
            Upset::Reshare => rig.reshare(5 - t, |rig| load.step(rig)),
            Upset::Restart => {
                rig.world.restart((load.idle + load.rng.random_range(1..3)) % 3, ROOMY)
            }
            Upset::Expiry => {
                rig.world.clock.pass(601_000);
                rig.core(0).keys.ecdsa.expire(rig.core(0).local.now());
            }
            Upset::WrongClock => {
                let right = rig.world.clock.now().wall.0;
                for wrong in [right + Millis::DAY, right - Millis::DAY, right] {
                    rig.world.clock.jump_to(wrong);
                    (0..10).for_each(|_| load.step(&rig));
                }
            }
        }
        (0..20).for_each(|_| load.step(&rig));
        // After wrong clocks, a restarted node refuses requests for one clock window.
        rig.world.clock.pass(31_000);
        load.must_sign(&rig);
    }
    println!("{} requests, {} signatures", load.sent.len(), load.signatures);
}

impl Load {
    fn new(seed: u64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            idle: seed as usize % 3,
            flying: Vec::new(),
            sent: Vec::new(),
            handles: Vec::new(),
            old_mail: Mail::new(),
            nonces: HashSet::new(),
            answered: HashSet::new(),
            signatures: 0,
        }
    }

    fn step(&mut self, rig: &Rig) {
        let text: [u8; 8] = self.rng.random();
        match self.rng.random_range(0..14) {
            0 => self.request(rig, EcdsaTask::Presign { count: 2 }),
            1 => self.request(rig, message(&text)),
            2..=4 => {
                let recent = &self.handles[self.handles.len().saturating_sub(4)..];
                if let Some(&handle) = recent.choose(&mut self.rng) {
                    self.request(rig, presigned(handle, &text));
                }
            }
            5 => {
                if let Some(old) = self.sent.choose(&mut self.rng).cloned() {
                    self.send(rig, old);
                }
            }
            _ => {
                self.flying.shuffle(&mut self.rng);
                let is_hostile = self.rng.random_ratio(1, 16);
                self.advance(rig, is_hostile);
            }
        }
    }

    /// Checks that an undisturbed client gets its signature.
    fn must_sign(&mut self, rig: &Rig) {
        let before = self.signatures;
        self.request(rig, EcdsaTask::Presign { count: 1 });
        (0..ROUNDS).for_each(|_| self.advance(rig, false));
        self.request(rig, presigned(*self.handles.last().unwrap(), b"calm"));
        assert_eq!(self.signatures, before + 1);
    }

    fn request(&mut self, rig: &Rig, task: EcdsaTask) {
        let needs_all = rig.public().committee.threshold().get() == 3;
        let signers: Vec<_> = (0..3).filter(|node| needs_all || *node != self.idle).collect();
        let flight = Flight { ask: rig.ask(&signers, vec![task.clone()]), signers, task, round: 0 };
        self.sent.push(flight.clone());
        self.send(rig, flight);
    }

    fn send(&mut self, rig: &Rig, flight: Flight) {
        let answers = rig.send(&flight.signers, &flight.ask);
        if !flight.task.needs_rounds() {
            self.judge(rig, &flight, answers.into_iter().map(Some).collect());
        } else if answers.iter().any(Result::is_ok) {
            self.flying.push(flight);
        }
    }

    /// Takes the last flight through its next round.
    fn advance(&mut self, rig: &Rig, is_hostile: bool) {
        let Some(mut flight) = self.flying.pop() else { return };
        let mut mail = rig.letters(&flight.signers, &flight.ask, flight.round);
        let old = std::mem::replace(&mut self.old_mail, mail.clone());
        if is_hostile {
            mail.extend(old);
        }
        mail.shuffle(&mut self.rng);
        rig.deliver(&flight.signers, &flight.ask, flight.round, &mail);
        flight.round += 1;
        if flight.round < ROUNDS {
            return self.flying.push(flight);
        }
        let answers = flight.signers.iter().map(|node| rig.end(&[*node], &flight.ask).pop());
        self.judge(rig, &flight, answers.collect());
    }

    fn judge(&mut self, rig: &Rig, flight: &Flight, answers: Vec<Option<Opened>>) {
        let request = hash(&flight.ask);
        let mut done = Vec::new();
        for (&node, answer) in flight.signers.iter().zip(answers) {
            let Some(answer @ Ok(_)) = answer else { continue };
            match status(&answer) {
                EcdsaStatus::Done => done.push(answer.clone()),
                EcdsaStatus::Waiting(_) | EcdsaStatus::Pairing(_) => continue,
                blame => panic!("all nodes are honest, but one reports {blame:?}"),
            }
            assert!(self.answered.insert((node, request)), "a request was answered twice");
            // Any two sets of signers overlap, so no two signatures share an `r` either.
            assert!(self.nonces.insert((node, answer.unwrap()[1])), "an r or handle came twice");
            assert!(is_logged(rig, node, &flight.ask));
        }
        let is_complete = done.len() == flight.signers.len();
        let (EcdsaTask::Message(text) | EcdsaTask::Presigned { message: text, .. }) = &flight.task
        else {
            if is_complete {
                self.handles.extend(handles(&done));
            }
            return;
        };
        if is_complete {
            rig.signature(&done, 0, &digest(text));
            self.signatures += 1;
        }
    }
}

fn is_logged(rig: &Rig, node: usize, ask: &Ask) -> bool {
    let signed = ask.head.to_bytes();
    rig.world.nodes[node].audit().iter().any(|entry| {
        matches!(&entry.event, Event::Request { head, decision: Decision::Granted(_), .. } if *head == signed)
    })
}
