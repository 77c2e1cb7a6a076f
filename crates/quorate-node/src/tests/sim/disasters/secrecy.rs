//! What a coalition below every threshold learns from all files and calls.
//!
//! The coalition has `t − 1` shares of each epoch, `k − 1` seeds of each generation, and the
//! receiving keys of `t − 1` nodes of each recovery. Each value that it holds or opens is a linear
//! form in the key and in the coefficients of polynomials. A coefficient is named by its commitment,
//! so one that is used twice is one unknown. The key must not lie in the span of those forms.
//!
//! An epoch's coefficients count as independent of the dealings that made it. Commitments and
//! unopened values are left aside: they hide only by computational assumptions.

use super::{
    Broken,
    oracle::{Oracle, Secret, open},
    require,
    site::receiving_key,
};
use crate::tests::{fixture::public, sim::ledger::digest};
use curve25519_dalek::Scalar;
use quorate_crypto::{
    PublicKey, SecretScalar, ShareIndex, hybrid::OpeningKey, sharing::reconstruct,
};
use quorate_recovery::{Generation, Parcel, Piece, Recovery, Seed, VersionId};
use quorate_types::{EpochPublic, Format, Hash, VerifiedOrder};
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// Everything that has left a machine, and the keys to which it was sealed.
pub(super) struct Exposure {
    /// Decides who joins the coalition first.
    salt: u64,
    shown: Vec<Vec<u8>>,
    /// In the sequence of their dealing.
    parcels: Vec<Parcel>,
    /// By occasion.
    receivers: BTreeMap<Hash, Receivers>,
}

struct Receivers {
    /// In the sequence in which the coalition gets them.
    keys: Vec<OpeningKey>,
    /// The highest threshold, which for custodians is that of every version.
    threshold: usize,
    thresholds: BTreeMap<VersionId, usize>,
}

/// A value that one of the coalition's keys has opened.
struct Opened {
    receiver: ShareIndex,
    secret: Secret,
}

impl Exposure {
    pub(super) fn new(salt: u64) -> Self {
        Self { salt, shown: Vec::new(), parcels: Vec::new(), receivers: BTreeMap::new() }
    }

    /// Takes a file, a call or a reply.
    pub(super) fn show(&mut self, bytes: Vec<u8>) {
        self.shown.push(bytes);
    }

    pub(super) fn add_parcel(&mut self, parcel: &Parcel) {
        self.show(parcel.to_bytes());
        self.parcels.push(parcel.clone());
    }

    pub(super) fn add_custodians(&mut self, generation: &Generation, seeds: &[Seed]) {
        let mut seeds: Vec<&Seed> = seeds.iter().collect();
        seeds.sort_by_key(|seed| self.rank(&seed.public()));
        let keys = seeds.into_iter().map(Seed::opening_key).collect();
        let (threshold, thresholds) = (generation.threshold().as_usize(), BTreeMap::new());
        self.receivers.insert(generation.hash(), Receivers { keys, threshold, thresholds });
    }

    pub(super) fn add_new_nodes(&mut self, recovery: &Recovery, identities: &[u8]) {
        let mut identities = identities.to_vec();
        identities.sort_by_key(|identity| self.rank(&public(*identity)));
        let keys = identities.into_iter().map(receiving_key).collect();
        let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        let thresholds: BTreeMap<_, _> = moves
            .map(|to| ((to.name.clone(), to.version), to.committee.threshold().as_usize()))
            .collect();
        let threshold = *thresholds.values().max().unwrap();
        self.receivers.insert(recovery.decree().hash(), Receivers { keys, threshold, thresholds });
    }

    pub(super) fn digest(&self) -> u64 {
        self.shown.iter().fold(0, |all: u64, bytes| all.rotate_left(5) ^ digest(bytes))
    }

    pub(super) fn check(&self, oracle: &Oracle) -> Result<(), Broken> {
        let mut systems: BTreeMap<VersionId, System> = BTreeMap::new();
        let mut secrets: BTreeSet<Secret> = oracle.shares.keys().copied().collect();
        for (id, epoch) in &oracle.epochs {
            let system = systems.entry((epoch.key.clone(), epoch.version)).or_default();
            system.add_epoch(*id, epoch, &self.members(epoch));
            secrets.extend(key_of(oracle, id));
        }
        for parcel in &self.parcels {
            for (piece, opened) in parcel.body().pieces.iter().zip(self.open(parcel)) {
                let system = systems.get_mut(&version_of(piece)).unwrap();
                system.add_piece(parcel, piece, &opened);
                secrets.extend(opened.iter().map(|value| value.secret));
            }
        }
        for (version, mut system) in systems {
            require(!system.gives_key(), "secrecy", || format!("the coalition has {version:?}"))?;
            let spare = system.spare.clone();
            system.learn(spare);
            assert!(system.gives_key(), "one more share gives the key, or the check is blind");
        }
        require(!self.shows_any(&secrets), "secrecy", || "a secret is sent in clear".to_owned())
    }

    fn rank(&self, party: &PublicKey) -> u64 {
        digest(&[&self.salt.to_be_bytes()[..], party.as_bytes()].concat())
    }

    /// Returns an epoch's members in the sequence in which the coalition gets them.
    fn members(&self, epoch: &EpochPublic) -> Vec<ShareIndex> {
        let mut members = epoch.committee.members().to_vec();
        members.sort_by_key(|member| self.rank(&member.identity));
        members.into_iter().map(|member| member.index).collect()
    }

    /// Tries the coalition's keys for a parcel's occasion on every capsule. Returns each piece's values.
    fn open(&self, parcel: &Parcel) -> Vec<Vec<Opened>> {
        let parcel = parcel.body();
        let receivers = &self.receivers[&parcel.header.occasion];
        let mut all: Vec<Vec<Opened>> = parcel.pieces.iter().map(|_| Vec::new()).collect();
        for (rank, key) in (1..receivers.threshold).zip(&receivers.keys) {
            for receiver in parcel.capsules.iter().map(|capsule| capsule.receiver) {
                let values = parcel.pieces.iter().zip(open(parcel, receiver, key));
                for (opened, (piece, value)) in all.iter_mut().zip(values) {
                    let t = receivers.thresholds.get(&version_of(piece));
                    let value = value.filter(|_| rank < *t.unwrap_or(&receivers.threshold));
                    opened.extend(value.map(|v| Opened { receiver, secret: *v.to_bytes() }));
                }
            }
        }
        assert!(all.iter().all(|opened| !opened.is_empty()), "a receiver opens its own value");
        all
    }

    /// Searches for half of any secret. Wherever 32 bytes lie, they cover one aligned block of 16.
    fn shows_any(&self, secrets: &BTreeSet<Secret>) -> bool {
        let halves: HashSet<&[u8]> = secrets.iter().flat_map(|secret| secret.windows(16)).collect();
        let mut blocks = self.shown.iter().flat_map(|bytes| bytes.as_chunks::<16>().0);
        blocks.any(|block| halves.contains(block.as_slice()))
    }
}

fn version_of(piece: &Piece) -> VersionId {
    (piece.share.key.clone(), piece.share.version)
}

/// Returns the private key, if enough shares of an epoch were ever on disks.
fn key_of(oracle: &Oracle, epoch: &Hash) -> Option<Secret> {
    let shares = oracle.shares.iter().filter(|(_, (of, _))| of == epoch);
    let shares = shares.map(|(bytes, (_, at))| (*at, SecretScalar::from_bytes(bytes).unwrap()));
    let commitments = oracle.epochs[epoch].decode_commitments().unwrap();
    reconstruct(&commitments, &shares.collect::<Vec<_>>()).ok().map(|key| *key.to_bytes())
}

/// A linear form: the factors of the unknowns, without zeros.
type Form = BTreeMap<usize, Scalar>;
/// The forms of a polynomial's coefficients, from the constant on.
type Polynomial = Vec<Form>;

/// The number of the unknown that is the key.
const KEY: usize = 0;

/// What the coalition knows about one version.
#[derive(Default)]
struct System {
    /// The numbers of the coefficients, by their commitments.
    unknowns: BTreeMap<[u8; 32], usize>,
    epochs: BTreeMap<Hash, Polynomial>,
    /// By generation, epoch and member.
    backups: BTreeMap<(Hash, Hash, ShareIndex), Polynomial>,
    /// Whoever knows the constant of one of these can hash the other coefficients.
    hashed: Vec<Polynomial>,
    /// An echelon basis of the known forms, by their highest unknown, whose factor is 1.
    basis: BTreeMap<usize, Form>,
    /// A share that the coalition lacks.
    spare: Form,
}

impl System {
    fn add_epoch(&mut self, id: Hash, epoch: &EpochPublic, members: &[ShareIndex]) {
        let polynomial = self.polynomial([(KEY, Scalar::ONE)].into(), &epoch.commitments);
        let held = epoch.committee.threshold().as_usize() - 1;
        members[..held].iter().for_each(|member| self.learn(evaluate(&polynomial, *member)));
        self.spare = evaluate(&polynomial, members[held]);
        self.epochs.insert(id, polynomial);
    }

    fn add_piece(&mut self, parcel: &Parcel, piece: &Piece, opened: &[Opened]) {
        let (header, share) = (&parcel.body().header, &piece.share);
        let constant = match header.custodian {
            None => evaluate(&self.epochs[&share.epoch], share.member),
            Some((generation, index)) => {
                evaluate(&self.backups[&(generation, share.epoch, share.member)], index)
            }
        };
        let polynomial = self.polynomial(constant, &piece.commitments);
        opened.iter().for_each(|value| self.learn(evaluate(&polynomial, value.receiver)));
        if header.custodian.is_none() {
            self.backups.insert((header.occasion, share.epoch, share.member), polynomial.clone());
        }
        self.hashed.push(polynomial);
    }

    fn gives_key(&mut self) -> bool {
        while let Some(at) = self.hashed.iter().position(|p| self.reduce(p[0].clone()).is_empty()) {
            self.hashed.remove(at).into_iter().for_each(|form| self.learn(form));
        }
        self.basis.contains_key(&KEY)
    }

    fn polynomial(&mut self, constant: Form, commitments: &[[u8; 32]]) -> Polynomial {
        let coefficient = |commitment: &[u8; 32]| {
            let next = self.unknowns.len() + 1;
            Form::from([(*self.unknowns.entry(*commitment).or_insert(next), Scalar::ONE)])
        };
        std::iter::once(constant).chain(commitments[1..].iter().map(coefficient)).collect()
    }

    fn learn(&mut self, form: Form) {
        let rest = self.reduce(form);
        let Some((highest, factor)) = rest.last_key_value() else { return };
        let mut row = Form::new();
        add_multiple(&mut row, factor.invert(), &rest);
        self.basis.insert(*highest, row);
    }

    /// Returns a remainder that is empty if the form lies in the span of the basis.
    fn reduce(&self, mut form: Form) -> Form {
        while let Some((highest, factor)) = form.last_key_value().map(|(at, f)| (*at, *f))
            && let Some(row) = self.basis.get(&highest)
        {
            add_multiple(&mut form, -factor, row);
        }
        form
    }
}

fn evaluate(polynomial: &Polynomial, at: ShareIndex) -> Form {
    let (mut sum, mut power) = (Form::new(), Scalar::ONE);
    for coefficient in polynomial {
        add_multiple(&mut sum, power, coefficient);
        power *= Scalar::from(at.get());
    }
    sum
}

fn add_multiple(sum: &mut Form, factor: Scalar, form: &Form) {
    for (unknown, own) in form {
        *sum.entry(*unknown).or_insert(Scalar::ZERO) += factor * own;
    }
    sum.retain(|_, factor| *factor != Scalar::ZERO);
}
