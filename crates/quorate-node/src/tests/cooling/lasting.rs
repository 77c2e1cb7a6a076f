//! A veto outlasts its posting, its author and the cooling-off, and reaches nodes that missed it.

use super::*;
use crate::{
    postings,
    tests::board::{bring, replace_operators},
};
use quorate_board::call::{Call, Reply};

/// Shows a node what vetoes have ended at these peers, and returns what it then states itself.
fn tell(world: &World, i: usize, peers: &[usize]) -> Vec<Hash> {
    let ask = |i: usize, shown| match postings::call(&world.nodes[i].core, &Call::Vetoed(shown)) {
        Ok(Reply::Vetoed(statement)) => statement,
        other => panic!("{other:?}"),
    };
    ask(i, peers.iter().map(|peer| ask(*peer, Vec::new())).collect()).body.0
}

#[test]
fn vetoed_roster_stays_so_for_months_everywhere() {
    let mut world = ruled();
    let (chain, roster) = roster_with(&world, |next| next.quorum = 3);
    for i in 0..2 {
        announce(&world, i, Announcement::Rosters(chain.clone())).unwrap();
        veto(&world, i, CAROL, None, HOUR).unwrap();
    }
    world.clock.pass(3 * MONTH);
    world.restart(0, LIMITS);
    assert_eq!(tell(&world, 2, &[0, 0]), [], "one peer may lie");
    assert_eq!(tell(&world, 2, &[0, 1]), [roster]);
    for i in [0, 2] {
        announce(&world, i, Announcement::Rosters(chain.clone())).unwrap();
        world.clock.pass(WAIT);
        waits(put_roster(&world, i, &chain), "vetoed");
    }
}

#[test]
fn veto_outlasts_the_cooling_off_and_its_author() {
    let world = ruled();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    let (chain, _) = roster_with(&world, |next| next.quorum = 3);
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    announce(&world, 0, Announcement::Rosters(chain.clone())).unwrap();
    veto(&world, 0, 101, None, 0).unwrap();
    rule(&world, &[0, 1, 2], None, 0);
    world.clock.pass(WAIT);
    assert_eq!(longest(&world.nodes[0].core), 0);
    waits(submit(&world, 0, &grant), "vetoed");
    waits(put_roster(&world, 0, &chain), "vetoed");
    replace_operators(&world);
    assert!(tell(&world, 0, &[]).contains(&hash(&world, &grant)));
}

#[test]
fn veto_stops_nothing_that_needs_no_wait() {
    let world = ruled();
    let withdrawal = order(&world, access(1, &[]), Hash::default());
    veto(&world, 0, CAROL, None, MONTH).unwrap();
    announce(&world, 0, Announcement::Order(withdrawal.clone())).unwrap();
    assert!(is_held(&world, 0, &withdrawal));
    assert_eq!(tell(&world, 0, &[]), []);
}

#[test]
fn late_node_gives_no_end_a_second_wait() {
    for is_vetoed in [true, false] {
        let world = ruled();
        let [first, second, late] = [0, 1, 2].map(|i| &*world.nodes[i].core);
        world.clock.pass(1);
        let end = draft(&world, Notice::Rule(Rule { key: None, wait: 0 }), HOUR);
        for (i, core) in [first, second].into_iter().enumerate() {
            post(core, &end, &THIEVES).unwrap();
            if is_vetoed {
                veto(&world, i, CAROL, Some(end.hash()), HOUR).unwrap();
            }
        }
        world.clock.pass(2 * MONTH);
        bring(late, &end, &[first, second]).unwrap();
        world.clock.pass(2 * WAIT);
        assert_eq!(longest(late), WAIT);
        world.vouch(2, &[0, 1], &[end.hash()]);
        assert_eq!(longest(late), if is_vetoed { WAIT } else { 0 });
    }
}
