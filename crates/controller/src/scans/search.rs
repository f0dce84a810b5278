//! Finds, counts and sorts devices.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::known::Known;
use tidegate_fleet::known_devices::{DeviceFilter, KnownDevice, to_known_device};
use tidegate_model::{CohortId, DeviceKey, ProductId, ReleaseId, Timestamp, named_enum};

use super::status::Exceptions;
use super::{Cursor, DeviceStatus, Inputs, Scan};
use crate::limits::SEARCH_HITS_MAX;

/// Conditions that a device must all match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// Its product.
    pub product: Option<ProductId>,
    /// Part of its key, of an attribute value or of a tag, in any ASCII case.
    pub text: String,
    /// Attributes, tags and the installed release.
    pub filter: DeviceFilter,
    /// The version or the id of the installed release.
    pub version: Option<String>,
    /// Its status.
    pub status: Option<DeviceStatus>,
    /// Part of the code of the failure that it has not recovered from, which may be that of a download.
    pub error: Option<String>,
    /// A release whose last installation failed on it, whatever it has installed since. `error` then refers to that failure.
    pub failed_on: Option<ReleaseId>,
}

impl Query {
    /// Whether all devices of its products match.
    #[must_use]
    pub fn is_unconditional(&self) -> bool {
        *self == Self { product: self.product.clone(), ..Self::default() }
    }

    /// Whether only failed devices can match.
    #[must_use]
    pub fn is_for_failures(&self) -> bool {
        self.error.is_some() || self.failed_on.is_some() || self.status == Some(DeviceStatus::Failed)
    }
}

named_enum! {
    /// The order of a search.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[allow(missing_docs, reason = "each variant is the column of its name")]
    pub enum SortBy {
        Key = "key",
        Status = "status",
        Release = "release",
        Seen = "seen",
    }
}

/// A matching device.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hit {
    /// Its key.
    pub key: DeviceKey,
    /// Its product.
    pub product: ProductId,
    /// Its status.
    pub status: DeviceStatus,
    /// The code of its last failure, if it has failed and the code is known.
    pub error: String,
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The first [`SEARCH_HITS_MAX`] matches.
    pub hits: Vec<Hit>,
    /// The number of all matches.
    pub by_status: BTreeMap<DeviceStatus, u64>,
}

/// Visits the devices that match a query.
pub struct Matcher {
    query: Query,
    cursor: Cursor,
    errors: BTreeMap<(ProductId, DeviceKey), String>,
    exceptions: Option<Exceptions>,
}

impl Matcher {
    /// `errors` has the codes of [`UncodedFailures`](super::UncodedFailures).
    #[must_use]
    pub fn new(query: Query, products: Vec<ProductId>, errors: BTreeMap<(ProductId, DeviceKey), String>) -> Self {
        let cursor = if query.is_for_failures() { Cursor::of_failures(products) } else { Cursor::new(products) };
        Self { query, cursor, errors, exceptions: None }
    }

    /// Visits the next matches, like [`Scan::step`].
    pub fn next_matches(&mut self, inputs: Inputs<'_>, mut visit: impl FnMut(Hit, KnownDevice)) -> Option<u64> {
        self.advance(inputs, |hit, known, cohort| visit(hit, to_known_device(known, cohort)))
    }

    fn advance(&mut self, inputs: Inputs<'_>, mut visit: impl FnMut(Hit, &Known<'_>, Option<&CohortId>)) -> Option<u64> {
        let Self { query, cursor, errors, exceptions } = self;
        let runs = |known: &Known<'_>, wanted: &str| {
            let version = |id: &ReleaseId| Some(inputs.catalog.releases().get(id)?.body.version.as_ref()?.as_str());
            known.seen.and_then(|seen| seen.runs.as_ref()).is_some_and(|id| id.as_str() == wanted || version(id) == Some(wanted))
                || known.unreleased_version() == Some(wanted)
        };
        cursor.advance(inputs, &query.filter, |product, known, cohort| {
            if !mentions(known, &query.text) || query.version.as_ref().is_some_and(|wanted| !runs(known, wanted)) {
                return;
            }
            let failure_at = |release: &ReleaseId| {
                let counts =
                    |it: &Attempt| it.healthy_since().is_none() && (query.error.is_some() || !it.has_only_failed_to_download());
                inputs.fleet_state.failed_attempts.get(&(release.clone(), known.key.clone()))?;
                inputs.fleet_state.attempt(release, known.key).filter(|attempt| counts(attempt))
            };
            let wanted = query.failed_on.as_ref().map(failure_at);
            if matches!(wanted, Some(None)) {
                return;
            }
            exceptions.take_if(|own| own.product != product.id);
            let exceptions = exceptions.get_or_insert_with(|| Exceptions::of(inputs, &product.id));
            let status = exceptions.status(inputs, product, known);
            let name = (product.id.clone(), known.key.clone());
            let failure = wanted.unwrap_or_else(|| exceptions.unresolved(inputs.fleet_state, known));
            let code =
                |failure: &Attempt| failure.error_code.as_deref().map(str::to_owned).or_else(|| errors.get(&name).cloned());
            let error = failure.as_deref().and_then(code).unwrap_or_default();
            if query.status.is_none_or(|wanted| wanted == status)
                && query.error.as_ref().is_none_or(|part| contains(&error, part))
            {
                visit(Hit { product: name.0, key: name.1, status, error }, known, cohort);
            }
        })
    }
}

fn mentions(known: &Known<'_>, part: &str) -> bool {
    let recorded = known.record.into_iter().flat_map(|record| record.attributes().map(|(_, value)| value).chain(record.tags()));
    let reported =
        known.seen.into_iter().flat_map(|seen| seen.facts.attributes().map(|(_, value)| value).chain(seen.facts.tags()));
    contains(known.key.as_str(), part) || recorded.chain(reported).any(|text| contains(text, part))
}

fn contains(text: &str, part: &str) -> bool {
    part.is_empty() || text.as_bytes().windows(part.len()).any(|window| window.eq_ignore_ascii_case(part.as_bytes()))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Key,
    Status(DeviceStatus),
    Release(Option<ReleaseId>),
    Seen(Option<Timestamp>),
}

/// Counts all matches, and keeps the first ones in an order.
pub struct Search {
    matcher: Matcher,
    sort: SortBy,
    is_descending: bool,
    first: BTreeSet<(Rank, Hit)>,
    by_status: BTreeMap<DeviceStatus, u64>,
}

impl Search {
    /// A search that has read nothing yet.
    #[must_use]
    pub fn new(matcher: Matcher, sort: SortBy, is_descending: bool) -> Self {
        Self { matcher, sort, is_descending, first: BTreeSet::new(), by_status: BTreeMap::new() }
    }
}

impl Scan for Search {
    type Output = Found;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        self.matcher.advance(inputs, |hit, known, _| {
            *self.by_status.entry(hit.status).or_default() += 1;
            let rank = match self.sort {
                SortBy::Key => Rank::Key,
                SortBy::Status => Rank::Status(hit.status),
                SortBy::Release => Rank::Release(known.seen.and_then(|seen| seen.runs.clone())),
                SortBy::Seen => Rank::Seen(known.seen.map(|seen| seen.at)),
            };
            let row = (rank, hit);
            if self.first.len() == SEARCH_HITS_MAX {
                match self.is_descending {
                    true if self.first.first() < Some(&row) => self.first.pop_first(),
                    false if self.first.last() > Some(&row) => self.first.pop_last(),
                    true | false => return,
                };
            }
            self.first.insert(row);
        })
    }

    fn output(&self) -> Found {
        let mut hits: Vec<Hit> = self.first.iter().map(|(_, hit)| hit.clone()).collect();
        if self.is_descending {
            hits.reverse();
        }
        Found { hits, by_status: self.by_status.clone() }
    }
}
