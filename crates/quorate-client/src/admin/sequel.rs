//! The orders that take a key to the nodes of a roster, which need not be in effect yet.
//!
//! They depend on no randomness, and on the clock only by periods of 30 days. So operators who read the
//! same records derive the same bytes, and none has to trust another's draft.

use super::{
    Admin, AdminError, Change, NewShares, chain::Chain, committee::receipts, hybrid::continued,
    shares::reshare,
};
use crate::{key::Key, network::api::Heads};
use quorate_types::{
    Action, Cluster, Fingerprint, Format, Hash, KeyName, KeyVersion, Millis, Order, Roster, Signed,
    VerifiedOrder,
    order::{MAX_ORDER_LIFE, check_rules},
    roster::roster_hash,
    schedule::{retired, state_refresh},
    sequel,
};

/// The roster that papers follow.
#[derive(Clone, Debug)]
pub(crate) struct Basis {
    pub(crate) fingerprint: Fingerprint,
    pub(crate) roster: Roster,
    pub(crate) hash: Hash,
    /// The start of the present period. The first begins with the roster, and each lasts as long as an
    /// order can.
    pub(crate) issued_at: Millis,
}

/// The orders about one key, in their sequence.
#[derive(Debug, Default)]
pub(crate) struct KeySequel {
    /// Each order with the signatures that it is known to have.
    pub(crate) orders: Vec<(Order, Signed)>,
    /// The reasons for which versions, or the schedule of versions, cannot follow.
    pub(crate) stuck: Vec<String>,
    /// Those of these reasons that no later attempt changes.
    pub(crate) immovable: Vec<String>,
}

impl Basis {
    pub(crate) fn new(cluster: &Cluster, roster: &Roster, now: Millis) -> Self {
        let fingerprint = *cluster.fingerprint();
        let age = now.0.saturating_sub(roster.written_at.0);
        Self {
            issued_at: roster.written_at.plus(age - age % MAX_ORDER_LIFE),
            fingerprint,
            hash: roster_hash(&fingerprint, &roster.to_bytes()),
            roster: roster.clone(),
        }
    }

    /// Returns the time after which nodes take none of the papers.
    pub(crate) fn expires_at(&self) -> Millis {
        self.issued_at.plus(MAX_ORDER_LIFE)
    }

    fn order(&self, action: Action, predecessor: Hash) -> Order {
        Order {
            fingerprint: self.fingerprint,
            roster_version: self.roster.version,
            roster_hash: self.hash,
            issued_at: self.issued_at,
            expires_at: self.expires_at(),
            nonce: sequel::nonce(),
            predecessor,
            action,
        }
    }

    /// Returns the head of a key's chain, if it is the move of this version in this sequel. Its ceremony
    /// has failed or is under way, and another order would need the signers again.
    fn begun<'h>(&self, heads: &'h Heads, key: &Key) -> Option<&'h VerifiedOrder> {
        heads.key_order.as_ref().filter(|head| {
            (head.order().roster_hash, head.order().issued_at) == (self.hash, self.issued_at)
                && sequel::is_part(head.order())
                && head.reshare().is_some_and(|to| to.version == key.version())
        })
    }
}

impl Admin<'_> {
    /// Derives the moves of a key's versions, and the order that continues its schedule of versions.
    pub(crate) async fn sequel_of(
        &self,
        name: &KeyName,
        basis: &Basis,
    ) -> Result<KeySequel, AdminError> {
        // The heads come first, so that the versions are no older than they.
        let heads = self.operator.heads(Some(name)).await?;
        let versions = match self.only_version(name, &heads) {
            Some(key) => vec![key],
            None => self.operator.versions_in_force(name).await?,
        };
        let (mut chain, mut sequel) = (Chain::from_heads(name, &heads)?, KeySequel::default());
        let unsigned = |order: Order| {
            let signed = Signed::unsigned(order.to_bytes());
            (order, signed)
        };
        for key in &versions {
            let has_moved = |head: &&VerifiedOrder| head.hash() == key.epoch().order().hash();
            if let Some(head) = basis.begun(&heads, key).filter(|head| !has_moved(head)) {
                // It precedes the orders of all other versions.
                sequel.orders.insert(0, (head.order().clone(), head.signed().0.clone()));
                continue;
            }
            match self.follow(key, &mut chain, basis).await {
                Ok(order) => sequel.orders.extend(order.map(unsigned)),
                Err(AdminError::Call(error)) => return Err(error.into()),
                Err(error @ AdminError::CannotMove { .. }) => {
                    sequel.stuck.push(error.to_string());
                    sequel.immovable.push(error.to_string());
                }
                Err(error) => {
                    sequel.stuck.push(format!("{name} version {}: {error}", key.version()))
                }
            }
        }
        match Box::pin(self.schedule_following(&heads, &chain, basis)).await {
            Ok(order) => sequel.orders.extend(order.map(unsigned)),
            Err(AdminError::Call(error)) => return Err(error.into()),
            Err(error) => sequel.stuck.push(format!("the schedule of versions of {name}: {error}")),
        }
        Ok(sequel)
    }

    /// Returns the pin of a key that has one version, if the newest order has made the pinned epoch.
    /// Any later epoch then has the same terms, so a second reading of the keys needs only their heads.
    fn only_version(&self, name: &KeyName, heads: &Heads) -> Option<Key> {
        let newest = heads.key_order.as_ref()?.terms()?.newest;
        // A schedule creates versions without an order in the key's chain.
        if newest != KeyVersion::FIRST || heads.rotation != Hash::default() {
            return None;
        }
        let pinned = self.operator.client().0.pinned_key(name, newest).ok()??;
        (pinned.epoch().order().hash() == heads.key).then_some(pinned)
    }

    async fn follow(
        &self,
        key: &Key,
        chain: &mut Chain,
        basis: &Basis,
    ) -> Result<Option<Order>, AdminError> {
        let Some(mut to) = reshare(&basis.roster, key, chain, &NewShares::new(Change::Follow))?
        else {
            return Ok(None);
        };
        to.committee = continued(key, to.committee, &self.committee_so_far(key, chain).await?)?;
        // The order states the schedule of refreshes again, which keeps its tolerance for absent nodes.
        if to.repeat.is_some() {
            let before = key.epoch().terms();
            let absent = before.committee.size().saturating_sub(before.q.into());
            to.q = receipts(&to.committee, absent.try_into().unwrap_or(0)).unwrap_or(to.q);
        }
        let order = basis.order(Action::Reshare(to), chain.head);
        check_rules(&order, &basis.roster).map_err(AdminError::invalid)?;
        chain.advance(&order);
        Ok(Some(order))
    }

    async fn schedule_following(
        &self,
        heads: &Heads,
        chain: &Chain,
        basis: &Basis,
    ) -> Result<Option<Order>, AdminError> {
        let Basis { roster, .. } = basis;
        let waits = heads.rotation_order.as_ref().is_some_and(|order| {
            order.rotation().is_some_and(|rotate| self.now() < rotate.until)
                && !retired(order.order(), roster).is_empty()
        });
        if !waits {
            return Ok(None);
        }
        let again = self.rotation_under(heads, chain, None, roster, basis.issued_at).await?;
        let Some((rotate, refresh)) = again else { return Ok(None) };
        let mut order = basis.order(Action::RotateKey(rotate), heads.rotation);
        refresh.iter().for_each(|repeat| state_refresh(&mut order, repeat));
        quorate_types::absence::allow(&mut order);
        check_rules(&order, roster).map_err(AdminError::invalid)?;
        Ok(Some(order))
    }
}
