//! Derives from the catalog how long an unchanged check can be suppressed.
//!
//! Such a check matters for two reasons. It refreshes the time at which the device was last seen. And during a rollout it can prove a
//! device, or imply a success or a rollback, because of events and checks that went to other nodes and edges.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_eligibility::{Request, Snapshot};
use tidegate_model::presence::Tracking;
use tidegate_model::{
    Catalog, Product, ProductId, Release, Span, cadence, continuous, stage_of, version_of, waitlist, withdrawal,
};

use crate::limits::{SIGHTING_REFRESH_MAX, SIGHTING_REPEAT_SHORT, SIGHTING_REPEATS_PER_REFRESH};

/// The age at which the event log records an unchanged sighting again.
#[must_use]
pub fn refresh_interval(product: &Product) -> Span {
    Span::from_millis(product.active_window.as_millis() / 4).min(SIGHTING_REFRESH_MAX)
}

/// An index of one catalog, so that a check needs no scan of its releases.
#[derive(Default)]
pub(crate) struct SightingIntervals {
    /// Epoch and config version of the catalog.
    source: (u64, u64),
    products: BTreeMap<ProductId, ProductIntervals>,
}

struct ProductIntervals {
    /// For software that no release has.
    default: Suppression,
    /// By the hash of a [`Name`].
    software: BTreeMap<u64, Suppression>,
}

/// How unchanged checks with some software are suppressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suppression {
    /// For how long.
    pub(crate) interval: Span,
    /// For how long at most if they have metrics, which a gate compares after completion too.
    pub(crate) with_metrics: Option<Span>,
    /// For how long at most if an update is withheld. The device may be installing a completed release, whose gate needs signs of life.
    pub(crate) if_waiting: Option<Span>,
    /// Changes when the same check may be recorded differently: in a new epoch or product, after a rollback, or with another release of that name.
    pub(crate) context: u64,
    /// How often the product tells its devices to check.
    pub(crate) advised: Span,
}

/// The ways in which a check names its software.
#[derive(Hash)]
enum Name<'a> {
    Release(&'a str),
    Bundle(&'a str),
    Version(&'a str),
}

impl SightingIntervals {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let (catalog, source) = (snapshot.catalog(), source(snapshot));
        let (mut products, tracking) = (BTreeMap::new(), Tracking::by_product(catalog));
        for stored in catalog.products().values() {
            let interval = Span::from_millis(refresh_interval(&stored.body).as_millis() / SIGHTING_REPEATS_PER_REFRESH);
            let interval =
                tracking.get(&stored.body.id).map_or(interval, |it| interval.min(it.interval).min(SIGHTING_REPEAT_SHORT));
            let advised = stored.body.check_interval().unwrap_or(POLL_INTERVAL_DEFAULT);
            let context = hash((source.0, stored.created));
            let default = Suppression { interval, advised, with_metrics: None, if_waiting: None, context };
            products.insert(stored.body.id.clone(), ProductIntervals { default, software: BTreeMap::new() });
        }
        let releases = || catalog.releases().values().map(|stored| &stored.body);
        // The software of a device does not tell its cohort, and may have no release at all.
        for release in releases().filter(|it| waitlist::is_watched(catalog, it)) {
            let control = catalog.policies().get(&release.id).and_then(|it| cadence::control_interval(release, &it.body));
            let Some(ProductIntervals { default, .. }) = products.get_mut(&release.product) else { continue };
            default.interval = control.into_iter().fold(default.interval.min(SIGHTING_REPEAT_SHORT), Span::min);
        }
        for release in releases().filter(|it| continuous::is_on(catalog, it)) {
            let Some(ProductIntervals { default, .. }) = products.get_mut(&release.product) else { continue };
            default.if_waiting = default.if_waiting.into_iter().chain(install_interval(catalog, release)).min();
        }
        // Only a check after a rollback began shows that a device is back, whatever it runs.
        for (release, since) in releases().filter_map(|it| Some((it, withdrawal::rollback_since(&it.rollout)?))) {
            let Some(ProductIntervals { default, .. }) = products.get_mut(&release.product) else { continue };
            default.context = hash((default.context, since.as_millis()));
        }
        for release in releases() {
            let Some(product) = products.get_mut(&release.product) else { continue };
            let version = version_of(catalog, release).map(|version| Name::Version(version.as_str()));
            let contact = withdrawal::contact_interval(catalog, release).into_iter().chain(soak_interval(catalog, release)).min();
            let is_gated = continuous::is_on(catalog, release);
            let with_metrics = tidegate_model::metrics::soak(catalog, release).filter(|_| is_gated);
            for name in [Name::Release(release.id.as_str()), Name::Bundle(release.bundle.as_str())].into_iter().chain(version) {
                let suppression = product.software.entry(hash(name)).or_insert(product.default);
                suppression.context = hash((suppression.context, release.id.as_str(), release.linked));
                suppression.interval = contact.map_or(suppression.interval, |contact| contact.min(suppression.interval));
                suppression.with_metrics = suppression.with_metrics.into_iter().chain(with_metrics).min();
                suppression.if_waiting = suppression.if_waiting.filter(|_| !is_gated);
            }
        }
        Self { source, products }
    }

    pub(crate) fn is_of(&self, snapshot: &Snapshot) -> bool {
        self.source == source(snapshot)
    }

    /// Names take precedence as in the evidence: a known release, then a bundle, then a version.
    pub(crate) fn suppression(&self, request: &Request<'_>) -> Suppression {
        let Some(product) = self.products.get(request.product) else {
            return Suppression {
                interval: SIGHTING_REPEAT_SHORT,
                with_metrics: None,
                if_waiting: None,
                context: 0,
                advised: POLL_INTERVAL_DEFAULT,
            };
        };
        let find = |name: Option<Name<'_>>| product.software.get(&hash(name?)).copied();
        let other = request.bundle.filter(|bundle| !bundle.is_empty()).map(Name::Bundle).or(request.version.map(Name::Version));
        find(request.release.map(Name::Release)).or_else(|| find(other)).unwrap_or(product.default)
    }
}

/// Under a sequential test, a check after the soak proves its device.
fn soak_interval(catalog: &Catalog, release: &Release) -> Option<Span> {
    let policy = catalog.policies().get(&release.id).filter(|_| waitlist::is_watched(catalog, release))?;
    cadence::soak(release, &policy.body).map(cadence::repeat_interval)
}

fn install_interval(catalog: &Catalog, release: &Release) -> Option<Span> {
    stage_of(catalog, release)?.gate.as_ref()?.deadline.map(cadence::log_interval)
}

fn source(snapshot: &Snapshot) -> (u64, u64) {
    (snapshot.stamp().epoch, snapshot.stamp().config_version)
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
