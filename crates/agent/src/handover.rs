//! The files through which the launcher and the agent that it runs observe each other. The two may be of different versions.

use std::path::Path;

use serde_json::Value;
use tidegate_platform::{OpenMode, Vfs};

use crate::data_dir::DataDir;

/// Tells the launcher, if there is one, that this agent has reached an upstream. Returns `false` if that has to be repeated.
pub fn check_in(vfs: &dyn Vfs, file: Option<&Path>) -> bool {
    file.is_none_or(|file| vfs.open(file, OpenMode::CreateNew).is_ok() || vfs.exists(file).unwrap_or(false))
}

/// Whether the agent of `root` must not be replaced now: an install command runs, or the user does not want updates.
pub fn must_wait(root: &DataDir) -> bool {
    let is_installing = |dir: &DataDir| dir.is_locked() && loose_state(dir)["update"]["phase"]["is"] == "installing";
    let is_deferred = root.is_locked() && loose_state(root)["person"]["deferred_until_ms"].is_i64();
    root.choices().is_opted_out || is_deferred || directories(root).iter().any(is_installing)
}

/// The state of an agent, which may be newer than the launcher.
pub fn loose_state(dir: &DataDir) -> Value {
    dir.read_json(&dir.path().join("state.json")).unwrap_or_default()
}

/// The data directories of an agent and of its services.
pub fn directories(root: &DataDir) -> Vec<DataDir> {
    root.service_names().iter().map(|name| root.service(name)).chain([root.clone()]).collect()
}
