//! Resolves the product, cohort and release that a request is about.

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_model::{
    CohortId, Document, Invalid, Override, OverrideTarget, Product, Protocol, ReleaseId, Selector, Span, Spec, Stored,
    VersionText,
};

use super::{Context, NewRelease, Notice, Refusal};
use crate::release::{self, Target};
use crate::targeting::{self, Environment};

/// A probe's default timeout plus its interval.
const HANG_DETECTION: Span = Span::from_secs(35);

/// A request, and the state that it meets.
pub(super) struct Request<'a> {
    pub wanted: &'a NewRelease,
    pub cx: &'a Context<'a>,
    /// The cohort that gets the release.
    pub environment: Environment,
    /// The cohort that the targets are in now, and their selector there. They differ if the release's cohort is new.
    pub source: (CohortId, Selector),
    pub version: VersionText,
    pub release: ReleaseId,
    product: Option<&'a Stored<Product>>,
}

impl<'a> Request<'a> {
    pub fn resolve(wanted: &'a NewRelease, cx: &'a Context<'a>) -> Result<Self, Refusal> {
        wanted.validate()?;
        let product = cx.catalog.products().get(&wanted.product).map(|stored| &**stored);
        let mut target = match product {
            None => Target::new_product(wanted.product.clone(), wanted.cohort.clone()),
            Some(stored) => Target::existing(&stored.body, wanted.cohort.clone()).ok_or_else(|| {
                Invalid::new("cohort", "", format!("must be set, because product {} has no default cohort", wanted.product))
            })?,
        };
        if wanted.protocols.contains(&Protocol::Sparkle) {
            target.choose_scheme(&wanted.version);
        }
        let version = release::version(target.scheme, &wanted.version)?;
        let is_routed = !wanted.manual && wanted.cohort.is_none();
        // A draft must not move devices, and a cohort counts as split off only with a derived release ID.
        let may_split = !wanted.draft && wanted.id.is_none();
        let own = is_routed.then(|| targeting::environment(cx.catalog, &target, &wanted.selector, &version, cx.now)).flatten();
        let environment = own.filter(|own| may_split || own.new_objects.is_empty()).unwrap_or_else(|| Environment {
            target: target.clone(),
            selector: wanted.selector.clone(),
            new_objects: Vec::new(),
        });
        let source = if environment.new_objects.is_empty() {
            (environment.target.cohort.clone(), environment.selector.clone())
        } else {
            (target.cohort, wanted.selector.clone())
        };
        let release = wanted.id.clone().map_or_else(|| targeting::release_id(cx.catalog, &environment.target, &version), Ok)?;
        Ok(Self { wanted, cx, environment, source, version, release, product })
    }

    /// Whether the request says who gets the release. A plain `release create` does not.
    pub fn names_targets(&self) -> bool {
        !self.wanted.manual || !self.wanted.selector.is_everybody()
    }

    /// The product, if it gains protocols.
    pub fn product_update(&self) -> Option<Document> {
        let mut product =
            self.product.map_or_else(|| release::new_product(&self.environment.target), |stored| stored.body.clone());
        if self.wanted.protocols.is_subset(&product.protocols) {
            return None;
        }
        product.protocols.extend(&self.wanted.protocols);
        Some(Document { spec: Spec::Product(product), expected_version: Some(self.product.map_or(0, |stored| stored.version)) })
    }

    /// What may keep the gates from judging the targets.
    pub fn caveats(&self) -> impl Iterator<Item = Notice> {
        let overrides = self.cx.catalog.overrides().values().map(|stored| &stored.body);
        let pins = overrides.filter(|pin| pin.product == self.wanted.product && pin.is_in_force(self.cx.now));
        self.short_bake().into_iter().chain(pins.map(overridden))
    }

    /// A gate that does not learn treats devices that have not checked within its bake as absent.
    fn short_bake(&self) -> Option<Notice> {
        let bake = self.wanted.bake.filter(|_| !self.wanted.time_based)?;
        let interval = self.product.and_then(|stored| stored.body.poll_interval).unwrap_or(POLL_INTERVAL_DEFAULT);
        if bake < interval.times(3) && self.cx.cluster_version < tidegate_machine::settings::EXPOSURE_RULES {
            return Some(Notice::BakeBelowInterval { bake, interval });
        }
        (bake < HANG_DETECTION).then_some(Notice::BakeMissesHangs { bake, needed: HANG_DETECTION })
    }
}

fn overridden(pin: &Override) -> Notice {
    let devices = match &pin.target {
        OverrideTarget::Devices(devices) => Some(devices.iter().collect()),
        OverrideTarget::Selector(_) => None,
    };
    Notice::Overridden { id: pin.id.clone(), bundle: pin.bundle.clone(), devices }
}

impl Request<'_> {
    /// The mark that the bundle has no way back, if it is asked for and missing.
    pub(super) fn no_rollback_mark(&self, bundle: &tidegate_model::BundleId) -> Option<tidegate_model::Spec> {
        let kind = tidegate_model::AttestationKind::new(tidegate_model::withdrawal::NO_ROLLBACK).expect("the name is an id");
        let is_marked = self.cx.catalog.attestations().values().any(|it| (&it.body.bundle, &it.body.kind) == (bundle, &kind));
        let evidence = self.wanted.no_rollback.clone().filter(|_| !is_marked)?;
        Some(tidegate_model::Spec::Attestation(tidegate_model::AttestationSpec {
            bundle: bundle.clone(),
            kind,
            by: None,
            evidence,
        }))
    }
}
