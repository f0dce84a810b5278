//! Describes discarded device reports for `status`, `doctor` and the console.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::{KnownDevice, RolloutProgress};
use tidegate_proto::storage::v1::DiscardedReports;

use crate::diagnosis::Finding;

/// Devices without a credential need attention for this long after their last request.
const RECENT_MS: i64 = 3_600_000;

/// Whether devices were refused recently. They need attention unless [`has_recovered`].
pub fn is_recent_refusal(total: &DiscardedReports, now: Timestamp) -> bool {
    total.unauthenticated + total.unauthenticated_checks > 0 && total.last_at_ms > now.as_millis() - RECENT_MS
}

/// Whether `latest`, the device that `total` names, has been admitted since. That proves nothing about reports, which other
/// software may send.
pub fn has_recovered(total: &DiscardedReports, latest: Option<&KnownDevice>) -> bool {
    total.unauthenticated_checks > 0
        && total.unauthenticated + total.decommissioned == 0
        && latest.is_some_and(|device| device.seen_at_ms > Some(total.last_at_ms))
}

/// The line of `rollout status`; `None` if no report was discarded.
pub fn discards_summary(progress: &RolloutProgress) -> Option<String> {
    events(progress.discarded_unauthenticated, progress.discarded_decommissioned)
}

/// A warning, not a problem: anyone who can reach the device port can cause it.
pub fn of_discards(total: &DiscardedReports, latest: Option<&KnownDevice>) -> Finding {
    let DiscardedReports { product, release, unauthenticated, unauthenticated_checks: checks, last_device, .. } = total;
    let subject = if release.is_empty() { format!("product {product}") } else { format!("release {release}") };
    let ignored = (*checks > 0).then(|| format!("checks without a valid device token, refused or not counted: {checks}"));
    let unproven = (total.unproven > 0).then(|| {
        format!("reports without a valid credential, counted because device identity was only observed: {}", total.unproven)
    });
    let counts: Vec<String> = events(*unauthenticated, total.decommissioned).into_iter().chain(ignored).chain(unproven).collect();
    let at = Timestamp::from_secs(total.last_at_ms / 1_000);
    let advice = if has_recovered(total, latest) {
        "that device has been admitted since; this warning ends after a day without such requests"
    } else if !total.last_cause.is_empty() {
        &total.last_cause
    } else if unauthenticated + checks + total.unproven > 0 {
        &format!(
            "make the devices send their token (agent: --device-token-file; joined agents: `tidegate credential add-issuer --nodes --product {product}`), and upgrade their edges"
        )
    } else {
        "switch the devices off, or set their state to active"
    };
    let device = if last_device.is_empty() { "a forgotten device" } else { last_device };
    Finding::warning("device reports", format!("{subject}: {}; latest from {device} at {at}", counts.join("; ")), advice)
}

fn events(unauthenticated: u64, decommissioned: u64) -> Option<String> {
    let reasons = [(unauthenticated, "without a valid device token"), (decommissioned, "from decommissioned devices")];
    let counts: Vec<String> =
        reasons.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("{count} {why}")).collect();
    (!counts.is_empty()).then(|| format!("discarded reports: {}", counts.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lockout_ends_after_an_hour_or_when_the_refused_check_is_admitted() {
        let checks = DiscardedReports { unauthenticated_checks: 1, last_at_ms: 5_000, ..Default::default() };
        let reports = DiscardedReports { unauthenticated: 1, ..checks.clone() };
        let at = |total, seen_at_ms, now| {
            is_recent_refusal(total, Timestamp::from_secs(now))
                && !has_recovered(total, Some(&KnownDevice { seen_at_ms, ..Default::default() }))
        };
        assert!(at(&checks, None, 3_604) && at(&checks, Some(5_000), 10) && at(&reports, Some(6_000), 10));
        assert!(!at(&checks, None, 3_605) && !at(&checks, Some(6_000), 10));
    }
}
