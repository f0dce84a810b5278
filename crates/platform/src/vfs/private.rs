//! Owner-only permissions for stored data.

use std::fs::{self, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

pub(super) const FILE_MODE: u32 = 0o600;
pub(super) const DIR_MODE: u32 = 0o700;
/// The permission bits that remain.
const OWNER: u32 = 0o700;
/// Recursion limit; our own directories are shallower.
const DEPTH_MAX: usize = 8;

/// See [`Vfs::make_private`](super::Vfs::make_private).
pub(super) fn make_private(dir: &Path, is_ours: &dyn Fn(&str) -> bool) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    let mut is_shared = false;
    for entry in entries.flatten() {
        if entry.file_name().to_str().is_some_and(is_ours) {
            tighten_all(&entry.path(), DEPTH_MAX);
        } else {
            is_shared = true;
        }
    }
    // The directory itself may be a symlink.
    if !is_shared && let Ok(found) = fs::metadata(dir) {
        tighten(dir, &found);
    }
}

fn tighten_all(path: &Path, depth: usize) {
    // A symlink may point to foreign data.
    let Some(found) = fs::symlink_metadata(path).ok().filter(|found| !found.is_symlink()) else { return };
    tighten(path, &found);
    if !found.is_dir() || depth == 0 {
        return;
    }
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        tighten_all(&entry.path(), depth - 1);
    }
}

fn tighten(path: &Path, found: &Metadata) {
    let mode = found.mode() & 0o7777;
    // The sticky bit marks shared directories such as `/tmp`.
    let is_sticky = mode & 0o1000 != 0;
    if found.uid() != rustix::process::geteuid().as_raw() || mode & !OWNER == 0 || is_sticky {
        return;
    }
    // Best effort.
    let _is_changed = fs::set_permissions(path, Permissions::from_mode(mode & OWNER)).is_ok();
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::{OpenMode, StdVfs, Vfs as _};

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    /// A world-readable directory, as older builds left it.
    fn open_folder(names: &[&str]) -> (tempfile::TempDir, PathBuf) {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        fs::create_dir(&dir).unwrap();
        for name in names {
            let path = dir.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "x").unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
            fs::set_permissions(path.parent().unwrap(), Permissions::from_mode(0o755)).unwrap();
        }
        (temp, dir)
    }

    fn is_ours(name: &str) -> bool {
        name != "theirs"
    }

    #[test]
    fn new_files_and_directories_are_owner_only() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("a/b");
        StdVfs.create_dir_all(&dir).unwrap();
        StdVfs.open(&dir.join("f"), OpenMode::CreateNew).unwrap();
        assert_eq!([mode(&temp.path().join("a")), mode(&dir), mode(&dir.join("f"))], [0o700, 0o700, 0o600]);
    }

    #[test]
    fn world_readable_files_become_owner_only() {
        let (_dir, dir) = open_folder(&["identity", "journal/db"]);
        StdVfs.make_private(&dir, &is_ours);
        let modes = ["", "identity", "journal", "journal/db"].map(|name| mode(&dir.join(name)));
        assert_eq!(modes, [0o700, 0o600, 0o700, 0o600]);
    }

    #[test]
    fn a_shared_directory_and_foreign_files_keep_their_permissions() {
        let (_dir, dir) = open_folder(&["identity", "theirs"]);
        std::os::unix::fs::symlink(dir.join("theirs"), dir.join("link")).unwrap();
        StdVfs.make_private(&dir, &is_ours);
        let modes = ["", "identity", "theirs"].map(|name| mode(&dir.join(name)));
        assert_eq!(modes, [0o755, 0o600, 0o644]);
        StdVfs.make_private(&dir.join("missing"), &is_ours);
    }

    #[test]
    fn a_sticky_directory_keeps_its_permissions() {
        let (_dir, dir) = open_folder(&["identity"]);
        fs::set_permissions(&dir, Permissions::from_mode(0o1777)).unwrap();
        StdVfs.make_private(&dir, &is_ours);
        assert_eq!((mode(&dir), mode(&dir.join("identity"))), (0o1777, 0o600));
    }
}
