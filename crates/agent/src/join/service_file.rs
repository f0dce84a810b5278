//! The file of the service that `join` names. A repetition changes only the keys that it is given.

use std::path::{Path, PathBuf};

use clap::Args as _;
use tidegate_model::ProductId;
use tidegate_model::pairs::{self, Pair};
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
    /// Reads the file, if there is one. The given keys replace its own, and those that conflict with them; attributes and variables merge by name.
    pub(super) fn merge(vfs: &dyn Vfs, directory: &Path, product: ProductId, mut given: Table) -> Result<Self, Error> {
        let path = directory.join(format!("{product}.toml"));
        let content = if vfs.exists(&path)? { vfs.read_bounded(&path, SERVICE_FILE_BYTES_MAX)? } else { Vec::new() };
        let invalid = |cause: String| Error::Usage(format!("{}: {cause}", path.display()));
        let stored = config::table(&content).map_err(invalid)?;
        let (mut merged, command) = (stored.clone(), RunArguments::augment_args(clap::Command::new("run")));
        let name = |flag: &clap::Arg| flag.get_long().unwrap_or(flag.get_id().as_str()).to_owned();
        let excludes = |one: &str, other: &str| {
            let flag = command.get_arguments().find(|flag| name(flag) == one);
            flag.is_some_and(|flag| command.get_arg_conflicts_with(flag).into_iter().any(|flag| name(flag) == other))
        };
        for key in ["with", "env"] {
            if let (Some(Value::Array(new)), Some(old)) = (given.get_mut(key), stored.get(key)) {
                keep_other_names(key, new, config::texts(key, old).map_err(invalid)?);
            }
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

/// Puts the stored `NAME=VALUE` pairs whose names are not given again before the given ones.
fn keep_other_names(key: &str, given: &mut Vec<Value>, stored: Vec<String>) {
    // One `--with` is a list, but the value of a variable may contain commas.
    let named = |text: &str| match pairs::parse(text).ok().filter(|list| key == "with" && list.len() > 1) {
        Some(list) => Vec::from_iter(list.into_iter().map(|pair| (pair.name.clone(), attribute_text(&pair)))),
        None => vec![(text.split('=').next().unwrap_or_default().trim().to_owned(), text.to_owned())],
    };
    let new = Vec::from_iter(given.iter().filter_map(Value::as_str).flat_map(named).map(|(name, _)| name));
    let kept = stored.iter().flat_map(|text| named(text)).filter(|(name, _)| !new.contains(name));
    given.splice(0..0, kept.map(|(_, text)| Value::from(text)));
}

fn attribute_text(Pair { name, value, is_quoted }: &Pair) -> String {
    if *is_quoted { format!("{name}=\"{value}\"") } else { format!("{name}={value}") }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_platform::StdVfs;

    use super::*;

    #[test]
    fn a_repetition_keeps_the_variables_and_attributes_that_it_does_not_name() {
        for (stored, given, expected) in [
            (r#"env = ["A=1,C=2", "B=2"]"#, r#"env = ["B=3", "C=4"]"#, r#"env = ["A=1,C=2", "B=3", "C=4"]"#),
            ("env = {A = 1, B = 2}", r#"env = ["B=3"]"#, r#"env = ["A=1", "B=3"]"#),
            (r#"with = "env=prod,zone=a""#, r#"with = ["zone=b,rack=1"]"#, r#"with = ["env=prod", "zone=b,rack=1"]"#),
            (r#"with = {env = "prod"}"#, r#"with = ["zone=b"]"#, r#"with = ['env="prod"', "zone=b"]"#),
        ] {
            let temp = tempfile::tempdir().unwrap();
            std::fs::write(temp.path().join("web.toml"), format!("run = true\n{stored}")).unwrap();
            let file = ServiceFile::merge(&StdVfs, temp.path(), ProductId::new("web").unwrap(), given.parse().unwrap()).unwrap();
            assert_eq!(file.merged, format!("run = true\n{expected}").parse().unwrap(), "{stored}");
        }
    }
}
