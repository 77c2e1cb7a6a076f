//! Verifies one answer, and keeps it or blames its node.

use super::{Blame, Conductor, Culprit, FailReason, stage::Stage};
use crate::{
    ActivateAnswer, BundleFault, PrepareReply, ReceiveAnswer, RetireAnswer, SignedComplaint,
    SignedDealing, StepKind,
    bundle::{judge, verify_dealing},
    layer::receiving::Keyed,
    prepare_list::verify_answer,
};
use quorate_crypto::complaint::Verdict;
use quorate_types::{EpochPublic, Format, KeyRecord, NodeIndex, VerifiedOrder};

/// The most numbers that a conductor gives up on one member's report. The report is unproven, and a
/// liar could otherwise use up the order that removes it.
const NUMBERS_ON_TRUST: u32 = 8;

/// The meaning of a valid answer for the conductor.
pub(super) enum Taken {
    /// The answer counts towards the step.
    Done,
    /// The answer is honest, but does not count.
    Out,
    /// The member has used this number, and erased the attempt's secrets.
    Erased,
    /// The key version already exists.
    Born(Box<VerifiedOrder>, Box<KeyRecord>),
    /// A higher epoch is current.
    Past(Box<KeyRecord>),
    /// A receiver has proven that this dealer cheated it.
    Cheated(NodeIndex),
}

impl Conductor {
    /// Takes a member's answer to the current round.
    pub(super) fn take(&mut self, node: NodeIndex, bytes: &[u8]) {
        let verdict = match &mut self.stage {
            Stage::ExpectSurvey { .. } => self.take_survey(node, bytes),
            Stage::ExpectPrepared { .. } => self.take_prepare_reply(node, bytes),
            Stage::ExpectDealings { .. } => self.take_dealing(node, bytes),
            Stage::ExpectReceipts { .. } => self.take_receipt(node, bytes),
            Stage::ExpectActives { .. } => self.take_active(node, bytes),
            Stage::ExpectStored { .. } => self.take_retire_answer(node, bytes),
            Stage::ExpectBundle { .. } => self.take_bundle(bytes),
            Stage::ExpectLate { .. } => Ok(Taken::Done), // the retire step will show the result
            Stage::ExpectGrace { .. } | Stage::Over(_) => return,
        };
        match verdict {
            Ok(Taken::Done) => self.round.done(node),
            Ok(Taken::Out) => self.round.out(node),
            Ok(Taken::Erased) => self.number_used(node),
            // The version exists, so skip to the last step and bring its record to all members.
            Ok(Taken::Born(order, record)) => self.store(*order, *record),
            Ok(Taken::Past(record)) => self.overtaken(*record),
            // The bundle contains the bad dealing, so the whole attempt ends.
            Ok(Taken::Cheated(dealer)) => {
                let culprit = self.blame(dealer, Blame::BadValue { receiver: node }, bytes);
                self.without_dealer(dealer, FailReason::Culprit(Box::new(culprit)));
            }
            Err(blame) => {
                let culprit = self.blame(node, blame, bytes);
                self.out(node, FailReason::Culprit(Box::new(culprit)));
            }
        }
    }

    /// Handles a member's refusal of the current step.
    pub(super) fn refused(&mut self, node: NodeIndex, code: u16, message: String) {
        let step = self.round.step;
        let reason = FailReason::Refused { node, step, code, message };
        // Keep the first refusal as the explanation, in case the round ends without a quorum.
        self.round.refusal.get_or_insert_with(|| reason.clone());
        self.out(node, reason);
    }

    /// Continues without a member if possible.
    fn out(&mut self, node: NodeIndex, reason: FailReason) {
        self.round.out(node);
        match &mut self.stage {
            // Do not fail yet: another member may still report an epoch that can be finished.
            Stage::ExpectPrepared { refusal, .. } => {
                refusal.get_or_insert(reason);
            }
            Stage::ExpectDealings { .. } => self.without_dealer(node, reason),
            // The other steps do not need every member. `advance` notices if too few are left.
            _ => {}
        }
    }

    /// Handles a member that has used this epoch number for another attempt.
    pub(super) fn number_used(&mut self, node: NodeIndex) {
        let reports = self.reported_used.entry(node).or_default();
        *reports += 1;
        // A birth that needs every member has no choice but to believe each.
        let is_doubted = *reports > NUMBERS_ON_TRUST && self.can_spare_members();
        match &mut self.stage {
            // `advance` takes the next number if the others cannot do without this member.
            Stage::ExpectPrepared { .. } if is_doubted => {
                self.round.number_disputed = true;
                self.round.out(node);
            }
            Stage::ExpectDealings { .. } if is_doubted => {
                self.excluded.insert(node);
                self.next_number();
            }
            // This attempt has made no share yet, so abandoning it costs only a number.
            Stage::ExpectPrepared { .. } | Stage::ExpectDealings { .. } => self.next_number(),
            // The other members may still give `q` receipts, so keep the attempt for now.
            Stage::ExpectReceipts { elsewhere, .. } => {
                *elsewhere = true;
                self.round.out(node);
            }
            _ => self.round.out(node),
        }
    }

    fn blame(&mut self, node: NodeIndex, blame: Blame, answer: &[u8]) -> Culprit {
        // Request and answer together are the evidence that others need to judge the case.
        let request = self.round.request.clone();
        let culprit = Culprit { node, blame, request, answer: answer.to_vec() };
        self.culprits.push(culprit.clone());
        culprit
    }

    fn take_prepare_reply(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let Stage::ExpectPrepared { plan, answers, keys, certified, .. } = &mut self.stage else {
            return Ok(Taken::Out);
        };
        let step = StepKind::Prepare;
        let same_key = |public: &EpochPublic| {
            (&public.key, public.version) == (plan.terms().name, plan.terms().version)
        };
        let (reply, mut enclosed) = Keyed::open(bytes).map_err(|e| bad_answer(step, e))?;
        match reply {
            PrepareReply::Prepared(answer) => {
                // A valid signature is not enough: a node could replay another's answer.
                if answer.node != node {
                    return Err(bad_answer(step, "it is another node's"));
                }
                // Verify now, while the sender is known. Later, one bad answer would void the list.
                verify_answer(plan, &answer).map_err(|e| bad_answer(step, e))?;
                if plan.terms().scheme().is_hybrid() {
                    // A node that has erased this attempt repeats its answer without the key.
                    let Some(key) = enclosed.pop() else { return Ok(Taken::Erased) };
                    if key.verify(plan, &answer).is_none() {
                        return Err(bad_answer(
                            step,
                            "its receiving key is invalid, or not signed",
                        ));
                    }
                    keys.push(key);
                }
                answers.insert(node, answer);
                Ok(Taken::Done)
            }
            PrepareReply::Past(record) => {
                self.verify_newer_epoch(&record).map_err(|e| bad_answer(step, e))
            }
            PrepareReply::Certified(_) | PrepareReply::Born(_) if plan.parent().is_some() => {
                Err(bad_answer(step, "it is valid only in a genesis"))
            }
            PrepareReply::Certified(c) => {
                let order = c.verify(&self.cluster).map_err(|e| bad_answer(step, e))?;
                if !same_key(&c.certificate.public) || c.active.node != node {
                    return Err(bad_answer(step, "it is about another key or node"));
                }
                // This member joins no new genesis. `advance` tries to finish its epoch instead.
                certified.insert(node, (order, *c));
                Ok(Taken::Out)
            }
            PrepareReply::Born(record) => {
                let key = record.verify(&self.cluster).map_err(|e| bad_answer(step, e))?;
                // A valid record of any other key must not end this ceremony as a success.
                if !same_key(key.public()) {
                    return Err(bad_answer(step, "it is about another key"));
                }
                Ok(Taken::Born(Box::new(key.order().clone()), record))
            }
        }
    }

    fn take_dealing(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let Stage::ExpectDealings { plan, list, dealings } = &mut self.stage else {
            return Ok(Taken::Out);
        };
        let step = StepKind::Deal;
        let dealing = SignedDealing::from_bytes(bytes).map_err(|e| bad_answer(step, e))?;
        // A copy of another dealer's dealing would verify, but not fill this dealer's place.
        if dealing.dealer != node {
            return Err(bad_answer(step, "it is another node's"));
        }
        match verify_dealing(plan, list, &dealing) {
            Ok(verified) => {
                dealings.insert(node, (dealing, verified));
                Ok(Taken::Done)
            }
            // Only a signed dealing is evidence that others can check.
            Err(BundleFault::Lie { lie, .. }) => Err(Blame::Dealing(lie)),
            Err(other) => Err(bad_answer(step, other)),
        }
    }

    fn take_receipt(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let Stage::ExpectReceipts { bundle, receipts, .. } = &mut self.stage else {
            return Ok(Taken::Out);
        };
        let step = StepKind::Receive;
        match ReceiveAnswer::from_bytes(bytes).map_err(|e| bad_answer(step, e))? {
            ReceiveAnswer::Receipt(receipt) => {
                let public = bundle.public();
                let signature = receipt.signature;
                // The conductor has computed the epoch from the same bundle. Receipts make a
                // certificate only if all cover the same values.
                if receipt.public != *public {
                    return Err(bad_answer(step, "the receipt is for another epoch"));
                }
                if signature.node != node || !public.verifies_receipt(&signature) {
                    return Err(bad_answer(step, "the receipt is not signed by this node"));
                }
                receipts.insert(node, signature);
                Ok(Taken::Done)
            }
            ReceiveAnswer::Complaint(complaint) => self.complaint(node, &complaint),
        }
    }

    fn complaint(&self, node: NodeIndex, complaint: &SignedComplaint) -> Result<Taken, Blame> {
        let Stage::ExpectReceipts { plan, request, .. } = &self.stage else {
            return Ok(Taken::Out);
        };
        // A valid complaint convicts one of the two: the dealer, or the node that raised it.
        match judge(plan, request, node, complaint) {
            Ok(Verdict::DealerLied) => Ok(Taken::Cheated(complaint.dealer)),
            Ok(Verdict::ReceiverLied) => Err(Blame::FalseComplaint { dealer: complaint.dealer }),
            Err(e) => Err(bad_answer(StepKind::Receive, e)),
        }
    }

    fn take_active(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let Stage::ExpectActives { certificate, actives, others, shareless, .. } = &mut self.stage
        else {
            return Ok(Taken::Out);
        };
        let step = StepKind::Activate;
        let public = &certificate.public;
        match ActivateAnswer::from_bytes(bytes).map_err(|e| bad_answer(step, e))? {
            ActivateAnswer::Active(signature) => {
                if signature.node != node || !public.verifies_active(&signature) {
                    return Err(bad_answer(step, "the active signature is not this node's"));
                }
                actives.insert(node, signature);
                Ok(Taken::Done)
            }
            ActivateAnswer::Noted => {
                // `split` may then repeat the attempt, which gives this member its share.
                *shareless = true;
                Ok(Taken::Out)
            }
            // In a reshare this variant carries the record of a newer epoch, not of the first one.
            ActivateAnswer::Born(record) if public.parent.is_some() => {
                self.verify_newer_epoch(&record).map_err(|e| bad_answer(step, e))
            }
            ActivateAnswer::Born(record) => {
                // The version exists already, if this record verifies and is about it.
                let key = record.verify(&self.cluster).map_err(|e| bad_answer(step, e))?;
                let born = key.public();
                if (&born.key, born.version) != (&public.key, public.version) {
                    return Err(bad_answer(step, "it is about another key"));
                }
                Ok(Taken::Born(Box::new(key.order().clone()), record))
            }
            ActivateAnswer::Other(certified) => {
                let order = certified.verify(&self.cluster).map_err(|e| bad_answer(step, e))?;
                // A bare claim would let one liar make the conductor give up the version.
                let certified_epoch = &certified.certificate.public;
                if (&certified_epoch.key, certified_epoch.version) != (&public.key, public.version)
                    || certified_epoch == public
                    || certified.active.node != node
                {
                    return Err(bad_answer(step, "it does not show another epoch signed active"));
                }
                others.insert(node, (order, *certified));
                Ok(Taken::Out)
            }
        }
    }

    fn take_retire_answer(&mut self, node: NodeIndex, bytes: &[u8]) -> Result<Taken, Blame> {
        let Stage::ExpectStored { record, reports, .. } = &mut self.stage else {
            return Ok(Taken::Out);
        };
        let step = StepKind::Retire;
        let public = &record.certificate.public;
        let answer = RetireAnswer::from_bytes(bytes).map_err(|e| bad_answer(step, e))?;
        // The node may be leaving, and then only the parent's committee has its identity.
        let identity = reports.identity(public, node);
        if answer.node == node && identity.is_some_and(|i| answer.verifies(public, &i)) {
            reports.take(public, &answer);
            Ok(Taken::Done)
        } else {
            Err(bad_answer(step, "the report is not signed by this node"))
        }
    }
}

/// Blames a member for an answer that breaks a rule.
pub(super) fn bad_answer(step: StepKind, rule: impl ToString) -> Blame {
    Blame::Answer { step, rule: rule.to_string() }
}
