//! Invariant 4, and invariant 1 for key versions: what records erase, and which births are believed.
//!
//! `q − t` members are faulty: they lie, or lack the sealing roster. They sign every epoch and keep no
//! share, which covers dead members too. The keys of retired nodes sign everything as well.

use crate::{
    Memo, bits, broken,
    fixtures::*,
    has, holds,
    rosters::{FORMER, NEWEST, NODES, View, committee_of},
    set_of,
};
use quorate_types::{
    authority::{
        belief::{has_current_signers, is_by_newest_operators, lineup, permits_erasure},
        proof::{Admission, admission},
    },
    order::NUMBERS_PER_ORDER,
    *,
};
use stateright::{Model, Property};

/// Two retired nodes that never held the key.
const STRANGERS: u16 = 3 << (NODES - 2);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutant {
    /// Signatures of retired nodes count towards an erasure.
    RetiredSignersErase,
    /// `t` signers of the newest roster are enough for an erasure.
    ThresholdErases,
    /// The order behind an erasure may be that of former operators.
    FormerOperatorsErase,
    /// A birth under a believed order is believed, whoever signed it.
    OrderProvesBirth,
    /// A birth that `t` nodes of the newest roster signed is believed, whoever ordered it.
    SignersProveBirth,
}

/// An epoch that somebody has ordered. Later ones have higher numbers.
struct Planned {
    order: VerifiedOrder,
    public: EpochPublic,
    members: u16,
    /// Whether the newest operators signed the order, or the seal has it.
    is_legitimate: bool,
    /// Whether a node with the sealing roster takes part.
    is_admitted: bool,
}

struct Epochs {
    view: View,
    /// The epochs of the key, from its birth on, and then the births of further versions.
    planned: Vec<Planned>,
    /// The number of epochs of the key.
    epochs: usize,
    honest: u16,
    faulty: u16,
    /// The liars among the faulty nodes, and the retired nodes.
    forgers: u16,
    mutant: Option<Mutant>,
    records: Memo<(usize, u16), Option<VerifiedEpoch>>,
    erasures: Memo<(usize, u16, usize), bool>,
    beliefs: Memo<(usize, u16), bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    /// For each planned epoch, the honest nodes that have signed it active.
    signers: Vec<u16>,
    /// For each node, the epoch below which it has erased its shares.
    in_force: [u8; NODES],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Activate { node: usize, epoch: usize },
    Retire { node: usize, epoch: usize },
}

impl Model for Epochs {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let mut signers = vec![0; self.planned.len()];
        signers[0] = self.planned[0].members & self.honest;
        vec![World { signers, in_force: [0; NODES] }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        for node in bits(self.honest) {
            let held = usize::from(world.in_force[node]);
            for epoch in held + 1..self.epochs {
                let planned = &self.planned[epoch];
                if planned.is_admitted && has(planned.members & !world.signers[epoch], node) {
                    steps.push(Step::Activate { node, epoch });
                }
                if self.erases(epoch, world.signers[epoch], held) {
                    steps.push(Step::Retire { node, epoch });
                }
            }
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        match step {
            Step::Activate { node, epoch } => next.signers[epoch] |= 1 << node,
            Step::Retire { node, epoch } => next.in_force[node] = epoch as u8,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("I4", |model: &Self, world: &World| {
                (0..model.epochs).any(|epoch| model.is_usable(world, epoch))
            }),
            Property::always("I1 deals", |model: &Self, world: &World| {
                model.planned.iter().zip(&world.signers).all(|(p, s)| p.is_legitimate || *s == 0)
            }),
            // No honest node has taken part in these births, so forgers know their secrets.
            Property::always("I1 encrypts", |model: &Self, _: &World| {
                (model.epochs..model.planned.len()).all(|birth| !model.is_believed(birth, 0))
            }),
            Property::sometimes("the first epoch is erased", |model: &Self, world: &World| {
                !model.is_usable(world, 0)
            }),
        ]
    }
}

impl Epochs {
    /// A key of the first `n` nodes. If `retires`, the sealing roster lacks the last of them.
    fn new((n, t, q): (usize, usize, usize), retires: bool, mutant: Option<Mutant>) -> Self {
        let (first, members, last) = (View::first(), set_of(0..n), 1 << (n - 1));
        let retired = STRANGERS | if retires { last } else { 0 };
        let (faulty, liars) = (set_of(0..q - t), set_of(0..(q - t).min(t - 1)));
        let least = usize::from(committee_of(members, t).least_q());
        let both = &[FORMER, NEWEST].concat()[..];

        let birth = plan(&first, FORMER, Plan::Birth(1), (members, t, q));
        let schedule = plan(&first, FORMER, Plan::Epoch(1), (members, t, q));
        let unborn = plan(&first, FORMER, Plan::Birth(2), (STRANGERS | 1, 2, 3));
        let entries = [
            birth.order.hash(),
            record(&birth, members).certificate.hash(),
            lineup(&birth.public),
            schedule.order.hash(),
            unborn.order.hash(),
        ];
        let view = first.sealed(&entries.into(), retired);
        let mut planned = vec![
            birth,
            schedule,
            plan(&view, NEWEST, Plan::Epoch(2), (members & !last | 1 << n, t, q)),
            // An order of today's operators that named nodes which have left since.
            plan(&first, both, Plan::Epoch(3), (STRANGERS, 2, 2)),
            plan(&first, FORMER, Plan::Epoch(4), (members, t, least)),
            plan(&first, FORMER, Plan::Epoch(5), (3, 2, 2)),
            plan(&first, FORMER, Plan::Epoch(6), (STRANGERS, 2, 2)),
        ];
        let epochs = planned.len();
        planned.extend([unborn, plan(&first, FORMER, Plan::Birth(3), (3, 2, 2))]);
        for planned in &mut planned {
            planned.is_legitimate |= entries.contains(&planned.order.hash());
            let admission = admission(&view.cluster, view.belief(), &planned.order, NOW, true);
            planned.is_admitted = admission == Admission::Whole;
        }
        let (honest, forgers) = (set_of(0..=n) & !faulty & !retired, liars | retired);
        let (records, erasures, beliefs) = (Memo::new(), Memo::new(), Memo::new());
        Self { view, planned, epochs, honest, faulty, forgers, mutant, records, erasures, beliefs }
    }

    /// Returns whether `t` honest nodes hold an epoch from which they would deal.
    fn is_usable(&self, world: &World, epoch: usize) -> bool {
        let signers = world.signers[epoch];
        let holders = bits(signers).filter(|node| usize::from(world.in_force[*node]) <= epoch);
        holders.count() >= self.planned[epoch].public.committee.threshold().as_usize()
            && self.is_believed(epoch, signers)
    }

    fn is_believed(&self, at: usize, honest: u16) -> bool {
        self.beliefs.get((at, honest), || {
            let belief = self.view.belief();
            let Some(epoch) = self.verified(at, honest) else { return false };
            let Ok(birth) = epoch.clone().into_birth() else {
                let birth = self.verified(0, self.honest).unwrap().into_birth().unwrap();
                return belief.epoch(&birth, &epoch);
            };
            let t = epoch.public().committee.threshold().as_usize();
            match self.mutant {
                Some(Mutant::OrderProvesBirth) => belief.order(birth.order()),
                Some(Mutant::SignersProveBirth) => {
                    has_current_signers(&self.view.cluster, &epoch, t)
                }
                _ => belief.birth(&birth),
            }
        })
    }

    fn erases(&self, epoch: usize, honest: u16, held: usize) -> bool {
        self.erasures.get((epoch, honest, held), || {
            let Some(later) = self.verified(epoch, honest) else { return false };
            let (cluster, held) = (&self.view.cluster, &self.planned[held].public.committee);
            let committee = &later.public().committee;
            let is_ordered = committee == held || is_by_newest_operators(cluster, later.order());
            match self.mutant {
                Some(Mutant::RetiredSignersErase) => is_ordered,
                Some(Mutant::ThresholdErases) => {
                    is_ordered
                        && has_current_signers(cluster, &later, committee.threshold().as_usize())
                }
                Some(Mutant::FormerOperatorsErase) => permits_erasure(cluster, &later, committee),
                _ => permits_erasure(cluster, &later, held),
            }
        })
    }

    /// Returns the record with all signatures that a coordinator can get, if they are enough.
    fn verified(&self, at: usize, honest: u16) -> Option<VerifiedEpoch> {
        self.records.get((at, honest), || {
            let planned = &self.planned[at];
            let others = if at < self.epochs { self.faulty | self.forgers } else { self.forgers };
            let signers = (honest | others) & planned.members;
            record(planned, signers).verify_epoch(&self.view.cluster).ok()
        })
    }
}

enum Plan {
    /// The first epoch of this version.
    Birth(u32),
    /// An epoch of the first version, under the order at this place in its chain.
    Epoch(u64),
}

fn plan(view: &View, signers: &[u8], what: Plan, (members, t, q): (u16, usize, usize)) -> Planned {
    let (committee, q) = (committee_of(members, t), q as u16);
    let (version, place) = match what {
        Plan::Birth(version) => (KeyVersion::new(version).unwrap(), 0),
        Plan::Epoch(place) => (KeyVersion::FIRST, place),
    };
    let first_number = 1 + place * NUMBERS_PER_ORDER;
    let create = CreateKey {
        version,
        committee: committee.clone(),
        q,
        danger_concentrated: true,
        acknowledge_fragile: true,
        ..create_key()
    };
    let action = match what {
        Plan::Birth(_) => Action::CreateKey(create.clone()),
        Plan::Epoch(_) => Action::Reshare(Reshare {
            committee: committee.clone(),
            q,
            first_number,
            danger_concentrated: true,
            acknowledge_fragile: true,
            ..reshare()
        }),
    };
    let signed = sign_order(&order(&view.cluster, action), signers);
    let order = VerifiedOrder::verify(&view.cluster, &signed).unwrap();
    let name = |number| EpochName { number, bundle: Hash([0xb0; 32]) };
    let public = EpochPublic {
        fingerprint: *view.cluster.fingerprint(),
        key: create.name,
        version,
        suite: create.suite,
        purpose: create.purpose,
        epoch: name(first_number),
        parent: (place > 0).then(|| name(1)),
        context: Hash([0xc0; 32]),
        order: order.hash(),
        committee,
        commitments: (1..=t).map(|k| [k as u8; 32]).collect(),
    };
    Planned { order, public, members, is_legitimate: signers.ends_with(NEWEST), is_admitted: false }
}

fn record(planned: &Planned, signers: u16) -> KeyRecord {
    let public = planned.public.clone();
    let signers = || bits(signers).map(|at| (index(at as u16 + 1), key(at as u8 + 1)));
    let receipts = signers().map(|(node, key)| public.sign_receipt(node, &key)).collect();
    let actives = signers().map(|(node, key)| public.sign_active(node, &key)).collect();
    let order = planned.order.signed().clone();
    KeyRecord { order, certificate: Certificate { public, receipts }, actives }
}

#[test]
fn no_record_erases_the_last_usable_epoch() {
    for shape in [(3, 2, 3), (5, 3, 4), (5, 3, 5), (5, 4, 5), (5, 2, 4), (5, 2, 5)] {
        let (n, t, q) = shape;
        holds(&format!("epochs, {t} of {n}, q = {q}"), Epochs::new(shape, false, None));
    }
    holds("epochs, 3 of 5, one retired", Epochs::new((5, 3, 4), true, None));
    holds("epochs, 2 of 5, one retired", Epochs::new((5, 2, 4), true, None));
}

#[test]
fn broken_rules_for_epochs_are_found() {
    use Mutant::*;
    let find =
        |mutant, rule, shape, retires| broken(rule, Epochs::new(shape, retires, Some(mutant)));
    let found = [
        find(RetiredSignersErase, "I4", (3, 2, 3), false),
        find(ThresholdErases, "I4", (5, 3, 4), true),
        find(FormerOperatorsErase, "I4", (5, 3, 5), false),
        find(OrderProvesBirth, "I1 encrypts", (3, 2, 3), false),
        find(SignersProveBirth, "I1 encrypts", (5, 3, 5), false),
    ];
    assert_eq!(found, [1, 3, 1, 0, 0]);
}
