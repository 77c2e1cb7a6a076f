//! The end of a certificate's validity, which webpki does not expose.

use crate::timing::{CLIENT_EXPIRY_DIVISOR, EXPIRY_CHECK, EXPIRY_NOTICE};
use quorate_host::sync;
use quorate_sdk::x509;
use rustls::pki_types::CertificateDer;
use std::{collections::HashMap, ops::Range, sync::Mutex, time::Instant};
use time::OffsetDateTime;

/// Returns the earliest end in a chain. An expired intermediate fails handshakes like the leaf.
pub(super) fn first_end(chain: &[CertificateDer<'_>]) -> Option<OffsetDateTime> {
    chain.iter().filter_map(|certificate| Some(validity(certificate)?.end)).min()
}

/// The clients whose certificates have caused a warning lately, with its time.
#[derive(Default)]
pub(super) struct ClientWarnings(Mutex<HashMap<String, Instant>>);

impl ClientWarnings {
    /// Warns if a certificate of a client's chain ends soon.
    pub(super) fn check(&self, client: &str, chain: &[CertificateDer<'_>]) {
        let now = OffsetDateTime::now_utc();
        let periods = chain.iter().filter_map(|certificate| validity(certificate));
        let ending = periods.filter(|period| ends_soon(period, now));
        let Some(expiry) = ending.map(|period| period.end).min() else { return };
        let mut warned = sync::lock(&self.0);
        warned.retain(|_, at| at.elapsed() < EXPIRY_CHECK);
        if warned.len() < MAX_WARNED && !warned.contains_key(client) {
            warned.insert(client.to_owned(), Instant::now());
            tracing::warn!(client, %expiry, "renew the client's TLS certificate");
        }
    }
}

fn ends_soon(period: &Range<OffsetDateTime>, now: OffsetDateTime) -> bool {
    period.end - now < EXPIRY_NOTICE.min((period.end - period.start) / CLIENT_EXPIRY_DIVISOR)
}

/// Returns `notBefore` and `notAfter` (RFC 5280, section 4.1.2.5).
fn validity(certificate: &[u8]) -> Option<Range<OffsetDateTime>> {
    x509::validity(certificate).map(|period| *period.start()..*period.end())
}

/// Clients that get a warning within one pause. More would only fill the log.
const MAX_WARNED: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lives_get_a_short_notice() {
        let now = OffsetDateTime::UNIX_EPOCH;
        let day = time::Duration::DAY;
        for (age, left, expected) in
            [(350, 15, false), (352, 13, true), (5, 2, false), (6, 1, true)]
        {
            assert_eq!(ends_soon(&(now - day * age..now + day * left), now), expected, "{age}");
        }
    }

    /// Reads a time as the end of a certificate that begins in 1950, and has nothing else.
    fn parse_time(text: &str) -> Option<OffsetDateTime> {
        let element = |tag: u8, parts: &[&[u8]]| {
            let content = parts.concat();
            [vec![tag, u8::try_from(content.len()).unwrap()], content].concat()
        };
        let end = element(if text.len() == 13 { 0x17 } else { 0x18 }, &[text.as_bytes()]);
        let period = element(0x30, &[b"\x17\x0d500101000000Z", &end]);
        let body = element(0x30, &[b"\x02\x01\x07\x30\0\x30\0", &period, b"\x30\0\x30\0"]);
        first_end(&[element(0x30, &[&body, b"\x30\0\x03\x01\0"]).into()])
    }

    #[test]
    fn both_forms_of_time_agree() {
        assert_eq!(parse_time("280229235959Z").unwrap().unix_timestamp(), 1_835_481_599);
        for text in crate::mutation::text_mutants("0229235959Z").filter(|text| text.len() == 11) {
            assert_eq!(parse_time(&format!("28{text}")), parse_time(&format!("2028{text}")));
        }
    }
}
