//! Appends invented uses to the logs of a stopped scratch cluster, for measurements.
//!
//! ```text
//! cargo run --release -p quorate-node --example fill_log -- COUNT HOME...
//! ```
//!
//! A throwaway client signs the uses. They are spread over the keys `key-0` to `key-99`, and over
//! the 30 days that ended an hour ago. The entries stay for good, so never name a real node's home.

use quorate_crypto::{IdentityKey, hash::Label};
use quorate_node::{Config, kek};
use quorate_store::{Limits, Opening, SledStore, Store};
use quorate_types::{
    AuditEntry, Cluster, Decision, EncryptionContext, EpochName, Event, Fingerprint, Format, Hash,
    KeyName, KeyVersion, Millis, Operation, RequestHead, RequestId, RosterChain,
};
use std::{env, error::Error, fs, path::Path, time::UNIX_EPOCH};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let mut args = env::args().skip(1);
    let count: u64 = args.next().ok_or(USAGE)?.parse()?;
    let stores: Vec<_> = args.map(|home| open(Path::new(&home))).collect::<Result<_>>()?;
    let (_, cluster) = stores.first().ok_or(USAGE)?;
    let client = IdentityKey::from_seed(&rand::random());
    let begin = UNIX_EPOCH.elapsed()?.as_secs() * 1000 - HOUR - SPAN;
    for first in (0..count).step_by(1000) {
        let entry = |n| entry(&client, cluster, n, Millis(begin + SPAN / count * n));
        let batch: Vec<_> = (first..count.min(first + 1000)).map(entry).collect::<Result<_>>()?;
        for (store, _) in &stores {
            store.audit_append_many(batch.clone())?;
        }
    }
    Ok(stores.into_iter().try_for_each(|(store, _)| store.close())?)
}

fn open(home: &Path) -> Result<(SledStore, Fingerprint)> {
    let config = Config::load(home)?;
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let identity = kek::open_identity(&config.identity, &kek)?;
    let chain = RosterChain::from_text(&fs::read_to_string(&config.roster)?)?;
    let cluster = Cluster::from_genesis(&chain.0)?;
    let node = cluster.entry_of(&identity.public()).ok_or("the roster does not have this node")?;
    let opening = Opening {
        node: node.index,
        cluster: cluster.fingerprint().0,
        identity,
        kek,
        limits: Limits::default(),
        on_poison: None,
    };
    Ok((SledStore::open(&config.store, opening)?, *cluster.fingerprint()))
}

fn entry(client: &IdentityKey, cluster: &Fingerprint, number: u64, at: Millis) -> Result<Vec<u8>> {
    let head = RequestHead {
        id: RequestId(u128::from(number).to_be_bytes()),
        issued_at: at,
        ttl: 10_000,
        client: client.public(),
        key: KeyName::new(format!("key-{}", number % 100))?,
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::from_pairs([("record", number.to_string())])?,
        reply_key: [9; 32],
        prove: false,
        item_count: 1,
        items_root: Hash([1; 32]),
    }
    .to_bytes();
    let signature = client.sign(Label::SIG_REQUEST, &cluster.0, &head);
    let decision = Decision::Granted(EpochName { number: 1, bundle: Hash([2; 32]) });
    Ok(AuditEntry { at, event: Event::Request { head, signature, decision } }.to_bytes())
}

const USAGE: &str = "usage: fill_log COUNT HOME...";

/// In milliseconds.
const HOUR: u64 = 3_600_000;
const SPAN: u64 = 30 * 24 * HOUR;
