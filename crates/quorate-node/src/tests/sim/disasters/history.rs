//! The life of a cluster before its disaster: keys, orders, backups and snapshots.

use super::{
    Broken, Scene, Story,
    ruin::Custodians,
    service::{self, Ruling, USER, id},
    site::{Image, Site},
};
use crate::{
    orders,
    recovery::call,
    tests::{backups, fixture::public},
};
use quorate_ceremony::{Conductor, Descent, Pace};
use quorate_recovery::{
    BackupOrder, Call, Coverage, Decree, Decreed, Generation, Remains, Reply, Seed, ShareId,
    epoch_id,
};
use quorate_types::*;
use rand::{RngExt, rngs::StdRng};
use std::{collections::BTreeMap, sync::Arc};

/// Clients with a grant from birth. The first may be revoked, and the second may lose its grant.
const REVOKED: u8 = 51;
const WITHDRAWN: u8 = 52;
/// A client that may get a grant later.
pub(super) const GRANTED: u8 = 53;

/// Snapshots of all nodes at one time.
pub(super) struct Moment {
    pub(super) images: Vec<Image>,
    pub(super) is_in_ceremony: bool,
}

#[derive(Default)]
pub(super) struct History {
    pub(super) moments: Vec<Moment>,
    /// The orders about clients, by their hashes.
    pub(super) rulings: Vec<(Hash, Ruling)>,
    keys: BTreeMap<&'static str, Key>,
    /// What a coordinator knows, and writes into its next state file.
    state: Remains,
    /// The number of answers after which the disaster ends a ceremony.
    fuse: Option<usize>,
}

/// What the next order about a key continues.
struct Key {
    create: CreateKey,
    head: VerifiedOrder,
    access: SetAccess,
    state_revision: u64,
}

impl History {
    pub(super) fn live(scene: &mut Scene, needs_backup: bool) -> Result<Self, Broken> {
        let mut history = Self::default();
        history.state.add(&RosterChain(scene.site.world.cluster.chain().to_vec()));
        let others = [Purpose::Sign, Purpose::Derive, Purpose::Wrap];
        for purpose in [Purpose::Decrypt, others[scene.dice.random_range(0..others.len())]] {
            history.create(scene, purpose)?;
        }
        if needs_backup || scene.dice.random_bool(0.6) {
            history.order_backups(scene);
        }
        for _ in 0..scene.dice.random_range(3..8) {
            scene.site.world.clock.pass(scene.dice.random_range(1..Millis::DAY));
            history.event(scene)?;
            if scene.dice.random_bool(0.5) {
                history.back_up(scene);
            }
            history.moments.push(Moment::new(&scene.site, false));
        }
        if scene.dice.random_bool(0.3) {
            history.fuse = Some(scene.dice.random_range(1..6 * scene.site.machines.len()));
            history.ceremony(scene)?;
        }
        Ok(history)
    }

    fn event(&mut self, scene: &mut Scene) -> Result<(), Broken> {
        let name = scene.stories[scene.dice.random_range(0..2)].name;
        match scene.dice.random_range(0..10) {
            0..4 => self.ceremony(scene)?,
            4 => self.revoke(scene),
            5..8 => self.change_access(scene, name),
            8 => self.disable(scene, name),
            _ => self.order_backups(scene),
        }
        Ok(())
    }

    fn ceremony(&mut self, scene: &mut Scene) -> Result<(), Broken> {
        if scene.stories.len() < 3 && scene.happens(0.3, "history: second version") {
            return self.rotate(scene);
        }
        let at = scene.dice.random_range(0..scene.stories.len());
        let before = scene.stories[at].newest().unwrap().certificate.public.committee.threshold();
        let most = scene.site.machines.len().min(4) as u16;
        let threshold = scene.dice.random_range(2..=most);
        let is_same = threshold == before.get();
        scene.met.note(if is_same { "history: refresh" } else { "history: other threshold" });
        self.reshare(scene, at, threshold)
    }

    fn create(&mut self, scene: &mut Scene, purpose: Purpose) -> Result<(), Broken> {
        let story = Story::new(&scene.site.world, purpose, None);
        let (create, head) = first_order(&scene.site, &story, &mut scene.dice);
        let access = SetAccess::initial(&create, scene.site.now());
        self.keys.insert(story.name, Key { create, head: head.clone(), access, state_revision: 0 });
        self.give_birth(scene, story, head)?;
        // The first use fixes the output that the recovered key must repeat.
        service::check_works(scene, scene.stories.len() - 1)
    }

    /// Creates the second version of the decryption key.
    fn rotate(&mut self, scene: &mut Scene) -> Result<(), Broken> {
        let mut story = Story::new(&scene.site.world, Purpose::Decrypt, None);
        story.version = KeyVersion::new(2).unwrap();
        let key = self.keys.get_mut(story.name).unwrap();
        let terms = key.head.terms().unwrap();
        let create = CreateKey {
            version: story.version,
            committee: terms.committee.clone(),
            first_number: terms.numbers().end() + 1,
            ..key.create.clone()
        };
        key.head = scene.site.order(Action::CreateKey(create), key.head.hash(), &mut scene.dice);
        let order = key.head.clone();
        self.give_birth(scene, story, order)
    }

    fn give_birth(
        &mut self,
        scene: &mut Scene,
        story: Story,
        order: VerifiedOrder,
    ) -> Result<(), Broken> {
        scene.stories.push(story);
        self.state.add(order.signed());
        let cluster = Arc::new(scene.site.world.cluster.clone());
        let conductor = Conductor::new(cluster, order, Pace::default()).unwrap();
        self.conduct(scene, scene.stories.len() - 1, conductor)
    }

    fn reshare(&mut self, scene: &mut Scene, at: usize, threshold: u16) -> Result<(), Broken> {
        let (story, site) = (&scene.stories[at], &scene.site);
        let (key, birth) = (self.keys.get_mut(story.name).unwrap(), story.birth().unwrap().clone());
        let refresh = site.world.refresh_order(&birth, key.head.signed());
        let Action::Reshare(refresh) = Order::from_bytes(&refresh.0.body).unwrap().action else {
            unreachable!("it moves shares")
        };
        let newest = key.head.terms().unwrap().newest;
        let to = Reshare { committee: site.committee(threshold), newest, ..refresh };
        key.head = site.order(Action::Reshare(to), key.head.hash(), &mut scene.dice);
        self.state.add(key.head.signed());
        let newest = story.newest().filter(|newest| **newest != birth).cloned();
        let (cluster, descent) = (Arc::new(site.world.cluster.clone()), Descent { birth, newest });
        let conductor =
            Conductor::reshare(cluster, key.head.clone(), Vec::new(), descent, Pace::default());
        self.conduct(scene, at, conductor.unwrap())
    }

    fn conduct(
        &mut self,
        scene: &mut Scene,
        at: usize,
        conductor: Conductor,
    ) -> Result<(), Broken> {
        let record = scene.site.conduct(conductor, |answer| {
            scene.exposure.show(answer.to_vec());
            if scene.dice.random_bool(0.04) {
                self.moments.push(Moment::new(&scene.site, true));
            }
            self.fuse = self.fuse.map(|answers| answers - 1);
            self.fuse != Some(0)
        });
        scene.met.add("history: ends in a ceremony", record.is_none().into());
        let story = &mut scene.stories[at];
        let before = story.newest().map(|newest| newest.certificate.public.committee.clone());
        // A backup has the records of births and of changed committees only.
        let is_kept = |new: &&KeyRecord| before.as_ref() != Some(&new.certificate.public.committee);
        record.iter().filter(is_kept).for_each(|record| self.state.add(record));
        scene.site.homes().for_each(|home| drop(scene.oracle.read(home)));
        scene.site.cores().try_for_each(|core| story.look(core))
    }

    fn revoke(&mut self, scene: &mut Scene) {
        if self.rulings.iter().all(|(_, ruling)| ruling.client != REVOKED) {
            let order = self.submit(scene, Action::RevokeClient { client: public(REVOKED) });
            self.rulings.push((order, Ruling { client: REVOKED, key: None, may: false }));
        }
    }

    fn change_access(&mut self, scene: &mut Scene, name: &'static str) {
        let access = &mut self.keys.get_mut(name).unwrap().access;
        access.revision += 1;
        let may = scene.dice.random_bool(0.5);
        let client = if may { GRANTED } else { WITHDRAWN };
        let grantee = Grantee::Client {
            client: public(client),
            name: format!("client-{client}").parse().unwrap(),
        };
        match may {
            true => access.put(KeyGrant::to(grantee)),
            false => access.grants.retain(|grant| !grant.to.is(&grantee)),
        }
        let action = Action::SetAccess(access.clone());
        let order = self.submit(scene, action);
        self.rulings.push((order, Ruling { client, key: Some(name), may }));
    }

    fn disable(&mut self, scene: &mut Scene, name: &'static str) {
        scene.met.note("history: disabled");
        let key = self.keys.get_mut(name).unwrap();
        key.state_revision += 1;
        let state = SetKeyState {
            revision: key.state_revision,
            disabled: Disabled::All,
            ..SetKeyState::initial(key.create.name.clone())
        };
        self.submit(scene, Action::SetKeyState(state));
    }

    /// Gives an order to all nodes. A snapshot may fall between two of them.
    fn submit(&mut self, scene: &mut Scene, action: Action) -> Hash {
        let order = scene.site.order(action, Hash::default(), &mut scene.dice);
        self.state.add(order.signed());
        for core in scene.site.cores() {
            orders::submit(&core.orders, &order.signed().to_bytes()).unwrap();
            if scene.dice.random_bool(0.1) {
                self.moments.push(Moment::new(&scene.site, false));
            }
        }
        order.hash()
    }

    /// Starts a generation of 2 of 3 or of 3 of 4 custodians, and backs up to it.
    fn order_backups(&mut self, scene: &mut Scene) {
        let number = scene.sources.generations.len() as u32 + 1;
        scene.met.add("history: second generation", (number == 2).into());
        let k = if scene.dice.random_bool(0.25) { 3 } else { 2 };
        let seeds: Vec<Seed> = (0..=k).map(|_| Seed::generate(&mut scene.dice)).collect();
        let people = [("carol", "CH"), ("dan", "IS"), ("erin", "DE"), ("femi", "NG")];
        let cards = seeds.iter().zip(people);
        let cards = cards.map(|(s, (name, at))| s.card(name.parse().unwrap(), at.parse().unwrap()));
        let (cluster, now) = (&scene.site.world.cluster, scene.site.now());
        let ends_at = now.plus(365 * Millis::DAY);
        let generation = Generation::new(number, k, cards.collect(), ends_at).unwrap();
        let order = BackupOrder {
            revision: number.into(),
            generation: Some(generation.clone()),
            coverage: Coverage::all(),
            danger_concentrated: false,
            acknowledge_fragile: false,
        };
        let decree = Decree::new(cluster, now, Millis::DAY, Decreed::Backup(order));
        let paper = backups::signed(&decree, &[101, 102]);
        self.state.add(&paper);
        let keep = Call::Keep { paper, nonce: [0; 32], vouchers: Vec::new() };
        scene.site.cores().for_each(|core| drop(call(core, keep.clone()).unwrap()));
        scene.exposure.add_custodians(&generation, &seeds);
        scene.sources.generations.push(Custodians { generation, seeds });
        self.back_up(scene);
    }

    /// Plays a coordinator's pass, which some nodes miss.
    fn back_up(&mut self, scene: &mut Scene) {
        let Some(custodians) = scene.sources.generations.last() else { return };
        let generation = custodians.generation.hash();
        for core in scene.site.cores().filter(|_| scene.dice.random_bool(0.9)) {
            let share = |story: &Story| {
                let (key, version) = id(story);
                let epoch = epoch_id(&story.newest().unwrap().certificate.public);
                ShareId { key, version, epoch, member: core.local.index() }
            };
            let is_dealt = |share: &ShareId| scene.sources.has_backup(&generation, share);
            let wanted: Vec<_> = scene.stories.iter().map(share).filter(|s| !is_dealt(s)).collect();
            if wanted.is_empty() {
                continue;
            }
            let reply = call(core, Call::Back(generation, wanted)).unwrap();
            let Reply::Parcel(Some(parcel), epochs) = reply else { panic!("{reply:?}") };
            epochs.iter().for_each(|public| self.state.add(public));
            scene.exposure.add_parcel(&parcel);
            scene.sources.parcels.push(parcel);
        }
        let state = self.state.to_volume();
        scene.exposure.show(state.clone());
        scene.sources.states = vec![state.clone(), state];
    }
}

impl Moment {
    fn new(site: &Site, is_in_ceremony: bool) -> Self {
        Self { images: site.homes().map(Image::copy).collect(), is_in_ceremony }
    }
}

/// Orders a story's key, for 2 of 3 or 3 of 5 nodes.
pub(super) fn first_order(
    site: &Site,
    story: &Story,
    dice: &mut StdRng,
) -> (CreateKey, VerifiedOrder) {
    let Action::CreateKey(create) = Order::from_bytes(&story.orders[0].0.body).unwrap().action
    else {
        unreachable!("a story begins with its key")
    };
    let expires_at = site.now().plus(900 * Millis::DAY);
    let grant =
        |n| Grant { client: public(n), name: format!("client-{n}").parse().unwrap(), expires_at };
    let mut grants = [USER, REVOKED, WITHDRAWN].map(grant).to_vec();
    grants.sort_by_key(|grant| grant.client);
    let q = site.machines.len() as u16;
    let create = CreateKey { committee: site.committee(q / 2 + 1), q, grants, ..create };
    (create.clone(), site.order(Action::CreateKey(create), Hash::default(), dice))
}
