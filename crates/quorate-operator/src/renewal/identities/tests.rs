use super::*;
use quorate_fixtures::{Genesis, coordinator_entry, key, next_cluster, node_entry, operator_entry};
use quorate_types::{
    EpochName, KeyName, KeyVersion, Part, Reader, Writer, renewal_report::FormerMember,
};

fn index(number: u16) -> NodeIndex {
    NodeIndex::new(number).unwrap()
}

fn day(number: u64) -> Millis {
    Millis(number * Millis::DAY)
}

/// A chain whose rosters have three nodes with these seeds, and are 100 days apart.
fn chain(rosters: &[[u8; 3]]) -> Cluster {
    let node = |(number, seed): (u8, u8)| NodeEntry {
        endpoint: format!("127.0.0.1:{number}").parse().unwrap(),
        identity: key(seed).public(),
        ..node_entry(number, "Host", "DE")
    };
    let nodes = |seeds: [u8; 3]| (1..).zip(seeds).map(node);
    let mut cluster = Genesis::of(nodes(rosters[0]))
        .named("c")
        .nonce([0; 32])
        .written_at(day(100))
        .coordinators([coordinator_entry("relay", "127.0.0.1:9", 90)])
        .operators(1, [operator_entry("ada", 91)])
        .cluster();
    for seeds in &rosters[1..] {
        cluster = next_cluster(&cluster, &[91], |roster| {
            roster.written_at = day(100 * u64::from(roster.version));
            roster.nodes = nodes(*seeds).collect();
        });
    }
    cluster
}

/// The reports of nodes that follow these roster versions, and hold no outdated share.
fn reports(cluster: &Cluster, nodes: &[(u16, u32)]) -> Reports {
    let report = |&(node, version): &(u16, u32)| {
        let roster = cluster.roster_at(version).map_or(Hash([7; 32]), |(_, hash)| hash);
        (
            index(node),
            RenewalReport {
                roster,
                former: Vec::new(),
                fullest_seating: None,
                has_former_home: false,
                saved_pieces: Vec::new(),
            },
        )
    };
    nodes.iter().map(report).collect()
}

fn lacking(cluster: &Cluster, nodes: &[(u16, u32)]) -> Vec<String> {
    let identities = Identities::from_reports(cluster, &reports(cluster, nodes), &Reports::new());
    identities
        .open
        .iter()
        .map(|open| format!("{}: {}", open.old.node.name, open.lacking()))
        .collect()
}

#[test]
fn longest_serving_identity_is_due_next() {
    let identities = Identities::from_rosters(&chain(&[[1, 2, 3], [11, 2, 3], [11, 2, 3]]));
    let ages: Vec<u64> = identities.current.iter().map(|node| node.days(day(350))).collect();
    assert_eq!(ages, [150, 250, 250]);
    assert_eq!(identities.due_next().unwrap().node.index, index(2));
    assert_eq!(identities.current[0].days(day(1)), 0, "a clock that is behind");
    assert!(!identities.is_checked && Identities::from_rosters(&chain(&[[1, 2, 3]])).is_checked);
}

#[test]
fn renewal_needs_every_former_peer() {
    let cluster = chain(&[[1, 2, 3], [11, 2, 3], [11, 12, 3]]);
    assert!(lacking(&cluster, &[(1, 3), (3, 3)]).is_empty(), "node-2 joined after both");
    assert_eq!(lacking(&cluster, &[(2, 3), (3, 3)]), ["node-2: no report came from node-1"]);
    assert_eq!(
        lacking(&cluster, &[(1, 3), (2, 3), (3, 2)]),
        ["node-2: roster version 3 is missing at node-3"]
    );
    assert_eq!(lacking(&cluster, &[(1, 3), (2, 3), (3, 9)]).len(), 2, "an unknown roster");
}

#[test]
fn pinned_report_closes_only_what_it_proves() {
    let dir = tempfile::tempdir().unwrap();
    let pins = Pins::in_folders(vec![dir.path().to_owned()]);
    let cluster = chain(&[[1, 2, 3], [11, 2, 3], [11, 12, 3]]);
    // Node 3 is silent, and last reported this roster under this key.
    let open = |version: u32, signer: u8| {
        let query = RenewalQuery { nonce: [signer; 32] };
        let body = reports(&cluster, &[(3, version)]).remove(&index(3)).unwrap();
        let last =
            Attested::sign(index(3), &query.to_bytes(), body, cluster.fingerprint(), &key(signer));
        exchange_pins(&pins, &cluster, &query, &[(index(3), last)].into());
        let pinned = exchange_pins(&pins, &cluster, &query, &BTreeMap::new());
        let fresh = reports(&cluster, &[(1, 3), (2, 3)]);
        let open = Identities::from_reports(&cluster, &fresh, &pinned).open;
        assert!(open.iter().all(OpenRenewal::is_unconfirmed));
        open.iter().map(|open| open.old.node.index.get()).collect::<Vec<_>>()
    };
    assert_eq!(open(3, 2), [1, 2], "another key has signed");
    assert_eq!(open(2, 3), [2], "the report precedes the second renewal");
    assert_eq!(open(9, 3), [1, 2], "its roster has lost a fork");
    std::fs::write(dir.path().join("3@renewals"), "damaged").unwrap();
    assert!(open(3, 3).is_empty());

    let (fresh, pinned) = (reports(&cluster, &[(1, 3), (3, 2)]), reports(&cluster, &[(3, 3)]));
    let open = Identities::from_reports(&cluster, &fresh, &pinned).open;
    assert_eq!(
        open[0].lacking(),
        "roster version 3 is missing at node-3",
        "a fresh one outranks it"
    );
}

#[test]
fn unerased_home_keeps_old_copies_counting() {
    let cluster = chain(&[[1, 2, 3], [11, 12, 13], [21, 22, 23]]);
    let mut reports = reports(&cluster, &[(1, 3), (2, 3), (3, 3)]);
    assert_eq!(
        Identities::from_reports(&cluster, &reports, &Reports::new()).copies_count_since(),
        day(300)
    );
    reports.get_mut(&index(2)).unwrap().has_former_home = true;
    let identities = Identities::from_reports(&cluster, &reports, &Reports::new());
    let unerased: Vec<_> = identities.unerased.iter().map(|old| old.node.identity).collect();
    assert_eq!((unerased, identities.copies_count_since()), (vec![key(12).public()], day(200)));
}

#[test]
fn saved_rsa_pieces_keep_all_copies_counting() {
    let cluster = chain(&[[1, 2, 3], [11, 12, 13], [21, 22, 23]]);
    let mut reports = reports(&cluster, &[(1, 3), (2, 3), (3, 3)]);
    reports.get_mut(&index(2)).unwrap().saved_pieces.push("root".parse().unwrap());
    let identities = Identities::from_reports(&cluster, &reports, &Reports::new());
    assert_eq!((identities.copies_count_since(), identities.open.len()), (day(100), 0));
}

#[test]
fn one_old_share_keeps_old_copies_counting() {
    let cluster = chain(&[[1, 2, 3], [11, 2, 3], [11, 12, 3], [11, 12, 13]]);
    let mut reports = reports(&cluster, &[(1, 4), (2, 4), (3, 4)]);
    assert_eq!(
        Identities::from_reports(&cluster, &reports, &Reports::new()).copies_count_since(),
        day(200)
    );

    let (version, old) = (KeyVersion::new(1).unwrap(), key(3).public());
    let epoch = EpochName { number: 1, bundle: Hash::default() };
    let mut bytes = Writer::new();
    KeyName::new("demo").unwrap().write(&mut bytes);
    version.write(&mut bytes);
    epoch.write(&mut bytes);
    let example = ShareId::read(&mut Reader::new(&bytes.finish())).unwrap();
    let held = FormerMember { identity: old, versions: 1, example };
    reports.get_mut(&index(2)).unwrap().former.push(held);
    let identities = Identities::from_reports(&cluster, &reports, &Reports::new());
    assert_eq!(identities.copies_count_since(), day(100));
    let renewal = identities.renewal_of(&old).unwrap();
    assert_eq!((renewal.since, renewal.is_unconfirmed()), (day(400), false));
    assert_eq!(renewal.lacking(), "shares of its committee remain at node-2 (key demo)");
    let silent = Identities::from_reports(&cluster, &Reports::new(), &reports);
    assert_eq!(silent.open.len(), 1);
    assert_eq!(silent.renewal_of(&old).unwrap().lacking(), "no report came from node-2");
}
