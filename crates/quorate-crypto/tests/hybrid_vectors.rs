//! A hybrid key of 3 of 5, with what its seats answer: `docs/protocol/vectors/hybrid.json`, which the
//! Python client checks. Made here from fixed randomness; what is stored must be what is made.
//! To make it again: `cargo test -p quorate-crypto --test crypto hybrid_vectors:: -- --ignored`.

use curve25519_dalek::Scalar;
use hex::encode as hx;
use quorate_crypto::{
    EncodedPoint, IdentityKey, SecretBytes, SecretScalar, ShareIndex, Threshold, kem,
    seats::Layout,
    subsets::{
        SeatSecret, SetKeys, Sharing, Values, agreement,
        dealing::{Announcement, Contributions},
    },
    tdh2::{
        self, Binding, Combiner,
        hybrid::{self, SLOT_LEN, SeatCombiner},
    },
    wrap::{self, Scope, Wrapping},
};
use serde_json::{Value, json};
use sha2::{Digest, Sha512};
use std::{convert::Infallible, fs};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocol/vectors/hybrid.json");
const FINGERPRINT: [u8; 32] = [7; 32];
const KEY: &str = "vault";
const VERSION: u32 = 2;
/// The context `app=crm`.
const LABEL: &[u8] = b"\0\x01\0\0\0\x03app\0\0\0\x03crm";
const HEADER: &[u8] = b"a header";
/// The node in each seat. After moves, seats are not in the order of the indices.
const NODES: [u16; 5] = [6, 2, 9, 4, 5];
/// The seats whose answers are combined.
const QUORUM: [usize; 3] = [0, 2, 3];

/// SHA-512 of a counter, which no update of a dependency changes.
struct Counter(u64);

impl rand_core::TryRng for Counter {
    type Error = Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        unreachable!("secrets are drawn as bytes")
    }
    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        unreachable!("secrets are drawn as bytes")
    }
    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
        for part in out.chunks_mut(64) {
            self.0 += 1;
            part.copy_from_slice(&Sha512::digest(self.0.to_be_bytes())[..part.len()]);
        }
        Ok(())
    }
}

impl rand_core::TryCryptoRng for Counter {}

/// Both secrets of a key, by seat.
struct Shared {
    public: EncodedPoint,
    shares: [SecretScalar; 5],
    sharing: Sharing,
    seats: [SeatSecret; 5],
}

impl Shared {
    fn new(rng: &mut Counter) -> Self {
        let [secret, a, b] = [(); 3].map(|()| SecretScalar::random(rng));
        let shares = NODES.map(|node| {
            let x = Scalar::from(node);
            SecretScalar::new(secret.expose() + (a.expose() + b.expose() * x) * x)
        });
        let (layout, dealer) = (Layout::new(3, 5).unwrap(), IdentityKey::generate(rng));
        let drawn = [0, 1, 2, 3, 4].map(|d| Contributions::draw(layout, d, b"ctx", &dealer, rng));
        let announced: Vec<Announcement> = drawn.iter().map(|own| own.announce(true)).collect();
        let sharing = Sharing::from_announcements(layout, &announced).unwrap();
        let seats = std::array::from_fn(|seat| {
            let contents: Vec<_> = drawn.iter().map(|own| own.content(seat)).enumerate().collect();
            SeatSecret::from_contributions(&sharing, seat, &contents).unwrap()
        });
        Self { public: EncodedPoint::new(secret.public()).unwrap(), shares, sharing, seats }
    }

    fn sets(&self) -> Vec<Value> {
        let set = |set| {
            let secret = self.seats.iter().find_map(|seat| seat.of_set(set)).unwrap();
            json!({ "set": set.to_byte(), "secret": hx(secret) })
        };
        self.sharing.layout().sets().map(set).collect()
    }

    fn wrap(&self, rng: &mut Counter) -> Value {
        let (plaintext, other_data) = (b"a data key of thirty-two bytes..", b"volume 7");
        let scope = Scope::new(&FINGERPRINT, KEY.as_bytes(), VERSION, LABEL);
        let nonce = wrap::draw_nonce(plaintext, other_data, rng);
        let point = [scope.point(&nonce).unwrap()];
        let partials = self.shares.each_ref().map(|share| wrap::partials(share, &point)[0]);
        let values = (self.seats.each_ref())
            .map(|seat| scope.values(&SetKeys::new(seat), &nonce).collect::<Vec<_>>());
        let joined = QUORUM.map(|seat| (seat, &values[seat][..]));
        let joined = Values::join(self.sharing.layout(), &joined).unwrap();
        let key = |header: &[u8]| {
            let wrapping = Wrapping { header, nonce, partials: &QUORUM.map(|seat| partials[seat]) };
            scope.hybrid_key(&combiner(), &wrapping, &joined).unwrap()
        };
        let mut ciphertext = *plaintext;
        let tag = key(b"").seal(other_data, &mut ciphertext);
        let answer = |seat: usize| [&partials[seat]].into_iter().chain(&values[seat]).map(hx);
        json!({
            "nonce": hx(nonce),
            "answers": (0..5).map(|seat| answer(seat).collect::<Vec<_>>()).collect::<Vec<_>>(),
            "one_time_key": hx(key(HEADER).into_key().expose()),
            "commitment": hx(key(HEADER).commitment()),
            "without_header": {
                "plaintext": hx(plaintext),
                "other_data": hx(other_data),
                "ciphertext": hx(ciphertext),
                "tag": hx(tag),
            },
        })
    }

    fn decrypt(&self, rng: &mut Counter) -> Value {
        let binding = Binding::new(&FINGERPRINT, KEY.as_bytes(), VERSION, &self.public);
        let (ciphertext, slots, payload_key) =
            hybrid::encapsulate(&binding, &self.sharing, LABEL, HEADER, rng);
        let bound = hybrid::bound_header(HEADER, &slots);
        let verified = tdh2::verify(&binding, LABEL, &bound, &ciphertext).unwrap();
        let answers: [_; 5] = std::array::from_fn(|seat| {
            let slot = (seat, &slots.as_chunks::<SLOT_LEN>().0[seat]);
            let own = self.seats[seat].seat_key();
            let share = hybrid::share(&binding, LABEL, &verified, slot, &own);
            [tdh2::partial(&self.shares[seat], &verified), share]
        });
        let shares = QUORUM.map(|seat| answers[seat][1]);
        let second = SeatCombiner::new(&QUORUM).unwrap().key(&shares).unwrap();
        let secrets = (&QUORUM.map(|seat| answers[seat][0])[..], &second);
        let opened = combiner().open_hybrid(&binding, LABEL, &bound, &ciphertext, secrets).unwrap();
        assert_eq!(opened.expose(), payload_key.expose());
        json!({
            "encapsulation": hx(ciphertext.to_bytes()),
            "slots": hx(&slots),
            "bound_header": hx(&bound),
            "answers": answers.map(|words| words.map(hx)),
            "second_key": hx(&second.to_bytes()[..]),
            "payload_key": hx(payload_key.expose()),
        })
    }
}

fn combiner() -> Combiner {
    let nodes = QUORUM.map(|seat| ShareIndex::new(NODES[seat]).unwrap());
    Combiner::new(Threshold::new(3, 5).unwrap(), &nodes).unwrap()
}

/// The second answer of a session.
fn inner_seal(rng: &mut Counter) -> Value {
    let (seed, node) = (SecretBytes::<64>::random(rng), IdentityKey::generate(rng));
    let client = kem::SecretKey::from_seed(&seed);
    let session = kem::SealingSession::new(client.public(), &node, b"occasion", rng);
    let [_, (counter, sealed)] = [b"the first.", b"the second"].map(|text| session.seal(text));
    json!({
        "seed": hx(seed.expose()),
        "key": hx(client.public().as_bytes()),
        "capsule": hx(session.capsule()),
        "counter": counter,
        "plaintext": hx(b"the second"),
        "sealed": hx(sealed),
    })
}

fn vector() -> Value {
    let rng = &mut Counter(0);
    let shared = Shared::new(rng);
    json!({
        "source": "made by crates/quorate-crypto/tests/hybrid_vectors.rs, checked by clients/python",
        "fingerprint": hx(FINGERPRINT),
        "key": KEY,
        "version": VERSION,
        "label": hx(LABEL),
        "header": hx(HEADER),
        "threshold": 3,
        "agreement": agreement(shared.sharing.layout()),
        "nodes": NODES,
        "public_key": hx(shared.public.bytes()),
        "public_values": hx(shared.sharing.to_bytes()),
        "sets": shared.sets(),
        "wrap": shared.wrap(rng),
        "decrypt": shared.decrypt(rng),
        "inner_seal": inner_seal(rng),
    })
}

#[test]
fn hybrid_keys_compute_what_is_stored() {
    let stored: Value = serde_json::from_str(&fs::read_to_string(PATH).unwrap()).unwrap();
    assert_eq!(vector(), stored, "a client in another language would fail");
}

#[test]
#[ignore = "tool: writes docs/protocol/vectors/hybrid.json"]
fn write_hybrid_vectors() {
    fs::write(PATH, serde_json::to_string_pretty(&vector()).unwrap() + "\n").unwrap();
}
