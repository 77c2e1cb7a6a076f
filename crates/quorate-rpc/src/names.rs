//! Looks host names up, and keeps their last addresses for when the name servers are slow or away.
//!
//! An old address may be somebody else's by now. So only callers that authenticate their peer use it.

use crate::timing::{NAME_HEAD_START, NAME_TIMEOUT};
use quorate_host::{durable, sync::lock};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read},
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    path::{Path, PathBuf},
    pin::pin,
    sync::{
        Mutex, OnceLock,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    thread,
};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// The names of the cluster's parties, for all connections of the process.
pub(crate) static PARTIES: Names = Names::new(system_look_up);
/// The names of servers outside the cluster, which no file keeps.
pub(crate) static OUTSIDE: Names = Names::new(system_look_up);

/// Reads the last addresses of parties from the file `addresses` in this folder, and writes new ones
/// to it from now on. A file that is missing, damaged or read-only costs only time.
///
/// Not a stable interface.
#[doc(hidden)]
pub fn keep_addresses_in(folder: &Path) {
    PARTIES.here().keep_in(folder.join(FILE));
}

/// Looked-up names with their addresses.
pub(crate) struct Names {
    look_up: fn(&str, u16) -> Found,
    known: Mutex<BTreeMap<Target, Name>>,
    files: Mutex<Vec<PathBuf>>,
    /// The process that uses this table; zero until one does.
    process: AtomicU32,
    /// The table of a forked child.
    child: OnceLock<Box<Names>>,
}

/// A host's name and a port.
type Target = (String, u16);
/// The result of a look-up. The error is text, since several callers share it.
type Found = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;

#[derive(Default)]
struct Name {
    last: Vec<SocketAddr>,
    running: Option<Lookup>,
}

/// A running look-up, which all connections to its name share.
#[derive(Clone)]
struct Lookup {
    began: Instant,
    found: watch::Receiver<Option<Found>>,
}

impl Names {
    const fn new(look_up: fn(&str, u16) -> Found) -> Self {
        Self {
            look_up,
            known: Mutex::new(BTreeMap::new()),
            files: Mutex::new(Vec::new()),
            process: AtomicU32::new(0),
            child: OnceLock::new(),
        }
    }

    /// Returns this process's table. In a forked child, the parent's look-ups never end, and their
    /// locks stay held.
    fn here(&'static self) -> &'static Self {
        let id = std::process::id();
        match self.process.compare_exchange(0, id, Relaxed, Relaxed) {
            Err(other) if other != id => {
                self.child.get_or_init(|| Box::new(Self::new(self.look_up))).here()
            }
            _ => self,
        }
    }

    /// Returns the current addresses of a host.
    pub(crate) async fn resolve(
        &'static self,
        host: &str,
        port: u16,
    ) -> io::Result<Vec<SocketAddr>> {
        match host.parse::<IpAddr>() {
            Ok(address) => Ok(vec![(address, port).into()]),
            Err(_) => self.here().begin(host, port)?.1.result().await,
        }
    }

    /// Runs `attempt` with the addresses of a host. If the look-up is slow or fails, it also runs with
    /// the last ones. So it must authenticate the peer, and do nothing but connect.
    pub(crate) async fn connect<T, E, F>(
        &'static self,
        host: &str,
        port: u16,
        attempt: impl Fn(Vec<SocketAddr>) -> F,
        unresolved: impl Fn(io::Error) -> E,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        if let Ok(address) = host.parse::<IpAddr>() {
            return attempt(vec![(address, port).into()]).await;
        }
        // Every connection looks the name up again, since a party's address may change.
        let (last, lookup) = self.here().begin(host, port).map_err(&unresolved)?;
        if last.is_empty() {
            let addresses = lookup.result().await.map_err(&unresolved)?;
            return attempt(addresses).await;
        }
        let head_start = lookup.began + NAME_HEAD_START;
        if let Ok(Ok(addresses)) = timeout_at(head_start, lookup.clone().result()).await {
            return attempt(addresses).await;
        }
        let mut old = pin!(attempt(last.clone()));
        // `None` means that the look-up has brought no other address.
        let mut new = pin!(async {
            match lookup.result().await {
                Ok(addresses) if is_same(&addresses, &last) => None,
                Ok(addresses) => Some(attempt(addresses).await),
                Err(error) => Some(Err(unresolved(error))),
            }
        });
        // If both fail, the error of an address that the name no longer has would mislead.
        tokio::select! {
            result = &mut old => match result {
                Ok(reached) => Ok(reached),
                Err(error) => new.await.unwrap_or(Err(error)),
            },
            result = &mut new => match result {
                Some(Ok(reached)) => Ok(reached),
                Some(Err(error)) => old.await.map_err(|_| error),
                None => old.await,
            },
        }
    }

    /// Returns the last addresses of a name, and a look-up of it that is running.
    fn begin(&'static self, host: &str, port: u16) -> io::Result<(Vec<SocketAddr>, Lookup)> {
        let target = (host.to_owned(), port);
        let mut known = lock(&self.known);
        if known.len() >= MAX_NAMES && !known.contains_key(&target) {
            known.retain(|_, name| name.running.is_some());
        }
        let name = known.entry(target.clone()).or_default();
        if let Some(running) = &name.running {
            return Ok((name.last.clone(), running.clone()));
        }
        let (sender, found) = watch::channel(None);
        // The system's look-up cannot be cancelled. On a thread of the runtime it would delay the exit.
        thread::Builder::new().name("name look-up".into()).spawn(move || {
            let found = (self.look_up)(&target.0, target.1);
            if self.end(target, &found) {
                self.save();
            }
            sender.send_replace(Some(found));
        })?;
        let running = name.running.insert(Lookup { began: Instant::now(), found }).clone();
        Ok((name.last.clone(), running))
    }

    /// Records the end of a look-up, and returns whether the name's addresses have changed.
    fn end(&self, target: Target, found: &Found) -> bool {
        let mut known = lock(&self.known);
        let name = known.entry(target).or_default();
        name.running = None;
        let Ok(addresses) = found else { return false };
        let before = std::mem::replace(&mut name.last, addresses.clone());
        !is_same(&before, addresses)
    }

    fn keep_in(&self, path: PathBuf) {
        let mut text = String::new();
        // What was read before an error serves too.
        let _ = File::open(&path).and_then(|file| file.take(MAX_FILE).read_to_string(&mut text));
        let mut known = lock(&self.known);
        for (target, last) in text.lines().filter_map(parse_line).take(MAX_NAMES) {
            known.entry(target).or_insert(Name { last, running: None });
        }
        drop(known);
        let mut files = lock(&self.files);
        files.retain(|file| *file != path);
        files.insert(0, path);
        files.truncate(MAX_FILES);
    }

    /// Writes a line for each name: the host, and its addresses with their port.
    fn save(&self) {
        // The lock keeps an older text from being written last.
        let files = lock(&self.files);
        let mut text = String::new();
        for ((host, _), name) in lock(&self.known).iter().filter(|(_, n)| !n.last.is_empty()) {
            let addresses: Vec<String> = name.last.iter().map(ToString::to_string).collect();
            text += &format!("{host} {}\n", addresses.join(" "));
        }
        for file in files.iter() {
            if let Err(error) = durable::replace(file, text.as_bytes(), 0o644) {
                tracing::debug!(error = %error.error, "the last addresses are kept in memory only");
            }
        }
    }
}

impl Lookup {
    async fn result(mut self) -> io::Result<Vec<SocketAddr>> {
        let ended = async { self.found.wait_for(Option::is_some).await.ok()?.clone() };
        match tokio::time::timeout(NAME_TIMEOUT, ended).await {
            Ok(Some(found)) => found.map_err(|(kind, text)| io::Error::new(kind, text)),
            _ => {
                let text = format!("no name server has answered within {NAME_TIMEOUT:?}");
                Err(io::Error::new(io::ErrorKind::TimedOut, text))
            }
        }
    }
}

fn system_look_up(host: &str, port: u16) -> Found {
    let found =
        (host, port).to_socket_addrs().map_err(|error| (error.kind(), error.to_string()))?;
    Ok(found.take(MAX_ADDRESSES).collect())
}

fn parse_line(line: &str) -> Option<(Target, Vec<SocketAddr>)> {
    let mut words = line.split(' ');
    let host = words.next()?.to_owned();
    let addresses = words.take(MAX_ADDRESSES).map(|word| word.parse().ok());
    let addresses: Vec<SocketAddr> = addresses.collect::<Option<_>>()?;
    Some(((host, addresses.first()?.port()), addresses))
}

/// Compares without the order, which name servers rotate.
fn is_same(some: &[SocketAddr], others: &[SocketAddr]) -> bool {
    BTreeSet::from_iter(some) == BTreeSet::from_iter(others)
}

const FILE: &str = "addresses";
/// The most names that are kept, well above the parties of the largest roster.
const MAX_NAMES: usize = 256;
/// The most addresses of one name.
const MAX_ADDRESSES: usize = 16;
/// The most bytes that are read of a file, which are enough for those.
const MAX_FILE: u64 = 512 * 1024;
/// The most homes of one process that get the addresses.
const MAX_FILES: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, future::ready};

    const OLD: &str = "192.0.2.1:7400";
    const NEW: &str = "192.0.2.2:7400";

    fn names(look_up: fn(&str, u16) -> Found, file: &Path) -> &'static Names {
        let names = Box::leak(Box::new(Names::new(look_up)));
        names.keep_in(file.to_owned());
        names
    }

    fn file_with_old_address() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        fs::write(&file, format!("damaged line\nnode.example {OLD}\n")).unwrap();
        (folder, file)
    }

    /// Pretends to connect to a party that answers only at `server`.
    async fn connect(names: &'static Names, server: &str) -> Result<(), String> {
        let attempt = |addresses: Vec<SocketAddr>| {
            let is_there = addresses.contains(&server.parse().unwrap());
            ready(if is_there { Ok(()) } else { Err("refused".to_owned()) })
        };
        names.connect("node.example", 7400, attempt, |error| error.to_string()).await
    }

    fn silent(_: &str, _: u16) -> Found {
        loop {
            thread::park();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn last_addresses_outlast_silent_name_servers() {
        let (_folder, file) = file_with_old_address();
        let (names, began) = (names(silent, &file), Instant::now());
        for _ in 0..2 {
            assert_eq!(connect(names, OLD).await, Ok(()));
        }
        assert_eq!(began.elapsed(), NAME_HEAD_START, "both share one look-up");
        assert!(connect(names, NEW).await.unwrap_err().contains("no name server has answered"));
        assert!(names.resolve("node.example", 7400).await.is_err());
    }

    #[tokio::test]
    async fn failed_look_up_keeps_the_last_addresses() {
        let (_folder, file) = file_with_old_address();
        let names = names(|_, _| Err((io::ErrorKind::Other, "no such name".into())), &file);
        assert_eq!(connect(names, NEW).await, Err("no such name".to_owned()));
        assert_eq!(connect(names, OLD).await, Ok(()));
    }

    #[tokio::test]
    async fn slow_look_up_finds_a_moved_party() {
        let slow = |_: &str, _: u16| -> Found {
            thread::sleep(2 * NAME_HEAD_START);
            Ok(vec![NEW.parse().unwrap()])
        };
        let (_folder, file) = file_with_old_address();
        assert_eq!(connect(names(slow, &file), NEW).await, Ok(()));
        assert_eq!(connect(names(silent, &file), NEW).await, Ok(()), "the next process knows it");
    }
}
