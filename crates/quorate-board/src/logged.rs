//! A posting in an audit log: its body in parts, directly followed by the entry with its hash.
//!
//! The parts travel in `Event::Vouched`, whose bytes earlier releases pass over.

use crate::sheet::Stored;
use quorate_types::{
    CodecError, Event, Format, Part, Reader, Writer, group::MAX_STATEMENT, signed::MAX_BODY,
};
use std::mem;

/// Consecutive bytes of a [`Stored`] posting.
#[derive(Debug)]
pub struct BodyPart(Vec<u8>);

/// The parts that a reader of a log has met since the last other entry.
#[derive(Debug, Default)]
pub struct Assembly(Vec<u8>);

/// Returns the events that log a posting. They must be written in one batch.
#[must_use]
pub fn events(stored: &Stored) -> Vec<Event> {
    let bytes = stored.to_bytes();
    let parts = bytes.chunks(PART_BYTES).map(|chunk| BodyPart(chunk.to_vec()).to_bytes());
    let parts = parts.map(|statement| Event::Vouched { statement });
    parts.chain([Event::Order { order: stored.signed.hash() }]).collect()
}

impl Assembly {
    /// Takes a log's next event, and returns the posting that it completes. No signature is verified.
    pub fn push(&mut self, event: &Event) -> Option<Stored> {
        if let Event::Vouched { statement } = event
            && let Ok(BodyPart(part)) = BodyPart::from_bytes(statement)
            && self.0.len() < MAX_STORED
        {
            self.0.extend(part);
            return None;
        }
        let bytes = mem::take(&mut self.0);
        let Event::Order { order } = event else { return None };
        Stored::from_bytes(&bytes).ok().filter(|stored| stored.signed.hash() == *order)
    }
}

impl Part for BodyPart {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self(r.take(r.remaining(), "part of a posting")?.to_vec()))
    }
}

impl Format for BodyPart {
    const KIND: &'static str = "QBLP";
}

/// The bytes in a statement after its kind and version.
const PART_BYTES: usize = MAX_STATEMENT - 6;
/// More bytes than the longest posting has with all its signatures.
const MAX_STORED: usize = 2 * MAX_BODY;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SignedPosting;
    use quorate_types::{AuditEntry, Hash, Millis, Signed};

    #[test]
    fn longest_body_returns_only_under_its_hash() {
        let signed = SignedPosting(Signed::unsigned(vec![7; MAX_BODY]));
        let stored = Stored { signed, arrived: Millis(1), confirmed: Some(Millis(2)) };
        let read = |events: Vec<Event>| {
            let mut assembly = Assembly::default();
            let leaves = events.into_iter().map(|event| AuditEntry { at: Millis(1), event });
            let entries = leaves.map(|entry| AuditEntry::from_bytes(&entry.to_bytes()).unwrap());
            Vec::from_iter(entries.filter_map(|entry| assembly.push(&entry.event)))
        };
        let mut logged = events(&stored);
        let Event::Vouched { statement } = &logged[0] else { panic!("the body comes first") };
        assert!(statement.starts_with(b"QBLP\0\x01QHPO\0\x01"));
        // A crash can cut a batch short, and the next start logs the posting again.
        assert_eq!(read([&logged[..3], &[Event::Started], &logged].concat()), [stored]);
        *logged.last_mut().unwrap() = Event::Order { order: Hash([1; 32]) };
        assert_eq!(read(logged), []);
    }
}
