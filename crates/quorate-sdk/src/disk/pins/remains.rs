//! Reads pins as a source of a recovery.

use super::{Pin, SealPin, StatePin, TITLE};
use quorate_recovery::{Remains, SealPart};
use quorate_types::{CodecError, Format, Hash, armor};

/// The title of a pin's armored text.
pub const PIN_TITLE: &str = TITLE.0;

/// Adds the records, the order or the part of a seal in the pin file of this name.
pub fn add_pin(file: &str, text: &str, remains: &mut Remains) -> Result<(), CodecError> {
    let bytes = armor::decode(TITLE, text)?;
    let is = |kind: &str| bytes.starts_with(kind.as_bytes());
    if is(Pin::KIND) {
        let pin = Pin::from_bytes(&bytes)?;
        pin.newest.iter().chain([&pin.record]).for_each(|record| remains.add(record));
    } else if is(StatePin::KIND) {
        remains.add(&StatePin::from_bytes(&bytes)?.order);
    } else if is(SealPin::KIND)
        && let Some((nonce, part)) = seal_part(file)
    {
        remains.add(&SealPart { nonce, part, content: SealPin::from_bytes(&bytes)?.0 });
    }
    Ok(())
}

/// Inverts [`super::seal_file`].
fn seal_part(file: &str) -> Option<([u8; 32], u32)> {
    let (nonce, part) = file.strip_suffix("@seal")?.split_once('-')?;
    Some((nonce.parse::<Hash>().ok()?.0, part.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::pins::seal_file;

    #[test]
    fn pinned_part_of_a_seal_is_read() {
        let (mut remains, text) = (Remains::default(), armor::write(TITLE, &SealPin(vec![1, 2])));
        add_pin(&seal_file(&[7; 32], 3), &text, &mut remains).unwrap();
        let part = SealPart { nonce: [7; 32], part: 3, content: vec![1, 2] };
        assert_eq!(remains.all::<SealPart>().collect::<Vec<_>>(), [part]);
    }
}
