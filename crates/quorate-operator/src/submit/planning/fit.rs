//! Fits schedules, the backup order and repeated creations to the chains that they continue. Their
//! version and epoch numbers are not in a snapshot.

use super::{Comparison, PlanningError, place};
use crate::{
    backup::{BackupError, Backups, NewGeneration, Proposal},
    draft::{Admin, AdminError, RotationSchedule},
    submit::OrderingError,
};
use quorate_board::Notice;
use quorate_control::{
    decision::{Content, Decision},
    desired::Remark,
    plan::{Item, Phase},
};
use quorate_recovery::BackupOrder;
use quorate_sdk::internal::first_number;
use quorate_types::{Action, CreateKey, Order, RotateKey, order::check_rules};
use std::time::Duration;

impl Comparison<'_> {
    pub(super) async fn fit(&mut self) -> Result<(), PlanningError> {
        let may_restrict =
            |item: &&Item| item.phase < Phase::WidenGroup || item.phase == Phase::CoolingOff;
        let urgent: Vec<_> =
            self.plan.proposed().filter(may_restrict).map(|item| item.subject.clone()).collect();
        for mut item in std::mem::take(&mut self.plan.items) {
            let restricts = urgent.iter().any(|subject| *subject != item.subject);
            match Box::pin(self.fit_decision(&mut item.decision)).await {
                Ok(()) => self.plan.items.push(item),
                // Nodes refuse the creation as it is, which stops only its dependants.
                Err(_) if restricts && item.phase == Phase::Create => self.plan.items.push(item),
                // No other decision needs a schedule or the backup order.
                Err(error) if restricts => {
                    self.plan.remarks.push(Remark::LeftOut(item.subject, error.to_string()));
                }
                Err(error) => {
                    return Err(PlanningError::Undrafted(
                        place(&self.desired, &item.subject),
                        Box::new(error),
                    ));
                }
            }
        }
        Ok(())
    }

    async fn fit_decision(&mut self, decision: &mut Decision) -> Result<(), OrderingError> {
        let order = match &decision.value {
            Content::Order(Order { action: Action::RotateKey(rotate), .. }) => {
                self.schedule(rotate).await?
            }
            Content::Order(Order { action: Action::CreateKey(create), .. })
                if self.snapshot().key(&create.name).is_some() =>
            {
                let heads = self.operator.heads(Some(&create.name)).await?;
                let create = CreateKey { first_number: first_number(&heads), ..create.clone() };
                self.operator.draft(Action::CreateKey(create), heads.key, self.life())
            }
            Content::Backup(order) => {
                let proposal = self.backup_order(order).await?;
                decision.value = Content::Backup(proposal.order().clone());
                self.backup = Some(proposal);
                return Ok(());
            }
            _ => return Ok(()),
        };
        check_rules(&order, &self.snapshot().roster).map_err(AdminError::invalid)?;
        *decision = Decision::from_order(order);
        Ok(())
    }

    async fn schedule(&self, planned: &RotateKey) -> Result<Order, AdminError> {
        let (admin, name) = (Admin::new(self.operator).order_life(self.life()), planned.name());
        if self.desired.keys.get(name).is_some_and(|key| key.rotate_every.is_none()) {
            return Box::pin(admin.end_rotation(name)).await;
        }
        let mut schedule = RotationSchedule::new(planned.from, planned.every, planned.until);
        let mut creations =
            self.plan.items.iter().filter_map(|item| item.decision.order()?.action.create_key());
        if let Some(create) = creations.find(|create| create.name == *name) {
            return admin.first_rotation(create, &schedule);
        }
        let (terms, tolerance) = (&planned.create, &mut schedule.version.tolerance);
        tolerance.allow_absent = u16::try_from(terms.committee.size()).map_or(0, |n| n - terms.q);
        tolerance.danger_concentrated = terms.danger_concentrated;
        tolerance.acknowledge_fragile = terms.acknowledge_fragile;
        // No file states the refreshes of a schedule's versions, so another interval keeps them.
        let running =
            self.snapshot().key(name).and_then(|key| self.snapshot().running_rotation(key));
        schedule.refresh_every = running.and_then(|old| Some(old.refresh?.every));
        // The plan's own rule is in force before its schedules.
        let stated = self.plan.items.iter().find_map(|item| match &item.decision.value {
            Content::Notice(Notice::HybridRule(rule)) => Some(rule.is_required),
            _ => None,
        });
        let requires_hybrid = stated.or(self.snapshot().rules.as_ref().ok().map(|r| r.is_hybrid));
        if requires_hybrid == Some(true) && terms.rights.exportable && terms.purpose.can_be_hybrid()
        {
            return Err(AdminError::Invalid(format!(
                "operators require hybrid keys, and {name} is exportable, so it cannot become one; \
                 `hybrid = false` under [rules] ends that rule"
            )));
        }
        Box::pin(admin.schedule_under(name, &schedule, requires_hybrid)).await
    }

    async fn backup_order(&self, planned: &BackupOrder) -> Result<Proposal, BackupError> {
        let (backups, snapshot) =
            (Backups::new(self.operator).order_life(self.life()), self.snapshot());
        let Some(generation) = &planned.generation else { return Box::pin(backups.stop()).await };
        let coverage = Some(planned.coverage.clone());
        if snapshot.backup.iter().flatten().any(|old| old.order.generation == planned.generation) {
            return Box::pin(backups.cover(coverage)).await;
        }
        let new = NewGeneration {
            custodians: generation.custodians().to_vec(),
            threshold: generation.threshold().get(),
            coverage,
            lasts: Duration::from_millis(generation.ends_at().0.saturating_sub(snapshot.now.0)),
            danger_concentrated: planned.danger_concentrated,
            acknowledge_fragile: planned.acknowledge_fragile,
        };
        Box::pin(backups.start(&new)).await
    }
}
