//! Copies the state that belongs to no key version: rosters, the seal, papers and orders.

use super::{Backups, papers::View, shelf::Entry};
use crate::timing;
use quorate_host::sync::lock;
use quorate_recovery::SealPart;
use quorate_rpc::{
    Deadline, Fault,
    v1::{ArrivalsFrom, ArrivalsPage, ArrivalsRequest},
};
use quorate_types::{Format, Hash, RosterChain, SignedOrder, VerifiedOrder};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// How far the state is copied.
#[derive(Debug, Default)]
pub(super) struct Copied {
    /// The basis for which rosters and seal are in the folder.
    rosters: Mutex<Option<Basis>>,
    /// The positions up to which all orders are in the folder. Held while orders are copied.
    orders: tokio::sync::Mutex<Option<(Basis, Positions)>>,
}

/// The hash of the newest roster, and the edition of the index. If either changes, a copy begins anew.
type Basis = (Hash, u64);

/// The end of the last page of arrivals, for each node.
type Positions = BTreeMap<u32, u64>;

impl Backups {
    /// Copies what every parcel needs: the roster chain, its newest seal and the papers.
    pub(super) async fn copy_foundation(&self, view: &View) -> Result<(), Fault> {
        let cluster = self.nodes.cluster();
        let basis = (cluster.roster_hash(), self.shelf.edition().await?);
        if *lock(&self.copied.rosters) != Some(basis) {
            self.nodes.learn_seal(Deadline::after(timing::ORDER_TIMEOUT)).await;
            // Without its seal, a chain would make a recovery doubt the keys.
            let seal = self.nodes.whole_seal().ok_or_else(|| {
                Fault::unavailable("no node that answers has the newest roster's seal")
            })?;
            let mut entries: Vec<Entry> = SealPart::from_seal(&seal).map(Entry::Seal).collect();
            entries.push(Entry::Chain(RosterChain(cluster.chain().to_vec())));
            self.shelf.store(entries, Vec::new()).await?;
            self.shelf.store_roster(cluster).await?;
            *lock(&self.copied.rosters) = Some(basis);
        }
        let papers = view.registers.papers.to_list().into_iter();
        self.shelf.store(papers.map(|(_, paper)| Entry::Paper(paper)).collect(), Vec::new()).await
    }

    /// Copies the orders that the folder lacks. Only the first call reads them all.
    pub(super) async fn copy_orders(&self) -> Result<(), Fault> {
        let mut copied = self.copied.orders.lock().await;
        let basis = (self.nodes.cluster().roster_hash(), self.shelf.edition().await?);
        if let Some((_, positions)) = copied.as_mut().filter(|(known, _)| *known == basis) {
            return self.copy_arrivals(positions).await;
        }
        // The positions come first, so that an order that arrives during the reading is not missed.
        let present = self.nodes.all().into_iter().map(|node| (node.get().into(), None));
        let pages = self.read_arrivals(present.collect()).await?;
        self.copy_all_orders().await?;
        *copied = Some((basis, pages.iter().map(|page| (page.node, page.last)).collect()));
        Ok(())
    }

    async fn copy_all_orders(&self) -> Result<(), Fault> {
        // A gathering is bounded, so very many orders take several rounds.
        loop {
            let (shelf, nodes) = (Arc::clone(&self.shelf), Arc::clone(&self.nodes));
            let is_wanted = move |order: &VerifiedOrder| {
                let is_known = shelf.index().has(&order.hash());
                // A seal leaves out the moves of shares that later ones have replaced.
                !is_known && (order.reshare().is_some() || nodes.believes_order(order))
            };
            let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
            let gathered = self.orders.gather(deadline, is_wanted).await?;
            self.store_orders(gathered.orders.iter().collect()).await?;
            if !gathered.cut || gathered.orders.is_empty() {
                return Ok(());
            }
        }
    }

    async fn copy_arrivals(&self, positions: &mut Positions) -> Result<(), Fault> {
        let mut open: Vec<u32> = self.nodes.all().iter().map(|node| node.get().into()).collect();
        for _ in 0..MAX_PAGES {
            // A node that has never answered is read from its first order.
            let after = |node: &u32| (*node, Some(positions.get(node).copied().unwrap_or(0)));
            let asked = open.iter().map(after).collect();
            let pages = self.read_arrivals(asked).await?;
            self.store_orders(pages.iter().flat_map(|page| &page.orders).collect()).await?;
            open.clear();
            for page in pages {
                let position = positions.entry(page.node).or_default();
                // A node whose numbers have gone back has another disk now.
                let is_rewound = page.last < *position;
                *position = if is_rewound { 0 } else { page.last };
                open.extend((page.has_more || is_rewound).then_some(page.node));
            }
            if open.is_empty() {
                break;
            }
        }
        Ok(())
    }

    async fn read_arrivals(
        &self,
        from: Vec<(u32, Option<u64>)>,
    ) -> Result<Vec<ArrivalsPage>, Fault> {
        let nodes = from.into_iter().map(|(node, after)| ArrivalsFrom { node, after }).collect();
        let deadline = Deadline::after(timing::ORDER_TIMEOUT);
        let pages = self.orders.arrivals(&ArrivalsRequest { nodes }, deadline).await?.pages;
        if pages.is_empty() {
            return Err(Fault::unavailable("no node could be asked for its newest orders"));
        }
        Ok(pages)
    }

    /// Stores orders that were verified.
    async fn store_orders(&self, orders: Vec<&Vec<u8>>) -> Result<(), Fault> {
        let orders = orders.into_iter().filter_map(|bytes| SignedOrder::from_bytes(bytes).ok());
        self.shelf.store(orders.map(Entry::Order).collect(), Vec::new()).await
    }
}

/// The most pages of arrivals in one go. It ends a liar's list; an honest one continues next time.
const MAX_PAGES: usize = 256;
