//! Plays `recovery run`, which can end at any call while nodes crash and start again.

use super::{
    Broken, Scene,
    oracle::check_no_harm,
    require,
    service::{check_held, id},
    site::{position, put_seal},
};
use crate::{
    recovery::call,
    tests::{fixture::key, sim::disk::Cut},
};
use quorate_recovery::{
    Authored, Call, Conductor, Ending, Finish, Outcome, Paper, Parcel, Pool, Recovery, Reply,
    VersionId,
};
use quorate_types::{Format, VerifiedOrder};
use rand::RngExt;
use std::collections::BTreeMap;

/// What ends a run early.
pub(super) enum Stop {
    Interrupted,
    /// A node has refused something that a later step depends on.
    Refused(String),
    Broken(Broken),
}

impl From<Broken> for Stop {
    fn from(broken: Broken) -> Self {
        Self::Broken(broken)
    }
}

pub(super) type Endings = BTreeMap<VersionId, Ending>;

pub(super) struct Run<'a> {
    pub(super) scene: &'a mut Scene,
    pub(super) recovery: &'a Recovery,
    /// Every call so far, also of earlier runs and recoveries, with its node's position.
    pub(super) sent: &'a mut Vec<(usize, Call)>,
    /// The calls until the command is killed. `None` is a run without any trouble.
    pub(super) fuse: Option<usize>,
}

impl Run<'_> {
    pub(super) fn whole(&mut self, parcels: &[Parcel]) -> Result<Endings, Stop> {
        self.bring_seal()?;
        self.bring_orders()?;
        let endings = self.conduct(parcels)?;
        if endings.values().all(|ending| matches!(ending, Ending::Recovered(_))) {
            let cluster = self.recovery.cluster();
            let finish =
                Finish { fingerprint: *cluster.fingerprint(), roster: cluster.roster_hash() };
            self.call_all(&Call::Finish(Authored::sign(finish, &key(101))))?;
        }
        Ok(endings)
    }

    pub(super) fn bring_seal(&mut self) -> Result<(), Stop> {
        self.scene.site.start_stopped();
        let seal = self.recovery.plan().seal();
        let sent = self.scene.site.cores().try_for_each(|core| put_seal(core, seal));
        self.scene.site.acquaint();
        check_no_harm(self.scene)?;
        sent.map_err(|fault| Stop::Refused(fault.message))
    }

    fn bring_orders(&mut self) -> Result<(), Stop> {
        let recovery = self.recovery;
        let earlier = recovery.plan().survey().papers().to_list().into_iter();
        let own = Paper::Decree(recovery.decree().signed().clone());
        for paper in std::iter::once(own).chain(earlier.map(|(_, paper)| paper)) {
            self.call_all(&Call::Keep { paper, nonce: [0; 32], vouchers: Vec::new() })?;
        }
        let own = recovery.own_orders().map(VerifiedOrder::signed);
        self.call_all(&Call::Orders(recovery.carried().iter().chain(own).cloned().collect()))
    }

    pub(super) fn conduct(&mut self, parcels: &[Parcel]) -> Result<Endings, Stop> {
        let pool = Pool::new(self.recovery, parcels);
        let mut conductor = Conductor::new(&pool, self.recovery.moves(), 0, &key(101));
        while let calls = conductor.calls()
            && !calls.is_empty()
        {
            let mut replies = BTreeMap::new();
            for (node, request) in calls {
                replies.insert(node, self.call(position(node), request)?);
            }
            conductor.take(replies);
            let node = self.scene.dice.random_range(0..self.scene.site.machines.len());
            check_held(self.scene, node)?;
        }
        let endings = conductor.into_report().endings;
        for (version, ending) in &endings {
            let Ending::Recovered(record) = ending else { continue };
            let is_due = self.scene.due.contains(version);
            require(is_due, "recovery", || format!("{version:?} is back without its shares"))?;
            let story = self.scene.stories.iter_mut().find(|story| id(story) == *version);
            story.unwrap().hear(record)?;
            self.scene.back.insert(version.clone());
        }
        check_no_harm(self.scene)?;
        Ok(endings)
    }

    /// Sends a call that every node must accept in full.
    fn call_all(&mut self, request: &Call) -> Result<(), Stop> {
        for node in 0..self.scene.site.machines.len() {
            let reply = self.call(node, request.clone())?.map_err(Stop::Refused)?;
            if let Reply::Items(outcomes) = reply
                && outcomes.iter().any(|outcome| *outcome != Outcome::Done)
            {
                return Err(Stop::Refused(format!("node {node} answers {outcomes:?}")));
            }
        }
        Ok(())
    }

    fn call(&mut self, node: usize, request: Call) -> Result<Result<Reply, String>, Stop> {
        if let Some(left) = self.fuse {
            self.fuse = Some(left.checked_sub(1).ok_or(Stop::Interrupted)?);
            self.trouble(node)?;
        }
        self.sent.push((node, request.clone()));
        Ok(deliver(self.scene, node, &request)?)
    }

    fn trouble(&mut self, node: usize) -> Result<(), Broken> {
        let scene = &mut *self.scene;
        if scene.dice.random_bool(0.04) {
            let cut = Cut { after: scene.dice.random_range(0..3), kept: scene.dice.random() };
            scene.site.machines[node].home.disk.cut_power(cut);
        }
        if scene.site.machines[node].core.is_none() && scene.dice.random_bool(0.5) {
            scene.site.start_stopped();
        }
        if scene.dice.random_bool(0.05) {
            repeat_a_call(scene, self.sent)?;
        }
        Ok(())
    }
}

/// Sends an earlier call again, as a second operator or a stale folder would.
pub(super) fn repeat_a_call(scene: &mut Scene, sent: &[(usize, Call)]) -> Result<(), Broken> {
    if sent.is_empty() {
        return Ok(());
    }
    scene.met.note("mistake: repeated call");
    let (node, request) = &sent[scene.dice.random_range(0..sent.len())];
    deliver(scene, *node, request).map(drop)
}

fn deliver(
    scene: &mut Scene,
    node: usize,
    request: &Call,
) -> Result<Result<Reply, String>, Broken> {
    let (machine, bytes) = (&mut scene.site.machines[node], request.to_bytes());
    let Some(core) = &machine.core else { return Ok(Err("it does not run".to_owned())) };
    let reply = call(core, Call::from_bytes(&bytes).unwrap()).map_err(|fault| fault.message);
    machine.is_receiving = core.receiving.is_present();
    scene.exposure.show(bytes);
    reply.iter().for_each(|reply| scene.exposure.show(reply.to_bytes()));
    check_no_harm(scene)?;
    Ok(reply)
}
