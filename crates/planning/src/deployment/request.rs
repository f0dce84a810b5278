//! Resolves the product, cohort and release that a request is about.

use tidegate_machine::built_in;
use tidegate_model::{
    Access, AttestationKind, AttestationSpec, Bundle, BundleId, CohortId, Document, Feature, InstallMode, Invalid, Override,
    OverrideTarget, Product, ReleaseId, ReleaseSpec, Scheme, Selector, Span, Spec, Stored, Updater, VersionText, updater,
    withdrawal,
};

use super::{Context, Count, NewRelease, Notice, Refusal};
use crate::release::{self, Target};
use crate::targeting::{self, Environment};

/// A probe's default timeout plus its interval.
const HANG_DETECTION: Span = Span::from_secs(35);

/// Overrides that get a notice each. The others are counted.
const OVERRIDES_LISTED: usize = 5;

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
    /// With a `board`, the release is for that board's cohort.
    pub fn resolve(wanted: &'a NewRelease, cx: &'a Context<'a>, board: Option<&str>) -> Result<Self, Refusal> {
        wanted.validate()?;
        let product = cx.catalog.products().get(&wanted.product).map(|stored| &**stored);
        let mut target = match product {
            None => Target::new_product(wanted.product.clone(), wanted.cohort.clone()),
            Some(stored) => Target::existing(&stored.body, wanted.cohort.clone()).ok_or_else(|| {
                Invalid::new("cohort", "", format!("must be set, because product {} has no default cohort", wanted.product))
            })?,
        };
        if wanted.protocols.contains(&Updater::Sparkle) {
            target.choose_scheme(&wanted.version);
        } else if target.is_new {
            target.scheme = Scheme::Natural;
        }
        let version = release::version(target.scheme, &wanted.version)?;
        // A version keeps its first spelling.
        let own = board.map_or_else(|| Ok(target.clone()), |name| target.of_board(name))?;
        let stored = own.bundle_id(&version).ok().and_then(|id| cx.catalog.bundles().get(&id)?.body.version.clone());
        let version = stored.filter(|it| target.scheme.is_same(it.as_str(), version.as_str())).unwrap_or(version);
        let is_routed = wanted.cohort.is_none();
        // A draft must not move devices, and a cohort counts as split off only with a derived release ID.
        let may_split = !wanted.draft && wanted.id.is_none() && board.is_none();
        let own = is_routed.then(|| targeting::environment(cx.catalog, &target, &wanted.selector, &version, cx.now)).flatten();
        let environment = own.filter(|own| may_split || own.new_objects.is_empty()).unwrap_or_else(|| Environment {
            target: target.clone(),
            selector: wanted.selector.clone(),
            new_objects: Vec::new(),
        });
        let environment = match board {
            Some(name) => targeting::of_board(cx.catalog, environment, name, &version, cx.now)?,
            None => environment,
        };
        let source = match &environment.target.board {
            _ if environment.new_objects.is_empty() => (environment.target.cohort.clone(), environment.selector.clone()),
            Some((parent, _)) => (parent.clone(), environment.selector.clone()),
            None => (target.cohort, wanted.selector.clone()),
        };
        let release = wanted.id.clone().map_or_else(|| targeting::release_id(cx.catalog, &environment.target, &version), Ok)?;
        Ok(Self { wanted, cx, environment, source, version, release, product })
    }

    /// Whether the request asks for a ramp, or leaves the stages open for clients that cannot report.
    pub fn is_time_based(&self) -> bool {
        self.wanted.time_based
            || !self.wanted.sets_gates() && !self.wanted.auto_rollback && !built_in::can_report(&self.product_after())
    }

    fn product_before(&self) -> Product {
        self.product.map_or_else(|| release::new_product(&self.environment.target), |stored| stored.body.clone())
    }

    fn product_after(&self) -> Product {
        let mut product = self.product_before();
        self.wanted.protocols.iter().for_each(|updater| product.enable(*updater));
        product
    }

    /// The product, if it gains protocols or this feature, or becomes public.
    pub fn product_update(&self, feature: Option<Feature>) -> Option<Document> {
        let (before, mut product) = (self.product_before(), self.product_after());
        product.access = self.wanted.public.then_some(Access::Public).or(product.access);
        feature.into_iter().for_each(|feature| product.set(feature, true));
        if product == before {
            return None;
        }
        Some(Document { spec: Spec::Product(product), expected_version: Some(self.product.map_or(0, |stored| stored.version)) })
    }

    /// What may keep the gates from judging the targets.
    pub fn caveats(&self) -> impl Iterator<Item = Notice> {
        let overrides = self.cx.catalog.overrides().values().map(|stored| &stored.body);
        let pins = overrides.filter(|pin| pin.product == self.wanted.product && pin.is_in_force(self.cx.now));
        let pins = Vec::from_iter(pins.filter(|pin| self.may_cover_targets(pin)));
        let more = pins.len().checked_sub(OVERRIDES_LISTED).filter(|more| *more > 0).map(Notice::MoreOverrides);
        self.short_bake().into_iter().chain(pins.into_iter().take(OVERRIDES_LISTED).map(overridden)).chain(more)
    }

    /// False if an override lists devices, and none of them is known in the cohort.
    fn may_cover_targets(&self, pin: &Override) -> bool {
        let OverrideTarget::Devices(devices) = &pin.target else { return true };
        let listed = Selector { devices: devices.clone(), ..Selector::default() };
        (self.cx.fleet)(&self.wanted.product, &self.source.0, &listed) != Count { devices: 0, is_complete: true }
    }

    fn short_bake(&self) -> Option<Notice> {
        let bake = self.wanted.bake.filter(|_| !self.is_time_based())?;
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
    /// The attestations that the request asks for, and the bundle lacks: that it has no way back, and its deadline.
    pub(super) fn marks(&self, bundle: &BundleId) -> Vec<Spec> {
        let all = self.cx.catalog.attestations().values().map(|stored| &stored.body);
        let own = Vec::from_iter(all.filter(|it| it.bundle == *bundle));
        let is_marked = own.iter().any(|it| it.kind.as_str() == withdrawal::NO_ROLLBACK);
        let no_rollback =
            self.wanted.no_rollback.clone().filter(|_| !is_marked).map(|why| (withdrawal::NO_ROLLBACK.to_owned(), why));
        let deadline = self.wanted.deadline.filter(|at| tidegate_eligibility::deadline(&own) != Some(*at));
        // An attestation cannot change, so a further deadline has a kind of its own.
        let number = own.iter().filter(|it| it.kind.as_str().starts_with(updater::DEADLINE)).count() + 1;
        let mark = |(kind, evidence): (String, String)| {
            let kind = AttestationKind::new(&kind).expect("the name is an id");
            Spec::Attestation(AttestationSpec { bundle: bundle.clone(), kind, by: None, evidence })
        };
        no_rollback
            .into_iter()
            .chain(deadline.map(|at| (format!("{}-{number}", updater::DEADLINE), at.to_string())))
            .map(mark)
            .collect()
    }

    /// A bundle without files for each version that the request replaces. Such a version precedes all releases.
    pub(super) fn replaced_versions(&self) -> Result<Vec<Spec>, Refusal> {
        let (target, mut specs) = (Target { board: None, ..self.environment.target.clone() }, Vec::new());
        for text in &self.wanted.replaces {
            if target.scheme != Scheme::Natural || target.scheme.is_same(text, self.version.as_str()) {
                return Err(Invalid::new("replaces", text, "must be another version, and needs `version_scheme: natural`").into());
            }
            let bundle = release::bundle(&target, &text.trim().replace(' ', "+"), Vec::new(), None)
                .map_err(|it| Invalid::from(it).at("replaces"))?;
            let is_known =
                |other: &Bundle| other.id == bundle.id || other.product == bundle.product && other.version == bundle.version;
            specs.extend(
                (!self.cx.catalog.bundles().values().any(|other| is_known(&other.body))).then(|| Spec::Bundle(bundle.clone())),
            );
        }
        Ok(specs)
    }

    /// The release with the notes and the install mode that the request sets.
    pub(super) fn described(&self, mut spec: ReleaseSpec) -> ReleaseSpec {
        if !self.wanted.notes.is_empty() {
            spec.notes.clone_from(&self.wanted.notes);
        }
        if self.wanted.ask && spec.install_mode == InstallMode::Auto {
            spec.install_mode = InstallMode::Ask { auto_from: None };
        }
        spec
    }
}
