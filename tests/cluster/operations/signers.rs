//! Signing keys behind the trait of the `signature` crate.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{patient_client, run};
use quorate_client::{
    Error, ErrorKind, ecdsa,
    rsa::{Hash, Message, Padding},
    signer::{AsyncSigner, Ed25519Signature, K256Signature, P256Signature},
};
use quorate_tests::Cluster;
use std::error::Error as _;

const MESSAGE: &[u8] = b"v1.2.3 is good";

/// Signs as a crate does that knows only the trait.
async fn sign<S>(signer: &impl AsyncSigner<S>) -> Result<S, ErrorKind> {
    let signed = signer.sign_async(MESSAGE).await;
    signed.map_err(|error| error.source().unwrap().downcast_ref::<Error>().unwrap().kind())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn each_kind_of_key_signs_through_the_trait() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "operator key create ed --purpose sign --client client
        operator key create p256 --suite ecdsa-p256 --client client
        operator key create k256 --suite ecdsa-secp256k1 --client client
        operator key create rsa --suite rsa-2048 --client client --yes
        operator key create inbox --purpose decrypt --client client",
    );
    let client = patient_client(&cluster);
    let ed = client.signer::<Ed25519Signature>("ed").await.unwrap();
    // A server must be able to sign in a task.
    let spawned = ed.clone();
    let signed = tokio::spawn(async move { spawned.sign_async(MESSAGE).await });
    ed.key().verify_signature(MESSAGE, &signed.await.unwrap().unwrap().to_bytes()).unwrap();

    let parse = |der: &[u8]| ecdsa::Signature::from_der(der).unwrap();
    let p256 = client.signer::<P256Signature>("p256").await.unwrap();
    let der = sign(&p256).await.unwrap().to_der();
    p256.key().verify_ecdsa(MESSAGE, &parse(der.as_bytes())).unwrap();
    let k256 = client.signer::<K256Signature>("k256").await.unwrap();
    let der = sign(&k256).await.unwrap().to_der();
    k256.key().verify_ecdsa(MESSAGE, &parse(der.as_bytes())).unwrap();
    let rsa = client.signer::<Vec<u8>>("rsa").await.unwrap();
    let message = Message::of(Padding::Pkcs1, Hash::Sha256, MESSAGE);
    rsa.key().verify_rsa(&message, &sign(&rsa).await.unwrap()).unwrap();

    for other in ["p256", "ed"] {
        let mismatched = client.signer::<K256Signature>(other).await.unwrap();
        assert_eq!(sign(&mismatched).await, Err(ErrorKind::InvalidInput));
    }
    let error = client.signer::<Ed25519Signature>("inbox").await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::WrongPurpose);
    // Its callers have the public key of the first version.
    run(&cluster, "operator key rotate ed");
    assert_eq!(sign(&ed).await, Err(ErrorKind::OlderVersion));
}
