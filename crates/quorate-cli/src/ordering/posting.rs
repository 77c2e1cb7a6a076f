//! The path of an order that lives on the board: sign it, then post it or write it to a file.

use super::{OrderOut, life};
use crate::{
    failure::Failure,
    io::{output::Render, text_file},
    render,
};
use quorate_board::{Notice, SignedPosting, VerifiedPosting, posting::TITLE};
use quorate_client::{Operator, board::Posted};
use quorate_types::{Cluster, armor};
use serde_json::{Value, json};
use std::{path::PathBuf, sync::Arc};

/// What became of a posting.
pub(crate) struct Outcome {
    cluster: Arc<Cluster>,
    posting: VerifiedPosting,
    fate: Fate,
    /// Whether the signer has just read its whole text.
    is_reviewed: bool,
}

enum Fate {
    Written(PathBuf),
    Posted(Box<Posted>),
}

/// Signs a notice. Writes it to `--order-out` if that is given, and posts it otherwise.
pub(crate) async fn give(
    operator: &Operator,
    notice: Notice,
    out: &OrderOut,
) -> Result<Outcome, Failure> {
    let signed = operator.draft_posting(notice, life(out)).await?;
    let Some(file) = &out.order_out else { return post(operator, &signed).await };
    let cluster = operator.cluster();
    let posting = VerifiedPosting::verify(&cluster, &signed).map_err(Failure::usage)?;
    text_file::write(file, &armor::write(TITLE, &signed))?;
    Ok(Outcome { cluster, posting, fate: Fate::Written(file.clone()), is_reviewed: false })
}

/// Sends a posting with the signatures that it has.
pub(crate) async fn post(operator: &Operator, signed: &SignedPosting) -> Result<Outcome, Failure> {
    let posted = operator.post(signed).await?;
    super::cooling::tell_wait(operator, &posted).await;
    Ok(Outcome::from_posted(operator, posted))
}

impl Outcome {
    pub(crate) fn from_posted(operator: &Operator, posted: Posted) -> Self {
        let posting = posted.posting.clone();
        Self {
            cluster: operator.cluster(),
            posting,
            fate: Fate::Posted(Box::new(posted)),
            is_reviewed: false,
        }
    }

    /// Shortens the posting's text to its title and its signers.
    pub(crate) fn reviewed(self) -> Self {
        Self { is_reviewed: true, ..self }
    }

    /// Returns whether it still needs signatures.
    fn is_pending(&self) -> bool {
        match &self.fate {
            Fate::Written(_) => true,
            Fate::Posted(posted) => {
                self.posting.notice().seeks_quorum() && posted.confirmations() == 0
            }
        }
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
            Fate::Written(file) => lines.push(format!(
                "written to {}; next: quorate order sign, then quorate order submit",
                file.display()
            )),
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
        json!({
            "done": !self.is_pending() && self.ends().is_none(),
            "order": self.posting.hash().to_string(),
            "holders": holders,
            "missing": missing,
        })
    }

    fn ends(&self) -> Option<Failure> {
        let acts = !self.is_pending() || matches!(self.posting.notice(), Notice::Freeze(_));
        // The board knows no committee, but no key's threshold is below 2.
        // With liars, one node that lacks a veto lets the order through at all the others.
        let too_many = if matches!(self.posting.notice(), Notice::Veto(_)) { 1 } else { 2 };
        let falls_short = matches!(&self.fate, Fate::Posted(p) if p.missing.len() >= too_many);
        let text = "it acts only at the nodes that hold it, until a coordinator reaches the others";
        (acts && falls_short).then(|| Failure::with_code(4, text))
    }
}
