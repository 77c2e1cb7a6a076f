//! What decisions will do: immediately, and after their cooling-off.
//!
//! A prediction assumes that the decisions get their signatures, reach every node, and meet no veto.
//! It leaves the unknown parts of a snapshot unknown.

mod effect;
mod wait;

use crate::{
    decision::{Content, Decision, Stamp, Step},
    diff::{Change, Facts},
    plan::{Need, needs},
    snapshot::{Proposal, Setting, Snapshot, Waiting},
};
use quorate_board::posting::hash_of;
use quorate_types::{
    Action, Hash, Order, Part, Revised, Writer,
    authority::{Effect, Lineage, lineage::prefix, meet},
    order::MAX_ORDER_LIFE,
};
use std::collections::{BTreeMap, BTreeSet};

/// The course of some steps.
#[derive(Clone, Debug)]
pub struct Prediction {
    /// The cluster before any wait has ended.
    pub immediately: Snapshot,
    /// The cluster once the steps, and all that waited before them, are in effect.
    pub finally: Snapshot,
    /// Each change that the steps make, in sequence; also one that a later step takes back.
    pub events: Vec<Event>,
    /// The decisions that change nothing in the snapshot.
    pub idle: Vec<Decision>,
}

/// A change, and when it happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub change: Change,
    /// The number of cooling-off periods that end before its decision is submitted.
    pub stage: usize,
    /// The milliseconds from that submission to the change.
    pub wait: u64,
    /// Whether it happens on submission although the rest of its decision waits.
    pub is_early: bool,
}

/// Submits each decision as soon as the executor of a plan would, and lets each wait pass.
#[must_use]
pub fn predict(now: &Snapshot, steps: &[Step]) -> Prediction {
    predict_with(now, steps, |_, _, _| ())
}

/// Does [`predict`], and shows `watch` each decision with the cluster that it meets, and its stage.
pub fn predict_with<'a>(
    now: &Snapshot,
    steps: &'a [Step],
    mut watch: impl FnMut(&Snapshot, &Decision, usize),
) -> Prediction {
    let mut course = Course {
        snapshot: now.clone(),
        cooling: Vec::new(),
        stage: 0,
        events: Vec::new(),
        active: BTreeSet::new(),
    };
    let decisions: Vec<&Decision> = steps.iter().flat_map(|step| &step.decisions).collect();
    // For each submitted decision, the stage from which it is in effect.
    let (needs, mut effective) = (needs(steps), vec![None::<usize>; decisions.len()]);
    let mut run_stage = |course: &mut Course<'a>| {
        for (at, decision) in decisions.iter().enumerate() {
            let is_met = |(earlier, need): &(usize, Need)| {
                effective[*earlier]
                    .is_some_and(|from| from <= course.stage || !matches!(need, Need::Effect))
            };
            if effective[at].is_none() && needs[at].iter().all(is_met) {
                watch(&course.snapshot, decision, course.stage);
                effective[at] = Some(course.stage + usize::from(course.submit(decision) > 0));
            }
        }
    };
    run_stage(&mut course);
    let immediately = course.snapshot.clone();
    while !course.cooling.is_empty() {
        course.pass_waits();
        run_stage(&mut course);
    }
    let Course { snapshot: mut finally, events, active, .. } = course;
    // Other orders pass last. They may yet be vetoed, so they must hide no change of these steps.
    finally.pass_waits();
    let idle =
        decisions.into_iter().filter(|d| !active.contains(&d.stamp.order)).cloned().collect();
    Prediction { immediately, finally, events, idle }
}

/// A prediction under way.
struct Course<'a> {
    snapshot: Snapshot,
    /// The submitted decisions that wait, each with its time.
    cooling: Vec<(&'a Decision, u64)>,
    stage: usize,
    events: Vec<Event>,
    /// The decisions that have changed something.
    active: BTreeSet<Hash>,
}

impl<'a> Course<'a> {
    fn submit(&mut self, decision: &'a Decision) -> u64 {
        let before = Facts::touched_by(&self.snapshot, decision);
        let wait = self.snapshot.submit(decision);
        self.cooling.extend((wait > 0).then_some((decision, wait)));
        self.record(&before, decision, 0, wait > 0);
        wait
    }

    fn pass_waits(&mut self) {
        // A longer cooling-off also holds back what was submitted before it.
        for (decision, wait) in &mut self.cooling {
            *wait = self.snapshot.wait(decision).max(*wait);
        }
        self.cooling.sort_by_key(|(_, wait)| *wait);
        for (decision, wait) in std::mem::take(&mut self.cooling) {
            let before = Facts::touched_by(&self.snapshot, decision);
            self.snapshot.enact(decision);
            self.record(&before, decision, wait, false);
        }
        self.stage += 1;
    }

    fn record(&mut self, before: &Facts, decision: &Decision, wait: u64, is_early: bool) {
        for change in before.changes(&Facts::touched_by(&self.snapshot, decision)) {
            self.active.insert(decision.stamp.order);
            self.events.push(Event { change, stage: self.stage, wait, is_early });
        }
    }
}

impl Snapshot {
    /// Lets all that cools off take effect.
    pub fn pass_waits(&mut self) {
        let cooling: Vec<Decision> = self.cooling().cloned().collect();
        // No effect depends on a waiting move. One by one, those of a drain would leave in quadratic time.
        let is_move = |d: &Decision| d.order().is_some_and(|order| order.chain().is_some());
        let stays = |w: &Waiting| !w.is_open() || !w.decision.as_ref().is_some_and(is_move);
        self.waiting.iter_mut().for_each(|all| all.retain(stays));
        cooling.iter().for_each(|decision| self.enact(decision));
    }

    /// Returns the cluster once all that cools off, and what is signed to follow it, is in effect.
    /// A waiting roster is left out, since a file is read against today's.
    #[must_use]
    pub fn expected(&self) -> Self {
        let mut expected = self.clone();
        expected.overtake(|decision| matches!(decision.value, Content::Roster(_)));
        expected.pass_waits();
        let queued = self.proposals.iter().flatten().flat_map(|plan| self.queued(plan));
        for decision in queued.flat_map(|step| &step.decisions) {
            if !decision.order().is_some_and(|order| expected.is_stale(order)) {
                expected.enact(decision);
            }
        }
        expected
    }

    /// Returns the steps of a signed plan that await a decision which cools off.
    pub fn queued<'a>(&self, plan: &'a Proposal) -> impl Iterator<Item = &'a Step> + use<'a> {
        let cooling: BTreeSet<Hash> = self.cooling().map(|d| d.stamp.order).collect();
        let cools =
            move |step: &Step| step.decisions.iter().any(|d| cooling.contains(&d.stamp.order));
        let signed = plan.steps.iter().filter(|_| plan.is_signed);
        signed.skip_while(move |step| !cools(step)).skip(1).skip_while(|step| !step.awaits_effect)
    }

    /// Returns whether an order builds on another value than the one in force.
    fn is_stale(&self, order: &Order) -> bool {
        let base = self.setting_of(&order.action).and_then(|setting| setting.orders.base.as_ref());
        base.is_some_and(|base| base.hash != order.predecessor)
    }

    /// Returns the setting that an action replaces, if it was observed.
    #[must_use]
    pub fn setting_of(&self, action: &Action) -> Option<&Setting> {
        self.settings.get(&action.revises()?.0)
    }

    /// Returns the cluster as if a waiting decision had not been submitted. A prediction from there
    /// shows what its signers saw, with what it has withdrawn already.
    #[must_use]
    pub fn before_submission(&self, order: &Hash) -> Self {
        let mut before = self.clone();
        before.waiting.iter_mut().for_each(|all| all.retain(|waiting| waiting.order != *order));
        before.approvals.iter_mut().for_each(|all| all.retain(|rule| rule.stamp.order != *order));
        for setting in before.settings.values_mut() {
            setting.orders.narrowing.retain(|link| link.hash != *order);
            setting.served = setting.orders.allowed(&setting.initial);
        }
        before
    }

    /// Drafts an order for a prediction. One about a setting gets the next revision, and its lineage.
    #[must_use]
    pub fn draft(&self, action: Action) -> Decision {
        let mut order = Order {
            fingerprint: *self.cluster.fingerprint(),
            roster_version: self.cluster.roster().version,
            roster_hash: self.cluster.roster_hash(),
            issued_at: self.now,
            expires_at: self.now.plus(MAX_ORDER_LIFE),
            nonce: [0; 32],
            predecessor: Hash::default(),
            action,
        };
        if let Some((subject, _)) = order.action.revises() {
            let blank = Setting::blank(&subject);
            let Setting { served, orders, rivals, .. } =
                self.settings.get(&subject).unwrap_or(&blank);
            let sides = orders.base.iter().chain(&orders.narrowing).map(|link| &link.order.action);
            let (mut effect, mut highest) = (Effect::default(), 0);
            let versions = match &subject {
                Revised::Access(key) => self.access_by_version(key),
                _ => BTreeMap::new(),
            };
            for side in sides.chain(rivals).chain(versions.values()).chain([served]) {
                let own = meet::effect(side, &order.action);
                effect.gives |= own.gives;
                effect.withdraws |= own.withdraws;
                effect.cancels |= own.cancels;
                highest = highest.max(side.revises().map_or(0, |(_, revision)| revision));
            }
            // The newest have merged those before them.
            let merges = orders.narrowing.iter().rev().map(|link| prefix(&link.hash)).collect();
            order.nonce = Lineage { effect, merges }.to_nonce([0; 6]);
            order.predecessor = orders.base.as_ref().map(|base| base.hash).unwrap_or_default();
            order.action = order.action.with_revision(highest.saturating_add(1));
        }
        Decision::from_order(order)
    }

    /// Stamps a draft for a prediction. Unless it is an order, its hash only tells it from others.
    #[must_use]
    pub fn decide(&self, value: Content) -> Decision {
        let mut bytes = Writer::new();
        self.now.write(&mut bytes);
        match &value {
            Content::Order(order) => return Decision::from_order(order.clone()),
            Content::Notice(notice) => notice.write(&mut bytes),
            Content::Backup(order) => order.write(&mut bytes),
            Content::Roster(roster) => roster.write(&mut bytes),
        }
        Decision { value, stamp: Stamp { at: self.now, order: hash_of(&bytes.finish()) } }
    }
}
