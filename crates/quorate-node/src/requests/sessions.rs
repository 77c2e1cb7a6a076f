//! Seals answers, with one answer key a day and one HPKE session for each client process.

use crate::{
    clock::Now,
    entropy,
    sync::lock,
    timing::{ANSWER_KEY_BACKDATING_MS, ANSWER_KEY_MARGIN_MS},
};
use quorate_crypto::{
    IdentityKey, PublicKey,
    answer::{AnswerError, AnswerKey, SealingSession},
    kem,
    tdh2::Divisor,
};
use quorate_types::{
    Answer, AnswerKeyCard, EpochName, Fingerprint, Format, Hash, Millis, NodeIndex, SealedAnswer,
    answer::MAX_ANSWER_KEY_LIFE,
    bundle_answer::{BundleAnswer, SealedBundle},
    reply_card::InnerAnswer,
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};
use zeroize::Zeroizing;

/// The most cached sessions. Setting one up costs about 150 µs.
const MAX_SESSIONS: usize = 4096;

/// The current answer key and its sessions, kept only in memory.
pub(crate) struct Sessions {
    fingerprint: Fingerprint,
    node: NodeIndex,
    identity: IdentityKey,
    today: Mutex<Option<Today>>,
}

/// The request that an answer is for, and the share that it was computed with.
pub(crate) struct Subject<'a> {
    pub(crate) request: Hash,
    pub(crate) epoch: EpochName,
    pub(crate) divisor: Divisor,
    /// The session under ML-KEM, if the client has sent a card.
    pub(crate) inner: Option<&'a kem::SealingSession>,
}

/// Bytes that are sealed with HPKE, and what the client needs to open them.
struct Outer {
    key: AnswerKeyCard,
    encapsulated: [u8; 32],
    counter: u64,
    sealed: Vec<u8>,
}

struct Today {
    key: AnswerKey,
    card: AnswerKeyCard,
    /// The sessions by client and reply key, each with the number of its last use.
    open: HashMap<(PublicKey, [u8; 32]), (Arc<SealingSession>, u64)>,
    uses: u64,
}

impl Sessions {
    pub(crate) fn new(fingerprint: Fingerprint, node: NodeIndex, identity: IdentityKey) -> Self {
        Self { fingerprint, node, identity, today: Mutex::new(None) }
    }

    /// Seals an answer for the client's reply key: canonical [`SealedAnswer`].
    pub(crate) fn seal(
        &self,
        client: &PublicKey,
        reply_key: &[u8; 32],
        Subject { request, epoch, divisor, inner }: Subject<'_>,
        answer: &Answer,
        now: Now,
    ) -> Result<Vec<u8>, AnswerError> {
        // Any `t` plain partials give the result, so this copy is wiped.
        let mut plaintext = Zeroizing::new(answer.to_bytes());
        if let Some(session) = inner {
            let (counter, sealed) = session.seal(&plaintext);
            let inner = InnerAnswer { capsule: *session.capsule(), counter, sealed };
            plaintext = Zeroizing::new(inner.to_bytes());
        }
        // Bind node and subject, so that a relay cannot present the answer as another.
        let mut aad = SealedAnswer::associated_data(&request, self.node, &epoch);
        aad.extend(divisor.associated_data());
        let Outer { key, encapsulated, counter, sealed } =
            self.seal_outer((client, reply_key), &aad, &plaintext, now)?;
        Ok(SealedAnswer { key, request, epoch, encapsulated, counter, sealed }.to_bytes())
    }

    /// Seals the answers to a bundle: canonical [`SealedBundle`]. It has no capsule if the client has
    /// `named` the inner session.
    pub(crate) fn seal_bundle(
        &self,
        receiver: (&PublicKey, &[u8; 32]),
        (inner, named): (&kem::SealingSession, Option<[u8; 32]>),
        answer: &BundleAnswer,
        now: Now,
    ) -> Result<Vec<u8>, AnswerError> {
        let (inner_counter, plaintext) = inner.seal(&Zeroizing::new(answer.to_bytes()));
        let name = kem::session_name(inner.capsule());
        let aad = SealedBundle::associated_data(self.node, &name, inner_counter);
        let Outer { key, encapsulated, counter, sealed } =
            self.seal_outer(receiver, &aad, &plaintext, now)?;
        let capsule = (named != Some(name)).then(|| Box::new(*inner.capsule()));
        Ok(SealedBundle { key, encapsulated, counter, capsule, inner_counter, sealed }.to_bytes())
    }

    fn seal_outer(
        &self,
        (client, reply_key): (&PublicKey, &[u8; 32]),
        aad: &[u8],
        plaintext: &[u8],
        now: Now,
    ) -> Result<Outer, AnswerError> {
        // Two attempts are enough: an exhausted session is replaced by a fresh one.
        for _ in 0..2 {
            let (session, key) = self.session(client, reply_key, now)?;
            match session.seal(aad, plaintext) {
                Ok((counter, sealed)) => {
                    return Ok(Outer {
                        key,
                        encapsulated: session.encapsulated(),
                        counter,
                        sealed,
                    });
                }
                Err(AnswerError::Exhausted) => self.end(client, reply_key),
                Err(error) => return Err(error),
            }
        }
        Err(AnswerError::Exhausted)
    }

    /// Sessions that are open.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        lock(&self.today).as_ref().map_or(0, |today| today.open.len())
    }

    fn session(
        &self,
        client: &PublicKey,
        reply_key: &[u8; 32],
        now: Now,
    ) -> Result<(Arc<SealingSession>, AnswerKeyCard), AnswerError> {
        let mut today = lock(&self.today);
        let today = match today.as_mut() {
            Some(today) if is_current(&today.card, now.wall) => today,
            // A new key also drops all sessions of the old one.
            _ => today.insert(self.begin(now.wall)),
        };
        today.uses += 1;
        let card = today.card.clone();
        // The session binds the client, so another client with the same reply key gets its own.
        if let Some((session, used)) = today.open.get_mut(&(*client, *reply_key)) {
            *used = today.uses;
            return Ok((Arc::clone(session), card));
        }
        if today.open.len() >= MAX_SESSIONS {
            today.evict();
        }
        let info = SealedAnswer::session_info(&self.fingerprint, self.node, client);
        let mut rng = entropy::rng();
        let session = Arc::new(SealingSession::new(&today.key, reply_key, &info, &mut rng)?);
        today.open.insert((*client, *reply_key), (Arc::clone(&session), today.uses));
        Ok((session, card))
    }

    fn begin(&self, now: Millis) -> Today {
        let key = AnswerKey::generate(&mut entropy::rng());
        let from = Millis(now.0.saturating_sub(ANSWER_KEY_BACKDATING_MS));
        // The identity signs the key once, so that sealing an answer needs no signature.
        let card =
            AnswerKeyCard::sign(&self.fingerprint, self.node, key.public(), from, &self.identity);
        Today { key, card, open: HashMap::new(), uses: 0 }
    }

    fn end(&self, client: &PublicKey, reply_key: &[u8; 32]) {
        if let Some(today) = lock(&self.today).as_mut() {
            today.open.remove(&(*client, *reply_key));
        }
    }
}

impl Today {
    /// Drops the less recently used half, so that the cost of sorting is rare.
    fn evict(&mut self) {
        let mut used: Vec<u64> = self.open.values().map(|(_, used)| *used).collect();
        used.sort_unstable();
        let keep_from = used[used.len() / 2];
        self.open.retain(|_, (_, used)| *used >= keep_from);
    }
}

/// Returns whether an answer key is valid at this time. A clock that was set back ends it too.
fn is_current(card: &AnswerKeyCard, now: Millis) -> bool {
    let last = card.not_before.0.saturating_add(MAX_ANSWER_KEY_LIFE - ANSWER_KEY_MARGIN_MS);
    (card.not_before.0..last).contains(&now.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::answer::{OpeningSession, ReplyKey};
    use rand::rngs::SysRng;
    use rand_core::UnwrapErr;
    use std::time::Duration;

    fn at(wall: u64) -> Now {
        Now { wall: Millis(wall), steady: Duration::ZERO }
    }

    #[test]
    fn sessions_are_reused_and_expire_daily() {
        let node = IdentityKey::from_seed(&[1; 32]);
        let client = IdentityKey::from_seed(&[2; 32]).public();
        let (index, cluster) = (NodeIndex::new(3).unwrap(), Fingerprint([4; 32]));
        let sessions = Sessions::new(cluster, index, node.clone());
        let epoch = EpochName { number: 1, bundle: Hash([5; 32]) };
        let answer = Answer { partials: vec![[6; 32]], proof: None };
        let reply = ReplyKey::generate(&mut UnwrapErr(SysRng));
        let seal = |reply: &[u8; 32], now| {
            let subject =
                Subject { request: Hash([7; 32]), epoch, divisor: Divisor::ONE, inner: None };
            let sealed = sessions.seal(&client, reply, subject, &answer, at(now));
            SealedAnswer::from_bytes(&sealed.unwrap()).unwrap()
        };
        let day = 10 * Millis::DAY;
        let one = seal(&reply.public(), day);
        let two = seal(&reply.public(), day + 1000);
        assert_eq!((one.encapsulated, one.counter + 1), (two.encapsulated, two.counter));
        one.key.verify(&cluster, &node.public()).unwrap();

        let info = SealedAnswer::session_info(&cluster, index, &client);
        let opening =
            OpeningSession::new(&reply, &two.key.public, &two.encapsulated, &info).unwrap();
        let aad = SealedAnswer::associated_data(&two.request, index, &two.epoch);
        let opened = opening.open(two.counter, &aad, &two.sealed).unwrap();
        assert_eq!(Answer::from_bytes(&opened), Ok(answer.clone()));

        let later = seal(&reply.public(), day + Millis::DAY);
        assert_ne!((later.key.public, later.encapsulated), (two.key.public, two.encapsulated));
        assert_eq!(sessions.len(), 1);
    }
}
