//! Copies an operator's withdrawals to its home.

use super::Operator;
use crate::disk::withdrawals::{is_withdrawal, keep};
use quorate_types::{Format, Order, SignedOrder, VerifiedOrder};

impl Operator {
    /// Keeps a copy of an order in the home, if it withdraws something and has all its signatures. A
    /// failure is only logged, since it must not delay the withdrawal. Not a stable interface.
    #[doc(hidden)]
    pub fn keep_withdrawal(&self, signed: &SignedOrder) {
        if let Some(home) = &self.client.0.home
            && Order::from_bytes(&signed.0.body).is_ok_and(|order| is_withdrawal(&order))
            && let Ok(order) = VerifiedOrder::verify(&self.cluster(), signed)
            && let Err(error) = keep(home.written_dir(), &order)
        {
            tracing::warn!(%error, "the home keeps no copy of a withdrawal");
        }
    }
}
