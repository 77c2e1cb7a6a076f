//! All that a file can state, as the nodes have signed it just now.

use crate::{error::Failure, time::now};
use quorate_board::{
    Notice, Section, approvals,
    cooling::{Waits, announced_order},
    readers, refresh,
};
use quorate_client::{
    Error, Operator,
    backup::{BackupOrder, BackupState, Backups},
    board::{CoolingStage, Inbox, MandateStage, Papers, Pending, Stage, Waiting},
    operator::{AccessOrders, Settled},
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Cluster, Committee, CreateKey, Grantee, GroupMember, GroupName, KeyName, NodeIndex,
    Order, PartyName, RotateKey, SetAccess, SetGroup, Terms, fork::fallen, mandate::Mandate,
    schedule,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[derive(Clone)]
pub(super) struct State {
    pub(super) cluster: Arc<Cluster>,
    /// The clients that are not revoked, also those that only a grant or a group names.
    pub(super) clients: BTreeMap<PublicKey, PartyName>,
    pub(super) revoked: BTreeMap<PublicKey, Option<PartyName>>,
    pub(super) groups: BTreeMap<GroupName, SetGroup>,
    pub(super) keys: BTreeMap<KeyName, Key>,
    /// The names that have orders, and no key.
    pub(super) unfinished: BTreeSet<KeyName>,
    pub(super) rules: Rules,
    /// Each mandate, and whether its holder can act under it.
    pub(super) mandates: BTreeMap<KeyName, (Mandate, bool)>,
    pub(super) backup: Option<(BackupOrder, BackupState)>,
    /// What cools off.
    pub(super) waiting: Vec<Waiting>,
    /// The steps of signed plans that follow once that is in effect.
    queued: Vec<Papers>,
    /// The plans that await signatures, or their last steps.
    pub(super) plans: Vec<Pending>,
    pub(super) silent: Vec<NodeIndex>,
}

#[derive(Clone)]
pub(super) struct Key {
    /// The terms of its newest version, with today's committee.
    pub(super) create: CreateKey,
    pub(super) access: SetAccess,
    /// Until a key's first order about access, each version has the grants of its own order. These are the
    /// ones that differ from `access`, also of versions to come.
    pub(super) other_access: Vec<SetAccess>,
    /// Whether the holder of a mandate has made it.
    pub(super) is_an_applications: bool,
    pub(super) is_deleted: bool,
    pub(super) aliases: Vec<KeyName>,
    /// Its schedule of versions, and whether that still runs.
    pub(super) rotation: Option<(RotateKey, bool)>,
}

#[derive(Clone, Default)]
pub(super) struct Rules {
    pub(super) refresh: Option<u32>,
    pub(super) waits: Waits,
    pub(super) is_hybrid: bool,
    /// The owner's nodes, and the least threshold.
    pub(super) own: Option<(Vec<NodeIndex>, u16)>,
    pub(super) readers: Vec<GroupMember>,
    pub(super) approvals: Vec<approvals::Rule>,
}

impl State {
    pub(super) async fn read(operator: &Operator) -> Result<Self, Failure> {
        let (client, backups) = (operator.client(), Backups::new(operator));
        let inbox = Inbox::new(operator);
        let (settled, cooling, board, hybrid, approvals, mandates, backup, proposed) = tokio::join!(
            Box::pin(operator.settled()),
            Box::pin(operator.cooling_off()),
            Box::pin(client.read_board(Section::Cooling, None)),
            Box::pin(operator.hybrid_rule()),
            Box::pin(client.approval_rules(None)),
            Box::pin(client.mandates()),
            Box::pin(backups.arrangement()),
            Box::pin(inbox.list()),
        );
        let mut state = Self::from_orders(operator.cluster(), settled.map_err(denied)?);
        let (cooling, sheet, backup) = (cooling?, board?.sheet(), backup?);
        let most = cooling.rules.iter().filter(|rule| 2 * rule.nodes.len() > cooling.nodes.len());
        let roster = state.cluster.roster();
        state.rules = Rules {
            refresh: refresh::interval(&sheet),
            waits: Waits(
                most.map(|rule| (rule.key.clone(), rule.wait.as_millis() as u64)).collect(),
            ),
            is_hybrid: hybrid?.is_in_force(),
            own: cooling
                .owner
                .as_ref()
                .map(|rule| (rule.nodes.own(roster), rule.nodes.threshold())),
            readers: readers::in_force(&sheet).0,
            approvals: approvals?.into_iter().map(|known| known.rule).collect(),
        };
        for status in mandates? {
            if let Notice::Mandate(mandate) = status.posting.notice()
                && !matches!(status.stage, MandateStage::Proposed | MandateStage::Waiting)
            {
                let acts = matches!(status.stage, MandateStage::InForce | MandateStage::Expired);
                state.mandates.insert(status.prefix.clone(), (mandate.clone(), acts));
            }
        }
        state.backup =
            backup.order().filter(|o| o.generation.is_some()).map(|o| (o.clone(), backup.state()));
        // An order that waits or was vetoed has taken away what it withdraws, which only the nodes can tell.
        let stopped = cooling.orders.iter().filter(|order| order.stage != CoolingStage::Passed);
        let stopped = stopped.filter_map(|order| announced_order(order.posting.as_deref()?));
        let narrowed =
            stopped.filter(|order| quorate_types::authority::proof::stated_effect(order).withdraws);
        for subject in
            narrowed.filter_map(|order| Some(order.action.revises()?.0)).collect::<BTreeSet<_>>()
        {
            state.take(&operator.current(&subject).await?.value);
        }
        state.waiting = cooling.orders.into_iter().filter(Waiting::is_open).collect();
        state.plans = proposed?.orders;
        state.plans.retain(|pending| {
            matches!(pending.papers, Papers::Plan(_))
                && matches!(pending.stage, Stage::Open | Stage::Ready)
        });
        state.queued = state.plans.iter().flat_map(|plan| state.held_up(plan)).collect();
        Ok(state)
    }

    /// Returns the steps of a signed plan that await an order which cools off.
    fn held_up(&self, plan: &Pending) -> Vec<Papers> {
        let (Papers::Plan(steps), Stage::Ready) = (&plan.papers, &plan.stage) else {
            return Vec::new();
        };
        let waiting: BTreeSet<_> = self.waiting.iter().map(|order| order.order).collect();
        let cools =
            |papers: &Papers| papers.hashes(&self.cluster).iter().any(|h| waiting.contains(h));
        let from_cooling = steps.iter().skip_while(|step| !cools(&step.papers));
        let later = from_cooling.skip(1).skip_while(|step| !step.awaits_effect);
        later.map(|step| step.papers.clone()).collect()
    }

    fn from_orders(cluster: Arc<Cluster>, Settled { mut orders, keys, silent }: Settled) -> Self {
        let fallen = fallen(&orders);
        orders.retain(|order| !fallen.contains(&order.hash()));
        // Clocks can be wrong, so revisions and epoch numbers decide what is later.
        orders.sort_by_cached_key(|order| {
            let action = &order.order().action;
            (
                action.revises().map(|(_, revision)| revision),
                Terms::stated(action).map(|terms| terms.first_number),
            )
        });
        let mut state = Self {
            cluster,
            clients: BTreeMap::new(),
            revoked: BTreeMap::new(),
            groups: BTreeMap::new(),
            keys: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            rules: Rules::default(),
            mandates: BTreeMap::new(),
            backup: None,
            waiting: Vec::new(),
            queued: Vec::new(),
            plans: Vec::new(),
            silent,
        };
        let mut holders = BTreeSet::new();
        for verified in &orders {
            let Order { action, issued_at, .. } = verified.order();
            let Some(name) = action.key() else { continue };
            holders
                .extend((verified.is_mandated() && action.create_key().is_some()).then_some(name));
            let newest = keys.get(name).and_then(|version| action.create_key_of(*version));
            // A key that is destroyed has orders, and no version any more.
            if let Some(create) =
                newest.as_deref().or(action.create_key().filter(|_| !keys.contains_key(name)))
            {
                let key = Key::new(create, *issued_at);
                state.keys.insert(
                    name.clone(),
                    Key { is_an_applications: holders.contains(name), ..key },
                );
            }
        }
        orders.iter().for_each(|order| state.take_order(order.order()));
        orders.iter().for_each(|order| state.take_other_access(order.order()));
        let is_unborn = |name: &KeyName, key: &Key| !keys.contains_key(name) && !key.is_deleted;
        state.unfinished =
            state.keys.iter().filter(|(n, k)| is_unborn(n, k)).map(|(n, _)| n.clone()).collect();
        state.keys.retain(|name, key| !is_unborn(name, key));
        for client in AccessOrders::new(orders).clients() {
            if client.revoked {
                state.clients.remove(&client.client);
                state.revoked.insert(client.client, client.name);
            } else {
                state.clients.extend(client.name.map(|name| (client.client, name)));
            }
        }
        state
    }

    fn take_other_access(&mut self, order: &Order) {
        let create = match &order.action {
            Action::RotateKey(rotate) => Some(&rotate.create).filter(|_| rotate.times > 0),
            action => action.create_key(),
        };
        let Some(create) = create else { return };
        if let Some(key) = self.keys.get_mut(&create.name).filter(|key| key.access.revision == 0) {
            let own = SetAccess::initial(create, order.issued_at);
            if own != key.access && !key.other_access.contains(&own) {
                key.other_access.push(own);
            }
        }
    }

    /// Returns whether some client has one version of a key on other terms than another.
    pub(super) fn has_uneven_access(&self, key: &Key) -> bool {
        let acting = |access: &SetAccess| -> Vec<_> {
            let grants = access.grants.iter().filter(|grant| !self.is_void(&grant.to));
            grants.map(|grant| (grant.to.clone(), grant.until)).collect()
        };
        key.other_access.iter().any(|other| acting(other) != acting(&key.access))
    }

    /// Returns the state once all that cools off, and what is signed to follow it, has taken effect.
    pub(super) fn expected(&self) -> Self {
        let mut state = self.clone();
        for posting in self.waiting.iter().filter_map(|order| order.posting.as_deref()) {
            state.take_notice(posting.notice());
            announced_order(posting).inspect(|order| state.take_order(order));
        }
        for waiting in &self.waiting {
            if let Some(Papers::Backup(order)) = Papers::from_waiting(waiting, &self.cluster) {
                state.backup = Some((order.order().clone(), BackupState::On));
            }
        }
        for papers in &self.queued {
            match papers {
                Papers::Posting(posting) => state.take_notice(posting.notice()),
                Papers::Backup(proposal) => {
                    let order = Some(proposal.order()).filter(|order| order.generation.is_some());
                    state.backup = order.map(|order| (order.clone(), BackupState::On));
                }
                _ => papers.each_order().for_each(|order| state.take_order(&order)),
            }
        }
        state
    }

    /// Returns whether a signed plan has steps that follow once nothing cools off.
    pub(super) fn has_queued_steps(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Applies an order to a key that is known, or to a client or group.
    pub(super) fn take_order(&mut self, order: &Order) {
        let key = order.action.key().and_then(|name| self.keys.get_mut(name));
        match (&order.action, key) {
            (Action::RotateKey(rotate), Some(key)) => {
                let has_more = rotate.last_in_time().is_some_and(|last| last > key.create.version);
                let runs = has_more
                    && now() < rotate.until
                    && schedule::retired(order, self.cluster.roster()).is_empty();
                key.rotation = (rotate.times > 0).then(|| (rotate.clone(), runs));
            }
            (Action::Reshare(to), Some(key)) if to.version == key.create.version => {
                (key.create.committee, key.create.q) = (to.committee.clone(), to.q);
            }
            (action, _) => self.take(action),
        }
    }

    fn take(&mut self, action: &Action) {
        let key = action.key().and_then(|name| self.keys.get_mut(name));
        match (action, key) {
            (Action::SetAccess(access), Some(key)) => {
                (key.access, key.other_access) = (access.clone(), Vec::new());
            }
            (Action::SetKeyState(state), Some(key)) => {
                (key.is_deleted, key.aliases) = (state.deletion.is_some(), state.aliases.clone());
            }
            (Action::SetGroup(group), _) => {
                for member in group.members.iter().filter(|m| !self.revoked.contains_key(&m.client))
                {
                    self.clients.entry(member.client).or_insert_with(|| member.name.clone());
                }
                self.groups.insert(group.name.clone(), group.clone());
            }
            _ => {}
        }
    }

    fn take_notice(&mut self, notice: &Notice) {
        let rules = &mut self.rules;
        match notice {
            Notice::Rule(rule) => drop(rules.waits.0.insert(rule.key.clone(), rule.wait)),
            Notice::HybridRule(rule) => rules.is_hybrid = rule.is_required,
            Notice::OwnerRule(rule) => {
                let own = rule.nodes(&self.cluster).filter(|_| !rule.is_end());
                rules.own = own.map(|own| (own.own(self.cluster.roster()), own.threshold()));
            }
            Notice::ApprovalRule(rule) => {
                rules.approvals.retain(|known| !known.has_subject_of(rule));
                rules.approvals.extend((rule.needed > 0).then(|| rule.clone()));
            }
            Notice::Mandate(mandate) => {
                drop(self.mandates.insert(mandate.prefix.clone(), (mandate.clone(), true)))
            }
            Notice::EndMandate(end) => drop(self.mandates.remove(&end.prefix)),
            _ => {}
        }
    }

    pub(super) fn owner_of_alias(&self, alias: &KeyName) -> Option<&KeyName> {
        let owner =
            self.keys.iter().find(|(_, key)| !key.is_deleted && key.aliases.contains(alias));
        owner.map(|(name, _)| name)
    }

    /// Returns whether a grant or a membership is of a revoked client, for whom it does nothing.
    pub(super) fn is_void(&self, to: &Grantee) -> bool {
        matches!(to, Grantee::Client { client, .. } if self.revoked.contains_key(client))
    }

    /// Returns the names of a committee's nodes.
    pub(super) fn node_names(&self, committee: &Committee) -> Vec<String> {
        committee.indices().map(|index| self.node_name(index)).collect()
    }

    pub(super) fn node_name(&self, index: NodeIndex) -> String {
        self.cluster
            .roster()
            .node(index)
            .map_or_else(|| format!("node {index}"), |node| node.name.to_string())
    }
}

impl Key {
    pub(super) fn new(create: &CreateKey, issued_at: quorate_types::Millis) -> Self {
        let access = SetAccess::initial(create, issued_at);
        Self {
            create: create.clone(),
            access,
            other_access: Vec::new(),
            is_an_applications: false,
            is_deleted: false,
            aliases: Vec::new(),
            rotation: None,
        }
    }
}

/// Says who may read the whole cluster, if the error is a refusal.
pub(crate) fn denied(error: Error) -> Failure {
    let is_denied = error.is_denied();
    Failure::from(error).reworded(|why| match is_denied {
        true => format!(
            "this needs an operator's home, or that of a client among the file's `readers` ({why})"
        ),
        false => why.to_owned(),
    })
}
