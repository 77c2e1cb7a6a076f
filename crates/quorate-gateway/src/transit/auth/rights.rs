//! What a valid token may do, as far as the gateway decides that and not the grants.
//!
//! OpenBao's policy `default` lets a token look up, renew and revoke itself. It gives no access to
//! an engine, and none to another token.

use super::{Authenticator, Caller, token::Method};
use crate::base::{Failure, FailureKind};
use http::HeaderMap;

impl Authenticator {
    /// Like [`Self::admit`], for any request but one about the caller's own token.
    pub(in crate::transit) async fn authorize(
        &self,
        headers: &HeaderMap,
        operation: &'static str,
    ) -> Result<Caller, Failure> {
        let caller = self.admit(headers, operation).await?;
        if caller.is_narrowed() {
            let failure = Failure::new(FailureKind::Denied, ONLY_ITSELF);
            self.door.refuse(operation, &failure);
            return Err(failure);
        }
        Ok(caller)
    }
}

impl Caller {
    pub(super) fn is_narrowed(&self) -> bool {
        self.issued.as_ref().is_some_and(|(token, _)| token.is_narrowed)
    }

    /// Refuses the accessor of a token that is neither the caller's own nor its descendant, unless
    /// the caller would have the policy `root` in OpenBao.
    pub(super) fn check_accessor(&self, holder: &Self) -> Result<(), Failure> {
        let is_root = self.origin.method == Method::Token && !self.is_narrowed();
        let is_own = match (&self.issued, &holder.issued) {
            (Some((own, _)), Some((other, _))) if own.origin == other.origin => {
                own.id == other.id || other.ancestors().iter().any(|(id, _)| *id == own.id)
            }
            _ => false,
        };
        if is_root || is_own { Ok(()) } else { Err(Failure::new(FailureKind::Denied, NOT_OWN)) }
    }
}

const ONLY_ITSELF: &str = "a token with the policy default alone can only look up, renew and revoke \
                           itself: create a token without `policies` to give it its parent's rights";
const NOT_OWN: &str =
    "an accessor serves its own token, that token's ancestors, and the tokens of --token-file";
