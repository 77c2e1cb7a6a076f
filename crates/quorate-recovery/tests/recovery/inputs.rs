//! Whoever carries a recovery's files drops, swaps or replays a frame.

use crate::world::*;
use quorate_recovery::{volume::Volume, *};
use quorate_types::{authority::Holds, *};

/// Stands for a freeze or a rule, which no plan reads and a confirmation acts on.
const POSTING: &[u8] = b"QLPO a freeze";

fn frames(files: &Remains) -> Vec<Vec<u8>> {
    volume::read(&files.to_volume()).0.into_iter().map(<[u8]>::to_vec).collect()
}

fn collect<'a>(frames: impl IntoIterator<Item = &'a Vec<u8>>) -> Remains {
    let (mut volume, mut files) = (Volume::default(), Remains::default());
    frames.into_iter().for_each(|frame| volume.push_frame(frame));
    files.add_volume(&volume.finish());
    files
}

/// Returns the files without each frame, with each `older` one in place of one of its kind, and with
/// each `older` one added.
fn tampered(files: &Remains, older: &Remains) -> Vec<Remains> {
    let (own, mut older) = (frames(files), frames(older));
    older.retain(|frame| !own.contains(frame));
    let mut all: Vec<_> = older.iter().map(|old| collect(own.iter().chain([old]))).collect();
    for frame in &own {
        let rest = || own.iter().filter(|other| *other != frame);
        let alike = older.iter().filter(|old| old[..4] == frame[..4]);
        all.extend(alike.map(|old| collect(rest().chain([old]))).chain([collect(rest())]));
    }
    all
}

/// Returns node 1's offer with all that a world has, and its code.
fn offer(world: &World) -> (Remains, Hash) {
    let (mut files, berth) = (world.files.clone(), berth(1, 11));
    files.add(&berth);
    let manifest = Manifest::new(berth.body().code(), &files);
    files.add(&manifest);
    (files, manifest.code())
}

/// Returns a world as it was earlier, and after a higher threshold, a revocation and a freeze.
fn worlds() -> [World; 2] {
    let mut world = World::new();
    let birth = world.create("payroll");
    let refreshed = world.refresh(&birth);
    world.files.add(&refreshed.record.order);
    let mut older = world.clone();
    older.files.add(&refreshed.record);
    older.list(&[1, 2, 3], &[&refreshed]);
    older.files.append(collect([&b"QLPO a thaw".to_vec()]));

    let raised = world.reshare(&refreshed, committee(ALL, 4));
    world.files.add(&raised.record);
    world.list(&[1, 2, 3, 4], &[&raised]);
    let revoked = world.order(Hash::default(), Action::RevokeClient { client: key(50).public() });
    world.acknowledge(&[1], revoked.hash(), Holds::Whole);
    world.files.append(collect([&POSTING.to_vec()]));
    [older, world]
}

#[test]
fn an_offers_code_confirms_all_its_frames() {
    let [older, world] = worlds();
    let (whole, code) = offer(&world);
    let confirmed = |mut files: Remains| {
        (2..=5).for_each(|node| files.add(&berth(node, 10 + node)));
        let plan = Plan::write(&world.cluster, &mut files, choices()).ok()?;
        plan.codes(&plan.berths()[0]).contains(&code).then_some((plan, frames(&files)))
    };
    let (intended, _) = confirmed(whole.clone()).unwrap();
    let accepted = tampered(&whole, &offer(&older).0).into_iter().filter_map(confirmed);
    let mut additions = 0;
    for (plan, has) in accepted {
        assert!(frames(&whole).iter().all(|frame| has.contains(frame)));
        assert_eq!(plan.moves()[0].action, intended.moves()[0].action, "an older record has acted");
        additions += 1;
    }
    assert!(additions > 0);
    assert!(confirmed(offer(&older).0).is_none());
}

#[test]
fn a_signed_plan_is_refused_or_unchanged() {
    let [older, ordered] =
        worlds().map(|world| World { files: offer(&world).0, ..world }.recover());
    let known = ordered.recovery.plan().survey().cluster();
    let by_operator = |files: &Remains| {
        let recovery = Plan::read(known, files).ok()?.into_recovery(files).ok()?;
        Some((recovery.decree().hash(), frames(&recovery.plan().sources(files.clone()).ok()?)))
    };
    let by_dealer = |files: &Remains| {
        let consent = Consent::read(files, NOW).ok()?;
        Some((consent.decree().hash(), frames(&consent.sources(files).ok()?)))
    };
    let signed = by_operator(&ordered.files).unwrap();
    assert!(signed.1.contains(&POSTING.to_vec()));
    assert!(by_dealer(&ordered.files).unwrap() == signed);
    let mut all = tampered(&ordered.files, &older.files);
    // Without its basis and its seal, a plan must not pass for an earlier release's.
    let is_kept =
        |frame: &&Vec<u8>| ![b"QBAS", b"QSLF", b"QLPO"].iter().any(|k| frame.starts_with(*k));
    all.push(collect(frames(&ordered.files).iter().filter(is_kept)));
    for (at, files) in all.iter().enumerate() {
        assert!(by_operator(files).is_none_or(|read| read == signed), "operator, change {at}");
        assert!(by_dealer(files).is_none_or(|read| read == signed), "dealer, change {at}");
    }
}
