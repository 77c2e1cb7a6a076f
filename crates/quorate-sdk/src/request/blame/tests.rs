//! The rule of blame as a table of findings and verdicts.

use super::*;
use quorate_types::{Hash, Millis};

const SPOILT: Suspicion = Suspicion::Reply("does not open");

fn index(node: u16) -> NodeIndex {
    NodeIndex::new(node).unwrap()
}

fn nodes(nodes: &[u16]) -> Nodes {
    nodes.iter().copied().map(index).collect()
}

/// One node's behaviour, as far as a client can see it.
#[derive(Clone, Copy)]
enum Did {
    Lied,
    Refused(RefusalReason),
    Invalid,
    Outdated,
}

fn findings(deeds: &[(u16, Did)]) -> Findings {
    let mut findings = Findings::default();
    for (node, did) in deeds {
        let node = index(*node);
        match did {
            Did::Lied => findings.liars.extend([node]),
            Did::Invalid => findings.suspect(node, SPOILT),
            Did::Outdated => findings.outdated.extend([node]),
            Did::Refused(reason) => {
                let (request, at) = (Hash::default(), Millis(0));
                let refusal = Refusal { node, request, at, reason: *reason, item: None };
                findings.refused(&refusal, false);
            }
        }
    }
    findings
}

#[test]
fn verdicts_for_three_of_five() {
    use Did::{Invalid, Lied, Outdated, Refused};
    use RefusalReason::{Busy, ItemsMismatch, NoShare, NotGranted};
    let mismatch = Refused(ItemsMismatch);
    let no = Refused(NotGranted);
    let table: &[(&[(u16, Did)], Verdict)] = &[
        (&[], Verdict::NoQuorum),
        // Two lying nodes explain it.
        (&[(1, mismatch), (2, mismatch)], Verdict::NoQuorum),
        (&[(1, Invalid), (2, mismatch)], Verdict::NoQuorum),
        (&[(1, Lied), (2, Invalid)], Verdict::NoQuorum),
        // At most two nodes lie, so the coordinator changed at least one of the three replies.
        (
            &[(1, mismatch), (2, mismatch), (4, mismatch)],
            Verdict::Coordinator(index(1), Suspicion::Items),
        ),
        (&[(1, mismatch), (2, Invalid), (3, Invalid)], Verdict::Coordinator(index(2), SPOILT)),
        (&[(1, Lied), (2, Lied), (3, Invalid)], Verdict::Coordinator(index(3), SPOILT)),
        // Proven lies outweigh every suspicion.
        (&[(1, Lied), (2, Lied), (3, Lied), (4, Invalid)], Verdict::Lied(nodes(&[1, 2, 3]))),
        // Decisions and lies add up to a refusal. A node that merely cannot answer does not count.
        (&[(1, no), (2, no)], Verdict::NoQuorum),
        (&[(1, no), (2, no), (3, no)], Verdict::Refused),
        (&[(1, no), (2, no), (3, Lied)], Verdict::Refused),
        (&[(1, no), (2, no), (3, mismatch)], Verdict::NoQuorum),
        (&[(1, Refused(Busy)), (2, Refused(NoShare)), (3, Refused(Busy))], Verdict::NoQuorum),
        // A clock is wrong, and perhaps it is ours.
        (&[(1, Outdated), (2, Outdated)], Verdict::NoQuorum),
        (&[(1, Outdated), (2, Outdated), (3, Outdated)], Verdict::Outdated),
    ];
    for (row, (deeds, verdict)) in table.iter().enumerate() {
        assert_eq!(findings(deeds).verdict(5, 3, true), *verdict, "row {row}");
    }
}

#[test]
fn without_a_relay_suspects_are_liars() {
    let two = findings(&[(1, Did::Invalid), (2, Did::Refused(RefusalReason::ItemsMismatch))]);
    assert_eq!(two.verdict(5, 3, false), Verdict::NoQuorum);
    assert_eq!(two.verdict(4, 3, false), Verdict::Lied(nodes(&[1, 2])));
}

/// In a committee of any size, `t − 1` nodes cannot get the coordinator blamed.
#[test]
fn fewer_than_the_threshold_blame_no_coordinator() {
    for n in 2..=9 {
        for t in 2..=n {
            for suspects in 0..=n {
                let deeds: Vec<_> = (1..=suspects as u16).map(|i| (i, Did::Invalid)).collect();
                let verdict = findings(&deeds).verdict(n, t, true);
                let blamed = matches!(verdict, Verdict::Coordinator(..));
                assert_eq!(blamed, suspects >= t, "{suspects} suspects, {t} of {n}");
            }
        }
    }
}

#[test]
fn only_decisions_are_taken_for_refusals() {
    let decided: BTreeSet<u16> = (RefusalReason::ALL.iter())
        .filter(|reason| !findings(&[(1, Did::Refused(**reason))]).decided.is_empty())
        .map(|reason| reason.code())
        .collect();
    assert_eq!(decided, [1, 2, 3, 4, 5, 6, 7, 8, 15, 16, 17, 18].into());
}
