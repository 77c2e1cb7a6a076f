//! The entry point of the target in `fuzz/`. It is no stable interface.
//!
//! Two signers run an attempt, and the input edits one letter of the first to the second.
//!
//! | bytes | meaning |
//! | --- | --- |
//! | the first | bits 0 and 1: the round; 2: the sender edits the plaintext, and no carrier the sealed letter; 3: the curve; 4: two presignatures, and no digest |
//! | each further five | an edit: its kind, a position of 24 bits, and a byte |

use super::{
    Attempt, AttemptError, Curve, CurvePoint, Letter, Partial, ROUNDS, Signer, Step, Task,
    attempt::Stage, combine, digest, v2::rounds::MULTIPLY_LEN,
};
use crate::{
    IdentityKey, ShareIndex, Threshold,
    curve::CurveSecret,
    hash::{Label, hash},
    hashed::Hashed,
    secret::SecretBytes,
};

const MESSAGE: &[u8] = b"message";
const BY_SENDER: u8 = 4;
const SECP256K1: u8 = 8;
const PRESIGN: u8 = 16;

/// Returns an input for each round, editor, curve and task, from which a fuzzer starts.
pub fn seeds() -> impl Iterator<Item = Vec<u8>> {
    // Random edits rarely hit a point: this is the sign of the last `Γ` in a letter of 67 kB.
    let [.., high, middle, low] = (MULTIPLY_LEN - 65).to_be_bytes();
    let point = vec![BY_SENDER | 2, 0, high, middle, low, 1];
    (0..2 * PRESIGN).map(|choices| vec![choices, 0, 0, 0, 200, 1]).chain([point])
}

/// Runs one attempt with an edited letter.
///
/// # Panics
/// If an edited letter leads to signatures, an unchanged one does not, or the wrong party is blamed.
pub fn letters(data: &[u8]) {
    let Some((choices, edits)) = data.split_first() else { return };
    let curve = if choices & SECP256K1 == 0 { Curve::P256 } else { Curve::Secp256k1 };
    let task = if choices & PRESIGN == 0 { Task::Sign(digest(MESSAGE)) } else { Task::Presign(2) };
    let round = usize::from(choices & 3) + 1;
    // A hello is not sealed, so its sender could only sign another.
    let is_by_sender = choices & BY_SENDER != 0 && round > 1;
    let (key, mut run) = Run::begin(curve, task);
    for _ in 1..round {
        run = run.advance().expect("honest signers reach every round");
    }
    let honest = run.letters[0].clone();
    if is_by_sender {
        run.edit_plaintext(edits);
    } else {
        edit(&mut run.letters[0].bytes, edits);
    }
    let is_changed = run.letters[0] != honest;
    match (round..=ROUNDS).try_fold(run, |run, _| run.advance()) {
        Ok(run) => {
            // Nothing can check `ψ`, so a wrong one shows only in the signature.
            assert!(!is_changed || (is_by_sender && round == ROUNDS), "an edit has passed");
            assert_eq!(run.signs(&key), !is_changed);
        }
        Err(error) => {
            assert!(is_changed, "{error}");
            let is_unreadable = matches!(error, AttemptError::Unreadable(_));
            let is_caught = error == AttemptError::Lie(honest.from)
                || (error == AttemptError::Inconsistent && round == ROUNDS);
            assert!(if is_by_sender { is_caught } else { is_unreadable }, "{error}");
        }
    }
}

/// Applies at most 16 edits, so that the longest letter stays below its limit.
fn edit(bytes: &mut Vec<u8>, edits: &[u8]) {
    for [kind, high, middle, low, byte] in edits.as_chunks::<5>().0.iter().take(16).copied() {
        let at = u32::from_be_bytes([0, high, middle, low]) as usize % bytes.len().max(1);
        // A whole scalar or point at once reaches the checks of their encodings.
        let field = at..bytes.len().min(at + 32 + usize::from(kind >> 7));
        match kind % 8 {
            0..4 => bytes.iter_mut().skip(at).take(1).for_each(|old| *old ^= byte),
            4 => bytes[field].fill(byte),
            5 => bytes.rotate_left(at),
            6 => bytes.insert(at, byte),
            _ => bytes.truncate(at),
        }
    }
}

/// Each list has the items of the first signer, then those of the second.
#[derive(Default)]
struct Run {
    attempts: Vec<Attempt>,
    letters: Vec<Letter>,
    partials: Vec<Vec<(ShareIndex, Partial)>>,
}

impl Run {
    /// Returns the key and its signers' hellos. Every input gets the same ones, and its own pairs.
    fn begin(curve: Curve, task: Task) -> (CurvePoint, Self) {
        // The polynomial is 5 + x.
        let share = |x: u8| {
            let bytes = std::array::from_fn(|at| if at == 31 { 5 + x } else { 0 });
            CurveSecret::from_bytes(curve, &bytes).expect("a small number is a scalar")
        };
        let index = |x: u8| ShareIndex::new(x.into()).expect("it is not zero");
        let identity = |x: u8| IdentityKey::from_seed(&[x; 32]);
        let members = [1, 2].map(|x| (index(x), identity(x).public()));
        let (key, t) = (share(0).public(), Threshold::new(2, 2).expect("2 of 2 is valid"));
        let mut rng = Hashed::new(|count: u64| {
            SecretBytes::new(hash(Label::ECDSA_COINS, &[&count.to_be_bytes()]))
        });
        let mut run = Self::default();
        for x in [1, 2] {
            let signer = Signer::new(&identity(x), &[0; 32], &[], &key, t, index(x), &share(x));
            let begun = signer.allowing_first_engine(false).begin(&[], &members, task, &mut rng);
            let (attempt, letters) = begun.expect("the plan is valid");
            run.attempts.push(attempt);
            run.letters.extend(letters);
        }
        (key, run)
    }

    fn edit_plaintext(&mut self, edits: &[u8]) {
        let (
            Stage::ExpectSealed { round, channels: sender, .. },
            Stage::ExpectSealed { channels: receiver, .. },
        ) = (&self.attempts[0].stage, &self.attempts[1].stage)
        else {
            unreachable!("all letters after the hellos are sealed")
        };
        let mut body = receiver[0].open(*round, &self.letters[0].bytes).expect("it is honest");
        edit(&mut body, edits);
        self.letters[0] = sender[0].seal(*round, &body);
    }

    fn advance(self) -> Result<Self, AttemptError> {
        let mut next = Self::default();
        for (attempt, letter) in self.attempts.into_iter().zip(self.letters.iter().rev()) {
            match attempt.advance(std::slice::from_ref(letter))? {
                Step::Continue(attempt, letters) => {
                    next.attempts.push(attempt);
                    next.letters.extend(letters);
                }
                Step::Signed(partial) => next.partials.push(vec![(letter.to, partial)]),
                Step::Presigned(all) => {
                    let partials = all.into_iter().map(|one| (letter.to, one.sign(MESSAGE)));
                    next.partials.push(partials.collect());
                }
            }
        }
        Ok(next)
    }

    /// Returns whether all signatures of the attempt verify.
    fn signs(&self, key: &CurvePoint) -> bool {
        let mut both = self.partials[0].iter().cloned().zip(self.partials[1].iter().cloned());
        both.all(|(first, second)| combine(key, &digest(MESSAGE), &[first, second]).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    /// `QUORATE_FUZZ_INPUTS` sets the number of random inputs.
    #[test]
    #[ignore = "ci"]
    fn edited_letters_never_sign_or_frame() {
        seeds().take(8).for_each(|seed| letters(&seed));
        letters(&[BY_SENDER | SECP256K1 | PRESIGN | 3]);
        let inputs = std::env::var("QUORATE_FUZZ_INPUTS").map_or(16, |n| n.parse().unwrap());
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..inputs {
            let input: [u8; 11] = rng.random();
            letters(&input[..rng.random_range(6..=11)]);
        }
    }
}
