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
}

enum Fate {
    Written(PathBuf),
    Posted(Box<Posted>),
}

/// Signs a notice. Writes it to `--order-out` if that is given, and posts it otherwise.
#[allow(dead_code, reason = "open")]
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
    Ok(Outcome { cluster, posting, fate: Fate::Written(file.clone()) })
}

/// Sends a posting with the signatures that it has.
pub(crate) async fn post(operator: &Operator, signed: &SignedPosting) -> Result<Outcome, Failure> {
    let posted = operator.post(signed).await?;
    let posting = posted.posting.clone();
    Ok(Outcome { cluster: operator.cluster(), posting, fate: Fate::Posted(Box::new(posted)) })
}

impl Outcome {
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
        let (roster, id) = (self.cluster.roster(), self.posting.hash().short());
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
                if self.is_pending() {
                    let (got, needed) = (self.posting.operators().len(), roster.quorum);
                    lines.push(format!(
                        "signed by {got} of {needed} operators; next: quorate order approve {id}"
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
            "done": !self.is_pending() && missing.is_empty(),
            "order": self.posting.hash().to_string(),
            "holders": holders,
            "missing": missing,
        })
    }

    fn ends(&self) -> Option<Failure> {
        let Fate::Posted(posted) = &self.fate else { return None };
        // The board knows no committee, so no number of nodes short of all proves a restriction.
        let missing: Vec<String> =
            posted.missing.iter().map(|m| format!("{}: {}", m.node, m.reason)).collect();
        (!missing.is_empty() && !self.is_pending()).then(|| {
            let text = format!(
                "it acts only at the nodes that hold it, until a coordinator reaches the others: {}",
                missing.join("; ")
            );
            Failure::with_code(4, text)
        })
    }
}
