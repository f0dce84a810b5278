//! What keeps a device from the release that it should get instead of a withdrawn one.

use tidegate_eligibility::Reason;
use tidegate_proto::device::v1::CheckResponse;

/// The refused way back, or else the newest refused release that is not withdrawn, with the reason. `None` unless the decision only
/// says that a release is withdrawn.
pub fn behind_withdrawal(decision: &CheckResponse) -> Option<(&str, Reason)> {
    (Reason::parse(&decision.reason)? == Reason::Withdrawn).then_some(())?;
    ["revert", "candidate"].into_iter().find_map(|name| {
        let steps = decision.trace.iter().filter(|step| step.step == name);
        let mut refusals = steps.filter_map(|step| Some((step.subject.as_str(), Reason::parse(&step.code)?)));
        refusals.find(|(_, reason)| *reason != Reason::Withdrawn && reason.remedy().is_some())
    })
}

#[cfg(test)]
mod tests {
    use tidegate_proto::device::v1::TraceStep;

    use super::*;

    #[test]
    fn the_way_back_comes_before_older_releases() {
        let step = |(step, subject, code): &(&str, &str, &str)| TraceStep {
            step: (*step).to_owned(),
            subject: (*subject).to_owned(),
            code: (*code).to_owned(),
            ..TraceStep::default()
        };
        let steps = [("candidate", "r3", "WITHDRAWN"), ("candidate", "r2", "PAUSED"), ("revert", "r1", "HOLD_BACKOFF")];
        for (reason, length, expected) in [
            ("WITHDRAWN", 3, Some(("r1", Reason::HoldBackoff))),
            ("WITHDRAWN", 2, Some(("r2", Reason::Paused))),
            ("WITHDRAWN", 1, None),
            ("PAUSED", 3, None),
        ] {
            let trace = steps[..length].iter().map(step).collect();
            assert_eq!(
                behind_withdrawal(&CheckResponse { reason: reason.to_owned(), trace, ..CheckResponse::default() }),
                expected
            );
        }
    }
}
