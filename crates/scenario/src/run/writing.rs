//! Steps that write: `objects`, `do`, `apply`.

use tidegate_machine::lifecycle::Action;
use tidegate_machine::{Outcome, Rejection};
use tidegate_manifest::ManifestError;
use tidegate_manifest::tree::Node;
use tidegate_model::{Command, Delete};
use tidegate_virtual::Driver as _;

use super::verify::{converged, verify_write};
use super::{objects, precedence};
use crate::read;
use crate::report::Mismatch;
use crate::script::{Manifests, Scenario, Write, WriteKind};
use crate::world::World;

/// The apply at the start.
pub(super) fn objects(world: &mut World, scenario: &Scenario) -> Result<String, Mismatch> {
    let actual = match scenario.objects.as_slice() {
        [] => String::new(),
        documents => {
            let result = world.write(None, None, Command::Merge(documents.to_vec()));
            let refused = |rejection: Box<Rejection>| {
                let (_, message) = placed(&rejection, &scenario.source_name, &scenario.manifests);
                Mismatch::new("the objects are applied", message)
            };
            summary(result.map_err(refused)?)
        }
    };
    converged(world.converge())?;
    Ok(actual)
}

/// `do`.
pub(super) fn act(world: &mut World, act: &Write, refused_with: Option<&str>) -> Result<String, Mismatch> {
    let before = world.catalog().digest();
    let command = match (&act.what, &act.malformed) {
        (WriteKind::Transition(transition), Some(rule)) => Err(precedence::of_verb(world, transition, rule)),
        (WriteKind::Transition(transition), None) => Ok(Command::Transition(transition.clone())),
        (WriteKind::Delete { object, expected_version }, _) => {
            objects::resolve(world, object).map(|object| Command::Delete(Delete { object, expected_version: *expected_version }))
        }
    };
    let result = command.and_then(|command| {
        world.write(act.by.as_ref(), act.request_id.as_ref(), command).map_err(|rejection| refusal(&rejection))
    });
    verify_write(refused_with, result, world.catalog().digest() != before, summary)
}

/// `apply`: the manifests are read now.
pub(super) fn apply(
    world: &mut World,
    source_name: &str,
    manifests: &Manifests,
    refused_with: Option<&str>,
) -> Result<String, Mismatch> {
    let before = world.catalog().digest();
    let result = match manifests.documents(source_name) {
        Ok(documents) => {
            let result = world.write(None, None, Command::Merge(documents));
            result.map_err(|rejection| placed(&rejection, source_name, manifests))
        }
        Err(errors) if errors.iter().any(ManifestError::is_unknown_field) => {
            // A typo must not satisfy `expect_error`.
            return Err(Mismatch::new("known manifest fields", message(&errors)));
        }
        Err(errors) => Err(precedence::of_manifests(world, manifests, &message(&errors))),
    };
    verify_write(refused_with, result, world.catalog().digest() != before, summary)
}

fn message(errors: &[ManifestError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

fn refusal(rejection: &Rejection) -> (String, String) {
    (rejection.code.as_str().to_owned(), rejection.to_string())
}

/// Error code and message, with the location of the rejected manifest.
fn placed(rejection: &Rejection, source_name: &str, manifests: &Manifests) -> (String, String) {
    let (code, message) = refusal(rejection);
    let items = &manifests.0;
    let is_subject = |(_, item): &&(Option<String>, Node)| {
        let subject = rejection.subject.as_ref();
        read::object::named(item).zip(subject).is_some_and(|(name, subject)| {
            // Cohorts and devices are named with their product, and may be written without it.
            name.kind == subject.kind() && subject.id().rsplit('/').next() == name.id.rsplit('/').next()
        })
    };
    let field = rejection.fields.iter().find_map(|field| Some((items.get(field.document?)?, field.invalid.field.as_str())));
    let found = field.or_else(|| items.iter().find(is_subject).map(|item| (item, "")));
    let place = found.map(|((file, item), field)| {
        let mark = item.locate(field).mark;
        format!(" ({}:{}:{})", file.as_deref().unwrap_or(source_name), mark.line, mark.column)
    });
    let place = place.unwrap_or_default();
    (code, format!("{message}{place}"))
}

fn summary(outcome: Outcome) -> String {
    let mut text = format!("config version {}", outcome.config_version);
    for object in outcome.objects.iter().take(10) {
        text.push_str(&format!(", {} {} (version {})", object.reference, object.effect.as_str(), object.version));
    }
    for warning in outcome.warnings.iter().take(10) {
        text.push_str(&format!("; warning {warning}"));
    }
    text
}

/// Verb and release.
pub(super) fn title(act: &Write) -> String {
    match &act.what {
        WriteKind::Transition(transition) => format!("{} {}", Action::of(&transition.verb).as_str(), transition.release),
        WriteKind::Delete { object, .. } => format!("delete {} {}", object.kind.as_str(), object.id),
    }
}
