//! Operators who prepare, plan, sign, deal, run and confirm, until nothing more can be saved.

use super::{
    Broken, Scene,
    history::GRANTED,
    mistakes,
    oracle::check_no_harm,
    require, ruin,
    run::{Endings, Run, Stop, repeat_a_call},
    service::{self, Ruling, id},
    site::receiving_key,
};
use crate::{
    orders,
    tests::fixture::{key, public},
};
use quorate_recovery::{
    Berth, Call, Choices, Consent, ConsentError, Ending, Parcel, Plan, PlanError, Pool, Recovery,
    Remains, SignedBerth, Survey,
};
use quorate_types::Grantee;
use quorate_types::*;
use rand::{RngExt, seq::SliceRandom};

/// The identity of the first new node. The numbers below it are taken by the fixture's parties.
const FIRST_NEW: u8 = 130;

pub(super) struct Operators {
    /// The newest roster chain in their homes.
    known: Cluster,
    rulings: Vec<Ruling>,
    next_identity: u8,
    /// The folders of earlier recoveries in the chain.
    folders: Vec<Remains>,
    /// What was dealt for the recovery before this one.
    stale: Vec<Parcel>,
    sent: Vec<(usize, Call)>,
}

/// How operators go about one recovery.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    /// They may forget sources for good, and may give up half-way.
    Careless,
    /// They use every source and go on to the end, whatever else they mistype.
    Thorough,
    /// They also leave out the backups for which too few seeds are left.
    Selective,
}

/// A signed recovery and its folder.
struct Folder {
    recovery: Recovery,
    files: Remains,
    identities: Vec<u8>,
    /// The positions of the disks that it lists.
    disks: Vec<usize>,
    dealt: Vec<Parcel>,
    is_started: bool,
}

impl Operators {
    pub(super) fn new(scene: &Scene, rulings: Vec<Ruling>) -> Self {
        Self {
            known: scene.site.world.cluster.clone(),
            rulings,
            next_identity: FIRST_NEW,
            folders: Vec::new(),
            stale: Vec::new(),
            sent: Vec::new(),
        }
    }

    pub(super) fn recover_all(&mut self, scene: &mut Scene) -> Result<(), Broken> {
        if scene.dice.random_bool(0.45) {
            self.recover(scene, Manner::Careless)?;
        }
        self.recover_due(scene)?;
        if !scene.due.is_empty() && scene.happens(0.15, "ruin: of the new nodes") {
            ruin::strike_again(scene);
            self.folders.clear();
            self.recover_due(scene)?;
        }
        Ok(())
    }

    fn recover_due(&mut self, scene: &mut Scene) -> Result<(), Broken> {
        let folder = self.recover(scene, Manner::Thorough)?;
        if scene.back != scene.due && folder.is_some_and(|f| counts_on_lost_seeds(scene, &f)) {
            scene.met.note("outcome: planned again without a generation");
            // Their plans contain that generation's backup.
            self.folders.clear();
            self.recover(scene, Manner::Selective)?;
        }
        require(scene.back == scene.due, "recovery", || {
            format!("{:?} are back of {:?}", scene.back, scene.due)
        })?;
        for at in versions_back(scene) {
            service::check_access(scene, at, &self.rulings)?;
        }
        Ok(())
    }

    fn recover(&mut self, scene: &mut Scene, manner: Manner) -> Result<Option<Folder>, Broken> {
        scene.met.note("recoveries");
        scene.sources.disks.extend(scene.site.stop());
        scene.back.clear();
        let Some(mut folder) = self.plan(scene, manner)? else { return Ok(None) };
        let gives_up = manner == Manner::Careless && scene.happens(0.5, "mistake: abandoned");
        self.deal(scene, &mut folder, manner)?;
        for _ in 0..scene.dice.random_range(0..3) {
            self.run_in_trouble(scene, &mut folder)?;
        }
        if !gives_up && self.start(scene, &mut folder)? {
            self.run_to_the_end(scene, &folder)?;
            self.confirm(scene, &folder)?;
        }
        // A roster that no node has seen may be forgotten, and its version is then signed again.
        if folder.is_started || gives_up && scene.dice.random_bool(0.5) {
            self.known = folder.recovery.cluster().clone();
            self.folders.push(folder.files.clone());
        }
        self.stale.clone_from(&folder.dealt);
        Ok(Some(folder))
    }

    /// Prepares, plans and signs. Returns `None` if the plan finds nothing to save.
    fn plan(&mut self, scene: &mut Scene, manner: Manner) -> Result<Option<Folder>, Broken> {
        let size = self.known.roster().nodes.len() as u8;
        let identities: Vec<u8> = (self.next_identity..).take(size.into()).collect();
        self.next_identity += size;
        let entries = self.known.roster().nodes.iter();
        let berths: Vec<_> = entries.zip(&identities).map(|(old, n)| berth(old, *n)).collect();
        let (mut files, disks) = self.gather(scene, manner);
        let choices = self.choose(scene, &files);
        mistakes::in_offers(scene, &self.known, &mut files, &berths, &choices)?;
        berths.iter().for_each(|berth| files.add(berth));
        let plan = match Plan::write(&self.known, &mut files, choices) {
            Err(PlanError::Nothing) => return Ok(None),
            other => other.map_err(|error| refused("plan", error))?,
        };
        self.expect_only_proven_grants(&plan);
        files.add(&plan.sign(&key(101)));
        mistakes::in_signing(scene, &self.known, &mut files, &plan)?;
        let second = Plan::read(&self.known, &files).map_err(|error| refused("sign", error))?;
        files.add(&second.sign(&key(scene.dice.random_range(102..=103))));
        let recovery = second.into_recovery(&files).map_err(|error| refused("sign", error))?;
        scene.exposure.show(files.to_volume());
        scene.exposure.add_new_nodes(&recovery, &identities);
        check_no_harm(scene)?;
        let (dealt, is_started) = (Vec::new(), false);
        Ok(Some(Folder { recovery, files, identities, disks, dealt, is_started }))
    }

    /// Nodes must refuse a grant if the plan lists all its orders as unproven, and else serve it.
    fn expect_only_proven_grants(&mut self, plan: &Plan) {
        let survey = plan.survey();
        let granted = key(GRANTED).public();
        let is_granted =
            |to: &Grantee| matches!(to, Grantee::Client { client, .. } if *client == granted);
        for ruling in self.rulings.iter_mut().filter(|ruling| ruling.client == GRANTED) {
            let name = ruling.key.unwrap().parse().unwrap();
            let giving = survey.orders_of(&name).filter(|order| {
                order.access().is_some_and(|access| access.grants.iter().any(|g| is_granted(&g.to)))
            });
            let proven =
                giving.map(|order| !survey.doubts().unproven_orders.contains(&order.hash()));
            ruling.may = proven.reduce(|one, other| one || other).unwrap_or(ruling.may);
        }
    }

    /// Reads the sources that operators think of. Also returns the positions of those disks.
    fn gather(&self, scene: &mut Scene, manner: Manner) -> (Remains, Vec<usize>) {
        let forgets = |scene: &mut Scene| {
            manner == Manner::Careless && scene.happens(0.45, "mistake: forgotten source")
        };
        let mut files = Remains::default();
        let disks: Vec<usize> =
            (0..scene.sources.disks.len()).filter(|_| !forgets(scene)).collect();
        disks.iter().for_each(|at| files.append(scene.sources.disks[*at].offer()));
        if !scene.sources.states.is_empty() && !forgets(scene) {
            files.append(scene.sources.state());
            for custodians in &scene.sources.generations {
                let generation = &custodians.generation;
                let is_out_of_reach = custodians.seeds.len() < generation.threshold().as_usize();
                let parcels = scene.sources.parcels.iter();
                let parcels = parcels.filter(|p| p.body().header.occasion == generation.hash());
                if manner != Manner::Selective || !is_out_of_reach {
                    parcels.for_each(|parcel| files.add(parcel));
                }
            }
        }
        self.folders.iter().for_each(|folder| files.append(folder.clone()));
        (files, disks)
    }

    /// Adds the options that `recovery plan` asks for after an earlier recovery.
    fn choose(&self, scene: &mut Scene, files: &Remains) -> Choices {
        let mut choices = Choices::new(scene.site.now(), scene.dice.random());
        if self.known.roster().version > 1 {
            let survey = Survey::new(self.known.clone(), files, &[]);
            choices.adopted = survey.doubts().unbelieved_keys.iter().cloned().collect();
            choices.accept_lost_seal = survey.doubts().lacks_seal;
            scene.met.add("outcome: adopted after a wrong plan", choices.adopted.len());
        }
        choices
    }

    /// Has the disks and custodians deal, and may run before all have.
    fn deal(
        &mut self,
        scene: &mut Scene,
        folder: &mut Folder,
        manner: Manner,
    ) -> Result<(), Broken> {
        let (files, now) = (&folder.files, scene.site.now());
        let consent = Consent::read(files, now).map_err(|error| refused("deal", error))?;
        mistakes::in_dealing(scene, &consent, files)?;
        let mut dealt = Vec::new();
        for image in folder.disks.iter().map(|at| &scene.sources.disks[*at]) {
            let (known, node, shares) = (&image.cluster, key(image.identity), image.shares());
            let parcels = consent.deal_shares(known, &node, &shares, now, &mut scene.dice);
            dealt.extend(parcels.map_err(|error| refused("deal", error))?);
        }
        for seed in scene.sources.generations.iter().flat_map(|custodians| &custodians.seeds) {
            match consent.deal_backup(seed, files, now, &mut scene.dice) {
                Ok((parcels, faulty)) => {
                    require(faulty.is_empty(), "blame", || "an honest node is blamed".to_owned())?;
                    dealt.extend(parcels);
                }
                Err(ConsentError::NoBackup(_) | ConsentError::OtherSeed(_)) => {
                    scene.met.note("mistake: wrong generation");
                }
                Err(error) => return Err(refused("deal", error)),
            }
        }
        dealt.iter().for_each(|parcel| scene.exposure.add_parcel(parcel));
        check_no_harm(scene)?;
        if manner == Manner::Thorough {
            mistakes::let_one_lie(scene, &mut dealt);
        }
        if !self.stale.is_empty() && scene.happens(0.6, "mistake: stale dealings") {
            dealt.append(&mut self.stale);
        }
        dealt.shuffle(&mut scene.dice);
        if dealt.len() > 1 && scene.happens(0.4, "mistake: run before dealers") {
            folder.dealt = dealt[..scene.dice.random_range(dealt.len() / 2..dealt.len())].to_vec();
            self.run_in_trouble(scene, folder)?;
            dealt.shuffle(&mut scene.dice);
        }
        folder.dealt = dealt;
        Ok(())
    }

    /// Starts the new nodes. Returns false if a run would end before it sends anything.
    fn start(&mut self, scene: &mut Scene, folder: &mut Folder) -> Result<bool, Broken> {
        let recovery = &folder.recovery;
        let pool = Pool::new(recovery, &folder.dealt);
        if !recovery.plan().fates().keys().any(|version| pool.suffices(version)) {
            return Ok(false);
        }
        if !folder.is_started {
            folder.is_started = true;
            let identities = folder.identities.iter().copied();
            scene.site.install(recovery.cluster().clone(), identities, true);
            mistakes::start_an_old_node(scene, recovery)?;
        }
        Ok(true)
    }

    fn run_in_trouble(&mut self, scene: &mut Scene, folder: &mut Folder) -> Result<(), Broken> {
        if !self.start(scene, folder)? {
            return Ok(());
        }
        let skips_orders = scene.happens(0.15, "mistake: shares before orders");
        let fuse = Some(scene.dice.random_range(0..9 * folder.identities.len()));
        let mut run = Run { scene, recovery: &folder.recovery, sent: &mut self.sent, fuse };
        let end = match skips_orders {
            true => run.bring_seal().and_then(|()| run.conduct(&folder.dealt)),
            false => run.whole(&folder.dealt),
        };
        match end {
            Err(Stop::Broken(broken)) => return Err(broken),
            Err(Stop::Interrupted) => scene.met.note("trouble: interrupted run"),
            Err(Stop::Refused(_)) | Ok(_) => {}
        }
        Ok(())
    }

    /// Runs once without trouble, after which no version may have failed.
    fn run_to_the_end(&mut self, scene: &mut Scene, folder: &Folder) -> Result<(), Broken> {
        // A start clears the power cuts that are still planned.
        scene.site.machines.iter_mut().for_each(|machine| machine.core = None);
        let mut run = Run { scene, recovery: &folder.recovery, sent: &mut self.sent, fuse: None };
        let endings: Endings = run.whole(&folder.dealt).map_err(|stop| match stop {
            Stop::Broken(broken) => broken,
            Stop::Refused(reason) => refused("run", reason),
            Stop::Interrupted => unreachable!("it has no fuse"),
        })?;
        for (version, ending) in endings {
            let has_failed = matches!(ending, Ending::Failed(_)) && scene.due.contains(&version);
            require(!has_failed, "recovery", || format!("{version:?} ends as {ending:?}"))?;
        }
        (0..3).try_for_each(|_| repeat_a_call(scene, &self.sent))
    }

    /// Enables the keys, and uses each version that is back.
    fn confirm(&self, scene: &mut Scene, folder: &Folder) -> Result<(), Broken> {
        for at in versions_back(scene) {
            let mut nodes = 0..scene.site.machines.len();
            nodes.try_for_each(|node| service::check_version_held(scene, node, at))?;
        }
        for hold in folder.recovery.holds().iter().filter_map(VerifiedOrder::key_state) {
            let enabled = SetKeyState::initial(hold.name.clone());
            let action =
                Action::SetKeyState(SetKeyState { revision: hold.revision + 1, ..enabled });
            let order = scene.site.order(action, Hash::default(), &mut scene.dice);
            for core in scene.site.cores() {
                let applied = orders::submit(&core.orders, &order.signed().to_bytes());
                applied.map_err(|fault| refused("confirm", fault))?;
            }
        }
        // A repeated hold or delivery must not take the key out of service again.
        (0..3).try_for_each(|_| repeat_a_call(scene, &self.sent))?;
        versions_back(scene).into_iter().try_for_each(|at| service::check_works(scene, at))
    }
}

/// Returns the berth of an old node's successor.
pub(super) fn berth(old: &NodeEntry, identity: u8) -> SignedBerth {
    let entry = NodeEntry { identity: public(identity), ..old.clone() };
    SignedBerth::sign(Berth { entry, key: receiving_key(identity).public() }, &key(identity))
}

/// Returns the positions of the stories that are back.
fn versions_back(scene: &Scene) -> Vec<usize> {
    (0..scene.stories.len()).filter(|at| scene.back.contains(&id(&scene.stories[*at]))).collect()
}

/// Returns whether each missing version was planned with a threshold below that of all its remaining
/// epochs. A plan cannot know that seeds are lost, and dealers never lower their threshold.
fn counts_on_lost_seeds(scene: &mut Scene, folder: &Folder) -> bool {
    let disks = folder.disks.iter().map(|at| &scene.sources.disks[*at]);
    let least = scene.oracle.recoverable(disks, &scene.sources.backed);
    scene.due.difference(&scene.back).all(|version| {
        let mut moves = folder.recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        let to = moves.find(|to| (&to.name, to.version) == (&version.0, version.1));
        to.is_some_and(|to| to.committee.threshold().as_usize() < least[version])
    })
}

fn refused(command: &str, error: impl std::fmt::Display) -> Broken {
    Broken { rule: "recovery", how: format!("a correct `{command}` fails: {error}") }
}
