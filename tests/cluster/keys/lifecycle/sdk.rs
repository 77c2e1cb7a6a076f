//! What the SDK encrypts stays readable: it refuses deleted keys, and its recipes survive a rotation.

use super::{PLAINTEXT, refused};
use quorate_client::{
    CacheLimits, Client, DataKeyCache, EncryptionContext, Error, Key, KeyVersion, ToUnwrap, ToWrap,
    rsa::Oaep,
};
use quorate_tests::{Cluster, Tap, eventually, ok, stderr};
use std::{io, time::Duration};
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
    let blind = kept.encrypt(PLAINTEXT, &context).unwrap();

    // The pin of the deletion does not outlast its cancellation, and a disabled key only warns.
    order("key cancel-deletion k");
    first().encrypt(PLAINTEXT, &context).unwrap();
    assert_eq!(*runtime.block_on(client.decrypt(&blind, &context)).unwrap(), PLAINTEXT);
    order("key disable k");
    key("k").encrypt(PLAINTEXT, &context).unwrap();
    let warned = cluster.client(&["encrypt", "--key", "k"], PLAINTEXT);
    assert!(warned.status.success(), "{warned:?}");
    assert_eq!(stderr(&warned).matches("k is disabled").count(), 1, "{warned:?}");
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
    refuses(&key("k"), "pending_deletion", "quorate key show k");
    refused(&cluster.client(&["encrypt", "--key", "k"], PLAINTEXT), 3);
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
