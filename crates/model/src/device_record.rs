//! The packed form of a registered device, in which a catalog holds millions of them.

use std::fmt;
use std::sync::Arc;

use crate::created::Created;
use crate::device::{Device, DeviceState, is_authoritative};
use crate::ids::{CohortId, DeviceKey, ProductId};
use crate::object::Stored;

/// A stored [`Device`] without its product, in one allocation. Cloning and reading it allocate nothing.
///
/// The text is a sequence of fields, each preceded by its length. Numbers are written in ASCII, so that reading a field needs no
/// UTF-8 validation. The form is never stored or sent.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceRecord(Arc<str>);

/// In order. Those that every decision reads come first.
#[derive(Clone, Copy)]
enum Field {
    Key,
    /// The state, the security epoch, the revision and the creation.
    Numbers,
    /// Empty if it has none.
    Cohort,
    /// Alternating names and values, each preceded by its length.
    Attributes,
    Tags,
    /// A list of at most one.
    Token,
}

impl DeviceRecord {
    /// Packs a device.
    #[must_use]
    pub fn of(stored: &Stored<Device>) -> Self {
        let Device { key, product: _, cohort, attributes, tags, state, security_epoch, token_sha256 } = &stored.body;
        let (mut numbers, Created { config_version, seq }) = (String::new(), stored.created);
        let is_decommissioned = *state == DeviceState::Decommissioned;
        for number in [is_decommissioned.into(), *security_epoch, stored.version, config_version, seq.into()] {
            push_number(&mut numbers, number);
        }
        let fields = [
            key.as_str(),
            &numbers,
            cohort.as_ref().map_or("", CohortId::as_str),
            &list(attributes.iter().flat_map(<[&str; 2]>::from)),
            &list(tags.iter().map(String::as_str)),
            &list(token_sha256.as_deref()),
        ];
        Self(list(fields).into())
    }

    /// Unpacks it, as a device of `product`.
    #[must_use]
    pub fn to_stored(&self, product: &ProductId) -> Stored<Device> {
        let mut numbers = Reader(self.field(Field::Numbers));
        let [_, security_epoch, version, config_version, seq] = std::array::from_fn(|_| numbers.number());
        let body = Device {
            key: self.device_key(),
            product: product.clone(),
            cohort: self.cohort_id(),
            attributes: self.attributes().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            tags: self.tags().map(str::to_owned).collect(),
            state: self.state(),
            security_epoch,
            token_sha256: self.token_sha256().map(str::to_owned),
        };
        Stored { version, created: Created { config_version, seq: seq.try_into().expect("it was packed from a u32") }, body }
    }

    /// Its key.
    #[must_use]
    pub fn key(&self) -> &str {
        self.field(Field::Key)
    }

    /// A typed copy of its key.
    #[must_use]
    pub fn device_key(&self) -> DeviceKey {
        DeviceKey::new(self.key()).expect("it was packed from a key")
    }

    /// Whether it is active or decommissioned.
    #[inline]
    #[must_use]
    pub fn state(&self) -> DeviceState {
        if Reader(self.field(Field::Numbers)).number() == 0 { DeviceState::Active } else { DeviceState::Decommissioned }
    }

    /// The greatest security epoch that it is known to have run.
    #[inline]
    #[must_use]
    pub fn security_epoch(&self) -> u64 {
        let mut numbers = Reader(self.field(Field::Numbers));
        numbers.number();
        numbers.number()
    }

    /// Its explicit cohort assignment.
    #[inline]
    #[must_use]
    pub fn cohort(&self) -> Option<&str> {
        Some(self.field(Field::Cohort)).filter(|id| !id.is_empty())
    }

    /// A typed copy of that.
    #[must_use]
    pub fn cohort_id(&self) -> Option<CohortId> {
        self.cohort().map(|id| CohortId::new(id).expect("it was packed from an id"))
    }

    /// Its registered attributes, by name.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut texts = Reader(self.field(Field::Attributes));
        std::iter::from_fn(move || texts.next().zip(texts.next()))
    }

    /// One of them.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    /// The value of an attribute for a device that reports `reported`. The record overrides only what it names.
    #[inline]
    pub fn resolve<'a>(&'a self, name: &str, reported: impl Fn() -> Option<&'a str>) -> Option<&'a str> {
        if is_authoritative(name) {
            let assigned = if name == "cohort" { self.cohort() } else { None };
            assigned.or_else(|| self.attribute(name)).or_else(reported)
        } else {
            reported().or_else(|| self.attribute(name))
        }
    }

    /// Whether it names tags, which then replace the reported ones.
    #[inline]
    #[must_use]
    pub fn names_tags(&self) -> bool {
        !self.field(Field::Tags).is_empty()
    }

    /// Its tags, in order.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        Reader(self.field(Field::Tags))
    }

    /// Whether it has this tag.
    #[must_use]
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags().any(|own| own == tag)
    }

    /// SHA-256 of its device token, in lower-case hex.
    #[must_use]
    pub fn token_sha256(&self) -> Option<&str> {
        Reader(self.field(Field::Token)).next()
    }

    #[inline]
    fn field(&self, field: Field) -> &str {
        Reader(&self.0).nth(field as usize).unwrap_or_default()
    }
}

impl fmt::Debug for DeviceRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DeviceRecord").field(&self.key()).finish()
    }
}

/// A number takes six bits of each character, lowest first. This bit says that another follows.
const MORE: u8 = 64;

fn push_number(out: &mut String, mut number: u64) {
    while number >= u64::from(MORE) {
        out.push(char::from((number as u8 % MORE) | MORE));
        number /= u64::from(MORE);
    }
    out.push(char::from(number as u8));
}

fn list<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let mut out = String::new();
    for text in texts {
        push_number(&mut out, text.len() as u64);
        out.push_str(text);
    }
    out
}

/// Reads numbers, or the texts of a [`list`].
struct Reader<'a>(&'a str);

impl Reader<'_> {
    #[inline]
    fn peek_number(&self) -> (u64, usize) {
        // Nearly all numbers take one character.
        if let [byte @ ..MORE, ..] = *self.0.as_bytes() {
            return (byte.into(), 1);
        }
        let mut number = 0;
        for (at, byte) in self.0.bytes().enumerate() {
            number |= u64::from(byte % MORE) << (6 * at);
            if byte < MORE {
                return (number, at + 1);
            }
        }
        (number, self.0.len())
    }

    #[inline]
    fn number(&mut self) -> u64 {
        let (number, width) = self.peek_number();
        self.0 = &self.0[width..];
        number
    }
}

impl<'a> Iterator for Reader<'a> {
    type Item = &'a str;

    #[inline]
    fn next(&mut self) -> Option<&'a str> {
        let (length, width) = match *self.0.as_bytes().first()? {
            short @ ..MORE => (short.into(), 1),
            _ => self.peek_number(),
        };
        let (text, rest) = self.0.get(width..)?.split_at_checked(length as usize)?;
        self.0 = rest;
        Some(text)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::option;
    use proptest::prelude::*;

    use super::*;

    fn devices() -> impl Strategy<Value = Stored<Device>> {
        let (text, number) = ("(?s).{0,3}|[a-zé]{60,70}", prop_oneof![0..130u64, any::<u64>(), Just(u64::MAX)]);
        let numbers = (any::<bool>(), number.clone(), number.clone(), number, any::<u32>());
        let texts = ("[a-z€]{1,80}", option::of("[a-z]{1,90}"), vec((text, text), 0..6), btree_set(text, 0..4), option::of(text));
        (numbers, texts).prop_map(|(numbers, (key, cohort, attributes, tags, token_sha256))| {
            let (is_active, security_epoch, version, config_version, seq) = numbers;
            let body = Device {
                cohort: cohort.map(|id| CohortId::new(&id).unwrap()),
                attributes: attributes.into_iter().collect(),
                tags,
                state: if is_active { DeviceState::Active } else { DeviceState::Decommissioned },
                security_epoch,
                token_sha256,
                ..Device::new(DeviceKey::new(&key).unwrap(), ProductId::new("os").unwrap())
            };
            Stored { version, created: Created { config_version, seq }, body }
        })
    }

    proptest! {
        #[test]
        fn it_has_all_that_the_device_has(stored in devices()) {
            let (record, device) = (DeviceRecord::of(&stored), &stored.body);
            prop_assert_eq!(&record.to_stored(&device.product), &stored);
            prop_assert_eq!(record.security_epoch(), device.security_epoch);
            for text in device.attributes.iter().flat_map(<[&str; 2]>::from).chain(device.tags.iter().map(String::as_str)) {
                prop_assert_eq!((record.attribute(text), record.has_tag(text)), (device.attributes.get(text), device.tags.contains(text)));
            }
        }
    }
}
