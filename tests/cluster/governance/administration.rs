//! A program administers a cluster through the SDK, without the command.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod many;

use quorate_client::{
    CarriedOut, Client, EncryptionContext, ErrorKind, IdentityKey, KeyName, Millis, Operator,
    Purpose, SignatureFileError,
    admin::{
        Admin, AdminError, Change, Clients, NewGrant, NewKey, NewShares, NewVersion, Nodes,
        RotationSchedule, Threshold,
    },
    board::NewMandate,
    minisign,
    operator::Via,
    types::{Disabled, Grantee, GroupMember, Order, Repeat, SignedOrder},
};
use quorate_tests::Cluster;
use std::time::SystemTime;

const SECRET: &[u8] = b"who owns my key?";
const MONTH: u32 = 30 * 86_400;

#[test]
#[ignore = "ci"]
fn sdk_alone_administers_a_cluster() {
    let cluster = Cluster::of(5).threshold(3).operators(3).start();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let open = |home| Operator::open(cluster.home(home), None, &Via::default()).unwrap();
        let (first, second) = (open("operator-1"), open("operator-2"));
        let client = Client::open(cluster.home("client")).unwrap();
        let team = Team { admin: Admin::new(&first), second: Admin::new(&second), first: &first };
        let name: KeyName = "payroll".parse().unwrap();

        let sealed = Box::pin(create_and_grant(&team, &client, &name)).await;
        Box::pin(rotate_and_move(&team, &name)).await;
        let opened = client.decrypt(&sealed, &EncryptionContext::default()).await.unwrap();
        assert_eq!(&opened[..], SECRET);
        Box::pin(schedule(&team, &name)).await;
        Box::pin(sign_files(&team, &client)).await;
        Box::pin(withdraw(&team, &client, &name, &sealed)).await;

        let plan = team.admin.plan(|_, _| {}).await.unwrap();
        assert_eq!((plan.keys, plan.moves.len()), (2, 0));
        let health = team.admin.health().await;
        assert!(health.unchecked.is_empty(), "{:?}", health.unchecked);
        assert!(health.findings.iter().any(|f| f.about == "coordinators"), "{:?}", health.findings);
    });
}

/// Two of three operators.
struct Team<'a> {
    first: &'a Operator,
    admin: Admin<'a>,
    second: Admin<'a>,
}

impl Team<'_> {
    async fn sign(&self, order: &Order) -> SignedOrder {
        let mut signed = self.admin.sign(order).unwrap();
        self.second.cosign(&mut signed, |shown| shown == order).await.unwrap();
        signed
    }

    async fn decide(&self, order: Result<Order, AdminError>) -> CarriedOut {
        Box::pin(self.admin.submit(&self.sign(&order.unwrap()).await)).await.unwrap()
    }
}

/// Returns a ciphertext of the new key.
async fn create_and_grant(team: &Team<'_>, client: &Client, name: &KeyName) -> Vec<u8> {
    let mut key = NewKey::new(name.clone(), Purpose::Decrypt);
    assert!(matches!(team.admin.create_key(&key).await, Err(AdminError::NoThreshold(5))));
    key.threshold = Threshold::Exactly(3);
    empty_lists_are_refused(team, client, &key).await;
    let order = team.admin.create_key(&key).await.unwrap();
    let alone = team.admin.execute(&order).await;
    assert!(matches!(alone, Err(AdminError::Call(e)) if e.kind() == ErrorKind::Rejected));
    assert!(matches!(team.decide(Ok(order)).await, CarriedOut::Born(_)));
    assert!(matches!(team.admin.create_key(&key).await, Err(AdminError::KeyExists(_))));

    let mistyped = team.admin.grant(name, &NewGrant::to_client("nobody")).await;
    assert!(matches!(mistyped, Err(AdminError::UnknownClient(..))));
    let grant = NewGrant::to_client(client.identity().to_string());
    team.decide(team.admin.grant(name, &grant).await).await;
    let key = client.key(name.as_str()).await.unwrap();
    key.encrypt(SECRET, &EncryptionContext::default()).unwrap()
}

async fn empty_lists_are_refused(team: &Team<'_>, client: &Client, key: &NewKey) {
    let is_refused = |error: AdminError| error.to_string().contains("must not be empty");
    let mut nowhere = key.clone();
    nowhere.nodes = Nodes::Indices(Vec::new());
    assert!(team.admin.create_key(&nowhere).await.is_err_and(is_refused));

    let (client, name) = (client.identity(), "client".parse().unwrap());
    let holder = Grantee::Client { client, name };
    let mut mandate = NewMandate::new("shop/".parse().unwrap(), holder, 1);
    mandate.threshold = key.threshold;
    let (mut no_suite, mut no_committee) = (mandate.clone(), mandate);
    no_suite.suites.clear();
    no_committee.committees.clear();
    for mandate in [no_suite, no_committee] {
        assert!(Box::pin(team.admin.give_mandate(&mandate)).await.is_err_and(is_refused));
    }
}

async fn rotate_and_move(team: &Team<'_>, name: &KeyName) {
    let rotation = team.admin.rotate_key(name, &NewVersion::default()).await;
    team.decide(rotation.map(|rotation| rotation.order)).await;
    let before = team.first.versions_in_force(name).await.unwrap();
    for order in team.admin.refresh(name).await.unwrap() {
        assert!(matches!(team.decide(Ok(order)).await, CarriedOut::Moved(_)));
    }
    let mut lower = NewShares::new(Change::To { nodes: Vec::new(), threshold: Some(2) });
    lower.version = Some(1);
    lower.tolerance.danger_concentrated = true;
    for order in team.admin.reshare(name, &lower).await.unwrap() {
        team.decide(Ok(order)).await;
    }
    let after = team.first.versions_in_force(name).await.unwrap();
    let thresholds: Vec<_> = after.iter().map(|k| k.public().committee.threshold().get()).collect();
    assert_eq!(thresholds, [2, 3]);
    for (before, after) in before.iter().zip(&after) {
        assert_eq!(before.public().public_key(), after.public().public_key());
        assert!(before.public().epoch.number < after.public().epoch.number);
    }
}

async fn schedule(team: &Team<'_>, name: &KeyName) {
    let now = Millis(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000);
    let repeat = Repeat { every: MONTH, times: 12, until: now.plus(360 * Millis::DAY) };
    let mut newest_only = NewShares::new(Change::Schedule(repeat));
    newest_only.version = Some(2);
    for order in team.admin.reshare(name, &newest_only).await.unwrap() {
        team.decide(Ok(order)).await;
    }
    assert_eq!(left_out(team, name).await, [true, false]);
    let renew = NewShares::new(Change::Renew(team.admin.schedule_gaps().await.unwrap().refreshes));
    for order in team.admin.reshare(name, &renew).await.unwrap() {
        team.decide(Ok(order)).await;
    }
    assert_eq!(left_out(team, name).await, [false, false]);

    let quarterly = RotationSchedule::new(now.plus(90 * Millis::DAY), 3 * MONTH, repeat.until);
    team.decide(team.admin.schedule_rotation(name, &quarterly).await).await;
    team.decide(team.admin.end_rotation(name).await).await;
    assert!(matches!(team.admin.renew_rotation(name).await, Err(AdminError::Invalid(_))));
}

async fn left_out(team: &Team<'_>, name: &KeyName) -> Vec<bool> {
    let versions = team.first.versions_in_force(name).await.unwrap();
    let coverage = team.admin.refresh_coverage(&versions).await.unwrap();
    coverage.iter().map(|version| version.is_left_out).collect()
}

async fn sign_files(team: &Team<'_>, client: &Client) {
    // The threshold is that of the other key's newest version.
    let mut new = NewKey::new("release".parse().unwrap(), Purpose::Sign);
    new.clients = Clients::All;
    team.decide(team.admin.create_key(&new).await).await;
    let key = client.key("release").await.unwrap();
    assert_eq!(key.public().committee.threshold().get(), 3);

    let text = client.sign_ssh("release", "file", SECRET).await.unwrap();
    key.verify_ssh("file", SECRET, &text).unwrap();
    assert!(matches!(key.verify_ssh("git", SECRET, &text), Err(SignatureFileError::Format(_))));
    assert!(matches!(key.verify_ssh("file", &b"x"[..], &text), Err(SignatureFileError::Call(_))));

    let text = client.sign_minisign("release", "v1.2.3", SECRET).await.unwrap();
    assert_eq!(key.verify_minisign(SECRET, &text).unwrap().as_deref(), Some("v1.2.3"));
    let id = client.minisign_id(&key).await.unwrap();
    let public = minisign::public_file_with(key.public().public_key(), id);
    let signature = minisign_verify::Signature::decode(&text).unwrap();
    minisign_verify::PublicKey::decode(&public).unwrap().verify(SECRET, &signature, false).unwrap();
}

async fn withdraw(team: &Team<'_>, client: &Client, name: &KeyName, sealed: &[u8]) {
    let admin = team.admin;
    let refusal = async || {
        client.decrypt(sealed, &EncryptionContext::default()).await.err().map(|e| e.kind())
    };
    team.decide(admin.change_state(name, |state| state.disabled = Disabled::All).await).await;
    assert_eq!(refusal().await, Some(ErrorKind::Disabled));
    let first = [quorate_client::types::KeyVersion::FIRST];
    let delete = |days: u64| {
        admin.schedule_version_deletion(name, &first, std::time::Duration::from_secs(days * 86_400))
    };
    assert!(matches!(delete(6).await, Err(AdminError::Invalid(_))));
    team.decide(delete(7).await).await;
    assert_eq!(refusal().await, Some(ErrorKind::PendingDeletion));
    team.decide(admin.cancel_version_deletion(name, &first).await).await;
    assert_eq!(refusal().await, Some(ErrorKind::Disabled));
    let none = Disabled::Versions(Vec::new());
    team.decide(admin.change_state(name, |state| state.disabled = none).await).await;

    let (backup, key) = ("backup".parse().unwrap(), IdentityKey::from_seed(&[7; 32]).public());
    let member = GroupMember { client: key, name: backup };
    team.decide(admin.add_client(member.name.clone(), key).await).await;
    team.decide(admin.change_group(&"night".parse().unwrap(), |g| g.members.push(member)).await)
        .await;

    // An order that was signed before a withdrawal must not bring the grant back.
    let early = team.sign(&admin.grant(name, &NewGrant::to_group("night")).await.unwrap()).await;
    team.decide(admin.ungrant(name, &[&client.identity().to_string()], &[]).await).await;
    assert!(matches!(admin.submit(&early).await, Err(AdminError::Stale(_))));
    assert_eq!(refusal().await, Some(ErrorKind::Denied));

    team.decide(admin.revoke_client(key).await).await;
    let revoked = admin.grant(name, &NewGrant::to_client("backup")).await;
    assert!(matches!(revoked, Err(AdminError::Invalid(_))));
}
