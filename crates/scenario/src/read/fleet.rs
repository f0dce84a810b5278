//! Fleets: many checks at one instant, and what is expected of their sum.

use tidegate_manifest::read::{Context, Fields, Read, values};
use tidegate_manifest::tree::Node;

use super::clock::Clock;
use super::{expect, request};
use crate::limits;
use crate::script::{Fleet, FleetExpectation, Overlap};

/// `fleet: {...}`.
pub(super) fn fleet(fields: &mut Fields<'_, '_, '_>) -> Option<Fleet> {
    let count = fields.required("count", values::number);
    let first = fields.optional("first", values::number).unwrap_or(0);
    let remember = fields.optional("remember", values::verbatim);
    let mut expected = FleetExpectation::default();
    sets(fields, &mut expected);
    let request = request::request(fields);
    if count.is_some_and(|count| count > limits::FLEET_MAX || first.checked_add(count).is_none()) {
        fields.refuse(fields.node.get("count")?, "count", format!("must be at most {}", limits::FLEET_MAX));
        return None;
    }
    Some(Fleet { count: count?, first, request, remember, expected })
}

/// Adds the step's `expect`. A set comparison may be under `fleet` or `expect`, but not both.
pub(super) fn with_expectation(fields: &mut Fields<'_, '_, '_>, clock: Clock, mut fleet: Fleet) -> Fleet {
    let Fleet { expected, remember, .. } = &mut fleet;
    fields.optional("expect", |context: &mut Context<'_>, node: &Node, path: &str| {
        let mut fields = Fields::open(context, node, path)?;
        expected.offered = fields.optional("offered", values::number);
        expected.offered_min = fields.optional("offered_min", values::number);
        expected.offered_max = fields.optional("offered_max", values::number);
        expected.target_release = fields.optional("target_release", values::verbatim);
        expected.others = fields.optional("others", expect::response(clock));
        sets(&mut fields, expected);
        once(&mut fields, "remember", values::verbatim, remember);
        fields.finish();
        Some(())
    });

    fleet
}

fn sets(fields: &mut Fields<'_, '_, '_>, expected: &mut FleetExpectation) {
    once(fields, "same_as", values::verbatim, &mut expected.same_as);
    once(fields, "contains", values::verbatim, &mut expected.contains);
    once(fields, "within", values::verbatim, &mut expected.within);
    once(fields, "overlap", overlap, &mut expected.overlap);
}

/// A field that may be given in one of two places.
fn once<T>(fields: &mut Fields<'_, '_, '_>, name: &'static str, read: impl Read<T>, value: &mut Option<T>) {
    if let Some(written) = fields.optional(name, read) {
        if value.is_some() {
            fields.context.refuse(fields.node, name, "occurs twice");
        }
        *value = Some(written);
    }
}

fn overlap(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Overlap> {
    let mut fields = Fields::open(context, node, path)?;
    let with = fields.required("with", values::verbatim);
    let min = fields.optional("min", values::number);
    let max = fields.optional("max", values::number);
    if min.is_none() && max.is_none() {
        fields.context.refuse(node, path, "must have min or max");
    }
    fields.finish();
    Some(Overlap { with: with?, min, max })
}
