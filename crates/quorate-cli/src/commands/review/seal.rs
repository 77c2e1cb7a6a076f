//! What signers read about the seal of a roster.

use crate::{
    io::output::count,
    ordering::advice,
    render::{
        self,
        roster::{headline, late_orders},
    },
};
use quorate_client::{
    admin::SealState,
    operator::{Difference, Disputed, SealDraft},
};
use quorate_types::Roster;

/// Describes what a seal decides. `roster` is the newest one, which names the nodes.
pub(crate) fn describe(seal: &SealState, roster: &Roster) -> Vec<String> {
    match seal {
        SealState::NotNeeded => Vec::new(),
        SealState::Drafted(draft) => contents(roster, draft),
        SealState::Skipped => vec![unsealed("--unproven")],
        SealState::Failed(error) => vec![unsealed(&advice::roster::message(error))],
        SealState::Absent => vec![unsealed("it was written without a seal")],
        SealState::Compared { own, unconfirmed, late, .. } => {
            let mut lines = contents(roster, own);
            if *unconfirmed > 0 {
                lines.push(format!(
                    "  UNCONFIRMED  {} in the seal that the nodes do not report. Shares that have \
                     moved since explain that; otherwise have the roster written again",
                    count(unconfirmed, "entry", "entries")
                ));
            }
            let late = late_orders(late, roster);
            lines
                .extend(late.iter().map(|order| format!("  LEAVES OUT   {order} (ordered since)")));
            lines
        }
        SealState::Unchecked(error) => vec![format!("  SEAL NOT CHECKED: {error}")],
        _ => vec!["  SEAL NOT CHECKED".into()],
    }
}

fn unsealed(why: &str) -> String {
    format!(
        "  NOT SEALED   former operators and nodes can still sign for the past ({why}); run `quorate \
         cluster seal` afterwards"
    )
}

fn contents(roster: &Roster, draft: &SealDraft) -> Vec<String> {
    let entries = count(draft.entries().count(), "order or epoch stays", "orders and epochs stay");
    let mut lines =
        vec![format!("  SEALS        {entries} valid; former signers count for no others")];
    if draft.is_first {
        let text = "the first ECDSA engine: nodes that are not upgraded sign with ECDSA no more";
        lines.push(format!("  ENDS         {text}"));
    }
    if draft.freed_names > 0 {
        let names = count(draft.freed_names, "name of a lost key", "names of lost keys");
        lines.push(format!("  FREES        {names}, for any new key to take"));
    }
    if !draft.silent.is_empty() {
        let silent = render::nodes(roster, &draft.silent);
        lines.push(format!("  NO REPORT    from {silent}: what is held only there is left out"));
    }
    lines.extend(draft.differences.iter().map(|difference| difference_line(roster, difference)));
    if draft.differences.iter().any(|difference| !difference.enters) {
        lines.push("  to keep what is left out: quorate cluster seal --adopt HASH".into());
    }
    lines
}

fn difference_line(roster: &Roster, difference: &Difference) -> String {
    let what = match &difference.what {
        Disputed::Order(order) => headline(roster, order),
        Disputed::Epoch(epoch) => {
            let public = epoch.public();
            let (t, n) = (public.committee.threshold().get(), public.committee.size());
            let order = headline(roster, epoch.order());
            format!("key {} version {}, {t} of {n}, by {order}", public.key, public.version)
        }
        _ => "an entry".into(),
    };
    let fate = if difference.enters { "KEEPS      " } else { "LEAVES OUT " };
    let nodes = render::nodes(roster, &difference.reported_by);
    format!("  {fate}  {}  {what} (at {nodes})", difference.hash.short())
}
