//! Forks of order chains: how they block, how they are resolved, and that nodes then agree.

use super::fixture::*;
use crate::{
    ceremonies,
    orders::{self, Applied},
};
use quorate_ceremony::{PrepareRequest, StepKind};
use quorate_rpc::{Fault, FaultKind, v1::step_result::Outcome};
use quorate_types::*;
use std::sync::atomic::Ordering;

/// A world of three nodes, and orders that add clients.
struct Forked(World);

impl Forked {
    fn submit(&self, node: usize, order: &SignedOrder) -> Result<(Applied, Hash), Fault> {
        orders::submit(&self.0.nodes[node].core.orders, &order.to_bytes())
    }

    fn kind(&self, node: usize, order: &SignedOrder) -> FaultKind {
        self.submit(node, order).unwrap_err().kind
    }

    fn add(&self, client: u8, predecessor: Hash) -> SignedOrder {
        self.0.signed(self.0.add_order(client, predecessor), &[101, 102])
    }

    fn hash(&self, order: &SignedOrder) -> Hash {
        VerifiedOrder::verify(&self.0.cluster, order).unwrap().hash()
    }

    fn resolve(&self, stays: &SignedOrder, falls: &SignedOrder, at: u64) -> SignedOrder {
        self.resolve_in(ChainId::Policy, stays, falls, at)
    }

    fn resolve_in(
        &self,
        chain: ChainId,
        stays: &SignedOrder,
        falls: &SignedOrder,
        at: u64,
    ) -> SignedOrder {
        let (stays, falls) = (self.hash(stays), self.hash(falls));
        let order = self.0.order(Action::ResolveFork(ResolveFork { chain, stays, falls }), stays);
        let order = Order { issued_at: Millis(START + at), ..order };
        self.0.signed(order, &[102, 103])
    }

    fn head(&self, node: usize) -> Hash {
        orders::heads(&self.0.nodes[node].core.local, KEY).unwrap().0
    }

    fn knows(&self, node: usize, client: u8) -> bool {
        self.0.nodes[node].core.access.clients.status(&public(client)).is_some()
    }
}

/// Node 0 has seen `one` first, node 1 `other`: each knows both, and is blocked.
fn forked() -> (Forked, SignedOrder, SignedOrder) {
    let world = Forked(World::empty());
    let root = world.add(50, Hash::default());
    for node in 0..3 {
        world.submit(node, &root).unwrap();
    }
    let (one, other) = (world.add(51, world.hash(&root)), world.add(61, world.hash(&root)));
    world.submit(0, &one).unwrap();
    world.submit(1, &other).unwrap();
    assert_eq!(world.kind(0, &other), FaultKind::AlreadyExists);
    assert_eq!(world.kind(1, &one), FaultKind::AlreadyExists);
    (world, one, other)
}

#[test]
fn forked_chain_blocks_orders_and_names_double_signers() {
    let (mut world, one, other) = forked();
    for _ in 0..2 {
        let next = world.add(52, world.hash(&one));
        let fault = world.submit(0, &next).unwrap_err();
        assert_eq!(fault.kind, FaultKind::FailedPrecondition);
        for word in [&world.hash(&one).to_string()[..], &world.hash(&other).to_string(), "resolve"]
        {
            assert!(fault.message.contains(word), "{word} in {fault}");
        }
        assert!(fault.message.ends_with("Signed both: op-1, op-2"), "{fault}");
        assert!(!world.knows(0, 52));
        world.0.restart(0, LIMITS);
    }
    // Applied orders remain, and unchained ones such as revocations are not blocked.
    assert_eq!(world.submit(0, &one).unwrap().0, Applied::Before);
    let revoke = world.0.order(Action::RevokeClient { client: public(50) }, world.head(0));
    world.submit(0, &world.0.signed(revoke, &[101, 102])).unwrap();
    // Nor are other chains, or nodes that have seen only one of the orders.
    world.submit(0, &world.0.create(KEY, 1, Hash::default())).unwrap();
    world.submit(2, &one).unwrap();
    world.submit(2, &world.add(52, world.hash(&one))).unwrap();
}

#[test]
fn a_fork_further_back_blocks_too() {
    let world = Forked(World::empty());
    let (one, other) = (world.add(50, Hash::default()), world.add(60, Hash::default()));
    let mut head = world.submit(0, &one).unwrap().1;
    for client in 51..54 {
        head = world.submit(0, &world.add(client, head)).unwrap().1;
    }
    assert_eq!(world.kind(0, &other), FaultKind::AlreadyExists);
    let next = world.add(55, head);
    assert_eq!(world.kind(0, &next), FaultKind::FailedPrecondition);
    world.submit(0, &world.resolve(&one, &other, 0)).unwrap();
    world.submit(0, &next).unwrap();
    assert!(world.knows(0, 53) && world.knows(0, 55));
}

#[test]
fn resolution_converges_in_any_order_of_arrival() {
    for swapped in [false, true] {
        let (mut world, one, other) = forked();
        let (stays, falls) = if swapped { (other, one) } else { (one, other) };
        let (kept, gone) = if swapped { (61, 51) } else { (51, 61) };
        let end = world.resolve(&stays, &falls, 0);
        for node in 0..3 {
            world.submit(node, &end).unwrap();
            assert_eq!(world.submit(node, &end).unwrap().0, Applied::Before);
        }
        // Node 2 had seen neither.
        assert_eq!(world.kind(2, &falls), FaultKind::AlreadyExists);
        world.submit(2, &stays).unwrap();
        for _ in 0..2 {
            for node in 0..3 {
                assert_eq!(world.head(node), world.hash(&stays), "node {node}");
                assert!(world.knows(node, kept) && !world.knows(node, gone), "node {node}");
                assert_eq!(world.kind(node, &falls), FaultKind::AlreadyExists);
                world.0.restart(node, LIMITS);
            }
        }
        let next = world.add(70, world.hash(&stays));
        for node in 0..3 {
            world.submit(node, &next).unwrap();
            let logged = world.0.nodes[node].logged_orders();
            for order in [&stays, &end, &next] {
                assert!(logged.contains(&world.hash(order)), "node {node}");
            }
        }
    }
}

#[test]
fn losing_branch_reverts_only_its_own_effects() {
    let (world, one, other) = forked();
    // Node 2 has followed `other` for a while before it hears of the fork.
    let mut head = world.submit(2, &other).unwrap().1;
    // 50 is named by the root too: it stays known.
    for client in [62, 50, 63] {
        head = world.submit(2, &world.add(client, head)).unwrap().1;
    }
    world.submit(2, &world.resolve(&one, &other, 0)).unwrap();
    assert_eq!(world.head(2), world.hash(&world.add(50, Hash::default())));
    world.submit(2, &one).unwrap();
    for (client, known) in [(50, true), (51, true), (61, false), (62, false), (63, false)] {
        assert_eq!(world.knows(2, client), known, "{client}");
    }
    assert_eq!(world.kind(2, &world.add(70, head)), FaultKind::FailedPrecondition);
}

#[test]
fn a_client_that_was_revoked_meanwhile_stays_so() {
    let (world, one, other) = forked();
    for client in [51, 61] {
        let revoke = world.0.order(Action::RevokeClient { client: public(client) }, world.head(1));
        world.submit(1, &world.0.signed(revoke, &[101, 102])).unwrap();
    }
    world.submit(1, &world.resolve(&one, &other, 0)).unwrap();
    for client in [51, 61] {
        let standing = world.0.nodes[1].core.access.clients.status(&public(client));
        assert_eq!(standing, Some(crate::records::ClientStatus::Revoked), "{client}");
    }
}

#[test]
fn later_of_two_resolutions_wins_everywhere() {
    let (mut world, one, other) = forked();
    let (first, second) = (world.resolve(&one, &other, 0), world.resolve(&other, &one, 1));
    for (node, ends) in [[&first, &second], [&second, &first]].into_iter().enumerate() {
        for end in ends {
            world.submit(node, end).unwrap();
        }
        assert_eq!(world.head(node), world.hash(&other), "node {node}");
        assert!(world.knows(node, 61) && !world.knows(node, 51));
        world.submit(node, &world.add(70, world.hash(&other))).unwrap();
        world.0.restart(node, LIMITS);
        assert_eq!(world.kind(node, &one), FaultKind::AlreadyExists);
    }
}

#[test]
fn resolving_one_fork_hides_no_other() {
    let (world, one, other) = forked();
    let root = world.hash(&world.add(50, Hash::default()));
    let third = world.add(81, root);
    assert_eq!(world.kind(0, &third), FaultKind::AlreadyExists);
    world.submit(0, &world.resolve(&one, &other, 0)).unwrap();
    world.submit(0, &world.add(52, world.hash(&one))).unwrap();
    // The third comes again, and blocks until it has fallen too.
    assert_eq!(world.kind(0, &third), FaultKind::AlreadyExists);
    let next = world.add(53, world.head(0));
    assert_eq!(world.kind(0, &next), FaultKind::FailedPrecondition);
    world.submit(0, &world.resolve(&one, &other, 5)).unwrap();
    assert_eq!(world.kind(0, &next), FaultKind::FailedPrecondition, "it names others");
    world.submit(0, &world.resolve(&one, &third, 6)).unwrap();
    world.submit(0, &next).unwrap();
}

#[test]
fn restored_branch_accepts_its_later_orders_again() {
    let world = Forked(World::empty());
    let (one, other) = (world.add(51, Hash::default()), world.add(61, Hash::default()));
    let two = world.add(52, world.hash(&one));
    for order in [&one, &two] {
        world.submit(0, order).unwrap();
    }
    assert_eq!(world.kind(0, &other), FaultKind::AlreadyExists);
    world.submit(0, &world.resolve(&other, &one, 0)).unwrap();
    assert_eq!(world.head(0), world.hash(&other));
    assert_eq!(world.kind(0, &two), FaultKind::FailedPrecondition, "it holds no more");
    world.submit(0, &world.resolve(&one, &other, 1)).unwrap();
    assert_eq!(world.head(0), world.hash(&one));
    for expected in [Applied::Now, Applied::Before] {
        assert_eq!(world.submit(0, &two).unwrap().0, expected);
    }
    assert_eq!(world.submit(0, &one).unwrap().0, Applied::Before);
    assert!(world.knows(0, 51) && world.knows(0, 52) && !world.knows(0, 61));
}

#[test]
fn fork_on_a_cut_branch_blocks_nothing() {
    let (world, one, other) = forked();
    let third = world.add(81, world.hash(&world.add(50, Hash::default())));
    world.submit(2, &other).unwrap();
    assert_eq!(world.kind(2, &third), FaultKind::AlreadyExists);
    world.submit(2, &world.resolve(&one, &other, 0)).unwrap();
    world.submit(2, &one).unwrap();
    world.submit(2, &world.add(52, world.hash(&one))).unwrap();
}

/// Fewer than `m` operators, or an old draft of `m`, end no fork and make none.
#[test]
fn undersigned_or_expired_orders_change_no_fork() {
    let (world, one, other) = forked();
    let end = world.resolve(&one, &other, 0);
    let few = SignedOrder(Signed::unsigned(end.0.body.clone()));
    assert_eq!(world.kind(0, &few), FaultKind::PermissionDenied);
    assert_eq!(world.kind(0, &world.add(52, world.hash(&one))), FaultKind::FailedPrecondition);

    let world = Forked(World::empty());
    let (one, other) = (world.add(50, Hash::default()), world.add(60, Hash::default()));
    world.submit(0, &one).unwrap();
    world.0.clock.pass(Millis::DAY + 1);
    assert_eq!(world.kind(0, &other), FaultKind::FailedPrecondition);
    let late = world.0.add_order(51, world.hash(&one));
    let expires_at = Millis(START + 2 * Millis::DAY);
    world.submit(0, &world.0.signed(Order { expires_at, ..late }, &[101, 102])).unwrap();
}

/// Recording and resolving a fork are atomic.
#[test]
fn failed_commit_leaves_the_fork_unchanged() {
    let (mut world, one, other) = forked();
    let end = world.resolve(&one, &other, 0);
    world.0.nodes[1].store.refuse_commit.store(true, Ordering::SeqCst);
    assert_eq!(world.kind(1, &end), FaultKind::Unavailable);
    world.0.nodes[1].store.refuse_commit.store(false, Ordering::SeqCst);
    assert!(world.knows(1, 61) && !world.knows(1, 51));
    world.0.restart(1, LIMITS);
    assert_eq!(world.head(1), world.hash(&other));
    world.submit(1, &end).unwrap();
    assert_eq!(world.head(1), world.hash(&one));
    // And its entries are logged if the crash came after the commit.
    let (mut world, one, other) = forked();
    world.0.nodes[1].store.refuse_audit.store(true, Ordering::SeqCst);
    let end = world.resolve(&one, &other, 0);
    assert_eq!(world.kind(1, &end), FaultKind::Unavailable);
    world.0.nodes[1].store.refuse_audit.store(false, Ordering::SeqCst);
    world.0.restart(1, LIMITS);
    let logged = world.0.nodes[1].logged_orders();
    assert!(logged.contains(&world.hash(&one)) && logged.contains(&world.hash(&end)));
}

fn prepare(world: &Forked, node: usize, order: &SignedOrder, number: u64) -> Outcome {
    let request = PrepareRequest {
        order: order.clone(),
        earlier: Vec::new(),
        number,
        descent: None,
        scheduled: None,
    };
    let items = [request.to_bytes()];
    let core = &world.0.nodes[node].core;
    let mut results = ceremonies::run(core, StepKind::Prepare, &items).unwrap();
    results.remove(0).outcome.unwrap()
}

/// An order for the key with a nonce and a client of its own, so that it repeats no other.
fn create(world: &Forked, nonce: u8, first_number: u64, predecessor: Hash) -> SignedOrder {
    let signed = world.0.create(KEY, 1, predecessor);
    let mut order = Order::from_bytes(&signed.0.body).unwrap();
    order.nonce = [nonce; 32];
    let Action::CreateKey(create) = &mut order.action else { unreachable!() };
    create.first_number = first_number;
    create.grants.truncate(1);
    create.grants[0].client = public(60 + nonce);
    world.0.signed(order, &[101, 103])
}

/// Returns the same order with another nonce.
fn repeated(world: &Forked, order: &SignedOrder) -> SignedOrder {
    let order = Order::from_bytes(&order.0.body).unwrap();
    world.0.signed(Order { nonce: [99; 32], ..order }, &[101, 103])
}

/// Delivers an order as a catch-up does, and returns the key's head and the number of forks.
fn catch_up(world: &Forked, order: &SignedOrder, is_vouched: bool) -> (Hash, usize) {
    let core = &world.0.nodes[0].core;
    if is_vouched {
        core.authority.vouched.note_own(world.hash(order), world.0.cluster.roster_hash());
    }
    let request = quorate_rpc::v1::FollowChainRequest { orders: vec![order.to_bytes()] };
    orders::chains::follow(&core.orders, &request).unwrap();
    let forks = orders::forks::report(&core.local).unwrap();
    (orders::heads(&core.local, KEY).unwrap().1, forks.0.len())
}

#[test]
fn unfinished_creation_yields_only_to_a_vouched_retry() {
    let world = Forked(World::empty());
    let first = create(&world, 1, 1, Hash::default());
    let retry = repeated(&world, &first);
    world.submit(0, &first).unwrap();
    assert_eq!(catch_up(&world, &retry, false), (world.hash(&first), 0));
    assert_eq!(catch_up(&world, &retry, true), (world.hash(&retry), 0));
    assert_eq!(world.kind(0, &first), FaultKind::AlreadyExists);
    let rival = create(&world, 2, 1, Hash::default());
    assert_eq!(catch_up(&world, &rival, true), (world.hash(&retry), 1));
}

#[test]
fn finished_creation_yields_to_no_retry() {
    let world = Forked(World::empty());
    let first = world.0.create(KEY, 1, Hash::default());
    world.0.give_birth(&first);
    assert_eq!(catch_up(&world, &repeated(&world, &first), true), (world.hash(&first), 1));
}

/// A ceremony's step brings orders past `submit`: it must not be a way around the block.
#[test]
fn ceremony_neither_hides_nor_bypasses_a_fork() {
    let world = Forked(World::empty());
    let (one, other) =
        (create(&world, 1, 1, Hash::default()), create(&world, 2, 1, Hash::default()));
    assert!(matches!(prepare(&world, 0, &one, 1), Outcome::Done(_)));
    let refused = prepare(&world, 0, &other, 2);
    assert!(matches!(&refused, Outcome::Fault(f) if f.code == 7), "{refused:?}");
    let next = create(&world, 3, 1025, world.hash(&one));
    assert_eq!(world.kind(0, &next), FaultKind::FailedPrecondition, "the fork was seen");
    let refused = prepare(&world, 0, &next, 1025);
    assert!(matches!(&refused, Outcome::Fault(f) if f.code == 7), "{refused:?}");
    // The ceremony of the order that stays for now goes on.
    assert!(matches!(prepare(&world, 0, &one, 2), Outcome::Done(_)));

    let chain = ChainId::Key(KEY.parse().unwrap());
    let end = world.resolve_in(chain, &one, &other, 0);
    for node in [0, 2] {
        world.submit(node, &end).unwrap();
        let refused = prepare(&world, node, &other, 3);
        assert!(matches!(&refused, Outcome::Fault(f) if f.code == 7), "{node}: {refused:?}");
    }
    assert!(matches!(prepare(&world, 0, &next, 1025), Outcome::Done(_)));
}

/// A created key exists even if its order loses a fork.
#[test]
fn a_birth_is_kept_though_its_order_fell() {
    let world = Forked(World::empty());
    // Of the first two nodes; the third is no member, and away.
    let mut order = Order::from_bytes(&world.0.create(KEY, 1, Hash::default()).0.body).unwrap();
    let Action::CreateKey(create_key) = &mut order.action else { unreachable!() };
    let members = create_key.committee.members()[..2].to_vec();
    (create_key.committee, create_key.q) = (Committee::new(members, 2).unwrap(), 2);
    let order = world.0.signed(order, &[101, 103]);
    let record = world.0.give_birth(&order);
    // The third node gets the resolution first, then the birth certificate.
    let rival = create(&world, 2, 1, Hash::default());
    let chain = ChainId::Key(KEY.parse().unwrap());
    world.submit(2, &world.resolve_in(chain, &rival, &order, 0)).unwrap();
    let request =
        quorate_ceremony::RetireRequest { record: record.clone(), birth: None }.to_bytes();
    let core = &world.0.nodes[2].core;
    let mut results = ceremonies::run(core, StepKind::Retire, &[request]).unwrap();
    let outcome = results.remove(0).outcome.unwrap();
    assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    let (name, version) = (KEY.parse().unwrap(), KeyVersion::FIRST);
    assert_eq!(crate::records::record(&*core.local.store, &name, version).unwrap(), Some(record));
    assert_eq!(orders::heads(&core.local, KEY).unwrap().1, Hash::default(), "it takes no place");
    assert!(!world.0.nodes[2].logged_orders().contains(&world.hash(&order)));
    world.submit(2, &rival).unwrap();
}

#[test]
fn grantee_remains_known_when_its_addition_loses() {
    let world = Forked(World::empty());
    world.submit(0, &world.0.create(KEY, 1, Hash::default())).unwrap();
    let loser = world.add(50, Hash::default());
    let winner = world.add(61, Hash::default());
    world.submit(0, &loser).unwrap();
    assert_eq!(world.kind(0, &winner), FaultKind::AlreadyExists);
    world.submit(0, &world.resolve(&winner, &loser, 0)).unwrap();
    assert_eq!(world.head(0), world.hash(&winner));
    assert!(world.knows(0, 50), "the key is still granted to it");
}
