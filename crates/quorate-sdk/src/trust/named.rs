//! The look-up of a key by its name or an alias, with its state, in one round.

use crate::{
    client::{Client, Inner, key_name},
    error::Error,
    key::{Key, state::is_local},
};
use futures_util::future::{Either, join, select};
use quorate_rpc::{BoxFuture, Fault};
use quorate_types::{KeyName, KeyVersion};
use tokio::time::{Instant, timeout};

/// A key, with its state if it needs that.
pub(crate) struct Found {
    pub(crate) key: Key,
    /// The failure for which the last known state stands in.
    pub(crate) failure: Option<Error>,
    /// Whether the client may not read the whole state.
    is_denied: bool,
}

/// Where the record of a key has come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Cluster,
    /// A pin, of unknown age.
    Pin,
}

impl From<Key> for Found {
    fn from(key: Key) -> Self {
        Self { key, failure: None, is_denied: false }
    }
}

impl Client {
    /// Finds a version (default: the newest) in the client's cache, in its pins during an outage, or else
    /// at the cluster. A key that needs its state comes as a handle that follows it.
    pub(crate) async fn find_key(
        &self,
        name: &str,
        version: Option<KeyVersion>,
        needs_state: fn(&Key) -> bool,
    ) -> Result<Found, Error> {
        let found = self.find_record(name, version, needs_state).await?;
        if !needs_state(&found.key) {
            return Ok(found);
        }
        Ok(Found { key: self.watched(found.key), ..found })
    }

    fn find_record<'a>(
        &'a self,
        name: &'a str,
        version: Option<KeyVersion>,
        needs_state: fn(&Key) -> bool,
    ) -> BoxFuture<'a, Result<Found, Error>> {
        Box::pin(async move {
            let (name, cache) = (&key_name(name)?, self.3.cache.as_deref());
            if let Some(key) = cache.and_then(|cache| cache.get(name, version, needs_state)) {
                return Ok(key.into());
            }
            if let Some(key) = self.pin_for_outage(name, version) {
                return Ok(Found { key, failure: Some(silence()), is_denied: false });
            }
            let asked = self.beside_state(name, version, needs_state);
            let Some(cache) = cache else { return Ok(asked.await?.0) };
            // The cache follows a key by its newest version, whichever one the caller wants.
            let newest = async {
                version?;
                self.beside_state(name, None, needs_state).await.ok()
            };
            let (asked, newest) = join(asked, newest).await;
            let asked = asked?;
            // An entry counts as confirmed when it is made, so no pin may become one.
            if let Some((found, Source::Cluster)) =
                newest.as_ref().or(version.is_none().then_some(&asked))
                && (found.failure.is_none() || (found.is_denied && !is_local(&found.key)))
            {
                cache.put(name, &found.key, found.is_denied);
            }
            Ok(asked.0)
        })
    }

    /// Looks a key up, and in the same round fetches its state, if the key needs it.
    async fn beside_state(
        &self,
        name: &KeyName,
        version: Option<KeyVersion>,
        needs_state: fn(&Key) -> bool,
    ) -> Result<(Found, Source), Error> {
        let (inner, began) = (&*self.0, Instant::now());
        let record: BoxFuture<'_, _> = Box::pin(async {
            let Some(version) = version else { return self.newest_record(name).await };
            Ok((self.version_record(name.as_str(), version).await?, Source::Pin))
        });
        let orders = inner.orders_for_use(name, false);
        let is_spared = inner.newest_known(name).is_some_and(|key| !needs_state(&key));
        let ((key, source), orders) = if is_spared {
            // After a recovery, the name can be that of a key with another purpose.
            (record.await?, Either::Left(orders))
        } else {
            match select(record, orders).await {
                Either::Left((key, orders)) => (key?, Either::Left(orders)),
                Either::Right((orders, key)) => (key.await?, Either::Right(orders)),
            }
        };
        let orders = match orders {
            _ if !needs_state(&key) => return Ok((key.into(), source)),
            Either::Left(orders) => {
                timeout(inner.timeout, orders).await.unwrap_or_else(|_| Err(silence()))
            }
            Either::Right(orders) => orders,
        };
        self.note_look_up(name, &orders, began);
        let found = match orders {
            Ok((states, _)) if key.name() == name => {
                key.with_state(states.into_state(name).state).into()
            }
            // The resolution of the alias has just pinned the state of its key.
            Ok(_) => inner.with_pinned_state(key).into(),
            Err(error) => {
                let (is_denied, is_confirmed) =
                    (error.is_denied(), inner.follow_up(&key, &error).await);
                let failure = (!is_confirmed).then_some(error);
                Found { key: inner.with_pinned_state(key), failure, is_denied }
            }
        };
        Ok((found, source))
    }

    /// Fetches the newest version of a key, or else returns its pin.
    pub(crate) async fn newest_record(&self, name: &KeyName) -> Result<(Key, Source), Error> {
        match self.0.named_record(name, None).await? {
            // The public key never changes, and the key's state decides whether it may be used.
            Err(error) if error.is_outage() || error.is_denied() => {
                Ok((self.pinned_record(name.clone(), None)?.ok_or(error)?, Source::Pin))
            }
            other => Ok((other?, Source::Cluster)),
        }
    }
}

impl Inner {
    /// Fetches a version (default: the newest) by a key's name or an alias. The inner result is that of
    /// the name itself, unless it is an alias; the outer one is the failure to follow an alias.
    pub(crate) fn named_record<'a>(
        &'a self,
        name: &'a KeyName,
        version: Option<KeyVersion>,
    ) -> BoxFuture<'a, Result<Result<Key, Error>, Error>> {
        let fetch = move |name: KeyName| async move {
            match version {
                Some(version) => self.key_version(&name, version).await,
                None => self.newest_key(&name, false).await,
            }
        };
        Box::pin(async move {
            // An alias probably means the key that it meant last time, so all questions share a round.
            let guess = self.pinned_alias(name).ok().flatten();
            let ahead = async { Some(join(self.resolve(name), fetch(guess.clone()?)).await) };
            let (error, ahead) = match join(fetch(name.clone()), ahead).await {
                // A pinned name is never tried as an alias, or a false "not found" could redirect it.
                (Err(error), ahead)
                    if error.is_key_unseen() && self.newest_pin(name)?.is_none() =>
                {
                    (error, ahead)
                }
                (own, _) => return Ok(own),
            };
            let (resolved, guessed) = match ahead {
                Some((resolved, guessed)) => (resolved?, Some(guessed)),
                None => (self.resolve(name).await?, None),
            };
            match (guessed.filter(|_| resolved == guess), resolved) {
                (Some(guessed), _) => guessed.map(Ok),
                (None, Some(key)) => fetch(key).await.map(Ok),
                (None, None) => Err(error),
            }
        })
    }
}

pub(super) fn silence() -> Error {
    Error::party("the cluster", Fault::unavailable("no state was reported in time"))
}
