//! Remembers the clients that may run an earlier release, which the refresh rule would lock out.

use crate::{clock::now, timing::EARLIER_CALLS_MILLIS};
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use quorate_rpc::{
    CallerRelease,
    v1::{EarlierCaller, ListEarlierResponse},
};
use quorate_types::Millis;
use std::{collections::BTreeMap, sync::Mutex};

/// The most callers in memory. Workloads can have a new identity at each start.
const MAX_CALLERS: usize = 1024;

/// The last call of each such client. A restart forgets them.
#[derive(Debug)]
pub(crate) struct EarlierCalls(Mutex<Calls>);

#[derive(Debug)]
struct Calls {
    last: BTreeMap<(PublicKey, CallerRelease), Millis>,
    /// The time up to which calls may be missing.
    since: Millis,
}

impl EarlierCalls {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Calls { last: BTreeMap::new(), since: now() }))
    }

    /// Notes a call of a client that the nodes have admitted, so that strangers cannot fill the table.
    pub(crate) fn note(&self, client: PublicKey, release: CallerRelease) {
        // A current call removes nothing, since several programs can share an identity.
        if release == CallerRelease::Current {
            return;
        }
        let mut calls = lock(&self.0);
        calls.last.insert((client, release), now());
        if calls.last.len() > MAX_CALLERS
            && let Some((at, oldest)) = calls.last.iter().map(|(caller, at)| (*at, *caller)).min()
        {
            calls.last.remove(&oldest);
            calls.since = calls.since.max(at);
        }
    }

    pub(crate) fn list(&self) -> ListEarlierResponse {
        let (calls, horizon) = (lock(&self.0), now().0.saturating_sub(EARLIER_CALLS_MILLIS));
        let recent = calls.last.iter().filter(|(_, at)| at.0 >= horizon);
        let callers = recent.map(|((client, release), at)| EarlierCaller {
            client: client.as_bytes().to_vec(),
            is_certain: *release == CallerRelease::Earlier,
            last_call: at.0,
        });
        ListEarlierResponse { callers: callers.collect(), since: calls.since.0.max(horizon) }
    }
}
