//! The conditions that a key sets for the nodes that answer for it.
//!
//! Demands are reserved tags of the key's state. Programs that do not know them therefore still
//! read the state, and keep the demands when they edit it.

use crate::{
    ids::{KeyVersion, TagName, TagValue},
    orders::{
        key_state::{SetKeyState, Tag},
        version_deletion,
    },
};
use std::fmt;

/// The conditions under which nodes answer for a key. The default demands nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Demands {
    /// The number of other nodes that must cosign a node's log entry before its answer leaves.
    pub cosignatures: u16,
    /// Whether a node answers only while its administrator's canary is valid.
    pub canaries: bool,
    /// The first version that is published ahead: it and each later one sign only once they have a
    /// successor. So verifiers learn a public key one rotation before its first signature.
    pub publish_ahead: Option<KeyVersion>,
    /// Whether nodes refuse to make or use ECDSA presignatures.
    pub no_presignatures: bool,
    /// Whether nodes refuse the ECDSA engine of earlier releases.
    pub no_first_engine: bool,
}

impl Demands {
    /// Returns whether the key demands nothing.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// Returns whether a tag of this name would state a demand.
    #[must_use]
    pub fn reserves(tag: &str) -> bool {
        [COSIGNATURES, CANARIES, PUBLISH_AHEAD, PRESIGNATURES, FIRST_ENGINE].contains(&tag)
    }

    /// Returns whether a listed tag states [`Self::no_first_engine`]. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn refuses_first_engine(tag: &str, value: &str) -> bool {
        (tag, value) == (FIRST_ENGINE, REFUSED)
    }

    /// Returns whether the version before the newest signs in its place.
    #[must_use]
    pub fn holds_back(self, newest: KeyVersion) -> bool {
        self.publish_ahead.is_some_and(|first| first <= newest)
    }

    /// Returns the cosignatures that an answer needs under a roster of this many nodes.
    #[must_use]
    pub fn cosignatures_among(self, nodes: usize) -> usize {
        // A roster that shrinks must not lock the key.
        usize::from(self.cosignatures).min(nodes.saturating_sub(1))
    }
}

impl fmt::Display for Demands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phrases = [
            match self.cosignatures {
                0 => None,
                1 => Some("1 cosignature before release".to_owned()),
                count => Some(format!("{count} cosignatures before release")),
            },
            self.canaries.then(|| "valid canaries".to_owned()),
            self.publish_ahead.map(|first| format!("publication ahead from version {first}")),
            self.no_presignatures.then(|| "no presignatures".to_owned()),
            self.no_first_engine.then(|| "no first engine".to_owned()),
        ];
        let text = phrases.into_iter().flatten().collect::<Vec<_>>().join(", ");
        f.write_str(if text.is_empty() { "none" } else { &text })
    }
}

impl SetKeyState {
    /// Returns the demands of the key.
    #[must_use]
    pub fn demands(&self) -> Demands {
        Demands {
            cosignatures: self.tags.iter().find_map(cosignatures).unwrap_or(0),
            canaries: self.tags.iter().any(demands_canaries),
            publish_ahead: self.tags.iter().find_map(publish_ahead),
            no_presignatures: self.tags.iter().any(|tag| refuses(tag, PRESIGNATURES)),
            no_first_engine: self.tags.iter().any(|tag| refuses(tag, FIRST_ENGINE)),
        }
    }

    /// Replaces the demands of the key. Each demand takes the place of one tag.
    pub fn set_demands(&mut self, demands: Demands) {
        let tag = |name: &str, value: &str| Tag {
            name: TagName::new(name).expect("reserved names are valid"),
            value: TagValue::new(value).expect("a number or a word is a valid value"),
        };
        // A demand that is switched off has no tag at all.
        self.tags.retain(|tag| !Demands::reserves(tag.name.as_str()));
        if demands.cosignatures > 0 {
            self.tags.push(tag(COSIGNATURES, &demands.cosignatures.to_string()));
        }
        if demands.canaries {
            self.tags.push(tag(CANARIES, REQUIRED));
        }
        if let Some(first) = demands.publish_ahead {
            self.tags.push(tag(PUBLISH_AHEAD, &first.to_string()));
        }
        if demands.no_presignatures {
            self.tags.push(tag(PRESIGNATURES, REFUSED));
        }
        if demands.no_first_engine {
            self.tags.push(tag(FIRST_ENGINE, REFUSED));
        }
        // The decoder refuses tags that are not ascending by name.
        self.tags.sort_by(|a, b| a.name.cmp(&b.name));
    }

    /// Returns the tags that state no demand and no deletion. That includes a reserved name with a
    /// meaningless value, so that operators see every tag that they sign.
    pub fn ordinary_tags(&self) -> impl Iterator<Item = &Tag> {
        self.tags.iter().filter(|tag| {
            cosignatures(tag).is_none()
                && !demands_canaries(tag)
                && publish_ahead(tag).is_none()
                && !refuses(tag, PRESIGNATURES)
                && !refuses(tag, FIRST_ENGINE)
                && version_deletion::from_tag(tag.name.as_str(), tag.value.as_str()).is_none()
        })
    }
}

fn cosignatures(tag: &Tag) -> Option<u16> {
    let count = tag.value.as_str().parse().ok();
    count.filter(|count| *count > 0 && tag.name.as_str() == COSIGNATURES)
}

fn demands_canaries(tag: &Tag) -> bool {
    tag.name.as_str() == CANARIES && tag.value.as_str() == REQUIRED
}

fn publish_ahead(tag: &Tag) -> Option<KeyVersion> {
    // No version could sign in place of the first.
    let first = tag.value.as_str().parse::<u32>().ok().filter(|first| *first > 1)?;
    KeyVersion::new(first).filter(|_| tag.name.as_str() == PUBLISH_AHEAD)
}

fn refuses(tag: &Tag, name: &str) -> bool {
    tag.name.as_str() == name && tag.value.as_str() == REFUSED
}

const PUBLISH_AHEAD: &str = "quorate:publish-ahead";
const COSIGNATURES: &str = "quorate:cosignatures";
const CANARIES: &str = "quorate:canaries";
const PRESIGNATURES: &str = "quorate:presignatures";
const FIRST_ENGINE: &str = "quorate:first-engine";
const REQUIRED: &str = "required";
const REFUSED: &str = "refused";
