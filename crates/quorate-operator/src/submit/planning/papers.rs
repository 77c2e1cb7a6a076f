//! Turns the decisions of a plan into unsigned papers, with their nonces, expiry and predecessors.

use super::{AT_ONCE, Comparison};
use crate::{
    draft::{Admin, mandates::highest as highest_mandate_revision},
    submit::{OrderingError, Papers, PlanStep},
};
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_board::{Notice, Posting, Section, SignedPosting, VerifiedPosting};
use quorate_control::decision::{Content, Decision};
use quorate_sdk::Error;
use quorate_types::{
    Action, Format, Hash, KeyName, Order, Signed, SignedOrder,
    authority::{Lineage, proof::stated_effect},
};
use std::{collections::BTreeMap, sync::Arc};

/// The hash and the revision of the paper for each planned decision so far.
type Drafted = BTreeMap<Hash, (Hash, u64)>;

impl Comparison<'_> {
    /// Drafts the plan for its first signature.
    pub async fn papers(&self) -> Result<Papers, OrderingError> {
        let (mut steps, mut drafted) = (Vec::new(), Drafted::new());
        for step in self.plan.steps() {
            let mut revisions = vec![0];
            let papers = match (&step.decisions[0].value, &self.backup) {
                (Content::Notice(notice), _) => self.posting(notice.clone(), &drafted)?,
                (Content::Backup(_), Some(backup)) => Papers::Backup(Box::new(backup.clone())),
                _ => {
                    let planned = step.decisions.iter().filter_map(Decision::order);
                    let drafts: Vec<_> =
                        planned.map(|order| Box::pin(self.order(order, &drafted))).collect();
                    let orders: Vec<Order> =
                        stream::iter(drafts).buffered(AT_ONCE).try_collect().await?;
                    revisions =
                        orders.iter().map(|o| o.action.revises().map_or(0, |(_, at)| at)).collect();
                    Papers::Orders(
                        orders
                            .iter()
                            .map(|o| SignedOrder(Signed::unsigned(o.to_bytes())))
                            .collect(),
                    )
                }
            };
            let hashes = papers.hashes(&self.snapshot().cluster).into_iter().zip(revisions);
            drafted.extend(step.decisions.iter().map(|planned| planned.stamp.order).zip(hashes));
            steps.push(PlanStep { papers, awaits_effect: step.awaits_effect });
        }
        Ok(Papers::Plan(steps))
    }

    async fn order(&self, planned: &Order, drafted: &Drafted) -> Result<Order, OrderingError> {
        let (operator, life, action) = (self.operator, self.life(), planned.action.clone());
        let Some((subject, _)) = action.revises() else {
            return Ok(match action {
                Action::AddClient { name, client } => {
                    operator.draft_client(name, client, life).await?
                }
                Action::RevokeClient { client } => {
                    Admin::new(operator).order_life(life).revoke_client(client).await?
                }
                Action::RotateKey(_) => planned.clone(),
                action => operator.draft(action, planned.predecessor, life),
            });
        };
        let nonce = Lineage::from_order(planned).unwrap_or_default().to_nonce(rand::random());
        if let Some((predecessor, revision)) = drafted.get(&planned.predecessor) {
            let action = action.with_revision(revision.saturating_add(1));
            return Ok(Order { nonce, ..operator.draft(action, *predecessor, life) });
        }
        // The nodes' reports also name orders that they have set aside, which the next one dismisses. A
        // key that cannot be read must not hold up the others, and its order is checked on submission.
        let is_new = |key: &KeyName| self.snapshot().key(key).is_none_or(|key| !key.exists());
        if !action.key().is_some_and(is_new)
            && let Ok(current) = Box::pin(operator.current(&subject)).await
        {
            let mut order = operator.draft_change(
                &current,
                action.with_revision(current.next_revision()),
                life,
            );
            // Those reports are about the newest version. What the others lose must not wait either.
            if let Some(mut lineage) = Lineage::from_order(&order) {
                lineage.effect.gives |= stated_effect(planned).gives;
                lineage.effect.withdraws |= stated_effect(planned).withdraws;
                order.nonce = lineage.to_nonce(rand::random());
            }
            return Ok(order);
        }
        Ok(Order { nonce, ..operator.draft(action, planned.predecessor, life) })
    }

    fn posting(&self, mut notice: Notice, drafted: &Drafted) -> Result<Papers, Error> {
        // A snapshot lacks the revisions of mandates that were ended or vetoed.
        let mandates = self.observation.board.get(&Section::Mandates);
        let highest = |prefix: &KeyName| {
            mandates.and_then(|all| highest_mandate_revision(all, prefix)).unwrap_or(0)
        };
        match &mut notice {
            Notice::Mandate(mandate) => {
                mandate.revision = highest(&mandate.prefix).saturating_add(1)
            }
            Notice::EndMandate(end) => end.revision = highest(&end.prefix),
            Notice::ApprovalRule(rule) => {
                for replaced in &mut rule.replaces {
                    *replaced = drafted.get(replaced).map_or(*replaced, |(paper, _)| *paper);
                }
            }
            _ => {}
        }
        let (cluster, now) = (&self.snapshot().cluster, self.snapshot().now);
        let life =
            u64::try_from(self.life().as_millis()).unwrap_or(u64::MAX).min(notice.max_life());
        let signed = SignedPosting::unsigned(&Posting::new(cluster, now, life, notice));
        let posting = VerifiedPosting::verify(cluster, &signed);
        Ok(Papers::Posting(Arc::new(posting.map_err(|error| Error::Invalid(error.to_string()))?)))
    }
}
