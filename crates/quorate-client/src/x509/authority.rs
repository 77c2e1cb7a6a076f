//! The certificate of an authority, and what it permits its key to issue (RFC 5280, §4.1).

use super::{CERTIFICATE, constraints::Constraints, invalid, profile::date, read::Envelope};
use crate::error::Error;
use quorate_types::Millis;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyIdMethod,
};
use std::ops::RangeInclusive;
use time::OffsetDateTime;
use yasna::{
    ASN1Error, ASN1ErrorKind, ASN1Result, BERReader, Tag,
    tags::{TAG_IA5STRING, TAG_PRINTABLESTRING, TAG_UTCTIME},
};

/// The certificate of a root or an intermediate authority. Its own signature is not checked: that
/// is for anyone who verifies the chain.
#[derive(Clone, Debug)]
pub struct Authority {
    pub(super) spki: Vec<u8>,
    subject: DistinguishedName,
    validity: RangeInclusive<OffsetDateTime>,
    key_id: Vec<u8>,
    path_length: Option<u64>,
    constraints: Constraints,
}

/// The fields of a certificate that matter for issuing.
struct Body {
    validity: RangeInclusive<OffsetDateTime>,
    subject: Vec<u8>,
    spki: Vec<u8>,
    extensions: Extensions,
}

#[derive(Default)]
struct Extensions {
    key_id: Option<Vec<u8>>,
    is_authority: bool,
    path_length: Option<u64>,
    forbids_issuing: bool,
    constraints: Constraints,
}

impl Authority {
    /// Reads a certificate in DER, or the first one of a PEM file.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the certificate is damaged, is no authority's, lacks a key
    /// identifier, or has a subject that repeats an attribute.
    pub fn parse(file: &[u8]) -> Result<Self, Error> {
        let envelope = Envelope::read(file, CERTIFICATE)?;
        let Body { validity, subject, spki, extensions } =
            yasna::parse_der(&envelope.body, read_body)
                .map_err(|_| invalid("not a well-formed X.509 version 3 certificate"))?;
        if !extensions.is_authority || extensions.forbids_issuing {
            return Err(invalid(
                "the certificate is no authority's: it needs CA:TRUE and keyCertSign",
            ));
        }
        // Issued certificates refer to their issuer by this identifier and by its subject.
        let key_id = extensions
            .key_id
            .ok_or_else(|| invalid("the authority's certificate has no subject key identifier"))?;
        let subject = yasna::parse_der(&subject, read_name).map_err(|_| {
            invalid(
                "the authority's subject must have each attribute once, by itself, as UTF8String, \
                 PrintableString or IA5String",
            )
        })?;
        Ok(Self {
            spki,
            subject,
            validity,
            key_id,
            path_length: extensions.path_length,
            constraints: extensions.constraints,
        })
    }

    /// Returns the authority as rcgen needs it, unless it cannot vouch for this certificate.
    pub(super) fn issuer_for(
        &self,
        certificate: &CertificateParams,
        now: Millis,
    ) -> Result<CertificateParams, Error> {
        // A chain is valid only while all of its certificates are.
        if !self.validity.contains(&date(now)?) || !self.validity.contains(&certificate.not_after) {
            return Err(invalid(format!(
                "the authority's certificate is valid from {} to {}, which must cover the time \
                 from now to {}: ask for fewer days, or renew it",
                self.validity.start().date(),
                self.validity.end().date(),
                certificate.not_after.date()
            )));
        }
        // A path length limits the authorities below, so it must fall at each level.
        if let IsCa::Ca(BasicConstraints::Constrained(below)) = certificate.is_ca
            && let Some(limit) = self.path_length.filter(|limit| u64::from(below) >= *limit)
        {
            return Err(invalid(format!(
                "the authority's path length is {limit}, and an authority below it needs a lower one"
            )));
        }
        self.constraints.check(certificate)?;
        // Verifiers would take such a certificate for a self-signed one.
        if certificate.distinguished_name == self.subject {
            return Err(invalid("the certificate needs another subject than its authority"));
        }
        // The new certificate refers to its issuer by these two fields.
        let mut issuer = CertificateParams::default();
        issuer.distinguished_name = self.subject.clone();
        issuer.key_identifier_method = KeyIdMethod::PreSpecified(self.key_id.clone());
        Ok(issuer)
    }
}

fn read_body(reader: BERReader<'_, '_>) -> ASN1Result<Body> {
    // The fields of a TBSCertificate, in the sequence of RFC 5280, section 4.1.
    reader.read_sequence(|fields| {
        let _version = fields.next().read_tagged(Tag::context(0), |version| version.read_u8())?;
        let _serial = fields.next().read_der()?;
        let _algorithm = fields.next().read_der()?;
        let _issuer = fields.next().read_der()?;
        Ok(Body {
            validity: fields
                .next()
                .read_sequence(|ends| Ok(read_time(ends.next())?..=read_time(ends.next())?))?,
            subject: fields.next().read_der()?,
            spki: fields.next().read_der()?,
            extensions: fields.next().read_tagged(Tag::context(3), read_extensions)?,
        })
    })
}

fn read_time(reader: BERReader<'_, '_>) -> ASN1Result<OffsetDateTime> {
    // Dates from 2050 on have the longer form.
    if reader.lookahead_tag()? == TAG_UTCTIME {
        return Ok(*reader.read_utctime()?.datetime());
    }
    Ok(*reader.read_generalized_time()?.datetime())
}

fn read_extensions(reader: BERReader<'_, '_>) -> ASN1Result<Extensions> {
    let mut extensions = Extensions::default();
    reader.read_sequence_of(|extension| {
        // An Extension is an identifier, an optional flag, and DER inside an OCTET STRING.
        extension.read_sequence(|fields| {
            let id = fields.next().read_oid()?;
            let _critical = fields.read_optional(|critical| critical.read_bool())?;
            extensions.add(id.components(), &fields.next().read_bytes()?)
        })
    })?;
    Ok(extensions)
}

impl Extensions {
    fn add(&mut self, id: &[u64], value: &[u8]) -> ASN1Result<()> {
        match id {
            SUBJECT_KEY_ID => self.key_id = Some(yasna::parse_der(value, |id| id.read_bytes())?),
            KEY_USAGE => {
                let (bits, _) = yasna::parse_der(value, |bits| bits.read_bitvec_bytes())?;
                // Without this extension all usages are allowed. With it, the bit must be set.
                self.forbids_issuing = bits.first().is_none_or(|byte| byte & KEY_CERT_SIGN == 0);
            }
            BASIC_CONSTRAINTS => yasna::parse_der(value, |constraints| {
                constraints.read_sequence(|fields| {
                    // DER omits the flag if it has its default, which is false.
                    self.is_authority =
                        fields.read_optional(|flag| flag.read_bool())? == Some(true);
                    self.path_length = fields.read_optional(|length| length.read_u64())?;
                    Ok(())
                })
            })?,
            NAME_CONSTRAINTS => {
                self.constraints = Constraints::parse(value).ok_or_else(unsupported)?
            }
            // Verifiers enforce the other constraints.
            _ => {}
        }
        Ok(())
    }
}

/// Reads a name that rcgen writes again byte for byte, since verifiers compare issuers that way.
fn read_name(reader: BERReader<'_, '_>) -> ASN1Result<DistinguishedName> {
    let mut name = DistinguishedName::new();
    for set in reader.collect_sequence_of(|set| set.collect_set_of(read_attribute))? {
        match &set[..] {
            // rcgen keeps one value for each kind, and writes one attribute in each set.
            [(kind, value)] if name.get(kind).is_none() => name.push(kind.clone(), value.clone()),
            _ => return Err(unsupported()),
        }
    }
    Ok(name)
}

fn read_attribute(reader: BERReader<'_, '_>) -> ASN1Result<(DnType, DnValue)> {
    reader.read_sequence(|fields| {
        let kind = DnType::from_oid(fields.next().read_oid()?.components());
        let text = fields.next();
        // Keep the string type, since verifiers may compare issuer and subject byte by byte.
        let value = match text.lookahead_tag()? {
            TAG_PRINTABLESTRING => {
                text.read_printable_string()?.try_into().map(DnValue::PrintableString)
            }
            TAG_IA5STRING => text.read_ia5_string()?.try_into().map(DnValue::Ia5String),
            _ => Ok(DnValue::Utf8String(text.read_utf8string()?)),
        };
        Ok((kind, value.map_err(|_| unsupported())?))
    })
}

fn unsupported() -> ASN1Error {
    ASN1Error::new(ASN1ErrorKind::Invalid)
}

const SUBJECT_KEY_ID: &[u64] = &[2, 5, 29, 14];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
const NAME_CONSTRAINTS: &[u64] = &[2, 5, 29, 30];
/// Bit 5 of a key usage, counted from the top.
const KEY_CERT_SIGN: u8 = 0x04;
