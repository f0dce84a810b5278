//! What is expected of stored objects and rollouts.

use std::collections::BTreeSet;

use tidegate_controller::status::Status;
use tidegate_manifest::compare;
use tidegate_manifest::tree::{Data, Node};
use tidegate_model::{
    Cell, CellState, CohortId, DeviceKey, Invalid, Object, ObjectKind, ObjectRef, ProductId, Release, ReleaseId, RolloutState,
};

use crate::report::Mismatch;
use crate::response::Value;
use crate::script::{ObjectExpectation, ObjectName, RolloutExpectation, RolloutField};
use crate::world::World;

/// `expect_rollout`.
pub(super) fn rollout(world: &World, expected: &RolloutExpectation) -> Result<String, Mismatch> {
    let Some(stored) = world.catalog().releases().get(&expected.release) else {
        return Err(Mismatch::new(format!("release {}", expected.release), "there is none"));
    };
    let statuses = world.statuses();
    let status = statuses.of(&stored.body, world.counters(&expected.release).as_ref());
    let value = |field: RolloutField| field_of(&status, field);
    let wanted = expected.fields.iter().map(|(field, expectation)| format!("{}: {expectation}", field.as_str()));
    let all = RolloutField::ALL.map(|field| format!("{}: {}", field.as_str(), value(field))).join(", ");
    let is_equal = |field: RolloutField, expectation: &Value<'_>| match (expectation, value(field)) {
        (Value::Nothing, Value::Set(set)) => set.is_empty(),
        (Value::Nothing, Value::Number(number)) => number == 0,
        (expectation, actual) => *expectation == actual,
    };
    if expected.fields.iter().all(|(field, expectation)| is_equal(*field, expectation)) {
        Ok(all)
    } else {
        Err(Mismatch::new(Vec::from_iter(wanted).join(", "), all))
    }
}

fn field_of(status: &Status<'_>, field: RolloutField) -> Value<'static> {
    let rollout = &status.release.rollout;
    let count = |count: Option<u64>| count.map_or(Value::Nothing, Value::Number);
    let text = |text: &str| if text.is_empty() { Value::Nothing } else { Value::Text(text.to_owned().into()) };
    let cells = |is_selected: fn(&Cell) -> bool| {
        Value::Set(rollout.cells.iter().filter(|(_, cell)| is_selected(cell)).map(|(domain, _)| domain.clone()).collect())
    };
    match field {
        RolloutField::State => text(rollout.state.as_str()),
        RolloutField::Stage if rollout.state == RolloutState::Draft => Value::Nothing,
        RolloutField::Stage => status.stage().map_or(Value::Nothing, |stage| text(&stage.name)),
        RolloutField::SubStatus => status.sub_status().map_or(Value::Nothing, |status| text(status.as_str())),
        RolloutField::Reason => text(&rollout.reason),
        RolloutField::Admitted => Value::Number(tidegate_model::roster::size(rollout)),
        // A finished rollout holds no domain, whatever its cell states.
        RolloutField::OpenDomains if matches!(rollout.state, RolloutState::Completed | RolloutState::RolledBack) => {
            Value::Set(BTreeSet::new())
        }
        RolloutField::OpenDomains => cells(Cell::holds_token),
        RolloutField::PassedDomains => cells(|cell| cell.state == CellState::Passed),
        RolloutField::Status => text(status.state().as_str()),
        RolloutField::Cause => text(status.cause().as_str()),
        RolloutField::Causes => Value::Set(status.conditions.iter().map(|it| it.cause.as_str().to_owned()).collect()),
        RolloutField::Offered => Value::Flag(status.is_offered()),
        RolloutField::Action => text(status.action().map_or("", |action| action.as_str())),
        RolloutField::Targets => count(status.counts.targets),
        RolloutField::Blocked => count(status.counts.blocked),
        RolloutField::Succeeded => count(status.counts.total.map(|total| total.succeeded)),
        RolloutField::Failed => count(status.counts.total.map(|total| total.failed)),
        RolloutField::Flag => text(rollout.flag.as_deref().unwrap_or_default()),
    }
}

/// `expect_object`.
pub(super) fn object(world: &World, source_name: &str, expected: &ObjectExpectation) -> Result<String, Mismatch> {
    let found = resolve(world, &expected.object).map_err(|(_, message)| message);
    let found = found.map(|reference| world.catalog().get(&reference).ok_or_else(|| format!("there is no {reference}")));
    let object = match found.and_then(|object| object) {
        Ok(_) if !expected.exists => return Err(Mismatch::new("exists: false", "it exists")),
        Ok(object) => object,
        Err(message) if !expected.exists => return Ok(message),
        Err(message) => return Err(Mismatch::new("exists: true", message)),
    };
    if let Some(version) = expected.version.filter(|version| *version != object.version()) {
        return Err(Mismatch::new(format!("version: {version}"), format!("version: {}", object.version())));
    }
    if let Some(wanted) = &expected.software_version {
        let actual = software_version(&object);
        if actual != wanted.as_deref() {
            let print = |version: Option<&str>| format!("software_version: {}", version.unwrap_or("null"));
            return Err(Mismatch::new(print(wanted.as_deref()), print(actual)));
        }
    }
    for (name, wanted) in &expected.fields {
        field(world, source_name, &object, name, wanted)?;
    }
    Ok(format!("{} has version {}", object.reference(), object.version()))
}

fn software_version(object: &Object) -> Option<&str> {
    match object {
        Object::Release(stored) => stored.body.version.as_ref().map(|version| version.as_str()),
        Object::Bundle(stored) => stored.body.version.as_ref().map(|version| version.as_str()),
        _ => None, // The reader takes the field for these two kinds only.
    }
}

/// Compares one field. For a linked release, `next` and `previous` are the actual graph edges.
fn field(world: &World, source_name: &str, object: &Object, name: &str, wanted: &Node) -> Result<(), Mismatch> {
    if let Object::Release(stored) = object
        && stored.body.linked
        && matches!(name, "next" | "previous")
    {
        let actual = edges(world, &stored.body, name);
        let expected = texts(wanted);
        let print = |set: &BTreeSet<String>| format!("{name}: [{}]", set.iter().cloned().collect::<Vec<_>>().join(", "));
        return if actual == expected { Ok(()) } else { Err(Mismatch::new(print(&expected), print(&actual))) };
    }
    let expected = || format!("{name}: {}", printed(wanted));
    match compare::has(object, source_name, name, wanted) {
        Ok(true) => Ok(()),
        Ok(false) => {
            let actual = compare::value(object, name).map_or_else(|| "left out".to_owned(), |value| value.to_json());
            Err(Mismatch::new(expected(), format!("{name}: {actual}")))
        }
        Err(errors) => {
            let rules: Vec<_> = errors.iter().map(ToString::to_string).collect();
            Err(Mismatch::new(expected(), format!("not a valid manifest value: {}", rules.join("; "))))
        }
    }
}

fn edges(world: &World, release: &Release, name: &str) -> BTreeSet<String> {
    if name == "next" {
        return release.next.iter().map(ToString::to_string).collect();
    }
    let leads_here = |id: &Option<ReleaseId>| id.as_ref() == Some(&release.id);
    let before = world.catalog().releases().values().filter(|other| leads_here(&other.body.next));
    before.map(|other| other.body.id.to_string()).collect()
}

/// A text, a list of texts, or none.
fn texts(node: &Node) -> BTreeSet<String> {
    match &node.data {
        _ if node.is_null() => BTreeSet::new(),
        Data::Scalar(scalar) => BTreeSet::from([scalar.text.clone()]),
        Data::List(items) => items.iter().map(|item| item.quote().to_owned()).collect(),
        Data::Map(_) => BTreeSet::from([node.quote().to_owned()]),
    }
}

/// A value as it was written, in one line.
fn printed(node: &Node) -> String {
    match &node.data {
        Data::Scalar(scalar) => scalar.text.clone(),
        Data::List(items) => format!("[{}]", items.iter().map(printed).collect::<Vec<_>>().join(", ")),
        Data::Map(fields) => {
            let fields: Vec<_> = fields.iter().map(|field| format!("{}: {}", field.name, printed(&field.value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
    }
}

/// Resolves a name, or returns an error code and message. A cohort or device needs no product if its id is unambiguous.
pub(super) fn resolve(world: &World, name: &ObjectName) -> Result<ObjectRef, (String, String)> {
    reference(world, name).map_err(|invalid| ("NOT_FOUND".to_owned(), format!("NOT_FOUND: {}", invalid.at("id"))))
}

fn reference(world: &World, name: &ObjectName) -> Result<ObjectRef, Invalid> {
    match name.kind {
        ObjectKind::Cohort => {
            let (product, id) = in_product(world, name)?;
            Ok(ObjectRef::Cohort(product, CohortId::new(&id)?))
        }
        ObjectKind::Device => {
            let (product, id) = in_product(world, name)?;
            Ok(ObjectRef::Device(product, DeviceKey::new(&id)?))
        }
        kind => ObjectRef::parse(kind, &name.id),
    }
}

/// Product and own id of a cohort or device.
fn in_product(world: &World, name: &ObjectName) -> Result<(ProductId, String), Invalid> {
    if let Some(product) = &name.product {
        return Ok((ProductId::new(product)?, name.id.clone()));
    }
    let catalog = world.catalog();
    if let Some((product, id)) = name.id.split_once('/')
        && let Some(product) = catalog.products().keys().find(|known| known.as_str() == product)
    {
        return Ok((product.clone(), id.to_owned()));
    }
    let has = |product: &ProductId| match name.kind {
        ObjectKind::Cohort => CohortId::new(&name.id).is_ok_and(|id| catalog.cohorts().contains_key(&(product.clone(), id))),
        _ => catalog.records().get(product, &name.id).is_some(),
    };
    let mut with_it = catalog.products().keys().filter(|product| has(product));
    match (with_it.next(), with_it.next(), catalog.products().len(), catalog.products().keys().next()) {
        (Some(only), None, _, _) | (None, _, 1, Some(only)) => Ok((only.clone(), name.id.clone())),
        (Some(_), Some(_), _, _) => Err(Invalid::new("id", &name.id, "is in several products: name the product")),
        _ => Err(Invalid::new("id", &name.id, "is in no product")),
    }
}
