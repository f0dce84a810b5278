//! Describes the targets that do not run a release.

use tidegate_client::admin::v1::KnownDevice;
use tidegate_model::Timestamp;
use tidegate_planning::verdict::Absence;

/// The order of the lines. Only the first are printed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Broken,
    Unfinished,
    Excluded,
    Waiting,
    Offline,
}

/// One line for each device, with the reason code of its next check. Those that need attention come first.
pub fn lines<'a>(
    devices: impl Iterator<Item = (&'a KnownDevice, &'a str, Absence)>,
    published_at: Option<Timestamp>,
) -> impl Iterator<Item = String> {
    let mut lines: Vec<_> = devices.map(|(device, reason, absence)| describe(device, reason, absence, published_at)).collect();
    lines.sort_by_key(|(rank, _)| *rank);
    lines.into_iter().map(|(_, line)| line)
}

/// How many of the `attempts` without an outcome cannot be theirs, and so belong to devices that run the release.
pub fn unconfirmed<'a>(
    attempts: u64,
    devices: impl Iterator<Item = (&'a KnownDevice, Absence)>,
    published_at: Option<Timestamp>,
) -> u64 {
    let ranks = devices.map(|(device, absence)| describe(device, "", absence, published_at).0);
    attempts.saturating_sub(ranks.filter(|rank| *rank < Rank::Waiting).count() as u64)
}

fn describe(device: &KnownDevice, reason: &str, absence: Absence, published_at: Option<Timestamp>) -> (Rank, String) {
    let (key, runs) = (&device.key, if device.runs.is_empty() { "no known release" } else { &device.runs });
    match (absence, device.seen_at_ms.map(Timestamp::from_millis)) {
        (Absence::Failed, _) => (Rank::Broken, format!("failed: {key} (runs {runs})")),
        (Absence::Stranded, _) => {
            (Rank::Broken, format!("stranded: {key} (runs {runs}, which is higher, but withdrawn or recalled)"))
        }
        (Absence::Ahead, _) => (Rank::Excluded, format!("ahead: {key} (runs {runs})")),
        (Absence::Blocked | Absence::HeldBack, _) => (Rank::Excluded, format!("held back: {key} (runs {runs}, {reason})")),
        (Absence::Ineligible, _) => (Rank::Excluded, format!("not eligible: {key} (runs {runs}, {reason})")),
        (Absence::Pending | Absence::Waiting, None) => (Rank::Offline, format!("absent: {key} (never seen)")),
        (Absence::Pending | Absence::Waiting, Some(at)) if published_at.is_none_or(|since| at < since) => {
            (Rank::Offline, format!("absent: {key} (runs {runs}, last recorded {at})"))
        }
        (Absence::Waiting, Some(at)) => {
            (Rank::Waiting, format!("waiting: {key} (runs {runs}, and is not offered it yet; last recorded {at})"))
        }
        (Absence::Pending, Some(at)) => (
            Rank::Unfinished,
            format!("not finished: {key} (runs {runs}, and has checked during the rollout; last recorded {at})"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_devices_that_may_have_begun_account_for_an_attempt() {
        let seen = |at| KnownDevice { seen_at_ms: Some(at), ..KnownDevice::default() };
        let (before, during) = (seen(1), seen(9));
        let rows = [(&before, Absence::Pending), (&during, Absence::Waiting), (&during, Absence::Pending)];
        assert_eq!([0, 1, 3].map(|attempts| unconfirmed(attempts, rows.into_iter(), Some(Timestamp::from_millis(5)))), [0, 0, 2]);
    }

    #[test]
    fn devices_that_need_attention_come_before_those_that_wait() {
        let rows =
            [("a", 1, Absence::Waiting), ("b", 9, Absence::Waiting), ("c", 9, Absence::Pending), ("d", 9, Absence::Failed)];
        let rows = rows.map(|(key, at, absence)| {
            (KnownDevice { key: key.to_owned(), seen_at_ms: Some(at), ..KnownDevice::default() }, absence)
        });
        let lines: Vec<_> =
            lines(rows.iter().map(|(device, absence)| (device, "", *absence)), Some(Timestamp::from_millis(5))).collect();
        let heads: Vec<_> = lines.iter().filter_map(|line| line.split(" (").next()).collect();
        assert_eq!(heads, ["failed: d", "not finished: c", "waiting: b", "absent: a"]);
    }
}
