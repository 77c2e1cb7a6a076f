//! Gives handles the client's knowledge of their keys' states, keeps it in the home, and renews it.

use super::{MAX_KEYS, key_state::VerifiedStates, named::silence};
use crate::{
    client::{Client, Inner},
    disk::pins::ConfirmationPin,
    error::Error,
    key::{
        Key,
        state::{is_local, refuse_retired},
        watch::{Obstacle, Watch},
    },
    timing::{STATE_PATIENCE, STATE_RETRY, STATE_TICK},
};
use futures_util::future::{join, join_all};
use quorate_host::sync;
use quorate_rpc::BoxFuture;
use quorate_types::{KeyName, KeyVersion, SetKeyState, version_deletion};
use std::{
    slice,
    sync::{Arc, Weak},
    time::Instant,
};
use tokio::{
    runtime::Handle,
    task::JoinHandle,
    time::{sleep, timeout},
};

impl Client {
    /// Makes a record a handle that [follows its key's state](Key#retired-versions). It asks nobody. Not
    /// a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn watched(&self, key: Key) -> Key {
        if !is_local(&key) {
            // The nodes decide about these keys, so an old state does no harm.
            let watch = self.0.watch(key.name());
            return key.with_watch(watch);
        }
        let watch = self.0.restored_watch(key.name());
        watch.follow(&key);
        self.0.store(&watch, &key);
        self.start_renewer();
        key.with_watch(watch)
    }

    /// Does [`Client::watched`], and first asks the cluster if the knowledge is overdue. Not a stable
    /// interface.
    #[doc(hidden)]
    pub async fn renewed(&self, key: Key) -> Key {
        if !is_local(&key) {
            return key;
        }
        let key = self.watched(key);
        self.0.renew_overdue(&key).await;
        key
    }

    /// Refuses to encrypt under a version that the client or its home has seen retired. It asks nobody.
    /// Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Refused`].
    #[doc(hidden)]
    pub fn refuse_seen_retirement(&self, name: &KeyName, version: KeyVersion) -> Result<(), Error> {
        refuse_retired(&self.0.restored_watch(name), version)
    }

    /// Returns the pinned state of a key, with the retired versions that the client has learned since.
    /// Not a stable interface.
    ///
    /// # Errors
    /// As [`Client::pinned_key_state`].
    #[doc(hidden)]
    pub fn last_known_state(&self, key: &Key) -> Result<SetKeyState, Error> {
        let mut state = self.pinned_key_state(key)?;
        let known = self.0.restored_watch(key.name()).state();
        if state.rank() < known.rank() {
            state.tags.retain(|tag| tag.name.as_str() != version_deletion::TAG);
            state.tags.extend(known.tags);
            state.tags.sort_by(|a, b| a.name.cmp(&b.name));
            (state.revision, state.disabled, state.deletion) =
                (known.revision, known.disabled, known.deletion);
        }
        Ok(state)
    }

    /// Starts the background task, also anew if its runtime has ended.
    fn start_renewer(&self) {
        let trusted = &self.0.trusted;
        let mut renewer = sync::lock(&trusted.renewer);
        if renewer.as_ref().is_none_or(JoinHandle::is_finished)
            && let Some(runtime) = Handle::try_current().ok().or_else(|| trusted.runtime.clone())
        {
            *renewer = Some(runtime.spawn(renew_in_background(Arc::downgrade(&self.0))));
        }
    }
}

impl Inner {
    pub(crate) fn watch(&self, name: &KeyName) -> Arc<Watch> {
        let mut watches = sync::lock(&self.trusted.watches);
        if let Some(watch) = watches.get(name) {
            return Arc::clone(watch);
        }
        // A look-up that is under way or cached may still need what was learned lately.
        if watches.len().is_multiple_of(2 * MAX_KEYS) {
            watches.retain(|_, watch| has_handles(watch) || watch.is_recent());
        }
        let watch = Arc::new(Watch::new(name.clone(), self.clock));
        watches.insert(name.clone(), Arc::clone(&watch));
        watch
    }

    pub(super) fn is_watched(&self, name: &KeyName) -> bool {
        sync::lock(&self.trusted.watches).contains_key(name)
    }

    /// Returns a key's watch, with what earlier processes have learned.
    fn restored_watch(&self, name: &KeyName) -> Arc<Watch> {
        let watch = self.watch(name);
        if !watch.has_read_home() {
            // Without the file the knowledge is only older, and a look-up reports a damaged order.
            let pin = self.pins.confirmation(name).ok().flatten();
            let pin = pin.filter(|pin| pin.state.name == *name);
            let order = self.pinned_state(name).ok().flatten();
            if let Some(state) = order.as_ref().and_then(|order| order.key_state()) {
                watch.recall(state);
            }
            watch.restore(pin.map(|pin| (pin.state, pin.at)));
        }
        watch
    }

    fn store(&self, watch: &Watch, key: &Key) {
        if let Some((state, at)) = watch.take_unstored(key)
            && let Err(error) = self.pins.put_confirmation(&ConfirmationPin { state, at })
        {
            tracing::debug!(target: "quorate_client::trust::watches", key = %watch.name, %error, "cannot store the confirmation of a state");
        }
    }

    /// Learns from the verified answer to a question about a name or an alias. Returns `false` if it
    /// goes back behind a known state, which only the key's members can then lower.
    pub(super) fn learn(&self, name: &KeyName, shown: &VerifiedStates, asked: Instant) -> bool {
        let nodes = self.cluster().roster().nodes.len();
        let learn = |state: &SetKeyState| {
            let watch = self.watch(&state.name);
            let pin = self.pins.confirmation(&state.name).ok().flatten();
            let stored = pin.filter(|pin| pin.state.name == state.name).map(|p| (p.state, p.at));
            if watch.is_rollback(state, asked, stored, &shown.pinned)
                && self.newest_known(&state.name).is_none_or(|key| is_local(&key))
            {
                return false;
            }
            // Nodes that are enough to serve a key can also show its changes.
            let is_served =
                |key: Key| shown.heard() >= key.public().committee.threshold().as_usize();
            let is_confirmed =
                !shown.lacks_nodes(nodes) || self.newest_known(&state.name).is_some_and(is_served);
            watch.learn(state, asked, is_confirmed);
            // Receipts are verified only under the key's own name.
            if state.name == *name {
                watch.note_destruction(shown.destruction(nodes));
            }
            true
        };
        if shown.states().next().is_none() {
            return learn(&SetKeyState::initial(name.clone()));
        }
        shown.states().filter(|state| !learn(state)).count() == 0
    }

    /// Follows up on a question about a key's state that has failed: a client without a grant asks the
    /// key's members. Returns whether they have confirmed a state.
    pub(crate) async fn follow_up(&self, key: &Key, error: &Error) -> bool {
        if !is_local(key) {
            return false;
        }
        let later = match error.is_denied() {
            true => match self.ask_retirement(key).await {
                Ok(()) => return true,
                Err(error) => Some(error),
            },
            false => None,
        };
        let watch = self.watch(key.name());
        match later.as_ref().unwrap_or(error) {
            error if error.is_denied() => watch.note_obstacle(Obstacle::Denied),
            // Encryption is meant to work in an outage, until the knowledge is too old.
            Error::Party { .. } => {}
            // A liar gains no more than by silence, and nodes that lag behind the pin look the same.
            error @ Error::Verification { .. } => {
                tracing::warn!(target: "quorate_client::trust::watches", key = %watch.name, %error, "the last known state of a key stands in");
            }
            error => watch.note_obstacle(Obstacle::Unverified(error.to_string())),
        }
        watch.rest(STATE_RETRY);
        false
    }

    /// Asks for the state of a handle's key, if the background task has not done so in time.
    pub(crate) async fn renew_overdue(&self, key: &Key) {
        let Some(watch) = key.watch().filter(|watch| watch.is_overdue(key)) else { return };
        let patience = if key.check_knowledge().is_ok() { STATE_PATIENCE } else { self.timeout };
        let renewal = async {
            let _turn = watch.turn.lock().await;
            if watch.is_overdue(key) {
                self.renew(slice::from_ref(watch)).await;
            }
        };
        if timeout(patience, Box::pin(renewal)).await.is_err() {
            watch.rest(STATE_RETRY);
        }
    }

    fn renew<'a>(&'a self, watches: &'a [Arc<Watch>]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut states = Vec::new();
            for watch in watches {
                states.push(self.renew_state(watch));
            }
            // A newer roster can void versions. Its failure shows in the questions beside it too.
            let _ = join(self.refresh_roster(), join_all(states)).await;
            for watch in watches {
                for key in watch.versions() {
                    if self.require_believed(&key).await.is_err() && self.is_void_key(&key) {
                        watch.note_void(&key);
                    }
                }
            }
        })
    }

    async fn renew_state(&self, watch: &Watch) {
        let Some(key) = watch.versions().pop() else { return watch.rest(STATE_RETRY) };
        let shown = timeout(self.timeout, self.orders_for_use(&watch.name, false)).await;
        if let Err(error) = shown.unwrap_or_else(|_| Err(silence()))
            && !self.follow_up(&key, &error).await
        {
            tracing::debug!(target: "quorate_client::trust::watches", key = %watch.name, %error, "cannot renew the state of a key");
            return;
        }
        self.store(watch, &key);
        // Too few nodes may have answered for a confirmation.
        watch.rest(if watch.is_due(true) { STATE_RETRY } else { STATE_TICK });
    }
}

/// Renews the states that are due, until the client is dropped.
async fn renew_in_background(client: Weak<Inner>) {
    loop {
        sleep(STATE_TICK).await;
        let Some(inner) = client.upgrade() else { return };
        let due = due_watches(&inner);
        for batch in due.chunks(PARALLEL_RENEWALS) {
            inner.renew(batch).await;
        }
    }
}

fn due_watches(inner: &Inner) -> Vec<Arc<Watch>> {
    let watches = sync::lock(&inner.trusted.watches);
    watches.values().filter(|watch| watch.is_due(has_handles(watch))).cloned().collect()
}

/// The table holds one reference, and each handle another.
fn has_handles(watch: &Arc<Watch>) -> bool {
    Arc::strong_count(watch) > 1
}

/// Renewals at a time, which must leave the coordinator to real requests.
const PARALLEL_RENEWALS: usize = 16;
