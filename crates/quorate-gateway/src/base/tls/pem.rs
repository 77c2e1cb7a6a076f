//! PEM files as editors, exports and `cat` leave them. rustls skips a block without an error unless
//! its first line is exact, which would drop an authority or an intermediate unnoticed.

use crate::base::{StartError, reload::MAX_FILE};
use std::{fs::File, io::Read, path::Path};
use zeroize::Zeroizing;

/// Reads a file, and returns it in the form that rustls parses.
pub(super) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, StartError> {
    // The buffer never grows, which would leave an unwiped copy of a key.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_FILE as usize + 1));
    File::open(path)
        .and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes))
        .map_err(|error| StartError::config(format!("{}: {error}", path.display())))?;
    if bytes.len() as u64 > MAX_FILE {
        let path = path.display();
        return Err(StartError::config(format!(
            "{path} is larger than {MAX_FILE} bytes; is it the right file?"
        )));
    }
    Ok(normalize(&bytes))
}

fn normalize(file: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut text = Zeroizing::new(Vec::with_capacity(2 * file.len()));
    // Blocks are ASCII. This drops byte-order marks, the zeros of UTF-16, and accents in comments.
    for &byte in file.iter().filter(|byte| byte.is_ascii() && **byte != 0) {
        text.push(if byte == b'\r' { b'\n' } else { byte });
        // `cat` joins two blocks on one line if the first file lacks its last line end.
        if text.ends_with(b"----------BEGIN ") {
            let start = text.len() - "-----BEGIN ".len();
            text.insert(start, b'\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::{CertificateDer, pem::PemObject};

    const BLOCK: &str = "-----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----\n";

    fn count(file: &[u8]) -> usize {
        let text = normalize(file);
        CertificateDer::pem_slice_iter(&text)
            .map(Result::unwrap)
            .filter(|der| **der == [1, 2, 3])
            .count()
    }

    #[test]
    fn joined_files_keep_all_their_blocks() {
        let marked = format!("\u{feff}{BLOCK}");
        let files: [Vec<u8>; 6] = [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.into(),
            [b"subject=Z\xfcrich\n", BLOCK.as_bytes()].concat(),
            BLOCK.replace('\n', "\r").into(),
            BLOCK.replace('\n', "\r\n").into(),
            BLOCK.trim_end().into(),
        ];
        for first in &files {
            for second in &files {
                assert_eq!(count(&[&first[..], second].concat()), 2, "{first:?} {second:?}");
            }
        }
    }

    #[test]
    fn block_in_a_comment_stays_out() {
        let comment = format!("# {}\n", BLOCK.replace('\n', "\n# "));
        assert_eq!(count((comment + BLOCK).as_bytes()), 1);
    }
}
