//! The rule under which no key can be used without one of its owner's own nodes.

use crate::{
    cooling::rank,
    lasting::{self, Lasting},
    notice::{Kind, Notice, Section},
    posting::Posting,
    sheet::{Held, Sheet},
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Cluster, CodecError, Format, Hash, Millis, Part, Reader, Roster, Writer,
    owner::{FEWEST_OWN, OwnNodes, OwnerError},
    roster::MAX_NODES,
};

/// Names the own nodes, or ends the rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// The identities of the own nodes, ascending; none in an end. They need not be in a roster yet.
    pub own: Vec<PublicKey>,
    /// The least threshold of a key; 0 in an end.
    pub threshold: u16,
}

impl Rule {
    /// Returns the rule for these identities, in any sequence.
    #[must_use]
    pub fn new(mut own: Vec<PublicKey>, threshold: u16) -> Self {
        own.sort_unstable();
        own.dedup();
        Self { own, threshold }
    }

    /// Returns whether it ends the rule.
    #[must_use]
    pub fn is_end(&self) -> bool {
        self.own.is_empty()
    }

    /// Returns the own nodes in a chain of rosters; `None` for an end.
    #[must_use]
    pub fn nodes(&self, cluster: &Cluster) -> Option<OwnNodes> {
        (!self.is_end()).then(|| OwnNodes::new(cluster, &self.own, self.threshold))
    }
}

impl Kind for Rule {
    // A change or an end waits like a shorter cooling-off, and can be vetoed.
    const SECTION: Section = Section::Cooling;

    fn lasts(&self) -> bool {
        true
    }

    fn check(&self, _: &Posting) -> Result<(), String> {
        let is_rule = (FEWEST_OWN..=MAX_NODES).contains(&self.own.len())
            && self.own.is_sorted_by(|a, b| a < b)
            && self.threshold >= 2;
        if is_rule || *self == Self::default() {
            return Ok(());
        }
        Err(format!(
            "the owner's rule names {FEWEST_OWN} to {MAX_NODES} different nodes, and a threshold \
             of at least 2"
        ))
    }
}

impl Part for Rule {
    fn write(&self, w: &mut Writer) {
        w.list(&self.own);
        w.u16(self.threshold);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { own: r.list(MAX_NODES, "own nodes")?, threshold: r.u16("threshold")? })
    }
}

/// Returns the rule or the end that decides: the latest that has passed.
///
/// Where that leaves no rule, the first to be confirmed binds without having passed. A node that comes
/// late needs its peers' word for that, and must not deal without any rule meanwhile.
pub fn deciding(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Option<(&Held, &Rule)> {
    let passed = rules(sheet).filter(|(held, _)| has_passed(&held.posting.hash()));
    let passed = passed.max_by_key(|(held, _)| rank(held));
    if passed.is_some_and(|(_, rule)| !rule.is_end()) {
        return passed;
    }
    let ended = passed.map(|(held, _)| rank(held));
    let open = rules(sheet).filter(|(held, rule)| !rule.is_end() && Some(rank(held)) > ended);
    open.min_by_key(|(held, _)| (held.confirmed, rank(held))).or(passed)
}

/// Returns the rule in force, if there is one.
pub fn in_force(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Option<(&Held, &Rule)> {
    deciding(sheet, has_passed).filter(|(_, rule)| !rule.is_end())
}

/// Returns the rules and ends after which a later one has passed.
pub fn replaced_rules(sheet: &Sheet, has_passed: impl Fn(&Hash) -> bool) -> Vec<Hash> {
    let ranks = || rules(sheet).map(|(held, _)| rank(held));
    let latest = ranks().filter(|(_, hash)| has_passed(hash)).max();
    ranks().filter(|own| Some(*own) < latest).map(|(_, hash)| hash).collect()
}

/// Returns the confirmed rules and ends.
pub fn rules(sheet: &Sheet) -> impl Iterator<Item = (&Held, &Rule)> {
    sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::OwnerRule(rule) if held.confirmed.is_some() => Some((held, rule)),
        _ => None,
    })
}

/// Checks the roster of a recovery against the rule in the frames of its sources, and returns the own
/// nodes if there is a rule. `cluster` has the roster before `next`.
///
/// # Errors
/// As [`OwnNodes::check_recovery`].
pub fn check_recovery(
    cluster: &Cluster,
    next: &Roster,
    frames: impl Iterator<Item = Lasting>,
) -> Result<Option<OwnNodes>, OwnerError> {
    let is_rule = |frame: &Lasting| {
        Posting::from_bytes(&frame.signed.0.body)
            .is_ok_and(|posting| matches!(posting.notice, Notice::OwnerRule(_)))
    };
    let frames: Vec<Lasting> = frames.filter(is_rule).collect();
    // No such rule expires, so the time does not matter.
    let own = lasting::in_force(cluster, &frames, Millis(0)).iter().find_map(|posting| {
        let Notice::OwnerRule(rule) = posting.notice() else { return None };
        rule.nodes(cluster)
    });
    let Some((before, _)) = cluster.roster_at(next.version.saturating_sub(1)) else {
        return Ok(None);
    };
    // An old disk can have a rule that has ended since, and that no new roster could keep.
    let Some(mut own) = own.filter(|own| own.check_roster(before).is_ok()) else { return Ok(None) };
    own.follow(before, next);
    own.check_recovery(before, next)?;
    Ok(Some(own))
}
