use super::*;
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_types::{
    CoordinatorEntry, Endpoint, EpochName, KeyName, KeyVersion, OperatorEntry, Part, Reader,
    Signed, SignedRoster, Writer, renewal_report::FormerMember,
};

fn key(seed: u8) -> IdentityKey {
    IdentityKey::from_seed(&[seed; 32])
}

fn index(number: u16) -> NodeIndex {
    NodeIndex::new(number).unwrap()
}

fn day(number: u64) -> Millis {
    Millis(number * Millis::DAY)
}

/// A chain whose rosters have three nodes with these seeds, and are 100 days apart.
fn chain(rosters: &[[u8; 3]]) -> Cluster {
    let mut signed: Vec<SignedRoster> = Vec::new();
    for (version, seeds) in (1_u32..).zip(rosters) {
        let before = Cluster::from_genesis(&signed).ok();
        let node = |(number, seed): (u16, &u8)| NodeEntry {
            index: index(number),
            name: format!("node-{number}").parse().unwrap(),
            endpoint: Endpoint::new(format!("127.0.0.1:{number}")).unwrap(),
            provider: "Host".parse().unwrap(),
            location: "DE".parse().unwrap(),
            home: "DE".parse().unwrap(),
            identity: key(*seed).public(),
        };
        let roster = Roster {
            cluster: "c".parse().unwrap(),
            version,
            previous: before.as_ref().map(Cluster::roster_hash).unwrap_or_default(),
            nonce: [0; 32],
            written_at: day(100 * u64::from(version)),
            nodes: (1..).zip(seeds).map(node).collect(),
            coordinators: vec![CoordinatorEntry {
                name: "relay".parse().unwrap(),
                endpoint: Endpoint::new("127.0.0.1:9").unwrap(),
                tls_key: key(90).public(),
            }],
            operators: vec![OperatorEntry { name: "ada".parse().unwrap(), key: key(91).public() }],
            quorum: 1,
        };
        let mut next = Signed::unsigned(roster.to_bytes());
        if let Some(before) = before {
            next.sign(&key(91), Label::SIG_ROSTER, before.fingerprint());
        }
        signed.push(SignedRoster(next));
    }
    Cluster::from_genesis(&signed).unwrap()
}

/// The reports of nodes that follow these roster versions, and hold no outdated share.
fn reports(cluster: &Cluster, nodes: &[(u16, u32)]) -> BTreeMap<NodeIndex, RenewalReport> {
    let report = |&(node, version): &(u16, u32)| {
        let roster = cluster.roster_at(version).map_or(Hash([7; 32]), |(_, hash)| hash);
        (
            index(node),
            RenewalReport {
                roster,
                former: Vec::new(),
                fullest_seating: None,
                has_former_home: false,
            },
        )
    };
    nodes.iter().map(report).collect()
}

fn lacking(cluster: &Cluster, nodes: &[(u16, u32)]) -> Vec<String> {
    let identities = Identities::from_reports(cluster, &reports(cluster, nodes));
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
fn unerased_home_keeps_old_copies_counting() {
    let cluster = chain(&[[1, 2, 3], [11, 12, 13], [21, 22, 23]]);
    let mut reports = reports(&cluster, &[(1, 3), (2, 3), (3, 3)]);
    assert_eq!(Identities::from_reports(&cluster, &reports).copies_count_since(), day(300));
    reports.get_mut(&index(2)).unwrap().has_former_home = true;
    let identities = Identities::from_reports(&cluster, &reports);
    let unerased: Vec<_> = identities.unerased.iter().map(|old| old.node.identity).collect();
    assert_eq!((unerased, identities.copies_count_since()), (vec![key(12).public()], day(200)));
}

#[test]
fn one_old_share_keeps_old_copies_counting() {
    let cluster = chain(&[[1, 2, 3], [11, 2, 3], [11, 12, 3], [11, 12, 13]]);
    let mut reports = reports(&cluster, &[(1, 4), (2, 4), (3, 4)]);
    assert_eq!(Identities::from_reports(&cluster, &reports).copies_count_since(), day(200));

    let (version, old) = (KeyVersion::new(1).unwrap(), key(3).public());
    let epoch = EpochName { number: 1, bundle: Hash::default() };
    let mut bytes = Writer::new();
    KeyName::new("demo").unwrap().write(&mut bytes);
    version.write(&mut bytes);
    epoch.write(&mut bytes);
    let example = ShareId::read(&mut Reader::new(&bytes.finish())).unwrap();
    let held = FormerMember { identity: old, versions: 1, example };
    reports.get_mut(&index(2)).unwrap().former.push(held);
    let identities = Identities::from_reports(&cluster, &reports);
    assert_eq!(identities.copies_count_since(), day(100));
    let renewal = identities.renewal_of(&old).unwrap();
    assert_eq!((renewal.since, renewal.is_unconfirmed()), (day(400), false));
    assert_eq!(renewal.lacking(), "shares of its committee remain at node-2 (key demo)");
}
