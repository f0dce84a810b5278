//! What an action asks for, and what it intends.

use tidegate_manifest::print;
use tidegate_model::{CohortId, Command, DeviceKey, Document, ObjectRef, Product, ProductId, Span, Spec, Timestamp};
use tidegate_replica::{RequestError, Result};

use crate::context::Context;
use crate::params::invalid;
use crate::widgets::{Form, choices};

/// The page of an action. It is shown even if planning fails, so declare all fields before validating any.
pub struct Dialog<'a> {
    pub name: &'a str,
    pub is_submitted: bool,
    pub title: String,
    /// The current state of the subject.
    pub state: String,
    /// Where Cancel leads.
    pub back: String,
    pub form: Form<'a>,
    /// With the parameter `all`, the devices that the search in `filter` finds.
    pub matches: Vec<(ProductId, DeviceKey)>,
}

#[derive(Default)]
pub struct Plan {
    /// `None` for an operation on a node, or if it has `parts`.
    pub command: Option<Command>,
    /// Commands that succeed or fail independently. Their devices are not counted.
    pub parts: Vec<Command>,
    /// The command followed by the automatic step that it allows. If set, devices are counted for this one.
    pub consequence: Option<Command>,
    /// The label of the button.
    pub verb: &'static str,
    pub is_permanent: bool,
    /// The effect in words.
    pub effects: Vec<String>,
    pub command_line: String,
    /// Objects that the effect depends on, besides those that it changes.
    pub depends_on: Vec<ObjectRef>,
    /// The only devices that it can affect; empty if it can affect any.
    pub devices: Vec<(ProductId, DeviceKey)>,
    /// Where success leads, if not where Cancel does.
    pub next: Option<String>,
}

impl Plan {
    /// Executes one or more independent commands.
    pub fn of_parts(mut parts: Vec<Command>) -> Self {
        let command = if parts.len() == 1 { parts.pop() } else { None };
        Self { command, parts, ..Self::default() }
    }

    /// Applies specs, each on condition that its object is as the user sees it.
    pub fn apply(cx: &Context<'_>, verb: &'static str, specs: Vec<Spec>) -> Self {
        let documents: Vec<Document> =
            specs.into_iter().map(|spec| pinned(cx, Document { spec, expected_version: None })).collect();
        let yaml = print::to_yaml(&documents.iter().map(print::document).collect::<Vec<_>>());
        Self {
            command: Some(Command::Apply(documents)),
            verb,
            command_line: format!("tidegate apply -f - <<'EOF'\n{yaml}EOF"),
            ..Self::default()
        }
    }
}

/// The document with the current revision as its precondition, unless it has one.
pub fn pinned(cx: &Context<'_>, document: Document) -> Document {
    let stored = cx.view.catalog.get(&document.spec.reference(cx.caller.principal()));
    Document { expected_version: document.expected_version.or(Some(stored.map_or(0, |object| object.version()))), ..document }
}

/// An optional duration.
pub fn duration(field: &str, text: &str) -> Result<Option<Span>> {
    let span = tidegate_manifest::span(text).filter(|span| *span > Span::ZERO);
    if span.is_none() && !text.is_empty() {
        Err(RequestError::field(field, text, "must be a duration, e.g. 90m, 24h or 7d"))
    } else {
        Ok(span)
    }
}

/// An optional time, which is local unless it has an offset.
pub fn instant(cx: &Context<'_>, field: &str, text: &str) -> Result<Option<Timestamp>> {
    (!text.is_empty()).then(|| cx.clock.zone.parse(field, text, cx.view.now)).transpose().map_err(invalid(field))
}

/// Chooses a product.
pub fn product<'a>(cx: &Context<'a>, form: &mut Form<'_>) -> Result<&'a Product> {
    let id = form.product(cx, None);
    cx.product(&id).map_err(|_| RequestError::field("product", id, "must be an existing product. Its first release creates it."))
}

/// Chooses one of the product's cohorts, or none.
pub fn cohort(cx: &Context<'_>, form: &mut Form<'_>, product: Option<&Product>, none: &str) -> Result<Option<CohortId>> {
    let id = form.select("cohort", "Cohort", &choices(Some(none), product.iter().flat_map(|product| cx.cohorts(&product.id))));
    (!id.is_empty()).then(|| CohortId::new(&id)).transpose().map_err(invalid("cohort"))
}

/// The equivalent command of an action that has no plan yet.
pub fn usage(name: &str) -> &'static str {
    match name {
        "create" => "tidegate deploy FILE --product PRODUCT --version VERSION",
        "freeze" => "tidegate freeze PRODUCT --until WHEN",
        "prune" => "tidegate release prune --product PRODUCT --dry-run",
        "cohort" | "edit" | "hold" | "move" | "override" | "register" | "stages" | "window" => {
            "tidegate diff -f manifest.yaml\ntidegate apply -f manifest.yaml"
        }
        _ => "",
    }
}
