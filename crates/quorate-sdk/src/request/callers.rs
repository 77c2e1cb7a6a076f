//! Shares a client among the callers of a server, who differ in some of their claims.

use crate::{error::Error, timing::CALLERS_HORIZON};
use quorate_rpc::{
    Deadline, MAX_STREAMS,
    dispatch::{Account, Dispatcher, Room, Turn},
};
use quorate_types::Claims;
use std::hash::{BuildHasher, RandomState};

/// The number of waiting calls from which each caller is held to an even part.
const WAITING: usize = 4096;

pub(crate) struct Callers {
    /// The claims that identify a caller.
    names: Vec<String>,
    /// Its key is secret, so no caller can choose a name that shares another's account.
    hasher: RandomState,
    dispatcher: Dispatcher<u64>,
}

impl Callers {
    pub(crate) fn new(names: Vec<String>) -> Self {
        // As many run as the client's queue has turns at any distance, so calls wait here.
        let running = MAX_STREAMS as usize;
        let room = Room { running, waiting: WAITING, horizon: CALLERS_HORIZON };
        Self { names, hasher: RandomState::new(), dispatcher: Dispatcher::remote(room) }
    }

    /// Waits for the turn of a request with this many items.
    pub(crate) async fn admit(
        &self,
        claims: &Claims,
        items: usize,
        deadline: Deadline,
    ) -> Result<Turn<u64>, Error> {
        let account = Account { identity: Some(self.identity(claims)), connection: None };
        let turn = self.dispatcher.admit(account, 1 + items, deadline).await;
        turn.map_err(|fault| Error::party("this client's queue", fault))
    }

    fn identity(&self, claims: &Claims) -> u64 {
        let values: Vec<_> = self.names.iter().map(|name| claims.pairs().get(name)).collect();
        self.hasher.hash_one(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_claims_identify_a_caller() {
        let callers = Callers::new(vec!["user".into(), "role".into()]);
        let identity = |name, value, id| {
            callers.identity(&Claims::from_pairs([(name, value), ("id", id)]).unwrap())
        };
        assert_eq!(identity("user", "crm", "1"), identity("user", "crm", "2"));
        assert_ne!(identity("user", "crm", "1"), identity("user", "web", "1"));
        assert_ne!(identity("user", "crm", "1"), identity("role", "crm", "1"));
    }
}
