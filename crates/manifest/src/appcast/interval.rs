//! Parses `sparkle:phasedRolloutInterval`.

use tidegate_model::Span;
use tidegate_model::limits::SPAN_MS_MAX;

/// Parses seconds: `86400`, `86400.0` or `86400 seconds`. Other units are rejected: Sparkle would read `1 day` as one second.
pub fn read(text: &str) -> Option<Span> {
    let text = text.trim();
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let (number, rest) = unsigned.split_at(unsigned.find(|c: char| !c.is_ascii_digit()).unwrap_or(unsigned.len()));
    let unit = match rest.strip_prefix('.') {
        Some(rest) => rest.trim_start_matches('0'),
        None => rest,
    };
    if !["", "s", "sec", "secs", "second", "seconds"].contains(&unit.trim_start().to_ascii_lowercase().as_str()) {
        return None;
    }
    let ms = number.parse::<u64>().ok()?.checked_mul(1_000)?;
    (ms <= SPAN_MS_MAX).then(|| Span::from_millis(ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_whole_seconds() {
        for (text, seconds) in [
            ("86400", 86_400),
            (" 86400\n", 86_400),
            ("+60", 60),
            ("86400.0", 86_400),
            ("86400 seconds", 86_400),
            ("90s", 90),
            ("0", 0),
        ] {
            assert_eq!(read(text), Some(Span::from_secs(seconds)), "{text:?}");
        }
        for text in
            ["", "abc", "-5", "1 day", "12h", "1.5", "86,400", "86_400", "PT24H", "1e5", ".5", "s", "99999999999999999999999"]
        {
            assert_eq!(read(text), None, "{text:?}");
        }
    }
}
