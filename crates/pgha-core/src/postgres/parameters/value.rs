//! Parses a parameter value as PostgreSQL does: booleans, integers, floating-point numbers and units.
//!
//! The rules are those of `guc.c` (`parse_int`, `parse_real`, `convert_to_base_unit`) and `bool.c` (`parse_bool_with_len`)
//! of Postgres 15. Patroni's `parse_int` follows the same ones for its own settings.

/// In what a number is counted. A text may name another unit of the same family; it is converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// So many bytes.
    Bytes(u64),
    /// So many microseconds.
    Micros(u64),
}

/// Memory, the largest first.
const MEMORY: [(&str, u64); 5] = [("TB", 1 << 40), ("GB", 1 << 30), ("MB", 1 << 20), ("kB", 1 << 10), ("B", 1)];

/// Time, the largest first.
const TIME: [(&str, u64); 6] =
    [("d", 86_400_000_000), ("h", 3_600_000_000), ("min", 60_000_000), ("s", 1_000_000), ("ms", 1_000), ("us", 1)];

impl Unit {
    /// A byte.
    pub const BYTE: Self = Self::Bytes(1);
    /// A thousandth of a second.
    pub const MILLISECOND: Self = Self::Micros(1000);
    /// A second.
    pub const SECOND: Self = Self::Micros(1_000_000);

    /// The `unit` of `pg_settings`: `kB`, `8kB`, `min`, ….
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.find(|char: char| !char.is_ascii_digit())?;
        let (count, name) = text.split_at(digits);
        let count: u64 = if count.is_empty() { 1 } else { count.parse().ok()? };
        let size_in = |table: &[(&str, u64)]| {
            let (_, size) = table.iter().find(|(unit, _)| *unit == name)?;
            size.checked_mul(count).filter(|size| *size > 0)
        };
        size_in(&MEMORY).map(Self::Bytes).or_else(|| size_in(&TIME).map(Self::Micros))
    }

    fn family(self) -> (&'static [(&'static str, u64)], u64) {
        match self {
            Self::Bytes(size) => (&MEMORY, size),
            Self::Micros(size) => (&TIME, size),
        }
    }

    /// The names of the units that a text may have.
    pub fn names(self) -> &'static str {
        match self {
            Self::Bytes(_) => "B, kB, MB, GB or TB",
            Self::Micros(_) => "us, ms, s, min, h or d",
        }
    }

    /// A number in this unit, in the greatest unit that needs no fraction.
    pub fn show(self, number: i64) -> String {
        if number <= 0 {
            return number.to_string();
        }
        let (table, size) = self.family();
        let whole = i128::from(number) * i128::from(size);
        let fits = table.iter().find(|(_, unit)| whole % i128::from(*unit) == 0);
        fits.map_or_else(|| number.to_string(), |(name, unit)| format!("{}{name}", whole / i128::from(*unit)))
    }

    /// `number` of the unit `name` in this one. A fraction is rounded to the next smaller unit: `30.1GB` is whole MB.
    fn convert(self, number: f64, name: &str) -> Option<f64> {
        let (table, size) = self.family();
        #[expect(clippy::cast_precision_loss, reason = "no unit needs more than the 53 bits of a double")]
        let multiplier = |unit: u64| unit as f64 / size as f64;
        let place = table.iter().position(|(unit, _)| *unit == name)?;
        let converted = number * multiplier(table.get(place)?.1);
        Some(match table.get(place + 1) {
            Some((_, smaller)) => (converted / multiplier(*smaller)).round_ties_even() * multiplier(*smaller),
            None => converted,
        })
    }
}

/// Why a text is no number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberError {
    /// It is not written like one.
    Malformed,
    /// Its unit is not one of those that fit.
    Unit,
    /// It is a number that no setting can have.
    TooLarge,
}

/// A boolean: `on`, `true`, `yes`, `1` and their opposites, in any case, and each beginning that fits only one of them.
pub fn parse_bool(text: &str) -> Option<bool> {
    let word = text.to_ascii_lowercase();
    let begins = |whole: &str, least: usize| word.len() >= least && whole.starts_with(&word);
    if begins("true", 1) || begins("yes", 1) || begins("on", 2) || word == "1" {
        Some(true)
    } else if begins("false", 1) || begins("no", 1) || begins("off", 2) || word == "0" {
        Some(false)
    } else {
        None
    }
}

/// A whole number, counted in `unit`: decimal, `0x…` or octal `0…`; a fraction is rounded.
pub fn parse_int(text: &str, unit: Option<Unit>) -> Result<i32, NumberError> {
    let number = number_with_unit(text, unit, Begin::Whole)?.round_ties_even();
    if number < f64::from(i32::MIN) || number > f64::from(i32::MAX) {
        return Err(NumberError::TooLarge);
    }
    #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
    Ok(number as i32)
}

/// A number with a fraction, counted in `unit`.
pub fn parse_real(text: &str, unit: Option<Unit>) -> Result<f64, NumberError> {
    number_with_unit(text, unit, Begin::Real)
}

/// A whole number of any size, counted in `unit`: Patroni's own settings have no limit of 32 bits.
pub fn parse_long(text: &str, unit: Option<Unit>) -> Result<i64, NumberError> {
    // Patroni cuts blanks off first; Postgres allows them only where `strtol` skips them.
    let number = number_with_unit(text.trim(), unit, Begin::Whole)?.round_ties_even();
    #[expect(clippy::cast_precision_loss, reason = "only the bounds are compared")]
    let in_range = number >= i64::MIN as f64 && number < i64::MAX as f64;
    #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
    in_range.then_some(number as i64).ok_or(NumberError::TooLarge)
}

/// How a number is read at first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Begin {
    /// By `strtol`, then by `strtod` where that stops at a fraction or an exponent, or overflows.
    Whole,
    /// By `strtod`.
    Real,
}

fn number_with_unit(text: &str, unit: Option<Unit>, begin: Begin) -> Result<f64, NumberError> {
    let whole = match begin {
        Begin::Whole => strtol(text),
        Begin::Real => None,
    };
    let stopped_at = whole.map_or(text, |(_, rest)| rest);
    let again = begin == Begin::Real || stopped_at.starts_with(['.', 'e', 'E']) || matches!(whole, Some((None, _)));
    let (number, rest) = match whole {
        Some((Some(number), rest)) if !again => (number, rest),
        _ if again => strtod(text).ok_or(NumberError::Malformed)?,
        _ => return Err(NumberError::Malformed),
    };
    let rest = rest.trim_start_matches(is_space);
    if rest.is_empty() {
        return Ok(number);
    }
    let unit = unit.ok_or(NumberError::Malformed)?;
    unit.convert(number, rest.trim_end_matches(is_space)).ok_or(NumberError::Unit)
}

/// C's `isspace`.
fn is_space(char: char) -> bool {
    matches!(char, ' ' | '\t' | '\n' | '\x0b' | '\x0c' | '\r')
}

fn sign(text: &str) -> (f64, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1.0, rest),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Without regard to case.
fn strip_word<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let (begin, rest) = text.split_at_checked(word.len())?;
    begin.eq_ignore_ascii_case(word).then_some(rest)
}

fn digits(text: &str, radix: u32) -> (&str, &str) {
    text.split_at(text.find(|char: char| !char.is_digit(radix)).unwrap_or(text.len()))
}

/// C's `strtol` with base 0: the number (`None`: too large for it) and what follows; `None`: there is no number.
fn strtol(text: &str) -> Option<(Option<f64>, &str)> {
    let (sign, unsigned) = sign(text.trim_start_matches(is_space));
    let hex = strip_word(unsigned, "0x").map(|rest| digits(rest, 16)).filter(|(digits, _)| !digits.is_empty());
    let (radix, (digits, rest)) = match hex {
        Some(hex) => (16, hex),
        None if unsigned.starts_with('0') => (8, digits(unsigned, 8)),
        None => (10, digits(unsigned, 10)),
    };
    if digits.is_empty() {
        return None;
    }
    #[expect(clippy::cast_precision_loss, reason = "Postgres keeps it in a double as well")]
    let number = i64::from_str_radix(digits, radix).ok().map(|number| sign * number as f64);
    Some((number, rest))
}

/// C's `strtod`; `None` also where the number is too large or too small for a double, and for NaN.
fn strtod(text: &str) -> Option<(f64, &str)> {
    let (sign, unsigned) = sign(text.trim_start_matches(is_space));
    let infinite = strip_word(unsigned, "infinity").or_else(|| strip_word(unsigned, "inf"));
    if let Some(rest) = infinite {
        return Some((sign * f64::INFINITY, rest));
    }
    let (number, rest) = match strip_word(unsigned, "0x").and_then(hex_float) {
        Some(hex) => hex,
        None => decimal_float(unsigned)?,
    };
    (number == 0.0 || number.is_normal()).then_some((sign * number, rest))
}

fn decimal_float(text: &str) -> Option<(f64, &str)> {
    let (whole, rest) = digits(text, 10);
    let (fraction, rest) = fraction(rest, 10);
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let (exponent, rest) = exponent(rest, 'e').unwrap_or((0, rest));
    let number: f64 = format!("{whole}.{fraction}0e{exponent}").parse().ok()?;
    let is_zero = [whole, fraction].iter().all(|digits| digits.bytes().all(|digit| digit == b'0'));
    (is_zero == (number == 0.0)).then_some((number, rest))
}

/// What follows `0x`.
fn hex_float(text: &str) -> Option<(f64, &str)> {
    let (whole, rest) = digits(text, 16);
    let (fraction, rest) = fraction(rest, 16);
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let (exponent, rest) = exponent(rest, 'p').unwrap_or((0, rest));
    let digit = |char: char| f64::from(char.to_digit(16).unwrap_or(0));
    let mantissa = whole.chars().chain(fraction.chars()).fold(0.0, |number, char| number * 16.0 + digit(char));
    let places = i32::try_from(fraction.len()).ok()?.checked_mul(4)?;
    Some((mantissa * 2f64.powi(exponent.saturating_sub(places)), rest))
}

/// The digits after a decimal point, if there is one.
fn fraction(text: &str, radix: u32) -> (&str, &str) {
    text.strip_prefix('.').map_or(("", text), |rest| digits(rest, radix))
}

/// `e` and digits; without digits the letter does not belong to the number.
fn exponent(text: &str, letter: char) -> Option<(i32, &str)> {
    let rest = text.strip_prefix([letter, letter.to_ascii_uppercase()])?;
    let (negative, unsigned) = match rest.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, rest.strip_prefix('+').unwrap_or(rest)),
    };
    let (digits, rest) = digits(unsigned, 10);
    if digits.is_empty() {
        return None;
    }
    let number = digits.parse().unwrap_or(i32::MAX / 2);
    Some((if negative { -number } else { number }, rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KB: Unit = Unit::Bytes(1024);

    #[test]
    fn booleans_may_be_shortened_to_what_is_unique() {
        for (text, expected) in [
            ("on", Some(true)),
            ("ON", Some(true)),
            ("tr", Some(true)),
            ("y", Some(true)),
            ("1", Some(true)),
            ("of", Some(false)),
            ("F", Some(false)),
            ("n", Some(false)),
            ("0", Some(false)),
            ("o", None),
            ("", None),
            ("on ", None),
            ("truer", None),
            ("10", None),
        ] {
            assert_eq!(parse_bool(text), expected, "{text:?}");
        }
    }

    #[test]
    fn whole_numbers_are_read_as_by_postgres() {
        for (text, unit, expected) in [
            ("100", None, Ok(100)),
            (" +7 ", None, Ok(7)),
            ("0x10MB", Some(KB), Ok(16 << 10)),
            ("010MB", Some(KB), Ok(8 << 10)),
            ("1e3kB", Some(KB), Ok(1000)),
            ("64.5kB", Some(KB), Ok(64)),
            (".5", None, Ok(0)),
            ("2.5", None, Ok(2)),
            ("-1", None, Ok(-1)),
            ("8 MB ", Some(KB), Ok(8192)),
            ("0.1GB", Some(KB), Ok(102 << 10)),
            ("99999999999", None, Err(NumberError::TooLarge)),
            ("99999999999999999999", None, Err(NumberError::TooLarge)),
            ("inf", None, Err(NumberError::Malformed)),
            ("1e999", None, Err(NumberError::Malformed)),
            ("", None, Err(NumberError::Malformed)),
            (" .5", None, Err(NumberError::Malformed)),
            ("08", None, Err(NumberError::Malformed)),
            ("5MB", None, Err(NumberError::Malformed)),
            ("8mb", Some(KB), Err(NumberError::Unit)),
            ("8s", Some(KB), Err(NumberError::Unit)),
            ("8 MB x", Some(KB), Err(NumberError::Unit)),
        ] {
            assert_eq!(parse_int(text, unit), expected, "{text:?}");
        }
        assert_eq!(parse_int("0.6min", Some(Unit::SECOND)), Ok(36));
        assert_eq!(parse_int("1.5h", Unit::parse("ms")), Ok(5_400_000));
        assert_eq!(parse_int("1MB", Unit::parse("8kB")), Ok(128));
    }

    #[test]
    fn fractions_are_read_as_by_postgres() {
        for (text, expected) in [
            ("1.1", Ok(1.1)),
            ("0x1p2", Ok(4.0)),
            ("0x.8", Ok(0.5)),
            ("1e", Err(NumberError::Malformed)),
            ("nan", Err(NumberError::Malformed)),
            ("1e-400", Err(NumberError::Malformed)),
            ("Infinity", Ok(f64::INFINITY)),
        ] {
            assert_eq!(parse_real(text, None), expected, "{text:?}");
        }
        assert_eq!(parse_real("1.5s", Unit::parse("ms")), Ok(1500.0));
    }

    #[test]
    fn units_are_shown_without_fractions() {
        assert_eq!(KB.show(64), "64kB");
        assert_eq!(Unit::Bytes(8192).show(1_073_741_823), "8589934584kB");
        assert_eq!(Unit::SECOND.show(86_400), "1d");
        assert_eq!(KB.show(-1), "-1");
        assert_eq!(Unit::parse("16MB"), Some(Unit::Bytes(16 << 20)));
        assert_eq!(Unit::parse("0kB"), None);
        assert_eq!(Unit::parse("kb"), None);
    }

    proptest! {
        #[test]
        fn whatever_is_shown_is_read_back(number in 1..i32::MAX, unit in prop::sample::select(vec!["B", "kB", "8kB", "MB"])) {
            let unit = Unit::parse(unit).unwrap();
            prop_assert_eq!(parse_int(&unit.show(i64::from(number)), Some(unit)), Ok(number));
        }

        #[test]
        fn no_text_is_too_odd(text in "\\PC*") {
            let _ = (parse_bool(&text), parse_int(&text, Some(KB)), parse_real(&text, Some(Unit::SECOND)));
            let _ = (parse_long(&text, None), Unit::parse(&text));
        }

        #[test]
        fn digits_are_their_number(number: i32, blanks in " {0,2}") {
            prop_assert_eq!(parse_int(&format!("{blanks}{number}{blanks}"), None), Ok(number));
            prop_assert_eq!(parse_long(&format!("{number}min"), Some(Unit::SECOND)), Ok(i64::from(number) * 60));
        }
    }
}
