//! The read-only `status` of an object.

use tidegate_model::{Created, Object, Release, Rollout, RolloutState, SaltOrigin, Span};

use super::map::Map;
use super::value::Value;
use crate::kinds::exposure;

/// Revision and creation of any object; the rollout of a release.
pub fn status(object: &Object) -> Map {
    let Created { config_version, seq } = object.created();
    let created = Map::default().put("config_version", Value::number(config_version)).put("seq", Value::number(seq));
    let map = Map::default().put("version", Value::number(object.version())).put("created", created.into_value());
    match object {
        Object::Product(stored) => {
            let identifies = stored.body.version_identifies_release.unwrap_or(false);
            map.put("version_identifies_release", Value::Bool(identifies))
        }
        Object::Bundle(stored) => map.text("state", stored.body.state.as_str()),
        Object::Release(stored) => release(map, &stored.body),
        Object::Hold(stored) => map.text("author", &stored.body.author),
        Object::Attestation(stored) => map.optional_instant("at", Some(stored.body.at)),
        _ => map, // Other kinds have no further status.
    }
}

fn release(map: Map, release: &Release) -> Map {
    let map = map
        .text("state", release.rollout.state.as_str())
        .put("disabled", Value::Bool(release.disabled))
        .put("linked", Value::Bool(release.linked))
        .put("next", release.next.as_ref().map_or(Value::Null, Value::text))
        .some_texts("consents", &release.consents);
    rollout(map, &release.rollout)
}

fn rollout(map: Map, rollout: &Rollout) -> Map {
    let salt_origin = match &rollout.salt_origin {
        _ if rollout.salt.is_none() => None,
        SaltOrigin::Fresh => Some("fresh".to_owned()),
        SaltOrigin::Inherited(from) => Some(format!("inherited from {from}")),
        SaltOrigin::CohortFixed => Some("cohort".to_owned()),
    };
    let passed = |passed: &tidegate_model::PassedStage| {
        Map::default().text("name", &passed.name).put("exposure", exposure::print(&passed.exposure)).into_value()
    };
    let cells = rollout.cells.iter().fold(Map::default(), |map, (domain, cell)| map.text(domain, cell.state.as_str()));
    let is_live = rollout.state != RolloutState::Draft;
    let some_span = |span: Span| (span != Span::ZERO).then_some(span);
    map.optional_text("salt", rollout.salt)
        .optional_text("salt_origin", salt_origin)
        .optional_instant("activated_at", rollout.activated_at)
        .optional("stage_index", is_live.then(|| Value::number(rollout.stage_index)))
        .optional_text("stage_state", is_live.then(|| rollout.stage_state.as_str()))
        .optional_instant("stage_opened_at", rollout.stage_opened_at)
        .optional_instant("stage_settled_at", rollout.stage_settled_at)
        .optional_text("stage_paused", some_span(rollout.stage_paused))
        .some_list("passed", rollout.passed.iter().map(passed))
        .some_map("cells", cells)
        .optional_instant("paused_at", rollout.paused_at)
        .optional_text("paused_total", some_span(rollout.paused_total))
        .optional("admitted", (rollout.admitted_max > 0).then(|| Value::number(tidegate_model::roster::size(rollout))))
        .optional_instant("paced_since", rollout.late_pacing.map(|pacing| pacing.since))
        .some_texts("open_boards", &rollout.open_boards)
        .some_texts("approvals", &rollout.approvals)
        .flag("gate_failed", rollout.gate_failed)
        .optional_text("revert_to", rollout.revert_to.as_ref())
        .optional("revert_percent", rollout.revert_to.is_some().then(|| exposure::print_percent(rollout.revert_share)))
        .flag("open_barrier", rollout.open_barrier)
        .flag("was_completed", rollout.was_completed)
        .some_text("reason", &rollout.reason)
        .optional_text("flag", rollout.flag.as_ref())
        .optional_text("held", rollout.held.as_ref())
}
