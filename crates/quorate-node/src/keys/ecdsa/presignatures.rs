//! The unused presignatures of all clients. The only way to reach one removes it.

use super::tables::{Scope, SignerSet};
use crate::clock::Now;
use quorate_crypto::{PublicKey, ecdsa::Presignature};
use quorate_types::ecdsa::{MAX_PRESIGNATURES, PresignatureHandle};
use std::{collections::HashMap, sync::Arc};

/// The most unused presignatures of all clients, about 20 MB.
const MAX_TOTAL: usize = 65_536;

/// The type of the secrets is a parameter, since tests could not afford to fill it with real ones.
pub(super) struct Presignatures<P = Presignature>(
    HashMap<PublicKey, HashMap<PresignatureHandle, Entry<P>>>,
);

struct Entry<P> {
    signers: Arc<SignerSet>,
    drawn: Now,
    secret: P,
}

impl<P> Default for Presignatures<P> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<P> Presignatures<P> {
    pub(super) fn count(&self) -> usize {
        self.0.values().map(HashMap::len).sum()
    }

    /// Whether a client may have `count` more. Evicting would let it void those of others.
    pub(super) fn has_room(&self, client: &PublicKey, count: usize) -> bool {
        let own = self.0.get(client).map_or(0, HashMap::len);
        own + count <= MAX_PRESIGNATURES && self.count() + count <= MAX_TOTAL
    }

    pub(super) fn insert(
        &mut self,
        client: PublicKey,
        signers: &Arc<SignerSet>,
        handle: PresignatureHandle,
        secret: P,
        now: Now,
    ) {
        let entry = Entry { signers: Arc::clone(signers), drawn: now, secret };
        self.0.entry(client).or_default().insert(handle, entry);
    }

    /// Removes a client's presignature, and returns it if it is valid for these signers.
    pub(super) fn take(
        &mut self,
        client: &PublicKey,
        signers: &SignerSet,
        handle: &PresignatureHandle,
        now: Now,
    ) -> Option<P> {
        let entry = self.0.get_mut(client)?.remove(handle)?;
        // The grant was checked for the request's key, so one of another key must not sign.
        (*entry.signers == *signers && !now.outlives_nonce(entry.drawn)).then_some(entry.secret)
    }

    pub(super) fn expire(&mut self, now: Now) {
        self.retain(|entry| !now.outlives_nonce(entry.drawn));
    }

    pub(super) fn void(&mut self, scope: &Scope) {
        self.retain(|entry| entry.signers.scope != *scope);
    }

    fn retain(&mut self, keep: impl Fn(&Entry<P>) -> bool) {
        self.0.retain(|_, entries| {
            entries.retain(|_, entry| keep(entry));
            // Drop a group with its last entry, so that empty ones do not pile up.
            !entries.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timing::NONCE_LIFETIME;
    use quorate_crypto::IdentityKey;
    use quorate_types::{EpochName, Hash, KeyVersion, Millis};
    use std::time::Duration;

    fn signers(key: &str, number: u64) -> Arc<SignerSet> {
        let epoch = EpochName { number, bundle: Hash::default() };
        let scope = Scope { key: key.parse().unwrap(), version: KeyVersion::FIRST, epoch };
        Arc::new(SignerSet { scope, members: Vec::new() })
    }

    /// Otherwise a client could sign with one key under the grant and the log entry of another.
    #[test]
    fn presignature_serves_no_other_key_or_epoch() {
        let client = IdentityKey::from_seed(&[1; 32]).public();
        let handle = PresignatureHandle([1; 32]);
        let now = Now { wall: Millis(0), steady: Duration::ZERO };
        for (key, epoch, expected) in [("ca", 1, Some(())), ("web", 1, None), ("ca", 2, None)] {
            let mut table = Presignatures::default();
            table.insert(client, &signers("ca", 1), handle, (), now);
            assert_eq!(table.take(&client, &signers(key, epoch), &handle, now), expected);
            assert_eq!(table.count(), 0);
        }
    }

    #[test]
    fn presignature_expires_when_the_wall_clock_jumps() {
        let (client, signers) = (IdentityKey::from_seed(&[1; 32]).public(), signers("ca", 1));
        let handle = PresignatureHandle([1; 32]);
        let now = Now { wall: Millis(60_000), steady: Duration::ZERO };
        for (wall, expected) in [(61_000, Some(())), (120_000, None), (0, None)] {
            let mut table = Presignatures::default();
            table.insert(client, &signers, handle, (), now);
            let resumed = Now { wall: Millis(wall), ..now };
            assert_eq!(table.take(&client, &signers, &handle, resumed), expected, "{wall}");
        }
    }

    #[test]
    fn presignatures_are_limited_for_each_and_all() {
        let signers = signers("ca", 1);
        let now = Now { wall: Millis(0), steady: Duration::ZERO };
        let mut table = Presignatures::default();
        for seed in 0..64 {
            let client = IdentityKey::from_seed(&[seed; 32]).public();
            assert!(table.has_room(&client, MAX_PRESIGNATURES));
            for number in 0..MAX_PRESIGNATURES as u16 {
                let mut handle = [0; 32];
                handle[..2].copy_from_slice(&number.to_be_bytes());
                table.insert(client, &signers, PresignatureHandle(handle), (), now);
            }
            assert!(!table.has_room(&client, 1));
        }
        let newcomer = IdentityKey::from_seed(&[99; 32]).public();
        assert!(!table.has_room(&newcomer, 1));
        table.expire(Now { wall: Millis(600_000), steady: NONCE_LIFETIME });
        assert!(table.has_room(&newcomer, 1) && table.0.is_empty());
    }
}
