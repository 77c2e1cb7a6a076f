//! The typed values of a diagnostic.

use quorate_types::{KeyName, KeyVersion, Millis, NodeIndex, PartyName, text::one_line};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt};

/// The fields of a diagnostic, by name.
pub type Fields = BTreeMap<&'static str, Field>;

/// A value that a diagnostic is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Field {
    /// An identifier. Text quotes it if it is not one plain word.
    Name(String),
    /// Identifiers, of which text shows the first five.
    Names(Vec<String>),
    /// A count, an index or a version.
    Number(u64),
    /// A point in time.
    Time(Millis),
    /// Free text of a user, which is quoted if it could pass for the end of its brackets or line.
    Quoted(String),
    /// A description by one of our programs, such as the message of an error. Nothing decides on it.
    Detail(String),
    /// Several such descriptions.
    Details(Vec<String>),
}

impl Field {
    /// Creates a list of identifiers.
    pub fn names(names: impl IntoIterator<Item = impl ToString>) -> Self {
        Self::Names(names.into_iter().map(|name| name.to_string()).collect())
    }

    /// Creates a description.
    pub fn detail(detail: impl ToString) -> Self {
        Self::Detail(detail.to_string())
    }

    /// Returns the number itself, the length of a list, or 1.
    #[must_use]
    pub fn count(&self) -> u64 {
        match self {
            Self::Number(number) => *number,
            Self::Names(names) | Self::Details(names) => names.len() as u64,
            _ => 1,
        }
    }

    pub(super) fn json(&self) -> Value {
        match self {
            Self::Name(text) | Self::Quoted(text) | Self::Detail(text) => json!(text),
            Self::Names(names) | Self::Details(names) => {
                json!(names[..names.len().min(MAX_IN_JSON)])
            }
            Self::Number(number) | Self::Time(Millis(number)) => json!(number),
        }
    }
}

/// The alternate form shows all of a list.
impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |name: &str| if is_plain(name) { name.to_owned() } else { format!("{name:?}") };
        let limit = if f.alternate() { usize::MAX } else { MAX_IN_TEXT };
        let list = |items: &[String], show: fn(&str) -> String| {
            let shown = items.iter().take(limit).map(|item| show(item));
            shown.chain((items.len() > limit).then(|| "…".into())).collect::<Vec<_>>().join(", ")
        };
        match self {
            Self::Name(name) => f.write_str(&word(name)),
            Self::Names(names) => f.write_str(&list(names, word)),
            Self::Details(details) => f.write_str(&list(details, one_line)),
            Self::Number(number) => write!(f, "{number}"),
            Self::Time(time) => write!(f, "{time}"),
            Self::Quoted(text) if is_contained(text) => f.write_str(text),
            Self::Quoted(text) => write!(f, "{text:?}"),
            Self::Detail(detail) => f.write_str(&one_line(detail)),
        }
    }
}

/// Returns whether neither a reader nor a shell can take a word for anything else.
pub(super) fn is_plain(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=@+,".contains(c))
}

/// Returns whether a text stays on its line, and closes just the brackets that it opens.
fn is_contained(text: &str) -> bool {
    let depth = text.chars().try_fold(0_usize, |depth, c| match c {
        '(' => Some(depth + 1),
        ')' => depth.checked_sub(1),
        _ => Some(depth),
    });
    depth == Some(0) && one_line(text) == text
}

macro_rules! conversions {
    ($($value:ident: $source:ty => $field:expr;)*) => {$(
        impl From<$source> for Field {
            fn from($value: $source) -> Self {
                $field
            }
        }
    )*};
}

conversions! {
    name: &str => Self::Name(name.to_owned());
    name: String => Self::Name(name);
    name: &String => Self::Name(name.clone());
    name: &KeyName => Self::Name(name.to_string());
    name: &PartyName => Self::Name(name.to_string());
    number: u16 => Self::Number(number.into());
    number: u32 => Self::Number(number.into());
    number: u64 => Self::Number(number);
    number: usize => Self::Number(number as u64);
    node: NodeIndex => Self::Number(node.get().into());
    version: KeyVersion => Self::Number(version.get().into());
    time: Millis => Self::Time(time);
}

/// The names of a list that text shows, so that a diagnostic stays one line.
pub(super) const MAX_IN_TEXT: usize = 5;
/// The names of a list that JSON has, so that an outage of a large cluster gives a small report.
const MAX_IN_JSON: usize = 1000;
