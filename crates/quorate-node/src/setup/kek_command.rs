//! A key-encryption key that a program prints, so that a TPM, an HSM or a KMS guards it.
//!
//! The file that would hold the key names the program instead. So every way to name or hand over a
//! key file works for a program too. Not a stable interface.

use super::{
    config::KekSource,
    home::{self, HomeError},
    kek::{self, KekError},
};
use crate::timing::{KEK_COMMAND_POLL, KEK_COMMAND_SECONDS, MAX_KEK_COMMAND_SECONDS};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_crypto::SecretBytes;
use quorate_store::Kek;
use serde::Deserialize;
use std::{
    fs,
    io::{self, ErrorKind, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// A program that prints the key, as a key file names it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KekCommand {
    /// The program and its arguments. No shell sees them.
    command: Vec<String>,
    timeout_seconds: Option<u64>,
    #[serde(skip)]
    file: PathBuf,
}

impl KekCommand {
    /// Reads a file that must name a program.
    ///
    /// # Errors
    /// Fails for any other file, and for one that others can open.
    pub fn from_file(file: &Path) -> Result<Self, KekError> {
        let text = home::read_secret(file, MAX_FILE)?;
        let missing = || invalid(file, "expected a line such as command = [\"/usr/bin/program\"]");
        Self::parse(file, &text)?.ok_or_else(missing)
    }

    /// Returns the program that a source names, or `None` for a key or a passphrase.
    pub(crate) fn from_source(source: &KekSource) -> Result<Option<Self>, KekError> {
        kek::key_file(source)?.map_or(Ok(None), |file| Self::from_key_file(&file))
    }

    /// Returns the program that a key file names. Other faults of the file are left to its reader.
    pub(super) fn from_key_file(file: &Path) -> Result<Option<Self>, KekError> {
        let text = file.is_file().then(|| home::read_secret(file, MAX_FILE).ok()).flatten();
        text.map_or(Ok(None), |text| Self::parse(file, &text))
    }

    fn parse(file: &Path, bytes: &[u8]) -> Result<Option<Self>, KekError> {
        // The length decides nothing: a command can have 32 bytes too, and must not become the key.
        let is_command =
            |line: &str| line.split_once('=').is_some_and(|(key, _)| key.trim() == "command");
        let text = str::from_utf8(bytes).unwrap_or_default().trim_start_matches('\u{feff}');
        if !text.lines().any(is_command) {
            return Ok(None);
        }
        let parsed: Self = toml::from_str(text).map_err(|error| invalid(file, error.message()))?;
        let is_in_range = |seconds| (1..=MAX_KEK_COMMAND_SECONDS).contains(&seconds);
        if parsed.command.is_empty() || !parsed.timeout_seconds.is_none_or(is_in_range) {
            let rule = format!(
                "command names a program, and timeout_seconds is 1 to {MAX_KEK_COMMAND_SECONDS}"
            );
            return Err(invalid(file, &rule));
        }
        Ok(Some(Self { file: file.to_owned(), ..parsed }))
    }

    /// Returns the program and its arguments.
    pub(crate) fn words(&self) -> &[String] {
        &self.command
    }

    /// Runs the program twice. One that draws a new key each time would lock a node out of its shares.
    ///
    /// # Errors
    /// Fails if the program fails, or prints anything but one and the same key.
    pub fn fetch_twice(&self) -> Result<Kek, KekError> {
        let (first, second) = (self.key()?, self.key()?);
        if !bool::from(first.expose()[..].ct_eq(&second.expose()[..])) {
            let rule = "the program prints another key each time: it must decrypt a stored one";
            return Err(invalid(&self.file, rule));
        }
        Ok(Kek::from_bytes(first))
    }

    /// Runs the program, and returns the key that it prints.
    pub(super) fn key(&self) -> Result<SecretBytes<32>, KekError> {
        // Otherwise the node's user could have root run a program, with `quorate-node status`.
        let owner = fs::metadata(&self.file).map_err(HomeError::io("look at", &self.file))?;
        let is_trusted = [0, rustix::process::geteuid().as_raw()].contains(&owner.uid());
        if !is_trusted || owner.mode() & 0o022 != 0 {
            let rule = "it names a program, so it must belong to this user or to root, and only its \
                        owner may write it";
            return Err(invalid(&self.file, rule));
        }
        let output = self.run().map_err(|error| {
            let error = io::Error::new(error.kind(), format!("{:?}: {error}", self.command[0]));
            HomeError::io(ACTION, &self.file)(error)
        })?;
        decode(&output).ok_or_else(|| {
            let more = if output.len() == MAX_OUTPUT { " or more" } else { "" };
            let rule = format!(
                "the program must print 32 bytes, raw or in base64, and printed {}{more}",
                output.len()
            );
            invalid(&self.file, &rule)
        })
    }

    fn run(&self) -> io::Result<Zeroizing<Vec<u8>>> {
        // The program's stderr is ours, so its own explanation reaches the administrator.
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let limit = Duration::from_secs(self.timeout_seconds.unwrap_or(KEK_COMMAND_SECONDS));
        let output = collect(&mut child, limit);
        // Neither does anything to a program that has ended.
        let _ = child.kill();
        let _ = child.wait();
        output
    }
}

/// Returns the output of a program that succeeds in time, or the start of one that is too long.
fn collect(child: &mut Child, limit: Duration) -> io::Result<Zeroizing<Vec<u8>>> {
    let begun = Instant::now();
    let late = || io::Error::new(ErrorKind::TimedOut, format!("no key within {limit:?}"));
    let stdout = child.stdout.take().expect("the output is piped");
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        // The buffer never grows, which would leave a copy of the key in freed memory.
        let mut output = Zeroizing::new(Vec::with_capacity(2 * MAX_OUTPUT));
        let read = stdout.take(MAX_OUTPUT as u64).read_to_end(&mut output);
        let _ = sender.send(read.map(|_| output));
    })?;
    let output = receiver.recv_timeout(limit).map_err(|_| late())??;
    while output.len() < MAX_OUTPUT {
        match child.try_wait()? {
            Some(status) if status.success() => break,
            // A KMS may be out of reach for a while, so a supervisor should start the node again.
            Some(status) => {
                return Err(io::Error::new(ErrorKind::ResourceBusy, status.to_string()));
            }
            None if begun.elapsed() > limit => return Err(late()),
            None => thread::sleep(KEK_COMMAND_POLL),
        }
    }
    Ok(output)
}

fn decode(output: &[u8]) -> Option<SecretBytes<32>> {
    let mut decoded = Zeroizing::new([0; MAX_OUTPUT]);
    let key = match output.len() {
        32 => output,
        _ => {
            let length = STANDARD.decode_slice(output.trim_ascii(), &mut decoded[..]).ok()?;
            &decoded[..length]
        }
    };
    key.try_into().ok().map(SecretBytes::new)
}

fn invalid(file: &Path, rule: &str) -> KekError {
    HomeError::io(ACTION, file)(io::Error::new(ErrorKind::InvalidData, rule)).into()
}

const ACTION: &str = "get the key-encryption key through";

/// The largest file that names a program, in bytes. It has room for a KMS's ciphertext.
const MAX_FILE: u64 = 16 * 1024;

/// The most bytes of output that are read. A key in base64 has 44.
const MAX_OUTPUT: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    /// Loads the key from a file with this text.
    fn load(text: &str) -> Result<[u8; 32], String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kek");
        home::replace(&file, text.as_bytes(), 0o600).unwrap();
        match kek::load(&KekSource::File(file)).map_err(|error| error.to_string())? {
            Kek::Key(key) => Ok(*key.expose()),
            Kek::Passphrase(_) => unreachable!("a key file has no passphrase"),
        }
    }

    #[test]
    fn key_is_printed_raw_or_in_base64() {
        assert_eq!(load(r#"command = ["printf", "%032d", "0"]"#), Ok([b'0'; 32]));
        assert_eq!(
            load(&format!("command = ['echo', '{}']", STANDARD.encode([7; 32]))),
            Ok([7; 32])
        );
    }

    #[test]
    fn command_of_32_bytes_is_no_key() {
        let text = r#"command = ["printf","%032d","0"]"#;
        assert_eq!((text.len(), load(text)), (32, Ok([b'0'; 32])));
    }

    #[test]
    fn faults_are_named_without_the_output() {
        for (text, fault) in [
            ("command = ['printf', '%031d', '7']", "printed 31"),
            ("command = ['yes', '0000']", "printed 128 or more"),
            ("command = ['sh', '-c', 'printf %032d 7; exit 3']", "exit status: 3"),
            ("command = ['/no/such program']", "No such file"),
            ("command = ['sleep', '600']\ntimeout_seconds = 1", "no key within 1s"),
            (
                "command = ['sh', '-c', 'exec sleep 600 >&-']\ntimeout_seconds = 1",
                "no key within 1s",
            ),
            ("command = []", "names a program"),
            ("command = ['true']\ntimeout_seconds = 0", "1 to 600"),
            ("command = 'cat key'", "expected a sequence"),
            ("command = ['true']\nshell = true", "unknown field"),
        ] {
            let error = load(text).unwrap_err();
            assert!(error.contains(fault) && !error.contains("0000"), "{text}: {error}");
        }
    }

    #[test]
    fn program_that_draws_new_keys_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kek");
        home::replace(&file, b"command = ['head', '-c', '32', '/dev/urandom']", 0o600).unwrap();
        let error = kek::load_new(&KekSource::File(file)).unwrap_err().to_string();
        assert!(error.contains("another key each time"), "{error}");
    }
}
