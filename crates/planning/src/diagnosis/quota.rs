//! Products whose fleet state is near its quota.

use tidegate_proto::admin::v1::{ProductUsage, Shedding};

use super::Finding;
use crate::size::Size;

/// Warn from this share of the quota, before anything is shed.
const WARNING_PERCENT: u64 = 70;

/// A finding if the product is near its quota. It suggests a quota of at least twice the usage.
pub fn of_quota(usage: &ProductUsage) -> Option<Finding> {
    let (product, percent) = (&usage.product, used_percent(usage));
    let quota = Size(usage.limits.unwrap_or_default().quota_bytes);
    let found = format!("product {product} uses {percent}% of its quota of {quota}");
    let larger = Size(usage.bytes.saturating_mul(2).checked_next_power_of_two().unwrap_or(u64::MAX)).to_string().replace(' ', "");
    let advice =
        format!("tidegate fleet limits --product {product} --quota {larger}, or free space: tidegate explain fleet-quota");
    let about = "fleet state";
    Some(match usage.shedding() {
        Shedding::Nothing | Shedding::Unspecified if percent < WARNING_PERCENT => return None,
        Shedding::Nothing | Shedding::Unspecified => Finding::warning(about, found, advice),
        Shedding::Heartbeats => Finding::warning(about, format!("{found}: heartbeats are refused"), advice),
        Shedding::Reports => Finding::problem(
            about,
            format!("{found}: new devices and most reports are refused, and gated rollouts are frozen"),
            advice,
        ),
        Shedding::Failures => {
            Finding::problem(about, format!("{found}: all reports are refused, and gated rollouts are frozen"), advice)
        }
    })
}

/// The share of its quota that a product uses, rounded down. It can exceed 100.
pub fn used_percent(usage: &ProductUsage) -> u64 {
    usage.bytes.saturating_mul(100).checked_div(usage.limits.unwrap_or_default().quota_bytes).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use tidegate_proto::admin::v1::FleetLimits;

    use super::*;
    use crate::diagnosis::Severity;

    fn finding(mib: u64, shedding: Shedding) -> Option<Finding> {
        let limits = Some(FleetLimits { quota_bytes: 100 << 20, ..FleetLimits::default() });
        of_quota(&ProductUsage {
            product: "app".to_owned(),
            bytes: mib << 20,
            limits,
            shedding: shedding.into(),
            ..Default::default()
        })
    }

    #[test]
    fn a_filling_quota_is_a_warning_until_reports_are_shed() {
        let severity = |mib, shedding| finding(mib, shedding).map(|finding| finding.severity);
        assert_eq!(severity(69, Shedding::Nothing), None);
        assert_eq!([severity(70, Shedding::Nothing), severity(80, Shedding::Heartbeats)], [Some(Severity::Warning); 2]);
        assert_eq!([severity(90, Shedding::Reports), severity(100, Shedding::Failures)], [Some(Severity::Problem); 2]);
    }

    #[test]
    fn the_advice_is_a_command_that_ends_the_shedding() {
        let advice = finding(300, Shedding::Failures).map(|finding| finding.advice).unwrap_or_default();
        assert!(advice.starts_with("tidegate fleet limits --product app --quota 1GiB,"), "{advice}");
    }
}
