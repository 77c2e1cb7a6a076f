//! Certificates and requests that bend RFC 5280 as other programs do.

use super::*;
use rcgen::SigningKey;

/// The fields of a root's certificate, each in DER.
struct Root {
    version: Vec<u8>,
    serial: Vec<u8>,
    issuer: Vec<u8>,
    not_before: Vec<u8>,
    not_after: Vec<u8>,
    subject: Vec<u8>,
    extensions: Vec<u8>,
}

impl Root {
    fn new() -> Self {
        Self {
            version: vec![0xa0, 3, 2, 1, 2],
            serial: vec![2, 1, 7],
            issuer: name(&[&attribute(COMMON_NAME, UTF8, b"Root")]),
            not_before: element(UTC_TIME, &[b"200101000000Z"]),
            not_after: element(UTC_TIME, &[b"490101000000Z"]),
            subject: name(&[&attribute(COMMON_NAME, UTF8, b"Root")]),
            extensions: extensions(&[]),
        }
    }

    fn to_der(&self) -> Vec<u8> {
        let validity = element(0x30, &[&self.not_before, &self.not_after]);
        let head = [&self.version[..], &self.serial, EMPTY, &self.issuer].concat();
        let body = element(0x30, &[&head, &validity, &self.subject, EMPTY, &self.extensions]);
        signed(&body, &[], &[])
    }

    fn refusal(&self) -> String {
        refusal(&chain(&self.to_der()), &profile(Usage::Client, "CN=a"))
    }
}

fn attribute(kind: &[u8], tag: u8, text: &[u8]) -> Vec<u8> {
    element(0x30, &[&element(6, &[kind]), &element(tag, &[text])])
}

fn name(sets: &[&[u8]]) -> Vec<u8> {
    let sets: Vec<u8> = sets.iter().flat_map(|set| element(0x31, &[set])).collect();
    element(0x30, &[&sets])
}

/// Encodes an extension that states the default of its flag, against DER.
fn extension(id: &[u8], value: &[u8]) -> Vec<u8> {
    element(0x30, &[&element(6, &[id]), &[1, 1, 0], &element(4, &[value])])
}

/// Encodes the extensions of an authority, and one more. Its path length is Java's largest `int`.
fn extensions(more: &[u8]) -> Vec<u8> {
    let constraints = extension(&[0x55, 29, 19], b"\x30\x09\x01\x01\xff\x02\x04\x7f\xff\xff\xff");
    let key_id = extension(&[0x55, 29, 14], &[4, 1, 7]);
    element(0xa3, &[&element(0x30, &[&constraints, &key_id, more])])
}

/// Returns a name with an unsorted set and a `UniversalString`.
fn odd_name() -> Vec<u8> {
    let set = [attribute(COMMON_NAME, UTF8, b"longer"), attribute(&[0x55, 4, 10], UTF8, b"o")];
    name(&[&set.concat(), &attribute(&[0x55, 4, 11], 0x1c, b"\0\0\0u")])
}

#[test]
fn authority_may_have_any_serial_and_issuer() {
    for serial in [&[0x7f; 32][..], &[0xff, 7], &[0, 0, 7], &[0]] {
        let serial = element(2, &[serial]);
        // The identifier of the issuer's key can repeat the name and the serial number.
        let names = element(0xa1, &[&element(0xa4, &[&odd_name()])]);
        let id = element(0x30, &[&[0x80, 1, 8], &names, &[0x82], &serial[1..]]);
        let extensions = extensions(&extension(&[0x55, 29, 35], &id));
        assert_eq!(Root { serial, issuer: odd_name(), extensions, ..Root::new() }.refusal(), "");
    }
}

#[test]
fn authority_may_have_unusual_times() {
    for (tag, text, seconds) in [
        (UTC_TIME, "691231230000Z", -3600),
        (GENERALIZED_TIME, "19000101000000Z", -2_208_988_800),
        (GENERALIZED_TIME, "20161231235960Z", 1_483_228_799),
        (GENERALIZED_TIME, "20200101000000.5Z", 1_577_836_800),
    ] {
        let root = Root {
            not_before: element(tag, &[text.as_bytes()]),
            not_after: element(GENERALIZED_TIME, &[b"99991231235959Z"]),
            ..Root::new()
        };
        assert_eq!(root.refusal(), "", "{text}");
        assert_eq!(validity(&root.to_der()).unwrap().start().unix_timestamp(), seconds);
    }
    for text in ["200230000000Z", "200101000000", "2001010000Z", "20010100000+Z"] {
        let root = Root { not_before: element(UTC_TIME, &[text.as_bytes()]), ..Root::new() };
        assert!(Authority::parse(&root.to_der()).is_err(), "{text}");
    }
}

#[test]
fn authority_may_have_long_identifiers() {
    // One below 1.3 with 41 bytes, and one below 2.25 with a number of 56 bits.
    for id in [&[0x2b; 41][..], b"\x69\xff\xff\xff\xff\xff\xff\xff\x7f"] {
        let client = b"\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02";
        let usages = extension(&[0x55, 29, 37], &element(0x30, &[&element(6, &[id]), client]));
        let extensions = extensions(&[extension(id, EMPTY), usages].concat());
        assert_eq!(Root { extensions, ..Root::new() }.refusal(), "");
    }
}

#[test]
fn key_usage_must_have_the_issuing_bit() {
    for (bits, may_issue) in [(&[1, 6][..], true), (&[0, 4, 0], true), (&[7, 0x80], false)] {
        let extensions = extensions(&extension(&[0x55, 29, 15], &element(3, &[bits])));
        let root = Root { extensions, ..Root::new() };
        assert_eq!(Authority::parse(&root.to_der()).is_ok(), may_issue, "{bits:?}");
    }
}

#[test]
fn version_1_is_an_authority_only_as_root() {
    let root = Root { version: Vec::new(), extensions: Vec::new(), ..Root::new() };
    assert_eq!(root.refusal(), "");
    let issued = Root { issuer: odd_name(), ..root }.to_der();
    assert!(Authority::parse(&issued).unwrap_err().to_string().contains("CA:TRUE"));
    assert!(validity(&issued).is_some());
    assert!(Authority::parse(&Root { extensions: Vec::new(), ..Root::new() }.to_der()).is_err());
}

#[test]
fn issuer_of_any_name_is_copied_exactly() {
    let common = attribute(COMMON_NAME, UTF8, b"Root");
    for subject in [
        odd_name(),
        name(&[&common, &common]),
        name(&[&attribute(b"\x88\x37\x90\x80\x80\x80\x01", UTF8, "Zürich".as_bytes())]),
        name(&[&attribute(COMMON_NAME, 0x14, b"Teletex")]),
        name(&[&attribute(COMMON_NAME, 0x13, b"a@b")]),
        name(&[&attribute(COMMON_NAME, 0x13, b"Root?")]),
        name(&[&attribute(&[0x55, 4, 0x80, 3], UTF8, b"padded")]),
    ] {
        let root = Root { subject: subject.clone(), ..Root::new() };
        assert_eq!(root.refusal(), "");
        assert_eq!(chain(&root.to_der()).name(), subject);
    }
}

#[test]
fn renewal_counts_from_its_start() {
    let not_after = element(GENERALIZED_TIME, &[b"20900101000000Z"]);
    let not_before = element(UTC_TIME, &[b"400101000000Z"]);
    let renewal = Root { not_before, not_after, ..Root::new() };
    assert!(renewal.refusal().contains("valid from 2040-01-01"));
    let both = [renewal.to_der(), Root::new().to_der()].concat();
    assert_eq!(refusal(&chain(&both), &profile(Usage::Client, "CN=a")), "");
}

#[test]
fn pkcs7_may_have_indefinite_lengths() {
    let open = |tag: u8, parts: &[&[u8]]| [&[tag, 0x80][..], &parts.concat(), &[0, 0]].concat();
    let id = |last: u8| element(6, &[b"\x2a\x86\x48\x86\xf7\x0d\x01\x07", &[last]]);
    let certificates = open(0xa0, &[&Root::new().to_der(), &Root::new().to_der()]);
    let data =
        open(0x30, &[&[2, 1, 1, 0x31, 0], &open(0x30, &[&id(1)]), &certificates, &[0x31, 0]]);
    let der = open(0x30, &[&id(2), &open(0xa0, &[&data])]);
    for file in [pem("PKCS7", &der).into_bytes(), pem(CERTIFICATE, &der).into_bytes(), der.clone()]
    {
        assert_eq!(Authority::parse(&file).unwrap().0.len(), 2);
    }
    assert!((0..der.len()).all(|at| Authority::parse(&der[..at]).is_err()));
    assert!(Authority::parse(&[0x30, 0x80].repeat(100_000)).is_err());
}

#[test]
fn summary_escapes_what_could_mislead() {
    let subject = name(&[&attribute(COMMON_NAME, UTF8, "a,\x1b\u{202e}ü".as_bytes())]);
    let summary = Summary::parse(&Root { subject, ..Root::new() }.to_der()).unwrap();
    assert_eq!(summary.subject, r"CN=a\,\1B\E2\80\AEü");
}

#[test]
fn request_is_verified_as_it_was_signed() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let spki = key.subject_public_key_info();
    let unsorted = [attribute(&[0x2a, 2], 0x31, EMPTY), attribute(&[0x2a, 1], 0x31, EMPTY)];
    for attributes in [Vec::new(), element(0xa0, &[&unsorted.concat()])] {
        let body = element(0x30, &[&[2, 1, 0], &odd_name(), &spki, &attributes]);
        let file = signed(&body, &[6, 3, 0x2b, 0x65, 0x70], &key.sign(&body).unwrap());
        assert_eq!(Request::parse(&file).unwrap().subject_public_key_info(), spki);
    }
}

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// A sequence without fields.
const EMPTY: &[u8] = &[0x30, 0];
const UTF8: u8 = 0x0c;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
