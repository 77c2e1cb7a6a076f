//! The outer layers that certificates and requests share: PEM, and the signed envelope.

use super::invalid;
use crate::error::Error;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use der::{AnyRef, Decode, Reader, asn1::BitStringRef};
use quorate_types::text;

/// The most bytes of a file with a certificate or a request.
pub const MAX_FILE: usize = 64 * 1024;

/// A body with its signature, which is not verified yet.
pub(super) struct Envelope {
    pub(super) body: Vec<u8>,
    /// The content of the signature's `AlgorithmIdentifier`.
    pub(super) algorithm: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

impl Envelope {
    /// Reads a file that is DER or base64, or else its first PEM block with this label.
    pub(super) fn read(file: &[u8], label: &str) -> Result<Self, Error> {
        let what = label.to_lowercase();
        if file.len() > MAX_FILE {
            return Err(invalid(format!("a file with a {what} has at most {MAX_FILE} bytes")));
        }
        // DER comes first, or PEM inside one of its fields could replace the document.
        let first = Self::from_der(file)
            .or_else(|| Self::from_der(&pem_blocks(file, &[label]).into_iter().next()??));
        first.ok_or_else(|| invalid(format!("not a {what} in PEM or DER")))
    }

    pub(super) fn from_der(der: &[u8]) -> Option<Self> {
        let envelope = AnyRef::from_der(der).ok()?.sequence(|fields| -> der::Result<_> {
            Ok(Self {
                body: fields.tlv_bytes()?.to_vec(),
                algorithm: AnyRef::decode(fields)?.value().to_vec(),
                signature: BitStringRef::decode(fields)?.raw_bytes().to_vec(),
            })
        });
        envelope.ok()
    }

    /// Verifies the signature. `key_algorithm` is the content of the key's `AlgorithmIdentifier`.
    pub(super) fn is_signed_by(&self, key_algorithm: &[u8], key: &[u8]) -> bool {
        webpki::ALL_VERIFICATION_ALGS.iter().any(|known| {
            known.public_key_alg_id()[..] == *key_algorithm
                && is_same_algorithm(&known.signature_alg_id()[..], &self.algorithm)
                && known.verify_signature(key, &self.body, &self.signature).is_ok()
        })
    }
}

/// Compares two algorithms, whether or not they spell out empty parameters.
fn is_same_algorithm(known: &[u8], stated: &[u8]) -> bool {
    // The two hashes in PSS's parameters may lack their NULL too (RFC 4055, §2.1). Of the known
    // identifiers, only those of PSS have 65 bytes.
    let bare_pss = (known.len() == 65).then(|| {
        let (pss, hash, mgf, salt) = (&known[..11], &known[17..28], &known[34..45], &known[60..]);
        let hash = [b"\x30\x0b", hash].concat();
        [pss, b"\x30\x30\xa0\x0d", &hash, b"\xa1\x1a\x30\x18", mgf, &hash, salt].concat()
    });
    without_null(known) == without_null(stated) || bare_pss.as_deref() == Some(stated)
}

/// Drops the parameter NULL from an algorithm. Java 11 writes it for ECDSA, against RFC 5758.
fn without_null(algorithm: &[u8]) -> &[u8] {
    algorithm.strip_suffix(&[5, 0]).unwrap_or(algorithm)
}

/// Returns the blocks with one of these labels, in their order; `None` for a damaged one.
pub(super) fn pem_blocks(file: &[u8], labels: &[&str]) -> Vec<Option<Vec<u8>>> {
    // The text around a block may be in any encoding, such as Latin-1.
    let text = text::decode(file).unwrap_or_else(|_| String::from_utf8_lossy(file).into_owned());
    // keytool and Windows write NEW CERTIFICATE REQUEST (RFC 7468, §7).
    let text = text.replace(" NEW CERTIFICATE", " CERTIFICATE");
    let decode = |body: &str| STANDARD.decode(body.split_whitespace().collect::<String>()).ok();
    // Web forms and JSON interfaces pass the base64 alone.
    if !text.contains(BEGIN) {
        return vec![decode(&text)];
    }
    let blocks = text.split(BEGIN).skip(1).filter_map(|block| block.split_once("-----"));
    let wanted = blocks.filter(|(label, _)| labels.contains(label));
    wanted
        .map(|(label, rest)| decode(rest.split_once(&format!("-----END {label}-----"))?.0))
        .collect()
}

const BEGIN: &str = "-----BEGIN ";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pss_is_known_without_the_nulls_of_its_hashes() {
        let matches = |salt: &str| {
            let stated = "06092a864886f70d01010a3030a00d300b0609608648016503040201a11a3018\
                          06092a864886f70d010108300b0609608648016503040201a2030201";
            let stated = hex::decode(format!("{stated}{salt}")).unwrap();
            let mut known = webpki::ALL_VERIFICATION_ALGS.iter();
            known.any(|known| is_same_algorithm(&known.signature_alg_id()[..], &stated))
        };
        assert!(matches("20") && !matches("30"));
    }
}
