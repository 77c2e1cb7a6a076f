//! Keeps a started node from using shares until peers have confirmed that its store is current.
//!
//! An old disk image is internally consistent. A node that ran on one would serve revoked clients,
//! deal twice, and contradict its own signatures. So a key with threshold `t` waits for `t − 1`
//! peers, whose sightings are addressed to this process (docs/protocol/quarantine.md). A
//! sighting contains only progress statements that this node signed, so a peer can withhold one but
//! cannot forge one. Hiding an old image takes `t − 1` peers.
//!
//! Under the owner's rule that many peers can all be outside nodes. So an own node also waits for
//! another own node, or for its administrator.
//!
//! A node that is found to be behind remains in quarantine **permanently**, across restarts. It
//! cannot know which dealings, receipts and activations it has signed since the image, nor which
//! epoch numbers it has used. The remedy is a new identity (`quorate cluster replace`), which costs
//! one reshare. If too few nodes are left for that, a recovery takes the shares from their disks.
//!
//! [`Quarantine`] owns the count of starts, the findings of peers about this process, and the
//! records of how far each peer has come.

pub(crate) mod life;
pub(crate) mod sightings;

use crate::{
    authority::Authority,
    keys::Keys,
    local::Local,
    owner,
    records::{Read, RecordError, tag, tagged},
    sync::lock,
};
use life::Life;
use quorate_crypto::Threshold;
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Tree};
use quorate_types::{
    Checkpoint, Format, NodeIndex, Sighting, SignedCheckpoint, SignedWitness, Split, roster,
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

/// This process's start, and what peers have found about it.
pub(crate) struct Quarantine {
    pub(crate) local: Arc<Local>,
    keys: Arc<Keys>,
    authority: Arc<Authority>,
    pub(crate) life: Life,
    findings: Mutex<Findings>,
    /// Serialises updates of peers' progress statements.
    sightings: Mutex<()>,
}

impl Quarantine {
    /// Starts unconfirmed, and loads any proof that an earlier process was behind.
    pub(crate) fn begin(
        local: &Arc<Local>,
        keys: &Arc<Keys>,
        authority: &Arc<Authority>,
        life: Life,
    ) -> Read<Self> {
        let mut proof: Option<Behind> = None;
        for (key, bytes) in
            local.store.scan(Tree::Orders, &[tag::BEHIND], None, roster::MAX_NODES)?
        {
            let behind = decode_behind(&key, &bytes).ok_or(RecordError::Damaged("sighting"))?;
            // Prefer the proof of a clone, since the other process may still be running.
            proof = proof.filter(|known| known.split() == Split::TwoProcesses).or(Some(behind));
        }
        Ok(Self {
            local: Arc::clone(local),
            keys: Arc::clone(keys),
            authority: Arc::clone(authority),
            life,
            findings: Mutex::new(Findings { proof, ..Findings::default() }),
            sightings: Mutex::default(),
        })
    }

    /// Returns the peers that have confirmed the store.
    pub(crate) fn confirming_peers(&self) -> Vec<NodeIndex> {
        lock(&self.findings).by.iter().copied().collect()
    }

    /// Lets this process do without the sighting of another own node.
    pub(crate) fn release(&self) {
        lock(&self.findings).is_released = true;
    }

    pub(crate) fn behind(&self) -> Option<Behind> {
        lock(&self.findings).proof.clone()
    }
}

#[derive(Default)]
struct Findings {
    /// The peers that have confirmed the store.
    by: BTreeSet<NodeIndex>,
    /// The proof that the store is behind, once a peer has shown one.
    proof: Option<Behind>,
    /// Whether the owner's rule asks for no further sighting.
    is_released: bool,
}

/// The proof that this node is behind: its own progress statement, and a conflicting one that a
/// peer saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Behind {
    here: Checkpoint,
    seen: Checkpoint,
    by: NodeIndex,
}

impl Behind {
    pub(crate) fn split(&self) -> Split {
        self.here.split(&self.seen)
    }
}

/// The quarantine status of the whole node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QuarantineStatus {
    /// All served keys may be used.
    Free,
    /// Some keys need more confirmations.
    Waiting {
        /// The number of peers that have confirmed the store.
        confirmed: usize,
        /// The number of peers that the key with the greatest threshold needs.
        needed: usize,
    },
    /// Only outside nodes have confirmed the store of this own node.
    AwaitsOwnNode,
    /// The node is behind, and remains in quarantine permanently.
    Behind(Box<Behind>),
}

/// Refuses the use of a key with this threshold while it lacks confirmations. Without a threshold,
/// only a node that is behind refuses.
pub(crate) fn check(quarantine: &Quarantine, threshold: Option<Threshold>) -> Result<(), Fault> {
    if quarantine.authority.seal.is_missing() {
        let text = format!("in quarantine: {}", crate::authority::seals::MISSING);
        return Err(Fault::new(FaultKind::Quarantined, text));
    }
    let findings = lock(&quarantine.findings);
    // The node counts itself, so a threshold of `t` needs `t − 1` peers.
    let needed = threshold.map_or(0, peers);
    let (confirmed, proof) = (findings.by.len(), findings.proof.clone());
    drop(findings);
    let status = match proof {
        Some(behind) => QuarantineStatus::Behind(Box::new(behind)),
        None if confirmed < needed => QuarantineStatus::Waiting { confirmed, needed },
        None if threshold.is_some() && awaits_own_node(quarantine)? => {
            QuarantineStatus::AwaitsOwnNode
        }
        None => return Ok(()),
    };
    Err(Fault::new(FaultKind::Quarantined, describe(&quarantine.local, &status)))
}

/// Returns whether this is an own node that only outside nodes have confirmed.
fn awaits_own_node(quarantine: &Quarantine) -> Result<bool, Fault> {
    let (local, cluster) = (&*quarantine.local, quarantine.local.cluster());
    let roster = cluster.roster();
    let is_confirmed = |node: NodeIndex| lock(&quarantine.findings).by.contains(&node);
    {
        let findings = lock(&quarantine.findings);
        // Nearly always all peers have confirmed the store, and no rule can ask for more.
        let has_answered = |node: NodeIndex| node == local.index() || findings.by.contains(&node);
        if findings.is_released || roster.nodes.iter().all(|node| has_answered(node.index)) {
            return Ok(false);
        }
    }
    let Some(own) = owner::nodes(local, &cluster)? else { return Ok(false) };
    if own.contains(&local.me.identity) && !own.own(roster).into_iter().any(is_confirmed) {
        return Ok(true);
    }
    // The question is about this start, so the answer lasts.
    quarantine.release();
    Ok(false)
}

fn peers(threshold: Threshold) -> usize {
    // A set of `t` includes this node, which leaves `t − 1` peers.
    threshold.as_usize() - 1
}

/// Returns whether any served key is in quarantine.
pub(crate) fn applies(quarantine: &Quarantine) -> bool {
    // Every threshold needs a confirmation. So a node that has just started need not read its keys.
    let is_unconfirmed = lock(&quarantine.findings).by.is_empty();
    (is_unconfirmed && quarantine.local.cluster().roster().nodes.len() > 1)
        || status(quarantine) != QuarantineStatus::Free
}

/// Returns the status of the whole node, which the key with the greatest threshold determines.
pub(crate) fn status(quarantine: &Quarantine) -> QuarantineStatus {
    let (confirmed, proof) = {
        let findings = lock(&quarantine.findings);
        (findings.by.len(), findings.proof.clone())
    };
    if let Some(behind) = proof {
        return QuarantineStatus::Behind(Box::new(behind));
    }
    let peer_count = quarantine.local.cluster().roster().nodes.len().saturating_sub(1);
    // A node without keys needs one confirmation, unless it has no peers.
    let needed = quarantine.keys.greatest_threshold().map_or(1.min(peer_count), peers);
    if confirmed < needed {
        QuarantineStatus::Waiting { confirmed, needed }
    } else if awaits_own_node(quarantine).unwrap_or(true) {
        QuarantineStatus::AwaitsOwnNode
    } else {
        QuarantineStatus::Free
    }
}

/// Describes a status for operators, with the remedy.
pub(crate) fn describe(local: &Local, status: &QuarantineStatus) -> String {
    let behind = match status {
        QuarantineStatus::Free => return String::new(),
        QuarantineStatus::Waiting { confirmed, needed } => {
            return format!(
                "in quarantine since its start: {confirmed} of {needed} peers have reported its \
                 last checkpoint; a coordinator delivers their reports"
            );
        }
        QuarantineStatus::AwaitsOwnNode => {
            return "in quarantine since its start: only outside nodes have reported its last \
                    checkpoint; start another of the owner's nodes, or vouch for this disk: \
                    quorate-node release"
                .into();
        }
        QuarantineStatus::Behind(behind) => behind,
    };
    // The node is behind. Set its own position against the one that a peer has seen.
    let cluster = local.cluster();
    let by = cluster.roster().node(behind.by);
    let by = by.map_or_else(|| format!("node {}", behind.by), |n| n.name.to_string());
    let cause = match behind.split() {
        Split::OldImage => "an older disk image".to_owned(),
        split => split.as_str().to_owned(),
    };
    format!(
        "in quarantine for good: {cause}: {}. Do not use it any more: quorate cluster replace {} \
         --invite (if too few nodes serve for that, keep this disk: quorate-node recovery prepare)",
        shortfall(&behind.here, &behind.seen, &by),
        local.index(),
    )
}

/// Names the number that is behind. The others may have grown past those that `by` has seen.
fn shortfall(own: &Checkpoint, seen: &Checkpoint, by: &str) -> String {
    // A later start must have begun with everything that an earlier one had written.
    let (extent, verb) =
        if own.boots > seen.boots { (own.began, "started") } else { (own.extent, "is") };
    if extent.length < seen.extent.length {
        let (own, seen) = (extent.length, seen.extent.length);
        format!("its log is behind: it {verb} at entry {own}, and {by} has seen entry {seen}")
    } else if extent.sequence < seen.extent.sequence {
        let (own, seen) = (extent.sequence, seen.extent.sequence);
        format!("its store is behind: it {verb} at write {own}, and {by} has seen write {seen}")
    } else if own.boot == seen.boot {
        format!("{by} has seen another history of its start {}", own.boots)
    } else {
        format!(
            "its count of starts is behind: this is start {}, and {by} has seen another process \
             in start {}",
            own.boots, seen.boots
        )
    }
}

/// Accepts peers' sightings, and ignores invalid ones. A proof that the node is behind takes
/// effect even if storing it fails.
pub(crate) fn accept_sightings(
    quarantine: &Quarantine,
    statements: &[Vec<u8>],
) -> Result<(), Fault> {
    if statements.len() > roster::MAX_NODES {
        let text = format!("at most {} witnesses at once", roster::MAX_NODES);
        return Err(Fault::invalid(text));
    }
    for bytes in statements {
        match verify_sighting(quarantine, bytes) {
            Ok(report) => weigh(quarantine, report)?,
            Err(why) => {
                quarantine.local.metrics.count("witness", "not_counted");
                tracing::warn!(why, "a witness does not count");
            }
        }
    }
    Ok(())
}

/// Verifies that another node of the newest roster signed a statement for this process.
fn verify_sighting(quarantine: &Quarantine, bytes: &[u8]) -> Result<SignedWitness, &'static str> {
    let local = &*quarantine.local;
    let signed = SignedWitness::from_bytes(bytes).map_err(|_| "it does not parse")?;
    let report = &signed.witness;
    if report.about != local.index() {
        return Err("it is about another node");
    }
    // A statement from before this start could predate the loss of data.
    if report.boot != quarantine.life.this.boot {
        return Err("it was given to another process");
    }
    let cluster = local.cluster();
    let by = cluster.roster().node(report.witness).map(|n| n.identity);
    let by = by.ok_or("the newest roster does not name its witness")?;
    if by == local.me.identity {
        return Err("it is this node's own");
    }
    signed.verify(local.fingerprint(), &by).map_err(|_| "its signature is not the witness's")?;
    // Without this check one peer could put the node into permanent quarantine.
    let is_own = |c: &SignedCheckpoint| c.verify(local.fingerprint(), &local.me.identity).is_ok();
    if !report.seen.iter().flat_map(Sighting::checkpoints).all(is_own) {
        return Err("what it has seen is not signed by this node");
    }
    Ok(signed)
}

/// Counts a verified sighting, or records its proof that this node is behind.
fn weigh(quarantine: &Quarantine, signed: SignedWitness) -> Result<(), Fault> {
    let local = &*quarantine.local;
    let report = &signed.witness;
    let own = life::progress(quarantine);
    let worst = report.seen.as_ref().and_then(|sighting| {
        furthest(sighting, |seen| quarantine.life.is_behind(&own.checkpoint, seen))
    });
    let Some(shown) = worst else {
        // A peer that has never seen this node counts too, or no new node could start.
        lock(&quarantine.findings).by.insert(report.witness);
        return Ok(());
    };
    let seen = shown.checkpoint.clone();
    let found = Behind { here: own.checkpoint.clone(), seen, by: report.witness };
    {
        let mut findings = lock(&quarantine.findings);
        // One proof is enough, unless a later one also reveals a clone.
        let known = findings.proof.as_ref().map(Behind::split);
        if known.is_some_and(|known| known == Split::TwoProcesses || known == found.split()) {
            return Ok(());
        }
        // Memory comes first, so that uses stop even if the writes below fail.
        findings.proof = Some(found.clone());
    }
    tracing::error!(
        what = describe(local, &QuarantineStatus::Behind(Box::new(found.clone()))),
        "alarm"
    );
    local.metrics.count("witness", "behind");
    // The node already refuses every use. After a crash before the commit, the peer shows the proof
    // again.
    let evidence = Sighting { newest: shown.clone(), other: Some(own.clone()) };
    sightings::alarm(local, &evidence, found.split())?;
    let batch = Batch::new().put(Tree::Orders, place(report.witness), evidence.to_bytes());
    local.store.commit(batch).map_err(|e| local.store_fault(&e))
}

/// Returns the most advanced progress statement of a sighting that meets a condition.
fn furthest(
    sighting: &Sighting,
    condition: impl Fn(&Checkpoint) -> bool,
) -> Option<&SignedCheckpoint> {
    let matching = sighting.checkpoints().filter(|c| condition(&c.checkpoint));
    // The store's sequence decides, and the log's length breaks ties.
    matching.max_by_key(|c| (c.checkpoint.extent.sequence, c.checkpoint.extent.length))
}

fn place(by: NodeIndex) -> Vec<u8> {
    tagged(tag::BEHIND, &by.get().to_be_bytes())
}

fn decode_behind(key: &[u8], bytes: &[u8]) -> Option<Behind> {
    let by = NodeIndex::new(u16::from_be_bytes(key.get(1..)?.try_into().ok()?)).ok()?;
    let Sighting { newest, other } = Sighting::from_bytes(bytes).ok()?;
    Some(Behind { here: other?.checkpoint, seen: newest.checkpoint, by })
}
