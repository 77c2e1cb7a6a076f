//! The confirmations of earlier operators. Each counts for a key only while the key's access is no
//! wider than what its signer saw.

use super::access::Values;
use crate::{read::Current, recovery::Folder};
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_recovery::{Authored, Manifest, Recovery, Remains, reinstated};
use quorate_sdk::internal::now;
use quorate_types::{
    Action, Cluster, CodecError, Format, Hash, KeyName, Order, Part, PartyName, Reader, Revised,
    Signed, SignedOrder, Signer, Writer, authority::Lineage,
};
use std::collections::{BTreeMap, BTreeSet};

/// The most values on a page. The largest ones still fit a frame.
const MAX_VALUES: usize = 512;

/// A page of the access and the groups that an operator saw when confirming.
struct Seen {
    recovery: Hash,
    values: Vec<Action>,
}

impl Part for Seen {
    fn write(&self, w: &mut Writer) {
        self.recovery.write(w);
        w.list(&self.values);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { recovery: Part::read(r)?, values: r.list(MAX_VALUES, "values")? })
    }
}

impl Format for Seen {
    const KIND: &'static str = "QCSN";
}

/// Adds what this operator has seen to its confirmation, and signs the whole.
pub(super) fn record(file: &mut Remains, recovery: &Recovery, values: &Values, key: &IdentityKey) {
    for page in values.all().collect::<Vec<_>>().chunks(MAX_VALUES) {
        let seen = Seen { recovery: recovery.decree().hash(), values: page.to_vec() };
        file.add(&Authored::sign(seen, key));
    }
    let frames = Manifest::new(recovery.decree().hash(), file);
    file.add(&Authored::sign(frames, key));
}

/// The confirmations in a folder.
pub(super) struct EarlierSigners(Vec<Confirmation>);

struct Confirmation {
    operator: PartyName,
    seen: BTreeMap<Revised, Action>,
    /// The orders that are valid now, each with the operator's verified signature.
    orders: BTreeMap<KeyName, (Order, Vec<Signer>)>,
}

impl EarlierSigners {
    pub(super) fn read(folder: &Folder, recovery: &Recovery, cluster: &Cluster) -> Self {
        let files = folder.confirmations(recovery, cluster);
        let read = |file| Confirmation::read(file, recovery.decree().hash(), cluster);
        Self(files.iter().filter_map(read).collect())
    }

    /// Returns the earlier order with the most signatures among those that do what `draft` does. Adds
    /// to `outdated` the operators who signed one before the access widened.
    pub(super) fn order(
        &self,
        draft: &Order,
        current: &Current,
        values: &Values,
        outdated: &mut BTreeSet<PartyName>,
    ) -> Option<Signed> {
        let key = draft.action.key()?;
        let mut candidates: BTreeMap<Vec<u8>, (usize, Signed)> = BTreeMap::new();
        for earlier in &self.0 {
            let Some((order, entries)) = earlier.orders.get(key) else { continue };
            let is_same = order.action == draft.action
                && Lineage::from_order(order) == Lineage::from_order(draft)
                && reinstated::bound(order) == reinstated::bound(draft)
                && current.objection(order).is_none();
            if is_same && values.has_widened(key, &earlier.seen) {
                outdated.insert(earlier.operator.clone());
            } else if is_same {
                let body = order.to_bytes();
                let (operators, signed) =
                    candidates.entry(body.clone()).or_insert_with(|| (0, Signed::unsigned(body)));
                let known = signed.signers().len();
                entries.iter().for_each(|entry| signed.add(*entry));
                *operators += usize::from(signed.signers().len() > known);
            }
        }
        candidates.into_values().max_by_key(|(operators, _)| *operators).map(|(_, signed)| signed)
    }
}

impl Confirmation {
    fn read(file: &Remains, recovery: Hash, cluster: &Cluster) -> Option<Self> {
        let mut pages: Vec<Authored<Seen>> = file.all().collect();
        let author = *pages.first()?.author();
        let operator = cluster.roster().operators.iter().find(|operator| operator.key == author)?;
        pages.retain(|page| *page.author() == author && page.body().recovery == recovery);
        let values = pages.iter().flat_map(|page| &page.body().values);
        let seen = values.filter_map(|value| Some((value.revises()?.0, value.clone()))).collect();
        let order = |SignedOrder(signed)| {
            let order = Order::from_bytes(&signed.body).ok().filter(|order| {
                (order.fingerprint, order.roster_hash)
                    == (*cluster.fingerprint(), cluster.roster_hash())
                    && order.expires_at > now()
            })?;
            let Action::SetKeyState(state) = &order.action else { return None };
            let valid =
                cluster.roster().operator_signers(&signed, Label::SIG_ORDER, cluster.fingerprint());
            let name = state.name.clone();
            valid.contains(&author).then(|| (name, (order, operator.entries_in(&signed))))
        };
        Some(Self {
            operator: operator.plain_name(),
            seen,
            orders: file.all().filter_map(order).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::SetAccess;

    #[test]
    fn page_has_its_pinned_bytes() {
        let access = SetAccess { name: "k".parse().unwrap(), revision: 2, grants: Vec::new() };
        let seen = Seen { recovery: Hash([7; 32]), values: vec![Action::SetAccess(access)] };
        let pinned = format!("5143534e0001{}00010a000000016b00000000000000020000", "07".repeat(32));
        assert_eq!(hex::encode(seen.to_bytes()), pinned);
        assert_eq!(Seen::from_bytes(&hex::decode(pinned).unwrap()).unwrap().values, seen.values);
    }
}
