//! Gives, ends and lists mandates, under which a client or a group makes its own keys
//! (`docs/mandates.md`).

mod moves;

use crate::{
    draft::{
        Admin, AdminError, Nodes, Threshold, Tolerance, committee::receipts,
        hybrid::hybrid_committee,
    },
    operator::Operator,
};
use quorate_board::{
    Notice, Section, SignedPosting,
    mandate::{self, EndMandate, InForce, Mandates},
};
use quorate_quorum::board::Reading;
use quorate_sdk::{
    Error,
    board::{MandateStage, MandateStatus, Posted},
    internal::now,
};
use quorate_types::{
    Action, Format, Grantee, GroupName, Hash, KeyName, KeyVersion, Millis, Purpose, Suite,
    mandate::{Mandate, Seat},
    order::check_rules,
};
use std::{collections::BTreeSet, fmt::Display};

/// The options of a mandate.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewMandate {
    /// The beginning of its keys' names, which ends with `/`, `-`, `.` or `_`.
    pub prefix: KeyName,
    /// A registered client, or the group whose members may act.
    pub holder: Grantee,
    /// The most keys that are not destroyed.
    pub quota: u32,
    /// The suites of its keys, at least one.
    pub suites: Vec<Suite>,
    /// The nodes of each committee, at least one.
    pub committees: Vec<Nodes>,
    /// The threshold of every committee.
    pub threshold: Threshold,
    /// The absences and risks that operators accept for every key.
    pub tolerance: Tolerance,
    /// The group to which, and to whose named members, the holder may grant its keys.
    pub grant_within: Option<GroupName>,
    /// Its end; `None` if it lasts until operators end it.
    pub until: Option<Millis>,
    /// Whether its keys can be deleted sooner than seven days after the order.
    pub quick_deletion: bool,
    /// Whether its keys that wrap or decrypt are [hybrid](crate::draft::NewKey::hybrid). With `None`
    /// they are if those of the mandate that it replaces were, or a rule requires it.
    pub hybrid: Option<bool>,
}

impl NewMandate {
    /// Returns the options of a mandate for all suites on all nodes, with the threshold of the other
    /// keys, without an end, and without grants to others.
    #[must_use]
    pub fn new(prefix: KeyName, holder: Grantee, quota: u32) -> Self {
        Self {
            prefix,
            holder,
            quota,
            suites: Suite::ALL.to_vec(),
            committees: vec![Nodes::All],
            threshold: Threshold::default(),
            tolerance: Tolerance::default(),
            grant_within: None,
            until: None,
            quick_deletion: false,
            hybrid: None,
        }
    }
}

/// Returns the command that gives a mandate again. It takes no option over from the earlier one.
pub(crate) fn giving_command(
    prefix: &KeyName,
    holder: impl Display,
    quota: impl Display,
    place: &str,
) -> String {
    format!(
        "quorate mandate give {prefix} --{holder} --quota {quota}{place}, with its other options"
    )
}

impl Operator {
    /// Lists mandates like [`Client::mandates`](quorate_sdk::Client::mandates), and marks those whose holder is revoked.
    ///
    /// # Errors
    /// As there, and as [`Operator::known_clients`].
    pub async fn mandates(&self) -> Result<Vec<MandateStatus>, Error> {
        let (listed, known) =
            tokio::join!(Box::pin(self.client().mandates()), Box::pin(self.known_clients()));
        let mut listed = listed?;
        let holder = |status: &MandateStatus| match status.holder {
            Grantee::Client { client, .. } if status.is_current() => Some(client),
            _ => None,
        };
        if listed.iter().any(|status| holder(status).is_some()) {
            let mut revoked = known?;
            revoked.retain(|known| known.revoked);
            for status in &mut listed {
                if revoked.iter().any(|known| Some(known.client) == holder(status)) {
                    status.stage = MandateStage::HolderRevoked;
                }
            }
        }
        Ok(listed)
    }

    /// Returns the mandates that so many nodes state to be in force, for a seal. If one is missing, the
    /// roster's submission finds the orders that it would void.
    pub(crate) async fn mandates_in_force(&self, nodes: usize) -> Vec<Hash> {
        let reading = self.client().read_board(Section::Mandates, None).await.unwrap_or_default();
        let annexes = reading.by.values().filter_map(|l| InForce::from_bytes(&l.body.annex).ok());
        let stated: Vec<BTreeSet<Hash>> =
            annexes.map(|annex| annex.0.iter().map(|used| used.posting).collect()).collect();
        let is_stated = |hash: &Hash| stated.iter().filter(|by| by.contains(hash)).count() >= nodes;
        reading.postings.into_keys().filter(is_stated).collect()
    }
}

impl Admin<'_> {
    /// Signs and posts a mandate, which replaces an earlier one for its prefix and takes over its
    /// keys. It acts once a quorum has approved it, and it has waited for any cooling-off.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] if it shares names with another, and the errors about committees.
    pub async fn give_mandate(&self, new: &NewMandate) -> Result<Posted, AdminError> {
        self.post_notice(self.mandate_notice(new).await?).await
    }

    /// Signs and posts the end of a prefix's mandates, which acts as soon as a quorum has approved
    /// it. Their keys and grants stay.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] if the prefix has none.
    pub async fn end_mandate(&self, prefix: &KeyName) -> Result<Posted, AdminError> {
        self.post_notice(self.mandate_end_notice(prefix).await?).await
    }

    /// Adds this operator's signature to the mandate in force, after some of its signers have left.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] if the prefix has none.
    pub async fn renew_mandate(&self, prefix: &KeyName) -> Result<Posted, AdminError> {
        let listed = self.operator.client().mandates().await?;
        let current = listed.iter().find(|status| status.prefix == *prefix && status.is_current());
        let mut signed: SignedPosting =
            current.ok_or_else(|| none(prefix))?.posting.signed().clone();
        self.operator.sign_posting(&mut signed)?;
        Ok(self.operator.post(&signed).await?)
    }

    /// Drafts the notice of [`Self::give_mandate`]. Not a stable interface.
    ///
    /// # Errors
    /// As there.
    #[doc(hidden)]
    pub async fn mandate_notice(&self, new: &NewMandate) -> Result<Notice, AdminError> {
        if new.suites.is_empty() || new.committees.is_empty() {
            return Err(AdminError::invalid(
                "a mandate's lists of suites and of committees must not be empty: keep those of \
                 `NewMandate::new` for all suites and all nodes",
            ));
        }
        let reading = self.operator.client().read_mandates().await?;
        if let Some(rival) = Mandates::new(&reading.sheet()).rival(&new.prefix) {
            let text = format!("{} shares names with the mandate for {rival}", new.prefix);
            return Err(AdminError::invalid(text));
        }
        if new.until.is_some_and(|until| until <= now()) {
            return Err(AdminError::invalid("the mandate would have expired already"));
        }
        let threshold = self.threshold(new.threshold).await?;
        let is_wanted = |suite: &Suite| new.suites.contains(suite);
        let sheet = reading.sheet();
        let before = Mandates::new(&sheet);
        let before = before.of_prefix(&new.prefix).last().and_then(mandate::given);
        let was_hybrid = before.is_some_and(|m| m.seats[0].committee.seating().is_some());
        let mut is_hybrid = new.hybrid.unwrap_or(was_hybrid);
        if [Purpose::Decrypt, Purpose::Wrap].iter().any(|purpose| is_wanted(&purpose.suite())) {
            is_hybrid =
                self.settle_hybrid(&new.prefix, Purpose::Wrap, new.hybrid, was_hybrid).await?;
        }
        let mut seats = Vec::new();
        for nodes in &new.committees {
            let committee = self.choose_committee(nodes, threshold, new.tolerance).await?;
            let committee = if is_hybrid { hybrid_committee(committee)? } else { committee };
            seats.push(Seat { q: receipts(&committee, new.tolerance.allow_absent)?, committee });
        }
        let mut suites: Vec<Suite> = Suite::ALL.iter().copied().filter(is_wanted).collect();
        suites.sort_by_key(|suite| suite.code());
        let mandate = Mandate {
            prefix: new.prefix.clone(),
            revision: highest(&reading, &new.prefix).unwrap_or(0).saturating_add(1),
            holder: new.holder.clone(),
            suites,
            seats,
            quota: new.quota,
            grant_within: new.grant_within.clone(),
            until: new.until,
            danger_concentrated: new.tolerance.danger_concentrated,
            acknowledge_fragile: new.tolerance.acknowledge_fragile,
            quick_deletion: new.quick_deletion,
        };
        mandate.check().map_err(AdminError::invalid)?;
        self.check_seats(&mandate, self.operator.cluster().roster())?;
        Ok(Notice::Mandate(mandate))
    }

    /// Drafts the notice of [`Self::end_mandate`]. Not a stable interface.
    ///
    /// # Errors
    /// As there.
    #[doc(hidden)]
    pub async fn mandate_end_notice(&self, prefix: &KeyName) -> Result<Notice, AdminError> {
        let reading = self.operator.client().read_mandates().await?;
        let revision = highest(&reading, prefix).ok_or_else(|| none(prefix))?;
        Ok(Notice::EndMandate(EndMandate { prefix: prefix.clone(), revision }))
    }

    /// Refuses a committee on which operators could not create a key themselves.
    pub(crate) fn check_seats(
        &self,
        mandate: &Mandate,
        roster: &quorate_types::Roster,
    ) -> Result<(), AdminError> {
        let (operator, kind) = (self.operator, (Purpose::Decrypt.suite(), Purpose::Decrypt));
        for seat in &mandate.seats {
            let single = Mandate { seats: vec![seat.clone()], ..mandate.clone() };
            let create = single.creation(&mandate.prefix, KeyVersion::FIRST, kind, 1, now());
            let order = operator.draft(Action::CreateKey(create), Hash::default(), self.life);
            check_rules(&order, roster).map_err(AdminError::invalid)?;
        }
        Ok(())
    }

    async fn post_notice(&self, notice: Notice) -> Result<Posted, AdminError> {
        let signed = self.operator.draft_posting(notice, self.life).await?;
        Ok(self.operator.post(&signed).await?)
    }
}

/// Returns the highest revision of a prefix that a quorum has signed. A proposal does not count, or
/// one operator could use up all revisions.
pub(crate) fn highest(reading: &Reading, prefix: &KeyName) -> Option<u64> {
    let sheet = reading.sheet();
    let signed =
        sheet.0.values().filter(|held| held.confirmed.is_some() || held.posting.has_quorum());
    signed.filter_map(mandate::subject).filter(|(of, _)| *of == prefix).map(|(_, at)| at).max()
}

fn none(prefix: &KeyName) -> AdminError {
    AdminError::invalid(format!("there is no mandate for {prefix}: see `quorate mandate list`"))
}
