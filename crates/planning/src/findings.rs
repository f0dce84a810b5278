//! The columns in which the CLI and the console show the findings of a gate.

use tidegate_proto::admin::v1::GateFinding;

/// The devices that a finding is about, such as `domain eu, model corgi`.
pub fn scope(GateFinding { domain, slice, .. }: &GateFinding) -> String {
    let parts = Vec::from_iter(domain.iter().map(|domain| format!("domain {domain}")).chain(slice.clone()));
    if parts.is_empty() { "all".to_owned() } else { parts.join(", ") }
}

/// Its count, such as `3 of 40`; empty if the test counts no devices.
pub fn count(finding: &GateFinding) -> String {
    finding.counted.zip(finding.devices).map(|(counted, devices)| format!("{counted} of {devices}")).unwrap_or_default()
}
