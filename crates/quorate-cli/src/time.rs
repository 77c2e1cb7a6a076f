//! The wall clock, and dates on the command line.

use quorate_types::Millis;
use std::time::{SystemTime, UNIX_EPOCH};

/// Midnight UTC of a day such as `2027-01-01`.
#[must_use]
pub fn date(text: &str) -> Option<Millis> {
    let mut parts = text.split('-').map(|part| part.parse::<u64>().ok());
    let year = parts.next()??;
    let month = parts.next()??;
    let day = parts.next()??;
    let leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let last = match month {
        2 if leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    let known = (1970..=9999).contains(&year) && (1..=12).contains(&month);
    if parts.next().is_some() || !known || !(1..=last).contains(&day) {
        return None;
    }
    // Hinnant, "chrono-compatible low-level date algorithms", days_from_civil: years begin in
    // March, so that a leap day is a year's last one.
    let (year, month) = if month <= 2 { (year - 1, month + 9) } else { (year, month - 3) };
    let era = year / 400;
    let year_of_era = year % 400;
    let day_of_year = (153 * month + 2) / 5 + day - 1;
    // An era of 400 years has 146,097 days, and 719,468 lie between 0000-03-01 and 1970.
    let days = era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100
        + day_of_year
        - 719_468;
    Some(Millis(days * Millis::DAY))
}

/// The current time of the system clock.
#[must_use]
pub fn now() -> Millis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Parses a duration such as `90s`, `15m`, `12h`, `30d` or `4 weeks` into seconds.
pub(crate) fn seconds(text: &str) -> Result<u32, String> {
    let text = text.trim();
    // The unit begins at the first character that is not a digit.
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let unit = unit.trim_start();
    let unit_seconds = match unit {
        "s" | "sec" | "second" | "seconds" => 1,
        "m" | "min" | "minute" | "minutes" => 60,
        "h" | "hour" | "hours" => 3600,
        "d" | "day" | "days" => 86_400,
        "w" | "week" | "weeks" => 7 * 86_400,
        "M" | "mo" | "month" | "months" | "y" | "year" | "years" => {
            return Err("months and years differ in length: use days, such as 90d or 365d".into());
        }
        _ => {
            return Err("expected a number with s, m, h, d or w, such as 30d (m is minutes)".into());
        }
    };
    let seconds = number.parse::<u32>().ok().and_then(|number| number.checked_mul(unit_seconds));
    seconds.ok_or_else(|| "expected a number with s, m, h, d or w, such as 30d".into())
}

/// Parses an age, a date, or a time as in RFC 3339 whose seconds and offset are optional.
pub(crate) fn moment(text: &str) -> Result<Millis, &'static str> {
    // An age counts back from now.
    let age = seconds(text).ok().map(|age| Millis(now().0.saturating_sub(1000 * u64::from(age))));
    age.or_else(|| timestamp(text.trim()))
        .ok_or("expected 2027-01-31, 2027-01-31T14:00:00Z, or an age such as 24h")
}

pub(crate) fn timestamp(text: &str) -> Option<Millis> {
    // Split `2026-03-01T12:00:00+02:00` into day, clock and zone. A day alone is valid too.
    let Some((day, clock)) = text.split_once(['T', 't', ' ']) else { return date(text) };
    let (clock, zone) = clock.split_at(clock.find(['Z', 'z', '+', '-']).unwrap_or(clock.len()));
    let local = date(day)?.0 + time_of_day(clock)?;
    // UTC = local time − offset. A time without a zone is UTC.
    match zone.split_at_checked(1) {
        None | Some(("Z" | "z", "")) => Some(Millis(local)),
        Some(("+", offset)) => local.checked_sub(time_of_day(offset)?).map(Millis),
        Some(("-", offset)) => Some(Millis(local + time_of_day(offset)?)),
        Some(_) => None,
    }
}

/// Parses `14:05`, `14:05:09` or `14:05:09.123` into milliseconds.
fn time_of_day(text: &str) -> Option<u64> {
    let number = |text: &str, end: u64| text.parse().ok().filter(|number: &u64| *number < end);
    let (hours, rest) = text.split_once(':')?;
    let (minutes, rest) = rest.split_once(':').unwrap_or((rest, "0"));
    let (seconds, fraction) = rest.split_once('.').unwrap_or((rest, "0"));
    // Second 60 is allowed, for leap seconds.
    let seconds = 3600 * number(hours, 24)? + 60 * number(minutes, 60)? + number(seconds, 61)?;
    number(fraction, u64::MAX)?;
    // Cut or pad the fraction to three digits: `.5` is 500 ms, and `.1239` is 123.
    Some(1000 * seconds + number(&format!("{fraction:0<3.3}"), 1000)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_parse_to_midnight_utc() {
        for (text, shown) in [
            ("1970-01-01", "1970-01-01 00:00:00Z"),
            ("2000-02-29", "2000-02-29 00:00:00Z"),
            ("2027-01-01", "2027-01-01 00:00:00Z"),
            ("2100-03-01", "2100-03-01 00:00:00Z"),
        ] {
            assert_eq!(date(text).map(crate::render::time).as_deref(), Some(shown));
        }
        for none in [
            "2027-02-29",
            "2100-02-29",
            "2027-13-01",
            "2027-00-01",
            "2027-04-31",
            "1969-12-31",
            "2027-01",
            "2027-01-01-01",
            "x",
        ] {
            assert_eq!(date(none), None, "{none}");
        }
    }

    #[test]
    fn units_are_read_as_people_write_them() {
        for (text, expected) in
            [("90s", 90), ("3m", 180), ("3 min", 180), ("12h", 43_200), ("2w", 1_209_600)]
        {
            assert_eq!(seconds(text), Ok(expected), "{text}");
        }
        for month in ["3M", "3months", "1y"] {
            assert!(seconds(month).unwrap_err().contains("90d"));
        }
        for none in ["", "3", "d", "-3d", "99999999d", "3x"] {
            assert!(seconds(none).is_err(), "{none}");
        }
    }

    #[test]
    fn moments_are_read_as_people_write_them() {
        for text in [
            "2000-02-29",
            "2000-02-29 00:00:00Z",
            "2000-02-29T01:00+01:00",
            "2000-02-28t18:30:00-05:30",
        ] {
            assert_eq!(moment(text), Ok(Millis(951_782_400_000)), "{text}");
        }
        assert_eq!(moment("1970-01-01T00:00:01.5"), Ok(Millis(1500)));
        assert_eq!(moment("1970-01-01T00:00:01.123456Z"), Ok(Millis(1123)));
        assert!(moment("1d").unwrap().plus(Millis::DAY) <= now());
        for text in
            ["", "2001-02-29", "2000-01-01T24:00", "2000-01-01T1:00 PM", "2000-01-01T1:00Zé"]
        {
            assert!(moment(text).is_err(), "{text}");
        }
    }
}
