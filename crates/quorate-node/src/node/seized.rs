//! A copy of a node in the hands of an adversary, for `quorate drill seize`. Nothing here is
//! reachable over the network, and all of it requires the node's disk and key-encryption key.

use super::{Node, NodeHandle, StartError};
use crate::{Config, Honest, quarantine, records};
use quorate_ceremony::Attempt;
use quorate_crypto::{IdentityKey, group::Element};
use quorate_rpc::Fault;
use quorate_types::{AuditEntry, Cluster, EpochPublic, Format, KeyName, SignedWitness, Witness};
use std::{path::Path, sync::Arc};

/// A node that runs on a copy of its home.
#[derive(Debug)]
pub struct SeizedNode(NodeHandle);

/// A share that was unsealed from a seized store.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SeizedShare {
    /// The public values of the share's epoch.
    pub public: EpochPublic,
    /// The share times the generator. Such points interpolate to the public key exactly if the
    /// shares interpolate to the private key, so a drill never has to assemble that.
    pub point: Element,
}

impl SeizedNode {
    /// Starts the copy in `home`. No coordinator may reach `config.listen`: peers would find two
    /// processes of one identity, and the original would stay in quarantine permanently.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start(home: &Path, config: Config) -> Result<Self, StartError> {
        let node = Node::start(home, config, Arc::new(Honest)).await?;
        // Whoever has the disk is its administrator.
        node.core.quarantine.release();
        Ok(Self(node))
    }

    /// The running node.
    #[must_use]
    pub fn handle(&self) -> &NodeHandle {
        &self.0
    }

    /// The node's identity, which was seized with it.
    #[must_use]
    pub fn identity(&self) -> &IdentityKey {
        &self.0.core.local.identity
    }

    /// The newest roster chain in the store.
    #[must_use]
    pub fn cluster(&self) -> Arc<Cluster> {
        self.0.core.local.cluster()
    }

    /// Confirms to another copy that its store is current. An adversary signs that without looking.
    ///
    /// # Errors
    /// Fails if the other copy cannot use its store.
    pub fn vouch_for(&self, other: &Self) -> Result<(), Fault> {
        let (own, peer) = (&self.0.core.local, &other.0.core.quarantine);
        let boot = peer.life.this.boot;
        let statement =
            Witness { witness: own.index(), about: peer.local.index(), boot, seen: None };
        let statement = SignedWitness::sign(statement, own.fingerprint(), &own.identity);
        quarantine::accept_sightings(peer, &[statement.to_bytes()])
    }

    /// Unseals the shares of the wanted keys, including disabled ones and those of epochs that are
    /// not current: an adversary obeys no policy.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn shares(&self, wanted: impl Fn(&KeyName) -> bool) -> Result<Vec<SeizedShare>, Fault> {
        let core = &self.0.core;
        let mut shares = Vec::new();
        for name in records::key_names_after(&*core.local.store, "") {
            let name = name.map_err(|e| e.fault(&core.local))?;
            if wanted(&name) {
                shares.extend(self.shares_of(&name).map_err(|e| e.fault(&core.local))?);
            }
        }
        Ok(shares)
    }

    fn shares_of(&self, name: &KeyName) -> records::Read<Vec<SeizedShare>> {
        let store = &*self.0.core.local.store;
        let mut shares = Vec::new();
        for subject in records::attempts(store, name, None, usize::MAX)? {
            let state = records::load_state(store, &subject)?;
            let receipt = state.attempt.as_ref().and_then(Attempt::receipt);
            // An erased epoch keeps its receipt, but no share.
            if let (Some(receipt), Some(share)) = (receipt, &state.secrets.share) {
                let point = receipt.public.suite.group().mul_base(share);
                shares.push(SeizedShare { public: receipt.public.clone(), point });
            }
        }
        Ok(shares)
    }

    /// The entries that the copy has logged since its start, with their indices.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub fn new_entries(&self) -> Result<Vec<(u64, AuditEntry)>, Fault> {
        let core = &self.0.core;
        // The log's length at this start is the index of the first new entry.
        let mut next = core.quarantine.life.this.began.length;
        let mut entries = Vec::new();
        loop {
            let page =
                core.local.store.audit_read(next, PAGE).map_err(|e| core.local.store_fault(&e))?;
            let Some((last, _)) = page.last() else { return Ok(entries) };
            next = last + 1;
            for (index, leaf) in page {
                entries.extend(AuditEntry::from_bytes(&leaf).ok().map(|entry| (index, entry)));
            }
        }
    }

    /// Stops the copy and closes its store.
    pub async fn stop(self) {
        self.0.stop().await;
    }
}

/// The log entries that are read at once.
const PAGE: usize = 512;
