//! Payload keys from hybrid ciphertexts (`docs/protocol/hybrid.md`).
//!
//! Behind its partials, a node answers with its seat's share of each item's second key. Nothing proves
//! a share, so the client looks for `t` answers that open the item.

use super::tdh2::Item;
use crate::{key::Key, request::Quorum};
use quorate_crypto::{
    SecretBytes, SecretScalar,
    subsets::{Sharing, agreement},
    tdh2::{
        Binding, OpenError,
        hybrid::{SLOT_LEN, SeatCombiner, expected_share},
    },
};
use quorate_host::cores::spread;
use quorate_types::NodeIndex;

/// Items of a hybrid key, under one context.
pub(super) struct Search<'a> {
    pub(super) key: &'a Key,
    pub(super) sharing: &'a Sharing,
    pub(super) binding: Binding<'a>,
    pub(super) label: Vec<u8>,
    pub(super) items: &'a [Item],
}

/// An item whose commitment has matched.
pub(super) struct Found {
    second: SecretScalar,
    /// The payload key, unless the sender has sealed junk.
    pub(super) payload_key: Result<SecretBytes<32>, OpenError>,
}

impl Search<'_> {
    /// Opens each item with any `t` answers that match its commitment.
    pub(super) fn open(&self, answers: &Quorum) -> Vec<Option<Found>> {
        let threshold = self.key.public().committee.threshold();
        let groups = answers.groups(threshold.as_usize()).filter_map(|group| {
            let combiner = answers.group_combiner(threshold, &group).ok()?;
            Some((combiner, self.seats(answers, &group)?, group))
        });
        let groups: Vec<_> = groups.collect();
        let open = |at: usize, Item { header, ciphertext, .. }: &Item| {
            groups.iter().find_map(|(combiner, seats, group)| {
                let second = seats.key(&answers.words(group, self.items.len() + at))?;
                let secrets = (&answers.words(group, at)[..], &second);
                match combiner.open_hybrid(&self.binding, &self.label, header, ciphertext, secrets)
                {
                    Err(OpenError::Commitment | OpenError::Partial { .. }) => None,
                    payload_key => Some(Found { second, payload_key }),
                }
            })
        };
        spread(self.items, |from, part| (from..).zip(part).map(|(at, i)| open(at, i)).collect())
    }

    /// Returns whether no further answer can change a result: each item is open, or `w` nodes agree
    /// on a second key that does not open it.
    pub(super) fn is_decided(&self, answers: &Quorum, found: &[Option<Found>]) -> bool {
        let layout = self.sharing.layout();
        let is_agreed = |at: usize| {
            let mut keys = answers.groups(layout.threshold()).map(|group| {
                let shares = answers.words(&group, self.items.len() + at);
                self.seats(answers, &group)?.key(&shares).map(|key| key.to_bytes())
            });
            let first = keys.next().flatten();
            first.is_some() && keys.all(|key| key == first)
        };
        let are_enough = answers.partials.len() >= agreement(layout);
        (0..).zip(found).all(|(at, found)| found.is_some() || are_enough && is_agreed(at))
    }

    /// Returns the nodes with a wrong share for a slot that the sender has filled correctly.
    pub(super) fn liars(&self, answers: &Quorum, found: &[Option<Found>]) -> Vec<NodeIndex> {
        let expected = |node: NodeIndex, item: &Item, found: &Option<Found>| {
            let seat = self.key.public().committee.seat(node)?;
            let slots = &item.bytes[item.bytes.len() - self.key.slots_len()..];
            let slot = (seat, slots.as_chunks::<SLOT_LEN>().0.get(seat)?);
            let opened = (&item.ciphertext, &found.as_ref()?.second);
            expected_share(&self.binding, &self.label, opened, self.sharing, slot)
        };
        let liars = answers.partials.iter().filter(|(node, words)| {
            let mut items = self.items.iter().zip(found).zip(&words[self.items.len()..]);
            items.any(|((item, found), got)| {
                expected(*node, item, found).is_some_and(|e| *e != *got)
            })
        });
        liars.map(|(node, _)| *node).collect()
    }

    fn seats(&self, answers: &Quorum, group: &[usize]) -> Option<SeatCombiner> {
        let seat = |at: &usize| self.key.public().committee.seat(answers.partials[*at].0);
        SeatCombiner::new(&group.iter().map(seat).collect::<Option<Vec<_>>>()?)
    }
}
