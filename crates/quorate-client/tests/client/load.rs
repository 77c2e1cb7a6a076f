//! The fast paths of a busy client: divided partials, and nonces in advance.

use crate::{
    cluster::{Coordinator, context, fake},
    node::Behaviour,
};
use quorate_client::{Culprit, Error};
use quorate_crypto::tdh2::Divisor;
use std::sync::{Arc, atomic::Ordering};

#[tokio::test]
async fn one_wrong_divided_partial_names_its_node() {
    for third in [Behaviour::Honest, Behaviour::IgnoresDivisor] {
        let fake = fake();
        let coordinator = fake.coordinator("coordinator");
        let client = fake.client(&[Arc::clone(&coordinator)]);
        let key = client.key("demo").await.unwrap();
        let (batch, _) = client.encrypt_batch(&key, &[b"kept"; 9], &context()).await.unwrap();
        fake.behave(3, third);
        for (second, liars, requests) in
            [(Behaviour::Honest, vec![], 1), (Behaviour::HidesOneLie, vec![2], 2)]
        {
            fake.behave(2, second);
            let (opened, report) =
                client.decrypt_batch_with_report(&batch, &context()).await.unwrap();
            assert!(opened.into_iter().all(|plaintext| *plaintext.unwrap() == b"kept"));
            assert_eq!(report.liars.iter().map(|node| node.index.get()).collect::<Vec<_>>(), liars);
            assert_eq!(coordinator.asked.swap(0, Ordering::Relaxed), requests);
        }
    }
}

#[tokio::test]
async fn changed_divisor_frames_no_node() {
    let fake = fake();
    let mut coordinator = Coordinator::honest("changes", &fake);
    coordinator.divisor = Some(Divisor::new(7));
    let client = fake.client(&[Arc::new(coordinator)]);
    let ciphertext = client.key("demo").await.unwrap().encrypt(b"kept", &context()).unwrap();
    let error = client.decrypt(&ciphertext, &context()).await.unwrap_err();
    assert!(
        matches!(error, Error::Verification { culprit: Culprit::Coordinator(_), .. }),
        "{error}"
    );
}

#[tokio::test]
async fn busy_key_always_finds_nonces_in_stock() {
    let fake = fake();
    let coordinator = fake.coordinator("coordinator");
    let client = fake.client(&[Arc::clone(&coordinator)]);
    let asked = || coordinator.asked.load(Ordering::Relaxed);
    for round in 0..40 {
        let before = asked();
        client.sign("release", b"message").await.unwrap();
        assert_eq!(asked() - before, if round < 3 { 2 } else { 1 }, "round {round}");
        // The runtime has one thread, so refills run here.
        tokio::task::yield_now().await;
    }
    assert_eq!(asked(), 40 + 3 + 3, "three refills are enough");
}
