//! Recipients and identities, and their text form in Bech32.
//!
//! ```text
//! recipient = 0x01 fingerprint[32] version[4, big-endian] public_key[32] name
//!           | 0x03 EncryptionKey                                  for a hybrid version
//! identity  = 0x01 fingerprint[32] name [0x00 home]
//! ```

use crate::{CertifiedRecipient, Error, certified};
use bech32::{Bech32, Checksum, Hrp, primitives::decode::CheckedHrpstring};
use quorate_sdk::{
    EncryptionKey, Fingerprint, Format, Key, KeyName, KeyVersion, types::CiphertextHeader,
};
use std::{
    fmt,
    path::Path,
    str::{self, FromStr},
};

/// The public key of one key version: `age1quorate1…`.
#[derive(Clone, Debug)]
pub struct Recipient(pub(crate) EncryptionKey);

impl Recipient {
    /// Returns the recipient of a key, whose certificate the SDK has verified.
    ///
    /// # Errors
    /// [`quorate_sdk::Error::WrongPurpose`] for a key that does not decrypt.
    pub fn from_key(key: &Key) -> Result<Self, quorate_sdk::Error> {
        key.sender_key().map(Self)
    }

    /// Returns advice for whoever stores the text of a recipient, if age cannot read it from a file.
    #[must_use]
    pub fn length_hint(text: &str) -> Option<&'static str> {
        let hint = "this recipient is too long for `age -R FILE`: use `age -r \"$(cat FILE)\"`";
        (text.len() > MAX_LINE).then_some(hint)
    }

    pub(crate) fn from_hybrid_fields(fields: &[u8]) -> Option<Self> {
        EncryptionKey::from_bytes(fields).ok().filter(EncryptionKey::is_hybrid).map(Self)
    }

    pub(crate) fn from_fields(fields: &[u8]) -> Option<Self> {
        // fingerprint (32 bytes) ‖ version (4) ‖ public key (32) ‖ the key's name
        let (cluster, rest) = fields.split_first_chunk()?;
        let (version, rest) = rest.split_first_chunk()?;
        let (public_key, name) = rest.split_first_chunk()?;
        let version = KeyVersion::new(u32::from_be_bytes(*version))?;
        let name = str::from_utf8(name).ok()?.parse().ok()?;
        EncryptionKey::new(Fingerprint(*cluster), name, version, public_key).ok().map(Self)
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A plugin that knows no hybrid keys refuses this format, and cannot use the point alone.
        if self.0.is_hybrid() {
            let bytes = [vec![HYBRID_FORMAT], self.0.to_bytes()].concat();
            let text = bech32::encode_lower_to_fmt::<LongBech32, _>(f, RECIPIENT, &bytes);
            return text.map_err(|_| fmt::Error);
        }
        let mut bytes = vec![FORMAT];
        bytes.extend(self.0.cluster().as_bytes());
        bytes.extend(self.0.version().get().to_be_bytes());
        bytes.extend(self.0.public_key());
        bytes.extend(self.0.name().as_str().bytes());
        bech32::encode_lower_to_fmt::<Bech32, _>(f, RECIPIENT, &bytes).map_err(|_| fmt::Error)
    }
}

impl FromStr for Recipient {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        // The first decoded byte tells a plain recipient from one with certificates.
        let parsed = match decode(text, RECIPIENT).as_deref() {
            Some([FORMAT, fields @ ..]) => Self::from_fields(fields),
            Some([HYBRID_FORMAT, fields @ ..]) => Self::from_hybrid_fields(fields),
            Some([certified::FORMAT, fields @ ..]) => {
                Some(CertifiedRecipient::from_fields(fields)?.into())
            }
            Some([_, ..]) => return Err(Error::NewerFormat("recipient")),
            _ => None,
        };
        parsed.ok_or(Error::Malformed("recipient"))
    }
}

/// A pointer to all versions of a key, without any secret: `AGE-PLUGIN-QUORATE-1…`.
///
/// The default identity is that of `age -j quorate`. It covers every key of `QUORATE_HOME`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub(crate) key: Option<(Fingerprint, KeyName)>,
    pub(crate) home: Option<String>,
}

impl Identity {
    /// Returns the identity that opens a recipient's files with the client in `home`.
    ///
    /// A path is left out unless it is absolute UTF-8 of at most 400 bytes. Without one, the plugin
    /// needs `QUORATE_HOME`.
    #[must_use]
    pub fn new(recipient: &Recipient, home: Option<&Path>) -> Self {
        Self {
            key: Some((*recipient.0.cluster(), recipient.0.name().clone())),
            home: home
                .filter(|path| path.is_absolute())
                .and_then(Path::to_str)
                .filter(|path| path.len() <= MAX_HOME)
                .map(str::to_owned),
        }
    }

    /// Returns the home that the identity names.
    #[must_use]
    pub fn home(&self) -> Option<&Path> {
        self.home.as_deref().map(Path::new)
    }

    /// Returns whether a ciphertext is for this identity's key.
    pub(crate) fn matches(&self, header: &CiphertextHeader) -> bool {
        self.key.as_ref().is_none_or(|(cluster, name)| header.is_of(cluster) && header.key == *name)
    }

    pub(crate) fn from_fields(fields: &[u8]) -> Option<Self> {
        let (cluster, rest) = fields.split_first_chunk()?;
        // A key's name contains no NUL, so the first one begins the path.
        let mut texts = str::from_utf8(rest).ok()?.splitn(2, '\0');
        let name = texts.next()?.parse().ok()?;
        Some(Self {
            key: Some((Fingerprint(*cluster), name)),
            home: texts.next().map(str::to_owned),
        })
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = Vec::new();
        if let Some((cluster, name)) = &self.key {
            bytes.push(FORMAT);
            bytes.extend(cluster.as_bytes());
            bytes.extend(name.as_str().bytes());
        }
        if let Some(home) = &self.home {
            bytes.push(0);
            bytes.extend(home.bytes());
        }
        bech32::encode_upper_to_fmt::<Bech32, _>(f, IDENTITY, &bytes).map_err(|_| fmt::Error)
    }
}

impl FromStr for Identity {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parsed = match decode(text, IDENTITY).as_deref() {
            // `age -j quorate` sends an identity without any data.
            Some([]) => Some(Self::default()),
            Some([FORMAT, fields @ ..]) => Self::from_fields(fields),
            Some(_) => return Err(Error::NewerFormat("identity")),
            None => None,
        };
        parsed.ok_or(Error::Malformed("identity"))
    }
}

/// Bech32 without its limit of 1,023 characters, as age uses it.
pub(crate) enum LongBech32 {}

impl Checksum for LongBech32 {
    type MidstateRepr = <Bech32 as Checksum>::MidstateRepr;
    type CorrectionField = <Bech32 as Checksum>::CorrectionField;
    const ROOT_GENERATOR: Self::CorrectionField = Bech32::ROOT_GENERATOR;
    const ROOT_EXPONENTS: std::ops::RangeInclusive<usize> = Bech32::ROOT_EXPONENTS;
    const CODE_LENGTH: usize = usize::MAX;
    const CHECKSUM_LENGTH: usize = Bech32::CHECKSUM_LENGTH;
    const GENERATOR_SH: [u32; 5] = Bech32::GENERATOR_SH;
    const TARGET_RESIDUE: u32 = Bech32::TARGET_RESIDUE;
}

pub(crate) fn decode(text: &str, prefix: Hrp) -> Option<Vec<u8>> {
    let checked = CheckedHrpstring::new::<LongBech32>(text).ok()?;
    (checked.hrp() == prefix).then(|| checked.byte_iter().collect())
}

// age finds the plugin's program by the name in these prefixes.
pub(crate) const RECIPIENT: Hrp = Hrp::parse_unchecked("age1quorate");
const IDENTITY: Hrp = Hrp::parse_unchecked("age-plugin-quorate-");
const FORMAT: u8 = 1;
const HYBRID_FORMAT: u8 = 3;
/// The longest line that age reads from a file of recipients.
const MAX_LINE: usize = 8192;
/// The longest path in bytes. With the longest key name it fits Bech32's 1,023 characters.
const MAX_HOME: usize = 400;

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::{prelude::*, sample::Index, test_runner::RngSeed};

    /// Returns a recipient whose public key is the generator of ristretto255.
    pub(crate) fn recipient(name: &str) -> Recipient {
        let point = hex::decode("e2f2ae0a6abc4e71a884a961c500515f58e30b6aa582dd8db6a65945e08d2d76");
        let point = point.unwrap().try_into().unwrap();
        let name = name.parse().unwrap();
        Recipient(
            EncryptionKey::new(Fingerprint([7; 32]), name, KeyVersion::FIRST, &point).unwrap(),
        )
    }

    #[test]
    fn text_forms_are_pinned() {
        let text = "age1quorate1qyrswpc8qurswpc8qurswpc8qurswpc8qurswpc8qurswpc8qurswqqqqq\
                    q79u4wpf4tcnn34zz2jcw9qpg47k8rpd42tqka3km2vk29uzxj6anyv4kk7gel6cu";
        assert_eq!(recipient("demo").to_string(), text);
        assert_eq!(text.parse::<Recipient>().unwrap().to_string(), text);

        let text = "AGE-PLUGIN-QUORATE-1QYRSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QU\
                    RSWER9D4HSQTMGDAKK2LSAA40";
        let identity = Identity::new(&recipient("demo"), Some(Path::new("/home")));
        assert_eq!(identity.to_string(), text);
        assert_eq!(text.parse::<Identity>().unwrap(), identity);
    }

    #[test]
    fn longest_name_and_home_fit() {
        let recipient = recipient(&"k".repeat(128));
        for length in [MAX_HOME, MAX_HOME + 1] {
            let identity = Identity::new(&recipient, Some(Path::new(&"/".repeat(length))));
            assert_eq!(identity.home().is_some(), length == MAX_HOME);
            assert_eq!(identity.to_string().parse::<Identity>().unwrap(), identity);
        }
    }

    #[test]
    fn damaged_and_newer_recipients_are_refused() {
        let parse =
            |bytes: &[u8]| bech32::encode::<Bech32>(RECIPIENT, bytes).unwrap().parse::<Recipient>();
        let mut bytes = decode(&recipient("k").to_string(), RECIPIENT).unwrap();
        for end in 0..bytes.len() {
            assert!(matches!(parse(&bytes[..end]), Err(Error::Malformed(_))));
        }
        // Anybody could decrypt what is encrypted to the neutral element.
        bytes[37..69].fill(0);
        assert!(matches!(parse(&bytes), Err(Error::Malformed(_))));
        let unlayered = [vec![HYBRID_FORMAT], recipient("k").0.to_bytes()].concat();
        assert!(matches!(parse(&unlayered), Err(Error::Malformed(_))));
        assert!(matches!(parse(&[4]), Err(Error::NewerFormat(_))));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn mutated_keys_fail_or_round_trip(position: Index, byte: Option<u8>) {
            // The checksum is computed again, or no change would reach our parser.
            let mutate = |text: String, prefix| {
                let mut bytes = decode(&text, prefix).unwrap();
                let position = position.index(bytes.len());
                bytes.splice(position..=position, byte);
                bech32::encode::<Bech32>(prefix, &bytes).unwrap()
            };
            let text = mutate(recipient("demo").to_string(), RECIPIENT);
            if let Ok(parsed) = text.parse::<Recipient>() {
                prop_assert_eq!(parsed.to_string(), text);
            }
            let identity = Identity::new(&recipient("demo"), Some(Path::new("/home")));
            let text = mutate(identity.to_string(), IDENTITY).to_uppercase();
            if let Ok(parsed) = text.parse::<Identity>() {
                prop_assert_eq!(parsed.to_string(), text);
            }
        }
    }
}
