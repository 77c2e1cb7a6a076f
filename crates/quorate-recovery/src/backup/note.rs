//! What a custodian states about a generation.

use crate::authored::{Authored, unknown};
use quorate_crypto::PublicKey;
use quorate_types::{
    CodecError, Fingerprint, Format, Hash, Millis, Part, Reader, Writer, armor::Title,
    codec::ascending,
};

/// The most faulty dealers that a note names.
pub(crate) const MAX_NAMED: usize = 128;

/// A custodian's statement. It is that person's word: nobody can check it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The hash of the generation.
    pub generation: Hash,
    /// The time, by the custodian's clock.
    pub at: Millis,
    /// What the custodian states.
    pub finding: Finding,
}

impl Note {
    /// The title of a signed note in a text.
    pub const TITLE: Title = Title("QUORATE CUSTODIAN NOTE");
}

/// A note with its custodian's signature.
pub type SignedNote = Authored<Note>;

/// The content of a note.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// The custodian has opened its values in a backup.
    Checked {
        /// The number of key versions with good values from `t` dealers.
        good: u32,
        /// The number of those that were dealt, and have fewer.
        bad: u32,
        /// The identities of nodes that dealt a wrong value, ascending.
        faulty: Vec<PublicKey>,
    },
    /// The custodian destroys every copy of the seed.
    Destroyed,
}

impl Part for Note {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        self.generation.write(w);
        self.at.write(w);
        match &self.finding {
            Finding::Checked { good, bad, faulty } => {
                w.u8(1);
                w.u32(*good);
                w.u32(*bad);
                w.list(faulty);
            }
            Finding::Destroyed => w.u8(2),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (fingerprint, generation, at) = (Part::read(r)?, Part::read(r)?, Part::read(r)?);
        let finding = match r.u8("finding")? {
            1 => {
                let (good, bad) = (r.u32("good versions")?, r.u32("bad versions")?);
                let faulty: Vec<PublicKey> = r.list(MAX_NAMED, "faulty dealers")?;
                ascending(&faulty, "faulty dealers", |key| *key)?;
                Finding::Checked { good, bad, faulty }
            }
            2 => Finding::Destroyed,
            other => return Err(unknown("finding", other)),
        };
        Ok(Self { fingerprint, generation, at, finding })
    }
}

impl Format for Note {
    const KIND: &'static str = "QCNT";
}
