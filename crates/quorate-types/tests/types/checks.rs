//! Single checks of the rules for orders, each with an input that only it decides.

mod belief;
mod limits;
mod mandates;
mod values;

use crate::fixtures::*;
use quorate_types::{authority::Seal, *};

/// Adds a roster, with a seal if there is one.
fn next(cluster: &Cluster, seal: Option<&Seal>, change: impl FnOnce(&mut Roster)) -> Cluster {
    let mut roster = cluster.roster().clone();
    (roster.version, roster.previous) = (roster.version + 1, cluster.roster_hash());
    roster.nonce =
        seal.map_or(Roster::from_bytes(&cluster.chain()[0].0.body).unwrap().nonce, Seal::nonce);
    change(&mut roster);
    let signed = sign_roster(&roster, cluster.fingerprint(), &[101, 102]);
    cluster.extended(&[signed]).unwrap().unwrap()
}

/// Replaces the third operator, who signs the orders here together with the first.
fn third_operator(key: u8) -> impl FnOnce(&mut Roster) {
    move |roster| roster.operators[2].key = public(key)
}

fn sealing(entries: &[Hash]) -> Seal {
    Seal::new(&entries.iter().copied().collect()).unwrap()
}

fn verify(cluster: &Cluster, order: &Order) -> Result<VerifiedOrder, OrderError> {
    VerifiedOrder::verify(cluster, &sign_order(order, &[101, 103]))
}

fn version(number: u32) -> KeyVersion {
    KeyVersion::new(number).unwrap()
}

fn marked(order: Order) -> Order {
    Order { nonce: authority::Lineage::default().to_nonce([0; 6]), ..order }
}

fn with_rsa(committee: Committee) -> Committee {
    let key = quorate_crypto::rsa::PublicKey::new(&[0xc5; 256], &[1, 0, 1]).unwrap();
    committee.with_layer(Some(key.into())).unwrap()
}
