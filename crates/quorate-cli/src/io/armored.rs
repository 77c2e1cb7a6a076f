//! Streams ciphertexts as text: `--armor` writes it, and every command that decrypts detects it.

mod surroundings;

pub(crate) use self::surroundings::Surplus;

use self::surroundings::Surroundings;
use super::{
    destination::{Content, Destination, is_terminal},
    input::Origin,
    text_stream::Utf8,
};
use crate::{error, failure::Failure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_types::armor::Title;
use std::{
    io::{self, BufRead, BufReader, IoSlice, Read, Write},
    path::Path,
};

/// Bytes of a line of 64 characters.
const LINE: usize = 48;
/// Maximum number of bytes before the BEGIN line, enough for the text of a mail.
const MAX_BEFORE: u64 = 64 * 1024;
/// The number of bytes that identify another format.
const SIGNATURE: u64 = 16;
/// The first bytes of every binary ciphertext.
const KIND: &[u8] = b"QRT";

/// Writes base64 between a BEGIN and an END line.
#[derive(Debug)]
pub struct Armorer<W> {
    to: W,
    /// Bytes that do not yet fill a line.
    rest: Vec<u8>,
}

impl<W: Write> Armorer<W> {
    /// Creates the writer and writes the BEGIN line.
    ///
    /// # Errors
    /// Fails if the writer fails.
    pub fn new(mut to: W) -> io::Result<Self> {
        writeln!(to, "-----BEGIN {}-----", Title::CIPHERTEXT.0)?;
        Ok(Self { to, rest: Vec::with_capacity(LINE) })
    }

    /// Writes the remaining bytes and the END line, and returns the inner writer.
    ///
    /// # Errors
    /// Fails if the writer fails.
    pub fn finish(mut self) -> io::Result<W> {
        if !self.rest.is_empty() {
            writeln!(self.to, "{}", STANDARD.encode(&self.rest))?;
        }
        writeln!(self.to, "-----END {}-----", Title::CIPHERTEXT.0)?;
        Ok(self.to)
    }
}

impl<W: Write> Write for Armorer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.rest.extend_from_slice(bytes);
        // Only full lines are encoded, so that padding appears at the very end alone.
        let whole = self.rest.len() / LINE * LINE;
        let mut text = String::with_capacity(whole / 3 * 4 + whole / LINE);
        for line in self.rest.as_chunks::<LINE>().0 {
            STANDARD.encode_string(line, &mut text);
            text.push('\n');
        }
        self.rest.drain(..whole);
        self.to.write_all(text.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// The destination of a ciphertext, binary or armoured.
#[derive(Debug)]
pub enum Sealed {
    /// Receives the bytes unchanged.
    Plain(Destination),
    /// Receives the bytes as text.
    Armored(Armorer<Destination>),
}

impl Sealed {
    /// Refuses binary output to a terminal. Commands call this before they contact the cluster.
    ///
    /// # Errors
    /// Fails with the options that avoid the problem.
    pub fn must_fit(path: Option<&Path>, armor: bool) -> Result<(), Failure> {
        if !armor && is_terminal(path) {
            return Err(Failure::usage(
                "a ciphertext is binary, and is not written to a terminal: use --armor for text, \
                 --out FILE, or --out - to write it anyway",
            ));
        }
        Ok(())
    }

    /// Opens a file, or stdout for `None` and `-`.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn open(path: Option<&Path>, armor: bool) -> Result<Self, Failure> {
        Self::new(Destination::open(path, Content::Public)?, armor)
    }

    pub(crate) fn new(to: Destination, armor: bool) -> Result<Self, Failure> {
        if armor {
            Armorer::new(to).map(Self::Armored).map_err(|e| Failure::io("output", &e))
        } else {
            Ok(Self::Plain(to))
        }
    }

    /// Finishes the ciphertext and commits the output.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn keep(self) -> Result<(), Failure> {
        match self {
            Self::Plain(to) => to.keep(),
            Self::Armored(armorer) => {
                armorer.finish().map_err(|e| Failure::io("output", &e))?.keep()
            }
        }
    }
}

impl Write for Sealed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(to) => to.write(bytes),
            Self::Armored(to) => to.write(bytes),
        }
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(to) => to.write_vectored(slices),
            Self::Armored(to) => to.write_vectored(slices),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(to) => to.flush(),
            Self::Armored(to) => to.flush(),
        }
    }
}

/// Returns a reader of the ciphertext in `from`, which is binary or armoured inside a text.
/// Reading fails if that text has a second ciphertext.
///
/// # Errors
/// Fails on a read error.
pub fn unarmored(from: impl Read + Send + 'static) -> Result<Box<dyn Read + Send>, Failure> {
    Ok(unarmored_from(from, Origin::Elsewhere)?)
}

/// As [`unarmored`]. Reading also fails with a [`Surplus`] if the output would replace other text.
pub(crate) fn unarmored_from(
    mut from: impl Read + Send + 'static,
    origin: Origin,
) -> Result<Box<dyn Read + Send>, error::Failure> {
    let failed = |error| error::Failure::io("input", &error);
    let mut start = Vec::new();
    (&mut from).take(SIGNATURE).read_to_end(&mut start).map_err(failed)?;
    if let Some(kind) = foreign_format(&start) {
        return Err(error::Failure::invalid_ciphertext(format!("the input is {kind}")));
    }
    // Put the inspected bytes back in front, since a pipe cannot be rewound.
    open(Utf8::new(io::Cursor::new(start).chain(from)), origin).map_err(failed)
}

/// Describes input that users mistake for a ciphertext, by its first bytes.
fn foreign_format(start: &[u8]) -> Option<&'static str> {
    // `UVJUM` is how a ciphertext begins in base64, and FF FE is the byte order mark of UTF-16.
    let formats: [(&[u8], _); 5] = [
        (b"age-encryption", "an age file: use `age -d`"),
        (b"-----BEGIN AGE", "an age file: use `age -d`"),
        (b"vault:v", "a Transit ciphertext: pass it through `cut -d: -f3 | base64 -d`"),
        (b"UVJUM", "a ciphertext in base64: pass it through `base64 -d`"),
        (
            b"\xff\xfeQ\0R\0T\0",
            "a binary ciphertext that was damaged by saving it as UTF-16, as PowerShell's `>` \
             does: encrypt with --out or --armor",
        ),
    ];
    formats.into_iter().find(|(prefix, _)| start.starts_with(prefix)).map(|(_, kind)| kind)
}

fn open(
    mut from: impl BufRead + Send + 'static,
    origin: Origin,
) -> io::Result<Box<dyn Read + Send>> {
    let begin = format!("-----BEGIN {}-----", Title::CIPHERTEXT.0);
    let mut start = Vec::new();
    (&mut from).take(KIND.len() as u64).read_to_end(&mut start)?;
    // A binary ciphertext skips the search: its bytes could contain a BEGIN line, or no newline.
    while start != KIND {
        let left = MAX_BEFORE.saturating_sub(start.len() as u64);
        let line = start.len();
        if left == 0 || (&mut from).take(left).read_until(b'\n', &mut start)? == 0 {
            break;
        }
        // The first line includes the bytes that were read to test for `KIND`.
        let line = if line == KIND.len() { 0 } else { line };
        let found =
            std::str::from_utf8(&start[line..]).ok().and_then(|text| text.split_once(&begin));
        if let Some((indent, body)) = found {
            let around = Surroundings::new(&start[..line + indent.len()], origin);
            // Pasting can join lines, so base64 may follow on the BEGIN line itself.
            let body = io::Cursor::new(body.as_bytes().to_vec()).chain(from);
            return Ok(Box::new(Dearmorer {
                from: BufReader::new(body),
                around,
                ended: false,
                digits: Vec::new(),
                ready: Vec::new(),
                position: 0,
            }));
        }
    }
    // No armour: return every byte, and let the ciphertext parser judge them.
    Ok(Box::new(io::Cursor::new(start).chain(from)))
}

/// Decodes the output of an [`Armorer`], starting after the BEGIN line.
struct Dearmorer<R> {
    from: BufReader<R>,
    around: Surroundings,
    /// Whether the END line was reached, and the text after it was checked.
    ended: bool,
    /// Base64 digits that do not yet form a group of four.
    digits: Vec<u8>,
    ready: Vec<u8>,
    position: usize,
}

impl<R: Read> Dearmorer<R> {
    /// Decodes the buffered input, up to the dash that begins the END line.
    fn decode(&mut self) -> io::Result<()> {
        let text = self.from.fill_buf()?;
        if text.is_empty() {
            return Err(damaged("the text ends before its END line"));
        }
        // Standard base64 has no dash, so the first one begins the END line.
        let end = text.iter().position(|byte| *byte == b'-');
        let length = end.unwrap_or(text.len());
        // Skip mail quoting and any kind of white space between the digits.
        for &byte in &text[..length] {
            if byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=') {
                self.digits.push(byte);
            } else {
                self.around.skip(byte);
            }
        }
        self.from.consume(length);
        // A buffer can end inside a group of four digits, whose rest comes with the next read.
        let whole = match end {
            Some(_) => self.digits.len(),
            None => self.digits.len() / 4 * 4,
        };
        self.ready.clear();
        self.position = 0;
        // The ciphertext's last bytes are held back until the whole input is known.
        if end.is_some() {
            self.around.finish(&mut self.from)?;
        }
        let decoded = STANDARD.decode_vec(&self.digits[..whole], &mut self.ready);
        decoded.map_err(|_| damaged("the base64 between its lines is damaged"))?;
        self.digits.drain(..whole);
        self.ended = end.is_some();
        Ok(())
    }
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the armoured ciphertext: {what}"))
}

impl<R: Read> Read for Dearmorer<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        // White space decodes to nothing, and returning 0 would signal the end of input.
        while self.position == self.ready.len() && !self.ended && !out.is_empty() {
            self.decode()?;
        }
        let left = &self.ready[self.position..];
        let length = left.len().min(out.len());
        out[..length].copy_from_slice(&left[..length]);
        self.position += length;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn armored(bytes: &[u8]) -> String {
        let mut armorer = Armorer::new(Vec::new()).unwrap();
        // The pieces do not align with lines.
        bytes.chunks(1000).for_each(|part| armorer.write_all(part).unwrap());
        String::from_utf8(armorer.finish().unwrap()).unwrap()
    }

    fn read(text: &[u8]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        unarmored(io::Cursor::new(text.to_vec())).unwrap().read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    #[test]
    fn armoured_bytes_are_read_back_at_any_length() {
        for length in [0, 1, 47, 48, 49, 96, 300_001] {
            let bytes: Vec<u8> = (0..length).map(|i: u32| (i % 251) as u8).collect();
            let text = armored(&bytes);
            assert!(text.lines().all(|line| line.len() <= 64));
            assert!(read(text.as_bytes()).unwrap() == bytes, "{length}");
        }
    }

    #[test]
    fn a_pasted_ciphertext_is_found() {
        let text = armored(&[7; 200]);
        let quoted: String = text.lines().map(|line| format!("> {line}\r\n")).collect();
        let mail = format!("Hi,\n\nhere it is:\n{text}\n--\nBob");
        let utf16: Vec<u8> = "\u{feff}"
            .encode_utf16()
            .chain(text.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect();
        for text in [quoted.as_bytes(), mail.as_bytes(), &utf16, text.replace('\n', "").as_bytes()]
        {
            assert_eq!(read(text).unwrap(), [7; 200]);
        }
    }

    #[test]
    fn what_is_not_armoured_passes_unchanged() {
        for bytes in [&b""[..], b"Q", b"QRT1\0\x01", b"hello\nworld", &[0xff; 70_000]] {
            assert!(read(bytes).unwrap() == bytes);
        }
    }

    #[test]
    fn damage_is_an_error() {
        let text = armored(&[7; 200]);
        assert!(read(&text.as_bytes()[..text.len() / 2]).is_err());
        assert!(read(text.replacen("Bw", "B", 1).as_bytes()).is_err());
    }

    #[test]
    fn a_second_ciphertext_is_an_error() {
        let binary = [b"QRT1\0\x01", &[b'x'; 200][..]].concat();
        let (text, gap) = (armored(&binary), "words\n".repeat(30_000));
        let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
        let wide: [Vec<u8>; 2] = [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        let beheaded = text.replacen("BEGIN", "BEGUN", 1);
        let line = format!("{{\"wrapped\":\"{}\"}}\n", STANDARD.encode(&binary));
        let [text, gap, beheaded, line] = [&text, &gap, &beheaded, &line].map(String::as_bytes);
        let inputs: [&[&[u8]]; 11] = [
            &[text, text],
            &[text, gap, text],
            &[text, &binary],
            &[b"\n", &binary, b"\n", text],
            &[text, beheaded],
            &[beheaded, text],
            &[b"\xe4 ", text, text],
            &[text, line],
            &[text, &wide[0]],
            &[&wide[0], text, text],
            &[&wide[1], &binary],
        ];
        for (at, parts) in inputs.iter().enumerate() {
            let error = read(&parts.concat()).unwrap_err();
            assert!(matches!(error.downcast(), Ok(Surplus::Ciphertext)), "{at}");
        }
        assert_eq!(read(&[text, gap].concat()).unwrap(), binary);
    }

    #[test]
    fn other_formats_are_named() {
        for (input, name) in [
            (&b"age-encryption.org/v1\n"[..], "age file"),
            (b"vault:v1:UVJUMQAB", "Transit"),
            (b"UVJUMQAB", "base64"),
            (b"\xff\xfeQ\0R\0T\x001\0", "UTF-16"),
        ] {
            assert!(unarmored(input).is_err_and(|f| f.code == 5 && f.message.contains(name)));
        }
    }
}
