//! A small disk that a test can fill, make read-only or break, and writes that fill it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tidegate_client::{Client, Error, Run};
use tidegate_manifest::Source;
use tidegate_model::Document;

/// The file system of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// Writes in place.
    Ext4,
    /// Copy-on-write.
    Btrfs,
}

/// A small mounted file system, unmounted on drop.
pub struct SmallDisk {
    folder: PathBuf,
    /// The image file; `None` for a tmpfs.
    image: Option<PathBuf>,
}

/// Runs a command that may be missing or need privileges.
fn run(arguments: &[&str], path: &Path, more: Option<&Path>) -> Result<(), String> {
    let mut command = Command::new(arguments[0]);
    command.args(&arguments[1..]).arg(path).args(more).stdin(Stdio::null());
    match command.output() {
        Err(error) => Err(format!("cannot run {}: {error}", arguments[0])),
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            Err(format!("{} failed: {}", arguments[0], stderr.lines().last().unwrap_or_default().trim()))
        }
    }
}

impl SmallDisk {
    /// Mounts a tmpfs at `folder`; `None` without the permission to mount.
    #[must_use]
    pub fn mount(folder: &Path, mib: u32) -> Option<Self> {
        std::fs::create_dir_all(folder).expect("the test's folder can be written");
        let arguments = ["mount", "-t", "tmpfs", "-o", &format!("size={mib}m"), "tidegate-test"];
        run(&arguments, folder, None).is_ok().then(|| Self { folder: folder.to_owned(), image: None })
    }

    /// Creates a file system in an image file next to `folder`, and mounts it there.
    ///
    /// # Errors
    /// Privileges, a loop device or `mkfs` are missing.
    pub fn format(file_system: FileSystem, folder: &Path, mib: u64) -> Result<Self, String> {
        std::fs::create_dir_all(folder).expect("the test's folder can be written");
        let image = folder.with_extension("image");
        let file = std::fs::File::create(&image).expect("the test's folder can be written");
        file.set_len(mib << 20).expect("the test's folder can be written");
        match file_system {
            FileSystem::Ext4 => run(&["mkfs.ext4", "-q", "-m", "0"], &image, None)?,
            FileSystem::Btrfs => run(&["mkfs.btrfs", "-q"], &image, None)?,
        }
        let disk = Self { folder: folder.to_owned(), image: Some(image) };
        disk.attach(&[]).map(|()| disk)
    }

    fn attach(&self, options: &[&str]) -> Result<(), String> {
        let image = self.image.as_ref().expect("a tmpfs cannot be remounted");
        run(&[&["mount", "-o", "loop"], options].concat(), image, Some(&self.folder))
    }

    /// Remounts it read-only or read-write. It must not be in use.
    pub fn remount(&self, is_read_only: bool) {
        run(&["umount"], &self.folder, None).expect("nobody uses it");
        self.attach(if is_read_only { &["-r"] } else { &[] }).expect("it was mounted before");
    }

    /// Shuts the file system down: all I/O fails, and unsynced data is lost. [`SmallDisk::remount`] restores it.
    ///
    /// # Errors
    /// Privileges or a tool are missing.
    pub fn kill(&self) -> Result<(), String> {
        run(&["xfs_io", "-x", "-c", "shutdown"], &self.folder, None)
    }

    fn ballast(&self) -> PathBuf {
        self.folder.join("ballast")
    }

    /// Fills all free space.
    pub fn fill(&self) {
        use std::io::{Seek as _, SeekFrom, Write as _};
        // A dead disk has no free space either.
        let Ok(mut file) = std::fs::File::create(self.ballast()) else { return };
        // Writing hundreds of megabytes takes seconds. Allocating them does not.
        let free = rustix::fs::fstatvfs(&file).map_or(0, |disk| disk.f_bavail * disk.f_frsize);
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, free.saturating_sub(1 << 20)).ok();
        file.seek(SeekFrom::End(0)).ok();
        for size in [1 << 20, 1 << 12] {
            let zeros = vec![0; size];
            while file.write_all(&zeros).is_ok() {}
            // A sync releases some reserved blocks.
            file.sync_all().ok();
            while file.write_all(&zeros).is_ok() {}
        }
    }

    /// Frees the space that [`SmallDisk::fill`] took.
    pub fn empty(&self) {
        std::fs::remove_file(self.ballast()).ok();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily: a node may still have files open.
        Command::new("umount").arg("-l").arg(&self.folder).status().ok();
    }
}

/// Draft releases with large notes, which fill the log. Each number gives different ones.
pub fn large(number: u32) -> Vec<Document> {
    let notes = "n".repeat(4_000);
    let draft = |part: u32| {
        format!(
            "{{kind: bundle, id: x{number}-{part}, product: app, version: 2.{number}.{part}}}\n---\n{{kind: release, \
             id: x{number}-{part}, product: app, cohort: stable, bundle: x{number}-{part}, version: 2.{number}.{part}, \
             notes: {notes}}}\n---\n"
        )
    };
    let source = Source { name: "test".to_owned(), text: (0..12).map(draft).collect() };
    tidegate_manifest::parse(&[source]).expect("a manifest").into_iter().map(|located| located.value).collect()
}

/// Writes until the cluster returns DISK_LOW, and returns the number of successful writes.
pub async fn until_low(client: &Client) -> u32 {
    for number in 0..2_000 {
        match client.apply(&large(number), &client.request_id(), Run::Commit).await {
            Ok(_) => {}
            Err(Error::Refused(refusal)) => {
                assert_eq!(refusal.code, "DISK_LOW", "{refusal}");
                return number;
            }
            Err(error) => panic!("write {number}: {error}"),
        }
    }
    panic!("the disk never filled up");
}
