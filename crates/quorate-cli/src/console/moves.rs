//! The progress of ordered moves of shares. The orders are verified; the progress is reported.

use super::{keys, sources::Sources};
use futures_util::future::join_all;
use quorate_ceremony::SurveyAnswer;
use quorate_client::{Error, ListedKey, Operator, admin::hint::Hint};
use quorate_quorum::holders::Obstacles;
use quorate_recovery::is_move;
use quorate_types::{Action, Format, NodeIndex, Order, Reshare};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// Lists the unfinished moves, the newest first.
pub(super) async fn fetch(sources: &Sources) -> Result<Value, Error> {
    // Moves are computed from two other feeds, and would look absent before those have data.
    tokio::join!(sources.orders.ready(), sources.keys.ready());
    let orders = sources.orders.value().unwrap_or_default();
    let keys = sources.keys.value().unwrap_or_default();
    let mut moves: Vec<_> =
        orders.reshares.values().filter_map(|order| Move::new(order, &keys)).collect();
    moves.retain(|m| !m.is_done());
    moves.sort_by_key(|m| Reverse(m.order.issued_at));
    let surveys = join_all(moves.iter().take(SHOWN).map(|m| m.survey(&sources.operator))).await;
    let rows: Value = moves.iter().zip(&surveys).map(|(m, answers)| m.json(answers)).collect();
    Ok(json!({ "total": moves.len(), "rows": rows }))
}

struct Move<'a> {
    order: &'a Order,
    reshare: &'a Reshare,
    /// The number of the current epoch.
    epoch: u64,
    /// The nodes that hold shares of other epochs.
    unsettled: &'a [u32],
}

impl<'a> Move<'a> {
    fn new(order: &'a Order, keys: &'a [ListedKey]) -> Option<Self> {
        let Action::Reshare(reshare) = &order.action else { return None };
        let versions = keys::find(keys, &reshare.name)?.versions(&Obstacles::NONE);
        let hint = versions.iter().find(|hint| hint.version == reshare.version.get())?;
        Some(Self { order, reshare, epoch: hint.epoch, unsettled: hint.unsettled })
    }

    fn is_in_force(&self) -> bool {
        // Epoch numbers only grow, so any number from the order's range on shows the move.
        self.epoch >= self.reshare.first_number
    }

    fn is_done(&self) -> bool {
        self.is_in_force() && self.unsettled.is_empty()
    }

    /// A failed survey leaves the steps unknown, and the move still belongs in the list.
    async fn survey(&self, operator: &Operator) -> Vec<(NodeIndex, SurveyAnswer)> {
        let Reshare { name, version, .. } = self.reshare;
        let answers = operator.survey(name, *version).await.into_iter().flatten();
        answers
            .filter_map(|(node, bytes)| Some((node, SurveyAnswer::from_bytes(&bytes.ok()?).ok()?)))
            .collect()
    }

    fn json(&self, answers: &[(NodeIndex, SurveyAnswer)]) -> Value {
        let Reshare { name, version, committee, .. } = self.reshare;
        let member = |node: NodeIndex| {
            let answer = answers.iter().find(|(index, _)| *index == node);
            json!({ "node": node.get(), "steps": answer.map(|(_, answer)| self.steps(answer)) })
        };
        json!({
            "key": name.as_str(), "version": version.get(), "ordered": self.order.issued_at.0,
            "threshold": committee.threshold().get(), "epoch": self.epoch,
            "scheduled": self.reshare.repeat.is_some(), "recovery": is_move(self.order),
            "in_force": self.is_in_force(), "unsettled": self.unsettled,
            "members": committee.indices().map(member).collect::<Vec<_>>(),
        })
    }

    /// Counts a node's finished steps: prepare, deal, receive, activate, retire.
    fn steps(&self, answer: &SurveyAnswer) -> u8 {
        let first = self.reshare.first_number;
        let in_force = answer.in_force().map_or(0, |record| record.certificate.public.epoch.number);
        // Only the newest attempt counts, if it is under this order and not yet current.
        match answer.live.last().filter(|live| live.number >= first && live.number > in_force) {
            Some(live) if live.active => 4,
            Some(live) if live.epoch.is_some() => 3,
            Some(live) if live.dealt => 2,
            Some(_) => 1,
            None if in_force >= first => 5,
            None => 0,
        }
    }
}

/// The moves with a row of their own. Each costs a call to every node.
const SHOWN: usize = 12;
