//! An adversary with all traffic, all ciphertexts, some nodes, and every secret of a curve.

use super::{hybrid::*, key::*};
use crate::rig::*;
use quorate_ceremony::*;
use quorate_crypto::{
    EncodedPoint, SecretScalar,
    dealing::VerifiedDealing,
    hash::{Label, hash, hash32},
    kem,
    seats::{Layout, Seats},
    subsets::{SetKeys, Values},
    tdh2::{self, Binding, Ciphertext, Combiner, hybrid},
    wrap::{self, Scope, Wrapping},
};
use quorate_types::*;
use std::collections::{BTreeMap, BTreeSet};

const NAME: &[u8] = b"payroll/2026";
const NONCE: [u8; 16] = [7; 16];

/// All that the adversary has.
#[derive(Default)]
struct Loot {
    /// Messages, the seized nodes' secrets, and whatever could be opened with these.
    bytes: BTreeSet<Vec<u8>>,
    /// The commitment to each dealer's contribution to each set, from the genesis.
    commitments: BTreeMap<(Seats, usize), [u8; 32]>,
    /// The seized nodes' receiving keys.
    keys: Vec<kem::SecretKey>,
}

impl Loot {
    /// Carries a message, and reads along.
    fn tap(
        &mut self,
        world: &mut World,
        plan: &Plan,
        seized: &[u16],
        sent: (&Ticket, &[u8]),
    ) -> Meddled {
        let (ticket, request) = sent;
        let answer = world.carry(ticket, request).unwrap();
        self.bytes.extend([request.to_vec(), answer.clone()]);
        if ticket.step == StepKind::Receive {
            let disk = &world.nodes[&ticket.node].disk;
            let stored = |kind| disk.secret(&subject(ticket.number), kind).unwrap();
            let ceremony_key = stored(SecretKind::CeremonyKey);
            let logarithm = SecretScalar::from_stored(&ceremony_key[..32]).unwrap();
            if seized.contains(&ticket.node.get()) {
                self.bytes.insert(stored(SecretKind::Share).to_vec());
                self.keys
                    .extend(receiving_seed(ceremony_key).as_ref().map(kem::SecretKey::from_seed));
            }
            let request = ReceiveRequest::from_bytes(request).unwrap();
            let list =
                PrepareList::verify(plan, request.answers.clone(), request.dealers()).unwrap();
            for dealing in Bundle::verify(plan, &list, &request.bundle).unwrap().dealings() {
                self.open(plan, dealing, ticket.node, &logarithm);
            }
        }
        Some(Ok(answer))
    }

    fn open(&mut self, plan: &Plan, dealing: &VerifiedDealing, to: NodeIndex, key: &SecretScalar) {
        self.bytes.insert(dealing.open(to, key).unwrap().to_bytes().to_vec());
        let Some(sealed) = dealing.open_annex(to, key) else { return };
        let nodes = [dealing.dealer(), to].map(|node| node.get().to_be_bytes());
        let context = [dealing.ctx(), nodes.as_flattened()].concat();
        let opened = self.keys.iter().filter_map(|key| key.open(&context, &sealed));
        self.bytes.extend(opened.chain([sealed.clone()]).map(|bytes| bytes.to_vec()));
        if let Some(seat) = plan.committee().seat(dealing.dealer()) {
            let sets = layout().sets_of(seat).map(|set| (set, seat));
            self.commitments.extend(sets.zip(dealing.annex().as_chunks().0.iter().copied()));
        }
    }

    /// Returns every contribution that lies anywhere in the loot, and zeros for the others.
    fn contributions(&self) -> BTreeMap<(Seats, usize), [u8; 32]> {
        let places: BTreeMap<_, _> = self.commitments.iter().map(|(at, c)| (*c, *at)).collect();
        let mut found: BTreeMap<_, _> = self.commitments.keys().map(|at| (*at, [0; 32])).collect();
        // A scalar has a small last byte.
        for window in self.bytes.iter().flat_map(|bytes| bytes.windows(32)).filter(|w| w[31] <= 16)
        {
            if let Some(at) = places.get(&hash32(Label::SUBSET_COMMIT, &[window])) {
                found.insert(*at, window.try_into().unwrap());
            }
        }
        found
    }
}

fn layout() -> Layout {
    Layout::new(3, 5).unwrap()
}

/// A key that was created, refreshed and moved while the adversary held the nodes `seized`.
struct Scene {
    world: World,
    key: Key,
    loot: Loot,
    combiner: Combiner,
    /// Three shares of the newest epoch, as a quantum computer finds them.
    shares: Vec<SecretScalar>,
}

impl Scene {
    fn new(purpose: Purpose, is_hybrid: bool, seized: &[u16]) -> Self {
        let (mut world, mut loot) = (World::of(6, 1), Loot::default());
        let order = genesis(&world, purpose, is_hybrid);
        let (plan, mut conductor) = (Plan::new(order.clone(), 1).unwrap(), world.conductor(&order));
        let outcome =
            world.run(&mut conductor, |w, t, request| loot.tap(w, &plan, seized, (t, request)));
        let mut key = created(order, outcome);
        for nodes in [[1, 2, 3, 4, 5], [2, 3, 4, 5, 6]] {
            let parent = key.newest.verify_epoch(&world.cluster).unwrap();
            let to = To { nodes: &nodes, t: 3, q: 5 };
            let order = move_from(&world, &key, &to, &parent.public().committee);
            let number = order.terms().unwrap().first_number;
            let plan = Plan::reshare(order.clone(), number, parent).unwrap();
            let mut conductor = key.conductor(&world, &order);
            let outcome = world.run(&mut conductor, |w, t, r| loot.tap(w, &plan, seized, (t, r)));
            key.moved(order, outcome);
        }
        let threshold = key.newest.certificate.public.committee.threshold();
        let combiner = Combiner::new(threshold, &[2, 3, 4].map(index)).unwrap();
        let shares = [2, 3, 4].iter().map(|node| key.share(&world, *node).unwrap()).collect();
        Self { world, key, loot, combiner, shares }
    }

    /// Wraps as a client does, and returns whether the adversary finds the one-time key.
    fn opens_wrapped(&self) -> bool {
        let public = &self.key.newest.certificate.public;
        let fingerprint = public.fingerprint.as_bytes();
        let scope = Scope::new(fingerprint, NAME, 1, b"");
        let point = [scope.point(&NONCE).unwrap()];
        let partials: Vec<_> = self.shares.iter().map(|s| wrap::partials(s, &point)[0]).collect();
        let wrapping = Wrapping { header: b"head", nonce: NONCE, partials: &partials };
        let answers = [2, 3, 4].into_iter().filter_map(|node| seat(&self.world, &self.key, node));
        let answers: Vec<(usize, Vec<_>)> = answers
            .map(|seat| (seat.seat(), scope.values(&SetKeys::new(&seat), &NONCE).collect()))
            .collect();
        let answers: Vec<_> = answers.iter().map(|(seat, words)| (*seat, &words[..])).collect();
        let key = match Values::join(layout(), &answers) {
            Some(values) => scope.hybrid_key(&self.combiner, &wrapping, &values).unwrap(),
            None => scope.keys(&self.combiner, &[wrapping]).remove(0).unwrap(),
        };

        let shares: Vec<_> = [2, 3, 4].map(index).into_iter().zip(self.shares.clone()).collect();
        let shared = wrap::partials(&combined(&shares), &point)[0];
        let (found, version) = (self.loot.contributions(), 1_u32.to_be_bytes());
        let input = hash(Label::WRAP_INPUT, &[fingerprint, NAME, &version, b"", &NONCE]);
        let value = |set: Seats| {
            let secret = set.iter().filter_map(|seat| found.get(&(set, seat)).copied());
            let secret = secret.collect::<Vec<_>>().concat();
            hash32(
                Label::SUBSET_VALUE,
                &[&hash32(Label::SUBSET_KEY, &[&[set.to_byte()], &secret]), &input],
            )
        };
        let values: Vec<u8> = layout().sets().flat_map(value).collect();
        let parts: [&[u8]; 8] =
            [fingerprint, NAME, &version, b"head", b"", &NONCE, &shared, &values];
        let guesses = [hash(Label::WRAP_DEM, &parts[..7]), hash(Label::WRAP_HYBRID, &parts)];
        guesses.iter().any(|guess| guess[32..] == *key.commitment())
    }

    /// Encrypts as a sender does, and returns whether the adversary finds the payload's key.
    fn opens_encrypted(&mut self) -> bool {
        let public = &self.key.newest.certificate.public;
        let y = EncodedPoint::decode(public.public_key()).unwrap();
        let (binding, rng) =
            (Binding::new(public.fingerprint.as_bytes(), NAME, 1, &y), &mut self.world.rng);
        let (ciphertext, slots, key): (Ciphertext, _, _) = match public.hybrid_sharing() {
            Some(sharing) => hybrid::encapsulate(&binding, &sharing, b"", b"head", rng),
            None => {
                let (ciphertext, key) = tdh2::encapsulate(&binding, b"", b"head", rng);
                (ciphertext, Vec::new(), key)
            }
        };

        let header =
            if slots.is_empty() { b"head".to_vec() } else { hybrid::bound_header(b"head", &slots) };
        let verified = tdh2::verify(&binding, b"", &header, &ciphertext).unwrap();
        let partials: Vec<_> = self.shares.iter().map(|s| tdh2::partial(s, &verified)).collect();
        let found = self.loot.contributions();
        let shares = slots.as_chunks().0.iter().enumerate().map(|(seat, slot)| {
            let own: Vec<u8> = layout().sets_of(seat).flat_map(|set| found[&(set, seat)]).collect();
            let key = kem::SecretKey::from_seed(&kem::Seed::new(hash(Label::SUBSET_SEAT, &[&own])));
            hybrid::share(&binding, b"", &verified, (seat, slot), &key)
        });
        let shares: Vec<_> = shares.collect();
        let guesses = layout().quorums().filter_map(|seats| {
            let chosen: Vec<_> =
                seats.iter().map(|s| shares.get(s).copied()).collect::<Option<_>>()?;
            let second =
                hybrid::SeatCombiner::new(&seats.iter().collect::<Vec<_>>())?.key(&chosen)?;
            self.combiner
                .open_hybrid(&binding, b"", &header, &ciphertext, (&partials, &second))
                .ok()
        });
        let by_curve = self.combiner.open(&binding, b"", &header, &ciphertext, &partials).ok();
        guesses.chain(by_curve).any(|guess| guess.expose() == key.expose())
    }
}

fn opens(is_hybrid: bool, seized: &[u16]) -> [bool; 2] {
    [
        Scene::new(Purpose::Wrap, is_hybrid, seized).opens_wrapped(),
        Scene::new(Purpose::Decrypt, is_hybrid, seized).opens_encrypted(),
    ]
}

#[test]
#[ignore = "ci"]
fn every_curve_secret_opens_hybrid_data_only_with_t_seats() {
    assert_eq!(opens(false, &[]), [true; 2]);
    assert_eq!(opens(true, &[2, 4]), [false; 2]);
    // Node 6 has taken the seat of node 1, so these three nodes have two seats.
    assert_eq!(opens(true, &[1, 3, 6]), [false; 2]);
    assert_eq!(opens(true, &[2, 4, 5]), [true; 2]);
    // A former member counts.
    assert_eq!(opens(true, &[1, 3, 5]), [true; 2]);
}
