//! Messages that are too long for nodes of an earlier release.

use crate::error::{Error, released::MissingCause};
use quorate_rpc::FaultKind;
use quorate_types::signing::MAX_MESSAGE_BEFORE;

/// Adds advice to upgrade for nodes that refused a long message as an invalid item.
pub(super) fn advise_upgrade(error: Error) -> Error {
    let Error::NoQuorum { mut missing, needed, got } = error else { return error };
    // The second is the failure of a request that was too long as a whole.
    let too_long = [MissingCause::InvalidItem, MissingCause::Fault(FaultKind::InvalidArgument)];
    for node in missing.iter_mut().filter(|node| too_long.contains(&node.cause())) {
        node.reason = format!("signs at most {MAX_MESSAGE_BEFORE} bytes: upgrade it");
    }
    Error::NoQuorum { missing, needed, got }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Missing, NodeRef};
    use quorate_types::{NodeIndex, RefusalReason};

    #[test]
    fn older_nodes_are_named_for_upgrade() {
        let missing = |reason: String| {
            let index = NodeIndex::new(1).unwrap();
            let node = NodeRef { index, name: None, jurisdictions: Vec::new() };
            Missing { node, reason }
        };
        let reasons = [
            format!("refused: {}", RefusalReason::InvalidItem),
            "invalid".into(),
            "unreachable".into(),
        ];
        let missing = reasons.into_iter().map(missing).collect();
        let text = advise_upgrade(Error::NoQuorum { missing, needed: 2, got: 0 }).to_string();
        assert_eq!(text.matches("signs at most 1024 bytes: upgrade it").count(), 2, "{text}");
        assert!(text.contains("unreachable"), "{text}");
    }
}
