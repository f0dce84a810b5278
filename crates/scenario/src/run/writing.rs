//! Steps that write: `objects`, `do`, `apply`.

use tidegate_machine::{Outcome, Rejection};
use tidegate_manifest::ManifestError;
use tidegate_manifest::tree::Node;
use tidegate_model::{Command, Delete, Verb};

use super::verify::{at_rest, judge_write};
use super::{objects, precedence};
use crate::read;
use crate::report::Mismatch;
use crate::script::{Manifests, Scenario, Write, WriteKind};
use crate::world::World;

/// The apply at the start.
pub(super) fn objects(world: &mut World, scenario: &Scenario) -> Result<String, Mismatch> {
    let came = match scenario.objects.as_slice() {
        [] => String::new(),
        documents => {
            let result = world.write(None, None, Command::Apply(documents.to_vec()));
            let refused = |rejection: Box<Rejection>| {
                let (_, sentence) = placed(&rejection, &scenario.source_name, &scenario.manifests);
                Mismatch::new("the objects are taken", sentence)
            };
            told(result.map_err(refused)?)
        }
    };
    at_rest(world.settle())?;
    Ok(came)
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
    judge_write(refused_with, result, world.catalog().digest() != before, told)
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
            let result = world.write(None, None, Command::Apply(documents));
            result.map_err(|rejection| placed(&rejection, source_name, manifests))
        }
        Err(errors) if errors.iter().any(ManifestError::is_unknown_field) => {
            // A slip of the author; it must not pass for the refusal that the author meant.
            return Err(Mismatch::new("fields that manifests have", sentence(&errors)));
        }
        Err(errors) => Err(precedence::of_manifests(world, manifests, &sentence(&errors))),
    };
    judge_write(refused_with, result, world.catalog().digest() != before, told)
}

fn sentence(errors: &[ManifestError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// Code and sentence.
fn refusal(rejection: &Rejection) -> (String, String) {
    (rejection.code.as_str().to_owned(), rejection.to_string())
}

/// The same for an apply, with the place of the manifest that is refused.
fn placed(rejection: &Rejection, source_name: &str, manifests: &Manifests) -> (String, String) {
    let (code, sentence) = refusal(rejection);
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
    (code, format!("{sentence}{place}"))
}

fn told(outcome: Outcome) -> String {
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
        WriteKind::Transition(transition) => format!("{} {}", verb(&transition.verb), transition.release),
        WriteKind::Delete { object, .. } => format!("delete {} {}", object.kind.as_str(), object.id),
    }
}

fn verb(verb: &Verb) -> &'static str {
    tidegate_machine::lifecycle::Action::of(verb).as_str()
}
