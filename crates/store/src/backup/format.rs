//! The header of a backup file. What follows it, records and trailer, is as in a snapshot.
//!
//! ```text
//! magic "TGBACKUP", format u32, length of the fields u32,
//! fields   group u64, cluster id 16 bytes, epoch u64, config version u64, applied index u64, taken at (ms) u64,
//!          name of the build: length u16 and UTF-8; in format 3, whether it has fleet state u8
//! CRC32C u32 of all that
//! ```
//!
//! Numbers are little endian. Format 1 holds the records of the configuration. In format 2 an empty record and the records of the
//! fleet state follow them. Format 3 has the configuration, an empty record, the journal, another empty record, and any fleet state.

use std::path::Path;

use crate::fault::{Damage, Fault};
use crate::identity::ClusterId;
use crate::limits::BACKUP_BUILD_BYTES_MAX;
use crate::log::frame::BodyReader;
use crate::prelude::{self, PRELUDE_BYTES};

const MAGIC: [u8; 8] = *b"TGBACKUP";
/// A backup of the configuration alone.
const FORMAT_CONFIGURATION: u32 = 1;
/// A backup with fleet state, and without the journal.
const FORMAT_FLEET_STATE: u32 = 2;
/// A backup with the journal, and the highest format that this build reads.
const FORMAT_JOURNAL: u32 = 3;
/// Bytes before the fields.
pub(super) const FIXED: usize = PRELUDE_BYTES + 4;

/// Backup metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// Consensus group whose state it is.
    pub group: u64,
    /// The cluster.
    pub cluster: ClusterId,
    /// Epoch of the cluster when it was taken.
    pub epoch: u64,
    /// Config version of the state.
    pub config_version: u64,
    /// Last log entry whose effect it contains.
    pub applied_index: u64,
    /// Creation time by the node's wall clock, in milliseconds since 1970.
    pub taken_at_ms: u64,
    /// Version of the binary that wrote it, at most `limits::BACKUP_BUILD_BYTES_MAX` bytes.
    pub build: String,
    /// Whether it has the history and the audit log. Formats 1 and 2 do not.
    pub has_journal: bool,
    /// Whether it has the state of the event log.
    pub has_fleet_state: bool,
}

pub(super) fn encode(header: &BackupHeader) -> Result<Vec<u8>, Fault> {
    Fault::check_size("name of the build", header.build.len() as u64, BACKUP_BUILD_BYTES_MAX as u64)?;
    let format = match (header.has_journal, header.has_fleet_state) {
        (true, _) => FORMAT_JOURNAL,
        (false, true) => FORMAT_FLEET_STATE,
        (false, false) => FORMAT_CONFIGURATION,
    };
    let len = fields_len(format) + header.build.len();
    let mut bytes = Vec::with_capacity(FIXED + len + 4);
    prelude::put(&mut bytes, &MAGIC, format);
    bytes.extend_from_slice(&u32::try_from(len).expect("bounded above").to_le_bytes());
    bytes.extend_from_slice(&header.group.to_le_bytes());
    bytes.extend_from_slice(&header.cluster.0);
    for number in [header.epoch, header.config_version, header.applied_index, header.taken_at_ms] {
        bytes.extend_from_slice(&number.to_le_bytes());
    }
    bytes.extend_from_slice(&u16::try_from(header.build.len()).expect("bounded above").to_le_bytes());
    bytes.extend_from_slice(header.build.as_bytes());
    bytes.extend(header.has_journal.then_some(u8::from(header.has_fleet_state)));
    Ok(prelude::with_checksum(bytes))
}

/// Bytes of the fields without the name of the build.
fn fields_len(format: u32) -> usize {
    8 + 16 + 8 + 8 + 8 + 8 + 2 + usize::from(format == FORMAT_JOURNAL)
}

/// Bytes that follow the first [`FIXED`] ones of a header.
pub(super) fn rest(path: &Path, fixed: &[u8]) -> Result<usize, Fault> {
    let damaged = || Fault::damaged(path, 0, Damage::Header);
    let mut reader = BodyReader(fixed);
    let fields = fields_len(take_format(path, &mut reader)?);
    let len = reader.u32().and_then(|len| usize::try_from(len).ok()).ok_or_else(damaged)?;
    if !(fields..=fields + BACKUP_BUILD_BYTES_MAX).contains(&len) {
        return Err(damaged());
    }
    Ok(len + 4)
}

/// Decodes a complete header; [`rest`] gives its length.
pub(super) fn decode(path: &Path, bytes: &[u8]) -> Result<BackupHeader, Fault> {
    let damaged = || Fault::damaged(path, 0, Damage::Header);
    let body = prelude::verified(bytes).ok_or_else(damaged)?;
    let format = take_format(path, &mut BodyReader(body))?;
    let mut reader = BodyReader(body.get(FIXED..).ok_or_else(damaged)?);
    let fields = || {
        let group = reader.u64()?;
        let cluster = ClusterId(reader.array()?);
        let (epoch, config_version, applied_index) = (reader.u64()?, reader.u64()?, reader.u64()?);
        let taken_at_ms = reader.u64()?;
        let len = u16::from_le_bytes(reader.array()?);
        let build = String::from_utf8(reader.bytes(usize::from(len))?.to_vec()).ok()?;
        let has_journal = format == FORMAT_JOURNAL;
        let has_fleet_state = if has_journal { reader.array()? != [0] } else { format == FORMAT_FLEET_STATE };
        reader.end(BackupHeader {
            group,
            cluster,
            epoch,
            config_version,
            applied_index,
            taken_at_ms,
            build,
            has_journal,
            has_fleet_state,
        })
    };
    fields().ok_or_else(damaged)
}

fn take_format(path: &Path, reader: &mut BodyReader<'_>) -> Result<u32, Fault> {
    prelude::take(path, reader, &MAGIC, FORMAT_CONFIGURATION..=FORMAT_JOURNAL)
}
