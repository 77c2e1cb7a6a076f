//! `quorate order show|sign DIR`: reviews and signs the orders of many keys together.
//!
//! Identical changes are listed once, with their keys. Every other order is shown in full, so none
//! can hide in a batch.

use super::{
    before,
    file::{OrderShow, OrderSign},
};
use crate::{
    commands::{key::backups, pipeline},
    context::{Context, require_operator},
    failure::Failure,
    io::{
        output::{Render, count, joined, tell},
        prompt::confirmed,
    },
    ordering::{self, checks::fault},
    render::{self, Before, Moves, history::Explanation, past::Past},
};
use quorate_client::{Home, Operator};
use quorate_crypto::hash::Label;
use quorate_types::{
    Action, Cluster, Format, Hash, Member, Millis, Order, SignedOrder, order::order_hash,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Maximum number of orders in a directory, far above any cluster's number of keys.
const MAX_FILES: usize = 100_000;
/// Number of keys to look up concurrently.
const AT_ONCE: usize = 16;
/// Maximum number of invalid orders to list.
const SHOWN: usize = 10;

/// An order of the directory.
#[derive(Clone)]
pub(super) struct OrderFile {
    pub(super) file: PathBuf,
    pub(super) signed: SignedOrder,
    pub(super) order: Order,
    pub(super) hash: Hash,
}

impl OrderFile {
    /// Wraps an order of the inbox. Its key's name stands for the file's.
    pub(super) fn from_signed(signed: &SignedOrder) -> Result<Self, Failure> {
        let order = Order::from_bytes(&signed.0.body).map_err(Failure::verification)?;
        let hash = order_hash(&order.fingerprint, &signed.0.body);
        let name =
            order.action.key().map_or_else(|| hash.short(), |k| k.as_str().replace('/', "%"));
        Ok(Self { file: name.into(), signed: signed.clone(), order, hash })
    }

    pub(super) fn name(&self) -> String {
        self.file.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The number of valid signatures by operators.
    fn signatures(&self, cluster: &Cluster) -> usize {
        cluster
            .roster()
            .operator_signers(&self.signed.0, Label::SIG_ORDER, cluster.fingerprint())
            .len()
    }
}

/// All orders of a directory, by file name.
///
/// # Errors
/// Fails if none exists, or one of its `.order` files is damaged.
pub(super) fn read(dir: &Path) -> Result<Vec<OrderFile>, Failure> {
    let failed = |e: std::io::Error| Failure::io(dir.display(), &e);
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        // macOS keeps a file's attributes in `._NAME` on the sticks and archives that carry orders.
        let is_sidecar = quorate_host::stray::is_litter(&path);
        if path.extension().is_some_and(|e| e == "order") && !is_sidecar && path.is_file() {
            files.push(path);
        }
        // Checked inside the loop, so that a huge directory is refused early.
        if files.len() > MAX_FILES {
            return Err(Failure::usage(format!("{}: more than {MAX_FILES} orders", dir.display())));
        }
    }
    if files.is_empty() {
        return Err(Failure::usage(format!("{}: no file NAME.order is there", dir.display())));
    }
    files.sort();
    files.into_iter().map(read_file).collect()
}

fn read_file(file: PathBuf) -> Result<OrderFile, Failure> {
    let (signed, order) = ordering::read(&file)?;
    let hash = order_hash(&order.fingerprint, &signed.0.body);
    Ok(OrderFile { file, signed, order, hash })
}

/// Runs `quorate order show` for a directory.
///
/// # Errors
/// Fails if there are no orders, or nobody can be asked.
pub(crate) async fn show(cx: &Context, args: &OrderShow) -> Result<Summary, Failure> {
    let dir = args.file.as_path();
    let operator = Arc::new(cx.up_to_date().await?);
    let batch = read(dir)?;
    let cluster = operator.cluster();
    let known = key_states(&operator, cx.home()?, &batch).await?;
    let past = past(&operator, &batch).await;
    let faults = faults(&batch, &cluster);
    Ok(Summary { faults, ..Summary::new(&batch, &known, past.as_ref(), cluster) })
}

/// Checks a set of moves for its signer, and describes it.
pub(super) async fn review(
    operator: &Arc<Operator>,
    home: Home,
    moves: &[OrderFile],
) -> Result<Vec<String>, Failure> {
    let faults = faults(moves, &operator.cluster());
    if !faults.is_empty() {
        return Err(Failure::usage(format!("nothing is signed: {}", faults.join("; "))));
    }
    let known = key_states(operator, home, moves).await?;
    let summary = Summary::new(moves, &known, None, operator.cluster());
    Ok(summary.text().lines().map(str::to_owned).collect())
}

/// Runs `quorate order sign` for a directory. One invalid order prevents all signatures.
///
/// # Errors
/// Fails if an order is invalid, or the user declines.
pub(crate) async fn sign(cx: &Context, args: &OrderSign) -> Result<SignReport, Failure> {
    let dir = args.file.as_path();
    let operator = Arc::new(cx.up_to_date().await?);
    let cluster = operator.cluster();
    require_operator(&operator)?;
    // Check all orders before anything is shown or signed.
    let mut batch = read(dir)?;
    let faults = faults(&batch, &cluster);
    if !faults.is_empty() {
        let text =
            format!("{}\nnothing is signed: take them out of the directory", faults.join("\n"));
        return Err(Failure::usage(text));
    }
    // Show one summary, and ask once for the whole directory.
    let known = key_states(&operator, cx.home()?, &batch).await?;
    let past = past(&operator, &batch).await;
    let summary = Summary::new(&batch, &known, past.as_ref(), Arc::clone(&cluster));
    eprintln!("{}", summary.text());
    let deleted = backups::deleted(batch.iter().map(|file| &file.order));
    backups::deletion_warnings(&operator, &deleted).await.iter().for_each(tell);
    let all: Vec<_> = batch.iter().map(|file| &file.order).collect();
    backups::sender_warnings(&operator, &all).await.iter().for_each(tell);
    let orders = count(batch.len(), "order", "orders");
    if !args.yes && !confirmed(&format!("Sign {orders}? [y/N] "))? {
        return Err(Failure::new("nothing is signed"));
    }
    let me = operator.identity().public();
    let needed = usize::from(cluster.roster().quorum);
    let mut newly = 0;
    for entry in &mut batch {
        // Skipping signed orders lets an interrupted run be repeated without rewriting their files.
        let signers = cluster.roster().operator_signers(
            &entry.signed.0,
            Label::SIG_ORDER,
            cluster.fingerprint(),
        );
        if !signers.contains(&me) {
            // Sign the bytes that were shown. The file may have changed during the question.
            operator.sign(&mut entry.signed.0, Label::SIG_ORDER)?;
            ordering::write(&entry.file, &entry.signed)?;
            operator.keep_withdrawal(&entry.signed);
            newly += 1;
        }
    }
    // Report whether the orders can be submitted, or need more operators.
    let ready = batch.iter().filter(|p| p.signatures(&cluster) >= needed).count();
    Ok(SignReport { summary, dir: dir.to_owned(), newly, ready, needed })
}

pub(crate) struct SignReport {
    summary: Summary,
    dir: PathBuf,
    /// The number of orders that lacked this operator's signature.
    newly: usize,
    /// The number of orders that have the `needed` signatures.
    ready: usize,
    needed: usize,
}

impl Render for SignReport {
    fn text(&self) -> String {
        let (ready, total) = (self.ready, self.summary.orders);
        let signatures = count(self.needed, "signature", "signatures");
        let rest = if ready == total {
            let dir = self.dir.display();
            format!("all have the {signatures} needed; next: quorate order submit {dir}")
        } else {
            let have = if ready == 1 { "has" } else { "have" };
            format!("{ready} of {total} {have} the {signatures} needed")
        };
        let already = count(total - self.newly, "was", "were");
        format!("{} signed, {already} already; {rest}", count(self.newly, "order", "orders"))
    }

    fn json(&self) -> Value {
        let own = json!({ "signed": self.newly, "ready": self.ready, "needed": self.needed });
        joined([self.summary.json(), own])
    }
}

fn faults(batch: &[OrderFile], cluster: &Cluster) -> Vec<String> {
    let faults = batch.iter().filter_map(|p| Some((p.name(), fault(&p.order, cluster)?)));
    let faults: Vec<_> = faults.collect();
    let mut lines: Vec<String> =
        faults.iter().take(SHOWN).map(|(name, fault)| format!("{name}: {fault}")).collect();
    if faults.len() > SHOWN {
        lines.push(format!("and {} more that cannot be carried out", faults.len() - SHOWN));
    }
    lines
}

/// Looks up the key's state for each reshare, by the order's hash.
async fn key_states(
    operator: &Arc<Operator>,
    home: Home,
    batch: &[OrderFile],
) -> Result<BTreeMap<Hash, Before>, Failure> {
    let home = Arc::new(home);
    let moves = batch.iter().filter(|p| matches!(p.order.action, Action::Reshare(_)));
    let look_ups = pipeline::run(
        moves.map(|p| (p.name(), (p.order.clone(), p.hash))),
        "keys",
        AT_ONCE,
        |_| true,
        |(order, hash)| {
            let operator = Arc::clone(operator);
            let home = Arc::clone(&home);
            async move { Ok((hash, before::read(&operator, &home, &order, &hash).await)) }
        },
    )
    .await;
    // One failure fails the whole lookup. Orders without a known state are left out.
    match look_ups.failed.into_iter().next() {
        Some((_, failure)) => Err(failure),
        None => Ok(look_ups.done.into_iter().filter_map(|(h, b)| Some((h, b?))).collect()),
    }
}

/// Fetches the past of the orders that say too little alone; `None` without such orders or a past.
async fn past(operator: &Operator, batch: &[OrderFile]) -> Option<Past> {
    let orders: Vec<&Order> =
        batch.iter().map(|entry| &entry.order).filter(|order| before::needs_past(order)).collect();
    if orders.is_empty() {
        return None;
    }
    let past = Past::fetch(operator, &orders).await;
    past.inspect_err(|error| eprintln!("warning: what the orders change is unknown: {error}")).ok()
}

/// All orders of a directory, with the reshares grouped by their changes.
pub(crate) struct Summary {
    cluster: Arc<Cluster>,
    orders: usize,
    kinds: BTreeMap<&'static str, usize>,
    first_expiry: Millis,
    changes: Changes,
    /// The lines that reshares have in common, each with their keys.
    groups: Vec<(Vec<String>, Vec<String>)>,
    /// All other orders, in full.
    alone: Vec<String>,
    faults: Vec<String>,
}

impl Summary {
    fn new(
        batch: &[OrderFile],
        known: &BTreeMap<Hash, Before>,
        past: Option<&Past>,
        cluster: Arc<Cluster>,
    ) -> Self {
        let mut kinds = BTreeMap::new();
        let mut alike: BTreeMap<Vec<String>, Vec<String>> = BTreeMap::new();
        let mut changes = Changes::default();
        let mut alone = Vec::new();
        for OrderFile { order, hash, .. } in batch {
            *kinds.entry(render::action_name(&order.action)).or_default() += 1;
            if let Action::Reshare(to) = &order.action {
                let moves = Moves::new(to, &cluster, known.get(hash));
                changes.note(&moves, known.get(hash));
                let key = render::version_title(to.name.as_str(), to.version.get());
                // Groups are keyed by the printed text, so any visible difference splits them.
                alike.entry(moves.shared).or_default().push(key);
                continue;
            }
            alone.extend(render::order(order, cluster.roster()).0);
            if let Some(past) = past.filter(|_| before::needs_past(order)) {
                alone.extend(Explanation::new(order, past, &cluster).lines());
            }
        }
        let mut groups: Vec<_> = alike.into_iter().collect();
        // Large groups first, which leaves the exceptions close to the question.
        groups.sort_by_key(|(_, keys)| std::cmp::Reverse(keys.len()));
        let first_expiry = batch.iter().map(|p| p.order.expires_at).min().unwrap_or_default();
        let (orders, faults) = (batch.len(), Vec::new());
        Self { cluster, orders, kinds, first_expiry, changes, groups, alone, faults }
    }
}

impl Render for Summary {
    fn text(&self) -> String {
        let (cluster, roster) = (&self.cluster, self.cluster.roster());
        // The heading reads, for example, `12 ORDERS: 2 create-key, 10 reshare`.
        let kinds: Vec<String> = self.kinds.iter().map(|(kind, n)| format!("{n} {kind}")).collect();
        let mut lines = vec![
            format!("{}: {}", count(self.orders, "ORDER", "ORDERS"), kinds.join(", ")),
            format!("  cluster       {} ({})", roster.cluster, cluster.fingerprint()),
            format!("  roster        version {}", roster.version),
            format!("  the first expires {}", render::time(self.first_expiry)),
        ];
        lines.extend(self.changes.lines(cluster));
        for (shared, keys) in &self.groups {
            let key_count = count(keys.len(), "key", "keys");
            lines.push(format!("MOVE THE SHARES of {key_count}: {}", keys.join(", ")));
            lines.extend_from_slice(shared);
        }
        lines.extend(self.alone.iter().chain(&self.faults).cloned());
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let moves =
            self.groups.iter().map(|(shared, keys)| json!({ "keys": keys, "says": shared }));
        json!({
            "orders": self.orders, "actions": self.kinds, "moves": moves.collect::<Value>(),
            "joins": counts_json(&self.changes.joins), "leaves": counts_json(&self.changes.leaves),
        })
    }
}

/// Members with their number of keys, by index and identity.
type KeyCounts = BTreeMap<(u16, String), (Member, usize)>;

fn counts_json(counts: &KeyCounts) -> Value {
    counts.iter().map(|((index, identity), (_, keys))| json!({ "index": index, "identity": identity, "keys": keys })).collect()
}

/// The totals of a batch: which nodes gain and lose shares of how many keys.
#[derive(Default)]
struct Changes {
    joins: KeyCounts,
    leaves: KeyCounts,
    carried_out: usize,
    unknown: usize,
}

impl Changes {
    fn note(&mut self, moves: &Moves, before: Option<&Before>) {
        match before {
            Some(Before::CarriedOut { .. }) => self.carried_out += 1,
            Some(Before::InForce { seen_last: None, .. }) => {}
            // A state taken from the home's pins may be stale, so it counts as unproven.
            _ => self.unknown += 1,
        }
        for (counts, members) in
            [(&mut self.joins, &moves.joins), (&mut self.leaves, &moves.leaves)]
        {
            for m in members {
                let (_, keys) =
                    counts.entry((m.index.get(), m.identity.to_string())).or_insert((*m, 0));
                *keys += 1;
            }
        }
    }

    fn lines(&self, cluster: &Cluster) -> Vec<String> {
        let mut lines = Vec::new();
        for (counts, label) in [(&self.joins, "JOINS"), (&self.leaves, "LEAVES")] {
            for (member, keys) in counts.values() {
                let name = render::member(cluster, member);
                let keys = count(keys, "key", "keys");
                lines.push(format!("  {label:<13} {name} ({}): {keys}", member.identity));
            }
        }
        // The reassurance is only true if the state of every key is proven.
        if self.joins.is_empty() && self.leaves.is_empty() && self.unknown == 0 {
            lines.push("  nobody joins or leaves".into());
        }
        if self.unknown > 0 {
            lines.push(format!("  WHAT {} OF THEM CHANGE IS NOT PROVED HERE", self.unknown));
        }
        if self.carried_out > 0 {
            lines.push(format!("  CARRIED OUT   {} of them already", self.carried_out));
        }
        lines
    }
}
