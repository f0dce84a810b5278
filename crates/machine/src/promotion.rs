//! The number, ID and policy of a promoted release. Planners use the same rules to predict them.

use tidegate_model::{
    Catalog, CohortId, DefaultPolicy, Gate, Policy, Release, Selector, Stage, Timestamp, Version, VersionScheme, VersionText,
};

/// One more than the greatest whole number among `versions`; `None` if there is no such number.
pub fn next_number(versions: impl Iterator<Item = VersionText>) -> Option<VersionText> {
    let numbers = versions.filter_map(|text| match Version::parse(VersionScheme::Integer, text.as_str()).ok()? {
        Version::Integer(number) => Some(number),
        Version::SemVer(_) | Version::Dotted(_) => None,
    });
    VersionText::new(&numbers.max().unwrap_or(0).checked_add(1)?.to_string()).ok()
}

/// `COHORT-VERSION`, or `COHORT-BUNDLE` without a version. It may be too long for an ID.
#[must_use]
pub fn default_id(source: &Release, to: &CohortId, version: Option<&VersionText>) -> String {
    format!("{to}-{}", version.map_or(source.bundle.as_str(), VersionText::as_str))
}

/// The gated policy of the release that `source` is a copy of, directly or not. It stands in if the source has no gate of its own.
fn origin_policy<'c>(catalog: &'c Catalog, source: &'c Release) -> Option<&'c Policy> {
    let origin = |copy: &&Release| {
        let mut releases = catalog.releases().values().map(|stored| &stored.body);
        releases
            .find(|other| other.bundle == copy.bundle && crate::follows::copy_name(&other.id, &copy.cohort) == copy.id.as_str())
    };
    let policies = std::iter::successors(origin(&source), origin).filter_map(|release| catalog.policies().get(&release.id));
    policies.map(|stored| &stored.body).find(|policy| first_gate(&policy.stages).is_some())
}

/// The policy that keeps the copy of a gated release gated. `None` if the source has no gate, or the `default` policy of the new
/// cohort has its own.
#[must_use]
pub fn gated_policy(
    catalog: &Catalog,
    release: &Release,
    own: &Policy,
    default: Option<&DefaultPolicy>,
) -> Option<DefaultPolicy> {
    let source = if first_gate(&own.stages).is_some() { own } else { origin_policy(catalog, release)? };
    let gate = first_gate(&source.stages)?;
    if default.is_some_and(|default| first_gate(&default.stages).is_some()) {
        return None;
    }
    let staged = default.filter(|default| !default.stages.first().is_some_and(admits_all_at_once));
    Some(staged.map_or_else(|| without_targets(source), |default| with_gate(default, gate)))
}

/// The first gate of these stages.
#[must_use]
pub fn first_gate(stages: &[Stage]) -> Option<&Gate> {
    stages.iter().find_map(|stage| stage.gate.as_ref())
}

/// Whether a stage admits all devices as soon as it opens.
#[must_use]
pub fn admits_all_at_once(stage: &Stage) -> bool {
    let any = Timestamp::default();
    stage.selector.is_everybody() && stage.domains.is_none() && stage.exposure.is_everybody(Some(any), any)
}

/// Lets failures stop stages that have no gate. An operator still advances them.
fn with_gate(policy: &DefaultPolicy, gate: &Gate) -> DefaultPolicy {
    let mut gated = policy.clone();
    for (number, stage) in (1..).zip(&mut gated.stages) {
        // An adaptive gate does not support every stage with domains.
        let adaptive = gate.adaptive && stage.domains.is_none();
        stage.gate = Some(Gate { manual: gate.manual || number < policy.stages.len(), adaptive, ..gate.clone() });
    }
    gated
}

/// The source's selectors name devices of another cohort. So the copy gets the stages of the last targets, for all devices, unless
/// those rely on the stages before them.
fn without_targets(source: &Policy) -> DefaultPolicy {
    let last = source.stages.chunk_by(|one, next| one.selector == next.selector).next_back().unwrap_or_default();
    let earlier = &source.stages[..source.stages.len() - last.len()];
    let stages: Vec<Stage> = last.iter().map(|stage| Stage { selector: Selector::default(), ..stage.clone() }).collect();
    let has_canary = stages.first().is_some_and(|first| first.gate.is_some() && !admits_all_at_once(first));
    let needs_approval = earlier.iter().filter_map(|stage| stage.gate.as_ref()).any(|gate| gate.approvals > 0);
    let whole = DefaultPolicy::from(source.clone());
    if earlier.is_empty() || (has_canary && !needs_approval) { DefaultPolicy { stages, ..whole } } else { whole }
}
