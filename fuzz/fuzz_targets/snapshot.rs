//! Fuzzes snapshot files and their records. Reading must not panic or hang.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_proto::RecordReader;
use tidegate_store::testing::fuzzing;

fuzz_target!(|bytes: &[u8]| {
    let Some((kind, rest)) = bytes.split_first() else { return };
    if kind % 2 == 0 {
        drop(fuzzing::snapshot(rest));
        return;
    }
    // Records with a two-byte length prefix.
    let (mut reader, mut rest) = (RecordReader::new(), rest);
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let (record, after) = after.split_at(usize::from(u16::from_le_bytes(*length)).min(after.len()));
        if reader.read(record).is_err() {
            return;
        }
        rest = after;
    }
    drop(reader.finish());
});
