//! A node that has missed a mandate until its expiry takes it only on the word of enough peers.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::world::World;

const GIVE: &str = "mandate give shop/ --client client --quota 20 --committee 1,2,3 --threshold 2";

#[test]
#[ignore = "ci"]
fn list_says_why_an_expired_mandate_waits() {
    let mut world = World::start([].into()).unwrap();
    world.await_nodes(5);
    ["node-4", "node-5"].iter().for_each(|node| world.stop_server(node));
    order(&world, GIVE);
    world.pass(40 * 86_400);
    world.await_nodes(3);

    // Without any key, three peers must vouch.
    world.stop_server("node-3");
    world.start_server("node-4");
    let listed = await_list(&world, "(a mandate) waits");
    assert!(listed.contains("if this date keeps moving"), "{listed}");

    order(&world, "mandate end shop/");
    order(&world, GIVE);
    await_list(&world, "nothing waits");
}

fn order(world: &World, words: &str) {
    let id = world.quorate("operator-1", words).order().unwrap();
    world.quorate("operator-2", &format!("order approve {id} --yes")).exits(&[0, 4]).unwrap();
}

#[track_caller]
fn await_list(world: &World, words: &str) -> String {
    let mut listed = String::new();
    let is_found = (0..60).any(|_| {
        world.pass(6);
        listed = world.run("quorate --home operator-1 order waiting").stdout;
        listed.contains(words)
    });
    assert!(is_found, "{listed}");
    listed
}
