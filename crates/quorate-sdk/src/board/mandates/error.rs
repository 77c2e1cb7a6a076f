//! The reasons for which a holder's call fails.

use crate::error::{Error, codes};
use quorate_diagnostic::Diagnostic;
use quorate_types::{KeyName, NodeIndex};
use thiserror::Error;

/// The reason for which a call of [`Mandated`](super::Mandated) has failed. A refusal rests on the
/// mandate itself or on the signed word of nodes, and never on a coordinator's.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MandateError {
    /// This client holds no mandate in force over the name.
    #[error(
        "this client holds no mandate in force for {0}: see `quorate mandate list`, or ask \
         operators for one"
    )]
    NoMandate(KeyName),
    /// The name is taken: by a key, a deleted key or an alias.
    #[error("the name {0} is taken")]
    Exists(KeyName),
    /// The quota is used up.
    #[error("{0}")]
    Quota(String),
    /// The mandate does not allow this, or operators have decided otherwise about the key.
    #[error("the mandate does not allow this: {0}")]
    Outside(String),
    /// The client or the key is frozen, the key is scheduled for deletion, or the client is no longer in
    /// the holder's group.
    #[error("{0}")]
    Barred(String),
    /// No key of this name was made under the mandate, or it was deleted.
    #[error("the mandate has no key {0}")]
    NoKey(KeyName),
    /// Other orders kept changing the key. Nothing was changed by this call.
    #[error("other orders keep changing key {0}; try again")]
    Contended(KeyName),
    /// The change acts at some nodes, and too few have signed that. The same call continues.
    #[error(
        "too few nodes confirm the change of key {key}: {got} of {needed}; repeat it when more \
         answer"
    )]
    #[non_exhaustive]
    Unproven {
        /// The key.
        key: KeyName,
        /// The members of a committee that have signed.
        got: usize,
        /// The number that proves the change.
        needed: usize,
        /// The members that have not signed.
        missing: Vec<NodeIndex>,
    },
    /// An invalid argument, an outage, or a party that lied. The change may have been made.
    #[error(transparent)]
    Call(#[from] Error),
}

impl MandateError {
    /// Returns the error's stable code, like [`Error::code`].
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.diagnostic().code.name
    }

    /// Returns the code with its fields and its remedy. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn diagnostic(&self) -> Diagnostic {
        let about = |code, key: &KeyName| Diagnostic::new(code).with("key", key);
        match self {
            Self::NoMandate(key) => about(&codes::NO_MANDATE, key),
            Self::Exists(key) => about(&codes::KEY_EXISTS, key),
            Self::Quota(_) => Diagnostic::new(&codes::QUOTA_EXCEEDED),
            Self::Outside(_) => Diagnostic::new(&codes::OUTSIDE_MANDATE),
            Self::Barred(_) => Diagnostic::new(&codes::DENIED),
            Self::NoKey(key) => about(&codes::UNKNOWN_KEY, key),
            Self::Contended(key) => about(&codes::CONTENDED, key),
            Self::Unproven { key, got, needed, .. } => {
                about(&codes::NO_QUORUM, key).with("got", *got).with("needed", *needed)
            }
            Self::Call(error) => error.diagnostic(),
        }
    }
}
