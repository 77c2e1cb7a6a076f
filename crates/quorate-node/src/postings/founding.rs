//! Takes the refresh rule that the founders have signed together with the first roster.

use super::take::put;
use crate::{core::Core, views::readers::Reader};
use quorate_board::{Held, Notice, Section, SignedPosting, VerifiedPosting};
use quorate_rpc::Fault;
use std::sync::Arc;

/// Confirms a refresh rule from the node's directory of orders, unless the cluster has moved on. Blocks.
///
/// Its expiry is not checked. If all nodes of a new cluster start late, no peer could vouch for it.
pub(crate) fn take_refresh_rule(core: &Core, signed: &SignedPosting) -> Result<(), Fault> {
    let local = &*core.local;
    let (cluster, now) = (local.cluster(), local.now().wall);
    let posting =
        VerifiedPosting::verify(&cluster, signed).map_err(|e| Fault::invalid(e.to_string()))?;
    if !is_refresh_rule(&posting) {
        return Err(Fault::invalid("of all rules, only that about refreshes is taken from a file"));
    }
    let _writer = local.board.writer(Section::Cooling);
    let sheet = local.sheet(Section::Cooling)?;
    // The file stays in its directory, and must not undo what operators have decided since.
    let is_decided =
        sheet.0.values().any(|held| held.confirmed.is_some() && is_refresh_rule(&held.posting));
    if is_decided || cluster.roster().version > 1 {
        return Ok(());
    }
    if !posting.has_quorum() {
        return Err(Fault::denied("too few operators have signed the rule"));
    }
    let held = Held { posting: Arc::new(posting), arrived: now, confirmed: Some(now) };
    put(core, &sheet, held, &Reader::Party, now)
}

fn is_refresh_rule(posting: &VerifiedPosting) -> bool {
    matches!(posting.notice(), Notice::RefreshRule(_))
}
