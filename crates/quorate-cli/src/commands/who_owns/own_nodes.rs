//! Says whether a key can be used without one of its owner's nodes, and since when it cannot.
//!
//! Each version is judged by its committees, not by the rule: a reshare keeps the public key, so
//! whoever once had enough shares has the version for good. No epoch names a move that never finished,
//! so the own members sign which orders they hold: only one of them can have dealt for it.

use crate::{
    io::output::joined,
    render::{self, version_title},
};
use futures_util::future::join_all;
use quorate_client::{Client, Key, Operator, board::OwnerRule};
use quorate_types::{
    Action, Format, Hash, KeyName, Member, NodeIndex, Roster, VerifiedOrder,
    history::Topic,
    owner::OwnNodes,
    uses::{MAX_PAGE, PAGE_BYTES},
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The owner's rule, and what it has done for each version of a key.
pub(super) struct Dependence {
    rule: OwnerRule,
    versions: Vec<(u32, Since)>,
    /// The own members that have not signed which of the key's orders they hold.
    unheard: BTreeSet<NodeIndex>,
}

/// The time since which a version has needed an own node, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Since {
    /// Outside nodes alone can use it today.
    Never,
    /// This epoch. Before it, outside nodes had enough shares, or were ordered to get them.
    Epoch(u64),
    /// This epoch at least. The orders before it could not be read.
    Unread(u64),
    /// Its creation, unless a coordinator hides a move that never finished.
    Unconfirmed,
    Creation,
}

impl Dependence {
    /// Returns `None` if no rule is known.
    pub(super) async fn read(client: &Client, versions: &[Key]) -> Option<Self> {
        let rule = client.owner_rule_among(&|_| true).await?;
        let name = versions.first()?.name();
        let topics = [Topic::Key(name.clone())];
        let mut orders = match Operator::from_client(client) {
            Ok(reader) => reader.history(&topics).await.unwrap_or_default(),
            Err(_) => Vec::new(),
        };
        let members = versions.iter().flat_map(|key| key.public().committee.members());
        let own: BTreeMap<_, _> = (members.filter(|member| rule.nodes.contains(&member.identity)))
            .map(|member| (member.identity, *member))
            .collect();
        let lists: Vec<_> = own.values().map(|own| held_by(client, &rule, own, name)).collect();
        let mut unheard = BTreeSet::new();
        for (member, listed) in own.values().zip(join_all(lists).await) {
            let is_heard = listed.as_ref().is_some_and(|list| reaches_all(list, versions));
            unheard.extend((!is_heard).then_some(member.index));
            orders.extend(listed.into_iter().flatten());
        }
        orders.retain(|order| order.order().action.key() == Some(name));
        let orders: BTreeMap<Hash, VerifiedOrder> =
            orders.into_iter().map(|order| (order.hash(), order)).collect();
        let judge = |key: &Key| {
            let is_heard = key.public().committee.indices().all(|node| !unheard.contains(&node));
            let most = if is_heard { Since::Creation } else { Since::Unconfirmed };
            (key.version().get(), since(&rule.nodes, key, &orders).min(most))
        };
        let versions = versions.iter().map(judge).collect();
        Some(Self { rule, versions, unheard })
    }

    /// Returns the plain answer. `has_ways_around` announces the lines that follow it.
    pub(super) fn headline(&self, name: &str, has_ways_around: bool) -> String {
        let end = if has_ways_around { ", except in these ways:" } else { "." };
        let needs = format!("Nobody can use {name} without a node of yours");
        match self.versions.iter().map(|(_, since)| *since).min() {
            Some(Since::Creation) => format!("{needs}, since its creation{end}"),
            Some(Since::Epoch(_) | Since::Unread(_) | Since::Unconfirmed) => {
                format!("{needs} today, except in these ways:")
            }
            _ => format!("Outside nodes together can use {name} without a node of yours."),
        }
    }

    /// Returns a line for each version that has not always needed an own node.
    pub(super) fn exceptions(&self, name: &str, roster: &Roster) -> Vec<String> {
        let (t, unheard) = (self.rule.nodes.threshold(), render::nodes(roster, &self.unheard));
        let lines = self.versions.iter().filter_map(|(version, since)| {
            let title = version_title(name, *version);
            Some(match since {
                Since::Creation => return None,
                Since::Never => format!(
                    "OUTSIDE     they have enough shares of {title}: quorate share reshare {name} \
                     --threshold {t}; a hybrid version must be rotated and re-encrypted"
                ),
                Since::Epoch(epoch) => format!(
                    "THE PAST    {title} has needed your nodes since epoch {epoch}; before that, \
                     providers could have kept it"
                ),
                Since::Unread(epoch) => format!(
                    "THE PAST    {title} has needed your nodes since epoch {epoch}; its moves \
                     before that could not be read"
                ),
                Since::Unconfirmed => format!(
                    "THE PAST    no known move has given {title} to outside nodes; but {unheard} \
                     did not sign a whole list of moves, so an unfinished one may be hidden"
                ),
            })
        });
        lines.collect()
    }

    /// Names the own nodes, and those that have not confirmed the rule.
    pub(super) fn node_lines(&self, roster: &Roster) -> Vec<String> {
        let own = render::nodes(roster, &self.rule.nodes.own(roster));
        let mut lines = vec![format!(
            "Your nodes are {own}. A provider that hosts a client or a gateway can use its grants."
        )];
        lines.extend(render::owner::unconfirmed(&self.rule, roster));
        lines
    }

    pub(super) fn json(&self, roster: &Roster) -> Value {
        let versions = self.versions.iter().map(|(version, since)| {
            let (word, epoch) = match since {
                Since::Never => ("never", None),
                Since::Epoch(epoch) => ("epoch", Some(epoch)),
                Since::Unread(epoch) => ("unread", Some(epoch)),
                Since::Unconfirmed => ("unconfirmed", None),
                Since::Creation => ("creation", None),
            };
            json!({ "version": version, "since": word, "epoch": epoch })
        });
        let versions = json!({ "versions": versions.collect::<Value>() });
        joined([render::owner::json(&self.rule, roster), versions])
    }
}

/// Returns the orders that a member has signed a list of. One that has just been silent is not asked.
async fn held_by(
    client: &Client,
    rule: &OwnerRule,
    member: &Member,
    key: &KeyName,
) -> Option<Vec<VerifiedOrder>> {
    let has_answered = rule.enforced_by.iter().chain(&rule.lacking).any(|n| *n == member.index);
    if !has_answered || !client.cluster().names(member.index, &member.identity) {
        return None;
    }
    client.committee_orders(member, key).await.ok()
}

/// Returns whether a node's list is whole, or goes back to each version's current order, before which
/// [`is_unbroken`] vouches for the chain.
fn reaches_all(list: &[VerifiedOrder], versions: &[Key]) -> bool {
    let bytes: usize = list.iter().map(|order| order.signed().to_bytes().len()).sum();
    let is_listed = |order: &VerifiedOrder| {
        !matches!(order.order().action, Action::RotateKey(_))
            && list.iter().any(|listed| listed.hash() == order.hash())
    };
    (list.len() < MAX_PAGE && bytes < PAGE_BYTES)
        || versions.iter().all(|key| is_listed(key.epoch().order()))
}

fn since(own: &OwnNodes, key: &Key, orders: &BTreeMap<Hash, VerifiedOrder>) -> Since {
    let (public, birth) = (key.public(), key.verified().public());
    if !own.are_needed_by(&public.committee) {
        return Since::Never;
    }
    // One dealing is enough, so a move counts even if it has never finished.
    let moves = orders.values().filter_map(VerifiedOrder::reshare);
    let moves =
        moves.filter(|to| to.version == public.version && to.public_key == *public.public_key());
    let (safe, open): (Vec<_>, Vec<_>) = moves.partition(|to| own.are_needed_by(&to.committee));
    let born_open = (!own.are_needed_by(&birth.committee)).then_some(birth.epoch.number);
    let current = public.epoch.number;
    match (open.iter().map(|to| to.first_number).chain(born_open).max(), is_unbroken(key, orders)) {
        (None, true) => Since::Creation,
        (None, false) => Since::Unread(current),
        (Some(_), false) => Since::Epoch(current),
        (Some(last), true) => {
            let later = safe.iter().map(|to| to.first_number).filter(|first| *first > last);
            Since::Epoch(later.fold(current, u64::min))
        }
    }
}

/// Returns whether each order from the version's birth to its current epoch is known. They name each
/// other by hash, so nobody can withhold one of those unnoticed.
fn is_unbroken(key: &Key, orders: &BTreeMap<Hash, VerifiedOrder>) -> bool {
    let birth = key.verified().order();
    // The order of a schedule stands in a chain of its own.
    let is_scheduled = matches!(birth.order().action, Action::RotateKey(_));
    let mut chain = std::iter::successors(Some(key.epoch().order()), |order| {
        orders.get(&order.order().predecessor)
    });
    // Every key has an order, so an empty list is one that could not be read.
    !orders.is_empty()
        && chain.any(|order| {
            order.hash() == birth.hash()
                || (is_scheduled && order.terms().is_some_and(|terms| terms.newest < key.version()))
        })
}
