//! Judges from the nodes' surveys whether a key version is served, out of reach, or lost.

use crate::io::output::count;
use quorate_ceremony::SurveyAnswer;
use quorate_client::{Client, Key};
use quorate_quorum::holders::{Evidence, Holders, Obstacles};
use quorate_types::{Cluster, EpochName, EpochPublic, Member, NodeIndex};
use std::collections::BTreeMap;

/// The answers of the nodes that gave one.
pub(super) type Answers<'a> = BTreeMap<NodeIndex, &'a SurveyAnswer>;

/// The holders of a version's current epoch, and what else may bring the version back.
pub(super) struct Reach {
    pub(super) holders: Holders,
    threshold: usize,
    /// The newest other epoch of which `t` shares may exist.
    other: Option<EpochName>,
    /// The advice about this home's pin, if no node that answers knows the pinned epoch.
    pin: Option<String>,
}

impl Reach {
    pub(super) fn new(
        client: &Client,
        key: &Key,
        answers: &Answers<'_>,
        obstacles: &Obstacles,
    ) -> Self {
        let cluster = client.cluster();
        let current = key.public();
        let in_force = || answers.values().filter_map(|a| Some(&a.in_force()?.certificate.public));
        // Restored nodes hold an older epoch, and an unfinished move may have made a newer one.
        let active = answers.values().filter_map(|a| Some(&a.active.as_ref()?.certificate.public));
        let other = (in_force().chain(active))
            .filter(|public| public.epoch != current.epoch)
            .filter(|public| !holders(public, &cluster, answers, obstacles).is_lost())
            .map(|public| public.epoch)
            .max();
        let is_ahead = in_force().all(|known| {
            known.epoch != current.epoch && known.epoch.number <= current.epoch.number
        });
        let known = in_force().map(|public| public.epoch).max().filter(|_| is_ahead);
        Self {
            holders: holders(current, &cluster, answers, obstacles),
            threshold: current.committee.threshold().as_usize(),
            other,
            pin: known.map(|known| client.pin_advice(key, known)),
        }
    }

    /// Returns whether `t` shares can exist of no epoch that a node knows.
    pub(super) fn is_lost(&self) -> bool {
        self.holders.is_lost() && self.other.is_none()
    }

    pub(super) fn pin_advice(&self) -> Option<&str> {
        self.pin.as_deref()
    }

    /// States how many members serve, and what follows from that.
    pub(super) fn line(&self) -> String {
        let spare = self.holders.spare();
        let verdict = match (&self.pin, self.other) {
            _ if spare >= 0 => format!("{spare} more may be lost"),
            _ if self.is_lost() => format!(
                "KEY LOST: {} shares of this epoch are needed, and {} left: every other member has \
                 been replaced, has left, or says that it holds none. These nodes cannot \
                 bring it back, but old disks, snapshots or custodians may. {KEEP}",
                self.threshold,
                count(self.holders.possible(), "is", "are")
            ),
            (Some(advice), _) => format!("OUT OF REACH from this home: {advice}"),
            _ if self.holders.may_return() => {
                let more = count(-spare, "more is", "more are");
                format!("OUT OF REACH until {more} back; if none returns: quorate recovery plan")
            }
            (None, Some(other)) if self.holders.is_lost() => format!(
                "OUT OF REACH: too few shares of this epoch are left, but enough of epoch {} may \
                 exist. {KEEP}",
                other.number
            ),
            _ => format!(
                "OUT OF REACH: enough shares may exist, but nodes in quarantine for good neither \
                 serve nor move theirs. {KEEP}"
            ),
        };
        format!("{} it: {verdict}", count(self.holders.serving().count(), "serves", "serve"))
    }
}

/// Counts the holders of one epoch. Shares of two epochs do not combine.
fn holders(
    public: &EpochPublic,
    cluster: &Cluster,
    answers: &Answers<'_>,
    obstacles: &Obstacles,
) -> Holders {
    let epoch = Some(public.epoch);
    let evidence = |member: &Member| match answers.get(&member.index) {
        // The answer, if there is one, comes from the member's replacement.
        _ if !cluster.names(member.index, &member.identity) => Evidence::Departed,
        Some(a) if a.serves() && a.in_force().map(|r| r.certificate.public.epoch) == epoch => {
            Evidence::Held
        }
        Some(a) if a.live.iter().all(|live| live.epoch != epoch) => Evidence::Absent,
        // The member is silent, or awaits the certificate.
        _ => Evidence::Unknown,
    };
    let members = public.committee.members().iter().map(|m| (m.index.get().into(), evidence(m)));
    Holders::new(public.committee.threshold().as_usize(), members, obstacles)
}

const KEEP: &str =
    "Keep every disk and its copies, replace no node, and run `quorate recovery plan`";
