//! The option `--from`: finds the logs in archives and on disks, and reports how far they reach.

use crate::{
    error::Failure,
    io::output::{count, tell},
};
use quorate_audit::{TILE_WIDTH, Tile, VerifierKey};
use quorate_client::{
    Client, Error,
    audit::{LogCopies, LogSource, Uncovered},
};
use quorate_store::{LogFiles, TileFolder};
use quorate_types::{Cluster, NodeEntry, text::one_line};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

/// Surveys the logs in and below these directories; `None` if there is no directory.
pub(crate) async fn open(
    client: &Client,
    dirs: &[PathBuf],
) -> Result<Option<Arc<LogCopies>>, Failure> {
    if dirs.is_empty() {
        return Ok(None);
    }
    match client.refresh_roster().await {
        // No cluster needs to run.
        Ok(()) | Err(Error::Party { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    let (cluster, mut sources) = (client.cluster(), Vec::new());
    for dir in dirs {
        fs::read_dir(dir).map_err(|e| Failure::io(dir.display(), &e))?;
        let before = sources.len();
        search(&cluster, dir, MAX_DEPTH, &mut sources, &mut BTreeSet::new());
        if sources.len() == before {
            tell(format_args!("warning: {} has no log of this cluster", dir.display()));
        }
    }
    Ok(Some(client.survey_copies(sources)?))
}

/// A directory that is skipped covers no period, so a warning is enough.
fn search(
    cluster: &Cluster,
    dir: &Path,
    depth: usize,
    sources: &mut Vec<LogSource>,
    seen: &mut BTreeSet<PathBuf>,
) {
    // Symbolic links can lead to one directory many times.
    if dir.canonicalize().is_ok_and(|real| !seen.insert(real)) {
        return;
    }
    let found = if LogFiles::is_store(dir) {
        disk(cluster, dir).map(Some)
    } else if dir.join("checkpoint").is_file() || dir.join("tile").is_dir() {
        archive(cluster, dir)
    } else {
        fs::read_dir(dir).map_err(|error| error.to_string()).map(|entries| {
            let paths = entries.flatten().map(|entry| entry.path());
            let mut below: Vec<_> = paths.filter(|path| depth > 0 && path.is_dir()).collect();
            below.sort();
            below.iter().for_each(|dir| search(cluster, dir, depth - 1, sources, seen));
            None
        })
    };
    match found {
        Ok(source) => sources.extend(source),
        Err(why) => tell(format_args!("warning: {} is skipped: {}", place(dir), one_line(&why))),
    }
}

fn disk(cluster: &Cluster, dir: &Path) -> Result<LogSource, String> {
    let files = LogFiles::open(dir).map_err(|error| error.to_string())?;
    Ok(LogSource {
        place: place(dir),
        node: owner(cluster, |node| *node.identity.as_bytes() == files.identity)?,
        entries: files.entries.clone(),
        checkpoint: None,
        defect: files.damage.clone().map(OnceLock::from).unwrap_or_default(),
        read: Box::new(move |index| files.bundle(index).map_err(|error| error.to_string())),
    })
}

/// Returns `None` for a former log in a home whose entries have all moved to the archive.
fn archive(cluster: &Cluster, dir: &Path) -> Result<Option<LogSource>, String> {
    let key = |node: &NodeEntry| {
        VerifierKey::for_node(&cluster.fingerprint().0, node.index.get(), node.identity.as_bytes())
    };
    let folder = TileFolder::open(dir);
    if folder.is_unfinished() {
        return Err("its first checkpoint has not been written yet".into());
    }
    let origin = folder.checkpoint().unwrap_or_default();
    // The directory's name still tells whose checkpoint is missing or garbled.
    let name = |node: &NodeEntry| TileFolder::name(node.index.get(), node.identity.as_bytes());
    let node = owner(cluster, |node| dir.ends_with(name(node)))
        .or_else(|_| owner(cluster, |node| origin.starts_with(key(node).name())))?;
    let checkpoint = folder.head(&key(&node)).ok().flatten();
    let size = checkpoint.map_or(0, |head| head.size);
    let tile = move |index| Tile::in_tree(0, index, size);
    let mut first = 0;
    if dir.parent().is_some_and(|parent| parent.ends_with("former-logs")) && size > 0 {
        let is_here = |at: &u64| tile(*at).is_some_and(|t| dir.join(t.entries_path()).exists());
        let oldest = (0..size.div_ceil(TILE_WIDTH)).rev().take_while(is_here).last();
        let Some(oldest) = oldest else { return Ok(None) };
        first = oldest * TILE_WIDTH;
    }
    // This names the bad file, and also covers the tiles of hashes.
    let defect = (first == 0).then(|| folder.verify(&key(&node)).err()).flatten();
    Ok(Some(LogSource {
        place: place(dir),
        node,
        entries: first..size,
        checkpoint,
        defect: defect.map(|error| OnceLock::from(error.to_string())).unwrap_or_default(),
        read: Box::new(move |index| {
            let tile = tile(index).ok_or("the log has no such bundle")?;
            folder.entries(&tile).map_err(|error| error.to_string())
        }),
    }))
}

fn owner(cluster: &Cluster, is_owner: impl Fn(&NodeEntry) -> bool) -> Result<NodeEntry, String> {
    let mut nodes = cluster.roster().nodes.iter().chain(cluster.departed());
    let unknown = "its log belongs to no node of the rosters in this home";
    nodes.find(|node| is_owner(node)).cloned().ok_or_else(|| unknown.into())
}

/// A directory's name can come from whoever has altered it.
fn place(dir: &Path) -> String {
    dir.display().to_string().replace(char::is_control, "\u{fffd}")
}

/// Describes each copy, and each uncovered period. Without copies there is nothing to say.
pub(crate) fn lines(copies: Option<&LogCopies>, uncovered: &[Uncovered]) -> Vec<String> {
    let copies = copies.into_iter().flat_map(LogCopies::all).map(|copy| {
        let LogSource { place, node, entries, defect, .. } = &copy.source;
        let state = match (defect.get(), copy.trusted_until()) {
            (Some(defect), _) => format!("ALTERED OR DAMAGED: {}", one_line(defect)),
            (None, Some(until)) => format!("{} trusted, until {until}", copy.trusted),
            (None, None) if entries.start > 0 => {
                format!("none trusted; those before {} are in its archive", entries.start)
            }
            (None, None) => "none under a witnessed or pinned checkpoint".into(),
        };
        format!("{place}: {} of {}, {state}", count(entries.end, "entry", "entries"), node.name)
    });
    let periods = uncovered.iter().map(|Uncovered { since, until, nodes, is_total }| {
        let until = until.map_or("now".into(), |until| until.to_string());
        let listed = nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let whose = match nodes.len() {
            _ if *is_total => "any node".into(),
            1 => format!("node {listed}"),
            _ => format!("nodes {listed}"),
        };
        format!("UNCOVERED from {since} until {until}: no trusted log of {whose}")
    });
    copies.chain(periods).collect()
}

/// Returns the same as fields of a JSON document.
pub(crate) fn json(copies: Option<&LogCopies>, uncovered: &[Uncovered]) -> Value {
    let Some(copies) = copies else { return json!({}) };
    let copies = copies.all().iter().map(|copy| {
        let LogSource { place, node, entries, defect, .. } = &copy.source;
        json!({
            "path": place, "node": node.index.get(), "identity": node.identity.to_string(),
            "first": entries.start, "size": entries.end, "trusted": copy.trusted,
            "trusted_until": copy.trusted_until().map(|until| until.0), "defect": defect.get(),
        })
    });
    let periods = uncovered.iter().map(|period| {
        json!({
            "since": period.since.0, "until": period.until.map(|until| until.0),
            "nodes": period.nodes.iter().map(|node| node.get()).collect::<Value>(),
            "all_nodes": period.is_total,
        })
    });
    json!({ "copies": copies.collect::<Value>(), "uncovered": periods.collect::<Value>() })
}

/// Fails if a copy was altered or damaged.
pub(crate) fn check(copies: Option<&LogCopies>) -> Result<(), Failure> {
    let all = copies.into_iter().flat_map(LogCopies::all).map(|copy| &copy.source);
    let bad: Vec<_> = all.filter(|s| s.defect.get().is_some()).map(|s| &*s.place).collect();
    if bad.is_empty() {
        return Ok(());
    }
    Err(Failure::verification(format!("altered or damaged: {}", bad.join(", "))))
}

/// The levels that are searched. That reaches `NODE/former/store` in a directory of mounted disks.
const MAX_DEPTH: usize = 6;
