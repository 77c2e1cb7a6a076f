//! `quorate cluster init CARDS` and `cluster sign`: the bundle of a cluster whose parties created
//! their own identities.

use super::{
    ClusterInit,
    cards::Cards,
    first_file,
    homes::{self, Founding},
};
use crate::{
    commands::party::keygen,
    context::Context,
    error::Failure,
    io::{
        output::{Render, joined},
        prompt::confirmed,
        text_file,
    },
    ordering::compose,
    render,
    time::now,
    timing,
};
use quorate_client::{
    Home, Role,
    admin::{
        Finding,
        internal::{Known, findings},
    },
    founding::OPERATOR_CARD,
    ssh_agent::SshAgent,
};
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_types::{
    Action, ClientCard, Cluster, ClusterBundle, Format, Hash, Order, Roster, RosterChain, Signed,
    SignedOrder,
    cluster_bundle::{self, founders_of},
    order::order_hash,
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// A folder with this file is a home.
pub(crate) const CONFIG: &str = "quorate.toml";

/// Creates and signs the bundle, completes this operator's home, and writes the cluster's file.
///
/// # Errors
/// Fails if cards do not fit together, and when the home has a cluster already.
pub(crate) fn init(cx: &Context, args: &ClusterInit) -> Result<NewBundle, Failure> {
    let file = args.roster_out.clone().unwrap_or_else(|| PathBuf::from(cluster_bundle::FILE));
    homes::refuse_to_replace(&file)?;
    let dir = cx.home_dir()?;
    if dir.join(CONFIG).exists() {
        return Err(Failure::usage(format!(
            "{} has a cluster already: make another key for a new one, with `quorate operator keygen`",
            dir.display()
        )));
    }
    let mut paths = args.cards.clone();
    // The founder's own card is in the home.
    paths.extend(Some(dir.join(OPERATOR_CARD)).filter(|card| card.exists()));
    let cards = Cards::read(&paths)?;
    let key = keygen::own_key(&dir, Role::Operator)?;
    // Otherwise the founder's signatures on the roster and the first orders would not count.
    if !cards.operators.iter().any(|operator| operator.key == key.public()) {
        return Err(Failure::usage(format!(
            "no operator's card matches the key in {}",
            dir.display()
        )));
    }

    // The cards give the first roster, and the orders that register the clients.
    let founding = founding(&cards, &key)?;
    let cluster = homes::roster(args, &founding)?;
    let orders = first_orders(&cards.clients, &cluster, &key)?;
    let bundle = ClusterBundle { rosters: RosterChain(cluster.chain().to_vec()), orders };
    text_file::write(&file, &bundle.to_text())?;
    complete(&dir, &cluster, Some(args.threshold))?;
    // The bundle may have gone to a device.
    let beside = file.parent().filter(|_| file.is_file() && !file.is_symlink()).unwrap_or(&dir);
    let clients = cards.clients.iter().map(|client| (&client.name, client.key));
    let first_file = first_file::write(beside, cluster.fingerprint(), args.threshold, clients)?;
    Ok(NewBundle { summary: content(&bundle, &cluster)?, cluster, file, first_file })
}

/// Adds this operator's signatures to a bundle, and completes the operator's home.
///
/// # Errors
/// Fails if the bundle does not name this operator, or the user declines.
pub(crate) fn sign(cx: &Context, file: &Path, yes: bool) -> Result<SignedBundle, Failure> {
    let bad = |error: &dyn std::fmt::Display| {
        Failure::verification(format!("{}: {error}", file.display()))
    };
    let mut bundle = ClusterBundle::from_text(&text_file::read(file)?).map_err(|e| bad(&e))?;
    // No fingerprint is pinned yet. The user establishes trust by comparing the one printed below.
    let cluster = Cluster::from_genesis(&bundle.rosters.0).map_err(|e| bad(&e))?;
    let dir = cx.home_dir()?;
    let key = keygen::own_key(&dir, Role::Operator)?;
    if !cluster.roster().is_operator(&key.public()) {
        return Err(Failure::usage("this home's key is no operator's of the cluster"));
    }
    let is_home = dir.join(CONFIG).exists();
    if is_home && cx.home()?.cluster().fingerprint() != cluster.fingerprint() {
        return Err(Failure::verification("this home belongs to another cluster than the bundle"));
    }
    eprintln!("{}", content(&bundle, &cluster)?.join("\n"));
    eprintln!("compare it with the operator who has made this bundle");
    if !yes && !confirmed("Sign this cluster? [y/N] ")? {
        return Err(Failure::new("not signed"));
    }
    let pinned = cluster.fingerprint();
    // The fingerprint covers only the roster's body, so another signature does not change it.
    let (agent, roster) = (SshAgent::from_env(), cluster.roster());
    agent.sign_as(&key, roster, &mut bundle.rosters.0[0].0, Label::SIG_ROSTER, pinned)?;
    for order in &mut bundle.orders {
        agent.sign_as(&key, roster, &mut order.0, Label::SIG_ORDER, pinned)?;
    }
    // Rebuilt so that the home and the count include the new signature.
    let cluster = Cluster::from_genesis(&bundle.rosters.0).map_err(|e| bad(&e))?;
    text_file::update(file, &bundle.to_text())?;
    if !is_home {
        complete(&dir, &cluster, None)?;
    }
    Ok(SignedBundle { cluster, file: file.to_owned() })
}

fn founding(cards: &Cards, key: &IdentityKey) -> Result<Founding, Failure> {
    let mut nodes = cards.nodes.clone();
    homes::number(&mut nodes)?;
    // Only the founder's private key is here. The others sign later, with `cluster sign`.
    let operators = cards
        .operators
        .iter()
        .map(|operator| {
            (operator.clone(), Some(key.clone()).filter(|key| key.public() == operator.key))
        })
        .collect();
    Ok(Founding { nodes, coordinators: cards.coordinators.clone(), operators, client: None })
}

pub(crate) fn complete(
    dir: &Path,
    cluster: &Cluster,
    threshold: Option<u16>,
) -> Result<(), Failure> {
    let home = Home::complete(dir, Role::Operator, cluster, threshold);
    home.map(drop).map_err(|e| Failure::from(quorate_client::Error::from(e)))
}

/// Creates the chain of orders that register the first clients.
fn first_orders(
    clients: &[ClientCard],
    cluster: &Cluster,
    key: &IdentityKey,
) -> Result<Vec<SignedOrder>, Failure> {
    let mut predecessor = Hash::default();
    let mut orders = Vec::new();
    for client in clients {
        let action = Action::AddClient { name: client.name.clone(), client: client.key };
        let life = timing::FIRST_ORDERS_DAYS;
        let order = compose::order(cluster, action, predecessor, now(), life, &mut rand::rng())?;
        let mut signed = Signed::unsigned(order.to_bytes());
        SshAgent::from_env().sign_as(
            key,
            cluster.roster(),
            &mut signed,
            Label::SIG_ORDER,
            cluster.fingerprint(),
        )?;
        // The hash excludes signatures, so the chain stays intact when other operators sign.
        predecessor = order_hash(cluster.fingerprint(), &signed.body);
        orders.push(SignedOrder(signed));
    }
    Ok(orders)
}

/// The numbers of present and required signatures on the first roster.
fn signatures(cluster: &Cluster) -> (usize, u16) {
    (founders_of(cluster).len(), cluster.roster().quorum)
}

/// Lists every party of a first roster with its key, and how many operators must sign.
pub(crate) fn summary(roster: &Roster) -> Vec<String> {
    let mut lines = vec![format!("CLUSTER {} of {} nodes:", roster.cluster, roster.nodes.len())];
    for n in &roster.nodes {
        lines.push(format!(
            "  node {:<3} {} at {}",
            n.index.get(),
            render::node(roster, n.index),
            n.endpoint
        ));
        lines.push(format!("           key {}", n.identity));
    }
    lines.extend(
        roster
            .coordinators
            .iter()
            .map(|c| format!("  {} at {}, key {}", c.name, c.endpoint, c.tls_key)),
    );
    lines.extend(roster.operators.iter().map(|o| {
        format!("  operator {}={}", o.plain_name(), crate::render::roster::operator_keys(o))
    }));
    lines.push(format!(
        "  {} of {} operators make an order",
        roster.quorum,
        roster.operators.len()
    ));
    lines
}

/// Describes everything that an operator approves by signing the bundle.
fn content(bundle: &ClusterBundle, cluster: &Cluster) -> Result<Vec<String>, Failure> {
    let roster = cluster.roster();
    let mut lines = summary(roster);
    // Then the orders that come with the roster.
    for signed in &bundle.orders {
        let order = Order::from_bytes(&signed.0.body).map_err(Failure::verification)?;
        lines.push(match &order.action {
            Action::AddClient { name, client } => format!("  client {name}={client}"),
            // `init` writes no other orders, but the file may have been edited. Show them in full.
            _ => render::order(&order, roster).0.join("\n"),
        });
    }
    // Last, the weak points of this roster, and the fingerprint that all parties will pin.
    lines.extend(findings(Known::from_roster(roster)).iter().map(Finding::line));
    lines.push(format!("fingerprint {}", cluster.fingerprint()));
    Ok(lines)
}

/// The next step: collect more signatures, or distribute the bundle.
fn next(cluster: &Cluster, file: &Path) -> String {
    let (signed, needed) = signatures(cluster);
    let file = file.display();
    match usize::from(needed).saturating_sub(signed) {
        0 => format!(
            "next: copy {file} to HOME/{} of each node, coordinator, operator and client",
            cluster_bundle::FILE
        ),
        more => format!("next: {more} more of the operators: quorate cluster sign {file}"),
    }
}

pub(crate) struct NewBundle {
    cluster: Cluster,
    file: PathBuf,
    /// The cluster's first `cluster.toml`.
    first_file: PathBuf,
    /// What the operator has signed.
    summary: Vec<String>,
}

impl Render for NewBundle {
    fn text(&self) -> String {
        let next = next(&self.cluster, &self.file);
        let (summary, later) = (self.summary.join("\n"), first_file::next_step(&self.first_file));
        format!("{summary}\nwritten to {}\n{next}\n{later}", self.file.display())
    }

    fn json(&self) -> Value {
        let (signed, needed) = signatures(&self.cluster);
        let file = self.file.display().to_string();
        let bundle = json!({
            "bundle": file, "signatures": signed, "needed": needed,
            "file": self.first_file.display().to_string(),
        });
        joined([homes::json(&self.cluster), bundle])
    }
}

pub(crate) struct SignedBundle {
    cluster: Cluster,
    file: PathBuf,
}

impl Render for SignedBundle {
    fn text(&self) -> String {
        let (signed, needed) = signatures(&self.cluster);
        format!("signed: {signed} of {needed}\n{}", next(&self.cluster, &self.file))
    }

    fn json(&self) -> Value {
        let (signed, needed) = signatures(&self.cluster);
        json!({ "signatures": signed, "needed": needed })
    }
}
