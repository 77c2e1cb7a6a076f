//! Says whether a signer can choose the first ECDSA engine for a key.

use quorate_client::{Key, admin::Finding};
use quorate_control::findings::keys::first_engine;
use quorate_types::{Cluster, SetKeyState};
use serde_json::{Value, json};

/// What nodes do with a signer of an ECDSA key that states the first engine.
pub(crate) enum FirstEngine {
    Refused,
    Allowed(Finding),
}

impl FirstEngine {
    /// Returns `None` for a key of another kind. Without a known `state`, the key demands nothing.
    pub(crate) fn new(cluster: &Cluster, key: &Key, state: Option<&SetKeyState>) -> Option<Self> {
        key.public().suite.curve()?;
        if state.is_some_and(|state| state.demands().no_first_engine) {
            return Some(Self::Refused);
        }
        Some(
            first_engine(cluster, [key.name()])
                .map(Finding::new)
                .map_or(Self::Refused, Self::Allowed),
        )
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let Self::Allowed(finding) = self else { return None };
        Some(format!("WARNING: {}", finding.line()))
    }

    /// Returns the line for `key show`.
    pub(crate) fn line(&self) -> String {
        let text = self.warning().unwrap_or_else(|| "nodes refuse the first ECDSA engine".into());
        format!("engine      {text}")
    }

    pub(crate) fn json(&self) -> Value {
        json!({ "first_engine": if matches!(self, Self::Refused) { "refused" } else { "allowed" } })
    }
}
