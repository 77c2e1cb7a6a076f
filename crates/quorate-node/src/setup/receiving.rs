//! The receiving key, to which the dealers of a recovery seal.
//!
//! It is random and not derived from the identity. Once it is erased, a thief of the home cannot open
//! the files of the recovery.

use super::{
    home::{self, HomeError},
    kek::{self, KekError},
};
use crate::sync::lock;
use quorate_crypto::{SecretBytes, envelope::Cost, hybrid::OpeningKey};
use quorate_store::Kek;
use quorate_types::{
    CodecError,
    armor::{self, Title},
};
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

/// The name of the sealed key in a home.
pub(crate) const FILE: &str = "receiving.key";
const TITLE: Title = Title("QUORATE SEALED RECEIVING KEY");
const CONTEXT: &[u8] = b"quorate node receiving key";
/// The largest file: an envelope in base64.
const MAX_FILE: u64 = 16 * 1024;

/// The receiving key of a running node. The default has none.
#[derive(Default)]
pub(crate) struct ReceivingKey(Mutex<Copies>);

#[derive(Default)]
struct Copies {
    key: Option<Arc<OpeningKey>>,
    file: Option<PathBuf>,
}

impl ReceivingKey {
    /// Loads the key of a home, if it has one. A file that does not open only awaits its erasure,
    /// since a crash during an erasure leaves such a file.
    pub(crate) fn load(home: &Path, kek: &Kek) -> Self {
        let key = read(home, kek).unwrap_or_else(|error| {
            tracing::warn!(%error, "the receiving key of a recovery does not open");
            None
        });
        let file = Some(home.join(FILE)).filter(|file| file.exists());
        Self(Mutex::new(Copies { key: key.map(Arc::new), file }))
    }

    /// Gives a key to a node that has no home.
    #[cfg(test)]
    pub(crate) fn set(&self, key: OpeningKey) {
        lock(&self.0).key = Some(Arc::new(key));
    }

    pub(crate) fn get(&self) -> Option<Arc<OpeningKey>> {
        lock(&self.0).key.clone()
    }

    pub(crate) fn is_present(&self) -> bool {
        let copies = lock(&self.0);
        copies.key.is_some() || copies.file.is_some()
    }

    /// Forgets the key, and overwrites and removes its file durably.
    pub(crate) fn erase(&self) -> Result<(), HomeError> {
        let mut copies = lock(&self.0);
        copies.key = None;
        if let Some(file) = &copies.file {
            home::shred(file)?;
        }
        copies.file = None;
        Ok(())
    }
}

/// Draws a key, and stores it in a home that has none.
pub(crate) fn create(home: &Path, kek: &Kek) -> Result<OpeningKey, KekError> {
    let path = home.join(FILE);
    let seed = SecretBytes::<32>::random(&mut UnwrapErr(SysRng));
    let sealed = kek::seal(kek, CONTEXT, seed.expose(), &Cost::DEFAULT)
        .map_err(|error| KekError::Envelope { path: path.clone(), error })?;
    // A crash leaves the whole file or none.
    home::replace(&path, armor::encode(TITLE, &sealed).as_bytes(), 0o600)?;
    Ok(OpeningKey::from_seed(seed.expose()))
}

/// Opens the key of a home, if it has one.
pub(crate) fn read(home: &Path, kek: &Kek) -> Result<Option<OpeningKey>, KekError> {
    let path = home.join(FILE);
    if home::must_be_free(&path).is_ok() {
        return Ok(None);
    }
    let damaged = |error| KekError::Armor { path: path.clone(), error };
    let sealed = armor::decode(TITLE, &home::read_text(&path, MAX_FILE)?).map_err(damaged)?;
    let seed = kek::unseal(kek, CONTEXT, &sealed)
        .map_err(|error| KekError::Envelope { path: path.clone(), error })?;
    let seed = <&[u8; 32]>::try_from(&seed[..])
        .map_err(|_| damaged(CodecError::invalid("receiving key", "has 32 bytes")))?;
    Ok(Some(OpeningKey::from_seed(seed)))
}
