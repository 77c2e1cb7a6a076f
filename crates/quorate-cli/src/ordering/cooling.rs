//! Tells the first signer of an order that could not outlast its cooling-off.

use crate::{render::cooling::wait, timing::COOLING_LOOKUP};
use quorate_client::Operator;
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
