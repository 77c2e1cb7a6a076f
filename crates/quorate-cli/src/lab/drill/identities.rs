//! Counts the seized identities. No refresh changes them, so they add up across epochs: dealers seal
//! the next shares to whoever signs as a member.

use super::{haul::Haul, short_table};
use quorate_types::{Cluster, EpochPublic, NodeEntry};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The seized identities, by what the newest known roster says of them.
pub(super) struct SeizedIdentities<'a> {
    roster_version: u32,
    current: Vec<&'a NodeEntry>,
    former: Vec<&'a NodeEntry>,
    /// The newest seized epoch of each version, with the number of its places that are seized.
    versions: Vec<(&'a EpochPublic, usize)>,
}

impl<'a> SeizedIdentities<'a> {
    pub(super) fn new(
        cluster: &Cluster,
        seized: &[&'a NodeEntry],
        hauls: impl Iterator<Item = &'a Haul>,
    ) -> Self {
        let (current, former): (Vec<&NodeEntry>, _) =
            seized.iter().copied().partition(|node| cluster.names(node.index, &node.identity));
        let mut epochs: Vec<&EpochPublic> = hauls.map(|haul| &haul.public).collect();
        epochs.sort_by_key(|public| public.epoch.number);
        let newest: BTreeMap<_, _> =
            epochs.into_iter().map(|public| ((&public.key, public.version), public)).collect();
        // A successor counts by its index, since the next move deals to it.
        let places = |public: &EpochPublic| {
            current.iter().filter(|node| public.committee.member(node.index).is_some()).count()
        };
        let mut versions: Vec<_> = newest.into_values().map(|p| (p, places(p))).collect();
        versions.sort_by_key(|version| !is_enough(version));
        Self { roster_version: cluster.roster().version, current, former, versions }
    }

    /// Counts the keys of which some version has `t` seized identities.
    pub(super) fn endangered_keys(&self) -> usize {
        let endangered = self.versions.iter().filter(|version| is_enough(version));
        endangered.map(|(public, _)| &public.key).collect::<BTreeSet<_>>().len()
    }

    pub(super) fn text(&self) -> String {
        let names = |nodes: &[&NodeEntry]| {
            nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let mut lines = Vec::new();
        if !self.current.is_empty() {
            lines.push(format!(
                "The copies have the identities of {}, by roster version {}. No refresh changes \
                 those, so they add up with later copies until `quorate cluster renew`.",
                names(&self.current),
                self.roster_version
            ));
        }
        if !self.former.is_empty() {
            lines.push(format!(
                "The copied identities of {} have left the roster. They count only while `quorate \
                 cluster status` shows their renewal as open, or their old home as not erased.",
                names(&self.former)
            ));
        }
        if !self.versions.is_empty() {
            let rows = self.versions.iter().map(|version| {
                let (public, places) = version;
                let gain = if is_enough(version) { "MAY GIVE THE KEY" } else { "gives no key" };
                let places = format!("{places} of {}", public.committee.threshold());
                vec![public.key.to_string(), public.version.to_string(), places, gain.to_owned()]
            });
            lines.push(short_table(&["KEY", "VERSION", "IDENTITIES", "THE NEXT REFRESH"], rows));
        }
        lines.join("\n")
    }

    pub(super) fn json(&self) -> Value {
        let indices =
            |nodes: &[&NodeEntry]| nodes.iter().map(|node| node.index.get()).collect::<Value>();
        let versions = self.versions.iter().map(|(public, places)| {
            json!({
                "key": public.key.as_str(), "version": public.version.get(), "identities": places,
                "threshold": public.committee.threshold().get(),
            })
        });
        json!({
            "roster_version": self.roster_version, "current": indices(&self.current),
            "former": indices(&self.former), "versions": versions.collect::<Value>(),
            "endangered": self.endangered_keys(),
        })
    }
}

fn is_enough((public, places): &(&EpochPublic, usize)) -> bool {
    *places >= public.committee.threshold().as_usize()
}
