//! Parses a JSON check request in one pass, without building a tree.

use std::cell::RefCell;
use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use tidegate_model::gate::is_metric_name;

use crate::limits::CHECK_ATTRIBUTES_MAX;
use crate::names::{Field, FieldName, SeenFields};
use crate::request::{BadRequest, CheckRequest, check_size};
use crate::value::Scalar;

/// Parses the body of `POST /v1/check`. Unknown fields are ignored, and `null` means omitted.
///
/// # Errors
/// The first invalid field.
pub fn request_from_json(body: &[u8]) -> Result<CheckRequest, BadRequest> {
    check_size(body.len())?;
    let mut request = CheckRequest::default();
    let error_slot = ErrorSlot::default();
    // Skip a byte order mark.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let mut deserializer = serde_json::Deserializer::from_slice(body);
    let read =
        deserializer.deserialize_map(Body { request: &mut request, error_slot: &error_slot }).and_then(|()| deserializer.end());
    if let Err(error) = read {
        let bad = error_slot.take().filter(|_| error.is_data());
        return Err(bad.unwrap_or_else(|| BadRequest::Malformed { rule: format!("body is not a JSON object: {error}") }));
    }
    request.finish()
}

/// Carries the typed error past serde, whose errors are only text.
type ErrorSlot = RefCell<Option<BadRequest>>;

/// Stores the error and aborts parsing.
fn abort<E: serde::de::Error>(error_slot: &ErrorSlot, bad: BadRequest) -> E {
    let error = E::custom(&bad);
    error_slot.replace(Some(bad));
    error
}

/// Runs a stateful visitor on the next value.
struct Seed<V>(V);

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for Seed<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        deserializer.deserialize_any(self.0)
    }
}

struct Body<'a> {
    request: &'a mut CheckRequest,
    error_slot: &'a ErrorSlot,
}

impl<'de> Visitor<'de> for Body<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let (request, error_slot) = (self.request, self.error_slot);
        let (mut seen, mut metrics) = (SeenFields::default(), serde_json::Value::Null);
        while let Some(key) = map.next_key_seed(Seed(Name { seen: &mut seen, error_slot }))? {
            // Serde itself rejects a value of the wrong shape, so set the error in advance.
            let type_error = |field: Field| *error_slot.borrow_mut() = Some(BadRequest::of(field.as_str(), field.rule()));
            match key {
                Key::Unknown => {
                    map.next_value::<Skipped>()?;
                }
                Key::Metrics => metrics = map.next_value()?,
                Key::Attribute(name) => request.attributes.push(attribute(error_slot, name, || map.next_value())?),
                Key::Field(Field::Attributes) => {
                    type_error(Field::Attributes);
                    map.next_value_seed(Seed(Attributes { request, error_slot }))?;
                }
                Key::Field(Field::Tags) => {
                    type_error(Field::Tags);
                    map.next_value_seed(Seed(Tags { request, error_slot }))?;
                }
                Key::Field(field) => {
                    type_error(field);
                    let value = map.next_value()?;
                    request.set(field, value).map_err(|bad| abort(error_slot, bad))?;
                }
            }
            error_slot.replace(None);
        }
        add_metrics(request, &metrics);
        Ok(())
    }
}

/// Adds metrics as attributes. A bad one must not refuse the check, which may be what brings the fix: the gateway counts it instead.
fn add_metrics(request: &mut CheckRequest, metrics: &serde_json::Value) {
    for (name, value) in metrics.as_object().into_iter().flatten() {
        let number = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok()).unwrap_or(f64::NAN);
        let attribute = format!("{}{}", tidegate_model::metrics::PREFIX, if is_metric_name(name) { name } else { "-" });
        if request.attributes.len() < CHECK_ATTRIBUTES_MAX && request.attributes.iter().all(|(name, _)| *name != attribute) {
            request.attributes.push((attribute, format!("{number:e}")));
        }
    }
}

/// Parses an attribute value. `null` is rejected: a hold on that attribute would silently miss the device.
fn attribute<E: serde::de::Error>(
    error_slot: &ErrorSlot,
    name: String,
    value: impl FnOnce() -> Result<Scalar, E>,
) -> Result<(String, String), E> {
    let refuse = |rule| BadRequest::of(format!("attributes.{name}"), rule);
    error_slot.replace(Some(refuse("must be text")));
    let text = value()?.text().and_then(|text| text.ok_or("must be text"));
    let text = text.map_err(|rule| abort(error_slot, refuse(rule)))?;
    Ok((name, text))
}

/// A parsed object key.
enum Key {
    Field(Field),
    Attribute(String),
    Metrics,
    Unknown,
}

/// Parses an object key without allocating for known fields.
struct Name<'a> {
    seen: &'a mut SeenFields,
    error_slot: &'a ErrorSlot,
}

impl Visitor<'_> for Name<'_> {
    type Value = Key;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a field")
    }

    fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<Key, E> {
        match FieldName::parse(name) {
            None if name.trim().eq_ignore_ascii_case("metrics") => Ok(Key::Metrics),
            None => Ok(Key::Unknown),
            Some(FieldName::Attribute(attribute)) => Ok(Key::Attribute(attribute.to_owned())),
            Some(FieldName::Field(field)) => {
                self.seen.insert(field, name).map_err(|bad| abort(self.error_slot, bad))?;
                Ok(Key::Field(field))
            }
        }
    }
}

/// Skips an unknown value. Unlike serde's `IgnoredAny`, it validates UTF-8 and enforces the depth limit.
struct Skipped;

impl<'de> Deserialize<'de> for Skipped {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for Skipped {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self, A::Error> {
        while fields.next_entry::<Self, Self>()?.is_some() {}
        Ok(self)
    }
}

/// Reads attributes in the order sent; duplicates are found when they are sorted.
struct Attributes<'a> {
    request: &'a mut CheckRequest,
    error_slot: &'a ErrorSlot,
}

impl<'de> Visitor<'de> for Attributes<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key()? {
            self.request.attributes.push(attribute(self.error_slot, name, || map.next_value())?);
        }
        Ok(())
    }
}

struct Tags<'a> {
    request: &'a mut CheckRequest,
    error_slot: &'a ErrorSlot,
}

impl<'de> Visitor<'de> for Tags<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element::<Scalar>()? {
            let refuse = |rule| abort(self.error_slot, BadRequest::of(Field::Tags.as_str(), rule));
            let tag = item.text().map_err(refuse)?;
            self.request.tags.push(tag.ok_or_else(|| refuse(Field::Tags.rule()))?);
        }
        Ok(())
    }
}
