//! Further versions of a key, with fresh key material.

use super::{
    Admin, AdminError, Clients, Notice, RefreshSchedule, Tolerance,
    chain::Chain,
    clients::{active, end_of_grants, grants, unrevoked},
    committee::{committee, receipts},
    rotations::next_rotation,
    shares::in_roster,
    terms::{absences, shape},
};
use crate::import::OwnedKey;
use quorate_sdk::{
    Heads, Key, KeyAccess,
    internal::{
        ClientEntry, indices, make_hybrid, may_be_lost, next_version, refuse_rsa, restated,
        successor,
    },
};
use quorate_types::{
    Action, Committee, CreateKey, Grant, Grantee, KeyName, KeyVersion, Order, Repeat, Roster,
    RotateKey, Terms, VerifiedOrder,
    schedule::{is_same_place, refresh_of_new_versions},
    sequel,
};

/// The options of a further version. The default takes everything from the terms that were last
/// ordered for the newest version, except the absences that it allows.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NewVersion {
    /// The indices of the nodes that share the version; empty to keep them.
    pub nodes: Vec<u16>,
    /// The number of them that use it together; `None` to keep it.
    pub threshold: Option<u16>,
    /// The absences and risks that operators accept. An unchanged committee keeps its risks.
    pub tolerance: Tolerance,
    /// Whether the version allows as many absences as the newest, or as its committee can, in place of
    /// those of `tolerance`.
    pub keep_absences: bool,
    /// The names of the clients that may use the version; empty to keep the valid grants. Once
    /// [`Admin::grant`] has been used for the key, its grants cover all versions, and this must be empty.
    pub clients: Vec<String>,
    /// The days for which they may; `None` to keep the ends, or for named clients no end. It must be
    /// `None` where `clients` must be empty.
    pub grant_days: Option<u64>,
    /// Whether [`Admin::rotate_key`] skips an unfinished version, instead of trying it again.
    pub past_failed: bool,
    /// Whether the version is [hybrid](super::NewKey::hybrid); `None` to be so if the newest is, or a
    /// rule of the cluster requires it.
    pub hybrid: Option<bool>,
}

/// A drafted rotation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rotation {
    /// The order that creates the version.
    pub order: Order,
    /// The version that is the newest until then.
    pub previous: Key,
    /// The key's refresh schedule. It covers the new version only after a
    /// [`Change::Schedule`](super::Change::Schedule), whose order names that version's public key.
    pub refresh: Option<Repeat>,
    /// The heads of the key's chains before the order.
    pub heads: Heads,
}

/// What the draft of a key's next version builds on. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct KeyOutline {
    /// The newest version.
    pub newest: Key,
    /// The key's grants.
    pub access: KeyAccess,
    heads: Heads,
    clients: Vec<ClientEntry>,
    is_hybrid_required: bool,
}

impl Admin<'_> {
    /// Drafts the order that creates the next version of a key. Older versions still decrypt, and
    /// never sign again.
    ///
    /// # Errors
    /// [`AdminError::TooManyVersions`]; [`AdminError::Invalid`] for an RSA key, which needs
    /// [`Admin::rotate_key_to`]; the errors about committees and clients.
    pub async fn rotate_key(
        &self,
        name: &KeyName,
        new: &NewVersion,
    ) -> Result<Rotation, AdminError> {
        self.rotation(self.outline(name).await?, new, None).await
    }

    /// Drafts the order under which this home deals `owned` as the next version of a key.
    /// [`Operator::import`](crate::Operator::import) submits it.
    ///
    /// # Errors
    /// As [`Admin::rotate_key`]; [`AdminError::Invalid`] for a key of another suite.
    pub async fn rotate_key_to(
        &self,
        name: &KeyName,
        new: &NewVersion,
        owned: &OwnedKey,
    ) -> Result<Rotation, AdminError> {
        let rotation = self.rotation(self.outline(name).await?, new, Some(owned)).await?;
        self.refuse_twin(&rotation.order.action).await?;
        Ok(rotation)
    }

    /// Reads in one round what [`Self::rotation`] needs. Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    #[doc(hidden)]
    pub async fn outline(&self, name: &KeyName) -> Result<KeyOutline, AdminError> {
        let operator = self.operator;
        let (newest, heads, access, clients, is_hybrid_required) = tokio::join!(
            Box::pin(operator.key_in_force(name)),
            Box::pin(operator.heads(Some(name))),
            Box::pin(operator.client().access(name.as_str())),
            Box::pin(operator.known_clients()),
            Box::pin(self.is_hybrid_required()),
        );
        let (newest, heads, access, clients) = (newest?, heads?, access?, clients?);
        Ok(KeyOutline { newest, access, heads, clients, is_hybrid_required })
    }

    /// Drafts the next version, which this home deals if it is `owned`. Not a stable interface.
    ///
    /// # Errors
    /// As [`Admin::rotate_key_to`].
    #[doc(hidden)]
    pub async fn rotation(
        &self,
        outline: KeyOutline,
        new: &NewVersion,
        owned: Option<&OwnedKey>,
    ) -> Result<Rotation, AdminError> {
        let KeyOutline { newest: previous, access, heads, clients, is_hybrid_required } = outline;
        let (name, purpose) = (&previous.name().clone(), previous.public().purpose);
        let was_hybrid = previous.scheme().is_hybrid();
        let hybrid =
            self.settle_hybrid_under(is_hybrid_required, name, purpose, new.hybrid, was_hybrid)?;
        let mut chain = Chain::from_heads(name, &heads)?;
        let new = NewVersion { hybrid: Some(hybrid), ..new.clone() };
        let new = &self.with_terms(new, &previous, &mut chain).await?;
        let skips = new.past_failed || may_be_lost(&heads);
        let version = next_version(chain.newest, previous.version(), skips)?;
        let grants = self.grants_under(&access, clients, &previous, new)?;
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let first = chain.first_number;
        let action = match owned {
            None => Action::CreateKey(new.action(roster, &previous, version, first, grants)?),
            Some(owned) => {
                let create = new.parameters(roster, &previous, version, first, grants)?;
                self.import_action(create, owned)?
            }
        };

        let schedule = heads.rotation_order.as_ref().and_then(VerifiedOrder::rotation);
        let is_stopped = |rotate: &RotateKey| {
            !rotate.create.scheme().is_hybrid()
                && next_rotation(rotate, version).is_some()
                && self.now() <= rotate.until
        };
        if new.hybrid == Some(true) && schedule.is_some_and(is_stopped) {
            self.notice(Notice::ScheduleNotHybrid(name.clone()));
        }

        let own = RefreshSchedule::running(std::slice::from_ref(&previous), roster);
        // A manual rotation takes the place of a scheduled one, which may have stated refreshes.
        let planned = || refresh_of_new_versions(heads.rotation_order.as_ref()?.order());
        let refresh = own.map(|own| own.repeat).or_else(planned).filter(|r| self.now() < r.until);
        let order = self.ceremony_order(action, chain.head, new.tolerance, None)?;
        Ok(Rotation { order, previous, refresh, heads })
    }

    /// Returns the options with a decision on whether the version is hybrid.
    pub(super) async fn settled(
        &self,
        new: &NewVersion,
        newest: &Key,
    ) -> Result<NewVersion, AdminError> {
        let (purpose, was_hybrid) = (newest.public().purpose, newest.scheme().is_hybrid());
        let hybrid = self.settle_hybrid(newest.name(), purpose, new.hybrid, was_hybrid).await?;
        Ok(NewVersion { hybrid: Some(hybrid), ..new.clone() })
    }

    /// Fills in what the options leave open from the newest version's terms, as a reshare would.
    pub(super) async fn with_terms(
        &self,
        mut new: NewVersion,
        newest: &Key,
        chain: &mut Chain,
    ) -> Result<NewVersion, AdminError> {
        let (cluster, order) =
            (self.operator.cluster(), Box::pin(self.newest_order(newest, chain)).await?);
        let terms =
            Terms::of_version(&order.action, newest.version()).ok_or(AdminError::NotMoved)?;
        let is_unfinished = !is_same_place(terms.committee, &newest.public().committee);
        if is_unfinished {
            if new.nodes.is_empty() {
                new.nodes = in_roster(cluster.roster(), terms.committee);
            }
            new.threshold.get_or_insert(terms.committee.threshold().get());
        }
        let committee = new.committee(cluster.roster(), newest)?;
        if is_unfinished && is_same_place(terms.committee, &committee) {
            new.tolerance.danger_concentrated |= terms.danger_concentrated;
            new.tolerance.acknowledge_fragile |= terms.acknowledge_fragile;
            self.notice(Notice::TermsChange(format!(
                "new versions of {} get the terms of its unfinished reshare: {}",
                newest.name(),
                shape(terms.committee, terms.q)
            )));
        }
        if new.keep_absences {
            let absent = absences(&committee, sequel::receipts(&terms, &committee));
            new.tolerance.allow_absent = u16::try_from(absent).map_err(AdminError::invalid)?;
        }
        Ok(new)
    }

    /// Returns grants for the named clients, or else the newest version's that are still valid.
    pub(super) async fn grants_of_version(
        &self,
        newest: &Key,
        new: &NewVersion,
    ) -> Result<Vec<Grant>, AdminError> {
        let (current, clients) = tokio::join!(
            Box::pin(self.operator.client().access(newest.name().as_str())),
            Box::pin(self.operator.known_clients())
        );
        self.grants_under(&current?, clients?, newest, new)
    }

    fn grants_under(
        &self,
        current: &KeyAccess,
        clients: Vec<ClientEntry>,
        newest: &Key,
        new: &NewVersion,
    ) -> Result<Vec<Grant>, AdminError> {
        if current.order.is_some() && (!new.clients.is_empty() || new.grant_days.is_some()) {
            let name = newest.name();
            return Err(AdminError::Invalid(format!(
                "naming clients or days for a version has no effect: {name} has the same grants for \
                 all versions. Omit them, and use `quorate key grant {name}` and `key ungrant`"
            )));
        }
        if !new.clients.is_empty() {
            let known = active(clients);
            let named = Clients::Named(new.clients.clone());
            return grants(&known, &named, end_of_grants(new.grant_days, self.now()));
        }
        let mut grants = unrevoked(&clients, &newest.ordered().grants);
        let now = self.now();
        if current.order.is_some() {
            // Signers would take a client whose grant was withdrawn for one that gets the version.
            let is_granted = |g: &Grant| {
                let mut grantees = current.access.grants.iter().map(|grant| &grant.to);
                grantees
                    .any(|to| matches!(to, Grantee::Client { client, .. } if *client == g.client))
            };
            // The access order decides for all versions, so expired grants here need no notice.
            grants.retain(|grant| grant.expires_at > now && is_granted(grant));
            return Ok(grants);
        }
        let issued_at = newest.verified().order().order().issued_at;
        let mut kept = Vec::new();
        for grant in grants {
            let expires_at = match new.grant_days {
                None => restated(&grant, issued_at, now).expires_at,
                days => end_of_grants(days, now),
            };
            if expires_at > now {
                kept.push(Grant { expires_at, ..grant });
            } else {
                self.notice(Notice::GrantLeftOut(grant.name, grant.expires_at));
            }
        }
        Ok(kept)
    }
}

impl NewVersion {
    /// Builds the action of a version that the nodes generate.
    pub(super) fn action(
        &self,
        roster: &Roster,
        newest: &Key,
        version: KeyVersion,
        first_number: u64,
        grants: Vec<Grant>,
    ) -> Result<CreateKey, AdminError> {
        refuse_rsa(newest)?;
        self.parameters(roster, newest, version, first_number, grants)
    }

    /// Returns a version's parameters, without an RSA key. Name, suite, purpose and rights are always
    /// those of the newest version.
    fn parameters(
        &self,
        roster: &Roster,
        newest: &Key,
        version: KeyVersion,
        first_number: u64,
        grants: Vec<Grant>,
    ) -> Result<CreateKey, AdminError> {
        let committee = self.committee(roster, newest)?;
        let q = receipts(&committee, self.tolerance.allow_absent)?;
        let mut create = successor(newest, committee, q, (version, first_number), grants);
        create.danger_concentrated |= self.tolerance.danger_concentrated;
        create.acknowledge_fragile |= self.tolerance.acknowledge_fragile;
        let is_hybrid = self.hybrid.unwrap_or(newest.scheme().is_hybrid());
        Ok(if is_hybrid { make_hybrid(create)? } else { create })
    }

    fn committee(&self, roster: &Roster, newest: &Key) -> Result<Committee, AdminError> {
        // The defaults come from the current epoch, since the shares may have moved since the creation.
        let old = newest.epoch().terms().committee;
        let nodes = if self.nodes.is_empty() { &indices(old) } else { &self.nodes };
        committee(roster, nodes, self.threshold.unwrap_or(old.threshold().get()))
    }
}
