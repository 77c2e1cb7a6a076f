//! Reads the state with which papers are compared: only what they touch, and all of it side by side.

use super::orders::placement;
use crate::{
    backup::{BackupState, Backups},
    board::{
        ApprovalRule, CoolingOff, Frozen, MandateStage, MandateStatus, Papers, Pending, Stage,
    },
    error::Error,
    operator::{ClientEntry, EarlierClients, ListedSchedule, Operator, ScheduleScope},
    timing::CONSEQUENCE_LOOKUP,
};
use futures_util::future::{join_all, try_join_all};
use quorate_board::{
    Held, Notice, Section, Sheet, VerifiedPosting, approvals::Rule, inbox::Replies,
};
use quorate_crypto::PublicKey;
use quorate_recovery::VerifiedDecree;
use quorate_types::{
    Action, Millis, Order, Roster, SetGroup, authority::proof::stated_effect, mandate::Mandate,
    owner::OwnNodes,
};
use std::{collections::BTreeSet, sync::Arc};

/// The most values that are read for one set of orders. Each costs a call to every node.
const MAX_VALUES: usize = 32;

/// A part of the cluster's state. What was not read is empty.
#[derive(Default)]
pub(super) struct Scene {
    pub(super) now: Millis,
    pub(super) operators: Vec<PublicKey>,
    /// The grants, states and groups that the orders replace.
    pub(super) values: Vec<Action>,
    pub(super) cooling: CoolingOff,
    pub(super) approval_rules: Vec<Rule>,
    /// The postings of the mandates in force.
    mandates: Vec<Arc<VerifiedPosting>>,
    pub(super) groups: Vec<SetGroup>,
    pub(super) clients: Vec<ClientEntry>,
    pub(super) freezes: Vec<Frozen>,
    pub(super) schedules: Vec<ListedSchedule>,
    /// The proposed orders, rules and mandates that are not submitted.
    pub(super) proposals: Vec<Pending>,
    /// The backup order, while nodes obey it.
    pub(super) backup: Option<VerifiedDecree>,
    /// The own nodes that a posting names.
    pub(super) own_nodes: Option<OwnNodes>,
    /// The clients that a refresh rule may lock out.
    pub(super) earlier_clients: EarlierClients,
    /// The parts that were needed, and did not arrive.
    pub(super) unread: BTreeSet<&'static str>,
}

impl Scene {
    pub(super) fn new(operator: &Operator) -> Self {
        let operators = operator.cluster().roster().operators.iter().map(|o| o.key).collect();
        Self { now: (operator.client().0.clock)(), operators, ..Self::default() }
    }

    pub(super) fn mandates(&self) -> impl Iterator<Item = (&VerifiedPosting, &Mandate)> {
        self.mandates.iter().filter_map(|posting| match posting.notice() {
            Notice::Mandate(mandate) => Some((&**posting, mandate)),
            _ => None,
        })
    }

    pub(super) async fn read_for_orders(&mut self, operator: &Operator, orders: &[Order]) {
        let revokes = orders.iter().any(|o| matches!(o.action, Action::RevokeClient { .. }));
        let regroups = orders.iter().any(|o| matches!(o.action, Action::SetGroup(_)));
        // A new member or a dropped alias can be a loss too, which the order does not state.
        let may_take =
            |o: &&Order| stated_effect(o).withdraws || !matches!(o.action, Action::SetAccess(_));
        let subjects: Vec<_> =
            orders.iter().filter(may_take).filter_map(|o| o.action.revises()).collect();
        let is_mixed = orders.iter().map(stated_effect).any(|e| e.gives && e.withdraws);
        let values: Vec<_> = subjects
            .iter()
            .take(MAX_VALUES)
            .map(|(subject, _)| {
                read(true, async move { operator.current(subject).await.map(Some) })
            })
            .collect();
        // A drain, the one set that moves several keys, gives their schedules again by itself.
        let placed: BTreeSet<_> = orders.iter().filter_map(placement).map(|t| t.name).collect();
        let scope = placed.first().map_or(ScheduleScope::All, |name| ScheduleScope::Key(name));
        let (values, cooling, rules, mandates, groups, clients, schedules) = tokio::join!(
            join_all(values),
            read(is_mixed || regroups, operator.cooling_off()),
            read(revokes || regroups, operator.client().approval_rules(None)),
            read(revokes || regroups, operator.client().mandates()),
            read(revokes, operator.groups()),
            read(revokes, operator.known_clients()),
            read(placed.len() == 1, operator.schedules(scope)),
        );
        self.values = values.into_iter().flatten().flatten().map(|current| current.value).collect();
        if self.values.len() < subjects.len() {
            self.unread.insert("the values that this replaces");
        }
        self.cooling = self.note("cooling-off times", cooling);
        self.groups = self.note("groups", groups);
        self.schedules = self.note("schedules", schedules);
        self.clients = self.note("clients", clients);
        self.note_rules(rules);
        self.note_mandates(mandates);
    }

    pub(super) async fn read_for_roster(&mut self, operator: &Operator, next: &Roster) {
        let cluster = operator.cluster();
        let current = cluster.roster();
        let changes_signers =
            (&current.operators, current.quorum) != (&next.operators, next.quorum);
        let retires = current.nodes.iter().any(|n| next.node_by_identity(&n.identity).is_none());
        let (cooling, rules, clients, freezes, backup, mandates, schedules, proposals) = tokio::join!(
            read(current != next, operator.cooling_off()),
            read(changes_signers, operator.client().approval_rules(None)),
            read(changes_signers, operator.known_clients()),
            read(changes_signers, operator.freezes()),
            obeyed_backup(changes_signers, operator),
            read(changes_signers || retires, operator.client().mandates()),
            read(retires, operator.schedules(ScheduleScope::All)),
            read(changes_signers, open_proposals(operator)),
        );
        self.cooling = self.note("waiting orders", cooling);
        self.clients = self.note("clients", clients);
        self.freezes = self.note("freezes", freezes).freezes;
        self.backup = self.note("the backup order", backup);
        self.schedules = self.note("schedules", schedules);
        self.proposals = self.note("proposed orders", proposals);
        self.note_rules(rules);
        self.note_mandates(mandates);
    }

    pub(super) async fn read_for_backup(&mut self, operator: &Operator) {
        let backup = obeyed_backup(true, operator).await;
        self.backup = self.note("the backup order", backup);
    }

    pub(super) async fn read_for_notice(&mut self, operator: &Operator, notice: &Notice) {
        let is_needed = matches!(notice, Notice::Mandate(_) | Notice::EndMandate(_));
        if let Notice::OwnerRule(rule) = notice {
            self.own_nodes = rule.nodes(&operator.cluster());
        }
        if matches!(notice, Notice::RefreshRule(rule) if rule.every > 0) {
            self.earlier_clients = Box::pin(operator.earlier_clients()).await;
        }
        let is_shaped = self.own_nodes.is_some();
        let (mandates, rules, schedules) = tokio::join!(
            read(is_needed || is_shaped, operator.client().mandates()),
            read(matches!(notice, Notice::Mandate(_)), operator.client().approval_rules(None)),
            read(is_shaped, operator.schedules(ScheduleScope::All)),
        );
        self.note_mandates(mandates);
        if matches!(notice, Notice::Mandate(_)) {
            self.note_rules(rules);
        }
        self.schedules = self.note("schedules", schedules);
    }

    fn note_rules(&mut self, rules: Option<Vec<ApprovalRule>>) {
        let rules = self.note("rules about approvals", rules);
        self.approval_rules = rules.into_iter().map(|listed| listed.rule).collect();
    }

    fn note_mandates(&mut self, mandates: Option<Vec<MandateStatus>>) {
        let listed = self.note("mandates", mandates).into_iter();
        self.mandates =
            listed.filter(|m| m.stage == MandateStage::InForce).map(|m| m.posting).collect();
    }

    fn note<T: Default>(&mut self, name: &'static str, part: Option<T>) -> T {
        self.unread.extend(part.is_none().then_some(name));
        part.unwrap_or_default()
    }
}

/// Unlike the inbox's own list, this fetches no roster, which could mislead during a fork.
async fn open_proposals(operator: &Operator) -> Result<Vec<Pending>, Error> {
    use Section::{Approvers, Cooling, Freezes, Inbox, Mandates};
    let sections = [Inbox, Freezes, Cooling, Mandates, Approvers];
    let readings = sections.map(|section| operator.client().read_board(section, None));
    let readings = try_join_all(readings).await?;
    let sheet = Sheet(readings.iter().flat_map(|reading| reading.sheet().0).collect());
    let (cluster, mut replies) = (operator.cluster(), Replies::index(&sheet));
    let entry = |held: &Held| {
        Pending::new(&cluster, held, replies.remove(&held.posting.hash()).unwrap_or_default())
    };
    let mut proposals: Vec<Pending> = sheet.0.values().filter_map(entry).collect();
    proposals.retain(|pending| {
        let is_named = match &pending.papers {
            Papers::Orders(_) | Papers::Backup(_) | Papers::Plan(_) => true,
            Papers::Roster(_) => false,
            // A freeze acts already, and has a warning of its own.
            Papers::Posting(posting) => !matches!(posting.notice(), Notice::Freeze(_)),
        };
        is_named && matches!(pending.stage, Stage::Open | Stage::Ready)
    });
    Ok(proposals)
}

async fn obeyed_backup(is_needed: bool, operator: &Operator) -> Option<Option<VerifiedDecree>> {
    let obeyed = async {
        let arrangement = Backups::new(operator).arrangement().await;
        arrangement.map(|a| a.newest().filter(|_| a.state() == BackupState::On).cloned())
    };
    read(is_needed, obeyed).await
}

/// Returns `None` if a needed part does not arrive in time.
fn read<T: Default, E>(
    is_needed: bool,
    part: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Option<T>> {
    // On the heap, since several such calls side by side would fill a thread's stack.
    let part = is_needed.then(|| Box::pin(part));
    async move {
        let Some(part) = part else { return Some(T::default()) };
        tokio::time::timeout(CONSEQUENCE_LOOKUP, part).await.ok()?.ok()
    }
}
