//! A client's question about which versions of a key are retired, and the answer that a node signs
//! (`docs/protocol/news.md`).
//!
//! The order about a key's state also has its tags and aliases, so a client without a grant gets the
//! nodes' word in its place.

use crate::call::Viewer;
use quorate_types::{
    CodecError, Disabled, Format, KeyName, Part, Reader, SetKeyState, Writer, version_deletion,
};

/// A question to one node. Its bytes are what the node's [`Answer`] is signed over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// Fresh randomness, against the replay of an answer.
    pub nonce: [u8; 32],
    /// The client that asks.
    pub viewer: Viewer,
    /// The key's own name.
    pub name: KeyName,
}

/// A node's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The [`public_part`] of the key's state. `None` unless the key decrypts or signs, and the client
    /// may fetch its public key.
    pub state: Option<SetKeyState>,
    /// The versions that this node has destroyed.
    pub destroyed: Disabled,
}

impl Answer {
    /// The answer about a free name, and about a key that the client must not know of.
    pub const BLANK: Self = Self { state: None, destroyed: Disabled::Versions(Vec::new()) };
}

/// Returns a state with only its revision, its disabled versions and its deletions.
#[must_use]
pub fn public_part(state: &SetKeyState) -> SetKeyState {
    let deletions = state
        .tags
        .iter()
        .filter(|tag| version_deletion::from_tag(tag.name.as_str(), tag.value.as_str()).is_some());
    SetKeyState {
        revision: state.revision,
        tags: deletions.cloned().collect(),
        disabled: state.disabled.clone(),
        deletion: state.deletion,
        ..SetKeyState::initial(state.name.clone())
    }
}

/// Returns the state that `threshold` answers of different members have in common. Fewer members can
/// neither retire a version, nor hide that the others would refuse it.
#[must_use]
pub fn agreed(answers: &[Answer], threshold: usize) -> Option<&SetKeyState> {
    let states = || answers.iter().filter_map(|answer| answer.state.as_ref());
    let is_agreed = |state: &&SetKeyState| states().filter(|s| s == state).count() >= threshold;
    states().filter(is_agreed).max_by_key(|state| state.rank())
}

impl Part for Question {
    fn write(&self, w: &mut Writer) {
        self.nonce.write(w);
        self.viewer.write(w);
        self.name.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { nonce: Part::read(r)?, viewer: Part::read(r)?, name: Part::read(r)? })
    }
}

impl Format for Question {
    const KIND: &'static str = "QRTQ";
}

impl Part for Answer {
    fn write(&self, w: &mut Writer) {
        w.option(self.state.as_ref());
        self.destroyed.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { state: r.option("state")?, destroyed: Part::read(r)? })
    }
}

impl Format for Answer {
    const KIND: &'static str = "QRTA";
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(revision: u64, disabled: Disabled) -> Answer {
        let initial = SetKeyState::initial("k".parse().unwrap());
        Answer { state: Some(SetKeyState { revision, disabled, ..initial }), ..Answer::BLANK }
    }

    #[test]
    fn state_needs_a_threshold_of_equal_answers() {
        let (live, lie) = (answer(1, Disabled::Versions(Vec::new())), answer(9, Disabled::All));
        assert_eq!(agreed(&[lie.clone(), live.clone(), Answer::BLANK, Answer::BLANK], 2), None);
        assert_eq!(agreed(&[lie, live.clone(), live.clone()], 2), live.state.as_ref());
    }

    #[test]
    fn answer_keeps_its_bytes() {
        let bytes = answer(4, Disabled::All).to_bytes();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let expected =
            "51525441 0001 01 000000016b 0000000000000004 00000000 0000 0000 02 00 01 0000";
        assert_eq!(hex, expected.replace(' ', ""));
    }
}
