//! Files with several certificates: PEM, DER, and PKCS#7 (RFC 5652, §5.1) in either.

use super::{
    CERTIFICATE,
    elements::{SEQUENCE, children, series},
    invalid,
    read::{Envelope, pem_blocks},
};
use crate::error::Error;

/// The most bytes of a file with an authority's certificates.
pub const MAX_BUNDLE: usize = 1024 * 1024;
/// The most certificates of a file. A system's list of roots has about 150.
const MAX_CERTIFICATES: usize = 1000;

/// Returns the certificates of a file, at least one.
pub(super) fn read(file: &[u8]) -> Result<Vec<Envelope>, Error> {
    if file.len() > MAX_BUNDLE {
        return Err(invalid(format!("a file with certificates has at most {MAX_BUNDLE} bytes")));
    }
    // DER comes first, or PEM inside one of its fields could replace the document.
    let found = binary(file).or_else(|| {
        let blocks = pem_blocks(file, &LABELS).into_iter().map(|der| block(&der?));
        Some(blocks.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
    });
    match found.filter(|found| !found.is_empty()) {
        Some(found) if found.len() <= MAX_CERTIFICATES => Ok(found),
        Some(_) => Err(invalid(format!("a file has at most {MAX_CERTIFICATES} certificates"))),
        None if is_pkcs12(file) => Err(invalid(
            "this is PKCS#12: take its certificates out with `openssl pkcs12 -nokeys -in FILE`",
        )),
        None => Err(invalid("not a certificate in PEM or DER, nor PKCS#7 with certificates")),
    }
}

/// Reads certificates or PKCS#7 documents that follow each other.
fn binary(bytes: &[u8]) -> Option<Vec<Envelope>> {
    let documents: Option<Vec<_>> = series(bytes)?.into_iter().map(document).collect();
    Some(documents?.into_iter().flatten().collect())
}

/// Reads a PEM block by its content: Windows labels PKCS#7 as a certificate.
fn block(der: &[u8]) -> Option<Vec<Envelope>> {
    // OpenSSL's TRUSTED CERTIFICATE appends its settings.
    binary(der).or_else(|| match series(der)?[..] {
        [certificate, _settings] => document(certificate),
        _ => None,
    })
}

fn document(der: &[u8]) -> Option<Vec<Envelope>> {
    let [SIGNED_DATA, wrapped] = children(der)?[..] else {
        return Envelope::from_der(der).map(|envelope| vec![envelope]);
    };
    let fields = children(children(wrapped)?.first()?)?;
    let certificates = fields.into_iter().find(|field| field.starts_with(&[0xa0]))?;
    // Other tags mark attribute certificates.
    let plain = children(certificates)?.into_iter().filter(|der| der.starts_with(&[SEQUENCE]));
    plain.map(Envelope::from_der).collect()
}

/// Returns whether a file begins with the version of RFC 7292.
fn is_pkcs12(file: &[u8]) -> bool {
    children(file).is_some_and(|fields| matches!(fields[..], [[2, 1, 3], _, ..]))
}

const LABELS: [&str; 6] =
    [CERTIFICATE, "X509 CERTIFICATE", "TRUSTED CERTIFICATE", "PKCS7", "PKCS #7 SIGNED DATA", "CMS"];
/// The identifier 1.2.840.113549.1.7.2, with its tag and length.
const SIGNED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
