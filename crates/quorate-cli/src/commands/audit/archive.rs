//! `quorate audit archive`: copies the nodes' logs to static files, and checks such files offline.

mod former;

use crate::{
    context::Context,
    error::{Failure, code},
    io::output::{Progress, Render, count, joined},
};
use clap::Args;
use quorate_audit::{TILE_WIDTH, Tile, TreeHash, TreeHead, VerifierKey, leaf_hash};
use quorate_client::log::{LogView, Logs};
use quorate_store::{ArchiveError, TileFolder};
use quorate_types::{Cluster, Hash, NodeEntry};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct AuditArchive {
    /// The archive, which has a directory for each node's log
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// The logs, by name or index of their nodes; all by default
    #[arg(value_name = "LOG")]
    pub logs: Vec<String>,
    /// Copy nothing, and check every entry and tile in DIR without the network
    #[arg(long)]
    pub verify: bool,
    /// Check the one log in DIR under this verifier key, without a home
    #[arg(long, value_name = "VKEY", requires = "verify", conflicts_with = "logs")]
    pub log_key: Option<VerifierKey>,
}

/// Extends or verifies an archive. A log that fails does not hold up the others.
pub(crate) async fn run(cx: &Context, args: &AuditArchive) -> Result<Summary, Failure> {
    if args.verify {
        return verify(cx, args);
    }
    let operator = cx.up_to_date().await?;
    let (cluster, logs) = (operator.cluster(), operator.logs());
    let nodes = select(cluster.roster().nodes.iter().collect(), &args.logs)?;
    fs::create_dir_all(&args.dir).map_err(|e| Failure::io(args.dir.display(), &e))?;
    let (mut outcomes, mut earlier) = (Vec::new(), Vec::new());
    // The summary collects failures, so that the remaining logs are still archived.
    for node in nodes {
        let log = ArchivedLog::new(&cluster, node, &args.dir);
        let extended = extend(&logs, node, &log).await;
        let departed = cluster.departed().into_iter().filter(|old| old.index == node.index);
        // One at a time, because a node admits only a few searches at once.
        for old in Vec::from_iter(departed.filter(|_| extended.is_ok())) {
            let log = ArchivedLog::new(&cluster, old, &args.dir);
            let completed = Box::pin(former::complete(&operator, old, &log)).await;
            earlier.extend(completed.transpose().map(|outcome| (log, outcome)));
        }
        outcomes.push((log, extended));
    }
    outcomes.extend(earlier);
    Ok(Summary(outcomes))
}

fn verify(cx: &Context, args: &AuditArchive) -> Result<Summary, Failure> {
    let logs = match &args.log_key {
        // With the log's public key, an outsider can verify without a home.
        Some(key) => {
            vec![ArchivedLog { name: key.name().into(), key: key.clone(), dir: args.dir.clone() }]
        }
        None => {
            let home = cx.home()?;
            let cluster = home.cluster();
            let log = |node| ArchivedLog::new(cluster, node, &args.dir);
            // A node may have left before the archive began. A current node's log must be there.
            let departed = cluster.departed().into_iter().filter(|node| log(*node).dir.exists());
            let nodes = cluster.roster().nodes.iter().chain(departed).collect();
            select(nodes, &args.logs)?.into_iter().map(log).collect()
        }
    };
    let mut outcomes = Vec::new();
    for log in logs {
        let verified = TileFolder::open(&log.dir).verify(&log.key).map_err(failure);
        outcomes.push((log, verified.map(|head| Archived { head, added: None })));
    }
    Ok(Summary(outcomes))
}

fn select<'a>(
    mut nodes: Vec<&'a NodeEntry>,
    names: &[String],
) -> Result<Vec<&'a NodeEntry>, Failure> {
    // A node can be given by name or by index.
    let is_named = |node: &NodeEntry, name: &str| {
        node.name.as_str() == name || name.parse() == Ok(node.index.get())
    };
    if let Some(name) = names.iter().find(|name| !nodes.iter().any(|node| is_named(node, name))) {
        return Err(Failure::usage(format!("the roster has no node {name:?}")));
    }
    // No names select all nodes.
    nodes.retain(|node| names.is_empty() || names.iter().any(|name| is_named(node, name)));
    Ok(nodes)
}

/// One log in an archive.
struct ArchivedLog {
    name: String,
    key: VerifierKey,
    dir: PathBuf,
}

impl ArchivedLog {
    fn new(cluster: &Cluster, node: &NodeEntry, archive: &Path) -> Self {
        let (index, identity) = (node.index.get(), node.identity.as_bytes());
        Self {
            name: node.name.to_string(),
            key: VerifierKey::for_node(&cluster.fingerprint().0, index, identity),
            dir: archive.join(TileFolder::name(index, identity)),
        }
    }
}

struct Archived {
    head: TreeHead,
    /// The number of new entries; `None` if the archive was only verified.
    added: Option<u64>,
}

async fn extend(logs: &Logs, node: &NodeEntry, log: &ArchivedLog) -> Result<Archived, Failure> {
    // The archive is read before the node is asked, so an honest node's log is never the shorter.
    let mut folder = TileFolder::lock(&log.dir).map_err(failure)?;
    let old = folder.head(&log.key).map_err(failure)?.unwrap_or_else(TreeHead::empty);
    let view = logs.state(node.index).await?;
    check_continues(logs, &view, &old, &log.dir).await?;

    folder.begin().map_err(failure)?;
    let mut progress = Progress::new();
    let mut fetched: Vec<Vec<u8>> = Vec::new();
    for tile in Tile::added(old.size, view.head.size) {
        let hashes = if tile.level == 0 {
            // Pages need not end where tiles do. Surplus entries stay for the next tile.
            while fetched.len() < usize::from(tile.width) {
                let from = tile.index * TILE_WIDTH + fetched.len() as u64;
                progress.show(&format!("{}: {from} of {} entries", log.name, view.head.size));
                let page = logs.entries(view.node, &view.head, from, 0).await?;
                fetched.extend(page.into_iter().map(|entry| entry.bytes));
            }
            let entries: Vec<_> = fetched.drain(..usize::from(tile.width)).collect();
            folder.put_entries(&tile, &entries).map_err(failure)?;
            entries.iter().map(|entry| leaf_hash(entry)).collect()
        } else {
            logs.tile(view.node, &view.head, tile.level, tile.index).await?
        };
        folder.put_hashes(&tile, &hashes).map_err(failure)?;
    }
    // The checkpoint comes last, so that it never refers to a tile that is missing.
    folder.publish(&view.note, old.size).map_err(failure)?;
    Ok(Archived { head: view.head, added: Some(view.head.size - old.size) })
}

/// Checks that the node's log begins with the archived one, and that the node has the rest.
async fn check_continues(
    logs: &Logs,
    view: &LogView,
    old: &TreeHead,
    dir: &Path,
) -> Result<(), Failure> {
    check_size(&view.head, old, dir)?;
    // An incomplete last tile is written again, which needs its entries from the start.
    if old.size - old.size % TILE_WIDTH < view.first {
        return Err(Failure::new(format!(
            "the node has moved its entries before {} to its own archive: copy {} to {}, and \
             run this again",
            view.first,
            if view.archive.is_empty() { "that" } else { &view.archive },
            dir.display()
        )));
    }
    check_root(&logs.head_at(view.node, &view.head, old.size).await?.root, old, dir)
}

fn check_size(head: &TreeHead, old: &TreeHead, dir: &Path) -> Result<(), Failure> {
    if head.size < old.size {
        return Err(Failure::verification(format!(
            "the log was rewound: it has {} entries, and the node has signed for {} in {}",
            head.size,
            old.size,
            dir.display()
        )));
    }
    Ok(())
}

/// Checks that the node's tree, cut back to the archived size, has the archived root.
fn check_root(cut: &TreeHash, old: &TreeHead, dir: &Path) -> Result<(), Failure> {
    if *cut != old.root {
        return Err(Failure::verification(format!(
            "the log was forked: its first {} entries are not those that the node has signed in {}",
            old.size,
            dir.display()
        )));
    }
    Ok(())
}

fn failure(error: ArchiveError) -> Failure {
    match error {
        ArchiveError::Io { path, error } => Failure::io(path.display(), &error),
        invalid => Failure::verification(invalid),
    }
}

/// The outcome for each log.
pub(crate) struct Summary(Vec<(ArchivedLog, Result<Archived, Failure>)>);

impl Render for Summary {
    fn text(&self) -> String {
        let lines = self.0.iter().map(|(ArchivedLog { name, dir, .. }, outcome)| match outcome {
            Ok(Archived { head, added }) => {
                let entries = count(head.size, "entry", "entries");
                let state = added.map_or("all verified".into(), |added| format!("{added} new"));
                // For example: `node-1: 1200 entries, 35 new, in DIR`.
                format!("{name}: {entries}, {state}, in {}", dir.display())
            }
            Err(failure) => format!("{name}: {}", failure.message),
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        let logs = self.0.iter().map(|(ArchivedLog { name, key, dir }, outcome)| {
            let outcome = match outcome {
                Ok(Archived { head, added }) => json!({
                    "size": head.size, "root": Hash(head.root).to_string(), "added": added,
                }),
                Err(failure) => json!({ "error": failure.message }),
            };
            let folder = dir.display().to_string();
            joined([json!({ "name": name, "folder": folder, "log_key": key.to_string() }), outcome])
        });
        json!({ "logs": logs.collect::<Value>() })
    }

    fn ends(&self) -> Option<Failure> {
        let failures =
            self.0.iter().filter_map(|(log, result)| Some((log, result.as_ref().err()?)));
        // The exit code of an outage must not hide that of tampering.
        let (log, failure) = failures
            .reduce(|first, next| if next.1.code == code::VERIFICATION { next } else { first })?;
        Some(failure.clone().reworded(|message| format!("{}: {message}", log.name)))
    }
}
