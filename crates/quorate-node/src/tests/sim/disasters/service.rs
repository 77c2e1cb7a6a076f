//! Real requests, which show whom the nodes serve and whether a key works.

use super::{Broken, Scene, Story, require, site::position};
use crate::{
    requests::{self, Reply},
    tests::{
        fixture::{Ask, public},
        sim::uses::{Done, Use},
    },
};
use quorate_recovery::VersionId;
use quorate_types::{Format, RefusalReason};
use rand::{RngExt, seq::SliceRandom};

/// The client that never loses its access.
pub(super) const USER: u8 = 50;

/// What an order has decided about a client. No later order reverses it.
pub(super) struct Ruling {
    pub(super) client: u8,
    /// `None` stands for every key.
    pub(super) key: Option<&'static str>,
    pub(super) may: bool,
}

pub(super) fn id(story: &Story) -> VersionId {
    (story.name.parse().unwrap(), story.version)
}

/// Checks that a node does not serve a random version.
pub(super) fn check_held(scene: &mut Scene, node: usize) -> Result<(), Broken> {
    let at = scene.dice.random_range(0..scene.stories.len());
    check_version_held(scene, node, at)
}

/// Checks that a node does not serve a version.
pub(super) fn check_version_held(scene: &mut Scene, node: usize, at: usize) -> Result<(), Broken> {
    let Some(core) = &scene.site.machines[node].core else { return Ok(()) };
    scene.stories[at].look(core)?;
    if scene.stories[at].birth().is_none() {
        return Ok(());
    }
    let ask = begin(scene, at).ask;
    let reply = bring(scene, node, &ask);
    let is_disabled = matches!(reply, Ok(Reply::Refused(RefusalReason::Disabled, _)));
    scene.met.add("outcome: refused as disabled", is_disabled.into());
    require(!matches!(reply, Ok(Reply::Sealed(..))), "access", || {
        format!("node {node} serves {:?} before it is enabled", id(&scene.stories[at]))
    })
}

/// Checks that every node serves a version, and follows the rulings about its key.
pub(super) fn check_access(scene: &mut Scene, at: usize, rulings: &[Ruling]) -> Result<(), Broken> {
    check_client(scene, at, USER, true)?;
    let name = scene.stories[at].name;
    for ruling in rulings.iter().filter(|ruling| ruling.key.is_none_or(|key| key == name)) {
        check_client(scene, at, ruling.client, ruling.may)?;
        scene.met.note(if ruling.may {
            "outcome: grant holds"
        } else {
            "outcome: withdrawal holds"
        });
    }
    Ok(())
}

fn check_client(scene: &mut Scene, at: usize, client: u8, may: bool) -> Result<(), Broken> {
    let mut ask = begin(scene, at).ask;
    (ask.head.client, ask.signer) = (public(client), client);
    (0..scene.site.machines.len()).try_for_each(|node| {
        let reply = bring(scene, node, &ask);
        require(matches!(reply, Ok(Reply::Sealed(..))) == may, "access", || {
            let (version, outcome) = (id(&scene.stories[at]), reply.map(|reply| reply.outcome()));
            format!("client {client} of {version:?} at node {node}: {outcome:?}")
        })
    })
}

/// Uses a version through `t` random nodes. [`Use`] verifies the result under the first public key.
pub(super) fn check_works(scene: &mut Scene, at: usize) -> Result<(), Broken> {
    scene.site.cores().try_for_each(|core| scene.stories[at].look(core))?;
    let committee = &scene.stories[at].newest().unwrap().certificate.public.committee;
    let mut quorum: Vec<usize> = committee.indices().map(position).collect();
    quorum.shuffle(&mut scene.dice);
    quorum.truncate(committee.threshold().as_usize());
    let mut begun = begin(scene, at);
    let mut done = hear(scene, &mut begun, &quorum)?;
    if let Some(Done::Drawn(epoch, signers)) = done {
        let (world, story) = (&scene.site.world, &scene.stories[at]);
        let mut sign = Use::sign(world, &mut scene.dice, at, story, epoch, &signers);
        done = hear(scene, &mut sign, &quorum)?;
    }
    require(matches!(done, Some(Done::Used)), "recovery", || {
        format!("the answers for {:?} give no result", id(&scene.stories[at]))
    })
}

/// Begins a use of the newest epoch.
fn begin(scene: &mut Scene, at: usize) -> Use {
    let story = &scene.stories[at];
    let newest = story.newest().unwrap().certificate.public.epoch;
    let mut uses =
        std::iter::repeat_with(|| Use::begin(&scene.site.world, &mut scene.dice, at, story));
    uses.find(|begun| begun.epoch().is_none_or(|epoch| epoch == newest)).unwrap()
}

fn hear(scene: &mut Scene, begun: &mut Use, quorum: &[usize]) -> Result<Option<Done>, Broken> {
    let mut done = None;
    for node in quorum {
        let (reply, story) = (bring(scene, *node, &begun.ask), &mut scene.stories[begun.key]);
        let Ok(Reply::Sealed(first, also)) = reply else {
            let how = format!("node {node} does not serve {:?}: {}", id(story), describe(reply));
            return Err(Broken { rule: "recovery", how });
        };
        let (world, me) = (&scene.site.world, &scene.site.world.cluster.roster().nodes[*node]);
        for bytes in std::iter::once(first).chain(also) {
            done = begun.hear(world, story, me, &bytes, false)?.or(done);
        }
    }
    Ok(done)
}

fn describe(reply: Result<Reply, String>) -> String {
    match reply {
        Ok(Reply::Refused(_, bytes)) => {
            format!("{:?}", quorate_types::SignedRefusal::from_bytes(&bytes).unwrap().refusal)
        }
        other => format!("{other:?}"),
    }
}

fn bring(scene: &Scene, node: usize, ask: &Ask) -> Result<Reply, String> {
    let core = scene.site.machines[node].core.as_ref().ok_or("it does not run")?;
    let answered = requests::answer(&core.requests, &ask.incoming());
    answered.map(|answered| answered.reply).map_err(|fault| fault.message)
}
