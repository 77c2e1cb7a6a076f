//! The settings, from a file and from the environment.

use std::{
    env,
    fs::File,
    io::{self, Read},
    path::{self, Path, PathBuf},
    time::Duration,
};

use crate::{ffi, timing};

#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The socket of `quorate-gateway api`.
    pub(crate) socket: PathBuf,
    /// The keys to show. Without any, the token shows all that the gateway may sign with.
    pub(crate) keys: Vec<String>,
    /// The folder with the keys' certificates.
    pub(crate) certificates: Option<PathBuf>,
    /// The file for the reasons of failures.
    pub(crate) log: Option<PathBuf>,
    /// The limit for one call to the gateway.
    pub(crate) timeout: Duration,
}

impl Settings {
    /// Reads the file, and then the variables, which take precedence.
    pub(crate) fn load() -> Result<Self, String> {
        let named_file = variable("config");
        let path = named_file.as_deref().unwrap_or(DEFAULT_FILE);
        let text = match read_text(Path::new(path)) {
            Ok(text) => text,
            // The default file is optional. One that the user has named must exist.
            Err(error) if error.kind() == io::ErrorKind::NotFound && named_file.is_none() => {
                String::new()
            }
            Err(error) => return Err(format!("cannot read {path}: {error}")),
        };
        let mut settings = Self::parse(&text).map_err(|error| format!("{path}: {error}"))?;
        for name in NAMES {
            if let Some(value) = variable(name) {
                settings.set(name, &value)?;
            }
        }
        // The socket has no default.
        if settings.socket.as_os_str().is_empty() {
            return Err(format!(
                "name the socket of `quorate-gateway api` in QUORATE_PKCS11_SOCKET, or as \
                 `socket = PATH` in {path}"
            ));
        }
        Ok(settings)
    }

    /// Parses lines of the form `name = value`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut settings = Self { timeout: timing::CALL, ..Self::default() };
        // Some editors begin a file with a byte-order mark.
        let text = text.trim_start_matches('\u{feff}');
        // With `\r` alone as the line end, a first comment would swallow the whole file.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let result = match line.split_once('=') {
                // Quotation marks around a value are optional.
                Some((name, value)) => settings.set(name.trim(), value.trim().trim_matches('"')),
                None => Err("expected `name = value`".to_owned()),
            };
            result.map_err(|error| format!("line {number}: {error}"))?;
        }
        Ok(settings)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        // Servers change their working directory after they have loaded the module.
        let path = path::absolute(value).map_err(|error| format!("{name}: {error}"));
        match name {
            "socket" => self.socket = path?,
            "certificates" => self.certificates = Some(path?),
            "log" => self.log = Some(path?),
            "keys" => {
                let names = value.split([',', ' ']).filter(|name| !name.is_empty());
                self.keys = names.map(str::to_owned).collect();
            }
            "timeout_ms" => match value.parse() {
                Ok(millis @ 1..=600_000) => self.timeout = Duration::from_millis(millis),
                _ => return Err("timeout_ms must be a number from 1 to 600000".to_owned()),
            },
            _ => return Err(format!("unknown setting; expected one of {}", NAMES.join(", "))),
        }
        Ok(())
    }
}

fn variable(name: &str) -> Option<String> {
    // The user of a set-user-ID program must not choose the files that it reads and writes.
    if ffi::is_privileged() {
        return None;
    }
    let value = env::var_os(format!("QUORATE_PKCS11_{}", name.to_ascii_uppercase()))?;
    (!value.is_empty()).then(|| value.to_string_lossy().into_owned())
}

fn read_text(path: &Path) -> io::Result<String> {
    String::from_utf8(read_file(path)?).map_err(io::Error::other)
}

/// Reads a small file.
pub(crate) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would block.
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.len() > MAX_FILE {
        return Err(io::Error::other(format!("expected a file of at most {MAX_FILE} bytes")));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE).read_to_end(&mut bytes)?;
    Ok(bytes)
}

const DEFAULT_FILE: &str = "/etc/quorate/pkcs11.conf";
const NAMES: [&str; 5] = ["socket", "keys", "certificates", "log", "timeout_ms"];
/// Bytes in a file of settings or certificates. A chain has a few thousand.
const MAX_FILE: u64 = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_has_comments_quotes_and_lists() {
        let settings =
            Settings::parse("\u{feff}# ours\n\nsocket = \"api.sock\"\nkeys = a, b").unwrap();
        assert_eq!(settings.socket, env::current_dir().unwrap().join("api.sock"));
        assert_eq!(settings.keys, ["a", "b"]);
    }

    #[test]
    fn all_line_ends_count_once() {
        for end in ["\n", "\r\n", "\r"] {
            let lines = ["# ours", "socket = /a", "keys = b", ""].join(end);
            assert_eq!(Settings::parse(&lines).unwrap().socket, Path::new("/a"));
            assert!(Settings::parse(&(lines + "x")).unwrap_err().starts_with("line 4: "));
        }
    }

    #[test]
    fn mistakes_are_reported_with_their_line() {
        for mistake in ["sockets = a", "socket", "socket =", "timeout_ms = 0"] {
            let error = Settings::parse(&format!("keys = a\n{mistake}")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{error}");
        }
    }
}
