//! A reader that insists on its key, in the SDK and in the CLI.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{fails, run};
use quorate_client::{
    CacheLimits, Claims, Client, DataKeyCache, EncryptionContext, Error, Key, ToDecrypt,
    ToReencrypt,
};
use quorate_tests::{Cluster, Tap};
use std::{io, time::Duration};
use tokio::runtime::Runtime;

const KEYS: &str = "operator key create records --purpose wrap --client client
    operator key describe records --alias tenant
    operator key create inbox --purpose decrypt --client client";

#[test]
#[ignore = "ci"]
fn no_call_decrypts_under_another_key() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    let (own, forged) = (cluster.encrypt("records", &[1; 32]), cluster.encrypt("inbox", &[2; 32]));
    run(&cluster, "operator key rotate records");
    let (tap, runtime) = (Tap::before(&cluster, &["client"]), Runtime::new().unwrap());
    let _inside = runtime.enter();
    let (client, context) = (Client::open(cluster.home("client")).unwrap(), Default::default());
    let target = runtime.block_on(client.key("inbox")).unwrap();

    let by_name = tap.expect("", || runtime.block_on(client.requiring_key("records"))).unwrap();
    let by_alias = runtime.block_on(client.requiring_key("tenant")).unwrap();
    for reader in [by_name.with_claims(Claims::default()), by_alias] {
        // The tap sees that nobody is asked.
        for error in tap.expect("", || runtime.block_on(refusals(&reader, &forged, &target))) {
            assert_eq!(error.to_string(), "the ciphertext belongs to key inbox, not to records");
            assert_eq!((error.code(), error.exit_code()), ("invalid_ciphertext", 5));
            assert_eq!(error.unexpected_key().as_ref(), Some(target.name()));
        }
        let batch = runtime.block_on(reader.decrypt_batch(&[&forged, &own], &context)).unwrap();
        assert!(batch[0].is_err());
        assert_eq!(**batch[1].as_ref().unwrap(), [1; 32], "every version counts");
    }
    assert!(runtime.block_on(by_name.requiring_key("inbox")).is_err(), "nobody lifts the rule");
    let damaged = runtime.block_on(by_name.decrypt(&own[..9], &context)).unwrap_err();
    assert_eq!((damaged.code(), damaged.unexpected_key()), ("invalid_ciphertext", None));

    let item = |ciphertext, key| ToDecrypt::new(ciphertext, &context).requiring_key(key);
    let page = [
        item(&own, "tenant"),
        item(&forged, "tenant"),
        item(&forged, "inbox"),
        item(&own, "absent"),
        ToDecrypt::new(&forged, &context),
    ];
    let expected = [None, Some("invalid_ciphertext"), None, Some("unknown_key"), None];
    assert_eq!(codes(runtime.block_on(client.decrypt_each(&page))), expected);
    let moves = page.map(|from| ToReencrypt::new(from, &target, &context));
    assert_eq!(codes(runtime.block_on(client.reencrypt_each(&moves))), expected);

    // A data key that another reader has brought into the cache is refused too.
    let limits = CacheLimits { max_age: Duration::from_secs(3600), max_uses: 9, max_entries: 9 };
    let cache = DataKeyCache::new(client.clone(), limits).unwrap();
    let unwrap = |key| runtime.block_on(cache.unwrap_data_key_requiring(key, &forged, &context));
    assert_eq!(unwrap("inbox").unwrap().expose(), &[2; 32]);
    assert!(unwrap("records").is_err_and(|error| error.unexpected_key().is_some()));
}

/// Returns the error of each way to decrypt.
async fn refusals(reader: &Client, ciphertext: &[u8], to: &Key) -> Vec<Error> {
    let (context, stream) =
        (&EncryptionContext::default(), || io::Cursor::new(ciphertext.to_vec()));
    let item = ToDecrypt::new(ciphertext, context);
    let results = [
        reader.decrypt(ciphertext, context).await.map(drop),
        reader.decrypt_batch(&[ciphertext], context).await.unwrap().remove(0).map(drop),
        reader.decrypt_each(&[item]).await.remove(0).map(drop),
        reader.reencrypt(ciphertext, context, to, context).await.map(drop),
        reader.reencrypt_each(&[ToReencrypt::new(item, to, context)]).await.remove(0).map(drop),
        reader.unwrap_data_key(ciphertext, context).await.map(drop),
        reader.unwrap_data_keys(&[ciphertext], context).await.unwrap().remove(0).map(drop),
        reader.decrypt_stream(stream(), io::sink(), context).await.map(drop),
        reader.decrypt_async_stream(ciphertext, tokio::io::sink(), context).await.map(drop),
        reader.reencrypt_stream(stream(), io::sink(), context, to, context).await.map(drop),
        reader.unwrap(to, &[], context).await.map(drop),
        reader.decrypt_oaep_with_report(to, &Default::default(), &[], context).await.map(drop),
    ];
    results.into_iter().map(Result::unwrap_err).collect()
}

fn codes<T>(results: Vec<Result<T, Error>>) -> Vec<Option<&'static str>> {
    results.into_iter().map(|result| result.err().map(|error| error.code())).collect()
}

#[test]
#[ignore = "ci"]
fn commands_refuse_other_keys() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    run(
        &cluster,
        r#"for key in records inbox; do
            echo hello | client encrypt --key $key --out $key.qrt
            echo '{"plaintext": "YQ=="}' | client encrypt --key $key --jsonl >> plain.jsonl
            echo '{"plaintext": "YQ==", "context": {"a": "b"}}' | client encrypt --key $key --jsonl >> own.jsonl
        done
        test "$(client decrypt --key tenant records.qrt)" = hello"#,
    );
    let other = "belongs to key inbox, not to records";
    fails(&cluster, "client decrypt --key records inbox.qrt", 5, other);
    fails(&cluster, "client decrypt --require-key tenant inbox.qrt", 5, other);
    fails(
        &cluster,
        "client reencrypt --require-key tenant --key tenant inbox.qrt --out x",
        5,
        other,
    );
    fails(&cluster, "client decrypt --key absent inbox.qrt", 1, "no key absent");
    for command in ["decrypt --key", "reencrypt --key records --require-key"] {
        for file in ["plain.jsonl", "own.jsonl"] {
            let line = format!("client {command} tenant --jsonl {file} > out");
            fails(&cluster, &line, 5, "1 of 2 lines failed");
            assert!(run(&cluster, "tail -n 1 out").contains(other));
        }
    }
}
