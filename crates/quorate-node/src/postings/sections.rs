//! The rules that each section adds to those of the board.

#![allow(clippy::match_single_binding, clippy::single_match, unused_variables, reason = "open")]

use crate::{core::Core, views::readers::Reader};
use quorate_board::{Held, Section, Sheet};
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_types::{GroupName, Hash, Millis};

/// Decides about a posting that is new, has more signatures, or becomes confirmed. `sheet` is the
/// section before the change. Runs under the section's lock.
pub(super) fn admit(core: &Core, sheet: &Sheet, held: &Held, caller: &Reader) -> Result<(), Fault> {
    match held.posting.notice().section() {
        // Cooling-off
        Section::Cooling | Section::Waiting => super::cooling::admit(core, sheet, held, caller),

        // The inbox

        // Mandates
        Section::Mandates if *caller == Reader::Party => super::mandates::admit(sheet, held),

        // Approvals
        Section::Approvers | Section::Uses => super::approvals::admit(core, sheet, held, caller),

        // Only a section that checks their right takes postings from clients.
        _ if *caller != Reader::Party => Err(Fault::denied("only operators post this")),
        _ => Ok(()),
    }
}

/// Returns whether a client may see a posting. `groups` are those of its issuers' statements.
pub(super) fn concerns(core: &Core, held: &Held, client: &PublicKey, groups: &[GroupName]) -> bool {
    match held.posting.notice().section() {
        // Mandates
        Section::Mandates => super::mandates::concerns(core, held, client, groups),

        // Approvals
        Section::Approvers | Section::Uses => {
            super::approvals::concerns(core, held, client, groups)
        }

        // All else is for operators.
        _ => false,
    }
}

/// Returns the postings that others have made pointless for good. They leave the store.
pub(super) fn superseded(core: &Core, section: Section, sheet: &Sheet, now: Millis) -> Vec<Hash> {
    match section {
        // Freezes
        Section::Freezes => quorate_board::freeze::Freezes::new(sheet).lifted(),

        // Cooling-off
        Section::Cooling | Section::Waiting => super::cooling::superseded(core, section, sheet),

        // The inbox

        // Mandates
        Section::Mandates => quorate_board::mandate::superseded(sheet),

        // All else stays until it expires.
        _ => Vec::new(),
    }
}

/// Returns what the node adds to its listing of these postings.
pub(super) fn annex(core: &Core, section: Section, listed: &[&Held]) -> Result<Vec<u8>, Fault> {
    match section {
        // Freezes
        Section::Freezes => {
            Ok(quorate_types::Format::to_bytes(&core.access.freezes.own(core.local.now().wall)))
        }

        // Cooling-off
        Section::Cooling | Section::Waiting => super::cooling::annex(core, section, listed),

        // Mandates
        Section::Mandates => super::mandates::annex(core, listed),

        // Approvals
        Section::Approvers => super::approvals::annex(core, listed),

        // Most sections have none.
        _ => Ok(Vec::new()),
    }
}
