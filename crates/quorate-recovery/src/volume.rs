//! Volumes: the files of backups and recoveries.
//!
//! A volume is a sequence of *frames*, each one top-level format with a check of its own. So damage
//! costs only the frames that it hits, or at worst those behind it.

use quorate_crypto::hash::{Label, hash32};
use quorate_types::{CodecError, Format, Reader, Writer};
use thiserror::Error;

/// The first bytes of every volume: its kind and its version.
pub const MAGIC: [u8; 6] = *b"QVOL\0\x01";
/// The largest frame. The longest roster chain fits.
pub const MAX_FRAME: usize = 64 << 20;

const CHECK_LEN: usize = 8;

/// A volume that is being written.
pub struct Volume(Writer);

impl Default for Volume {
    fn default() -> Self {
        let mut w = Writer::new();
        w.raw(&MAGIC);
        Self(w)
    }
}

impl Volume {
    /// Appends a value.
    pub fn push(&mut self, value: &impl Format) {
        self.push_frame(&value.to_bytes());
    }

    /// Appends the canonical bytes of a value.
    pub fn push_frame(&mut self, frame: &[u8]) {
        self.0.bytes(frame);
        self.0.raw(&check(frame));
    }

    /// Returns the bytes. They end with an empty frame, without which a cut between two frames
    /// would go unnoticed.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        self.push_frame(&[]);
        self.0.finish()
    }
}

/// What is wrong with a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Damage {
    /// It does not begin like a volume.
    #[error("it is no file of a backup or a recovery, or its beginning is damaged")]
    Foreign,
    /// It has another version.
    #[error("a later release has written it, or its beginning is damaged")]
    Version,
    /// It ends early, or a length in it is damaged.
    #[error("it is cut short or damaged after {0} whole entries")]
    CutShort(usize),
    /// Frames fail their checks.
    #[error("{0} of its entries are damaged")]
    Frames(usize),
    /// Bytes follow its end.
    #[error("other bytes follow its end")]
    Trailing,
}

/// Returns the intact frames of a volume, and its damage.
#[must_use]
pub fn read(bytes: &[u8]) -> (Vec<&[u8]>, Option<Damage>) {
    let Some(rest) = bytes.strip_prefix(&MAGIC) else {
        let damage = match bytes.get(..MAGIC.len()) {
            None if MAGIC.starts_with(bytes) => Damage::CutShort(0),
            Some(start) if start[..4] == MAGIC[..4] => Damage::Version,
            _ => Damage::Foreign,
        };
        return (Vec::new(), Some(damage));
    };
    let mut r = Reader::new(rest);
    let (mut frames, mut damaged) = (Vec::new(), 0);
    let damage = loop {
        match next_frame(&mut r) {
            Err(_) => break Some(Damage::CutShort(frames.len())),
            Ok(None) => damaged += 1,
            Ok(Some([])) if damaged > 0 => break Some(Damage::Frames(damaged)),
            Ok(Some([])) => break (r.remaining() > 0).then_some(Damage::Trailing),
            Ok(Some(frame)) => frames.push(frame),
        }
    };
    (frames, damage)
}

fn next_frame<'a>(r: &mut Reader<'a>) -> Result<Option<&'a [u8]>, CodecError> {
    let frame = r.bytes(MAX_FRAME, "frame")?;
    Ok((r.array("check")? == check(frame)).then_some(frame))
}

fn check(frame: &[u8]) -> [u8; CHECK_LEN] {
    let hash = hash32(Label::VOLUME_FRAME, &[frame]);
    std::array::from_fn(|at| hash[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAMES: [&[u8]; 3] = [b"one", b"second", b"3"];

    fn volume() -> Vec<u8> {
        let mut volume = Volume::default();
        FRAMES.iter().for_each(|frame| volume.push_frame(frame));
        volume.finish()
    }

    #[test]
    fn every_cut_and_every_flip_is_noticed() {
        let whole = volume();
        assert_eq!(read(&whole), (FRAMES.to_vec(), None));
        for at in 0..whole.len() {
            let (frames, damage) = read(&whole[..at]);
            assert_eq!(damage, Some(Damage::CutShort(frames.len())), "cut at {at}");
            assert!(FRAMES.starts_with(&frames));
            let mut flipped = whole.clone();
            flipped[at] ^= 4;
            let (frames, damage) = read(&flipped);
            assert!(damage.is_some() && frames.iter().all(|frame| FRAMES.contains(frame)));
        }
        assert_eq!(read(&[&whole[..], b"\n"].concat()).1, Some(Damage::Trailing));
    }

    #[test]
    fn frames_behind_a_damaged_one_are_read() {
        let mut bytes = volume();
        bytes[MAGIC.len() + 4] ^= 1;
        assert_eq!(read(&bytes), (FRAMES[1..].to_vec(), Some(Damage::Frames(1))));
    }
}
