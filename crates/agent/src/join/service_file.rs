//! The file of the service that `join` names. A repetition changes only the keys that it is given.

use std::path::{Path, PathBuf};

use clap::Args as _;
use tidegate_model::ProductId;
use tidegate_platform::Vfs;
use toml::{Table, Value};

use crate::error::Error;
use crate::flags::RunArguments;
use crate::limits::SERVICE_FILE_BYTES_MAX;
use crate::services::config;

pub(super) struct ServiceFile {
    pub(super) product: ProductId,
    pub(super) path: PathBuf,
    stored: Table,
    merged: Table,
    kept: Vec<String>,
}

impl ServiceFile {
    /// Reads the file, if there is one. The given keys replace its own, and those that conflict with them; attributes merge by name.
    pub(super) fn merge(vfs: &dyn Vfs, directory: &Path, product: ProductId, mut given: Table) -> Result<Self, Error> {
        let path = directory.join(format!("{product}.toml"));
        let content = if vfs.exists(&path)? { vfs.read_bounded(&path, SERVICE_FILE_BYTES_MAX)? } else { Vec::new() };
        let stored = config::table(&content).map_err(|cause| Error::Usage(format!("{}: {cause}", path.display())))?;
        let (mut merged, command) = (stored.clone(), RunArguments::augment_args(clap::Command::new("run")));
        let name = |flag: &clap::Arg| flag.get_long().unwrap_or(flag.get_id().as_str()).to_owned();
        let excludes = |one: &str, other: &str| {
            let flag = command.get_arguments().find(|flag| name(flag) == one);
            flag.is_some_and(|flag| command.get_arg_conflicts_with(flag).into_iter().any(|flag| name(flag) == other))
        };
        if let Some(Value::Array(attributes)) = given.get_mut("with") {
            keep_other_attributes(attributes, &stored);
        }
        merged.retain(|key, _| !given.keys().any(|new| new == key || excludes(new, key) || excludes(key, new)));
        let kept = merged.keys().filter(|key| *key != "root").cloned().collect();
        merged.extend(given);
        if !merged.contains_key("run") && !merged.contains_key("install") {
            return Err(Error::Usage(format!("--run or --install is required, because service {product} is new")));
        }
        Ok(Self { product, path, stored, merged, kept })
    }

    pub(super) fn root(&self) -> Option<&str> {
        self.merged.get("root").and_then(Value::as_str)
    }

    pub(super) fn set_root(&mut self, file: &Path) {
        self.merged.insert("root".to_owned(), file.to_string_lossy().as_ref().into());
    }

    pub(super) fn describe_kept(&self) -> Option<String> {
        (!self.kept.is_empty()).then(|| format!("kept these settings in {}: {}", self.path.display(), self.kept.join(", ")))
    }

    /// `None` if the file has these settings already, so that its comments stay.
    pub(super) fn changed_text(&self) -> Option<String> {
        (self.merged != self.stored).then(|| self.merged.to_string())
    }
}

/// An attribute decides the cohort, so adding one must not drop another.
fn keep_other_attributes(given: &mut Vec<Value>, stored: &Table) {
    let pairs = |values: &[Value]| -> Vec<String> {
        values.iter().filter_map(Value::as_str).flat_map(|list| list.split(',')).map(str::to_owned).collect()
    };
    let name = |pair: &str| pair.split('=').next().unwrap_or_default().trim().to_owned();
    let new: Vec<String> = pairs(given).iter().map(|pair| name(pair)).collect();
    let old = stored.get("with").map(|with| pairs(with.as_array().map_or(std::slice::from_ref(with), Vec::as_slice)));
    given.splice(0..0, old.into_iter().flatten().filter(|pair| !new.contains(&name(pair))).map(Value::from));
}
