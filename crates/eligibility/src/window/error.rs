//! Error messages for invalid maintenance windows.

use jiff::tz::TimeZoneDatabase;
use tidegate_model::{Invalid, Span, Window};

use crate::window::{Openings, read_cron};

/// The invalid field of a window; `None` if [`crate::window_is_readable`].
#[must_use]
pub fn window_error(window: &Window) -> Option<Invalid> {
    if Openings::compile(window).is_some() {
        return None;
    }
    if read_cron(&window.cron).is_none() {
        let rule = "must be a cron expression of five fields (minute, hour, day, month, weekday), such as 0 2 * * *";
        return Some(Invalid::new("cron", &window.cron, rule));
    }
    match window.timezone.as_deref().filter(|name| TimeZoneDatabase::bundled().get(name).is_err()) {
        Some(name) => Some(Invalid::new("timezone", name, timezone_rule(name))),
        None => {
            let longest = Span::from_millis(i64::MAX.unsigned_abs());
            Some(Invalid::new("duration", window.duration.to_string(), format!("must be above 0s and at most {longest}")))
        }
    }
}

/// Suggests the zone name for a UTC offset. `Etc/GMT` names have the opposite sign.
fn timezone_rule(name: &str) -> String {
    const RULE: &str = "must be a name of the time zone database, such as Europe/Berlin or UTC";
    match hours_from_utc(name) {
        Some(0) => format!("{RULE}; this one is UTC"),
        Some(hours @ -12..=14) => format!("{RULE}; {hours:+} hours from UTC all year are Etc/GMT{:+}", -hours),
        _ => RULE.to_owned(),
    }
}

/// Parses whole-hour offsets such as `UTC+1`, `GMT-05:00` or `+02`.
fn hours_from_utc(name: &str) -> Option<i32> {
    let name = name.trim().to_ascii_uppercase();
    let offset = name.strip_prefix("UTC").or_else(|| name.strip_prefix("GMT")).unwrap_or(&name).trim();
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    let digits = offset.strip_prefix(['+', '-'])?;
    let hours =
        digits.strip_suffix(":00").or_else(|| digits.strip_suffix("00").filter(|hours| hours.len() == 2)).unwrap_or(digits);
    let is_number = (1..=2).contains(&hours.len()) && hours.bytes().all(|byte| byte.is_ascii_digit());
    hours.parse::<i32>().ok().filter(|_| is_number).map(|hours| sign * hours)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(cron: &str, timezone: Option<&str>, secs: u64) -> Option<String> {
        let window = Window { cron: cron.to_owned(), duration: Span::from_secs(secs), timezone: timezone.map(str::to_owned) };
        window_error(&window).map(|invalid| invalid.to_string())
    }

    #[test]
    fn the_part_that_is_wrong_is_named() {
        assert_eq!(error("0 2 * * *", Some("Europe/Berlin"), 60), None);
        let starts = |error: Option<String>, expected: &str| {
            let error = error.unwrap_or_default();
            assert!(error.starts_with(expected), "{error}");
        };
        starts(error("0 0 2 * * *", Some("UTC+1"), 60), "cron: \"0 0 2 * * *\" must be a cron expression of five fields");
        starts(error("0 2 * * *", Some("Mars/Base"), 60), "timezone: \"Mars/Base\" must be a name of the time zone database");
        starts(error("0 2 * * *", None, 0), "duration: \"0s\" must be above 0s");
    }

    #[test]
    fn utc_offsets_get_a_suggested_zone_name() {
        for (written, name) in [
            ("UTC+1", "Etc/GMT-1"),
            ("gmt-05:00", "Etc/GMT+5"),
            ("+02", "Etc/GMT-2"),
            ("UTC+0200", "Etc/GMT-2"),
            ("UTC +3", "Etc/GMT-3"),
        ] {
            let error = error("0 2 * * *", Some(written), 60).unwrap_or_default();
            assert!(error.ends_with(name) && error.contains(written), "{error}");
            assert_eq!(self::error("0 2 * * *", Some(name), 60), None);
        }
        for other in ["CEST", "UTC+5:30", "+", "UTC+99"] {
            assert!(!error("0 2 * * *", Some(other), 60).unwrap_or_default().contains("Etc/"), "{other}");
        }
    }
}
