//! What people get wrong on the way. Each mistake is refused, or changes nothing that matters.

use super::{
    Broken, Scene, Story,
    history::first_order,
    oracle::{check_no_harm, open_backups},
    require,
    runbook::berth,
    site::{Image, Site, put_seal},
};
use crate::{
    orders::rosters,
    tests::fixture::{key, public},
};
use quorate_ceremony::{Conductor, Pace};
use quorate_crypto::IdentityKey;
use quorate_recovery::{
    Choices, Consent, ConsentError, Parcel, Plan, PlanError, Recovery, Remains, Seed, SignedBerth,
};
use quorate_types::*;
use rand::RngExt;
use std::sync::Arc;

/// The identity of a home that an administrator has prepared in vain.
const SPARE: u8 = 250;

/// Mistakes in the sources of a plan. `files` has no berths yet.
pub(super) fn in_offers(
    scene: &mut Scene,
    known: &Cluster,
    files: &mut Remains,
    berths: &[SignedBerth],
    choices: &Choices,
) -> Result<(), Broken> {
    if !scene.sources.disks.is_empty() && scene.happens(0.25, "mistake: offer twice") {
        let at = scene.dice.random_range(0..scene.sources.disks.len());
        let offer = scene.sources.disks[at].offer().to_volume();
        files.add_volume(&offer);
        files.add_volume(&offer);
    }
    if scene.happens(0.15, "mistake: other cluster") {
        files.append(stranger(scene).offer());
    }
    let plan = |berths: &[SignedBerth]| {
        let mut files = files.clone();
        berths.iter().for_each(|berth| files.add(berth));
        Plan::write(known, &mut files, choices.clone()).err()
    };
    if scene.happens(0.2, "mistake: forgotten berth") {
        let error = plan(&berths[1..]);
        let is_refused = matches!(error, Some(PlanError::NoBerth(_) | PlanError::Nothing));
        require_refusal(is_refused, "a plan without a node")?;
    }
    if scene.happens(0.2, "mistake: second berth") {
        let error = plan(&[berths, &[berth(&berths[0].body().entry, SPARE)]].concat());
        let is_refused = matches!(error, Some(PlanError::Rule(_) | PlanError::Nothing));
        require_refusal(is_refused, "a plan with two homes for one node")?;
    }
    Ok(())
}

/// Mistakes while a plan has one of its two signatures.
pub(super) fn in_signing(
    scene: &mut Scene,
    known: &Cluster,
    files: &mut Remains,
    plan: &Plan,
) -> Result<(), Broken> {
    let is_stale = scene.happens(0.2, "mistake: stale plan");
    if is_stale {
        // An operator signs an earlier draft, and copies the signature into the folder.
        let mut choices = plan.choices().clone();
        choices.seed = scene.dice.random();
        files.add(&Plan::write(known, &mut files.clone(), choices).unwrap().sign(&key(102)));
    }
    if is_stale || scene.happens(0.2, "mistake: deal before signatures") {
        let error = Consent::read(files, scene.site.now()).err();
        let is_refused = matches!(error, Some(ConsentError::Plan(PlanError::Unsigned { .. })));
        require_refusal(is_refused, "a plan with one signature")?;
    }
    Ok(())
}

/// Mistakes of dealers.
pub(super) fn in_dealing(
    scene: &mut Scene,
    consent: &Consent,
    files: &Remains,
) -> Result<(), Broken> {
    let now = scene.site.now();
    if scene.happens(0.1, "mistake: stale plan") {
        let error = Consent::read(files, now.plus(31 * Millis::DAY)).err();
        require_refusal(matches!(error, Some(ConsentError::Time(_))), "an expired plan")?;
    }
    if scene.happens(0.2, "mistake: wrong generation") {
        let unordered = Seed::generate(&mut scene.dice);
        let error = consent.deal_backup(&unordered, files, now, &mut scene.dice).err();
        require_refusal(matches!(error, Some(ConsentError::OtherSeed(_))), "a foreign seed")?;
    }
    let seed = scene.sources.generations.iter().flat_map(|custodians| &custodians.seeds).next();
    if let Some(paper) = seed.map(Seed::to_paper)
        && scene.happens(0.5, "mistake: mistyped seed")
    {
        let mut lines: Vec<String> = paper.iter().map(|line| line.to_string()).collect();
        let at = scene.dice.random_range(0..lines.len());
        let line = &mut lines[at];
        let places: Vec<_> = line.match_indices(|c: char| c.is_ascii_alphanumeric()).collect();
        let (at, typed) = places[scene.dice.random_range(0..places.len())];
        let typo = if typed == "7" { "3" } else { "7" };
        line.replace_range(at..=at, typo);
        require_refusal(Seed::from_paper(&lines).is_err(), "a mistyped seed")?;
    }
    Ok(())
}

/// Lets one disk or custodian seal wrong values for a node, if no version needs that dealer.
pub(super) fn let_one_lie(scene: &mut Scene, dealt: &mut [Parcel]) {
    if dealt.is_empty() || scene.dice.random_bool(0.3) {
        return;
    }
    let header = &dealt[scene.dice.random_range(0..dealt.len())].body().header;
    let (liar, is_custodian, sources) = (header.dealer, header.custodian.is_some(), &scene.sources);
    let honest = sources.disks.iter().filter(|image| public(image.identity) != liar);
    let without = scene.oracle.recoverable(honest, &open_backups(sources, Some(liar)));
    if without != scene.oracle.recoverable(sources.disks.iter(), &sources.backed) {
        return;
    }
    scene.met.note(if is_custodian { "trouble: lying custodian" } else { "trouble: lying disk" });
    let seeds = sources.generations.iter().flat_map(|custodians| &custodians.seeds);
    let nodes = sources.disks.iter().map(|image| key(image.identity));
    let mut keys = nodes.chain(seeds.map(Seed::signing_key));
    let signer: IdentityKey = keys.find(|key| key.public() == liar).unwrap();
    let victim = scene.dice.random_range(0..scene.site.world.cluster.roster().nodes.len());
    for parcel in dealt.iter_mut().filter(|parcel| *parcel.author() == liar) {
        let mut contents = parcel.body().clone();
        contents.pieces.iter_mut().for_each(|piece| piece.values[victim].bytes[0] ^= 1);
        *parcel = Parcel::sign(contents, &signer);
    }
}

/// Somebody starts an old home, which learns that the recovery has replaced it.
pub(super) fn start_an_old_node(scene: &mut Scene, recovery: &Recovery) -> Result<(), Broken> {
    if scene.sources.disks.is_empty() || !scene.happens(0.3, "mistake: old node started") {
        return Ok(());
    }
    let at = scene.dice.random_range(0..scene.sources.disks.len());
    let image = &mut scene.sources.disks[at];
    if image.cluster.roster().node_by_identity(&public(image.identity)).is_some() {
        let core = image.boot(&scene.site.world.clock);
        let chain = recovery.cluster().chain().iter().map(Format::to_bytes).collect::<Vec<_>>();
        rosters::put(&core.orders, &chain).unwrap();
        put_seal(&core, recovery.plan().seal()).unwrap();
        image.cluster = recovery.cluster().clone();
    }
    check_no_harm(scene)
}

/// Returns a home of another cluster, which has the same operators, identities and key name.
fn stranger(scene: &mut Scene) -> Image {
    let mut site = Site::found(3, [8; 32], Arc::clone(&scene.site.world.clock), &mut scene.dice);
    let story = Story::new(&site.world, Purpose::Decrypt, None);
    let (_, order) = first_order(&site, &story, &mut scene.dice);
    let cluster = Arc::new(site.world.cluster.clone());
    site.conduct(Conductor::new(cluster, order, Pace::default()).unwrap(), |_| true);
    site.stop().remove(0)
}

fn require_refusal(is_refused: bool, what: &str) -> Result<(), Broken> {
    require(is_refused, "no harm", || format!("{what} is not refused as it should be"))
}
