//! Batches whose items have their own keys and contexts, and the bundles in which their requests travel.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::run;
use quorate_client::{
    Client, ClientBuilder, CoordinatorTransport, Deadline, EncryptionContext, Error, Fault, Home,
    Key, KeyVersion, Keyed, ToDecrypt, ToReencrypt,
    transport::{BoxFuture, Details, Question, Replies, Transport},
};
use quorate_rpc::v1::{Bundle, BundleResponse};
use quorate_tests::{Cluster, binary, ok};
use quorate_types::{Millis, RefusalReason};
use std::{
    collections::BTreeSet,
    env,
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};
use tokio::sync::Barrier;

/// What a coordinator does with bundles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Conduct {
    #[default]
    Honest,
    /// As a coordinator of an earlier release.
    Lacks,
    Drops,
    Reorders,
    Doubles,
    /// Puts a request of the previous bundle in front.
    Regroups,
    DamagesRequest,
    ChangesDivisor,
    OmitsCard,
    ReplaysAnswers,
    CrossesNodes,
    DamagesSeals,
    /// Meets the test at the barrier twice before it relays.
    Waits,
}

/// A coordinator that counts its messages, and may meddle with bundles.
struct Relay(CoordinatorTransport, Mutex<Seen>, Barrier);

#[derive(Default)]
struct Seen {
    conduct: Conduct,
    singles: usize,
    /// The number of requests in each bundle that was answered.
    bundles: Vec<usize>,
    previous: Option<(Bundle, BundleResponse)>,
}

impl Transport for Relay {
    quorate_tests::forward!(0: rosters, key, evaluate);

    fn party(&self) -> String {
        "relay".into()
    }

    fn evaluate_with(
        &self,
        question: Question,
        statements: Vec<Vec<u8>>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        self.1.lock().unwrap().singles += 1;
        self.0.evaluate_with(question, statements, deadline)
    }

    fn takes_bundles(&self) -> bool {
        true
    }

    fn evaluate_bundle(
        &self,
        original: Bundle,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Option<BundleResponse>, Fault>> {
        let seen = self.1.lock().unwrap();
        let (conduct, previous) = (seen.conduct, seen.previous.clone());
        Box::pin(async move {
            let mut bundle = original.clone();
            match conduct {
                Conduct::Lacks => return Ok(None),
                Conduct::Waits => _ = (self.2.wait().await, self.2.wait().await),
                Conduct::Drops => _ = bundle.requests.remove(0),
                Conduct::Reorders => bundle.requests.reverse(),
                Conduct::Doubles => bundle.requests[1] = bundle.requests[0].clone(),
                Conduct::Regroups => {
                    bundle.requests[0] = previous.as_ref().unwrap().0.requests[0].clone();
                }
                Conduct::DamagesRequest => bundle.requests[0].signature[0] ^= 1,
                Conduct::ChangesDivisor => bundle.divisor += 1,
                Conduct::OmitsCard => (bundle.card, bundle.sessions) = Default::default(),
                _ => {}
            }
            let Some(mut response) = self.0.evaluate_bundle(bundle, deadline).await? else {
                return Ok(None);
            };
            let mut seen = self.1.lock().unwrap();
            seen.bundles.push(original.requests.len());
            seen.previous = Some((original, response.clone()));
            match conduct {
                Conduct::ReplaysAnswers => response = previous.unwrap().1,
                Conduct::CrossesNodes => {
                    let [first, second, ..] = &mut response.nodes[..] else { panic!("two answer") };
                    std::mem::swap(&mut first.sealed, &mut second.sealed);
                }
                Conduct::DamagesSeals => *response.nodes[0].sealed.last_mut().unwrap() ^= 1,
                _ => {}
            }
            Ok(Some(response))
        })
    }
}

impl Relay {
    /// Sets the conduct, and returns the single requests and the bundles since the last call.
    fn turn(&self, conduct: Conduct) -> (usize, Vec<usize>) {
        let mut seen = self.1.lock().unwrap();
        seen.conduct = conduct;
        (std::mem::take(&mut seen.singles), std::mem::take(&mut seen.bundles))
    }
}

async fn relayed(cluster: &Cluster) -> (Client, Arc<Relay>) {
    relayed_by(cluster, Client::builder()).await
}

/// Returns a client whose first request has shown the coordinator that it is granted.
async fn relayed_by(cluster: &Cluster, builder: ClientBuilder) -> (Client, Arc<Relay>) {
    let home = Home::open(cluster.home("client")).unwrap();
    let identity = home.identity(None).unwrap();
    let mut all = CoordinatorTransport::all(&identity, home.cluster().roster(), &[]).unwrap();
    let relay = Arc::new(Relay(all.remove(0), Mutex::default(), Barrier::new(2)));
    let builder = builder.home(cluster.home("client")).timeout(Duration::from_secs(60));
    let client = builder.transport(relay.clone()).build().unwrap();
    client.derive_version("ids", KeyVersion::FIRST, b"first", &row("first")).await.unwrap();
    relay.turn(Conduct::Honest);
    (client, relay)
}

fn with_keys(cluster: Cluster) -> Cluster {
    run(
        &cluster,
        "operator key create ids --purpose derive --client client
         operator key create north --purpose wrap --client client
         operator key create south --purpose wrap --client client
         operator key create inbox --purpose decrypt --client client",
    );
    cluster
}

fn row(id: impl ToString) -> EncryptionContext {
    EncryptionContext::from_pairs([("row", id.to_string())]).unwrap()
}

/// Records that each have their own text and context, under the given keys in turn.
struct Page(Vec<(Key, Vec<u8>, EncryptionContext)>);

impl Page {
    async fn of(client: &Client, names: &[&str], count: usize) -> Self {
        let mut keys = Vec::new();
        for name in names {
            keys.push(client.key(name).await.unwrap());
        }
        let record = |(at, key): (usize, &Key)| (key.clone(), format!("text {at}").into(), row(at));
        Self(keys.iter().cycle().take(count).enumerate().map(record).collect())
    }

    fn items(&self) -> Vec<Keyed<'_>> {
        self.0.iter().map(|(key, data, context)| Keyed::new(key, data, context)).collect()
    }

    fn stored<'a>(&'a self, sealed: &'a [Vec<u8>]) -> Vec<ToDecrypt<'a>> {
        let contexts = self.0.iter().map(|(.., context)| context);
        sealed.iter().zip(contexts).map(|(c, context)| ToDecrypt::new(c, context)).collect()
    }

    async fn encrypt(&self, client: &Client) -> Vec<Vec<u8>> {
        client.encrypt_each(&self.items()).await.into_iter().map(Result::unwrap).collect()
    }

    async fn assert_opens(&self, client: &Client, sealed: &[Vec<u8>]) {
        let opened = client.decrypt_each(&self.stored(sealed)).await;
        let opened = Vec::from_iter(opened.into_iter().map(|plain| plain.unwrap().to_vec()));
        assert_eq!(opened, Vec::from_iter(self.0.iter().map(|(_, text, _)| text.clone())));
    }

    /// Encrypts each record, and returns the ciphertexts and the nodes that were called liars.
    async fn encrypt_and_blame(&self, client: &Client) -> (Vec<Vec<u8>>, BTreeSet<u16>) {
        let call = |at: usize| async move {
            let (key, text, context) = &self.0[at];
            client.encrypt_batch(key, &[text], context).await.unwrap()
        };
        let (sealed, reports): (Vec<_>, Vec<_>) =
            client.each(self.0.len(), call).await.into_iter().unzip();
        let liars = reports.iter().flat_map(|report| &report.liars).map(|node| node.index.get());
        (sealed.concat(), liars.collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_travels_in_full_bundles_and_equals_single_calls() {
    let mut cluster = with_keys(Cluster::of(3).threshold(2).start());
    cluster.kill(2);
    let (client, relay) = relayed(&cluster).await;
    let page = Page::of(&client, &["north", "south", "inbox"], 96).await;
    let sealed = page.encrypt(&client).await;
    // The public key needs no node.
    let (singles, bundles) = relay.turn(Conduct::Honest);
    assert_eq!((singles, bundles.iter().sum::<usize>()), (0, 64));
    page.assert_opens(&client, &sealed).await;
    assert_eq!(relay.turn(Conduct::Honest), (0, vec![32; 3]));

    let stored = page.stored(&sealed[..3]);
    let (to, to_context) = (&page.0[1].0, &row("moved"));
    let items = Vec::from_iter(stored.iter().map(|&from| ToReencrypt::new(from, to, to_context)));
    for (moved, (_, text, _)) in client.reencrypt_each(&items).await.into_iter().zip(&page.0) {
        assert_eq!(*client.decrypt(&moved.unwrap(), to_context).await.unwrap(), *text);
    }
    let wanted = Vec::from_iter(page.0[..3].iter().map(|(key, _, context)| (key, context)));
    for (made, (_, context)) in client.data_key_each(&wanted).await.into_iter().zip(&wanted) {
        let made = made.unwrap();
        assert_eq!(*client.decrypt(&made.wrapped, context).await.unwrap(), made.plaintext.expose());
    }
    let inputs = Page::of(&client, &["ids"], 3).await;
    for (derived, item) in client.derive_each(&inputs.items()).await.into_iter().zip(inputs.items())
    {
        let alone =
            client.derive_version("ids", KeyVersion::FIRST, item.data, item.context).await.unwrap();
        assert_eq!(derived.unwrap().expose(), alone.expose());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn refused_and_damaged_items_fail_alone_and_are_logged_as_without_bundles() {
    let mut cluster = with_keys(Cluster::of(3).threshold(2).start());
    let (client, relay) = relayed(&cluster).await;
    let page = Page::of(&client, &["north", "south", "inbox"], 9).await;
    let mut sealed = page.encrypt(&client).await;
    run(&cluster, "operator key ungrant south --client client");
    // The same two nodes then decide every request.
    cluster.stop(3);
    *sealed[0].last_mut().unwrap() ^= 1;
    sealed[2].truncate(20);
    sealed.swap(5, 8);

    let mut runs = Vec::new();
    for conduct in [Conduct::Honest, Conduct::Lacks] {
        let before = decisions(&cluster).len();
        relay.turn(conduct);
        let opened = client.decrypt_each(&page.stored(&sealed)).await;
        assert_eq!(relay.turn(conduct).1.is_empty(), conduct == Conduct::Lacks);
        for (at, result) in opened.into_iter().enumerate() {
            match (at, result) {
                (3 | 6, Ok(plain)) => assert_eq!(*plain, page.0[at].1),
                (0 | 2 | 5 | 8, Err(Error::Ciphertext(_))) => {}
                (1 | 4 | 7, Err(Error::Refused { reason: RefusalReason::NotGranted, .. })) => {}
                (_, other) => panic!("{conduct:?}, item {at}: {:?}", other.err()),
            }
        }
        let mut logged = decisions(&cluster).split_off(before);
        logged.sort();
        runs.push(logged);
    }
    let refused = runs[0].iter().filter(|used| used.contains("south") && !used.contains("null"));
    assert!(runs[0].len() >= 6 && refused.count() == 3, "{:?}", runs[0]);
    assert_eq!(runs[0], runs[1]);
    cluster.start_node(3);
    cluster.wait_until_serving();
    ok(&cluster.operator(&["audit", "verify"]));
    if let Some(dir) = env::var_os("QUORATE_OLD_BINARIES") {
        let mut earlier = Command::new(Path::new(&dir).join("quorate"));
        earlier.arg("--home").arg(cluster.home("operator-1")).args(["audit", "verify"]);
        ok(&earlier.output().unwrap());
    }
}

/// Returns the key, the context and each node's decision of every logged use, oldest first.
fn decisions(cluster: &Cluster) -> Vec<String> {
    let listing = cluster.operator(&["--output", "json", "audit", "query"]);
    let listing: serde_json::Value = serde_json::from_slice(&listing.stdout).unwrap();
    let describe = |used: &serde_json::Value| {
        let entries = used["entries"].as_array().unwrap().iter();
        let entries = Vec::from_iter(entries.map(|e| format!("{} {}", e["node"], e["refusal"])));

        format!("{} {} {entries:?}", used["key"], used["context"])
    };
    listing["uses"].as_array().unwrap().iter().map(describe).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn each_item_counts_once_against_a_limit() {
    let mut cluster = with_keys(Cluster::of(3).threshold(2).start());
    run(&cluster, "operator key grant north --client client --per-day 20");
    cluster.stop(3);
    let (client, _) = relayed(&cluster).await;
    let day = || UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;
    let (begun, page) = (day(), Page::of(&client, &["north", "south"], 24).await);
    let mut served = [0, 0];
    for _ in 0..2 {
        for (at, result) in client.encrypt_each(&page.items()).await.iter().enumerate() {
            served[at % 2] += usize::from(result.is_ok());
        }
    }
    // Midnight renews the limit.
    assert!(served == [20, 24] || day() != begun, "{served:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn a_meddling_coordinator_causes_no_wrong_result_and_no_blame() {
    let cluster = with_keys(Cluster::of(5).threshold(3).start());
    let (client, relay) = relayed(&cluster).await;
    let page = Page::of(&client, &["north", "south"], 6).await;
    let honest = page.encrypt(&client).await;
    for conduct in [
        Conduct::Drops,
        Conduct::Reorders,
        Conduct::Doubles,
        Conduct::Regroups,
        Conduct::DamagesRequest,
        Conduct::ChangesDivisor,
        Conduct::OmitsCard,
        Conduct::ReplaysAnswers,
        Conduct::CrossesNodes,
        Conduct::DamagesSeals,
    ] {
        println!("{conduct:?}");
        relay.turn(conduct);
        let (sealed, liars) = page.encrypt_and_blame(&client).await;
        assert_eq!(liars, BTreeSet::new());
        page.assert_opens(&client, &honest).await;
        relay.turn(Conduct::Lacks);
        page.assert_opens(&client, &sealed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn a_false_joint_proof_names_its_node() {
    let mut cluster = with_keys(Cluster::of(4).threshold(2).start());
    cluster.kill(2);
    let mut liar = Command::new(env!("CARGO_BIN_EXE_quorate-node-liar"));
    liar.env("LIES_ABOUT", "partials");
    cluster.start_node_as(2, liar);
    cluster.wait_until_serving();
    let (client, _) = relayed(&cluster).await;
    let page = Page::of(&client, &["north", "south"], 6).await;
    let sealed = page.encrypt(&client).await;
    page.assert_opens(&client, &sealed).await;

    // With the liar among the only two, nothing is encrypted, and the error names it.
    (3..=4).for_each(|node| _ = cluster.stop(node));
    for result in client.encrypt_each(&page.items()).await {
        let error = result.unwrap_err();
        assert!(matches!(error, Error::NoQuorum { got: 1, .. }), "{error}");
        assert!(error.to_string().contains("node-2"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn bundles_outlive_restarts_and_refreshes() {
    let mut cluster = with_keys(Cluster::of(3).threshold(2).start());
    let (client, relay) = relayed(&cluster).await;
    let page = Page::of(&client, &["north", "inbox"], 8).await;
    let sealed = page.encrypt(&client).await;
    // The client now names sessions that no node has.
    for node in 1..=3 {
        cluster.kill(node);
        cluster.start_node(node);
        cluster.wait_until_serving();
    }
    relay.turn(Conduct::Honest);
    page.assert_opens(&client, &sealed).await;
    assert_eq!(relay.turn(Conduct::Honest), (0, vec![8]));

    run(&cluster, "operator share refresh north");
    page.assert_opens(&client, &sealed).await;
    let (again, liars) = page.encrypt_and_blame(&client).await;
    assert_eq!(liars, BTreeSet::new());
    page.assert_opens(&client, &again).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn replayed_seals_under_expired_keys_accuse_no_node() {
    static AHEAD: AtomicU64 = AtomicU64::new(0);
    let clock = || {
        let now = Millis(UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap());
        now.plus(AHEAD.load(Ordering::SeqCst))
    };
    let cluster = with_keys(Cluster::of(3).threshold(2).start());
    let (client, relay) = relayed_by(&cluster, Client::builder().clock(clock)).await;
    let page = Page::of(&client, &["north"], 2).await;
    page.encrypt(&client).await;
    AHEAD.store(2 * Millis::DAY, Ordering::SeqCst);
    relay.turn(Conduct::ReplaysAnswers);
    // The nodes that are then asked refuse a request from the future.
    for result in client.encrypt_each(&page.items()).await {
        let error = result.unwrap_err();
        assert!(matches!(error, Error::Refused { .. }), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn a_cancelled_call_makes_no_other_go_out_again() {
    let cluster = with_keys(Cluster::of(3).threshold(2).start());
    let (client, relay) = relayed(&cluster).await;
    let page = Page::of(&client, &["north"], 3).await;
    let (client, relay, items) = (&client, &relay, &page.items());
    for cancelled in 0..3 {
        relay.turn(Conduct::Waits);
        let call = |at: usize| async move {
            let encryption = client.encrypt(items[at].key, items[at].data, items[at].context);
            if at != cancelled {
                return encryption.await.is_ok();
            }
            tokio::select! {
                _ = encryption => panic!("the relay holds the bundle"),
                _ = relay.2.wait() => {}
            }
            relay.2.wait().await;
            true
        };
        let ended = tokio::time::timeout(Duration::from_secs(120), client.each(3, call)).await;
        assert_eq!(ended.unwrap(), [true; 3]);
        assert_eq!(relay.turn(Conduct::Honest), (0, vec![3]));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn a_slow_call_holds_up_no_later_group() {
    let cluster = with_keys(Cluster::of(3).threshold(2).start());
    let (client, _) = relayed(&cluster).await;
    // There are more groups than run at a time, and the first ends only with the last.
    let (meeting, last) = (&Barrier::new(2), 32 * 9);
    let call = |at: usize| async move {
        if at == 0 || at == last {
            meeting.wait().await;
        }
        at
    };
    let ended = tokio::time::timeout(Duration::from_secs(120), client.each(last + 1, call)).await;
    assert_eq!(ended.unwrap(), Vec::from_iter(0..=last));
}

/// Needs `QUORATE_OLD_BINARIES`, a folder with the programs of a release that knows no bundles.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn pages_open_at_every_stage_of_an_upgrade() {
    let Some(earlier) = env::var_os("QUORATE_OLD_BINARIES") else {
        return println!("SKIPPED: QUORATE_OLD_BINARIES names no earlier release");
    };
    let mut cluster = with_keys(Cluster::of(3).threshold(2).binaries(Path::new(&earlier)).start());
    run(&cluster, "operator key create signs --purpose sign --client client");
    // The quorum then consists of these two, whatever their releases.
    cluster.stop(3);
    for upgraded in [None, Some(0), Some(1), Some(2)] {
        match upgraded {
            Some(0) => {
                cluster.stop_coordinator();
                cluster.start_coordinator_as(Command::new(binary("quorate-coordinator")));
            }
            Some(node) => {
                cluster.stop(node);
                cluster.start_node_as(node, Command::new(binary("quorate-node")));
            }
            None => {}
        }
        cluster.wait_until_serving();
        let (client, relay) = relayed(&cluster).await;
        let page = Page::of(&client, &["north", "south", "inbox"], 9).await;
        let (sealed, liars) = page.encrypt_and_blame(&client).await;
        page.assert_opens(&client, &sealed).await;
        let (singles, bundles) = relay.turn(Conduct::Honest);
        assert_eq!((singles == 0, liars), (upgraded.is_some(), BTreeSet::new()), "{bundles:?}");
        // So many signatures make the client draw nonces with hints.
        for _ in 0..3 {
            for signed in client.each(32, |_| client.sign("signs", b"text")).await {
                signed.unwrap();
            }
        }
    }
}
