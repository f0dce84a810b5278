//! `charts`: renders the results in `bench/results` as SVG files in `docs/charts`. The output is deterministic, and a test
//! compares it with the committed files.
//!
//! [`definitions`] lists the charts, [`plot`] lays them out, [`scale`] maps values to positions, and [`svg`] writes the file. A
//! plotting crate would be more code, and its output would change between versions.

mod definitions;
mod plot;
mod scale;
mod svg;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde_json::Value;

use crate::charts::definitions::Results;
use crate::table;

/// Draws all charts.
pub fn run() -> anyhow::Result<()> {
    let folder = charts();
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for (name, svg) in render_all()? {
        let file = folder.join(name);
        std::fs::write(&file, svg).with_context(|| format!("cannot write {}", file.display()))?;
        table::print_line(file.display());
    }
    Ok(())
}

fn charts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/charts")
}

fn render_all() -> anyhow::Result<Vec<(&'static str, String)>> {
    let read = |name: &str| -> anyhow::Result<Value> {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("results").join(name);
        let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        serde_json::from_str(&text).with_context(|| format!("{} is not JSON", file.display()))
    };
    let results = Results {
        compare: read("compare.json")?,
        micro: read("micro.json")?,
        freshness: read("freshness.json")?,
        cost: read("cost.json")?,
        fleet: read("fleet.json")?,
    };
    Ok(definitions::all(&results))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn committed_charts_match_the_committed_results() {
        for (name, svg) in render_all().unwrap() {
            let committed = std::fs::read_to_string(charts().join(name)).unwrap_or_default();
            assert!(committed == svg, "docs/charts/{name} differs from the results: run `tidegate-bench charts`");
        }
    }

    #[test]
    fn every_chart_has_lines_and_names_its_source() {
        for (name, svg) in render_all().unwrap() {
            assert!(svg.matches("<polyline").count() >= 4, "{name} has too few lines");
            assert!(svg.contains("bench/results/") && svg.contains(" cores"), "{name} does not name its source");
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{name} has a non-finite coordinate");
        }
    }
}
