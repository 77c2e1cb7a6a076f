//! The names, numbers and hashes of the other types. Each value is checked when it is made.

use crate::encoding::codec::{CodecError, Part, Reader, Writer};
use quorate_crypto::{PublicKey, ShareIndex, Signature};
use std::{fmt, num::NonZeroU32, str::FromStr};
use thiserror::Error;

/// A node's index, which is the x-coordinate of its shares. The operators assign it in the roster.
/// It is never 0. A node that replaces another inherits its index.
pub type NodeIndex = ShareIndex;

/// The reason for which a text is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what} must be {rule}")]
pub struct NameError {
    /// The kind of name that was expected.
    pub what: &'static str,
    /// The rule for names of this kind.
    pub rule: &'static str,
}

macro_rules! text_type {
    ($(#[$doc:meta])* $name:ident, $what:literal, $max:literal, $rule:literal, $valid:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            /// The maximum length in bytes.
            pub const MAX: usize = $max;

            /// Checks and wraps a text.
            ///
            /// # Errors
            /// [`NameError`] with the rule for these names.
            pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
                let text = text.into();
                // The annotation gives the macro's closure its argument type.
                let valid: fn(&str) -> bool = $valid;
                if !text.is_empty() && text.len() <= $max && valid(&text) {
                    Ok(Self(text))
                } else {
                    Err(NameError { what: $what, rule: $rule })
                }
            }

            /// Returns the text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = NameError;
            fn from_str(s: &str) -> Result<Self, NameError> {
                Self::new(s)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl Part for $name {
            fn write(&self, w: &mut Writer) {
                w.bytes(self.0.as_bytes());
            }
            fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
                // Names from the network reach paths and logs, so they pass the same check.
                Self::new(r.text($max, $what)?).map_err(|e| CodecError::invalid($what, e.rule))
            }
        }
    };
}

/// Checks the common rule for names: safe in file names, shells, logs and metrics.
fn is_name(s: &str) -> bool {
    // This rules out `..`, hidden files, and names that look like command-line options.
    s.starts_with(|c: char| c.is_ascii_alphanumeric())
        && s.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
}

text_type!(
    /// The name of a party: cluster, node, coordinator, operator or client.
    PartyName,
    "a name",
    64,
    "1 to 64 of the letters a-z A-Z, digits and . _ -, beginning with a letter or digit",
    is_name
);
text_type!(
    /// The name of a group of clients.
    GroupName,
    "a group's name",
    64,
    "1 to 64 of the letters a-z A-Z, digits and . _ -, beginning with a letter or digit",
    is_name
);
text_type!(
    /// The name of a key. The operators choose it in the order that creates the key.
    KeyName,
    "a key name",
    128,
    "1 to 128 of the letters a-z A-Z, digits and . _ - /, beginning with a letter or digit",
    |s| is_name(&s.replace('/', "."))
);
text_type!(
    /// The name of a tag of keys.
    TagName,
    "a tag's name",
    64,
    "1 to 64 of the letters a-z A-Z, digits and . _ - / :, beginning with a letter or digit",
    |s| is_name(&s.replace(['/', ':'], "."))
);
text_type!(
    /// The value of a tag.
    TagValue,
    "a tag's value",
    256,
    "1 to 256 bytes of text without control characters",
    |s| !s.chars().any(char::is_control)
);
text_type!(
    /// The name of a company that runs nodes, as people write it.
    ProviderName,
    "a provider",
    64,
    "1 to 64 printable ASCII characters without quotes, not beginning or ending with a space",
    |s| s.trim() == s && s.bytes().all(|b| (0x20..0x7f).contains(&b) && b != b'"' && b != b'\\')
);
text_type!(
    /// A country by its ISO 3166-1 alpha-2 code, such as DE or US.
    Jurisdiction,
    "a jurisdiction",
    2,
    "a two-letter country code such as DE (ISO 3166-1 alpha-2, upper case)",
    |s| s.len() == 2 && s.bytes().all(|b| b.is_ascii_uppercase())
);
text_type!(
    /// The address on which a party listens: `host:port`, with an IPv6 host in brackets.
    Endpoint,
    "an endpoint",
    262,
    "host:port, for example node-1.example.org:7400 or [2001:db8::1]:7400",
    is_endpoint
);

fn is_endpoint(s: &str) -> bool {
    // Split at the last colon, because an IPv6 host contains others.
    let Some((host, port)) = s.rsplit_once(':') else { return false };
    let host_ok = match host.strip_prefix('[').and_then(|h| h.strip_suffix(']')) {
        Some(v6) => v6.parse::<std::net::Ipv6Addr>().is_ok(),
        None => is_name(host),
    };
    // One spelling for each port: digits, no sign, no leading zero. Endpoints are compared as text.
    host_ok && port.parse::<u16>().is_ok_and(|p| p != 0 && p.to_string() == port)
}

impl Endpoint {
    /// Returns the host without port and brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        let host = self.0.rsplit_once(':').map_or("", |(h, _)| h);
        host.trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns the port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.0.rsplit_once(':').and_then(|(_, p)| p.parse().ok()).unwrap_or(0)
    }
}

macro_rules! hash_type {
    ($(#[$doc:meta])* $name:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub [u8; 32]);

        impl $name {
            /// Returns the 32 bytes.
            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; 32] {
                &self.0
            }

            /// Returns the first eight hexadecimal digits, for people.
            #[must_use]
            pub fn short(&self) -> String {
                self.to_string()[..8].to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|b| write!(f, "{b:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.short())
            }
        }

        impl FromStr for $name {
            type Err = NameError;
            fn from_str(s: &str) -> Result<Self, NameError> {
                parse_hex(s)
                    .map(Self)
                    .ok_or(NameError { what: $what, rule: "64 lower-case hexadecimal digits" })
            }
        }

        impl Part for $name {
            fn write(&self, w: &mut Writer) {
                w.raw(&self.0);
            }
            fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
                r.array($what).map(Self)
            }
        }
    };
}

hash_type!(
    /// The identifier of a cluster: the SHA-256 of its genesis roster's bytes. All parties pin it.
    Fingerprint,
    "a fingerprint"
);
hash_type!(
    /// A hash that identifies a public object by its canonical bytes.
    Hash,
    "a hash"
);

fn parse_hex(s: &str) -> Option<[u8; 32]> {
    if s.len() != 64 {
        return None;
    }
    let mut bytes = [0; 32];
    for (byte, pair) in bytes.iter_mut().zip(s.as_bytes().as_chunks::<2>().0) {
        *byte = hex_digit(pair[0])? << 4 | hex_digit(pair[1])?;
    }
    Some(bytes)
}

/// Returns the value of a digit. Upper case is refused, so that each hash has one spelling.
fn hex_digit(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        _ => None,
    }
}

/// Parses an Ed25519 public key written as 64 lower-case hexadecimal digits.
///
/// # Errors
/// [`NameError`] for any other text, and for keys of small order.
pub fn parse_public_key(s: &str) -> Result<PublicKey, NameError> {
    parse_hex(s).and_then(|bytes| PublicKey::from_bytes(bytes).ok()).ok_or(NameError {
        what: "a public key",
        rule: "64 lower-case hexadecimal digits of a valid Ed25519 public key",
    })
}

/// The version of a key: 1, 2, 3, … Each version has its own key material.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyVersion(NonZeroU32);

impl KeyVersion {
    /// The first version of a key.
    pub const FIRST: Self = Self(NonZeroU32::MIN);

    /// Returns the version with this number, or `None` for 0.
    #[must_use]
    pub const fn new(version: u32) -> Option<Self> {
        match NonZeroU32::new(version) {
            Some(v) => Some(Self(v)),
            None => None,
        }
    }

    /// Returns the version number.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0.get()
    }
}

impl fmt::Display for KeyVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Part for KeyVersion {
    fn write(&self, w: &mut Writer) {
        w.u32(self.get());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Self::new(r.u32("key version")?)
            .ok_or_else(|| CodecError::invalid("key version", "must be 1 or more"))
    }
}

/// The identifier of an epoch: a number that orders the epochs of a key version, and a bundle hash
/// that distinguishes attempts under one number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochName {
    /// The epoch number, 1 or more.
    pub number: u64,
    /// The hash of the bundle of dealings from which the epoch's shares come.
    pub bundle: Hash,
}

impl fmt::Display for EpochName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.bundle.short())
    }
}

impl Part for EpochName {
    fn write(&self, w: &mut Writer) {
        w.u64(self.number);
        self.bundle.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let number = r.u64("epoch number")?;
        if number == 0 {
            return Err(CodecError::invalid("epoch number", "must be 1 or more"));
        }
        Ok(Self { number, bundle: Hash::read(r)? })
    }
}

/// A time by the wall clock of some machine, in milliseconds since 1970-01-01 UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Millis(pub u64);

impl Millis {
    /// The milliseconds of one day.
    pub const DAY: u64 = 24 * 60 * 60 * 1000;

    /// Returns the time `millis` later, or the last possible time if that is earlier.
    #[must_use]
    pub const fn plus(self, millis: u64) -> Self {
        // Times come from peers. A sum that wrapped around would pass checks of expiry.
        Self(self.0.saturating_add(millis))
    }
}

/// Shows the time in UTC, to the second: 2026-11-23 14:05:09Z.
impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 / 1000;
        let days = seconds / 86_400;
        let second = seconds % 86_400;
        let (y, m, d) = civil(days);
        write!(
            f,
            "{y:04}-{m:02}-{d:02} {:02}:{:02}:{:02}Z",
            second / 3600,
            second / 60 % 60,
            second % 60
        )
    }
}

/// Converts days since 1970-01-01 to year, month and day (Hinnant, "chrono-compatible low-level
/// date algorithms", `civil_from_days`).
fn civil(days: u64) -> (u64, u64, u64) {
    // Count from 0000-03-01, so that the leap day ends the year. An era is 400 years.
    let z = days + 719_468;
    let era = z / 146_097;
    let doe = z % 146_097;
    // Year of era, day of year and month, both counted from March.
    let yoe = (doe - doe / 1460 + doe / 36_524 - doe / 146_096) / 365;
    let doy = doe - (365 * yoe + yoe / 4 - yoe / 100);
    let mp = (5 * doy + 2) / 153;
    let d = doy - (153 * mp + 2) / 5 + 1;
    let m = if mp < 10 { mp + 3 } else { mp - 9 };
    // January and February belong to the year that began in the previous March.
    (yoe + era * 400 + u64::from(m <= 2), m, d)
}

impl Part for Millis {
    fn write(&self, w: &mut Writer) {
        w.u64(self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.u64("time").map(Self)
    }
}

impl Part for NodeIndex {
    fn write(&self, w: &mut Writer) {
        w.u16(self.get());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Self::new(r.u16("node index")?).map_err(|e| CodecError::invalid("node index", e))
    }
}

impl Part for PublicKey {
    fn write(&self, w: &mut Writer) {
        w.raw(self.as_bytes());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Self::from_bytes(r.array("public key")?).map_err(|e| CodecError::invalid("public key", e))
    }
}

impl Part for Signature {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.array("signature").map(Self)
    }
}

impl Part for [u8; 32] {
    fn write(&self, w: &mut Writer) {
        w.raw(self);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.array("32 bytes")
    }
}
