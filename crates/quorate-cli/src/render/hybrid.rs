//! Says which versions outlast a quantum computer, and counts everybody who has held their seats.
//!
//! Custody statements show these sentences, so their wording is part of that format.

use quorate_board::hybrid::Rule;
use quorate_crypto::subsets::agreement;
use quorate_types::{
    Cluster, Committee, EpochPublic, NodeEntry, Purpose, coalition::Holder, seating::SeatHolder,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Describes the rule that requires hybrid keys, or its end.
pub(super) fn rule(rule: Rule) -> Vec<String> {
    let lines: &[&str] = match rule.is_required {
        true => &[
            "require hybrid keys",
            "  nodes refuse every new version that wraps or decrypts unless it is hybrid",
            "  so such keys have at most 7 nodes, and are neither imported nor exportable",
            "  schedules of versions and mandates that are not hybrid must be given again",
        ],
        false => &[
            "end the rule that requires hybrid keys",
            "  new keys then fall to a quantum computer, unless they are made with --hybrid",
        ],
    };
    lines.iter().map(|line| (*line).to_owned()).collect()
}

/// States what a hybrid committee gives and costs.
pub(crate) fn terms(committee: &Committee, purpose: Purpose) -> Option<String> {
    let layout = committee.seating().and(committee.layout())?;
    let wraps = match purpose {
        Purpose::Wrap if agreement(layout) == layout.seats() => format!(
            "; wrapping needs {} nodes. WARNING: it has none to spare, so one stopped node stops \
             encryption",
            layout.seats()
        ),
        Purpose::Wrap => format!("; wrapping needs {} nodes", agreement(layout)),
        _ => String::new(),
    };
    let (t, n) = (committee.threshold(), committee.size());
    Some(format!("its data outlasts a quantum computer; {t} of {n} for life{wraps}"))
}

/// Says which of a key's ascending versions are hybrid; `None` if none is.
pub(crate) fn protection<'a>(versions: impl Iterator<Item = &'a EpochPublic>) -> Option<String> {
    let (hybrid, others): (Vec<_>, Vec<_>) = versions.partition(|v| v.scheme().is_hybrid());
    let names = |list: &[&EpochPublic]| numbered(list.iter().map(|v| v.version.get()));
    let mut text = format!("Data under {} outlasts a quantum computer", names(&hybrid));
    if !others.is_empty() {
        text += &format!("; data under {} does not", names(&others));
    }
    let newest = hybrid.last()?;
    let wraps =
        newest.purpose == Purpose::Wrap && others.iter().all(|v| v.version < newest.version);
    if let Some(layout) = newest.committee.layout().filter(|_| wraps) {
        text += &format!(". Wrapping needs {} of its {} nodes", agreement(layout), layout.seats());
    }
    Some(text + ".")
}

/// For example: `versions 1 to 3, 5`.
pub(crate) fn numbered(ascending: impl Iterator<Item = u32>) -> String {
    let versions: Vec<u32> = ascending.collect();
    let runs = versions.chunk_by(|a, b| a + 1 == *b).map(|run| match run {
        [first, _, .., last] => format!("{first} to {last}"),
        few => few.iter().map(u32::to_string).collect::<Vec<_>>().join(", "),
    });
    let noun = if versions.len() == 1 { "version" } else { "versions" };
    format!("{noun} {}", runs.collect::<Vec<_>>().join(", "))
}

/// The present and former holders of a hybrid version's seats. A seat is never renewed, so one that
/// a company or a country has ever reached counts for it.
pub(crate) struct Seats {
    threshold: u32,
    /// The holders that are no members any more, or never finished becoming one, with their names.
    former: Vec<(SeatHolder, String)>,
    /// Each provider and jurisdiction, with a bit for each of its seats.
    holdings: Vec<(Holder, u8)>,
}

impl Seats {
    /// Counts a node for all places that any roster has stated for it.
    pub(crate) fn new(cluster: &Cluster, committee: &Committee) -> Option<Self> {
        committee.seating()?;
        let rosters = (1..=cluster.roster().version).rev().filter_map(|at| cluster.roster_at(at));
        Self::among(&rosters.flat_map(|(roster, _)| &roster.nodes).collect::<Vec<_>>(), committee)
    }

    /// Looks the holders up in `entries`, newest first.
    pub(super) fn among(entries: &[&NodeEntry], committee: &Committee) -> Option<Self> {
        let (mut firms, mut countries, mut former) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for holder in committee.seating()?.holders() {
            let own = || entries.iter().filter(|node| node.identity == holder.member.identity);
            for node in own() {
                let firm = firms.entry(node.provider.firm());
                firm.or_insert((Holder::Provider(node.provider.clone()), 0)).1 |= 1 << holder.seat;
                for place in node.jurisdictions() {
                    *countries.entry(place.country()).or_insert(0) |= 1 << holder.seat;
                }
            }
            if !committee.members().contains(&holder.member) {
                let name = own().next().map_or_else(
                    || format!("node {} (in no roster)", holder.member.index),
                    |n| format!("{} ({}, {}/{})", n.name, n.provider, n.location, n.home),
                );
                former.push((*holder, name));
            }
        }
        let countries = countries.into_iter().map(|(c, seats)| (Holder::Jurisdiction(c), seats));
        let holdings = firms.into_values().chain(countries).collect();
        Some(Self { threshold: committee.threshold().get().into(), former, holdings })
    }

    /// Returns the providers and jurisdictions that have reached `t` seats.
    pub(crate) fn concentrated(&self) -> impl Iterator<Item = &Holder> {
        let enough = self.holdings.iter().filter(|(_, seats)| seats.count_ones() >= self.threshold);
        enough.map(|(holder, _)| holder)
    }

    /// Returns the fewest providers, or jurisdictions, that have reached `t` seats together.
    fn smallest(&self, of_providers: bool) -> Option<u32> {
        let kind = self.holdings.iter();
        let kind = kind.filter(|(holder, _)| matches!(holder, Holder::Provider(_)) == of_providers);
        let mut reached = BTreeSet::from([0_u8]);
        (1..=self.threshold).find(|_| {
            let grown = reached.iter().flat_map(|set| kind.clone().map(move |(_, own)| set | own));
            reached = grown.collect();
            reached.iter().any(|seats| seats.count_ones() >= self.threshold)
        })
    }

    /// Names the former holders, and counts the coalitions among all. Empty while there is none.
    pub(crate) fn sentences(&self) -> Vec<String> {
        if self.former.is_empty() {
            return Vec::new();
        }
        let t = self.threshold;
        // People count from 1.
        let former =
            self.former.iter().map(|(held, name)| format!("{name}, seat {}", held.seat + 1));
        let mut lines = vec![format!(
            "Seats are never renewed, and these nodes were given one too: {}.",
            former.collect::<Vec<_>>().join("; ")
        )];
        if let Some((providers, places)) = self.smallest(true).zip(self.smallest(false)) {
            lines[0] += &format!(
                " With them, {t} seats take {providers} of the providers, or {places} of the \
                 jurisdictions."
            );
        }
        lines.extend(self.concentrated().map(|holder| {
            format!(
                "DANGER: former and present holders in {holder} add up to {t} seats. If it has kept \
                 them, a quantum computer lets it read the data alone."
            )
        }));
        lines
    }

    pub(crate) fn json(&self) -> Value {
        let former = self.former.iter().map(|(SeatHolder { member, seat, .. }, name)| {
            json!({
                "node": member.index.get(), "identity": member.identity.to_string(),
                "seat": seat, "text": name,
            })
        });
        json!({
            "former_holders": former.collect::<Value>(),
            "fewest_providers": self.smallest(true), "fewest_jurisdictions": self.smallest(false),
            "concentrated": self.concentrated().map(ToString::to_string).collect::<Value>(),
        })
    }
}

/// Returns the [sentences](Seats::sentences) about each of a key's versions.
pub(crate) fn seat_sentences<'a>(
    cluster: &Cluster,
    versions: impl Iterator<Item = &'a EpochPublic>,
) -> Vec<String> {
    let of_version = |public: &'a EpochPublic| {
        let lines = Seats::new(cluster, &public.committee).map(|seats| seats.sentences());
        lines.into_iter().flatten().map(|line| format!("Version {}: {line}", public.version))
    };
    versions.flat_map(of_version).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_are_listed_in_runs() {
        assert_eq!(super::numbered([4].into_iter()), "version 4");
        assert_eq!(super::numbered([1, 2, 3, 5, 6].into_iter()), "versions 1 to 3, 5, 6");
    }
}
