//! The settings of the whole process, and the file that holds them with those of the doors.

use crate::{
    base::{ClientSettings, StartError, address},
    doors::DoorSettings,
};
use clap::builder::BoolishValueParser;
use quorate_sdk::file;
use serde::Deserialize;
use std::{fmt::Display, net::SocketAddr, path::Path};

/// Everything that a gateway runs with.
#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) shared: Shared,
    pub(crate) doors: Vec<DoorSettings>,
}

/// The settings that apply to all doors.
#[derive(Debug, clap::Args, Deserialize)]
#[command(next_help_heading = "Options of every door")]
#[serde(deny_unknown_fields)]
pub(crate) struct Shared {
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) client: ClientSettings,
    /// Milliseconds between two checks of the nodes' health and the keys' versions [default: 5000]
    #[arg(long, global = true, value_name = "MS")]
    pub(crate) refresh_ms: Option<u64>,
    /// The nodes' setting of this name: with a clock further from theirs, the gateway is not ready [default: 30]
    #[arg(long, global = true, value_name = "SECONDS")]
    pub(crate) clock_window_seconds: Option<u32>,
    /// Let `api` and `transit` verify signatures of versions that are disabled or being deleted
    #[arg(long, global = true, env = "QUORATE_ALLOW_RETIRED", value_parser = BoolishValueParser::new())]
    #[serde(default)]
    pub(crate) allow_retired: bool,
    /// Serve /metrics, /healthz and /readyz at this address
    #[arg(long, global = true, value_name = "IP:PORT", value_parser = address::parse)]
    #[serde(default, deserialize_with = "address::deserialize")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    /// The format of the log on stderr [default: text]
    #[arg(long, global = true, value_name = "FORMAT")]
    pub(crate) log_format: Option<LogFormat>,
    /// What to log: a level, or MODULE=LEVEL [default: info]
    #[arg(long, global = true, value_name = "FILTER")]
    pub(crate) log_filter: Option<String>,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, clap::ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    Text,
    Json,
}

impl Config {
    /// Reads the file, and takes what it leaves out from `flags`.
    ///
    /// Changes the working directory to the file's, so that every path in it is relative to it.
    pub(crate) fn load(path: &Path, mut flags: Shared) -> Result<Self, StartError> {
        let text = file::read_text(path, MAX_FILE).map_err(StartError::config)?;
        let Self { shared, doors } = Self::parse(&text)
            .map_err(|error| StartError::config(format!("{}: {}", path.display(), error.trim())))?;
        // Paths in flags are relative to the directory that the process is about to leave.
        flags.client.make_paths_absolute()?;
        if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            std::env::set_current_dir(dir)
                .map_err(|error| StartError::io(dir.display(), &error))?;
        }
        Ok(Self { shared: shared.or(flags), doors })
    }

    fn parse(text: &str) -> Result<Self, String> {
        let table: toml::Table = toml::from_str(text).map_err(|error| syntax(&error, text))?;
        // Each table is a door. The plain values above them apply to the whole process.
        let (sections, shared): (toml::Table, toml::Table) =
            table.into_iter().partition(|(_, value)| value.is_table());
        let names = DoorSettings::NAMES.join(", ");
        let mut doors = Vec::new();
        for (name, mut section) in sections {
            if let Some(section) = section.as_table_mut() {
                check_section(&name, section).map_err(|error| format!("[{name}]: {error}"))?;
            }
            let door = DoorSettings::from_section(&name, section)
                .ok_or_else(|| format!("[{name}] is not a door; the doors are {names}"))?;
            doors.push(door.map_err(|error| format!("[{name}]: {}", explain(error)))?);
        }
        let shared = shared.try_into().map_err(explain)?;
        if doors.is_empty() {
            return Err(format!("no door is configured: add a section for one of {names}"));
        }
        Ok(Self { shared, doors })
    }
}

impl Shared {
    fn or(self, fallback: Self) -> Self {
        Self {
            client: self.client.or(fallback.client),
            refresh_ms: self.refresh_ms.or(fallback.refresh_ms),
            clock_window_seconds: self.clock_window_seconds.or(fallback.clock_window_seconds),
            allow_retired: self.allow_retired || fallback.allow_retired,
            metrics_listen: self.metrics_listen.or(fallback.metrics_listen),
            log_format: self.log_format.or(fallback.log_format),
            log_filter: self.log_filter.or(fallback.log_filter),
        }
    }
}

/// Refuses what would give more access than it states, and drops what a stored file need not state.
fn check_section(door: &str, section: &mut toml::Table) -> Result<(), String> {
    // Whoever removes the last entry means none, but without the setting these admit more.
    let is_empty =
        |name: &&str| section.get(*name).and_then(toml::Value::as_array).is_some_and(Vec::is_empty);
    if let Some(name) = ["tls_client_name", "key", "origin"].into_iter().find(is_empty) {
        return Err(format!("{name} is an empty list: give it an entry, or remove the setting"));
    }
    if door == "transit"
        && section.remove("strict_tokens").is_some_and(|value| value.as_bool() != Some(true))
    {
        return Err("a token with the policy default never uses keys: remove strict_tokens, and \
                    create working tokens without `policies`"
            .into());
    }
    Ok(())
}

/// Quotes the line of a syntax error, unless that has a URL, and so perhaps a password.
fn syntax(error: &toml::de::Error, text: &str) -> String {
    let quoted = error.to_string();
    let Some(span) = error.span().filter(|_| quoted.contains("postgres")) else { return quoted };
    let line = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1;
    format!("line {line}: {}; a URL needs quotes", error.message())
}

/// Adds the usual causes, since serde knows neither line nor alternatives of a flattened field.
fn explain(error: impl Display) -> String {
    let message = error.to_string();
    let hint = if message.starts_with("unknown field") {
        "; keys have underscores, and those of the process stand above the first [door]"
    } else if message.starts_with("invalid type") {
        "; socket_mode needs quotes, numbers have none, and a repeatable flag is a list"
    } else {
        ""
    };
    format!("{}{hint}", message.trim())
}

/// Bytes of a configuration file. Anything larger is the wrong file.
const MAX_FILE: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_become_doors() {
        let text = "home = 'h'\r\nrefresh_ms = 70\r\n[api]\r\nsocket = 's'\r\nsocket_mode = '660'";
        let config = Config::parse(text).unwrap();
        assert_eq!(config.shared.refresh_ms, Some(70));
        assert_eq!(config.doors.iter().map(DoorSettings::name).collect::<Vec<_>>(), ["api"]);
        Config::parse("[transit]\nstrict_tokens = true").unwrap();
    }

    #[test]
    fn misspelled_settings_are_named() {
        for (text, expected) in [
            ("hmoe = 'h'\n[api]", "hmoe"),
            ("[api]\ntls_client_name = []", "tls_client_name is an empty list"),
            ("[ssh-agent]\nsocket = 's'\nkey = []", "key is an empty list"),
            ("[transit]\nstrict_tokens = false", "remove strict_tokens"),
            ("[api]\ntls_clientca = 'ca.pem'", "tls_clientca"),
            ("[api]\ntoken-file = 't'", "underscores"),
            ("[api]\nsocket_mode = 660", "socket_mode needs quotes"),
            ("[apy]", "[apy] is not a door"),
            ("[kmip]\nstore = postgres://u:hunter2@db/q", "line 2"),
            ("home = 'h'", "no door is configured"),
        ] {
            let error = Config::parse(text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
