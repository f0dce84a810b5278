//! From the few words of `release create` to the documents that they stand for. Pure.

use std::collections::BTreeSet;

use tidegate_manifest::{percent, span};
use tidegate_model::{
    Artifact, Basis, Bundle, BundleId, BundleState, Cohort, CohortId, DefaultPolicy, Document, Exposure, Gate, InstallMode,
    Invalid, ObjectSpec as _, OnGateFail, Policy, Ppm, Product, ProductId, Protocol, ReleaseId, ReleaseSpec, Requirement,
    Selector, Spec, Stage, Urgency, Version, VersionScheme, VersionText,
};

use crate::exit::{Failure, Outcome};

/// The cohort of a new product.
pub const FIRST_COHORT: &str = "stable";

/// Where the release goes.
pub struct Place {
    pub product: ProductId,
    pub scheme: VersionScheme,
    pub cohort: CohortId,
    /// Whether devices come there that nothing else places; its releases need no name of their own.
    pub is_default_cohort: bool,
    /// Whether product and cohort are to be made.
    pub is_new: bool,
    /// Protocols that its devices speak: their clients may ask for more digests.
    pub protocols: BTreeSet<Protocol>,
}

/// How it is let out.
pub struct Pace<'a> {
    pub stages: &'a str,
    pub bake: Option<&'a str>,
    pub max_failure_percent: &'a str,
    pub min_sample: u32,
    /// Only devices with these attributes, as `KEY=VALUE`.
    pub to: &'a [String],
}

/// Everything that `release create` makes.
pub struct Plan {
    pub release: ReleaseId,
    pub documents: Vec<Document>,
}

/// The documents of a version, its files and a pace.
///
/// # Errors
/// Names the flag, its value and the rule.
pub fn plan(place: &Place, number: &str, artifacts: Vec<Artifact>, pace: Option<&Pace<'_>>, id: Option<&str>) -> Outcome<Plan> {
    let version = version(place.scheme, number)?;
    let Place { product, cohort, .. } = place;
    let release = match id {
        Some(id) => ReleaseId::new(id).map_err(|error| Failure::usage(error.at("--id")))?,
        None if place.is_default_cohort => ReleaseId::new(&format!("{product}-{version}")).map_err(too_long)?,
        None => ReleaseId::new(&format!("{product}-{cohort}-{version}")).map_err(too_long)?,
    };
    let bundle = bundle(place, number, artifacts, None)?;
    let policy = pace.map(|pace| policy(release.clone(), pace)).transpose()?;
    let release_spec = release_spec(place, release.clone(), bundle.id.clone(), &version);
    let specs = containers(place).into_iter().chain([Spec::Bundle(bundle), Spec::Release(Box::new(release_spec))]);
    let documents = specs.chain(policy.map(Spec::Policy)).map(|spec| Document { spec, expected_version: None }).collect();
    Ok(Plan { release, documents })
}

/// The product and its cohort, if they do not exist yet.
pub fn containers(place: &Place) -> Vec<Spec> {
    if place.is_new { vec![Spec::Product(new_product(place)), Spec::Cohort(new_cohort(place))] } else { Vec::new() }
}

/// The bundle of a version and its files.
///
/// # Errors
/// Names the flag, its value and the rule.
pub fn bundle(place: &Place, number: &str, artifacts: Vec<Artifact>, id: Option<&str>) -> Outcome<Bundle> {
    let (product, version) = (&place.product, version(place.scheme, number)?);
    let id = match id {
        Some(id) => BundleId::new(id).map_err(|error| Failure::usage(error.at("--id")))?,
        None => BundleId::new(&format!("{product}-{version}")).map_err(too_long)?,
    };
    let bundle = Bundle {
        id,
        product: product.clone(),
        version: Some(version),
        artifacts,
        requires: Requirement::default(),
        provides: Vec::new(),
        security_epoch: 0,
        state: BundleState::Ready,
        signatures: Vec::new(),
    };
    refuse_broken(
        &bundle.validate(),
        &[("artifacts[0].sha256", "--sha256"), ("artifacts[0].url", "--url"), ("artifacts[0].name", "--file")],
    )?;
    Ok(bundle)
}

fn too_long(error: Invalid) -> Failure {
    Failure::usage(format!("{}; give the release an id with --id", error.at("VERSION")))
}

fn version(scheme: VersionScheme, number: &str) -> Outcome<VersionText> {
    let text = VersionText::new(number.trim()).map_err(|error| Failure::usage(error.at("VERSION")))?;
    text.in_form_of(scheme).ok_or_else(|| {
        let rule = Version::parse(scheme, text.as_str()).err();
        Failure::usage(rule.unwrap_or_else(|| Invalid::new("", text.as_str(), "is no version")).at("VERSION"))
    })
}

/// Devices that run something older come in by their version, whether or not that was ever released here.
fn release_spec(place: &Place, id: ReleaseId, bundle: BundleId, version: &VersionText) -> ReleaseSpec {
    ReleaseSpec {
        id,
        product: place.product.clone(),
        cohort: place.cohort.clone(),
        bundle,
        version: Some(version.clone()),
        version_requirement: Some(format!("<{version}")),
        required: false,
        disabled: None,
        dead_end: false,
        requirement: Requirement::default(),
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        published_at: None,
        notes: String::new(),
        previous: BTreeSet::new(),
        next: None,
        adopt: false,
        replace: false,
    }
}

fn new_product(place: &Place) -> Product {
    Product {
        id: place.product.clone(),
        version_scheme: place.scheme,
        allow_unregistered: true,
        default_cohort: Some(place.cohort.clone()),
        max_staleness: None,
        required_attestations: BTreeSet::new(),
        poll_interval: None,
        trusted_keys: BTreeSet::new(),
        client_phased: false,
        active_window: Product::ACTIVE_WINDOW_DEFAULT,
        retry: None,
        flatten_reasons: false,
        version_identifies_release: None,
        protocols: Default::default(),
        gateway_token_sha256: None,
    }
}

fn new_cohort(place: &Place) -> Cohort {
    Cohort {
        id: place.cohort.clone(),
        product: place.product.clone(),
        rules: Vec::new(),
        entry_release: None,
        follows: None,
        fixed_salt: None,
        default_policy: None,
    }
}

fn policy(release: ReleaseId, pace: &Pace<'_>) -> Outcome<Policy> {
    let gate = pace.bake.map(|bake| gate(bake, pace)).transpose()?;
    let selector = selector(pace.to)?;
    let stages = stages(pace.stages, gate.as_ref(), &selector)?;
    let course = DefaultPolicy {
        stages,
        on_gate_fail: OnGateFail::Pause,
        auto_complete: gate.is_some(),
        interactive_bypasses_phase: false,
        critical_ignores_domains: false,
    };
    let policy = course.of(release);
    refuse_broken(&policy.validate(), &[("stages", "--stages")])?;
    Ok(policy)
}

fn gate(bake: &str, pace: &Pace<'_>) -> Outcome<Gate> {
    let share = pace.max_failure_percent.trim_end_matches(['%', ' ']);
    let duration = |text: &str| span(text).filter(|span| span.as_millis() > 0);
    Ok(Gate {
        bake: duration(bake).ok_or_else(|| Failure::usage(format!("--bake: {bake:?} must be a duration such as 24h or 7d")))?,
        min_sample: pace.min_sample,
        max_failure_share: Some(percent(share).ok_or_else(|| percentage("--max-failure-percent", pace.max_failure_percent))?),
        ..Gate::default()
    })
}

fn percentage(flag: &str, text: &str) -> Failure {
    Failure::usage(format!("{flag}: {text:?} must be 0 to 100 with at most four decimals"))
}

/// Reads `env=prod,mf=web`.
fn selector(written: &[String]) -> Outcome<Selector> {
    let mut selector = Selector::default();
    for part in written {
        let pair = part.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
        let (key, value) = pair
            .filter(|(key, value)| !key.is_empty() && !value.is_empty())
            .ok_or_else(|| Failure::usage(format!("--to: {part:?} must be KEY=VALUE, such as env=prod")))?;
        selector.attributes.entry(key.to_owned()).or_default().insert(value.to_owned());
    }
    Ok(selector)
}

/// Reads `canary=1,pilot=10,broad=100`; a share without a name is its own name.
fn stages(written: &str, gate: Option<&Gate>, selector: &Selector) -> Outcome<Vec<Stage>> {
    let mut stages: Vec<Stage> = Vec::new();
    let mut before = Ppm::NOBODY;
    for part in written.split(',').map(str::trim) {
        let (name, number) = part.split_once('=').unwrap_or((part, part));
        let (name, number) = (name.trim(), number.trim().trim_end_matches('%').trim_end());
        let share = percent(number).filter(|_| !name.is_empty());
        let share = share
            .ok_or_else(|| Failure::usage(format!("--stages: {part:?} must be like canary=1, a name and 0 to 100 percent")))?;
        if share <= before {
            let rule = if stages.is_empty() {
                "must let somebody in".to_owned()
            } else {
                format!("must be more than the {before} % before it")
            };
            return Err(Failure::usage(format!("--stages: {part:?} {rule}")));
        }
        before = share;
        let exposure = if share == Ppm::EVERYBODY { Exposure::All } else { Exposure::Percent { share, basis: Basis::Hash } };
        stages.push(Stage { name: name.to_owned(), selector: selector.clone(), exposure, domains: None, gate: gate.cloned() });
    }
    Ok(stages)
}

/// Says the first rule that is broken, with the flag that the field comes from.
fn refuse_broken(broken: &[Invalid], flags: &[(&str, &str)]) -> Outcome {
    let Some(first) = broken.first() else { return Ok(()) };
    let flag = flags.iter().find(|(field, _)| first.field.starts_with(field)).map_or(first.field.as_str(), |(_, flag)| flag);
    Err(Failure::usage(first.clone().at(flag)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_manifest::print;
    use tidegate_model::Digests;

    use super::*;

    fn place(is_new: bool) -> Place {
        let (product, cohort) = (ProductId::new("thermo").unwrap(), CohortId::new("stable").unwrap());
        Place { product, scheme: VersionScheme::SemVer, cohort, is_default_cohort: true, is_new, protocols: BTreeSet::new() }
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

    fn pace(stages: &'static str) -> Pace<'static> {
        Pace { stages, bake: Some("24h"), max_failure_percent: "5", min_sample: 20, to: &[] }
    }

    fn refusal<T>(outcome: Outcome<T>) -> String {
        outcome.map(|_| ()).unwrap_err().to_string()
    }

    #[test]
    fn a_few_words_stand_for_a_manifest() {
        let plan =
            plan(&place(false), "v1.3", vec![artifact("https://dl.example/a.bin")], Some(&pace("canary=1,broad=100")), None)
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
            "it can be applied as it is printed"
        );
    }

    #[test]
    fn some_devices_only_are_meant_by_their_attributes() {
        let to = ["env=prod", "mf=web", "mf = api"].map(str::to_owned);
        let pace = Pace { to: &to, ..pace("canary=1,broad=100") };
        let plan = plan(&place(false), "1.0.0", vec![artifact("https://x/a")], Some(&pace), None).unwrap();
        let Spec::Policy(policy) = &plan.documents[2].spec else { panic!("the last one is the policy") };
        for stage in &policy.stages {
            let attributes: Vec<_> = stage.selector.attributes.iter().map(|(key, values)| (key.as_str(), values.len())).collect();
            assert_eq!(attributes, [("env", 1), ("mf", 2)]);
        }
        for wrong in ["prod", "=prod", "env="] {
            let error = selector(&[wrong.to_owned()]).map(drop).unwrap_err().to_string();
            assert_eq!(error, format!("--to: {wrong:?} must be KEY=VALUE, such as env=prod"));
        }
    }

    #[test]
    fn a_new_product_has_a_cohort_for_everybody() {
        let plan = plan(&place(true), "1.3.0", vec![artifact("https://dl.example/a.bin")], None, None).unwrap();
        let kinds: Vec<_> = plan.documents.iter().map(|document| document.spec.kind().as_str()).collect();
        assert_eq!(kinds, ["product", "cohort", "bundle", "release"]);
    }

    #[test]
    fn a_slip_is_named_by_the_flag_that_it_stands_in() {
        let made = |number: &str, url: &str, stages| plan(&place(false), number, vec![artifact(url)], Some(&pace(stages)), None);
        assert!(refusal(made("one", "https://x/a", "a=1")).starts_with("VERSION: \"one\" "));
        assert_eq!(refusal(made("1.0.0", "", "a=1")), "--url: \"\" must not be empty");
        assert_eq!(refusal(made("1.0.0", "x", "a=10,b=10")), "--stages: \"b=10\" must be more than the 10 % before it");
        assert_eq!(refusal(made("1.0.0", "x", "a")), "--stages: \"a\" must be like canary=1, a name and 0 to 100 percent");
        assert_eq!(refusal(made("1.0.0", "x", "a=0")), "--stages: \"a=0\" must let somebody in");
        assert!(refusal(made("1.0.0", "x", "a=1,a=100")).starts_with("--stages: \"a\" must not occur twice"));
        let (share, number) = (Some(&pace("1 %, 10%,100")), Some("x"));
        let plan = plan(&place(false), "1.0.0", vec![artifact("x")], share, number).unwrap();
        let Spec::Policy(policy) = &plan.documents[2].spec else { panic!("the last one is the policy") };
        assert_eq!(policy.stages.iter().map(|stage| stage.name.as_str()).collect::<Vec<_>>(), ["1 %", "10%", "100"]);
        assert_eq!(plan.release.as_str(), "x");
    }
}
