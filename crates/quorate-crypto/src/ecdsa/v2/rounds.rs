//! The rounds of a signature (DKLs23, Protocol 3.6).
//!
//! Signer `i` has a nonce share `k_i`, a mask `φ_i`, and an additive share `x_i` of the key. With
//! each peer `j` it multiplies twice: as Alice with `(k_i, x_i)`, and as Bob, which gives it `χ_ij`.
//!
//! | letter | for each signature |
//! | --- | --- |
//! | commit | a commitment to `R_i = k_i·G`; Bob's extension |
//! | multiply | Alice's message; `R_i`, `X_i = x_i·G`, `Γ = c·G` for both products; the salt |
//! | adjust | `ψ_ij = φ_i − χ_ij`; a hash of `R = Σ R_j` |
//!
//! The paper sends `ψ` with the second letter. Here Bob learns `χ` only from Alice's message, and a
//! rushing adversary had that advantage anyway.

use super::{
    extension::{self, Chosen, EXTENSION_LEN},
    multiplication::{self, MULTIPLICATION_LEN},
    pairs::Pair,
    stream::{Stream, scratch},
};
use crate::{
    curve::{Curve, CurvePoint},
    ecdsa::{
        AttemptError, Partial, Presignature, Step, Task,
        arithmetic::{
            Arithmetic, POINT_LEN, affine, decode_point, decode_scalar, encode_point,
            encode_scalar, lagrange, reduce,
        },
        engine::{Body, Progress, Rounds},
        letter::Link,
        signer::Plan,
    },
    hash::{Label, hash32},
    index::ShareIndex,
    secret::SecretBytes,
};
use elliptic_curve::{Field, Group};
use zeroize::Zeroizing;

/// The bytes for each signature in each letter.
pub(in crate::ecdsa) const COMMIT_LEN: usize = 32 + EXTENSION_LEN;
pub(in crate::ecdsa) const MULTIPLY_LEN: usize = MULTIPLICATION_LEN + 4 * POINT_LEN + 32;
const ADJUST_LEN: usize = 64;

/// The inputs of an attempt whose hellos have arrived.
pub(in crate::ecdsa) struct Session {
    pub(in crate::ecdsa) plan: Plan,
    pub(in crate::ecdsa) key: CurvePoint,
    /// One for each peer, in the plan's order.
    pub(in crate::ecdsa) peers: Vec<(Link, Pair)>,
}

impl Session {
    /// Returns the first letters. All secrets of the attempt derive from `fresh`, the share and the
    /// hellos, so a predictable generator alone reveals none of them.
    pub(in crate::ecdsa) fn start(
        self,
        share: &SecretBytes<32>,
        fresh: &SecretBytes<32>,
    ) -> Result<Progress, AttemptError> {
        let mut parts = vec![&fresh.expose()[..], share.expose(), &self.plan.hash];
        parts.extend(self.peers.iter().map(|(link, _)| &link.binding[..]));
        let coins = &mut Stream::new(Label::ECDSA_COINS, &parts);
        match self.key.curve() {
            Curve::P256 => commit::<p256::NistP256>(self, share, coins),
            Curve::Secp256k1 => commit::<k256::Secp256k1>(self, share, coins),
        }
    }

    /// Returns empty letters that never have to grow, which would leave copies behind.
    fn letters(&self, each: usize) -> Vec<Body> {
        let letter = |_| Zeroizing::new(Vec::with_capacity(each * self.plan.task.count()));
        self.peers.iter().map(letter).collect()
    }

    /// Splits each peer's letter into its messages, one for each signature.
    fn split<'a, const N: usize>(
        &self,
        bodies: &'a [Body],
    ) -> Result<Vec<&'a [[u8; N]]>, AttemptError> {
        let messages = self.peers.iter().zip(bodies).map(|((_, pair), body)| {
            pair.judge((body.len() == N * self.plan.task.count()).then(|| body.as_chunks().0))
        });
        messages.collect()
    }
}

/// The secrets of one signature. Each is boxed or in a vector of its final size, so none is moved.
struct Slot<C: Arithmetic> {
    number: [u8; 8],
    secrets: Box<Zeroizing<Secrets<C>>>,
    /// `R_i` and `X_i`, and later their sums over all signers.
    points: [C::ProjectivePoint; 2],
    salt: [u8; 32],
    /// For each peer: the third input as Alice, and the extension as Bob.
    blinds: Zeroizing<Vec<C::Scalar>>,
    chosen: Vec<Chosen>,
}

struct Secrets<C: Arithmetic> {
    /// `k_i` and `x_i`.
    inputs: [C::Scalar; 2],
    mask: C::Scalar,
    /// The sum of this signer's shares of all products with `k`, and with `x`.
    sums: [C::Scalar; 2],
}

impl<C: Arithmetic> zeroize::Zeroize for Secrets<C> {
    fn zeroize(&mut self) {
        self.inputs.zeroize();
        self.mask.zeroize();
        self.sums.zeroize();
    }
}

impl<C: Arithmetic> Slot<C> {
    /// Returns the identifier of the multiplication on a link in which `bob` chooses.
    fn session(&self, link: &Link, bob: ShareIndex) -> [u8; 32] {
        hash32(Label::ECDSA_SESSION, &[&link.binding, &bob.get().to_be_bytes(), &self.number])
    }

    /// Returns the hash by which signers show that they have the same nonce point.
    fn nonce_hash(&self, plan: &Plan) -> [u8; 32] {
        hash32(Label::ECDSA_NONCE, &[&plan.hash, &self.number, &encode_point::<C>(&self.points[0])])
    }
}

fn commitment(session: &[u8; 32], point: &[u8; POINT_LEN], salt: &[u8; 32]) -> [u8; 32] {
    hash32(Label::ECDSA_COMMIT, &[session, point, salt])
}

/// Steps 4 to 6: draws nonce and mask, commits, and extends the transfers.
fn commit<C: Arithmetic>(
    session: Session,
    share: &SecretBytes<32>,
    coins: &mut Stream,
) -> Result<Progress, AttemptError> {
    let Session { plan, peers, .. } = &session;
    let weight = lagrange::<C>(&plan.signers, plan.position).ok_or(AttemptError::Internal)?;
    let scratch = &mut scratch();
    let mut letters = session.letters(COMMIT_LEN);
    let mut slots = Vec::new();
    for number in (0_u64..).map(u64::to_be_bytes).take(plan.task.count()) {
        let [nonce, mask] = coins.scalars::<C, 2>(scratch);
        let inputs = [nonce, weight * reduce::<C>(share.expose())];
        let mut secrets =
            Box::new(Zeroizing::new(Secrets { inputs, mask, sums: [Field::ZERO; 2] }));
        for (link, _) in peers {
            // One side of a pair adds what its seed yields and the other subtracts it, giving zero.
            let mut zeros = Stream::new(Label::ECDSA_ZERO, &[link.zero_seed.expose(), &number]);
            let [term] = zeros.scalars::<C, 1>(scratch);
            secrets.inputs[1] += if plan.own() < link.peer { term } else { -term };
        }
        let points = secrets.inputs.each_ref().map(C::ProjectivePoint::mul_by_generator);
        let blinds = peers.iter().map(|_| coins.scalars::<C, 1>(scratch)[0]).collect();
        let (blinds, chosen) = (Zeroizing::new(blinds), Vec::with_capacity(peers.len()));
        let mut slot = Slot::<C> { number, secrets, points, salt: *coins.bytes(), blinds, chosen };
        let nonce_point = encode_point::<C>(&points[0]);
        for ((link, pair), letter) in peers.iter().zip(&mut letters) {
            pair.judge(Some(()))?;
            let id = slot.session(link, plan.own());
            letter.extend(commitment(&id, &nonce_point, &slot.salt));
            slot.chosen.push(extension::choose(&pair.seeds, &id, coins, letter));
        }
        slots.push(slot);
    }
    Ok(Progress::Send(Box::new(ExpectCommits { session, slots }), letters))
}

struct ExpectCommits<C: Arithmetic> {
    session: Session,
    slots: Vec<Slot<C>>,
}

impl<C: Arithmetic> Rounds for ExpectCommits<C> {
    /// Step 7: checks each extension, and multiplies it by nonce and share.
    fn advance(self: Box<Self>, bodies: &[Body]) -> Result<Progress, AttemptError> {
        let Self { session, mut slots } = *self;
        let messages = session.split::<COMMIT_LEN>(bodies)?;
        let mut letters = session.letters(MULTIPLY_LEN);
        let mut commitments = Vec::new();
        for (at, slot) in slots.iter_mut().enumerate() {
            let points = slot.points.each_ref().map(encode_point::<C>);
            let mut committed = Vec::new();
            for (peer, (link, pair)) in session.peers.iter().enumerate() {
                let mut message = Fields(&messages[peer][at]);
                committed.push(*message.take());
                let id = slot.session(link, link.peer);
                let rows = pair.judge(extension::receive(&pair.seeds, &id, message.take()))?;
                let [nonce, share] = &slot.secrets.inputs;
                let a = Zeroizing::new([*nonce, *share, slot.blinds[peer]]);
                let letter = &mut letters[peer];
                let c = multiplication::multiply::<C>(&rows, pair.seeds.delta, &a, letter);
                letter.extend(points.as_flattened());
                for (sum, c) in slot.secrets.sums.iter_mut().zip(&*c) {
                    letter.extend(encode_point::<C>(&C::ProjectivePoint::mul_by_generator(c)));
                    *sum += c;
                }
                letter.extend(slot.salt);
            }
            commitments.push(committed);
        }
        Ok(Progress::Send(Box::new(ExpectProducts { session, slots, commitments }), letters))
    }
}

struct ExpectProducts<C: Arithmetic> {
    session: Session,
    slots: Vec<Slot<C>>,
    /// By signature and peer.
    commitments: Vec<Vec<[u8; 32]>>,
}

impl<C: Arithmetic> Rounds for ExpectProducts<C> {
    /// Step 8: checks the products against the nonce points and the key.
    fn advance(self: Box<Self>, bodies: &[Body]) -> Result<Progress, AttemptError> {
        let Self { session, mut slots, commitments } = *self;
        let messages = session.split::<MULTIPLY_LEN>(bodies)?;
        let key = C::ProjectivePoint::from(affine::<C>(&session.key));
        let mut letters = session.letters(ADJUST_LEN);
        for (at, slot) in slots.iter_mut().enumerate() {
            let mut psis = Zeroizing::new(Vec::with_capacity(letters.len()));
            for (peer, (link, pair)) in session.peers.iter().enumerate() {
                let opened = open(slot, peer, link, &commitments[at][peer], &messages[peer][at]);
                psis.push(pair.judge(opened)?);
            }
            // Only the sum over all signers is wrong, which identifies nobody.
            if slot.points[1] != key || bool::from(slot.points[0].is_identity()) {
                return Err(AttemptError::Inconsistent);
            }
            let nonce_hash = slot.nonce_hash(&session.plan);
            for (letter, psi) in letters.iter_mut().zip(psis.iter()) {
                letter.extend(psi.iter().chain(&nonce_hash));
            }
            slot.chosen.clear();
        }
        Ok(Progress::Send(Box::new(ExpectAdjustments { session, slots }), letters))
    }
}

/// Checks a peer's second message, adds it to the slot, and returns `ψ`.
fn open<C: Arithmetic>(
    slot: &mut Slot<C>,
    peer: usize,
    link: &Link,
    committed: &[u8; 32],
    message: &[u8; MULTIPLY_LEN],
) -> Option<[u8; 32]> {
    let mut message = Fields(message);
    let products = message.take();
    let [nonce_point, share_point, gamma_k, gamma_x] = [(); 4].map(|()| message.take());
    if commitment(&slot.session(link, link.peer), nonce_point, message.take()) != *committed {
        return None;
    }
    let products = multiplication::receive::<C>(&slot.chosen[peer], products)?;
    for (i, (point, gamma)) in [(nonce_point, gamma_k), (share_point, gamma_x)].iter().enumerate() {
        let (point, gamma) = (decode_point::<C>(point)?, decode_point::<C>(gamma)?);
        // χ·R_j − Γ = d·G holds only if the peer has multiplied by the logarithm of its point.
        if point * *products.chi - gamma != C::ProjectivePoint::mul_by_generator(&products.d[i]) {
            return None;
        }
        slot.points[i] += point;
        slot.secrets.sums[i] += products.d[i];
    }
    Some(encode_scalar::<C>(&(slot.secrets.mask - *products.chi)))
}

struct ExpectAdjustments<C: Arithmetic> {
    session: Session,
    slots: Vec<Slot<C>>,
}

impl<C: Arithmetic> Rounds for ExpectAdjustments<C> {
    /// The rest of step 8: computes `u_i`, and `w_i` for the digest zero.
    fn advance(self: Box<Self>, bodies: &[Body]) -> Result<Progress, AttemptError> {
        let Self { session, slots } = *self;
        let messages = session.split::<ADJUST_LEN>(bodies)?;
        let mut presignatures = Vec::with_capacity(slots.len());
        for (at, slot) in slots.iter().enumerate() {
            let Secrets { inputs, mask, sums } = &**slot.secrets;
            let nonce_hash = slot.nonce_hash(&session.plan);
            let mut factor = Zeroizing::new(*mask);
            for ((_, pair), messages) in session.peers.iter().zip(&messages) {
                let mut message = Fields(&messages[at]);
                *factor += pair.judge(decode_scalar::<C>(message.take()))?;
                // A third signer can show two honest ones different nonce points.
                if *message.take() != nonce_hash {
                    return Err(AttemptError::Inconsistent);
                }
            }
            let point = encode_point::<C>(&slot.points[0]);
            let r = reduce::<C>(Fields(&point[1..]).take());
            let partial = Partial {
                r: encode_scalar::<C>(&r),
                u: encode_scalar::<C>(&(inputs[0] * *factor + sums[0])),
                w: encode_scalar::<C>(&(r * (inputs[1] * *factor + sums[1]))),
            };
            let mask = SecretBytes::new(encode_scalar::<C>(mask));
            let presignature = Presignature::new(session.key.curve(), partial, mask);
            // The plan has fixed this digest before any nonce was drawn.
            if let Task::Sign(digest) = &session.plan.task {
                let partial = presignature.danger_sign_digest::<C>(digest);
                return Ok(Progress::Done(Step::Signed(partial)));
            }
            presignatures.push(presignature);
        }
        Ok(Progress::Done(Step::Presigned(presignatures)))
    }
}

/// The remaining fields of a message whose length has been checked.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take<const N: usize>(&mut self) -> &'a [u8; N] {
        let (field, rest) = self.0.split_first_chunk().expect("a message is the sum of its fields");
        self.0 = rest;
        field
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::curve::CurveSecret;
    use p256::{NistP256, ProjectivePoint, Scalar};

    /// Commitments keep a liar from cancelling the others' nonce points, so the test sets their sum.
    #[test]
    fn nonce_points_must_not_cancel() {
        let key = CurveSecret::from_bytes(Curve::P256, &[1; 32]).unwrap().public();
        let refusal = |nonce_point: ProjectivePoint| {
            let signers = vec![ShareIndex::new(1).unwrap()];
            let plan = Plan { hash: [0; 32], signers, position: 0, task: Task::Presign(1) };
            let secrets =
                Secrets { inputs: [Scalar::ONE; 2], mask: Scalar::ONE, sums: [Scalar::ONE; 2] };
            let slot = Slot::<NistP256> {
                number: [0; 8],
                secrets: Box::new(Zeroizing::new(secrets)),
                points: [nonce_point, affine::<NistP256>(&key).into()],
                salt: [0; 32],
                blinds: Zeroizing::default(),
                chosen: Vec::new(),
            };
            let session = Session { plan, key, peers: Vec::new() };
            let state =
                ExpectProducts { session, slots: vec![slot], commitments: vec![Vec::new()] };
            Box::new(state).advance(&[]).err()
        };
        assert_eq!(refusal(ProjectivePoint::GENERATOR), None);
        assert_eq!(refusal(ProjectivePoint::IDENTITY), Some(AttemptError::Inconsistent));
    }
}
