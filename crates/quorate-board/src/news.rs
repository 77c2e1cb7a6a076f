//! A client's question about what has changed at a node, and the answer that the node signs
//! (`docs/protocol/news.md`).

use crate::{call::Viewer, retirement};
use quorate_types::{CodecError, Format, Hash, KeyName, Part, Reader, StateRank, Writer};

/// The most names in a question, and the most changed keys in an answer.
pub const MAX_NAMES: usize = 1000;

/// A question to one node. Its bytes are what the node's [`Answer`] is signed over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// Fresh randomness, against the replay of an answer.
    pub nonce: [u8; 32],
    /// The client that asks.
    pub viewer: Viewer,
    /// The cursor of the node's last answer.
    pub since: Option<Cursor>,
    /// Keys or aliases whose marks are wanted, changed or not.
    pub names: Vec<KeyName>,
}

/// Either of the questions that `News.Changes` carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnyQuestion {
    /// What has changed?
    Changes(Question),
    /// Which versions of a key are retired?
    Retirement(retirement::Question),
}

impl AnyQuestion {
    /// Parses a question by its kind.
    ///
    /// # Errors
    /// [`CodecError`] for any other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        if bytes.starts_with(retirement::Question::KIND.as_bytes()) {
            return Format::from_bytes(bytes).map(Self::Retirement);
        }
        Format::from_bytes(bytes).map(Self::Changes)
    }

    /// Returns the client that asks.
    #[must_use]
    pub fn viewer(&self) -> &Viewer {
        match self {
            Self::Changes(question) => &question.viewer,
            Self::Retirement(question) => &question.viewer,
        }
    }
}

/// A place among a node's changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// Stands for the node's process and roster, and for the client's groups and mandates.
    pub run: Hash,
    /// The number of the next change.
    pub next: u64,
}

/// A node's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The version of the node's newest roster.
    pub roster: u32,
    /// Where the next question continues.
    pub cursor: Cursor,
    /// How much of the time since the question's cursor `changed` covers.
    pub coverage: Coverage,
    /// The changed keys that the client may use, or could use before the change.
    pub changed: Vec<(KeyName, Mark)>,
    /// The mark of each name of the question.
    pub named: Vec<Mark>,
}

/// The part of the changes that an answer lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// All, up to now.
    Whole,
    /// Those up to the answer's cursor. More follow.
    Part,
    /// None: the node cannot continue at the question's cursor, so earlier marks may be outdated.
    Broken,
}

/// How far a key has come at a node. It shows a client only what a look-up would.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Whether the client may read the key's state.
    pub is_own: bool,
    /// The key, if the name is an alias.
    pub alias_of: Option<KeyName>,
    /// The newest version; 0 if there is none.
    pub version: u32,
    /// The number of that version's epoch in force.
    pub epoch: u64,
    /// The rank of the key's state, also if the client may read only [its public part](retirement).
    pub state: StateRank,
    /// The revision of the key's grants.
    pub access: u64,
}

impl Mark {
    /// The mark of a free name, and of a key that the client must not know of.
    pub const BLANK: Self = Self {
        is_own: false,
        alias_of: None,
        version: 0,
        epoch: 0,
        state: StateRank { revision: 0, keeps: true },
        access: 0,
    };
}

impl Part for Question {
    fn write(&self, w: &mut Writer) {
        self.nonce.write(w);
        self.viewer.write(w);
        w.option(self.since.as_ref());
        w.list(&self.names);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            nonce: Part::read(r)?,
            viewer: Part::read(r)?,
            since: r.option("cursor")?,
            names: r.list(MAX_NAMES, "names")?,
        })
    }
}

impl Format for Question {
    const KIND: &'static str = "QNWQ";
}

impl Part for Cursor {
    fn write(&self, w: &mut Writer) {
        self.run.write(w);
        w.u64(self.next);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { run: Part::read(r)?, next: r.u64("next change")? })
    }
}

impl Part for Answer {
    fn write(&self, w: &mut Writer) {
        w.u32(self.roster);
        self.cursor.write(w);
        w.u8(match self.coverage {
            Coverage::Whole => 1,
            Coverage::Part => 2,
            Coverage::Broken => 3,
        });
        let (names, marks): (Vec<KeyName>, Vec<Mark>) = self.changed.iter().cloned().unzip();
        w.list(&names);
        marks.iter().for_each(|mark| mark.write(w));
        w.list(&self.named);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (roster, cursor) = (r.u32("roster")?, Part::read(r)?);
        let coverage = match r.u8("coverage")? {
            1 => Coverage::Whole,
            2 => Coverage::Part,
            3 => Coverage::Broken,
            _ => return Err(CodecError::invalid("coverage", "is 1, 2 or 3")),
        };
        let mut changed = Vec::new();
        for name in r.list::<KeyName>(MAX_NAMES, "changed keys")? {
            changed.push((name, Part::read(r)?));
        }
        Ok(Self { roster, cursor, coverage, changed, named: r.list(MAX_NAMES, "marks")? })
    }
}

impl Format for Answer {
    const KIND: &'static str = "QNWA";
}

impl Part for Mark {
    fn write(&self, w: &mut Writer) {
        w.bool(self.is_own);
        w.option(self.alias_of.as_ref());
        w.u32(self.version);
        w.u64(self.epoch);
        w.u64(self.state.revision);
        w.bool(self.state.keeps);
        w.u64(self.access);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            is_own: r.bool("own")?,
            alias_of: r.option("alias")?,
            version: r.u32("version")?,
            epoch: r.u64("epoch")?,
            state: StateRank { revision: r.u64("state")?, keeps: r.bool("keeps")? },
            access: r.u64("access")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_keeps_its_bytes() {
        let state = StateRank { revision: 4, keeps: false };
        let mark = Mark { is_own: true, alias_of: None, version: 2, epoch: 3, state, access: 5 };
        let answer = Answer {
            roster: 1,
            cursor: Cursor { run: Hash([0xaa; 32]), next: 9 },
            coverage: Coverage::Part,
            changed: vec![("k".parse().unwrap(), mark)],
            named: vec![Mark::BLANK],
        };
        let hex: String = answer.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = [
            "514e5741 0001 00000001",
            &"aa".repeat(32),
            "0000000000000009 02 0001 000000016b",
            "01 00 00000002 0000000000000003 0000000000000004 00 0000000000000005 0001",
            "00 00 00000000 0000000000000000 0000000000000000 01 0000000000000000",
        ];
        assert_eq!(hex, expected.concat().replace(' ', ""));
        assert_eq!(Answer::from_bytes(&answer.to_bytes()).unwrap(), answer);
    }
}
