//! Holds the ways of generated clusters against a search that tries every set of holders.

use super::*;
use quorate_fixtures::{Genesis, node_entry, operator_entry};
use quorate_types::custody::stated::Custodian;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::{Value, json};

const COUNTRIES: [&str; 6] = ["CH", "DE", "GB", "JP", "NO", "US"];
const PROVIDERS: [&str; 5] = ["Alpha", "Beta", "Gamma", "Delta", "Omega"];

/// A cluster with one key.
#[derive(Clone)]
struct Scene {
    cluster: Cluster,
    committees: Vec<Committee>,
    grantees: Vec<Subject>,
    stated: Stated,
}

impl Scene {
    fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let nodes = Vec::from_iter((1..=rng.random_range(3..=7)).map(|index| {
            let mut node = node_entry(index, pick(rng, &PROVIDERS), pick(rng, &COUNTRIES));
            if rng.random_bool(0.3) {
                node.home = parse(pick(rng, &COUNTRIES));
            }
            node
        }));
        let k = rng.random_range(1..=5_u8);
        let operators = Vec::from_iter((0..k).map(|n| operator_entry(&format!("op-{n}"), 101 + n)));
        let committees = Vec::from_iter((0..rng.random_range(1..=3)).map(|_| {
            let mut members = nodes.clone();
            members.shuffle(rng);
            let size = rng.random_range(3..=nodes.len());
            committee(&members[..size], rng.random_range(size / 2 + 1..=size))
        }));
        let grantees = Vec::from_iter((0..rng.random_range(0..=2)).map(|n| Subject {
            role: if rng.random_bool(0.5) { Role::Client } else { Role::Group },
            name: parse(&format!("app-{n}")),
        }));
        let holders = Vec::from_iter(
            rng.random_bool(0.1).then(|| Subject { role: Role::Client, name: parse("shop") }),
        );
        let subjects = (nodes.iter().map(|node| (Role::Administrator, node.name.clone())))
            .chain(operators.iter().map(|operator| (Role::Operator, operator.name.clone())))
            .map(|(role, name)| Subject { role, name })
            .chain(grantees.iter().chain(&holders).cloned());
        let stated = Stated {
            declarations: subjects.map(|subject| declaration(rng, subject)).collect(),
            generations: (0..rng.random_range(0..=2)).map(|n| generation(rng, n)).collect(),
            are_custodians_known: true,
            mandate_holders: Some(holders),
            notes: Vec::new(),
        };
        let quorum = rng.random_range(k / 2 + 1..=k).into();
        let cluster = Genesis::of(nodes).operators(quorum, operators).cluster();
        Self { cluster, committees, grantees, stated }
    }

    fn ways(&self) -> Ways {
        let committees = Vec::from_iter(&self.committees);
        Ways::new(&self.cluster, &committees, Some(&self.grantees), &self.stated)
    }

    fn json(&self) -> Value {
        self.ways().json("k")
    }

    /// Returns for each way whether these holders could take it. It shares no code with [`Ways`].
    /// With `assume_worst`, they can also compel every party that is not fully declared.
    fn taken_by(&self, set: &[&str], assume_worst: bool) -> [bool; 5] {
        let roster = self.cluster.roster();
        let has = |code: &Jurisdiction| set.contains(&code.as_str().replace("UK", "GB").as_str());
        let compels = |role, name: &PartyName| {
            let mut declarations = self.stated.declarations.iter();
            let found = declarations.find(|d| d.subject.role == role && d.subject.name == *name);
            let Some(Declaration { jurisdictions, hosts, .. }) = found else { return assume_worst };
            let reaches = |host: &ProviderName| {
                let is_host =
                    |name: &str| host.as_str().to_lowercase().contains(&name.to_lowercase());
                PROVIDERS.iter().any(|name| is_host(name) && set.contains(name))
                    || roster.nodes.iter().any(|n| is_host(n.provider.as_str()) && has(&n.home))
            };
            jurisdictions.iter().flatten().any(has)
                || hosts.iter().flatten().any(reaches)
                || (assume_worst && (jurisdictions.is_none() || hosts.is_none()))
        };
        let machine =
            |n: &NodeEntry| set.contains(&n.provider.as_str()) || has(&n.location) || has(&n.home);
        let shares = |reaches: &dyn Fn(&NodeEntry) -> bool| {
            self.committees.iter().any(|committee| {
                let members = roster.nodes.iter().filter(|n| committee.member(n.index).is_some());
                members.filter(|node| reaches(node)).count() >= committee.threshold().as_usize()
            })
        };
        let operators = roster.operators.iter().filter(|o| compels(Role::Operator, &o.name));
        let restores = |g: &Custodians| {
            g.members.iter().filter(|c| has(&c.jurisdiction)).count() >= g.threshold.into()
        };
        let mut clients = self.grantees.iter().chain(self.stated.mandate_holders.iter().flatten());
        [
            shares(&machine),
            shares(&|node| machine(node) || compels(Role::Administrator, &node.name)),
            operators.count() >= roster.quorum.into(),
            self.stated.generations.iter().any(restores),
            clients.any(|client| compels(client.role, &client.name)),
        ]
    }

    /// Returns each scene in which one declaration, or one of its lists, has become unknown.
    fn knowing_less(&self) -> Vec<Self> {
        let changes: [fn(&mut Vec<Declaration>, usize); 3] = [
            |all, at| drop(all.remove(at)),
            |all, at| all[at].jurisdictions = None,
            |all, at| all[at].hosts = None,
        ];
        let scenes = (0..self.stated.declarations.len()).flat_map(|at| {
            changes.map(|change| {
                let mut scene = self.clone();
                change(&mut scene.stated.declarations, at);
                scene
            })
        });
        scenes.collect()
    }
}

fn parse<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

fn pick(rng: &mut StdRng, names: &[&'static str]) -> &'static str {
    names[rng.random_range(0..names.len())]
}

fn committee(nodes: &[NodeEntry], threshold: usize) -> Committee {
    let members = nodes.iter().map(|node| Member { index: node.index, identity: node.identity });
    Committee::new(members.collect(), threshold.try_into().unwrap()).unwrap()
}

fn declaration(rng: &mut StdRng, subject: Subject) -> Declaration {
    let countries = (0..rng.random_range(1..=2)).map(|_| parse(pick(rng, &COUNTRIES)));
    let countries = countries.collect();
    let jurisdictions = rng.random_bool(0.9).then_some(countries);
    let host = pick(rng, &PROVIDERS);
    let hosts = match rng.random_range(0..10) {
        0 => None,
        1 => Some(vec![parse(host)]),
        2 => Some(vec![parse(&format!("{}, Inc.", host.to_uppercase()))]),
        _ => Some(Vec::new()),
    };
    Declaration { subject, jurisdictions, hosts }
}

fn generation(rng: &mut StdRng, generation: u32) -> Custodians {
    let size = rng.random_range(2..=5);
    let members = Vec::from_iter((0..size).map(|n| Custodian {
        name: parse(&format!("keeper-{n}")),
        jurisdiction: parse(&pick(rng, &COUNTRIES).replace("GB", pick(rng, &["GB", "UK"]))),
    }));
    Custodians { generation, threshold: rng.random_range(2..=size), members }
}

fn universe() -> Vec<&'static str> {
    COUNTRIES.into_iter().chain(PROVIDERS).collect()
}

/// Turns a list of holders in JSON into a bit for each of the [`universe`].
fn bits(holders: &Value) -> usize {
    let bit = |holder: &Value| {
        let name = holder.as_str().unwrap().split([' ', ',']).nth(1).unwrap();
        1 << universe().iter().position(|known| known.eq_ignore_ascii_case(name)).unwrap()
    };
    holders.as_array().unwrap().iter().map(bit).sum()
}

/// Compares a list with the sets that are enough, and from which no holder can be spared.
/// Returns whether the list was whole.
fn assert_minimal(listed: &Value, is_enough: impl Fn(usize) -> bool, seed: u64) -> bool {
    let size = universe().len();
    let is_needed = |set: usize, at: usize| set >> at & 1 == 0 || !is_enough(set ^ 1 << at);
    let minimal =
        (1..1 << size).filter(|set| is_enough(*set) && (0..size).all(|at| is_needed(*set, at)));
    let minimal: BTreeSet<usize> = minimal.collect();
    let sets: BTreeSet<usize> = listed["sets"].as_array().unwrap().iter().map(bits).collect();
    assert_eq!(
        listed["smallest"],
        json!(minimal.iter().map(|s| s.count_ones()).min()),
        "seed {seed}"
    );
    let Some(cut) = listed["cut_at"].as_u64() else {
        assert_eq!(sets, minimal, "seed {seed}");
        return true;
    };
    assert!(sets.is_subset(&minimal), "seed {seed}");
    assert!(minimal.difference(&sets).all(|s| u64::from(s.count_ones()) >= cut), "seed {seed}");
    false
}

#[test]
#[ignore = "ci"]
fn coalitions_equal_a_brute_force_search() {
    let (universe, mut whole, mut verdicts) = (universe(), 0, BTreeSet::new());
    for seed in 0..SCENES {
        let scene = Scene::generate(seed);
        let taken = Vec::from_iter((0..1_usize << universe.len()).map(|set| {
            let members = universe.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1);
            scene.taken_by(&Vec::from_iter(members.map(|(_, name)| *name)), false)
        }));
        let report = scene.json();
        let all = &report["all_coalitions"];
        whole += u64::from(assert_minimal(all, |set| taken[set].contains(&true), seed));
        for at in 0..5 {
            let way = &report["ways"][at];
            assert_minimal(&way["coalitions"], |set| taken[set][at], seed);
            let is_alone = |worst| universe.iter().any(|one| scene.taken_by(&[one], worst)[at]);
            let expected = match (is_alone(false), is_alone(true), way["quorums"] == json!([])) {
                (true, ..) => "concentrated",
                (_, true, _) => "unknown",
                (.., true) => "closed",
                _ => "spread",
            };
            assert_eq!(way["verdict"], expected, "seed {seed}, way {at}");
            verdicts.insert((at, expected));
        }
    }
    // Nodes and custodians are known here, three ways always have parties, and clients act alone.
    assert_eq!(verdicts.len(), 14, "{verdicts:?}");
    assert!(whole > SCENES * 9 / 10, "only {whole} lists were whole");
}

/// Returns the ways that a headline says nobody can take alone, by its words.
fn assurances(scene: &Scene) -> BTreeSet<String> {
    let mut ways = BTreeSet::new();
    for sentence in scene.ways().headline("k") {
        if sentence.contains("takes more than one") {
            let (_, titles) = sentence.trim_end_matches('.').split_once("through its ").unwrap();
            ways.extend(titles.split(" or ").map(String::from));
        } else if sentence.starts_with("No client") {
            ways.insert("granted clients".into());
        }
    }
    ways
}

#[test]
#[ignore = "ci"]
fn knowing_less_never_strengthens_the_headline() {
    let mut weakened = 0;
    for seed in 0..SCENES {
        let scene = Scene::generate(seed);
        let before = assurances(&scene);
        for (at, [title, takes, ..]) in scene.ways().rows().into_iter().enumerate() {
            // The headline is silent about custodians if there are none.
            let is_stated = title != "Custodians" || takes != "none";
            let may_be_alone = universe().iter().any(|one| scene.taken_by(&[one], true)[at]);
            assert_eq!(
                before.contains(&title.to_lowercase()),
                is_stated && !may_be_alone,
                "seed {seed}"
            );
        }
        for less in scene.knowing_less() {
            let after = assurances(&less);
            assert!(after.is_subset(&before), "seed {seed}: {before:?} became {after:?}");
            weakened += usize::from(after != before);
        }
    }
    assert!(weakened > 0);
}

/// Three nodes in three countries, and two of three operators.
fn small() -> Scene {
    let nodes = quorate_fixtures::node_entries(&[("Alpha", "DE"), ("Beta", "CH"), ("Gamma", "NO")]);
    let operators = [("alice", 101), ("bob", 102), ("carol", 103)];
    let operators = operators.map(|(name, seed)| operator_entry(name, seed));
    Scene {
        committees: vec![committee(&nodes, 2)],
        cluster: Genesis::of(nodes).operators(2, operators).cluster(),
        grantees: Vec::new(),
        stated: Stated {
            are_custodians_known: true,
            mandate_holders: Some(Vec::new()),
            ..Stated::default()
        },
    }
}

#[test]
fn machine_and_login_add_up() {
    let mut scene = small();
    scene.stated.declarations.push(Declaration {
        subject: Subject { role: Role::Administrator, name: parse("node-2") },
        jurisdictions: Some(vec![parse("DE")]),
        hosts: None,
    });
    let expected = [
        "As declared, jurisdiction DE alone could use k through its node administrators, unseen.",
        "One provider or jurisdiction alone may be able to use it: it is unknown who could compel \
         its operators.",
        "No client has a grant for it.",
        "It takes more than one provider or jurisdiction to use it through its nodes.",
    ];
    assert_eq!(scene.ways().headline("k"), expected);
    assert!(scene.ways().is_concentrated() && !small().ways().is_concentrated());
}

#[test]
fn concentrated_nodes_fail_a_statement() {
    let nodes = Vec::from_iter((1..=3).map(|index| node_entry(index, "Alpha", "DE")));
    let committees = vec![committee(&nodes, 2)];
    let ways = Scene { cluster: Genesis::of(nodes).cluster(), committees, ..small() }.ways();
    assert!(ways.way(Kind::Nodes).verdict() == Verdict::Concentrated);
    assert!(ways.is_concentrated());
}

#[test]
fn unread_custodians_and_mandates_are_unknown() {
    let report = Scene { stated: Stated::default(), ..small() }.json();
    assert_eq!([3, 4].map(|at| &report["ways"][at]["verdict"]), ["unknown"; 2]);
    assert_eq!([3, 4].map(|at| small().json()["ways"][at]["verdict"].clone()), ["closed"; 2]);
}

#[test]
fn replaced_node_counts_with_unknown_administrators() {
    let mut scene = small();
    scene.cluster = quorate_fixtures::next_cluster(&scene.cluster, &[101, 102], |roster| {
        roster.nodes[0].identity = quorate_fixtures::public(9);
        roster.nodes[0].provider = parse("Delta");
    });
    scene.stated.declarations.push(Declaration {
        subject: Subject { role: Role::Administrator, name: parse("node-1") },
        jurisdictions: Some(vec![parse("JP")]),
        hosts: Some(Vec::new()),
    });
    let expected = json!({
        "name": "former node-1", "recorded": ["provider Alpha", "jurisdiction DE"],
        "declared": [], "unknown": true,
    });
    assert_eq!(scene.json()["ways"][1]["quorums"][0]["parties"][0], expected);
}

#[test]
fn largest_committee_gets_a_lower_bound() {
    let node =
        |index: u8| node_entry(index, &format!("P{index}"), COUNTRIES[usize::from(index) % 6]);
    let nodes = Vec::from_iter((1..=64).map(node));
    let committees = vec![committee(&nodes, 34)];
    let scene = Scene { committees, cluster: Genesis::of(nodes).cluster(), ..small() };
    // Three countries have 33 nodes at most.
    let coalitions = &scene.json()["ways"][0]["coalitions"];
    assert_eq!([&coalitions["smallest"], &coalitions["cut_at"]], [4, 4]);
}

const SCENES: u64 = 150;
