//! Promotion by deploying the files of a version again. Unlike the copy of one release, that can reach environments and all boards.

use tidegate_machine::built_in;
use tidegate_machine::promotion::first_gate;
use tidegate_machine::promotion_source;
use tidegate_model::{
    Catalog, CohortId, InstallMode, Invalid, ProductId, Release, ReleaseId, RolloutState, Span, Stage, Verb, board, environment,
    full_files, policy_of, version_of, withdrawal,
};

use crate::deployment::{NewRelease, Refusal};
use crate::staging;

/// The request that gives the releases of one version to `to`: a cohort, or attributes such as `env=prod`.
pub fn deployment(catalog: &Catalog, releases: &[&Release], to: &str) -> Result<NewRelease, Invalid> {
    let healthy = Vec::from_iter(releases.iter().filter(|release| is_promotable(release)));
    let version = healthy.first().and_then(|first| Some((first, version_of(catalog, first)?)));
    let (first, version) = version.ok_or_else(|| Invalid::new("version", "", "has no release that is on offer"))?;
    let bundles = healthy.iter().filter_map(|release| catalog.bundles().get(&release.bundle));
    let files = bundles.flat_map(|bundle| full_files(&bundle.body.artifacts)).cloned().collect();
    let mut wanted = NewRelease::new(first.product.clone(), version.as_str(), files);
    (wanted.notes, wanted.ask) = (first.notes.clone(), matches!(first.install_mode, InstallMode::Ask { .. }));
    if to.contains('=') {
        wanted.selector = staging::parse_selector(&[to.to_owned()]).map_err(|invalid| invalid.at("selector"))?;
    } else {
        wanted.cohort = Some(CohortId::new(to).map_err(|invalid| invalid.at("selector"))?);
    }
    let cohort =
        target(catalog, &first.product, to).or_else(|| catalog.products().get(&first.product)?.body.default_cohort.as_ref());
    let cohort = cohort.and_then(|id| catalog.cohorts().get(&(first.product.clone(), id.clone())));
    if cohort.and_then(|cohort| environment::default_policy(catalog, cohort)).is_none() {
        keep_precautions(&policy_of(catalog, &first.id).stages, &mut wanted);
    }
    Ok(wanted)
}

/// The command that gives the first `version` of a cohort a rollback target: the default cohort's last completed version below it.
pub fn rollback_target_command(catalog: &Catalog, product: &ProductId, cohort: &CohortId, version: &str) -> Option<String> {
    let (owner, to) = (&catalog.products().get(product)?.body, board::without_board(catalog, product, cohort));
    let from = owner.default_cohort.as_ref().filter(|from| *from != to)?;
    let own_board = board::split(catalog, product, cohort).and_then(|(_, name)| board::cohort(from, name).ok());
    let sources = catalog.releases().values().filter(|stored| {
        let it = &stored.body;
        (it.product == *product && (it.cohort == *from || Some(&it.cohort) == own_board.as_ref()))
            && (it.linked && it.rollout.state == RolloutState::Completed && !it.disabled)
    });
    let versions = sources.filter_map(|stored| Some((stored.created, version_of(catalog, &stored.body)?.as_str())));
    let (_, earlier) = versions.filter(|(_, own)| owner.scheme().is_above(version, own)).max()?;
    Some(format!("tidegate promote {product} --cohort {from} --version {earlier} --to {to} --insert-unphased"))
}

/// The request that inserts the releases of one version below the latest ones of the cohort `to`.
pub fn insertion(catalog: &Catalog, releases: &[&Release], to: &str) -> Result<NewRelease, Invalid> {
    let NewRelease { product, version, artifacts, cohort, selector, notes, ask, .. } = deployment(catalog, releases, to)?;
    Ok(NewRelease { cohort, selector, notes, ask, insert_unphased: true, ..NewRelease::new(product, &version, artifacts) })
}

/// The cohort that `to` names, or that of the environment in it, if that exists.
pub fn target<'c>(catalog: &'c Catalog, product: &ProductId, to: &str) -> Option<&'c CohortId> {
    let rules = staging::parse_selector(&[to.to_owned()]).ok().map(|rule| [rule]);
    let mut cohorts = catalog.cohorts().values().map(|stored| &stored.body).filter(|cohort| cohort.product == *product);
    cohorts.find(|it| it.id.as_str() == to || rules.as_ref().is_some_and(|rules| it.rules == rules)).map(|cohort| &cohort.id)
}

/// `PRODUCT-COHORT-VERSION`, if that is a valid ID. The state machine's default lacks the product.
pub fn release_id(catalog: &Catalog, source: &Release, to: &CohortId) -> Option<ReleaseId> {
    let scheme = catalog.products().get(&source.product)?.body.scheme();
    ReleaseId::new(&format!("{}-{to}-{}", source.product, scheme.id_part(source.version.as_ref()?))).ok()
}

/// Gives the request the pace and the limits with which the source's last targets got the version.
fn keep_precautions(stages: &[Stage], wanted: &mut NewRelease) {
    let last = stages.chunk_by(|one, next| one.selector == next.selector).next_back().unwrap_or_default();
    if let Some(interval) = built_in::interval(last) {
        (wanted.time_based, wanted.bake) = (true, Some(interval));
    } else if let Some(gate) = first_gate(last) {
        (wanted.bake, wanted.max_failure_share) = (Some(gate.bake).filter(|bake| *bake > Span::ZERO), gate.max_failure_share);
        (wanted.max_unavailable, wanted.metrics) = (gate.max_unavailable, gate.metrics.clone());
        (wanted.auto_rollback, wanted.trust_anonymous_reports) = (gate.auto_rollback, gate.trust_anonymous_reports);
        // Without fixed shares, the built-in stages take their place.
        wanted.stages = staging::print_stages(last).filter(|text| last.len() > 1 && staging::parse_stages(text).is_ok());
    }
}

/// Whether neither an operator nor a gate has stopped it.
pub fn is_promotable(release: &Release) -> bool {
    matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed) && !release.disabled
}

/// Whether it is paused, disabled or was withdrawn, except as a healthy release that a newer one has superseded.
pub fn is_suspect(release: &Release) -> bool {
    release.linked && !is_promotable(release) && !withdrawal::is_superseded_healthy(release)
}

/// Fails unless each source of a promotion that is on offer has passed its last stage, or has been completed.
pub fn require_finished(sources: &[&Release]) -> Result<(), Refusal> {
    let mut live = sources.iter().filter(|it| is_promotable(it));
    let unfinished = live.find_map(|it| Some((it.id.clone(), promotion_source::unfinished(it)?)));
    unfinished.map_or(Ok(()), |(release, why)| Err(Refusal::Unfinished { release, why }))
}

/// Whether it is for an environment or other selected devices only.
pub fn is_targeted(catalog: &Catalog, release: &Release) -> bool {
    let is_split_off = |cohort| {
        environment::parent(catalog, &release.product, cohort).is_some()
            && board::split(catalog, &release.product, cohort).is_none()
    };
    let is_selective = policy_of(catalog, &release.id).stages.last().is_some_and(|last| !last.selector.is_everybody());
    is_split_off(&release.cohort) || is_selective && !release.rollout.was_completed
}

/// The steps that offer an active release to all devices of its cohort, or only to those of `environment` if it shares the cohort.
pub fn to_all(catalog: &Catalog, release: &Release, environment: Option<&str>) -> Result<Vec<Verb>, Invalid> {
    let parent = board::without_board(catalog, &release.product, &release.cohort);
    let rules = catalog.cohorts().get(&(release.product.clone(), parent.clone())).map_or(&[][..], |it| &it.body.rules);
    let Some(rule) = environment.map(environment::rule).filter(|rule| rules != std::slice::from_ref(rule)) else {
        return Ok(vec![Verb::Complete]);
    };
    let stages = &policy_of(catalog, &release.id).stages;
    let last = stages.iter().rposition(|stage| rule.covers(&stage.selector)).unwrap_or(0);
    let opened = stages.get(release.rollout.stage_index as usize + 1..=last).unwrap_or_default();
    if let Some(other) = opened.iter().find(|stage| !rule.covers(&stage.selector)) {
        let rule = format!(
            "comes after stage {} of {}, which is for other devices; wait for it, or promote those first",
            other.name, release.id
        );
        return Err(Invalid::new("environment", environment.unwrap_or_default(), rule));
    }
    Ok(vec![Verb::Advance { domain: None }; opened.len()])
}
