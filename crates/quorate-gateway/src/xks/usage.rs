//! Keys that only encrypt or only decrypt. Nodes cannot tell wrapping from unwrapping, so operators
//! state the usage in a tag, and the proxy enforces it.

use crate::base::{Backend, Failure, FailureKind};
use quorate_sdk::{Key, types::SetKeyState};

pub(super) const ENCRYPT: &str = "ENCRYPT";
pub(super) const DECRYPT: &str = "DECRYPT";

/// Returns the `keyUsage` of a key that wraps.
pub(super) fn permitted(state: &SetKeyState) -> &'static [&'static str] {
    let tag = state.tags.iter().find(|tag| tag.name.as_str() == TAG);
    match tag.map(|tag| tag.value.as_str()) {
        None | Some("both") => &[ENCRYPT, DECRYPT],
        Some("encrypt") => &[ENCRYPT],
        Some("decrypt") => &[DECRYPT],
        // A mistyped restriction must not permit everything.
        Some(_) => &[],
    }
}

/// Refuses a key unless it has all these usages.
pub(super) async fn require(backend: &Backend, key: &Key, needed: &[&str]) -> Result<(), Failure> {
    let name = key.name().as_str();
    let state = match backend.state(name).await {
        // The failure may be a cached one, whose cause is over.
        Err(_) => backend.fresh_state(name).await?,
        Ok(state) => state,
    };
    let Some(missing) = needed.iter().find(|usage| !permitted(&state).contains(usage)) else {
        return Ok(());
    };
    let text =
        format!("key {name} may not {missing}: its tag {TAG} must be encrypt, decrypt or both");
    Err(Failure::new(FailureKind::WrongPurpose, text))
}

const TAG: &str = "xks:usage";
