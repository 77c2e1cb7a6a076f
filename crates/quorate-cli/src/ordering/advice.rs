//! Words the SDK's errors and notices about orders in terms of commands and options.

pub(crate) mod roster;

use crate::{
    context::author,
    error::{Failure, code, node_json},
    io::output::count,
    render,
};
use quorate_client::{
    Error, NodeRef, Operator,
    admin::{AdminError, Notice, RosterChangeError},
    error_codes::{Diagnostic, REJECTED},
    ordering::OrderingError,
};
use quorate_types::{NodeIndex, Roster, layer::MAX_LAYERED_COMMITTEE};

impl From<OrderingError> for Failure {
    fn from(error: OrderingError) -> Self {
        let is_stale = error.is_stale();
        let mut failure = match error {
            OrderingError::Call(error) | OrderingError::NotProposed(error) => error.into(),
            OrderingError::Agent(error) => error.into(),
            OrderingError::Order(error) => error.into(),
            OrderingError::Roster(error) => error.into(),
            OrderingError::Backup(error) => error.into(),
            OrderingError::Unverified(_) => Self::verification(error),
            OrderingError::Objection(_) => Self::usage(error).diagnosed(Diagnostic::new(&REJECTED)),
            OrderingError::Shortfall { .. }
            | OrderingError::NotSpread
            | OrderingError::NotEnforced => Self::with_code(code::NO_QUORUM, error),
            _ => Self::new(error),
        };
        failure.details.is_stale = is_stale;
        failure
    }
}

/// Words the objection to a signature.
pub(crate) fn unsigned(error: OrderingError) -> Failure {
    Failure::from(error).reworded(|why| format!("nothing is signed: {why}"))
}

/// Words the failure of a submission, with the names in the operator's roster.
pub(crate) fn failure(error: OrderingError, operator: &Operator) -> Failure {
    let cluster = operator.cluster();
    match error {
        OrderingError::Shortfall { order, holders, cancels, cause, .. } => {
            let holders = render::nodes(cluster.roster(), &holders);
            let message = format!(
                "order {} is NOT in effect for certain: it holds at {}, and {}. Run the same command \
                 again when they are back{}",
                order.short(),
                if holders.is_empty() { "no node" } else { &holders },
                acknowledged(&cause),
                if cancels { OVERDUE } else { "" }
            );
            Failure { message, ..Failure::from(*cause) }
        }
        OrderingError::TargetMissed { node, is_repair, keys, .. } => {
            let (missed, keys) = (
                missed_target(cluster.roster(), node, is_repair),
                count(keys.len(), "key", "keys"),
            );
            missed.reworded(|missed| {
                format!("{missed}\nit lacks its share of {keys}: `quorate share repair {node}` when it is back")
            })
        }
        OrderingError::Roster(RosterChangeError::LateOrders(ref orders)) => Failure::new(format!(
            "{error}:\n{}\nWrite the roster again to keep them, or say --void-late-orders",
            render::roster::late_orders(orders, cluster.roster()).join("\n")
        )),
        OrderingError::Roster(RosterChangeError::UndoesWithdrawals(losses)) => {
            roster::fork_losses(&losses, cluster.roster())
        }
        error => error.into(),
    }
}

/// States that a repair or a drain has missed its target.
pub(crate) fn missed_target(roster: &Roster, node: NodeIndex, is_repair: bool) -> Failure {
    let name = render::nodes(roster, [&node]);
    let what = if is_repair { "is NOT repaired" } else { "got NO SHARES in the drain" };
    let mut failure = Failure::new(format!("{name} {what}"));
    failure
        .details
        .nodes
        .push(node_json(&NodeRef::from_roster(roster, node), Some("got no share")));
    failure
}

const OVERDUE: &str = ". Nodes at which a deletion of this key was due obey a cancellation, but never \
    acknowledge it: `quorate share status KEY --prove` then shows whether the key has survived";

/// Describes too few acknowledgements.
pub(super) fn acknowledged(shortfall: &Error) -> String {
    let Error::NoQuorum { missing, needed, got } = shortfall else { return shortfall.to_string() };
    let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
    format!("{got} of the {needed} nodes needed acknowledge it; missing: {}", missing.join(", "))
}

/// Adds the way out to the failure of an author, where `m` operators must sign.
pub(super) fn not_given(cause: &str, m: u16, is_operator: bool, instead: &str) -> String {
    match (m, is_operator) {
        (1, true) => cause.into(),
        (1, false) => format!(
            "{cause}; an order needs an operator's signature, and this home's key is no operator's: \
             name an operator's home with --home"
        ),
        (_, true) => format!(
            "{m} operators must sign, and nothing is proposed: {cause}. Without the inbox: use \
             {instead}, and pass it on"
        ),
        (_, false) => format!(
            "{m} operators must sign, and nothing is proposed: this home's key is no operator's. Name \
             an operator's home with --home, or use {instead} and pass it on. To manage its own keys, \
             a client needs a mandate in force: see `quorate mandate list`"
        ),
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        let code = match error {
            AdminError::Call(error) => return error.into(),
            AdminError::Agent(error) => return error.into(),
            AdminError::Unproven(..) => code::NO_QUORUM,
            // The command line is right, and the cluster's state is in the way.
            AdminError::TooFewServing { .. }
            | AdminError::KeyExists(_)
            | AdminError::KeyDestroyed(_)
            | AdminError::HeadWithheld(_)
            | AdminError::NotMoved
            | AdminError::NotRepaired { .. }
            | AdminError::NotStored(_)
            | AdminError::KeyLost { .. }
            | AdminError::Stale(_)
            | AdminError::Replaced { .. } => code::FAILED,
            _ => code::USAGE,
        };
        Self::with_code(code, message(&error)).diagnosed(error.diagnostic())
    }
}

fn message(error: &AdminError) -> String {
    match error {
        AdminError::LostName(_) => format!("{error}, or say --reuse-lost-name"),
        AdminError::TooManyNodes(_) => {
            format!("{error}: use --committee, or let `key create --place` choose")
        }
        AdminError::HybridSize { n, .. } if *n > MAX_LAYERED_COMMITTEE => {
            format!("{error} with --committee NODES, or let `key create --place` choose five")
        }
        AdminError::HybridSize { .. } => format!("{error} with --threshold"),
        AdminError::Absent { most, t, n } => {
            let why = if *most == 0 { ": such a ceremony needs every node" } else { "" };
            format!(
                "--allow-absent is at most {most} for {t} of {n}, and so is --allow-absent-once{why}"
            )
        }
        // A majority is only suggested, never assumed.
        AdminError::NoThreshold(n) => format!(
            "use --threshold T for the number of nodes that use the key together, such as {} of \
             {n} (or set `threshold` in the home's quorate.toml)",
            n / 2 + 1
        ),
        AdminError::MixedThresholds(all) => {
            let usages: Vec<String> =
                all.iter().map(|(t, n)| format!("{t} ({})", count(n, "key", "keys"))).collect();
            format!("use --threshold T: this cluster's keys have {}", usages.join(", "))
        }
        AdminError::TooFewServing { absent, nodes } => format!(
            "--place needs two thirds of the nodes, and {absent} of {nodes} do not serve: see \
             `quorate cluster status`, or use --committee"
        ),
        AdminError::Placement(_) => {
            format!("{error}: add nodes, or change --place=N or --threshold")
        }
        AdminError::KeyExists(name) => {
            format!("{error}; quorate key rotate {name} makes its next version")
        }
        AdminError::UnfinishedVersion(name, _) => {
            format!("{error}: finish it first with `quorate key rotate {name}`")
        }
        AdminError::NothingDue(_) => format!("{error}: use --days, or --from"),
        AdminError::PendingDeletion(name, at) if *at <= crate::time::now() => {
            format!("{error}; see what is left of it: quorate key show {name}")
        }
        AdminError::PendingDeletion(name, at) => format!(
            "{name} waits for its deletion; `quorate key cancel-deletion {name}` first, before {at}"
        ),
        AdminError::NotExportable(name) => {
            format!("key {name} was not made with --exportable, and never can be exported")
        }
        AdminError::SeveralMustSign { quorum, .. } => {
            format!("{quorum} operators must sign: use --order-out DIR, and pass the files on")
        }
        AdminError::UnknownClient(..) => format!("{error}. Add it with `quorate client add`"),
        AdminError::RevokedKey(_) => format!("{error} with `quorate client keygen`"),
        AdminError::UnknownGroup(name) => {
            format!("{error}; make it: quorate group add {name} CLIENT")
        }
        AdminError::UnknownOrder(_) => format!("{error}, and no file; see `quorate order list`"),
        AdminError::NotGranted(..) => format!("{error}: see `quorate key access`"),
        _ => with_options(error),
    }
}

/// Names the options that accept a risk. The rules of orders name their fields instead.
pub(crate) fn with_options(error: &impl ToString) -> String {
    let text = error.to_string().replace("set danger_concentrated", "use --danger-concentrated");
    text.replace("or acknowledge it", "or use --acknowledge-fragile")
}

pub(super) fn tell(notice: &Notice) {
    match notice {
        _ if author::is_wrong_home() => {}
        Notice::ThresholdOfOtherKeys(_) => eprintln!("{notice} (--threshold overrides it)"),
        Notice::NeverCreated(key) => eprintln!(
            "{notice}: give the same `quorate key create` again, or drop it: quorate key \
             schedule-deletion {key}"
        ),
        Notice::GrantLeftOut(..) => eprintln!("{notice}; --grant-days renews it"),
        Notice::AccessLost { client, key, .. } => eprintln!(
            "warning: {notice}; to let it use all: quorate key grant {key} --client {client}"
        ),
        Notice::Unproven
        | Notice::HeldOnlyAt { .. }
        | Notice::StillListed { .. }
        | Notice::RetiresServing { .. }
        | Notice::StopsWrapping(_) => eprintln!("warning: {notice}"),
        Notice::ScheduleNotHybrid(key) => {
            eprintln!("warning: {notice}; afterwards: quorate key schedule-rotation {key} --again");
        }
        // A roster's description includes its seal, and `--unproven` is the user's own option.
        Notice::Unsealed { .. }
        | Notice::SealUnchecked { .. }
        | Notice::SealDiffers { .. }
        | Notice::RosterUnproven { .. } => {}
        _ => eprintln!("{notice}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mixed_thresholds_are_listed_with_their_keys() {
        let refused = Failure::from(AdminError::MixedThresholds(vec![(2, 1), (3, 2)]));
        assert!(refused.message.ends_with("have 2 (1 key), 3 (2 keys)"), "{refused}");
        assert_eq!(refused.code, code::USAGE);
    }
}
