//! Seeded disorder: two conductors at once, messages lost, delayed, reordered and repeated, nodes
//! killed between any two effects, conductors killed and replaced; in some seeds one node's
//! identity runs twice. Whatever happens, no version ever has two public keys with `q` active
//! signatures; and with the faults gone a fresh attempt succeeds, if need be under a fresh order.
//!
//! A failure prints its seed: run it alone with `QUORATE_SEED=n`, or more with `QUORATE_SEEDS=n`.

use crate::{disk::Disk, rig::*};
use quorate_ceremony::*;
use quorate_types::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::{BTreeMap, BTreeSet};

const SEEDS: u64 = 150;
const EVENTS: usize = 400;

#[test]
#[ignore = "ci"]
fn disorder_never_gives_one_version_two_keys() {
    let number = |name: &str| std::env::var(name).ok().map(|s| s.parse::<u64>().unwrap());
    if let Some(seed) = number("QUORATE_SEED") {
        return Disorder::new(seed).run(&mut Seen::default());
    }
    let seeds = number("QUORATE_SEEDS").unwrap_or(SEEDS);
    let halves: Vec<Seen> = std::thread::scope(|scope| {
        let half = |odd: u64| {
            scope.spawn(move || {
                let mut seen = Seen::default();
                for seed in (0..seeds).filter(|s| s % 2 == odd) {
                    let run = || Disorder::new(seed).run(&mut seen);
                    let run = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
                    assert!(run.is_ok(), "seed {seed} failed: QUORATE_SEED={seed} runs it alone");
                }
                seen
            })
        };
        [half(0), half(1)].into_iter().map(|h| h.join().unwrap()).collect()
    });
    // Check that faults occurred, or the run would prove nothing.
    let sum = |of: fn(&Seen) -> u64| halves.iter().map(of).sum::<u64>();
    assert!(sum(|s| s.born_in_disorder) >= seeds / 4, "{halves:?}");
    assert!(sum(|s| s.burnt) >= 1 && sum(|s| s.frozen) >= 2, "{halves:?}");
    assert!(sum(|s| s.kills) >= 3 * seeds && sum(|s| s.numbers_used) >= 10, "{halves:?}");
}

#[derive(Debug, Default)]
struct Seen {
    born_in_disorder: u64,
    burnt: u64,
    kills: u64,
    numbers_used: u64,
    frozen: u64,
}

/// A message in flight, with its conductor.
struct Flight {
    conductor: usize,
    ticket: Ticket,
    request: Vec<u8>,
    answer: Option<Result<Vec<u8>, Failure>>,
}

struct Disorder {
    world: World,
    dice: StdRng,
    order: VerifiedOrder,
    conductors: Vec<Conductor>,
    flights: Vec<Flight>,
    /// Node 5's other process, on a copy of its identity, which serves conductor 1.
    clone: Option<Disk>,
    /// By public key: who signed it active.
    actives: BTreeMap<[u8; 32], BTreeSet<NodeIndex>>,
}

impl Disorder {
    fn new(seed: u64) -> Self {
        let world = World::seeded(seed);
        let order = world.order(|c| c.q = 4);
        let mut dice = StdRng::seed_from_u64(seed);
        let clone = dice.random_bool(0.25).then(Disk::default);
        let mut this = Self {
            world,
            dice,
            order,
            conductors: Vec::new(),
            flights: Vec::new(),
            clone,
            actives: BTreeMap::new(),
        };
        this.conductors = vec![this.conductor(), this.conductor()];
        this
    }

    /// Begins at any of the first numbers, as an independent conductor might.
    fn conductor(&mut self) -> Conductor {
        let number = self.dice.random_range(1..=3);
        self.world.conductor_at(&self.order, number)
    }

    fn run(mut self, seen: &mut Seen) {
        for _ in 0..EVENTS {
            self.event(seen);
            self.invariant_one_key();
            if self.conductors.iter().all(|c| c.outcome().is_some()) && self.flights.is_empty() {
                break;
            }
        }
        let born = |c: &Conductor| matches!(c.outcome(), Some(Outcome::Born { .. }));
        seen.born_in_disorder += u64::from(self.conductors.iter().any(born));
        if self.clone.is_some() {
            // Two processes share one identity. Each freezes the key permanently if it notices.
            let frozen = |i| self.world.state(i, 1).frozen.is_some();
            seen.frozen += u64::from(frozen(5));
            assert!((1..=4).all(|i| !frozen(i)), "an honest node does not freeze");
        } else {
            self.liveness(seen);
        }
    }

    fn event(&mut self, seen: &mut Seen) {
        self.world.now = self.world.now.plus(self.dice.random_range(0..200));
        let which = self.dice.random_range(0..2);
        match self.dice.random_range(0..100) {
            // A conductor dies; another takes over and knows nothing.
            0..2 => self.conductors[which] = self.conductor(),
            2..30 => self.poll(which),
            _ if self.flights.is_empty() => self.poll(which),
            _ => self.deliver(seen),
        }
    }

    fn poll(&mut self, conductor: usize) {
        for send in self.conductors[conductor].poll(self.world.now) {
            let (ticket, request) = (send.ticket, send.request.to_vec());
            self.flights.push(Flight { conductor, ticket, request, answer: None });
        }
    }

    /// Picks a message in flight, and delivers, loses or duplicates it.
    fn deliver(&mut self, seen: &mut Seen) {
        let at = self.dice.random_range(0..self.flights.len());
        let mut flight = self.flights.swap_remove(at);
        if self.dice.random_bool(0.08) {
            return;
        }
        if let Some(answer) = flight.answer {
            let answer = answer.as_deref().map_err(Clone::clone);
            self.conductors[flight.conductor].on_answer(&flight.ticket, answer, self.world.now);
            return;
        }
        if self.dice.random_bool(0.1) {
            let (conductor, ticket) = (flight.conductor, flight.ticket);
            let request = flight.request.clone();
            self.flights.push(Flight { conductor, ticket, request, answer: None });
        }
        let Some(answer) = self.at_node(&flight, seen) else { return };
        flight.answer = Some(answer);
        self.flights.push(flight);
    }

    /// The step at its node, which may be killed before or after it persists.
    fn at_node(&mut self, flight: &Flight, seen: &mut Seen) -> Option<Result<Vec<u8>, Failure>> {
        let node = flight.ticket.node.get();
        let other = (node == 5 && flight.conductor == 1).then(|| self.clone.clone()).flatten();
        let honest = other.map(|clone| std::mem::replace(self.world.disk(5), clone));
        let killed = self.dice.random_range(0..20);
        let answer = if killed == 0 {
            let _ = self.world.step(node, flight.ticket.step, &flight.request);
            None
        } else {
            Some(self.world.carry(&flight.ticket, &flight.request))
        };
        if let Some(honest) = honest {
            self.clone = Some(std::mem::replace(self.world.disk(5), honest));
        }
        if let Some(Err(Failure::Fault { code: 6, .. })) = &answer {
            seen.numbers_used += 1;
        }
        // A persisted step counts even if its answer is lost.
        if let Some(Ok(bytes)) = &answer {
            self.note(flight, bytes);
        }
        if killed <= 1 {
            seen.kills += 1;
            return None;
        }
        answer
    }

    fn note(&mut self, flight: &Flight, answer: &[u8]) {
        if flight.ticket.step != StepKind::Activate {
            return;
        }
        if let ActivateAnswer::Active(s) = ActivateAnswer::from_bytes(answer).unwrap() {
            let request = ActivateRequest::from_bytes(&flight.request).unwrap();
            let key = *request.certificate.public.public_key();
            self.actives.entry(key).or_default().insert(s.node);
        }
    }

    fn invariant_one_key(&self) {
        let bearable = self.actives.values().filter(|nodes| nodes.len() >= 4).count();
        assert!(bearable <= 1, "two public keys have q active signatures: {:?}", self.actives);
        for node in 1..=4 {
            let signed = self.actives.values().filter(|n| n.contains(&index(node))).count();
            assert!(signed <= 1, "node {node} has signed two keys active");
        }
    }

    /// Without faults, either the version is created, or it is burnt and the next one is created.
    fn liveness(mut self, seen: &mut Seen) {
        let order = self.order.clone();
        let outcome = self.world.conduct(&order);
        let record = match outcome {
            Outcome::Born { record, .. } => record,
            Outcome::Failed { burnt: true, .. } => {
                seen.burnt += 1;
                let next = KeyVersion::new(2).unwrap();
                let next = self.world.order_after(Some(&order), |c| c.version = next);
                Box::new(born(self.world.conduct(&next)))
            }
            Outcome::Failed { reason, .. } => panic!("no key was born: {reason}"),
            Outcome::Moved { .. } => unreachable!("a genesis moves no shares"),
        };
        record.verify(&self.world.cluster).unwrap();
        for node in 1..=5 {
            let subject = Subject {
                key: record.certificate.public.key.clone(),
                version: record.certificate.public.version,
                number: record.certificate.public.epoch.number,
            };
            let state = self.world.nodes[&index(node)].disk.load(&subject);
            assert_eq!(
                state.record.unwrap().certificate.public,
                record.certificate.public,
                "node {node} has another birth certificate"
            );
            let held = state.secrets.share.is_some();
            let serving = held.then_some(record.certificate.public.epoch);
            assert_eq!(state.standing.serves().last(), serving, "node {node}");
        }
    }
}
