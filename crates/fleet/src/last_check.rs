//! The check that a device sends next, if nothing has changed on it.

use std::borrow::Cow;

use tidegate_eligibility::{Reason, Request, Snapshot, decide};
use tidegate_model::{Catalog, ProductId, Timestamp, version_of};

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
        Self {
            report: report(catalog, seen).into_owned(),
            attributes: attributes(seen).map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            tags: seen.facts.tags().map(str::to_owned).collect(),
        }
    }

    /// Passes the check to `decide`, without copying it.
    pub fn replay<T>(catalog: &Catalog, product: &ProductId, known: &Known<'_>, decide: impl FnOnce(Request<'_>) -> T) -> T {
        let report = known.seen.map(|seen| report(catalog, seen)).unwrap_or_default();
        let Report { release, bundle, version, security_epoch, group, .. } = &*report;
        decide(Request {
            product: product.as_str(),
            device: Some(known.key.as_str()),
            release: Some(release),
            bundle: Some(bundle),
            version: Some(version),
            attributes: &Vec::from_iter(known.seen.into_iter().flat_map(attributes)),
            tags: &Vec::from_iter(known.seen.into_iter().flat_map(|seen| seen.facts.tags())),
            security_epoch: *security_epoch,
            group: *group,
            ..Request::default()
        })
    }

    /// The reason code of its decision, whatever the device's protocol can express.
    pub fn reason(snapshot: &Snapshot, product: &ProductId, known: &Known<'_>, now: Timestamp) -> Reason {
        Self::replay(snapshot.catalog(), product, known, |request| decide(snapshot, &request, now).reason)
    }
}

fn attributes(seen: &Seen) -> impl Iterator<Item = (&str, &str)> {
    seen.facts.attributes().filter(|(name, _)| *name != VERSION_ATTRIBUTE && !SERVER_ATTRIBUTES.contains(name))
}

fn report<'s>(catalog: &Catalog, seen: &'s Seen) -> Cow<'s, Report> {
    let stored = seen.report.as_deref();
    if let Some(report) = stored.filter(|report| !seen.is_report_outdated || report.name().is_none()) {
        return Cow::Borrowed(report);
    }
    let runs = seen.runs.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
    let version = runs.map_or_else(|| seen.facts.attribute(VERSION_ATTRIBUTE), |it| Some(version_of(catalog, it)?.as_str()));
    Cow::Owned(Report {
        release: runs.map(|it| it.id.to_string()).unwrap_or_default(),
        // After a move to another cohort, only the bundle and the version locate the device.
        bundle: runs.map(|it| it.bundle.to_string()).unwrap_or_default(),
        version: version.unwrap_or_default().to_owned(),
        ..stored.cloned().unwrap_or_default()
    })
}
