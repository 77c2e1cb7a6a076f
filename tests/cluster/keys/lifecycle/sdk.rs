//! What the SDK encrypts stays readable: it refuses retired keys, and its recipes survive a rotation.

use super::{PLAINTEXT, refused};
use quorate_client::{
    CacheLimits, Client, CoordinatorTransport, DataKeyCache, Deadline, EncryptionContext, Error,
    Fault, Home, Key, KeyVersion, ToUnwrap, ToWrap,
    rsa::Oaep,
    transport::{BoxFuture, KeyStates, Transport},
    types::{KeyName, Millis, NodeIndex},
};
use quorate_tests::{Cluster, Tap, eventually, ok};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime},
};
use tokio::runtime::Runtime;

#[test]
#[ignore = "ci"]
fn nothing_is_encrypted_under_a_deleted_key() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let order = |line: &str| ok(&cluster.operator(&Vec::from_iter(line.split(' '))));
    order("key create k --purpose decrypt --client client --quick-deletion");
    order("key create w --purpose wrap --client client");
    order("key describe k --alias alias");
    let (runtime, context) = (Runtime::new().unwrap(), EncryptionContext::default());
    let _inside = runtime.enter();
    let client = Client::open(cluster.home("client")).unwrap();
    let key = |name| runtime.block_on(client.key(name)).unwrap();
    let first = || runtime.block_on(client.key_version("k", KeyVersion::FIRST)).unwrap();
    let (kept, sealed) = (key("k"), cluster.encrypt("k", PLAINTEXT));
    let limits = CacheLimits { max_age: Duration::from_secs(3600), max_uses: 9, max_entries: 9 };
    let cache = DataKeyCache::new(client.clone(), limits).unwrap();
    let cached = |name| runtime.block_on(cache.data_key(name, &context)).map(drop);
    cached("k").and(cached("w")).unwrap();
    let refuses = |key: &Key, code: &str, advice: &str| {
        for error in runtime.block_on(errors(&client, key, &sealed)) {
            assert_eq!((error.code(), error.exit_code()), (code, 3), "{error}");
            assert!(error.to_string().ends_with(advice), "{error}");
        }
    };

    order("key schedule-deletion k --days 7 --yes");
    order("key schedule-deletion w --days 7 --yes");
    for seen in [key("k"), key("alias"), first(), client.pinned_key("k").unwrap().unwrap()] {
        assert!(seen.state().unwrap().deletion.is_some());
        refuses(&seen, "pending_deletion", "quorate key cancel-deletion k");
    }
    for name in ["k", "w"] {
        assert_eq!(cached(name).unwrap_err().code(), "pending_deletion");
    }
    refuses(&kept, "pending_deletion", "quorate key cancel-deletion k");

    // The pin of the deletion does not outlast its cancellation.
    order("key cancel-deletion k");
    first().encrypt(PLAINTEXT, &context).unwrap();
    kept.encrypt(PLAINTEXT, &context).unwrap();
    order("key disable k");
    for (command, input) in [("encrypt", PLAINTEXT), ("datakey", &[]), ("reencrypt", &sealed)] {
        let text = refused(&cluster.client(&[command, "--key", "k"], input), 3);
        assert!(text.contains("version 1 of k is disabled"), "{command}: {text}");
    }
    refuses(&first(), "disabled", "quorate key enable k");
    refuses(&kept, "disabled", "quorate key enable k");
    assert_eq!(cached("k").unwrap_err().code(), "disabled");
    order("key enable k");

    order("key rotate k");
    order("key schedule-deletion k --version 1 --days 7 --yes");
    let newest = key("k");
    newest.encrypt(PLAINTEXT, &context).unwrap();
    for seen in [first(), runtime.block_on(client.versions(&newest)).unwrap().remove(0)] {
        refuses(&seen, "pending_deletion", "quorate key cancel-deletion k --version 1");
    }

    order("key schedule-deletion k --after 1s --yes");
    eventually("nodes destroy the key", || {
        runtime.block_on(client.key_state("k")).unwrap().is_destroyed()
    });
    refuses(&key("k"), "destroyed", "use another key");
    let text = refused(&cluster.client(&["encrypt", "--key", "k"], PLAINTEXT), 3);
    assert!(text.contains("nothing brings it back") && !text.contains("cancel"), "{text}");
    let text = refused(&cluster.operator(&["key", "enable", "k"]), 2);
    assert!(text.contains("quorate key show k") && !text.contains("cancel"), "{text}");

    cluster.stop_coordinator_hard();
    refuses(&key("k"), "destroyed", "use another key");
    let restarted = Client::open(cluster.home("client")).unwrap();
    let error =
        runtime.block_on(restarted.key("k")).unwrap().encrypt(PLAINTEXT, &context).unwrap_err();
    assert!(error.to_string().ends_with("quorate key show k"), "{error}");
    refused(&cluster.client(&["encrypt", "--key", "k"], PLAINTEXT), 3);
}

#[test]
#[ignore = "ci"]
fn clients_without_a_grant_refuse_retired_versions() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let order = |line: &str| ok(&cluster.operator(&Vec::from_iter(line.split(' '))));
    order("key create k --purpose decrypt --client client --quick-deletion");
    order("key create s --purpose sign --client client");
    let file = cluster.home("signature");
    let file = file.to_str().unwrap();
    ok(&cluster.client(&["sign", "--key", "s", "--out", file], PLAINTEXT));
    order("key ungrant k --client client");
    order("key ungrant s --client client");
    let (encrypt, verify) =
        (["encrypt", "--key", "k"], ["verify", "--key", "s", "--signature", file]);
    for command in [&encrypt[..], &verify] {
        assert!(cluster.client(command, PLAINTEXT).status.success(), "{command:?}");
    }
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let cached = Client::builder().home(cluster.home("client")).key_cache(Duration::from_secs(2));
    let cached = cached.build().unwrap();
    let is_retired = |name| runtime.block_on(cached.key(name)).unwrap().is_retired();
    assert!(!is_retired("k") && !is_retired("s"));

    order("key disable s");
    order("key schedule-deletion k --after 1s --yes");
    eventually("nodes destroy the key", || order("key list --state destroyed").contains("\nk "));
    let codes = [&encrypt[..], &verify].map(|args| cluster.client(args, PLAINTEXT).status.code());
    assert_eq!(codes, [Some(3), Some(5)]);
    refused(&cluster.client(&[&["--direct"][..], &encrypt].concat(), PLAINTEXT), 3);
    ok(&cluster.client(&[&verify[..], &["--allow-retired"]].concat(), PLAINTEXT));
    eventually("the cache follows", || is_retired("k") && is_retired("s"));

    // A revoked client is told nothing, so it cannot know that a key is enabled.
    order("key enable s");
    assert!(cluster.client(&verify, PLAINTEXT).status.success());
    order("client revoke client --yes");
    eventually("it refuses", || cluster.client(&verify, PLAINTEXT).status.code() == Some(3));

    cluster.stop_coordinator_hard();
    refused(&cluster.client(&encrypt, PLAINTEXT), 3);
}

/// A coordinator that shows no state of any key, and may withhold the members' answers too.
struct Blank {
    real: CoordinatorTransport,
    relays_members: bool,
}

impl Transport for Blank {
    quorate_tests::forward!(real: rosters, key, evaluate);

    fn party(&self) -> String {
        "blank".into()
    }

    fn key_state(&self, _: KeyName, _: Deadline) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        Box::pin(async { Ok(KeyStates::default()) })
    }

    fn news(
        &self,
        node: NodeIndex,
        question: Vec<u8>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        if self.relays_members {
            return self.real.news(node, question, deadline);
        }
        Box::pin(async { Err(Fault::unavailable("withheld")) })
    }
}

#[test]
#[ignore = "ci"]
fn only_the_members_lower_a_state_that_they_have_signed() {
    let cluster = Cluster::of(3).threshold(2).start();
    let order = |line: &str| ok(&cluster.operator(&Vec::from_iter(line.split(' '))));
    let encrypt = || cluster.client(&["encrypt", "--key", "k"], PLAINTEXT);
    order("key create k --purpose decrypt --client client");
    order("key ungrant k --client client");
    order("key disable k");
    refused(&encrypt(), 3);
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let home = Home::open(cluster.home("client")).unwrap();
    let is_retired = |relays_members| {
        let identity = home.identity(None).unwrap();
        let real = CoordinatorTransport::all(&identity, home.cluster().roster(), &[]);
        let blank = Arc::new(Blank { real: real.unwrap().remove(0), relays_members });
        let client = Client::builder().home(home.dir()).transport(blank).build().unwrap();
        runtime.block_on(client.key("k")).unwrap().is_retired()
    };
    let pin = home.dir().join("pins/k@confirmed");
    let signed = std::fs::read(&pin).unwrap();
    assert!(is_retired(false) && is_retired(true));
    assert_eq!(std::fs::read(&pin).unwrap(), signed);

    order("key enable k");
    assert!(!is_retired(true));
    std::fs::write(&pin, signed).unwrap();
    order("key grant k --client client");
    assert!(encrypt().status.success());
}

#[test]
#[ignore = "ci"]
fn kept_handles_follow_their_client_and_expire() {
    static DAYS: AtomicU64 = AtomicU64::new(0);
    fn clock() -> Millis {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000;
        Millis(now + DAYS.load(Ordering::Relaxed) * Millis::DAY)
    }
    let mut cluster = Cluster::of(3).threshold(2).start();
    let order = |line: &str| ok(&cluster.operator(&Vec::from_iter(line.split(' '))));
    order("key create k --purpose decrypt --client client");
    order("key create s --purpose sign --client client");
    let (runtime, context) = (Runtime::new().unwrap(), EncryptionContext::default());
    let _inside = runtime.enter();
    let home = cluster.home("client");
    let open = || Client::builder().home(&home).clock(clock).build().unwrap();
    let client = open();
    let look_up =
        |client: &Client| ["k", "s"].map(|name| runtime.block_on(client.key(name)).unwrap());
    let kept = look_up(&client);
    let signature = runtime.block_on(client.sign("s", PLAINTEXT)).unwrap();
    let codes = |[key, signer]: &[Key; 2]| {
        let encrypted = key.encrypt(PLAINTEXT, &context).map(drop);
        [encrypted, signer.verify_signature(PLAINTEXT, &signature)]
            .map(|result| result.map_or_else(|error| error.code(), |()| "ok"))
    };

    order("key disable k");
    order("key disable s");
    DAYS.store(1, Ordering::Relaxed);
    eventually("the handles refuse", || codes(&kept) == ["disabled", "invalid_signature"]);
    kept[1].clone().allowing_retired().verify_signature(PLAINTEXT, &signature).unwrap();
    order("key enable k");
    order("key enable s");
    look_up(&client);

    // The home remembers the last confirmation, so a restart neither ends the time nor begins it anew.
    cluster.stop_coordinator_hard();
    for (days, code) in [(3, "ok"), (5, "unavailable")] {
        DAYS.store(days, Ordering::Relaxed);
        assert_eq!([codes(&kept), codes(&look_up(&open()))], [[code; 2]; 2], "day {days}");
    }
    kept[0].sender_key().unwrap().encrypt(PLAINTEXT, &context).unwrap();
    cluster.start_coordinator();
    eventually("a call renews the handle", || {
        runtime.block_on(client.encrypt(&kept[0], PLAINTEXT, &context)).is_ok()
    });
}

/// Returns the error of each way to encrypt under a key that decrypts.
async fn errors(client: &Client, key: &Key, sealed: &[u8]) -> Vec<Error> {
    let (c, input) = (&EncryptionContext::default(), io::Cursor::new(sealed.to_vec()));
    let results = [
        key.encrypt(PLAINTEXT, c).map(drop),
        key.encrypt_stream(PLAINTEXT, io::sink(), c).map(drop),
        key.sender_key().unwrap().encrypt(PLAINTEXT, c).map(drop),
        client.encrypt_batch(key, &[PLAINTEXT], c).await.map(drop),
        client.encrypt_stream(key, PLAINTEXT, io::sink(), c).await.map(drop),
        client.encrypt_async_stream(key, PLAINTEXT, tokio::io::sink(), c).await.map(drop),
        client.data_key(key, c).await.map(drop),
        client.reencrypt(sealed, c, key, c).await.map(drop),
        client.reencrypt_stream(input, io::sink(), c, key, c).await.map(drop),
    ];
    results.into_iter().map(Result::unwrap_err).collect()
}

/// Follows the examples of `derive`, `wrap`, `sign` and `decrypt_oaep` in the API reference.
#[test]
#[ignore = "ci"]
fn recipes_of_the_sdk_survive_a_rotation() {
    let cluster = Cluster::of(3).threshold(2).start();
    let keys = [
        ("ids", "--purpose=derive"),
        ("volumes", "--purpose=wrap"),
        ("release", "--purpose=sign"),
        ("inbox", "--suite=rsa-oaep-2048"),
    ];
    for (name, kind) in keys {
        ok(&cluster.operator(&["key", "create", name, kind, "--client", "client"]));
    }
    let (tap, runtime) = (Tap::before(&cluster, &["client"]), Runtime::new().unwrap());
    let _inside = runtime.enter();
    let client = Client::open(cluster.home("client")).unwrap();
    // The state costs no round of its own, and a key whose nodes decide is soon spared the question.
    let key = |name| runtime.block_on(client.key(name)).unwrap();
    let inbox = tap.expect("GetRoster GetKey KeyState", || key("inbox"));
    key("volumes");
    let volumes = tap.expect("GetKey", || key("volumes"));

    let recipes = async {
        let (context, oaep) = (EncryptionContext::default(), Oaep::default());
        let derive = async || {
            let secret =
                client.derive_version("ids", KeyVersion::FIRST, PLAINTEXT, &context).await?;
            Ok::<_, Error>(*secret.expose())
        };
        let secret = derive().await?;
        let item = ToWrap { plaintext: PLAINTEXT, other_data: b"" };
        let (wrapped, _) = client.wrap(&volumes, &[item], &context).await?;
        let mut release = client.key("release").await?;
        let (signatures, _) = client.sign_newest(&mut release, &[PLAINTEXT], &context).await?;
        let sealed = inbox.encrypt_oaep(&oaep, PLAINTEXT)?;

        for (name, _) in keys {
            ok(&cluster.operator(&["key", "rotate", name]));
            assert_eq!(client.key(name).await?.version().get(), 2);
        }
        assert_eq!(derive().await?, secret);
        let second = client.key("ids").await?.version();
        assert_ne!(
            *client.derive_version("ids", second, PLAINTEXT, &context).await?.expose(),
            secret
        );
        let key = client.key_version("volumes", volumes.version()).await?;
        let item = ToUnwrap { wrapped: &wrapped[0], other_data: b"" };
        assert_eq!(*client.unwrap(&key, &[item], &context).await?.0.remove(0)?, PLAINTEXT);
        let key = client.verification_key("release", Some(release.version())).await?;
        key.verify_signature(PLAINTEXT, &signatures[0])?;
        let verify = async |message: &[u8]| {
            client.verify("release", |key| key.verify_signature(message, &signatures[0])).await
        };
        assert_eq!(verify(PLAINTEXT).await?.version(), KeyVersion::FIRST);
        assert_eq!(verify(&PLAINTEXT[1..]).await.unwrap_err().code(), "invalid_signature");
        assert_eq!(*client.decrypt_oaep("inbox", &oaep, &sealed).await?, PLAINTEXT);
        let key = client.key_version("inbox", inbox.version()).await?;
        let (opened, _) = client.decrypt_oaep_with_report(&key, &oaep, &sealed, &context).await?;
        assert_eq!(*opened, PLAINTEXT);
        Ok::<_, Error>(())
    };
    runtime.block_on(recipes).unwrap();
}
