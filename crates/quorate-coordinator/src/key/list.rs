//! Merges the nodes' lists of keys into one. The result is a hint and proves nothing.

use crate::paging::MAX_PAGE_BYTES;
use prost::Message;
use quorate_rpc::v1::{KeySummary, ListKeysResponse, VersionSummary};
use quorate_types::{NodeIndex, order::MAX_VERSIONS};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

const DESTROYED: &str = "destroyed";

/// Merges the nodes' pages into one of at most `size` keys.
pub(super) fn merge_pages(pages: &[(NodeIndex, ListKeysResponse)], size: u32) -> ListKeysResponse {
    // The merged page must end where the shortest unfinished page of a node ends. Otherwise the
    // next page would skip some of that node's keys.
    let horizon = pages.iter().map(|(_, page)| &page.next).filter(|next| !next.is_empty()).min();
    let mut keys: BTreeMap<String, KeySummary> = BTreeMap::new();
    let mut destructions: BTreeMap<&str, Destructions> = BTreeMap::new();
    for (node, page) in pages {
        for key in page.keys.iter().filter(|key| horizon.is_none_or(|end| key.name <= *end)) {
            let destroyed = destructions.entry(&key.name).or_default();
            let mut key = own_claims(*node, key.clone());
            key.older.truncate(MAX_VERSIONS as usize);
            destroyed.take(*node, &mut key);
            match keys.entry(key.name.clone()) {
                Entry::Vacant(place) => drop(place.insert(key)),
                Entry::Occupied(mut place) => merge(place.get_mut(), key),
            }
        }
    }
    for (key, destroyed) in keys.values_mut().zip(destructions.values()) {
        key.older.retain(|older| !destroyed.is_by_most(older.version));
        if destroyed.is_complete(key.revision) {
            key.lifecycle = DESTROYED.into();
        }
    }
    let mut keys = keys.into_values().collect();
    // If the merged page is cut, it ends before the horizon, and that cursor counts.
    let next = cut(&mut keys, size).or(horizon.cloned()).unwrap_or_default();
    ListKeysResponse { keys, next }
}

/// The nodes that list a key, and those that report it or one of its versions as destroyed.
#[derive(Default)]
struct Destructions {
    nodes: BTreeSet<NodeIndex>,
    by_version: BTreeMap<u32, BTreeSet<NodeIndex>>,
    /// The revisions of the key's state at which nodes have destroyed all of it.
    revisions: BTreeSet<u64>,
    /// Whether another node reports a share, or has no deletion of the key.
    is_kept: bool,
}

impl Destructions {
    /// Takes the destroyed versions, which have no epoch, out of a node's summary.
    fn take(&mut self, node: NodeIndex, key: &mut KeySummary) {
        self.nodes.insert(node);
        for destroyed in key.older.extract_if(.., |older| older.epoch == 0) {
            self.by_version.entry(destroyed.version).or_default().insert(node);
        }
        if is_destroyed(key) {
            self.revisions.insert(key.revision);
        } else {
            let older = key.older.iter().flat_map(|v| [&v.serving, &v.unsettled]);
            let mut holders = older.chain([&key.serving, &key.unsettled]);
            self.is_kept |= key.deletion == 0 || holders.any(|nodes| !nodes.is_empty());
        }
    }

    /// A node that joins after a destruction lists the deletion as pending for a week, or permanently if
    /// its signers have left. It has no share, so the key must not come back as one that has lost them.
    fn is_complete(&self, revision: u64) -> bool {
        !self.is_kept && self.revisions.contains(&revision)
    }

    /// One node must not be able to hide a version from backups and repairs.
    fn is_by_most(&self, version: u32) -> bool {
        self.by_version.get(&version).is_some_and(|by| by.len() > self.nodes.len() / 2)
    }
}

/// Removes the keys that do not fit on a page. If there were any, returns the page's cursor.
pub(super) fn cut(keys: &mut Vec<KeySummary>, size: u32) -> Option<String> {
    let mut bytes = 0;
    let end = keys.iter().enumerate().position(|(at, key)| {
        bytes += key.encoded_len();
        // A page holds at least one key, or the reader would never advance.
        at > 0 && (at >= size as usize || bytes > MAX_PAGE_BYTES)
    })?;
    keys.truncate(end);
    keys.last().map(|key| key.name.clone())
}

/// Removes a node's claims about other nodes from its summary of a key.
fn own_claims(node: NodeIndex, mut key: KeySummary) -> KeySummary {
    let index = u32::from(node.get());
    let older = key.older.iter_mut().flat_map(|v| [&mut v.serving, &mut v.unsettled]);
    for nodes in older.chain([&mut key.serving, &mut key.unsettled]) {
        let includes_node = nodes.contains(&index);
        // Rebuilding the list also removes repetitions, so a node counts once.
        *nodes = Vec::from_iter(includes_node.then_some(index));
    }
    key
}

/// Merges another node's summary of a key into `known`. The newer epoch wins, and nodes that serve
/// an older one count as unsettled.
fn merge(known: &mut KeySummary, mut reported: KeySummary) {
    let mut versions = BTreeMap::new();
    for key in [&mut *known, &mut reported] {
        key.older.drain(..).for_each(|version| merge_version(&mut versions, version));
        if is_created(key) {
            // One node's newest version may be an older version for another node.
            merge_version(&mut versions, take_newest(key));
        }
    }
    // From here on `known` is the more recent summary, whichever came first.
    if recency(known) < recency(&reported) {
        std::mem::swap(known, &mut reported);
    }
    // These flags hold for the key once any version was imported or exported.
    known.imported |= reported.imported;
    known.exported |= reported.exported;
    merge_revisions(known, &mut reported);
    if let Some(newest) = versions.remove(&known.version).filter(|_| is_created(known)) {
        (known.serving, known.unsettled) = (newest.serving, newest.unsettled);
    }
    // Any remaining entries are about a version whose creation that node has not seen finish.
    if recency(known) == recency(&reported) {
        known.serving.append(&mut reported.serving)
    } else {
        known.unsettled.append(&mut reported.serving)
    }
    known.unsettled.append(&mut reported.unsettled);
    sort(&mut known.serving);
    sort(&mut known.unsettled);
    known.older = versions.into_values().filter(|v| v.version < known.version).collect();
}

/// Takes access and key state from the summary that has the higher revision of each.
fn merge_revisions(known: &mut KeySummary, reported: &mut KeySummary) {
    if known.access_revision < reported.access_revision {
        known.access_revision = reported.access_revision;
        known.grants_end = reported.grants_end;
        known.closed = reported.closed;
    }
    // Nodes destroy a key one after another, and it counts as destroyed once all have done so.
    if (known.revision, is_destroyed(reported)) < (reported.revision, is_destroyed(known)) {
        known.revision = reported.revision;
        known.deletion = reported.deletion;
        known.lifecycle = std::mem::take(&mut reported.lifecycle);
        known.tags = std::mem::take(&mut reported.tags);
        known.aliases = std::mem::take(&mut reported.aliases);
    }
}

fn recency(key: &KeySummary) -> (bool, u32, u64) {
    // A pending summary names a future version, which must not outrank an existing one.
    (is_created(key), key.version, key.epoch)
}

pub(super) fn is_created(key: &KeySummary) -> bool {
    key.state != "pending"
}

fn is_destroyed(key: &KeySummary) -> bool {
    key.lifecycle == DESTROYED
}

/// Extracts the newest version in the form that older versions have.
fn take_newest(key: &mut KeySummary) -> VersionSummary {
    VersionSummary {
        version: key.version,
        epoch: key.epoch,
        threshold: key.threshold,
        committee: key.committee.clone(),
        serving: std::mem::take(&mut key.serving),
        unsettled: std::mem::take(&mut key.unsettled),
    }
}

/// Merges a node's summary of one version, by the same rule as [`merge`].
fn merge_version(versions: &mut BTreeMap<u32, VersionSummary>, mut reported: VersionSummary) {
    let known = match versions.entry(reported.version) {
        Entry::Vacant(place) => {
            place.insert(reported);
            return;
        }
        Entry::Occupied(place) => place.into_mut(),
    };
    // A node of an older release reports the epoch without its committee.
    let rank = |v: &VersionSummary| (v.epoch, !v.committee.is_empty());
    if rank(known) < rank(&reported) {
        std::mem::swap(known, &mut reported);
    }
    // `known` is now the higher one. Nodes that serve a lower epoch count as unsettled.
    if known.epoch == reported.epoch {
        known.serving.append(&mut reported.serving)
    } else {
        known.unsettled.append(&mut reported.serving)
    }
    known.unsettled.append(&mut reported.unsettled);
    sort(&mut known.serving);
    sort(&mut known.unsettled);
}

fn sort(nodes: &mut Vec<u32>) {
    nodes.sort_unstable();
    nodes.dedup();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(node: u16, epoch: u64, serving: &[u32], unsettled: &[u32]) -> KeySummary {
        let key = KeySummary {
            name: "k".into(),
            version: 1,
            epoch,
            serving: serving.to_vec(),
            unsettled: unsettled.to_vec(),
            ..KeySummary::default()
        };
        own_claims(NodeIndex::new(node).expect("not 0"), key)
    }

    #[test]
    fn missed_rotation_hides_no_version() {
        let report = |version, epoch, older: &[(u32, u64)]| {
            let entry = |(version, epoch): &(u32, u64)| VersionSummary {
                version: *version,
                epoch: *epoch,
                ..VersionSummary::default()
            };
            let older = older.iter().map(entry).collect();
            KeySummary { name: "k".into(), version, epoch, older, ..KeySummary::default() }
        };
        let all = [report(3, 9, &[(1, 4), (2, 5)]), report(2, 7, &[(1, 4)]), report(1, 6, &[])];
        for first in 0..all.len() {
            let mut joined = all[first].clone();
            for other in (0..all.len()).filter(|i| *i != first) {
                merge(&mut joined, all[other].clone());
            }
            assert_eq!(joined, report(3, 9, &[(1, 6), (2, 7)]));
        }
        // Nor does a node that has missed the key's creation.
        let deaf = KeySummary { state: "pending".into(), ..report(4, 0, &[]) };
        for [one, other] in [[&deaf, &all[0]], [&all[0], &deaf]] {
            let mut joined = one.clone();
            merge(&mut joined, other.clone());
            assert_eq!((joined.version, joined.epoch, joined.older.len()), (3, 9, 2));
        }
    }

    #[test]
    fn version_leaves_the_list_once_most_nodes_have_destroyed_it() {
        let listed = |epochs: [u64; 3]| {
            let pages = (1..).zip(epochs).map(|(node, epoch)| {
                let first = VersionSummary { version: 1, epoch, ..VersionSummary::default() };
                // Repeating a claim must not make it count twice.
                let older = vec![first.clone(), first];
                let key = KeySummary { version: 2, older, ..summary(node, 9, &[], &[]) };
                let page = ListKeysResponse { keys: vec![key], next: String::new() };
                (NodeIndex::new(node).expect("not 0"), page)
            });
            merge_pages(&Vec::from_iter(pages), 10).keys[0].older.len()
        };
        assert_eq!([listed([0, 5, 5]), listed([0, 5, 0]), listed([0; 3])], [1, 0, 0]);
    }

    #[test]
    fn node_without_a_share_revives_no_destroyed_key() {
        let listed = |revision, serving: &[u32]| {
            let gone =
                KeySummary { lifecycle: DESTROYED.into(), revision: 4, ..summary(1, 7, &[], &[]) };
            let lifecycle = "pending-deletion".into();
            let waits =
                KeySummary { lifecycle, revision, deletion: 1, ..summary(2, 7, serving, &[]) };
            let pages = [(1, gone), (2, waits)].map(|(node, key)| {
                let page = ListKeysResponse { keys: vec![key], next: String::new() };
                (NodeIndex::new(node).expect("not 0"), page)
            });
            is_destroyed(&merge_pages(&pages, 10).keys[0])
        };
        assert_eq!([listed(4, &[]), listed(4, &[2]), listed(5, &[])], [true, false, false]);
    }

    #[test]
    fn older_versions_list_serving_and_unsettled_nodes() {
        let older = |version, epoch, node: u32| VersionSummary {
            version,
            epoch,
            threshold: 2,
            committee: vec![1, 2, 3, 4],
            // Claims about other nodes are dropped.
            serving: vec![node, 4],
            unsettled: vec![9],
        };
        let report = |node: u16, version, epoch, older: Vec<VersionSummary>| KeySummary {
            version,
            older,
            threshold: 2,
            committee: vec![1, 2, 3, 4],
            ..summary(node, epoch, &[u32::from(node)], &[])
        };
        let report = |node: u16, version, epoch, older| {
            own_claims(NodeIndex::new(node).expect("not 0"), report(node, version, epoch, older))
        };
        // Node 3 has missed a refresh of version 1, and node 4 has missed version 2.
        let mut all = vec![
            report(1, 2, 6, vec![older(1, 5, 1)]),
            report(2, 2, 6, vec![older(1, 5, 2)]),
            report(3, 2, 6, vec![older(1, 4, 3)]),
            report(4, 1, 5, Vec::new()),
        ];
        for _ in 0..all.len() {
            all.rotate_left(1);
            let mut joined = all[0].clone();
            all[1..].iter().for_each(|key| merge(&mut joined, key.clone()));
            assert_eq!((joined.version, joined.epoch), (2, 6));
            assert_eq!((&joined.serving[..], &joined.unsettled[..]), (&[1, 2, 3][..], &[][..]));
            let [one] = &joined.older[..] else { panic!("{:?}", joined.older) };
            assert_eq!((one.version, one.epoch, one.threshold), (1, 5, 2));
            assert_eq!((&one.serving[..], &one.unsettled[..]), (&[1, 2, 4][..], &[3][..]));
            assert_eq!(one.committee, [1, 2, 3, 4]);
        }
        // A node of an older release reports only the epoch, which must not hide the committee.
        let deaf = VersionSummary { version: 1, epoch: 5, ..VersionSummary::default() };
        all.push(report(5, 2, 6, vec![deaf]));
        all.rotate_right(1);
        let mut joined = all[0].clone();
        all[1..].iter().for_each(|key| merge(&mut joined, key.clone()));
        assert_eq!(joined.older[0].committee, [1, 2, 3, 4]);
    }

    #[test]
    fn highest_revision_decides_the_key_state() {
        let report = |revision, lifecycle: &str| KeySummary {
            lifecycle: lifecycle.into(),
            revision,
            aliases: vec![format!("alias-{revision}")],
            ..summary(1, 7, &[1], &[])
        };
        let joined = |all: &[KeySummary]| {
            let mut joined = all[0].clone();
            all[1..].iter().for_each(|key| merge(&mut joined, key.clone()));
            (joined.revision, joined.lifecycle, joined.aliases)
        };
        let (old, new) = (report(2, ""), report(3, "disabled"));
        let newest = (3, "disabled".to_owned(), vec!["alias-3".to_owned()]);
        assert_eq!(joined(&[old.clone(), new.clone()]), newest);
        assert_eq!(joined(&[new.clone(), old.clone()]), newest);
        let (waits, gone) = (report(4, "pending-deletion"), report(4, "destroyed"));
        for all in [[&gone, &waits, &gone], [&waits, &gone, &gone], [&gone, &gone, &waits]] {
            assert_eq!(joined(&all.map(Clone::clone)).1, "pending-deletion");
        }
        assert_eq!(joined(&[old, gone.clone(), gone]).1, "destroyed");
    }

    #[test]
    fn newest_epoch_lists_serving_and_unsettled_nodes() {
        // The sequence of answers does not matter, and claims about other nodes are dropped.
        let all = [
            summary(1, 7, &[1], &[]),
            summary(2, 7, &[2], &[2]),
            summary(3, 5, &[3], &[]),
            summary(4, 7, &[5], &[1]),
        ];
        for first in 0..all.len() {
            let mut joined = all[first].clone();
            for other in (0..all.len()).filter(|i| *i != first) {
                merge(&mut joined, all[other].clone());
            }
            assert_eq!((joined.epoch, &joined.serving[..]), (7, &[1, 2][..]));
            assert_eq!(joined.unsettled, [2, 3]);
        }
    }
}
