//! Reads the inbox, and holds its entries against the nodes' own statements.

use super::Inbox;
use crate::{
    admin::{Admin, Finding, Severity},
    backup::Backups,
    board::{Papers, Pending, Stage},
    error::Error,
};
use futures_util::{StreamExt, future::join_all, stream};
use quorate_board::{Held, Notice, Section, Sheet, cooling, freeze::Freezes, inbox::Replies};
use quorate_types::{
    Action, ChainId, Format, Hash, NodeIndex, Order, export::ExportStep, order::order_hash,
    roster::roster_hash,
};
use std::collections::BTreeSet;

/// The content of the inbox.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PendingOrders {
    /// The orders, the oldest first. Finished ones stay until they expire.
    pub orders: Vec<Pending>,
    /// The nodes that gave no signed list. An order that only they hold is missing.
    pub silent: Vec<NodeIndex>,
}

impl Inbox<'_> {
    /// Lists the orders, and marks the unfinished ones that have become stale. A cluster of an earlier
    /// release has none.
    ///
    /// # Errors
    /// Fails if no node answers.
    pub async fn list(&self) -> Result<PendingOrders, Error> {
        let PendingOrders { orders, silent } = self.read().await?;
        let checks: Vec<_> = orders.into_iter().map(|pending| self.checked(pending)).collect();
        Ok(PendingOrders { orders: stream::iter(checks).buffered(AT_ONCE).collect().await, silent })
    }

    /// Finds the one order whose ID begins with these digits, at least four.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is none, or more than one.
    pub async fn find(&self, id: &str) -> Result<Pending, Error> {
        let id = id.to_ascii_lowercase();
        if id.len() < 4 || !id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(Error::Invalid("an order's ID has at least 4 hexadecimal digits".into()));
        }
        let mut found = self.read().await?.orders;
        found.retain(|pending| pending.id.to_string().starts_with(&id));
        match (found.pop(), found.len()) {
            (Some(pending), 0) => Ok(self.checked(pending).await),
            (Some(_), others) => Err(Error::Invalid(format!(
                "{} orders begin with {id}: give more digits",
                others + 1
            ))),
            (None, _) => Err(Error::Invalid(format!(
                "no pending order begins with {id}; it may have expired"
            ))),
        }
    }

    /// Returns the findings about orders that somebody should look at. Not a stable interface.
    #[doc(hidden)]
    pub async fn findings(&self) -> Vec<Finding> {
        // Other findings report an outage.
        let orders = self.list().await.unwrap_or_default().orders;
        let finding = |stage: Stage, state: &str| {
            let found: Vec<_> = orders.iter().filter(|pending| pending.stage == stage).collect();
            let (text, mend) = match found[..] {
                [] => return None,
                [one] => ("1 order is".into(), format!("quorate order approve {}", one.short_id())),
                _ => (format!("{} orders are", found.len()), "quorate order pending".into()),
            };
            Some(Finding::new(Severity::Notice, "pending", format!("{text} {state}"), mend))
        };
        let ready = finding(Stage::Ready, "signed and not carried out");
        ready.into_iter().chain(finding(Stage::Open, "waiting for signatures")).collect()
    }

    async fn read(&self) -> Result<PendingOrders, Error> {
        let client = self.operator.client();
        // A newer roster makes orders stale. The readings report an outage.
        let _ = client.refresh_roster().await;
        let is_operator = self.operator.cluster().roster().is_operator(&self.own_key());
        let sections = Section::ALL.into_iter().filter(|s| is_operator || *s == Section::Uses);
        let (mut all, mut silent) = (Sheet::default(), BTreeSet::new());
        for reading in join_all(sections.map(|section| client.read_board(section, None))).await {
            let reading = reading?;
            all.0.extend(reading.sheet().0);
            silent.extend(reading.silent.keys().filter(|_| !reading.is_unknown()));
        }
        let (cluster, now) = (self.operator.cluster(), self.now());
        let (mut replies, freezes) = (Replies::index(&all), Freezes::new(&all));
        // A hostile node can list what has expired, and a lifted freeze needs no confirmation.
        let open = all.0.values().filter(|held| {
            now <= held.posting.posting().expires_at
                && held.is_live(now)
                && (!matches!(held.posting.notice(), Notice::Freeze(_)) || freezes.acts(held, now))
        });
        let entry = |held: &Held| {
            Pending::new(&cluster, held, replies.remove(&held.posting.hash()).unwrap_or_default())
        };
        let mut orders: Vec<Pending> = open.filter_map(entry).map(|p| p.with_fate(&all)).collect();
        self.check_submissions(&mut orders, &all).await;
        orders.sort_by_key(|pending| pending.proposed_at);
        Ok(PendingOrders { orders, silent: silent.into_iter().collect() })
    }

    /// Takes what cools off as submitted, and reopens orders that are reported as submitted though no
    /// node holds them. So no operator can make another's order vanish.
    async fn check_submissions(&self, orders: &mut [Pending], board: &Sheet) {
        let announcements =
            board.0.values().filter(|h| h.posting.notice().section() == Section::Waiting);
        let announced: BTreeSet<_> = announcements.map(|h| cooling::subject(&h.posting)).collect();
        let fingerprint = *self.operator.cluster().fingerprint();
        let subjects = |pending: &Pending| match &pending.papers {
            Papers::Roster(chain) => {
                Vec::from_iter(chain.0.last().map(|last| roster_hash(&fingerprint, &last.0.body)))
            }
            Papers::Backup(proposal) => vec![proposal.hash()],
            _ => pending.orders().iter().map(hash).collect(),
        };
        let is_reported = |pending: &Pending| {
            pending.stage == Stage::Submitted && matches!(pending.papers, Papers::Orders(_))
        };
        // A new roster can remove the operator who has reported a submission, and so the report.
        let version = self.operator.cluster().roster().version;
        let is_earlier = |pending: &Pending| {
            pending.held.posting.posting().roster_version < version
                && matches!(pending.papers, Papers::Orders(_))
        };
        let doubted = orders.iter().filter(|pending| is_reported(pending) || is_earlier(pending));
        let doubted: Vec<_> = doubted.flat_map(subjects).collect();
        // Without the nodes' answers the reports stand.
        let holders = self.operator.acknowledgements(&doubted).await.unwrap_or_default();
        let is_absent = |order: &Hash| {
            !announced.contains(order) && holders.get(order).is_some_and(BTreeSet::is_empty)
        };
        let is_held = |order: &Hash| holders.get(order).is_some_and(|nodes| !nodes.is_empty());
        for pending in orders {
            let subjects = subjects(pending);
            if is_reported(pending) && subjects.iter().any(is_absent) {
                pending.submitted_by = None;
                pending.stage = pending.stage_by_count(None);
            } else if !subjects.is_empty()
                && ((pending.stage == Stage::Ready
                    && subjects.iter().all(|s| announced.contains(s)))
                    || (is_earlier(pending) && subjects.iter().all(is_held)))
            {
                pending.stage = Stage::Submitted;
            }
        }
    }

    /// Marks an unfinished order that no longer fits what it builds on.
    async fn checked(&self, mut pending: Pending) -> Pending {
        // Of the backup orders under earlier rosters, only the one in effect meets no objection.
        if let (Papers::Backup(proposal), Stage::Stale(_)) = (&pending.papers, &pending.stage)
            && Backups::new(self.operator).review(proposal).await.objection.is_none()
        {
            pending.stage = Stage::Submitted;
        }
        if !matches!(pending.stage, Stage::Open | Stage::Ready) {
            return pending;
        }
        if let (Papers::Backup(proposal), Stage::Open) = (&pending.papers, &pending.stage)
            && let Some(objection) = Backups::new(self.operator).review(proposal).await.objection
        {
            pending.stage = Stage::Stale(objection.to_string());
        }
        let orders = pending.orders();
        let set: BTreeSet<Hash> = orders.iter().map(hash).collect();
        for order in &orders {
            // Without an answer it is not marked. The submission makes these checks in any case.
            if let Ok(Some(reason)) = self.objection(order, &set).await {
                pending.stage = Stage::Stale(reason);
                break;
            }
        }
        pending
    }

    async fn objection(
        &self,
        order: &Order,
        set: &BTreeSet<Hash>,
    ) -> Result<Option<String>, Error> {
        let (operator, cluster) = (self.operator, self.operator.cluster());
        let outlives_roster = match &order.action {
            Action::ExportKey(export) => matches!(export.step, ExportStep::Close { .. }),
            action => matches!(action, Action::RevokeClient { .. }),
        };
        if order.roster_hash != cluster.roster_hash() && !outlives_roster {
            let (then, now) = (order.roster_version, cluster.roster().version);
            return Ok(Some(format!(
                "it was made under roster version {then}, and {now} holds: make it again"
            )));
        }
        let (name, head) = match order.chain().filter(|_| !set.contains(&order.predecessor)) {
            Some(ChainId::Key(name)) => (name.clone(), operator.heads(Some(&name)).await?.key),
            Some(ChainId::Rotation(name)) => {
                (name.clone(), operator.heads(Some(&name)).await?.rotation)
            }
            _ => return Admin::new(operator).objection(order).await,
        };
        if head == order.predecessor || set.contains(&head) {
            return Ok(None);
        }
        let holders = operator.acknowledgements(&[hash(order)]).await?;
        let is_held = holders.values().any(|nodes| !nodes.is_empty());
        Ok((!is_held).then(|| format!("another order about {name} came first: make it again")))
    }
}

fn hash(order: &Order) -> Hash {
    order_hash(&order.fingerprint, &order.to_bytes())
}

/// The number of pending orders that are checked concurrently.
const AT_ONCE: usize = 8;
