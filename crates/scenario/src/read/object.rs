//! Names of objects, and what is expected of objects and rollouts.

use std::collections::BTreeSet;

use tidegate_controller::status::{Action, Cause, State};
use tidegate_machine::SubStatus;
use tidegate_manifest::read::{Context, Fields, field_names, values};
use tidegate_manifest::tree::Node;
use tidegate_model::{ObjectKind, ReleaseId, RolloutState};

use crate::response::Value;
use crate::script::{ObjectExpectation, ObjectName, RolloutExpectation, RolloutField};

/// `{kind, id}`; cohorts and devices may be written `PRODUCT/ID` or have a `product` beside it, a policy is named by its
/// `release`, an attestation by `BUNDLE/TYPE/BY` or by these three fields.
pub(super) fn name(fields: &mut Fields<'_, '_, '_>) -> Option<ObjectName> {
    let kind = fields.required("kind", values::word(ObjectKind::NAMES))?;
    let mut id = fields.optional("id", values::verbatim);
    let mut product = None;
    match kind {
        ObjectKind::Policy => id = id.or(fields.optional("release", values::verbatim)),
        ObjectKind::Cohort | ObjectKind::Device => product = fields.optional("product", values::verbatim),
        ObjectKind::Attestation => {
            let mut part = |name| fields.optional(name, values::verbatim);
            let parts = (part("bundle"), part("type"), part("by"));
            if let (None, (Some(bundle), Some(kind), Some(by))) = (&id, parts) {
                id = Some(format!("{bundle}/{kind}/{by}"));
            }
        }
        _ => {} // Every other kind is named by its id.
    }
    if id.is_none() {
        let (node, path) = (fields.node, fields.path("id"));
        fields.context.report(node, tidegate_model::Invalid::new(path, "", "must be given"));
    }
    Some(ObjectName { kind, id: id?, product })
}

pub(super) fn release(context: &mut Context<'_>, node: &Node, path: &str) -> Option<ReleaseId> {
    values::checked_verbatim(ReleaseId::new)(context, node, path)
}

/// The object that a manifest names, even if its other fields are invalid.
pub(crate) fn named(manifest: &Node) -> Option<ObjectName> {
    let text = |name: &str| manifest.given(name).map(|node| node.quote().to_owned());
    let kind = ObjectKind::parse(&text("kind")?.to_ascii_lowercase())?;
    let id = match kind {
        ObjectKind::Policy => text("release")?,
        ObjectKind::Attestation => format!("{}/{}/{}", text("bundle")?, text("type")?, text("by")?),
        ObjectKind::Failure => format!("{}/{}", text("bundle")?, text("device")?),
        _ => text("id")?, // Every other kind is named by its id.
    };
    Some(ObjectName { kind, id, product: text("product") })
}

/// `expect_object: {...}`.
pub(super) fn object(context: &mut Context<'_>, node: &Node, path: &str) -> Option<ObjectExpectation> {
    let mut fields = Fields::open(context, node, path)?;
    let object = name(&mut fields)?;
    let exists = fields.optional("exists", values::flag).unwrap_or(true);
    let version = fields.optional("version", values::number);
    let mut software_version = None;
    if matches!(object.kind, ObjectKind::Release | ObjectKind::Bundle) {
        software_version = fields.optional("software_version", values::verbatim).map(Some);
        if node.get("software_version").is_some_and(Node::is_null) {
            software_version = Some(None);
        }
    }
    let mut expected = Vec::new();
    for name in field_names(object.kind) {
        // `version` is the compare-and-set number of every kind here.
        if matches!(name, "id" | "version") {
            continue;
        }
        fields.find(name);
        if let Some(value) = node.get(name) {
            expected.push((name.to_owned(), value.clone()));
        }
    }
    if !exists && (version.is_some() || software_version.is_some()) {
        fields.context.refuse(node, path, "must not expect field values together with exists: false");
    }
    fields.finish();
    Some(ObjectExpectation { object, exists, version, software_version, fields: expected })
}

/// `expect_rollout: {...}`.
pub(super) fn rollout(fields: &mut Fields<'_, '_, '_>) -> Option<RolloutExpectation> {
    let release = fields.required("release", release);
    let mut expected = Vec::new();
    let text = |text: &str| Value::Text(text.to_owned().into());
    for field in RolloutField::ALL {
        let name = field.as_str();
        let expectation = match field {
            RolloutField::State => fields.optional(name, values::word(RolloutState::NAMES)).map(|state| text(state.as_str())),
            RolloutField::SubStatus => fields.optional(name, values::word(SubStatus::NAMES)).map(|status| text(status.as_str())),
            RolloutField::Stage | RolloutField::Reason | RolloutField::Flag => {
                fields.optional(name, values::verbatim).map(|written| text(&written))
            }
            RolloutField::Status => fields.optional(name, values::word(State::NAMES)).map(|state| text(state.as_str())),
            RolloutField::Cause => fields.optional(name, values::word(Cause::NAMES)).map(|cause| text(cause.as_str())),
            RolloutField::Causes => fields
                .optional(name, values::list(values::word(Cause::NAMES)))
                .map(|causes| Value::Set(causes.iter().map(|cause| cause.as_str().to_owned()).collect())),
            RolloutField::Offered => fields.optional(name, values::flag).map(Value::Flag),
            RolloutField::Action => fields.optional(name, values::word(Action::NAMES)).map(|action| text(action.as_str())),
            RolloutField::Admitted
            | RolloutField::Targets
            | RolloutField::Blocked
            | RolloutField::Succeeded
            | RolloutField::Failed => fields.optional(name, values::number).map(Value::Number),
            RolloutField::OpenDomains | RolloutField::PassedDomains => fields.optional(name, domains).map(Value::Set),
        };
        let is_null = fields.node.get(name).is_some_and(Node::is_null);
        if let Some(expectation) = expectation.or_else(|| is_null.then_some(Value::Nothing)) {
            expected.push((field, expectation));
        }
    }
    Some(RolloutExpectation { release: release?, fields: expected })
}

/// A list of domain values; their order does not matter.
fn domains(context: &mut Context<'_>, node: &Node, path: &str) -> Option<BTreeSet<String>> {
    values::list(values::verbatim)(context, node, path).map(BTreeSet::from_iter)
}
