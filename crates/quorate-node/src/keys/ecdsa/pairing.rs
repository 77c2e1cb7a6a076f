//! The node's pairs with other signers: with whom it needs one, and when they must be renewed.

use super::pauses::Pauses;
use crate::{
    local::Local,
    records::{self, Read},
    sync::lock,
};
use quorate_ceremony::{Change, SecretKind};
use quorate_crypto::{SecretScalar, ecdsa::Pairs};
use quorate_store::Store;
use quorate_types::{EpochPublic, NodeIndex};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, OnceLock},
};

pub(crate) struct Pairing {
    pub(crate) pairs: Pairs,
    pub(crate) pauses: Arc<Pauses>,
    /// The members of the ECDSA committees that the store had at the first question.
    stored: OnceLock<BTreeSet<NodeIndex>>,
    /// The members of those that have come into force in this process.
    joined: Mutex<BTreeSet<NodeIndex>>,
}

impl Pairing {
    pub(crate) fn new(local: &Local) -> Self {
        let pairs = Pairs::new(&local.identity, local.fingerprint().as_bytes(), local.index());
        Self { pairs, pauses: Arc::default(), stored: OnceLock::new(), joined: Mutex::default() }
    }

    /// Must follow the commit of each ceremony step, before the key is loaded again.
    pub(crate) fn note(&self, changes: &[Change]) {
        for change in changes {
            let is_new_share = match change {
                Change::Seal(_, SecretKind::Share, share) => {
                    SecretScalar::from_stored(share).is_some_and(|s| s.curve_secret().is_some())
                }
                Change::Record(record) | Change::Newest(record) => {
                    lock(&self.joined).extend(signers(&record.certificate.public));
                    record.certificate.public.suite.curve().is_some()
                }
                _ => false,
            };
            // An intruder who has left may know the present pairs. With a corrupt peer, they would
            // show him every share that they serve.
            if is_new_share {
                self.pairs.renew();
            }
        }
    }

    pub(crate) fn count(&self, local: &Local) -> u64 {
        let cluster = local.cluster();
        let nodes = cluster.roster().nodes.iter();
        nodes.filter(|node| self.pairs.offer_hashes(node.index).is_some()).count() as u64
    }

    /// Returns the other nodes of the roster with which this one may have to sign.
    pub(crate) fn peers(&self, local: &Local) -> Read<BTreeSet<NodeIndex>> {
        let stored = match self.stored.get() {
            Some(stored) => stored,
            None => {
                let stored = read_signers(&*local.store)?;
                self.stored.get_or_init(|| stored)
            }
        };
        let mut peers = stored | &lock(&self.joined);
        let cluster = local.cluster();
        peers.retain(|peer| *peer != local.index() && cluster.roster().node(*peer).is_some());
        Ok(peers)
    }
}

fn read_signers(store: &dyn Store) -> Read<BTreeSet<NodeIndex>> {
    let mut all = BTreeSet::new();
    for public in records::served_epochs(store) {
        all.extend(signers(&public?));
    }
    Ok(all)
}

/// Returns the members of an epoch, if its key is for ECDSA.
fn signers(public: &EpochPublic) -> impl Iterator<Item = NodeIndex> {
    public.committee.indices().filter(|_| public.suite.curve().is_some())
}
