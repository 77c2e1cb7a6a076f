//! Reads the value of a subject from the nodes' signed reports, and drafts the orders that build on it.

use super::{Answers, base::revision};
use crate::{operator::Operator, timing::VALUE_LIFETIME};
use quorate_control::{assemble::Views, snapshot::Setting};
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use quorate_sdk::{Error, internal::now};
use quorate_types::{
    Action, Hash, KeyName, KeyVersion, Millis, NodeIndex, Order, PartyName, Revised, SetAccess,
    SetGroup, VerifiedOrder,
    authority::{
        About, Acknowledgement, Effect, Lineage, Link, Value,
        belief::{is_by_newest_operators, stands_without_seal},
        lineage::{MAX_MERGED, Prefix, is_marked, prefix},
        meet::{effect, meet},
        proof::stated_effect,
        query::{Committees, ValueReport},
        value::descends,
    },
    history::Topic,
    version_deletion,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// The value of a key's access, a key's state or a group, on which the next order builds.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Current {
    /// What the subject allows, as the action that would set it. Its revision is the highest in use.
    pub value: Action,
    /// The order on which the next one builds; `None` before the first, or without proof.
    pub base: Option<VerifiedOrder>,
    /// Orders that fork from the base, or that too few nodes hold. `value` has only what they allow too.
    pub forks: Vec<VerifiedOrder>,
    /// Orders that nodes report and that are not believed. The next order dismisses them.
    pub dismissed: Vec<Hash>,
    /// The nodes that have signed a report.
    pub reported_by: Vec<NodeIndex>,
    /// The number of reports among which one is honest.
    pub threshold: usize,
    /// The predecessor of an order as released programs write it, if the value is a party's word.
    unproven: Option<Hash>,
    /// The time at which the nodes' reports arrived, if they are the source of the value.
    read_at: Option<Instant>,
    /// The value at each node, if their reports are the source.
    views: Option<Arc<Views>>,
    /// The key's newest version, if the grants are still those of its creation.
    pub(crate) granting_version: Option<KeyVersion>,
}

impl Current {
    /// Creates the value that one order decides, as these nodes have signed.
    pub(crate) fn from_base(
        base: VerifiedOrder,
        reported_by: Vec<NodeIndex>,
        threshold: usize,
    ) -> Self {
        let (value, forks, dismissed) = (base.order().action.clone(), Vec::new(), Vec::new());
        Self {
            value,
            base: Some(base),
            forks,
            dismissed,
            reported_by,
            threshold,
            unproven: None,
            read_at: None,
            views: None,
            granting_version: None,
        }
    }

    /// Returns the reports behind the value, for a snapshot.
    pub(crate) fn into_views(self) -> Views {
        let word = Views { initial: self.value, by: BTreeMap::new() };
        self.views.map_or(word, Arc::unwrap_or_clone)
    }

    /// Returns the revision of the next order.
    #[must_use]
    pub fn next_revision(&self) -> u64 {
        self.value.revises().map_or(0, |(_, revision)| revision).saturating_add(1)
    }

    /// Returns whether an order is needed to end a fork, even if it changes nothing.
    #[must_use]
    pub fn is_forked(&self) -> bool {
        !self.forks.is_empty() || !self.dismissed.is_empty()
    }

    /// Returns what the nodes serve whose base is one of the forks. A withdrawal may name what only
    /// they allow. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn served_by_forks(&self) -> Vec<Action> {
        let Some(views) = &self.views else { return Vec::new() };
        let is_fork = |base: &Link| self.forks.iter().any(|fork| fork.hash() == base.hash);
        let forked = views.by.values().filter(|value| value.base.as_ref().is_some_and(is_fork));
        forked.map(|value| value.allowed(&views.initial)).collect()
    }

    /// Returns why an order that no node holds yet does not fit this value, if it does not.
    #[must_use]
    pub fn objection(&self, order: &Order) -> Option<String> {
        let lineage = Lineage::from_order(order).filter(|_| self.unproven.is_none())?;
        let base = self.base.as_ref().map(VerifiedOrder::hash).unwrap_or_default();
        if order.predecessor != base {
            return Some(format!(
                "it is stale: order {} has changed the same subject since it was made; make it again",
                base.short()
            ));
        }
        // Nodes rely on the stated effect, so a drafter must not be able to understate it.
        let (stated, actual) = (lineage.effect, self.effect(&order.action));
        let understates = actual.gives && !stated.gives
            || actual.withdraws && !stated.withdraws
            || actual.cancels && !stated.cancels;
        understates
            .then(|| "it does more than it states against today's value; make it again".into())
    }

    /// Returns the effect of an action on any node, whichever side of a fork that holds.
    fn effect(&self, action: &Action) -> Effect {
        let sides = self.base.iter().chain(&self.forks).map(|order| &order.order().action);
        let effect = |before: &Action| {
            let effect = effect(before, action);
            Effect { cancels: effect.cancels || postpones(before, action), ..effect }
        };
        sides.map(effect).fold(effect(&self.value), |a, b| Effect {
            gives: a.gives || b.gives,
            withdraws: a.withdraws || b.withdraws,
            cancels: a.cancels || b.cancels,
        })
    }
}

impl Operator {
    /// Reads the value of a subject. It rests on orders that are believed, and that `t` nodes report
    /// unless they could still be submitted, which a veto rules out.
    ///
    /// # Errors
    /// [`Error::Party`]; [`Error::NoQuorum`] if no node signs a report; [`Error::UnknownKey`]. If the
    /// value before a vetoed order is unclear, [`Error::Invalid`], or in an outage [`Error::NoQuorum`].
    pub async fn current(&self, subject: &Revised) -> Result<Current, Error> {
        if !self.may_ask_nodes().await? {
            return self.unproven_value(subject).await;
        }
        let is_about =
            |known: &Current| known.value.revises().is_some_and(|(of, _)| of == *subject);
        let is_recent =
            |known: &Current| known.read_at.is_some_and(|at| at.elapsed() < VALUE_LIFETIME);
        if let Some(known) = lock(&self.basis).as_ref().filter(|k| is_about(k) && is_recent(k)) {
            return Ok(known.clone());
        }
        // The first grants come from the key's record. Asking for it only afterwards would cost a round.
        let (answers, initial) = tokio::join!(
            self.ask_nodes(About::Value(subject.clone()), None),
            Box::pin(self.initial_value(subject))
        );
        let (answers, read_at): (Answers<ValueReport>, _) = (answers?, Some(Instant::now()));
        if answers.by.is_empty() {
            return Err(self.too_few(&answers, 1));
        }
        let threshold = answers.by.values().map(|report| usize::from(report.threshold)).max();
        let cluster = self.cluster();
        // No honest node states more, and a liar must not put the threshold out of reach.
        let threshold = threshold.unwrap_or_default().min(cluster.roster().nodes.len() - 1);
        let (mut believed, mut held) = (BTreeMap::new(), BTreeMap::new());
        for (hash, order) in self.attached_orders(&answers) {
            let is_about = order.order().action.revises().is_some_and(|(of, _)| of == *subject);
            if is_about && self.client().inner().believes_order(&order).await? {
                believed.insert(hash, order);
            } else if is_about {
                held.insert(hash, order);
            }
        }
        let reports = |hash: &Hash| answers.by.values().filter(|r| r.base == *hash).count();
        let (base, vetoed) = Box::pin(self.base(&answers, &believed, threshold)).await?;

        let (initial, granting_version) = match initial {
            Ok((initial, version)) => (initial, version.filter(|_| base.is_none())),
            Err(_) if base.is_some() => (Setting::blank(subject).initial, None),
            Err(error) => return Err(error),
        };
        let mut value = base.as_ref().map_or(&initial, |base| &base.order().action).clone();
        let by = views(&answers.by, &believed, &held);
        let views = (!by.is_empty()).then(|| Arc::new(Views { initial, by }));
        let floor = base.as_ref().map_or(0, revision);
        let (mut forks, mut dismissed, mut highest) = (Vec::new(), Vec::new(), floor);
        let named = answers.by.values().flat_map(|r| r.narrowing.iter().chain([&r.base]));
        let mut named: BTreeSet<Hash> = named.copied().collect();
        named.retain(|hash| {
            *hash != Hash::default() && base.as_ref().is_none_or(|b| b.hash() != *hash)
        });
        let mut history = None;
        for hash in named {
            let narrowed = answers.by.values().filter(|r| r.narrowing.contains(&hash)).count();
            // What `t` nodes have put aside was in effect, and an unrelated order must not undo it.
            let was_in_effect = held.get(&hash).filter(|_| narrowed >= threshold);
            let Some(order) = believed.get(&hash).or(was_in_effect) else {
                // A node that lacks the newest roster may still report such an order as its base.
                dismissed.push(hash);
                continue;
            };
            // A lower revision is an ancestor at a node that lags. Fewer than `t` nodes that see a
            // fork may lie, so the orders in between decide.
            if let Some(base) = base.as_ref().filter(|_| revision(order) < floor)
                && narrowed < threshold
                && (narrowed == 0 || self.descends(base, order, &mut history).await?)
            {
                continue;
            }
            // Former operators must not be able to use up all revisions.
            highest = highest.max(revision(order).min(floor.saturating_add(MAX_LEAP)));
            // Under a sealed mandate, an order is believed although no node may have taken it.
            let is_sealed = believed.contains_key(&hash)
                && !order.is_mandated()
                && !stands_without_seal(&cluster, order);
            if is_by_newest_operators(&cluster, order)
                || vetoed == Some(hash)
                || is_sealed
                || narrowed + reports(&hash) >= threshold
            {
                value = meet(&value, &order.order().action);
                keep_cancelled_versions(&mut value, order);
                forks.push(order.clone());
            } else {
                dismissed.push(hash);
            }
        }
        // So few reports cannot show that an order was in effect, so the next one must leave it alone.
        if answers.by.len() < threshold {
            dismissed.clear();
        }
        let reported_by = answers.by.keys().copied().collect();
        let value = value.with_revision(highest);
        Ok(Current {
            value,
            base,
            forks,
            dismissed,
            reported_by,
            threshold,
            unproven: None,
            read_at,
            views,
            granting_version,
        })
    }

    /// Has [`Self::current`] return this value for a second after it was read, and until the next
    /// submission. A command that signs at once then reads once. Not a stable interface.
    #[doc(hidden)]
    pub fn rely_on(&self, current: &Current) {
        *lock(&self.basis) = Some(current.clone());
    }

    /// Creates the unsigned order that replaces a value by `action`, which has the next revision.
    #[must_use]
    pub fn draft_change(&self, current: &Current, action: Action, life: Duration) -> Order {
        if let Some(predecessor) = current.unproven {
            return self.draft(action, predecessor, life);
        }
        // An order has room for few hashes. A newer fork names the older ones that its signers saw.
        let mut forks = Vec::from_iter(&current.forks);
        forks.sort_by_key(|fork| Reverse(revision(fork)));
        let sides = forks.into_iter().map(VerifiedOrder::hash);
        let sides = sides.chain(current.dismissed.iter().copied()).take(MAX_MERGED);
        let merges = sides.map(|order| prefix(&order)).collect();
        let lineage = Lineage { effect: current.effect(&action), merges };
        let predecessor = current.base.as_ref().map(VerifiedOrder::hash).unwrap_or_default();
        Order { nonce: lineage.to_nonce(rand::random()), ..self.draft(action, predecessor, life) }
    }

    /// Creates the unsigned order that registers a client. It collides with no order about another.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn draft_client(
        &self,
        name: PartyName,
        client: PublicKey,
        life: Duration,
    ) -> Result<Order, Error> {
        let action = Action::AddClient { name, client };
        // Nodes of an earlier release keep these orders in one chain, which a marked one would fork.
        let may_mark = async {
            let about = About::Orders(Vec::new(), Committees::None);
            let probe = self.ask_nodes::<Acknowledgement>(about, None);
            Ok::<_, Error>(self.may_ask_nodes().await? && !probe.await?.has_older_release())
        };
        let (heads, may_mark) = tokio::join!(Box::pin(self.heads(None)), Box::pin(may_mark));
        let order = self.draft(action, heads?.policy, life);
        if !may_mark? {
            return Ok(order);
        }
        let effect = Effect { gives: true, ..Effect::default() };
        let nonce = Lineage { effect, merges: Vec::new() }.to_nonce(rand::random());
        Ok(Order { nonce, ..order })
    }

    /// Returns whether proof is wanted and to be had. A home that is no operator's may still write an
    /// order for operators to sign.
    pub(super) async fn may_ask_nodes(&self) -> Result<bool, Error> {
        self.client().inner().ask_roster_once().await?;
        Ok(self.reads_all() && !self.accepts_unproven())
    }

    /// Returns whether `later` replaces `earlier`. `history` keeps their subject's orders once read.
    async fn descends(
        &self,
        later: &VerifiedOrder,
        earlier: &VerifiedOrder,
        history: &mut Option<BTreeMap<Prefix, Link>>,
    ) -> Result<bool, Error> {
        let history = match history {
            Some(history) => history,
            None => {
                let topics = Vec::from_iter(Topic::subject(&later.order().action));
                let orders = self.history(&topics).await?;
                history.insert(orders.iter().map(|o| (prefix(&o.hash()), link(o))).collect())
            }
        };
        let lookup = |start: &[u8]| history.get(start.first_chunk::<10>()?).cloned();
        Ok(descends(&link(later), &link(earlier), &lookup))
    }

    /// Returns the value before the first order, and the key version that it comes from.
    async fn initial_value(
        &self,
        subject: &Revised,
    ) -> Result<(Action, Option<KeyVersion>), Error> {
        let Revised::Access(name) = subject else {
            return Ok((Setting::blank(subject).initial, None));
        };
        let key = self.client().inner().newest_key(name, true).await?;
        let issued_at = key.verified().order().order().issued_at;
        Ok((Action::SetAccess(SetAccess::initial(key.ordered(), issued_at)), Some(key.version())))
    }

    async fn unproven_value(&self, subject: &Revised) -> Result<Current, Error> {
        let key: Option<&KeyName> = match subject {
            Revised::KeyState(name) | Revised::Access(name) => Some(name),
            Revised::Group(_) => None,
        };
        let heads = self.heads(key).await?;
        let value = match subject {
            Revised::KeyState(name) => Action::SetKeyState(self.key_state(name).await?.state),
            Revised::Access(name) => {
                Action::SetAccess(self.client().access(name.as_str()).await?.access)
            }
            Revised::Group(name) => {
                let known = self.groups().await?.into_iter().find(|group| group.name == *name);
                Action::SetGroup(known.unwrap_or_else(|| SetGroup::initial(name.clone())))
            }
        };
        Ok(Current {
            value,
            base: None,
            forks: Vec::new(),
            dismissed: Vec::new(),
            reported_by: Vec::new(),
            threshold: 0,
            unproven: Some(if key.is_some() { heads.key } else { heads.policy }),
            read_at: None,
            views: None,
            granting_version: None,
        })
    }
}

/// Resolves each node's report. A node whose base is withheld, or not believed, counts as silent.
fn views(
    reports: &BTreeMap<NodeIndex, ValueReport>,
    believed: &BTreeMap<Hash, VerifiedOrder>,
    put_aside: &BTreeMap<Hash, VerifiedOrder>,
) -> BTreeMap<NodeIndex, Value> {
    let resolved = reports.iter().filter_map(|(node, report)| {
        let base = if report.base == Hash::default() {
            None
        } else {
            Some(link(believed.get(&report.base)?))
        };
        let narrowing =
            report.narrowing.iter().filter_map(|hash| believed.get(hash).or(put_aside.get(hash)));
        Some((*node, Value { base, narrowing: narrowing.map(link).collect() }))
    });
    resolved.collect()
}

fn link(order: &VerifiedOrder) -> Link {
    Link { hash: order.hash(), order: order.order().clone() }
}

/// Returns whether an action cancels a deletion in favour of a later one. Once the first date has
/// passed, a second order confirms the deletion instead.
fn postpones(before: &Action, after: &Action) -> bool {
    let (Action::SetKeyState(before), Action::SetKeyState(after)) = (before, after) else {
        return false;
    };
    let is_later = |first: Millis, second: Option<Millis>| first > now() && second > Some(first);
    let versions = after.version_deletions();
    before.deletion.is_some_and(|first| is_later(first, after.deletion))
        || before.version_deletions().iter().any(|(v, at)| is_later(*at, versions.get(v).copied()))
}

/// Drops the deletions of versions that a cancellation on the other side of a fork lacks. Any next
/// order ends the fork, and would otherwise undo the cancellation unnoticed.
fn keep_cancelled_versions(value: &mut Action, side: &VerifiedOrder) {
    let other =
        side.key_state().filter(|_| is_marked(side.order()) && stated_effect(side.order()).cancels);
    let (Action::SetKeyState(state), Some(other)) = (value, other) else { return };
    let (mut deletions, still) = (state.version_deletions(), other.version_deletions());
    deletions.retain(|version, _| still.contains_key(version));
    // A gap in a range takes room. Without that room, keeping all versions is the safe side.
    if state.set_version_deletions(&deletions, now()).is_err() {
        state.tags.retain(|tag| tag.name.as_str() != version_deletion::TAG);
    }
}

/// The most revisions by which an order that is not the base can raise the next one.
const MAX_LEAP: u64 = 1 << 20;
