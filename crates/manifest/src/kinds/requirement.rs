//! `requires` of a bundle, `requirement` of a release.

use tidegate_eligibility::spelling::Tidy as _;
use tidegate_model::{DottedVersion, Framework, Requirement};

use super::selector;
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{dotted, list, nested, text, texts};
use crate::print::map::Map;

pub fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Requirement> {
    reject_empty(fields, &["attributes", "os", "frameworks"]);
    let attributes = fields.optional("attributes", selector::attributes(texts)).unwrap_or_default();
    let os = fields.optional("os", nested(read_os));
    let frameworks = fields.optional("frameworks", list(nested(read_framework))).unwrap_or_default();
    let (os_min, os_max) = os.unwrap_or_default();
    Some(Requirement { attributes, os_min, os_max, frameworks }.tidied())
}

/// The minimum and maximum version.
fn read_os(fields: &mut Fields<'_, '_, '_>) -> Option<(Option<DottedVersion>, Option<DottedVersion>)> {
    reject_empty(fields, &["min", "max"]);
    Some((fields.optional("min", dotted), fields.optional("max", dotted)))
}

fn read_framework(fields: &mut Fields<'_, '_, '_>) -> Option<Framework> {
    let name = fields.required("name", text);
    let min = fields.required("min", dotted);
    Some(Framework { name: name?, min: min? })
}

pub fn print(requirement: &Requirement) -> Map {
    let os = Map::default().optional_text("min", requirement.os_min).optional_text("max", requirement.os_max);
    let framework = |framework: &Framework| Map::default().text("name", &framework.name).text("min", framework.min).into_value();
    Map::default()
        .some_map("attributes", selector::accepted(&requirement.attributes))
        .some_map("os", os)
        .some_list("frameworks", requirement.frameworks.iter().map(framework))
}
