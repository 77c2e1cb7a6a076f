//! Creates the first roster, and the homes that belong on this machine.

use super::{
    ClusterInit, first_file,
    layout::{cast, free_ports, trial_kek},
};
use crate::{
    commands::{cluster::newcomer, party::paper::Page},
    error::Failure,
    io::{
        output::{Render, joined},
        text_file,
    },
    ordering::compose,
    render,
    time::now,
    timing,
};
use quorate_board::{Notice, Posting, SignedPosting, posting, refresh};
use quorate_client::{
    admin::{
        Finding,
        internal::{self, Known, findings},
    },
    home::{Home, NewHome, Role},
    ssh_agent::SshAgent,
};
use quorate_coordinator::init::{Init as CoordinatorInit, init as init_coordinator};
use quorate_crypto::{IdentityKey, MAX_COMMITTEE, hash::Label};
use quorate_node::init::{InitOptions, init as init_node};
use quorate_types::{
    Action, Cluster, CoordinatorCard, CoordinatorEntry, Endpoint, Format, Hash, Jurisdiction,
    Millis, NodeCard, NodeEntry, NodeIndex, OperatorEntry, PartyName, ProviderName, Roster,
    RosterChain, Signed, SignedOrder, SignedRoster,
    armor::{self, Title},
    roster::fingerprint,
};
use rand::Rng;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
};

/// The parties of a new cluster, before its roster exists.
pub(super) struct Founding {
    pub(super) nodes: Vec<NodeEntry>,
    pub(super) coordinators: Vec<CoordinatorEntry>,
    /// Each operator, with its private key if this command has it.
    pub(super) operators: Vec<(OperatorEntry, Option<IdentityKey>)>,
    pub(super) client: Option<(PartyName, IdentityKey)>,
}

/// Creates the roster, the local homes and the first orders.
///
/// # Errors
/// Fails if files are in the way or invalid. Files already created are left for inspection.
pub(crate) fn run(args: &ClusterInit) -> Result<InitReport, Failure> {
    let args = &with_roster_file(args);
    // Checked first, so that this mistake leaves no homes behind.
    args.roster_out.as_deref().map_or(Ok(()), refuse_to_replace)?;
    let founding = match args.local {
        Some(n) => found_local(args, n)?,
        None => found_from_files(args)?,
    };
    let cluster = roster(args, &founding)?;
    write_homes(args, &founding, &cluster)?;
    write_public(args, &founding, &cluster)?;
    // Without signed orders for the nodes, the refresh rule has to come with the first `apply`.
    let has_rule = args.local.is_some() || args.orders_out.is_some() && args.operator.is_empty();
    let clients = founding.client.iter().map(|(name, key)| (name, key.public()));
    let first_file = (!has_rule)
        .then(|| first_file::write(&args.dir, cluster.fingerprint(), args.threshold, clients))
        .transpose()?;
    let elsewhere = founding.operators.iter().filter(|(_, key)| key.is_none());
    Ok(InitReport {
        args: args.clone(),
        cluster,
        elsewhere: elsewhere.map(|(operator, _)| operator.plain_name()).collect(),
        has_client: founding.client.is_some(),
        first_file,
        backup: None,
    })
}

/// Sets a default for `--roster-out` if operators on other machines need the roster to complete
/// their homes.
fn with_roster_file(args: &ClusterInit) -> ClusterInit {
    let mut args = args.clone();
    if !args.operator.is_empty() && args.roster_out.is_none() {
        args.roster_out = Some(args.dir.join("roster.json"));
    }
    args
}

/// Refuses to overwrite a file. It could be another cluster's roster, which new parties need to
/// join.
///
/// # Errors
/// Fails if the file has content, naming the cluster if it is a roster.
pub(super) fn refuse_to_replace(path: &Path) -> Result<(), Failure> {
    // Devices and empty files, as from `mktemp`, have nothing to lose.
    if !path.metadata().is_ok_and(|found| found.is_file() && found.len() > 0) {
        return Ok(());
    }
    // The file is refused in any case. Parsing it only improves the message.
    let cluster = text_file::read_armored::<RosterChain>(Title::ROSTER, path).ok();
    let cluster = cluster.and_then(|chain| Cluster::from_genesis(&chain.0).ok());
    let content = match cluster {
        Some(cluster) => {
            format!(
                "the roster of cluster {} ({})",
                cluster.roster().cluster,
                cluster.fingerprint()
            )
        }
        None => "something else".to_owned(),
    };
    Err(Failure::usage(format!(
        "{} holds {content} and is not replaced: name another file with --roster-out",
        path.display()
    )))
}

fn found_local(args: &ClusterInit, n: u16) -> Result<Founding, Failure> {
    if !(2..=128).contains(&n) {
        return Err(Failure::usage("--local takes 2 to 128 nodes"));
    }
    let count = args.coordinators.unwrap_or(COORDINATORS);
    // One call picks all ports, so that no two parties get the same one.
    let ports = free_ports(usize::from(n) + usize::from(count))?;
    let (node_ports, coordinator_ports) = ports.split_at(usize::from(n));
    // Create a home with fresh keys for every server.
    let nodes = (1..=n)
        .zip(node_ports)
        .map(|(index, port)| local_node(&args.dir, index, *port))
        .collect::<Result<_, Failure>>()?;
    let coordinators = (1..=count)
        .zip(coordinator_ports)
        .map(|(index, port)| local_coordinator(&args.dir, index, *port))
        .collect::<Result<_, Failure>>()?;
    // Only the first operator's name can be chosen; the others are numbered.
    let operators = (1..=args.operators.unwrap_or(1))
        .map(|i| match i {
            1 => new_operator(&args.operator_name),
            i => new_operator(&format!("operator-{i}")),
        })
        .collect::<Result<_, Failure>>()?;
    let client = Some((party(&args.client_name)?, new_key()));
    Ok(Founding { nodes, coordinators, operators, client })
}

/// Default number of coordinators in a local cluster: one may fail.
const COORDINATORS: u16 = 2;

/// Creates the home `coordinator`, or `coordinator-N` from the second on.
fn local_coordinator(dir: &Path, index: u16, port: u16) -> Result<CoordinatorEntry, Failure> {
    let name = match index {
        1 => party("coordinator")?,
        index => party(&format!("coordinator-{index}"))?,
    };
    let home = dir.join(name.as_str());
    let init = CoordinatorInit { name, endpoint: endpoint(port)?, listen: loopback(port) };
    let card = init_coordinator(&home, &init).map_err(|e| Failure::io(home.display(), &e))?;
    Ok(card.entry)
}

fn local_node(dir: &Path, index: u16, port: u16) -> Result<NodeEntry, Failure> {
    // Local nodes get invented providers and jurisdictions.
    let (provider, jurisdiction) = cast(usize::from(index) - 1);
    let name = party(&format!("node-{index}"))?;
    let place = Jurisdiction::new(jurisdiction).map_err(Failure::new)?;
    let options = InitOptions {
        index: NodeIndex::new(index).map_err(Failure::new)?,
        listen: Some(loopback(port)),
        ..InitOptions::new(
            dir.join(name.as_str()),
            name,
            endpoint(port)?,
            ProviderName::new(provider).map_err(Failure::new)?,
            place.clone(),
            place,
            trial_kek(),
        )
    };
    Ok(init_node(&options).map_err(Failure::new)?.entry)
}

fn found_from_files(args: &ClusterInit) -> Result<Founding, Failure> {
    if args.coordinator_file.is_empty() {
        return Err(Failure::usage("add --coordinator-file FILE too: a cluster needs one"));
    }
    // The servers have made their own keys. Their cards carry the public halves.
    let mut nodes = Vec::new();
    for path in &args.node_file {
        let card: NodeCard = text_file::read_armored(Title::NODE, path)?;
        nodes.push(card.entry);
    }
    number(&mut nodes)?;
    let mut coordinators = Vec::new();
    for path in &args.coordinator_file {
        let card: CoordinatorCard = text_file::read_armored(Title::COORDINATOR, path)?;
        coordinators.push(card.entry);
    }
    // Without an operator's private key we cannot sign the order that registers a client.
    if !args.operator.is_empty() {
        let parsed = args.operator.iter().map(|text| given_operator(text));
        let operators = parsed.collect::<Result<_, _>>()?;
        return Ok(Founding { nodes, coordinators, operators, client: None });
    }
    // Otherwise create one operator and one client here.
    let operators = vec![new_operator(&args.operator_name)?];
    let client = Some((party(&args.client_name)?, new_key()));
    Ok(Founding { nodes, coordinators, operators, client })
}

/// Keeps the indices on the nodes' cards if they are distinct; otherwise numbers the nodes in the
/// given order.
pub(super) fn number(nodes: &mut [NodeEntry]) -> Result<(), Failure> {
    let wishes: BTreeSet<NodeIndex> = nodes.iter().map(|n| n.index).collect();
    if wishes.len() != nodes.len() {
        for (at, node) in nodes.iter_mut().enumerate() {
            let index = u16::try_from(at + 1).map_err(Failure::new)?;
            node.index = NodeIndex::new(index).map_err(Failure::new)?;
        }
    }
    // A roster is valid only with its nodes in ascending order.
    nodes.sort_by_key(|n| n.index);
    Ok(())
}

fn given_operator(text: &str) -> Result<(OperatorEntry, Option<IdentityKey>), Failure> {
    Ok((newcomer::read(text)?.entry().clone(), None))
}

fn new_operator(name: &str) -> Result<(OperatorEntry, Option<IdentityKey>), Failure> {
    let key = new_key();
    Ok((OperatorEntry { name: party(name)?, key: key.public() }, Some(key)))
}

pub(super) fn roster(args: &ClusterInit, founding: &Founding) -> Result<Cluster, Failure> {
    // The nonce gives every cluster a different fingerprint, even with the same parties.
    let mut nonce = [0; 32];
    rand::rng().fill_bytes(&mut nonce);
    let nonce = quorate_types::authority::seal::founding_nonce(nonce);
    let k = u16::try_from(founding.operators.len()).map_err(Failure::usage)?;
    let roster = Roster {
        cluster: party(&args.name)?,
        version: 1,
        previous: Hash::default(),
        nonce,
        written_at: now(),
        nodes: founding.nodes.clone(),
        coordinators: founding.coordinators.clone(),
        operators: founding.operators.iter().map(|(o, _)| o.clone()).collect(),
        quorum: args.quorum.unwrap_or(k / 2 + 1),
    };
    roster.check().map_err(Failure::usage)?;
    // Without this check, an invalid threshold would surface only when the first key is created.
    let largest: Vec<u16> =
        roster.nodes.iter().take(MAX_COMMITTEE).map(|node| node.index.get()).collect();
    internal::committee(&roster, &largest, args.threshold)?;
    let body = roster.to_bytes();
    // Signatures bind the fingerprint, which is therefore computed from the unsigned body.
    let pinned = fingerprint(&body);
    let mut signed = Signed::unsigned(body);
    for key in local_operator_keys(founding) {
        SshAgent::from_env().sign_as(key, &roster, &mut signed, Label::SIG_ROSTER, &pinned)?;
    }
    // Verify the result as every party will when it loads the roster.
    Cluster::verify(&pinned, &[SignedRoster(signed)]).map_err(Failure::new)
}

fn write_homes(args: &ClusterInit, founding: &Founding, cluster: &Cluster) -> Result<(), Failure> {
    for (at, key) in local_operator_keys(founding).enumerate() {
        let dir = args.dir.join(format!("operator-{}", at + 1));
        create_home(cluster, dir, Role::Operator, key, Some(args.threshold))?;
    }
    if let Some((_, key)) = &founding.client {
        create_home(cluster, args.dir.join("client"), Role::Client, key, None)?;
    }
    Ok(())
}

fn create_home(
    cluster: &Cluster,
    dir: PathBuf,
    role: Role,
    identity: &IdentityKey,
    threshold: Option<u16>,
) -> Result<Home, Failure> {
    let new =
        NewHome { role, cluster, identity, passphrase: None, threshold, coordinators: Vec::new() };
    Home::create(dir, &new).map_err(Failure::new)
}

/// Writes the roster and the first orders to every place that needs them.
fn write_public(args: &ClusterInit, founding: &Founding, cluster: &Cluster) -> Result<(), Failure> {
    let mut roster_files: Vec<PathBuf> = args.roster_out.iter().cloned().collect();
    let mut order_dirs: Vec<PathBuf> = args.orders_out.iter().cloned().collect();
    // The homes of a local cluster are on this machine, so deliver to them directly.
    if args.local.is_some() {
        for node in &founding.nodes {
            let home = args.dir.join(node.name.as_str());
            roster_files.push(home.join("roster.json"));
            order_dirs.push(home.join("orders"));
        }
        let homes = founding.coordinators.iter().map(|c| args.dir.join(c.name.as_str()));
        roster_files.extend(homes.map(|home| home.join("roster.json")));
    }
    // Orders go first: a waiting node starts as soon as the roster appears, and then expects them.
    let order = first_order(founding, cluster)?;
    let rule = refresh_rule(founding, cluster).filter(|_| !args.is_scratch);
    for dir in order_dirs {
        std::fs::create_dir_all(&dir).map_err(|e| Failure::io(dir.display(), &e))?;
        if let Some(order) = &order {
            text_file::write(&dir.join("001-add-client.json"), order)?;
        }
        if let Some(rule) = &rule {
            text_file::write(&dir.join("002-refresh-rule.json"), rule)?;
        }
    }
    if let Some(dir) = args.roster_out.as_deref().and_then(Path::parent) {
        std::fs::create_dir_all(dir).map_err(|e| Failure::io(dir.display(), &e))?;
    }
    let text = RosterChain(cluster.chain().to_vec()).to_text();
    roster_files.iter().try_for_each(|path| text_file::write(path, &text))
}

/// The order that registers the first client, if this command created one.
fn first_order(founding: &Founding, cluster: &Cluster) -> Result<Option<String>, Failure> {
    let Some((name, key)) = &founding.client else { return Ok(None) };
    let action = Action::AddClient { name: name.clone(), client: key.public() };
    let rng = &mut rand::rng();
    // The first order of a chain has the zero hash as its predecessor.
    let order =
        compose::order(cluster, action, Hash::default(), now(), timing::FIRST_ORDERS_DAYS, rng)?;
    let mut signed = SignedOrder(Signed::unsigned(order.to_bytes()));
    for key in local_operator_keys(founding) {
        signed.0.sign(key, Label::SIG_ORDER, cluster.fingerprint());
    }
    Ok(Some(armor::write(Title::ORDER, &signed)))
}

/// The rule that refreshes all shares, if the operators' keys are here to sign it.
fn refresh_rule(founding: &Founding, cluster: &Cluster) -> Option<String> {
    local_operator_keys(founding).next()?;
    let rule = Notice::RefreshRule(refresh::Rule { every: first_file::REFRESH_DAYS * 86_400 });
    let life = timing::FIRST_ORDERS_DAYS * Millis::DAY;
    let mut signed = SignedPosting::unsigned(&Posting::new(cluster, now(), life, rule));
    for key in local_operator_keys(founding) {
        signed.0.sign(key, Label::SIG_POSTING, cluster.fingerprint());
    }
    Some(armor::write(posting::TITLE, &signed))
}

fn local_operator_keys(founding: &Founding) -> impl Iterator<Item = &IdentityKey> {
    founding.operators.iter().filter_map(|(_, key)| key.as_ref())
}

pub(crate) struct InitReport {
    args: ClusterInit,
    cluster: Cluster,
    /// The operators whose private keys are elsewhere, and who must complete their own homes.
    elsewhere: Vec<PartyName>,
    has_client: bool,
    /// The cluster's first `cluster.toml`, unless the nodes get a signed refresh rule.
    first_file: Option<PathBuf>,
    /// The page with the only operator's key.
    pub(super) backup: Option<Page>,
}

impl Render for InitReport {
    fn text(&self) -> String {
        let (args, cluster, roster) = (&self.args, &self.cluster, self.cluster.roster());
        let mut lines =
            vec![format!("Cluster {} of {} nodes:", roster.cluster, roster.nodes.len())];
        lines.extend(roster.nodes.iter().map(|n| {
            format!("  {:<3} {} at {}", n.index.get(), render::node(roster, n.index), n.endpoint)
        }));
        lines.push(format!("fingerprint {}", cluster.fingerprint()));
        let dir = args.dir.display();
        // The next steps depend on whether the servers already have their roster.
        if args.local.is_some() {
            lines.push("Start each in a terminal or service of its own:".into());
            lines.extend(
                roster.nodes.iter().map(|n| format!("  quorate-node run --home {dir}/{}", n.name)),
            );
            lines.extend(
                (roster.coordinators.iter())
                    .map(|c| format!("  quorate-coordinator run --home {dir}/{}", c.name)),
            );
            lines.push("Then:".into());
        } else {
            let file =
                args.roster_out.clone().unwrap_or_else(|| args.dir.join("operator-1/roster.json"));
            let file = file.display();
            lines.push(format!("Give {file} to every node and coordinator, start them, then:"));
            lines.extend(self.elsewhere.iter().map(|name| {
                format!("  quorate operator keygen --dir DIR --name {name} --roster {file}")
            }));
        }
        // Suggest first commands only for the homes that were created here.
        if self.elsewhere.len() < roster.operators.len() {
            let operator = |at: u16| format!("  quorate --home {dir}/operator-{at}");
            let whom = match self.has_client {
                true => format!("--client {}", args.client_name),
                false => "--no-client".to_owned(),
            };
            lines.push(format!("{} key create demo --purpose wrap {whom}", operator(1)));
            lines
                .extend((2..=roster.quorum).map(|at| format!("{} order approve ID", operator(at))));
        }
        if self.has_client {
            lines.push(format!("  quorate --home {dir}/client encrypt --key demo < in > out"));
        }
        lines.extend(self.first_file.as_deref().map(first_file::next_step));
        lines.extend(findings(Known::from_roster(roster)).iter().map(Finding::line));
        lines.extend(self.backup.as_ref().map(Page::text));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        joined([json(&self.cluster), json!({ "dir": self.args.dir.display().to_string() })])
    }
}

/// Describes a new cluster as JSON.
pub(super) fn json(cluster: &Cluster) -> Value {
    let roster = cluster.roster();
    json!({
        "cluster": roster.cluster.as_str(),
        "fingerprint": cluster.fingerprint().to_string(),
        "coordinators": roster.coordinators.iter().map(|c| json!({
            "name": c.name.as_str(), "endpoint": c.endpoint.as_str(),
        })).collect::<Vec<_>>(),
        "findings": findings(Known::from_roster(roster)).iter().map(Finding::json).collect::<Vec<_>>(),
        "nodes": roster.nodes.iter().map(|n| json!({
            "index": n.index.get(), "name": n.name.as_str(), "endpoint": n.endpoint.as_str(),
        })).collect::<Vec<_>>(),
    })
}

fn new_key() -> IdentityKey {
    IdentityKey::generate(&mut rand::rng())
}

fn party(name: &str) -> Result<PartyName, Failure> {
    PartyName::new(name).map_err(Failure::usage)
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn endpoint(port: u16) -> Result<Endpoint, Failure> {
    Endpoint::new(loopback(port).to_string()).map_err(Failure::new)
}
