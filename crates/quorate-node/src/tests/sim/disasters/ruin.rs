//! The disaster, and the sources that it leaves.

use super::{
    Scene,
    history::History,
    oracle,
    service::{Ruling, id},
    site::Image,
};
use crate::records;
use quorate_recovery::{Generation, Parcel, Remains, Seed, ShareId, VersionId};
use quorate_types::{Hash, KeyRecord, Millis, SignedOrder, order::order_hash};
use rand::{RngExt, seq::SliceRandom};
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Only backup files and seeds may be left.
    TotalLoss,
    /// Each node survives or is lost.
    Outage,
    /// Each node survives, is lost, or has snapshots of any age.
    Mix,
    /// Most nodes are restored to one earlier moment.
    Rollback,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::TotalLoss, Self::Outage, Self::Mix, Self::Rollback];
}

/// A generation, and the seeds that still exist.
pub(super) struct Custodians {
    pub(super) generation: Generation,
    pub(super) seeds: Vec<Seed>,
}

#[derive(Default)]
pub(super) struct Sources {
    pub(super) disks: Vec<Image>,
    /// The copies of the backup folder's state.
    pub(super) states: Vec<Vec<u8>>,
    /// The backup folder's other files.
    pub(super) parcels: Vec<Parcel>,
    pub(super) generations: Vec<Custodians>,
    /// The shares that the seeds give together. Only the oracle's checks read them.
    pub(super) backed: Vec<oracle::Secret>,
}

impl Sources {
    pub(super) fn has_backup(&self, generation: &Hash, share: &ShareId) -> bool {
        let parcels = self.parcels.iter().map(Parcel::body);
        let mut dealt =
            parcels.filter(|p| p.header.occasion == *generation).flat_map(|p| &p.pieces);
        dealt.any(|piece| piece.share == *share)
    }

    /// Returns the intact frames of the state files.
    pub(super) fn state(&self) -> Remains {
        let mut state = Remains::default();
        for volume in &self.states {
            state.add_volume(volume);
        }
        state
    }

    fn has_birth(&self, (key, version): &VersionId) -> bool {
        let is_birth = |record: KeyRecord| {
            let public = record.certificate.public;
            (&public.key, public.version, public.parent) == (key, *version, None)
        };
        let holds = |image: &Image| records::record(&*image.disk, key, *version).unwrap().is_some();
        self.disks.iter().any(holds) || self.state().all().any(is_birth)
    }

    fn has_order(&self, hash: &Hash, cluster: &quorate_types::Fingerprint) -> bool {
        let holds = |image: &Image| records::order(&*image.disk, hash).unwrap().is_some();
        let is_it = |order: SignedOrder| order_hash(cluster, &order.0.body) == *hash;
        self.disks.iter().any(holds) || self.state().all().any(is_it)
    }
}

/// Destroys the cluster, and fixes what is due. Returns the rulings that some source still has.
pub(super) fn strike(scene: &mut Scene, kind: Kind, history: History) -> Vec<Ruling> {
    scene.met.add("ruin: total loss", (kind == Kind::TotalLoss).into());
    strike_nodes(scene, kind, &history);
    strike_backup(scene);
    // Often every order of the old cluster has expired by the time of the recovery.
    scene.site.world.clock.pass(scene.dice.random_range(0..60) * Millis::DAY);
    scene.sources.backed = oracle::open_backups(&scene.sources, None);

    let on_disks = scene.oracle.recoverable(scene.sources.disks.iter(), &[]);
    let shared = scene.oracle.recoverable(scene.sources.disks.iter(), &scene.sources.backed);
    let (due, unborn): (BTreeSet<_>, BTreeSet<_>) =
        shared.into_keys().partition(|version| scene.sources.has_birth(version));
    let only_backed = due.iter().filter(|version| !on_disks.contains_key(version));
    let lost = scene.stories.iter().filter(|story| !due.contains(&id(story)));
    scene.met.add("outcome: back", due.len());
    scene.met.add("outcome: back only by custodians", only_backed.count());
    scene.met.add("outcome: lost", lost.count());
    scene.met.add("outcome: lost with shares but no birth record", unborn.len());
    scene.due = due;

    let cluster = scene.site.world.cluster.fingerprint();
    let left =
        history.rulings.into_iter().filter(|(hash, _)| scene.sources.has_order(hash, cluster));
    left.map(|(_, ruling)| ruling).collect()
}

/// Destroys everything but as many of the recovered nodes as the highest threshold needs.
pub(super) fn strike_again(scene: &mut Scene) {
    let held = scene.oracle.recoverable(scene.site.homes(), &[]);
    let mut disks = scene.site.stop();
    disks.shuffle(&mut scene.dice);
    disks.truncate(held.into_values().max().unwrap_or_default());
    scene.sources = Sources { disks, ..Sources::default() };
    scene.back.clear();
}

fn strike_nodes(scene: &mut Scene, kind: Kind, history: &History) {
    let moments = &history.moments;
    let common = scene.dice.random_range(0..moments.len());
    for (at, home) in scene.site.stop().into_iter().enumerate() {
        let (survives, snapshots) = match kind {
            Kind::TotalLoss => (false, 0),
            Kind::Outage => (scene.dice.random_bool(0.65), 0),
            Kind::Mix => (scene.dice.random_bool(0.35), scene.dice.random_range(0..3)),
            Kind::Rollback => (false, scene.dice.random_bool(0.85).into()),
        };
        scene.met.add("ruin: node survives", survives.into());
        scene.met.add("ruin: node lost", (!survives && snapshots == 0).into());
        scene.sources.disks.extend(survives.then_some(home));
        for _ in 0..snapshots {
            let any = scene.dice.random_range(0..moments.len());
            let moment = &moments[if kind == Kind::Rollback { common } else { any }];
            scene.met.note("ruin: snapshot");
            scene.met.add("ruin: snapshot in a ceremony", moment.is_in_ceremony.into());
            scene.sources.disks.push(moment.images[at].copy());
        }
    }
}

fn strike_backup(scene: &mut Scene) {
    if let Some(first) = scene.sources.states.first_mut()
        && scene.dice.random_bool(0.3)
    {
        first.truncate(scene.dice.random_range(0..first.len()));
    }
    let mut parcels = std::mem::take(&mut scene.sources.parcels);
    parcels.retain(|_| !scene.happens(0.12, "ruin: backup file lost"));
    let mut generations = std::mem::take(&mut scene.sources.generations);
    for custodians in &mut generations {
        custodians.seeds.retain(|_| !scene.happens(0.2, "ruin: seed lost"));
    }
    (scene.sources.parcels, scene.sources.generations) = (parcels, generations);
}
