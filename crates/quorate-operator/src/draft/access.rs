//! The grants of a key, which cover all its versions.

use super::{Admin, AdminError, Notice, clients::find_client};
use crate::read::Current;
use quorate_types::{
    Action, Grantee, GroupName, KeyGrant, KeyName, Limits, Millis, Operation, Order, Required,
    RequiredClaim, Revised, SetAccess,
};

/// The options of a grant. An existing grant keeps the conditions and limits that are left empty
/// here, so that a renewal never widens it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NewGrant {
    /// The clients that get the grant, by name or public key.
    pub clients: Vec<String>,
    /// The groups that get it.
    pub groups: Vec<String>,
    /// The end of the grant. Without one, a running grant keeps its end. An expired one gets no end,
    /// unless conditions or limits are stated: they may be meant to restrict it, so that needs an end.
    pub until: Option<Millis>,
    /// The only operations that the grant allows, at least one. With `None`, a new grant allows
    /// those of the key's purpose.
    pub operations: Option<Vec<Operation>>,
    /// The entries that a request's context must have.
    pub context: Vec<Required>,
    /// The claims that a request must state, each name once.
    pub claims: Vec<RequiredClaim>,
    /// Further callers: an existing grant accepts these values beside its own, and nobody loses
    /// anything. It must have claims of these names. A new grant requires them.
    pub added_claims: Vec<RequiredClaim>,
    /// The most uses in a minute and in a day.
    pub limits: Limits,
    /// Whether to drop everything that an existing grant states.
    pub afresh: bool,
}

impl NewGrant {
    /// Returns a grant without conditions for a client, by name or public key.
    #[must_use]
    pub fn to_client(client: impl Into<String>) -> Self {
        Self { clients: vec![client.into()], ..Self::default() }
    }

    /// Returns a grant without conditions for a group.
    #[must_use]
    pub fn to_group(group: impl Into<String>) -> Self {
        Self { groups: vec![group.into()], ..Self::default() }
    }

    fn states_terms(&self) -> bool {
        !(self.operations.is_none()
            && self.context.is_empty()
            && self.claims.is_empty()
            && self.added_claims.is_empty())
            || self.limits.any()
    }

    /// Returns the next grant of a client or group. Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] if the list of operations is empty, if a claim would accept too many
    /// values, if an added claim would change nothing, or if the grant would stay expired.
    #[doc(hidden)]
    pub fn next_grant(
        &self,
        access: &SetAccess,
        to: Grantee,
        now: Millis,
    ) -> Result<KeyGrant, AdminError> {
        // A signed grant without operations allows all of them.
        if self.operations.as_ref().is_some_and(Vec::is_empty) {
            return Err(AdminError::invalid(
                "a grant's list of operations must not be empty: withdraw the grant to allow none, \
                 or state no list to allow those of the key's purpose",
            ));
        }
        let known = access.grants.iter().find(|g| g.to.matches(&to)).filter(|_| !self.afresh);
        let before = known.cloned().unwrap_or_else(|| KeyGrant::new(to.clone()));
        let mut grant = KeyGrant { to, ..self.renew(before, now) };
        for added in &self.added_claims {
            match grant.claims.iter_mut().find(|own| own.name() == added.name()) {
                Some(own) => *own = either(own, added)?,
                // The name may be mistyped, and a new condition would shut other callers out.
                None if known.is_some() => {
                    return Err(AdminError::Invalid(format!(
                        "adding the claim {} has no effect: the grant of {} requires no claim of \
                         that name; see quorate key access {}",
                        added.name(),
                        grant.to,
                        access.name
                    )));
                }
                None => grant.claims.push(added.clone()),
            }
        }
        if let Some(end) = grant.until.filter(|end| *end < now && self.until.is_none()) {
            return Err(AdminError::Invalid(format!(
                "the grant of {} expired {end}, so new conditions have no effect: state a new end too",
                grant.to
            )));
        }
        grant.claims.sort();
        Ok(grant)
    }

    fn renew(&self, before: KeyGrant, now: Millis) -> KeyGrant {
        let kept_end = before.until.filter(|until| *until >= now || self.states_terms());
        KeyGrant {
            to: before.to,
            until: self.until.or(kept_end),
            operations: sorted_or(
                self.operations.as_deref().unwrap_or_default(),
                before.operations,
            ),
            required: sorted_or(&self.context, before.required),
            claims: sorted_or(&self.claims, before.claims),
            limits: Limits {
                per_minute: self.limits.per_minute.or(before.limits.per_minute),
                per_day: self.limits.per_day.or(before.limits.per_day),
            },
        }
    }
}

/// Accepts the values of both claims. One without values accepts any.
fn either(a: &RequiredClaim, b: &RequiredClaim) -> Result<RequiredClaim, AdminError> {
    if a.values().is_empty() || b.values().is_empty() {
        return RequiredClaim::any(a.name()).map_err(AdminError::invalid);
    }
    let values: Vec<&str> = a.values().iter().chain(b.values()).map(String::as_str).collect();
    RequiredClaim::new(a.name(), &values).map_err(AdminError::invalid)
}

fn sorted_or<T: Clone + Ord>(stated: &[T], before: Vec<T>) -> Vec<T> {
    // The canonical encoding requires sorted lists without duplicates.
    let mut list = stated.to_vec();
    list.sort();
    list.dedup();
    if list.is_empty() { before } else { list }
}

impl Admin<'_> {
    /// Drafts the order that grants a key, or changes a grant.
    ///
    /// # Errors
    /// [`AdminError::UnknownClient`], [`AdminError::UnknownGroup`]; [`AdminError::Invalid`] for an
    /// operation that the key cannot perform.
    pub async fn grant(&self, key: &KeyName, grant: &NewGrant) -> Result<Order, AdminError> {
        let subject = Revised::Access(key.clone());
        let (grantees, current) = tokio::join!(
            Box::pin(self.grantees(key.as_str(), grant)),
            Box::pin(self.operator.current(&subject))
        );
        let grantees = grantees?;
        self.change_access(current?, |access| self.put_grants(access, grantees, grant)).await
    }

    /// Drafts the order that withdraws the grants of clients, by name or public key, and of groups.
    ///
    /// # Errors
    /// [`AdminError::NotGranted`]. So after [`AdminError::Unproven`], submit the same order again.
    pub async fn ungrant(
        &self,
        key: &KeyName,
        clients: &[&str],
        groups: &[&str],
    ) -> Result<Order, AdminError> {
        let current = self.operator.current(&Revised::Access(key.clone())).await?;
        let forks = current.served_by_forks();
        self.change_access(current, |access| withdraw(access, &forks, clients, groups)).await
    }

    async fn change_access(
        &self,
        current: Current,
        edit: impl FnOnce(&mut SetAccess) -> Result<(), AdminError>,
    ) -> Result<Order, AdminError> {
        let (_, mut access) = self.next_access(&current).await?;
        edit(&mut access)?;
        Ok(self.operator.draft_change(&current, Action::SetAccess(access), self.life))
    }

    /// Returns a key's grants, and a copy to edit as their next revision. Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Call`]; [`AdminError::Invalid`] if `current` is another kind of value.
    #[doc(hidden)]
    pub async fn next_access<'c>(
        &self,
        current: &'c Current,
    ) -> Result<(&'c SetAccess, SetAccess), AdminError> {
        let Action::SetAccess(before) = &current.value else {
            return Err(AdminError::invalid("the grants of a key are another kind of value"));
        };
        self.notice_lost_access(before).await?;
        // The order states all grants, so a node that missed earlier revisions needs only this one.
        Ok((before, SetAccess { revision: current.next_revision(), ..before.clone() }))
    }

    /// Checks a grant against its key, and finds its clients and groups. Not a stable interface.
    ///
    /// # Errors
    /// As [`Admin::grant`].
    #[doc(hidden)]
    pub async fn grantees(&self, name: &str, grant: &NewGrant) -> Result<Vec<Grantee>, AdminError> {
        let groups = async {
            if grant.groups.is_empty() { Ok(Vec::new()) } else { self.operator.groups().await }
        };
        let (key, known, groups) = tokio::join!(
            Box::pin(self.operator.client().key_record(name)),
            Box::pin(self.operator.known_clients()),
            Box::pin(groups)
        );
        let key = key?;
        let purpose = key.public().purpose;
        if let Some(other) = grant.operations.iter().flatten().find(|o| !purpose.allows(**o)) {
            let rule = format!("{name} has the purpose {purpose}, so a grant cannot allow {other}");
            return Err(AdminError::Invalid(rule));
        }
        // Such a grant would permit nothing, and clients of earlier releases could not read it.
        let signs_digests =
            key.ecdsa_public_key().is_some() || key.public().rsa_public_key().is_some();
        if grant.operations.iter().flatten().any(|o| *o == Operation::SignDigest) && !signs_digests
        {
            let rule = format!(
                "{name} is no ECDSA key and no RSA key, so a grant cannot allow sign-digest"
            );
            return Err(AdminError::Invalid(rule));
        }
        let known = known?;
        let mut grantees = Vec::new();
        for text in &grant.clients {
            let (name, client) = find_client(&known, text)?;
            grantees.push(Grantee::Client { client, name });
        }
        let groups = groups?;
        for text in &grant.groups {
            let name = GroupName::new(text).map_err(AdminError::invalid)?;
            // A grant to a mistyped group would take effect once somebody creates that group.
            if groups.iter().all(|group| group.name != name) {
                return Err(AdminError::UnknownGroup(name));
            }
            grantees.push(Grantee::Group(name));
        }
        Ok(grantees)
    }

    /// Adds or changes the grants of `grantees`. Not a stable interface.
    ///
    /// # Errors
    /// As [`NewGrant::next_grant`].
    #[doc(hidden)]
    pub fn put_grants(
        &self,
        access: &mut SetAccess,
        grantees: Vec<Grantee>,
        grant: &NewGrant,
    ) -> Result<(), AdminError> {
        let now = self.now();
        for to in grantees {
            access.put(grant.next_grant(access, to, now)?);
        }
        Ok(())
    }

    /// Gives [`Notice::AccessLost`] before a key's first access order.
    async fn notice_lost_access(&self, access: &SetAccess) -> Result<(), AdminError> {
        if access.revision > 0 {
            return Ok(());
        }
        let client = self.operator.client();
        // The reading of these grants has pinned the version that they come from.
        let newest = match client.pinned_key(access.name.as_str())? {
            Some(newest) => newest,
            None => client.key_record(access.name.as_str()).await?,
        };
        for key in client.versions(&newest).await? {
            for grant in &key.ordered().grants {
                // The old grant is still valid, and the new order does not name its client.
                if access.grants_for(grant.client).next().is_none() && grant.expires_at > self.now()
                {
                    self.notice(Notice::AccessLost {
                        client: grant.name.clone(),
                        key: access.name.clone(),
                        version: key.version(),
                    });
                }
            }
        }
        Ok(())
    }
}

/// Removes the grants of clients and groups. Each must have one in `access` or in one of `forks`.
///
/// # Errors
/// [`AdminError::NotGranted`].
pub fn withdraw<S: AsRef<str>>(
    access: &mut SetAccess,
    forks: &[Action],
    clients: &[S],
    groups: &[S],
) -> Result<(), AdminError> {
    let (clients, groups) = (clients.iter().map(S::as_ref), groups.iter().map(S::as_ref));
    let word_for = |grantee: &Grantee| match grantee {
        Grantee::Client { client, name } => {
            clients.clone().find(|text| *text == name.as_str() || *text == client.to_string())
        }
        Grantee::Group(name) => groups.clone().find(|text| *text == name.as_str()),
    };
    let forked = forks.iter().flat_map(|fork| match fork {
        Action::SetAccess(fork) => &fork.grants[..],
        _ => &[],
    });
    let found: Vec<&str> =
        access.grants.iter().chain(forked).filter_map(|g| word_for(&g.to)).collect();
    // A mistyped name must not look like a successful withdrawal.
    if let Some(missing) = clients.clone().chain(groups.clone()).find(|n| !found.contains(n)) {
        return Err(AdminError::NotGranted(access.name.clone(), missing.to_owned()));
    }
    access.grants.retain(|grant| word_for(&grant.to).is_none());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_that_only_a_fork_has_can_be_withdrawn() {
        let mut access =
            SetAccess { name: KeyName::new("k").unwrap(), revision: 1, grants: Vec::new() };
        let grants = vec![KeyGrant::new(Grantee::Group(GroupName::new("web").unwrap()))];
        let forks = [Action::SetAccess(SetAccess { grants, ..access.clone() })];

        withdraw(&mut access, &forks, &[], &["web"]).unwrap();
        assert_eq!(access.grants, []);
        let mistyped = withdraw(&mut access, &forks, &[], &["wbe"]);
        assert!(matches!(mistyped, Err(AdminError::NotGranted(..))));
    }

    #[test]
    fn an_added_caller_shuts_nobody_out() {
        let to = Grantee::Group(GroupName::new("web").unwrap());
        let users = |values: &[&str]| vec![RequiredClaim::new("user", values).unwrap()];
        let adding = NewGrant { added_claims: users(&["bob"]), ..NewGrant::default() };
        let after = |claims: Option<Vec<RequiredClaim>>| {
            let grant = claims.map(|claims| KeyGrant { claims, ..KeyGrant::new(to.clone()) });
            let (name, grants) = (KeyName::new("k").unwrap(), Vec::from_iter(grant));
            let access = SetAccess { name, revision: 1, grants };
            adding.next_grant(&access, to.clone(), Millis(0)).ok().map(|grant| grant.claims)
        };
        assert_eq!(after(Some(users(&["ada"]))), Some(users(&["ada", "bob"])));
        let anybody = vec![RequiredClaim::any("user").unwrap()];
        assert_eq!(after(Some(anybody.clone())), Some(anybody));
        assert_eq!(after(Some(Vec::new())), None, "the grant has no such claim");
        assert_eq!(after(None), Some(users(&["bob"])));
        let full: Vec<String> = (0..32).map(|n| n.to_string()).collect();
        assert_eq!(after(Some(users(&full.iter().map(String::as_str).collect::<Vec<_>>()))), None);
    }

    #[test]
    fn empty_list_of_operations_is_refused() {
        let access =
            SetAccess { name: KeyName::new("k").unwrap(), revision: 1, grants: Vec::new() };
        let grant = NewGrant { operations: Some(Vec::new()), ..NewGrant::default() };
        let to = Grantee::Group(GroupName::new("web").unwrap());
        let refusal = grant.next_grant(&access, to, Millis(0)).unwrap_err();
        assert!(refusal.to_string().contains("must not be empty"), "{refusal}");
    }

    #[test]
    fn only_a_plain_grant_renews_without_end() {
        let mut before = KeyGrant::to(Grantee::Group(GroupName::new("web").unwrap()));
        before.until = Some(Millis(1000));
        let plain = NewGrant::default();
        let narrow = NewGrant { operations: Some(vec![Operation::Sign]), ..NewGrant::default() };
        assert_eq!(narrow.renew(before.clone(), Millis(2000)).until, before.until);
        assert_eq!(plain.renew(before.clone(), Millis(2000)).until, None);
        let name = KeyName::new("k").unwrap();
        let access = SetAccess { name, revision: 1, grants: vec![before.clone()] };
        let expired = narrow.next_grant(&access, before.to.clone(), Millis(2000));
        assert!(matches!(expired, Err(AdminError::Invalid(_))), "it would grant nothing");
        assert_eq!(plain.renew(before.clone(), Millis(500)).until, before.until);
    }
}
