//! Parses a test file. Unknown keys, verbs and fields are errors, so that a typo cannot disable an assertion.
//!
//! Values in checks, events and applied manifests are validated when the step runs, so that a test can expect their rejection.

mod act;
mod clock;
mod events;
mod expect;
mod fleet;
mod manifests;
pub(crate) mod object;
mod request;

use tidegate_manifest::read::{Context, Errors, Fields, values};
use tidegate_manifest::tree::{Budget, Data, Node, read};
use tidegate_manifest::{ManifestError, Source};
use tidegate_model::{Invalid, Manifest};

use self::clock::Clock;
pub use self::manifests::ReadFile;
use self::manifests::{manifests, no_directory};
use crate::limits;
use crate::script::{Action, Expected, Manifests, Scenario, Step};

/// Reads one file.
///
/// # Errors
/// All errors, each with file, line, column, step, field, value and rule.
pub fn load(source: &Source) -> Result<Scenario, Vec<ManifestError>> {
    load_with_files(source, &no_directory)
}

/// Reads one file, and the files with manifests that it names.
///
/// # Errors
/// As [`load`]; also what is wrong with those files.
pub fn load_with_files(source: &Source, files: &ReadFile<'_>) -> Result<Scenario, Vec<ManifestError>> {
    let mut errors = Errors::default();
    let scenario = file(source, files, &mut errors);
    let found = errors.into_result(scenario)?;
    Ok(found.expect("a file that is no test has at least one error"))
}

fn file(source: &Source, files: &ReadFile<'_>, errors: &mut Errors) -> Option<Scenario> {
    let nothing = Node::unmarked(Data::Map(Vec::new()));
    let bytes = source.text.len();
    if bytes > limits::FILE_BYTES_MAX {
        let rule = format!("a file of {bytes} bytes must have at most {}", limits::FILE_BYTES_MAX);
        Context::new(&source.name, errors).report(&nothing, Invalid::new("", "", rule));
        return None;
    }
    let (documents, parse_errors) = read(&source.name, &source.text, &mut Budget::default());
    let has_parse_errors = !parse_errors.is_empty();
    parse_errors.into_iter().for_each(|error| errors.push(error));
    let mut context = Context::new(&source.name, errors);
    match documents.as_slice() {
        [document] => scenario(source, files, &mut context, document),
        [] if has_parse_errors => None,
        [] => {
            context.report(&nothing, Invalid::new("", "", "is empty: a test has name, start and steps"));
            None
        }
        [_, second, ..] => {
            context.report(second, Invalid::new("", "", "a file has one document, the test"));
            None
        }
    }
}

fn scenario(source: &Source, files: &ReadFile<'_>, context: &mut Context<'_>, node: &Node) -> Option<Scenario> {
    let mut fields = Fields::open(context, node, "")?;
    let name = fields.required("name", values::verbatim);
    let start = fields.required("start", values::instant);
    let seed = fields.optional("seed", values::verbatim);
    let live_checks = fields.optional("live_checks", values::flag).unwrap_or_default();
    let manifests = fields.optional("objects", manifests(files)).unwrap_or_default();
    let objects = documents(fields.context, &source.name, &manifests);
    let clock = Clock { start: start.unwrap_or_default() };
    let steps =
        fields.required("steps", |context: &mut Context<'_>, node: &Node, path: &str| steps(context, node, path, clock, files));
    fields.finish();
    Some(Scenario {
        name: name?,
        source_name: source.name.clone(),
        start: start?,
        seed: seed.unwrap_or_default(),
        live_checks,
        objects,
        manifests,
        steps: steps?,
    })
}

/// Decodes the manifests of `objects`.
fn documents(context: &mut Context<'_>, source_name: &str, manifests: &Manifests) -> Vec<Manifest> {
    manifests.documents(source_name).unwrap_or_else(|errors| {
        errors.into_iter().for_each(|error| context.push(error));
        Vec::new()
    })
}

fn steps(context: &mut Context<'_>, node: &Node, path: &str, clock: Clock, files: &ReadFile<'_>) -> Option<Vec<Step>> {
    let Data::List(items) = &node.data else {
        context.refuse(node, path, "must be a list of steps");
        return None;
    };
    if items.is_empty() || items.len() > limits::STEPS_MAX {
        context.refuse(node, path, format!("must have 1 to {} steps, has {}", limits::STEPS_MAX, items.len()));
        return None;
    }
    let mut now = clock.start;
    let mut steps = Vec::new();
    for (i, item) in items.iter().enumerate() {
        context.document = format!("step {}", i + 1);
        let Some(mut step) = step(context, item, clock, files) else { continue };
        if let Some(at) = step.at {
            if at < now {
                let place = item.get("at").unwrap_or(item);
                context.refuse(place, "at", format!("must not go back: it is {now} already, and this is {at}"));
            }
            now = now.max(at);
        }
        step.number = i + 1;
        steps.push(step);
    }
    context.document.clear();
    Some(steps)
}

const ACTIONS: [&str; 7] = ["check", "fleet", "do", "apply", "events", "expect_rollout", "expect_object"];

fn step(context: &mut Context<'_>, node: &Node, clock: Clock, files: &ReadFile<'_>) -> Option<Step> {
    let mut fields = Fields::open(context, node, "")?;
    let at = fields.optional("at", |context: &mut Context<'_>, node: &Node, path: &str| clock.read(context, node, path));
    let there = ACTIONS.iter().filter(|name| node.get(name).is_some()).count();
    let mut refused_with = None;
    let action = if there == 0 && node.get("at").is_some() {
        Some(Action::Wait)
    } else {
        let which = fields.exactly_one(&ACTIONS);
        let action = which.and_then(|which| action(&mut fields, which, clock, files));
        if matches!(which, Some("do" | "apply" | "events")) {
            refused_with = refusal(&mut fields);
        } else if which.is_none() {
            // Expectations cannot be validated without a valid action.
            for name in ["expect", "expect_error"] {
                fields.find(name);
            }
        }
        action
    };
    fields.finish();
    Some(Step { number: 0, line: node.mark.line, at, action: action?, refused_with })
}

fn action(fields: &mut Fields<'_, '_, '_>, which: &str, clock: Clock, files: &ReadFile<'_>) -> Option<Action> {
    match which {
        "check" => {
            let request = fields.required("check", values::nested(|fields| Some(request::request(fields))));
            let expected = fields.optional("expect", expect::response(clock));
            let error = refusal(fields);
            if let (Some(_), Some(_)) = (&expected, &error) {
                fields.context.refuse(fields.node, "expect_error", "must not be combined with expect");
            }
            let expected = match (expected, error) {
                (_, Some(code)) => Expected::Error(code),
                (Some(expected), None) => Expected::Response(expected),
                (None, None) => Expected::Nothing,
            };
            Some(Action::Check { request: request?, expected })
        }
        "fleet" => {
            let fleet = fields.required("fleet", values::nested(fleet::fleet));
            let fleet = fleet::with_expectation(fields, clock, fleet?);
            Some(Action::Fleet(Box::new(fleet)))
        }
        "do" => fields.required("do", values::nested(act::act)).map(Box::new).map(Action::Do),
        "apply" => fields.required("apply", manifests(files)).map(Action::Apply),
        "events" => fields.required("events", events::events(clock)).map(Action::Events),
        "expect_rollout" => fields.required("expect_rollout", values::nested(object::rollout)).map(Action::ExpectRollout),
        _ => fields.required("expect_object", object::object).map(Action::ExpectObject),
    }
}

/// The code of `expect_error`, if there is one.
fn refusal(fields: &mut Fields<'_, '_, '_>) -> Option<String> {
    fields.optional("expect_error", expect::code)
}
