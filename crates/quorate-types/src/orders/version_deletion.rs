//! The deletion of single versions of a key, and the receipt of a node that has destroyed some.
//!
//! One reserved tag of the key's state lists the versions with their times, as in `1-3,5@1760000000000`.
//! They are disabled too, so a node that does not know the tag refuses them and keeps its shares. A
//! version stays listed after its destruction.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    ids::{Fingerprint, Hash, KeyName, KeyVersion, Millis, NodeIndex, TagName, TagValue},
    orders::{
        key_state::{Disabled, MAX_TAGS, SetKeyState, Tag},
        order::{MAX_VERSIONS, OrderError, broken_rule, order_hash},
    },
};
use quorate_crypto::{IdentityKey, PublicKey, Signature, SignatureError, hash::Label};
use std::collections::BTreeMap;

/// The name of the tag that lists deleted versions.
pub const TAG: &str = "quorate:delete-versions";

/// Versions of a key, each with the time from which nodes destroy it.
pub type VersionDeletions = BTreeMap<KeyVersion, Millis>;

/// Reads the deletions that a tag states. Any other tag, and any other spelling, states none.
#[must_use]
pub fn from_tag(name: &str, value: &str) -> Option<VersionDeletions> {
    if name != TAG {
        return None;
    }
    let mut deletions = VersionDeletions::new();
    for group in value.split(' ') {
        let (ranges, at) = group.split_once('@')?;
        let at = Millis(at.parse().ok()?);
        for range in ranges.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let last = last.parse().ok().filter(|last| *last <= MAX_VERSIONS)?;
            for version in first.parse().ok()?..=last {
                deletions.insert(KeyVersion::new(version)?, at);
            }
        }
    }
    (spell(&deletions) == value).then_some(deletions)
}

fn spell(deletions: &VersionDeletions) -> String {
    let group = |(at, versions): (Millis, String)| format!("{versions}@{}", at.0);
    by_time(deletions).into_iter().map(group).collect::<Vec<_>>().join(" ")
}

/// Returns each time with its versions, written like `1-3,5`.
#[must_use]
pub fn by_time(deletions: &VersionDeletions) -> BTreeMap<Millis, String> {
    let mut groups: BTreeMap<Millis, Vec<KeyVersion>> = BTreeMap::new();
    for (version, at) in deletions {
        groups.entry(*at).or_default().push(*version);
    }
    groups.into_iter().map(|(at, versions)| (at, ranges(&versions))).collect()
}

/// Writes ascending versions like `1-3,5`.
#[must_use]
pub fn ranges(versions: &[KeyVersion]) -> String {
    let range = |run: &[KeyVersion]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    versions.chunk_by(|a, b| b.get() - 1 == a.get()).map(range).collect::<Vec<_>>().join(",")
}

impl SetKeyState {
    /// Returns the versions that await their destruction, or are destroyed.
    #[must_use]
    pub fn version_deletions(&self) -> VersionDeletions {
        let stated = |tag: &Tag| from_tag(tag.name.as_str(), tag.value.as_str());
        self.tags.iter().find_map(stated).unwrap_or_default()
    }

    /// Replaces the deletions of versions, and disables those versions. A version that is no longer
    /// listed stays disabled. If the tag has no room, all times up to `now` become the latest of them.
    ///
    /// # Errors
    /// [`OrderError`] if there is still no room. The state is unchanged then.
    pub fn set_version_deletions(
        &mut self,
        deletions: &VersionDeletions,
        now: Millis,
    ) -> Result<(), OrderError> {
        let mut tags = self.tags.clone();
        tags.retain(|tag| tag.name.as_str() != TAG);
        if !deletions.is_empty() {
            let past = deletions.values().copied().filter(|at| *at <= now).max();
            let merged = deletions.iter().map(|(v, at)| (*v, past.map_or(*at, |p| p.max(*at))));
            let value = TagValue::new(spell(deletions))
                .or_else(|_| TagValue::new(spell(&merged.collect())));
            let (Ok(name), Ok(value)) = (TagName::new(TAG), value) else {
                return broken_rule(
                    "the state has no room for another time of deletion; wait until earlier ones \
                     have passed, or delete the versions in between too",
                );
            };
            if tags.len() >= MAX_TAGS {
                return broken_rule("deleted versions take the place of one tag; remove a tag");
            }
            tags.push(Tag { name, value });
            tags.sort_by(|a, b| a.name.cmp(&b.name));
        }
        self.tags = tags;
        self.disable_deleted_versions();
        Ok(())
    }

    /// Disables every version that is listed for deletion. Nodes refuse a state that enables one.
    pub fn disable_deleted_versions(&mut self) {
        let deleted = self.version_deletions();
        if let Disabled::Versions(versions) = &mut self.disabled {
            versions.extend(deleted.into_keys());
            versions.sort();
            versions.dedup();
        }
    }
}

/// Returns the hash by which an [`crate::Inquiry`] asks for consent to the destruction of a version.
/// No order has it, so a peer of an earlier release never consents.
#[must_use]
pub fn question(fingerprint: &Fingerprint, key: &KeyName, version: KeyVersion) -> Hash {
    let mut w = Writer::new();
    w.raw(VersionReceipt::KIND.as_bytes());
    key.write(&mut w);
    version.write(&mut w);
    order_hash(fingerprint, &w.finish())
}

/// A version that a node has destroyed.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestroyedVersion {
    /// The version. Its number is never used again.
    pub version: KeyVersion,
    /// The hash of the order with the key's state at that time, which lists the deletion.
    pub order: Hash,
    /// The time of the destruction, by the node's clock.
    pub at: Millis,
}

impl Part for DestroyedVersion {
    fn write(&self, w: &mut Writer) {
        self.version.write(w);
        self.order.write(w);
        self.at.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { version: Part::read(r)?, order: Part::read(r)?, at: Part::read(r)? })
    }
}

/// A node's signed statement that it has destroyed versions of a key: no share, pending share or
/// ceremony secret of them can be opened at that node any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionReceipt {
    /// The node that signed the receipt.
    pub node: NodeIndex,
    /// The name of the key.
    pub key: KeyName,
    /// The destroyed versions, ascending.
    pub versions: Vec<DestroyedVersion>,
    signature: Signature,
}

impl VersionReceipt {
    /// Signs a receipt as the node.
    #[must_use]
    pub fn sign(
        key: KeyName,
        versions: Vec<DestroyedVersion>,
        node: NodeIndex,
        fingerprint: &Fingerprint,
        identity: &IdentityKey,
    ) -> Self {
        let body = Self::body(node, &key, &versions);
        let signature = identity.sign(Label::SIG_DESTROYED, fingerprint.as_bytes(), &body);
        Self { node, key, versions, signature }
    }

    /// Verifies the node's signature.
    ///
    /// # Errors
    /// [`SignatureError`] unless the node's identity signed it.
    pub fn verify(
        &self,
        fingerprint: &Fingerprint,
        identity: &PublicKey,
    ) -> Result<(), SignatureError> {
        let body = Self::body(self.node, &self.key, &self.versions);
        identity.verify(Label::SIG_DESTROYED, fingerprint.as_bytes(), &body, &self.signature)
    }

    /// Returns what the receipt states about a version, if that is destroyed.
    #[must_use]
    pub fn of(&self, version: KeyVersion) -> Option<&DestroyedVersion> {
        self.versions.iter().find(|destroyed| destroyed.version == version)
    }

    fn body(node: NodeIndex, key: &KeyName, versions: &[DestroyedVersion]) -> Vec<u8> {
        let mut w = Writer::new();
        // The receipt for a whole key has the same label, and begins with an index, which is not 0.
        w.u16(0);
        node.write(&mut w);
        key.write(&mut w);
        w.list(versions);
        w.finish()
    }
}

impl Part for VersionReceipt {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        self.key.write(w);
        w.list(&self.versions);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (node, key) = (Part::read(r)?, Part::read(r)?);
        let versions: Vec<DestroyedVersion> =
            r.list(MAX_VERSIONS as usize, "destroyed versions")?;
        ascending(&versions, "destroyed versions", |destroyed| destroyed.version)?;
        Ok(Self { node, key, versions, signature: Part::read(r)? })
    }
}

impl Format for VersionReceipt {
    const KIND: &'static str = "QDSV";
}
