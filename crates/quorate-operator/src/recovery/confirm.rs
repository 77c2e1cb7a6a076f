//! Enables the keys of a recovery, after operators have seen who could use them.

mod access;
mod earlier;
mod late;
mod refresh;
mod release;
mod restrictions;
mod seen;
mod untouched;

pub use access::AccessList;
pub use restrictions::Restrictions;

use super::{
    Folder, Outlook, PartlySigned, RecoveryError, Sources, Step, age, new_nodes::NewNodes,
    partly_signed, progress::Observer, run::Holdings, unexpired::Unexpired,
};
use crate::{draft::BatchProgress, operator::Operator, read::Current};
use access::Values;
use earlier::Earlier;
use late::LateFinds;
use quorate_board::{VerifiedPosting, lasting::Lasting};
use quorate_crypto::hash::Label;
use quorate_recovery::{Recovery, Remains, VersionId, is_lost_name, reinstated};
use quorate_sdk::internal::{ORDER_LIFE, now};
use quorate_types::{
    Action, Disabled, Format, Hash, KeyName, Millis, NodeIndex, PartyName, SetKeyState, Signed,
    SignedOrder, VerifiedOrder,
    authority::meet::{effect, meet},
};
use refresh::Refreshes;
use seen::EarlierSigners;
use std::collections::{BTreeMap, BTreeSet};

/// The choices of an operator who confirms.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ConfirmOptions {
    /// Keys that this operator does not enable.
    pub except: Vec<KeyName>,
    /// Erase the receiving keys although versions are awaited. These then need a new recovery.
    pub finish: bool,
    /// Freezes and rules that this operator does not give again, each by 8 or more digits of its hash.
    pub dropped: Vec<String>,
    /// The partly signed freezes and rules that this operator gives again, named likewise. Each of
    /// them must be kept or dropped.
    pub kept: Vec<String>,
    /// Also enable the keys whose access or state the sources do not prove.
    pub accept_doubts: bool,
}

/// The reason for which a confirmation leaves a key disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum KeptDisabled {
    /// It was disabled before the recovery.
    AsBefore,
    /// Its deletion was ordered before the recovery.
    Deletion,
    /// The operator has excepted it.
    Excepted,
    /// The nodes have not taken a withdrawal that concerns it.
    Withdrawal,
    /// Operators have changed its state since the recovery.
    Changed,
    /// None of its versions is back.
    NotBack,
    /// An earlier recovery has disabled it, and is not among the sources.
    EarlierRecovery,
    /// The sources do not prove what some order about it did.
    InDoubt,
}

/// What an operator sees before confirming. Its values are signed by the nodes.
#[derive(Debug)]
#[non_exhaustive]
pub struct Review {
    /// The keys that a confirmation enables.
    pub keys: Vec<KeyName>,
    /// The keys that stay disabled by their mandates' holders, who can then enable them again.
    pub returned: Vec<KeyName>,
    /// Who could use the keys of both kinds.
    pub access: AccessList,
    /// The keys that stay disabled.
    pub kept: BTreeMap<KeyName, KeptDisabled>,
    /// The number of keys that are enabled already.
    pub enabled: usize,
    /// The withdrawals that the plan lacks, and that now count.
    pub late: Vec<VerifiedOrder>,
    /// The withdrawals that the nodes have not taken.
    pub untaken: Vec<VerifiedOrder>,
    /// The withdrawals that lack signatures, and that are not in effect.
    pub partly_signed: Vec<PartlySigned>,
    /// The keys of which the plan has left a version out: [`Outlook::left_out`].
    pub left_out: BTreeSet<KeyName>,
    /// The keys for which old disks, backups and seeds must stay: [`Outlook::unsettled`], and those
    /// with a version that is not back.
    pub unsettled: BTreeSet<KeyName>,
    /// The number of names and aliases that the recovery's seal reserves for lost keys. Old disks must
    /// stay for these too. The seal has only their hashes, so [`Self::unsettled`] lacks the keys that an
    /// earlier recovery has lost.
    pub reserved_names: usize,
    /// The orders that only take away: [`Outlook::unproven`].
    pub unproven: Vec<VerifiedOrder>,
    /// The time at which the plan's disks and backups end: [`Outlook::known_until`].
    pub known_until: Millis,
    /// The versions that are not back.
    pub awaited: Vec<VersionId>,
    /// The RSA versions that are back, and not refreshed since: [`Outlook::old_pieces`].
    pub old_pieces: Vec<VersionId>,
    /// The freezes, rules and mandates that were in force. Not a stable interface.
    #[doc(hidden)]
    pub restrictions: Restrictions,
    /// The postings that the plan lacks.
    late_postings: Vec<Lasting>,
    unexpired: Unexpired,
    refreshes: Refreshes,
    values: Values,
    /// The state that each key gets, where that differs from its hold, with its [`reinstated::bound`].
    wanted: BTreeMap<KeyName, (SetKeyState, Option<u16>)>,
    finish: bool,
}

/// The result of one operator's confirmation.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Confirmed {
    /// The keys whose new state enough nodes have acknowledged.
    pub proven: Vec<KeyName>,
    /// The keys whose orders need further operators.
    pub unsigned: Vec<KeyName>,
    /// The keys whose orders too few nodes have acknowledged, each with an unsigned reason.
    pub unproven: BTreeMap<KeyName, String>,
    /// The earlier freezes and rules that do not bind the new nodes yet. Until then no key is enabled.
    pub unrenewed: Vec<Hash>,
    /// Whether the earlier freezes and rules need further operators.
    pub awaits_operators: bool,
    /// The operators whose confirmation is still of use.
    pub others: Vec<PartyName>,
    /// The operators who must confirm again, because access has widened since they signed.
    pub outdated: BTreeSet<PartyName>,
    /// The nodes that have not signed that their receiving key is erased; `None` while it is needed.
    pub receiving: Option<BTreeSet<NodeIndex>>,
    /// The versions of [`Review::old_pieces`] that have got new pieces now.
    pub refreshed: Vec<VersionId>,
    /// The RSA keys whose refresh had its signatures and has failed, each with an unsigned reason.
    pub unrefreshed: BTreeMap<KeyName, String>,
}

impl Confirmed {
    /// Returns whether further operators have to confirm.
    #[must_use]
    pub fn lacks_signatures(&self) -> bool {
        self.awaits_operators || !self.unsigned.is_empty()
    }

    /// Returns whether all that this confirmation signs is in effect.
    #[must_use]
    pub fn is_in_effect(&self) -> bool {
        !self.lacks_signatures() && self.unproven.is_empty() && self.unrenewed.is_empty()
    }
}

impl Review {
    /// Delivers the withdrawals in `sources` and in other operators' confirmations, proves that the
    /// nodes hold them and those of the plan, and reads who could use each key.
    ///
    /// # Errors
    /// [`RecoveryError::NothingBack`]; [`RecoveryError::Unproven`] if too few nodes sign;
    /// [`RecoveryError::Call`].
    pub async fn new(
        operator: &Operator,
        folder: &Folder,
        recovery: &Recovery,
        sources: Sources,
        options: &ConfirmOptions,
        mut progress: impl FnMut(Step, BatchProgress) + Send,
    ) -> Result<Self, RecoveryError> {
        check_operator(operator, recovery).await?;
        // A coordinator that was down during the run has no node left that could bring it the roster.
        operator.put_rosters(operator.cluster().chain()).await?;
        let holdings = Holdings::prove(operator, recovery).await?;
        let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        let (back, awaited): (Vec<_>, Vec<_>) = moves.partition(|to| holdings.can_serve(to));
        if back.is_empty() {
            return Err(RecoveryError::NothingBack);
        }
        let old_pieces = (back.iter())
            .filter(|to| refresh::is_rsa(to) && !holdings.has_moved(to))
            .map(|to| (to.name.clone(), to.version))
            .collect();

        let (plan, mut found) = (recovery.plan(), sources.remains);
        // Confirmations lack signatures by design, so they are not searched.
        let mut partly_signed =
            partly_signed::find(&operator.cluster(), &found, plan.survey().orders());
        partly_signed.retain(|found| !plan.survey().is_about_namesake(&found.order));
        partly_signed::drop_applied(&mut partly_signed, operator, recovery).await?;
        let confirmations = folder.confirmations(recovery, &operator.cluster());
        let signers = folder.remembered(recovery, &operator.cluster());
        confirmations.into_iter().chain(signers).for_each(|frames| found.append(frames));
        found.append(sources.remembered.frames(plan.survey().cluster()));
        let mut file = plan.sources(folder.plan_file()?)?;
        let reach = age::reach(plan.survey(), &file);
        let postings: Vec<Lasting> = file.all().collect();
        let late_postings: Vec<Lasting> = found.all().filter(|p| !postings.contains(p)).collect();
        let (frames, lifted) =
            ([&postings[..], &late_postings], release::lifted(operator, recovery).await?);
        let cluster = operator.cluster();
        let restrictions = Restrictions::new(&cluster, recovery, frames, reach, &lifted, options)?;
        file.append(found.clone());
        let unexpired = Unexpired::new(recovery, &file);
        let late = LateFinds::new(&operator.cluster(), recovery, &found);
        // Another operator's confirmation may have the whole order.
        partly_signed.retain(|part| late.orders().all(|order| order.hash() != part.hash));
        let earlier = Earlier::read(&operator.cluster(), recovery, &sources.recoveries, found);
        let delivered = late.deliver(operator, recovery, &mut progress).await?;

        let back: BTreeSet<KeyName> = back.into_iter().map(|to| to.name.clone()).collect();
        let mut whole = back.clone();
        awaited.iter().for_each(|to| _ = whole.remove(&to.name));
        // No inventory lists an order of which nodes take only the withdrawals.
        let narrowed = delivered.doubtful.iter().filter_map(|order| order.order().action.key());
        narrowed.for_each(|key| _ = whole.remove(key));
        let known = untouched::read(operator, recovery, &whole).await?;
        let values = Values::read(operator, back, known, delivered.revoked, &mut progress).await?;
        let values = values.with_births(recovery);
        let mut untaken = delivered.doubtful;
        untaken.retain(|order| values.contradicts(&order.order().action));
        let outlook = Outlook::new(plan.survey(), plan.fates(), plan.choices());
        let mut review = Self {
            keys: Vec::new(),
            returned: Vec::new(),
            access: AccessList::default(),
            kept: BTreeMap::new(),
            enabled: 0,
            late: late.orders().filter(|order| !untaken.contains(order)).cloned().collect(),
            untaken,
            partly_signed: Vec::new(),
            left_out: outlook.left_out(),
            unsettled: awaited
                .iter()
                .map(|to| to.name.clone())
                .chain(outlook.unsettled())
                .collect(),
            reserved_names: plan.seal().entries().filter(|entry| is_lost_name(entry)).count(),
            unproven: outlook.unproven,
            known_until: outlook.known_until,
            awaited: awaited.into_iter().map(|to| (to.name.clone(), to.version)).collect(),
            old_pieces,
            restrictions: restrictions.with_stranded(recovery, &file),
            late_postings,
            unexpired,
            refreshes: Refreshes::new(operator, recovery, &holdings),
            values,
            wanted: BTreeMap::new(),
            finish: options.finish,
        };
        let states_before = |key: &KeyName| earlier.states(recovery, &late, key);
        let is_lacking = |found: &PartlySigned| review.lacks(&found.order.action, states_before);
        review.partly_signed = partly_signed.into_iter().filter(is_lacking).collect();
        let weakened = review.restrictions.weakened_by(&review.unproven);
        let is_in_doubt =
            |key: &KeyName| weakened.contains(key) || earlier.doubts(recovery, &late, key);
        let bound = |key: &KeyName| earlier.holders_bound(recovery, &late, key);
        for hold in recovery.holds() {
            review.decide(hold, states_before, is_in_doubt, bound, options);
        }
        review.access = review.values.list(&[&review.keys[..], &review.returned].concat(), now());
        Ok(review)
    }

    /// Signs the earlier freezes and rules anew. Signs the orders that enable [`Self::keys`], and stores
    /// them in the folder. Once the restrictions bind, the orders that have their quorum with this
    /// signature are submitted and proven. The same signers refresh the RSA keys.
    ///
    /// # Errors
    /// [`RecoveryError::Undecided`], [`RecoveryError::File`], [`RecoveryError::Call`].
    pub async fn confirm(
        &self,
        operator: &Operator,
        folder: &Folder,
        recovery: &Recovery,
        mut progress: impl FnMut(Step, BatchProgress) + Send,
    ) -> Result<Confirmed, RecoveryError> {
        self.restrictions.check_decided()?;
        let mut unrenewed = self.unexpired.post(operator, recovery).await?;
        unrenewed.extend(self.restrictions.renew(operator, recovery).await?);
        let thaw = match &self.restrictions.to_lift[..] {
            [] => None,
            hashes => Some(release::sign(operator, folder, recovery, hashes).await?),
        };
        let awaits_operators = thaw.as_ref().is_some_and(|thaw| !thaw.has_quorum());
        let mut result = Confirmed { unrenewed, awaits_operators, ..Confirmed::default() };
        let mut complete = self.sign(operator, folder, recovery, thaw.as_ref(), &mut result)?;
        if let Some(thaw) = thaw.filter(|_| result.unrenewed.is_empty() && !awaits_operators)
            && !release::post(operator, recovery, &thaw).await?
        {
            result.unrenewed.push(thaw.hash());
        }
        complete.retain(|_| result.unrenewed.is_empty() && !awaits_operators);
        let nodes = NewNodes::new(operator, BTreeMap::new());
        self.submit(&nodes, &complete, &mut result, &mut progress).await?;
        if self.awaited.is_empty() || self.finish {
            result.receiving = Some(nodes.finish(recovery).await?);
        }
        // This comes last, since service must not wait for it.
        (result.refreshed, result.unrefreshed) =
            Box::pin(self.refreshes.carry_out(operator, folder)).await?;
        Ok(result)
    }

    /// Returns whether every version is back, and only the operators' own decisions keep a key disabled.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        use KeptDisabled::{AsBefore, Changed, Deletion, Excepted};
        (self.awaited.is_empty() || self.finish)
            && self.kept.values().all(|why| [AsBefore, Changed, Deletion, Excepted].contains(why))
    }

    /// Returns whether a confirmation would allow anything that a withdrawal takes away.
    fn lacks(
        &self,
        withdrawal: &Action,
        states_before: impl Fn(&KeyName) -> Option<[SetKeyState; 2]>,
    ) -> bool {
        let Action::SetKeyState(wanted) = withdrawal else {
            return self.values.contradicts(withdrawal);
        };
        let states = self.values.state(&wanted.name).zip(states_before(&wanted.name));
        states.is_some_and(|((_, held), before)| {
            let is_held = held.disabled == Disabled::All;
            let state = if is_held { restored(held, &before) } else { held.clone() };
            state.disabled != Disabled::All
                && effect(&Action::SetKeyState(state), withdrawal).withdraws
        })
    }

    /// Returns whether the nodes lack a withdrawal that concerns a key.
    fn awaits_withdrawal(&self, key: &KeyName) -> bool {
        let untaken = self.untaken.iter().map(VerifiedOrder::order);
        let mut orders = untaken.chain(self.partly_signed.iter().map(|found| &found.order));
        orders.any(|order| self.values.concerns(&order.action, key))
    }

    /// Decides about the key that one hold has disabled.
    fn decide(
        &mut self,
        hold: &VerifiedOrder,
        states_before: impl Fn(&KeyName) -> Option<[SetKeyState; 2]>,
        is_in_doubt: impl Fn(&KeyName) -> bool,
        bound: impl Fn(&KeyName) -> Option<u16>,
        options: &ConfirmOptions,
    ) {
        let Some(key) = hold.key_state().map(|state| state.name.clone()) else { return };
        let Some((current, held)) = self.values.state(&key) else {
            self.kept.insert(key, KeptDisabled::NotBack);
            return;
        };
        if current.base.as_ref().map(VerifiedOrder::hash) != Some(hold.hash()) {
            let is_reinstated = current.base.iter().any(|o| reinstated::bound(o.order()).is_some());
            match held.disabled {
                Disabled::All if is_reinstated => {
                    self.kept.insert(key, KeptDisabled::AsBefore);
                }
                Disabled::All => drop(self.kept.insert(key, KeptDisabled::Changed)),
                Disabled::Versions(_) => self.enabled += 1,
            }
            return;
        }
        let Some(before) = states_before(&key) else {
            self.kept.insert(key, KeptDisabled::EarlierRecovery);
            return;
        };
        let mut state = restored(held, &before);
        let kept = match state.disabled {
            _ if before.iter().any(|state| state.deletion.is_some()) => {
                Some(KeptDisabled::Deletion)
            }
            Disabled::All if is_in_doubt(&key) => Some(KeptDisabled::InDoubt),
            Disabled::All => Some(KeptDisabled::AsBefore),
            _ if options.except.contains(&key) => Some(KeptDisabled::Excepted),
            _ if self.awaits_withdrawal(&key) => Some(KeptDisabled::Withdrawal),
            _ if is_in_doubt(&key) && !options.accept_doubts => Some(KeptDisabled::InDoubt),
            Disabled::Versions(_) => None,
        };
        match kept {
            Some(reason) => {
                state.disabled = Disabled::All;
                self.unsettled.extend(
                    matches!(reason, KeptDisabled::InDoubt | KeptDisabled::EarlierRecovery)
                        .then(|| key.clone()),
                );
                self.kept.insert(key.clone(), reason);
            }
            None => self.keys.push(key.clone()),
        }
        // The holder gets its key back only where operators would enable it.
        let is_free = matches!(kept, None | Some(KeptDisabled::AsBefore))
            && !options.except.contains(&key)
            && !self.awaits_withdrawal(&key);
        let bound = bound(&key).filter(|_| is_free);
        self.returned.extend((bound.is_some() && kept.is_some()).then(|| key.clone()));
        // A key that stays disabled still gets the demands of a late find.
        if state != *held || bound.is_some() {
            state.revision = current.next_revision();
            self.wanted.insert(key, (state, bound));
        }
    }

    /// Stores this operator's signatures, and returns the orders that have their quorum.
    fn sign(
        &self,
        operator: &Operator,
        folder: &Folder,
        recovery: &Recovery,
        thaw: Option<&VerifiedPosting>,
        result: &mut Confirmed,
    ) -> Result<Vec<VerifiedOrder>, RecoveryError> {
        let (cluster, identity) = (operator.cluster(), operator.identity());
        let (own, mut others): (Vec<_>, Vec<_>) =
            cluster.roster().operators.iter().partition(|entry| entry.key == identity.public());
        let own = own.first().ok_or(RecoveryError::NotOperator)?;
        let earlier = EarlierSigners::read(folder, recovery, &cluster);
        let (mut file, mut complete) = (Remains::default(), Vec::new());
        let mut missed = BTreeSet::new();
        for (key, (state, bound)) in &self.wanted {
            let Some((current, _)) = self.values.state(key) else { continue };
            let action = Action::SetKeyState(state.clone());
            let mut draft = operator.draft_change(current, action, ORDER_LIFE);
            bound.iter().for_each(|bound| reinstated::mark(&mut draft, *bound));
            let mut signed = (earlier.order(&draft, current, &self.values, &mut result.outdated))
                .unwrap_or_else(|| Signed::unsigned(draft.to_bytes()));
            let mut alone = Signed::unsigned(signed.body.clone());
            operator.sign(&mut alone, Label::SIG_ORDER)?;
            alone.signers().iter().for_each(|signer| signed.add(*signer));
            file.add(&SignedOrder(alone));
            let signed = SignedOrder(signed);
            if let Ok(order) = VerifiedOrder::verify(&cluster, &signed) {
                complete.push(order);
                continue;
            }
            result.unsigned.push(key.clone());
            let lacks = |key| signed.0.signers().iter().all(|signer| signer.key != key);
            missed.extend(others.iter().map(|entry| entry.key).filter(|key| lacks(*key)));
        }
        if let Some(thaw) = thaw {
            file.add(thaw.signed());
            let keys = others.iter().map(|entry| entry.key).filter(|_| !thaw.has_quorum());
            missed.extend(keys.filter(|key| !thaw.operators().contains(key)));
        }
        result.outdated.remove(&own.plain_name());
        others.retain(|entry| missed.contains(&entry.key));
        result.others = others.into_iter().map(|entry| entry.plain_name()).collect();
        // The next operator must know the late finds, or would restore other states.
        self.late.iter().chain(&self.untaken).for_each(|order| file.add(order.signed()));
        self.late_postings.iter().for_each(|posting| file.add(posting));
        seen::record(&mut file, recovery, &self.values, identity);
        folder.write_confirmation(&own.plain_name(), &file.to_volume())?;
        Ok(complete)
    }

    async fn submit(
        &self,
        nodes: &NewNodes,
        orders: &[VerifiedOrder],
        result: &mut Confirmed,
        observer: Observer<'_>,
    ) -> Result<(), RecoveryError> {
        let refusals = nodes.deliver(&orders.iter().collect::<Vec<_>>(), observer).await?;
        let hashes: Vec<_> = orders.iter().map(VerifiedOrder::hash).collect();
        let holders = nodes.operator.acknowledgements(&hashes).await?;
        for order in orders {
            let Some(key) = order.key_state().map(|state| state.name.clone()) else { continue };
            let needed = self.values.state(&key).map_or(usize::MAX, |(c, _)| least_reports(c));
            if holders.get(&order.hash()).is_some_and(|nodes| nodes.len() >= needed) {
                result.proven.push(key);
            } else {
                let reason = refusals.get(&order.hash()).and_then(|nodes| nodes.values().next());
                let reason = reason.map_or("too few nodes acknowledge it", String::as_str);
                result.unproven.insert(key, reason.to_owned());
            }
        }
        Ok(())
    }
}

/// Refuses a home that nodes give no proofs, and a cluster that has not run the recovery.
async fn check_operator(operator: &Operator, recovery: &Recovery) -> Result<(), RecoveryError> {
    operator.client().refresh_roster().await?;
    let (cluster, wanted) = (operator.cluster(), recovery.cluster());
    if !cluster.roster().is_operator(&operator.identity().public()) {
        return Err(RecoveryError::NotOperator);
    }
    if operator.accepts_unproven() {
        let text = "a confirmation rests on the nodes' signatures, and takes nobody's word";
        return Err(RecoveryError::Unproven(text.into()));
    }
    match cluster.roster_at(wanted.roster().version) {
        Some((_, hash)) if hash == wanted.roster_hash() => Ok(()),
        _ => Err(RecoveryError::Unproven("the cluster lacks the roster of this recovery".into())),
    }
}

/// Returns the number of nodes among which one is honest. No threshold is below 2.
fn least_reports(current: &Current) -> usize {
    current.threshold.max(2)
}

/// Lifts a hold as far as all the earlier states allow.
fn restored(held: &SetKeyState, before: &[SetKeyState]) -> SetKeyState {
    let mut lifted = SetKeyState { disabled: Disabled::Versions(Vec::new()), ..held.clone() };
    lifted.disable_deleted_versions();
    let narrow =
        |state: Action, other: &SetKeyState| meet(&state, &Action::SetKeyState(other.clone()));
    match before.iter().fold(Action::SetKeyState(lifted), narrow) {
        Action::SetKeyState(state) => state,
        _ => held.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::KeyVersion;

    fn state(disabled: &[u32]) -> SetKeyState {
        let versions = disabled.iter().map(|version| KeyVersion::new(*version).unwrap()).collect();
        let initial = SetKeyState::initial("k".parse().unwrap());
        SetKeyState { disabled: Disabled::Versions(versions), ..initial }
    }

    #[test]
    fn versions_disabled_in_any_source_stay_disabled() {
        let held = SetKeyState { disabled: Disabled::All, ..state(&[]) };
        assert_eq!(restored(&held, &[state(&[])]), state(&[]));
        assert_eq!(restored(&held, &[state(&[3]), state(&[1])]), state(&[1, 3]));
    }

    #[test]
    fn key_pending_deletion_stays_disabled() {
        let held = SetKeyState { disabled: Disabled::All, ..state(&[]) };
        let doomed = SetKeyState { deletion: Some(Millis(5)), ..state(&[]) };
        assert_eq!(restored(&held, &[state(&[]), doomed]), held);
    }
}
