//! All nodes that a move of a hybrid key version has seated, as far as this node took part.

use super::{Read, get, tag, version_key};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{CodecError, Format, Part, Reader, Subject, Writer, seating::Seating};

pub(crate) fn seating(store: &dyn Store, subject: &Subject) -> Read<Seating> {
    let stored: Option<Stored> = get(store, Tree::Records, &place(subject), "seating")?;
    Ok(stored.map(|stored| stored.0).unwrap_or_default())
}

pub(crate) fn put_seating(batch: Batch, subject: &Subject, seating: Seating) -> Batch {
    batch.put(Tree::Records, place(subject), Stored(seating).to_bytes())
}

fn place(subject: &Subject) -> Vec<u8> {
    version_key(tag::SEATING, &subject.key, subject.version)
}

struct Stored(Seating);

impl Part for Stored {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Seating::read(r).map(Self)
    }
}

impl Format for Stored {
    const KIND: &'static str = "QSTG";
}
