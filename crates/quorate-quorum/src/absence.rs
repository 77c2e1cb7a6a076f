//! Decides whether a key that no node has shown is unknown, or only out of reach. Not a stable
//! interface.
//!
//! Only its members hold a key's record, so the other nodes' "not found" proves nothing. But every
//! node holds the order that creates it.

use crate::reads::Read;
use quorate_rpc::{Fault, FaultKind, reason::Reason};
use quorate_types::KeyName;

/// The smallest threshold. Fewer nodes cannot hold a key among themselves.
const FEWEST_HOLDERS: usize = 2;

/// The answers to a look-up that has found no record.
#[derive(Clone, Copy, Debug)]
pub struct Absence {
    /// The number of nodes in the roster.
    pub nodes: usize,
    /// The number of nodes that answered.
    pub answered: usize,
    /// The number of nodes that state that none of their orders creates the version.
    pub unordered: usize,
}

impl Absence {
    /// Returns the fault for a key that the nodes without an answer may hold. Its kind is the one
    /// that earlier callers expect.
    #[must_use]
    pub fn doubt(self, name: &KeyName) -> Option<Fault> {
        let Self { nodes, answered, unordered } = self;
        let silent = nodes.saturating_sub(answered);
        (silent >= FEWEST_HOLDERS && unordered < Read::Lookup.quorum(nodes)).then(|| {
            let rest = format!(" {name}: {silent} of {nodes} are missing, and they may hold it");
            Reason::KeyUnreachable.fault(FaultKind::NotFound, &rest)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_nodes_may_hold_an_ordered_key() {
        let name = "payroll".parse().unwrap();
        let is_in_doubt =
            |answered, unordered| Absence { nodes: 5, answered, unordered }.doubt(&name).is_some();
        assert!(!is_in_doubt(4, 0), "one node holds no key alone");
        assert!(!is_in_doubt(3, 3), "a majority has no order");
        assert!(is_in_doubt(3, 2));
        assert!(is_in_doubt(2, 2), "a minority may have missed the order");
    }
}
