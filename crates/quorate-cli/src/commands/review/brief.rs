//! The short text of a new key for its approver.
//!
//! It removes the lines of the full text that are known to be routine. So a line that is added there
//! shows here too.

use crate::render;
use quorate_client::{
    board::{Papers, Pending},
    ordering::{Review, ReviewedOrder},
};
use quorate_types::{Action, CreateKey, Hash, KeyVersion, Terms};

/// The labels of lines that an ordinary order does not need, or that the short text words anew.
const ROUTINE: [&str; 10] = [
    "  suite  ",
    "  threshold  ",
    "  created when  ",
    "  node ",
    "  client  ",
    "  cluster  ",
    "  roster  ",
    "  issued  ",
    "  expires  ",
    "  hash  ",
];
/// Honest orders stay far below this epoch number. One near the end would keep a key from moving.
const USUAL_NUMBERS: u64 = 1 << 40;

/// Describes an entry that creates keys, and perhaps adds their clients. `None` for any other.
pub(crate) fn lines(pending: &Pending, review: &Review) -> Option<Vec<String>> {
    let actions = || review.orders.iter().map(|reviewed| &reviewed.order.action);
    let is_plain =
        |action: &Action| new_key(action).is_some() || matches!(action, Action::AddClient { .. });
    // An access order of the same name would supersede the creation's grants.
    let has_own_grants = |reviewed: &ReviewedOrder| {
        reviewed.grants.iter().all(|before| before.as_ref().is_ok_and(|set| set.revision == 0))
    };
    let is_brief = matches!(review.papers(), Papers::Orders(_))
        && review.orders.iter().all(has_own_grants)
        && actions().all(is_plain)
        && actions().any(|action| new_key(action).is_some());
    if !is_brief {
        return None;
    }
    let mut lines: Vec<_> = review.orders.iter().flat_map(|o| order(o, review)).collect();
    lines.extend(super::cautions(review));
    lines.extend(render::inbox::signatures(pending, &review.cluster));
    Some(lines)
}

fn new_key(action: &Action) -> Option<&CreateKey> {
    match action {
        Action::CreateKey(create) if create.version == KeyVersion::FIRST => Some(create),
        _ => None,
    }
}

fn order(reviewed: &ReviewedOrder, review: &Review) -> Vec<String> {
    let (order, mut routine) = (&reviewed.order, ROUTINE.to_vec());
    let create = new_key(&order.action);
    // A new key follows an order only if it replaces a creation.
    let is_first = create.is_none() || order.predecessor == Hash::default();
    routine.extend(is_first.then_some("  follows  "));
    routine.extend(create.filter(|c| c.first_number < USUAL_NUMBERS).map(|_| "  epochs  "));
    let is_robust = Terms::stated(&order.action).is_some_and(|terms| {
        let committee = terms.committee;
        usize::from(terms.q) == committee.size()
            || terms.tolerated_liars() + 1 >= committee.threshold().as_usize()
    });
    routine.extend(is_robust.then_some("  tolerates  "));

    let mut is_dropped = false;
    let mut lines = super::order(reviewed, review);
    lines.retain(|line| {
        // A line without a label continues the one above it.
        if !line.starts_with("   ") {
            is_dropped = routine.iter().any(|label| line.starts_with(label));
        }
        !is_dropped
    });
    if let Some(create) = create {
        lines[0] += &format!(", to {} ({})", create.purpose, create.scheme());
        let terms = render::new_key_terms(create, review.cluster.roster(), order.issued_at);
        lines.splice(1..1, terms);
    }
    lines
}
