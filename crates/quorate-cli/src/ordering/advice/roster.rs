//! Words the SDK's refusals of a roster in terms of commands and options.

use super::acknowledged;
use crate::{
    error::{Failure, code},
    io::output::count,
    render,
};
use quorate_client::{
    admin::{ForkLosses, KeyAtRisk, RosterChangeError as Refusal},
    error_codes::{Diagnostic, NO_QUORUM},
};
use quorate_types::{PartyName, Roster};

impl From<Refusal> for Failure {
    fn from(error: Refusal) -> Self {
        let message = message(&error);
        let code = match error {
            Refusal::Call(error) => return error.into(),
            Refusal::Unsealable(cause) => return Self { message, ..Self::from(*cause) },
            Refusal::Unproven { cause, .. } => {
                return Self { message, code: code::NO_QUORUM, ..Self::from(cause) };
            }
            Refusal::LossUnknown(cause) => {
                return Self::with_code(cause.exit_code(), message).diagnosed(cause.diagnostic());
            }
            Refusal::LosesKeys { may_pass: true, .. } => {
                return Self::usage(message).diagnosed(Diagnostic::new(&NO_QUORUM));
            }
            Refusal::Obstructed(_) => code::REFUSED,
            Refusal::BadChain(_) => code::VERIFICATION,
            Refusal::ShortKey(_) | Refusal::SealLost(_) | Refusal::LateOrdersUnknown(_) => {
                code::NO_QUORUM
            }
            Refusal::Stale
            | Refusal::NoVersionLeft
            | Refusal::LateOrders(_)
            | Refusal::UndoesWithdrawals(_) => code::FAILED,
            _ => code::USAGE,
        };
        Self::with_code(code, message)
    }
}

pub(crate) fn message(error: &Refusal) -> String {
    match error {
        Refusal::BadChain(why) => format!("the roster file: {why}"),
        Refusal::UnknownSide(_) => format!("{error}; see `quorate cluster resolve`"),
        Refusal::FormerNode => format!("{error} with `quorate-node init`"),
        Refusal::FormerOperator => format!("{error} with `quorate operator keygen`"),
        Refusal::OnlyOperator => format!("{error}, or use `quorate cluster operator replace`"),
        Refusal::OnlyCoordinator => {
            format!("{error}, or use `quorate cluster coordinator replace`")
        }
        Refusal::UnprovenKeys { quorum, can_sign, names, .. } => format!(
            "{} must sign from then on, and only {}: if a key is wrong, nothing can be changed any \
             more. Prove the key of {}: in place of NAME=KEY give the file operator.card, which \
             `quorate operator keygen` writes into the new operator's home",
            count(quorum, "operator", "operators"),
            count(can_sign, "is known to have its key", "are known to have their keys"),
            names.iter().map(PartyName::as_str).collect::<Vec<_>>().join(", ")
        ),
        Refusal::LosesKeys { keys, reasons, .. } => lost_keys(keys, reasons),
        Refusal::LossUnknown(_) => format!("{error}. {OVERRIDE}"),
        Refusal::SealWithoutProof => "--unproven writes no seal".into(),
        Refusal::Undecided(_) => format!("{error}: quorate cluster seal"),
        Refusal::ShortKey(key) => {
            format!("{error} (`quorate cluster seal --except {key}` accepts that)")
        }
        Refusal::Unsealable(cause) => format!(
            "the roster cannot be sealed, so the keys that it removes would still count: {}. Try \
             again when the nodes answer; or go on with --unproven, and run `quorate cluster seal` \
             later",
            message(cause)
        ),
        Refusal::LateOrdersUnknown(_) => {
            format!("{error}. Try again when the nodes answer, or say --void-late-orders")
        }
        Refusal::Unproven { version, cause, .. } => format!(
            "roster version {version} is NOT in effect for certain, and nodes without it still obey \
             the operators before: {}. Coordinators keep bringing it; `quorate cluster status` shows \
             who lacks it",
            acknowledged(cause)
        ),
        _ => error.to_string(),
    }
}

/// Lists what the end of a fork would undo. Each order is shown whole, since nodes list it no longer
/// when operators come to repeat it.
pub(super) fn fork_losses(losses: &ForkLosses, roster: &Roster) -> Failure {
    let mut lines =
        vec!["nothing is submitted: what the discarded side has withdrawn would return".to_owned()];
    for (hash, party) in &losses.removals {
        lines.push(format!("{}  ROSTER that removes or replaces {party}", hash.short()));
    }
    for order in &losses.orders {
        lines.push(format!(
            "{}  {}",
            order.hash().short(),
            render::roster::headline(roster, order)
        ));
        lines.extend(render::order(order.order(), roster).0.into_iter().skip(1));
    }
    let drops: Vec<_> =
        losses.hashes().iter().map(|hash| format!("--drop {}", hash.short())).collect();
    if !drops.is_empty() {
        lines.push(format!(
            "Keep that side instead, or make each of these changes again on the side that stays. To \
             end the fork without them, say {}",
            drops.join(" ")
        ));
    }
    for (node, why) in &losses.unread {
        lines.push(format!(
            "{node} may hold withdrawals of that side, and its orders cannot be read ({why}). Start \
             it, or have an operator of its side submit; if it is gone, say --without-node {node}"
        ));
    }
    let code = if drops.is_empty() { code::NO_QUORUM } else { code::FAILED };
    Failure::with_code(code, lines.join("\n"))
}

fn lost_keys(keys: &[KeyAtRisk], reasons: &[String]) -> String {
    // Name only the first few keys. The message has the full count.
    let mut names: Vec<String> = keys.iter().take(SHOWN).map(KeyAtRisk::to_string).collect();
    names.extend((keys.len() > SHOWN).then(|| "…".into()));
    let reasons: String = reasons.iter().map(|reason| format!("; {reason}")).collect();
    format!(
        "this would lose {} for good ({}): fewer nodes that prove a share and serve would be left \
         than its threshold, and removed nodes cannot help{reasons}. Check that you named the right \
         node, start those that are down, or move the keys first (`quorate cluster plan`, `quorate \
         cluster apply`, `quorate share drain`). If too few nodes can serve again, `quorate recovery \
         plan` saves keys from old disks or custodians. {OVERRIDE}",
        count(keys.len(), "key", "keys"),
        names.join(", ")
    )
}

const OVERRIDE: &str =
    "If these nodes are lost anyway, say --accept-lost-keys; before a renewal, replace them";
/// The most keys that a refusal names.
const SHOWN: usize = 5;
