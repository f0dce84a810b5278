//! `do`: a verb with its release and its options.
//!
//! An invalid option value is not a parse error: the step runs and is rejected, like a manifest with that value.

use tidegate_manifest::read::{Context, Errors, Fields, Read, values};
use tidegate_model::{CohortId, DeviceKey, Ppm, Principal, RequestId, Transition, Verb};

use super::object;
use crate::script::{Write, WriteKind};

const VERBS: [&str; 13] = [
    "publish", "pause", "resume", "withdraw", "complete", "advance", "approve", "discard", "disable", "enable", "clear",
    "promote", "delete",
];

/// `do: {VERB: RELEASE, ...}`.
pub(super) fn act(fields: &mut Fields<'_, '_, '_>) -> Option<Write> {
    let verb = fields.exactly_one(&VERBS);
    let by = fields.optional("by", values::checked_verbatim(Principal::new));
    let request_id = fields.optional("request_id", values::checked(RequestId::new));
    let expected_version = fields.optional("expected_version", values::number);
    let reason = fields.optional("reason", values::verbatim);
    let mut malformed = None;
    let what = match verb {
        None => None,
        Some("delete") => {
            let object = fields.required("delete", values::nested(object::name));
            object.map(|object| WriteKind::Delete { object, expected_version })
        }
        Some(verb) => {
            let release = fields.required(verb, object::release);
            let verb = options(fields, verb, by.clone(), &mut malformed);
            release.zip(verb).map(|(release, verb)| WriteKind::Transition(Transition { release, expected_version, reason, verb }))
        }
    };
    Some(Write { by, request_id, what: what?, malformed })
}

/// The verb with the options that go with it; an option of another verb is an unknown field.
fn options(fields: &mut Fields<'_, '_, '_>, verb: &str, by: Option<Principal>, malformed: &mut Option<String>) -> Option<Verb> {
    Some(match verb {
        "publish" => Verb::Publish { supersede: flag(fields, "supersede"), insert_unphased: flag(fields, "insert_unphased") },
        "pause" => Verb::Pause,
        "resume" => Verb::Resume { acknowledge: flag(fields, "acknowledge") },
        "withdraw" => Verb::Withdraw {
            revert_to: value(fields, "revert_to", malformed, object::release),
            revert_share: value(fields, "revert_percent", malformed, values::percent).unwrap_or(Ppm::EVERYBODY),
            open_barrier: flag(fields, "open_barrier"),
        },
        "complete" => Verb::Complete,
        "advance" => Verb::Advance { domain: fields.optional("domain", values::verbatim) },
        "approve" => Verb::Approve { by, device: value(fields, "device", malformed, values::checked_verbatim(DeviceKey::new)) },
        "discard" => Verb::Discard,
        "disable" => Verb::Disable,
        "enable" => Verb::Enable,
        "clear" => Verb::Clear { device: fields.required("device", values::checked_verbatim(DeviceKey::new))? },
        _ => {
            let to = fields.required("to", values::checked(CohortId::new));
            let new_id = fields.optional("as", object::release);
            let keep_version = flag(fields, "keep_version");
            Verb::Promote { to: to?, new_id, keep_version }
        }
    })
}

/// Parses an option, deferring its error to the step.
fn value<T>(
    fields: &mut Fields<'_, '_, '_>,
    name: &'static str,
    malformed: &mut Option<String>,
    read: impl Read<T>,
) -> Option<T> {
    let node = fields.find(name)?;
    let mut errors = Errors::default();
    let value = read(&mut Context::new("", &mut errors), node, name);
    if let Some(error) = errors.into_result(()).err().and_then(|errors| errors.into_iter().next()) {
        *malformed = Some(format!("{}: \"{}\" {}", error.field, error.value, error.rule));
    }
    value
}

fn flag(fields: &mut Fields<'_, '_, '_>, name: &'static str) -> bool {
    fields.optional(name, values::flag).unwrap_or(false)
}
