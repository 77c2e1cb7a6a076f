//! The checks of a single log entry: its client's signature and its time.

use crate::Mark;
use quorate_crypto::hash::Label;
use quorate_types::{AuditEntry, Decision, Event, Fingerprint, Format, HeadWithClaims, Millis};
use std::collections::BTreeSet;

/// The milliseconds by which an entry's time may be off: twice the widest clock window of a node.
pub const CLOCK_TOLERANCE: u64 = 10 * 60 * 1000;

/// A defect of an entry that its node has signed into its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Flaw {
    /// The entry has no format that this release knows.
    Unreadable,
    /// The entry's client did not sign the request.
    Invented,
    /// The entry is dated before it can have been written.
    Backdated,
    /// The entry is dated after witnesses had cosigned it, or after its request had expired.
    Postdated,
}

impl Flaw {
    /// Returns a constant word for programs.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Unreadable => "unreadable",
            Self::Invented => "invented",
            Self::Backdated => "backdated",
            Self::Postdated => "postdated",
        }
    }

    /// Returns a description for people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unreadable => "UNREADABLE, or written by a newer release",
            Self::Invented => "INVENTED, since the client did not sign the request",
            Self::Backdated => "BACKDATED, or written while its clock was behind",
            Self::Postdated => "POSTDATED, or written while its clock was ahead",
        }
    }
}

/// The periods in which the entries of a log were written, according to most of its witnesses.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// Ascending, and beginning at index 0.
    periods: Vec<Period>,
}

#[derive(Clone, Copy, Debug)]
struct Period {
    first_index: u64,
    earliest: Millis,
    latest: Millis,
}

impl Timeline {
    /// Combines the marks of each witness that testified. A bound counts if more than half of all
    /// `peers` support it, so a minority of liars or of wrong clocks accuses nobody.
    #[must_use]
    pub fn new(witnesses: &[&[Mark]], peers: usize) -> Self {
        // The bounds change only where some witness has a mark, so periods begin at those sizes.
        let sizes = witnesses.iter().copied().flatten().map(|mark| mark.size);
        let period = |first_index: u64| {
            let mut earliest = Vec::new();
            let mut latest = Vec::new();
            for marks in witnesses {
                // An entry was written after the last mark without it, and before the first one
                // with it.
                let (without, with) =
                    marks.split_at(marks.partition_point(|mark| mark.size <= first_index));
                earliest.extend(without.last().map(|mark| mark.kept_until));
                latest.extend(with.first().map(|mark| mark.reached_by));
            }
            // The strictest bounds come first, and half of the peers are skipped.
            earliest.sort_by(|a, b| b.cmp(a));
            latest.sort();
            // If too few witnesses support a bound, that side of the period stays open.
            Period {
                first_index,
                earliest: earliest.get(peers / 2).copied().unwrap_or(Millis(0)),
                latest: latest.get(peers / 2).copied().unwrap_or(Millis(u64::MAX)),
            }
        };
        let starts: BTreeSet<u64> = sizes.chain([0]).collect();
        Self { periods: starts.into_iter().map(period).collect() }
    }

    /// Checks the entry at `index`. With `cluster` it verifies the client's signature too, which
    /// takes most of the time.
    ///
    /// # Errors
    /// The entry's gravest [`Flaw`].
    pub fn check(
        &self,
        index: u64,
        entry: &[u8],
        cluster: Option<&Fingerprint>,
    ) -> Result<(), Flaw> {
        let AuditEntry { at, event } =
            AuditEntry::from_bytes(entry).map_err(|_| Flaw::Unreadable)?;
        if let Event::Request { head: bytes, signature, decision } = event {
            let head = HeadWithClaims::from_bytes(&bytes).map_err(|_| Flaw::Unreadable)?.head;
            if let Some(cluster) = cluster {
                head.client
                    .verify(Label::SIG_REQUEST, cluster.as_bytes(), &bytes, &signature)
                    .map_err(|_| Flaw::Invented)?;
            }
            // A refused request may state any time, so a client could use it to accuse the node.
            if matches!(decision, Decision::Granted(_)) {
                check_time(at, head.issued_at, head.expires_at())?;
            }
        }
        // The first period begins at index 0, so every index has one.
        let period = self.periods[self.periods.partition_point(|p| p.first_index <= index) - 1];
        check_time(at, period.earliest, period.latest)
    }
}

fn check_time(at: Millis, earliest: Millis, latest: Millis) -> Result<(), Flaw> {
    if at.plus(CLOCK_TOLERANCE) < earliest {
        Err(Flaw::Backdated)
    } else if at > latest.plus(CLOCK_TOLERANCE) {
        Err(Flaw::Postdated)
    } else {
        Ok(())
    }
}
