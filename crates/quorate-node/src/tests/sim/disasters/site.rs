//! The machines of one roster, which can lose their power and start again.

use crate::{
    ceremonies,
    clock::Clock,
    core::{Core, CoreLimits},
    keys::evaluator::Honest,
    node::startup,
    orders::rosters,
    quarantine::{self, life, sightings},
    recovery::disk,
    setup::enrol::Place,
    tests::{
        fixture::{self, LIMITS, TestClock, World, key, public},
        sim::disk::Disk,
    },
};
use quorate_ceremony::{Conductor, Failure, Outcome};
use quorate_crypto::{answer::ReplyKey, hybrid::OpeningKey};
use quorate_fixtures::{node_entry, signed_cluster};
use quorate_recovery::{Remains, Share};
use quorate_rpc::v1::{PutSealRequest, step_result::Outcome as Answered};
use quorate_store::Store;
use quorate_types::{authority::Seal, *};
use rand::{RngExt, rngs::StdRng};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Longer than any request lives, so that a started node refuses none as a possible replay.
const FENCE: u64 = 200_000;
/// A ceremony without faults takes fewer rounds.
const ROUNDS: usize = 50;

/// A stopped node's home, or a snapshot of a home.
pub(super) struct Image {
    /// The number of its identity.
    pub(super) identity: u8,
    pub(super) cluster: Cluster,
    pub(super) disk: Arc<Disk>,
}

impl Image {
    pub(super) fn copy(&self) -> Self {
        Self { identity: self.identity, cluster: self.cluster.clone(), disk: self.disk.image() }
    }

    pub(super) fn shares(&self) -> Vec<Share> {
        disk::shares(&*self.disk, &key(self.identity))
    }

    /// Returns what `recovery prepare` lists.
    pub(super) fn offer(&self) -> Remains {
        disk::list(&*self.disk, &key(self.identity), &self.cluster, &self.shares())
    }

    /// Starts a process on this very disk.
    pub(super) fn boot(&self, clock: &Arc<TestClock>) -> Core {
        let me = self.cluster.entry_of(&public(self.identity)).unwrap().clone();
        let core = Core::new(
            Place { cluster: self.cluster.clone(), me },
            key(self.identity),
            Arc::clone(&self.disk) as Arc<dyn Store>,
            Arc::clone(clock) as Arc<dyn Clock>,
            Arc::new(Honest),
            CoreLimits { replay_entries: 1000, replay_entries_per_client: 500, ..LIMITS },
            CancellationToken::new(),
        )
        .unwrap();
        startup::load(&core).unwrap();
        clock.pass(FENCE);
        core
    }
}

pub(super) struct Machine {
    pub(super) home: Image,
    pub(super) core: Option<Core>,
    /// Whether the home has its receiving key.
    pub(super) is_receiving: bool,
}

pub(super) struct Site {
    /// Has the roster, the clock and the client's reply key, and no nodes.
    pub(super) world: World,
    /// In the order of their indices.
    pub(super) machines: Vec<Machine>,
}

impl Site {
    /// Starts a new cluster, whose nodes have the identities from 1 on.
    pub(super) fn found(
        size: u8,
        nonce: [u8; 32],
        clock: Arc<TestClock>,
        dice: &mut StdRng,
    ) -> Self {
        let node = |(n, country): (u8, &str)| node_entry(n, &format!("Host{country}"), country);
        let nodes = (1..=size).zip(["CH", "IS", "DE", "JP", "BR"]).map(node).collect();
        let cluster = signed_cluster(&Roster { nodes, nonce, ..fixture::roster() }, &[101, 102]);
        let reply = ReplyKey::generate(dice);
        let world = World { cluster, clock, nodes: Vec::new(), reply, record: None };
        let mut site = Self { world, machines: Vec::new() };
        site.install(site.world.cluster.clone(), 1..=size, false);
        site
    }

    /// Starts empty machines under a roster.
    pub(super) fn install(
        &mut self,
        cluster: Cluster,
        identities: impl Iterator<Item = u8>,
        is_receiving: bool,
    ) {
        let machine = |identity| {
            let home = Image { identity, cluster: cluster.clone(), disk: Arc::default() };
            Machine { home, core: None, is_receiving }
        };
        self.machines = identities.map(machine).collect();
        self.world.cluster = cluster;
        self.start_stopped();
    }

    /// Starts each machine that has no process.
    pub(super) fn start_stopped(&mut self) {
        self.notice_cuts();
        for machine in self.machines.iter_mut().filter(|machine| machine.core.is_none()) {
            // The copy has no planned power cut.
            machine.home = machine.home.copy();
            let core = machine.home.boot(&self.world.clock);
            if machine.is_receiving {
                core.receiving.set(receiving_key(machine.home.identity));
            }
            machine.core = Some(core);
        }
        self.acquaint();
    }

    /// Ends the processes whose power has gone.
    pub(super) fn notice_cuts(&mut self) -> usize {
        let dead = self.machines.iter_mut().filter(|machine| machine.home.disk.is_dead());
        let stop = |machine: &mut Machine| {
            machine.core = None;
            machine.home = machine.home.copy();
        };
        dead.map(stop).count()
    }

    /// Delivers the witnesses' statements to every running node.
    pub(super) fn acquaint(&self) {
        for core in self.cores() {
            let checkpoint = life::progress(&core.quarantine).to_bytes();
            let peers = self.cores().filter(|peer| peer.local.index() != core.local.index());
            let word = |peer: &Core| sightings::answer(&peer.quarantine, &checkpoint).ok();
            let words: Vec<Vec<u8>> = peers.filter_map(word).collect();
            // The statements take effect even if they cannot be stored.
            let _ = quarantine::accept_sightings(&core.quarantine, &words);
        }
    }

    pub(super) fn cores(&self) -> impl Iterator<Item = &Core> {
        self.machines.iter().filter_map(|machine| machine.core.as_ref())
    }

    pub(super) fn homes(&self) -> impl Iterator<Item = &Image> {
        self.machines.iter().map(|machine| &machine.home)
    }

    /// Stops all machines, and returns their homes.
    pub(super) fn stop(&mut self) -> Vec<Image> {
        self.machines.drain(..).map(|machine| machine.home.copy()).collect()
    }

    pub(super) fn now(&self) -> Millis {
        self.world.clock.now().wall
    }

    /// Has a quorum of operators sign an order under the newest roster.
    pub(super) fn order(
        &self,
        action: Action,
        predecessor: Hash,
        dice: &mut StdRng,
    ) -> VerifiedOrder {
        let (cluster, mut nonce) = (&self.world.cluster, dice.random::<[u8; 32]>());
        // Every marker begins with a letter.
        nonce[0] = 0;
        let order = Order {
            roster_version: cluster.roster().version,
            issued_at: self.now(),
            expires_at: self.now().plus(Millis::DAY),
            nonce,
            ..self.world.order(action, predecessor)
        };
        VerifiedOrder::verify(cluster, &self.world.signed(order, &[101, 103])).unwrap()
    }

    /// Returns the committee of all nodes.
    pub(super) fn committee(&self, threshold: u16) -> Committee {
        let nodes = self.world.cluster.roster().nodes.iter();
        let members = nodes.map(|node| Member { index: node.index, identity: node.identity });
        Committee::new(members.collect(), threshold).unwrap()
    }

    /// Conducts a ceremony without faults. `goes_on` sees each answer, and can end the ceremony there.
    pub(super) fn conduct(
        &self,
        mut conductor: Conductor,
        mut goes_on: impl FnMut(&[u8]) -> bool,
    ) -> Option<KeyRecord> {
        for _ in 0..ROUNDS {
            for send in conductor.poll(self.now()) {
                let core = self.machines[position(send.ticket.node)].core.as_ref().unwrap();
                let results = ceremonies::run(core, send.ticket.step, &[send.request.to_vec()]);
                let answer = match results.unwrap().remove(0).outcome.unwrap() {
                    Answered::Done(bytes) => Ok(bytes),
                    Answered::Fault(fault) => {
                        let code = u16::try_from(fault.code).unwrap();
                        Err(Failure::Fault { code, message: fault.message })
                    }
                };
                if !goes_on(answer.as_deref().unwrap_or_default()) {
                    return None;
                }
                let answer = answer.as_deref().map_err(Clone::clone);
                conductor.on_answer(&send.ticket, answer, self.now());
            }
            match conductor.outcome() {
                Some(Outcome::Born { record, .. } | Outcome::Moved { record, .. }) => {
                    return Some((**record).clone());
                }
                Some(Outcome::Failed { reason, .. }) => panic!("{reason}"),
                None => {}
            }
        }
        panic!("a ceremony without faults does not end");
    }
}

/// Returns a node's position among the machines.
pub(super) fn position(node: NodeIndex) -> usize {
    usize::from(node.get()) - 1
}

/// Returns the receiving key of the home with this identity.
pub(super) fn receiving_key(identity: u8) -> OpeningKey {
    OpeningKey::from_seed(&[!identity; 32])
}

/// Sends a seal to a node, up to the first part that fails.
pub(super) fn put_seal(core: &Core, seal: &Seal) -> Result<(), quorate_rpc::Fault> {
    (0..seal.parts()).try_for_each(|part| {
        let (nonce, content) = (seal.nonce().to_vec(), seal.part(part).unwrap());
        rosters::put_seal(&core.orders, &PutSealRequest { nonce, part, content }).map(drop)
    })
}
