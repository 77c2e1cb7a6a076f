//! The homes of a recovery: what `prepare` and `deal` write, and what they leave alone.

use crate::cluster::{Laid, dial, give_birth, key, now};
use quorate_node::{
    Config, Honest, KekSource, Node, NodeHandle,
    recovery::{Dealing, NewHome, RecoveryError, prepare},
};
use quorate_recovery::{
    Authored, Call, Choices, Finish, Manifest, Parcel, Plan, Pool, Remains, Reply, identifier,
};
use quorate_rpc::v1::{RecoveryRequest, recovery_client::RecoveryClient};
use quorate_types::{Format, Millis};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use tonic::{Code, Status};

/// Three stopped nodes with one key.
async fn stopped() -> Laid {
    let laid = Laid::out();
    let nodes = laid.start_all().await;
    give_birth(&laid, &nodes).await;
    for node in nodes {
        node.stop().await;
    }
    laid
}

fn new_home(laid: &Laid, i: usize) -> PathBuf {
    laid.dir.path().join(format!("new-{i}"))
}

fn offer(laid: &Laid, i: usize) -> Result<Vec<u8>, RecoveryError> {
    let kek = Some(KekSource::File(laid.dir.path().join(format!("kek-{i}"))));
    let new = NewHome { home: new_home(laid, i), kek, ..NewHome::default() };
    let out = laid.dir.path().join(format!("offers/node-{i}.qvol"));
    prepare(Some(&new), &[laid.home(i)], &out).map(|_| fs::read(out).unwrap())
}

/// Writes a signed plan of all three offers into a folder.
fn plan(laid: &Laid) -> (PathBuf, Plan, Remains) {
    plan_from(laid, |_| ())
}

fn plan_from(laid: &Laid, carry: impl FnOnce(&mut Remains)) -> (PathBuf, Plan, Remains) {
    let mut files = Remains::default();
    (1..=3).for_each(|i| assert_eq!(files.add_volume(&offer(laid, i).unwrap()), None));
    carry(&mut files);
    let plan = Plan::write(&laid.cluster, &mut files, Choices::new(now(), [8; 32])).unwrap();
    files.add(&plan.sign(&key(101)));
    let dir = laid.dir.path().join("recovery");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("plan.qvol"), files.to_volume()).unwrap();
    (dir, plan, files)
}

fn open(dir: &Path, home: &Path, from: &[PathBuf]) -> Result<Dealing, RecoveryError> {
    Dealing::open(dir, home, from, now(), |warning| panic!("{warning}"))
}

async fn call(node: &NodeHandle, who: u8, call: Call) -> Result<Reply, Status> {
    let request = RecoveryRequest { node: 0, call: call.to_bytes() };
    let response = RecoveryClient::new(dial(node, who)).call(request).await?;
    Ok(Reply::from_bytes(&response.into_inner().reply).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn prepare_needs_a_stopped_node_and_repeats() {
    let laid = stopped().await;
    let node = laid.start(1).await.unwrap();
    assert!(offer(&laid, 1).unwrap_err().to_string().contains("stop it first"));
    assert!(!new_home(&laid, 1).exists());
    let read = call(&node, 50, Call::Orders(Vec::new())).await;
    assert_eq!(read.unwrap_err().code(), Code::PermissionDenied);
    node.stop().await;
    let first = offer(&laid, 1).unwrap();
    // The store knows its cluster's rosters without the file.
    fs::rename(laid.home(1).join("roster.json"), laid.dir.path().join("roster")).unwrap();
    assert_eq!(offer(&laid, 1).unwrap(), first);
}

#[tokio::test(flavor = "multi_thread")]
async fn prepare_says_what_to_mend() {
    let laid = stopped().await;
    fs::create_dir(new_home(&laid, 1)).unwrap();
    fs::write(new_home(&laid, 1).join("identity.key"), "").unwrap();
    assert!(matches!(offer(&laid, 1), Err(RecoveryError::HalfPrepared(_))));
    fs::remove_file(new_home(&laid, 1).join("identity.key")).unwrap();
    offer(&laid, 1).unwrap();

    fs::remove_file(laid.home(2).join("kek")).unwrap();
    assert!(offer(&laid, 2).unwrap_err().to_string().contains("the setting `kek`"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deal_needs_consent_and_retires_the_home() {
    let laid = stopped().await;
    let (dir, plan, files) = plan(&laid);
    let digits = identifier(plan.decree()).to_string();
    let dealing = |i| open(&dir, &new_home(&laid, i), &[laid.home(i)]).unwrap();
    for wrong in [None, Some(&digits[..11]), Some(&digits[1..17])] {
        assert!(matches!(dealing(1).deal(wrong, now()), Err(RecoveryError::NoConsent)));
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    assert!(matches!(open(&dir, &laid.home(2), &[]), Err(RecoveryError::NotPlanned(_))));
    let mut dealt = Remains::default();
    // The second run for node 1 reads its retired home.
    for i in [1, 2, 1] {
        let disk = dealing(i).deal(Some(&digits[..12]), now()).unwrap().disks.remove(0);
        assert!(disk.is_retired);
        dealt.add_volume(&fs::read(disk.file).unwrap());
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 3);
    let refusal = laid.start(1).await.unwrap_err().to_string();
    assert!(refusal.contains("dealt in a recovery"), "{refusal}");
    let version = plan.fates().keys().next().unwrap().clone();
    let parcels: Vec<Parcel> = dealt.all().collect();
    assert!(Pool::new(&plan.into_recovery(&files).unwrap(), &parcels).suffices(&version));
}

#[tokio::test(flavor = "multi_thread")]
async fn finish_removes_the_receiving_key() {
    let laid = stopped().await;
    let (dir, plan, _) = plan(&laid);
    let home = new_home(&laid, 3);
    let deal = |consent| open(&dir, &home, &[]).unwrap().deal(consent, now());
    assert!(matches!(deal(Some("0123456789abcdef")), Err(RecoveryError::NoConsent)));
    assert!(deal(None).unwrap().warnings[0].contains("the plan expects your old disk"));
    let early = Dealing::open(&dir, &home, &[], Millis(1), drop);
    assert!(matches!(early, Err(RecoveryError::Clock { now: Millis(1), .. })));
    let node = Node::start(&home, Config::load(&home).unwrap(), Arc::new(Honest)).await.unwrap();
    assert!(home.join("receiving.key").exists());
    let (fingerprint, roster) = (plan.decree().fingerprint, plan.decree().roster_hash);
    let finish = Call::Finish(Authored::sign(Finish { fingerprint, roster }, &key(101)));
    assert_eq!(call(&node, 120, finish).await.unwrap(), Reply::Done);
    assert!(!home.join("receiving.key").exists());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deal_refuses_a_plan_without_its_offer() {
    let laid = stopped().await;
    let (dir, ..) = plan_from(&laid, Remains::remove::<Manifest>);
    let opened = open(&dir, &new_home(&laid, 1), &[laid.home(1)]);
    assert!(matches!(opened, Err(RecoveryError::OtherOffer(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn offers_have_the_homes_inside_a_home() {
    let laid = stopped().await;
    let (earlier, out) = (laid.home(1).join("before-recovery-1"), laid.dir.path().join("a.qvol"));
    fs::rename(laid.home(2), &earlier).unwrap();
    fs::rename(laid.home(3), earlier.join("former")).unwrap();
    for from in [vec![laid.home(1)], vec![laid.home(1), earlier.clone()]] {
        let disks = prepare(None, &from, &out).unwrap().disks;
        assert!(disks.iter().map(|disk| (disk.node.index.get(), disk.shares)).eq([
            (1, 1),
            (2, 1),
            (3, 1)
        ]));
    }
    fs::remove_file(earlier.join("former/kek")).unwrap();
    let offer = prepare(None, &[laid.home(1)], &out).unwrap();
    assert!(offer.disks.len() == 2 && offer.warnings[0].contains("former"), "{offer:?}");
}
