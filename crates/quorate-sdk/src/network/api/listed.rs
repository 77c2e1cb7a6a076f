//! The keys in a coordinator's list.

use quorate_crypto::{seats::Layout, subsets::agreement};
use quorate_rpc::v1;
use quorate_types::{Purpose, Scheme};
use std::ops::Deref;

/// The unverified description of a key: its [`KeySummary`], and the fields of later releases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedKey {
    /// The fields that every release reports.
    pub summary: KeySummary,
    /// The time at which the next of the key's grants ends, in milliseconds since 1970.
    pub grants_end: Option<u64>,
    /// Whether some version has no grant left, so that no client can use it.
    pub closed: bool,
    /// The highest revision of the key's state that any node reports; 0 for none.
    pub revision: u64,
}

impl Deref for ListedKey {
    type Target = KeySummary;

    fn deref(&self) -> &KeySummary {
        &self.summary
    }
}

impl From<KeySummary> for ListedKey {
    fn from(summary: KeySummary) -> Self {
        Self { summary, ..Self::default() }
    }
}

impl From<v1::KeySummary> for ListedKey {
    fn from(key: v1::KeySummary) -> Self {
        // Protobuf encodes an absent time as 0.
        let grants_end = Some(key.grants_end).filter(|at| *at > 0);
        let (closed, revision) = (key.closed, key.revision);
        Self { summary: key.into(), grants_end, closed, revision }
    }
}

/// A page of listed keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedPage {
    /// The keys, sorted by name.
    pub keys: Vec<ListedKey>,
    /// The cursor for the next page; `None` at the end.
    pub next: Option<String>,
}

impl From<v1::ListKeysResponse> for ListedPage {
    fn from(page: v1::ListKeysResponse) -> Self {
        Self {
            keys: page.keys.into_iter().map(ListedKey::from).collect(),
            next: Some(page.next).filter(|next| !next.is_empty()),
        }
    }
}

impl From<ListedPage> for KeysPage {
    fn from(page: ListedPage) -> Self {
        Self { keys: summaries(page.keys), next: page.next }
    }
}

/// Reduces listed keys to their summaries.
pub fn summaries(keys: Vec<ListedKey>) -> Vec<KeySummary> {
    keys.into_iter().map(|key| key.summary).collect()
}

/// A page of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysPage {
    /// The keys, sorted by name.
    pub keys: Vec<KeySummary>,
    /// The cursor for the next page; `None` at the end.
    pub next: Option<String>,
}

/// The unverified description of a key in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySummary {
    /// The name of the key.
    pub name: String,
    /// The newest created version, or the pending one if none exists yet.
    pub version: u32,
    /// The name of the key's suite.
    pub suite: String,
    /// The name of the key's purpose.
    pub purpose: String,
    /// The number `t` of nodes that a use needs.
    pub threshold: u32,
    /// The indices of the nodes that share the key.
    pub committee: Vec<u32>,
    /// "active", or "pending" until the key's ceremony has finished.
    pub state: String,
    /// The number of its newest epoch.
    pub epoch: u64,
    /// The nodes that report serving that epoch.
    pub serving: Vec<u32>,
    /// The nodes that report shares of other epochs.
    pub unsettled: Vec<u32>,
    /// The created versions before the newest, ascending.
    pub older: Vec<VersionSummary>,
    /// "disabled", "pending-deletion", "destroyed"; empty for none of them.
    pub lifecycle: String,
    /// The key's tags, sorted by name.
    pub tags: Vec<(String, String)>,
    /// The other names of the key.
    pub aliases: Vec<String>,
    /// The time of the scheduled deletion, in milliseconds since 1970.
    pub deletion: Option<u64>,
    /// Whether the key was imported, so that its owner may have a copy.
    pub imported: bool,
    /// Whether the key was exported to a recipient.
    pub exported: bool,
}

impl KeySummary {
    /// Returns whether the key's first ceremony has finished. It may be disabled or destroyed since.
    #[must_use]
    pub fn is_created(&self) -> bool {
        self.state == "active"
    }

    /// Returns [`crate::Key::wrap_quorum`] of the newest version.
    #[must_use]
    pub fn wrap_quorum(&self) -> usize {
        let threshold = self.threshold as usize;
        let agrees = self.suite.parse() == Ok(Scheme::Hybrid(Purpose::Wrap.suite()));
        let layout = Layout::new(threshold, self.committee.len()).ok().filter(|_| agrees);
        layout.map_or(threshold, agreement)
    }

    /// Returns whether all nodes that answered have destroyed the key.
    #[must_use]
    pub fn is_destroyed(&self) -> bool {
        self.lifecycle == "destroyed"
    }

    /// Returns "active", "pending", "disabled", "pending-deletion" or "destroyed".
    #[must_use]
    pub fn state_name(&self) -> &str {
        if self.lifecycle.is_empty() { &self.state } else { &self.lifecycle }
    }
}

impl From<v1::KeySummary> for KeySummary {
    fn from(k: v1::KeySummary) -> Self {
        Self {
            name: k.name,
            version: k.version,
            suite: k.suite,
            purpose: k.purpose,
            threshold: k.threshold,
            committee: k.committee,
            state: k.state,
            epoch: k.epoch,
            serving: k.serving,
            unsettled: k.unsettled,
            // A node lists a version that it has destroyed without an epoch.
            older: k.older.into_iter().filter(|v| v.epoch > 0).map(VersionSummary::from).collect(),
            lifecycle: k.lifecycle,
            tags: k.tags.into_iter().map(|t| (t.name, t.value)).collect(),
            aliases: k.aliases,
            // Protobuf encodes an absent time as 0.
            deletion: Some(k.deletion).filter(|at| *at > 0),
            imported: k.imported,
            exported: k.exported,
        }
    }
}

/// The unverified description of an older version of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionSummary {
    /// The number of the version.
    pub version: u32,
    /// The number of its newest epoch.
    pub epoch: u64,
    /// The threshold `t`; 0 if all nodes are too old to report this and the following fields.
    pub threshold: u32,
    /// The indices of the nodes that share the version.
    pub committee: Vec<u32>,
    /// The nodes that report serving that epoch.
    pub serving: Vec<u32>,
    /// The nodes that report shares of other epochs.
    pub unsettled: Vec<u32>,
}

impl From<v1::VersionSummary> for VersionSummary {
    fn from(v: v1::VersionSummary) -> Self {
        let v1::VersionSummary { version, epoch, threshold, committee, serving, unsettled } = v;
        Self { version, epoch, threshold, committee, serving, unsettled }
    }
}
