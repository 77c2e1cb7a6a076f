//! The details that nodes report with a refusal: the unmet condition of a grant, and their time.
//!
//! [`Error::Refused`](crate::Error::Refused) cannot get a field for them, because existing programs
//! name all its fields. This module keeps the details of the newest refusals instead, under the
//! heap address of the error's list of nodes. That address stays the same while the error exists,
//! and no two errors share it. An error without details displays its reason alone.
//!
//! The list only carries details across the released signatures, which return `Error`. Whoever keeps
//! a failure for longer keeps its diagnostic.

use crate::error::{Error, NodeRef, deletion::Deletion};
use quorate_host::sync;
use quorate_types::{KeyName, KeyVersion, NodeIndex, RefusalReason, Why};
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
};

/// The number of refusals whose details are kept. Most errors are shown or dropped at once.
const MAX_RECENT: usize = 1024;

static RECENT: Mutex<VecDeque<Recent>> = Mutex::new(VecDeque::new());

#[derive(Debug)]
struct Recent {
    address: usize,
    nodes: Vec<NodeIndex>,
    details: Details,
}

/// The medians of the values that the nodes report, so that a single liar cannot choose them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Details {
    /// The condition of a grant that is not met.
    pub(crate) unmet: Option<Why>,
    /// The milliseconds by which the nodes' clocks are ahead of the client's, if they refused the
    /// request for its time.
    pub(crate) clock_ahead: Option<i64>,
    /// The key version that the request names.
    pub(crate) key: Option<(KeyName, KeyVersion)>,
    /// The deletion for which the client itself has refused.
    pub(crate) deletion: Option<Deletion>,
}

/// Returns the median; the upper one for an even number of values.
pub(crate) fn median<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    let median = values.len() / 2;
    values.into_iter().nth(median)
}

/// Keeps the details of the refusal by `nodes`, which goes into an error.
pub(crate) fn note(nodes: &[NodeRef], details: Details) {
    let address = address(nodes);
    let nodes = nodes.iter().map(|node| node.index).collect();
    let mut recent = recent();
    // An entry with this address belongs to an error that has been dropped.
    recent.retain(|known| known.address != address);
    if recent.len() >= MAX_RECENT {
        recent.pop_front();
    }
    recent.push_back(Recent { address, nodes, details });
}

/// Returns the refusal that nodes would give for a disabled version, without any node.
pub(crate) fn disabled(name: KeyName, version: KeyVersion) -> Error {
    // The details are kept under the list's address, and only an allocated list has its own.
    let nodes = Vec::with_capacity(1);
    note(&nodes, Details { key: Some((name, version)), ..Details::default() });
    Error::Refused { reason: RefusalReason::Disabled, nodes, item: None }
}

/// Returns the details of the refusal by `nodes`, or empty ones if they are no longer kept.
pub(crate) fn details(nodes: &[NodeRef]) -> Details {
    let address = address(nodes);
    // The indices guard against an error that a program built at a reused address.
    recent()
        .iter()
        .find(|known: &&Recent| {
            known.address == address && known.nodes.iter().eq(nodes.iter().map(|node| &node.index))
        })
        .map(|known| known.details.clone())
        .unwrap_or_default()
}

/// Describes a refusal. An unmet condition or a wrong clock is more specific than the reason.
pub(crate) fn rule(reason: RefusalReason, nodes: &[NodeRef]) -> String {
    let Details { unmet, clock_ahead, deletion, key } = details(nodes);
    if let Some((name, version)) = key
        && reason == RefusalReason::Disabled
        && nodes.is_empty()
    {
        return format!(
            "version {version} of {name} is disabled: nobody could decrypt what you encrypt now; use \
             another key or version, or ask an operator: quorate key enable {name}"
        );
    }
    unmet
        .map(|why| why.to_string())
        .or_else(|| deletion.map(|deletion| deletion.to_string()))
        .or_else(|| clock_ahead.and_then(wrong_clock))
        .unwrap_or_else(|| reason.to_string())
}

/// Describes the error of the client's clock; `None` if the clock is right and the request was
/// merely delayed.
fn wrong_clock(ahead: i64) -> Option<String> {
    let seconds = ahead.unsigned_abs() / 1000;
    if seconds == 0 {
        return None;
    }
    let rounded = |unit: u64| (seconds + unit / 2) / unit;
    // Use the largest unit that fits at least twice.
    let span = match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", rounded(60)),
        7200..172_800 => format!("{} h", rounded(3600)),
        _ => format!("{} days", rounded(86_400)),
    };
    // `ahead` is the nodes' lead, so a positive value means that this clock is slow.
    let direction = if ahead > 0 { "behind" } else { "ahead of" };
    Some(format!(
        "this machine's clock is {span} {direction} the nodes' clocks: set it right (timedatectl set-ntp true)"
    ))
}

fn address(nodes: &[NodeRef]) -> usize {
    nodes.as_ptr().addr()
}

fn recent() -> MutexGuard<'static, VecDeque<Recent>> {
    sync::lock(&RECENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(ahead: impl IntoIterator<Item = i64>) -> Error {
        let node = |index| NodeRef {
            index: NodeIndex::new(index).unwrap(),
            name: None,
            jurisdictions: Vec::new(),
        };
        let nodes: Vec<NodeRef> = (1..=3).map(node).collect();
        note(&nodes, Details { clock_ahead: median(ahead.into_iter()), ..Details::default() });
        Error::Refused { reason: RefusalReason::Expired, nodes, item: None }
    }

    #[test]
    fn wrong_clock_is_named_once() {
        assert_eq!(
            refused([299_600, -9_000_000, 299_500]).to_string(),
            "refused: this machine's clock is 5 min behind the nodes' clocks: set it right \
             (timedatectl set-ntp true) (node 1, node 2 and node 3)"
        );
        assert!(refused([-90_000; 3]).to_string().contains("is 90 s ahead of the nodes' clocks"));
        let late = refused([20; 3]).to_string();
        assert!(late.contains("the request has expired"), "it was under way for long");
    }

    #[test]
    fn slow_clock_is_no_timeout() {
        assert_eq!(refused([300_000; 3]).kind(), crate::error::kind::ErrorKind::Clock);
        assert_eq!(refused([20; 3]).kind(), crate::error::kind::ErrorKind::Timeout);
    }

    #[test]
    fn each_error_keeps_its_own_details() {
        let errors: Vec<Error> = (1..=40).map(|seconds| refused([seconds * 1000])).collect();
        // The details must survive a move of the error.
        let moved: Vec<Box<Error>> = errors.into_iter().map(Box::new).collect();
        for (error, seconds) in moved.iter().zip(1..) {
            assert_eq!(error.clock_ahead(), Some(seconds * 1000));
        }
    }
}
