//! Converts intents and plans to and from the messages of `DeployService`.

use tidegate_model::{
    Catalog, CohortId, Invalid, MaxUnavailable, MetricLimit, ObjectRef, Ppm, ProductId, ReleaseId, Selector, Span, Timestamp,
    Transition, Updater,
};
use tidegate_proto::Malformed;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;

use super::{Action, Intent, NewRelease, Notice, Plan, Preview};

/// A struct literal for a message that is `#[non_exhaustive]`.
macro_rules! message {
    ($name:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        let mut message = admin::$name::default();
        $(message.$field = $value;)*
        message
    }};
}

/// The request that commits an intent.
pub fn request(intent: &Intent) -> admin::DeployRequest {
    match intent {
        Intent::Release(release) => message!(DeployRequest { release: Some(release_out(release)) }),
        Intent::Transition(transition) => message!(DeployRequest { transition: Some(transition.into()) }),
    }
}

/// The intent of a request.
pub fn intent(request: &admin::DeployRequest) -> Result<Intent, Invalid> {
    match (request.release.clone(), request.transition.clone()) {
        (Some(release), None) => release_in(release).map(Intent::from),
        (None, Some(transition)) => Transition::try_from(transition).map(Intent::Transition).map_err(malformed("transition")),
        (None, None) | (Some(_), Some(_)) => Err(Invalid::new("release", "", "or transition must be set, but not both")),
    }
}

/// The response to `request`, without what a dry run finds out.
pub fn response(request: &admin::DeployRequest, plan: &Plan, outcome: types::Outcome) -> admin::DeployResponse {
    let board = |plan: &Plan| {
        message!(BoardRelease {
            release: plan.release.to_string(),
            cohort: plan.cohort.to_string(),
            bundle: plan.bundle.to_string(),
            action: action(plan.action).into(),
        })
    };
    message!(DeployResponse {
        release: plan.release.to_string(),
        cohort: plan.cohort.to_string(),
        bundle: plan.bundle.to_string(),
        action: action(plan.action).into(),
        boards: plan.boards.iter().map(board).collect(),
        outcome: Some(outcome),
        notices: plan.notices.iter().map(notice).collect(),
        selector: Some((&plan.selector).into()),
        last_stage: plan.last_stage.and_then(|index| u32::try_from(index).ok()),
        superseded: plan.superseded.as_ref().map(ToString::to_string),
        documents: plan.documents.iter().filter(|_| request.dry_run).map(Into::into).collect(),
    })
}

/// Adds the device counts to the response of a dry run.
pub fn add_preview(response: &mut admin::DeployResponse, preview: &Preview, is_partial: bool) {
    response.preview = Some(message!(DeployPreview {
        known: preview.known,
        matching: preview.matching,
        targets: preview.targets,
        blocked: preview.blocked,
        canaries: preview.canaries,
        is_partial: is_partial,
        notices: preview.notices.iter().filter(|_| !is_partial).map(notice).collect(),
    }));
}

/// The outcome of a plan without a command.
pub fn unchanged(Plan { bundle, release, .. }: &Plan, catalog: &Catalog, config_version: u64) -> types::Outcome {
    let names = [ObjectRef::Bundle(bundle.clone()), ObjectRef::Release(release.clone()), ObjectRef::Policy(release.clone())];
    let objects = names.iter().filter_map(|name| {
        let version = catalog.get(name)?.version();
        Some(types::ObjectOutcome { object: Some(name.into()), effect: types::Effect::Unchanged.into(), version })
    });
    types::Outcome { config_version, objects: objects.collect(), warnings: Vec::new() }
}

fn action(action: Action) -> admin::DeployAction {
    match action {
        Action::Keep => admin::DeployAction::Keep,
        Action::Draft => admin::DeployAction::Draft,
        Action::Publish => admin::DeployAction::Publish,
        Action::Widen => admin::DeployAction::Widen,
    }
}

fn notice(notice: &Notice) -> admin::DeployNotice {
    message!(DeployNotice { code: notice.code().to_owned(), message: notice.to_string(), is_warning: notice.is_warning() })
}

fn release_out(release: &NewRelease) -> admin::NewRelease {
    message!(NewRelease {
        product: release.product.to_string(),
        version: release.version.clone(),
        artifacts: release.artifacts.iter().map(Into::into).collect(),
        cohort: release.cohort.as_ref().map(ToString::to_string),
        selector: Some((&release.selector).into()),
        stages: release.stages.clone(),
        bake_ms: release.bake.map(Span::as_millis),
        max_failure_ppm: release.max_failure_share.map(Ppm::get),
        min_sample: release.min_sample,
        time_based: release.time_based,
        supersede: release.supersede,
        insert_unphased: release.insert_unphased,
        draft: release.draft,
        id: release.id.as_ref().map(ToString::to_string),
        protocols: release.protocols.iter().map(|protocol| protocol.as_str().to_owned()).collect(),
        public: release.public,
        new_product: release.new_product,
        auto_rollback: release.auto_rollback,
        trust_anonymous_reports: release.trust_anonymous_reports,
        no_rollback: release.no_rollback.clone(),
        max_unavailable: release.max_unavailable.map(|limit| limit.to_string()),
        metrics: MetricLimit::print_all(&release.metrics),
        notes: release.notes.clone(),
        ask: release.ask,
        deadline_ms: release.deadline.map(Timestamp::as_millis),
        replaces: release.replaces.iter().cloned().collect(),
        per_board: release.per_board,
    })
}

fn release_in(message: admin::NewRelease) -> Result<NewRelease, Invalid> {
    let at = |field: &'static str| move |invalid: Invalid| invalid.at(field);
    let protocol =
        |name: &String| Updater::parse(name).ok_or_else(|| Invalid::new("protocols", name, "is not a supported protocol"));
    Ok(NewRelease {
        product: ProductId::new(&message.product).map_err(at("product"))?,
        version: message.version,
        artifacts: message.artifacts.into_iter().map(Into::into).collect(),
        cohort: message.cohort.as_deref().map(CohortId::new).transpose().map_err(at("cohort"))?,
        selector: Selector::try_from(message.selector.unwrap_or_default()).map_err(malformed("selector"))?,
        stages: message.stages,
        bake: message.bake_ms.map(Span::from_millis),
        max_failure_share: message.max_failure_ppm.map(Ppm::new).transpose().map_err(at("max_failure_ppm"))?,
        min_sample: message.min_sample,
        time_based: message.time_based,
        supersede: message.supersede,
        insert_unphased: message.insert_unphased,
        draft: message.draft,
        id: message.id.as_deref().map(ReleaseId::new).transpose()?,
        protocols: message.protocols.iter().map(protocol).collect::<Result<_, _>>()?,
        public: message.public,
        new_product: message.new_product,
        auto_rollback: message.auto_rollback,
        trust_anonymous_reports: message.trust_anonymous_reports,
        no_rollback: message.no_rollback,
        max_unavailable: message
            .max_unavailable
            .as_deref()
            .map(MaxUnavailable::parse)
            .transpose()
            .map_err(at("max_unavailable"))?,
        metrics: MetricLimit::parse_all(&message.metrics).map_err(at("metrics"))?,
        notes: message.notes,
        ask: message.ask,
        deadline: message.deadline_ms.map(Timestamp::from_millis),
        replaces: message.replaces.into_iter().collect(),
        per_board: message.per_board,
    })
}

fn malformed(outer: &'static str) -> impl Fn(Malformed) -> Invalid {
    move |error| Invalid::new(error.field, "", error.problem.to_string()).within(outer)
}
