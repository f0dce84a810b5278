//! Executes rollbacks: those of operators, and those that follow a failed gate.

use tidegate_model::withdrawal::{self, Withdrawal};
use tidegate_model::{
    Gate, IdentityMode, ObjectRef, Ppm, Release, ReleaseId, Rollback, RollbackSettings, RollbackSettingsChange, RolloutState,
    Transition, Verb,
};

use super::{rule, target_copy, transition};
use crate::edit::{BumpRevision, Edit};
use crate::follows;
use crate::limits::GUARDED_PRODUCTS_MAX;
use crate::rejection::{Cause, Code};
use crate::rollback::{self, Plan, Refusal, Target};
use crate::settings::SAFE_DEFAULTS;
use crate::state::State;

pub(super) fn execute(edit: &mut Edit, command: &Rollback) -> Result<(), Cause> {
    let name = ObjectRef::Release(command.release.clone());
    edit.name(name.clone());
    let release = edit.release(&command.release).ok_or_else(|| Cause::NotFound { object: name.clone() })?;
    let plan = rollback::plan_at(
        edit.settings.cluster_version,
        edit.before(),
        &release.body,
        Target::Planned(&command.to),
        command.acknowledge,
    )
    .and_then(|mut plan| {
        for id in &command.others {
            let other = edit.before().releases().get(id).filter(|other| other.body.product == release.body.product);
            let other = other.ok_or_else(|| Refusal::Unknown(id.to_string()))?;
            rollback::no_way_back(edit.before(), &other.body).map_or(Ok(()), Err)?;
            if !plan.releases.contains(id) {
                plan.releases.push(id.clone());
            }
        }
        Ok(plan)
    });
    let plan = plan.map_err(|refusal| Cause::guard(Code::NoRollback, name, refusal.to_string()))?;
    apply(edit, &plan, command.reason.as_ref(), command.acknowledge)
}

/// Rolls back a release whose `gate` has just failed, if that is asked for and possible. Otherwise it stays stopped.
pub(super) fn after_failed_gate(edit: &mut Edit, release: &Release, gate: Option<&Gate>) -> Result<(), Cause> {
    let settings = edit.trust.rollback_settings(&release.product);
    let is_authenticated = edit
        .product(&release.product)
        .is_some_and(|it| IdentityMode::in_force(&it.body, &edit.trust.products) >= IdentityMode::Reports);
    let is_allowed = |is_automatic, trusts_anonymous| is_automatic && (is_authenticated || trusts_anonymous);
    let is_wanted = is_allowed(settings.is_automatic, settings.trusts_anonymous_reports)
        || gate.is_some_and(|gate| is_allowed(gate.auto_rollback, gate.trust_anonymous_reports));
    match is_wanted.then(|| rollback::plan_at(edit.settings.cluster_version, edit.before(), release, Target::Default, false)) {
        Some(Ok(plan)) => apply(edit, &plan, Some(&release.rollout.reason), false),
        Some(Err(_)) | None => Ok(()),
    }
}

/// Stops the offers of the old version, or continues them. False unless that changes a rollback.
pub(super) fn set_halted(edit: &mut Edit, release: &Release, is_halted: bool) -> bool {
    let since = withdrawal::rollback_since(&release.rollout).filter(|_| withdrawal::is_halted(&release.rollout) != is_halted);
    let Some(since) = since else { return false };
    let mut release = release.clone();
    release.rollout.revert_share = if is_halted { Ppm::NOBODY } else { Ppm::EVERYBODY };
    Withdrawal::Rollback { since, is_halted }.write(&mut release.rollout);
    edit.put(release, BumpRevision::Yes);
    true
}

/// Whether the product lets one caller roll this release back to its default target.
pub(crate) fn needs_no_review(state: &State, command: &Rollback, edit: &Edit) -> bool {
    let Some(release) = state.catalog().releases().get(&command.release).map(|stored| &stored.body) else { return false };
    let window = state.trust().rollback_settings(&release.product).without_review_for;
    let plan = || {
        rollback::plan_at(
            edit.settings.cluster_version,
            state.catalog(),
            release,
            Target::Planned(&command.to),
            command.acknowledge,
        )
    };
    // The copy with which an environment starts is as old as its origin.
    let is_split_off = tidegate_model::environment::parent(state.catalog(), &release.product, &release.cohort).is_some();
    let origin = release.id.as_str().rsplit_once('@').filter(|_| is_split_off).map(|(id, _)| state.catalog().releases().get(id));
    let dated = origin.map_or(Some(release), |origin| Some(&origin?.body));
    dated.and_then(|dated| dated.rollout.stage_opened_at).is_some_and(|at| (at..at.plus(window)).contains(&edit.now))
        && plan().is_ok_and(|plan| plan.is_default && command.others.iter().all(|id| plan.releases.contains(id)))
}

pub(super) fn change_settings(
    edit: &mut Edit,
    RollbackSettingsChange { product, settings }: &RollbackSettingsChange,
) -> Result<(), Cause> {
    if edit.trust.rollback_settings(product) == *settings {
        return Ok(());
    }
    let table = &mut edit.trust_mut().rollbacks;
    if *settings == RollbackSettings::default() {
        table.remove(product);
    } else {
        table.insert(product.clone(), *settings);
    }
    rule(table.len() <= GUARDED_PRODUCTS_MAX, "products", table.len(), || format!("must be at most {GUARDED_PRODUCTS_MAX}"))
}

fn apply(edit: &mut Edit, plan: &Plan, reason: Option<&String>, acknowledge: bool) -> Result<(), Cause> {
    if let Some(target) =
        edit.release(&plan.target).and_then(|target| rollback::acknowledged(edit.settings.cluster_version, &target.body))
    {
        edit.put(target, BumpRevision::Yes);
    }
    if edit.settings.cluster_version >= SAFE_DEFAULTS {
        target_copy::add_missing(edit, plan);
    }
    for id in &plan.releases {
        let family = |edit: &Edit| -> Vec<Release> {
            let own = edit.release(id).map(|stored| stored.body.clone());
            own.iter().flat_map(|own| follows::copies(edit, own)).chain(own.clone()).collect()
        };
        let before = family(edit);
        let target = edit
            .release(id)
            .and_then(|it| rollback::target_in(edit.settings.cluster_version, edit.before(), &plan.target, &it.body.cohort));
        // A withdrawn release that stayed required would keep its former devices from the fix.
        let verb =
            Verb::Withdraw { revert_to: target.or(Some(plan.target.clone())), revert_share: Ppm::EVERYBODY, open_barrier: true };
        transition::execute(edit, &Transition { reason: reason.cloned(), ..Transition::new(id.clone(), verb) })?;
        for mut release in family(edit).into_iter().filter(|it| it.rollout.state == RolloutState::RolledBack) {
            let Some(to) = &release.rollout.revert_to else { continue };
            let since = began_at(&before, &release.id, to, acknowledge).unwrap_or(edit.now);
            Withdrawal::Rollback { since, is_halted: false }.write(&mut release.rollout);
            edit.put(release, BumpRevision::Yes);
        }
    }
    Ok(())
}

/// When the same rollback began, if it goes on. Failures before that time do not halt it.
fn began_at(before: &[Release], id: &ReleaseId, to: &ReleaseId, acknowledge: bool) -> Option<tidegate_model::Timestamp> {
    let rollout = &before.iter().find(|release| release.id == *id)?.rollout;
    let goes_on = rollout.revert_to.as_ref() == Some(to) && !(acknowledge && withdrawal::is_halted(rollout));
    withdrawal::rollback_since(rollout).filter(|_| goes_on)
}
