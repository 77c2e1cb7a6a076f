//! Reads the fields of a certificate that matter for issuing below it (RFC 5280, §4.1).

use super::{body::Body, constraints::Constraints, distinguished::is_same};
use der::{
    AnyRef, Decode, Encode, Tag, TagNumber, Tagged,
    asn1::{BitStringRef, OctetStringRef},
};
use std::ops::RangeInclusive;
use time::OffsetDateTime;

/// Serial number, names, start and key are in DER.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    is_version_1: bool,
    pub(super) serial: Vec<u8>,
    issuer: Vec<u8>,
    pub(super) start: Vec<u8>,
    pub(super) validity: RangeInclusive<OffsetDateTime>,
    pub(super) subject: Vec<u8>,
    pub(super) spki: Vec<u8>,
    pub(super) extensions: Extensions,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Extensions {
    pub(super) key_id: Option<Vec<u8>>,
    issuer_key_id: Option<Vec<u8>>,
    is_authority: bool,
    pub(super) path_length: Option<u64>,
    forbids_issuing: bool,
    pub(super) forbids_lists: bool,
    /// The alternative names, in DER.
    pub(super) names: Vec<u8>,
    /// Each extension in DER.
    pub(super) encoded: Vec<Vec<u8>>,
    /// The identifiers of the extended key usages. Without the extension, all are allowed.
    pub(super) usages: Option<Vec<Vec<u8>>>,
    pub(super) constraints: Constraints,
}

impl Certificate {
    /// Reads the signed part of a certificate.
    pub(super) fn parse(body: &[u8]) -> Option<Self> {
        let body = Body::parse(body).ok()?;
        let mut extensions = Extensions::default();
        body.extensions.into_iter().try_for_each(|extension| extensions.add(extension)).ok()?;
        Some(Self {
            is_version_1: body.is_version_1,
            serial: body.serial.to_vec(),
            issuer: body.issuer.to_vec(),
            start: body.start.to_vec(),
            validity: body.validity,
            subject: body.subject.to_vec(),
            spki: body.spki.to_vec(),
            extensions,
        })
    }

    pub(super) fn may_issue(&self) -> bool {
        // Version 1 cannot mark an authority, so verifiers accept it for roots alone.
        (self.extensions.is_authority && !self.extensions.forbids_issuing)
            || (self.is_version_1 && self.is_root())
    }

    pub(super) fn is_root(&self) -> bool {
        self.is_issued_by(self)
    }

    /// Returns whether this certificate refers to `other` as its issuer. No signature is checked.
    pub(super) fn is_issued_by(&self, other: &Self) -> bool {
        // Authorities with different keys can share a name, so identifiers count too.
        let ids = self.extensions.issuer_key_id.as_ref().zip(other.extensions.key_id.as_ref());
        ids.is_none_or(|(wanted, id)| wanted == id) && is_same(&self.issuer, &other.subject)
    }
}

impl Extensions {
    fn add(&mut self, extension: AnyRef<'_>) -> der::Result<()> {
        let (id, value) = extension.sequence(|fields| -> der::Result<_> {
            let id = identifier(AnyRef::decode(fields)?)?;
            let _critical = Option::<bool>::decode(fields)?;
            Ok((id, <&OctetStringRef>::decode(fields)?.as_bytes()))
        })?;
        self.encoded.push(extension.to_der()?);
        match id {
            ALTERNATIVE_NAMES => self.names = value.to_vec(),
            SUBJECT_KEY_ID => {
                self.key_id = Some(<&OctetStringRef>::from_der(value)?.as_bytes().to_vec());
            }
            AUTHORITY_KEY_ID => {
                let fields = Vec::<AnyRef<'_>>::from_der(value)?;
                let id = fields.iter().find(|field| has_context_tag(*field, 0));
                self.issuer_key_id = id.map(|id| id.value().to_vec());
            }
            EXTENDED_KEY_USAGE => {
                let ids = Vec::<AnyRef<'_>>::from_der(value)?.into_iter();
                let usages = ids.map(|id| identifier(id).map(<[u8]>::to_vec));
                self.usages = Some(usages.collect::<der::Result<_>>()?);
            }
            // Without this extension all usages are allowed. With it, the bit must be set.
            KEY_USAGE => {
                let bits = BitStringRef::from_der(value)?;
                self.forbids_issuing = bits.get(KEY_CERT_SIGN) != Some(true);
                self.forbids_lists = bits.get(CRL_SIGN) != Some(true);
            }
            BASIC_CONSTRAINTS => {
                AnyRef::from_der(value)?.sequence(|fields| -> der::Result<()> {
                    // DER omits the flag if it has its default, which is false.
                    self.is_authority = Option::<bool>::decode(fields)? == Some(true);
                    self.path_length = Option::<u64>::decode(fields)?;
                    Ok(())
                })?
            }
            NAME_CONSTRAINTS => self.constraints = Constraints::parse(value)?,
            // Verifiers enforce the other constraints.
            _ => {}
        }
        Ok(())
    }
}

/// Returns whether an element has the tag `[number]`.
pub(super) fn has_context_tag(element: &impl Tagged, number: u32) -> bool {
    element.tag().is_context_specific() && element.tag().number() == TagNumber(number)
}

/// Returns the content of an object identifier. The type in `der` has no room for Windows' long
/// identifiers, nor for a UUID.
fn identifier(element: AnyRef<'_>) -> der::Result<&[u8]> {
    element.tag().assert_eq(Tag::ObjectIdentifier).map(|_| element.value())
}

// The identifiers below 2.5.29.
const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const KEY_USAGE: &[u8] = &[0x55, 29, 15];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 29, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 29, 30];
pub(super) const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
/// The position of `keyCertSign` in a key usage.
const KEY_CERT_SIGN: usize = 5;
/// The position of `cRLSign` in a key usage.
const CRL_SIGN: usize = 6;
