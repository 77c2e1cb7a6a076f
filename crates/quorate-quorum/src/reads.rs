//! The quorum of every read, and how long it waits. `docs/protocol/reads.md` has a row for each, with
//! the liars that it bears. Not a stable interface.
//!
//! A liar can always answer first. So a read stops early only if its answers prove themselves, or if a
//! majority agrees. All others hear every node that is not silent, which a fast liar cannot prevent.

/// A kind of question to several nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// A page that verifies against a known hash: of a seal, or of a chain of orders.
    Page,
    /// What a caller may read through a coordinator. The majority of the answers decides.
    Caller,
    /// A roster chain, a key or its state, for a client without a coordinator. The newest counts.
    Direct,
    /// A key or its state before a use. It ends as soon as a majority agrees.
    Lookup,
    /// Records, heads, histories, lists and health, which a coordinator merges. The newest counts.
    Report,
    /// What each node holds of one key version.
    Survey,
    /// What nodes sign for a reader who counts the signatures: values, acknowledgements, the board,
    /// registers, canaries, and the shares of an export.
    Statement,
    /// An order or a seal on its way to every node.
    Delivery,
    /// A coordinator's comparisons in the background, which it repeats.
    Upkeep,
    /// A question whose result is wrong or incomplete without every node, such as the end of a fork.
    Everybody,
}

/// The nodes that a read asks, and those that it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The quorum's number of the fastest, and another for each that fails or is slow.
    Fastest,
    /// All. Once the quorum has answered, the read does not wait for those that are silent.
    Present,
}

impl Read {
    /// Returns the fewest answers of so many nodes with which the read ends before its time limit,
    /// while other nodes have neither answered nor failed.
    #[must_use]
    pub const fn quorum(self, nodes: usize) -> usize {
        match self {
            Self::Page => 1,
            Self::Direct => nodes.div_ceil(2),
            Self::Caller
            | Self::Lookup
            | Self::Report
            | Self::Survey
            | Self::Statement
            | Self::Delivery
            | Self::Upkeep => nodes / 2 + 1,
            Self::Everybody => nodes,
        }
    }

    pub(crate) const fn audience(self) -> Audience {
        match self {
            Self::Page | Self::Caller | Self::Direct => Audience::Fastest,
            _ => Audience::Present,
        }
    }

    /// Returns whether the time of an answer tells how near a node is. Others wait for a batch or a disk.
    pub(crate) const fn is_timed(self) -> bool {
        !matches!(self, Self::Survey | Self::Delivery)
    }
}

#[cfg(test)]
mod tests {
    use super::Read::*;

    #[test]
    fn protocol_states_each_quorum() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocol/reads.md");
        let page = std::fs::read_to_string(path).unwrap();
        let all =
            [Page, Caller, Direct, Lookup, Report, Survey, Statement, Delivery, Upkeep, Everybody];
        for read in all {
            let row = page.lines().find(|line| line.starts_with(&format!("| `{read:?}` |")));
            let quorum = format!("| {} of 5 |", read.quorum(5));
            assert!(row.is_some_and(|row| row.contains(&quorum)), "{read:?} {quorum}");
        }
    }
}
