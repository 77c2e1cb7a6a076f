//! The path of every order: sign it, then submit it, propose it, or write it to a file.
//!
//! Commands build on this module; it knows none of them.

mod advice;
mod awaited;
pub(crate) mod checks;
pub(crate) mod compose;
mod cooling;
pub(crate) mod inbox;
pub(crate) mod posting;
pub(crate) mod proof;
pub(crate) mod revision;
mod unfinished;

pub(crate) use self::{advice::with_options, revision::Revision, unfinished::Unfinished};

use self::awaited::Unreached;
use crate::{
    failure::Failure,
    io::{
        output::{Progress, Render},
        text_file,
    },
    render::{self, Before, ordered::Ordered},
};
use clap::Args;
use quorate_client::{CarriedOut, Operator, OwnedKey, admin::Admin};
use quorate_types::{
    Format, Millis, Order, SignedOrder, VerifiedOrder,
    armor::{self, Title},
};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Options of every command that creates an order.
#[derive(Debug, Default, Args)]
pub(crate) struct OrderOut {
    /// Write the signed order to this file for other operators, instead of proposing or submitting it
    #[arg(long, value_name = "FILE")]
    pub(crate) order_out: Option<PathBuf>,
    /// Days until an unapplied order expires
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..=30))]
    #[arg(value_name = "N")]
    pub(crate) order_days: u64,
}

/// The outcome of a command that creates an order.
#[derive(Debug)]
pub enum Fate {
    /// The order is in the inbox or in a file, for other operators. The text describes it and the next
    /// step.
    Written(String),
    /// The cluster carried the order out.
    Done(CarriedOut),
}

/// Signs a drafted order. Writes it to `--order-out` if that is given, and submits it otherwise.
///
/// # Errors
/// Fails if the order is invalid or refused.
pub(crate) async fn give(
    operator: &Operator,
    order: &Order,
    out: &OrderOut,
) -> Result<Fate, Failure> {
    carry_out(operator, order, &sign(operator, order)?, out, None).await
}

/// Returns the SDK's administration, with its notices on stderr.
pub(crate) fn admin(operator: &Operator) -> Admin<'_> {
    Admin::new(operator).on_notice(&advice::tell)
}

/// Returns [`admin`] for drafts that last as `--order-days` says.
pub(crate) fn drafter<'a>(operator: &'a Operator, out: &OrderOut) -> Admin<'a> {
    admin(operator).order_life(life(out))
}

/// Writes a signed order to `--order-out` and describes it. Without a file, submits it if one
/// operator is enough, and proposes it otherwise.
///
/// # Errors
/// Fails if the order is refused.
pub(crate) async fn carry_out(
    operator: &Operator,
    order: &Order,
    signed: &SignedOrder,
    out: &OrderOut,
    before: Option<&Before>,
) -> Result<Fate, Failure> {
    let cluster = operator.cluster();
    let file = match (&out.order_out, cluster.roster().quorum) {
        (Some(file), _) => file,
        (None, 1) if !cluster.roster().is_operator(&operator.identity().public()) => {
            let text = "an order needs an operator's signature, and this home's key is no \
                        operator's: name an operator's home with --home";
            // The cluster decides, so that the exit code is that of any refused order.
            let explain = |failure: Failure| Failure {
                message: format!("{}; {text}", failure.message),
                ..failure
            };
            return submit(operator, signed).await.map(Fate::Done).map_err(explain);
        }
        (None, 1) => return submit(operator, signed).await.map(Fate::Done),
        (None, _) => {
            let mut lines = render::order_after(order, &cluster, before).0;
            let orders = vec![signed.clone()];
            lines.push(inbox::propose_orders(operator, orders, out, "--order-out FILE").await?);
            return Ok(Fate::Written(lines.join("\n")));
        }
    };
    cooling::warn_of_expiry(operator, std::slice::from_ref(signed)).await;
    write(file, signed)?;
    let (lines, _) = render::order_after(order, &cluster, before);
    Ok(Fate::Written(format!(
        "{}\nwritten to {}; next: quorate order sign, then quorate order submit",
        lines.join("\n"),
        file.display()
    )))
}

/// Adds this operator's signature to a drafted order.
///
/// # Errors
/// Fails if the order breaks a rule.
pub(crate) fn sign(operator: &Operator, order: &Order) -> Result<SignedOrder, Failure> {
    Ok(admin(operator).sign(order)?)
}

/// Returns the time for which an order can be submitted.
pub(crate) fn life(out: &OrderOut) -> Duration {
    Duration::from_millis(out.order_days.saturating_mul(Millis::DAY))
}

pub(crate) async fn submit(
    operator: &Operator,
    order: &SignedOrder,
) -> Result<CarriedOut, Failure> {
    submit_with_progress(operator, order, None).await
}

/// Submits an order, shows its progress, and has the nodes prove its effect. With `owned`, also deals that key as its importer.
///
/// # Errors
/// Fails if the order is refused or not carried out.
pub(crate) async fn submit_with_progress(
    operator: &Operator,
    order: &SignedOrder,
    owned: Option<&OwnedKey>,
) -> Result<CarriedOut, Failure> {
    // The submission reports an order that does not verify.
    let verified = |order| VerifiedOrder::verify(&operator.cluster(), order).ok();
    if let Some(order) = verified(order) {
        proof::admit(operator, &order).await?;
    }
    let mut line = Progress::new();
    let mut note = String::new();
    let mut blames = Vec::new();
    let unreached = Unreached::default();
    let on_progress = |progress: &quorate_client::Progress| {
        // Later steps also list the nodes that are merely still computing.
        if progress.step == "deliver" {
            unreached.set(&progress.waiting_for);
        }
        note.clone_from(&progress.message);
        blames.clone_from(&progress.blames);
        // At the start of a step every node is awaited, which is not worth showing.
        let waiting = if progress.waiting_for.is_empty() || progress.done == 0 {
            String::new()
        } else {
            let nodes: Vec<String> = progress.waiting_for.iter().map(ToString::to_string).collect();
            format!(", waiting for node {}", nodes.join(", "))
        };
        line.show(&format!("{} {} of {}{waiting}", progress.step, progress.done, progress.of));
    };
    let result = match owned {
        Some(key) => operator.import(order, key, on_progress).await.map_err(Failure::from),
        None => {
            let submitted =
                async { operator.submit(order, on_progress).await.map_err(Failure::from) };
            awaited::outcome(operator, order, &unreached, submitted).await
        }
    };
    line.clear();
    // Before the `?`, because culprits matter most when the order fails.
    warn_of_culprits(operator, &blames);
    let outcome = result?;
    if !note.is_empty() {
        // The order succeeded, but the operator must learn which nodes missed it.
        eprintln!("{note}");
    }
    if let Some(order) = verified(order).filter(|_| outcome == CarriedOut::Applied) {
        proof::confirm(operator, &order).await?;
    }
    Ok(outcome)
}

/// Names the nodes that the coordinator blames. A ceremony can succeed without them, so nothing
/// else would.
pub(crate) fn warn_of_culprits(operator: &Operator, blames: &[(quorate_types::NodeIndex, String)]) {
    for (node, offence) in blames {
        let node = render::node(operator.cluster().roster(), *node);
        eprintln!(
            "warning: the coordinator says that {node} broke the ceremony's rules: {offence}"
        );
    }
}

/// Reads an order's file without verifying its signatures.
pub(crate) fn read(file: &Path) -> Result<(SignedOrder, Order), Failure> {
    let signed: SignedOrder = text_file::read_armored(Title::ORDER, file)?;
    let order = Order::from_bytes(&signed.0.body)
        .map_err(|e| Failure::verification(format!("{}: {e}", file.display())))?;
    Ok((signed, order))
}

pub(crate) fn write(file: &Path, order: &SignedOrder) -> Result<(), Failure> {
    text_file::write(file, &armor::write(Title::ORDER, order))
}

/// Reports the fate of an order, with the text `done` if it was carried out.
pub(crate) fn report_fate(fate: Fate, done: String) -> Ordered<Done> {
    match fate {
        Fate::Written(text) => Ordered::Pending(text),
        Fate::Done(_) => Ordered::Done(Done(done)),
    }
}

/// The report of an order that is in effect, and of which programs need no details.
pub(crate) struct Done(pub(crate) String);

impl Render for Done {
    fn text(&self) -> String {
        self.0.clone()
    }

    fn json(&self) -> Value {
        json!({ "done": true })
    }
}
