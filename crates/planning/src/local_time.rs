//! Times as people type and read them, in their own time zone.

use jiff::civil::DateTime;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use tidegate_model::{Invalid, Timestamp};

/// An IANA time zone.
#[derive(Clone, Debug)]
pub struct Zone(TimeZone);

impl Default for Zone {
    fn default() -> Self {
        Self(TimeZone::UTC)
    }
}

impl Zone {
    /// The zone of a name such as `Europe/Berlin`.
    pub fn named(name: &str) -> Option<Self> {
        TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown()).map(Self)
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    /// `2026-01-31 14:05:09`, and the abbreviation of the zone at that time.
    pub fn format(&self, at: Timestamp) -> (String, String) {
        let at =
            jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or(jiff::Timestamp::MAX).to_zoned_datetime(self.0.clone());
        (at.strftime("%Y-%m-%d %H:%M:%S").to_string(), at.strftime("%Z").to_string())
    }

    /// Reads a duration from `now`, an RFC 3339 time, or a local date with an optional time. A date means its start.
    pub fn parse(&self, field: &str, text: &str, now: Timestamp) -> Result<Timestamp, Invalid> {
        let local =
            || Some(Timestamp::from_millis(self.0.to_timestamp(text.trim().parse::<DateTime>().ok()?).ok()?.as_millisecond()));
        let at =
            tidegate_manifest::span(text).map(|span| now.plus(span)).or_else(|| tidegate_manifest::instant(text)).or_else(local);
        at.ok_or_else(|| {
            Invalid::new(field, text, "must be a duration such as 3d, a date such as 2030-01-31, or a date and time")
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_local_time_follows_daylight_saving() {
        let zone = Zone::named("Europe/Berlin").unwrap();
        let read = |text| zone.parse("until", text, Timestamp::from_secs(0)).map(|at| at.to_string());
        for (text, expected) in [
            ("2027-01-10", "2027-01-09T23:00:00Z"),
            ("2027-07-10T08:30", "2027-07-10T06:30:00Z"),
            ("2027-07-10T08:30:00+05:00", "2027-07-10T03:30:00Z"),
            ("2d", "1970-01-03T00:00:00Z"),
        ] {
            assert_eq!(read(text).unwrap(), expected);
        }
        assert!(read("Monday").is_err() && Zone::named("Nowhere").is_none());
        assert_eq!(zone.format(Timestamp::from_secs(0)), ("1970-01-01 01:00:00".to_owned(), "CET".to_owned()));
    }
}
