//! The administrator of a stopped node, who rewrites its store with the node's own keys.

use quorate_client::Home;
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_node::{Config, kek};
use quorate_store::{Limits, Opening, SledStore, Store};
use quorate_tests::Cluster;
use quorate_types::{
    AuditEntry, Decision, EncryptionContext, EpochName, Event, Format, Hash, KeyVersion, Millis,
    NodeIndex, Operation, RequestHead, RequestId,
};
use std::{fs, path::PathBuf, process::Command, time::UNIX_EPOCH};

pub(super) fn rosters(cluster: &Cluster) -> quorate_types::Cluster {
    Home::open(cluster.home("operator-1")).expect("a home").cluster().clone()
}

pub(super) fn identity(cluster: &Cluster, home: &str) -> IdentityKey {
    Home::open(cluster.home(home)).expect("a home").identity(None).expect("an unsealed key")
}

pub(super) fn now() -> Millis {
    Millis(UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs() * 1000)
}

fn home(cluster: &Cluster, node: u16) -> PathBuf {
    cluster.home(&format!("node-{node}"))
}

pub(super) fn open(cluster: &Cluster, node: u16) -> SledStore {
    let config = Config::load(&home(cluster, node)).expect("a configuration");
    let kek = kek::load(&config.kek).expect("a KEK");
    let opening = Opening {
        node: NodeIndex::new(node).expect("an index"),
        cluster: *rosters(cluster).fingerprint().as_bytes(),
        identity: kek::open_identity(&config.identity, &kek).expect("an identity"),
        kek,
        limits: Limits::default(),
        on_poison: None,
    };
    SledStore::open(&config.store, opening).expect("the node is stopped")
}

pub(super) fn entries(cluster: &Cluster, node: u16) -> Vec<AuditEntry> {
    let store = open(cluster, node);
    let entries = store.audit_read(0, 1000).expect("a log");
    store.close().expect("the store closes");
    entries.iter().map(|(_, bytes)| AuditEntry::from_bytes(bytes).expect("an entry")).collect()
}

/// Appends entries, and returns the index of the first.
pub(super) fn append(cluster: &Cluster, node: u16, entries: &[AuditEntry]) -> u64 {
    let store = open(cluster, node);
    let first = store.audit_append_many(entries.iter().map(Format::to_bytes).collect());
    store.close().expect("the store closes");
    first.expect("the log grows")
}

/// A copy of a node's home.
pub(super) struct Image(PathBuf);

pub(super) fn snapshot(cluster: &Cluster, node: u16) -> Image {
    let image = cluster.home(&format!("image-{node}"));
    let copied = Command::new("cp").arg("-Rp").arg(home(cluster, node)).arg(&image).status();
    assert!(copied.expect("cp runs").success());
    Image(image)
}

pub(super) fn restore(cluster: &Cluster, node: u16, image: &Image) {
    fs::remove_dir_all(home(cluster, node)).expect("the home is removed");
    fs::rename(&image.0, home(cluster, node)).expect("the image takes its place");
}

/// Returns the entry of a use in the client's name, signed with the key of the home `signer`.
pub(super) fn use_signed_by(cluster: &Cluster, signer: &str) -> AuditEntry {
    uses_signed_by(cluster, signer, 1).remove(0)
}

/// Returns `count` such uses, each with another signature.
pub(super) fn uses_signed_by(cluster: &Cluster, signer: &str, count: u64) -> Vec<AuditEntry> {
    let head = RequestHead {
        id: RequestId(Default::default()),
        issued_at: now(),
        ttl: 1000,
        client: identity(cluster, "client").public(),
        key: "demo".parse().expect("a name"),
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::default(),
        reply_key: [9; 32],
        prove: false,
        item_count: 1,
        items_root: Hash::default(),
    };
    let fingerprint = *rosters(cluster).fingerprint();
    let signer = identity(cluster, signer);
    (0..count)
        .map(|number| {
            let mut head = head.clone();
            head.id.0[..8].copy_from_slice(&number.to_be_bytes());
            let head = head.to_bytes();
            let signature = signer.sign(Label::SIG_REQUEST, fingerprint.as_bytes(), &head);
            let decision = Decision::Granted(EpochName { number: 1, bundle: Hash::default() });
            AuditEntry { at: now(), event: Event::Request { head, signature, decision } }
        })
        .collect()
}
