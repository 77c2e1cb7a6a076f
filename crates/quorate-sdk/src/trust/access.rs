//! The grants of a key as operators ordered them, verified and protected against rollback.

use crate::{
    client::{Client, Inner, key_name},
    disk::pins::StatePin,
    error::Error,
    network::{routes::Route, transport::Transport},
    timing::GRANT_CHECK_TIMEOUT,
    trust::{
        belief::{Judged, Verdict},
        facts::or_none,
    },
};
use quorate_crypto::PublicKey;
use quorate_rpc::{BoxFuture, Deadline, Fault};
use quorate_types::{
    Grantee, GroupName, Hash, KeyGrant, KeyName, Millis, Revised, SetAccess, SetGroup,
    SignedMembership, VerifiedOrder,
};
use std::{collections::BTreeMap, time::Duration};

/// The grants of a key, with the groups that they name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAccess {
    /// The grants. At revision 0 they come from the order that created the newest version.
    pub access: SetAccess,
    /// The hash of the order that set the grants; `None` at revision 0.
    pub order: Option<Hash>,
    /// The groups that have a grant, as far as operators have ordered their members.
    pub groups: Vec<SetGroup>,
}

/// The status of a client's grants for a key, ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrantStatus {
    /// No grant names the client or any of its groups.
    None,
    /// The client's last grant ended at this time.
    Ended(Millis),
    /// The client may use the key until this time.
    Until(Millis),
    /// The client has a grant without an end.
    Granted,
}

impl KeyAccess {
    /// Returns the grants of a client and of its groups. `statements` are the issuers' statements
    /// about the client.
    pub fn grants_for<'a>(
        &'a self,
        client: PublicKey,
        statements: &'a [SignedMembership],
    ) -> impl Iterator<Item = &'a KeyGrant> {
        self.access.grants_for(client).filter(move |grant| match &grant.to {
            // `SetAccess::of` has already left out the grants of other clients.
            Grantee::Client { .. } => true,
            Grantee::Group(name) => self.is_in(name, client, statements),
        })
    }

    fn is_in(&self, name: &GroupName, client: PublicKey, statements: &[SignedMembership]) -> bool {
        let ordered = self.groups.iter().any(|group| group.name == *name && group.has(&client));
        // The statements are not verified here: this only predicts the nodes' decision.
        ordered
            || statements
                .iter()
                .any(|s| s.membership.group == *name && s.membership.client == client)
    }

    /// Returns how long a client may use the key, by the longest of its grants.
    #[must_use]
    pub fn standing(
        &self,
        client: PublicKey,
        statements: &[SignedMembership],
        now: Millis,
    ) -> GrantStatus {
        longest(self.grants_for(client, statements), now)
    }

    /// Returns the status of the longest grant to any group.
    fn group_status(&self, now: Millis) -> GrantStatus {
        longest(
            self.access.grants.iter().filter(|grant| matches!(grant.to, Grantee::Group(_))),
            now,
        )
    }
}

fn longest<'a>(grants: impl Iterator<Item = &'a KeyGrant>, now: Millis) -> GrantStatus {
    let statuses = grants.map(|grant| match grant.until {
        None => GrantStatus::Granted,
        Some(until) if until < now => GrantStatus::Ended(until),
        Some(until) => GrantStatus::Until(until),
    });
    statuses.max().unwrap_or(GrantStatus::None)
}

/// The grants of a key.
impl Client {
    /// Fetches and verifies the grants of a key.
    ///
    /// # Errors
    /// [`Error::Verification`] if a party sends an older order than the pinned one.
    pub async fn access(&self, name: &str) -> Result<KeyAccess, Error> {
        self.0.access(&key_name(name)?, Deadline::after(self.0.timeout)).await
    }

    /// Returns how long this client may use a key. Asks the cluster only if the pinned orders show
    /// no grant that lasts longer than `soon`.
    ///
    /// # Errors
    /// The same as for [`Client::access`], except that an outage returns the status by the pinned
    /// orders.
    pub async fn standing(&self, key: &crate::Key, soon: Duration) -> Result<GrantStatus, Error> {
        let inner = &self.0;
        let now = (inner.clock)();
        let statements = inner.statements.known(now);
        let known = inner.known_access(key)?.standing(self.identity(), &statements, now);
        let near = now.plus(u64::try_from(soon.as_millis()).unwrap_or(u64::MAX));
        // `GrantStatus` is ordered, so this covers a later end and no end at all.
        if known > GrantStatus::Until(near) {
            return Ok(known);
        }
        // Operators may have extended the grant since it was pinned.
        match inner
            .access(key.name(), Deadline::after(GRANT_CHECK_TIMEOUT.min(inner.timeout)))
            .await
        {
            Ok(newest) => Ok(self.standing_by(&newest)),
            // A workload without a statement cannot tell which grants are its own.
            Err(Error::Party { .. }) => inner.statements.failure().map_or(Ok(known), Err),
            Err(error) => Err(error),
        }
    }

    /// Returns how long this client may use a key whose grants it has just been shown. Not a stable
    /// interface.
    #[doc(hidden)]
    #[must_use]
    pub fn standing_by(&self, shown: &KeyAccess) -> GrantStatus {
        let now = (self.0.clock)();
        match shown.standing(self.identity(), &self.0.statements.known(now), now) {
            // Only operators see a group's members. A client that is shown this order may use the
            // key, so it must belong to one of the groups.
            GrantStatus::None if shown.groups.is_empty() => shown.group_status(now),
            status => status,
        }
    }
}

impl Inner {
    /// Returns the pinned grants of a key, or else those of the order that created it.
    pub(super) fn known_access(&self, key: &crate::Key) -> Result<KeyAccess, Error> {
        let create = key.ordered();
        let order = key.verified().order();
        let seen = self.pinned_access(key.name())?;
        let access = seen.as_ref().and_then(|o| o.access()).cloned();
        Ok(KeyAccess {
            access: access.unwrap_or_else(|| SetAccess::of_birth(create, order.order().issued_at)),
            order: seen.map(|o| o.hash()),
            groups: Vec::new(),
        })
    }

    pub(crate) fn access<'a>(
        &'a self,
        name: &'a KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<KeyAccess, Error>> {
        Box::pin(async move {
            match self.ordered_access(name, deadline).await? {
                Some((_, access)) => Ok(access),
                None => self.known_access(&self.fetch_key(name, None, false).await?),
            }
        })
    }

    /// Fetches the order about a key's grants. After a recovery, the pin may be another one.
    pub(crate) fn ordered_access<'a>(
        &'a self,
        name: &'a KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<Option<(VerifiedOrder, KeyAccess)>, Error>> {
        let fetch = move |route: Route| async move {
            route.transport().access(name.clone(), deadline).await
        };
        let verify = move |route: Route, shown: Result<Vec<Vec<u8>>, Fault>| async move {
            let shown = or_none(route.transport(), shown)?;
            self.verify_access(route.transport(), name, &shown).await
        };
        Box::pin(self.look_up(fetch, verify))
    }

    /// Verifies and pins a key's grants. `None` if operators never changed them, so that those of the
    /// newest version apply.
    pub(super) async fn verify_access(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        shown: &[Vec<u8>],
    ) -> Result<Option<(VerifiedOrder, KeyAccess)>, Error> {
        let party = transport.party();
        // A pin gives way to a lower revision only if the seal proves it void.
        if let Some(pinned) = self.pinned_access(name)? {
            self.believes(transport, Judged::Order(&pinned)).await?;
            if self.predates_recovery(&pinned) {
                self.believes(transport, Judged::Carried(&pinned)).await?;
            }
        }
        // Nodes may be at different revisions. Keep the highest for the key and for each group.
        let mut newest: BTreeMap<Revised, (u64, VerifiedOrder)> = BTreeMap::new();
        for order in self.verify_orders(transport, &party, shown).await? {
            let Some((subject, revision)) = order.order().action.revises() else { continue };
            if newest.get(&subject).is_none_or(|(known, _)| *known < revision) {
                newest.insert(subject, (revision, order));
            }
        }
        // Orders about another key's grants may be valid too, so select by the requested name.
        let key_order = newest.remove(&Revised::Access(name.clone())).map(|(_, order)| order);
        let Some(order) = self.pin_access(&party, name, key_order)? else { return Ok(None) };
        let access = order.access().cloned().ok_or_else(|| {
            Error::coordinator(&party, format!("sent another order as the grants of key {name}"))
        })?;
        let groups = newest.values().filter_map(|(_, order)| order.group().cloned()).collect();
        let access = KeyAccess { access, order: Some(order.hash()), groups };
        Ok(Some((order, access)))
    }

    /// Pins the received order about a key's grants. Fails if a higher revision is pinned.
    fn pin_access(
        &self,
        party: &str,
        name: &KeyName,
        shown: Option<VerifiedOrder>,
    ) -> Result<Option<VerifiedOrder>, Error> {
        // Comparing and storing are one step, or a concurrent call could pin an older revision
        // last.
        let _turn = self.trusted.lock();
        // A missing order counts as revision 0, so withholding it is detected as a rollback.
        let seen = self.pinned_access(name)?;
        let seen_at = revision(seen.as_ref());
        let received = revision(shown.as_ref());
        if received < seen_at {
            let offence = format!(
                "shows revision {received} of who may use key {name}, of which {seen_at} was seen"
            );
            return Err(Error::coordinator(party, offence));
        }
        // Of two orders with one revision the first stays, as it does at the nodes.
        if received == seen_at {
            return Ok(seen);
        }
        if let Some(order) = &shown
            && !self.would_erase_withdrawal(name, order)?
        {
            self.pins.put_access(name, &StatePin { order: order.signed().clone() })?;
        }
        Ok(shown)
    }

    /// Returns whether the pin is a later order than `shown`, and a recovery has lost it. It may be the
    /// last copy of a withdrawal, so it stays until operators order the key's grants again.
    fn would_erase_withdrawal(&self, name: &KeyName, shown: &VerifiedOrder) -> Result<bool, Error> {
        let Some(pin) = self.pins.access(name)? else { return Ok(false) };
        let pinned = VerifiedOrder::verify(&self.cluster(), &pin.order).ok();
        let pinned = pinned.filter(|order| self.judge(Judged::Order(order)) == Verdict::Believed);
        Ok(self.predates_recovery(shown) && revision(pinned.as_ref()) > revision(Some(shown)))
    }

    pub(crate) fn pinned_access(&self, name: &KeyName) -> Result<Option<VerifiedOrder>, Error> {
        let Some(pin) = self.pins.access(name)? else { return Ok(None) };
        let order = self.pinned_order(&pin)?;
        // A pin file could contain a valid order about another key.
        Ok(order.filter(|o| o.access().is_some_and(|a| a.name == *name)))
    }
}

fn revision(order: Option<&VerifiedOrder>) -> u64 {
    order.and_then(VerifiedOrder::access).map_or(0, |access| access.revision)
}
