//! The values that a coalition below every threshold sees fit every key.
//!
//! The coalition has the old nodes 1 and 2, custodian 1, the new nodes 4 and 5, and all files. Every
//! disk and every custodian deals. Commitments and sealed values are left aside: they hide only by
//! computational assumptions.

use crate::{nodes::*, parcels::open, world::*};
use curve25519_dalek::Scalar;
use quorate_recovery::Parcel;
use std::collections::BTreeMap;

const NODES: [u8; 5] = [1, 2, 3, 4, 5];
const CUSTODIANS: [u8; 4] = [1, 2, 3, 4];

/// Where a value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Disk { member: u8 },
    Backup { member: u8, custodian: u8 },
    Rescued { member: u8, node: u8 },
    Restored { member: u8, custodian: u8, node: u8 },
}

impl Place {
    /// Returns whether the coalition has received the value, or can compute its polynomial.
    fn is_seen(self) -> bool {
        match self {
            Self::Disk { member } => member <= 2,
            Self::Backup { member, custodian } => member <= 2 || custodian == 1,
            Self::Rescued { member, node } => member <= 2 || node >= 4,
            Self::Restored { member, custodian, node } => {
                member <= 2 || custodian == 1 || node >= 4
            }
        }
    }
}

type Values = BTreeMap<Place, Scalar>;

/// Evaluates the polynomial of the lowest degree through some points.
fn interpolate(points: &[(u8, Scalar)], x: u8) -> Scalar {
    let term = |(i, y): &(u8, Scalar)| {
        let factor =
            |j: u8| (Scalar::from(x) - Scalar::from(j), Scalar::from(*i) - Scalar::from(j));
        let factors = points.iter().filter(|(j, _)| j != i).map(|(j, _)| factor(*j));
        factors.fold(*y, |y, (above, below)| y * above * below.invert())
    };
    points.iter().map(term).sum()
}

/// Returns the key, and every value of a real backup and recovery.
fn real_run() -> (Scalar, Values) {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &NODES, &[&payroll]);
    let ordered = world.recover();
    let (disks, custodians) = (ordered.disks(&NODES, &[&payroll]), ordered.custodians(&CUSTODIANS));
    Nodes::new(&ordered).recover(&custodians, 0, &[&payroll]);
    let received = |parcel: &Parcel, piece, node: u8| {
        *open(parcel.body(), piece, node, &receiving_key(&key(10 + node).public()))
            .unwrap()
            .expose()
    };
    let mut values = Values::new();
    for (at, member) in NODES.into_iter().enumerate() {
        values.insert(Place::Disk { member }, *payroll.share(member).secret.expose());
        for node in NODES {
            values.insert(Place::Rescued { member, node }, received(&disks[at], 0, node));
        }
        let backup = world.parcel(&generation, member, &[&payroll]);
        for (custodian, parcel) in CUSTODIANS.into_iter().zip(&custodians) {
            let value = open(backup.body(), 0, custodian, &seed(custodian).opening_key()).unwrap();
            values.insert(Place::Backup { member, custodian }, *value.expose());
            for node in NODES {
                values.insert(
                    Place::Restored { member, custodian, node },
                    received(parcel, at, node),
                );
            }
        }
    }
    (*payroll.secret.expose(), values)
}

/// Constructs a run with any key, from nothing but the coalition's values. Each polynomial has the
/// degree that the protocol prescribes, and the value that it deals as its constant.
fn simulate(key: Scalar, seen: &Values) -> Values {
    let deal = |constant, receivers: &[u8], place: &dyn Fn(u8) -> Place, x| {
        let known = receivers.iter().map(|receiver| (*receiver, seen[&place(*receiver)]));
        let points: Vec<_> = known.chain([(0, constant)]).collect();
        (place(x), interpolate(&points, x))
    };
    let mut values = Vec::new();
    for member in NODES {
        let share = deal(key, &[1, 2], &|member| Place::Disk { member }, member);
        values.push(share);
        values.extend(
            NODES.map(|x| deal(share.1, &[4, 5], &|node| Place::Rescued { member, node }, x)),
        );
        for custodian in CUSTODIANS {
            let part =
                deal(share.1, &[1], &|custodian| Place::Backup { member, custodian }, custodian);
            values.push(part);
            let place = |node| Place::Restored { member, custodian, node };
            values.extend(NODES.map(|x| deal(part.1, &[4, 5], &place, x)));
        }
    }
    values.into_iter().collect()
}

fn seen(values: &Values) -> Values {
    values.clone().into_iter().filter(|(place, _)| place.is_seen()).collect()
}

#[test]
fn values_below_every_threshold_fit_any_key() {
    let (key, real) = real_run();
    // With the true key, the construction gives every real value. So it is the code's own structure.
    assert!(simulate(key, &seen(&real)) == real);
    for other in [Scalar::ONE, key + Scalar::ONE, -key] {
        let simulated = simulate(other, &seen(&real));
        assert!(seen(&simulated) == seen(&real));
        assert!(real.iter().all(|(place, value)| place.is_seen() || simulated[place] != *value));
    }
}

#[test]
fn a_threshold_of_any_kind_determines_the_key() {
    let (key, real) = real_run();
    let constant = |holders: &[u8], value: &dyn Fn(u8) -> Scalar| {
        interpolate(&holders.iter().map(|at| (*at, value(*at))).collect::<Vec<_>>(), 0)
    };
    let by_disks = |disks: &[u8]| constant(disks, &|member| real[&Place::Disk { member }]);
    let by_custodians = |custodians: &[u8]| {
        let share =
            |member| constant(custodians, &|custodian| real[&Place::Backup { member, custodian }]);
        constant(&NODES, &share)
    };
    let by_new_nodes = |nodes: &[u8]| {
        constant(&NODES, &|member| constant(nodes, &|node| real[&Place::Rescued { member, node }]))
    };
    assert_eq!([by_disks(&[1, 2, 5]), by_custodians(&[1, 3]), by_new_nodes(&[2, 4, 5])], [key; 3]);
    assert!(![by_disks(&[1, 2]), by_custodians(&[1]), by_new_nodes(&[4, 5])].contains(&key));
}
