//! Wrapping with a trial decryption that needs no second request.

use super::{KeyInput, Proven, ToWrap, Wrapped, combine, hybrid::Agreed, proved_quorum};
use crate::{
    error::Error,
    request::{Call, Failed, Work, report::Report},
};
use quorate_crypto::wrap::{Nonce, OneTimeKey};
use quorate_rpc::BoxFuture;
use quorate_types::{EncryptionContext, Operation};
use std::sync::Arc;
use zeroize::Zeroizing;

/// A trial decryption of one result of [`Client::wrap_with_check`](crate::Client::wrap_with_check).
/// Its key is wiped on drop.
pub struct WrapCheck {
    pub(super) nonce: Nonce,
    pub(super) key: OneTimeKey,
}

impl WrapCheck {
    /// Returns whether `wrapped` unwraps to the item's plaintext.
    #[must_use]
    pub fn confirms(self, wrapped: &Wrapped, item: ToWrap<'_>) -> bool {
        let mut plaintext = Zeroizing::new(wrapped.ciphertext.clone());
        // The key is already derived, so a damaged nonce would not fail the tag here. It would fail
        // every later unwrapping.
        wrapped.nonce == self.nonce
            && self.key.open(item.other_data, &mut plaintext, &wrapped.tag).is_ok()
            // Both sides are the caller's own plaintext, so the time of the comparison reveals nothing.
            && *plaintext == item.plaintext
    }
}

/// A request for one one-time key, whose partials are combined twice.
pub(super) struct CombinedTwice<'a>(pub(super) Proven<'a>);

impl Work for CombinedTwice<'_> {
    type Output = ([OneTimeKey; 2], Report);

    fn operation(&self) -> Operation {
        self.0.operation()
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        self.0.items()
    }

    fn context(&self) -> &EncryptionContext {
        self.0.context()
    }

    fn attempt<'a>(&'a self, mut call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        Box::pin(async move {
            if let Some(layout) = call.key.hybrid_layout() {
                let request = Agreed { inputs: self.0.inputs, layout, context: self.0.context };
                let (keys, report) = request.run(&mut call).await?;
                return Ok((keys.map(|mut keys| keys.remove(0)), report));
            }
            let inputs: Vec<&KeyInput> = self.0.inputs.iter().collect();
            let quorum = proved_quorum(&mut call, &inputs).await?;
            let one_time_key = || {
                let key = combine(&call, &inputs, &quorum).pop().expect("one result for each item");
                key.map_err(|error| Error::Invalid(error.to_string()))
            };
            // Combine twice on purpose: a copy of the first key would repeat a fault in it.
            Ok(([one_time_key()?, one_time_key()?], call.report(&quorum)))
        })
    }
}
