//! The commands of `docs/operate/small-team.md`.

use super::{add_first_key, assert_decrypts, reader::Reader, shorten_wait};
use crate::installation::deployment::{INSTALL, page, sections};

#[test]
#[ignore = "long"]
fn three_people_found_and_grow_a_cluster() {
    let people = ["alice", "bob", "carol", "alice-seed", "bob-seed", "carol-seed", "shop"];
    let Some(mut reader) = Reader::new(&people) else { return };
    let (guide, page) = (page("operate/deployment"), page("operate/small-team"));
    reader.follow(sections(&guide, &[INSTALL]));
    let (description, _) = page.split_once("```toml\n").unwrap().1.split_once("```").unwrap();
    reader.must("alice", &format!("cat >founding.toml <<'END'\n{description}END"));
    reader.follow_until(sections(&page, &["Bootstrap the cluster"]), "quorate apply");
    reader.repeat("alice", "quorate cluster status", |_, text| text.contains("3 serve"));
    for operator in ["alice", "bob"] {
        shorten_wait(&reader, operator);
    }
    reader.finish();
    add_first_key(&mut reader, &guide);
    reader.repeat("alice", "quorate doctor --check", |code, _| code == 0);
    reader.machines.stop("node-3", "quorate-node").unwrap();
    assert_decrypts(&reader);
    reader.machines.start("node-3", "quorate-node").unwrap();
    reader.repeat("alice", "quorate cluster status", |_, text| text.contains("3 serve"));

    let second = page.replace("node-4", "node-5");
    for page in [&page, &second] {
        reader.follow(sections(page, &["Add a node"]));
    }
    reader.follow(sections(&page, &["Move the keys to five nodes"]));
    reader.repeat("alice", "quorate doctor --check", |code, _| code == 0);
    // A key's stated threshold must also hold for its rotation schedule.
    reader.must("alice", "echo 'threshold = 3' >>cluster.toml");
    reader.repeat("alice", "quorate plan --check", |code, _| code == 0);
    for node in ["node-1", "node-2"] {
        reader.machines.stop(node, "quorate-node").unwrap();
    }
    assert_decrypts(&reader);
}
