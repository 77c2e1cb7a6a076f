//! The findings about identities: open renewals, and seatings that renewals use up. Age alone is a
//! finding only beyond a limit that the caller chooses.

use super::{Finding, Severity, short_list};
use crate::{
    error::Error,
    evidence::custody::{Identities, NodeIdentity, OpenRenewal},
    operator::Operator,
};
use quorate_quorum::holders::{Obstacle, Obstacles};
use quorate_types::{KeyName, Millis, NodeIndex, renewal_report::SeatingUse};

/// Asks the nodes that are not known to be silent. A client may not ask, and gets the ages alone.
///
/// # Errors
/// As [`Operator::identities`].
pub async fn fetch(operator: &Operator, obstacles: &Obstacles) -> Result<Identities, Error> {
    let is_asked = |node: NodeIndex| obstacles.get(node.get().into()) != Some(Obstacle::Silent);
    let asked = match operator.client().0.ask_roster_once().await {
        Ok(()) => operator.identities_from(is_asked).await,
        Err(error) => Err(error),
    };
    match asked {
        Err(error) if error.is_denied() => Ok(Identities::from_rosters(&operator.cluster())),
        result => result,
    }
}

/// Reports the open renewals, old homes that remain, and the seating that runs out first.
#[must_use]
pub fn findings(identities: &Identities) -> Vec<Finding> {
    let open = identities.open.iter().filter(|_| identities.is_checked);
    let (unconfirmed, unfinished): (Vec<_>, Vec<_>) = open.partition(|open| open.is_unconfirmed());
    let mut found: Vec<Finding> = unfinished.into_iter().map(open_renewal).collect();
    found.extend(unerased_homes(identities));
    found.extend(saved_pieces(&identities.saved_pieces));
    found.extend(unconfirmed_renewals(&unconfirmed));
    found.extend(identities.fullest_seating.as_ref().and_then(seating));
    found
}

/// Reports the identities that are older than `limit` seconds.
#[must_use]
pub fn too_old(identities: &Identities, limit: u32, now: Millis) -> Option<Finding> {
    let old =
        identities.current.iter().filter(|node| node.since.plus(1000 * u64::from(limit)) < now);
    let names: Vec<&str> = old.clone().map(|identity| identity.node.name.as_str()).collect();
    let days = old.map(|identity| identity.days(now)).max()?;
    Some(Finding {
        severity: Severity::Warning,
        about: "identities",
        text: format!(
            "the identities of {} are beyond the limit of age, at up to {days} days",
            short_list(&names)
        ),
        mend: "quorate cluster renew, once for each".into(),
    })
}

fn open_renewal(renewal: &OpenRenewal) -> Finding {
    let (name, since) = (&renewal.old.node.name, renewal.since);
    let mend = match renewal.unmoved() {
        // Only a later epoch erases the shares of a move that never finished.
        Some((_, share)) => format!(
            "move the keys: quorate cluster renew; if it finds none to move, quorate share \
             refresh {}",
            share.key
        ),
        None => {
            "a coordinator brings the roster within a minute; else quorate cluster resolve".into()
        }
    };
    let text = format!(
        "the renewal of {name} is open since {since}, so copies of its old disk still count: {}",
        renewal.lacking()
    );
    Finding { severity: Severity::Warning, about: "renewals", text, mend }
}

/// One silent node leaves many renewals without proof, so they share a finding.
fn unconfirmed_renewals(renewals: &[&OpenRenewal]) -> Option<Finding> {
    let names: Vec<&str> = renewals.iter().map(|renewal| renewal.old.node.name.as_str()).collect();
    // A node that lacks its report on one renewal lacks it on all later ones.
    let lacking = renewals.last()?.lacking();
    Some(Finding {
        severity: Severity::Notice,
        about: "renewals",
        text: format!("the renewal of {} is not proven closed: {lacking}", short_list(&names)),
        mend: "start these nodes unless dealing to them is halted, or upgrade them".into(),
    })
}

/// An old home can be erased only after the moves, so an open renewal comes first.
fn unerased_homes(identities: &Identities) -> Option<Finding> {
    let is_moved = |old: &&NodeIdentity| {
        identities.renewal_of(&old.node.identity).is_none_or(OpenRenewal::is_unconfirmed)
    };
    let erasable = identities.unerased.iter().filter(is_moved);
    let names: Vec<&str> = erasable.map(|old| old.node.name.as_str()).collect();
    (!names.is_empty()).then(|| Finding {
        severity: Severity::Warning,
        about: "renewals",
        text: format!(
            "the old home of {} is not erased, so a copy of its disk has the old shares too",
            short_list(&names)
        ),
        mend: "its administrator runs quorate-node erase-former".into(),
    })
}

fn saved_pieces(keys: &[KeyName]) -> Option<Finding> {
    let names: Vec<&str> = keys.iter().map(KeyName::as_str).collect();
    (!names.is_empty()).then(|| Finding {
        severity: Severity::Warning,
        about: "identities",
        text: format!(
            "a recovery has brought back old RSA pieces of {}, so old copies of disks add up with \
             today's nodes",
            short_list(&names)
        ),
        mend: "quorate share refresh KEY".into(),
    })
}

fn seating(used: &SeatingUse) -> Option<Finding> {
    let severity = match used.rounds_left() {
        rounds if rounds <= SEATING_WARNING_ROUNDS => Severity::Warning,
        rounds if rounds <= SEATING_NOTICE_ROUNDS => Severity::Notice,
        _ => return None,
    };
    let SeatingUse { key, version, holders, seats } = used;
    let left = match used.renewals_left() {
        0 => "it can follow no further renewal or replacement".to_owned(),
        left => format!("it can follow only {left} more, and a round of renewals takes {seats}"),
    };
    Some(Finding {
        severity,
        about: "seating",
        text: format!(
            "the {seats} seats of hybrid key {key} version {version} have gone to {holders} \
             identities, whose copies all add up; {left}"
        ),
        mend: format!(
            "quorate key rotate {key}, re-encrypt its data, and then quorate key \
             schedule-deletion {key} --version {version}"
        ),
    })
}

/// The rounds of renewals for which a seating must last to cause no notice: two years of quarters.
const SEATING_NOTICE_ROUNDS: usize = 8;
/// The same for a warning, which leaves a year to re-encrypt, and the 30 days of a deletion.
const SEATING_WARNING_ROUNDS: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::{Committee, KeyVersion, Member, seating::MAX_MOVED_HOLDERS};

    /// Renews the members of a real committee in turn, until a move would be refused.
    #[test]
    fn re_encryption_is_demanded_four_rounds_ahead() {
        let member = |serial: u8| Member {
            index: NodeIndex::new(u16::from(serial % 5) + 1).unwrap(),
            identity: IdentityKey::from_seed(&[serial; 32]).public(),
        };
        let members: Vec<Member> =
            (0..=u8::try_from(MAX_MOVED_HOLDERS).unwrap()).map(member).collect();
        let mut lineups = members.windows(5).map(|five| Committee::new(five.to_vec(), 3).unwrap());
        let mut committee = lineups.next().unwrap().into_hybrid().unwrap();
        let mut found = Vec::new();
        for next in lineups {
            let holders = committee.seating().unwrap().holders().len().try_into().unwrap();
            let (key, version) = ("vault".parse().unwrap(), KeyVersion::new(1).unwrap());
            found.push(seating(&SeatingUse { key, version, holders, seats: 5 }));
            committee = next.continuing(&committee).unwrap();
        }
        assert_eq!(committee.seating().unwrap().holders().len(), MAX_MOVED_HOLDERS + 1);
        let first = |severity| {
            found.iter().position(|found| found.as_ref().is_some_and(|f| f.severity == severity))
        };
        assert_eq!((first(Severity::Notice), first(Severity::Warning)), (Some(79), Some(99)));
        let last = found[123].as_ref().unwrap().line();
        assert!(last.contains("no further renewal") && last.contains("re-encrypt"), "{last}");
    }
}
