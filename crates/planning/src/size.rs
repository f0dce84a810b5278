//! Sizes in bytes, as operators write them.

use std::fmt;

/// Prefixes of the units, ascending. Each is 1,024 times the last with `iB` or `i`, and 1,000 times with `B`.
const PREFIXES: [char; 5] = ['K', 'M', 'G', 'T', 'P'];

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size(pub u64);

impl Size {
    /// Parses `65536`, `2GiB`, `1.5 Gi` or `500MB`, ignoring case. Returns `None` for other text and on overflow.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
        let unit = unit.trim_start().to_ascii_uppercase();
        let unit_bytes = (1..).zip(PREFIXES).find_map(|(power, prefix)| match unit.strip_prefix(prefix)? {
            "IB" | "I" => Some(1_024_u128.pow(power)),
            "B" => Some(1_000_u128.pow(power)),
            _ => None,
        });
        let unit_bytes = unit_bytes.or(matches!(unit.as_str(), "" | "B").then_some(1))?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
        (digits.checked_mul(unit_bytes)? / scale).try_into().ok().map(Self)
    }
}

impl fmt::Display for Size {
    /// In the largest binary unit that fits, rounded down to one decimal: `900 B`, `1.5 KiB`, `8 GiB`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((power, prefix)) = (1..).zip(PREFIXES).filter(|(power, _)| self.0 >= 1_024_u64.pow(*power)).last() else {
            return write!(f, "{} B", self.0);
        };
        let tenths = u128::from(self.0) * 10 / 1_024_u128.pow(power);
        match tenths % 10 {
            0 => write!(f, "{} {prefix}iB", tenths / 10),
            tenth => write!(f, "{}.{tenth} {prefix}iB", tenths / 10),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Size;

    #[test]
    fn sizes_have_binary_or_decimal_units() {
        for (text, bytes) in [("65536", 65_536), ("7b", 7), ("2GiB", 2 << 30), ("1.5 gi", 3 << 29), ("500MB", 500_000_000)] {
            assert_eq!(Size::parse(text), Some(Size(bytes)), "{text}");
        }
        for text in ["", "GiB", ".", "-1GiB", "2G", "1.2.3MiB", "1e9", "1,5GiB", "2 GiBs", "16384PiB", "２GiB"] {
            assert_eq!(Size::parse(text), None, "{text}");
        }
    }

    #[test]
    fn sizes_print_in_the_largest_unit() {
        let printed = [0, 1_023, 1_536, 8 << 30, u64::MAX].map(|bytes| Size(bytes).to_string());
        assert_eq!(printed, ["0 B", "1023 B", "1.5 KiB", "8 GiB", "16383.9 PiB"]);
    }
}
