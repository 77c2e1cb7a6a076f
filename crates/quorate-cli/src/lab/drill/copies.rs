//! Copies nodes' homes into a scratch directory, and runs the copies apart from their cluster.

use crate::{error::Failure, io::partial::Scratch};
use quorate_client::{IdentityKey, NodesTransport};
use quorate_node::{
    Config,
    node::SeizedNode,
    succession::{FORMER, RENEWED, next_identity},
};
use quorate_types::{Cluster, Endpoint, NodeEntry, cluster_bundle};
use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
};

/// Running copies of distinct nodes of one cluster.
pub(super) struct Copies {
    pub(super) nodes: Vec<SeizedNode>,
    /// Copies of the old homes that renewals have left on these disks. They get no requests.
    former: Vec<SeizedNode>,
    /// The next identities that were on these disks.
    pub(super) successors: Vec<quorate_crypto::PublicKey>,
    scratch: Scratch,
}

impl Copies {
    pub(super) fn new(parent: &Path) -> Result<Self, Failure> {
        let scratch = Scratch::create(parent, "quorate-drill-");
        let scratch = scratch.map_err(|e| Failure::io(parent.display(), &e))?;
        Ok(Self { nodes: Vec::new(), former: Vec::new(), successors: Vec::new(), scratch })
    }

    /// Copies and starts a node, and lets it and the earlier copies vouch for one another.
    pub(super) async fn add(&mut self, home: &Path) -> Result<(), Failure> {
        let earlier = self.nodes.len();
        // The copy is registered before the checks, so that `remove` stops it if one fails.
        self.nodes.push(start_copy(home, &self.scratch.path().join(earlier.to_string())).await?);
        let new = &self.nodes[earlier];
        for other in &self.nodes[..earlier] {
            let home = home.display();
            if other.handle().fingerprint() != new.handle().fingerprint() {
                return Err(Failure::usage(format!("{home} belongs to another cluster")));
            }
            let index = new.handle().entry().index;
            if other.handle().entry().index == index {
                return Err(Failure::usage(format!("{home}: node {index} is named twice")));
            }
            // A started node stays in quarantine until its peers have vouched for it.
            new.vouch_for(other).and_then(|()| other.vouch_for(new)).map_err(Failure::new)?;
        }
        self.successors.extend(next_identity(home).map(|(identity, _)| identity));
        let former = home.join(FORMER);
        if former.join(quorate_node::config::FILE).exists() {
            let copy = self.scratch.path().join(format!("{earlier}-{FORMER}"));
            self.former.push(start_copy(&former, &copy).await?);
        }
        Ok(())
    }

    /// All homes that were on the seized disks.
    pub(super) fn homes(&self) -> impl Iterator<Item = &SeizedNode> {
        self.nodes.iter().chain(&self.former)
    }

    /// The directory that is removed with the copies.
    pub(super) fn dir(&self) -> &Path {
        self.scratch.path()
    }

    /// The newest roster chain among the copies.
    pub(super) fn cluster(&self) -> Result<Arc<Cluster>, Failure> {
        let clusters = self.nodes.iter().map(SeizedNode::cluster);
        // Disks can be seized at different times, and then know different rosters.
        let newest = clusters.max_by_key(|cluster| cluster.roster().version);
        newest.ok_or_else(|| Failure::usage("name a node to seize"))
    }

    /// Creates a transport that knows the addresses of the copies and no others.
    pub(super) fn transport(&self, identity: &IdentityKey) -> Result<NodesTransport, Failure> {
        // Keep the copied nodes' identities, and replace their addresses with the local ones.
        let mut roster = self.cluster()?.roster().clone();
        roster.coordinators.clear();
        roster.nodes.clear();
        for node in self.nodes.iter().map(SeizedNode::handle) {
            let endpoint = Endpoint::new(node.address().to_string()).map_err(Failure::new)?;
            roster.nodes.push(NodeEntry { endpoint, ..node.entry().clone() });
        }
        Ok(NodesTransport::new(identity, &roster)?)
    }

    /// Stops the copies and removes their files.
    pub(super) async fn remove(self) -> Result<(), Failure> {
        for node in self.nodes.into_iter().chain(self.former) {
            node.stop().await;
        }
        let path = self.scratch.path();
        fs::remove_dir_all(path).map_err(|e| Failure::io(path.display(), &e))
    }
}

async fn start_copy(home: &Path, copy: &Path) -> Result<SeizedNode, Failure> {
    let original = Config::load(home).map_err(Failure::new)?;
    // Begin with the defaults: any path or port of the original would lead back to the live node.
    let mut config = Config::parse("", copy).map_err(Failure::new)?;
    config.listen = SocketAddr::from((ADDRESS, 0));
    // The key is read in place, so a copy that SIGKILL leaves behind stays sealed.
    config.kek = original.kek.clone();
    // A node that has joined by the cluster's bundle has no other roster file.
    let bundle = home.join(cluster_bundle::FILE);
    let roster =
        if !original.roster.exists() && bundle.exists() { &bundle } else { &original.roster };
    let failed = |error| Failure::io(format_args!("copying {}", home.display()), &error);
    let mut attempt = 1;
    loop {
        fs::create_dir(copy).map_err(failed)?;
        check_room(&original.store, copy).map_err(failed)?;
        fs::copy(&original.identity, &config.identity).map_err(failed)?;
        fs::copy(roster, &config.roster).map_err(failed)?;
        if home.join(RENEWED).exists() {
            fs::copy(home.join(RENEWED), copy.join(RENEWED)).map_err(failed)?;
        }
        copy_tree(&original.store, &config.store).map_err(failed)?;
        match SeizedNode::start(copy, config.clone()).await {
            Ok(node) => return Ok(node),
            // A running node may commit or log meanwhile. The start detects the torn copy.
            Err(_) if attempt < ATTEMPTS => fs::remove_dir_all(copy).map_err(failed)?,
            Err(error) => {
                return Err(Failure::new(format!(
                    "the copy of {} does not start: {error}. The original is untouched; if it is \
                     busy, try later or name a snapshot of it",
                    home.display()
                )));
            }
        }
        attempt += 1;
    }
}

/// Refuses a copy that could fill the disk, which the live node may share.
fn check_room(store: &Path, copy: &Path) -> io::Result<()> {
    // The copy would otherwise descend into itself.
    if copy.canonicalize()?.starts_with(store.canonicalize()?) {
        return Err(io::Error::other("--scratch must not be inside the node's store"));
    }
    let disk = rustix::fs::statvfs(copy)?;
    let needed = size(store).saturating_add(SPARE_BYTES);
    if disk.f_bavail.saturating_mul(disk.f_frsize) < needed {
        let mib = needed >> 20;
        return Err(io::Error::other(format!("it needs {mib} MiB free: name another --scratch")));
    }
    Ok(())
}

/// Sums the readable files below a path. The copy itself reports unreadable ones.
fn size(path: &Path) -> u64 {
    match children(path) {
        Ok(children) => children.iter().map(|child| size(child)).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

/// Copies the content behind symbolic links, since a copied link would lead to the live files.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    let mut children = children(from)?;
    // The log goes last: a start accepts a log that is ahead of the manifest, but none behind it.
    children.sort_by_key(|child| (child.ends_with("audit"), child.clone()));
    for child in children {
        let target = to.join(child.file_name().unwrap_or_default());
        let copied = match fs::metadata(&child) {
            // These are no part of the store, and may be readable only by the superuser.
            _ if quorate_host::stray::is_stray(&child) => Ok(()),
            Ok(file) if file.is_dir() => copy_tree(&child, &target),
            Ok(file) if file.is_file() => fs::copy(&child, &target).map(drop),
            other => other.map(drop),
        };
        match copied {
            // The node has renamed a temporary file since the listing.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            copied => copied?,
        }
    }
    Ok(())
}

fn children(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

/// The loopback address of the copies. On 127.0.0.1 a copy could get the port of its stopped
/// original, where a local coordinator would find it.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 113, 1);
/// The copies of one node before the drill gives up. Outside ceremonies, few copies are torn.
const ATTEMPTS: u32 = 4;
/// The bytes that must stay free beside a copy, so that a live node keeps room for ceremonies.
const SPARE_BYTES: u64 = 512 << 20;
