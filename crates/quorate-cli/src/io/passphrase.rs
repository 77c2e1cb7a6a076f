//! Obtains the passphrase of an identity key, from a file or the terminal.

use crate::error::Failure;
use quorate_types::text;
use std::{
    env,
    fs::File,
    io::{self, IsTerminal, Read},
    path::Path,
};
use zeroize::Zeroizing;

type Passphrase = Zeroizing<Vec<u8>>;

/// Obtains the passphrase of a sealed key. If a file has two readings, `opens` decides between them.
pub(crate) fn ask(prompt: &str, opens: impl FnOnce(&[u8]) -> bool) -> Result<Passphrase, Failure> {
    match env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()) {
        Some(path) => from_file(path.as_ref(), opens).map_err(|e| Failure::io(path.display(), &e)),
        None => from_terminal(prompt),
    }
}

/// Obtains a passphrase to seal a key with. A terminal asks twice, since a typo would lose the key.
pub(crate) fn ask_new() -> Result<Passphrase, Failure> {
    match env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()) {
        Some(path) => {
            // A new seal always uses the decoded line. The raw one exists only to open old keys.
            from_file(path.as_ref(), |_| false).map_err(|e| Failure::io(path.display(), &e))
        }
        None => ask_twice(from_terminal),
    }
}

fn ask_twice(
    mut ask: impl FnMut(&str) -> Result<Passphrase, Failure>,
) -> Result<Passphrase, Failure> {
    let passphrase = ask("New passphrase: ")?;
    if ask("Repeat it: ")? != passphrase {
        return Err(Failure::usage("the two passphrases differ, so nothing was sealed"));
    }
    Ok(passphrase)
}

fn from_file(path: &Path, opens: impl FnOnce(&[u8]) -> bool) -> io::Result<Passphrase> {
    // Allocate once, since a growing buffer would leave copies in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_FILE + 1));
    if File::open(path)?.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)? > MAX_FILE {
        return Err(io::Error::other(format!("a passphrase file has at most {MAX_FILE} bytes")));
    }
    let decoded = text::decode(&bytes).map(|text| first_line(&Zeroizing::new(text)));
    // Release 0.1.0 sealed under the raw line, including a byte-order mark.
    match std::str::from_utf8(&bytes).map(first_line) {
        Ok(raw) if decoded.as_ref() != Ok(&raw) && opens(&raw) => Ok(raw),
        _ => Ok(decoded?),
    }
}

fn first_line(text: &str) -> Passphrase {
    Zeroizing::new(text.lines().next().unwrap_or_default().into())
}

fn from_terminal(prompt: &str) -> Result<Passphrase, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!(
            "the identity key is sealed: set {FILE_VARIABLE}, or run on a terminal"
        )));
    }
    let typed = rpassword::prompt_password(prompt).map_err(|e| Failure::io("the terminal", &e))?;
    Ok(Zeroizing::new(typed.into_bytes()))
}

/// Names a file whose first line is the passphrase.
pub(crate) const FILE_VARIABLE: &str = "QUORATE_PASSPHRASE_FILE";
/// The largest such file in bytes, so that a device without an end is refused.
const MAX_FILE: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_decoded_unless_raw_bytes_open() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let marked = "\u{feff}grüne Wiese\r\n";
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, sealed_under) in [
            (&wide[..], "grüne Wiese"),
            (marked.as_bytes(), "grüne Wiese"),
            (marked.as_bytes(), "\u{feff}grüne Wiese"),
        ] {
            std::fs::write(&file, bytes).unwrap();
            let read = from_file(file.path(), |raw| raw == sealed_under.as_bytes()).unwrap();
            assert_eq!(*read, sealed_under.as_bytes());
        }
    }

    #[test]
    fn mistyped_new_passphrase_is_refused() {
        let typing = |lines: [&str; 2]| {
            let mut lines = lines.into_iter();
            ask_twice(|_| Ok(first_line(lines.next().unwrap())))
        };
        assert_eq!(*typing(["horse", "horse"]).unwrap(), b"horse");
        assert!(typing(["horse", "house"]).is_err());
    }
}
