//! Evaluates maintenance windows.
//!
//! Cron expressions are compiled to bit masks, so evaluation allocates nothing. Time zone data is bundled, so all nodes of one
//! build agree.
//!
//! A local time in a DST gap opens the window at the gap's end, and a repeated one at its first occurrence. Openings are thus
//! monotonic in local time, and searches can stop at the first hit. With a wildcard hour, the second occurrence opens it too;
//! those openings are searched separately.

mod cache;
mod error;

use croner::parser::{CronParser, Seconds, Year};
use croner::{Cron, Weekday};
use jiff::civil::{Date, DateTime};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};
use tidegate_model::{Timestamp, Window};

pub use error::window_error;

use crate::limits;
use crate::window::cache::StateCache;

/// True if cron expression, time zone and duration are valid. An invalid window never opens, so check before storing one.
#[must_use]
pub fn window_is_readable(window: &Window) -> bool {
    Openings::compile(window).is_some()
}

/// The first instant from `now` on at which the window is open.
#[must_use]
pub fn window_open_from(window: &Window, now: Timestamp) -> Option<Timestamp> {
    Openings::compile(window)?.open_from(now)
}

/// A compiled window.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Openings {
    minutes: u64,
    hours: u32,
    months: u16,
    // Days of a month by its length (28 to 31) and the weekday of its first (0 is Sunday): all that a day rule looks at.
    days: [[u32; 7]; 4],
    /// Whether a local time that occurs twice opens it at both.
    opens_again: bool,
    duration_ms: i64,
    zone: TimeZone,
    cache: StateCache,
}

/// An expression of five fields.
fn read_cron(text: &str) -> Option<Cron> {
    CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build().parse(text).ok()
}

const WEEKDAYS: [Weekday; 7] = [
    Weekday::Sunday,
    Weekday::Monday,
    Weekday::Tuesday,
    Weekday::Wednesday,
    Weekday::Thursday,
    Weekday::Friday,
    Weekday::Saturday,
];

/// A month of each length; the weekday of its first is given separately.
const MONTH_OF_LENGTH: [(i32, u32, u32); 4] = [(2001, 2, 28), (2000, 2, 29), (2001, 4, 30), (2001, 1, 31)];

impl Openings {
    /// `None` if the window is invalid.
    pub(crate) fn compile(window: &Window) -> Option<Self> {
        let cron = read_cron(&window.cron)?;
        let zone = match window.timezone.as_deref() {
            None => TimeZone::UTC,
            Some(name) => TimeZoneDatabase::bundled().get(name).ok()?,
        };
        let duration_ms = i64::try_from(window.duration.as_millis()).ok().filter(|ms| *ms > 0)?;
        let pattern = &cron.pattern;
        let minutes = (0..60).filter(|m| pattern.minute_match(*m).unwrap_or(false)).fold(0, |mask, m| mask | 1 << m);
        let hours = (0..24).filter(|h| pattern.hour_match(*h).unwrap_or(false)).fold(0, |mask, h| mask | 1 << h);
        let months = (1..=12).filter(|m| pattern.month_match(*m).unwrap_or(false)).fold(0, |mask, m| mask | 1 << m);
        let mut days = [[0; 7]; 4];
        for (of_length, (year, month, length)) in days.iter_mut().zip(MONTH_OF_LENGTH) {
            for (first, mask) in of_length.iter_mut().enumerate() {
                *mask = day_mask(&cron, year, month, length, first);
            }
        }
        // `*/2` is a wildcard, as cron has it; `1-3` names its hours.
        let has_wildcard = window.cron.split_whitespace().nth(1).is_some_and(|hour| hour.contains(['*', '?']));
        let opens_again = has_wildcard || hours == up_to(23);
        Some(Self { minutes, hours, months, days, opens_again, duration_ms, zone, cache: StateCache::default() })
    }

    /// True if the window is open at `now`.
    pub(crate) fn is_open(&self, now: Timestamp) -> bool {
        let now_ms = now.as_millis();
        if let Some(is_open) = self.cache.at(now_ms) {
            return is_open;
        }
        // All openings are equally long, so the last one ends last.
        let Some(opened) = self.last_opening(now) else { return false };
        let closes = opened.saturating_add(self.duration_ms);
        if now_ms < closes {
            self.cache.store(opened, closes, true);
        } else if let Some(next) = self.next_opening(now) {
            self.cache.store(closes, next, false);
        }
        now_ms < closes
    }

    /// The first instant from `now` on at which the window is open.
    pub(crate) fn open_from(&self, now: Timestamp) -> Option<Timestamp> {
        if self.is_open(now) { Some(now) } else { self.next_opening(now).map(Timestamp::from_millis) }
    }

    /// When the current opening ends, or the next one begins.
    pub(crate) fn next_edge(&self, now: Timestamp) -> Option<Timestamp> {
        let closes = self.last_opening(now).map(|opened| opened.saturating_add(self.duration_ms));
        closes.filter(|closes| *closes > now.as_millis()).or_else(|| self.next_opening(now)).map(Timestamp::from_millis)
    }

    /// The last opening at or before `now`, in milliseconds.
    fn last_opening(&self, now: Timestamp) -> Option<i64> {
        let instant = jiff::Timestamp::from_millisecond(now.as_millis()).ok()?;
        let mut start = self.zone.to_datetime(instant);
        if let AmbiguousOffset::Fold { before, .. } = self.offset(start) {
            // Local times up to the end of a fold have had their first occurrence by now.
            start = before.to_datetime(instant);
        }
        let mut local = self.last_local(start)?;
        let mut opened = self.instant(local)?;
        while opened > now.as_millis() {
            local = self.last_local(local.checked_sub(jiff::Span::new().minutes(1)).ok()?)?;
            opened = self.instant(local)?;
        }
        // A second occurrence implies a first one in the same fold, with no other local time in between.
        let again = match self.offset(local) {
            AmbiguousOffset::Fold { after, .. } if self.opens_again => {
                let again = self.last_local(after.to_datetime(instant).min(local));
                again.filter(|again| self.occurs_twice(*again)).and_then(|again| after.to_timestamp(again).ok())
            }
            _ => None, // It occurs once, or counts once.
        };
        Some(again.map_or(opened, |again| again.as_millisecond()))
    }

    /// The first opening after `now`, in milliseconds.
    fn next_opening(&self, now: Timestamp) -> Option<i64> {
        let instant = jiff::Timestamp::from_millisecond(now.as_millis()).ok()?;
        let start = self.zone.to_datetime(instant);
        let first = || {
            let mut local = self.next_local(start)?;
            let mut opens = self.instant(local)?;
            while opens <= now.as_millis() {
                local = self.next_local(local)?;
                opens = self.instant(local)?;
            }
            Some(opens)
        };
        let again = match self.offset(start) {
            AmbiguousOffset::Fold { after, .. } if self.opens_again => self.next_again(start, after.to_datetime(instant), after),
            _ => None, // No local time occurs for the second time soon.
        };
        first().into_iter().chain(again).min()
    }

    /// The first opening after `shown` by a local time of the fold that `start` lies in, at its second occurrence.
    fn next_again(&self, start: DateTime, mut shown: DateTime, after: Offset) -> Option<i64> {
        loop {
            let next = self.next_local(shown)?;
            if self.occurs_twice(next) {
                return Some(after.to_timestamp(next).ok()?.as_millisecond());
            }
            if next > start {
                return None;
            }
            shown = next;
        }
    }

    fn offset(&self, local: DateTime) -> AmbiguousOffset {
        self.zone.to_ambiguous_timestamp(local).offset()
    }

    fn occurs_twice(&self, local: DateTime) -> bool {
        matches!(self.offset(local), AmbiguousOffset::Fold { .. })
    }

    /// The last local time of the expression up to `bound`.
    fn last_local(&self, bound: DateTime) -> Option<DateTime> {
        let (mut year, mut month) = (bound.year(), bound.month());
        for _ in 0..months_max() {
            let is_start = (year, month) == (bound.year(), bound.month());
            let mut days = self.days_of(year, month)? & if is_start { up_to(bound.day()) } else { u32::MAX };
            while days != 0 {
                let day = 31 - days.leading_zeros();
                days &= !(1 << day);
                let date = Date::new(year, month, i8::try_from(day).ok()?).ok()?;
                let latest = if date == bound.date() { (bound.hour(), bound.minute()) } else { (23, 59) };
                if let Some(local) = self.last_of_day(date, latest) {
                    return Some(local);
                }
            }
            (year, month) = if month == 1 { (year - 1, 12) } else { (year, month - 1) };
        }
        None
    }

    fn last_of_day(&self, date: Date, (hour, minute): (i8, i8)) -> Option<DateTime> {
        let within = self.minutes & (u64::MAX >> (63 - minute));
        if self.hours & (1 << hour) != 0 && within != 0 {
            return Some(date.at(hour, i8::try_from(63 - within.leading_zeros()).ok()?, 0, 0));
        }
        let hours = self.hours & up_to(hour - 1);
        if hours == 0 || self.minutes == 0 {
            return None;
        }
        let (hour, minute) = (31 - hours.leading_zeros(), 63 - self.minutes.leading_zeros());
        Some(date.at(i8::try_from(hour).ok()?, i8::try_from(minute).ok()?, 0, 0))
    }

    /// The first local time of the expression after `bound`.
    fn next_local(&self, bound: DateTime) -> Option<DateTime> {
        let (mut year, mut month) = (bound.year(), bound.month());
        for _ in 0..months_max() {
            let is_start = (year, month) == (bound.year(), bound.month());
            let mut days = self.days_of(year, month)? & if is_start { !up_to(bound.day() - 1) } else { u32::MAX };
            while days != 0 {
                let day = days.trailing_zeros();
                days &= days - 1;
                let date = Date::new(year, month, i8::try_from(day).ok()?).ok()?;
                let after = (date == bound.date()).then(|| (bound.hour(), bound.minute()));
                if let Some(local) = self.next_of_day(date, after) {
                    return Some(local);
                }
            }
            (year, month) = if month == 12 { (year.checked_add(1)?, 1) } else { (year, month + 1) };
        }
        None
    }

    /// The first of a day, or after a time of it.
    fn next_of_day(&self, date: Date, after: Option<(i8, i8)>) -> Option<DateTime> {
        let mut hours = self.hours;
        if let Some((hour, minute)) = after {
            let rest = self.minutes & !(u64::MAX >> (63 - minute));
            if hours & (1 << hour) != 0 && rest != 0 {
                return Some(date.at(hour, i8::try_from(rest.trailing_zeros()).ok()?, 0, 0));
            }
            hours &= !up_to(hour);
        }
        if hours == 0 || self.minutes == 0 {
            return None;
        }
        let (hour, minute) = (hours.trailing_zeros(), self.minutes.trailing_zeros());
        Some(date.at(i8::try_from(hour).ok()?, i8::try_from(minute).ok()?, 0, 0))
    }

    /// Days of a month that the expression names, bit n for day n; none of a month that it does not name.
    fn days_of(&self, year: i16, month: i8) -> Option<u32> {
        if self.months & (1 << month) == 0 {
            return Some(0);
        }
        let first = Date::new(year, month, 1).ok()?;
        let length = usize::try_from(first.days_in_month()).ok()?;
        let weekday = usize::try_from(first.weekday().to_sunday_zero_offset()).ok()?;
        Some(self.days[length - 28][weekday])
    }

    /// The instant at which a local time opens the window, for the first time if it occurs twice, in milliseconds.
    fn instant(&self, local: DateTime) -> Option<i64> {
        let instant = match self.offset(local) {
            AmbiguousOffset::Unambiguous { offset } => offset.to_timestamp(local).ok()?,
            AmbiguousOffset::Fold { before, .. } => before.to_timestamp(local).ok()?,
            AmbiguousOffset::Gap { after, .. } => {
                // Read with the later offset, a skipped time lies before the change of the clock.
                self.zone.following(after.to_timestamp(local).ok()?).next()?.timestamp()
            }
        };
        Some(instant.as_millisecond())
    }
}

/// Bits 0 to `last`.
fn up_to(last: i8) -> u32 {
    match u32::try_from(last) {
        Err(_) => 0,
        Ok(last) => u32::MAX >> (31 - last.min(31)),
    }
}

fn months_max() -> u32 {
    limits::WINDOW_SEARCH_DAYS_MAX / 28
}

fn day_mask(cron: &Cron, year: i32, month: u32, length: u32, first: usize) -> u32 {
    let matches = |day: &u32| {
        let weekday = WEEKDAYS[(first + *day as usize - 1) % 7];
        cron.pattern.day_match(year, month, *day, weekday).unwrap_or(false)
    };
    (1..=length).filter(matches).fold(0, |mask, day| mask | 1 << day)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::prelude::*;
    use tidegate_model::Span;

    use super::*;

    fn openings(cron: &str, duration: Span, zone: Option<&str>) -> Option<Openings> {
        Openings::compile(&Window { cron: cron.to_owned(), duration, timezone: zone.map(str::to_owned) })
    }

    fn at(text: &str) -> Timestamp {
        Timestamp::from_millis(text.parse::<jiff::Timestamp>().unwrap().as_millisecond())
    }

    /// Lists openings of the next days after `from`.
    fn check(cron: &str, zone: &str, from: &str, expected: &[&str]) {
        let openings = openings(cron, Span::from_secs(60), Some(zone)).unwrap();
        let mut now = at(from);
        for expected in expected {
            let next = Timestamp::from_millis(openings.next_opening(now).unwrap());
            assert_eq!(next, at(expected), "{cron} {zone} after {now:?}");
            assert_eq!(openings.last_opening(next), Some(next.as_millis()));
            now = next;
        }
    }

    #[test]
    fn openings_follow_local_time() {
        check("0 2 * * *", "UTC", "2026-01-01T02:00:00Z", &["2026-01-02T02:00:00Z", "2026-01-03T02:00:00Z"]);
        check("30 22 * * 5", "America/New_York", "2026-06-01T00:00:00Z", &["2026-06-06T02:30:00Z", "2026-06-13T02:30:00Z"]);
        check("0 0 L * *", "UTC", "2026-02-01T00:00:00Z", &["2026-02-28T00:00:00Z", "2026-03-31T00:00:00Z"]);
        check(
            "0 12 13 * 5",
            "UTC",
            "2026-01-01T00:00:00Z",
            &["2026-01-02T12:00:00Z", "2026-01-09T12:00:00Z", "2026-01-13T12:00:00Z"],
        );
        check("0 0 29 2 *", "UTC", "2026-01-01T00:00:00Z", &["2028-02-29T00:00:00Z", "2032-02-29T00:00:00Z"]);
        check("0 0 29 2 *", "UTC", "2096-03-01T00:00:00Z", &["2104-02-29T00:00:00Z"]);
    }

    #[test]
    fn a_skipped_local_time_opens_at_the_end_of_the_gap() {
        // Berlin skips 02:00 to 03:00 on 2026-03-29; the gap ends at 01:00 UTC.
        check("30 2 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", &["2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"]);
        check("0 2 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", &["2026-03-29T01:00:00Z"]);
    }

    #[test]
    fn a_repeated_local_time_opens_at_the_first() {
        // Berlin repeats 02:00 to 03:00 on 2026-10-25: 00:30 and 01:30 UTC are both 02:30.
        check("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", &["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"]);
        let hour = openings("30 2 * * *", Span::from_secs(3_600), Some("Europe/Berlin")).unwrap();
        assert!(hour.is_open(at("2026-10-25T01:29:59Z")));
        assert!(!hour.is_open(at("2026-10-25T01:30:00Z")), "an hour has elapsed, whatever the clock shows");
    }

    /// Whether a window that lasts an hour is open, minute by minute from `from` on: instants at which it opens or shuts.
    fn turns(cron: &str, zone: &str, from: &str, minutes: i64) -> Vec<(String, bool)> {
        let hour = openings(cron, Span::from_secs(3_600), Some(zone)).unwrap();
        let mut turns: Vec<(String, bool)> = Vec::new();
        for minute in 0..minutes {
            let now = Timestamp::from_millis(at(from).as_millis() + minute * 60_000);
            let is_open = hour.is_open(now);
            if turns.last().is_none_or(|(_, was_open)| *was_open != is_open) {
                turns.push((now.to_string(), is_open));
            }
            assert_eq!(hour.open_from(now) == Some(now), is_open, "{now}");
        }
        turns
    }

    #[test]
    fn what_opens_every_hour_opens_in_the_hour_that_is_repeated() {
        let always = |from: &str| vec![(at(from).to_string(), true)];
        for (zone, from) in [("Europe/Berlin", "2026-10-24T22:00:00Z"), ("America/New_York", "2026-11-01T04:00:00Z")] {
            for cron in ["0 * * * *", "0,30 * * * *", "0 0-23 * * *"] {
                assert_eq!(turns(cron, zone, from, 360), always(from), "{cron} {zone}");
            }
        }
        // Lord Howe goes back by half an hour, from 02:00 to 01:30: 01:30 is shown at 14:30 UTC and again at 15:00, 02:00 at 15:30.
        check(
            "30 * * * *",
            "Australia/Lord_Howe",
            "2026-04-04T14:00:00Z",
            &["2026-04-04T14:30:00Z", "2026-04-04T15:00:00Z", "2026-04-04T16:00:00Z"],
        );
        check("0 * * * *", "Australia/Lord_Howe", "2026-04-04T14:00:00Z", &["2026-04-04T15:30:00Z", "2026-04-04T16:30:00Z"]);
    }

    #[test]
    fn steps_open_at_both_occurrences_and_named_hours_at_the_first() {
        // Berlin shows 02:00 at 00:00 UTC and again at 01:00, 04:00 at 03:00.
        let from = "2026-10-24T22:30:00Z";
        check("0 */2 * * *", "Europe/Berlin", from, &["2026-10-25T00:00:00Z", "2026-10-25T01:00:00Z", "2026-10-25T03:00:00Z"]);
        check("0 1-3 * * *", "Europe/Berlin", from, &["2026-10-24T23:00:00Z", "2026-10-25T00:00:00Z", "2026-10-25T02:00:00Z"]);
        check(
            "5,50 */2 * * *",
            "Europe/Berlin",
            "2026-10-25T00:06:00Z",
            &["2026-10-25T00:50:00Z", "2026-10-25T01:05:00Z", "2026-10-25T01:50:00Z", "2026-10-25T03:05:00Z"],
        );
        check("5,50 2 * * *", "Europe/Berlin", "2026-10-25T00:06:00Z", &["2026-10-25T00:50:00Z", "2026-10-26T01:05:00Z"]);
        // Beirut goes back from midnight to 23:00: the last opening of the year is 23:30 for the second time, at 21:30 UTC.
        let once = openings("30 * 24 10 *", Span::from_secs(86_400), Some("Asia/Beirut")).unwrap();
        assert!(once.is_open(at("2026-10-25T21:29:00Z")) && !once.is_open(at("2026-10-25T21:30:00Z")));
    }

    #[test]
    fn windows_that_mean_nothing_never_open() {
        for (cron, secs, zone) in
            [("x", 60, None), ("0 2 * * *", 0, None), ("0 2 * * *", 60, Some("Mars/Base")), ("0 0 2 * * *", 60, None)]
        {
            assert_eq!(openings(cron, Span::from_secs(secs), zone), None, "{cron} {zone:?}");
            let window = Window { cron: cron.to_owned(), duration: Span::from_secs(secs), timezone: zone.map(str::to_owned) };
            assert!(!window_is_readable(&window));
        }
        let never = openings("0 0 30 2 *", Span::from_secs(60), None).unwrap();
        assert!(!never.is_open(at("2026-03-02T00:00:00Z")));
        assert_eq!(never.open_from(at("2026-03-02T00:00:00Z")), None);
        assert!(!never.is_open(Timestamp::from_millis(i64::MAX)), "beyond the calendar");
    }

    fn crons() -> impl Strategy<Value = &'static str> {
        prop::sample::select(vec![
            "* * * * *",
            "*/7 1-3 * * *",
            "30 2 * * *",
            "0 2 * * 0",
            "15 3 L * *",
            "0 0 1,15 * 1",
            "59 23 * 3,10 *",
            "0 1 * * 0#L",
            "0 * * * *",
            "10,40 */2 * * *",
            "30 */23 1,25 * *",
        ])
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        /// Open exactly if some minute of the last days opened it: counted one by one, around changes of the clock.
        #[test]
        fn agrees_with_counting_minutes(
            cron in crons(),
            zone in prop::sample::select(vec!["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Pacific/Apia"]),
            around in prop::sample::select(vec!["2026-03-29T01:00:00Z", "2026-10-25T01:00:00Z", "2026-03-08T07:00:00Z", "2026-04-04T15:00:00Z", "2011-12-30T10:00:00Z", "2026-10-03T15:30:00Z"]),
            shift in -200..200i64,
            duration in 1..180u64,
        ) {
            let window = openings(cron, Span::from_secs(duration * 60), Some(zone)).unwrap();
            let now = Timestamp::from_millis(at(around).as_millis() + shift * 60_000);
            let pattern = CronParser::builder().build().parse(cron).unwrap().pattern;
            let tz = TimeZoneDatabase::bundled().get(zone).unwrap();
            // Every local minute within four days, with the instant at which it opens the window.
            let local = tz.to_datetime(jiff::Timestamp::from_millisecond(now.as_millis()).unwrap());
            let mut opened = Vec::new();
            for minute in -2 * 1_440..2 * 1_440i64 {
                let local = local.with().second(0).subsec_nanosecond(0).build().unwrap()
                    .checked_add(jiff::Span::new().minutes(minute)).unwrap();
                let weekday = WEEKDAYS[local.weekday().to_sunday_zero_offset() as usize];
                let hits = pattern.minute_match(local.minute() as u32).unwrap()
                    && pattern.hour_match(local.hour() as u32).unwrap()
                    && pattern.month_match(local.month() as u32).unwrap()
                    && pattern.day_match(i32::from(local.year()), local.month() as u32, local.day() as u32, weekday).unwrap();
                if hits {
                    // Walk minute by minute to the first instant that shows this local time or a later one.
                    let mut instant = tz.to_ambiguous_timestamp(local).earlier().unwrap();
                    while tz.to_datetime(instant) < local {
                        instant += jiff::SignedDuration::from_mins(1);
                    }
                    opened.push(instant.as_millisecond());
                    let ambiguous = tz.to_ambiguous_timestamp(local);
                    if cron.split(' ').nth(1).unwrap().starts_with('*') && matches!(ambiguous.offset(), AmbiguousOffset::Fold { .. }) {
                        opened.push(ambiguous.later().unwrap().as_millisecond());
                    }
                }
            }
            let open = opened.iter().any(|at| *at <= now.as_millis() && now.as_millis() - at < window.duration_ms);
            prop_assert_eq!(window.is_open(now), open);
            // The cache must not depend on the order of queries.
            let mut uncached = window.clone();
            for minutes in [0, -300, 1, 59, 300, -1, 0, 90, -60] {
                let now = Timestamp::from_millis(now.as_millis() + minutes * 60_000 + shift);
                uncached.cache = StateCache::default();
                prop_assert_eq!(window.is_open(now), uncached.is_open(now), "{} minutes on", minutes);
            }
            if let Some(next) = opened.iter().copied().filter(|at| *at > now.as_millis()).min() {
                prop_assert_eq!(window.next_opening(now), Some(next));
            }
        }
    }
}
