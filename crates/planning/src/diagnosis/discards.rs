//! Describes discarded device reports for `rollout status` and `doctor`.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::RolloutProgress;
use tidegate_proto::storage::v1::DiscardedReports;

use crate::diagnosis::Finding;

/// The line of `rollout status`; `None` if no report was discarded.
pub fn discards_summary(progress: &RolloutProgress) -> Option<String> {
    events(progress.discarded_unauthenticated, progress.discarded_decommissioned)
}

/// A warning, not a problem: anyone who can reach the device port can cause it.
pub fn of_discards(total: &DiscardedReports) -> Finding {
    let DiscardedReports { product, release, unauthenticated, unauthenticated_checks: checks, last_device, .. } = total;
    let subject = if release.is_empty() { format!("product {product}") } else { format!("release {release}") };
    let ignored = (*checks > 0).then(|| format!("checks without a valid device token, refused or not counted: {checks}"));
    let unproven = (total.unproven > 0).then(|| {
        format!("reports without a valid credential, counted while device identity is only observed: {}", total.unproven)
    });
    let counts: Vec<String> = events(*unauthenticated, total.decommissioned).into_iter().chain(ignored).chain(unproven).collect();
    let at = Timestamp::from_secs(total.last_at_ms / 1_000);
    let advice = if !total.last_cause.is_empty() {
        &total.last_cause
    } else if unauthenticated + checks + total.unproven > 0 {
        &format!(
            "make the devices send their token (agent: --device-token-file; joined agents: `tidegate credential add-issuer --nodes --product {product}`), and upgrade their edges"
        )
    } else {
        "switch the devices off, or set their state to active"
    };
    Finding::warning("device reports", format!("{subject}: {}; latest from {last_device} at {at}", counts.join("; ")), advice)
}

fn events(unauthenticated: u64, decommissioned: u64) -> Option<String> {
    let reasons = [(unauthenticated, "without a valid device token"), (decommissioned, "from decommissioned devices")];
    let counts: Vec<String> =
        reasons.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("{count} {why}")).collect();
    (!counts.is_empty()).then(|| format!("discarded reports: {}", counts.join(", ")))
}
