//! The topics by which readers ask for orders, and the sequence in which they get them.

use crate::{
    ids::{GroupName, Hash, KeyName, Millis, parse_public_key},
    orders::{
        action::Action,
        order::{ChainId, Order},
    },
};
use quorate_crypto::PublicKey;
use std::{fmt, str::FromStr};
use thiserror::Error;

/// The most topics in one call.
pub const MAX_TOPICS: usize = 256;

/// The most orders that a reader takes from one party. Not a stable interface.
#[doc(hidden)]
pub const MAX_READ_ORDERS: usize = 1_000_000;

/// A set of orders that nodes find without reading the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Topic {
    /// Every order.
    All,
    /// The orders about one key, by its name and never by an alias.
    Key(KeyName),
    /// The orders that add or revoke one client.
    Client(PublicKey),
    /// All revisions of one group.
    Group(GroupName),
    /// The orders that add or revoke clients, and those that end a fork among them.
    Clients,
    /// The newest revision of each group. Nodes that lag add older ones.
    Groups,
    /// The orders that state grants of keys.
    Grants,
    /// The orders that end forks.
    Forks,
    /// The orders whose hashes begin with these digits.
    Order(HashPrefix),
    /// Every order, except the reshares and schedules of versions that a later one has superseded.
    /// Nodes that lag add some of those.
    Live,
}

impl Topic {
    /// Returns the topics under which nodes index an order for good. They find [`Self::Groups`] and
    /// [`Self::Order`] without the index. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn indexing(action: &Action) -> Vec<Self> {
        let mut topics = vec![Self::All];
        topics.extend(Self::subject(action));
        match action {
            Action::AddClient { .. } | Action::RevokeClient { .. } => topics.push(Self::Clients),
            Action::CreateKey(_)
            | Action::ImportKey(_)
            | Action::RotateKey(_)
            | Action::SetAccess(_) => topics.push(Self::Grants),
            Action::ResolveFork(fork) => {
                topics.push(Self::Forks);
                topics.extend((fork.chain == ChainId::Policy).then_some(Self::Clients));
            }
            Action::Reshare(_)
            | Action::SetKeyState(_)
            | Action::ExportKey(_)
            | Action::SetGroup(_) => {}
        }
        topics
    }

    /// Returns the key, client or group that an action is about.
    #[must_use]
    pub fn subject(action: &Action) -> Option<Self> {
        match action {
            Action::SetGroup(group) => Some(Self::Group(group.name.clone())),
            Action::AddClient { client, .. } | Action::RevokeClient { client } => {
                Some(Self::Client(*client))
            }
            Action::CreateKey(_)
            | Action::Reshare(_)
            | Action::SetKeyState(_)
            | Action::ImportKey(_)
            | Action::ExportKey(_)
            | Action::RotateKey(_)
            | Action::ResolveFork(_)
            | Action::SetAccess(_) => action.key().cloned().map(Self::Key),
        }
    }

    /// Returns whether an order with this hash belongs to any of the topics.
    #[must_use]
    pub fn any_includes(topics: &[Self], order: &Order, hash: &Hash) -> bool {
        let indexing = Self::indexing(&order.action);
        topics.iter().any(|topic| match topic {
            Self::Groups => matches!(order.action, Action::SetGroup(_)),
            Self::Order(prefix) => prefix.matches(hash),
            Self::Live => true,
            indexed => indexing.contains(indexed),
        })
    }

    /// Parses the topics of a call. Not a stable interface.
    ///
    /// # Errors
    /// [`TopicError`].
    #[doc(hidden)]
    pub fn parse_all(texts: &[String]) -> Result<Vec<Self>, TopicError> {
        if !(1..=MAX_TOPICS).contains(&texts.len()) {
            return Err(TopicError::Count(texts.len()));
        }
        texts.iter().map(|text| text.parse()).collect()
    }
}

// These texts are part of the nodes' stored index, so they never change.
impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Clients => f.write_str("clients"),
            Self::Groups => f.write_str("groups"),
            Self::Grants => f.write_str("grants"),
            Self::Forks => f.write_str("forks"),
            Self::Live => f.write_str("live"),
            Self::Key(name) => write!(f, "key/{name}"),
            Self::Client(client) => write!(f, "client/{client}"),
            Self::Group(name) => write!(f, "group/{name}"),
            Self::Order(prefix) => write!(f, "order/{}", prefix.0),
        }
    }
}

impl FromStr for Topic {
    type Err = TopicError;

    fn from_str(text: &str) -> Result<Self, TopicError> {
        let topic = match text.split_once('/') {
            Some(("key", name)) => KeyName::new(name).ok().map(Self::Key),
            Some(("client", key)) => parse_public_key(key).ok().map(Self::Client),
            Some(("group", name)) => GroupName::new(name).ok().map(Self::Group),
            Some(("order", digits)) => HashPrefix::new(digits).map(Self::Order),
            _ => [Self::All, Self::Live, Self::Clients, Self::Groups, Self::Grants, Self::Forks]
                .into_iter()
                .find(|topic| topic.to_string() == text),
        };
        topic.ok_or(TopicError::Unknown)
    }
}

/// The reason for which the topics of a call are refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The call has no topic, or too many.
    #[error("a call has 1 to {MAX_TOPICS} topics, got {0}")]
    Count(usize),
    /// A text names no topic.
    #[error(
        "a topic is all, live, clients, groups, grants, forks, key/NAME, group/NAME, \
         client/PUBLIC_KEY or order/HASH"
    )]
    Unknown,
}

/// The first 4 to 64 hexadecimal digits of a hash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HashPrefix(String);

impl HashPrefix {
    /// Parses digits in either case. Fewer than four would match too many orders.
    #[must_use]
    pub fn new(digits: &str) -> Option<Self> {
        let is_valid =
            (4..=64).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_hexdigit());
        is_valid.then(|| Self(digits.to_ascii_lowercase()))
    }

    /// Returns whether a hash begins with these digits.
    #[must_use]
    pub fn matches(&self, hash: &Hash) -> bool {
        // The first test spares most hashes their conversion to text.
        hash.0.starts_with(&self.whole_bytes()) && hash.to_string().starts_with(&self.0)
    }

    /// Returns the bytes that the digits state completely. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn whole_bytes(&self) -> Vec<u8> {
        let digit = |byte: u8| if byte.is_ascii_digit() { byte - b'0' } else { byte - b'a' + 10 };
        let (pairs, _) = self.0.as_bytes().as_chunks();
        pairs.iter().map(|&[high, low]| digit(high) << 4 | digit(low)).collect()
    }
}

impl From<Hash> for HashPrefix {
    fn from(hash: Hash) -> Self {
        Self(hash.to_string())
    }
}

/// The place of an order in a list, which is the same at every node. Newer orders sort first.
/// Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The complement of the issue time, since stores scan only forwards.
    age: u64,
    hash: Hash,
}

impl Position {
    /// Returns the position of the order with this issue time and hash.
    #[must_use]
    pub const fn new(issued_at: Millis, hash: Hash) -> Self {
        Self { age: !issued_at.0, hash }
    }

    /// Parses the result of [`Self::to_vec`]; `None` for another length.
    #[must_use]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        let (age, hash) = bytes.split_first_chunk()?;
        Some(Self { age: u64::from_be_bytes(*age), hash: Hash(hash.try_into().ok()?) })
    }

    /// Returns 40 bytes that sort as positions do.
    #[must_use]
    pub fn to_vec(self) -> Vec<u8> {
        [&self.age.to_be_bytes()[..], &self.hash.0].concat()
    }

    /// Returns the order's hash.
    #[must_use]
    pub const fn hash(&self) -> Hash {
        self.hash
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_keep_their_stored_texts() {
        let client =
            format!("client/{}", quorate_crypto::IdentityKey::from_seed(&[1; 32]).public());
        let named = ["key/a/b", "group/web", "order/0a1b2", &client];
        for text in ["all", "live", "clients", "groups", "grants", "forks"].into_iter().chain(named)
        {
            assert_eq!(text.parse::<Topic>().unwrap().to_string(), text);
        }
        for text in ["", "key/", "all/x", "order/abc", "order/abcg", "client/00", "keys"] {
            assert_eq!(text.parse::<Topic>(), Err(TopicError::Unknown), "{text}");
        }
        assert_eq!(Topic::parse_all(&[]), Err(TopicError::Count(0)));
    }

    #[test]
    fn odd_digit_of_a_prefix_counts() {
        let hash = Hash([0xab; 32]);
        assert!(HashPrefix::new("ABABA").unwrap().matches(&hash));
        assert!(!HashPrefix::new("ababb").unwrap().matches(&hash));
    }

    #[test]
    fn newer_orders_sort_first_also_as_bytes() {
        let [old, new] =
            [(255, 1), (256, 2)].map(|(at, n)| Position::new(Millis(at), Hash([n; 32])));
        assert!(new < old && new.to_vec() < old.to_vec());
        assert_eq!(Position::from_slice(&old.to_vec()), Some(old));
        assert_eq!(Position::from_slice(&[0; 41]), None);
    }
}
