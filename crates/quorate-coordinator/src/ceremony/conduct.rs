//! Drives a [`Conductor`]: sends its messages to the nodes and passes it their answers. This module
//! supplies only network and clock; quorate-ceremony makes all decisions.

use super::Ceremonies;
use crate::{
    ceremony::{
        births::BirthGate,
        imports,
        progress::{Reporter, count},
        refusals::Refusals,
    },
    clock::millis,
    key::records::Known,
    nodes::postman::StepAnswer,
    timing,
};
use quorate_ceremony::{
    Conductor, Culprit, Descent, FailReason, Failure, Outcome, Pace, Progress, Send, StepKind,
    Ticket,
    fault::{AWAITS_POLICY, CHAIN, ROSTER},
};
use quorate_host::sync::lock;
use quorate_rpc::{
    Deadline, Fault, FaultKind,
    v1::{self, OrderProgress},
};
use quorate_types::{
    Format, Hash, ImportKey, KeyName, KeyRecord, KeyVersion, Millis, NodeIndex, SignedOrder,
    VerifiedKey, VerifiedOrder, absence,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

impl Ceremonies {
    /// Conducts the genesis, import or reshare that `order` asks for. If the future is dropped or
    /// the process crashes, submitting the same order again finishes the ceremony.
    pub(crate) async fn conduct(
        &self,
        order: &VerifiedOrder,
        earlier: Vec<SignedOrder>,
        deadline: Deadline,
        report: &Reporter,
    ) -> Result<OrderProgress, Fault> {
        let mut refusals = Refusals::default();
        let mut outcome = self.run(order, earlier.clone(), deadline, report, &mut refusals).await?;
        // A dealer whose policy a member cannot get counts as silent, so that it blocks no move.
        if matches!(outcome, Outcome::Failed { .. }) && !lock(&refusals.unmatched).is_empty() {
            outcome = self.run(order, earlier, deadline, report, &mut refusals).await?;
        }
        let ended = self.ended(order, &outcome, &refusals);
        // A new key is usually tried at once. In a wave, the next share would void the pairs again.
        if let Outcome::Born { record, .. } = &outcome
            && record.certificate.public.suite.curve().is_some()
            && !self.nodes.postman.is_busy()
        {
            let patience = timing::PAIRING_WAIT.min(deadline.remaining() / 2);
            let _ = timeout(patience, self.nodes.pairs.next_round()).await;
        }
        ended
    }

    async fn run(
        &self,
        order: &VerifiedOrder,
        earlier: Vec<SignedOrder>,
        deadline: Deadline,
        report: &Reporter,
        refusals: &mut Refusals,
    ) -> Result<Outcome, Fault> {
        let cluster = self.nodes.cluster();
        let pace = self.pace(deadline);
        // A genesis or an import starts from nothing. A reshare needs the epoch that it continues.
        let conductor = match order.reshare() {
            None => {
                let first = order.terms().map_or(1, |terms| terms.first_number);
                Conductor::starting_at(cluster, order.clone(), earlier, first, pace)
            }
            Some(to) => {
                let descent = self.descent(&to.name, to.version, deadline).await?;
                Conductor::reshare(cluster, order.clone(), earlier, descent, pace)
            }
        };
        let mut conductor = conductor.map_err(|e| Fault::invalid(e.to_string()))?;
        self.drive(&mut conductor, order, deadline, report, refusals).await
    }

    /// Conducts the next reshare of a schedule.
    pub(crate) async fn conduct_reshare(
        &self,
        order: &VerifiedOrder,
        key: &KeyName,
        version: KeyVersion,
        deadline: Deadline,
    ) -> Result<(), ScheduleFailure> {
        let descent = self.descent(key, version, deadline).await.map_err(ScheduleFailure::new)?;
        let conductor =
            Conductor::again(self.nodes.cluster(), order.clone(), descent, self.pace(deadline));
        self.move_unattended(conductor.map_err(ScheduleFailure::new)?, order, deadline).await
    }

    /// Conducts the refresh that gives shares to the members that have missed a birth.
    pub(crate) async fn conduct_completion(
        &self,
        birth: &VerifiedKey,
        deadline: Deadline,
    ) -> Result<(), ScheduleFailure> {
        let conductor = Conductor::completion(self.nodes.cluster(), birth, self.pace(deadline));
        self.move_unattended(conductor.map_err(ScheduleFailure::new)?, birth.order(), deadline)
            .await
    }

    async fn move_unattended(
        &self,
        mut conductor: Conductor,
        order: &VerifiedOrder,
        deadline: Deadline,
    ) -> Result<(), ScheduleFailure> {
        let mut refusals = Refusals::default();
        // No operator waits, so progress goes nowhere.
        let nobody = &Reporter::nobody();
        let outcome = self.drive(&mut conductor, order, deadline, nobody, &mut refusals).await;
        match outcome.map_err(ScheduleFailure::new)? {
            Outcome::Moved { record, .. } => {
                self.keep_newest(&record);
                Ok(())
            }
            Outcome::Failed { reason, burnt, .. } => {
                Err(ScheduleFailure::from_reason(reason, burnt, &refusals, order))
            }
            Outcome::Born { .. } => Err(ScheduleFailure::new("a reshare creates no key")),
        }
    }

    /// Conducts the genesis of one version under a rotation schedule.
    pub(crate) async fn conduct_rotation(
        &self,
        order: &VerifiedOrder,
        version: KeyVersion,
        deadline: Deadline,
    ) -> Result<(), ScheduleFailure> {
        let first = order.rotation().map_or(1, |rotate| rotate.create.first_number);
        // Nodes that were away need the earlier orders of the chain.
        let earlier = if order.order().predecessor == Hash::default() {
            Vec::new()
        } else {
            self.orders.earlier(order, deadline).await
        };
        let mut conductor = Conductor::birth(
            self.nodes.cluster(),
            order.clone(),
            version,
            earlier,
            first,
            self.pace(deadline),
        )
        .map_err(ScheduleFailure::new)?;
        let mut refusals = Refusals::default();
        let nobody = &Reporter::nobody();
        let outcome = self.drive(&mut conductor, order, deadline, nobody, &mut refusals).await;
        match outcome.map_err(ScheduleFailure::new)? {
            // A version from another order counts too: operators may have rotated the key by hand.
            Outcome::Born { record, .. } => {
                self.keep(&record);
                Ok(())
            }
            Outcome::Failed { reason, burnt, .. } => {
                Err(ScheduleFailure::from_reason(reason, burnt, &refusals, order))
            }
            Outcome::Moved { .. } => Err(ScheduleFailure::new("a genesis moves no shares")),
        }
    }

    /// Returns the records from which a reshare starts. They only need to be recent, because the
    /// conductor asks their members for newer epochs.
    async fn descent(
        &self,
        key: &KeyName,
        version: KeyVersion,
        deadline: Deadline,
    ) -> Result<Descent, Fault> {
        let known = match self.directory.records.recent(key, version.get(), timing::MAX_RECORD_AGE)
        {
            Some(known) => known,
            None => self.directory.fresh_record(key, version.get(), deadline).await?,
        };
        Ok(Descent {
            birth: known.birth.record().clone(),
            newest: known.newest.as_ref().map(|e| e.record().clone()),
        })
    }

    /// Carries messages until the conductor is done.
    async fn drive(
        &self,
        conductor: &mut Conductor,
        order: &VerifiedOrder,
        deadline: Deadline,
        report: &Reporter,
        refusals: &mut Refusals,
    ) -> Result<Outcome, Fault> {
        // The postman counts running ceremonies, to decide whether a batch should wait for more.
        let _under_way = self.nodes.postman.ceremony();
        // The order's grace period is planned waiting, so it does not count against the deadline.
        let grace = order.terms().map_or(0, |terms| u64::from(terms.grace));
        let deadline = Deadline::after(deadline.remaining() + Duration::from_secs(grace));
        // Returning drops this set, which cancels the calls that are still open.
        let mut under_way: JoinSet<(Ticket, StepAnswer)> = JoinSet::new();
        let mut reported: Option<Progress> = None;
        let mut reported_at = Instant::now();
        let mut gate = BirthGate::new(self, order);
        let mut silence = self.silence(self.pace(deadline).patience);
        let records = &self.directory.records;
        let before = order.reshare().and_then(|to| records.cached(&to.name, to.version.get()));
        loop {
            conductor.expect_silence(silence.parties());
            // The conductor gets monotonic time, so a jump of the wall clock ends no step early.
            for send in conductor.poll(gate.now()) {
                gate.pass(&send, deadline).await?;
                silence.note_request(send.ticket.node);
                // The owner of an imported key has no port, and is reached through the progress
                // stream.
                match order.import().filter(|_| send.ticket.node == NodeIndex::OWNER) {
                    Some(import) => {
                        let answer = self.ask_owner(&send, order.hash(), import, deadline, report);
                        under_way.spawn(answer.await);
                    }
                    None => drop(under_way.spawn(self.carry(send, deadline, &refusals.unmatched))),
                }
            }
            if let Some(outcome) = conductor.outcome() {
                self.remember(&silence);
                // The nodes' stores have changed, so their peers should see their progress.
                self.nodes.moved.notify_one();
                if let (Some(before), Outcome::Moved { record, .. }) = (&before, outcome) {
                    self.catch_up.inform_outsiders(before.public(), record);
                }
                for Culprit { node, blame, .. } in culprits_of(outcome) {
                    let order = order.hash();
                    tracing::warn!(%order, %node, %blame, "a node broke a ceremony's rules");
                }
                return Ok(outcome.clone());
            }
            let progress = conductor.progress();
            // Thirty messages for each of many keys would cost more than verifying the answers.
            let is_muted =
                self.nodes.postman.is_busy() && reported_at.elapsed() < timing::BUSY_INTERVAL;
            if !is_muted && reported.as_ref() != Some(&progress) {
                let Progress { step, number, done, of, .. } = &progress;
                tracing::debug!(order = %order.hash().short(), %step, number, done, of, "conducts");
                report.step(describe(&progress));
                reported = Some(progress);
                reported_at = Instant::now();
            }
            if deadline.remaining().is_zero() {
                return Err(out_of_time(&conductor.progress()));
            }
            // Wait one tick at most, so that the conductor notices its time limits without an
            // answer.
            match timeout(timing::CONDUCTOR_TICK, under_way.join_next()).await {
                Ok(Some(Ok((ticket, answer)))) => {
                    refusals.note(ticket.node, &answer);
                    self.note_gap(ticket.node, &answer);
                    silence.note_answer(ticket.node, &answer);
                    conductor.expect_silence(silence.parties());
                    deliver(conductor, &ticket, answer, gate.now());
                }
                // A call that panicked counts as lost: the conductor asks again.
                Ok(Some(Err(_))) | Err(_) => {}
                // With no call under way, `join_next` returns at once and the loop would spin.
                Ok(None) => tokio::time::sleep(timing::CONDUCTOR_TICK).await,
            }
        }
    }

    /// Requests a visit to a member that lacks orders or a roster, so that it can take part in the
    /// next ceremony.
    fn note_gap(&self, node: NodeIndex, answer: &StepAnswer) {
        if let StepAnswer::Fault { code: CHAIN | ROSTER, message } = answer
            && self.nodes.away().insert(node)
        {
            tracing::warn!(%node, message, "a member is left out of a ceremony");
            self.nodes.request_visits([node]);
        }
    }

    fn pace(&self, deadline: Deadline) -> Pace {
        let patience = millis(self.step_patience);
        Pace {
            patience: patience.min(Pace::default().patience),
            give_up: patience.min(millis(deadline.remaining())),
            ..Pace::default()
        }
    }

    fn carry(
        &self,
        send: Send,
        deadline: Deadline,
        unmatched: &Arc<Mutex<BTreeSet<NodeIndex>>>,
    ) -> impl Future<Output = (Ticket, StepAnswer)> + use<> {
        // The future owns all it needs (`use<>`), so it can outlive this borrow.
        let postman = self.nodes.postman.clone();
        let catch_up = Arc::clone(&self.catch_up);
        let unmatched = Arc::clone(unmatched);
        async move {
            let Send { ticket, request } = send;
            if ticket.step == StepKind::Deal && lock(&unmatched).contains(&ticket.node) {
                let fault = Fault::unavailable("members cannot get the policy that it states");
                return (ticket, StepAnswer::Unreachable(fault));
            }
            if ticket.step == StepKind::Receive {
                catch_up.brief(ticket.node, deadline).await;
            }
            let deadline = deadline.within(timing::STEP_CALL_TIMEOUT);
            let send = || postman.send(ticket.node, ticket.step, request.to_vec(), deadline);
            let answer = send().await;
            if !matches!(answer, StepAnswer::Fault { code: AWAITS_POLICY, .. }) {
                return (ticket, answer);
            }
            let dealers = catch_up.hand_over(ticket.node, &request, deadline).await;
            let Some((_, fault)) = dealers.first() else { return (ticket, send().await) };
            // The member has missed orders, or the dealer holds some that do not spread.
            let answer = StepAnswer::Fault { code: CHAIN, message: fault.message.clone() };
            if let [(dealer, _)] = dealers[..] {
                lock(&unmatched).insert(dealer);
            }
            (ticket, answer)
        }
    }

    /// Asks the owner of an imported key to deal. The request travels in the order's progress
    /// stream, which the owner reads.
    async fn ask_owner(
        &self,
        send: &Send,
        order: Hash,
        import: &ImportKey,
        deadline: Deadline,
        report: &Reporter,
    ) -> impl Future<Output = (Ticket, StepAnswer)> + use<> {
        let ticket = send.ticket;
        let deadline = deadline.within(timing::STEP_CALL_TIMEOUT);
        // Register first: the dealing may arrive as soon as the request is sent.
        let dealing = self.imports.expect(order, ticket.number, import.dealer);
        let request = OrderProgress {
            step: ticket.step.as_str().to_owned(),
            of: 1,
            number: ticket.number,
            deal: send.request.to_vec(),
            message: "the key's owner deals it".into(),
            ..OrderProgress::default()
        };
        let was_sent = report.ask(request, deadline).await;
        // The request is sent by now. The returned future only waits for the dealing.
        async move {
            if was_sent {
                (ticket, imports::dealt(dealing, deadline).await)
            } else {
                (ticket, imports::no_owner())
            }
        }
    }

    /// Caches the new record, if there is one, and returns the final progress message.
    fn ended(
        &self,
        order: &VerifiedOrder,
        outcome: &Outcome,
        refusals: &Refusals,
    ) -> Result<OrderProgress, Fault> {
        match outcome {
            Outcome::Born { record, as_ordered: true, absent, culprits } => {
                let awaited = self.keep(record);
                let roster = self.nodes.cluster();
                Ok(OrderProgress {
                    step: "done".into(),
                    done: count(record.actives.len()),
                    of: count(record.certificate.public.committee.size()),
                    waiting_for: indices(absent.iter().copied()),
                    message: refusals.describe_birth(absent, &awaited, roster.roster()),
                    record: record.to_bytes(),
                    number: record.certificate.public.epoch.number,
                    ..blamed(culprits)
                })
            }
            // The existing key may have another committee or other grants, so this is no success.
            Outcome::Born { .. } => Err(Fault::new(
                FaultKind::AlreadyExists,
                "an earlier order has created the key; this one changed nothing. If a seal has put \
                 that version aside, adopt it (`quorate cluster seal`) or rotate with --past-failed",
            )),
            Outcome::Moved { record, absent, unerased, culprits } => {
                self.keep_newest(record);
                let public = &record.certificate.public;
                let size = public.committee.size();
                Ok(OrderProgress {
                    step: "done".into(),
                    done: count(size - absent.len()),
                    of: count(size),
                    waiting_for: indices(absent.iter().copied()),
                    unerased: indices(unerased.iter().copied()),
                    message: refusals.quote_absent(absent),
                    record: record.to_bytes(),
                    number: public.epoch.number,
                    ..blamed(culprits)
                })
            }
            // A holder's programs must tell an outage from a refusal, and cannot change the order.
            Outcome::Failed {
                reason: reason @ (FailReason::Silent { .. } | FailReason::Undecided { .. }),
                ..
            } if order.is_mandated() => {
                let cluster = self.nodes.cluster();
                Err(Fault::unavailable(refusals.explain_to_operator(
                    reason,
                    order,
                    cluster.roster(),
                )))
            }
            // A failed ceremony is a progress message too, so that it can name its culprits.
            Outcome::Failed { reason, culprits, .. } => Ok(OrderProgress {
                step: "failed".into(),
                message: refusals.explain_to_operator(reason, order, self.nodes.cluster().roster()),
                waiting_for: silent_nodes(reason),
                ..blamed(culprits)
            }),
        }
    }

    /// Nodes drop their pairs when they get a share for ECDSA.
    fn request_pairs(&self, record: &KeyRecord) {
        if record.certificate.public.suite.curve().is_some() {
            self.nodes.pairs.changed.notify_one();
        }
    }

    /// Caches a birth, and returns the members that await its completion.
    fn keep(&self, record: &KeyRecord) -> Vec<NodeIndex> {
        self.request_pairs(record);
        // The conductor has verified the record already, but the cache takes only verified types.
        let Ok(birth) = record.verify(&self.nodes.cluster()) else { return Vec::new() };
        let (public, awaited) = (&record.certificate.public, absence::awaited(birth.epoch()));
        tracing::info!(key = %public.key, "a key was created");
        self.directory.records.keep(Known { birth, newest: None, exports: BTreeMap::new() });
        if !awaited.is_empty() {
            self.nodes.gaps.note_birth((public.key.clone(), public.version));
        }
        awaited
    }

    fn keep_newest(&self, record: &KeyRecord) {
        self.request_pairs(record);
        let public = &record.certificate.public;
        tracing::info!(key = %public.key, epoch = public.epoch.number, "shares have moved");
        // An entry needs the birth certificate. If none is cached, the next use fetches both.
        let known = self.directory.records.cached(&public.key, public.version.get());
        if let (Some(known), Ok(newest)) = (known, record.verify_epoch(&self.nodes.cluster()))
            && known.birth.has(&newest)
        {
            let birth = known.birth.clone();
            let exports = known.exports.clone();
            self.directory.records.keep(Known { birth, newest: Some(newest), exports });
        }
    }
}

const fn culprits_of(outcome: &Outcome) -> &Vec<Culprit> {
    match outcome {
        Outcome::Born { culprits, .. }
        | Outcome::Moved { culprits, .. }
        | Outcome::Failed { culprits, .. } => culprits,
    }
}

/// Lists the nodes that broke the rules and their offences, even if the ceremony succeeded.
fn blamed(culprits: &[Culprit]) -> OrderProgress {
    // The owner of an imported key is no node, so it gets no entry here.
    let blames = culprits.iter().filter(|c| c.node != NodeIndex::OWNER).map(|culprit| v1::Blame {
        node: u32::from(culprit.node.get()),
        what: culprit.blame.to_string().chars().take(300).collect(),
    });
    OrderProgress {
        culprits: indices(culprits.iter().map(|c| c.node)),
        blames: blames.collect(),
        ..OrderProgress::default()
    }
}

/// The reason why a scheduled ceremony failed.
pub(crate) struct ScheduleFailure {
    /// The code of the node that refused, if one did.
    pub(crate) code: Option<u16>,
    /// That code, if enough nodes gave it to be believed. Only this may end the retries.
    pub(crate) confirmed: Option<u16>,
    /// Whether this version can never be created, so that the schedule must skip it.
    pub(crate) burnt: bool,
    /// The explanation for the log.
    pub(crate) text: String,
    /// The nodes that refused or stayed silent, if the failure names any.
    pub(crate) nodes: Vec<NodeIndex>,
}

impl ScheduleFailure {
    pub(crate) fn new(text: impl ToString) -> Self {
        Self {
            code: None,
            confirmed: None,
            burnt: false,
            text: text.to_string(),
            nodes: Vec::new(),
        }
    }

    fn from_reason(
        reason: FailReason,
        burnt: bool,
        refusals: &Refusals,
        order: &VerifiedOrder,
    ) -> Self {
        match reason {
            FailReason::Refused { node, code, message, .. } => {
                let text = format!("node {node}: {message}");
                // An order that is superseded or outdated is no fault of the node that says so.
                let nodes = if matches!(code, CHAIN | ROSTER) { Vec::new() } else { vec![node] };
                let confirmed = refusals.is_confirmed(code, order).then_some(code);
                Self { code: Some(code), confirmed, burnt, text, nodes }
            }
            FailReason::Silent { ref nodes, .. }
            | FailReason::FewShares { silent: ref nodes, .. } => {
                Self { burnt, nodes: nodes.clone(), ..Self::new(refusals.explain(&reason)) }
            }
            reason => Self { burnt, ..Self::new(refusals.explain(&reason)) },
        }
    }
}

fn deliver(conductor: &mut Conductor, ticket: &Ticket, answer: StepAnswer, now: Millis) {
    match answer {
        StepAnswer::Done(bytes) => conductor.on_answer(ticket, Ok(&bytes), now),
        StepAnswer::Fault { code, message } => {
            conductor.on_answer(ticket, Err(Failure::Fault { code, message }), now);
        }
        StepAnswer::Unreachable(fault) => {
            tracing::debug!(node = %ticket.node, %fault, "a ceremony step got no answer");
            conductor.on_answer(ticket, Err(Failure::Unreachable), now);
        }
    }
}

fn describe(progress: &Progress) -> OrderProgress {
    OrderProgress {
        step: progress.step.as_str().to_owned(),
        done: count(progress.done),
        of: count(progress.of),
        waiting_for: indices(progress.waiting_for.iter().copied()),
        culprits: indices(progress.culprits.iter().map(|c| c.node)),
        number: progress.number,
        ..OrderProgress::default()
    }
}

/// Returns the nodes for whose silence a ceremony has failed, by which callers know an outage.
fn silent_nodes(reason: &FailReason) -> Vec<u32> {
    match reason {
        FailReason::Silent { nodes, .. }
        | FailReason::FewShares { silent: nodes, .. }
        | FailReason::Undecided { nodes, .. } => indices(nodes.iter().copied()),
        _ => Vec::new(),
    }
}

/// Converts parties to node indices for the wire, without the key's owner.
fn indices(parties: impl Iterator<Item = NodeIndex>) -> Vec<u32> {
    parties.filter(|p| *p != NodeIndex::OWNER).map(|n| u32::from(n.get())).collect()
}

fn out_of_time(progress: &Progress) -> Fault {
    // During an import, the key's owner takes part under a reserved index.
    if progress.waiting_for == [NodeIndex::OWNER] {
        let text =
            "the key's owner has not dealt it: `quorate key import` again, with the same order";
        return Fault::new(FaultKind::DeadlineExceeded, text);
    }
    let nodes: Vec<String> = progress.waiting_for.iter().map(ToString::to_string).collect();
    let text = format!(
        "the {} step waits for node {}; submit the order again when they are back",
        progress.step,
        nodes.join(", ")
    );
    Fault::new(FaultKind::DeadlineExceeded, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_ceremony::Blame;

    #[test]
    fn culprits_are_named_with_their_offence() {
        let culprit =
            |node, blame| Culprit { node, blame, request: Vec::new().into(), answer: Vec::new() };
        let (two, three) = (NodeIndex::new(2).unwrap(), NodeIndex::new(3).unwrap());
        let lied = culprit(two, Blame::BadValue { receiver: three });
        let progress = blamed(&[lied.clone(), culprit(NodeIndex::OWNER, lied.blame.clone())]);
        assert_eq!(progress.culprits, [2]);
        let blames: Vec<_> = progress.blames.iter().map(|b| (b.node, b.what.as_str())).collect();
        assert_eq!(
            blames,
            [(2, "it dealt a bad value to node 3, whose complaint proves it")],
            "a key's owner is no node"
        );
    }
}
