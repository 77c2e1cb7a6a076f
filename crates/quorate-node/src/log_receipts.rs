//! The promise that accompanies each answer: this entry of the log grants the request.

use crate::core::Core;
use quorate_types::{Format, Hash, LogReceipt};

/// Returns a canonical [`LogReceipt`]. The entry must be durable: after a crash, a receipt for a
/// lost entry would prove that an honest node hides a use.
pub(crate) fn sign(core: &Core, request: Hash, index: u64) -> Vec<u8> {
    let at = core.now().wall;
    LogReceipt::sign(core.fingerprint(), core.index(), request, index, at, &core.identity)
        .to_bytes()
}
