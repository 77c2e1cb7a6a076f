//! The custodians of a generation as a coalition, under the rules for jurisdictions.

use quorate_recovery::{CustodianCard, GenerationAccount};
use quorate_types::{Holder, Jurisdiction, coalition::MAX_COALITIONS};
use serde_json::{Value, json};

/// A generation, with the jurisdictions that reach `k` of its custodians.
pub(super) struct Coalition<'a> {
    pub(super) account: &'a GenerationAccount,
    /// The smallest sets of such jurisdictions. It is never empty.
    pub(super) smallest: Vec<Vec<String>>,
}

impl<'a> Coalition<'a> {
    /// Counts a custodian who has stated a destruction too, since nobody can check that.
    pub(super) fn new(account: &'a GenerationAccount) -> Self {
        let k = account.generation.threshold().as_usize();
        let places: Vec<_> = account.generation.jurisdictions().into_iter().collect();
        let members = |set: u32| {
            let numbered = places.iter().enumerate();
            numbered.filter(move |(at, _)| set >> at & 1 == 1).map(|(_, place)| place)
        };
        // There are 16 custodians at most, so every set can be tried.
        let reaching: Vec<u32> = (1..1_u32 << places.len())
            .filter(|set| members(*set).map(|(_, custodians)| custodians).sum::<usize>() >= k)
            .collect();
        let least = reaching.iter().map(|set| set.count_ones()).min();
        let smallest = reaching.into_iter().filter(|set| Some(set.count_ones()) == least);
        let names = |set| members(set).map(|(place, _)| holder(place)).collect();
        Self { account, smallest: smallest.map(names).collect() }
    }

    /// Returns the fewest jurisdictions that reach `k` custodians.
    pub(super) fn size(&self) -> usize {
        self.smallest.first().map_or(0, Vec::len)
    }

    /// Returns the jurisdictions that reach `k` custodians alone.
    pub(super) fn concentrated(&self) -> Vec<String> {
        self.smallest.iter().filter(|set| set.len() == 1).flatten().cloned().collect()
    }

    /// Returns the jurisdictions without which fewer than `k` seeds remain.
    fn fragile(&self) -> Vec<String> {
        let generation = &self.account.generation;
        let seeds_outside = |place: &Jurisdiction| {
            let kept = generation.custodians().iter().filter(|card| !self.is_destroyed(card));
            kept.filter(|card| card.body().jurisdiction.country() != *place).count()
        };
        let places = generation.jurisdictions().into_keys();
        places
            .filter(|p| seeds_outside(p) < generation.threshold().as_usize())
            .map(|place| holder(&place))
            .collect()
    }

    fn is_destroyed(&self, card: &CustodianCard) -> bool {
        self.account.destroyed.contains_key(card.author())
    }

    /// Continues the sentence about the smallest coalitions of nodes.
    pub(super) fn sentence(&self) -> String {
        let generation = &self.account.generation;
        let plural = |count: usize| if count == 1 { "" } else { "s" };
        let (places, sets) = (generation.jurisdictions().len(), self.smallest.len());
        format!(
            "Without any node it takes {} of the {} custodians of generation {}, or {} of their \
             {places} jurisdiction{} ({sets} such coalition{}).",
            generation.threshold(),
            generation.custodians().len(),
            generation.number(),
            self.size(),
            plural(places),
            plural(sets),
        )
    }

    /// Names the custodians and their smallest coalitions, with the warnings that nodes get.
    pub(super) fn lines(&self) -> Vec<String> {
        let generation = &self.account.generation;
        let (number, k) = (generation.number(), generation.threshold());
        let mut lines = vec![format!(
            "Custodians of generation {number}; any {k} with the backup have the key:"
        )];
        lines.extend(generation.custodians().iter().map(|card| {
            let note = if self.is_destroyed(card) { ": says the seed is destroyed" } else { "" };
            format!("  {} ({}){note}", card.body().name, card.body().jurisdiction)
        }));
        lines.push(format!("Smallest coalitions that reach {k} of them:"));
        lines.extend(self.smallest.iter().take(SHOWN).map(|set| format!("  {}", set.join(" + "))));
        let hidden = self.smallest.len().saturating_sub(SHOWN);
        lines.extend((hidden > 0).then(|| format!("  and {hidden} more")));
        for holder in self.concentrated() {
            lines.push(format!("DANGER: {holder} alone could use it."));
        }
        for holder in self.fragile() {
            lines.push(format!("Warning: without {holder} this backup would be out of reach."));
        }
        lines
    }

    pub(super) fn json(&self) -> Value {
        let (account, generation) = (self.account, &self.account.generation);
        let custodian = |card: &CustodianCard| {
            json!({
                "name": card.body().name.as_str(),
                "jurisdiction": card.body().jurisdiction.to_string(),
                "destroyed_at": account.destroyed.get(card.author()).map(|note| note.body().at.0),
            })
        };
        json!({
            "generation": generation.number(), "threshold": generation.threshold().get(),
            "custodians": generation.custodians().iter().map(custodian).collect::<Value>(),
            "seeds_to_destroy": generation.seeds_to_destroy(), "due_at": generation.ends_at().0,
            "ended": account.has_ended(), "smallest_coalition": self.size(),
            "coalitions": self.listed(), "concentrated": self.concentrated(),
            "fragile": self.fragile(),
        })
    }

    /// Returns as many coalitions as JSON lists of nodes.
    pub(super) fn listed(&self) -> &[Vec<String>] {
        &self.smallest[..self.smallest.len().min(MAX_COALITIONS)]
    }
}

fn holder(place: &Jurisdiction) -> String {
    Holder::Jurisdiction(place.clone()).to_string()
}

/// The most coalitions in a text.
const SHOWN: usize = 4;
