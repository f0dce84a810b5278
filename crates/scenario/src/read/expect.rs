//! Parses the expected response.

use tidegate_eligibility::Reason;
use tidegate_machine::rejection::Code;
use tidegate_manifest::read::{Context, Fields, suggestion, values};
use tidegate_manifest::tree::{Data, Node};

use super::clock::Clock;
use crate::response::{Expectation, ResponseField, Value};

/// `expect: {...}` of a check, `others: {...}` of a fleet.
pub(super) fn response(clock: Clock) -> impl FnOnce(&mut Context<'_>, &Node, &str) -> Option<Expectation> {
    values::nested(move |fields| {
        let mut expectation = Expectation::default();
        for field in ResponseField::ALL {
            if let Some(value) = response_field(fields, clock, field) {
                expectation.fields.push((field, value));
            }
        }
        expectation.trace_has = fields.optional("trace_has", codes).unwrap_or_default();
        Some(expectation)
    })
}

/// The expected value of one field; `null` is one, too.
fn response_field(fields: &mut Fields<'_, '_, '_>, clock: Clock, field: ResponseField) -> Option<Value<'static>> {
    let name = field.as_str();
    match field {
        ResponseField::Eligible => fields.optional(name, values::flag).map(Value::Flag),
        ResponseField::Reason => fields.optional(name, reason).map(|text| Value::Text(text.into())),
        ResponseField::TargetRelease
        | ResponseField::TargetBundle
        | ResponseField::Version
        | ResponseField::Urgency
        | ResponseField::InstallMode
        | ResponseField::Source
        | ResponseField::Node
        | ResponseField::Nonce => fields.optional(name, values::verbatim).map(|text| Value::Text(text.into())),
        ResponseField::ConfigVersion | ResponseField::StalenessMs | ResponseField::RetryAfterS => {
            fields.optional(name, values::number).map(Value::Number)
        }
        ResponseField::NextEligibleAt | ResponseField::ExpiresAt => {
            let read = |context: &mut Context<'_>, node: &Node, path: &str| clock.read(context, node, path);
            fields.optional(name, read).map(Value::Instant)
        }
        ResponseField::Artifacts => fields.optional(name, artifacts).map(Value::ExpectedArtifacts),
    }
    .or_else(|| fields.node.get(name).filter(|value| value.is_null()).map(|_| Value::Nothing))
}

/// A known reason code. An unknown one would always fail, or pass vacuously.
fn reason(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    let known: Vec<_> = Reason::ALL.iter().map(|reason| reason.as_str()).collect();
    known_code(context, node, path, &known, "reason")
}

/// The code of a refusal.
pub(super) fn code(context: &mut Context<'_>, node: &Node, path: &str) -> Option<String> {
    let mut known: Vec<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
    known.extend([Reason::UnknownProduct.as_str(), Reason::InvalidRequest.as_str()]);
    known_code(context, node, path, &known, "error code")
}

fn known_code(context: &mut Context<'_>, node: &Node, path: &str, known: &[&'static str], what: &str) -> Option<String> {
    let written = values::verbatim(context, node, path)?;
    if known.contains(&written.as_str()) {
        return Some(written);
    }
    let lowercase: Vec<String> = known.iter().map(|code| code.to_lowercase()).collect();
    let lowercase: Vec<&str> = lowercase.iter().map(String::as_str).collect();
    let rule = match suggestion(&written, &lowercase) {
        Some(nearest) => format!("is not a known {what}; did you mean {}?", nearest.to_uppercase()),
        None => format!("is not a known {what}"),
    };
    context.refuse(node, path, rule);
    None
}

/// A code, or a list of them.
fn codes(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Vec<String>> {
    match &node.data {
        Data::Scalar(_) => reason(context, node, path).map(|code| vec![code]),
        Data::List(_) => values::list(reason)(context, node, path),
        Data::Map(_) => {
            context.refuse(node, path, "must be a reason code, or a list of them");
            None
        }
    }
}

/// A list of artifacts, each with the fields to compare.
fn artifacts(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Node> {
    let item = values::nested(|fields| {
        for name in ["name", "size", "sha256", "base_sha256", "url"] {
            fields.find(name);
        }
        Some(())
    });
    values::list(item)(context, node, path).map(|_| node.clone())
}
