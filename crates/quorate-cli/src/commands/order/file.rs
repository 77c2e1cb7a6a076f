//! `quorate order show|sign|submit` for one order.

use super::{before, history};
use crate::{
    commands::{
        key::{access, backups},
        share::single::describe_move,
    },
    context::{Context, require_operator},
    failure::Failure,
    io::{
        output::{Render, count, joined},
        prompt::confirmed,
    },
    ordering::{
        Done, admin,
        checks::{fault, outdated},
        read, submit, write,
    },
    render::{
        self, Before,
        history::{Entry, Explanation},
    },
};
use clap::Args;
use quorate_client::{CarriedOut, Home, Operator};
use quorate_crypto::hash::Label;
use quorate_types::{
    Action, Cluster, Hash, Order, PartyName, SignedOrder, VerifiedOrder,
    authority::{lineage::is_marked, proof::stated_effect},
    history::HashPrefix,
    order::{check_rules, order_hash},
};
use serde_json::{Value, json};
use std::{path::PathBuf, sync::Arc};

#[derive(Debug, Default, Args)]
pub(crate) struct OrderShow {
    /// The order's file, a directory of NAME.order files, or the hash of an applied order (at
    /// least its first four digits)
    pub(crate) file: PathBuf,
}

/// Runs `quorate order show` for one file. If there is no such file, `file` may be the hash of an
/// applied order.
///
/// # Errors
/// Fails if the file is not an order.
pub(crate) async fn show(cx: &Context, args: &OrderShow) -> Result<ShowReport, Failure> {
    let file = args.file.as_path();
    if let Some(text) = file.to_str().filter(|_| !file.exists())
        && let Some(prefix) = HashPrefix::new(text)
    {
        return history::show(cx, prefix, text).await.map(ShowReport::Applied);
    }
    let (signed, order) = read(file)?;
    let (cluster, before, operator) = review_context(cx, &signed, &order).await?;
    let changes = before::changes(operator.as_ref(), &order).await;
    let hash = order_hash(cluster.fingerprint(), &signed.0.body);
    let access = if !access::concerns(&order) {
        Vec::new()
    } else if operator.is_none() && order.action.revises().is_none() {
        // Only an order that changes grants justifies a passphrase prompt.
        vec!["  access        not looked up; `quorate order sign` does before it signs".into()]
    } else {
        let operator = operator.map_or_else(|| cx.operator(), Ok)?;
        access::against(&operator, &order, &hash).await
    };
    let signers = signers(&signed, &cluster);
    let review = Box::new(Review { order, cluster, before, changes, access });
    Ok(ShowReport::File { review, hash, signers })
}

/// Only valid signatures of current operators count, whatever else the file holds.
fn signers(signed: &SignedOrder, cluster: &Cluster) -> Vec<PartyName> {
    let roster = cluster.roster();
    let valid = roster.operator_signers(&signed.0, Label::SIG_ORDER, cluster.fingerprint());
    roster.operators.iter().filter(|o| valid.contains(&o.key)).map(|o| o.plain_name()).collect()
}

/// An order in a file, with what it would change.
pub(crate) struct Review {
    order: Order,
    cluster: Arc<Cluster>,
    before: Option<Before>,
    changes: Option<Result<Explanation, String>>,
    /// The lines about who gains and loses access.
    access: Vec<String>,
}

impl Review {
    fn lines(&self) -> Vec<String> {
        let (mut lines, _) = render::order_after(&self.order, &self.cluster, self.before.as_ref());
        match &self.changes {
            Some(Ok(changes)) => lines.extend(changes.lines()),
            Some(Err(why)) => lines.push(format!("  changes       unknown: {why}")),
            None => {}
        }
        lines.extend_from_slice(&self.access);
        lines
    }

    /// Says who has signed, and whether the cluster would take the order.
    fn verdict(&self, signers: &[PartyName]) -> Vec<String> {
        let (order, cluster, roster) = (&self.order, &self.cluster, self.cluster.roster());
        let mut lines = Vec::new();
        // List every operator, so that the reader sees whose signature is missing.
        for o in &roster.operators {
            let mark = if signers.contains(&o.plain_name()) { "signed" } else { "-" };
            lines.push(format!("  {:<14}{mark}", o.plain_name().as_str()));
        }
        lines.push(match outdated(order, cluster) {
            Some(text) if is_marked(order) && stated_effect(order).withdraws => {
                format!("  OUTDATED, but what it takes away still acts if it is submitted: {text}")
            }
            Some(text) => {
                format!(
                    "  SIGNATURES ARE NO LONGER VALID, unless it was carried out before: {text}"
                )
            }
            None => {
                let needed = count(roster.quorum, "signature needed", "signatures needed");
                format!("  {} of the {needed}", signers.len())
            }
        });
        // A bad order is still shown, with its faults. `order sign` refuses it.
        if order.fingerprint != *cluster.fingerprint() {
            lines.push("  NOT FOR THIS CLUSTER".into());
        }
        if let Err(broken) = check_rules(order, roster) {
            lines.push(format!("  WILL BE REFUSED: {broken}"));
        }
        lines
    }
}

pub(crate) enum ShowReport {
    File { review: Box<Review>, hash: Hash, signers: Vec<PartyName> },
    Applied(Entry),
}

impl Render for ShowReport {
    fn text(&self) -> String {
        match self {
            Self::File { review, hash, signers } => {
                let hash = vec![format!("  hash          {hash}")];
                [review.lines(), hash, review.verdict(signers)].concat().join("\n")
            }
            Self::Applied(entry) => entry.lines.join("\n"),
        }
    }

    fn json(&self) -> Value {
        let (review, hash, signers) = match self {
            Self::File { review, hash, signers } => (review, hash, signers),
            Self::Applied(entry) => return entry.json.clone(),
        };
        let Review { order, cluster, before, changes, .. } = &**review;
        let (_, content) = render::order_after(order, cluster, before.as_ref());
        let changes = changes.iter().flatten().next().map(Explanation::json);
        let verdict = json!({
            "hash": hash.to_string(),
            "signed_by": signers.iter().map(PartyName::as_str).collect::<Vec<_>>(),
            "needed": cluster.roster().quorum,
            "outdated": outdated(order, cluster).is_some(),
        });
        joined([content, changes.unwrap_or_default(), verdict])
    }
}

/// The newest known cluster, for a reshare the key's state, and the operator if it could connect.
/// Falls back on the home's copies.
async fn review_context(
    cx: &Context,
    signed: &SignedOrder,
    order: &Order,
) -> Result<(Arc<Cluster>, Option<Before>, Option<Operator>), Failure> {
    let home = cx.home()?;
    let hash = order_hash(&order.fingerprint, &signed.0.body);
    // A newer roster would invalidate the order, so look for one. But only a reshare needs the cluster
    // enough to justify a passphrase prompt.
    let goes_online =
        matches!(order.action, Action::Reshare(_)) || !home.is_sealed().unwrap_or(true);
    let operator =
        if goes_online { cx.up_to_date().await } else { Err(Failure::new("nobody was asked")) };
    Ok(match (&order.action, operator) {
        (_, Ok(operator)) => {
            let before = before::read(&operator, &home, order, &hash).await;
            (operator.cluster(), before, Some(operator))
        }
        (Action::Reshare(to), Err(failure)) => {
            let before = before::seen_last(&home, to, &hash, &failure.to_string());
            (Arc::new(home.cluster().clone()), Some(before), None)
        }
        (_, Err(_)) => (Arc::new(home.cluster().clone()), None, None),
    })
}

#[derive(Debug, Default, Args)]
pub(crate) struct OrderSign {
    /// The order's file, changed in place; or a directory of NAME.order files, all signed after
    /// one confirmation
    pub(crate) file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Runs `quorate order sign` for one file.
///
/// # Errors
/// Fails if the file has no valid order for this cluster, or the user declines.
pub(crate) async fn sign(cx: &Context, args: &OrderSign) -> Result<SignReport, Failure> {
    let operator = cx.up_to_date().await?;
    let cluster = &operator.cluster();
    let (mut signed, order) = read(&args.file)?;
    require_operator(&operator)?;
    let hash = order_hash(cluster.fingerprint(), &signed.0.body);
    let lines = review(&operator, &cx.home()?, order, &hash).await?;
    // Printed even with `--yes`, so that a script's log records what it signed.
    eprintln!("{}", lines.join("\n"));
    if !args.yes && !confirmed("Sign this order? [y/N] ")? {
        return Err(Failure::new("not signed"));
    }
    // The signature covers the bytes that were shown, even if the file has changed since.
    operator.sign(&mut signed.0, Label::SIG_ORDER)?;
    write(&args.file, &signed)?;
    operator.keep_withdrawal(&signed);
    Ok(SignReport { signatures: signers(&signed, cluster).len(), needed: cluster.roster().quorum })
}

/// Checks an order for its signer, and describes it beside the state that it changes.
pub(super) async fn review(
    operator: &Operator,
    home: &Home,
    order: Order,
    hash: &Hash,
) -> Result<Vec<String>, Failure> {
    let cluster = &operator.cluster();
    if order.fingerprint != *cluster.fingerprint() {
        return Err(Failure::verification("the order is for another cluster"));
    }
    if let Some(fault) = fault(&order, cluster) {
        return Err(Failure::usage(format!("nothing is signed: {fault}")));
    }
    // Operators can sign without a network. The submission makes this check in any case.
    if let Ok(Some(objection)) = admin(operator).objection(&order).await {
        return Err(Failure::usage(format!("nothing is signed: {objection}")));
    }
    let before = before::read(operator, home, &order, hash).await;
    let changes = before::changes(Some(operator), &order).await;
    let access = match access::concerns(&order) {
        true => access::against(operator, &order, hash).await,
        false => Vec::new(),
    };
    let mut warnings = backups::deletion_warnings(operator, &backups::deleted([&order])).await;
    warnings.extend(backups::sender_warnings(operator, &[&order]).await);
    let review = Review { order, cluster: Arc::clone(cluster), before, changes, access };
    Ok([review.lines(), warnings].concat())
}

pub(crate) struct SignReport {
    signatures: usize,
    needed: u16,
}

impl Render for SignReport {
    fn text(&self) -> String {
        format!("signed: {} of {}", self.signatures, self.needed)
    }

    fn json(&self) -> Value {
        json!({ "signatures": self.signatures, "needed": self.needed })
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct OrderSubmit {
    /// The order's file, or a directory of NAME.order files. Finished orders are skipped, so
    /// you can repeat an interrupted command
    pub(crate) file: PathBuf,
    /// Number of keys to process concurrently, for a directory
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) at_once: u16,
}

/// Runs `quorate order submit` for one file.
///
/// # Errors
/// Fails if the order is refused or not carried out.
pub(crate) async fn submit_file(cx: &Context, args: &OrderSubmit) -> Result<Done, Failure> {
    let operator = cx.operator()?;
    let (signed, _) = read(&args.file)?;
    submit_signed(&operator, &signed).await
}

/// Submits an order with enough signatures, and describes the result.
pub(super) async fn submit_signed(
    operator: &Operator,
    signed: &SignedOrder,
) -> Result<Done, Failure> {
    let text = match submit(operator, signed).await? {
        CarriedOut::Born(key) => format!("done: {}", key.create().name),
        CarriedOut::Moved(moved) => describe_move(&moved, operator.cluster().roster()),
        CarriedOut::Applied => {
            let order = VerifiedOrder::verify(&operator.cluster(), signed).map_err(Failure::new)?;
            admin(operator).still_stands(&order).await?;
            "done".into()
        }
    };
    Ok(Done(text))
}
