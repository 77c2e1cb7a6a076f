//! The subject of a certificate, and the names for which it is valid.

use super::{
    distinguished::{IA5, KINDS, Kind, PRINTABLE},
    elements::{SEQUENCE, element},
    invalid,
};
use crate::error::Error;
use rcgen::{DistinguishedName, DnType, SanType};
use std::str::FromStr;

/// The most characters of a subject's attribute, as for a common name in RFC 5280.
const MAX_ATTRIBUTE: usize = 64;
/// The most attributes of a subject.
const MAX_ATTRIBUTES: usize = 32;
/// The most bytes of a URI or a mail address.
const MAX_NAME: usize = 512;
/// The schemes of URIs that have no `//`.
const OPAQUE_SCHEMES: [&str; 3] = ["urn", "sip", "sips"];

/// A distinguished name, parsed from `C=CH,O=Example\, Inc.,CN=Root` or `/C=CH/CN=Root`.
///
/// OU and DC may repeat. C, ST, L, O, CN, UID, serialNumber and emailAddress may occur once. They
/// are encoded in the order of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject(Vec<(&'static Kind, String)>);

impl FromStr for Subject {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parts =
            text.strip_prefix('/').map_or_else(|| split(text, b','), |rest| split(rest, b'/'));
        let parts = parts.ok_or_else(|| {
            invalid(r"a backslash precedes punctuation, or UTF-8 in digits such as \C3\BC")
        })?;
        if parts.len() > MAX_ATTRIBUTES {
            return Err(invalid(format!("a subject has at most {MAX_ATTRIBUTES} attributes")));
        }
        let mut attributes: Vec<(&'static Kind, String)> = Vec::new();
        for part in parts {
            let (kind, value) = attribute(&part)?;
            if !kind.repeats && attributes.iter().any(|(known, _)| *known == kind) {
                return Err(invalid("a subject has each attribute at most once, except OU and DC"));
            }
            attributes.push((kind, value));
        }
        Ok(Self(attributes))
    }
}

impl Subject {
    /// Returns a subject with at most a common name.
    pub(super) fn from_host(host: Option<&str>) -> Self {
        Self(host.map(|host| (&KINDS[0], host.to_owned())).into_iter().collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn common_name(&self) -> Option<&str> {
        self.0.iter().find(|(kind, _)| kind.word == "CN").map(|(_, value)| value.as_str())
    }

    pub(super) fn to_der(&self) -> Vec<u8> {
        let sets = self.0.iter().map(|(kind, value)| {
            let pair = [element(6, &[kind.id.as_bytes()]), element(kind.tag, &[value])];
            element(0x31, &[element(SEQUENCE, &pair)])
        });
        element(SEQUENCE, &sets.collect::<Vec<_>>())
    }

    /// Returns the name that stands in a draft until [`Self::to_der`] replaces it.
    pub(super) fn stand_in(&self) -> DistinguishedName {
        let mut name = DistinguishedName::new();
        for (kind, value) in &self.0 {
            let arcs: Vec<u64> = kind.id.arcs().map(u64::from).collect();
            name.push(DnType::from_oid(&arcs), value.as_str());
        }
        name
    }
}

/// Splits at each separator that no backslash escapes.
fn split(text: &str, separator: u8) -> Option<Vec<String>> {
    let mut parts = Vec::new();
    let mut part = Vec::new();
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => part.push(escaped(&mut bytes)?),
            _ if byte == separator => parts.push(std::mem::take(&mut part)),
            _ => part.push(byte),
        }
    }
    parts.push(part);
    parts.into_iter().map(|part| String::from_utf8(part).ok()).collect()
}

/// Reads what follows a backslash (RFC 4514, §2.4).
fn escaped(bytes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    let first = bytes.next()?;
    if first.is_ascii_punctuation() || first == b' ' {
        return Some(first);
    }
    // OpenSSL prints each byte beyond ASCII as two digits.
    let high = char::from(first).to_digit(16)?;
    let low = char::from(bytes.next()?).to_digit(16)?;
    u8::try_from(high * 16 + low).ok()
}

fn attribute(text: &str) -> Result<(&'static Kind, String), Error> {
    // Without `=`, the kind is empty and gets the error below.
    let (word, value) = text.split_once('=').unwrap_or_default();
    let value = value.trim();
    let Some(kind) = KINDS.iter().find(|kind| kind.word.eq_ignore_ascii_case(word.trim())) else {
        return Err(invalid(
            "a subject is a list of C, ST, L, O, OU, CN, DC, UID, serialNumber and emailAddress, \
             such as O=Example\\, Inc.,CN=Root",
        ));
    };
    if kind.word == "C" && (value.len() != 2 || !value.bytes().all(|b| b.is_ascii_uppercase())) {
        return Err(invalid("a country has two capital letters, such as C=CH"));
    }
    if !(1..=MAX_ATTRIBUTE).contains(&value.chars().count()) || value.contains(char::is_control) {
        return Err(invalid(format!("an attribute has 1 to {MAX_ATTRIBUTE} printable characters")));
    }
    match kind.tag {
        PRINTABLE if !consists_of(value, b" '()+,-./:=?") => {
            Err(invalid(format!("{} has ASCII letters, digits, spaces and '()+,-./:=?", kind.word)))
        }
        IA5 if !value.is_ascii() => Err(invalid(format!("{} is written in ASCII", kind.word))),
        _ => Ok((kind, value.to_owned())),
    }
}

/// A subject alternative name: a host (`*.example.org` too), an IP address, a mail address or a URI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name(pub(super) SanType);

impl FromStr for Name {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        alternative_name(text).map(Self).ok_or_else(|| {
            invalid(
                "a name is a host such as www.example.org or *.example.org (in ASCII, without \
                 port), an IP address, a mail address (without mailto:), or a URI that begins with \
                 SCHEME://HOST, urn: or sip:",
            )
        })
    }
}

impl Name {
    /// Returns whether a TLS client could recognize a server by this name.
    pub(super) fn identifies_server(&self) -> bool {
        match &self.0 {
            // SPIFFE names servers by URI, but no browser compares a URL.
            SanType::URI(uri) => {
                let uri = uri.as_str().to_ascii_lowercase();
                !uri.starts_with("http") && !uri.starts_with("urn:")
            }
            SanType::Rfc822Name(_) => false,
            _ => true,
        }
    }

    /// Returns the name as a common name, if it is a host that fits into one.
    pub(super) fn common_name(&self) -> Option<&str> {
        let SanType::DnsName(host) = &self.0 else { return None };
        Some(host.as_str()).filter(|host| host.len() <= MAX_ATTRIBUTE)
    }
}

fn alternative_name(text: &str) -> Option<SanType> {
    // A NUL or a space could make a verifier read another name than the issuer has checked.
    if text.len() > MAX_NAME || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    if let Ok(address) = text.parse() {
        return Some(SanType::IpAddress(address));
    }
    if let Some((scheme, rest)) = text.split_once(':') {
        return is_uri(scheme, rest).then_some(SanType::URI(text.try_into().ok()?));
    }
    if let Some((user, host)) = text.split_once('@') {
        return (user.split('.').all(is_atom) && is_host(host))
            .then_some(SanType::Rfc822Name(text.try_into().ok()?));
    }
    // No verifier accepts a wildcard directly below a top-level domain.
    let host = text.strip_prefix("*.").filter(|rest| rest.contains('.')).unwrap_or(text);
    let name = text.to_ascii_lowercase().try_into().ok()?;
    is_host(host).then_some(SanType::DnsName(name))
}

/// Returns whether verifiers can fetch a revocation list from this address.
pub(super) fn is_list_address(text: &str) -> bool {
    // Active Directory's addresses have no host.
    let located = text.replacen("ldap:///", "ldap://host/", 1);
    ["http://", "https://", "ldap://"].iter().any(|scheme| text.starts_with(scheme))
        && alternative_name(&located).is_some()
}

/// Returns whether the parts around a colon make an absolute URI (RFC 5280, §4.2.1.6).
fn is_uri(scheme: &str, rest: &str) -> bool {
    let is_complete = match rest.strip_prefix("//") {
        Some(authority) => !authority.is_empty() && !authority.starts_with(['/', '?', '#', ':']),
        // Anything else is more likely a host with a port, or `mailto:` before an address.
        None => !rest.is_empty() && OPAQUE_SCHEMES.contains(&scheme.to_ascii_lowercase().as_str()),
    };
    let is_escape = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    is_complete
        && scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && consists_of(scheme, b"+-.")
        && consists_of(rest, b"-._~:/?#[]@!$&'()*+,;=%")
        && rest.split('%').skip(1).all(is_escape)
}

/// Returns whether a text may stand between the dots of a mailbox's local part (RFC 5321, §4.1.2).
fn is_atom(text: &str) -> bool {
    !text.is_empty() && consists_of(text, b"!#$%&'*+-/=?^_`{|}~")
}

fn consists_of(text: &str, punctuation: &[u8]) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

/// Returns whether OpenSSL takes a common name for a host: two or more labels, where `_` is a letter.
pub(super) fn resembles_host(text: &str) -> bool {
    text.contains('.') && text.replace('_', "a").split('.').all(is_label)
}

/// Returns whether a text is a host name (RFC 1123, §2.1).
pub(super) fn is_host(text: &str) -> bool {
    // A number at the end is a mistyped IP address.
    let ends_in_number = text.rsplit('.').next().is_some_and(|last| last.parse::<u64>().is_ok());
    text.len() <= 253 && text.split('.').all(is_label) && !ends_in_number
}

fn is_label(label: &str) -> bool {
    (1..=63).contains(&label.len()) && consists_of(label, b"-") && label.trim_matches('-') == label
}
