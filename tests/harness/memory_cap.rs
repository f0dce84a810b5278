//! Limits the memory of a process with a cgroup, v1 or v2. Needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result};

const ROOT: &str = "/sys/fs/cgroup";

/// A cgroup whose processes the kernel kills when they exceed the cap. Drop it after they have ended.
pub struct MemoryCap {
    folder: PathBuf,
}

impl MemoryCap {
    /// Creates a cgroup with this much memory, including the page cache, and no swap.
    ///
    /// # Errors
    /// The kernel has no memory controller, or the user may not create cgroups.
    pub fn new(bytes: u64) -> Result<Self> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let cgroups = fs::read_to_string("/proc/self/cgroup").context("cannot read /proc/self/cgroup")?;
        let own = |hierarchy: &str| cgroups.lines().find_map(|line| Some(Path::new(line.split_once(hierarchy)?.1)));
        let (parent, limit, (swap_limit, swap_bytes)) = if let Some(own) = own(":memory:/") {
            (Path::new(ROOT).join("memory").join(own), "memory.limit_in_bytes", ("memory.memsw.limit_in_bytes", bytes))
        } else {
            // In v2, a cgroup with processes cannot limit its children, so create a sibling.
            let own = own("0::/").context("the kernel has no memory cgroups")?;
            (Path::new(ROOT).join(own.parent().unwrap_or(own)), "memory.max", ("memory.swap.max", 0))
        };
        let folder = parent.join(format!("tidegate-{}-{}", std::process::id(), CREATED.fetch_add(1, Ordering::Relaxed)));
        // In a PID namespace, a killed run may have left the same name behind.
        fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let cap = Self { folder };
        cap.set(limit, bytes)?;
        // The file is missing if the kernel does not account swap.
        if cap.folder.join(swap_limit).exists() {
            cap.set(swap_limit, swap_bytes)?;
        }
        Ok(cap)
    }

    /// A wrapper command that runs a program in this cgroup, for [`crate::process::Process::set_launcher`].
    pub fn launcher(&self) -> Vec<String> {
        let members = self.folder.join("cgroup.procs").display().to_string();
        ["sh", "-c", r#"echo $$ > "$0" && exec "$@""#, &members].map(str::to_owned).into()
    }

    fn set(&self, name: &str, value: u64) -> Result<()> {
        let file = self.folder.join(name);
        fs::write(&file, value.to_string()).with_context(|| format!("cannot write {}", file.display()))
    }
}

impl Drop for MemoryCap {
    fn drop(&mut self) {
        fs::remove_dir(&self.folder).ok();
    }
}
