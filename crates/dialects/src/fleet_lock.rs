//! FleetLock: a semaphore that limits concurrent reboots in a group of machines.

use serde_json::Value;

pub use tidegate_proto::storage::v1::{RebootGroup, RebootHolder};

pub use crate::cincinnati::error;

/// Key prefix of the groups' registers.
pub const KEY_PREFIX: &str = "reboot/";
/// Maximum slots per group.
pub const SLOTS_MAX: u32 = 10_000;
/// Longest id of a machine, and name of a group.
const NAME_BYTES_MAX: usize = 256;

/// The requesting machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its group.
    pub group: String,
    /// Its id.
    pub id: String,
}

/// Whether a group name is valid.
#[must_use]
pub fn is_group(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-'))
}

impl Client {
    /// Parses a request body, regardless of its content type.
    ///
    /// # Errors
    /// The field that is missing or wrong.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body: Value = serde_json::from_slice(body).map_err(|error| format!("the body is not valid JSON: {error}"))?;
        let text = |name: &str| body["client_params"][name].as_str().unwrap_or_default().to_owned();
        let (group, id) = (text("group"), text("id"));
        if !is_group(&group) {
            return Err(format!("client_params.group: {group:?} must be letters, digits, dots and hyphens"));
        }
        if !(1..=NAME_BYTES_MAX).contains(&id.len()) {
            return Err(format!("client_params.id: must be 1 to {NAME_BYTES_MAX} bytes"));
        }
        Ok(Self { group, id })
    }
}

/// How many may reboot at once.
#[must_use]
pub fn slots(group: &RebootGroup) -> usize {
    usize::try_from(group.slots.max(1)).unwrap_or(usize::MAX)
}

/// Gives the machine a slot, if it has none and one is free.
///
/// # Errors
/// None is free.
pub fn lock(group: &mut RebootGroup, id: &str, now_ms: i64) -> Result<(), String> {
    if group.holders.iter().any(|holder| holder.id == id) {
        return Ok(());
    }
    if group.holders.len() >= slots(group) {
        return Err(format!("no slot is free: {} of {} are taken", group.holders.len(), slots(group)));
    }
    group.holders.push(RebootHolder { id: id.to_owned(), since_ms: now_ms });
    Ok(())
}

/// Releases the machine's slot, if it has one.
pub fn unlock(group: &mut RebootGroup, id: &str) {
    group.holders.retain(|holder| holder.id != id);
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn slots_limit_concurrent_reboots() {
        let mut group = RebootGroup { slots: 2, holders: Vec::new() };
        assert_eq!((lock(&mut group, "a", 1), lock(&mut group, "a", 2), lock(&mut group, "b", 3)), (Ok(()), Ok(()), Ok(())));
        assert_eq!(lock(&mut group, "c", 4).unwrap_err(), "no slot is free: 2 of 2 are taken");
        unlock(&mut group, "nobody");
        unlock(&mut group, "a");
        assert_eq!((lock(&mut group, "c", 5), group.holders.len()), (Ok(()), 2));
        assert_eq!(slots(&RebootGroup::default()), 1);
    }

    #[test]
    fn a_request_names_machine_and_group() {
        let read = |body: &str| Client::read(body.as_bytes());
        let zincati = read(r#"{"client_params":{"id":"0c1d","group":"default"}}"#).unwrap();
        assert_eq!((zincati.group.as_str(), zincati.id.as_str()), ("default", "0c1d"));
        assert!(read(r#"{"client_params":{"id":"0c1d","group":"a b"}}"#).unwrap_err().contains("\"a b\" must be"));
        assert!(read(r#"{"client_params":{"group":"a"}}"#).unwrap_err().starts_with("client_params.id"));
        assert!(read("").is_err());
    }

    proptest::proptest! {
        #[test]
        fn no_input_causes_a_panic(body in proptest::collection::vec(proptest::num::u8::ANY, 0..200)) {
            let _read = Client::read(&body).is_ok();
        }

        #[test]
        fn there_are_never_more_holders_than_slots(slots in 1u32..4, steps in proptest::collection::vec((0u8..6, proptest::bool::ANY), 0..40)) {
            let mut group = RebootGroup { slots, holders: Vec::new() };
            for (machine, is_lock) in steps {
                if is_lock {
                    let _granted = lock(&mut group, &machine.to_string(), 0).is_ok();
                } else {
                    unlock(&mut group, &machine.to_string());
                }
                proptest::prop_assert!(group.holders.len() <= slots as usize);
            }
        }
    }
}
