//! Archives and disks are read without a cluster, and trusted as far as others have seen them.
//!
//! Witnesses time their records by the monotonic clock, which only a [`World`] can move.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::world::{World, list, text, time::now};
use quorate_audit::{Frontier, Tile, leaf_hash, tree_root};
use quorate_client::{Client, EncryptionContext, Home, NodeIndex};
use quorate_node::{Config, kek};
use quorate_store::TileFolder;
use quorate_types::{AuditEntry, Event, Format};
use quorate_witness::{NodeLog, SignedHead};
use serde_json::Value;
use std::{fs, os::unix::fs::symlink, path::Path};

/// Enough decryptions to fill a bundle, since each takes two entries.
const USES: usize = 140;

#[test]
#[ignore = "ci"]
fn copies_are_trusted_as_far_as_witnessed() {
    let mut world = World::start([].into()).unwrap();
    world.await_nodes(5);
    let id =
        operator(&world, "key create rows --purpose decrypt --client client", 9).order().unwrap();
    world.quorate("operator-2", &format!("order approve {id} --yes")).ok().unwrap();
    decrypt(&mut world, USES);
    // Its body takes several entries.
    let reason = "stolen-".repeat(28);
    operator(&world, &format!("freeze key rows --reason {reason} --for 1m"), 0);
    let sizes = [(); 4].map(|()| {
        world.pass(11 * 60);
        world.await_nodes(5);
        let verified = operator(&world, "audit verify", 0).json();
        Vec::from_iter(list(&verified["logs"]).map(|log| log["size"].as_u64().unwrap()))
    });
    assert!(sizes[3].len() == 5 && sizes[2] == sizes[3], "the records cause more: {sizes:?}");
    let archived = operator(&world, "audit archive logs", 0).json();
    let logs = Vec::from_iter(list(&archived["logs"]).map(|log| text(&log["folder"])));
    check_unfinished_archive(&world, logs[0]);
    world.run("quorate --home client decrypt sought").ok().unwrap();
    world.stop_all();

    // A pin suffices for one log alone. Without it, two of the four peers must have cosigned.
    assert_eq!(marks(&find(&world, 0, &logs[..1])), (USES, 0));
    for pin in fs::read_dir(world.path("operator-1/pins")).unwrap() {
        let pin = pin.unwrap().path();
        if pin.to_string_lossy().ends_with("@log") {
            fs::remove_file(pin).unwrap();
        }
    }
    assert_eq!(marks(&find(&world, 0, &logs[..2])), (0, USES));
    assert_eq!(marks(&find(&world, 0, &logs[..3])), (USES, 0));
    let disks = find(&world, 0, &["node-1", "node-2", "node-3", "node-4", "node-5"]);
    assert_eq!(marks(&disks), (USES, 1));
    let last = list(&disks["uncovered"]).last().unwrap();
    assert!(last["all_nodes"] == true && last["until"].is_null(), "{last}");

    for (from, stage) in [(logs[0], "unwitnessed"), ("logs", "logged")] {
        let run = |words| world.run(&format!("quorate --home operator-1 {words} --from {from}"));
        let listed = run("order list --key rows").ok().unwrap().stdout;
        assert!(listed.contains(&format!("by operator-1: {reason:?}  ({stage})")), "{listed}");
        let events = run("audit export --key rows").exits(&[6]).unwrap().stdout;
        assert_eq!((events.lines().count(), events.contains(&reason)), (USES + 1, true));
    }

    hide_a_use(&world, logs[0]);
    assert_eq!(marks(&find(&world, 0, &logs[..1])), (0, USES - 1));
    let forged = find(&world, 5, &["logs"]);
    let defects = Vec::from_iter(list(&forged["copies"]).map(|copy| text(&copy["defect"])));
    assert!(
        defects[0].contains("a witnessed checkpoint") && defects[1..] == [""; 4],
        "{defects:?}"
    );
    assert_eq!(marks(&forged), (USES, 0));

    let segment = world.path(&format!("node-2/store/audit/audit-{:020}", 0));
    let mut bytes = fs::read(&segment).unwrap();
    bytes[1000] ^= 1;
    fs::write(segment, bytes).unwrap();
    assert_eq!(find(&world, 5, &["node-2"])["result"], "cannot_tell");
}

/// Tiles without a checkpoint are damage, unless the first checkpoint is still to come.
fn check_unfinished_archive(world: &World, whole: &str) {
    let begun = world.path("begun").join(Path::new(whole).file_name().unwrap());
    fs::create_dir_all(&begun).unwrap();
    // A link that leads nowhere stops the command at its first tile.
    symlink(world.path("tiles"), begun.join("tile")).unwrap();
    operator(world, "audit archive begun", 1);
    symlink(world.path(whole).join("tile"), world.path("tiles")).unwrap();
    let warnings = operator(world, "audit find sought --from begun", 0).stderr;
    assert!(warnings.contains("its first checkpoint has not been written yet"), "{warnings}");

    operator(world, "audit archive begun", 0);
    fs::remove_file(begun.join("checkpoint")).unwrap();
    assert!(text(&find(world, 5, &["begun"])["copies"][0]["defect"]).contains("missing"));
}

/// Writes the ciphertext `sought`, and has nodes 1 to 3 decrypt it.
fn decrypt(world: &mut World, times: usize) {
    let absent = ["node-4", "node-5"];
    absent.iter().for_each(|node| world.stop_server(node));
    world.clock.runtime().block_on(async {
        let client = Client::builder().home(world.path("client")).clock(now).build().unwrap();
        let (key, context) = (client.key("rows").await.unwrap(), EncryptionContext::default());
        let sealed = client.encrypt(&key, b"salaries", &context).await.unwrap();
        fs::write(world.path("sought"), &sealed).unwrap();
        for _ in 0..times {
            client.decrypt(&sealed, &context).await.unwrap();
        }
    });
    absent.iter().for_each(|node| world.start_server(node));
    world.await_nodes(5);
}

/// Rewrites the archive of node 1 without its first request, and signs it with the node's identity.
fn hide_a_use(world: &World, dir: &str) {
    let home = Home::open(world.path("operator-1")).unwrap();
    let log = NodeLog::find(home.cluster(), NodeIndex::new(1).unwrap()).unwrap();
    let mut folder = TileFolder::lock(&world.path(dir)).unwrap();
    let size = folder.head(&log.key()).unwrap().unwrap().size;
    let (mut tree, mut roots, mut is_hidden) = (Frontier::new(), Vec::new(), false);
    for tile in Tile::added(0, size) {
        if tile.level > 0 {
            folder.put_hashes(&tile, &roots[..usize::from(tile.width)]).unwrap();
            continue;
        }
        let mut entries = folder.entries(&tile).unwrap();
        for leaf in &mut entries {
            let entry = AuditEntry::from_bytes(leaf).unwrap();
            if !is_hidden && matches!(entry.event, Event::Request { .. }) {
                *leaf = AuditEntry { event: Event::Started, ..entry }.to_bytes();
                is_hidden = true;
            }
        }
        let hashes: Vec<_> = entries.iter().map(|leaf| leaf_hash(leaf)).collect();
        hashes.iter().for_each(|hash| tree.push(*hash));
        roots.push(tree_root(&hashes));
        folder.put_entries(&tile, &entries).unwrap();
        folder.put_hashes(&tile, &hashes).unwrap();
    }
    let config = Config::load(&world.path("node-1")).unwrap();
    let identity = kek::open_identity(&config.identity, &kek::load(&config.kek).unwrap()).unwrap();
    folder.publish(&SignedHead::sign(&log, tree.head(), &identity).note(&log), 0).unwrap();
}

#[track_caller]
fn operator(world: &World, words: &str, code: i32) -> crate::world::Ran {
    world.quorate("operator-1", words).exits(&[code]).unwrap()
}

#[track_caller]
fn find(world: &World, code: i32, dirs: &[&str]) -> Value {
    operator(world, &format!("audit find sought --from {}", dirs.join(" --from ")), code).json()
}

/// Counts the trusted and the unwitnessed uses.
fn marks(found: &Value) -> (usize, usize) {
    let uses = list(&found["items"][0]["uses"]);
    let marked = uses.clone().filter(|used| used["unwitnessed"] == true).count();
    (uses.count() - marked, marked)
}
