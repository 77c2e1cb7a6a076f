//! Holds a backup order against the cluster, before it is signed and before it is submitted.

use super::{Arrangement, BackupError, Backups, Proposal};
use quorate_recovery::{BackupOrder, Coverage, DecreeError, Generation, Pattern, Pause};
use quorate_sdk::ListedKey;
use quorate_types::{Cluster, KeyName, Millis};

/// What a signer should know beside the order itself.
#[derive(Debug)]
#[non_exhaustive]
pub struct Review {
    /// The order that it replaces.
    pub replaces: Option<BackupOrder>,
    /// The reason for which it must not be signed.
    pub objection: Option<BackupError>,
    /// What may be a mistake, and what could not be checked.
    pub warnings: Vec<String>,
}

impl Backups<'_> {
    /// Compares an order with the nodes' registers and the coordinator's list of keys. An operator
    /// without a network gets a warning; [`Self::submit`] makes the same checks in any case.
    pub async fn review(&self, proposal: &Proposal) -> Review {
        let (order, now) = (proposal.order(), self.now());
        let arrangement = match self.arrangement().await {
            Ok(arrangement) => arrangement,
            Err(error) => {
                let objection = admit_offline(&self.operator.cluster(), proposal, now).err();
                let warning = format!("the order is not compared with the newest one: {error}");
                return Review { replaces: None, objection, warnings: vec![warning] };
            }
        };
        let mut warnings = arrangement.warnings(order);
        if order.generation.is_some() {
            match self.operator.listed_keys().await {
                Ok(keys) => warnings.extend(unmatched(&order.coverage, &keys)),
                Err(error) => warnings.push(format!("the keys could not be listed: {error}")),
            }
        }
        let before = arrangement.newest().filter(|newest| newest.hash() != proposal.hash());
        let replaces = before.and_then(|before| before.backup()).cloned();
        Review { replaces, objection: arrangement.admit(proposal, now).err(), warnings }
    }
}

impl Arrangement {
    /// Refuses an order that nodes would not obey, or that has been overtaken.
    pub(super) fn admit(&self, proposal: &Proposal, now: Millis) -> Result<(), BackupError> {
        // Submitting the newest order again brings it to the nodes that have missed it.
        if self.newest().is_some_and(|newest| newest.hash() == proposal.hash()) {
            return Ok(());
        }
        admit_offline(&self.cluster, proposal, now)?;
        let rank = (proposal.decree().roster_version, proposal.order().revision);
        if let Some((newest, order)) = self.newest().zip(self.order())
            && (newest.decree().roster_version, order.revision) >= rank
        {
            let (hash, at) = (newest.hash().short(), newest.decree().issued_at);
            let reason = format!("backup order {hash} of {at} has overtaken this one");
            return Err(BackupError::Stale(reason));
        }
        proposal.order().generation.as_ref().map_or(Ok(()), |new| self.admit_generation(new))
    }

    fn admit_generation(&self, generation: &Generation) -> Result<(), BackupError> {
        let number = generation.number();
        if let Some(current) = self.current().filter(|known| known.generation == *generation) {
            let pause = self.newest().and_then(|order| Pause::from_rosters(&self.cluster, order));
            if pause == Some(Pause::Recovery) {
                return Err(BackupError::SpentSeeds(number));
            }
            let ended = format!("generation {number} has ended: too many seeds are destroyed");
            return if current.has_ended() { Err(BackupError::Stale(ended)) } else { Ok(()) };
        }
        // A seed of two generations would outlive the first, and with it the keys deleted since.
        for earlier in self.registers.papers.generations() {
            let mut cards = generation.custodians().iter();
            if let Some(card) = cards.find(|c| earlier.generation.index_of(c.author()).is_some()) {
                let name = card.body().name.clone();
                return Err(BackupError::UsedSeed(name, earlier.generation.number()));
            }
        }
        match self.last_number() {
            last if last < number => Ok(()),
            last => Err(BackupError::Stale(format!("generation {last} exists already"))),
        }
    }

    fn warnings(&self, order: &BackupOrder) -> Vec<String> {
        let Some(generation) = &order.generation else { return Vec::new() };
        let mut warnings = Vec::new();
        // Operators' approval protects nothing from people who need no order to get the keys.
        let (operators, k) = (&self.cluster.roster().operators, generation.threshold().as_usize());
        let names = generation.custodians().iter().map(|card| &card.body().name);
        let both = names.filter(|name| operators.iter().any(|o| o.plain_name() == **name)).count();
        if both >= k {
            warnings.push(format!(
                "{both} custodians have the names of operators, who can fetch the files: these \
                 people alone would have the keys"
            ));
        }
        warnings
    }
}

fn admit_offline(cluster: &Cluster, proposal: &Proposal, now: Millis) -> Result<(), BackupError> {
    let decree = proposal.decree();
    if decree.fingerprint != *cluster.fingerprint() {
        return Err(DecreeError::Cluster(decree.fingerprint).into());
    }
    if decree.roster_hash != cluster.roster_hash() {
        return Err(BackupError::Stale(format!(
            "the order was made under roster version {}, and {} holds",
            decree.roster_version,
            cluster.roster().version
        )));
    }
    // Nodes obey an end of backups at any time.
    if proposal.order().generation.is_some() {
        decree.check_fresh(now)?;
    }
    Ok(decree.check()?)
}

/// Warns of each pattern that matches no key, since it may be mistyped.
fn unmatched(coverage: &Coverage, keys: &[ListedKey]) -> Vec<String> {
    let names: Vec<KeyName> = keys.iter().filter_map(|key| key.name.parse().ok()).collect();
    let matches = |pattern: &Pattern| {
        let alone = Coverage::new(vec![pattern.clone()]);
        *pattern == Pattern::All || alone.is_ok_and(|one| names.iter().any(|key| one.includes(key)))
    };
    let idle = coverage.patterns().iter().filter(|pattern| !matches(pattern));
    idle.map(|pattern| format!("{pattern} matches no key now; aliases do not count")).collect()
}

/// Returns whether an order ends the dealing of some key to the custodians of an earlier one.
pub(crate) fn withdraws(before: &BackupOrder, after: &BackupOrder) -> bool {
    before.generation != after.generation
        || !quorate_control::diff::covers(&after.coverage, &before.coverage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_sdk::KeySummary;

    fn coverage(patterns: &[&str]) -> Coverage {
        Coverage::new(patterns.iter().map(|text| text.parse().unwrap()).collect()).unwrap()
    }

    #[test]
    fn only_a_narrower_coverage_withdraws() {
        let order = |patterns: &[&str]| BackupOrder {
            revision: 1,
            generation: None,
            coverage: coverage(patterns),
            danger_concentrated: false,
            acknowledge_fragile: false,
        };
        for (before, after, narrower) in [
            ("*", "pay*", true),
            ("pay*", "pay", true),
            ("pay*", "payroll*", true),
            ("pay", "crm", true),
            ("pay*", "*", false),
            ("payroll*", "pay*", false),
            ("payroll", "pay*", false),
        ] {
            assert_eq!(
                withdraws(&order(&[before]), &order(&[after])),
                narrower,
                "{before} {after}"
            );
        }
    }

    #[test]
    fn patterns_without_a_key_are_named() {
        let keys = [KeySummary { name: "payroll".into(), ..KeySummary::default() }.into()];
        let warnings = unmatched(&coverage(&["pay*", "pay", "payroll"]), &keys);
        assert_eq!(warnings, ["pay matches no key now; aliases do not count"]);
        assert!(unmatched(&Coverage::all(), &[]).is_empty());
    }
}
