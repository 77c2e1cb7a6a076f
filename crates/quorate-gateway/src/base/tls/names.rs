//! The names in a client certificate.

use rustls::pki_types::CertificateDer;

/// The rule that admits a client and names it.
#[derive(Clone, Debug)]
pub(crate) struct ClientNames {
    /// An empty list accepts every name.
    pub(crate) accepted: Vec<String>,
    /// Ignores a certificate's further names. A name that owns data must not depend on `accepted`.
    pub(crate) first_only: bool,
}

impl ClientNames {
    /// Returns the first accepted name. The common name comes first, then URIs, then DNS names.
    pub(super) fn find(&self, leaf: &CertificateDer<'_>) -> Option<String> {
        let leaf = webpki::EndEntityCert::try_from(leaf).ok()?;
        let alternatives = leaf.valid_uri_names().chain(leaf.valid_dns_names());
        (common_name(leaf.subject()).into_iter().chain(alternatives))
            .take(if self.first_only { 1 } else { usize::MAX })
            .map(str::to_owned)
            .find(|name| self.accepted.is_empty() || self.accepted.contains(name))
    }
}

/// Finds the common name in the content of a `Name` (RFC 5280, section 4.1.2.4), which is a series
/// of sets of pairs. Of several the last one counts: it is the most specific.
fn common_name(subject: &[u8]) -> Option<&str> {
    let pairs = contents(subject).flat_map(contents);
    let values = pairs.filter_map(|pair| contents(pair.strip_prefix(COMMON_NAME)?).next());
    str::from_utf8(values.last()?).ok().filter(|name| !name.is_empty())
}

/// Iterates over the contents of consecutive DER elements, up to the first malformed one.
pub(super) fn contents(mut der: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        // A length below 128 is one byte. 0x81 and 0x82 announce a length of one or two bytes.
        let (length, rest) = match der {
            [_tag, length @ ..=0x7f, rest @ ..] | [_tag, 0x81, length, rest @ ..] => {
                (u16::from(*length), rest)
            }
            [_tag, 0x82, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        der = rest;
        Some(content)
    })
}

/// The object identifier 2.5.4.3 in DER.
const COMMON_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x03];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::mutants;

    fn attribute(kind: u8, value: &[u8]) -> Vec<u8> {
        let length = u8::try_from(value.len()).unwrap();
        [&[0x31, length + 9, 0x30, length + 7, 6, 3, 0x55, 4, kind, 0x0c, length], value].concat()
    }

    #[test]
    fn other_attributes_cannot_pose_as_the_name() {
        let organization = attribute(10, &attribute(3, b"admin"));
        let subject = [organization, attribute(3, b"db-1")].concat();
        assert_eq!(common_name(&subject), Some("db-1"));
        for end in 0..subject.len() {
            assert_eq!(common_name(&subject[..end]), None);
        }
    }

    #[test]
    fn mutated_subjects_need_the_name_attribute() {
        for subject in mutants(&[attribute(10, b"org"), attribute(3, b"db-1")].concat()) {
            let has_attribute = subject.windows(COMMON_NAME.len()).any(|part| part == COMMON_NAME);
            assert!(common_name(&subject).is_none_or(|name| has_attribute && !name.is_empty()));
        }
    }
}
