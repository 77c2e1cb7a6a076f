//! The protocol version of a call. A caller states it in a header as `major.minor`, and a server
//! checks it first. Another minor version is served, and another major version is refused.

use crate::{
    status::{Fault, FaultKind},
    v1::ProtocolVersion,
};
use http::HeaderMap;
use std::{fmt, sync::OnceLock};
use tonic::metadata::{MetadataMap, MetadataValue};

impl ProtocolVersion {
    /// The protocol version of this build.
    pub const CURRENT: Self = Self { major: 1, minor: 0 };

    /// Returns the version of this process, which is [`ProtocolVersion::CURRENT`] outside tests.
    #[must_use]
    pub fn spoken() -> Self {
        *SPOKEN.get_or_init(|| Self::CURRENT)
    }

    fn parse(text: &str) -> Option<Self> {
        let (major, minor) = text.split_once('.')?;
        Some(Self { major: major.parse().ok()?, minor: minor.parse().ok()? })
    }
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

static SPOKEN: OnceLock<ProtocolVersion> = OnceLock::new();

/// Makes this process claim another protocol version, for tests of upgrades. It has no effect after
/// the first connection.
#[doc(hidden)]
pub fn danger_speak(version: ProtocolVersion) {
    // A process must not change its version, so later calls are ignored.
    let _ = SPOKEN.set(version);
}

/// The name of the header, in lower case as HTTP/2 requires.
pub(crate) const HEADER: &str = "quorate-protocol";

/// Adds the version of this process to a call.
pub(crate) fn state(metadata: &mut MetadataMap) {
    if let Ok(value) = MetadataValue::try_from(ProtocolVersion::spoken().to_string()) {
        metadata.insert(HEADER, value);
    }
}

/// Refuses a caller of another major version.
pub(crate) fn check(headers: &HeaderMap) -> Result<(), Fault> {
    // Generic gRPC tools send no such header.
    let Some(value) = headers.get(HEADER) else { return Ok(()) };
    let remote = value.to_str().ok().and_then(ProtocolVersion::parse);
    let remote = remote.ok_or_else(|| Fault::invalid(format!("{HEADER} is no major.minor")))?;
    let local = ProtocolVersion::spoken();
    if remote.major == local.major {
        return Ok(());
    }
    let text = format!(
        "protocol {remote} is not spoken here, only {local}: run the same major version on both \
         sides",
    );
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn from(version: &'static str) -> Result<(), Fault> {
        let mut headers = HeaderMap::new();
        headers.insert(HEADER, HeaderValue::from_static(version));
        check(&headers)
    }

    #[test]
    fn refusal_names_both_major_versions() {
        assert!(check(&HeaderMap::new()).is_ok());
        for served in ["1.0", "1.1", "1.4294967295"] {
            assert!(from(served).is_ok(), "{served}");
        }
        for refused in ["0.9", "2.0"] {
            let fault = from(refused).unwrap_err();
            assert_eq!(fault.kind, FaultKind::FailedPrecondition);
            let named = fault.message.contains(refused) && fault.message.contains("only 1.0");
            assert!(named, "{fault}");
        }
        for nonsense in ["", "1", "1.", ".0", "1.0.0", "one.two", "4294967296.0"] {
            assert_eq!(from(nonsense).unwrap_err().kind, FaultKind::InvalidArgument, "{nonsense}");
        }
    }

    #[test]
    fn a_call_says_what_it_speaks() {
        let mut metadata = MetadataMap::new();
        state(&mut metadata);
        assert_eq!(metadata.get(HEADER).unwrap(), "1.0");
    }
}
