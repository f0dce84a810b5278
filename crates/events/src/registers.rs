//! Replicated compare-and-set registers. Their values are opaque here; see `register.proto`.

use bytes::Bytes;
use imbl::OrdMap;
use tidegate_proto::storage::v1::{Register, RegisterWrite};

use crate::limits::{REGISTER_BYTES_MAX, REGISTERS_BYTES_MAX};

/// The status byte of a write in the response to an entry.
pub(crate) mod status {
    pub(crate) const WRITTEN: u8 = 0;
    /// The expected revision is outdated.
    pub(crate) const CONFLICT: u8 = 1;
    /// A size limit would be exceeded.
    pub(crate) const FULL: u8 = 2;
}

/// The overhead of a register, in addition to its key and value.
const ROW_BYTES: usize = 64;

/// All registers. A clone is a cheap snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registers {
    rows: OrdMap<String, (u64, Bytes)>,
    bytes: usize,
}

fn bytes_of(key: &str, value: &Bytes) -> usize {
    ROW_BYTES + key.len() + value.len()
}

impl Registers {
    /// The revision and value of a register; 0 and empty if it does not exist.
    #[must_use]
    pub fn get(&self, key: &str) -> (u64, Bytes) {
        self.rows.get(key).cloned().unwrap_or_default()
    }

    /// The registers whose keys have a prefix, in key order.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a Bytes)> {
        let from = self.rows.range(prefix.to_owned()..);
        from.take_while(move |(key, _)| key.starts_with(prefix)).map(|(key, (_, value))| (key.as_str(), value))
    }

    /// Applies a write; an empty value deletes. The entry's `index` becomes the revision, so revisions are never reused.
    pub(crate) fn write(&mut self, index: u64, write: RegisterWrite) -> u8 {
        let RegisterWrite { key, expected_revision, value } = write;
        let (revision, before) = self.get(&key);
        if revision != expected_revision {
            return status::CONFLICT;
        }
        let freed = if revision > 0 { bytes_of(&key, &before) } else { 0 };
        let added = if value.is_empty() { 0 } else { bytes_of(&key, &value) };
        let bytes = self.bytes - freed + added;
        if added > freed && (added > REGISTER_BYTES_MAX || bytes > REGISTERS_BYTES_MAX) {
            return status::FULL;
        }
        self.bytes = bytes;
        if value.is_empty() {
            self.rows.remove(&key);
        } else {
            self.rows.insert(key, (index, value));
        }
        status::WRITTEN
    }

    /// All registers, for a snapshot.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Register> {
        self.rows.iter().map(|(key, (revision, value))| Register { key: key.clone(), revision: *revision, value: value.clone() })
    }

    /// Inserts a register from a snapshot.
    pub(crate) fn restore(&mut self, register: Register) {
        self.bytes += bytes_of(&register.key, &register.value);
        self.rows.insert(register.key, (register.revision, register.value));
    }
}

#[cfg(test)]
mod tests {
    use super::status::{CONFLICT, FULL, WRITTEN};
    use super::*;

    fn write(registers: &mut Registers, index: u64, key: &str, expected_revision: u64, value: &[u8]) -> u8 {
        registers.write(index, RegisterWrite { key: key.to_owned(), expected_revision, value: value.to_vec().into() })
    }

    #[test]
    fn only_one_write_per_revision_succeeds() {
        let mut registers = Registers::default();
        assert_eq!((write(&mut registers, 5, "a", 0, b"1"), write(&mut registers, 5, "a", 0, b"2")), (WRITTEN, CONFLICT));
        assert_eq!(registers.get("a"), (5, Bytes::from_static(b"1")));
        assert_eq!((write(&mut registers, 6, "a", 5, b""), registers.get("a")), (WRITTEN, (0, Bytes::new())));
        assert_eq!(write(&mut registers, 7, "a", 5, b"3"), CONFLICT, "a stale write must not undo a deletion");
        assert_eq!(registers, Registers::default());
    }

    #[test]
    fn size_limits_reject_only_growth() {
        let mut registers = Registers::default();
        let large = vec![0; REGISTER_BYTES_MAX - ROW_BYTES - 8];
        let mut written = 0_u64;
        while write(&mut registers, written + 1, &format!("{written:08}"), 0, &large) == WRITTEN {
            written += 1;
        }
        assert_eq!(written, (REGISTERS_BYTES_MAX / REGISTER_BYTES_MAX) as u64);
        assert_eq!(write(&mut registers, 900_000, "00000000", 1, b"small"), WRITTEN, "shrinking is always allowed");
        assert_eq!(write(&mut registers, 900_001, "x", 0, &vec![0; REGISTER_BYTES_MAX]), FULL);
        assert_eq!(registers.with_prefix("0000000").count(), 10);
    }
}
