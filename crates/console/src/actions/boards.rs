//! Pauses, resumes or rolls back a version on all its boards. Any one of its releases names it.

use tidegate_machine::limits::BATCH_MAX;
use tidegate_model::{Catalog, Command, ObjectRef, Release, ReleaseId, Transition, Verb, abridged_with_comma, board, version_of};
use tidegate_planning::rollback::{self, Options, boards};
use tidegate_proto::admin::v1::PauseRequest;
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan};
use crate::context::Context;
use crate::limits::SUMMARY_ROWS;
use crate::params::invalid;
use crate::text::{self, flag, switch};

/// One version in one cohort.
struct Version<'c> {
    /// One for each board.
    releases: Vec<&'c Release>,
    /// In words.
    name: String,
    /// The arguments that name it on the command line.
    arguments: String,
    /// The same in a request.
    scope: PauseRequest,
    /// The page of its product.
    page: String,
}

impl<'c> Version<'c> {
    fn of(catalog: &'c Catalog, id: &ReleaseId) -> Result<Self> {
        let stored = catalog.releases().get(id).ok_or_else(|| RequestError::not_found(&ObjectRef::Release(id.clone())))?;
        let release @ Release { product, cohort, .. } = &stored.body;
        let releases = boards::of_version(catalog, release).map_err(invalid("release"))?;
        if releases.is_empty() {
            return Err(RequestError::field("release", id.as_str(), "is in a cohort whose boards have no releases of their own"));
        }
        let cohort = board::without_board(catalog, product, cohort);
        let version = version_of(catalog, release).map_or(id.as_str(), |version| version.as_str());
        let mut scope = PauseRequest::default();
        (scope.product, scope.cohort, scope.version) = (product.to_string(), Some(cohort.to_string()), Some(version.to_owned()));
        Ok(Self {
            releases,
            scope,
            name: format!("{product} {version} in {cohort}"),
            arguments: format!("{product}{}{}", flag("cohort", cohort.as_str()), flag("version", version)),
            page: format!("/releases/{product}"),
        })
    }
}

/// The request that pauses the version of a release on all boards.
pub fn pause_request(catalog: &Catalog, id: &ReleaseId) -> Result<PauseRequest> {
    Ok(Version::of(catalog, id)?.scope)
}

pub fn resume(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let Version { releases, arguments, .. } = subject(cx, dialog, "Resume")?;
    let has_failed_gate = !boards::to_resume(releases.iter().copied(), false).1.is_empty();
    let acknowledge = has_failed_gate && dialog.form.checkbox("acknowledge", "Also resume the boards whose gates have failed");
    let (resumed, failed) = boards::to_resume(releases, acknowledge);
    if resumed.is_empty() {
        let rule = if has_failed_gate { "the gates of all paused boards have failed." } else { "no board is paused." };
        return Err(RequestError::field("acknowledge", "", rule));
    }
    let effects = [
        Some(format!("This resumes {}: {}.", text::count(resumed.len() as u64, "board"), names(&resumed))),
        (!failed.is_empty()).then(|| format!("These stay paused, because their gates have failed: {}.", names(&failed))),
        acknowledge.then(|| "You acknowledge the failures so far. Only new failures stop a board again.".to_owned()),
    ];
    Ok(Some(Plan {
        verb: "Resume all boards",
        effects: effects.into_iter().flatten().collect(),
        command_line: format!("tidegate resume {arguments}{} --reason REASON", switch("acknowledge", acknowledge)),
        ..Plan::of_parts(batches(&resumed, &Verb::Resume { acknowledge }))
    }))
}

/// A batch cannot contain rollbacks, so each board has a command of its own.
pub fn roll_back(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let Version { releases, arguments, .. } = subject(cx, dialog, "Roll back")?;
    let options = super::rollback::options(cx, dialog, &releases);
    let catalog = &cx.view.catalog;
    let plans = Vec::from_iter(releases.iter().map(|release| rollback::plan(catalog, release, &options)));
    let mut effects = Vec::new();
    for (release, plan) in releases.iter().zip(&plans) {
        effects.push(match &plan.way_back {
            Ok(way) => super::rollback::effect(cx, release, way),
            Err(refusal) => format!("{} is only stopped, because its devices cannot go back: {refusal}.", release.id),
        });
        for notice in plan.notices.iter().map(|notice| text::sentence(notice)) {
            if !effects.contains(&notice) {
                effects.push(notice);
            }
        }
    }
    let is_permanent = plans.iter().any(|plan| plan.way_back.is_ok());
    let commands = Vec::from_iter(plans.iter().filter_map(|plan| plan.command.clone()));
    if let Some(refusal) = plans.iter().find_map(|plan| plan.way_back.as_ref().err()).filter(|_| commands.is_empty()) {
        return Err(RequestError::field("to", "", refusal.to_string()));
    }
    let Options { to, acknowledge, .. } = options;
    let flags = flag("to", &to.unwrap_or_default()) + &switch("acknowledge", acknowledge);
    Ok(Some(Plan {
        verb: if is_permanent { "Roll back all boards" } else { "Only stop them" },
        is_permanent,
        effects,
        command_line: format!("tidegate rollback {arguments}{flags} --reason REASON"),
        ..Plan::of_parts(commands)
    }))
}

fn subject<'a>(cx: &Context<'a>, dialog: &mut Dialog<'_>, verb: &str) -> Result<Version<'a>> {
    dialog.form.hidden("release");
    dialog.title = format!("{verb} all boards");
    let version = Version::of(&cx.view.catalog, &cx.release(cx.params.get("release"))?.body.id)?;
    (dialog.title, dialog.back) = (format!("{verb} all boards of {}", version.name), version.page.clone());
    Ok(version)
}

fn batches(releases: &[&Release], verb: &Verb) -> Vec<Command> {
    let step = |release: &&Release| Command::Transition(Transition::new(release.id.clone(), verb.clone()));
    releases.chunks(BATCH_MAX).map(|chunk| Command::Batch(chunk.iter().map(step).collect())).collect()
}

fn names(releases: &[&Release]) -> String {
    abridged_with_comma(releases.iter().map(|release| &release.id), SUMMARY_ROWS).to_string()
}
