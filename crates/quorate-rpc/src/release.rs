//! What the headers of a call show about the caller's release.

use crate::{
    suites::{LAYERS_HEADER, OAEP_LAYER},
    version,
};
use tonic::metadata::MetadataMap;

/// A caller's release, compared with 0.1.2: the first whose clients accept every refresh under the
/// order that has created a key version. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallerRelease {
    /// 0.1.2 or later.
    Current,
    /// A program on the Rust SDK before 0.1.2.
    Earlier,
    /// The pure Python client up to 0.1.2, or a generic gRPC client.
    Unstated,
}

impl CallerRelease {
    /// Classifies a call. No client sends its version, but 0.1.2 was the first to state RSA-OAEP.
    #[must_use]
    pub fn from_metadata(metadata: &MetadataMap) -> Self {
        let layer = metadata.get(LAYERS_HEADER).and_then(|v| v.to_str().ok()?.parse::<u8>().ok());
        match layer {
            Some(OAEP_LAYER..) => Self::Current,
            _ if metadata.contains_key(version::HEADER) => Self::Earlier,
            _ => Self::Unstated,
        }
    }
}
