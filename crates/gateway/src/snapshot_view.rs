//! One snapshot as a protocol adapter sees it: the catalog for lookups, and decisions from `tidegate-check`.

use std::cell::Cell;

use tidegate_check::{BorrowedRequest, CheckRequest, Feed, Offer, Query, Reason, Verdict, named_urls, path_segment};
use tidegate_dialects::question;
use tidegate_eligibility::{Stamp, hardware_of};
use tidegate_model::updater::Abilities;
use tidegate_model::{Artifact, Catalog, Cohort, Timestamp, Updater, hardware};
use tidegate_platform::BootTime;

use crate::admission::{Rules, Unproven};
use crate::check_counters::Transport;
use crate::check_service::CheckService;
use crate::request_origin::RequestOrigin;
use crate::sightings::CheckOutcome;
use crate::source::PinnedSnapshot;

/// A snapshot that is held for one request. Adapters cannot reach the snapshot itself, so they cannot skip the stop list or the
/// staleness bound.
pub(crate) struct SnapshotView<'a> {
    checks: &'a CheckService,
    guard: PinnedSnapshot<'a>,
    origin: RequestOrigin<'a>,
    now: Timestamp,
    started: BootTime,
    /// `Ok` once any product has admitted the request.
    admission: Cell<Option<Result<(), Unproven>>>,
}

impl<'a> SnapshotView<'a> {
    pub(crate) fn new(checks: &'a CheckService, guard: PinnedSnapshot<'a>, origin: RequestOrigin<'a>, started: BootTime) -> Self {
        Self { checks, guard, origin, now: checks.source().decision_now(), started, admission: Cell::new(None) }
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        self.guard.snapshot().catalog()
    }

    pub(crate) fn rules(&self) -> Rules<'_> {
        Rules::of(&*self.guard, self.now)
    }

    /// Fails if every product that the request asked about has refused it. The response must then be dropped.
    pub(crate) fn admission(&self) -> Result<(), Unproven> {
        self.admission.get().unwrap_or(Ok(()))
    }

    /// Whether the request may learn anything about this product.
    pub(crate) fn admits(&self, product: &str, device: Option<&str>) -> bool {
        let verdict = self.rules().admit_request(product, device, &self.origin.device_token());
        self.admission.update(|earlier| Some(earlier.unwrap_or(verdict).or(verdict)));
        verdict.is_ok()
    }

    pub(crate) fn stamp(&self) -> Stamp {
        self.guard.snapshot().stamp()
    }

    /// Decides a device's update check, and records it.
    pub(crate) fn check(&self, updater: Updater, request: &CheckRequest) -> Verdict<'_> {
        let verdict = self.ask(updater, request, updater.abilities());
        self.record(updater, request, &verdict);
        verdict
    }

    /// Decides the question of a protocol, without side effects.
    pub(crate) fn ask(&self, updater: Updater, request: &CheckRequest, abilities: Abilities) -> Verdict<'_> {
        let mut verdict = question::ask(updater, request, |request, query| {
            let verdict = self.decide(request, query, abilities);
            let reason = verdict.reason;
            (verdict, reason)
        });
        if let Some(reason) = verdict.offer.as_ref().and_then(|offer| question::obstacle(updater, offer.artifacts())) {
            (verdict.offer, verdict.reason) = (None, reason);
        }
        verdict
    }

    /// The files that fit a device, with their URLs.
    pub(crate) fn files_for(&self, request: &CheckRequest, files: &[Artifact]) -> Vec<Artifact> {
        let request = BorrowedRequest::from(request);
        let fitting = hardware::one_package(hardware_of(self.guard.snapshot(), &request.as_request()).select(files), || false);
        named_urls(&fitting, || self.origin.base_url()).into_owned()
    }

    /// Decides without side effects.
    pub(crate) fn decide(&self, request: &CheckRequest, query: Query<'_>, abilities: Abilities) -> Verdict<'_> {
        let request = BorrowedRequest::from(request);
        let mut verdict = tidegate_check::decide_query(&*self.guard, &request.as_request(), query, abilities, self.now);
        if !self.admits(request.as_request().product, request.as_request().device) {
            return Verdict { offer: None, download: None, reason: Reason::UnknownDevice, queued_in: None, ..verdict };
        }
        if let Some(download) = &mut verdict.download {
            download.artifacts = named_urls(&download.artifacts, || self.origin.base_url()).into_owned().into();
        }
        Verdict { offer: verdict.offer.map(|offer| offer.with_base_url(|| self.origin.base_url())), ..verdict }
    }

    /// For clients that send no header with a download: puts their token into the URLs, if the product's files need one.
    pub(crate) fn with_token<'o>(&self, product: &str, offer: Offer<'o>) -> Offer<'o> {
        if self.rules().is_public(product) {
            return offer;
        }
        offer.with_query(&self.origin.base_url(), &format!("device_token={}", path_segment(self.origin.device_token().secret())))
    }

    /// Records the device as seen, and counts the check in the metrics.
    pub(crate) fn record(&self, updater: Updater, request: &CheckRequest, verdict: &Verdict<'_>) {
        let outcome = CheckOutcome::of(verdict.reason, verdict.offer.as_ref().and_then(Offer::release), verdict.queued_in);
        let (request, token) = (BorrowedRequest::from(request), self.origin.device_token());
        self.checks.source().record_sighting(self.catalog(), (&request.as_request(), Some(updater)), outcome, &token, self.now);
        self.checks.metrics().checks.decided(Transport::Http, verdict.reason, self.checks.elapsed_since(self.started));
    }

    /// Decides what a cohort offers to a reader that identifies no device.
    pub(crate) fn feed<'v>(&'v self, cohort: &'v Cohort) -> Feed<'v> {
        self.admits(cohort.product.as_str(), None);
        Feed::decide(&*self.guard, cohort, self.now)
    }
}
