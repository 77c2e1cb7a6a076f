//! The end of a certificate's validity, which webpki does not expose.

use super::names::contents;
use time::{Date, OffsetDateTime};

/// Returns `notAfter` (RFC 5280, section 4.1.2.5) of a certificate of version 3.
pub(super) fn not_after(certificate: &[u8]) -> Option<OffsetDateTime> {
    // The first field of the outer sequence is the `tbsCertificate`.
    let signed = contents(contents(certificate).next()?).next()?;
    // Version, serial number, algorithm and issuer come first.
    let validity = contents(signed).nth(4)?;
    parse_time(str::from_utf8(contents(validity).nth(1)?).ok()?)
}

/// Parses `YYMMDDHHMMSSZ`, which covers 1950 to 2049, or the same with a century.
fn parse_time(text: &str) -> Option<OffsetDateTime> {
    // Only the year varies in length, so split from the end.
    let (year, rest) = text.split_at_checked(text.len().checked_sub("MMDDHHMMSSZ".len())?)?;
    let year = match year.parse().ok()? {
        year @ 0..50 => 2000 + year,
        year @ 50..100 => 1900 + year,
        year => year,
    };
    let field = |start: usize| rest.get(start..start + 2)?.parse::<u8>().ok();
    let date = Date::from_calendar_date(year, field(0)?.try_into().ok()?, field(2)?).ok()?;
    Some(date.with_hms(field(4)?, field(6)?, field(8)?).ok()?.assume_utc())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_time_agree() {
        assert_eq!(parse_time("280229235959Z").unwrap().unix_timestamp(), 1_835_481_599);
        for text in crate::mutation::text_mutants("0229235959Z").filter(|text| text.len() == 11) {
            assert_eq!(parse_time(&format!("28{text}")), parse_time(&format!("2028{text}")));
        }
    }
}
