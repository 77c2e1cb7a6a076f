//! The facts by which people find a certificate.

use super::{bundle, certificate::Certificate, distinguished, elements, invalid};
use crate::error::Error;
use quorate_types::Millis;
use std::net::IpAddr;
use time::OffsetDateTime;

/// What a certificate states. Its signature is not checked.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Summary {
    /// The serial number in two's complement, with the most significant byte first.
    pub serial: Vec<u8>,
    /// The subject, with escapes for all but letters, digits and printable ASCII.
    pub subject: String,
    /// The hosts, addresses and URIs, in printable ASCII.
    pub names: Vec<String>,
    /// The start of the validity, or 0 for one before 1970.
    pub not_before: Millis,
    /// The end of the validity.
    pub not_after: Millis,
    /// Whether the holder may issue certificates.
    pub is_authority: bool,
    pub(super) certificate: Certificate,
}

impl Summary {
    /// Reads the first certificate of a file in any form that
    /// [`Authority::parse`](super::Authority::parse) takes.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the file has no well-formed certificate.
    pub fn parse(file: &[u8]) -> Result<Self, Error> {
        let certificate =
            bundle::read(file)?.first().and_then(|first| Certificate::parse(&first.body));
        let certificate =
            certificate.ok_or_else(|| invalid("not a well-formed X.509 certificate"))?;
        let millis = |time: &OffsetDateTime| {
            Millis(u64::try_from(time.unix_timestamp()).unwrap_or(0).saturating_mul(1000))
        };
        let names = elements::children(&certificate.extensions.names).unwrap_or_default();
        Ok(Self {
            serial: elements::content(&certificate.serial).unwrap_or_default().to_vec(),
            subject: distinguished::to_text(&certificate.subject),
            names: names.into_iter().filter_map(name).collect(),
            not_before: millis(certificate.validity.start()),
            not_after: millis(certificate.validity.end()),
            is_authority: certificate.may_issue(),
            certificate,
        })
    }
}

/// Reads a `GeneralName` that is a mail address, a host, a URI or an IP address.
fn name(der: &[u8]) -> Option<String> {
    let bytes = elements::content(der)?;
    match der.first()? {
        0x81 | 0x82 | 0x86 => Some(bytes.escape_ascii().to_string()),
        0x87 => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}
