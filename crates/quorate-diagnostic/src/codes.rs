//! The catalogue of findings. `docs/reference/diagnostics.md` is generated from it.
//!
//! A code's name and subject are stable. Each entry has the usual advice, and then the named
//! alternatives that rules choose from.

use crate::{Advice, Code};

/// A finding's definition.
#[derive(Debug)]
pub struct Entry {
    pub code: &'static Code,
    pub nature: Nature,
    pub alternatives: &'static [Advice],
}

/// What ends a finding, and how `doctor` treats it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    /// It can end without an order.
    Transient,
    /// It stays until somebody acts.
    Lasting,
    /// It is a missing safeguard, whose risk the cluster's file can accept.
    Choice,
    /// Something that operators have set up no longer works. No key is at risk, so it does not
    /// alarm a monitor of the status, but `doctor` warns of it.
    Defunct,
}

/// Returns the definitions of all findings.
pub fn catalogue() -> impl Iterator<Item = &'static Entry> {
    [nodes::ENTRIES, keys::ENTRIES, orders::ENTRIES, backups::ENTRIES].into_iter().flatten()
}

/// Returns the definitions of the remarks of `plan` and `apply`.
pub fn plan_catalogue() -> impl Iterator<Item = &'static Entry> {
    remarks::ENTRIES.iter()
}

/// Returns the nature of a finding's code.
pub fn nature(code: &Code) -> Option<Nature> {
    catalogue().find(|entry| entry.code.name == code.name).map(|entry| entry.nature)
}

macro_rules! codes {
    ($($subject:literal {$(
        $id:ident $name:literal $severity:ident $nature:ident $text:literal
            => $advice:expr $(, $other:ident = $alternative:expr)*;
    )*})*) => {
        use super::{Entry, Nature};
        use crate::{Advice::{self, Manual, Run}, Code, Severity};
        $($(
            pub static $id: Code = Code {
                name: $name,
                subject: $subject,
                severity: Severity::$severity,
                is_retryable: matches!(Nature::$nature, Nature::Transient),
                text: $text,
                advice: $advice,
            };
            $(pub const $other: Advice = $alternative;)*
        )*)*
        pub(super) static ENTRIES: &[Entry] = &[$($(
            Entry { code: &$id, nature: Nature::$nature, alternatives: &[$($other),*] },
        )*)*];
    };
}

mod backups;
mod keys;
mod nodes;
mod orders;
pub mod remarks;

pub use self::{backups::*, keys::*, nodes::*, orders::*};
