//! The check that a device sends next, if nothing has changed on it.

use tidegate_eligibility::{Reason, Request, Snapshot, decide};
use tidegate_model::{Catalog, Timestamp, version_of};

use crate::facts::{SERVER_ATTRIBUTES, VERSION_ATTRIBUTE};
use crate::known::Known;
use crate::{Report, Seen};

/// A device's last recorded check. If it has reported a success since, the check names that release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastCheck {
    /// What it says about its software.
    pub report: Report,
    /// The attributes that it has reported, without those of its record.
    pub attributes: Vec<(String, String)>,
    /// The tags that it has reported.
    pub tags: Vec<String>,
}

impl LastCheck {
    /// Empty for a device that was never seen.
    pub fn of(catalog: &Catalog, known: &Known<'_>) -> Self {
        let Some(seen) = known.seen else { return Self::default() };
        let reported =
            seen.facts.attributes().filter(|(name, _)| *name != VERSION_ATTRIBUTE && !SERVER_ATTRIBUTES.contains(name));
        Self {
            report: report(catalog, seen),
            attributes: reported.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            tags: seen.facts.tags().map(str::to_owned).collect(),
        }
    }

    /// The reason code of its decision, whatever the device's protocol can express.
    pub fn reason(&self, snapshot: &Snapshot, (product, device): (&str, &str), now: Timestamp) -> Reason {
        let Report { release, bundle, version, security_epoch, group, .. } = &self.report;
        let request = Request {
            product,
            device: Some(device),
            release: Some(release),
            bundle: Some(bundle),
            version: Some(version),
            attributes: &Vec::from_iter(self.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()))),
            tags: &Vec::from_iter(self.tags.iter().map(String::as_str)),
            security_epoch: *security_epoch,
            group: *group,
            ..Request::default()
        };
        decide(snapshot, &request, now).reason
    }
}

fn report(catalog: &Catalog, seen: &Seen) -> Report {
    let stored = seen.report.as_deref();
    if let Some(report) = stored.filter(|report| !seen.is_report_outdated || report.name().is_none()) {
        return report.clone();
    }
    let runs = seen.runs.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
    let version = runs.map_or_else(|| seen.facts.attribute(VERSION_ATTRIBUTE), |it| Some(version_of(catalog, it)?.as_str()));
    Report {
        release: runs.map(|it| it.id.to_string()).unwrap_or_default(),
        // After a move to another cohort, only the bundle and the version locate the device.
        bundle: runs.map(|it| it.bundle.to_string()).unwrap_or_default(),
        version: version.unwrap_or_default().to_owned(),
        ..stored.cloned().unwrap_or_default()
    }
}
