//! Releases.

use std::collections::BTreeSet;

use tidegate_model::{BundleId, CohortId, InstallMode, ProductId, ReleaseId, ReleaseSpec, Urgency};

use super::{Manifest, requirement};
use crate::decode::context::Context;
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, flag, instant, nested, set, text, version, word, word_or};
use crate::print::map::{Map, only};
use crate::print::value::Value;
use crate::tree::{Data, Node};

const INSTALL_MODES: &[(&str, InstallMode)] = &[
    ("auto", InstallMode::Auto),
    ("ask", InstallMode::Ask { auto_from: None }),
    ("info", InstallMode::Info { versions: BTreeSet::new(), below: None }),
];

impl Manifest for ReleaseSpec {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(ReleaseId::new));
        let product = fields.required("product", checked(ProductId::new));
        let cohort = fields.required("cohort", checked(CohortId::new));
        let bundle = fields.required("bundle", checked(BundleId::new));
        let version = fields.optional("version", version);
        reject_empty(fields, &["version_requirement", "required", "disabled", "dead_end", "requirement", "install_mode"]);
        Some(ReleaseSpec {
            version_requirement: fields.optional("version_requirement", text),
            required: fields.optional("required", flag).unwrap_or(false),
            disabled: fields.optional("disabled", flag),
            dead_end: fields.optional("dead_end", flag).unwrap_or(false),
            requirement: fields.optional("requirement", nested(requirement::read)).unwrap_or_default(),
            urgency: fields.optional("urgency", read_urgency).unwrap_or(Urgency::Normal),
            install_mode: fields.optional("install_mode", read_install_mode).unwrap_or(InstallMode::Auto),
            published_at: fields.optional("published_at", instant),
            notes: fields.optional("notes", text).unwrap_or_default(),
            previous: fields.optional("previous", set(checked(ReleaseId::new))).unwrap_or_default(),
            next: fields.optional("next", checked(ReleaseId::new)),
            adopt: fields.optional("adopt", word(&[("completed", ())])).is_some(),
            replace: fields.optional("replace", flag).unwrap_or(false),
            id: id?,
            product: product?,
            cohort: cohort?,
            bundle: bundle?,
            version,
        })
    }

    fn print(&self, map: Map) -> Map {
        let urgency = match &self.urgency {
            Urgency::Normal => None,
            Urgency::Critical => Some(Value::text("critical")),
            Urgency::CriticalBelow(version) => Some(only("critical_below", Value::text(version))),
        };
        let install_mode = match &self.install_mode {
            InstallMode::Auto => None,
            InstallMode::Ask { auto_from } => {
                let rule = Map::default().optional_text("auto_from", auto_from.as_ref()).into_value();
                Some(only("ask", rule))
            }
            InstallMode::Info { versions, below } => {
                let rule = Map::default().some_texts("versions", versions).optional_text("below", below.as_ref());
                Some(only("info", rule.into_value()))
            }
        };
        map.text("id", &self.id)
            .text("product", &self.product)
            .text("cohort", &self.cohort)
            .text("bundle", &self.bundle)
            .optional_text("version", self.version.as_ref())
            .optional_text("version_requirement", self.version_requirement.as_ref())
            .flag("required", self.required)
            .optional("disabled", self.disabled.map(Value::Bool))
            .flag("dead_end", self.dead_end)
            .some_map("requirement", requirement::print(&self.requirement))
            .optional("urgency", urgency)
            .optional("install_mode", install_mode)
            .optional_instant("published_at", self.published_at)
            .some_text("notes", &self.notes)
            .some_texts("previous", &self.previous)
            .optional_text("next", self.next.as_ref())
            .optional_text("adopt", self.adopt.then_some("completed"))
            .flag("replace", self.replace)
    }
}

/// `normal`, `critical` or `{critical_below: VERSION}`.
fn read_urgency(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Urgency> {
    if let Data::Map(_) = &node.data {
        let mut fields = Fields::open(context, node, path)?;
        let below =
            fields.exactly_one_or(&["critical_below"], "normal or critical").and_then(|name| fields.required(name, version));
        fields.finish();
        return below.map(Urgency::CriticalBelow);
    }
    word_or(&[("normal", Urgency::Normal), ("critical", Urgency::Critical)], &["{critical_below: VERSION}"])(context, node, path)
}

/// `auto`, `ask`, `info`, or the latter two with their rules.
fn read_install_mode(context: &mut Context<'_>, node: &Node, path: &str) -> Option<InstallMode> {
    if !matches!(node.data, Data::Map(_)) {
        let long_forms = &["{ask: {auto_from: VERSION}}", "{info: {versions: [VERSION], below: VERSION}}"];
        return word_or(INSTALL_MODES, long_forms)(context, node, path);
    }
    let mut fields = Fields::open(context, node, path)?;
    let mode = match fields.exactly_one_or(&["ask", "info"], "auto, ask or info")? {
        "ask" => fields.required("ask", nested(read_ask)),
        _ => fields.required("info", nested(read_info)),
    };
    fields.finish();
    mode
}

fn read_ask(fields: &mut Fields<'_, '_, '_>) -> Option<InstallMode> {
    Some(InstallMode::Ask { auto_from: fields.optional("auto_from", version) })
}

fn read_info(fields: &mut Fields<'_, '_, '_>) -> Option<InstallMode> {
    let versions = fields.optional("versions", set(version)).unwrap_or_default();
    Some(InstallMode::Info { versions, below: fields.optional("below", version) })
}
