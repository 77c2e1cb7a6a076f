//! Tells signers what a cooling-off does to their order.

use crate::{render::cooling::wait, timing::COOLING_LOOKUP};
use quorate_board::Section;
use quorate_client::{Operator, board::Posted};
use quorate_types::{Format, Millis, Order, SignedOrder, authority::proof::stated_effect};

/// Warns before others sign. Nodes make the same check when the order is announced.
pub(super) async fn warn_of_expiry(operator: &Operator, orders: &[SignedOrder]) {
    let orders = orders.iter().filter_map(|signed| Order::from_bytes(&signed.0.body).ok());
    let giving: Vec<Order> = orders.filter(|order| stated_effect(order).gives).collect();
    if giving.is_empty() {
        return;
    }
    let lookup = tokio::time::timeout(COOLING_LOOKUP, Box::pin(operator.cooling_off()));
    let Ok(Ok(state)) = lookup.await else { return };
    for order in giving {
        let millis = state.wait(order.action.key()).as_secs().saturating_mul(1000);
        if millis > 0 && order.issued_at.plus(millis) >= order.expires_at {
            eprintln!(
                "warning: if this order widens access, it expires before its cooling-off of {} \
                 ends; make it with --order-days {}",
                wait(millis),
                millis / Millis::DAY + 2
            );
            return;
        }
    }
}

/// Says so if a rule or a mandate has its signatures, and now waits.
pub(super) async fn tell_wait(operator: &Operator, posted: &Posted) {
    let section = posted.posting.notice().section();
    let can_wait = matches!(section, Section::Cooling | Section::Mandates | Section::Approvers);
    if can_wait
        && posted.confirmations() > 0
        && let Ok(state) = Box::pin(operator.cooling_off()).await
        && let Some(waiting) = state.order(&posted.posting.hash())
    {
        eprintln!("cooling-off: {}", waiting.line());
    }
}
