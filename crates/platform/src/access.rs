//! Preflight checks of a directory that may not exist yet.

use std::io;
use std::path::Path;

use rustix::fs::Access;

/// Checks that this process can write to `dir`, or create it. Creates nothing.
///
/// # Errors
/// The I/O error, with the offending path.
pub fn check_writable(dir: &Path) -> io::Result<()> {
    for path in dir.ancestors() {
        // The last ancestor of a relative path is empty.
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        match std::fs::metadata(path) {
            Ok(found) if found.is_dir() => {
                return rustix::fs::access(path, Access::WRITE_OK | Access::EXEC_OK).map_err(|error| named(error.into()));
            }
            Ok(_) => return Err(named(io::ErrorKind::NotADirectory.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(named(error)),
        }
    }
    Err(io::ErrorKind::NotFound.into())
}

/// Disk space, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Available to this process.
    pub free: u64,
    /// Total capacity.
    pub total: u64,
}

/// The disk space at `dir`, or at its nearest existing ancestor.
///
/// # Errors
/// An I/O error.
pub fn disk_space(dir: &Path) -> io::Result<DiskSpace> {
    let there = dir.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let disk = rustix::fs::statvfs(there)?;
    Ok(DiskSpace { free: disk.f_bavail.saturating_mul(disk.f_frsize), total: disk.f_blocks.saturating_mul(disk.f_frsize) })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_missing_directory_has_the_disk_space_of_its_parent() {
        let temp = tempfile::tempdir().unwrap();
        let room_here = disk_space(temp.path()).unwrap();
        assert!(0 < room_here.free && room_here.free <= room_here.total);
        assert_eq!(disk_space(&temp.path().join("a/b")).unwrap().total, room_here.total);
    }

    #[test]
    fn checking_a_directory_does_not_create_it() {
        let temp = tempfile::tempdir().unwrap();
        check_writable(temp.path()).unwrap();
        check_writable(&temp.path().join("a/b/c")).unwrap();
        check_writable(Path::new("no-such-folder/within")).unwrap();
        assert!(!temp.path().join("a").exists() && !Path::new("no-such-folder").exists());
        let file = temp.path().join("file");
        std::fs::write(&file, "").unwrap();
        for path in [file.clone(), file.join("below")] {
            let refused = check_writable(&path).unwrap_err();
            assert!(refused.to_string().contains(&file.display().to_string()), "{refused}");
        }
    }
}
