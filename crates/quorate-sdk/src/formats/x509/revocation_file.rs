//! Reads an earlier revocation list, so that the next one keeps its entries (RFC 5280, §5.1).

use super::{
    RevocationList, Revoked,
    body::read_time,
    elements::{children, content},
    invalid,
    read::{Envelope, pem_blocks},
    revocation::LABEL,
};
use crate::{error::Error, key::verifying_key::VerifyingKey, timing::CLOCK_SLACK_MILLIS};
use quorate_types::Millis;
use rcgen::RevocationReason::{self, *};
use std::collections::HashSet;

/// The most bytes of a file with a revocation list: about 250,000 entries in PEM.
pub const MAX_LIST: usize = 16 * 1024 * 1024;

/// What a list says about revocations that it does not have. Each reason continues "the list …".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// It has all of its time.
    Complete,
    /// Other lists may have more.
    Partial(&'static str),
}

impl RevocationList {
    /// Reads the number and the entries of a list in PEM or DER, and verifies its signature. Further
    /// lists of this key in the same file are joined to it.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a damaged list, one of another key, a number above 63 bits, a negative
    /// serial number, or an unknown critical extension. Also for a list that is not complete by its
    /// own word, such as a delta list: its successor would undo the revocations that it leaves out.
    pub fn parse(file: &[u8], key: &VerifyingKey) -> Result<Self, Error> {
        match Self::parse_with_scope(file, key)? {
            (_, Scope::Partial(reason)) => Err(invalid(format!("the list {reason}"))),
            (list, _) => Ok(list),
        }
    }

    /// As [`RevocationList::parse`], also for a partial list. The caller must then join all of the
    /// authority's lists.
    ///
    /// # Errors
    /// As there.
    pub fn parse_with_scope(file: &[u8], key: &VerifyingKey) -> Result<(Self, Scope), Error> {
        let (mut joined, mut scope, mut serials) = (Self::new(0), Scope::Complete, HashSet::new());
        for body in signed_bodies(file, key)? {
            let list = read(&body, &mut scope).map_err(invalid)?;
            joined.number = joined.number.max(list.number);
            let entries = list.revoked.into_iter();
            joined.revoked.extend(entries.filter(|entry| serials.insert(entry.serial.clone())));
        }
        Ok((joined, scope))
    }
}

/// Returns the lists in a file that a key has signed. The first must be among them.
fn signed_bodies(file: &[u8], key: &VerifyingKey) -> Result<Vec<Vec<u8>>, Error> {
    if file.len() > MAX_LIST {
        return Err(invalid(format!("a revocation list has at most {MAX_LIST} bytes")));
    }
    let envelopes: Option<Vec<Envelope>> = match Envelope::from_der(file) {
        Some(envelope) => Some(vec![envelope]),
        None => pem_blocks(file, &[LABEL]).into_iter().map(|b| Envelope::from_der(&b?)).collect(),
    };
    let envelopes = envelopes.filter(|all| !all.is_empty());
    let envelopes = envelopes.ok_or_else(|| invalid("not a revocation list in PEM or DER"))?;
    let spki = key.to_spki_der();
    let algorithm = content(&spki).and_then(content).unwrap_or_default();
    let mut bodies = Vec::new();
    for envelope in envelopes {
        if envelope.is_signed_by(algorithm, &key.to_bytes()) {
            bodies.push(envelope.body);
        } else if bodies.is_empty() {
            let advice = match key {
                VerifyingKey::Rsa(_) => {
                    "; SHA-1, and PSS whose salt is not as long as its hash, never verify: sign \
                     such a list again with SHA-256 and PKCS#1 v1.5"
                }
                _ => "",
            };
            return Err(invalid(format!("not a revocation list that this key has signed{advice}")));
        }
    }
    Ok(bodies)
}

/// Reads a list, and narrows `scope` to what it says of itself.
fn read(body: &[u8], scope: &mut Scope) -> Result<RevocationList, &'static str> {
    let fields = children(body).ok_or(MALFORMED)?;
    // A list of version 1 does not state its version.
    let fields = &fields[usize::from(fields.first().ok_or(MALFORMED)?.starts_with(&[2]))..];
    let [_algorithm, _issuer, this_update, optional @ ..] = fields else { return Err(MALFORMED) };
    read_time(this_update).map_err(|_| MALFORMED)?;
    let mut list = RevocationList::new(0);
    for field in optional {
        match field.first() {
            Some(0x30) => {
                for der in children(field).ok_or(MALFORMED)? {
                    list.revoked.extend(entry(der, scope)?);
                }
            }
            Some(0xa0) => list.number = list_extensions(content(field).ok_or(MALFORMED)?, scope)?,
            _ => {}
        }
    }
    Ok(list)
}

/// Reads the extensions of a list (§5.2), and returns its number.
fn list_extensions(der: &[u8], scope: &mut Scope) -> Result<u64, &'static str> {
    let mut number = 0;
    for Extension { id, is_critical, value } in extensions(der).ok_or(MALFORMED)? {
        let stated = match id {
            CRL_NUMBER => {
                let add = |sum: i64, digit: &u8| Some(sum.checked_mul(256)? | i64::from(*digit));
                let sum = content(value).and_then(|digits| digits.iter().try_fold(0, add));
                number = sum.ok_or(MALFORMED)?.unsigned_abs();
                continue;
            }
            DELTA_INDICATOR => Scope::Partial("is a delta list, which has only the latest changes"),
            DISTRIBUTION_POINT => distribution_scope(value).ok_or(MALFORMED)?,
            FRESHEST_CRL => Scope::Partial("refers to delta lists for later revocations"),
            AUTHORITY_KEY | ISSUER_NAMES => continue,
            _ if is_critical => return Err(UNKNOWN),
            _ => continue,
        };
        *scope = stated.max(*scope);
    }
    Ok(number)
}

/// Reads an issuing distribution point (§5.2.5).
fn distribution_scope(der: &[u8]) -> Option<Scope> {
    let stated = |field: &[u8]| match field {
        // Some authorities name the address in their only list, and others in each of many.
        [0xa0, ..] => Scope::Partial("covers only certificates that name its distribution point"),
        // A flag that spells out its default.
        [0x81 | 0x82 | 0x84 | 0x85, 1, 0] => Scope::Complete,
        [0x83, ..] => Scope::Partial("covers only some reasons"),
        [0x84, ..] => Scope::Partial("is indirect, and so speaks for other issuers"),
        _ => Scope::Partial("covers only one kind of certificate"),
    };
    Some(children(der)?.into_iter().map(stated).max().unwrap_or(Scope::Complete))
}

/// Reads an entry (§5.3), unless it revokes nothing.
fn entry(der: &[u8], scope: &mut Scope) -> Result<Option<Revoked>, &'static str> {
    let fields = children(der).ok_or(MALFORMED)?;
    let [serial, time, optional @ ..] = &fields[..] else { return Err(MALFORMED) };
    let serial = content(serial).filter(|serial| matches!(serial, [0..0x80, ..]));
    let seconds = read_time(time).ok().and_then(|time| u64::try_from(time.unix_timestamp()).ok());
    let (serial, seconds) = serial.zip(seconds).ok_or(MALFORMED)?;
    let stated = optional.first().map_or(Some(Vec::new()), |der| extensions(der));
    let mut code = None;
    for Extension { id, is_critical, value } in stated.ok_or(MALFORMED)? {
        match id {
            REASON_CODE => code = content(value),
            // Their serial numbers would revoke our own certificates.
            CERTIFICATE_ISSUER => return Err("the list has entries of other issuers"),
            HOLD_INSTRUCTION | INVALIDITY_DATE => {}
            _ if is_critical => return Err(UNKNOWN),
            _ => {}
        }
    }
    if code == Some(&[RemoveFromCrl as u8][..]) {
        *scope = Scope::Partial("removes entries of another, as a delta list does").max(*scope);
        return Ok(None);
    }
    // The next list dates each entry back, and so states the same time.
    Ok(Some(Revoked {
        serial: serial.to_vec(),
        at: Millis(seconds * 1000 + CLOCK_SLACK_MILLIS),
        reason: REASONS.into_iter().find(|reason| code == Some(&[*reason as u8][..])),
    }))
}

struct Extension<'a> {
    id: &'a [u8],
    is_critical: bool,
    /// The one element that it holds.
    value: &'a [u8],
}

fn extensions(der: &[u8]) -> Option<Vec<Extension<'_>>> {
    let mut all = Vec::new();
    for extension in children(der)? {
        let fields = children(extension)?;
        let [id, flag @ .., value] = &fields[..] else { return None };
        let is_critical = flag.iter().any(|flag| !matches!(flag, [1, 1, 0]));
        all.push(Extension { id: content(id)?, is_critical, value: content(value)? });
    }
    Some(all)
}

const MALFORMED: &str =
    "not a revocation list with positive serial numbers and a number below 2^63";
const UNKNOWN: &str = "the list has an unknown critical extension, which may change its meaning";
const ISSUER_NAMES: &[u8] = &[0x55, 29, 18];
const CRL_NUMBER: &[u8] = &[0x55, 29, 20];
const REASON_CODE: &[u8] = &[0x55, 29, 21];
const HOLD_INSTRUCTION: &[u8] = &[0x55, 29, 23];
const INVALIDITY_DATE: &[u8] = &[0x55, 29, 24];
const DELTA_INDICATOR: &[u8] = &[0x55, 29, 27];
const DISTRIBUTION_POINT: &[u8] = &[0x55, 29, 28];
const CERTIFICATE_ISSUER: &[u8] = &[0x55, 29, 29];
const AUTHORITY_KEY: &[u8] = &[0x55, 29, 35];
const FRESHEST_CRL: &[u8] = &[0x55, 29, 46];
const REASONS: [RevocationReason; 8] = [
    KeyCompromise,
    CaCompromise,
    AffiliationChanged,
    Superseded,
    CessationOfOperation,
    CertificateHold,
    PrivilegeWithdrawn,
    AaCompromise,
];
