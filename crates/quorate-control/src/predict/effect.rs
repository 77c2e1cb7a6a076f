//! Applies one decision to a snapshot.

use crate::{
    decision::{Content, Decided, Decision, Stamp},
    snapshot::{Backup, Doubt, Freeze, HeldMandate, Key, RuleName, Setting, Snapshot, Waiting},
};
use quorate_board::{Notice, approvals, cooling::Stage};
use quorate_crypto::PublicKey;
use quorate_recovery::{BackupOrder, Pause};
use quorate_types::{
    Action, Order, Revised, Roster,
    authority::{
        Link,
        meet::meet,
        proof::Admission,
        verdict::{Standing, Verdict, judge},
    },
    mandate::Mandate,
};

impl Snapshot {
    /// Applies what a decision does on its arrival. Returns the milliseconds for which the rest waits.
    pub fn submit(&mut self, decision: &Decision) -> u64 {
        let (wait, stamp) = (self.wait(decision), decision.stamp);
        if let Content::Notice(Notice::Mandate(mandate)) = &decision.value {
            self.posted_mandates.push(mandate.clone());
        }
        if wait == 0 {
            self.enact(decision);
            return 0;
        }
        match &decision.value {
            Content::Order(order) => self.revise(order, stamp, true),
            Content::Notice(Notice::ApprovalRule(rule)) => self.demand_approvals(rule, stamp),
            _ => {}
        }
        let grants = decision.order().filter(|order| matches!(order.action, Action::SetAccess(_)));
        self.announced_grants.extend(grants.cloned());
        if let Ok(waiting) = &mut self.waiting {
            waiting.retain(|known| known.order != stamp.order);
            let decision = Some(decision.clone());
            waiting.push(Waiting { order: stamp.order, decision, stage: Stage::Waits(wait) });
        }
        wait
    }

    /// Applies all of a decision, as after its wait.
    pub fn enact(&mut self, decision: &Decision) {
        let stamp = decision.stamp;
        self.waiting.iter_mut().for_each(|all| all.retain(|known| known.order != stamp.order));
        match &decision.value {
            Content::Order(order) => self.enact_order(order, stamp),
            Content::Notice(notice) => self.enact_notice(notice, stamp),
            Content::Backup(order) => self.enact_backup(order, stamp),
            Content::Roster(next) => self.enact_roster(next),
        }
    }

    fn enact_order(&mut self, order: &Order, stamp: Stamp) {
        let action = &order.action;
        self.note_clients(action);
        if action.revises().is_some() {
            self.revise(order, stamp, false);
        } else if let (Action::RevokeClient { client }, Ok(clients)) = (action, &mut self.clients) {
            clients.entry(*client).or_default().revoked.get_or_insert(stamp);
            self.doubts.remove(&Doubt::Revocation(*client));
        } else if let (Some(name), Ok(keys)) = (action.key(), &mut self.keys) {
            match keys.get_mut(name) {
                Some(key) if is_done(key, order) => {}
                Some(key) => key.apply(order, stamp),
                None => keys.extend(Key::from_order(order, stamp).map(|key| (name.clone(), key))),
            }
            self.note_key(name);
        } else if let Some(key) = action.key().and_then(|name| self.single_keys.get_mut(name)) {
            key.apply(order, stamp);
        }
    }

    /// Has the nodes' own judge decide how far an order about a setting applies.
    fn revise(&mut self, order: &Order, stamp: Stamp, must_wait: bool) {
        let Some((subject, revision)) = order.action.revises() else { return };
        let is_group = matches!(subject, Revised::Group(_));
        let has_all = if is_group { self.groups.is_ok() } else { self.keys.is_ok() };
        let known = self.settings.get(&subject).cloned();
        let Some(mut setting) = known.or_else(|| has_all.then(|| Setting::blank(&subject))) else {
            return;
        };
        let (before, link) = (&setting.orders, Link { hash: stamp.order, order: order.clone() });
        // Without the orders in between, one that was carried out long ago would look like a fork.
        if before.base.as_ref().is_some_and(|base| revision < base.rank().revision) {
            return;
        }
        let lookup = |start: &[u8]| {
            let mut held = before.base.iter().chain(&before.narrowing).chain(&setting.history);
            held.find(|link| link.hash.0.starts_with(start)).cloned().or_else(|| {
                let waiting = self.cooling().find(|d| d.stamp.order.0.starts_with(start))?;
                Some(Link { hash: waiting.stamp.order, order: waiting.order()?.clone() })
            })
        };
        let standing = Standing { must_wait, ..Standing::new(Admission::Whole) };
        let (after, verdict) = judge(before, &link, standing, &setting.initial, &lookup);
        setting.orders = after;
        setting.served = setting.orders.allowed(&setting.initial);
        match verdict {
            Verdict::Applies => {
                setting.history.push(link);
                setting.rivals.clear();
                self.doubts.remove(&Doubt::Disputed(subject.clone()));
                self.overtake(|decision| {
                    let revised = decision.order().and_then(|other| other.action.revises());
                    revised.is_some_and(|(other, own)| other == subject && own <= revision)
                });
                if let (Revised::Group(name), Ok(groups)) = (&subject, &mut self.groups) {
                    groups.insert(name.clone());
                }
            }
            Verdict::Narrows { .. } => {
                setting.rivals.iter_mut().for_each(|rival| *rival = meet(rival, &order.action));
            }
            Verdict::Repeats | Verdict::Precedes | Verdict::Refused => return,
        }
        self.settings.insert(subject, setting);
    }

    fn enact_notice(&mut self, notice: &Notice, stamp: Stamp) {
        let mut is_latest = true;
        if let Some(name) = RuleName::from_notice(notice) {
            let latest = self.decided.entry(name).or_insert(stamp);
            is_latest = stamp.at >= latest.at;
            *latest = stamp.max(*latest);
        }
        let signers = self.operators();
        match (notice, &mut self.mandates, &mut self.freezes) {
            (Notice::ApprovalRule(rule), ..) => {
                self.demand_approvals(rule, stamp);
                if let Ok(all) = &mut self.approvals {
                    all.retain(|old| !rule.ends(&old.stamp.order, &old.value));
                }
            }
            (Notice::Mandate(new), Ok(mandates), _) => {
                let old = mandates.get(&new.prefix);
                if old.map_or(is_latest, |old| {
                    old.mandate != *new && old.mandate.revision <= new.revision
                }) {
                    let (mandate, used) = (new.clone(), old.map_or(0, |old| old.used));
                    mandates.insert(new.prefix.clone(), HeldMandate { mandate, signers, used });
                }
            }
            (Notice::EndMandate(end), Ok(mandates), _) => {
                let is_ended = |m: &Mandate| m.prefix == end.prefix && m.revision <= end.revision;
                mandates.retain(|_, held| !is_ended(&held.mandate));
                self.posted_mandates.retain(|mandate| !is_ended(mandate));
                self.overtake(
                    |d| matches!(&d.value, Content::Notice(Notice::Mandate(m)) if is_ended(m)),
                );
            }
            (Notice::Freeze(freeze), _, Ok(freezes)) => {
                let (order, target) = (Some(stamp.order), freeze.target.clone());
                freezes.push(Freeze { order, node: None, target, by: Vec::new(), until: None });
            }
            (Notice::Thaw(thaw), _, Ok(freezes)) => {
                freezes.retain(|freeze| freeze.order.is_none_or(|own| !thaw.lifts.contains(&own)));
            }
            // Nodes rank the other rules by their times of issue.
            _ if is_latest => self.enact_rule(notice),
            _ => {}
        }
    }

    fn enact_rule(&mut self, notice: &Notice) {
        let Ok(rules) = &mut self.rules else { return };
        match notice {
            Notice::Rule(rule) => {
                rules.waits.0.insert(rule.key.clone(), rule.wait);
                rules.waits.0.retain(|_, wait| *wait > 0);
            }
            Notice::RollbackRule(rule) => {
                rules.rollbacks.0.insert(rule.key.clone(), rule.wait);
                rules.rollbacks.0.retain(|_, wait| *wait > 0);
            }
            Notice::RefreshRule(rule) => rules.refresh = (rule.every > 0).then_some(rule.every),
            Notice::HybridRule(rule) => rules.is_hybrid = rule.is_required,
            Notice::OwnerRule(rule) => rules.owner = rule.nodes(&self.cluster),
            Notice::Readers(rule) => rules.readers.clone_from(&rule.0),
            _ => {}
        }
    }

    fn demand_approvals(&mut self, rule: &approvals::Rule, stamp: Stamp) {
        let Ok(all) = &mut self.approvals else { return };
        if rule.needed > 0 && all.iter().all(|known| known.stamp.order != stamp.order) {
            all.push(Decided { value: rule.clone(), stamp });
        }
    }

    fn enact_backup(&mut self, order: &BackupOrder, stamp: Stamp) {
        let signers = self.operators();
        let Ok(backup) = &mut self.backup else { return };
        // Revisions rank only the orders under one roster, so a lower one may still be the later.
        let is_later =
            |old: &Backup| old.order.revision > order.revision && old.stamp.at >= stamp.at;
        if !backup.as_ref().is_some_and(is_later) {
            *backup = Some(Backup { order: order.clone(), stamp, signers, pause: None });
        }
    }

    fn enact_roster(&mut self, next: &Roster) {
        let before = std::mem::replace(&mut self.roster, next.clone());
        self.rules
            .iter_mut()
            .flat_map(|rules| &mut rules.owner)
            .for_each(|own| own.follow(&before, next));
        let is_unsigned = |b: &Backup| b.order.generation.is_some() && !self.is_quorum(&b.signers);
        if self.backup.iter().flatten().any(is_unsigned)
            && let Ok(Some(backup)) = &mut self.backup
        {
            backup.pause.get_or_insert(Pause::Operators);
        }
        // An order names its roster. Rules and mandates go on waiting.
        self.overtake(|decision| !matches!(decision.value, Content::Notice(_)));
    }

    pub(crate) fn overtake(&mut self, is_overtaken: impl Fn(&Decision) -> bool) {
        for waiting in self.waiting.iter_mut().flatten().filter(|waiting| waiting.is_open()) {
            if waiting.decision.as_ref().is_some_and(&is_overtaken) {
                waiting.stage = Stage::Overtaken;
            }
        }
    }

    fn operators(&self) -> Vec<PublicKey> {
        self.roster.operators.iter().map(|operator| operator.key).collect()
    }
}

/// Returns whether the version that an order creates exists, or a later order has replaced its schedule.
fn is_done(key: &Key, order: &Order) -> bool {
    let version = order.action.create_key().and_then(|new| key.versions.get(&new.version));
    let schedule = key.rotation.as_ref().filter(|_| matches!(order.action, Action::RotateKey(_)));
    version.is_some_and(|version| version.exists)
        || schedule.is_some_and(|old| {
            old.stamp.order != order.predecessor && old.stamp.at > order.issued_at
        })
}
