//! The nodes' identities, for reports and findings.

use crate::{
    operator::Operator,
    read::{Identities, NodeIdentity, OpenRenewal},
};
use quorate_control::{
    findings::{codes, renewals},
    snapshot::health::{self, Renewals},
};
use quorate_quorum::holders::{Obstacle, Obstacles};
use quorate_sdk::{Error, Finding};
use quorate_types::{Millis, NodeIndex};

/// Asks the nodes that are not known to be silent. A client may not ask, and gets the ages alone.
///
/// # Errors
/// As [`Operator::identities`].
pub async fn fetch(operator: &Operator, obstacles: &Obstacles) -> Result<Identities, Error> {
    let is_asked = |node: NodeIndex| obstacles.get(node.get().into()) != Some(Obstacle::Silent);
    let asked = match operator.client().inner().ask_roster_once().await {
        Ok(()) => operator.identities_from(is_asked).await,
        Err(error) => Err(error),
    };
    match asked {
        Err(error) if error.is_denied() => Ok(Identities::from_rosters(&operator.cluster())),
        result => result,
    }
}

/// Returns the identities as the rules read them.
#[must_use]
pub fn facts(identities: &Identities) -> Renewals {
    let open = |renewal: &OpenRenewal| health::OpenRenewal {
        name: renewal.old.node.name.clone(),
        since: renewal.since,
        is_unconfirmed: renewal.is_unconfirmed(),
        unmoved: renewal.unmoved().map(|(_, share)| share.key.clone()),
        lacking: renewal.lacking(),
    };
    // An old home can be erased only after the moves.
    let is_moved = |old: &&NodeIdentity| {
        identities.renewal_of(&old.node.identity).is_none_or(OpenRenewal::is_unconfirmed)
    };
    let name = |identity: &NodeIdentity| identity.node.name.clone();
    Renewals {
        identities: identities.current.iter().map(|node| (name(node), node.since)).collect(),
        open: identities.open.iter().filter(|_| identities.is_checked).map(open).collect(),
        unerased: identities.unerased.iter().filter(is_moved).map(name).collect(),
        saved_pieces: identities.saved_pieces.clone(),
        fullest_seating: identities.fullest_seating.clone(),
    }
}

/// Reports the identities that are older than `limit` seconds.
#[must_use]
pub fn too_old(identities: &Identities, limit: u32, now: Millis) -> Option<Finding> {
    let limit = 1000 * u64::from(limit);
    renewals::too_old(&codes::IDENTITY_OVER_LIMIT, &facts(identities), limit, now).map(Finding::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_sdk::Severity;
    use quorate_types::{
        Committee, KeyVersion, Member, renewal_report::SeatingUse, seating::MAX_MOVED_HOLDERS,
    };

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
            let used = SeatingUse { key, version, holders, seats: 5 };
            found.push(renewals::share_slots(&used).map(Finding::new));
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
