//! What a node lets the holder of a mandate do, under a moving clock.

mod simulation;

use super::{
    board::{HOUR, draft, freeze, post, replace_operators, signed},
    fixture::*,
};
use crate::{
    access::mandates,
    orders::{self, forks},
    postings,
    views::readers::{self, Reader},
};
use quorate_board::{
    Notice, Posting, Section,
    call::{Call, Query, Reply, Viewer},
    cooling::{Rule, Veto},
    freeze::Target,
    mandate::{EndMandate, Facts, Report, Ruling},
    notice::Remark,
};
use quorate_rpc::v1::ListKeysRequest;
use quorate_types::{
    authority::{Lineage, meet::effect},
    mandate::{Mandate, ORDER_LIFE, Seat, Warrant},
    *,
};

const HOLDER: u8 = 50;
const QUORUM: [u8; 2] = [101, 102];

fn name(text: &str) -> KeyName {
    text.parse().unwrap()
}

fn client(n: u8) -> Grantee {
    Grantee::Client { client: public(n), name: format!("client-{n}").parse().unwrap() }
}

fn group(text: &str) -> Grantee {
    Grantee::Group(text.parse().unwrap())
}

fn shop(quota: u32) -> Mandate {
    let members =
        roster().nodes.into_iter().map(|n| Member { index: n.index, identity: n.identity });
    Mandate {
        prefix: name("shop/"),
        revision: 1,
        holder: client(HOLDER),
        suites: vec![Purpose::Decrypt.suite()],
        seats: vec![Seat { committee: Committee::new(members.collect(), 2).unwrap(), q: 3 }],
        quota,
        grant_within: Some("readers".parse().unwrap()),
        until: None,
        danger_concentrated: false,
        acknowledge_fragile: true,
        quick_deletion: false,
    }
}

fn give(world: &World, notice: Notice) -> Posting {
    let posting = draft(world, notice, HOUR);
    world.nodes.iter().for_each(|node| _ = post(&node.core, &posting, &QUORUM).unwrap());
    posting
}

/// Has a quorum order something at all nodes.
fn decree(world: &World, order: Order) {
    let order = world.signed(order, &QUORUM).to_bytes();
    world.nodes.iter().for_each(|node| _ = orders::submit(&node.core.orders, &order).unwrap());
}

fn set_group(world: &World, text: &str, members: &[u8], issuers: Vec<Issuer>) {
    let member =
        |n: &u8| GroupMember { client: public(*n), name: format!("client-{n}").parse().unwrap() };
    let members = members.iter().map(member).collect();
    let group = SetGroup { name: text.parse().unwrap(), revision: 1, members, issuers };
    decree(world, world.order(Action::SetGroup(group), Hash::default()));
}

/// A client that signs orders under a mandate, whether or not it may.
struct Holder {
    warrant: Warrant,
    signer: u8,
}

impl Holder {
    fn new(world: &World, mandate: Mandate) -> Self {
        let posting = signed(&give(world, Notice::Mandate(mandate)), &QUORUM);
        Self { warrant: Warrant::new(posting.0, public(HOLDER), None).unwrap(), signer: HOLDER }
    }

    fn order(world: &World, action: Action, predecessor: Hash, nonce: [u8; 32]) -> Order {
        let local = &world.nodes[0].core.local;
        let (issued_at, cluster) = (local.now().wall, local.cluster());
        Order {
            roster_version: cluster.roster().version,
            roster_hash: cluster.roster_hash(),
            issued_at,
            expires_at: issued_at.plus(ORDER_LIFE),
            nonce,
            ..world.order(action, predecessor)
        }
    }

    fn sign(&self, order: Order) -> SignedOrder {
        self.warrant.clone().sign(order, &key(self.signer))
    }

    fn version(
        &self,
        world: &World,
        key: &str,
        version: u32,
        head: Hash,
        first: u64,
    ) -> SignedOrder {
        let (kind, now) = ((Purpose::Decrypt.suite(), Purpose::Decrypt), world.now());
        let version = KeyVersion::new(version).unwrap();
        let create = self.warrant.mandate().creation(&name(key), version, kind, first, now);
        self.sign(Self::order(world, Action::CreateKey(create), head, rand::random()))
    }

    fn create(&self, world: &World, key: &str) -> SignedOrder {
        self.version(world, key, 1, Hash::default(), 1)
    }

    fn state(&self, world: &World, edit: impl FnOnce(&mut SetKeyState)) -> SignedOrder {
        self.sign(next_state(world, edit))
    }

    fn access(&self, world: &World, edit: impl FnOnce(&mut SetAccess)) -> SignedOrder {
        self.sign(next_access(world, edit))
    }
}

impl World {
    fn now(&self) -> Millis {
        self.nodes[0].core.local.now().wall
    }
}

fn next(world: &World, base: Hash, before: &Action, after: Action) -> Order {
    let nonce = Lineage { effect: effect(before, &after), merges: Vec::new() }.to_nonce([1; 6]);
    Holder::order(world, after.with_revision(before.revises().unwrap().1 + 1), base, nonce)
}

fn next_state(world: &World, edit: impl FnOnce(&mut SetKeyState)) -> Order {
    let state = facts(world).state;
    let mut after = state.value.clone();
    edit(&mut after);
    next(world, state.base, &Action::SetKeyState(state.value), Action::SetKeyState(after))
}

fn next_access(world: &World, edit: impl FnOnce(&mut SetAccess)) -> Order {
    let access = facts(world).access;
    let mut after = access.value.clone();
    edit(&mut after);
    next(world, access.base, &Action::SetAccess(access.value), Action::SetAccess(after))
}

fn inspect(world: &World, viewer: Option<u8>, order: Option<&SignedOrder>) -> Report {
    let viewer = viewer.map(|n| Viewer { key: public(n), statements: Vec::new() });
    let query = Query { nonce: [4; 32], section: Section::Mandates, only: None, viewer };
    let call = Call::Inspect(query, name("shop/a"), order.cloned());
    let Reply::Report(report) = postings::call(&world.nodes[0].core, &call).unwrap() else {
        panic!("no report")
    };
    report.body
}

fn facts(world: &World) -> Facts {
    inspect(world, None, None).facts.unwrap()
}

/// Submits an order to all nodes, and returns the first one's ruling, which its answer must match.
fn submit(world: &World, order: &SignedOrder) -> Ruling {
    let submit = |node: &TestNode| orders::submit(&node.core.orders, &order.to_bytes()).is_ok();
    let taken: Vec<bool> = world.nodes.iter().map(submit).collect();
    let ruling = inspect(world, None, Some(order)).verdict.unwrap().ruling;
    assert_eq!(taken, [ruling == Ruling::Held; 3], "{ruling:?}");
    ruling
}

/// Returns a world in which the holder has made the key `shop/a`.
fn shop_with_key() -> (World, Holder) {
    let world = World::with_key();
    set_group(&world, "readers", &[60], Vec::new());
    let holder = Holder::new(&world, shop(10));
    world.give_birth(&holder.create(&world, "shop/a"));
    (world, holder)
}

#[test]
fn name_is_taken_once_and_forks_nothing() {
    let (world, holder) = shop_with_key();
    assert_eq!(submit(&world, &holder.create(&world, "shop/a")), Ruling::Exists);
    let local = &world.nodes[0].core.local;
    assert!(forks::blocked(local, &ChainId::Key(name("shop/a"))).unwrap().is_none());
    let head = facts(&world).head;
    assert_eq!(submit(&world, &holder.version(&world, "shop/a", 1, head, 1025)), Ruling::Exists);
    assert_eq!(submit(&world, &holder.version(&world, "shop/a", 2, head, 9999)), Ruling::Behind);
    world.give_birth(&holder.version(&world, "shop/a", 2, head, 1025));
    assert_eq!(submit(&world, &holder.version(&world, "shop/a", 3, head, 2049)), Ruling::Stale);
}

#[test]
fn quota_outlasts_restarts_and_returns_with_deletions() {
    let mut world = World::with_key();
    let holder = Holder::new(&world, Mandate { quick_deletion: true, ..shop(2) });
    for key in ["shop/a", "shop/b"] {
        world.give_birth(&holder.create(&world, key));
    }
    assert_eq!(submit(&world, &holder.create(&world, "shop/c")), Ruling::Quota);
    world.restart(0, LIMITS);
    assert_eq!(submit(&world, &holder.create(&world, "shop/c")), Ruling::Quota);
    let due = Some(world.now().plus(1000));
    assert_eq!(submit(&world, &holder.state(&world, |s| s.deletion = due)), Ruling::Held);
    world.clock.pass(60_000);
    (0..3).for_each(|node| world.destroy(node).unwrap());
    assert_eq!(submit(&world, &holder.create(&world, "shop/a")), Ruling::Exists);
    world.give_birth(&holder.create(&world, "shop/c"));
}

#[test]
fn ended_mandate_does_nothing_even_backdated() {
    let (world, holder) = shop_with_key();
    let (early, begun) = (holder.create(&world, "shop/b"), holder.create(&world, "shop/c"));
    let disable = holder.state(&world, |state| state.disabled = Disabled::All);
    assert_eq!(submit(&world, &begun), Ruling::Held);
    give(&world, Notice::EndMandate(EndMandate { prefix: name("shop/"), revision: 1 }));
    assert_eq!(submit(&world, &early), Ruling::NoMandate);
    assert_eq!(submit(&world, &disable), Ruling::NoMandate);
    assert!(simulation::conduct(&world, &begun).is_none(), "no ceremony begins");
    let replay = draft(&world, Notice::Mandate(shop(10)), HOUR);
    assert!(post(&world.nodes[0].core, &replay, &QUORUM).is_err());
    // An operators' withdrawal would act after its expiry too.
    world.clock.pass(HOUR);
    assert_eq!(submit(&world, &disable), Ruling::Behind);
    let store = &*world.nodes[0].core.local.store;
    let refusal = crate::lifecycle::states::refuses(store, &name("shop/a"), KeyVersion::FIRST);
    assert_eq!(refusal.unwrap(), None);
}

#[test]
fn wider_mandate_waits_and_narrower_acts_at_once() {
    let (world, first) = shop_with_key();
    give(&world, Notice::Rule(Rule { key: None, wait: HOUR }));
    let narrower = Holder::new(&world, Mandate { revision: 2, ..shop(2) });
    let wider = Holder::new(&world, Mandate { revision: 3, ..shop(3) });
    assert_eq!(submit(&world, &first.create(&world, "shop/b")), Ruling::NoMandate);
    assert_eq!(submit(&world, &wider.create(&world, "shop/b")), Ruling::NoMandate);
    world.give_birth(&narrower.create(&world, "shop/b"));
    let grant = narrower.access(&world, |access| access.put(KeyGrant::new(group("readers"))));
    assert_eq!(submit(&world, &grant), Ruling::Held, "the mandate has waited for it");
    let core = &world.nodes[0].core;
    let sheet = core.local.sheet(Section::Mandates).unwrap();
    let acted = [&first, &narrower, &wider].map(|holder| {
        mandates::has_acted(&core.access, &sheet.0[&holder.warrant.posting_hash()]).unwrap()
    });
    assert_eq!(acted, [true, true, false]);
    world.clock.pass(HOUR);
    assert_eq!(submit(&world, &wider.create(&world, "shop/c")), Ruling::Held);
    assert_eq!(submit(&world, &wider.create(&world, "shop/d")), Ruling::Quota);
}

#[test]
fn mandate_signed_ahead_needs_its_roster() {
    let (world, _) = shop_with_key();
    let mut ahead = shop(9);
    let mut members = ahead.seats[0].committee.members().to_vec();
    members[0].identity = public(77);
    ahead.seats[0].committee = Committee::new(members, 2).unwrap();
    assert!(ahead.is_within(&shop(9)), "it would not wait");
    let offer = |mandate| {
        let posting = draft(&world, Notice::Mandate(mandate), HOUR);
        post(&world.nodes[0].core, &posting, &QUORUM)
    };
    assert!(offer(ahead).is_err());
    assert!(offer(shop(9)).is_ok());
}

#[test]
fn losses_by_a_waiting_mandate_act_at_once() {
    let (world, first) = shop_with_key();
    give(&world, Notice::Rule(Rule { key: None, wait: HOUR }));
    let mixed = Mandate { revision: 2, quick_deletion: true, grant_within: None, ..shop(2) };
    give(&world, Notice::Mandate(mixed));
    assert_eq!(submit(&world, &first.create(&world, "shop/b")), Ruling::Held);
    assert_eq!(submit(&world, &first.create(&world, "shop/c")), Ruling::Quota);
    let grant = first.access(&world, |access| access.put(KeyGrant::new(group("readers"))));
    assert_eq!(submit(&world, &grant), Ruling::Outside);
    let taken =
        give(&world, Notice::Mandate(Mandate { revision: 3, holder: client(51), ..shop(9) }));
    let disable = first.state(&world, |state| state.disabled = Disabled::All);
    assert_eq!(submit(&world, &disable), Ruling::Barred);
    let (order, until) = (Some(taken.hash()), world.now().plus(HOUR));
    let veto = Veto { by: public(103), order, until, reason: Remark::default() };
    let veto = draft(&world, Notice::Veto(veto), 4 * HOUR);
    world.nodes.iter().for_each(|node| _ = post(&node.core, &veto, &[103]).unwrap());
    assert_eq!(submit(&world, &disable), Ruling::Held, "a vetoed mandate takes nothing away");
}

#[test]
fn only_the_mandate_in_force_has_a_holder() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    for (revision, holder) in [(1, HOLDER), (2, HOLDER), (3, 51)] {
        give(&world, Notice::Mandate(Mandate { revision, holder: client(holder), ..shop(10) }));
        assert_eq!(mandates::has_same_holder(&core.local, &shop(10)), holder == HOLDER);
        for n in [HOLDER, 51] {
            let prefixes = mandates::held_by(&core.access, &public(n), &[]).unwrap();
            assert_eq!(prefixes.contains(&name("shop/")), n == holder, "{revision}");
        }
    }
}

#[test]
fn key_belongs_to_the_prefix_under_which_it_was_made() {
    let world = World::empty();
    let holder = Holder::new(&world, shop(10));
    assert_eq!(submit(&world, &holder.create(&world, "shop/eu-a")), Ruling::Held);
    let store = &*world.nodes[0].core.local.store;
    let owns = ["shop/", "shop/eu-"]
        .map(|prefix| mandates::owns(store, &name(prefix), &name("shop/eu-a")).unwrap());
    assert_eq!(owns, [true, false]);
}

#[test]
fn creation_of_a_version_is_found_behind_later_orders() {
    let world = World::with_key();
    let (core, birth) = (&world.nodes[0].core, world.record());
    orders::submit(&core.orders, &world.refresh_order(birth, &birth.order).to_bytes()).unwrap();
    let found = [1, 2].map(|wanted| {
        let is_wanted = |version: KeyVersion| version.get() == wanted;
        mandates::newest_creation(&*core.local.store, &name(KEY), is_wanted).unwrap()
    });
    assert_eq!(found, [Some(birth.order.clone()), None]);
}

#[test]
fn joining_a_mandates_group_waits_like_the_mandate() {
    let (world, _) = shop_with_key();
    give(&world, Notice::Rule(Rule { key: Some(name("shop/a")), wait: HOUR }));
    let waits = ["readers", "others"].map(|text| {
        let members = vec![GroupMember { client: public(61), name: "new".parse().unwrap() }];
        let group = SetGroup { revision: 2, members, ..SetGroup::initial(text.parse().unwrap()) };
        let order = world.order(Action::SetGroup(group), Hash::default());
        crate::authority::widening::wait(&world.nodes[0].core.local, &order).unwrap()
    });
    assert_eq!(waits, [HOUR, 0]);
}

#[test]
fn mandates_share_no_names_or_operators_keys() {
    let (world, holder) = shop_with_key();
    let inner =
        draft(&world, Notice::Mandate(Mandate { prefix: name("shop/eu-"), ..shop(1) }), HOUR);
    assert!(post(&world.nodes[0].core, &inner, &QUORUM).is_err());
    let theirs = world.create("shop/theirs", 1, Hash::default());
    world.give_birth(&theirs);
    let head = VerifiedOrder::verify(&world.cluster, &theirs).unwrap().hash();
    let rotation = holder.version(&world, "shop/theirs", 2, head, 1025);
    assert_eq!(submit(&world, &rotation), Ruling::Outside);
    let disable = holder.state(&world, |state| {
        (state.name, state.disabled) = (name("shop/theirs"), Disabled::All);
    });
    assert_eq!(submit(&world, &disable), Ruling::Outside);
    decree(&world, next_state(&world, |state| state.aliases = vec![name("shop/alias")]));
    assert_eq!(submit(&world, &holder.create(&world, "shop/alias")), Ruling::Exists);
    assert_eq!(submit(&world, &holder.state(&world, |s| s.aliases.clear())), Ruling::Outside);
}

#[test]
fn operators_key_inherits_no_grants_of_a_holder() {
    let world = World::with_key();
    set_group(&world, "readers", &[60], Vec::new());
    let holder = Holder::new(&world, shop(10));
    assert_eq!(submit(&world, &holder.create(&world, "shop/a")), Ruling::Held);
    let grant = holder.access(&world, |access| access.put(KeyGrant::new(group("readers"))));
    assert_eq!(submit(&world, &grant), Ruling::Held);
    let again = holder.version(&world, "shop/a", 1, facts(&world).head, 1025);
    // The same order, with a quorum's signatures in place of the warrant.
    let theirs = world.signed(Order::from_bytes(&again.0.body).unwrap(), &QUORUM);
    let fault = orders::submit(&world.nodes[0].core.orders, &theirs.to_bytes()).unwrap_err();
    assert!(fault.message.contains("has taken the name"), "{fault}");
    assert!(simulation::conduct(&world, &theirs).is_none());
    assert!(simulation::conduct(&world, &again).is_some());
}

#[test]
fn holder_gives_no_client_another_name() {
    let (world, holder) = shop_with_key();
    let grant = |to: Grantee| submit(&world, &holder.access(&world, |a| a.put(KeyGrant::new(to))));
    for n in [HOLDER, 60] {
        let renamed = Grantee::Client { client: public(n), name: "payments".parse().unwrap() };
        assert_eq!(grant(renamed), Ruling::Outside);
    }
    assert_eq!(grant(client(60)), Ruling::Held);
}

#[test]
fn holder_deletes_no_single_version() {
    let (world, holder) = shop_with_key();
    let deletions = [(KeyVersion::FIRST, world.now().plus(8 * Millis::DAY))].into();
    let order = holder.state(&world, |s| s.set_version_deletions(&deletions, Millis(0)).unwrap());
    assert_eq!(submit(&world, &order), Ruling::Outside);
}

#[test]
fn holder_undoes_nothing_that_operators_ordered() {
    let (world, holder) = shop_with_key();
    let enabled = Disabled::Versions(Vec::new());
    let set = |to: &Disabled| submit(&world, &holder.state(&world, |s| s.disabled = to.clone()));
    assert_eq!([set(&Disabled::All), set(&enabled)], [Ruling::Held; 2]);
    decree(&world, next_state(&world, |state| state.disabled = Disabled::All));
    let described = holder.state(&world, |state| state.description = "in between".into());
    assert_eq!([submit(&world, &described), set(&enabled)], [Ruling::Held, Ruling::Outside]);
    let soon = Some(world.now().plus(HOUR));
    assert_eq!(submit(&world, &holder.state(&world, |s| s.deletion = soon)), Ruling::Outside);

    let grant = |to: Grantee| submit(&world, &holder.access(&world, |a| a.put(KeyGrant::new(to))));
    let without = |to: Grantee| move |a: &mut SetAccess| a.grants.retain(|g| !g.to.matches(&to));
    assert_eq!([grant(client(51)), grant(group("others"))], [Ruling::Outside; 2]);
    decree(&world, next_access(&world, |access| access.put(KeyGrant::new(client(51)))));
    assert_eq!([grant(client(60)), grant(group("readers"))], [Ruling::Held; 2]);
    assert_eq!(submit(&world, &holder.access(&world, without(client(51)))), Ruling::Outside);
    decree(&world, next_access(&world, without(client(60))));
    assert_eq!(grant(client(60)), Ruling::Outside);
    assert_eq!(submit(&world, &holder.access(&world, without(group("readers")))), Ruling::Held);
}

#[test]
fn frozen_revoked_or_former_members_do_nothing() {
    let (world, holder) = shop_with_key();
    let issuer = Issuer { key: public(70), name: "issuer".parse().unwrap(), longest: 3600 };
    set_group(&world, "pods", &[], vec![issuer]);
    let pods =
        Holder::new(&world, Mandate { prefix: name("pods/"), holder: group("pods"), ..shop(9) });
    let member = |issuer: u8| {
        let (group, name) = ("pods".parse().unwrap(), "pod".parse().unwrap());
        let (issued_at, until) = (Millis(START), Millis(START + 60_000));
        let stated = Membership { group, client: public(HOLDER), name, issued_at, until };
        let mut warrant = pods.warrant.clone();
        warrant.statement =
            Some(SignedMembership::sign(stated, world.cluster.fingerprint(), &key(issuer)));
        Holder { warrant, signer: HOLDER }
    };
    assert_eq!(submit(&world, &pods.create(&world, "pods/a")), Ruling::Barred);
    assert_eq!(submit(&world, &member(71).create(&world, "pods/a")), Ruling::Barred);
    assert_eq!(submit(&world, &member(70).create(&world, "pods/a")), Ruling::Held);
    let backdated = member(70).create(&world, "pods/b");
    world.clock.pass(60_001);
    assert_eq!(submit(&world, &backdated), Ruling::Barred);

    let frozen = draft(&world, freeze(Target::Client(public(HOLDER)), "odd"), 1000);
    world.nodes.iter().for_each(|node| _ = post(&node.core, &frozen, &[103]).unwrap());
    assert_eq!(submit(&world, &holder.create(&world, "shop/b")), Ruling::Barred);
    world.clock.pass(1001);
    assert_eq!(submit(&world, &holder.create(&world, "shop/b")), Ruling::Held);
    decree(&world, world.order(Action::RevokeClient { client: public(HOLDER) }, Hash::default()));
    assert_eq!(submit(&world, &holder.create(&world, "shop/c")), Ruling::Barred);
}

#[test]
fn mandate_needs_a_quorum_of_todays_operators() {
    let (world, holder) = shop_with_key();
    let under_old_roster = holder.create(&world, "shop/b");
    replace_operators(&world);
    assert_eq!(submit(&world, &under_old_roster), Ruling::Behind);
    assert_eq!(submit(&world, &holder.create(&world, "shop/b")), Ruling::Outside);
    let renewed = signed(&draft(&world, Notice::Mandate(shop(10)), HOUR), &[103, 111]);
    let warrant = Warrant::new(renewed.0, public(HOLDER), None).unwrap();
    assert_eq!(
        submit(&world, &Holder { warrant, ..holder }.create(&world, "shop/b")),
        Ruling::Held
    );
}

#[test]
fn other_clients_see_nothing_of_a_tenant() {
    let (world, holder) = shop_with_key();
    // The holder reads its keys even without a grant.
    assert_eq!(submit(&world, &holder.access(&world, |a| a.grants.clear())), Ruling::Held);
    let (core, rival) = (&world.nodes[0].core, holder.create(&world, "shop/a"));
    for (viewer, sees) in [(HOLDER, true), (51, false)] {
        let reader = Reader::Client(public(viewer), Vec::new());
        let keys = readers::list_keys(&core.access, &reader, &ListKeysRequest::default()).unwrap();
        assert_eq!(keys.keys.iter().any(|key| key.name == "shop/a"), sees);
        assert_eq!(readers::get_key(&core.access, &reader, "shop/a", 0).is_ok(), sees);
        for key in ["shop/a", "shop/free"] {
            assert_eq!(readers::key_state(&core.access, &reader, key).is_ok(), sees, "{key}");
        }
        let marks = super::news::ask(&world, viewer, None, &["shop/a", "shop/free"]).named;
        assert_eq!(marks[0] != marks[1], sees);
        let report = inspect(&world, Some(viewer), Some(&rival));
        assert_eq!([report.verdict.is_some(), report.facts.is_some()], [sees; 2]);
        let viewer = Some(Viewer { key: public(viewer), statements: Vec::new() });
        let query = Query { nonce: [4; 32], section: Section::Mandates, only: None, viewer };
        let Reply::Listing(listing) = postings::call(core, &Call::List(query)).unwrap() else {
            panic!("no listing")
        };
        assert_eq!(listing.body.entries.len(), usize::from(sees));
    }
    // Whoever can get the tenant's keys may learn that a name is free.
    let member = Reader::Client(public(60), Vec::new());
    assert!(readers::key_state(&core.access, &member, "shop/free").is_ok());
    assert!(readers::key_state(&core.access, &member, "shop/a").is_err());
}
