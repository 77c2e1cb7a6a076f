//! The verdicts of a replay on the request of a client that an issuer has vouched for.

use crate::world;
use quorate_control::{
    decision::Step,
    predict::predict,
    replay::{Replay, Search},
};
use quorate_types::{
    Action, Claims, Disabled, EncryptionContext, Grantee, Hash, HeadWithClaims, Issuer, KeyGrant,
    KeyVersion, Operation, RequestHead, RequestId, SetAccess, SetGroup, SetKeyState,
};

fn group(longest: &[u32]) -> Action {
    let issuer = |longest: &u32| Issuer {
        key: world::issuer(),
        name: "ci".parse().unwrap(),
        longest: *longest,
    };
    let issuers = longest.iter().map(issuer).collect();
    Action::SetGroup(SetGroup { issuers, ..SetGroup::initial(world::group_name(0)) })
}

fn access(grants: Vec<KeyGrant>) -> Action {
    Action::SetAccess(SetAccess { name: world::key_name(0), revision: 0, grants })
}

fn state(edit: impl FnOnce(&mut SetKeyState)) -> Action {
    let mut state = SetKeyState::initial(world::key_name(0));
    edit(&mut state);
    Action::SetKeyState(state)
}

/// Returns the refused and the uncertain among one request, unless the change is not replayed.
fn verdict(change: Action) -> Option<(u64, u64)> {
    let (mut cluster, key) = (world::founded(), world::key_name(0));
    let create = world::creation(key.clone(), world::committee(&[1, 2, 3, 4, 5], 3));
    let grant = KeyGrant::new(Grantee::Group(world::group_name(0)));
    let aliased = state(|state| state.aliases.push(world::key_name(1)));
    for action in [Action::CreateKey(create), group(&[7200]), access(vec![grant]), aliased] {
        cluster.enact(&cluster.draft(action));
    }
    let head = RequestHead {
        id: RequestId([0; 16]),
        issued_at: cluster.now,
        ttl: 1000,
        client: world::client(0).client,
        key,
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::default(),
        reply_key: [0; 32],
        prove: false,
        item_count: 1,
        items_root: Hash::default(),
    };
    let step = Step { decisions: vec![cluster.draft(change)], awaits_effect: false };
    let mut replay = Replay::new(&cluster, predict(&cluster, &[step]))?;
    replay.add(&Search::All, &HeadWithClaims { head, claims: Claims::default() });
    replay.counts.values().next().map(|count| (count.refused, count.uncertain))
}

#[test]
fn replay_rules_out_no_loss_of_a_vouched_client() {
    assert_eq!(verdict(group(&[86_400])), None);
    assert_eq!(verdict(group(&[3600])), Some((0, 1)));
    assert_eq!(verdict(group(&[])), Some((1, 0)));
    assert_eq!(verdict(access(Vec::new())), Some((1, 0)));
    assert_eq!(verdict(Action::RevokeClient { client: world::client(0).client }), Some((1, 0)));
}

#[test]
fn lost_alias_and_new_demand_are_not_called_harmless() {
    assert_eq!(verdict(state(|_| ())), Some((0, 1)));
    let demanding = state(|state| {
        state.aliases.push(world::key_name(1));
        let mut demands = state.demands();
        demands.canaries = true;
        state.set_demands(demands);
    });
    assert_eq!(verdict(demanding), Some((0, 1)));
}

#[test]
fn new_key_has_no_requests_to_replay() {
    let cluster = world::founded();
    let create = world::creation(world::key_name(0), world::committee(&[1, 2, 3, 4, 5], 3));
    let create = cluster.draft(Action::CreateKey(create));
    let mut created = cluster.clone();
    created.enact(&create);
    let disable = created.draft(state(|state| state.disabled = Disabled::All));
    let is_replayed = |before: &_, decisions| {
        let step = Step { decisions, awaits_effect: false };
        Replay::new(before, predict(before, &[step])).is_some()
    };
    assert!(is_replayed(&created, vec![disable.clone()]));
    assert!(!is_replayed(&cluster, vec![create, disable]));
}
