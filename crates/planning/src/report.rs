//! The fleet report as records, for a CSV file or a table.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1::{FailureCount, FailureMeasure, FleetShare, GetFleetReportRequest, GetFleetReportResponse};

tidegate_model::named_enum! {
    /// One table of the report.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Part {
        /// The devices of each group, by their version or another attribute.
        Shares = "shares",
        /// The devices of each release, whenever their number has changed.
        Adoption = "adoption",
        /// The failed devices and crashes of each release, and the reports of each code.
        Failures = "failures",
    }
}

/// The percentage of its group, with one decimal. It is never rounded to none or all.
pub fn percent(share: &FleetShare) -> String {
    let tenths = (share.devices * 1_000 + share.group_devices / 2) / share.group_devices.max(1);
    let tenths = if share.devices < share.group_devices { tenths.clamp(1, 999) } else { tenths };
    format!("{}.{}", tenths / 10, tenths % 10)
}

/// What a row of the failures counts.
pub fn measure(row: &FailureCount) -> &'static str {
    match row.measure() {
        FailureMeasure::FailedDevices => "failed_devices",
        FailureMeasure::FailedDownloads => "failed_downloads",
        FailureMeasure::Crashes => "crashes",
        FailureMeasure::Reports | FailureMeasure::Unspecified => "reports",
    }
}

/// The names of the columns, and then the rows.
pub fn records(request: &GetFleetReportRequest, counted: &GetFleetReportResponse, part: Part) -> Vec<Vec<String>> {
    let (names, rows): (Vec<&str>, Vec<Vec<String>>) = match part {
        Part::Shares => {
            let own = request.of.as_deref().map_or(vec!["version", "release"], |name| vec![name]);
            let row = |share: &FleetShare| {
                let values = [&share.value, &share.release].into_iter().take(own.len());
                share.group.iter().chain(values).cloned().chain([share.devices.to_string(), percent(share)]).collect()
            };
            let rows = counted.shares.iter().map(row).collect();
            (request.by.iter().map(String::as_str).chain(own).chain(["devices", "percent"]).collect(), rows)
        }
        Part::Adoption => {
            let rows = counted
                .past
                .iter()
                .map(|it| vec![it.release.clone(), Timestamp::from_millis(it.at_ms).to_string(), it.devices.to_string()]);
            (vec!["release", "at", "devices"], rows.collect())
        }
        Part::Failures => {
            let rows = counted
                .failures
                .iter()
                .map(|it| vec![it.release.clone(), measure(it).to_owned(), it.code.clone(), it.count.to_string()]);
            (vec!["release", "measure", "code", "count"], rows.collect())
        }
    };
    std::iter::once(names.into_iter().map(str::to_owned).collect()).chain(rows).collect()
}
