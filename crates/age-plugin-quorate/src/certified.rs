//! Recipients that carry their key's birth certificate.
//!
//! ```text
//! recipient = 0x02 RosterChain KeyRecord
//! ```
//!
//! The fingerprint is the hash of the first roster. So a sender who knows only the fingerprint can
//! verify offline that the cluster's operators ordered the key and that its nodes hold it.

use crate::{
    Error, Recipient, home,
    keys::{LongBech32, RECIPIENT, decode},
    sender,
};
use quorate_sdk::{
    Cluster, CodecError, EncryptionKey, Format, Home, Key, Purpose,
    types::{KeyRecord, Reader, RosterChain},
};
use std::{fmt, path::Path, str::FromStr};

/// A recipient whose certificate is verified under the fingerprint of [`CertifiedRecipient::key`].
///
/// # Security
/// Anybody can found a cluster, so the sender must compare that fingerprint with a trusted one.
#[derive(Clone, Debug)]
pub struct CertifiedRecipient {
    key: EncryptionKey,
    rosters: RosterChain,
    record: KeyRecord,
}

impl CertifiedRecipient {
    /// Returns the recipient of a key of this cluster.
    ///
    /// # Errors
    /// If the key does not decrypt, or belongs to another cluster.
    pub fn new(cluster: &Cluster, key: &Key) -> Result<Self, Error> {
        // Called for its error, which refuses a key that does not decrypt.
        key.sender_key()?;
        let birth = key.verified();
        // Later rosters would prove nothing more, and age limits the length of a line.
        let mut rosters = Vec::new();
        let mut prefix = Cluster::from_genesis(&cluster.chain()[..1]).map_err(unproven)?;
        for roster in cluster.chain() {
            rosters.push(roster.clone());
            prefix = prefix.extended(&rosters).map_err(unproven)?.unwrap_or(prefix);
            if prefix.roster_hash() == birth.order().order().roster_hash {
                break;
            }
        }
        // Verify as a sender will, so that no unusable recipient is handed out.
        Self::verify(RosterChain(rosters), birth.record().clone())
    }

    /// Looks up the newest version of a key as the client or operator of `home`.
    ///
    /// # Errors
    /// If the home or the key cannot be read, or the key is disabled or awaits its deletion.
    pub async fn fetch(home: &Path, name: &str) -> Result<Self, Error> {
        let client = home::client(&Home::open(home)?, None)?;
        let key = client.key(name).await?;
        sender::check_state(&key)?;
        Self::new(&client.cluster(), &key)
    }

    /// Returns the cluster, name, version and public key that the certificate proves.
    #[must_use]
    pub fn key(&self) -> &EncryptionKey {
        &self.key
    }

    pub(crate) fn from_fields(fields: &[u8]) -> Result<Self, Error> {
        let (rosters, record) = parse(fields).map_err(|_| Error::Malformed("recipient"))?;
        Self::verify(rosters, record)
    }

    fn verify(rosters: RosterChain, record: KeyRecord) -> Result<Self, Error> {
        // This shows only that the chain is consistent. The caller decides whether to trust it.
        let cluster = Cluster::from_genesis(&rosters.0).map_err(unproven)?;
        let birth = record.verify(&cluster).map_err(unproven)?;
        let public = birth.public();
        // Keys that wrap or derive have points of the same group, but nodes would never decrypt.
        if public.purpose != Purpose::Decrypt {
            return Err(unproven(format!("the key's purpose is {}", public.purpose)));
        }
        let key = EncryptionKey::from_public(public)?;
        Ok(Self { key, rosters, record })
    }
}

impl From<CertifiedRecipient> for Recipient {
    fn from(certified: CertifiedRecipient) -> Self {
        Self(certified.key)
    }
}

impl fmt::Display for CertifiedRecipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = [vec![FORMAT], self.rosters.to_bytes(), self.record.to_bytes()].concat();
        // Rosters and a record exceed the length that ordinary Bech32 allows.
        bech32::encode_lower_to_fmt::<LongBech32, _>(f, RECIPIENT, &bytes).map_err(|_| fmt::Error)
    }
}

impl FromStr for CertifiedRecipient {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match decode(text, RECIPIENT).as_deref() {
            Some([FORMAT, fields @ ..]) => Self::from_fields(fields),
            // Parsed only to choose the error: a valid plain recipient is not a damaged one.
            _ => text.parse::<Recipient>().and(Err(Error::Uncertified)),
        }
    }
}

fn parse(fields: &[u8]) -> Result<(RosterChain, KeyRecord), CodecError> {
    let mut reader = Reader::new(fields);
    let parts = (RosterChain::read_from(&mut reader)?, KeyRecord::read_from(&mut reader)?);
    reader.finish()?;
    Ok(parts)
}

fn unproven(reason: impl fmt::Display) -> Error {
    Error::Certificate(reason.to_string())
}

pub(crate) const FORMAT: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot() -> Vec<u8> {
        let text = include_str!("../tests/snapshots/certified-recipient.hex");
        hex::decode(text.replace('\n', "")).unwrap()
    }

    #[test]
    fn certified_form_is_pinned() {
        let text = bech32::encode::<LongBech32>(RECIPIENT, &snapshot()).unwrap();
        assert_eq!(text.parse::<CertifiedRecipient>().unwrap().to_string(), text);
        assert_eq!(text.parse::<Recipient>().unwrap().0.name().as_str(), "demo");
    }

    #[test]
    fn another_public_key_breaks_the_certificate() {
        let mut fields = snapshot().split_off(1);
        let genuine = CertifiedRecipient::from_fields(&fields).unwrap();
        let at = fields.windows(32).position(|bytes| bytes == genuine.key.public_key()).unwrap();
        fields[at..at + 32].copy_from_slice(crate::keys::tests::recipient("a").0.public_key());
        assert!(matches!(CertifiedRecipient::from_fields(&fields), Err(Error::Certificate(_))));
    }
}
