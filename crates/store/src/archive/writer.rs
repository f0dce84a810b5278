//! The files of an archive that grow: one for what happens now, one for what is fetched later.

use std::sync::{Arc, Mutex};

use tidegate_platform::VfsFile;

use super::directory::Folder;
use super::format::{Block, HEADER, Name, encode_block, encode_header};
use super::index::{Index, Kept};
use crate::fault::Fault;
use crate::limits::{ARCHIVE_FILE_SPAN_MS, ARCHIVE_WRITERS_MAX};

pub(super) const FREE: &str = "no panic happens under this lock";

/// The files that are written to, the one that was written to last at the end.
#[derive(Debug, Default)]
pub(super) struct Writers(Vec<Writer>);

#[derive(Debug)]
struct Writer {
    first: u64,
    /// Number after the last record.
    end: u64,
    len: u64,
    began_ms: i64,
    at_ms: i64,
    file: Arc<dyn VfsFile>,
    /// What a power loss leaves: up to this record, at this offset. Nothing before the first sync.
    synced: Option<(u64, u64)>,
}

impl Writer {
    fn name(&self) -> Name {
        Name::Open { first: self.first }
    }

    fn kept(&self) -> Kept {
        Kept { name: self.name(), end: self.end, at_ms: self.at_ms, len: self.len }
    }

    fn has_room(&self, block: &Block<&[u8]>, file_bytes: u64) -> bool {
        self.len < file_bytes && block.at_ms.saturating_sub(self.began_ms) < ARCHIVE_FILE_SPAN_MS
    }

    fn sync(&mut self, folder: &Folder) -> Result<(), Fault> {
        if self.synced != Some((self.end, self.len)) {
            self.file.sync_data().map_err(|e| Fault::io("syncing", &folder.file(self.name()), e))?;
            if self.synced.is_none() {
                folder.files.sync_dir(&folder.path)?;
            }
            self.synced = Some((self.end, self.len));
        }
        Ok(())
    }
}

impl Writers {
    pub(super) fn append(
        &mut self,
        folder: &Folder,
        index: &Mutex<Index>,
        block: &Block<&[u8]>,
        file_bytes: u64,
    ) -> Result<(), Fault> {
        let mut writer = match self.0.iter().position(|writer| writer.end == block.first) {
            Some(known) if self.0[known].has_room(block, file_bytes) => self.0.remove(known),
            Some(full) => {
                let full = self.0.remove(full);
                seal(folder, index, full)?;
                begin(folder, block)?
            }
            None => begin(folder, block)?,
        };
        let bytes = encode_block(block);
        match writer.file.write_at(writer.len, &bytes) {
            Ok(()) => {
                (writer.end, writer.at_ms) = (block.end(), block.at_ms);
                writer.len += bytes.len() as u64;
                let replaced = index.lock().expect(FREE).insert(writer.first, writer.kept());
                if let Some(name) = replaced {
                    folder.files.remove(&folder.file(name))?;
                }
            }
            Err(error) => {
                let fault = Fault::io("writing", &folder.file(writer.name()), error);
                if !fault.is_full() {
                    give_up(index, &writer);
                    return Err(fault);
                }
                // What was written of it is written over.
                self.0.push(writer);
                return Err(fault);
            }
        }
        self.0.push(writer);
        if self.0.len() > ARCHIVE_WRITERS_MAX {
            let longest_idle = self.0.remove(0);
            seal(folder, index, longest_idle)?;
        }
        Ok(())
    }

    pub(super) fn sync(&mut self, folder: &Folder, index: &Mutex<Index>) -> Result<(), Fault> {
        let mut synced = Ok(());
        self.0.retain_mut(|writer| match writer.sync(folder) {
            Ok(()) => true,
            Err(fault) => {
                give_up(index, writer);
                synced = Err(fault);
                false
            }
        });
        synced
    }

    /// The file that begins with this record is gone.
    pub(super) fn forget(&mut self, first: u64) {
        self.0.retain(|writer| writer.first != first);
    }
}

fn begin(folder: &Folder, block: &Block<&[u8]>) -> Result<Writer, Fault> {
    // There was no room for it at the start, perhaps.
    folder.files.ensure_dir(&folder.path)?;
    let path = folder.file(Name::Open { first: block.first });
    let file = folder.files.create_anew(&path)?;
    file.write_at(0, &encode_header(&folder.cluster, block.first)).map_err(|e| Fault::io("writing", &path, e))?;
    let (first, at_ms) = (block.first, block.at_ms);
    Ok(Writer { first, end: first, len: HEADER as u64, began_ms: at_ms, at_ms, file, synced: None })
}

/// Ends a file: what is in it is durable, and its name says so.
fn seal(folder: &Folder, index: &Mutex<Index>, mut writer: Writer) -> Result<(), Fault> {
    if writer.end == writer.first {
        return folder.files.remove(&folder.file(writer.name()));
    }
    let Writer { first, end, at_ms, .. } = writer;
    let name = Name::Sealed { first, end, at_ms };
    let sealed = writer.sync(folder).and_then(|()| folder.files.rename(&folder.file(writer.name()), &folder.file(name)));
    if let Err(fault) = sealed {
        give_up(index, &writer);
        return Err(fault);
    }
    // The file that it replaces is itself.
    let _own_name = index.lock().expect(FREE).insert(first, Kept { name, ..writer.kept() });
    folder.files.sync_dir(&folder.path)
}

/// Nothing is known about what was not synced: it counts as missing.
fn give_up(index: &Mutex<Index>, writer: &Writer) {
    let (end, len) = writer.synced.unwrap_or((writer.first, HEADER as u64));
    index.lock().expect(FREE).cut(writer.first, end, len);
}
