//! The uses of keys, read from the logs of all nodes.
//!
//! Every entry is verified: its client has signed the request, and a fresh checkpoint of its node
//! includes it. The entries of one request become one [`Use`], whose [`Coverage`] shows whether as
//! many nodes have logged it as the key needs. Operators and named readers read all uses. Any other
//! client must select its own with [`UseFilter::client`], or the nodes refuse the query.
//!
//! ```no_run
//! # async fn example(client: quorate_sdk::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let mut filter = quorate_sdk::audit::UseFilter::default();
//! filter.key = Some("payroll".parse()?);
//! let mut uses = client.uses(&filter).await?;
//! while let Some(batch) = uses.next_batch().await? {
//!     for used in batch {
//!         println!("{} at {} nodes", used.operation(), used.granted_at());
//!     }
//! }
//! assert!(uses.unread().is_empty() && uses.departed().is_none(), "the list may be incomplete");
//! # Ok(())
//! # }
//! ```

mod copies;
mod coverage;
mod departed;
mod find;
mod logs;
mod merged;
mod page;
mod reconcile;
mod report;
mod sought;
mod stream;

#[doc(hidden)]
pub use copies::{LogCopies, LogCopy, LogSource, ReadBundle, Uncovered};
pub use coverage::Coverage;
pub use departed::Departed;
pub use find::{Doubt, FoundUses, Match, Trace, Verdict};
pub use logs::Unread;
pub use merged::{Outcome, Use, UseEntry};
pub use quorate_types::{
    digests::ItemDigest,
    tally::{RefusedParty, Tally},
    uses::UseCursor,
};
pub use reconcile::ReconcileScope;
pub use report::{Listed, Reconciliation, UnloggedAnswer};
pub use sought::{MAX_SEARCHED, Sought};
pub use stream::Uses;

use crate::{client::Client, error::Error};
use coverage::Committees;
use logs::Logs;
use quorate_crypto::PublicKey;
use quorate_types::{
    KeyName, Member, Millis, Operation, VerifiedOrder,
    uses::{LIST_NUMBER_CLAIM, MAX_PAGE, UseSelection},
};
use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

/// The conditions that a use must meet. The default selects all uses.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct UseFilter {
    /// The name of the key, or an alias.
    pub key: Option<KeyName>,
    /// The client that signed the request, or the client or issuer that a tally is about.
    pub client: Option<PublicKey>,
    /// Any of these clients, such as all identities that have had one name; empty for any client. Nodes
    /// select only one, so with several they send the uses of all clients.
    pub clients: BTreeSet<PublicKey>,
    /// The operation of the request.
    pub operation: Option<Operation>,
    /// The outcome over all nodes.
    pub outcome: Option<Outcome>,
    /// The earliest time, compared with [`Use::at`].
    pub since: Option<Millis>,
    /// The first time that is too late.
    pub until: Option<Millis>,
    /// Selects only requests that state a legal process.
    pub legal: bool,
    /// Adds the uses of wrap keys to those of `operation`. Nodes get the same request for wrapping and
    /// for unwrapping, so each such use may be a decryption.
    pub with_wraps: bool,
    /// Selects only the granted requests to sign a revocation list, without their digests. Every signer
    /// of `key` may read these, whichever client made them.
    pub only_lists: bool,
    /// Copies of logs that [`Client::uses`] and [`Client::find_uses`] read beside the nodes. Not a stable
    /// interface.
    #[doc(hidden)]
    pub copies: Option<Arc<LogCopies>>,
}

impl UseFilter {
    /// Applies what no node can: a node selects one operation, and the outcome depends on all logs.
    fn keeps(&self, used: &Use) -> bool {
        let logged = used.request.as_ref().map(|request| request.head.operation);
        let is_wrap = self.with_wraps && logged == Some(Operation::Wrap);
        self.operation.is_none_or(|wanted| logged == Some(wanted) || is_wrap)
            && self.outcome.is_none_or(|outcome| used.outcome() == outcome)
            && self.has_client_of(used)
            && (!self.only_lists
                || used
                    .request
                    .as_ref()
                    .is_some_and(|r| r.claims.pairs().contains_key(LIST_NUMBER_CLAIM)))
    }

    fn has_client_of(&self, used: &Use) -> bool {
        let counted = used.tally.as_ref().and_then(|tally| tally.party.identity());
        self.clients.is_empty()
            || used.client().iter().chain(&counted).any(|client| self.clients.contains(client))
    }
}

/// Some uses, with the logs that may contain more.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UseList {
    /// The uses, newest first.
    pub uses: Vec<Use>,
    /// The logs that could not be read completely.
    pub unread: Vec<Unread>,
    /// The logs of the period that have left the cluster.
    pub departed: Option<Departed>,
}

/// The uses of keys, from the nodes' logs.
impl Client {
    /// Starts to read the uses that match, oldest first.
    ///
    /// # Errors
    /// [`Error::Verification`] for a roster or a key record that does not verify.
    pub async fn uses(&self, filter: &UseFilter) -> Result<Uses, Error> {
        Ok(Uses::new(self, self.selection(filter).await?, filter, None))
    }

    /// Starts to read the uses after a cursor, including future ones. Each use comes at least once,
    /// and again if its coverage changes. A use that is in flight comes when it is decided.
    ///
    /// # Errors
    /// The same as for [`Client::uses`].
    pub async fn follow_uses(&self, filter: &UseFilter, from: &UseCursor) -> Result<Uses, Error> {
        let mut selection = self.selection(filter).await?;
        // The cursor's start limits the logs for which it has no position.
        selection.since = selection.since.max(from.since);
        Ok(Uses::new(self, selection, filter, Some(from)))
    }

    /// Returns whether the nodes show this identity the uses of other clients: it is an operator or a
    /// named reader.
    ///
    /// # Errors
    /// [`Error::Party`] if no node answers.
    pub async fn reads_all_uses(&self) -> Result<bool, Error> {
        if self.cluster().roster().is_operator(&self.identity()) {
            return Ok(true);
        }
        let selection = self.selection(&UseFilter::default()).await?;
        match Logs::new(self, selection).probe().await {
            Err(error) if error.is_denied() => Ok(false),
            probed => probed.map(|()| true),
        }
    }

    /// Returns the cursor at the present end of all logs.
    ///
    /// # Errors
    /// [`Error::Party`] if no log can be read.
    pub async fn use_cursor(&self) -> Result<UseCursor, Error> {
        let selection = self.selection(&UseFilter::default()).await?;
        Logs::new(self, selection).end().await
    }

    /// Returns the newest uses that match: `count` of them, and 1,000 at most.
    ///
    /// # Errors
    /// The same as for [`Client::uses`]; [`Error::Party`] if no log can be read.
    pub async fn last_uses(&self, filter: &UseFilter, count: usize) -> Result<UseList, Error> {
        let count = count.min(MAX_PAGE);
        let mut logs = Logs::new(self, self.selection(filter).await?);
        logs.only_lists = filter.only_lists;
        logs.add_former();
        let mut uses = logs.newest(count, filter).await?;
        // Each log has supplied its own newest uses, so together they can exceed `count`.
        uses.sort_by_key(|used| Reverse((used.at, used.id)));
        uses.truncate(count);
        let mut committees = Committees::default();
        let mut doubtful = Vec::new();
        for used in &mut uses {
            committees.judge(&logs, used).await;
            // Each log was cut at another point, so further entries may lie just before the cut.
            if used.coverage.is_short() || filter.outcome == Some(Outcome::Refused) {
                doubtful.push(used);
            }
        }
        let mut found = logs.complete(doubtful.iter().map(|used| &**used).collect()).await;
        for used in doubtful {
            found.remove(&used.id).into_iter().for_each(|other| used.merge(other));
            committees.judge(&logs, used).await;
        }
        // Filter last: one further granting entry turns a refused use into a granted one.
        uses.retain(|used| filter.keeps(used));
        // A full list says nothing about the time before its oldest use.
        let since = uses.last().filter(|_| uses.len() == count).map(|oldest| oldest.at);
        let departed = logs.departed(since.or(filter.since), filter.until);
        Ok(UseList { uses, unread: logs.unread(), departed })
    }

    /// Returns whether a former identity's log can be read, which shows that `quorate-node erase-former`
    /// has run in its home. Not a stable interface.
    #[doc(hidden)]
    pub async fn has_former_log(&self, identity: &PublicKey) -> bool {
        matches!(self.former_log_size(identity).await, Ok(Some(_)))
    }

    /// Returns the number of entries in a former identity's log; `None` if no node keeps it. Not a
    /// stable interface.
    ///
    /// # Errors
    /// Fails if the node that may keep the log does not say.
    #[doc(hidden)]
    pub async fn former_log_size(&self, identity: &PublicKey) -> Result<Option<u64>, Unread> {
        Ok(self.former_log_end(identity).await?.map(|(size, _)| size))
    }

    /// Returns that number with the log's last checkpoint. The old key may have leaked, so this comes
    /// under the signature of the present identity. Not a stable interface.
    ///
    /// # Errors
    /// The same as for [`Client::former_log_size`].
    #[doc(hidden)]
    pub async fn former_log_end(
        &self,
        identity: &PublicKey,
    ) -> Result<Option<(u64, String)>, Unread> {
        Logs::new(self, UseSelection::default()).former_end(identity).await
    }

    /// Returns the newest orders that state a key's committees, as one node has signed their list. So no
    /// coordinator can leave one out. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the node does not answer, or lists an order that does not verify here.
    #[doc(hidden)]
    pub async fn committee_orders(
        &self,
        node: &Member,
        key: &KeyName,
    ) -> Result<Vec<VerifiedOrder>, Error> {
        let (orders, cluster) = (page::orders(self, node, key, None).await?, self.cluster());
        orders.iter().map(|order| Ok(VerifiedOrder::verify(&cluster, order)?)).collect()
    }

    /// Returns the part of a filter that each node can apply alone.
    async fn selection(&self, filter: &UseFilter) -> Result<UseSelection, Error> {
        self.learn_nodes().await?;
        let mut selection = UseSelection::default();
        if let Some(name) = &filter.key {
            selection.key = Some(match self.logged_name(name).await {
                // No cluster needs to run. Its logs are then unread, so no use is ruled out.
                Err(error) if error.is_outage() && filter.copies.is_some() => {
                    tracing::warn!(
                        target: "quorate_client::audit",
                        "no node has confirmed the key name {name}; an alias or a typo matches no entry"
                    );
                    name.clone()
                }
                logged => logged?,
            });
        }
        let only = filter.clients.first().filter(|_| filter.clients.len() == 1);
        selection.client = filter.client.or(only.copied());
        selection.operation = filter.operation.filter(|_| !filter.with_wraps);
        selection.since = filter.since;
        selection.until = filter.until;
        selection.legal = filter.legal;
        Ok(selection)
    }

    /// Fetches the newest roster, so that no log is overlooked. The first read reports an outage.
    async fn learn_nodes(&self) -> Result<(), Error> {
        match self.refresh_roster().await {
            // The refresh has also searched for other parties.
            Err(Error::Party { .. }) => Ok(()),
            other => other,
        }
    }

    /// Resolves an alias to the name that logs contain.
    async fn logged_name(&self, name: &KeyName) -> Result<KeyName, Error> {
        match self.key_record(name.as_str()).await {
            Ok(key) => Ok(key.name().clone()),
            Err(error) if error.is_outage() || matches!(error, Error::Verification { .. }) => {
                Err(error)
            }
            // A destroyed key still has entries. Nodes refuse a name that no key ever had.
            Err(_) => Ok(name.clone()),
        }
    }
}
