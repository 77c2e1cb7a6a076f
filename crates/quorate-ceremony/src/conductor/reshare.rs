//! A conductor's extra work in a reshare. It surveys the nodes, finishes epochs that other
//! conductors began, excludes faulty dealers, and updates members that missed a step.

use super::{
    Blame, Conductor, FailReason, Outcome, Pace,
    collect::{Taken, bad_answer},
    round::Round,
    stage::{By, Signed, Stage},
};
use crate::{
    Bundle, Descent, Fault, Plan, PrepareList, ReceiveRequest, RetireAnswer, StepKind,
    SurveyAnswer, SurveyRequest,
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Cluster, EpochPublic, Format, KeyRecord, Millis, NodeIndex, SignedOrder, VerifiedEpoch,
    VerifiedKey, VerifiedOrder, schedule,
};
use std::{collections::BTreeSet, sync::Arc};

/// The most restarts after another epoch came into force or could not be finished. The limit keeps
/// competing conductors from overtaking each other endlessly.
const MAX_SURVEYS: u32 = 16;

/// The result of a survey.
#[derive(Default)]
pub(super) struct Found {
    /// The current epoch.
    in_force: Option<VerifiedEpoch>,
    /// Epochs that somebody has signed active and that are not current.
    active: By<Signed>,
}

/// The parties' answers to the retire step.
pub(super) struct Reports {
    /// The committee, and the parent's.
    pub(super) parties: BTreeSet<NodeIndex>,
    /// Members that serve the epoch.
    pub(super) serving: BTreeSet<NodeIndex>,
    /// Members that hold no share of it.
    shareless: BTreeSet<NodeIndex>,
    /// The members of the parent's committee: each one's identity, and whether it has erased.
    leaving: By<(PublicKey, bool)>,
    /// The number of those members that must erase.
    needed: usize,
    /// Whether the conductor has tried to deliver the bundle to members that missed it.
    helped: bool,
}

impl Reports {
    pub(super) fn awaited(record: &KeyRecord, descent: Option<&Descent>) -> Self {
        let committee = &record.certificate.public.committee;
        let parent = descent.map(|d| &d.parent().certificate.public.committee);
        let leaving: By<_> = parent
            .into_iter()
            .flat_map(|c| c.members())
            .map(|m| (m.index, (m.identity, false)))
            .collect();
        Self {
            parties: committee.indices().chain(leaving.keys().copied()).collect(),
            serving: BTreeSet::new(),
            shareless: BTreeSet::new(),
            // After `n − t + 1` erasures, fewer than `t` old shares remain.
            needed: parent.map_or(0, |c| c.size() - c.threshold().as_usize() + 1),
            leaving,
            helped: false,
        }
    }

    /// The identity that signs a node's report.
    pub(super) fn identity(&self, public: &EpochPublic, node: NodeIndex) -> Option<PublicKey> {
        let member = public.committee.member(node).map(|m| m.identity);
        member.or_else(|| self.leaving.get(&node).map(|(identity, _)| *identity))
    }

    pub(super) fn take(&mut self, public: &EpochPublic, answer: &RetireAnswer) {
        let node = answer.node;
        let signer = self.identity(public, node);
        // A new node under an old index cannot vouch that its predecessor has erased.
        if let Some((identity, erased)) = self.leaving.get_mut(&node)
            && signer == Some(*identity)
        {
            *erased = true;
        }
        // A leaving node is meant to have no share, so it must not count as late.
        if public.committee.member(node).is_none() {
            return;
        }
        if answer.serving {
            // On a repeated step, a late member may have received its share meanwhile.
            self.shareless.remove(&node);
            self.serving.insert(node);
        } else {
            self.shareless.insert(node);
        }
    }

    /// Returns whether fewer than `t` members of the old committee may still hold a share.
    pub(super) fn erased_enough(&self) -> bool {
        self.leaving.values().filter(|(_, erased)| *erased).count() >= self.needed
    }

    /// Members that answered but hold no share.
    pub(super) fn late(&self) -> impl Iterator<Item = NodeIndex> + '_ {
        self.shareless.iter().copied()
    }
}

impl Conductor {
    /// Conducts a reshare from the epoch in `descent`, or from a newer one that nodes report. The
    /// prepare request delivers the `earlier` orders, as in a genesis.
    ///
    /// # Errors
    /// [`Fault::WrongAction`] for an order that moves no shares, [`Fault::Parent`] and
    /// [`Fault::Certificate`] for records that are invalid or belong to another key.
    pub fn reshare(
        cluster: Arc<Cluster>,
        order: VerifiedOrder,
        earlier: Vec<SignedOrder>,
        descent: Descent,
        pace: Pace,
    ) -> Result<Self, Fault> {
        if schedule::committee(order.order()).is_none() {
            return Err(Fault::WrongAction);
        }
        let (birth, parent) = verify(&cluster, &descent)?;
        let version = birth.public().version;
        let first = order.terms_of(version).ok_or(Fault::Parent)?.first_number;
        // Valid records are not enough: both must be of the key that the order moves.
        if !matches_order(&birth, &order) || !birth.has(&parent) {
            return Err(Fault::Parent);
        }
        // The caller's records may be stale, so ask the nodes before choosing a parent.
        let (request, parties) = survey(&order, &parent);
        let round = Round::new(0, StepKind::Survey, 0, request, parties.iter().copied());
        let stage = Stage::ExpectSurvey { parties, found: Found::default() };
        let mut conductor = Self::from_round(cluster, order, version, earlier, pace, round, stage);
        conductor.next = first;
        conductor.descent = Some(Box::new(descent));
        Ok(conductor)
    }

    /// Conducts the next move of a schedule, whose order has moved shares before.
    ///
    /// # Errors
    /// As [`Conductor::reshare`].
    pub fn again(
        cluster: Arc<Cluster>,
        order: VerifiedOrder,
        descent: Descent,
        pace: Pace,
    ) -> Result<Self, Fault> {
        // The parent is of the same order, so only a higher number shows that this move is done.
        let number = descent.parent().certificate.public.epoch.number;
        let mut conductor = Self::reshare(cluster, order, Vec::new(), descent, pace)?;
        conductor.again_after = Some(number);
        Ok(conductor)
    }

    /// Conducts the completion of a version that was born without some members. Its order
    /// authorises only one, so it fails unless every member receives. Not a stable interface.
    ///
    /// # Errors
    /// As [`Conductor::reshare`].
    #[doc(hidden)]
    pub fn completion(
        cluster: Arc<Cluster>,
        birth: &VerifiedKey,
        pace: Pace,
    ) -> Result<Self, Fault> {
        let descent = Descent { birth: birth.record().clone(), newest: None };
        let conductor = Self::again(cluster, birth.order().clone(), descent, pace)?;
        Ok(Self { needs_all: true, ..conductor })
    }

    /// Surveys the nodes again, after the epochs have changed.
    pub(super) fn survey(&mut self) {
        self.surveys += 1;
        let Some(Ok((_, parent))) = self.descent.as_ref().map(|d| verify(&self.cluster, d)) else {
            return self.fail(FailReason::Overtaken); // cannot happen: verified on arrival
        };
        if self.surveys > MAX_SURVEYS {
            return self.fail(FailReason::Overtaken);
        }
        let (request, parties) = survey(&self.order, &parent);
        self.rounds += 1;
        self.round = Round::new(self.rounds, StepKind::Survey, 0, request, parties.iter().copied());
        self.stage = Stage::ExpectSurvey { parties, found: Found::default() };
    }

    /// Takes the proven epochs from a survey answer, and ignores its unproven hints.
    pub(super) fn take_survey(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let step = StepKind::Survey;
        let answer = SurveyAnswer::from_bytes(bytes).map_err(|e| bad_answer(step, e))?;
        let epoch = match answer.in_force() {
            Some(record) => Some(self.verify_record(record).map_err(|e| bad_answer(step, e))?),
            None => None,
        };
        let active = match answer.active {
            // A genesis epoch is of no interest: the version already has its birth certificate.
            Some(c) if c.certificate.public.parent.is_some() => {
                let order = c.verify(&self.cluster).map_err(|e| bad_answer(step, e))?;
                let public = &c.certificate.public;
                let is_same = public.version == self.version && same_key(public, &self.order);
                if c.active.node != node || !is_same {
                    return Err(bad_answer(step, "it is about another key or node"));
                }
                Some((order, c))
            }
            _ => None,
        };
        let Stage::ExpectSurvey { found, .. } = &mut self.stage else { return Ok(Taken::Out) };
        if let Some(signed) = active {
            found.active.insert(node, signed);
        }
        // A record proves itself, so the highest one counts even if only one node has it.
        if let Some(epoch) = epoch
            && found.in_force.as_ref().is_none_or(|e| e.name() < epoch.name())
        {
            found.in_force = Some(epoch);
        }
        Ok(Taken::Done)
    }

    /// Makes the current epoch the parent. If a member has signed a higher one active,
    /// tries to finish that first.
    pub(super) fn finish_survey(&mut self, found: Found) {
        if let Some(epoch) = &found.in_force {
            self.adopt(epoch);
        }
        let Some(parent) = self.parent() else { return self.fail(FailReason::Overtaken) };
        // Later steps still ask the nodes that were silent here, but do not wait for them. One that
        // was expected to be silent has had no time, and the driver reports its return.
        let members = self.round.open().filter(|node| !self.silent.contains(node)).collect();
        self.absent = members;
        let has_moved = self.again_after.is_none_or(|number| parent.name().number > number);
        if parent.public().order == self.order.hash() && has_moved {
            // The order is already carried out. Repeat only the retire step, for nodes that missed
            // it.
            return self.store(self.order.clone(), parent.record().clone());
        }
        // Skip epochs that could not be finished before, or each survey would choose them again.
        let best = found
            .active
            .into_values()
            .filter(|(_, c)| {
                let epoch = c.certificate.public.epoch;
                epoch.number > parent.name().number && !self.revisited.contains(&epoch)
            })
            .max_by_key(|(_, c)| c.certificate.public.epoch);
        match best {
            Some((order, c)) => self.activate(order, c.certificate, By::new(), By::new()),
            None => self.attempt(),
        }
    }

    /// Begins an attempt at the next number, with the current epoch as its parent.
    pub(super) fn attempt(&mut self) {
        let Some(parent) = self.parent() else { return self.fail(FailReason::Overtaken) };
        // The parent may come from the same schedule, which has then used the lower numbers.
        let number = self.next.max(parent.name().number.saturating_add(1));
        match Plan::reshare(self.order.clone(), number, parent) {
            Ok(plan) => {
                self.next = number.saturating_add(1);
                self.prepare(plan);
            }
            Err(_) => self.fail(FailReason::NumbersUsed),
        }
    }

    /// Handles a dealer that lied or refused. The next attempt is without it, if the order allows that.
    pub(super) fn without_dealer(&mut self, dealer: NodeIndex, reason: FailReason) {
        if !self.can_change_dealers() {
            return self.fail(reason);
        }
        // The context binds the dealers, so another set needs a new attempt and number.
        self.excluded.insert(dealer);
        self.exclusion = Some(reason);
        self.next_number();
    }

    /// Begins another attempt without the dealers that are late. Returns whether it did.
    pub(super) fn exclude_slow_dealers(&mut self, now: Millis) -> bool {
        // Once the wait has grown to the step's time limit, that limit decides.
        let has_grown_out =
            self.dealer_patience > self.pace.patience && self.dealer_patience >= self.pace.give_up;
        if !matches!(self.stage, Stage::ExpectDealings { .. })
            || !self.can_change_dealers()
            || self.round.age(now) < self.dealer_patience
            || has_grown_out
        {
            return false;
        }
        self.slow.extend(self.round.open());
        self.next_number();
        true
    }

    /// Takes the late dealers back, with twice the time. Under load all dealers can be late, and a
    /// replacement has few to spare: the new node holds no share.
    pub(super) fn readmit_slow_dealers(&mut self) {
        self.slow.clear();
        self.dealer_patience = self.dealer_patience.max(1).saturating_mul(2);
    }

    /// Returns the nodes that the next attempt does not choose as dealers.
    pub(super) fn left_out(&self) -> BTreeSet<NodeIndex> {
        &self.excluded | &self.slow
    }

    /// Verifies a member's claim that an epoch above the parent is current.
    pub(super) fn verify_newer_epoch(&self, record: &KeyRecord) -> Result<Taken, String> {
        let epoch = self.verify_record(record)?;
        match self.parent() {
            // Otherwise a member could restart the reshare by replaying an old record.
            Some(parent) if epoch.name().number <= parent.name().number => {
                Err("the epoch that it reports in force is not above the parent epoch".into())
            }
            _ => Ok(Taken::Past(Box::new(record.clone()))),
        }
    }

    pub(super) fn overtaken(&mut self, record: KeyRecord) {
        if let Ok(epoch) = self.verify_record(&record) {
            self.adopt(&epoch);
        }
        self.survey();
    }

    /// Begins the order's grace period, in which nodes serve both epochs.
    pub(super) fn grace(&mut self, order: VerifiedOrder, record: KeyRecord) {
        self.stage = Stage::ExpectGrace { order, record: Box::new(record), until: None };
        self.rounds += 1;
        let number = self.round.number;
        // An empty round sends nothing and ignores late answers.
        self.round = Round::new(self.rounds, StepKind::Retire, number, Vec::new(), [].into_iter());
    }

    /// Ends the retire step, after one try to deliver the bundle to members that missed it.
    pub(super) fn finish_retire(
        &mut self,
        order: VerifiedOrder,
        record: Box<KeyRecord>,
        mut reports: Reports,
    ) {
        if self.descent.is_none() {
            return self.finish_genesis(*record, &order);
        }
        if !reports.helped && reports.late().next().is_some() {
            // Try only once, or a member that always reports no share would keep us here.
            reports.helped = true;
            let number = record.certificate.public.epoch.number;
            if self.bundle.as_ref().is_some_and(|b| b.subject.number == number) {
                return self.resend_bundle(order, record, reports);
            }
            // Another conductor made this epoch, so fetch its bundle from a member.
            let public = &record.certificate.public;
            let key = public.key.clone();
            let version = public.version;
            let request = SurveyRequest { key, version, bundle: number };
            let stage = Stage::ExpectBundle { order, record, reports };
            return self.begin(StepKind::Survey, number, &request, stage);
        }
        if order.hash() != self.order.hash() {
            // The finished epoch belongs to another order. This conductor's order is still to do.
            let epoch = self.verify_record(&record);
            if let Ok(epoch) = epoch {
                self.adopt(&epoch);
            }
            return self.survey();
        }
        // The order is carried out. Report who lacks the new share, and who may keep an old one.
        let committee = &record.certificate.public.committee;
        let absent = committee.indices().filter(|n| !reports.serving.contains(n)).collect();
        let unerased = reports.leaving.iter().filter(|(_, (_, e))| !e).map(|(n, _)| *n).collect();
        let culprits = self.culprits.clone();
        self.stage = Stage::Over(Outcome::Moved { record, absent, unerased, culprits });
    }

    /// Takes the stored bundle from a member's survey answer.
    pub(super) fn take_bundle(&mut self, bytes: &[u8]) -> Result<Taken, Blame> {
        let step = StepKind::Survey;
        let answer = SurveyAnswer::from_bytes(bytes).map_err(|e| bad_answer(step, e))?;
        let Some(bundle) = answer.bundle else { return Ok(Taken::Out) };
        let request = ReceiveRequest::from_bytes(&bundle).map_err(|e| bad_answer(step, e))?;
        let Stage::ExpectBundle { order, record, .. } = &self.stage else { return Ok(Taken::Out) };
        // Late members get one delivery, so a false bundle must not displace the true one.
        if self.epoch_from_bundle(order, &request).as_ref() != Some(&record.certificate.public) {
            return Err(bad_answer(step, "its bundle does not make the epoch in force"));
        }
        self.bundle = Some(Box::new(request));
        Ok(Taken::Done)
    }

    /// Returns the epoch that a request makes, if it passes a receiver's public checks. The bundle's
    /// hash alone would leave the subject, the list and the parent's record unchecked.
    fn epoch_from_bundle(
        &self,
        order: &VerifiedOrder,
        request: &ReceiveRequest,
    ) -> Option<EpochPublic> {
        let subject = &request.subject;
        let parent = self.verify_record(request.parent.as_deref()?).ok()?;
        let plan = Plan::reshare(order.clone(), subject.number, parent).ok()?;
        let list = PrepareList::verify(&plan, request.answers.clone(), request.dealers()).ok()?;
        let public = Bundle::verify(&plan, &list, &request.bundle).ok()?.public().clone();
        (subject.key == public.key && subject.version == public.version).then_some(public)
    }

    /// Sends the bundle to the members that missed it. The retire step is then repeated.
    pub(super) fn resend_bundle(
        &mut self,
        order: VerifiedOrder,
        record: Box<KeyRecord>,
        reports: Reports,
    ) {
        let number = record.certificate.public.epoch.number;
        match self.bundle.clone().filter(|b| b.subject.number == number) {
            Some(bundle) => {
                let stage = Stage::ExpectLate { order, record, reports };
                self.begin(StepKind::Receive, number, &*bundle, stage);
            }
            // No member supplied the bundle. `helped` is set, so this call does not come back here.
            None => self.finish_retire(order, record, reports),
        }
    }

    /// The epoch whose shares are reshared.
    fn parent(&self) -> Option<VerifiedEpoch> {
        let descent = self.descent.as_ref()?;
        descent.parent().verify_epoch(&self.cluster).ok()
    }

    /// Makes an epoch the parent, if it is above the current one.
    fn adopt(&mut self, epoch: &VerifiedEpoch) {
        if let Some(descent) = &mut self.descent
            && descent.parent().certificate.public.epoch.number < epoch.name().number
        {
            descent.newest = Some(epoch.record().clone());
        }
    }

    /// Verifies a record and checks that it belongs to the key being reshared.
    fn verify_record(&self, record: &KeyRecord) -> Result<VerifiedEpoch, String> {
        let epoch = record.verify_epoch(&self.cluster).map_err(|e| e.to_string())?;
        let birth = self.descent.as_ref().map(|d| d.birth.verify(&self.cluster));
        match birth {
            Some(Ok(birth)) if birth.has(&epoch) => Ok(epoch),
            _ => Err("it is about another key".into()),
        }
    }
}

fn verify(cluster: &Cluster, descent: &Descent) -> Result<(VerifiedKey, VerifiedEpoch), Fault> {
    let birth = descent.birth.verify(cluster)?;
    let parent = match &descent.newest {
        Some(newest) => newest.verify_epoch(cluster)?,
        None => birth.epoch().clone(),
    };
    Ok((birth, parent))
}

fn survey(order: &VerifiedOrder, parent: &VerifiedEpoch) -> (Vec<u8>, BTreeSet<NodeIndex>) {
    let public = parent.public();
    let request =
        SurveyRequest { key: public.key.clone(), version: public.version, bundle: 0 }.to_bytes();
    // Either committee may know of a newer epoch, so both are asked.
    let new = order.terms().into_iter().flat_map(|t| t.committee.indices().collect::<Vec<_>>());
    (request, new.chain(public.committee.indices()).collect())
}

fn matches_order(birth: &VerifiedKey, order: &VerifiedOrder) -> bool {
    match order.reshare() {
        Some(to) => {
            same_key(birth.public(), order) && to.public_key == *birth.public().public_key()
        }
        // Any other order refreshes only what it has created.
        None => birth.order().hash() == order.hash(),
    }
}

fn same_key(public: &EpochPublic, order: &VerifiedOrder) -> bool {
    order.terms_of(public.version).is_some_and(|terms| public.key == *terms.name)
}
