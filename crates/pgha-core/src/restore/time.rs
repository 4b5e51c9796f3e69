//! Reads a point in time as psql, ISO 8601 and the PostgreSQL log print it. The time zone is required.

use jiff::tz::Offset;
use jiff::{Timestamp, civil};

/// Abbreviations that have one meaning in the time zone database, with their offsets in minutes.
const ABBREVIATIONS: [(&str, i32); 34] = [
    ("Z", 0),
    ("UTC", 0),
    ("GMT", 0),
    ("WET", 0),
    ("WEST", 60),
    ("BST", 60),
    ("CET", 60),
    ("CEST", 120),
    ("EET", 120),
    ("EEST", 180),
    ("MSK", 180),
    ("WAT", 60),
    ("CAT", 120),
    ("SAST", 120),
    ("EAT", 180),
    ("IDT", 180),
    ("PKT", 300),
    ("WIB", 420),
    ("HKT", 480),
    ("AWST", 480),
    ("JST", 540),
    ("KST", 540),
    ("ACST", 570),
    ("ACDT", 630),
    ("AEST", 600),
    ("AEDT", 660),
    ("NZST", 720),
    ("NZDT", 780),
    ("EST", -300),
    ("EDT", -240),
    ("MST", -420),
    ("MDT", -360),
    ("PDT", -420),
    ("HST", -600),
];

/// Abbreviations that the logs of different regions use for different offsets.
const AMBIGUOUS: [(&str, &str); 4] = [
    ("IST", "+05:30 in India, +02 in Israel, +01 in Ireland"),
    ("CST", "-06 in North America, +08 in China, -05 in Cuba"),
    ("CDT", "-05 in North America, -04 in Cuba"),
    ("PST", "-08 in North America, +08 in the Philippines"),
];

/// Text that does not name one point in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// Not a date with a time.
    #[error("`{0}` is not a time; write it like '2026-01-31 12:34:56+00' or 2026-01-31T12:34:56Z")]
    Malformed(String),
    /// The time zone is missing.
    #[error("`{0}` has no time zone; add its offset from UTC, for example '{0}+00' if it is in UTC")]
    NoZone(String),
    /// The abbreviation has several meanings.
    #[error("the time zone {zone} is ambiguous ({meanings}); replace it with the offset that you mean")]
    AmbiguousZone {
        /// The abbreviation.
        zone: String,
        /// What it can mean.
        meanings: &'static str,
    },
    /// Neither an offset nor a known abbreviation.
    #[error("the time zone `{0}` is not known; replace it with its offset from UTC, such as +01 or -03:30")]
    UnknownZone(String),
}

/// Parses a time with a zone. Digits beyond microseconds, PostgreSQL's resolution, are dropped.
pub fn parse_time(text: &str) -> Result<Timestamp, TimeError> {
    let text = text.trim();
    let malformed = || TimeError::Malformed(text.to_owned());
    let (date, rest) = text.split_once([' ', 'T', 't']).ok_or_else(malformed)?;
    let rest = rest.trim_start();
    let (time, zone) = rest.split_at(rest.find(|c| !matches!(c, '0'..='9' | ':' | '.' | ',')).unwrap_or(rest.len()));
    let date: civil::Date = date.parse().map_err(|_| malformed())?;
    let time: civil::Time = time.parse().map_err(|_| malformed())?;
    let offset = match zone.trim() {
        "" => return Err(TimeError::NoZone(text.to_owned())),
        zone => offset(zone)?,
    };
    let at = offset.to_timestamp(date.to_datetime(time)).map_err(|_| malformed())?;
    Timestamp::from_microsecond(at.as_microsecond()).map_err(|_| malformed())
}

fn offset(zone: &str) -> Result<Offset, TimeError> {
    let upper = zone.to_ascii_uppercase();
    if let Some((_, meanings)) = AMBIGUOUS.iter().find(|(name, _)| *name == upper) {
        return Err(TimeError::AmbiguousZone { zone: upper, meanings });
    }
    let named = ABBREVIATIONS.iter().find(|(name, _)| *name == upper).map(|(_, minutes)| *minutes);
    let offset = named.or_else(|| numeric_minutes(zone)).and_then(|minutes| Offset::from_seconds(minutes * 60).ok());
    offset.ok_or_else(|| TimeError::UnknownZone(zone.to_owned()))
}

/// `+01`, `-0330` or `+05:30`.
fn numeric_minutes(zone: &str) -> Option<i32> {
    let (sign, digits) = match zone.split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = digits.split_once(':').or_else(|| digits.split_at_checked(2)).unwrap_or((digits, ""));
    let number = |text: &str| text.parse::<u8>().ok().filter(|_| !text.starts_with('+')).map(i32::from);
    let (hours, minutes) = (number(hours)?, if minutes.is_empty() { 0 } else { number(minutes)? });
    (hours <= 15 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

/// A time as psql prints it in UTC, which [`parse_time`] and PostgreSQL both read.
pub fn format_time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%S%.f+00").to_string()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_the_formats_of_psql_iso_8601_and_the_log() {
        for text in [
            "2026-01-31 12:34:56.789+00",
            "2026-01-31 18:04:56.789+05:30",
            "2026-01-31T12:34:56.789Z",
            "2026-01-31T09:04:56,789-0330",
            "20260131T123456.789Z",
            "2026-01-31 12:34:56.789 UTC",
            "2026-01-31 13:34:56.789 CET",
            "2026-01-31 09:34:56.789 -03",
            " 2026-01-31 12:34:56.789000999 utc ",
        ] {
            assert_eq!(parse_time(text).map(format_time).as_deref(), Ok("2026-01-31 12:34:56.789+00"), "{text}");
        }
        assert_eq!(format_time(parse_time("2026-01-31 12:34+01").unwrap()), "2026-01-31 11:34:00+00");
    }

    #[test]
    fn refuses_a_time_that_could_mean_several_moments() {
        assert!(matches!(parse_time("2026-01-31 12:34:56"), Err(TimeError::NoZone(_))));
        assert!(matches!(parse_time("2026-01-31 12:34:56 IST"), Err(TimeError::AmbiguousZone { .. })));
        for zone in ["XYZ", "+25", "+01:75", "UTC+2", "++1"] {
            assert_eq!(parse_time(&format!("2026-01-31 12:34:56 {zone}")), Err(TimeError::UnknownZone(zone.into())));
        }
        for text in ["", "yesterday", "2026-01-31", "2026-02-30 12:00:00+00", "01/31/2026 12:00:00 UTC"] {
            assert!(matches!(parse_time(text), Err(TimeError::Malformed(_))), "{text}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(text in "(2026-01-31 12:34)?\\PC{0,12}") {
            let _ = parse_time(&text);
        }
    }
}
