//! `quorate drill seize`: what the disks and keys of some nodes yield, and which traces a use leaves.

use super::{
    DrillScope, copies::Copies, haul::Haul, identities::SeizedIdentities, short_table,
    subset::Subset, trial::Trial,
};
use crate::{
    context::{self, Context},
    error::Failure,
    io::output::{Progress, Render, Report, count},
    render,
};
use clap::Args;
use quorate_client::{Client, Home, IdentityKey, transport::Transport};
use quorate_types::{
    Cluster, Decision, EncryptionContext, Event, Format, HeadWithClaims, NodeEntry, NodeIndex,
    RequestHead, Roster,
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct DrillSeize {
    /// A node's home; or its name or index, if its home is beside --home
    #[arg(required_unless_present = "outside", value_name = "NODE|DIR")]
    pub nodes: Vec<PathBuf>,
    /// Seize all provider nodes; their homes must be beside --home
    #[arg(long, conflicts_with = "nodes")]
    pub outside: bool,
    /// Make the copies below this directory (default: the one for temporary files)
    #[arg(long, value_name = "DIR")]
    pub scratch: Option<PathBuf>,
    #[command(flatten)]
    pub scope: DrillScope,
}

pub(super) async fn run(cx: &Context, args: &DrillSeize) -> Result<Report, Failure> {
    // This comes first, because it brings the home's roster up to date, in which names are looked up.
    let outside = if args.outside { outside_nodes(cx).await? } else { Vec::new() };
    // A node's administrator may have no home of a client or an operator.
    let home = cx.home.is_some().then(|| cx.home()).transpose()?;
    // This process is about to hold shares, like a node.
    quorate_node::harden::harden().map_err(Failure::new)?;
    let mut copies = Copies::new(&args.scratch.clone().unwrap_or_else(std::env::temp_dir))?;
    // No `?` here: the copies must be stopped and removed after a failure too.
    let report = seize(&mut copies, &outside, home.as_ref(), args).await;
    copies.remove().await?;
    report
}

/// Names the nodes that the owner's rule leaves outside.
async fn outside_nodes(cx: &Context) -> Result<Vec<NodeEntry>, Failure> {
    let client = cx.client()?;
    let Some(rule) = Box::pin(client.owner_rule()).await? else {
        return Err(Failure::usage(
            "no rule names the owner's own nodes: name the nodes to seize, or see `quorate cluster \
             owner`",
        ));
    };
    let cluster = client.cluster();
    let outside = cluster.roster().nodes.iter().filter(|node| !rule.nodes.contains(&node.identity));
    Ok(outside.cloned().collect())
}

/// Homes are found by name, and a replaced node leaves one with the name of its successor.
fn require_present(copies: &Copies, outside: &[NodeEntry]) -> Result<(), Failure> {
    let is_copied = |node: &NodeEntry| {
        copies.nodes.iter().any(|copy| copy.handle().entry().identity == node.identity)
    };
    let lacking: Vec<&str> =
        outside.iter().filter(|node| !is_copied(node)).map(|node| node.name.as_str()).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the copies lack the present identity of {}: the home of that name has another, as after a \
         replacement. Name the directories of all outside nodes instead of --outside",
        lacking.join(", ")
    )))
}

async fn seize(
    copies: &mut Copies,
    outside: &[NodeEntry],
    home: Option<&Home>,
    args: &DrillSeize,
) -> Result<Report, Failure> {
    let context = args.scope.request_context("seize")?;
    let identity = home.map(context::identity).transpose()?;
    let mut progress = Progress::new();
    // Work on copies, so that the drill cannot change the real nodes.
    let names = outside.iter().map(|node| PathBuf::from(node.name.as_str()));
    let nodes: Vec<PathBuf> = names.chain(args.nodes.iter().cloned()).collect();
    for node in &nodes {
        progress.show(&format!("copying {} …", node.display()));
        copies.add(&find_home(node, home)?).await?;
    }
    let cluster = copies.cluster()?;
    if home.is_some_and(|home| home.cluster().fingerprint() != cluster.fingerprint()) {
        return Err(Failure::usage("--home and the nodes belong to different clusters"));
    }
    require_present(copies, outside)?;
    // Without a home, the adversary has only the identity that it found on a seized disk.
    let identity = identity.unwrap_or_else(|| copies.nodes[0].identity().clone());
    let transport = Arc::new(copies.transport(&identity)?);
    let journal = copies.dir().to_owned();
    let adversary = Adversary { cluster, identity, transport, context, journal };
    let mut attacks = Vec::new();
    // Try the shares of every key, but send requests only for the first `tries`.
    for haul in unseal(copies, &args.scope)? {
        progress.show(&format!("trying {} …", haul.public.key));
        attacks.push(adversary.attack(haul, attacks.len() < args.scope.tries).await?);
    }
    let seized = copies.nodes.iter().map(|node| node.handle().entry()).collect();
    let (cluster, logged) = (copies.cluster()?, logged(copies)?);
    // Old copies cannot know that their identities have left the roster since.
    let known =
        home.map(Home::cluster).filter(|own| own.roster().version > cluster.roster().version);
    let hauls = attacks.iter().map(|attack| &attack.haul);
    let newest = known.unwrap_or(&cluster).clone();
    let successors = copies.successors.iter().filter_map(|next| newest.entry_of(next));
    let found: Vec<_> =
        copies.homes().map(|node| node.handle().entry()).chain(successors).collect();
    let identities = SeizedIdentities::new(&newest, &found, hauls);
    let attacks = &attacks[..];
    Ok(Seizure { cluster, seized, attacks, identities, logged, args }.report())
}

/// Takes a path as it is, and looks for a name or an index where `quorate dev` puts the homes.
fn find_home(node: &Path, home: Option<&Home>) -> Result<PathBuf, Failure> {
    let beside = home.and_then(|home| {
        let text = node.to_str()?;
        let mut nodes = home.cluster().roster().nodes.iter();
        let entry = nodes.find(|n| n.name.as_str() == text || n.index.to_string() == text)?;
        Some(home.dir().join("..").join(entry.name.as_str()))
    });
    let mut candidates = std::iter::once(node.to_owned()).chain(beside);
    // An unreadable home counts as found, so that the error names the permission.
    let found =
        candidates.find(|dir| dir.join(quorate_node::config::FILE).try_exists().unwrap_or(true));
    found.ok_or_else(|| {
        let node = node.display();
        Failure::usage(format!("found no home of {node}: name the directory with its node.toml"))
    })
}

fn unseal(copies: &Copies, scope: &DrillScope) -> Result<Vec<Haul>, Failure> {
    let mut shares = Vec::new();
    for node in copies.homes() {
        let found = node.shares(|name| scope.includes(name.as_str())).map_err(Failure::new)?;
        shares.extend(found.into_iter().map(|share| (node.handle().entry().index, share)));
    }
    let hauls = Haul::group(shares);
    // A mistyped key name must not look like a key that withstood the seizure.
    match scope.missing(|name| hauls.iter().any(|haul| haul.public.key.as_str() == name)) {
        Some(name) => Err(Failure::new(format!("these nodes hold no share of a key {name:?}"))),
        None => Ok(hauls),
    }
}

/// The holder of the copies and of one identity.
struct Adversary {
    cluster: Arc<Cluster>,
    identity: IdentityKey,
    transport: Arc<dyn Transport>,
    context: EncryptionContext,
    /// Overrides `QUORATE_JOURNAL`. There a copy's receipt would prove that its original hid a use.
    journal: PathBuf,
}

/// The attempts on one epoch of a key version.
struct Attack {
    haul: Haul,
    attempts: Vec<Attempt>,
}

/// An attempt with some number of the seized shares.
struct Attempt {
    shares: usize,
    yields_key: bool,
    trial: Trial,
    request: Option<RequestHead>,
}

impl Adversary {
    async fn attack(&self, haul: Haul, with_requests: bool) -> Result<Attack, Failure> {
        // A failed attack means something only if the shares are genuine.
        if !haul.passes_control() {
            return Err(Failure::verification(format!(
                "the control failed: the seized shares of {} do not fit its public key",
                haul.public.key
            )));
        }
        let holders = haul.holders();
        let t = haul.threshold();
        // With enough nodes, show both sides of the threshold.
        let counts = if haul.lacks() == 0 { vec![t - 1, t] } else { vec![holders.len()] };
        let mut attempts = Vec::new();
        for shares in counts.into_iter().filter(|shares| *shares > 0) {
            // Each attempt tries two ways: asking these copies, and combining their shares.
            let subset = Subset::new(Arc::clone(&self.transport), &holders[..shares]);
            let trial = if haul.only_unwraps(shares) {
                Trial::ONLY_UNWRAPS
            } else if with_requests {
                self.ask(&haul, subset.clone()).await?
            } else {
                Trial::OVER_LIMIT
            };
            let request = subset.first_head().and_then(|head| parse_head(&head));
            attempts.push(Attempt { shares, yields_key: haul.yields_key(shares), trial, request });
        }
        Ok(Attack { haul, attempts })
    }

    async fn ask(&self, haul: &Haul, subset: Arc<Subset>) -> Result<Trial, Failure> {
        // No home: its pins and journal must not remember what the copies sign.
        let client = Client::builder().identity(self.identity.clone()).transport(subset);
        let client =
            client.journal(&self.journal).cluster(Cluster::clone(&self.cluster)).build()?;
        Ok(match client.version_record(haul.public.key.as_str(), haul.public.version).await {
            Ok(key) => Trial::run(&client, &key, &self.context).await,
            Err(error) => error.into(),
        })
    }
}

impl Attack {
    fn is_exposed(&self) -> bool {
        self.attempts.iter().any(|a| a.yields_key || matches!(a.trial, Trial::Worked(_)))
    }

    fn rows(&self) -> impl Iterator<Item = Vec<String>> {
        let public = &self.haul.public;
        self.attempts.iter().map(move |attempt| {
            vec![
                public.key.to_string(),
                public.version.to_string(),
                public.epoch.number.to_string(),
                format!("{} of {}", attempt.shares, self.haul.threshold()),
                if attempt.yields_key { "THE KEY" } else { "nothing" }.to_owned(),
                attempt.trial.text(),
            ]
        })
    }

    fn request(&self) -> Option<&RequestHead> {
        self.attempts.last()?.request.as_ref()
    }

    /// Names the honest nodes whose logs would show a use, with the entry.
    fn traces(&self, roster: &Roster) -> String {
        let unseized: Vec<NodeIndex> = self.haul.others().collect();
        let entry = self.request().map(|head| format!("\n  {}", request_text(head)));
        format!(
            "A use of {} needs {} of {}. Each demands a grant and logs the request first.{}",
            self.haul.public.key,
            self.haul.lacks(),
            render::nodes(roster, &unseized),
            entry.unwrap_or_default(),
        )
    }

    fn json(&self) -> Value {
        let haul = &self.haul;
        let attempt = |a: &Attempt| json!({ "shares": a.shares, "yields_key": a.yields_key, "request": a.trial.json() });
        json!({
            "key": haul.public.key.as_str(), "version": haul.public.version.get(),
            "epoch": haul.public.epoch.number, "threshold": haul.threshold(),
            "shares": haul.holders().len(), "exposed": self.is_exposed(),
            "attempts": self.attempts.iter().map(attempt).collect::<Vec<_>>(),
            "would_log": {
                "at_least": haul.lacks(),
                "among": haul.others().map(NodeIndex::get).collect::<Vec<_>>(),
                "request": self.request().map(request_json),
            },
        })
    }
}

struct Seizure<'a> {
    cluster: Arc<Cluster>,
    seized: Vec<&'a NodeEntry>,
    attacks: &'a [Attack],
    identities: SeizedIdentities<'a>,
    logged: Vec<Logged<'a>>,
    args: &'a DrillSeize,
}

impl Seizure<'_> {
    /// Counts names, since one key can appear with several versions and epochs.
    fn keys(&self, wanted: fn(&Attack) -> bool) -> usize {
        let attacks = self.attacks.iter().filter(|attack| wanted(attack));
        attacks.map(|attack| &attack.haul.public.key).collect::<BTreeSet<_>>().len()
    }

    /// Counts the seats of each hybrid version, with its threshold. Unlike shares, they add up
    /// across epochs.
    fn seats(&self) -> BTreeMap<(&str, u32), (BTreeSet<usize>, usize)> {
        let mut versions = BTreeMap::new();
        for haul in self.attacks.iter().map(|attack| &attack.haul) {
            let id = (haul.public.key.as_str(), haul.public.version.get());
            for seat in haul.seats() {
                versions.entry(id).or_insert((BTreeSet::new(), haul.threshold())).0.insert(seat);
            }
        }
        versions
    }

    fn verdict(&self) -> String {
        let total = count(self.keys(|_| true), "key", "keys");
        match (self.keys(Attack::is_exposed), self.identities.endangered_keys()) {
            (0, 0) => format!("These nodes hold shares of {total}, and yield none"),
            (0, endangered) => format!(
                "ENDANGERED: these shares yield no key, but the identities reach the threshold of \
                 {endangered} of {total}. With a coordinator or one operator's key, their holder can \
                 take part in the next refresh as those nodes"
            ),
            (exposed, _) => format!(
                "EXPOSED: these nodes yield {exposed} of {total}, and no other node would log a use"
            ),
        }
    }
}

impl Render for Seizure<'_> {
    fn text(&self) -> String {
        let names: Vec<_> =
            self.seized.iter().map(|n| format!("{} ({})", n.name, n.location)).collect();
        let mut parts = vec![format!("Seized, as copies: {}.", names.join(", "))];
        if !self.attacks.is_empty() {
            let head = ["KEY", "VERSION", "EPOCH", "SHARES", "THEY GIVE", "ASKING THE COPIES"];
            let rows: Vec<_> = self.attacks.iter().flat_map(Attack::rows).collect();
            parts.push(short_table(&head, rows.into_iter()));
        }
        parts.push(self.identities.text());
        let seats = self.seats();
        if !seats.is_empty() {
            let rows = seats.iter().map(|((key, version), (seats, t))| {
                let left = if seats.len() < *t { "both secrets" } else { "AT MOST THE CURVE" };
                let seats = format!("{} of {t}", seats.len());
                vec![(*key).to_owned(), version.to_string(), seats, left.to_owned()]
            });
            let table = short_table(&["KEY", "VERSION", "SEATS", "STILL PROTECTED BY"], rows);
            parts.push(format!("{SEATS}\n{table}"));
        }
        // One key that withstood serves as the example of the traces that a use would leave.
        if let Some(safe) = self.attacks.iter().find(|attack| !attack.is_exposed()) {
            parts.push(format!("{CONTROL}\n{}", safe.traces(self.cluster.roster())));
        }
        if !self.logged.is_empty() {
            let rows = self.logged.iter().map(Logged::row);
            let table = short_table(&["COPY", "ENTRY", "REQUEST", "OUTCOME"], rows);
            parts.push(format!(
                "The copies logged these entries, which their holder can discard:\n{table}"
            ));
        }
        let verdict = self.verdict();
        let contact =
            if self.args.outside { "only asked for the owner's rule" } else { "not contacted" };
        parts.push(format!("{verdict}.\nThe copies are removed. The cluster was {contact}."));
        parts.join("\n\n")
    }

    fn json(&self) -> Value {
        let seats = self.seats().into_iter().map(|((key, version), (seats, t))| {
            json!({ "key": key, "version": version, "seats": seats.len(), "threshold": t })
        });
        json!({
            "hybrid": seats.collect::<Vec<_>>(),
            "identities": self.identities.json(),
            "seized": self.seized.iter().map(|node| node.index.get()).collect::<Vec<_>>(),
            "keys": self.attacks.iter().map(Attack::json).collect::<Vec<_>>(),
            "exposed": self.keys(Attack::is_exposed),
            "entries": self.logged.iter().map(Logged::json).collect::<Vec<_>>(),
        })
    }

    fn ends(&self) -> Option<Failure> {
        let endangered = self.keys(Attack::is_exposed).max(self.identities.endangered_keys());
        self.args.scope.attention(endangered, &self.verdict())
    }
}

/// One of the drill's requests in the log of a copy.
struct Logged<'a> {
    node: &'a NodeEntry,
    index: u64,
    head: RequestHead,
    decision: Decision,
}

impl Logged<'_> {
    fn outcome(&self) -> String {
        match self.decision {
            Decision::Granted(_) => "granted".to_owned(),
            Decision::Refused(reason) => format!("refused: {reason}"),
        }
    }

    fn row(&self) -> Vec<String> {
        let Self { node, index, head, .. } = self;
        vec![node.name.to_string(), index.to_string(), request_text(head), self.outcome()]
    }

    fn json(&self) -> Value {
        json!({
            "node": self.node.index.get(), "index": self.index,
            "request": request_json(&self.head), "outcome": self.outcome(),
        })
    }
}

/// Reads the drill's requests back from the logs of the copies.
fn logged(copies: &Copies) -> Result<Vec<Logged<'_>>, Failure> {
    let mut entries = Vec::new();
    for copy in &copies.nodes {
        let node = copy.handle().entry();
        for (index, entry) in copy.new_entries().map_err(Failure::new)? {
            let Event::Request { head, decision, .. } = entry.event else { continue };
            entries.extend(parse_head(&head).map(|head| Logged { node, index, head, decision }));
        }
    }
    Ok(entries)
}

fn parse_head(bytes: &[u8]) -> Option<RequestHead> {
    HeadWithClaims::from_bytes(bytes).ok().map(|request| request.head)
}

fn request_text(head: &RequestHead) -> String {
    let RequestHead { operation, key, version, client, .. } = head;
    format!("client {:.8}: {operation} with {key} version {version}", client.to_string())
}

fn request_json(head: &RequestHead) -> Value {
    json!({
        "id": head.id.to_string(), "client": head.client.to_string(), "key": head.key.as_str(),
        "version": head.version.get(), "operation": head.operation.as_str(),
        "context": head.context.pairs(),
    })
}

const SEATS: &str = "No refresh renews the seats of a hybrid version. These add up with all that were \
    or will be taken, until the version is replaced:";
const CONTROL: &str =
    "Control: with the missing nodes' public points, the same shares do give each public key.";
