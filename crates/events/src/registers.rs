//! Registers: values that nodes read and set together, each write only if nobody else has written since. What they mean is for those who
//! use them; see `register.proto`.

use bytes::Bytes;
use imbl::OrdMap;
use tidegate_proto::storage::v1::{Register, RegisterWrite};

use crate::limits::{REGISTER_BYTES_MAX, REGISTERS_BYTES_MAX};

/// What became of a write, as the answer to an entry says it.
pub(crate) mod answer {
    /// It was written.
    pub(crate) const WRITTEN: u8 = 0;
    /// Somebody else has written since it was read.
    pub(crate) const CHANGED: u8 = 1;
    /// There is no room for it.
    pub(crate) const FULL: u8 = 2;
}

/// Bytes that a register takes beside its key and value.
const ROW_BYTES: usize = 64;

/// All registers. A clone costs nothing and is a frozen view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registers {
    rows: OrdMap<String, (u64, Bytes)>,
    bytes: usize,
}

fn bytes_of(key: &str, value: &Bytes) -> usize {
    ROW_BYTES + key.len() + value.len()
}

impl Registers {
    /// Revision and value of one; nothing was written to it, or it was taken away: 0 and no bytes.
    #[must_use]
    pub fn get(&self, key: &str) -> (u64, Bytes) {
        self.rows.get(key).cloned().unwrap_or_default()
    }

    /// Those whose keys begin so, in their order.
    pub fn beginning<'a>(&'a self, start: &'a str) -> impl Iterator<Item = (&'a str, &'a Bytes)> {
        let from = self.rows.range(start.to_owned()..);
        from.take_while(move |(key, _)| key.starts_with(start)).map(|(key, (_, value))| (key.as_str(), value))
    }

    /// Writes one. `index` is that of the entry: it becomes the revision, so that none ever comes again.
    pub(crate) fn write(&mut self, index: u64, write: RegisterWrite) -> u8 {
        let RegisterWrite { key, expected_revision, value } = write;
        let (revision, before) = self.get(&key);
        if revision != expected_revision {
            return answer::CHANGED;
        }
        let freed = if revision > 0 { bytes_of(&key, &before) } else { 0 };
        let taken = if value.is_empty() { 0 } else { bytes_of(&key, &value) };
        let bytes = self.bytes - freed + taken;
        if taken > freed && (taken > REGISTER_BYTES_MAX || bytes > REGISTERS_BYTES_MAX) {
            return answer::FULL;
        }
        self.bytes = bytes;
        if value.is_empty() {
            self.rows.remove(&key);
        } else {
            self.rows.insert(key, (index, value));
        }
        answer::WRITTEN
    }

    /// All of them, for a snapshot.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Register> {
        self.rows.iter().map(|(key, (revision, value))| Register { key: key.clone(), revision: *revision, value: value.clone() })
    }

    /// Puts one of a snapshot back.
    pub(crate) fn restore(&mut self, register: Register) {
        self.bytes += bytes_of(&register.key, &register.value);
        self.rows.insert(register.key, (register.revision, register.value));
    }
}

#[cfg(test)]
mod tests {
    use super::answer::{CHANGED, FULL, WRITTEN};
    use super::*;

    fn write(registers: &mut Registers, index: u64, key: &str, expected_revision: u64, value: &[u8]) -> u8 {
        registers.write(index, RegisterWrite { key: key.to_owned(), expected_revision, value: value.to_vec().into() })
    }

    #[test]
    fn of_two_who_have_read_the_same_one_writes() {
        let mut registers = Registers::default();
        assert_eq!((write(&mut registers, 5, "a", 0, b"1"), write(&mut registers, 5, "a", 0, b"2")), (WRITTEN, CHANGED));
        assert_eq!(registers.get("a"), (5, Bytes::from_static(b"1")));
        assert_eq!((write(&mut registers, 6, "a", 5, b""), registers.get("a")), (WRITTEN, (0, Bytes::new())));
        assert_eq!(write(&mut registers, 7, "a", 5, b"3"), CHANGED, "what was taken away does not come back by an old write");
        assert_eq!(registers, Registers::default());
    }

    #[test]
    fn they_have_room_for_so_much() {
        let mut registers = Registers::default();
        let large = vec![0; REGISTER_BYTES_MAX - ROW_BYTES - 8];
        let mut written = 0_u64;
        while write(&mut registers, written + 1, &format!("{written:08}"), 0, &large) == WRITTEN {
            written += 1;
        }
        assert_eq!(written, (REGISTERS_BYTES_MAX / REGISTER_BYTES_MAX) as u64);
        assert_eq!(write(&mut registers, 900_000, "00000000", 1, b"small"), WRITTEN, "what makes room is always taken");
        assert_eq!(write(&mut registers, 900_001, "x", 0, &vec![0; REGISTER_BYTES_MAX]), FULL);
        assert_eq!(registers.beginning("0000000").count(), 10);
    }
}
