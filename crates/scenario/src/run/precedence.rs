//! Error precedence for writes that fail to parse.
//!
//! NOT_FOUND, ALREADY_EXISTS and CONFLICT precede INVALID_OBJECT. Such writes never reach the state machine, which enforces that.

use tidegate_machine::Code;
use tidegate_manifest::tree::Node;
use tidegate_model::Transition;

use super::objects;
use crate::read;
use crate::script::Manifests;
use crate::world::World;

/// Error code and message for a verb with an invalid option.
pub(super) fn of_verb(world: &World, transition: &Transition, rule: &str) -> (String, String) {
    let release = &transition.release;
    let code = match world.catalog().releases().get(release) {
        None => Code::NotFound,
        Some(stored) => stale(transition.expected_version, Some(stored.version)).unwrap_or(Code::InvalidObject),
    };
    refusal(code, &format!("release {release}: {rule}"))
}

/// Error code and message for an apply with invalid manifests.
pub(super) fn of_manifests(world: &World, manifests: &Manifests, rules: &str) -> (String, String) {
    let codes: Vec<Code> = manifests.0.iter().filter_map(|(_, item)| stale_manifest(world, item)).collect();
    let in_order = [Code::NotFound, Code::AlreadyExists, Code::Conflict];
    let first = in_order.into_iter().find(|code| codes.contains(code));
    refusal(first.unwrap_or(Code::InvalidObject), rules)
}

fn refusal(code: Code, message: &str) -> (String, String) {
    (code.as_str().to_owned(), format!("{}: {message}", code.as_str()))
}

/// The compare-and-set error of a manifest, regardless of its other fields.
fn stale_manifest(world: &World, manifest: &Node) -> Option<Code> {
    let expected = manifest.get("expected_version").and_then(|version| version.quote().parse().ok());
    let name = read::object::named(manifest)?;
    let stored = objects::resolve(world, &name).ok().and_then(|reference| world.catalog().get(&reference));
    stale(expected, stored.map(|object| object.version()))
}

/// The code of a compare-and-set that fails; `None` if it holds, or nothing is expected.
fn stale(expected: Option<u64>, stored: Option<u64>) -> Option<Code> {
    match (expected, stored) {
        (None, _) | (Some(0), None) => None,
        (Some(0), Some(_)) => Some(Code::AlreadyExists),
        (Some(_), None) => Some(Code::NotFound),
        (Some(expected), Some(stored)) => (expected != stored).then_some(Code::Conflict),
    }
}
