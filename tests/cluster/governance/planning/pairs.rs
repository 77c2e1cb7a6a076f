//! Random pairs of files. Between them nobody has a key that neither gives, or lacks one that both give.

use super::*;
use quorate_client::{Operator, operator::Via};
use quorate_types::{Action, Grantee, history::Topic};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::{BTreeMap, BTreeSet};

const CLIENTS: [&str; 3] = ["a", "b", "c"];
const GROUPS: [&str; 2] = ["g", "h"];
const KEYS: [&str; 3] = ["x", "y", "z"];
const THRESHOLD: usize = 2;

/// The members of each group, and the grantees of each key.
#[derive(Clone, Debug)]
struct World(BTreeMap<String, BTreeSet<String>>);

impl World {
    fn random(rng: &mut StdRng) -> Self {
        let mut world = BTreeMap::new();
        for name in GROUPS.iter().chain(&KEYS) {
            let (groups, odds) =
                if KEYS.contains(name) { (&GROUPS[..], 0.4) } else { (&[][..], 0.5) };
            let chosen = CLIENTS.iter().chain(groups).filter(|_| rng.random_bool(odds));
            world.insert(name.to_string(), chosen.map(ToString::to_string).collect());
        }
        Self(world)
    }

    fn gives(&self, client: &str, key: &str) -> bool {
        let has = |name: &str, entry: &str| self.0[name].contains(entry);
        has(key, client) || GROUPS.iter().any(|group| has(key, group) && has(group, client))
    }

    fn text(&self, head: &str) -> String {
        let list = |name: &str, all: &[&str]| {
            json!(all.iter().filter(|entry| self.0[name].contains(**entry)).collect::<Vec<_>>())
        };
        let groups =
            GROUPS.map(|name| format!("[groups.{name}]\nmembers = {}\n", list(name, &CLIENTS)));
        let keys = KEYS.map(|name| {
            let (clients, groups) = (list(name, &CLIENTS), list(name, &GROUPS));
            format!("[keys.{name}]\nclients = {clients}\ngroups = {groups}\n")
        });
        format!("{head}{}{}", groups.concat(), keys.concat())
    }

    fn take(&mut self, action: &Action) {
        let name = |to: &Grantee| match to {
            Grantee::Client { name, .. } => name.to_string(),
            Grantee::Group(name) => name.to_string(),
        };
        let (subject, entries) = match action {
            Action::SetAccess(access) => (
                access.name.to_string(),
                access.grants.iter().map(|grant| name(&grant.to)).collect(),
            ),
            Action::SetGroup(group) => {
                (group.name.to_string(), group.members.iter().map(|m| m.name.to_string()).collect())
            }
            other => panic!("no file differs in {other:?}"),
        };
        self.0.insert(subject, entries);
    }
}

fn uses() -> impl Iterator<Item = (&'static str, &'static str)> {
    CLIENTS.into_iter().flat_map(|client| KEYS.map(|key| (client, key)))
}

/// Returns the time, the node and the action of each order that a node has applied, oldest first.
fn applied(cluster: &Cluster) -> Vec<(String, usize, Action)> {
    let orders = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        operator.history(&[Topic::All]).await.unwrap()
    });
    let mut all = Vec::new();
    for node in 0..3 {
        let log = fs::read_to_string(cluster.log(&format!("node-{}", node + 1))).unwrap();
        for line in log.lines().filter(|line| line.contains("applied an order")) {
            let order = orders.iter().find(|order| line.contains(&order.hash().to_string()));
            let time = line.split(' ').next().unwrap().to_owned();
            all.push((time, node, order.expect(line).order().action.clone()));
        }
    }
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

/// Checks each moment of the nodes' logs. A client has a key if enough nodes give it.
fn replay(orders: &[(String, usize, Action)], from: &World, to: &World) {
    let mut nodes = [from.clone(), from.clone(), from.clone()];
    let gives = |nodes: &[World], client, key| {
        nodes.iter().filter(|node| node.gives(client, key)).count() >= THRESHOLD
    };
    for (_, node, action) in orders {
        nodes[*node].take(action);
        for (client, key) in uses() {
            let allowed = [from.gives(client, key), to.gives(client, key)];
            let now = gives(&nodes, client, key);
            assert!(
                allowed.contains(&now),
                "{client} and {key}: {nodes:?}, from {from:?} to {to:?}"
            );
        }
    }
    assert!(uses().all(|(client, key)| gives(&nodes, client, key) == to.gives(client, key)));
}

/// `QUORATE_PAIRS` sets the number of pairs.
#[test]
#[ignore = "long"]
fn killed_apply_resumes_and_access_stays_between() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).log_filter("info").start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = {THRESHOLD}\n{}",
        clients(cluster, &CLIENTS)
    );
    let mut from = World::random(&mut StdRng::seed_from_u64(0));
    ok(&apply(cluster, &from.text(&head)));
    let sealed = BTreeMap::from(KEYS.map(|key| (key, seal(cluster, key))));
    for seed in 1..=std::env::var("QUORATE_PAIRS").map_or(4, |pairs| pairs.parse().unwrap()) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (to, earlier) = (World::random(rng), applied(cluster).len());
        write(cluster, &to.text(&head));
        assert_eq!(propose(cluster, "apply FILE --yes")["stage"], "open", "seed {seed}");

        // Each value that differs takes at least one order.
        let least = to.0.iter().filter(|(name, entries)| from.0[*name] != **entries).count();
        let mut log = cluster.tail("node-1");
        let mut approver = cluster.start_quorate("operator-2", &["apply", &file(cluster), "--yes"]);
        let killed_after = rng.random_range(1..=least);
        for _ in 0..killed_after {
            let line = log.wait_for(&["applied an order"], Duration::from_secs(60));
            assert!(line.is_some(), "seed {seed}");
        }
        approver.kill().unwrap();
        approver.wait().unwrap();
        for (client, key) in uses().filter(|(c, k)| from.gives(c, k) == to.gives(c, k)) {
            let has = opens(cluster, client, &sealed[key]);
            assert_eq!(has, to.gives(client, key), "seed {seed}: {client} and {key}");
        }

        // The third operator needs no further signature.
        let resumed = run(cluster, "operator-3", "apply FILE --yes");
        assert_exit(&resumed, 0);
        assert_no_drift(cluster);
        assert_eq!(ask(cluster, "order pending"), json!([]), "seed {seed}");
        let orders = applied(cluster).split_off(earlier);
        println!("seed {seed}: killed after {killed_after} of {} orders", orders.len() / 3);
        replay(&orders, &from, &to);
        from = to;
    }
    assert!(
        uses().all(|(client, key)| opens(cluster, client, &sealed[key]) == from.gives(client, key))
    );
}
