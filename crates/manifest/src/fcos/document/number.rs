//! Exact parsing of JSON numbers, without floats.

use tidegate_model::Ppm;

use crate::scalar;

/// Largest accepted exponent.
const SHIFT_MAX: i32 = 30;

/// A non-negative integer in any notation: `120`, `120.0`, `1.2e2`.
pub fn integer(text: &str) -> Option<u64> {
    let (is_negative, whole, part) = parts(text)?;
    let number = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    (part.bytes().all(|digit| digit == b'0') && (!is_negative || number == 0)).then_some(number)
}

/// True for a number below 0.
pub fn is_negative(text: &str) -> bool {
    parts(text)
        .is_some_and(|(is_negative, whole, part)| is_negative && whole.bytes().chain(part.bytes()).any(|digit| digit != b'0'))
}

/// A share from 0 to 1, or 100 for everybody, rounded down to millionths; and whether it was rounded.
pub fn share(text: &str) -> Option<(Ppm, bool)> {
    let (is_negative, whole, part) = parts(text)?;
    let (kept, rest) = part.split_at_checked(6).unwrap_or((&part, ""));
    let is_rounded = rest.bytes().any(|digit| digit != b'0');
    let share = scalar::decimal(&format!("0{whole}.{kept}"), 6)?;
    let share = if share == 100_000_000 && !is_rounded { Ppm::EVERYBODY } else { Ppm::new(u32::try_from(share).ok()?).ok()? };
    let is_over = share == Ppm::EVERYBODY && is_rounded;
    (!is_over && (!is_negative || share == Ppm::NOBODY && !is_rounded)).then_some((share, is_rounded))
}

/// Sign, digits before the point without leading zeros, and digits after it.
fn parts(text: &str) -> Option<(bool, String, String)> {
    let is_negative = text.starts_with('-');
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let exponent: i32 = exponent.parse().ok().filter(|exponent| (-SHIFT_MAX..=SHIFT_MAX).contains(exponent))?;
    let (whole, part) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{part}");
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    // Index of the decimal point, relative to the first digit.
    let point = i32::try_from(whole.len()).ok()? + exponent;
    let before = usize::try_from(-point).unwrap_or(0);
    let digits = format!("{}{digits}", "0".repeat(before));
    let point = usize::try_from(point).unwrap_or(0);
    let digits = format!("{digits:0<point$}");
    let (whole, part) = digits.split_at(point);
    Some((is_negative, whole.trim_start_matches('0').to_owned(), part.to_owned()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn shares_are_read_however_they_are_written() {
        for (text, ppm) in [
            ("0", 0),
            ("0.0", 0),
            ("-0", 0),
            ("0.05", 50_000),
            ("1e-1", 100_000),
            ("25E-2", 250_000),
            ("0.1e+1", 1_000_000),
            (".5", 500_000),
            ("1", 1_000_000),
            ("1.000000000", 1_000_000),
            ("100", 1_000_000),
            ("1e2", 1_000_000),
            ("100.0", 1_000_000),
        ] {
            assert_eq!(share(text), Some((Ppm::new(ppm).unwrap(), false)), "{text}");
        }
        assert_eq!(share("0.12345678"), Some((Ppm::new(123_456).unwrap(), true)));
        assert_eq!(share("1e-9"), Some((Ppm::NOBODY, true)));
        for text in
            ["50", "1.5", "1.0000001", "100.0000001", "99.9", "1000", "-0.1", "-1e-9", ".nan", ".inf", "0x1", "1e99", "e1", ""]
        {
            assert_eq!(share(text), None, "{text}");
        }
    }

    #[test]
    fn whole_numbers_are_read_however_they_are_written() {
        for (text, number) in [("0", 0), ("2880", 2_880), ("2880.0", 2_880), ("1.6e9", 1_600_000_000), ("-0", 0), ("0.0", 0)] {
            assert_eq!(integer(text), Some(number), "{text}");
        }
        for text in ["1.5", "1e-1", "-5", "99999999999999999999", "0x10", ".nan", ""] {
            assert_eq!(integer(text), None, "{text}");
        }
        assert!(is_negative("-5") && is_negative("-0.5") && !is_negative("-0") && !is_negative("5"));
    }
}
