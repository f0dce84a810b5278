//! Checks the dependency rules between crates.
//!
//! The rules are in the root manifest under `[workspace.metadata]`. `floors` assigns each crate a layer, and dependencies must
//! point to lower ones. `within` lists the allowed edges inside a layer. `owners` lists the crates that may use each heavy
//! dependency. Dev-dependencies may also point sideways, but never up. The top floor (tests) may use everything.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize;
use toml::{Table, Value};

use crate::workspace::{manifest, manifests};

/// Crates without I/O, clock, randomness, tasks, logs and metrics.
pub const PURE: [&str; 11] = [
    "tidegate-model",
    "tidegate-machine",
    "tidegate-eligibility",
    "tidegate-fleet",
    "tidegate-controller",
    "tidegate-check",
    "tidegate-proto",
    "tidegate-manifest",
    "tidegate-planning",
    "tidegate-virtual",
    "tidegate-scenario",
];

/// Dependencies that pure crates must not have.
const IMPURE: [&str; 8] = ["tokio", "tokio-stream", "rand", "getrandom", "tracing", "prometheus-client", "rustix", "hyper"];

const PREFIX: &str = "tidegate";

/// Describes every dependency that breaks a rule.
///
/// # Errors
/// A manifest cannot be read.
pub fn violations(root: &Path) -> Result<Vec<String>> {
    let crates: Vec<_> = manifests(root)?.iter().map(|(_, manifest)| Crate::from_manifest(manifest)).collect::<Result<_>>()?;
    Ok(check(&Rules::from_manifest(&manifest(root)?)?, &crates))
}

/// The tables of the root manifest.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// Floor by crate.
    pub floors: BTreeMap<String, i64>,
    within: BTreeMap<String, Vec<String>>,
    owners: BTreeMap<String, Vec<String>>,
}

/// A crate's name and dependencies.
pub struct Crate {
    /// Its name.
    pub name: String,
    /// Normal and build dependencies.
    pub dependencies: Vec<String>,
    /// Dependencies of its tests.
    pub dev_dependencies: Vec<String>,
}

impl Rules {
    /// Reads the root manifest.
    ///
    /// # Errors
    /// A table that is missing or of another shape.
    pub fn from_manifest(workspace: &Table) -> Result<Self> {
        let metadata = workspace
            .get("workspace")
            .and_then(|workspace| workspace.get("metadata"))
            .context("the root manifest has no [workspace.metadata]")?;
        metadata.clone().try_into().context("[workspace.metadata] is malformed")
    }
}

impl Crate {
    /// Reads a crate's manifest.
    ///
    /// # Errors
    /// A manifest without a package name.
    pub fn from_manifest(manifest: &Table) -> Result<Self> {
        let name = manifest.get("package").and_then(|package| package.get("name")).and_then(Value::as_str);
        let name = name.context("a manifest without a package name")?.to_owned();
        let mut found = Self { name, dependencies: Vec::new(), dev_dependencies: Vec::new() };
        found.collect(manifest);
        let targets = manifest.get("target").and_then(Value::as_table);
        targets.into_iter().flat_map(Table::values).filter_map(Value::as_table).for_each(|target| found.collect(target));
        Ok(found)
    }

    fn collect(&mut self, manifest: &Table) {
        let names = |table: &str| -> Vec<String> {
            manifest.get(table).and_then(Value::as_table).map(|table| table.keys().cloned().collect()).unwrap_or_default()
        };
        self.dependencies.extend(names("dependencies"));
        self.dependencies.extend(names("build-dependencies"));
        self.dev_dependencies.extend(names("dev-dependencies"));
    }
}

/// Checks the rules without reading any file.
#[must_use]
pub fn check(rules: &Rules, crates: &[Crate]) -> Vec<String> {
    let top = rules.floors.values().copied().max().unwrap_or(0);
    let mut violations = Vec::new();
    for krate in crates {
        let name = &krate.name;
        let Some(&floor) = rules.floors.get(name) else {
            violations.push(format!("{name}: has no floor in [workspace.metadata.floors]"));
            continue;
        };
        if floor == top {
            continue;
        }
        for (dependency, is_dev) in krate.edges() {
            violations.extend(floor_violation(rules, name, floor, dependency, is_dev));
            violations.extend(owner_violation(rules, name, dependency));
            if !is_dev && PURE.contains(&name.as_str()) && IMPURE.contains(&dependency) {
                violations.push(format!("{name}: is pure and must not depend on {dependency}"));
            }
        }
    }
    violations.extend(unknown(rules, crates));
    violations
}

impl Crate {
    fn edges(&self) -> impl Iterator<Item = (&str, bool)> {
        let normal = self.dependencies.iter().map(|name| (name.as_str(), false));
        normal.chain(self.dev_dependencies.iter().map(|name| (name.as_str(), true)))
    }
}

/// A dependency between workspace crates that does not lead to a lower floor.
fn floor_violation(rules: &Rules, name: &str, floor: i64, dependency: &str, is_dev: bool) -> Option<String> {
    let is_ours = dependency == PREFIX || dependency.starts_with("tidegate-");
    if !is_ours || dependency == name {
        return None;
    }
    let Some(&below) = rules.floors.get(dependency) else {
        return Some(format!("{name}: depends on {dependency}, which has no floor"));
    };
    let is_listed = rules.within.get(name).is_some_and(|listed| listed.iter().any(|listed| listed == dependency));
    let is_legal = below < floor || (below == floor && (is_dev || is_listed));
    (!is_legal).then(|| format!("{name} (floor {floor}): must not depend on {dependency} (floor {below})"))
}

/// A heavy dependency in a crate that does not own it.
fn owner_violation(rules: &Rules, name: &str, dependency: &str) -> Option<String> {
    let owners = rules.owners.get(dependency)?;
    let is_owner = owners.iter().any(|owner| owner == name);
    (!is_owner).then(|| format!("{name}: must not use {dependency}, which belongs to {}", owners.join(", ")))
}

/// Table entries without a crate, such as those left by a rename.
fn unknown(rules: &Rules, crates: &[Crate]) -> Vec<String> {
    let mentioned = rules.floors.keys().chain(rules.within.keys()).chain(rules.owners.values().flatten());
    let mut unknown: Vec<_> = mentioned
        .filter(|name| !crates.iter().any(|krate| krate.name == **name))
        .map(|name| format!("{name}: is listed in [workspace.metadata] but is not a crate"))
        .collect();
    unknown.dedup();
    unknown
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const ROOT: &str = r#"
        [workspace.metadata.floors]
        tidegate-model = 0
        tidegate-machine = 1
        tidegate-eligibility = 1
        tidegate-platform = 4
        tidegate-store = 4
        tidegate-tests = 8
        [workspace.metadata.within]
        tidegate-store = ["tidegate-platform"]
        [workspace.metadata.owners]
        sled = ["tidegate-store"]
    "#;

    fn check_with(changed: &str, manifest: &str, expected: &[&str]) {
        let rules = Rules::from_manifest(&ROOT.parse().unwrap()).unwrap();
        let crates: Vec<Crate> = rules
            .floors
            .keys()
            .map(|name| {
                let dependencies = if name == changed { manifest } else { "" };
                Crate::from_manifest(&format!("[package]\nname = \"{name}\"\n{dependencies}").parse().unwrap()).unwrap()
            })
            .collect();
        assert_eq!(check(&rules, &crates), expected);
    }

    #[test]
    fn edges_go_down_only() {
        check_with("tidegate-machine", "[dependencies]\ntidegate-model = {}", &[]);
        check_with(
            "tidegate-model",
            "[dependencies]\ntidegate-machine.workspace = true",
            &["tidegate-model (floor 0): must not depend on tidegate-machine (floor 1)"],
        );
        check_with(
            "tidegate-machine",
            "[target.'cfg(unix)'.dependencies]\ntidegate-eligibility = {}",
            &["tidegate-machine (floor 1): must not depend on tidegate-eligibility (floor 1)"],
        );
    }

    #[test]
    fn within_a_floor_only_listed_edges_and_those_of_tests() {
        check_with("tidegate-store", "[dependencies]\ntidegate-platform = {}", &[]);
        check_with(
            "tidegate-platform",
            "[dependencies]\ntidegate-store = {}",
            &["tidegate-platform (floor 4): must not depend on tidegate-store (floor 4)"],
        );
        check_with("tidegate-machine", "[dev-dependencies]\ntidegate-eligibility = {}", &[]);
        check_with(
            "tidegate-machine",
            "[dev-dependencies]\ntidegate-store = {}",
            &["tidegate-machine (floor 1): must not depend on tidegate-store (floor 4)"],
        );
    }

    #[test]
    fn heavy_dependencies_have_owners_and_pure_crates_stay_pure() {
        check_with("tidegate-store", "[dependencies]\nsled = {}", &[]);
        check_with("tidegate-tests", "[dependencies]\nsled = {}\ntidegate-store = {}", &[]);
        check_with(
            "tidegate-platform",
            "[dependencies]\nsled = {}",
            &["tidegate-platform: must not use sled, which belongs to tidegate-store"],
        );
        check_with("tidegate-model", "[dependencies]\ntokio = {}", &["tidegate-model: is pure and must not depend on tokio"]);
        check_with("tidegate-model", "[dev-dependencies]\ntokio = {}", &[]);
    }

    #[test]
    fn every_crate_has_a_floor_and_every_floor_a_crate() {
        let rules = Rules::from_manifest(&ROOT.parse().unwrap()).unwrap();
        let krate = |name: &str| Crate { name: name.to_owned(), dependencies: vec![], dev_dependencies: vec![] };
        let found = check(&rules, &[krate("tidegate-new"), krate("tidegate-model")]);
        assert!(found.contains(&"tidegate-new: has no floor in [workspace.metadata.floors]".to_owned()), "{found:?}");
        assert!(found.contains(&"tidegate-store: is listed in [workspace.metadata] but is not a crate".to_owned()), "{found:?}");
    }

    #[test]
    fn this_workspace_keeps_its_floors_and_owners() {
        assert_eq!(violations(&crate::workspace::root()).unwrap(), Vec::<String>::new());
    }
}
