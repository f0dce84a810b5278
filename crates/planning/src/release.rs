//! Builds the documents of a new version: bundle, release, policy and, if needed, product and cohort.

use std::collections::BTreeSet;

use tidegate_model::{
    Artifact, Bundle, BundleId, Cohort, CohortId, Command, DefaultPolicy, Document, Invalid, ObjectSpec as _, Product, ProductId,
    Protocol, ReleaseId, ReleaseSpec, Scheme, Spec, Version, VersionScheme, VersionText, board,
};

/// The default cohort of a new product.
pub const FIRST_COHORT: &str = Product::FIRST_COHORT;

/// The product and cohort that receive a release.
#[derive(Clone)]
pub struct Target {
    /// Product ID.
    pub product: ProductId,
    /// The product's version scheme.
    pub scheme: Scheme,
    /// Cohort ID.
    pub cohort: CohortId,
    /// If that is the cohort of a board: its parent, and the board as a part of IDs.
    pub board: Option<(CohortId, String)>,
    /// Release IDs omit the name of the default cohort.
    pub is_default_cohort: bool,
    /// Whether the product and cohort must be created.
    pub is_new: bool,
    /// Protocols that its devices may use; some need extra digests.
    pub protocols: BTreeSet<Protocol>,
}

impl Target {
    /// The ID that the release of a version gets by default.
    pub fn release_id(&self, version: &VersionText) -> Result<ReleaseId, Error> {
        let cohort = self.board.as_ref().map_or(&self.cohort, |(parent, _)| parent);
        let cohort = if self.is_default_cohort { String::new() } else { format!("{cohort}-") };
        ReleaseId::new(&format!("{}-{cohort}{}", self.product, self.id_end(version))).map_err(Error::DerivedId)
    }

    /// The default ID of a version's bundle.
    pub fn bundle_id(&self, version: &VersionText) -> Result<BundleId, Error> {
        BundleId::new(&format!("{}-{}", self.product, self.id_end(version))).map_err(Error::DerivedId)
    }

    fn id_end(&self, version: &VersionText) -> String {
        self.board.iter().fold(self.scheme.id_part(version), |version, (_, board)| format!("{version}:{board}"))
    }

    /// The cohort of a board below this one.
    pub fn of_board(&self, name: &str) -> Result<Self, Invalid> {
        let cohort = board::cohort(&self.cohort, name).map_err(|invalid| invalid.at("artifacts"))?;
        Ok(Self { cohort, board: Some((self.cohort.clone(), board::id_part(name))), ..self.clone() })
    }

    /// A product to create, with semantic versions and `cohort` (or [`FIRST_COHORT`]) as its default cohort.
    pub fn new_product(product: ProductId, cohort: Option<CohortId>) -> Self {
        let cohort = cohort.unwrap_or_else(|| CohortId::new(FIRST_COHORT).expect("a valid ID"));
        Self {
            product,
            scheme: Scheme::SemVer,
            cohort,
            board: None,
            is_default_cohort: true,
            is_new: true,
            protocols: BTreeSet::new(),
        }
    }

    /// Gives a new Sparkle product dotted versions if its first is not semantic. Sparkle compares build numbers, such as 44, as they
    /// are written.
    pub fn choose_scheme(&mut self, number: &str) {
        let fits = |scheme| Version::parse(scheme, number).is_ok();
        if self.is_new && !fits(VersionScheme::SemVer) && fits(VersionScheme::Dotted) {
            self.scheme = Scheme::Dotted;
        }
    }

    /// `cohort`, or else the default cohort, of an existing product; `None` if there is neither.
    pub fn existing(product: &Product, cohort: Option<CohortId>) -> Option<Self> {
        let cohort = cohort.or_else(|| product.default_cohort.clone())?;
        Some(Self {
            product: product.id.clone(),
            scheme: product.scheme(),
            board: None,
            is_default_cohort: product.default_cohort.as_ref() == Some(&cohort),
            cohort,
            is_new: false,
            protocols: product.protocols.clone(),
        })
    }
}

/// Why a release cannot be planned.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The version does not match the product's scheme.
    #[error(transparent)]
    Version(Invalid),
    /// Product and version do not form a valid ID.
    #[error(transparent)]
    DerivedId(Invalid),
    /// The first invalid field of the bundle or policy.
    #[error(transparent)]
    Object(Invalid),
}

impl From<Error> for Invalid {
    /// Names the field of the request.
    fn from(error: Error) -> Self {
        match error {
            Error::Version(invalid) => invalid.at("version"),
            Error::DerivedId(invalid) => Self::new("version", invalid.value, format!("{}; set an ID with --id", invalid.rule)),
            Error::Object(invalid) => invalid,
        }
    }
}

/// The objects of a new release.
pub struct Plan {
    /// ID of the release.
    pub release: ReleaseId,
    /// In dependency order.
    pub documents: Vec<Document>,
}

impl Plan {
    /// The command that applies the plan. It fails if the release exists, instead of changing it.
    pub fn create_command(&self) -> Command {
        let guarded = self.documents.iter().map(|document| {
            let expected_version = matches!(document.spec, Spec::Release(_)).then_some(0).or(document.expected_version);
            Document { expected_version, ..document.clone() }
        });
        Command::Apply(guarded.collect())
    }
}

/// Plans a release of version `number`. Without a `policy`, the cohort's default policy applies.
pub fn plan(
    target: &Target,
    number: &str,
    artifacts: Vec<Artifact>,
    policy: Option<&DefaultPolicy>,
    id: Option<ReleaseId>,
) -> Result<Plan, Error> {
    let version = version(target.scheme, number)?;
    let release = id.map_or_else(|| target.release_id(&version), Ok)?;
    let bundle = bundle(target, number, artifacts, None)?;
    if let Some(error) = policy.and_then(|policy| policy.validate().into_iter().next()) {
        return Err(Error::Object(error));
    }
    let policy = policy.map(|policy| policy.of(release.clone()));
    let release_spec = release_spec(target, release.clone(), bundle.id.clone(), &version);
    let specs = containers(target).into_iter().chain([Spec::Bundle(bundle), Spec::Release(Box::new(release_spec))]);
    let documents = specs.chain(policy.map(Spec::Policy)).map(|spec| Document { spec, expected_version: None }).collect();
    Ok(Plan { release, documents })
}

/// The product and its cohort, if they do not exist yet.
pub fn containers(target: &Target) -> Vec<Spec> {
    let cohort = Cohort::new(target.cohort.clone(), target.product.clone());
    if target.is_new { vec![Spec::Product(new_product(target)), Spec::Cohort(cohort)] } else { Vec::new() }
}

/// Builds the bundle of version `number`. Its ID defaults to `PRODUCT-VERSION`.
pub fn bundle(target: &Target, number: &str, artifacts: Vec<Artifact>, id: Option<BundleId>) -> Result<Bundle, Error> {
    let (product, version) = (&target.product, version(target.scheme, number)?);
    let id = id.map_or_else(|| target.bundle_id(&version), Ok)?;
    let bundle = Bundle { version: Some(version), artifacts, ..Bundle::new(id, product.clone()) };
    bundle.validate().into_iter().next().map_or(Ok(bundle), |error| Err(Error::Object(error)))
}

/// Parses and normalizes a version.
pub fn version(scheme: Scheme, number: &str) -> Result<VersionText, Error> {
    let text = VersionText::new(number.trim()).map_err(Error::Version)?;
    scheme.normalize(&text).ok_or_else(|| {
        let rule = Version::parse(scheme.released(), text.as_str()).err();
        Error::Version(rule.unwrap_or_else(|| Invalid::new("version", text.as_str(), "is not a valid version")))
    })
}

/// The version requirement admits devices on any older version, even one that was never released here. Builds that differ only
/// in a commit hash are equal to it, so it admits those too. A version without any order has none.
pub(crate) fn release_spec(target: &Target, id: ReleaseId, bundle: BundleId, version: &VersionText) -> ReleaseSpec {
    let version_requirement = match target.scheme.version(version.as_str()) {
        None if target.scheme == Scheme::Natural => None,
        Some(Version::SemVer(order)) if !target.scheme.is_exact(version.as_str()) => Some(format!("<={order}")),
        _ => Some(format!("<{version}")),
    };
    ReleaseSpec {
        version: Some(version.clone()),
        version_requirement,
        ..ReleaseSpec::new(id, target.product.clone(), target.cohort.clone(), bundle)
    }
}

/// The product that is created for a first release.
pub fn new_product(target: &Target) -> Product {
    let (id, default_cohort) = (target.product.clone(), Some(target.cohort.clone()));
    let mut product = Product { default_cohort, ..Product::with_defaults(id) };
    product.set_scheme(target.scheme);
    product
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_manifest::print;
    use tidegate_model::Digests;

    use super::*;
    use crate::fixtures;
    use crate::staging::{Staging, parse_selector, parse_stages};

    fn target(is_new: bool) -> Target {
        let (product, cohort) = (ProductId::new("thermo").unwrap(), CohortId::new("stable").unwrap());
        Target {
            product,
            scheme: Scheme::SemVer,
            cohort,
            board: None,
            is_default_cohort: true,
            is_new,
            protocols: BTreeSet::new(),
        }
    }

    fn artifact(url: &str) -> Artifact {
        Artifact {
            name: "a.bin".to_owned(),
            size: 7,
            sha256: "0a".repeat(32),
            base_sha256: None,
            url: Some(url.to_owned()),
            digests: Digests::default(),
            signature: None,
            platform: None,
        }
    }

    fn staging(stages: &str) -> DefaultPolicy {
        fixtures::staging(Some(stages)).policy(0)
    }

    #[test]
    fn a_plan_prints_as_an_equivalent_manifest() {
        let plan =
            plan(&target(false), "v1.3", vec![artifact("https://dl.example/a.bin")], Some(&staging("canary=1,broad=100")), None)
                .unwrap();
        let written = print::to_yaml(&plan.documents.iter().map(print::document).collect::<Vec<_>>());
        let expected = format!(
            "kind: bundle\nid: thermo-1.3.0\nproduct: thermo\nversion: 1.3.0\nartifacts:\n  - name: a.bin\n    size: 7\n    sha256: {}\n    \
             url: https://dl.example/a.bin\n---\nkind: release\nid: thermo-1.3.0\nproduct: thermo\ncohort: stable\nbundle: thermo-1.3.0\nversion: 1.3.0\n\
             version_requirement: <1.3.0\n---\nkind: policy\nrelease: thermo-1.3.0\nstages:\n",
            "0a".repeat(32)
        );
        assert!(written.replace(['"', '\''], "").starts_with(&expected), "{written}");
        let read = tidegate_manifest::parse(&[tidegate_manifest::Source { name: "plan".to_owned(), text: written }]).unwrap();
        assert_eq!(
            read.into_iter().map(|located| located.value).collect::<Vec<_>>(),
            plan.documents,
            "the printed manifest round-trips"
        );
    }

    #[test]
    fn the_selector_applies_to_every_stage() {
        let to = ["env=prod", "mf=web", "mf = api"].map(str::to_owned);
        let staging =
            Staging { selector: parse_selector(&to).unwrap(), ..fixtures::staging(Some("canary=1,broad=100")) }.policy(0);
        let plan = plan(&target(false), "1.0.0", vec![artifact("https://x/a")], Some(&staging), None).unwrap();
        let Spec::Policy(policy) = &plan.documents[2].spec else { panic!("the last one is the policy") };
        for stage in &policy.stages {
            let attributes: Vec<_> = stage.selector.attributes.iter().map(|(key, values)| (key.as_str(), values.len())).collect();
            assert_eq!(attributes, [("env", 1), ("mf", 2)]);
        }
        for (wrong, rule) in [
            ("prod", "must be NAME=VALUE pairs, e.g. env=prod,region=eu"),
            ("env=", "has no value for env"),
            ("env=a,b", "has a comma in a value: write env=a,env=b or env=\"a,b\""),
        ] {
            assert_eq!(parse_selector(&[wrong.to_owned()]).unwrap_err().rule, rule);
        }
    }

    #[test]
    fn a_new_product_has_a_cohort_for_everybody() {
        let plan = plan(&target(true), "1.3.0", vec![artifact("https://dl.example/a.bin")], None, None).unwrap();
        let kinds: Vec<_> = plan.documents.iter().map(|document| document.spec.kind().as_str()).collect();
        assert_eq!(kinds, ["product", "cohort", "bundle", "release"]);
    }

    #[test]
    fn errors_identify_the_invalid_input() {
        let made =
            |number: &str, url: &str, stages| plan(&target(false), number, vec![artifact(url)], Some(&staging(stages)), None);
        assert!(matches!(made("one", "https://x/a", "a=1"), Err(Error::Version(error)) if error.value == "one"));
        assert!(matches!(made("1.0.0", "", "a=1"), Err(Error::Object(error)) if error.field == "artifacts[0].url"));
        assert!(matches!(made("1.0.0", "x", "a=1,a=100"), Err(Error::Object(error)) if error.field.starts_with("stages")));
        let error = |stages| parse_stages(stages).unwrap_err().to_string();
        assert_eq!(error("a=10,b=10"), "stages: \"b=10\" must exceed the previous stage's 10%");
        assert_eq!(error("a"), "stages: \"a\" must be NAME=PERCENT with 0 to 100 percent, e.g. canary=1");
        assert_eq!(error("a=0"), "stages: \"a=0\" must exceed 0%");
        let plan =
            plan(&target(false), "1.0.0", vec![artifact("x")], Some(&staging("1 %, 10%,100")), ReleaseId::new("x").ok()).unwrap();
        let Spec::Policy(policy) = &plan.documents[2].spec else { panic!("the last one is the policy") };
        assert_eq!(policy.stages.iter().map(|stage| stage.name.as_str()).collect::<Vec<_>>(), ["1 %", "10%", "100"]);
        assert_eq!(plan.release.as_str(), "x");
    }
}
