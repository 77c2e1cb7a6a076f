//! The conversation with age on stdin and stdout.
//!
//! Every message is a stanza: `->` with words on one line, then a body in base64 that ends with the
//! first line shorter than 64 characters. First age sends commands up to `done`. Then the plugin
//! sends commands, and age answers each.

use crate::Error;
use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use quorate_sdk::Zeroizing;
use std::io::{self, BufRead, Write};

/// A message. Its body can be a file key or a passphrase.
pub(crate) struct Stanza {
    head: String,
    pub(crate) body: Zeroizing<Vec<u8>>,
}

impl Stanza {
    /// Returns the command and its arguments.
    pub(crate) fn words(&self) -> Vec<&str> {
        self.head.split(' ').collect()
    }
}

/// The pipes from and to age.
pub(crate) struct Connection<'a> {
    input: Box<dyn BufRead + 'a>,
    output: Box<dyn Write + 'a>,
}

impl<'a> Connection<'a> {
    pub(crate) fn new(input: impl BufRead + 'a, output: impl Write + 'a) -> Self {
        Self { input: Box::new(input.take(MAX_INPUT)), output: Box::new(output) }
    }

    /// Reads age's commands up to `done`.
    pub(crate) fn receive_commands(&mut self) -> io::Result<Vec<Stanza>> {
        let mut commands = Vec::new();
        loop {
            match self.receive()? {
                stanza if stanza.head == "done" => return Ok(commands),
                stanza => commands.push(stanza),
            }
        }
    }

    /// Sends a command and returns age's answer.
    pub(crate) fn call(&mut self, command: &str, body: &[u8]) -> io::Result<Stanza> {
        self.send(command, body)?;
        self.receive()
    }

    /// Reports an error about `subject`, such as `identity 0`, and ends the conversation.
    pub(crate) fn fail(mut self, subject: &str, error: &Error) -> io::Result<()> {
        self.report(subject, error)?;
        self.finish()
    }

    /// Reports an error about `subject`.
    pub(crate) fn report(&mut self, subject: &str, error: &Error) -> io::Result<()> {
        self.call(&format!("error {subject}"), error.to_string().as_bytes()).map(drop)
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.send("done", &[])
    }

    fn send(&mut self, command: &str, body: &[u8]) -> io::Result<()> {
        writeln!(self.output, "-> {command}")?;
        // The last line is short, and empty if the body fills its lines exactly.
        let (lines, last) = body.as_chunks::<{ COLUMNS / 4 * 3 }>();
        for line in lines.iter().map(|line| line.as_slice()).chain([last]) {
            writeln!(self.output, "{}", *Zeroizing::new(BASE64_STANDARD_NO_PAD.encode(line)))?;
        }
        // age answers only after it has the whole stanza, so buffering it would deadlock.
        self.output.flush()
    }

    fn receive(&mut self) -> io::Result<Stanza> {
        let line = self.read_line()?;
        let head = line.strip_prefix("-> ").ok_or_else(|| invalid("expected a stanza"))?.to_owned();
        // A secret fits this capacity, so no reallocation leaves a copy of it.
        let mut body = Zeroizing::new(Vec::with_capacity(256));
        loop {
            let line = self.read_line()?;
            if line.len() > COLUMNS || BASE64_STANDARD_NO_PAD.decode_vec(&line, &mut body).is_err()
            {
                return Err(invalid("a stanza's body is not base64 in 64 columns"));
            }
            if line.len() < COLUMNS {
                return Ok(Stanza { head, body });
            }
        }
    }

    fn read_line(&mut self) -> io::Result<Zeroizing<String>> {
        let mut line = Zeroizing::new(String::with_capacity(COLUMNS + 1));
        self.input.read_line(&mut line)?;
        match line.pop() {
            Some('\n') => Ok(line),
            // `take` makes the limit look like the end of the input, so the causes share an error.
            _ => Err(invalid("the input ends early, or is longer than 16 MiB")),
        }
    }
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

const COLUMNS: usize = 64;
/// The most bytes of a conversation. age passes on a file's whole header, which anybody can write.
const MAX_INPUT: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    fn encode(head: &str, body: &[u8]) -> Vec<u8> {
        let mut text = Vec::new();
        Connection::new(io::empty(), &mut text).send(head, body).unwrap();
        text
    }

    #[test]
    fn only_whole_stanzas_parse() {
        for length in 0..100 {
            let text = encode("a b", &vec![9; length]);
            let receive = |end| Connection::new(&text[..end], io::sink()).receive();
            assert_eq!(*receive(text.len()).unwrap().body, vec![9; length]);
            assert!((0..text.len()).all(|end| receive(end).is_err()));
        }
    }

    #[test]
    fn endless_input_is_refused() {
        let mut connection = Connection::new(io::BufReader::new(io::repeat(b'a')), io::sink());
        assert!(connection.receive().is_err());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn each_stanza_has_one_encoding(text in "-> [a-z ]{1,5}\n(A{64}|[AQb=é\r]{1,3}|\n){0,5}\n") {
            if let Ok(stanza) = Connection::new(text.as_bytes(), io::sink()).receive() {
                prop_assert!(text.as_bytes().starts_with(&encode(&stanza.head, &stanza.body)));
            }
        }
    }
}
