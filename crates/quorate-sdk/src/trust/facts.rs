//! What a program checks before it uses a key: its record, its state and its grants, in one round.

use super::{key_state::VerifiedStates, look_up::Heard};
use crate::{
    client::{Client, Inner, key_name},
    error::Error,
    key::{Key, watch::Obstacle},
    network::{
        routes::Route,
        transport::{KeyOrders, Transport},
    },
    trust::access::KeyAccess,
};
use futures_util::future::{join, try_join};
use quorate_rpc::{BoxFuture, Deadline, Fault, FaultKind};
use quorate_types::{KeyName, KeyVersion, SetKeyState};

/// A key with its state and its grants, each of which may be unknown. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
pub struct KeyFacts {
    /// As from [`Client::key`], but with a state whatever its purpose.
    pub key: Key,
    /// As from [`Client::key_state`].
    pub state: Result<SetKeyState, Error>,
    /// As from [`Client::access`]; `None` if that fails.
    pub access: Option<KeyAccess>,
}

/// A key's state, and its grants if they were wanted. A key without an order about them has `None`.
pub(super) type Verified = (VerifiedStates, Result<Option<KeyAccess>, Error>);

impl Client {
    /// Fetches a key like [`Client::key`], and at the same time its state and its grants. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As [`Client::key`].
    #[doc(hidden)]
    pub async fn key_facts(&self, name: &str) -> Result<KeyFacts, Error> {
        let (inner, named) = (&*self.0, key_name(name)?);
        // An alias probably means the key that it meant last time.
        let guess = inner.pinned_alias(&named).ok().flatten().unwrap_or(named);
        let orders = async { Ok::<_, Error>(inner.orders_for_use(&guess, true).await) };
        let (key, mut orders) = try_join(self.key_record(name), orders).await?;
        if *key.name() != guess {
            orders = inner.orders_for_use(key.name(), true).await;
        }
        let (states, access) = match orders {
            Ok((state, Ok(Some(access)))) => (Ok(state), Some(access)),
            Ok((state, Ok(None))) => (Ok(state), inner.known_access(&key).ok()),
            // Grants that do not verify must not hide the state, and another party may have true ones.
            Ok((state, Err(_))) => (Ok(state), self.access(key.name().as_str()).await.ok()),
            Err(error) => (Err(error), None),
        };
        let state = states.map(|states| states.into_state(key.name()).state);
        let key = match &state {
            Ok(state) => key.with_state(state.clone()),
            Err(error) => {
                // The handle refuses if that leaves its state unknown.
                inner.follow_up(&key, error).await;
                inner.with_pinned_state(key)
            }
        };
        Ok(KeyFacts { key: self.watched(key), state, access })
    }

    /// Looks a version up (default: the newest), and at the same time asks for the key's state, whatever
    /// its purpose and whether or not it is pinned. Not a stable interface.
    ///
    /// # Errors
    /// As [`Client::key`].
    #[doc(hidden)]
    pub async fn key_with_state(
        &self,
        name: &str,
        version: Option<KeyVersion>,
    ) -> Result<Key, Error> {
        Ok(self.find_key(name, version, |_| true).await?.key)
    }

    /// Fetches a key's state like [`Client::key_state`], without the nodes' reports. So it need not wait
    /// for the farthest node. Not a stable interface.
    ///
    /// # Errors
    /// As [`Client::key_state`].
    #[doc(hidden)]
    pub async fn state_for_use(&self, name: &str) -> Result<SetKeyState, Error> {
        let name = key_name(name)?;
        Ok(self.0.orders_for_use(&name, false).await?.0.into_state(&name).state)
    }

    /// Returns the same version of a key in a later epoch. It asks the nodes unless a request has
    /// already led to `epoch`, and the answer may be older than that. Not a stable interface.
    ///
    /// # Errors
    /// As [`Client::key_version`].
    #[doc(hidden)]
    pub async fn follow_epoch(&self, key: &Key, epoch: u64) -> Result<Key, Error> {
        match self.0.in_newest_epoch(key) {
            known if known.public().epoch.number >= epoch => Ok(known),
            // A coordinator's cache may lack a move that another one has conducted.
            _ => self.0.fresh_version(key.name(), key.version()).await,
        }
    }
}

impl Inner {
    /// Gives a key the last state that the client saw, if there is one. So neither silence nor a lie
    /// undoes a deletion that any process of the home has seen.
    pub(crate) fn with_pinned_state(&self, key: Key) -> Key {
        let pinned = self.pinned_state(key.name()).unwrap_or_else(|error| {
            self.watch(key.name()).note_obstacle(Obstacle::Unverified(error.to_string()));
            None
        });
        let Some(state) = pinned.as_ref().and_then(|order| order.key_state()) else { return key };
        self.watch(key.name()).recall(state);
        key.with_state(state.clone())
    }

    pub(super) fn orders_for_use<'a>(
        &'a self,
        name: &'a KeyName,
        wants_access: bool,
    ) -> BoxFuture<'a, Result<Verified, Error>> {
        let fetch = move |route: Route| async move {
            let transport = route.transport();
            let quorum = transport.quorum_orders(name.clone(), Deadline::after(self.timeout));
            Heard::ask(quorum, || self.orders_of_all(transport, name, wants_access)).await
        };
        let verify = move |route: Route, heard: Heard<Result<KeyOrders, Fault>>| async move {
            let transport = route.transport();
            let all = || self.orders_of_all(transport, name, wants_access);
            heard.verify(all, |shown| self.verify_both(transport, name, shown, wants_access)).await
        };
        Box::pin(async move {
            let asked = std::time::Instant::now();
            let verified = self.look_up(fetch, verify).await?;
            if !self.learn(name, &verified.0, asked) {
                // As after a denial, the caller follows up with the key's members.
                let text =
                    format!("shows an earlier state of key {name} than its nodes have signed");
                return Err(Error::party("the cluster", Fault::denied(text)));
            }
            Ok(verified)
        })
    }

    async fn orders_of_all(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        wants_access: bool,
    ) -> Result<KeyOrders, Fault> {
        let deadline = Deadline::after(self.timeout);
        let states = transport.key_state(name.clone(), deadline);
        if !wants_access {
            return Ok((states.await?, Vec::new()));
        }
        try_join(states, transport.access(name.clone(), deadline)).await
    }

    async fn verify_both(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        shown: Result<KeyOrders, Fault>,
        wants_access: bool,
    ) -> Result<Verified, Error> {
        let (states, grants) = or_none(transport, shown)?;
        let access = async {
            if !wants_access {
                return Ok(None);
            }
            Ok(self.verify_access(transport, name, &grants).await?.map(|(_, access)| access))
        };
        // The orders of a holder need the nodes' confirmations, which are independent too.
        let (states, access) = join(self.verify_states(transport, name, states), access).await;
        Ok((states?, access))
    }
}

/// Returns a party's response about a key's orders. A release without the call has none either.
pub(super) fn or_none<T: Default>(
    transport: &dyn Transport,
    shown: Result<T, Fault>,
) -> Result<T, Error> {
    match shown {
        Err(fault) if fault.kind == FaultKind::Unimplemented => Ok(T::default()),
        other => other.map_err(|fault| Error::party(&transport.party(), fault)),
    }
}
