//! Runs `tidegate-check` on this process's snapshots, for every transport.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either};
use tidegate_check::retry_delay;
use tidegate_check::{BorrowedRequest, CheckRequest, CheckResponse, Decided, NoDecision, needs_monitoring};
use tidegate_eligibility::{Request, Stamp};
use tidegate_model::{Catalog, Digest, Span};
use tidegate_platform::{BootTime, Clock, Platform};

use crate::admission::{DeviceToken, Rules};
use crate::jitter::{Draw, Jitter};
use crate::metrics::Metrics;
use crate::problem::Refusal;
use crate::sightings::CheckOutcome;
use crate::source::{PinnedSnapshot, SnapshotSource};

/// At most one refused check in this time is passed on to be counted, so that a flood cannot displace the sightings of real devices.
const REFUSAL_SAMPLE_MS: i64 = 100;

/// A check that is decided, or waits for a fresher snapshot. Waiting is rare and boxed, because the future is moved several
/// times.
pub(crate) type CheckFuture<'a, T> = Either<Ready<Result<T, Refusal>>, BoxFuture<'a, Result<T, Refusal>>>;

/// Decides checks.
pub(crate) struct CheckService {
    source: Box<dyn SnapshotSource>,
    clock: Arc<dyn Clock>,
    started_at: BootTime,
    jitter: Jitter,
    metrics: Metrics,
    /// The last period of [`REFUSAL_SAMPLE_MS`] with a refused check.
    refused_in: AtomicI64,
}

/// The data of `/readyz`, `/v1/snapshot` and `GetSnapshotInfo`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotInfo {
    pub(crate) stamp: Stamp,
    pub(crate) digest: Digest,
    pub(crate) staleness: Option<Duration>,
    pub(crate) max_staleness: Duration,
    pub(crate) is_ready: bool,
}

impl CheckService {
    pub(crate) fn new(source: Box<dyn SnapshotSource>, platform: &Platform, metrics: Metrics) -> Self {
        let clock = Arc::clone(&platform.clock);
        let jitter = Jitter::new(platform.random.as_ref());
        Self { source, started_at: clock.boot(), clock, jitter, metrics, refused_in: AtomicI64::new(0) }
    }

    pub(crate) fn source(&self) -> &dyn SnapshotSource {
        &*self.source
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Decides a check and encodes the response with `write`. On a stale snapshot it waits for one shared probe and decides
    /// again.
    pub(crate) fn check<'a, T: Send + 'a>(
        &'a self,
        request: CheckRequest,
        token: DeviceToken,
        write: impl Fn(&CheckResponse<'_>) -> T + Send + 'a,
    ) -> CheckFuture<'a, T> {
        self.check_with_jitter(request, token, self.draw_jitter(), write)
    }

    pub(crate) fn draw_jitter(&self) -> Draw {
        self.jitter.draw()
    }

    /// As [`Self::check`], with the jitter of the retry delay given.
    pub(crate) fn check_with_jitter<'a, T: Send + 'a>(
        &'a self,
        request: CheckRequest,
        token: DeviceToken,
        jitter: Draw,
        write: impl Fn(&CheckResponse<'_>) -> T + Send + 'a,
    ) -> CheckFuture<'a, T> {
        let first_try = self.with_decision(&request, &token, |catalog, decided, borrowed| {
            let awaits_proof = decided.withheld.is_some() && self.source.pending_proof().is_some();
            match decided.max_staleness.filter(|_| decided.is_stale() || awaits_proof) {
                Some(bound) => Ok(Err(bound)),
                None => self.encode(catalog, decided, (&request, borrowed), &token, jitter, &write).map(Ok),
            }
        });
        let bound = match first_try {
            Ok(Ok(response)) => return Either::Left(ready(Ok(response))),
            Ok(Err(bound)) => bound,
            Err(refusal) => return Either::Left(ready(Err(refusal))),
        };
        Either::Right(Box::pin(async move {
            self.metrics.probes_waited.inc();
            self.source.ensure_fresh(bound).await;
            self.await_first_proof().await;
            self.with_decision(&request, &token, |catalog, decided, borrowed| {
                self.encode(catalog, decided, (&request, borrowed), &token, jitter, &write)
            })
        }))
    }

    /// Decides, and calls `then` while the snapshot is pinned.
    fn with_decision<T>(
        &self,
        request: &CheckRequest,
        token: &DeviceToken,
        then: impl FnOnce(&Catalog, &Decided<'_>, &Request<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let borrowed = BorrowedRequest::from(request);
        let borrowed = borrowed.as_request();
        let guard = self.source.current().ok_or_else(|| self.not_ready())?;
        let now = self.source.decision_now();
        if let Err(cause) = Rules::of(&*guard, now).admit_request(borrowed.product, borrowed.device, token) {
            let period = now.as_millis() / REFUSAL_SAMPLE_MS;
            if self.refused_in.swap(period, Ordering::Relaxed) != period {
                self.source.record_sighting(guard.snapshot().catalog(), (&borrowed, None), CheckOutcome::Waiting, token, now);
            }
            return Err(cause.into());
        }
        then(guard.snapshot().catalog(), &tidegate_check::decide(&*guard, &borrowed, now, request.explain), &borrowed)
    }

    fn encode<T>(
        &self,
        catalog: &Catalog,
        decided: &Decided<'_>,
        (request, borrowed): (&CheckRequest, &Request<'_>),
        token: &DeviceToken,
        jitter: Draw,
        write: impl FnOnce(&CheckResponse<'_>) -> T,
    ) -> Result<T, Refusal> {
        // Without any proof of freshness, the outage is as old as this process.
        let unproven = decided.staleness.is_none().then(|| retry_delay(self.elapsed_since(self.started_at)));
        let retry_after_s = |after: Span| jitter.retry_after_s(unproven.unwrap_or(after).as_millis());
        let response = decided.response(self.source.node(), request.nonce.as_deref(), retry_after_s);
        let response = response.map_err(|error| match error {
            NoDecision::InvalidRequest => Refusal::malformed("a field of the request is over its limit"),
            NoDecision::UnknownProduct => Refusal::UnknownProduct,
            NoDecision::NotReady => self.not_ready(),
        })?;
        let written = write(&response);
        let outcome =
            CheckOutcome::of(response.reason, response.target_release.filter(|_| response.eligible), decided.queued_in());
        self.source.record_sighting(catalog, (borrowed, None), outcome, token, decided.now);
        Ok(written)
    }

    /// Pins a snapshot for protocols that need several decisions per response. If it is stale, waits for one shared probe; if it
    /// stays stale, all decisions are negative. Also returns the start time, for the latency metric.
    pub(crate) async fn pin_snapshot(&self) -> Result<(PinnedSnapshot<'_>, BootTime), Refusal> {
        let started = self.clock.boot();
        self.await_first_proof().await;
        let bound = self.source.max_staleness();
        match self.source.current() {
            None => return Err(self.not_ready()),
            Some(guard) if guard.staleness().is_some_and(|age| age <= bound) => return Ok((guard, started)),
            Some(_) => self.metrics.probes_waited.inc(),
        };
        self.source.ensure_fresh(bound).await;
        let guard = self.source.current().ok_or_else(|| self.not_ready())?;
        Ok((guard, started))
    }

    /// Waits for a [pending proof](SnapshotSource::pending_proof), if it can change any decision.
    async fn await_first_proof(&self) {
        let Some(proof) = self.source.pending_proof() else { return };
        let is_needed = self.source.current().is_some_and(|guard| {
            let catalog = guard.snapshot().catalog();
            guard.staleness().is_some() && catalog.releases().values().any(|stored| needs_monitoring(catalog, &stored.body))
        });
        if is_needed {
            // Boxed to keep the futures of all other requests small.
            Box::pin(proof.settled()).await;
        }
    }

    pub(crate) fn elapsed_since(&self, started: BootTime) -> Duration {
        self.clock.boot().since(started)
    }

    /// Seconds until a device checks again, with jitter.
    pub(crate) fn retry_after_s(&self, interval: Span) -> u64 {
        self.draw_jitter().retry_after_s(interval.as_millis())
    }

    pub(crate) fn not_ready(&self) -> Refusal {
        Refusal::NotReady { why: self.source.unready_reason(), retry_after_s: self.retry_soon_s() }
    }

    /// The retry delay after a transient error. It grows while this process cannot prove that its snapshot is fresh.
    pub(crate) fn retry_soon_s(&self) -> u64 {
        let staleness = self.source.current().and_then(|guard| guard.staleness());
        self.retry_after_s(retry_delay(staleness.unwrap_or_else(|| self.elapsed_since(self.started_at))))
    }

    /// The state of the snapshot now; `None` before there is one.
    pub(crate) fn snapshot_info(&self) -> Option<SnapshotInfo> {
        let guard = self.source.current()?;
        let max_staleness = self.source.max_staleness();
        let staleness = guard.staleness();
        Some(SnapshotInfo {
            stamp: guard.snapshot().stamp(),
            digest: guard.snapshot().digest(),
            staleness,
            max_staleness,
            is_ready: self.source.is_ready() && staleness.is_some_and(|age| age <= max_staleness),
        })
    }
}
