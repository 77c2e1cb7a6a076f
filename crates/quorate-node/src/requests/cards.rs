//! The inner seal of answers: one ML-KEM session for each client process that sends a card.

use crate::{entropy, local::Local, sync::lock};
use quorate_crypto::{PublicKey, kem::SealingSession};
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
}

impl Cards {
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
                *today = Today { day: now.0 / Millis::DAY, open: HashMap::new() };
            }
            if let Some(session) = today.open.get(&name) {
                return Some(Arc::clone(session));
            }
        }
        let card = ReplyCard::from_bytes(card).ok()?;
        let key = card.verify(local.fingerprint(), &head.reply_key, &head.client)?;
        let occasion = [&head.id.0[..], &head.reply_key, &now.0.to_be_bytes()].concat();
        let session = SealingSession::new(&key, &local.identity, &occasion, &mut entropy::rng());
        // If two workers race, both use the first session, so that its key has one counter.
        Some(Arc::clone(lock(&self.0).open.entry(name).or_insert_with(|| Arc::new(session))))
    }
}
