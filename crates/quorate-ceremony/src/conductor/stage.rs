//! The stages of a conductor, and the rules for moving from one to the next.

use super::{
    Conductor, FailReason, Outcome,
    reshare::{Found, Reports},
};
use crate::{
    ActivateRequest, Bundle, Certified, DealRequest, Plan, PrepareAnswer, PrepareList,
    ReceiveRequest, RetireRequest, SignedDealing, StepKind, Subject,
    layer::receiving::{Keyed, ReceivingKey},
};
use quorate_crypto::dealing::VerifiedDealing;
use quorate_types::{
    Certificate, EpochPublic, Format, KeyRecord, Millis, NodeIndex, NodeSignature, VerifiedOrder,
};
use std::collections::{BTreeMap, BTreeSet};

/// Answers by member. A member counts once.
pub(super) type By<T> = BTreeMap<NodeIndex, T>;

/// A dealing in its signed and its verified form.
pub(super) type Dealt = (SignedDealing, VerifiedDealing);

/// An epoch that somebody has signed active, with its verified order.
pub(super) type Signed = (VerifiedOrder, Certified);

/// A conductor's state, named for the answers that it awaits.
#[allow(clippy::large_enum_variant, reason = "one for each conductor")]
pub(super) enum Stage {
    /// In a reshare: every party's epochs.
    ExpectSurvey { parties: BTreeSet<NodeIndex>, found: Found },
    /// Everybody's ceremony key and commitment.
    ExpectPrepared {
        plan: Plan,
        answers: By<PrepareAnswer>,
        /// For a hybrid key, the receiving key of each answer.
        keys: Vec<ReceivingKey>,
        /// Members that proved that they have already signed an epoch active.
        certified: By<Signed>,
        /// The first reason why a member is missing from the list.
        refusal: Option<FailReason>,
    },
    /// A dealing from every dealer.
    ExpectDealings { plan: Plan, list: Box<PrepareList>, dealings: By<Dealt> },
    /// All receipts, or `q` of them once patience ends.
    ExpectReceipts {
        plan: Plan,
        request: Box<ReceiveRequest>,
        bundle: Box<Bundle>,
        receipts: By<NodeSignature>,
        /// Members that have used this number for another bundle.
        elsewhere: bool,
    },
    /// All active signatures, or `q` of them once patience ends.
    ExpectActives {
        order: VerifiedOrder,
        certificate: Box<Certificate>,
        actives: By<NodeSignature>,
        /// Members that proved that they have signed another epoch active.
        others: By<Signed>,
        /// Whether a member reported that it has no share.
        shareless: bool,
    },
    /// In a reshare: the end of the time for which both epochs are served.
    ExpectGrace { order: VerifiedOrder, record: Box<KeyRecord>, until: Option<Millis> },
    /// All reports that the certificate is stored, or enough of them once patience ends.
    ExpectStored { order: VerifiedOrder, record: Box<KeyRecord>, reports: Reports },
    /// In a reshare: the bundle, from anyone who has it, for members that missed it.
    ExpectBundle { order: VerifiedOrder, record: Box<KeyRecord>, reports: Reports },
    /// In a reshare: receipts of members that missed the bundle.
    ExpectLate { order: VerifiedOrder, record: Box<KeyRecord>, reports: Reports },
    /// The ceremony has ended.
    Over(Outcome),
}

impl Stage {
    pub(super) fn prepare(plan: Plan) -> Self {
        Self::ExpectPrepared {
            plan,
            answers: By::new(),
            keys: Vec::new(),
            certified: By::new(),
            refusal: None,
        }
    }

    pub(super) fn members(&self) -> Vec<NodeIndex> {
        match self {
            Self::ExpectSurvey { parties, .. } => parties.iter().copied().collect(),
            Self::ExpectPrepared { plan, .. } => plan.parties().into_iter().collect(),
            Self::ExpectDealings { list, .. } => list.dealers().to_vec(),
            Self::ExpectReceipts { plan, request, .. } => {
                // A member that is not in the list has no ceremony key there, and got no values.
                let answered = request.answers.iter().map(|a| a.node);
                answered.filter(|n| plan.committee().member(*n).is_some()).collect()
            }
            Self::ExpectActives { certificate, .. } => {
                certificate.public.committee.indices().collect()
            }
            Self::ExpectStored { reports, .. } => reports.parties.iter().copied().collect(),
            Self::ExpectBundle { reports, .. } => reports.serving.iter().copied().collect(),
            Self::ExpectLate { reports, .. } => reports.late().collect(),
            Self::ExpectGrace { .. } | Self::Over(_) => Vec::new(),
        }
    }

    /// The number of members that must perform the step.
    fn needed(&self) -> usize {
        match self {
            Self::ExpectPrepared { plan, .. } => plan.least_receivers(),
            // The context binds the set of dealers, so no dealer can be left out any more.
            Self::ExpectDealings { list, .. } => list.dealers().len(),
            // A member with a spoilt box cannot receive later, so its dealer could then stall the
            // version by withholding one active signature.
            Self::ExpectReceipts { plan, .. }
                if plan.parent().is_none() && plan.terms().scheme().is_hybrid() =>
            {
                plan.committee().size()
            }
            Self::ExpectReceipts { plan, .. } if plan.is_again() => plan.least_receivers(),
            Self::ExpectReceipts { plan, .. } => usize::from(plan.terms().q),
            Self::ExpectActives { order, certificate, .. } => q(order, certificate),
            Self::ExpectStored { record, .. } => {
                record.certificate.public.committee.threshold().as_usize()
            }
            // Records and bundles prove themselves, so one answer can be enough.
            Self::ExpectSurvey { .. } | Self::ExpectBundle { .. } => 1,
            Self::ExpectGrace { .. } | Self::ExpectLate { .. } | Self::Over(_) => 0,
        }
    }

    /// Returns whether the `answered` members suffice to continue.
    fn is_ready(&self, answered: usize, needed: usize, excluded: &BTreeSet<NodeIndex>) -> bool {
        match self {
            // Receivers and dealers come from different committees, so count them separately.
            Self::ExpectPrepared { plan, answers, .. } if plan.parent().is_some() => {
                let receivers = answers.keys().filter(|n| plan.committee().member(**n).is_some());
                receivers.count() >= needed
                    && willing(answers, excluded).count() >= plan.least_dealers()
            }
            // An epoch that a member has signed active is finished first, or the version could split.
            Self::ExpectPrepared { answers, certified, .. } => {
                certified.is_empty() && admitted(answers, excluded) >= needed
            }
            Self::ExpectStored { reports, .. } => {
                // Storing the record is not enough while `t` old shares could still use the key.
                answered >= needed && reports.erased_enough()
            }
            _ => answered >= needed,
        }
    }
}

/// Returns the nodes that offer to deal and are not excluded.
fn willing<'a>(
    answers: &'a By<PrepareAnswer>,
    excluded: &'a BTreeSet<NodeIndex>,
) -> impl Iterator<Item = NodeIndex> + 'a {
    answers
        .values()
        .filter(|a| a.commitment.is_some() && !excluded.contains(&a.node))
        .map(|a| a.node)
}

/// Returns the number of answers that may stand in the list of a birth.
fn admitted(answers: &By<PrepareAnswer>, excluded: &BTreeSet<NodeIndex>) -> usize {
    answers.keys().filter(|member| !excluded.contains(member)).count()
}

pub(super) fn q(order: &VerifiedOrder, certificate: &Certificate) -> usize {
    let terms = order.terms_of(certificate.public.version);
    // No number of signatures is enough for a version that the order does not cover.
    terms.map_or(usize::MAX, |terms| usize::from(terms.q))
}

impl Conductor {
    /// The number of members that must perform the current step.
    pub(super) fn needed(&self) -> usize {
        match &self.stage {
            Stage::ExpectPrepared { plan, .. } | Stage::ExpectReceipts { plan, .. }
                if self.needs_all =>
            {
                plan.committee().size()
            }
            stage => stage.needed(),
        }
    }

    /// Moves to the next stage if enough answers have arrived, or if no more can arrive.
    pub(super) fn advance(&mut self, now: Millis) {
        if self.outcome().is_some() {
            return;
        }
        if let Stage::ExpectGrace { order, until, .. } = &mut self.stage {
            let grace = u64::from(order.terms().map_or(0, |t| t.grace)) * 1000;
            // The first call starts the grace period, in which clients can learn the new epoch
            // while the old one still answers.
            if now >= *until.get_or_insert(now.plus(grace)) {
                self.next_stage();
            }
            return;
        }
        let answered = self.round.answered();
        let needed = self.needed();
        let open = self.round.open().count();
        // Wait a while for more than a quorum, so that slow members get shares too. Members that
        // were silent before are probably down, so they do not delay each step.
        let patient = self.round.age(now) < self.pace.patience;
        let is_away = |node| self.absent.contains(&node) || self.silent.contains(&node);
        let waited = !patient || self.round.open().all(is_away);
        if waited && self.stage.is_ready(answered, needed, &self.excluded) {
            if !self.stage.is_ready(answered, needed, &self.left_out()) {
                self.readmit_slow_dealers();
            }
            return self.next_stage();
        }
        // Too few are left without the members that call this number used, so believe them.
        if waited && self.round.number_disputed {
            return self.next_number();
        }
        // Choosing other dealers is quicker than waiting for the time limit.
        if self.exclude_slow_dealers(now) {
            return;
        }
        // The step is not complete. An empty arm keeps waiting, up to the time limit below.
        match &mut self.stage {
            // Wait for all answers before failing: a member may report an epoch to finish.
            Stage::ExpectPrepared { plan, answers, certified, refusal, .. }
                if plan.parent().is_none() =>
            {
                if waited && !certified.is_empty() {
                    let certified = std::mem::take(certified);
                    return self.finish(certified);
                }
                if waited
                    && admitted(answers, &self.excluded) + open < needed
                    && let Some(reason) = refusal.take().or_else(|| self.exclusion.take())
                {
                    return self.fail(reason);
                }
            }
            // Only all answers together show which epoch can still be finished.
            Stage::ExpectActives { .. } if !waited => {}
            Stage::ExpectSurvey { .. } | Stage::ExpectBundle { .. } if open > 0 => {}
            Stage::ExpectPrepared { .. } if open > 0 => {}
            // All parties of a reshare have answered, and receivers or dealers are still too few.
            Stage::ExpectPrepared { refusal, .. } => {
                let refusal = refusal.take();
                let step = StepKind::Prepare;
                let too_few = FailReason::TooFew { step, possible: answered, needed };
                let reason = refusal.or_else(|| self.few_shares());
                // With enough receivers and holders, the excluded dealers are what is lacking.
                let reason = reason.or_else(|| self.exclusion.take()).unwrap_or(too_few);
                return self.fail(reason);
            }
            Stage::ExpectStored { .. } if open > 0 => {}
            // The record exists already, so missing reports cannot undo the epoch.
            Stage::ExpectStored { .. } | Stage::ExpectBundle { .. } => return self.next_stage(),
            // Even if every open member answered, the step would miss its quorum.
            _ if answered + open < needed => return self.too_few(answered + open, needed),
            _ => {}
        }
        if self.round.age(now) >= self.pace.give_up {
            self.give_up();
        }
    }

    /// Ends a round that has lasted longer than [`super::Pace::give_up`].
    fn give_up(&mut self) {
        if let Stage::ExpectStored { .. } | Stage::ExpectBundle { .. } = &self.stage
            && self.descent.is_some()
        {
            return self.next_stage(); // the epoch is current; the outcome lists the missing members
        }
        let nodes = self.missed();
        let reason = match &self.stage {
            Stage::ExpectActives { certificate, others, .. }
                if !others.is_empty() && certificate.public.parent.is_none() =>
            {
                FailReason::Undecided { epoch: certificate.public.epoch, nodes }
            }
            _ => FailReason::Silent { step: self.round.step, nodes },
        };
        // A lack of shares can mean a lost key, so it is reported before mere silence.
        let reason = self.withheld_shares().or_else(|| self.few_shares()).unwrap_or(reason);
        self.fail(reason);
    }

    /// Returns a member's refusal if shares lack because members refuse, and the return of the silent
    /// ones would not help. Refusals are unsigned, so one alone never turns an outage into a failure
    /// that schedules take as final.
    fn withheld_shares(&self) -> Option<FailReason> {
        let FailReason::FewShares { holders, needed, silent, .. } = self.few_shares()? else {
            return None;
        };
        let Stage::ExpectPrepared { refusal, .. } = &self.stage else { return None };
        let unheard = self.round.open().count();
        let would_suffice = |more: usize| holders.len() + more >= needed;
        refusal.clone().filter(|_| would_suffice(silent.len() - unheard) && !would_suffice(unheard))
    }

    /// Returns the silent nodes that the step needs. In the prepare step these are the receivers
    /// only, since [`Self::few_shares`] reports a lack of dealers.
    fn missed(&self) -> Vec<NodeIndex> {
        let receives = |n: &NodeIndex| match &self.stage {
            Stage::ExpectPrepared { plan, .. } => plan.committee().member(*n).is_some(),
            _ => true,
        };
        self.round.open().filter(receives).collect()
    }

    /// Returns the reason for failure if too few members offer a share of the parent epoch.
    fn few_shares(&self) -> Option<FailReason> {
        let Stage::ExpectPrepared { plan, answers, .. } = &self.stage else { return None };
        let epoch = plan.parent()?.name().number;
        let needed = plan.least_dealers();
        // Count excluded dealers too: they still hold shares, so the key is not lost.
        let holders: Vec<_> = willing(answers, &BTreeSet::new()).collect();
        let silent = self.round.missing().collect();
        (holders.len() < needed).then_some(FailReason::FewShares { epoch, holders, needed, silent })
    }

    /// Builds the next request from the answers of the completed step.
    fn next_stage(&mut self) {
        // Moving the stage out lets each arm own its answers. Every arm sets a new stage.
        let previous_stage = std::mem::replace(&mut self.stage, Stage::Over(PLACEHOLDER));
        match previous_stage {
            Stage::ExpectSurvey { found, .. } => self.finish_survey(found),
            Stage::ExpectPrepared { plan, answers, keys, .. } => {
                self.send_list(plan, answers, keys)
            }
            Stage::ExpectDealings { plan, list, dealings } => {
                self.send_bundle(plan, *list, dealings)
            }
            Stage::ExpectReceipts { plan, bundle, receipts, .. } => {
                self.skips_grace = plan.is_again() && plan.terms().repeat.is_none();
                // The map yields the receipts by ascending node, as a certificate's encoding needs.
                let receipts = receipts.into_values().collect();
                let certificate = Certificate { public: bundle.public().clone(), receipts };
                self.activate(plan.order().clone(), certificate, By::new(), By::new());
            }
            Stage::ExpectActives { order, certificate, actives, .. } => {
                let record = KeyRecord {
                    order: order.signed().clone(),
                    certificate: *certificate,
                    actives: actives.into_values().collect(),
                };
                match record.certificate.public.parent {
                    // A new key has no earlier epoch that clients could still be using.
                    None => self.store(order, record),
                    Some(_) if self.skips_grace => self.store(order, record),
                    Some(_) => self.grace(order, record),
                }
            }
            Stage::ExpectGrace { order, record, .. } => self.store(order, *record),
            Stage::ExpectStored { order, record, reports } => {
                self.finish_retire(order, record, reports)
            }
            Stage::ExpectBundle { order, record, reports } => {
                self.resend_bundle(order, record, reports)
            }
            // Repeat the retire step, which activates the shares that late members just received.
            Stage::ExpectLate { order, record, reports } => self.store_with(order, record, reports),
            over @ Stage::Over(_) => self.stage = over,
        }
    }

    /// Chooses the dealers and sends them the prepare list.
    fn send_list(&mut self, plan: Plan, answers: By<PrepareAnswer>, keys: Vec<ReceivingKey>) {
        // In a reshare, more than `t` dealers would only add work for every receiver. But nothing
        // proves a wrong copy of a seat's secrets, so there every holder sends one.
        let is_hybrid = plan.terms().scheme().is_hybrid();
        let is_genesis = plan.terms().is_genesis();
        let most = if is_hybrid || is_genesis { usize::MAX } else { plan.least_dealers() };
        let dealers: Vec<_> = match plan.owner() {
            Some(_) => vec![NodeIndex::OWNER],
            None => willing(&answers, &self.left_out()).take(most).collect(),
        };
        // Nodes refuse a list with the answer of a node that neither deals nor receives. In a genesis
        // only dealers receive.
        let takes_part = |a: &PrepareAnswer| {
            (!is_genesis && plan.committee().member(a.node).is_some()) || dealers.contains(&a.node)
        };
        let answers: Vec<_> = answers.into_values().filter(takes_part).collect();
        match PrepareList::verify(&plan, answers.clone(), dealers.clone()) {
            Ok(list) => {
                let request = DealRequest { subject: subject(&plan), answers, dealers };
                let number = plan.number();
                let stage =
                    Stage::ExpectDealings { plan, list: Box::new(list), dealings: By::new() };
                if is_hybrid {
                    let request = Keyed { message: request.to_bytes(), keys };
                    return self.begin(StepKind::Deal, number, &request, stage);
                }
                self.begin(StepKind::Deal, number, &request, stage);
            }
            // Each answer was verified on arrival, so the list can only be too short.
            Err(_) => self.fail(FailReason::TooFew {
                step: StepKind::Prepare,
                possible: answers.len(),
                needed: plan.committee().size(),
            }),
        }
    }

    /// Combines the dealings and sends the bundle to all receivers.
    fn send_bundle(&mut self, plan: Plan, list: PrepareList, dealings: By<Dealt>) {
        let (signed, verified): (Vec<_>, Vec<_>) = dealings.into_values().unzip();
        match Bundle::from_verified(&plan, &list, &signed, verified) {
            Ok(bundle) if self.is_another(bundle.public()) => {
                // A member that accepted a share from this bundle could never get one from the
                // certified bundle.
                let epoch = bundle.public().epoch;
                self.fail(FailReason::Changed { epoch });
            }
            Ok(bundle) => {
                let request = ReceiveRequest {
                    subject: subject(&plan),
                    answers: list.answers().to_vec(),
                    bundle: signed,
                    parent: plan.parent().map(|p| Box::new(p.record().clone())),
                };
                // Keep the bundle for members that report no share in the retire step.
                self.bundle = Some(Box::new(request.clone()));
                let number = plan.number();
                let stage = Stage::ExpectReceipts {
                    plan,
                    request: Box::new(request.clone()),
                    bundle: Box::new(bundle),
                    receipts: By::new(),
                    elsewhere: false,
                };
                self.begin(StepKind::Receive, number, &request, stage);
            }
            // Each dealing was verified on arrival, so all dealers must have colluded.
            Err(_) => self.fail(FailReason::TooFew {
                step: StepKind::Deal,
                possible: 0,
                needed: plan.committee().size(),
            }),
        }
    }

    /// Returns whether a repeated genesis attempt gave another bundle than the certified one,
    /// because a member changed its answer.
    fn is_another(&self, public: &EpochPublic) -> bool {
        let again = self.revisited.iter().find(|e| e.number == public.epoch.number);
        public.parent.is_none() && again.is_some_and(|e| *e != public.epoch)
    }

    /// Asks all members to serve a certified epoch.
    pub(super) fn activate(
        &mut self,
        order: VerifiedOrder,
        certificate: Certificate,
        actives: By<NodeSignature>,
        others: By<Signed>,
    ) {
        let request =
            ActivateRequest { order: order.signed().clone(), certificate: certificate.clone() };
        let number = certificate.public.epoch.number;
        let (signers, out): (Vec<_>, Vec<_>) =
            (actives.keys().copied().collect(), others.keys().copied().collect());
        let certificate = Box::new(certificate);
        let stage = Stage::ExpectActives { order, certificate, actives, others, shareless: false };
        self.begin(StepKind::Activate, number, &request, stage);
        // Members whose signatures are already known need not be asked.
        signers.into_iter().for_each(|n| self.round.done(n));
        out.into_iter().for_each(|n| self.round.out(n));
    }

    /// Asks all parties to store the epoch's record and erase superseded shares.
    pub(super) fn store(&mut self, order: VerifiedOrder, record: KeyRecord) {
        let reports = Reports::awaited(&record, self.descent.as_deref());
        self.store_with(order, Box::new(record), reports);
    }

    pub(super) fn store_with(
        &mut self,
        order: VerifiedOrder,
        record: Box<KeyRecord>,
        reports: Reports,
    ) {
        // A new member may have missed every earlier step, and may not know the key at all.
        let birth = self.descent.as_ref().map(|d| d.birth.clone());
        let request = RetireRequest { record: (*record).clone(), birth };
        let number = record.certificate.public.epoch.number;
        let serving: Vec<_> = reports.serving.iter().copied().collect();
        let stage = Stage::ExpectStored { order, record, reports };
        self.begin(StepKind::Retire, number, &request, stage);
        // When the step is repeated for late members, those that already serve are not asked.
        serving.into_iter().for_each(|n| self.round.done(n));
    }

    /// Handles a step that can no longer get enough answers.
    fn too_few(&mut self, possible: usize, needed: usize) {
        let step = self.round.step;
        match &self.stage {
            // This epoch may never be finished. Skip it, and find out which one is current.
            Stage::ExpectActives { certificate, .. } if certificate.public.parent.is_some() => {
                self.revisited.insert(certificate.public.epoch);
                self.survey();
            }
            // Members hold another bundle under this number, but the next number may be free.
            Stage::ExpectReceipts { elsewhere: true, .. } => self.next_number(),
            Stage::ExpectActives { .. } => self.split(possible, needed),
            _ => {
                // A member's refusal helps operators more than a count: it may name a newer order.
                let refusal = self.round.refusal.take();
                self.fail(refusal.unwrap_or(FailReason::TooFew { step, possible, needed }));
            }
        }
    }
}

pub(super) fn subject(plan: &Plan) -> Subject {
    Subject { key: plan.terms().name.clone(), version: plan.version(), number: plan.number() }
}

/// A placeholder while the stage is being replaced.
const PLACEHOLDER: Outcome =
    Outcome::Failed { reason: FailReason::NumbersUsed, culprits: Vec::new(), burnt: false };
