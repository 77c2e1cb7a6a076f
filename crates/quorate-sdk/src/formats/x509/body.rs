//! The signed part of a certificate: `TBSCertificate` (RFC 5280, §4.1).
//!
//! Fields keep their bytes, and those that we do not need stay undecoded. The crate `x509-cert`
//! decodes all, and so refuses certificates that are in use: with a padded serial number, a date
//! before 1970, a `UniversalString` in a name, or an extension whose identifier is a UUID.

use super::read::Envelope;
use der::{AnyRef, Decode, Reader, Tag, TagMode, TagNumber, Tagged, asn1::BitStringRef};
use std::ops::RangeInclusive;
use time::{Date, OffsetDateTime};

/// Returns the validity of a certificate in DER. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn validity(certificate: &[u8]) -> Option<RangeInclusive<OffsetDateTime>> {
    let envelope = Envelope::from_der(certificate)?;
    Body::parse(&envelope.body).ok().map(|body| body.validity)
}

/// Names and key are in DER, with their tags and lengths.
pub(super) struct Body<'a> {
    pub(super) is_version_1: bool,
    pub(super) serial: &'a [u8],
    pub(super) issuer: &'a [u8],
    /// The start of the validity, in DER.
    pub(super) start: &'a [u8],
    pub(super) validity: RangeInclusive<OffsetDateTime>,
    pub(super) subject: &'a [u8],
    pub(super) spki: &'a [u8],
    pub(super) extensions: Vec<AnyRef<'a>>,
}

impl<'a> Body<'a> {
    pub(super) fn parse(der: &'a [u8]) -> der::Result<Self> {
        AnyRef::from_der(der)?.sequence(|fields| {
            // A certificate of version 1 has neither this field nor extensions.
            let version = fields.context_specific::<u8>(TagNumber(0), TagMode::Explicit)?;
            let serial = fields.tlv_bytes()?;
            let _algorithm = fields.tlv_bytes()?;
            let issuer = fields.tlv_bytes()?;
            let (start, end) = fields.sequence(|ends| -> der::Result<_> {
                Ok((ends.tlv_bytes()?, ends.tlv_bytes()?))
            })?;
            let validity = read_time(start)?..=read_time(end)?;
            let subject = fields.tlv_bytes()?;
            let spki = fields.tlv_bytes()?;
            for unique_id in [TagNumber(1), TagNumber(2)] {
                fields.context_specific::<BitStringRef<'a>>(unique_id, TagMode::Implicit)?;
            }
            let extensions =
                fields.context_specific::<Vec<AnyRef<'a>>>(TagNumber(3), TagMode::Explicit)?;
            let extensions = version.and(extensions).unwrap_or_default();
            let is_version_1 = version.is_none_or(|version| version == 0);
            Ok(Self { is_version_1, serial, issuer, start, validity, subject, spki, extensions })
        })
    }
}

/// Reads a `Time`. The dates of `der` begin in 1970, and would not do.
pub(super) fn read_time(der: &[u8]) -> der::Result<OffsetDateTime> {
    let time = AnyRef::from_der(der)?;
    // Two digits stand for a year from 1950 to 2049.
    let century = match (time.tag(), time.value()) {
        (Tag::UtcTime, [b'0'..=b'4', ..]) => "20",
        (Tag::UtcTime, _) => "19",
        (Tag::GeneralizedTime, _) => "",
        (tag, _) => return Err(tag.unexpected_error(None).into()),
    };
    let text = [century.as_bytes(), time.value()].concat();
    parse_time(&text).ok_or_else(|| time.tag().value_error().into())
}

/// Parses `YYYYMMDDHHMMSSZ`, and drops a fraction of a second or a leap second.
fn parse_time(text: &[u8]) -> Option<OffsetDateTime> {
    let (digits, rest) = text.split_first_chunk::<14>()?;
    if !digits.iter().all(u8::is_ascii_digit) || !matches!(rest, [b'Z'] | [b'.', .., b'Z']) {
        return None;
    }
    let [century, year, month, day, hour, minute, second] =
        std::array::from_fn(|at| (digits[2 * at] - b'0') * 10 + (digits[2 * at + 1] - b'0'));
    let year = i32::from(century) * 100 + i32::from(year);
    let date = Date::from_calendar_date(year, month.try_into().ok()?, day).ok()?;
    let second = if second == 60 { 59 } else { second };
    Some(date.with_hms(hour, minute, second).ok()?.assume_utc())
}
