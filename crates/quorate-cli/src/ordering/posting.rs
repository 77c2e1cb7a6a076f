//! Gives an order that lives on the board, and reports which nodes hold it.

use super::{Handed, OrderOut, caution, hand_on, life, ordering, step::Taken, unexpected};
use crate::{error::Failure, io::output::Render, render};
use quorate_board::{Notice, VerifiedPosting};
use quorate_client::{
    Operator,
    board::{Papers, Posted},
    ordering::Receipt,
};
use quorate_types::Cluster;
use serde_json::{Value, json};
use std::sync::Arc;

/// What became of a posting.
pub(crate) struct Outcome {
    cluster: Arc<Cluster>,
    posting: VerifiedPosting,
    fate: Fate,
    ends: Option<Failure>,
    is_held_back: bool,
    /// Whether it is a veto of an order that has taken effect.
    pub(crate) is_late: bool,
    /// Whether the signer has just read its whole text.
    is_reviewed: bool,
}

enum Fate {
    /// The text names the file and the next step.
    Written(String),
    Posted(Box<Posted>),
}

/// Signs a notice. Writes it to `--order-out` if that is given, and posts it otherwise.
pub(crate) async fn give(
    operator: &Operator,
    notice: Notice,
    out: &OrderOut,
) -> Result<Outcome, Failure> {
    let (signed, cluster) = (operator.draft_posting(notice, life(out)).await?, operator.cluster());
    let posting = VerifiedPosting::verify(&cluster, &signed).map_err(Failure::usage)?;
    let papers = Papers::Posting(Arc::new(posting.clone()));
    caution(operator, &papers).await;
    match hand_on(operator, &papers, out, "--order-out FILE").await? {
        Handed::Submitted(taken) => Outcome::new(operator, *taken),
        Handed::Left(next) => Ok(Outcome {
            cluster,
            posting,
            fate: Fate::Written(next),
            ends: None,
            is_held_back: false,
            is_late: false,
            is_reviewed: false,
        }),
    }
}

impl Outcome {
    pub(crate) fn new(operator: &Operator, taken: Taken) -> Result<Self, Failure> {
        let Taken { receipt, failure: ends, is_held_back, .. } = taken;
        let Receipt::Posting(posted) = receipt else { return Err(ends.unwrap_or_else(unexpected)) };
        let (cluster, posting) = (operator.cluster(), posted.posting.clone());
        Ok(Self {
            cluster,
            posting,
            fate: Fate::Posted(posted),
            ends,
            is_held_back,
            is_late: false,
            is_reviewed: false,
        })
    }

    /// Reports what has been posted without a review, as a freeze or a veto must be.
    pub(crate) async fn from_posted(operator: &Operator, posted: Posted) -> Result<Self, Failure> {
        let papers = Papers::Posting(Arc::new(posted.posting.clone()));
        Self::new(operator, Taken::new(operator, &papers, ordering(operator).posted(posted).await))
    }

    /// Shortens the posting's text to its title and its signers.
    pub(crate) fn reviewed(self) -> Self {
        Self { is_reviewed: true, ..self }
    }

    /// Marks a veto that has stopped nothing. `ends` outweighs the nodes that lack it.
    pub(crate) fn late(self, ends: Failure) -> Self {
        Self { ends: Some(ends), is_late: true, is_held_back: true, ..self }
    }

    /// Adds a failure, unless there is one.
    pub(crate) fn or_ending(self, ends: Option<Failure>) -> Self {
        Self { ends: self.ends.or(ends), ..self }
    }

    fn is_done(&self) -> bool {
        !self.is_pending() && !self.is_held_back && self.ends.is_none()
    }

    /// Returns whether it still needs signatures.
    fn is_pending(&self) -> bool {
        !matches!(&self.fate, Fate::Posted(posted) if !posted.lacks_signatures())
    }
}

impl Render for Outcome {
    fn text(&self) -> String {
        let mut lines = render::postings::lines(&self.posting, &self.cluster);
        if self.is_reviewed && lines.len() > 2 {
            lines.drain(1..lines.len() - 1);
        }
        let (roster, id) = (self.cluster.roster(), &self.posting.hash().to_string()[..16]);
        match &self.fate {
            Fate::Written(next) => lines.push(next.clone()),
            Fate::Posted(posted) => {
                lines.push(format!(
                    "{} of {} nodes hold it",
                    posted.holders.len(),
                    roster.nodes.len()
                ));
                let missing = posted.missing.iter();
                lines.extend(missing.map(|m| format!("{} lacks it: {}", m.node, m.reason)));
                let is_freeze = matches!(self.posting.notice(), Notice::Freeze(_));
                lines.extend(is_freeze.then(|| format!("to end it: quorate freeze lift {id}")));
                let is_lifted = matches!(self.posting.notice(), Notice::Thaw(_)) && self.is_done();
                lines.extend(is_lifted.then(|| "the lifting is in effect".into()));
                if self.is_pending() {
                    let (got, needed) = (self.posting.operators().len(), roster.quorum);
                    let next = if is_freeze { "only to make it last" } else { "next" };
                    lines.push(format!(
                        "signed by {got} of {needed} operators; {next}, by another operator: \
                         quorate order approve {id}"
                    ));
                }
            }
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let (holders, missing) = match &self.fate {
            Fate::Written(_) => Default::default(),
            Fate::Posted(posted) => (
                posted.holders.keys().map(|node| node.get()).collect::<Vec<_>>(),
                posted.missing.iter().map(|m| m.node.index.get()).collect::<Vec<_>>(),
            ),
        };
        let mut json = json!({
            "done": self.is_done(),
            "order": self.posting.hash().to_string(),
            "holders": holders,
            "missing": missing,
        });
        if matches!(self.posting.notice(), Notice::Veto(_)) {
            json["too_late"] = self.is_late.into();
        }
        json
    }

    fn ends(&self) -> Option<Failure> {
        self.ends.clone()
    }
}
