//! Lenient parsing of feed dates. Sparkle ignores an unparsable date and offers a phased item to all devices; the import must
//! parse it or skip the item.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use tidegate_model::Timestamp;
use tidegate_model::limits::{INSTANT_MS_MAX, INSTANT_MS_MIN};

/// A parsed date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedDate {
    /// If time or zone is missing, the latest possible instant, so that no rollout starts early.
    pub at: Timestamp,
    /// False if time or zone is missing.
    pub is_exact: bool,
}

const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// RFC 2822 zone names and their UTC offsets in hours.
const ZONES: [(&str, i32); 12] = [
    ("gmt", 0),
    ("utc", 0),
    ("ut", 0),
    ("z", 0),
    ("edt", -4),
    ("est", -5),
    ("cdt", -5),
    ("cst", -6),
    ("mdt", -6),
    ("mst", -7),
    ("pdt", -7),
    ("pst", -8),
];
/// The westernmost UTC offset, in seconds.
const WESTERNMOST_OFFSET: i32 = -12 * 3_600;

/// Parses `Mon, 05 Oct 2015 19:20:11 +0000`, `2015-10-05T19:20:11Z`, `Mon Oct 5 19:20:11 UTC 2015` and variants. All-numeric
/// dates must start with the year; other orders are ambiguous.
pub fn read(text: &str) -> Option<ParsedDate> {
    let mut parts = Parts::default();
    let text = text.split_once('(').map_or(text, |(text, _comment)| text);
    for word in text.split(|c: char| c.is_whitespace() || c == ',').filter(|word| !word.is_empty()) {
        parts.word(word)?;
    }
    parts.instant()
}

/// Formats an RFC 2822 date, rounded up to whole seconds so that no rollout starts early.
pub fn print(at: Timestamp) -> Option<String> {
    let seconds = at.as_millis().div_euclid(1_000) + i64::from(at.as_millis().rem_euclid(1_000) > 0);
    let at = jiff::Timestamp::from_second(seconds).ok()?;
    // Sparkle's parser requires a two-digit day and the offset +0000.
    Some(at.strftime("%a, %d %b %Y %H:%M:%S +0000").to_string())
}

#[derive(Default)]
struct Parts {
    day: Option<i8>,
    month: Option<i8>,
    year: Option<i16>,
    time: Option<(i8, i8, i8)>,
    is_afternoon: Option<bool>,
    // In seconds; `Some(None)` for an unknown zone name.
    offset: Option<Option<i32>>,
}

/// Sets a component; fails on a duplicate.
fn set<T>(slot: &mut Option<T>, value: Option<T>) -> Option<()> {
    if slot.is_some() {
        return None;
    }
    *slot = Some(value?);
    Some(())
}

impl Parts {
    fn word(&mut self, word: &str) -> Option<()> {
        let is_digit = |c: char| c.is_ascii_digit();
        if !word.is_ascii() {
            return None;
        }
        if word.starts_with(['+', '-']) {
            return set(&mut self.offset, offset(word).map(Some));
        }
        if !word.starts_with(is_digit) {
            return self.name(word);
        }
        // 2015-10-05, 2015/10/05, optionally followed by a time.
        if word.len() >= 10 && word[..4].chars().all(is_digit) && ["-", "/"].contains(&&word[4..5]) {
            let (date, time) = word.split_at(10);
            return self.numeric_date(date).and_then(|()| match time.strip_prefix(['T', 't']) {
                Some(time) => self.time(time),
                None => time.is_empty().then_some(()),
            });
        }
        if word.contains(':') {
            return self.time(word);
        }
        if word.contains('-') {
            // 05-Oct-2015
            return word.split('-').try_for_each(|part| self.word(part));
        }
        let digits = word.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        match (digits.len(), word[digits.len()..].to_ascii_lowercase().as_str()) {
            (4, "") => set(&mut self.year, digits.parse().ok()),
            (1 | 2, "" | "st" | "nd" | "rd" | "th") if self.day.is_none() => set(&mut self.day, digits.parse().ok()),
            // Two-digit years, as in RFC 2822.
            (2, "") => set(&mut self.year, digits.parse().ok().map(|year: i16| year + if year < 50 { 2_000 } else { 1_900 })),
            _ => None,
        }
    }

    fn name(&mut self, word: &str) -> Option<()> {
        let name = word.trim_end_matches('.').to_ascii_lowercase();
        let is_short_for =
            |whole: &&str| name.len() >= 3 && (whole.starts_with(&name) || *whole == "september" && name == "sept");
        if let Some(month) = MONTHS.iter().position(is_short_for) {
            return set(&mut self.month, i8::try_from(month + 1).ok());
        }
        if WEEKDAYS.iter().any(is_short_for) || name == "at" {
            return Some(());
        }
        if let "am" | "pm" = name.as_str() {
            return set(&mut self.is_afternoon, Some(name == "pm"));
        }
        self.zone(word)
    }

    /// `GMT` or `UTC+1`. An unknown abbreviation leaves the offset undetermined.
    fn zone(&mut self, word: &str) -> Option<()> {
        let (name, shift) = word.split_at(word.find(['+', '-']).unwrap_or(word.len()));
        let known = ZONES.iter().find(|(zone, _)| name.eq_ignore_ascii_case(zone)).map(|(_, hours)| hours * 3_600);
        let zone = match (known, shift) {
            (Some(seconds), "") => Some(seconds),
            (Some(0), shift) => Some(offset(shift)?),
            (None, "") if name.len() <= 5 && name.bytes().all(|byte| byte.is_ascii_uppercase()) => None,
            _ => return None,
        };
        set(&mut self.offset, Some(zone))
    }

    /// Year, month, day.
    fn numeric_date(&mut self, date: &str) -> Option<()> {
        let mut numbers = date.split(['-', '/']);
        set(&mut self.year, numbers.next()?.parse().ok())?;
        set(&mut self.month, numbers.next()?.parse().ok())?;
        set(&mut self.day, numbers.next()?.parse().ok())?;
        numbers.next().is_none().then_some(())
    }

    /// `19:20`, `19:20:11` or `19:20:11.5`, optionally followed by a zone or AM/PM.
    fn time(&mut self, word: &str) -> Option<()> {
        let end = word.find(|c: char| !c.is_ascii_digit() && !":.".contains(c)).unwrap_or(word.len());
        let (time, rest) = word.split_at(end);
        let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
        let mut numbers = time.split(':').map(|number| Some(number).filter(|number| number.len() <= 2)?.parse::<i8>().ok());
        let (hour, minute) = (numbers.next()??, numbers.next()??);
        // A leap second is clamped to :59.
        let second = numbers.next().unwrap_or(Some(0))?;
        if numbers.next().is_some() || fraction.contains('.') {
            return None;
        }
        set(&mut self.time, Some((hour, minute, if second == 60 { 59 } else { second })))?;
        if rest.is_empty() { Some(()) } else { self.word(rest) }
    }

    fn instant(self) -> Option<ParsedDate> {
        let date = Date::new(self.year?, self.month?, self.day?).ok()?;
        let start = match (self.time, self.is_afternoon) {
            (None, None) => DateTime::from_parts(date.tomorrow().ok()?, Time::midnight()),
            (None, Some(_)) => return None,
            (Some((hour, minute, second)), half) => {
                let hour = match half {
                    None => hour,
                    Some(_) if !(1..=12).contains(&hour) => return None,
                    Some(is_afternoon) => hour % 12 + if is_afternoon { 12 } else { 0 },
                };
                DateTime::from_parts(date, Time::new(hour, minute, second, 0).ok()?)
            }
        };
        let offset = self.offset.flatten();
        let seconds = Offset::UTC.to_timestamp(start).ok()?.as_second() - i64::from(offset.unwrap_or(WESTERNMOST_OFFSET));
        let at = Timestamp::from_millis(seconds.checked_mul(1_000)?);
        let is_exact = offset.is_some() && self.time.is_some();
        (INSTANT_MS_MIN..=INSTANT_MS_MAX).contains(&at.as_millis()).then_some(ParsedDate { at, is_exact })
    }
}

/// `+0200`, `+02:00` or `+2`, in seconds.
fn offset(text: &str) -> Option<i32> {
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits = text.strip_prefix(['+', '-'])?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() > 2 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    let number = |text: &str, max: i32| {
        let is_number = (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<i32>().ok().filter(|number| is_number && *number <= max)
    };
    if minutes.len() != 2 {
        return None;
    }
    Some(sign * (number(hours, 18)? * 3_600 + number(minutes, 59)? * 60))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const AT: Timestamp = Timestamp::from_secs(1_444_072_811);

    #[test]
    fn one_instant_in_all_its_spellings() {
        for text in [
            "Mon, 05 Oct 2015 19:20:11 +0000",
            "Monday, 05 October 2015 19:20:11 +0000",
            "Mon, 05 October 2015 19:20:11 +0000",
            "monday, 5 oct 2015 19:20:11 gmt",
            "Mon, 05 Oct 2015 19:20:11 UTC",
            "Mon, 05 Oct 2015 19:20:11 +00:00",
            "Mon, 05 Oct 2015 19:20:11 -0000",
            "Mon,05 Oct 2015 19:20:11 Z",
            "  Mon,  05  Oct  2015  19:20:11  GMT  ",
            "Mon, 05 Oct 2015 19:20:11 +0000 (UTC)",
            "Tue, 05 Oct 2015 19:20:11 +0000",
            "05 Oct 2015 21:20:11 +0200",
            "05 Oct 2015 21:20:11 GMT+2",
            "Mon, 05 Oct 2015 12:20:11 PDT",
            "Mon, 05 Oct 15 19:20:11 GMT",
            "Monday, 05-Oct-15 19:20:11 GMT",
            "Mon Oct  5 19:20:11 UTC 2015",
            "October 5th, 2015 at 7:20:11 PM UTC",
            "Oct. 5, 2015 7:20:11\u{202f}PM GMT",
            "2015-10-05T19:20:11Z",
            "2015-10-05t19:20:11.25z",
            "2015-10-05T21:20:11+02:00",
            "2015-10-05 19:20:11 +0000",
            "2015/10/05 19:20:11 UTC",
        ] {
            assert_eq!(read(text), Some(ParsedDate { at: AT, is_exact: true }), "{text}");
        }
        assert_eq!(read("Wed, 31 Dec 2014 23:59:60 GMT"), read("Wed, 31 Dec 2014 23:59:59 GMT"));
        assert_eq!(read(&print(AT).unwrap()).unwrap().at, AT);
        assert_eq!(read(&print(Timestamp::from_millis(1_444_072_810_001)).unwrap()).unwrap().at, AT);
    }

    #[test]
    fn incomplete_dates_resolve_to_the_latest_instant() {
        let late = |seconds| Some(ParsedDate { at: Timestamp::from_secs(seconds), is_exact: false });
        let half_a_day = 12 * 3_600;
        for text in ["Mon, 05 Oct 2015 19:20:11", "2015-10-05T19:20:11", "Mon, 05 Oct 2015 19:20:11 CEST"] {
            assert_eq!(read(text), late(1_444_072_811 + half_a_day), "{text}");
        }
        // The end of the day in the last zone, or in the one that is named.
        assert_eq!(read("2015-10-05"), late(1_444_089_600 + half_a_day));
        assert_eq!(read("5 October 2015 UTC"), late(1_444_089_600));
    }

    #[test]
    fn ambiguous_and_invalid_dates_are_rejected() {
        for text in [
            "",
            "yesterday",
            "10/05/2015",
            "05.10.2015 19:20",
            "1444072811",
            "2015-10",
            "Mon, 32 Oct 2015 19:20:11 +0000",
            "Mon, 31 Feb 2015 19:20:11 +0000",
            "Mon, 05 Okt 2015 19:20:11 +0000",
            "Mon, 05 Oct 2015 25:20:11 +0000",
            "Mon, 05 Oct 2015 19:20:11 +9900",
            "Mon, 05 Oct 2015 13:20:11 PM UTC",
            "05 Oct 2015 06 Oct 2015",
            "Mon, 05 Oct 0002015 19:20:11 +0000",
            "05 Oct 2015 19:20:11 somewhere",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
