//! Resolves the entry of a mandate.

use super::{
    Mistake, Remark, Resolver, Word, file, is_same_time,
    names::{Shape, THRESHOLD, WHOM},
};
use crate::{
    decision::Content,
    snapshot::{RuleName, Snapshot},
};
use quorate_board::Notice;
use quorate_types::{
    KeyName, NodeIndex, Suite,
    mandate::{Mandate, Seat},
};

impl Resolver<'_> {
    pub(super) fn add_mandate(
        &mut self,
        word: &Word,
        stated: &file::Mandate,
    ) -> Result<(), Mistake> {
        let (source, defaults) = (self.source, &self.source.content.defaults);
        let prefix = source.value(word, |name| KeyName::new(name))?;
        let lacks = |what| source.mistake(word.span(), what);
        let quota = stated.quota.ok_or_else(|| lacks("a mandate needs a `quota`; 0 ends it"))?;
        self.place(RuleName::Mandate(prefix.clone()), word);
        if quota == 0 {
            self.desired.mandates.insert(prefix, None);
            return Ok(());
        }
        let latest = latest(self.snapshot, &prefix);
        // A file that names no nodes has not decided to undo a drain.
        let names_nodes = stated.committees.is_some() || defaults.nodes.is_some();
        let kept = latest.filter(|latest| !names_nodes && omits_nodes(self.snapshot, latest));
        self.desired.remarks.extend(kept.map(|_| Remark::UnlistedCommittees(prefix.clone())));
        let is_concentrated =
            defaults.danger_concentrated || kept.is_some_and(|m| m.danger_concentrated);
        let is_fragile =
            defaults.acknowledge_fragile || kept.is_some_and(|m| m.acknowledge_fragile);
        let holder = self.grantee(stated.client.as_ref(), stated.group.as_ref())?;
        let until = self.end(stated.until.as_ref())?;
        let mandate = Mandate {
            prefix: prefix.clone(),
            revision: 0,
            holder: holder.ok_or_else(|| lacks(WHOM))?,
            suites: self.suites(stated.suites.as_deref().unwrap_or_default())?,
            seats: self.seats(word, stated, latest, kept.is_some())?,
            quota,
            grant_within: stated.grant_within.as_ref().map(|g| self.group_name(g)).transpose()?,
            until: latest.map(|m| m.until).filter(|end| is_same_time(*end, until)).unwrap_or(until),
            danger_concentrated: stated.danger_concentrated.unwrap_or(is_concentrated),
            acknowledge_fragile: stated.acknowledge_fragile.unwrap_or(is_fragile),
            quick_deletion: stated.quick_deletion,
        };
        self.desired.mandates.insert(prefix, Some(mandate));
        Ok(())
    }

    fn suites(&self, words: &[Word]) -> Result<Vec<Suite>, Mistake> {
        let all = || Suite::ALL.iter().map(|suite| (suite.to_string(), *suite));
        let named = words.iter().map(|word| self.source.choose(word, "suite", all()));
        let mut suites =
            if words.is_empty() { Suite::ALL.to_vec() } else { named.collect::<Result<_, _>>()? };
        suites.sort_by_key(|suite| suite.code());
        suites.dedup();
        Ok(suites)
    }

    fn seats(
        &self,
        word: &Word,
        stated: &file::Mandate,
        latest: Option<&Mandate>,
        keeps_nodes: bool,
    ) -> Result<Vec<Seat>, Mistake> {
        let defaults = &self.source.content.defaults;
        let before = latest.map_or(&[][..], |mandate| &mandate.seats);
        let present: Vec<Vec<NodeIndex>> =
            before.iter().map(|seat| seat.committee.indices().collect()).collect();
        let lists = match stated.committees.as_deref() {
            None if keeps_nodes => present.clone(),
            None => vec![self.nodes(defaults.nodes.as_deref().unwrap_or_default())?],
            Some(lists) => lists.iter().map(|words| self.nodes(words)).collect::<Result<_, _>>()?,
        };
        let mut shapes: Vec<_> =
            before.iter().map(|seat| Shape::new(&seat.committee, seat.q)).collect();
        let kept = shapes.first().filter(|_| keeps_nodes);
        let threshold =
            stated.threshold.or(kept.map(|shape| shape.threshold)).or(defaults.threshold);
        let mut shape = Shape {
            threshold: threshold.ok_or_else(|| self.source.mistake(word.span(), THRESHOLD))?,
            absent: stated.allow_absent.or(defaults.allow_absent).unwrap_or(0),
        };
        // Fewer nodes leave less room for absences.
        if let Some(kept) = kept.filter(|_| self.seat(&lists[0], shape, false).is_err()) {
            shape.absent = kept.absent;
        }
        // After a drain the committees can differ in shape, and a file states that of the first.
        if lists != present || shapes.first() != Some(&shape) {
            shapes = vec![shape; lists.len()];
        }
        let is_hybrid = stated.hybrid.unwrap_or(self.requires_hybrid());
        let seats =
            lists.iter().zip(shapes).map(|(nodes, shape)| self.seat(nodes, shape, is_hybrid));
        seats.collect::<Result<_, _>>().map_err(|text| self.source.mistake(word.span(), text))
    }
}

/// Returns the mandate of a prefix that cools off, or else the one that has taken effect.
fn latest<'a>(snapshot: &'a Snapshot, prefix: &KeyName) -> Option<&'a Mandate> {
    let cooling = snapshot.cooling().filter_map(|decision| match &decision.value {
        Content::Notice(Notice::Mandate(mandate)) if mandate.prefix == *prefix => Some(mandate),
        _ => None,
    });
    cooling.last().or_else(|| Some(&snapshot.mandates.as_ref().ok()?.get(prefix)?.mandate))
}

/// Returns whether the roster has all nodes of a mandate, and they are not one committee of all.
pub(super) fn omits_nodes(snapshot: &Snapshot, mandate: &Mandate) -> bool {
    let mut nodes = mandate.seats.iter().flat_map(|seat| seat.committee.indices());
    nodes.all(|index| snapshot.roster.node(index).is_some())
        && !matches!(&mandate.seats[..], [seat] if seat.committee.size() == snapshot.roster.nodes.len())
}
