//! The deletion that would take a new ciphertext with it, and the advice that fits its stage.

use super::{
    Error, codes,
    refusal::{self, Details},
};
use quorate_diagnostic::{Advice, Diagnostic};
use quorate_types::{KeyName, KeyVersion, Millis, RefusalReason, SetKeyState};
use std::fmt;

/// The ordered deletion of a key or of one version. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    name: KeyName,
    /// `None` if the whole key is deleted.
    version: Option<KeyVersion>,
    at: Millis,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Its time has not come, so operators can cancel it.
    Pending,
    /// Its time has passed, and no receipt is known. Nodes may or may not still have their shares.
    Due,
    /// Nodes have signed the destruction.
    Destroyed,
}

impl Deletion {
    /// Returns the first deletion that a state orders for a version. The clock chooses only the advice:
    /// a deletion counts whatever the time.
    #[must_use]
    pub fn from_state(state: &SetKeyState, version: KeyVersion, now: Millis) -> Option<Self> {
        let of_key = state.deletion.map(|at| (at, None));
        let of_version = state.version_deletions().get(&version).map(|at| (*at, Some(version)));
        let (at, version) = of_key.into_iter().chain(of_version).min()?;
        Some(Self { version, ..Self::from_time(state.name.clone(), at, now) })
    }

    /// Returns the deletion of a whole key at a time.
    #[must_use]
    pub fn from_time(name: KeyName, at: Millis, now: Millis) -> Self {
        Self { name, version: None, at, stage: if now < at { Stage::Pending } else { Stage::Due } }
    }

    /// Takes into account that `signed` of the roster's `nodes` have signed the destruction.
    pub(crate) fn with_receipts(self, signed: usize, nodes: usize) -> Self {
        // Before its time, a few nodes must not talk operators out of saving the key.
        let doubted = if self.is_due() { 0 } else { nodes / 2 };
        if signed > doubted { Self { stage: Stage::Destroyed, ..self } } else { self }
    }

    /// Returns whether it may be too late to cancel the deletion.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.stage != Stage::Pending
    }

    /// Returns whether its time has passed, and no node is known to have carried it out.
    pub(crate) fn lacks_receipts(&self) -> bool {
        self.stage == Stage::Due
    }

    /// Returns the code, with its fields and the remedy that is left.
    #[must_use]
    pub fn diagnostic(&self) -> Diagnostic {
        let pending = &codes::PENDING_DELETION;
        let (code, advice) = match (self.stage, self.version) {
            (Stage::Pending, None) => (pending, pending.advice),
            (Stage::Pending, Some(_)) => {
                (pending, Advice::Manual("`quorate key cancel-deletion {key} --version {version}`"))
            }
            (Stage::Due, _) => (pending, Advice::Run("`quorate key show {key}`")),
            (Stage::Destroyed, _) => (&codes::DESTROYED, codes::DESTROYED.advice),
        };
        let diagnostic = Diagnostic::new(code).with("key", &self.name);
        diagnostic.with_some("version", self.version).advising(advice)
    }
}

/// Explains why nothing is encrypted.
impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, version, at, stage } = self;
        let of = version.map_or(String::new(), |version| format!("version {version} of "));
        let option = version.map_or(String::new(), |version| format!(" --version {version}"));
        match stage {
            Stage::Pending => write!(
                f,
                "{of}{name} will be destroyed at {at}: what you encrypt now is lost then; an operator \
                 can still take that back: quorate key cancel-deletion {name}{option}"
            ),
            Stage::Due => write!(
                f,
                "{of}{name} was due for destruction at {at}: what you encrypt now would be lost; \
                 see what is left of it: quorate key show {name}"
            ),
            Stage::Destroyed => write!(
                f,
                "{of}{name} is destroyed, and nothing brings it back: nobody could decrypt what you \
                 encrypt now; use {}",
                if version.is_some() { "the newest version" } else { "another key" }
            ),
        }
    }
}

/// The refusal that nodes would give, without any node.
impl From<Deletion> for Error {
    fn from(deletion: Deletion) -> Self {
        let reason = match deletion.stage {
            Stage::Pending | Stage::Due => RefusalReason::PendingDeletion,
            Stage::Destroyed => RefusalReason::Destroyed,
        };
        // The details are kept under the list's address, and only an allocated list has its own.
        let nodes = Vec::with_capacity(1);
        refusal::note(&nodes, Details { deletion: Some(deletion), ..Details::default() });
        Self::Refused { reason, nodes, item: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_follows_the_time_and_the_receipts() {
        let refusal = |now, signed| {
            let deletion = Deletion::from_time("k".parse().unwrap(), Millis(10), Millis(now));
            Error::from(deletion.with_receipts(signed, 5))
        };
        // All exist together, since each must keep its own details.
        for (error, code, remedy) in [
            (refusal(9, 0), "pending_deletion", Some("quorate key cancel-deletion k")),
            (refusal(9, 2), "pending_deletion", Some("quorate key cancel-deletion k")),
            (refusal(9, 3), "destroyed", None),
            (refusal(10, 0), "pending_deletion", Some("quorate key show k")),
            (refusal(10, 1), "destroyed", None),
        ] {
            let command = error.diagnostic().remedy().map(|remedy| remedy.command.to_string());
            assert_eq!((error.code(), command.as_deref()), (code, remedy));
            assert!(error.to_string().ends_with(remedy.unwrap_or("use another key")), "{error}");
        }
    }
}
