//! Dates and durations as people write them.

use quorate_types::Millis;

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

/// Parses a duration such as `90s`, `15m`, `12h`, `30d` or `4 weeks` into seconds.
pub fn seconds(text: &str) -> Result<u32, String> {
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

/// Parses a date, or a time as in RFC 3339 whose seconds and offset are optional.
#[must_use]
pub fn timestamp(text: &str) -> Option<Millis> {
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
