//! The store that a token names. Only that store can tell whether the token was revoked.

use quorate_records::Lineage;
use serde::{Deserialize, Serialize};

/// A token's statement about its store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Binding {
    /// The token is of release 0.1, or descends from one that is.
    #[default]
    Unnamed,
    /// Its gateway could not make a store, and so can revoke nothing.
    Absent,
    Id(String),
}

impl Binding {
    /// Returns the binding of the tokens that are issued with a store.
    pub(super) fn new(store: &Lineage) -> Self {
        store.ids.first().cloned().map_or(Self::Absent, Self::Id)
    }

    pub(super) fn is_unnamed(&self) -> bool {
        *self == Self::Unnamed
    }

    /// Returns whether a store would have the token's revocation.
    pub(super) fn fits(&self, store: &Lineage) -> bool {
        match self {
            Self::Unnamed => store.has_unnamed_tokens,
            // A gateway with a store would acknowledge a revocation that the issuer never sees.
            Self::Absent => store.ids.is_empty(),
            Self::Id(id) => store.ids.contains(id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_fits_only_its_store() {
        let bindings = r#"["unnamed", "absent", {"id": "a"}]"#;
        let bindings: [Binding; 3] = serde_json::from_str(bindings).unwrap();
        for (ids, has_unnamed_tokens, expected) in [
            (&[][..], false, [false, true, false]),
            (&["b"], false, [false, false, false]),
            (&["b"], true, [true, false, false]),
            (&["b", "a"], false, [false, false, true]),
        ] {
            let ids = ids.iter().map(ToString::to_string).collect();
            let store = Lineage { ids, has_unnamed_tokens };
            assert_eq!(bindings.each_ref().map(|binding| binding.fits(&store)), expected);
        }
    }
}
