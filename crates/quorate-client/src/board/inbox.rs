//! Proposes orders to the other operators, and lists, approves and rejects theirs.

use super::{Papers, Pending, Posted, Stage};
use crate::{
    admin::{Admin, Finding, Severity},
    backup::Backups,
    error::Error,
    operator::Operator,
};
use futures_util::{StreamExt, future::join_all, stream};
use quorate_board::{
    Held, Notice, Posting, Section, Sheet, SignedPosting,
    freeze::Freezes,
    inbox::{Form, MAX_PAPERS, Proposal, Replies, Response, Signatures, Verdict},
    notice::Remark,
};
use quorate_crypto::{PublicKey, hash::Label};
use quorate_types::{
    Action, ChainId, Format, Hash, Millis, NodeIndex, Order, Signed, SignedOrder,
    export::ExportStep,
    order::{MAX_ORDER_LIFE, order_hash},
    signed::MAX_BODY,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The orders that await signatures in a cluster, as one operator or approver sees them.
///
/// ```no_run
/// use quorate_client::{
///     Operator,
///     admin::Admin,
///     board::{Inbox, Papers, Stage},
/// };
///
/// # async fn example(operator: Operator, id: &str) -> Result<(), Box<dyn std::error::Error>> {
/// let inbox = Inbox::new(&operator);
/// let pending = inbox.find(id).await?;
/// // The signature is this operator's decision: check `pending.orders()` here.
/// let signed = inbox.approve(&pending).await?;
/// if let (Stage::Ready, Papers::Orders(orders)) = (&signed.stage, &signed.papers) {
///     for order in orders {
///         Admin::new(&operator).submit(order).await?;
///     }
///     inbox.close(&signed).await?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Inbox<'a> {
    operator: &'a Operator,
}

/// The content of the inbox.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PendingOrders {
    /// The orders, the oldest first. Finished ones stay until they expire.
    pub orders: Vec<Pending>,
    /// The nodes that gave no signed list. An order that only they hold is missing.
    pub silent: Vec<NodeIndex>,
}

impl<'a> Inbox<'a> {
    /// Opens the inbox of the operator's cluster.
    #[must_use]
    pub fn new(operator: &'a Operator) -> Self {
        Self { operator }
    }

    /// Leaves papers that this operator has signed with the nodes. They stay for `life`, or until the
    /// first of them expires.
    ///
    /// # Errors
    /// [`Error::Invalid`] for more than 200 orders or 64 KiB; [`Error::Party`] if no node takes them.
    pub async fn propose(&self, papers: &Papers, life: Duration) -> Result<Pending, Error> {
        let (form, papers) = parts(papers)?;
        let (count, author) = (papers.len(), self.own_key());
        let ends = papers.iter().filter_map(|paper| Order::from_bytes(&paper.body).ok());
        let life = u64::try_from(life.as_millis()).unwrap_or(u64::MAX);
        let end = ends.map(|order| order.expires_at).fold(self.now().plus(life), Millis::min);
        let too_large = |size: String| {
            Error::Invalid(format!(
                "it has {size}, and a proposal holds at most {MAX_PAPERS} orders and {} KiB",
                MAX_BODY / 1024
            ))
        };
        if count > MAX_PAPERS {
            return Err(too_large(format!("{count} orders")));
        }
        let posting = self.posting(Notice::Proposal(Proposal { author, form, papers }), end);
        let bytes = posting.to_bytes().len();
        if bytes > MAX_BODY {
            return Err(too_large(format!("{bytes} bytes")));
        }
        let held = held(&self.post(&posting).await?);
        self.entry(&held, Replies::default())
    }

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

    /// Signs exactly the bytes in `pending`, and leaves the signatures with the nodes. Returns the order
    /// with all signatures that the nodes hold then. If it is [`Stage::Ready`], submit it, and call
    /// [`Self::close`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if it is stale or withdrawn, or not this identity's to sign.
    pub async fn approve(&self, pending: &Pending) -> Result<Pending, Error> {
        self.check_approvable(pending)?;
        if let Papers::Posting(posting) = &pending.papers {
            let mut signed = posting.signed().clone();
            self.sign(&mut signed.0, Label::SIG_POSTING)?;
            let posted = self.operator.post(&signed).await?;
            return self.entry(&held(&posted), pending.replies.clone());
        }
        if pending.signers.contains(&self.own_key()) {
            return Ok(pending.clone());
        }
        let (form, papers) = parts(&pending.papers)?;
        let mut signatures = Vec::new();
        for paper in papers {
            let mut own = Signed::unsigned(paper.body);
            self.sign(&mut own, form.label())?;
            signatures.push(Signatures(own.signers().to_vec()));
            if form == Form::Orders {
                self.operator.keep_withdrawal(&SignedOrder(own));
            }
        }
        self.reply(pending, Verdict::Approves(signatures)).await
    }

    /// Refuses an order that this identity should not sign. Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the reason.
    #[doc(hidden)]
    pub fn check_approvable(&self, pending: &Pending) -> Result<(), Error> {
        let reason = match &pending.stage {
            _ if !pending.eligible.contains(&self.own_key()) => "this home's key may not sign it",
            Stage::Stale(reason) => &format!("it is stale, so make it again: {reason}"),
            Stage::Withdrawn => "its author has withdrawn it",
            _ => return Ok(()),
        };
        Err(Error::Invalid(format!("nothing is signed: {reason}")))
    }

    /// Tells the other operators that this one will not sign, and why. Its author withdraws an order so.
    /// A signature that was given stays valid until the order expires, though commands leave it out.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it is submitted, or the reason is not one line of at most 200 bytes.
    pub async fn reject(&self, pending: &Pending, reason: &str) -> Result<Pending, Error> {
        if pending.stage == Stage::Submitted {
            return Err(Error::Invalid("it is submitted already: undo it by a new order".into()));
        }
        self.reply(pending, Verdict::Rejects(Remark::new(reason).map_err(Error::Invalid)?)).await
    }

    /// Reports that an order was submitted with success, which takes it off the list.
    ///
    /// # Errors
    /// Fails if no node takes the report.
    pub async fn close(&self, pending: &Pending) -> Result<(), Error> {
        if pending.stage == Stage::Submitted
            || matches!(pending.papers, Papers::Roster(_) | Papers::Posting(_))
        {
            return Ok(());
        }
        let notice = Notice::Response(Response { to: pending.id, verdict: Verdict::Closes });
        self.post(&self.posting(notice, pending.expires_at)).await.map(drop)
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
        let sections = Section::ALL.into_iter().filter(|section| match section {
            Section::Waiting => false,
            _ => is_operator || *section == Section::Uses,
        });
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
        let mut orders: Vec<Pending> = open.filter_map(entry).collect();
        orders.sort_by_key(|pending| pending.proposed_at);
        Ok(PendingOrders { orders, silent: silent.into_iter().collect() })
    }

    /// Marks an unfinished order that no longer fits what it builds on.
    async fn checked(&self, mut pending: Pending) -> Pending {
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
            return Ok(Some(format!("it was made under roster version {then}, and {now} holds")));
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
        Ok((!is_held).then(|| format!("another order about {name} came first")))
    }

    /// Posts a reply, and then reads the others. So of two operators who approve at once, at least one
    /// sees both signatures.
    async fn reply(&self, pending: &Pending, verdict: Verdict) -> Result<Pending, Error> {
        let notice = Notice::Response(Response { to: pending.id, verdict });
        let mut posting = self.posting(notice, pending.expires_at);
        // An operator's newest reply counts, also if their clock was set back since.
        let last = pending.replies.last_of(&self.own_key());
        posting.issued_at = posting.issued_at.max(Millis(last.unwrap_or_default()).plus(1));
        let posted = self.post(&posting).await?;
        // The reply is durable, so a failed reading must not look like a failed reply.
        let reading = self.operator.client().read_board(Section::Inbox, None).await.ok();
        let newer = reading.and_then(|r| Replies::index(&r.sheet()).remove(&pending.id));
        let mut replies = newer.unwrap_or_else(|| pending.replies.clone());
        replies.add(&posted.posting);
        self.entry(&pending.held, replies)
    }

    fn posting(&self, notice: Notice, end: Millis) -> Posting {
        let life = end.0.saturating_sub(self.now().0).clamp(1000, MAX_ORDER_LIFE);
        Posting::new(&self.operator.cluster(), self.now(), life, notice)
    }

    async fn post(&self, posting: &Posting) -> Result<Posted, Error> {
        let mut signed = SignedPosting::unsigned(posting);
        self.operator.sign_posting(&mut signed)?;
        self.operator.post(&signed).await
    }

    fn entry(&self, held: &Held, replies: Replies) -> Result<Pending, Error> {
        Pending::new(&self.operator.cluster(), held, replies)
            .ok_or_else(|| Error::Invalid("it is no order that operators can sign".into()))
    }

    fn sign(&self, signed: &mut Signed, label: Label) -> Result<(), Error> {
        let signing = self.operator.sign(signed, label);
        signing.map_err(|error| Error::Invalid(format!("nothing is signed: {error}")))
    }

    fn own_key(&self) -> PublicKey {
        self.operator.identity().public()
    }

    fn now(&self) -> Millis {
        (self.operator.client().0.clock)()
    }
}

fn parts(papers: &Papers) -> Result<(Form, Vec<Signed>), Error> {
    Ok(match papers {
        Papers::Orders(orders) => (Form::Orders, orders.iter().map(|o| o.0.clone()).collect()),
        Papers::Roster(chain) => {
            (Form::Roster, Vec::from_iter(chain.0.last().map(|r| r.0.clone())))
        }
        Papers::Backup(proposal) => (Form::Decree, vec![proposal.signed().0.clone()]),
        Papers::Posting(_) => return Err(Error::Invalid("it is on the board already".into())),
    })
}

fn held(posted: &Posted) -> Held {
    Held {
        posting: Arc::new(posted.posting.clone()),
        arrived: posted.posting.posting().issued_at,
        confirmed: posted.holders.values().find_map(|entry| entry.confirmed),
    }
}

fn hash(order: &Order) -> Hash {
    order_hash(&order.fingerprint, &order.to_bytes())
}

/// The number of pending orders that are checked concurrently.
const AT_ONCE: usize = 8;
