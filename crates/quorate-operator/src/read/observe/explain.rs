//! The before-and-after of papers, for those who sign or veto them.

use super::Scope;
use crate::{operator::Operator, read::Board, submit::Papers};
use quorate_control::{
    decision::Step,
    predict::predict,
    rows::{self, Row},
    snapshot::{Part, Snapshot},
};
use quorate_types::Action;
use std::borrow::Cow;

/// The most orders whose changes one command looks up. Each can cost a call to every node.
pub const MAX_EXPLAINED: usize = 100;

impl Operator {
    /// Says what each of several papers changes, also if it waits already. The sections in `board`
    /// are not read again. Not a stable interface.
    #[doc(hidden)]
    pub async fn explain(&self, papers: &[Papers], board: Board) -> Vec<Vec<Row>> {
        let cluster = self.cluster();
        let all: Vec<Vec<Step>> = papers.iter().map(|papers| papers.steps(&cluster)).collect();
        let mut scope = Scope::for_papers(papers, &cluster);
        for order in all.iter().flatten().flat_map(|step| &step.decisions).filter_map(|d| d.order())
        {
            if let Action::Reshare(to) = &order.action {
                scope.keys.insert(to.name.clone(), to.newest);
            }
        }
        // Only the warnings for a roster's signers need these.
        scope.parts.retain(|part| ![Part::Proposals, Part::Freezes].contains(part));
        let snapshot = self.observe_with(&scope, board).await.snapshot;
        let explained = all.iter().map(|steps| {
            let before = unsubmitted(&snapshot, steps);
            [rows::rows(&before, &predict(&before, steps)), rows::gaps(&before)].concat()
        });
        explained.collect()
    }
}

/// Returns the cluster without the early effects of a lone decision that may wait already.
pub(crate) fn unsubmitted<'a>(snapshot: &'a Snapshot, steps: &[Step]) -> Cow<'a, Snapshot> {
    match steps {
        [step] if step.decisions.len() == 1 => {
            Cow::Owned(snapshot.before_submission(&step.decisions[0].stamp.order))
        }
        _ => Cow::Borrowed(snapshot),
    }
}
