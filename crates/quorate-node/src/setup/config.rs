//! `node.toml`. The comments of [`Config`]'s fields are its manual; `quorate-node config`
//! prints them with the defaults.

use quorate_rpc::{ListenAddressError, listen_address};
use serde::{Deserialize, Deserializer, de::Error as _};
use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};
use thiserror::Error;

/// The name of the configuration in a home.
pub const FILE: &str = "node.toml";

/// An error in the configuration.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {path}: {error}; `quorate-node init` makes a home")]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The file is not TOML, or has an unknown key or a value of the wrong type.
    #[error("{path}: {error}")]
    Parse {
        /// The path of the file.
        path: PathBuf,
        /// The error of the TOML parser.
        error: Box<toml::de::Error>,
    },
    /// A listen address is invalid, or its name does not resolve yet.
    #[error("{path}: {key}: {error}")]
    Listen {
        /// The path of the file.
        path: PathBuf,
        /// The name of the setting.
        key: &'static str,
        /// The cause of the error.
        error: ListenAddressError,
    },
    /// The log filter names an unknown level.
    #[error("{path}: log_filter: {error}")]
    LogFilter {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: String,
    },
    /// A value out of range.
    #[error("{path}: {key} must be {rule}, got {got}")]
    Range {
        /// The path of the file.
        path: PathBuf,
        /// The name of the setting.
        key: &'static str,
        /// The range of allowed values.
        rule: &'static str,
        /// The value in the file.
        got: u64,
    },
}

impl ConfigError {
    /// Returns whether the error may be temporary, such as a name that does not resolve yet or a
    /// disk that is not mounted yet.
    #[must_use]
    pub fn passes(&self) -> bool {
        match self {
            Self::Read { error, .. } => quorate_host::passes(error),
            Self::Listen { error, .. } => matches!(error, ListenAddressError::Lookup { .. }),
            _ => false,
        }
    }
}

/// The source of the key-encryption key (KEK), which seals the identity and the shares.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub enum KekSource {
    /// A file with the key, best on another medium than the store; or one that names a program that
    /// prints the key.
    File(PathBuf),
    /// A file with a passphrase, from which Argon2id derives the key.
    PassphraseFile(PathBuf),
    /// A systemd credential with the key: its name below `$CREDENTIALS_DIRECTORY`.
    Credential(String),
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text for people to read.
    Text,
    /// A JSON object on each line.
    Json,
}

/// Declares the configuration: for each field its manual, its default, and how the default
/// is written in TOML.
macro_rules! settings {
    ($(#[$about:meta])* $name:ident {
        $(
            $(#[doc = $doc:literal])*
            $([$read_with:literal])? $field:ident: $ty:ty = $default:expr, $shown:literal;
        )*
    }) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct $name {
            $(
                $(#[doc = $doc])*
                $(#[serde(deserialize_with = $read_with)])?
                pub $field: $ty,
            )*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }

        impl $name {
            /// Every key with its manual and its default, as TOML.
            pub const MANUAL: &str = concat!(
                "# A Quorate node. Paths are relative to the directory of this file.\n",
                $("\n", $("#", $doc, "\n",)* $shown, "\n",)*
            );
        }
    };
}

settings! {
    /// A node's configuration.
    Config {
        /// The address on which the node listens: IP address or name, and port. `[::]:7400` accepts
        /// IPv4 and IPv6. The address that others dial is in the roster.
        ["address"] listen: SocketAddr = SocketAddr::from(([0, 0, 0, 0], 7400)), "listen = \"0.0.0.0:7400\"";
        /// The node's identity key, encrypted under the KEK. A private key never leaves its
        /// machine.
        identity: PathBuf = "identity.key".into(), "identity = \"identity.key\"";
        /// The key-encryption key (KEK), which opens the identity and the store. One of
        ///   { file = "PATH" }             32 random bytes, best on another medium. If this user
        ///                                 cannot read it: the systemd credential of its name
        ///   { passphrase-file = "PATH" }  hardened with Argon2id
        ///   { credential = "NAME" }       32 random bytes from systemd (LoadCredentialEncrypted=)
        /// In place of the 32 bytes, the file or credential can name a program that prints them:
        ///   command = ["PROGRAM", "ARGUMENT"]
        kek: KekSource = KekSource::File("kek".into()), "kek = { file = \"kek\" }";
        /// The roster chain, oldest first, as the operators distributed it.
        roster: PathBuf = "roster.json".into(), "roster = \"roster.json\"";
        /// A directory of orders that are applied at each start. It may be missing.
        orders: PathBuf = "orders".into(), "orders = \"orders\"";
        /// The store with encrypted shares, records and audit log. It is created once, when the
        /// node first sees its roster. A node that has lost its store refuses to start.
        store: PathBuf = "store".into(), "store = \"store\"";
        /// The largest difference between a request's time and this node's clock, in seconds, 1 to
        /// 300.
        clock_window_seconds: u64 = 30, "clock_window_seconds = 30";
        /// The most requests that the replay cache holds, about 150 bytes each. A full cache
        /// refuses new requests and never forgets one early.
        replay_entries: usize = 2_000_000, "replay_entries = 2000000";
        /// The most requests of one client in the replay cache. Each stays for 70 seconds, so this
        /// bears 21,000 a second. With a lower `replay_entries`, the default is three quarters of that,
        /// and at least 250000.
        replay_entries_per_client: usize = 1_500_000, "replay_entries_per_client = 1500000";
        /// The most key versions that are cached in memory with their shares.
        cached_keys: usize = 16_384, "cached_keys = 16384";
        /// The most open connections of all peers together.
        max_connections: usize = 1024, "max_connections = 1024";
        /// The most connections from one address or one IPv6 network (/64). All processes behind a
        /// proxy or NAT count together. Lower it if strangers can reach the port.
        max_connections_per_address: usize = 512, "max_connections_per_address = 512";
        /// The most connections of one identity. All processes with the same key count together.
        max_connections_per_identity: usize = 256, "max_connections_per_identity = 256";
        /// The most concurrent key operations, including those that wait for the disk. Fewer run if they
        /// are large. Further ones wait in a fair order, or are refused if that would take long.
        requests_in_flight: usize = 64, "requests_in_flight = 64";
        /// The most requests that compute at the same time; 0 means twice the number of cores.
        computing_in_flight: usize = 0, "computing_in_flight = 0";
        /// The address for metrics (GET /metrics, Prometheus text) and liveness (GET /healthz) over
        /// plain HTTP. Off by default; keep it off public networks.
        ["optional_address"] metrics_listen: Option<SocketAddr> = None, "# metrics_listen = \"127.0.0.1:9464\"";
        /// Log lines as "text" or "json", on stderr.
        log_format: LogFormat = LogFormat::Text, "log_format = \"text\"";
        /// The log level: "error", "warn", "info", "debug" or "trace"; or a filter such as
        /// "info,quorate_node=debug".
        log_filter: String = "info".into(), "log_filter = \"info\"";
        /// The time that running requests get to finish after SIGTERM, in seconds, 1 to 300.
        drain_seconds: u64 = 10, "drain_seconds = 10";
    }
}

impl Config {
    /// Reads `node.toml` in `home`; relative paths become paths below `home`.
    ///
    /// # Errors
    /// [`ConfigError`]; also for keys that do not exist.
    pub fn load(home: &Path) -> Result<Self, ConfigError> {
        let path = home.join(FILE);
        let text = quorate_host::bounded::read(&path, quorate_host::bounded::MAX_SETTINGS)
            .and_then(|bytes| Ok(quorate_types::text::decode(&bytes)?))
            .map_err(|error| ConfigError::Read { path: path.clone(), error })?;
        Self::parse(&text, home)
    }

    /// Parses the text of a configuration, like [`Config::load`].
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn parse(text: &str, home: &Path) -> Result<Self, ConfigError> {
        let path = home.join(FILE);
        Ports::check(text, &path)?;
        let mut config: Self = toml::from_str(text)
            .map_err(|error| ConfigError::Parse { path: path.clone(), error: Box::new(error) })?;
        if text.parse::<toml::Table>().is_ok_and(|t| !t.contains_key("replay_entries_per_client")) {
            let share = (config.replay_entries / 4 * 3).max(250_000);
            config.replay_entries_per_client = config.replay_entries_per_client.min(share);
        }
        config.check(&path)?;
        config.log_filter = quorate_host::log_filter(&config.log_filter)
            .map_err(|error| ConfigError::LogFilter { path, error })?;
        for file in
            [&mut config.identity, &mut config.roster, &mut config.orders, &mut config.store]
        {
            // `join` leaves an absolute path unchanged.
            *file = home.join(&*file);
        }
        if let KekSource::File(file) | KekSource::PassphraseFile(file) = &mut config.kek {
            *file = home.join(&*file);
        }
        Ok(config)
    }

    fn check(&self, path: &Path) -> Result<(), ConfigError> {
        let count = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
        // Each row has the setting, its value, the allowed range, and that range in words.
        let bounds: [(&'static str, u64, std::ops::RangeInclusive<u64>, &'static str); 9] = [
            ("clock_window_seconds", self.clock_window_seconds, 1..=300, "1 to 300"),
            ("drain_seconds", self.drain_seconds, 1..=300, "1 to 300"),
            ("replay_entries", count(self.replay_entries), 1..=1 << 24, "1 to 16777216"),
            (
                "replay_entries_per_client",
                count(self.replay_entries_per_client),
                1..=count(self.replay_entries),
                "1 to replay_entries",
            ),
            ("cached_keys", count(self.cached_keys), 1..=1 << 20, "1 to 1048576"),
            ("max_connections", count(self.max_connections), 1..=1 << 16, "1 to 65536"),
            (
                "max_connections_per_address",
                count(self.max_connections_per_address),
                1..=1 << 16,
                "1 to 65536",
            ),
            (
                "max_connections_per_identity",
                count(self.max_connections_per_identity),
                1..=1 << 16,
                "1 to 65536",
            ),
            ("requests_in_flight", count(self.requests_in_flight), 1..=256, "1 to 256"),
        ];
        for (key, got, allowed, rule) in bounds {
            if !allowed.contains(&got) {
                return Err(ConfigError::Range { path: path.into(), key, rule, got });
            }
        }
        Ok(())
    }

    /// The largest difference between a request's time and this node's clock.
    #[must_use]
    pub fn clock_window(&self) -> Duration {
        Duration::from_secs(self.clock_window_seconds)
    }

    /// The time that running requests get to finish when the node stops.
    #[must_use]
    pub fn drain(&self) -> Duration {
        Duration::from_secs(self.drain_seconds)
    }

    /// The most requests that compute at the same time.
    #[must_use]
    pub fn computing(&self) -> usize {
        match self.computing_in_flight {
            // Zero selects the default: two for each core.
            0 => 2 * std::thread::available_parallelism().map_or(1, usize::from),
            n => n,
        }
    }
}

/// The listen addresses as written. They are resolved before the rest is parsed, because a failed
/// look-up may be temporary and needs a different exit code than a syntax error.
#[derive(Deserialize)]
struct Ports {
    listen: Option<String>,
    metrics_listen: Option<String>,
}

impl Ports {
    fn check(text: &str, path: &Path) -> Result<(), ConfigError> {
        // Leave syntax errors to the main parser, which reports their line.
        let Ok(ports) = toml::from_str::<Self>(text) else { return Ok(()) };
        for (key, text) in [("listen", ports.listen), ("metrics_listen", ports.metrics_listen)] {
            text.map_or(Ok(()), |text| listen_address(&text).map(drop))
                .map_err(|error| ConfigError::Listen { path: path.to_owned(), key, error })?;
        }
        Ok(())
    }
}

fn address<'de, D: Deserializer<'de>>(from: D) -> Result<SocketAddr, D::Error> {
    listen_address(&String::deserialize(from)?).map_err(D::Error::custom)
}

fn optional_address<'de, D: Deserializer<'de>>(from: D) -> Result<Option<SocketAddr>, D::Error> {
    address(from).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_shows_every_key_with_its_default() {
        let config: Config = toml::from_str(Config::MANUAL).unwrap();
        assert_eq!(config, Config::default());
        let Config { .. } = config;
        let debug = format!("{:?}", Config::default());
        let keys = debug.split(": ").count() - 1;
        let shown = Config::MANUAL.lines().filter(|l| l.contains(" = ") && !l.starts_with("#  "));
        assert_eq!(shown.count(), keys, "{}", Config::MANUAL);
    }

    #[test]
    fn unknown_keys_and_invalid_values_are_refused() {
        let parse = |text: &str| Config::parse(text, Path::new("/home"));
        let text = parse("skip_checks = true").unwrap_err().to_string();
        assert!(text.contains("skip_checks") && text.contains("unknown field"), "{text}");
        for bad in [
            "clock_window_seconds = 0",
            "clock_window_seconds = 301",
            "replay_entries = 0",
            "replay_entries = 10",
            "kek = { file = \"a\", credential = \"b\" }",
            "kek = \"none\"",
            "log_format = \"xml\"",
            "listen = \"localhost\"",
            "requests_in_flight = 100000",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn one_client_has_room_for_20_000_requests_a_second_unless_the_cache_is_smaller() {
        let room =
            |text| Config::parse(text, Path::new("/home")).unwrap().replay_entries_per_client;
        // A request lives for ten seconds, and for a clock window on either side.
        let kept = 10 + 2 * Config::default().clock_window_seconds;
        assert!(room("") as u64 >= 20_000 * kept);
        assert_eq!(room("replay_entries = 250000"), 250_000);
        assert_eq!(room("replay_entries = 800000"), 600_000);
        assert_eq!(
            room("replay_entries = 1600000\nreplay_entries_per_client = 1500000"),
            1_500_000
        );
    }

    #[test]
    fn addresses_are_refused_with_key_and_value() {
        let parse = |text: &str| Config::parse(text, Path::new("/home"));
        let named = parse("listen = \"localhost:7411\"\nmetrics_listen = \"localhost:1\"").unwrap();
        assert_eq!(named.listen, "127.0.0.1:7411".parse().unwrap());
        assert_eq!(named.metrics_listen, Some("127.0.0.1:1".parse().unwrap()));
        let refused = parse("listen = \"localhost\"").unwrap_err();
        assert!(refused.to_string().contains("listen: \"localhost\" is no address"), "{refused}");
        assert!(!refused.passes());
        let unknown = |name: &str| ListenAddressError::Lookup {
            name: name.to_owned(),
            error: io::ErrorKind::NotFound.into(),
        };
        let (path, error) = (PathBuf::from(FILE), unknown("node-1:7400"));
        assert!(
            ConfigError::Listen { path, key: "listen", error }.passes(),
            "a name not yet known"
        );
    }

    #[test]
    fn log_filter_takes_warning_and_refuses_others() {
        let parse = |text: &str| Config::parse(text, Path::new("/home"));
        assert_eq!(parse("log_filter = \"warning\"").unwrap().log_filter, "warn");
        let refused = parse("log_filter = \"loud\"").unwrap_err().to_string();
        assert!(refused.contains("log_filter: \"loud\" is no level"), "{refused}");
    }

    #[test]
    fn paths_are_relative_to_the_home() {
        let config = Config::parse("kek = { file = \"/mnt/kek\" }", Path::new("/n")).unwrap();
        assert_eq!(config.kek, KekSource::File("/mnt/kek".into()));
        assert_eq!(config.store, Path::new("/n/store"));
    }
}
