//! Formats backup orders, custodians and versions as text and JSON.

use crate::{
    io::output::{count, wrapped},
    render,
};
use quorate_client::backup::{
    BackupOrder, Coverage, CustodianCard, Generation, Pattern, Proposal, ShortVersion, VersionId,
    custodian::short_key,
};
use quorate_crypto::PublicKey;
use quorate_types::Cluster;
use serde_json::{Value, json};
use std::{collections::BTreeSet, fmt::Display};

/// The most items that a line of text names. JSON has them all.
const SHOWN: usize = 20;

/// A line with a label, aligned like those of other orders.
pub(crate) fn field(label: &str, value: impl Display) -> String {
    format!("  {label:<14}{value}")
}

/// A field whose sentences are wrapped to fit 80 columns.
fn paragraph(label: &str, text: &str) -> String {
    let indent = field("", "");
    field(label, wrapped(text, 80 - indent.len()).join(&format!("\n{indent}")))
}

/// The lines that a signer reads. `replaces` is the order in force.
pub(crate) fn order(
    proposal: &Proposal,
    replaces: Option<&BackupOrder>,
    cluster: &Cluster,
) -> Vec<String> {
    let (decree, order) = (proposal.decree(), proposal.order());
    let mut lines = match &order.generation {
        Some(generation) => dealing(order, generation),
        None => vec![
            "end backups".to_owned(),
            paragraph(
                "remains",
                "custodians keep what they were dealt, until they destroy their seeds",
            ),
        ],
    };
    if let Some((before, generation)) = replaces.and_then(|o| Some((o, o.generation.as_ref()?))) {
        let keys = coverage(&before.coverage);
        lines.push(field("replaces", format!("{keys} to generation {}", generation.number())));
    }
    let name = match decree.fingerprint == *cluster.fingerprint() {
        true => cluster.roster().cluster.as_str(),
        false => "ANOTHER ONE",
    };
    lines.push(field("cluster", format!("{name}, roster version {}", decree.roster_version)));
    lines.push(field("expires", render::time(decree.expires_at)));
    lines.push(field("hash", proposal.hash()));
    lines
}

fn dealing(order: &BackupOrder, generation: &Generation) -> Vec<String> {
    let k = generation.threshold().get();
    let mut lines = vec![format!("back up to {}", title(generation))];
    lines.extend(generation.custodians().iter().map(|card| field("custodian", custodian(card))));
    lines.push(field("keys", coverage(&order.coverage)));
    lines.push(field("seeds due", render::time(generation.ends_at())));
    lines.push(paragraph(
        "AT STAKE",
        &format!(
            "any {k} of these custodians who have the files have these keys. They need no order \
             and no node, and leave no entry in any log"
        ),
    ));
    if order.danger_concentrated {
        lines.push(field("DANGER", format!("one jurisdiction may have {k} custodians")));
    }
    if order.acknowledge_fragile {
        lines.push(field("fragile", "losing one jurisdiction may put the backup out of reach"));
    }
    lines
}

pub(crate) fn order_json(proposal: &Proposal) -> Value {
    let (decree, order) = (proposal.decree(), proposal.order());
    json!({
        "hash": proposal.hash().to_string(),
        "fingerprint": decree.fingerprint.to_string(),
        "roster_version": decree.roster_version,
        "expires_at": decree.expires_at.0,
        "generation": order.generation.as_ref().map(generation_json),
        "keys": patterns(&order.coverage),
        "danger_concentrated": order.danger_concentrated,
        "acknowledge_fragile": order.acknowledge_fragile,
    })
}

/// `generation 1: 2 of 3 custodians`.
pub(super) fn title(generation: &Generation) -> String {
    let (k, r) = (generation.threshold().get(), generation.custodians().len());
    format!("generation {}: {k} of {r} custodians", generation.number())
}

pub(super) fn generation_json(generation: &Generation) -> Value {
    json!({
        "number": generation.number(),
        "threshold": generation.threshold().get(),
        "due_at": generation.ends_at().0,
        "custodians": generation.custodians().iter().map(custodian_json).collect::<Vec<_>>(),
    })
}

/// `carol (CH), seed 3f…`.
pub(crate) fn custodian(card: &CustodianCard) -> String {
    let (name, place) = (&card.body().name, &card.body().jurisdiction);
    format!("{name} ({place}), seed {}", short_key(card.author()))
}

pub(crate) fn custodian_json(card: &CustodianCard) -> Value {
    json!({
        "name": card.body().name.as_str(),
        "jurisdiction": card.body().jurisdiction.as_str(),
        "key": card.author().to_string(),
    })
}

/// Names every pattern, since a signer must see them all.
pub(super) fn coverage(coverage: &Coverage) -> String {
    match coverage.patterns().contains(&Pattern::All) {
        true => "all keys, present and future".to_owned(),
        false => patterns(coverage).join(", "),
    }
}

pub(super) fn patterns(coverage: &Coverage) -> Vec<String> {
    coverage.patterns().iter().map(ToString::to_string).collect()
}

/// `payroll@2`.
pub(crate) fn version((key, version): &VersionId) -> String {
    format!("{key}@{}", version.get())
}

/// Names the versions that a generation cannot restore, each with what it lacks.
pub(crate) fn short(versions: &[ShortVersion]) -> String {
    let describe = |short: &ShortVersion| match short.needed {
        Some(t) => format!("{} ({} of {t} dealers)", version(&short.id), short.dealers),
        None => format!("{} (no record)", version(&short.id)),
    };
    let names: Vec<String> = versions.iter().map(describe).collect();
    format!("{}: {}", count(names.len(), "version", "versions"), some(&names))
}

pub(crate) fn short_json(versions: &[ShortVersion]) -> Value {
    let describe = |short: &ShortVersion| {
        let name = version(&short.id);
        json!({ "version": name, "dealers": short.dealers, "needed": short.needed })
    };
    versions.iter().map(describe).collect()
}

/// Names nodes by their identities, which may be of earlier rosters.
pub(crate) fn dealers(cluster: &Cluster, identities: &BTreeSet<PublicKey>) -> Vec<String> {
    let name = |key| cluster.entry_of(key).map_or_else(|| short_key(key), |n| n.name.to_string());
    identities.iter().map(name).collect()
}

/// Joins the first items of a list, and counts the others.
pub(crate) fn some(items: &[String]) -> String {
    match items.split_at_checked(SHOWN) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => items.join(", "),
    }
}
