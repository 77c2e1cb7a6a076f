//! Words the gaps in the protection of the owner's rule.

use super::OwnerRule;
use crate::{
    admin::{Finding, Severity, hint::Hint, short_list},
    network::api::ListedKey,
};
use quorate_quorum::holders::Obstacles;
use quorate_types::{NodeIndex, Roster};

impl OwnerRule {
    /// Returns the findings about nodes without the rule, and about keys that outside nodes can use
    /// alone. The keys are a coordinator's unverified list.
    #[must_use]
    pub fn findings(&self, roster: &Roster, keys: &[ListedKey]) -> Vec<Finding> {
        let finding =
            |severity, text, mend: &str| Finding::new(severity, "owner", text, mend.into());
        let mut found = Vec::new();
        if !self.lacking.is_empty() {
            let is_own = self.nodes.own(roster).iter().any(|node| self.lacking.contains(node));
            let lacking: Vec<String> = self.lacking.iter().map(ToString::to_string).collect();
            found.push(finding(
                if is_own { Severity::Critical } else { Severity::Warning },
                format!("node {} does not enforce the owner's rule", lacking.join(", ")),
                "upgrade it if it runs an earlier release, and run a coordinator of this release, \
                 which spreads the rule and its changes",
            ));
        }
        if let Err(error) = self.nodes.check_roster(roster) {
            let mend = "remove an outside node, or change the rule: quorate cluster owner";
            found.push(finding(Severity::Warning, error.to_string(), mend));
        }
        let exposed = self.exposed(roster, keys);
        if !exposed.is_empty() {
            let mend = format!(
                "quorate share reshare KEY --threshold {}, and rotate what must never have been \
                 theirs",
                self.nodes.threshold()
            );
            let text = format!("outside nodes alone can use {}", short_list(&exposed));
            found.push(finding(Severity::Notice, text, &mend));
        }
        found
    }

    /// Returns the keys with a version that has a threshold of members at outside nodes.
    fn exposed<'a>(&self, roster: &Roster, keys: &'a [ListedKey]) -> Vec<&'a str> {
        let outside = self.nodes.outside(roster);
        let outside: Vec<u32> = outside.into_iter().map(NodeIndex::get).map(u32::from).collect();
        let is_exposed = |key: &&ListedKey| {
            key.is_created()
                && !key.is_destroyed()
                && key.versions(&Obstacles::default()).iter().any(|version| {
                    let members = version.committee.iter().filter(|node| outside.contains(node));
                    members.count() >= version.threshold as usize
                })
        };
        keys.iter().filter(is_exposed).map(|key| key.name.as_str()).collect()
    }
}
