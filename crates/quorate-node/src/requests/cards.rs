//! The inner seal of answers: one ML-KEM session for each client process that sends a card.

use crate::{entropy, local::Local, sync::lock};
use quorate_crypto::{
    PublicKey,
    kem::{SealingSession, session_name},
};
use quorate_types::{Format, Millis, RequestHead, reply_card::ReplyCard};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

/// The most cached sessions. Setting one up costs about 150 µs.
const MAX_SESSIONS: usize = 4096;

/// The sessions of one day, kept only in memory.
#[derive(Default)]
pub(crate) struct Cards(Mutex<Today>);

#[derive(Default)]
struct Today {
    day: u64,
    /// A card proves no possession of its reply key. So its signer is part of a session's name.
    open: HashMap<(PublicKey, [u8; 32]), Arc<SealingSession>>,
    /// The card of each session, by the hash of its capsule. A bundle may name that in its place.
    cards: HashMap<[u8; 32], Vec<u8>>,
}

impl Cards {
    /// Returns the card of an open session. It is public, and is checked like one that was sent.
    pub(crate) fn card(&self, session: &[u8; 32]) -> Option<Vec<u8>> {
        lock(&self.0).cards.get(session).cloned()
    }

    /// Returns the session for an authentic request, if its client has signed a card for its reply key.
    pub(crate) fn session(
        &self,
        local: &Local,
        head: &RequestHead,
        card: &[u8],
    ) -> Option<Arc<SealingSession>> {
        let (name, now) = ((head.client, head.reply_key), local.now().wall);
        {
            let mut today = lock(&self.0);
            if today.day != now.0 / Millis::DAY || today.open.len() >= MAX_SESSIONS {
                *today = Today { day: now.0 / Millis::DAY, ..Today::default() };
            }
            if let Some(session) = today.open.get(&name) {
                return Some(Arc::clone(session));
            }
        }
        let parsed = ReplyCard::from_bytes(card).ok()?;
        let key = parsed.verify(local.fingerprint(), &head.reply_key, &head.client)?;
        let occasion = [&head.id.0[..], &head.reply_key, &now.0.to_be_bytes()].concat();
        let session = SealingSession::new(&key, &local.identity, &occasion, &mut entropy::rng());
        // If two workers race, both use the first session, so that its key has one counter.
        let mut today = lock(&self.0);
        let session = Arc::clone(today.open.entry(name).or_insert_with(|| Arc::new(session)));
        today.cards.insert(session_name(session.capsule()), card.to_vec());
        Some(session)
    }
}
