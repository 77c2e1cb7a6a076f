//! The renewals and revocations of issued tokens, in a store that several gateways may share.
//!
//! `OWNER.ID.lease` has a token's end after its last renewal. `OWNER.ID.revoked` is a record of its
//! own, so that no concurrent renewal can replace it. Both begin with the time until which they
//! matter. Nothing is cached: each request sees what any gateway has acknowledged.
//!
//! A token's records are read and written only in the store that it names. That is the gateway's own,
//! or a folder that it has used before.

use super::{binding::Binding, now, token::Token, unauthenticated};
use crate::{
    base::{Door, Failure, FailureKind, StartError},
    timing::{LEDGER_MARGIN, TOKEN_CLOCK_SKEW},
};
use quorate_host::{durable, sync};
use quorate_records::{Change, Error, Kind, Lineage, Missing, Store, other_places};
use quorate_sdk::Millis;
use std::{
    collections::{HashMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Mutex,
};
use tokio::sync::OnceCell;

/// The records of tokens.
pub(super) struct Ledger {
    store: Store,
    /// Read once, since a store refuses to answer under another head.
    lineage: OnceCell<Lineage>,
    /// The gateway's earlier folders, which still serve the tokens that name them.
    earlier: Vec<(Store, Lineage)>,
    /// The other default folders, whose records the store must have before any token passes.
    former: Vec<Store>,
    /// The records that the gateway's other folders had at its start. The store gets them too.
    elsewhere: Vec<quorate_records::Record>,
    adopted: OnceCell<()>,
    /// The records of each owner, as counted by the last sweep and since.
    counts: Mutex<HashMap<String, usize>>,
}

/// The content of a record.
#[derive(Clone, Copy)]
struct Record {
    /// From this time on the token has ended, with or without the record.
    keep_until: Millis,
    end: Millis,
}

impl Ledger {
    /// Uses the door's store, or `--token-dir`, or else a folder in the gateway's state. That one
    /// may be read-only, which is worth a warning if callers can log in.
    pub(super) async fn open(
        door: &Door,
        store: Option<Store>,
        dir: Option<&Path>,
        has_logins: bool,
    ) -> Result<Self, StartError> {
        let store = match (store, dir) {
            (Some(store), None) => return Self::with_former(door, store).await,
            (Some(_), Some(_)) => {
                return Err(StartError::config(
                    "--store replaces --token-dir: copy that folder into it",
                ));
            }
            (None, Some(dir)) => {
                try_writing(dir).map_err(|e| StartError::io("cannot write to --token-dir", &e))?;
                door.store(dir.to_owned().into(), Missing::Adopt, None)?
            }
            (None, None) => {
                // If this fails, so does the store, which says why.
                let _ = durable::create_folder(&door.state_path(""));
                match lost_in_home(door).await? {
                    Some(lost) => lost,
                    None => door.store(door.state_path(DEFAULT).into(), Missing::Create, None)?,
                }
            }
        };
        let fault = crate::transit::watch(door, &store, None).await;
        // Another place is no cure for a lost folder: it would bring revoked tokens back.
        if has_logins
            && !matches!(fault, Some(Error::Lost(_)))
            && dir.is_none()
            && let Err(error) = try_writing(&door.state_path(DEFAULT))
        {
            tracing::warn!(%error, "tokens can be neither renewed nor revoked: give --store or --token-dir");
        }
        Self::with_former(door, store).await
    }

    /// Finds the folders that this gateway used without its `--store`, `--token-dir` or `--state`.
    async fn with_former(door: &Door, store: Store) -> Result<Self, StartError> {
        let mut dirs = vec![door.state_path(DEFAULT), door.home_path(DEFAULT)];
        dirs.dedup();
        dirs.retain(|dir| dir.exists() && store.location().path() != Some(dir));
        let open = |dir: PathBuf| Store::new(dir.into(), Missing::Ignore, None, None);
        let former = dirs.into_iter().map(open).collect::<Result<_, _>>();
        let former: Vec<Store> = former.map_err(StartError::config)?;
        let (mut earlier, elsewhere) = read_elsewhere(door, &store).await;
        for folder in &former {
            earlier.retain(|(marked, _)| marked.location().path() != folder.location().path());
            earlier.extend(folder.lineage().await.ok().map(|lineage| (folder.clone(), lineage)));
        }
        Ok(Self { earlier, elsewhere, ..Self::new(store, former) })
    }

    fn new(store: Store, former: Vec<Store>) -> Self {
        let (lineage, earlier, elsewhere, adopted, counts) = Default::default();
        Self { store, lineage, earlier, former, elsewhere, adopted, counts }
    }

    /// Returns what a new token says about its store.
    pub(super) async fn binding(&self) -> Result<Binding, Failure> {
        Ok(Binding::new(&self.lineage().await.map_err(unreadable)?))
    }

    async fn lineage(&self) -> Result<Lineage, Error> {
        if let Some(lineage) = self.lineage.get() {
            return Ok(lineage.clone());
        }
        let lineage = match self.store.lineage().await {
            Err(Error::Uncreated(_)) => Lineage::default(),
            lineage => lineage?,
        };
        // A folder without a head may still get one.
        if !lineage.ids.is_empty() {
            let _ = self.lineage.set(lineage.clone());
        }
        Ok(lineage)
    }

    /// Returns the stores with a token's records. Only a token that names none can have several.
    async fn stores(&self, token: &Token) -> Result<Vec<&Store>, Failure> {
        if token.store.fits(&self.lineage().await.map_err(unreadable)?) {
            return Ok(vec![&self.store]);
        }
        let fitting = self.earlier.iter().filter(|(_, lineage)| token.store.fits(lineage));
        let stores: Vec<_> = fitting.map(|(store, _)| store).collect();
        if stores.is_empty() { Err(unauthenticated(OTHER_STORE)) } else { Ok(stores) }
    }

    /// Adds what the store lacks of the former folders, once. A token can fit both, if one is a copy
    /// of the other, or if it names no store.
    pub(super) async fn adopt_former(&self, now: Millis) -> Result<(), Error> {
        let adopt = || async {
            self.adopt(&self.elsewhere).await?;
            for former in &self.former {
                self.store.check().await?;
                let (_, records) = former.changes(Kind::Tokens, None).await?;
                self.adopt(&live(&records, now)).await?;
            }
            Ok(())
        };
        self.adopted.get_or_try_init(adopt).await.copied()
    }

    async fn adopt(&self, records: &[quorate_records::Record]) -> Result<(), Error> {
        for records in records.chunks(SWEEP_BATCH) {
            let names: Vec<&str> = records.iter().map(|record| &*record.name).collect();
            let known = self.store.get_all(&names).await?;
            let lacking =
                records.iter().filter(|record| known.iter().all(|it| it.name != record.name));
            let writes: Vec<_> =
                lacking.map(|record| Change::put(&record.name, &*record.value)).collect();
            if !writes.is_empty() {
                self.store.write_if(&writes, |value| value.is_none()).await?;
            }
        }
        Ok(())
    }

    async fn find(
        &self,
        token: &Token,
        names: &[&str],
        now: Millis,
    ) -> Result<Vec<quorate_records::Record>, Failure> {
        let mut records = Vec::new();
        for store in self.stores(token).await? {
            let read = async {
                if std::ptr::eq(store, &raw const self.store) {
                    self.adopt_former(now).await?;
                }
                store.get_all(names).await
            };
            match read.await {
                // Nothing was ever acknowledged here.
                Err(Error::Uncreated(_)) => {}
                found => records.extend(found.map_err(unreadable)?),
            }
        }
        // Of two leases, the shorter counts.
        records.sort_by_cached_key(|record| parse(&record.value).map(|record| record.end));
        Ok(records)
    }

    /// Returns the end of a token, or says why it or one of its ancestors has ended.
    pub(super) async fn end(&self, token: &Token, now: Millis) -> Result<Millis, Failure> {
        // Without this bound, a clock that once ran ahead would have issued long-lived tokens.
        if Millis(token.issued_at) > now.plus(TOKEN_CLOCK_SKEW) {
            let issued_at = Millis(token.issued_at);
            return Err(unauthenticated(format!("it begins at {issued_at}: check the clocks")));
        }
        let ids = token.ancestors().iter().map(|(id, _)| *id).chain([token.id]);
        let names: Vec<String> =
            ids.flat_map(|id| [REVOKED, LEASE].map(|kind| name(token, id, kind))).collect();
        let asked: Vec<&str> = names.iter().map(String::as_str).collect();
        let records = self.find(token, &asked, now).await?;
        let end = |id: u64, first_end: Millis, which: &str| -> Result<Millis, Failure> {
            let find = |kind| records.iter().find(|record| record.name == name(token, id, kind));
            if find(REVOKED).is_some() {
                return Err(unauthenticated(format!("{which} was revoked: log in again")));
            }
            let lease = find(LEASE).map(|lease| {
                parse(&lease.value).ok_or_else(|| unreadable(format!("{} is damaged", lease.name)))
            });
            match lease.transpose()?.map_or(first_end, |lease| lease.end) {
                end if now < end => Ok(end),
                end => Err(unauthenticated(format!("{which} expired at {end}: log in again"))),
            }
        };
        for (id, first_end) in token.ancestors() {
            end(*id, Millis(*first_end), "its parent")?;
        }
        end(token.id, token.first_end(), "it")
    }

    /// Stores a token's new end, which may be earlier than its last one.
    pub(super) async fn renew(&self, token: &Token, end: Millis) -> Result<(), Failure> {
        self.write(token, LEASE, Record { keep_until: end.max(token.first_end()), end }).await
    }

    /// Ends a token and its descendants. It holds after a crash once this returns.
    pub(super) async fn revoke(&self, token: &Token, now: Millis) -> Result<(), Failure> {
        self.write(token, REVOKED, Record { keep_until: token.first_end(), end: now }).await
    }

    /// Removes the records of tokens that have long ended, and counts the others.
    pub(super) async fn sweep(&self, now: Millis) -> Result<(), Failure> {
        let records = match self.store.changes(Kind::Tokens, None).await {
            Err(Error::Uncreated(_)) => return Ok(()),
            records => records?.1,
        };
        let ended = ended(&records, now);
        let mut counts: HashMap<String, usize> = HashMap::new();
        for record in records.iter().filter(|record| !ended.contains(&*record.name)) {
            let owner = record.name.rsplitn(3, '.').last().unwrap_or_default();
            *counts.entry(owner.to_owned()).or_default() += 1;
        }
        let removals: Vec<_> = ended.into_iter().map(Change::remove).collect();
        *sync::lock(&self.counts) = counts;
        for removals in removals.chunks(SWEEP_BATCH) {
            self.store.write(removals).await?;
        }
        Ok(())
    }

    async fn write(&self, token: &Token, kind: &str, record: Record) -> Result<(), Failure> {
        for store in self.stores(token).await? {
            self.write_to(store, token, kind, record).await?;
        }
        Ok(())
    }

    async fn write_to(
        &self,
        store: &Store,
        token: &Token,
        kind: &str,
        record: Record,
    ) -> Result<(), Failure> {
        let name = name(token, token.id, kind);
        let failed = |error| match error {
            Error::Away(_) => Failure::from(error),
            _ => {
                let reason = format!(
                    "the token is unchanged: give a writable --store or --token-dir ({error})"
                );
                Failure::new(FailureKind::Internal, reason)
            }
        };
        let stored = store.get(&name).await.map_err(failed)?;
        if stored.is_none() {
            // A stolen token can create any number of children, which must not block its revocation.
            let limit = if token.ancestors().is_empty() { MAX_RECORDS } else { MAX_RECORDS / 2 };
            let mut counts = sync::lock(&self.counts);
            let count = counts.entry(owner(token)).or_default();
            if *count >= limit {
                let reason = format!(
                    "this role or token has {limit} renewed and revoked tokens on record: \
                     reuse tokens, or shorten their ttl"
                );
                return Err(Failure::new(FailureKind::Throttled, reason));
            }
            *count += 1;
        }
        // A former folder's copy of a longer lease must not outlast the record that replaces it.
        let kept = stored.as_deref().and_then(parse).map_or(Millis(0), |old| old.keep_until);
        let text = format!("{} {}\n", record.keep_until.max(kept).0, record.end.0);
        store.write(&[Change::put(name, text)]).await.map_err(failed)
    }
}

/// Returns the home's default folder if it is lost, and a new `--state` would begin an empty one.
async fn lost_in_home(door: &Door) -> Result<Option<Store>, StartError> {
    let (new, old) = (door.state_path(DEFAULT), door.home_path(DEFAULT));
    let home = door.home_path("");
    if new == old || new.exists() || other_places(&home, &new.into()).is_empty() {
        return Ok(None);
    }
    let store =
        Store::new(old.into(), Missing::Ignore, Some(&home), None).map_err(StartError::config)?;
    Ok(matches!(store.check().await, Err(Error::Lost(_))).then_some(store))
}

/// Opens the other places that have a marker, such as an earlier `--token-dir`, and reads their records.
/// Those may belong to other doors, so none can stop the gateway. Of two leases, the shorter counts.
async fn read_elsewhere(
    door: &Door,
    own: &Store,
) -> (Vec<(Store, Lineage)>, Vec<quorate_records::Record>) {
    let states = [door.home_path(""), door.state_path("")];
    let mut places = HashMap::new();
    for state in &states {
        places.extend(other_places(state, own.location()).into_iter().map(|place| (place, state)));
    }
    let (mut stores, mut found) = (Vec::new(), Vec::new());
    for (place, state) in places {
        let read = async {
            let dir = Some(PathBuf::from(&place)).filter(|dir| dir.is_absolute())?;
            let store = Store::new(dir.into(), Missing::Refuse, Some(state), None).ok()?;
            let (_, records) = store.changes(Kind::Tokens, None).await.ok()?;
            Some((store.lineage().await.ok()?, store, records))
        };
        let Some((mut lineage, store, records)) = read.await else {
            tracing::warn!(
                store = place,
                "cannot read another store that has a marker in stores/: tokens that name it are refused"
            );
            continue;
        };
        // An old folder of secrets or objects knows nothing of revocations.
        lineage.has_unnamed_tokens &= !records.is_empty();
        stores.push((store, lineage));
        found.extend(live(&records, now()));
    }
    found.sort_by_cached_key(|it| (it.name.clone(), parse(&it.value).map(|record| record.end)));
    found.dedup_by(|later, first| later.name == first.name);
    (stores, found)
}

fn live(records: &[quorate_records::Record], now: Millis) -> Vec<quorate_records::Record> {
    let ended = ended(records, now);
    records.iter().filter(|record| !ended.contains(&*record.name)).cloned().collect()
}

/// Returns the names of the records that no longer matter.
fn ended(records: &[quorate_records::Record], now: Millis) -> HashSet<&str> {
    let leased: HashSet<&str> =
        records.iter().filter_map(|record| record.name.strip_suffix(LEASE)).collect();
    let has_ended = |record: &&quorate_records::Record| {
        // A lease outlasts the first end, so its revocation waits for a later sweep.
        let is_needed =
            record.name.strip_suffix(REVOKED).is_some_and(|token| leased.contains(token));
        !is_needed && parse(&record.value).is_some_and(|it| it.keep_until.plus(LEDGER_MARGIN) < now)
    };
    records.iter().filter(has_ended).map(|record| &*record.name).collect()
}

fn try_writing(dir: &Path) -> io::Result<()> {
    let probe = dir.join(format!("probe.{:016x}.draft", rand::random::<u64>()));
    durable::create(&probe, 0o644)?;
    fs::remove_file(probe)
}

fn name(token: &Token, id: u64, kind: &str) -> String {
    format!("{}.{id:016x}.{kind}", owner(token))
}

/// Keeps the ids and the quota of one role apart from those of all others. The name is safe in a
/// path, because it equals one in the gateway's files.
fn owner(token: &Token) -> String {
    format!("{}-{}", token.origin.method.as_str(), token.origin.name)
}

fn parse(value: &[u8]) -> Option<Record> {
    let (keep_until, end) = str::from_utf8(value).ok()?.trim_end().split_once(' ')?;
    Some(Record { keep_until: Millis(keep_until.parse().ok()?), end: Millis(end.parse().ok()?) })
}

/// A token whose revocation cannot be ruled out is refused, as in an outage.
fn unreadable(error: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Unavailable, format!("cannot read the revocations: {error}"))
}

const DEFAULT: &str = "transit-tokens";
const OTHER_STORE: &str = "it was issued with another store, so this gateway cannot tell whether it \
                           was revoked: log in again, and let replicas share a --store";
const LEASE: &str = "lease";
const REVOKED: &str = "revoked";
/// Records of one role or listed token, so that none can fill the disk.
const MAX_RECORDS: usize = 100_000;
/// Changes of one commit, for which other writers wait.
const SWEEP_BATCH: usize = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transit::auth::{
        terms::Terms,
        token::{Child, Method, Origin},
    };

    use std::{fs, path::Path};

    /// Returns a ledger in a store that 0.1 has made.
    fn ledger_in(dir: &Path) -> Ledger {
        let head = format!(r#"{{"format":1,"id":"{}"}}"#, "0".repeat(32));
        fs::write(dir.join(quorate_records::HEAD), head).unwrap();
        let store = Store::new(dir.to_owned().into(), Missing::Adopt, None, None);
        Ledger::new(store.unwrap(), Vec::new())
    }

    const START: Millis = Millis(1_800_000_000_000);

    fn token(name: &str) -> Token {
        let terms = Terms::from_role(60, 0, 0).unwrap();
        Token::new(Origin::new(Method::AppRole, name), terms, Binding::Unnamed, START)
    }

    #[tokio::test]
    async fn sweeps_revive_no_token() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("notes.lease"), "0 0").unwrap();
        let ledger = ledger_in(dir.path());
        let [renewed, raced, shortened] = ["web"; 3].map(token);
        let late = START.plus(3 * LEDGER_MARGIN);
        ledger.revoke(&raced, START).await.unwrap();
        // Another gateway had checked this token before the revocation.
        ledger.renew(&raced, late).await.unwrap();
        ledger.renew(&renewed, late).await.unwrap();
        ledger.renew(&shortened, START.plus(1)).await.unwrap();
        for now in [START.plus(1), START.plus(2 * LEDGER_MARGIN)] {
            ledger.sweep(now).await.unwrap();
            assert_eq!(ledger.end(&renewed, now).await.unwrap(), late);
            assert!(ledger.end(&raced, now).await.unwrap_err().message.contains("revoked"));
            assert!(ledger.end(&shortened, now).await.unwrap_err().message.contains("expired"));
        }
        assert!(ledger.end(&renewed, late).await.is_err());
        assert!(ledger.end(&renewed, Millis(START.0 - TOKEN_CLOCK_SKEW - 1)).await.is_err());
        for _ in 0..2 {
            ledger.sweep(late.plus(LEDGER_MARGIN + 1)).await.unwrap();
        }
        // The stranger's file and the head remain.
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }

    #[tokio::test]
    async fn former_lease_revives_no_token() {
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let start = || Ledger::new(ledger_in(new.path()).store, vec![ledger_in(old.path()).store]);
        let (token, later) = (token("web"), START.plus(2 * LEDGER_MARGIN));
        ledger_in(old.path()).renew(&token, START.plus(3 * LEDGER_MARGIN)).await.unwrap();
        let moved = start();
        moved.end(&token, START).await.unwrap();
        moved.renew(&token, START.plus(1)).await.unwrap();
        moved.revoke(&token, START).await.unwrap();
        for _ in 0..2 {
            moved.sweep(later).await.unwrap();
        }
        assert!(start().end(&token, later).await.unwrap_err().message.contains("revoked"));
    }

    #[tokio::test]
    async fn one_role_cannot_fill_the_folder() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = ledger_in(dir.path());
        sync::lock(&ledger.counts).insert("approle-web".into(), MAX_RECORDS - 1);
        let first = token("web");
        for _ in 0..2 {
            ledger.renew(&first, START).await.unwrap();
        }
        assert_eq!(
            ledger.renew(&token("web"), START).await.unwrap_err().kind,
            FailureKind::Throttled
        );
        ledger.revoke(&token("crm"), START).await.unwrap();
    }

    #[tokio::test]
    async fn children_leave_room_to_revoke_their_parent() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = ledger_in(dir.path());
        sync::lock(&ledger.counts).insert("approle-web".into(), MAX_RECORDS / 2);
        let parent = token("web");
        let child = Child {
            ancestors: vec![(parent.id, parent.first_end().0)],
            display_name: String::new(),
            meta: std::collections::BTreeMap::new(),
            explicit_max_ttl: 0,
            is_orphan: false,
            is_batch: false,
        };
        let child = Token { child: Some(child), ..token("web") };
        assert_eq!(ledger.renew(&child, START).await.unwrap_err().kind, FailureKind::Throttled);
        ledger.revoke(&parent, START).await.unwrap();
        assert!(
            ledger.end(&child, START).await.unwrap_err().message.contains("parent was revoked")
        );
    }
}
