//! The planner: the decisions that take a cluster from a snapshot to what a file asks for.
//!
//! `access`, `approvals` and `rules` each find their changes and give them a [`Phase`]. The sequence of
//! the phases is safe by itself, and [`needs`] says which of its pairs matter. `cooling` leaves out what
//! already waits, and `matching` compares other operators' plans with this one.

mod access;
mod approvals;
mod bridge;
mod cooling;
mod dependencies;
mod drift;
mod matching;
mod overtaking;
mod phase;
mod refusal;
mod rules;
mod undoing;
mod unlisted;

pub(crate) use self::matching::overtaken;
pub use self::{
    dependencies::{Need, Progress, hindrance, needs},
    drift::Drift,
    matching::{Mismatch, Standing, Unfinished},
    phase::Phase,
    refusal::Refusal,
};
use crate::{
    decision::{Content, Decision, Step},
    desired::{Desired, Remark, Subject},
    diff,
    predict::predict,
    snapshot::{RuleName, Snapshot},
};
use quorate_board::{Notice, approvals::Rule, freeze::Target};
use quorate_recovery::BackupOrder;
use quorate_types::{Action, Grantee, Hash};

/// The way from a snapshot to a desired state.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// All decisions in a safe sequence, also those that cannot be proposed now.
    pub items: Vec<Item>,
    pub remarks: Vec<Remark>,
    /// The keys, clients, groups and mandates that the file does not name.
    pub left_alone: Vec<Subject>,
    /// The orders that cool off, would then contradict the file, and can be vetoed now.
    pub unwanted: Vec<(Hash, Subject)>,
    /// The other such orders. Their veto would give somebody more than the file states, until this
    /// plan's decisions are submitted.
    pub postponed: Vec<(Hash, Subject)>,
    /// The plans in the inbox, after [`Self::compare_inbox`].
    pub unfinished: Vec<Unfinished>,
}

/// One decision of a plan.
#[derive(Clone, Debug)]
pub struct Item {
    pub subject: Subject,
    pub phase: Phase,
    /// The number of times that the plan awaits an effect before it.
    pub stage: u8,
    pub decision: Decision,
    /// Why it is not proposed: its like cools off already, it needs something that does, or a
    /// restriction goes first.
    pub withheld: Option<Progress>,
}

/// Plans the changes that a file asks for. A snapshot with an unknown part yields only remarks.
pub fn plan(snapshot: &Snapshot, desired: &Desired) -> Result<Plan, Refusal> {
    let unknown = snapshot.unknown().map(|(part, reason)| Remark::Unobserved(part, reason.clone()));
    let mut plan = Plan { remarks: unknown.collect(), ..Plan::default() };
    if !plan.remarks.is_empty() {
        return Ok(plan);
    }
    let mut planner = Planner::run(snapshot, desired);
    plan.remarks.extend(snapshot.doubts.iter().cloned().map(Remark::Doubt));
    plan.remarks.extend_from_slice(&desired.remarks);
    plan.remarks.append(&mut planner.remarks);
    let overtaken = planner.overtake();
    let after;
    (plan.items, after) = planner.into_items()?;
    plan.note_stopped(&after, desired);
    plan.withhold_what_waits(snapshot, desired, &overtaken);
    plan.note_undoing(snapshot, desired);
    plan.note_unlisted(snapshot, desired);
    Ok(plan)
}

impl Plan {
    /// Returns the remarks, with one for each waiting order that contradicts the file.
    pub fn all_remarks(&self) -> impl Iterator<Item = Remark> {
        let unwanted = self.unwanted.iter().cloned();
        let postponed = self.postponed.iter().cloned();
        (self.remarks.iter().cloned())
            .chain(unwanted.map(|(order, subject)| Remark::Unwanted { subject, order }))
            .chain(postponed.map(|(order, subject)| Remark::VetoPostponed { subject, order }))
    }

    /// Returns the items that can be proposed now.
    pub fn proposed(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| item.withheld.is_none())
    }

    /// Returns those items as the steps of a proposal.
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        steps(self.proposed())
    }

    /// Returns whether the nodes are known to hold every decision that the file needs.
    #[must_use]
    pub fn is_carried_out(&self, snapshot: &Snapshot) -> bool {
        self.items.is_empty() && snapshot.doubts.is_empty()
    }

    /// Returns whether the proposal takes something away without waiting for anything else.
    #[must_use]
    pub fn restricts(&self) -> bool {
        self.proposed().any(Item::restricts)
    }

    /// Returns a client or key that the proposal restricts, and that one operator can freeze meanwhile.
    #[must_use]
    pub fn stopgap(&self, snapshot: &Snapshot) -> Option<Target> {
        let restrictions = steps(self.proposed().filter(|item| item.restricts()));
        let changes = predict(snapshot, &restrictions).events.into_iter().map(|event| event.change);
        changes.filter(|change| change.direction.withdraws()).find_map(|loss| match loss.subject {
            diff::Subject::Client(client) => Some(Target::Client(client)),
            diff::Subject::Grant(key, _) | diff::Subject::State(key) => Some(Target::Key(key)),
            _ => None,
        })
    }
}

/// Puts the orders of each phase into one step, and each other decision into its own.
fn steps<'a>(items: impl Iterator<Item = &'a Item>) -> Vec<Step> {
    let (mut steps, mut previous) = (Vec::<Step>::new(), None::<&Item>);
    for item in items {
        let is_beside = |other: &Item| {
            other.phase == item.phase && other.decision.order().and(item.decision.order()).is_some()
        };
        match steps.last_mut().filter(|_| previous.is_some_and(is_beside)) {
            Some(step) => step.decisions.push(item.decision.clone()),
            None => steps.push(Step {
                decisions: vec![item.decision.clone()],
                awaits_effect: previous.is_some_and(|other| other.stage < item.stage),
            }),
        }
        previous = Some(item);
    }
    steps
}

/// A decision that does not yet name those on which it builds.
enum Intent {
    Order(Action),
    Notice(Notice),
    /// A rule about approvals that replaces those about its grantee, unless the file states them too.
    Replacement(Rule),
    Backup(BackupOrder),
}

struct Planner<'a> {
    snapshot: &'a Snapshot,
    desired: &'a Desired,
    intents: Vec<(Phase, Subject, Intent)>,
    remarks: Vec<Remark>,
    /// Whether a rule about approvals is added only for the time in which groups change.
    has_guards: bool,
}

impl<'a> Planner<'a> {
    fn run(snapshot: &'a Snapshot, desired: &'a Desired) -> Self {
        let mut planner =
            Self { snapshot, desired, intents: Vec::new(), remarks: Vec::new(), has_guards: false };
        planner.clients();
        planner.rules();
        planner.mandates();
        planner.backup();
        planner.access();
        desired.keys.iter().for_each(|(name, key)| planner.rotation(name, key));
        planner
    }

    /// Drafts each decision on the state that those before it leave. Also returns the last state.
    fn into_items(mut self) -> Result<(Vec<Item>, Snapshot), Refusal> {
        self.intents.sort_by_key(|(phase, ..)| *phase);
        let has_bridges = self.has(Phase::Bridge);
        let has_finish = self.has(Phase::Finish) || self.has_guards;
        let (mut state, mut items) = (self.snapshot.clone(), Vec::new());
        for (phase, subject, intent) in self.intents {
            let decision = match intent {
                Intent::Order(Action::SetGroup(mut group)) => {
                    approvals::keep_supervised(&mut group, self.snapshot, self.desired);
                    state.draft(Action::SetGroup(group))
                }
                Intent::Order(action) => state.draft(action),
                Intent::Notice(notice) => state.decide(Content::Notice(notice)),
                Intent::Replacement(mut rule) => {
                    rule.replaces = approvals::replaced_by(&rule, &state, self.desired);
                    state.decide(Content::Notice(Notice::ApprovalRule(rule)))
                }
                Intent::Backup(order) => state.decide(Content::Backup(order)),
            };
            if let Err(reason) = refusal::check(&state, &decision, phase) {
                return Err(Refusal { subject, reason });
            }
            state.enact(&decision);
            let stage = u8::from(has_bridges && phase > Phase::Bridge)
                + u8::from(has_finish && phase >= Phase::Finish);
            items.push(Item { subject, phase, stage, decision, withheld: None });
        }
        Ok((items, state))
    }

    fn has(&self, phase: Phase) -> bool {
        self.intents.iter().any(|intent| intent.0 == phase)
    }

    fn order(&mut self, phase: Phase, action: Action) {
        let subject = Subject::from_action(&action).expect("a plan orders only what a file states");
        self.intents.push((phase, subject, Intent::Order(action)));
    }

    fn notice(&mut self, phase: Phase, notice: Notice) {
        let rule = RuleName::from_notice(&notice).expect("a plan posts only rules");
        self.intents.push((phase, rule.into(), Intent::Notice(notice)));
    }

    /// Returns whether a grantee is revoked, or is to be. What it is left with is no difference.
    fn is_leaving(&self, to: &Grantee) -> bool {
        self.snapshot.is_void(to)
            || matches!(to, Grantee::Client { client, .. } if self.desired.revoked.contains(client))
    }
}
