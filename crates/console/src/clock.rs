//! Times in the browser's time zone.

use tidegate_model::Timestamp;
use tidegate_planning::local_time::Zone;

use crate::text;

/// The time of a request, and the zone of its user.
pub struct Clock {
    pub now: Timestamp,
    pub zone: Zone,
}

impl Clock {
    /// `2026-01-31 14:05:09`.
    pub fn date(&self, at: Timestamp) -> String {
        self.zone.format(at).0
    }

    /// `14:05`, with the date unless it is today's.
    pub fn short(&self, at: Timestamp) -> String {
        let (text, today) = (self.date(at), self.date(self.now));
        let minutes = &text[..text.len() - 3];
        minutes.strip_prefix(&today[..today.len() - 8]).unwrap_or(minutes).to_owned()
    }

    /// `14:05 CET`.
    pub fn with_zone(&self, at: Timestamp) -> String {
        format!("{} {}", self.short(at), self.zone.format(at).1)
    }

    /// A message that was written for the terminal, as a sentence with short times and without the path of its runbook page.
    pub fn message(&self, line: &str) -> String {
        let word = |word: &str| {
            let time = word.trim_end_matches([':', ';', ',', '.']);
            let at = time.ends_with('Z').then(|| tidegate_manifest::instant(time)).flatten();
            at.map_or_else(|| word.to_owned(), |at| self.with_zone(at) + &word[time.len()..])
        };
        let words: Vec<String> = line.split(' ').filter(|word| !word.starts_with("docs/runbook/")).map(word).collect();
        text::sentence(words.join(" ").trim_end_matches([':', ';']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_today_is_the_local_day() {
        let clock = Clock { now: Timestamp::from_secs(0), zone: Zone::named("America/New_York").unwrap_or_default() };
        assert_eq!(
            clock.message("away since 1970-01-01T00:12:00Z: refused; docs/runbook/x.md"),
            "Away since 19:12 EST: refused."
        );
        assert_eq!(clock.short(Timestamp::from_secs(6 * 3_600)), "1970-01-01 01:00");
    }
}
