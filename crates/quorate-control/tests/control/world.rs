//! Generates clusters from a seed. Few names and values make decisions meet each other often.

use quorate_board::{Notice, approvals, cooling, hybrid, mandate::EndMandate, readers, refresh};
use quorate_control::{
    decision::{Content, Decision},
    snapshot::{Part, Rules, Snapshot, Unknown},
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_fixtures::{Genesis, node_entries};
use quorate_recovery::{BackupOrder, Coverage, CustodianCard, Generation, Pause, Seed};
use quorate_types::{
    Action, Cluster, Committee, CoordinatorEntry, CreateKey, Disabled, Grant, Grantee, GroupMember,
    GroupName, Issuer, KeyGrant, KeyName, KeyVersion, Member, Millis, NodeEntry, NodeIndex,
    Operation, OperatorEntry, Purpose, Required, RequiredClaim, Reshare, Rights, RotateKey,
    SetAccess, SetGroup, SetKeyState, Suite,
    mandate::{Mandate, Seat},
    paper,
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, LazyLock},
};

pub(crate) const NOW: Millis = Millis(1_760_000_000_000);
pub(crate) const CLIENTS: usize = 4;
pub(crate) const KEYS: usize = 3;
pub(crate) const GROUPS: usize = 2;
/// The values of the context's entry `app`, and of the claim `user`.
pub(crate) const VALUES: [&str; 2] = ["a", "b"];

/// Checks a property for the seeds below `count`, or for `QUORATE_CONTROL_SEED` alone.
pub(crate) fn cases(count: u64, mut property: impl FnMut(&mut Rng)) {
    let only = std::env::var("QUORATE_CONTROL_SEED").ok().map(|seed| seed.parse().unwrap());
    let seeds = only.map_or(0..count, |seed: u64| seed..seed + 1);
    let fails = |seed: &u64| catch_unwind(AssertUnwindSafe(|| property(&mut Rng(*seed)))).is_err();
    // A long run goes on after its first failures, so that it need not be repeated for each.
    let failed = Vec::from_iter(seeds.filter(fails).take(1 + count as usize / 5000));
    assert!(failed.is_empty(), "the property fails with QUORATE_CONTROL_SEED in {failed:?}");
}

/// SplitMix64, so that a seed means the same under every version of the dependencies.
#[derive(Clone)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % bound as u64) as usize
    }

    pub(crate) fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }
}

/// Returns a new cluster of five nodes and three operators, of which every part is known.
pub(crate) fn empty() -> Snapshot {
    static CLUSTER: LazyLock<Arc<Cluster>> = LazyLock::new(|| Arc::new(genesis().cluster()));
    Snapshot {
        clients: Ok([].into()),
        groups: Ok([].into()),
        keys: Ok([].into()),
        rules: Ok(Rules::default()),
        approvals: Ok(Vec::new()),
        mandates: Ok([].into()),
        freezes: Ok(Vec::new()),
        backup: Ok(None),
        waiting: Ok(Vec::new()),
        proposals: Ok(Vec::new()),
        ..Snapshot::unobserved(Arc::clone(&CLUSTER), NOW)
    }
}

/// Returns a cluster with all clients and groups, and no key, a day before [`NOW`].
pub(crate) fn founded() -> Snapshot {
    static FOUNDED: LazyLock<Snapshot> = LazyLock::new(|| {
        let mut cluster = Snapshot { now: Millis(NOW.0 - Millis::DAY), ..empty() };
        let clients =
            (0..CLIENTS).map(client).map(|c| Action::AddClient { name: c.name, client: c.client });
        let groups = (0..GROUPS).map(group_name).map(SetGroup::initial).map(Action::SetGroup);
        clients.chain(groups).for_each(|action| cluster.enact(&cluster.draft(action)));
        cluster
    });
    FOUNDED.clone()
}

/// Returns a cluster after a random history, in which orders may wait or have been vetoed.
pub(crate) fn snapshot(rng: &mut Rng) -> Snapshot {
    let mut cluster = founded();
    for name in (0..=rng.below(KEYS)).map(key_name) {
        cluster.enact(&cluster.draft(Action::CreateKey(version(rng, &cluster, name))));
    }
    if rng.chance(50) {
        let rule = Notice::Rule(cooling::Rule { key: None, wait: 2 * Millis::DAY });
        cluster.enact(&cluster.decide(Content::Notice(rule)));
    }
    for _ in 0..rng.below(12) {
        cluster.now = cluster.now.plus(60_000);
        cluster.submit(&decision(rng, &cluster));
        match (rng.below(10), cluster.waiting.as_mut().unwrap().last_mut()) {
            (0, Some(waiting)) if waiting.is_open() => waiting.stage = cooling::Stage::Vetoed,
            (0..4, _) => {}
            _ => cluster.pass_waits(),
        }
    }
    if let Ok(Some(backup)) = &mut cluster.backup {
        backup.pause =
            (backup.order.generation.is_some() && rng.chance(20)).then_some(Pause::Recovery);
    }
    cluster.silent.extend(rng.chance(20).then(|| node(1 + rng.below(5) as u16)));
    Snapshot { now: NOW, ..cluster }
}

/// Returns a decision that operators could make next.
pub(crate) fn decision(rng: &mut Rng, cluster: &Snapshot) -> Decision {
    let name = key_name(rng.below(KEYS));
    let key = cluster.key(&name).map(|key| &key.newest().terms);
    let action = match (rng.below(24), key) {
        (0..4, _) => {
            let name = group_name(rng.below(GROUPS));
            Action::SetGroup(group(rng, name))
        }
        (4, _) => Action::RevokeClient { client: client(rng.below(CLIENTS)).client },
        (5..10, _) => return cluster.decide(Content::Notice(notice(rng, cluster))),
        (10, _) => {
            let revision =
                cluster.backup.iter().flatten().map(|b| b.order.revision).sum::<u64>() + 1;
            return cluster.decide(Content::Backup(BackupOrder { revision, ..backup(rng) }));
        }
        (11, _) | (_, None) => Action::CreateKey(version(rng, cluster, name)),
        (12, Some(terms)) => Action::Reshare(reshare(terms, placement(rng))),
        (13, Some(terms)) => {
            let (every, times) = (*rng.pick(&[30, 90]) * 86_400, *rng.pick(&[0, 10, 10]));
            let create = CreateKey { version: next(terms.version), ..terms.clone() };
            let [from, until] = [1000, 20_000].map(|n| cluster.now.plus(u64::from(every) * n));
            Action::RotateKey(RotateKey { create, from, every, times, until })
        }
        (14, _) => {
            let some = [vec![], vec![KeyVersion::FIRST]].map(Disabled::Versions);
            let disabled = if rng.chance(40) { Disabled::All } else { rng.pick(&some).clone() };
            Action::SetKeyState(SetKeyState { disabled, ..SetKeyState::initial(name) })
        }
        _ => Action::SetAccess(access(rng, name)),
    };
    cluster.draft(action)
}

fn notice(rng: &mut Rng, cluster: &Snapshot) -> Notice {
    // Time passes between decisions, so this revision is above all earlier ones.
    let revision = cluster.now.0;
    match rng.below(10) {
        0..2 => {
            let key = rng.chance(40).then(|| existing_key(rng, cluster));
            Notice::Rule(cooling::Rule { key, wait: rng.below(3) as u64 * Millis::DAY })
        }
        2 => Notice::RefreshRule(refresh::Rule { every: *rng.pick(&[0, 86_400]) }),
        3 if rng.chance(30) => Notice::HybridRule(hybrid::Rule { is_required: rng.chance(50) }),
        3 => Notice::Readers(readers::Rule(clients(rng))),
        4 => Notice::EndMandate(EndMandate { prefix: mandate(rng).prefix, revision }),
        5..7 => Notice::Mandate(Mandate { revision, ..mandate(rng) }),
        _ => Notice::ApprovalRule(approval(rng, cluster)),
    }
}

/// Makes a part unknown, as if too few nodes had answered.
pub(crate) fn forget(cluster: &mut Snapshot, part: Part) {
    let reason = Unknown::TooFewNodes { answered: 2, nodes: 5 };
    cluster.settings.retain(|_, s| part != s.served.key().map_or(Part::Groups, |_| Part::Keys));
    match part {
        Part::Clients => cluster.clients = Err(reason),
        Part::Groups => cluster.groups = Err(reason),
        Part::Keys => cluster.keys = Err(reason),
        Part::Rules => cluster.rules = Err(reason),
        Part::Approvals => cluster.approvals = Err(reason),
        Part::Mandates => cluster.mandates = Err(reason),
        Part::Freezes => cluster.freezes = Err(reason),
        Part::Backup => cluster.backup = Err(reason),
        Part::Waiting => cluster.waiting = Err(reason),
        Part::Proposals => cluster.proposals = Err(reason),
    }
}

/// Returns one of 64 public keys, which ascend with their numbers.
pub(crate) fn public(number: usize) -> PublicKey {
    static ALL: LazyLock<Vec<PublicKey>> = LazyLock::new(|| {
        let mut all = Vec::from_iter((1..=64).map(|n| IdentityKey::from_seed(&[n; 32]).public()));
        all.sort();
        all
    });
    ALL[number]
}

pub(crate) fn node(index: u16) -> NodeIndex {
    NodeIndex::new(index).unwrap()
}

pub(crate) fn client(number: usize) -> GroupMember {
    GroupMember { client: public(20 + number), name: format!("c{number}").parse().unwrap() }
}

fn clients(rng: &mut Rng) -> Vec<GroupMember> {
    (0..CLIENTS).filter(|_| rng.chance(40)).map(client).collect()
}

pub(crate) fn issuer() -> PublicKey {
    public(19)
}

pub(crate) fn key_name(number: usize) -> KeyName {
    format!("k{number}").parse().unwrap()
}

fn existing_key(rng: &mut Rng, cluster: &Snapshot) -> KeyName {
    Some(key_name(rng.below(KEYS)))
        .filter(|name| cluster.key(name).is_some())
        .unwrap_or(key_name(0))
}

pub(crate) fn group_name(number: usize) -> GroupName {
    format!("g{number}").parse().unwrap()
}

pub(crate) fn grantee(rng: &mut Rng) -> Grantee {
    if rng.chance(40) {
        return Grantee::Group(group_name(rng.below(GROUPS)));
    }
    let GroupMember { client, name } = client(rng.below(CLIENTS));
    Grantee::Client { client, name }
}

pub(crate) fn grant(rng: &mut Rng, to: Grantee) -> KeyGrant {
    let mut grant = KeyGrant::new(to);
    if rng.chance(30) {
        let value = rng.chance(80).then(|| (*rng.pick(&VALUES)).to_owned());
        grant.required.push(Required { name: "app".into(), value });
    }
    if rng.chance(25) {
        let values = Vec::from_iter(VALUES.into_iter().filter(|_| rng.chance(50)));
        let claim = match &values[..] {
            [] => RequiredClaim::any("user"),
            values => RequiredClaim::new("user", values),
        };
        grant.claims.push(claim.unwrap());
    }
    grant.operations.extend(rng.chance(10).then_some(Operation::Decrypt));
    grant.limits.per_day = rng.chance(10).then(|| *rng.pick(&[10, 100]));
    grant.limits.per_minute = rng.chance(5).then_some(10);
    grant.until = rng.chance(10).then(|| NOW.plus(*rng.pick(&[30, 60]) * Millis::DAY));
    grant
}

pub(crate) fn access(rng: &mut Rng, name: KeyName) -> SetAccess {
    let mut access = SetAccess { name, revision: 0, grants: Vec::new() };
    for _ in 0..rng.below(5) {
        let to = grantee(rng);
        access.put(grant(rng, to));
    }
    access
}

pub(crate) fn group(rng: &mut Rng, name: GroupName) -> SetGroup {
    let longest = rng.chance(20).then(|| *rng.pick(&[3600, 86_400]));
    let issuer =
        longest.map(|longest| Issuer { key: issuer(), name: "ci".parse().unwrap(), longest });
    SetGroup { members: clients(rng), issuers: Vec::from_iter(issuer), ..SetGroup::initial(name) }
}

pub(crate) fn committee(nodes: &[u16], threshold: u16) -> Committee {
    let members =
        nodes.iter().map(|at| Member { index: node(*at), identity: public((*at).into()) });
    Committee::new(members.collect(), threshold).unwrap()
}

pub(crate) fn placement(rng: &mut Rng) -> Committee {
    match rng.below(5) {
        0 => committee(&[1, 2, 3, 4], 3),
        1 => committee(&[2, 3, 5], 2),
        _ => committee(&[1, 2, 3, 4, 5], 3),
    }
}

/// Returns the first version of a key that decrypts, without grants.
pub(crate) fn creation(name: KeyName, committee: Committee) -> CreateKey {
    CreateKey {
        name,
        version: KeyVersion::FIRST,
        suite: Suite::Tdh2Ristretto255,
        purpose: Purpose::Decrypt,
        q: committee.size() as u16,
        committee,
        first_number: 1,
        grants: Vec::new(),
        danger_concentrated: false,
        acknowledge_fragile: false,
        rights: Rights::NONE,
    }
}

/// Returns the next version of a key, with grants of its own.
pub(crate) fn version(rng: &mut Rng, cluster: &Snapshot, name: KeyName) -> CreateKey {
    let version =
        cluster.key(&name).map_or(KeyVersion::FIRST, |key| next(key.newest().terms.version));
    let expires_at = Grant::endless(cluster.now);
    let grants =
        clients(rng).into_iter().map(|c| Grant { client: c.client, name: c.name, expires_at });
    CreateKey { version, grants: grants.collect(), ..creation(name, placement(rng)) }
}

fn next(version: KeyVersion) -> KeyVersion {
    KeyVersion::new(version.get() + 1).unwrap()
}

pub(crate) fn reshare(terms: &CreateKey, committee: Committee) -> Reshare {
    Reshare {
        name: terms.name.clone(),
        version: terms.version,
        newest: terms.version,
        suite: terms.suite,
        purpose: terms.purpose,
        public_key: [1; 32],
        q: committee.size() as u16,
        committee,
        first_number: terms.first_number + 1024,
        grace: 0,
        repeat: None,
        danger_concentrated: false,
        acknowledge_fragile: false,
    }
}

pub(crate) fn mandate(rng: &mut Rng) -> Mandate {
    let committee = placement(rng);
    Mandate {
        prefix: "app/".parse().unwrap(),
        revision: 1,
        holder: grantee(rng),
        suites: vec![Suite::Tdh2Ristretto255],
        seats: vec![Seat { q: committee.size() as u16, committee }],
        quota: *rng.pick(&[10, 100]),
        grant_within: rng.chance(20).then(|| group_name(rng.below(GROUPS))),
        until: rng.chance(20).then(|| NOW.plus(90 * Millis::DAY)),
        danger_concentrated: false,
        acknowledge_fragile: rng.chance(10),
        quick_deletion: rng.chance(10),
    }
}

pub(crate) fn backup(rng: &mut Rng) -> BackupOrder {
    static CARDS: LazyLock<Vec<CustodianCard>> = LazyLock::new(|| {
        let card = |(number, place): (u8, &str)| {
            let seed =
                Seed::from_paper(&paper::write(&IdentityKey::from_seed(&[number; 32]))).unwrap();
            seed.card(format!("custodian-{number}").parse().unwrap(), place.parse().unwrap())
        };
        (100..).zip(PLACES).map(card).collect()
    });
    let (cards, threshold) = (CARDS[rng.below(2)..][..4].to_vec(), *rng.pick(&[2, 3]));
    let generation = Generation::new(1, threshold, cards, NOW.plus(365 * Millis::DAY)).unwrap();
    BackupOrder {
        revision: 1,
        generation: rng.chance(90).then_some(generation),
        coverage: Coverage::new(vec![rng.pick(&["*", "*", "k*", "k0"]).parse().unwrap()]).unwrap(),
        danger_concentrated: false,
        acknowledge_fragile: false,
    }
}

/// Returns a rule that takes the place of those about its key and grantee, or ends them.
pub(crate) fn approval(rng: &mut Rng, cluster: &Snapshot) -> approvals::Rule {
    let operators = cluster.roster.operators.iter().skip(rng.below(2));
    let approvers = operators.map(|o| approvals::Approver {
        key: o.key,
        name: o.name.clone(),
        is_operator: true,
    });
    let mut rule = approvals::Rule {
        key: existing_key(rng, cluster),
        grantee: rng.chance(50).then(|| grantee(rng)),
        needed: *rng.pick(&[1, 2]),
        approvers: approvers.collect(),
        replaces: Vec::new(),
    };
    let replaced = cluster.approvals.iter().flatten().filter(|old| old.value.has_subject_of(&rule));
    rule.replaces = replaced.map(|old| old.stamp.order).collect();
    if !rule.replaces.is_empty() && rng.chance(40) {
        (rule.needed, rule.approvers) = (0, Vec::new());
    }
    rule
}

const PLACES: [&str; 5] = ["CH", "IS", "DE", "CA", "JP"];

/// The keys are those of [`public`], which numbers them in their sorted order and not by seed.
fn genesis() -> Genesis {
    let nodes = node_entries(&quorate_fixtures::PLACES).into_iter();
    let nodes =
        nodes.map(|entry| NodeEntry { identity: public(entry.index.get().into()), ..entry });
    let coordinators = (1..=2).map(|at| CoordinatorEntry {
        name: format!("coordinator-{at}").parse().unwrap(),
        endpoint: format!("127.0.0.1:750{at}").parse().unwrap(),
        tls_key: public(15 + at),
    });
    let operators = (1..=3).map(|at| OperatorEntry {
        name: format!("operator-{at}").parse().unwrap(),
        key: public(10 + at),
    });
    Genesis::of(nodes).written_at(NOW).coordinators(coordinators).operators(2, operators)
}
