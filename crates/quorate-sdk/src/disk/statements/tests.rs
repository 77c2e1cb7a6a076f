use super::*;
use quorate_crypto::IdentityKey;
use quorate_types::{Fingerprint, Membership};
use std::{
    fs,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// The time at which the tests' statements are issued. They are valid for two hours.
pub(crate) const ISSUED: u64 = 1_760_000_000_000;
const HOUR: u64 = 3_600_000;

pub(crate) fn statement(group: &str, issued_at: u64) -> SignedMembership {
    let membership = Membership {
        group: group.parse().unwrap(),
        client: IdentityKey::from_seed(&[1; 32]).public(),
        name: "web-1".parse().unwrap(),
        issued_at: Millis(issued_at),
        until: Millis(issued_at + 2 * HOUR),
    };
    SignedMembership::sign(membership, &Fingerprint::default(), &IdentityKey::from_seed(&[2; 32]))
}

fn text(statement: &SignedMembership) -> String {
    armor::write(Title::MEMBERSHIP, statement)
}

/// More time than the command that renews may take.
fn patient() -> Deadline {
    Deadline::after(Duration::from_secs(60))
}

/// The statements of a home without any, whose command is this script.
fn renewed_by(home: &Path, script: &str, clock: fn() -> Millis) -> Arc<Statements> {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    Arc::new(Statements::from_home(home.join("memberships"), command, clock))
}

#[tokio::test]
async fn requests_at_once_all_carry_the_statement() {
    let home = tempfile::tempdir().unwrap();
    let new = statement("web", ISSUED);
    fs::write(home.path().join("new"), text(&new)).unwrap();
    let script = format!("cd {}; echo >> runs; sleep 0.3; cat new", home.path().display());
    let statements = renewed_by(home.path(), &script, || Millis(ISSUED));
    let requests: Vec<_> = (0..10)
        .map(|_| {
            let statements = Arc::clone(&statements);
            tokio::spawn(async move { statements.for_request(patient()).await })
        })
        .collect();
    for request in requests {
        assert_eq!(request.await.unwrap(), [new.to_bytes()]);
    }
    assert_eq!(fs::read(home.path().join("runs")).unwrap().len(), 1, "it ran more than once");
}

/// The Python client behaves the same way.
#[tokio::test]
async fn unwritten_statement_is_used_until_it_ends() {
    static NOW: AtomicU64 = AtomicU64::new(ISSUED);
    let home = tempfile::tempdir().unwrap();
    // A folder occupies the file's path, so that even root cannot write the file.
    fs::create_dir_all(home.path().join("memberships/web")).unwrap();
    let new = home.path().join("new");
    let said = statement("web", ISSUED);
    fs::write(&new, text(&said)).unwrap();
    let clock = || Millis(NOW.load(Ordering::Relaxed));
    let statements = renewed_by(home.path(), &format!("cat {}", new.display()), clock);
    assert_eq!(statements.for_request(patient()).await, [said.to_bytes()]);
    // The issuer does not answer at the middle of its life.
    fs::remove_file(&new).unwrap();
    NOW.store(ISSUED + HOUR, Ordering::Relaxed);
    statements.refresh();
    assert_eq!(statements.for_request(patient()).await, [said.to_bytes()]);
    NOW.store(ISSUED + 2 * HOUR + 1, Ordering::Relaxed);
    assert!(statements.for_request(patient()).await.is_empty());
}

/// The left-over process runs until the test's folder is removed, beyond the command's limit.
#[tokio::test]
async fn process_left_behind_holds_nothing_up() {
    let home = tempfile::tempdir().unwrap();
    let new = home.path().join("new");
    let said = statement("web", ISSUED);
    fs::write(&new, text(&said)).unwrap();
    let script = format!("while [ -e {0} ]; do sleep 0.1; done & cat {0}", new.display());
    let statements = renewed_by(home.path(), &script, || Millis(ISSUED));
    assert_eq!(statements.for_request(patient()).await, [said.to_bytes()]);
}

#[tokio::test]
async fn request_keeps_time_for_the_cluster() {
    let home = tempfile::tempdir().unwrap();
    // The command outlasts the request's deadline.
    let statements = renewed_by(home.path(), "sleep 9", || Millis(ISSUED));
    let deadline = Deadline::after(Duration::from_secs(8));
    assert!(statements.for_request(deadline).await.is_empty());
    assert!(!deadline.remaining().is_zero());
}

#[test]
fn stray_files_are_passed_over() {
    let home = tempfile::tempdir().unwrap();
    let said = statement("web", ISSUED);
    keep(home.path(), &said).unwrap();
    fs::write(home.path().join(".web.swp"), vec![b'x'; 12 * 1024]).unwrap();
    fs::write(home.path().join("notes"), "none").unwrap();
    assert_eq!(read_all(home.path()).into_values().collect::<Vec<_>>(), [said]);
}
