//! Matches the nodes' receipts of destruction with those who held each version.
//!
//! Every node of the roster signs a receipt, also one that never had a share. So holders go by their
//! identities: a replacement inherits an index, but its receipt says nothing about the old disk.

use super::{parties, times::time};
use crate::time::now;
use quorate_types::{
    Cluster, Committee, DestroyedReceipt, EpochPublic, Format, KeyCustody, KeyVersion, Member,
    Millis, NodeIndex, SetKeyState,
    version_deletion::{VersionDeletions, VersionReceipt, by_time, ranges},
};
use serde_json::{Value, json};

/// The verified receipts of today's nodes: for the whole key, and for single versions.
pub(crate) type Receipts = (Vec<DestroyedReceipt>, Vec<VersionReceipt>);

/// How far the destruction of a version has come.
pub(crate) struct Destruction {
    pub(crate) version: KeyVersion,
    /// Whether the members without a receipt are too few to use it.
    pub(crate) is_proven: bool,
    /// Whether enough of today's nodes to use it still owe their receipts.
    pub(crate) is_outstanding: bool,
    holders: Vec<Holder>,
}

struct Holder {
    member: Member,
    name: String,
    is_in_roster: bool,
    /// The time in its receipt.
    destroyed_at: Option<Millis>,
}

impl Destruction {
    /// Lists the deleted versions that are due or have a receipt, given their last epochs.
    pub(crate) fn list<'a>(
        cluster: &Cluster,
        state: &SetKeyState,
        (whole, single): &Receipts,
        epochs: impl Iterator<Item = &'a EpochPublic>,
    ) -> Vec<Self> {
        let listed = state.version_deletions();
        let of = |public: &EpochPublic| {
            let (version, committee) = (public.version, &public.committee);
            let ordered = state.deletion.iter().chain(listed.get(&version)).min()?;
            let signed = |node: NodeIndex| {
                let alone = single.iter().find(|r| r.node == node).and_then(|r| r.of(version));
                let with_all = whole.iter().find(|r| r.node == node).map(|r| r.destroyed.at);
                alone.map(|destroyed| destroyed.at).or(with_all)
            };
            let holder = |member: Member| {
                let is_in_roster = cluster.names(member.index, &member.identity);
                let entry = cluster.entry_of(&member.identity);
                let name = entry.map_or(format!("node {}", member.index), |n| n.name.to_string());
                let destroyed_at = signed(member.index).filter(|_| is_in_roster);
                Holder { member, name, is_in_roster, destroyed_at }
            };
            let holders: Vec<Holder> = holders([committee]).into_iter().map(holder).collect();
            let owes = |h: &&Holder| h.destroyed_at.is_none();
            let left =
                holders.iter().filter(owes).filter(|h| committee.members().contains(&h.member));
            let threshold = committee.threshold().as_usize();
            let is_outstanding = left.clone().filter(|h| h.is_in_roster).count() >= threshold;
            let is_proven = left.count() < threshold;
            let has_begun = *ordered <= now() || !holders.iter().all(|h| owes(&h));
            has_begun.then_some(Self { version, is_proven, is_outstanding, holders })
        };
        epochs.filter_map(of).collect()
    }

    /// Does [`Self::list`] for the versions in a key's custody.
    pub(crate) fn in_custody(custody: &KeyCustody, receipts: &Receipts) -> Vec<Self> {
        let epochs = custody.versions.iter().map(|(_, epoch)| epoch.public());
        let list = |state| Self::list(&custody.cluster, state, receipts, epochs);
        custody.state().map(list).unwrap_or_default()
    }

    /// Says who has signed a receipt, and who has not.
    pub(crate) fn sentence(&self) -> String {
        let names = |has_signed: bool| {
            let some = self.holders.iter().filter(|h| h.destroyed_at.is_some() == has_signed);
            let name = |h: &Holder| match h.is_in_roster {
                true => h.name.clone(),
                false => format!("{} (left the roster)", h.name),
            };
            Some(some.map(name).collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
        };
        let verdict = if self.is_proven { "destroyed" } else { "NOT PROVEN DESTROYED" };
        let signed = names(true).map(|names| format!("signed receipts of {names}"));
        let missing = names(false).map(|names| format!("NO RECEIPT from {names}"));
        format!("{verdict}: {}", Vec::from_iter(signed.into_iter().chain(missing)).join("; "))
    }

    pub(crate) fn json(&self) -> Value {
        let holders = self.holders.iter().map(|h| {
            json!({
                "node": h.member.index.get(), "identity": h.member.identity.to_string(),
                "name": h.name, "in_roster": h.is_in_roster,
                "destroyed_at": h.destroyed_at.map(|at| at.0),
            })
        });
        json!({
            "version": self.version.get(), "destroyed": self.is_proven,
            "holders": holders.collect::<Value>(),
        })
    }

    /// Returns whether the node that has this index today is one of the holders.
    pub(crate) fn is_held_by(&self, node: NodeIndex) -> bool {
        self.holders.iter().any(|h| h.is_in_roster && h.member.index == node)
    }
}

/// Returns the members of these committees, and everybody who was ever given one of their seats.
pub(super) fn holders<'a>(committees: impl IntoIterator<Item = &'a Committee>) -> Vec<Member> {
    let mut all = Vec::new();
    for committee in committees {
        let seated = committee.seating().into_iter().flat_map(|seating| seating.holders());
        all.extend(committee.members().iter().copied().chain(seated.map(|held| held.member)));
    }
    all.sort_by_key(|member| (member.index, member.identity));
    all.dedup();
    all
}

/// Describes a holder that nobody can ask for a receipt any more.
pub(super) fn departed_line(cluster: &Cluster, member: &Member, what: &str) -> String {
    let entry = cluster.entry_of(&member.identity);
    let name = entry.map_or(format!("node {}", member.index), |node| node.name.to_string());
    format!(
        "node        {name}: LEFT THE ROSTER, AND GAVE NO RECEIPT{what}: count its shares as \
         existing until its disk is erased"
    )
}

/// Says for each holder which versions it has destroyed and when, and what it still owes.
pub(crate) fn lines(cluster: &Cluster, versions: &[Destruction]) -> Vec<String> {
    let held = || versions.iter().flat_map(|d| d.holders.iter().map(|h| (d.version, h)));
    let mut members: Vec<Member> = held().map(|(_, holder)| holder.member).collect();
    members.sort_by_key(|member| (member.index, member.identity));
    members.dedup();
    let mut lines = Vec::new();
    for member in members {
        let own = || held().filter(|(_, holder)| holder.member == member);
        let done: VersionDeletions =
            own().filter_map(|(v, h)| Some((v, h.destroyed_at?))).collect();
        let owed: Vec<_> = own().map(|(v, _)| v).filter(|v| !done.contains_key(v)).collect();
        let what = format!(" FOR VERSION {}", ranges(&owed));
        if !cluster.names(member.index, &member.identity) {
            lines.push(departed_line(cluster, &member, &what));
            continue;
        }
        let name = parties::node(cluster.roster(), member.index);
        lines.extend(by_time(&done).into_iter().map(|(at, versions)| {
            format!(
                "node        {name}: has destroyed its shares of version {versions}, {} (signed receipt)",
                time(at)
            )
        }));
        if !owed.is_empty() {
            lines.push(format!(
                "node        {name}: NO RECEIPT{what} YET: it must run this release, its own wait \
                 must be over, and the other nodes must agree; bring silent nodes back, or confirm \
                 by scheduling the deletion again"
            ));
        }
    }
    lines
}

/// Returns the receipts as their nodes signed them, for an auditor.
pub(crate) fn signed_json(cluster: &Cluster, (whole, single): &Receipts) -> Value {
    let whole = whole.iter().map(|receipt| (receipt.node, receipt.to_bytes()));
    let single = single.iter().map(|receipt| (receipt.node, receipt.to_bytes()));
    let entry = |(node, bytes): (NodeIndex, Vec<u8>)| {
        let identity = cluster.roster().node(node).map(|entry| entry.identity.to_string());
        json!({ "node": node.get(), "identity": identity, "receipt": hex::encode(bytes) })
    };
    whole.chain(single).map(entry).collect()
}
