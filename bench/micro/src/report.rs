//! Formats the results and their targets as tables and JSON.

use comfy_table::{Cell, CellAlignment, Table, presets};
use serde_json::{Value, json};

use crate::cost::{Compilation, KINDS, MemoryUsage};
use crate::instructions::{self, Count};
use crate::requests::Class;
use crate::time::{Nanos, Times};

/// Target for a decision in the typical catalog, in nanoseconds.
pub const TYPICAL_NS: f64 = 1_000.0;
/// The same target in instructions.
pub const TYPICAL_INSTRUCTIONS: f64 = 5_000.0;
/// The targets of the large catalog are this multiple of the typical ones.
pub const LARGE_FACTOR: f64 = 2.0;
/// Target for the time to compile a change with the most releases, as a multiple of that with the fewest.
pub const COMPILE_FACTOR: f64 = 2.0;

/// Everything measured in one catalog.
#[derive(Clone, Debug)]
pub struct Row {
    /// The catalog.
    pub name: &'static str,
    /// Objects in it.
    pub objects: usize,
    /// The classes that have requests, with their allocation counts.
    pub classes: Vec<(Class, u64)>,
    /// Their times.
    pub times: Times,
    /// Its compile times.
    pub compilation: Compilation,
}

/// A measurement and its target.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    /// What is measured.
    pub claim: String,
    /// The measurement; `None` if it was skipped.
    pub value: Option<f64>,
    /// Its upper limit.
    pub limit: f64,
}

impl Target {
    /// `met`, `NOT MET`, or `skipped`.
    #[must_use]
    pub fn verdict(&self) -> &'static str {
        match self.value {
            None => "skipped",
            Some(value) if value <= self.limit => "met",
            Some(_) => "NOT MET",
        }
    }
}

/// Evaluates all targets. Decisions use the fastest slice, which excludes noise. Compile times use the median, because each
/// sample is a different change.
#[must_use]
pub fn targets(rows: &[Row], counts: &[Count]) -> Vec<Target> {
    let row = |name: &str| rows.iter().find(|row| row.name == name);
    let worst_time = |name| row(name).map(|row| worst(&row.times));
    let mean_time = |name| row(name).map(|row| mean(row.times.classes.iter().map(|times| times.min)));
    let worst_count = |name| instructions::worst(counts, name).map(|count| count.instructions);
    let of_catalog = |name: &str| counts.iter().filter(|count| count.catalog == name).map(|count| count.instructions).collect();
    let mean_count = |name: &str| Some(of_catalog(name)).filter(|all: &Vec<f64>| !all.is_empty()).map(mean);
    let target = |claim: &str, value: Option<f64>, limit: f64| Target { claim: claim.to_owned(), value, limit };
    let mut targets = vec![
        target("typical: ns a decision, over all classes", mean_time("typical"), TYPICAL_NS),
        target("typical: ns a decision, dearest class", worst_time("typical"), TYPICAL_NS),
        target("typical: instructions a decision, over all classes", mean_count("typical"), TYPICAL_INSTRUCTIONS),
        target("typical: instructions a decision, dearest class", worst_count("typical"), TYPICAL_INSTRUCTIONS),
        target("large: ns a decision, over all classes", mean_time("large"), LARGE_FACTOR * TYPICAL_NS),
        target("large: ns a decision, dearest class", worst_time("large"), LARGE_FACTOR * TYPICAL_NS),
        target("large: instructions a decision, dearest class", worst_count("large"), LARGE_FACTOR * TYPICAL_INSTRUCTIONS),
        target(
            "large: instructions a decision, in typical ones",
            ratio(mean_count("large"), mean_count("typical")),
            LARGE_FACTOR,
        ),
        target("allocations of all decisions", Some(allocations(rows)), 0.0),
    ];
    for (i, kind) in KINDS.iter().enumerate() {
        let compile = |name| row(name).and_then(|row| row.compilation.changes.get(i)).map(|times| times.median);
        let growth = ratio(compile("releases 100000"), compile("releases 12"));
        targets.push(target(&format!("compile one {kind}: 100,000 releases in times of 12"), growth, COMPILE_FACTOR));
    }
    targets
}

fn ratio(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    a.zip(b).map(|(a, b)| a / b)
}

fn mean(figures: impl IntoIterator<Item = f64>) -> f64 {
    let (sum, count) = figures.into_iter().fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    if count > 0.0 { sum / count } else { 0.0 }
}

fn worst(times: &Times) -> f64 {
    times.classes.iter().map(|times| times.min).fold(0.0, f64::max)
}

fn allocations(rows: &[Row]) -> f64 {
    let total: u64 = rows.iter().flat_map(|row| &row.classes).map(|(_, allocations)| *allocations).sum();
    total as f64
}

fn table<'t>(header: impl IntoIterator<Item = &'t str>, rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN).set_header(header.into_iter().collect::<Vec<_>>());
    for row in rows {
        let cells = row
            .into_iter()
            .enumerate()
            .map(|(i, text)| Cell::new(text).set_alignment(if i == 0 { CellAlignment::Left } else { CellAlignment::Right }));
        table.add_row(cells);
    }
    format!("{table}\n")
}

/// The targets as a table.
#[must_use]
pub fn target_table(targets: &[Target]) -> String {
    let number = |value: f64| if value < 100.0 { format!("{value:.2}") } else { format!("{value:.0}") };
    let row = |target: &Target| {
        let value = target.value.map_or_else(|| "-".to_owned(), number);
        vec![target.claim.clone(), value, number(target.limit), target.verdict().to_owned()]
    };
    table(["Measurement", "Value", "Target", "Result"], targets.iter().map(row).collect())
}

/// Nanoseconds per decision: the fastest slice of each class and of the mix, and the median of the mix.
#[must_use]
pub fn time_table(rows: &[Row]) -> String {
    let header = ["Nanoseconds", "Objects"].into_iter().chain(Class::ALL.map(Class::name)).chain(["mixed", "(median)"]);
    let row = |row: &Row| {
        let of = |class: Class| {
            let at = row.classes.iter().position(|(found, _)| *found == class);
            at.map_or_else(|| "-".to_owned(), |at| format!("{:.0}", row.times.classes[at].min))
        };
        let mut cells = vec![row.name.to_owned(), row.objects.to_string()];
        cells.extend(Class::ALL.map(of));
        cells.extend([format!("{:.0}", row.times.mixed.min), format!("{:.0}", row.times.mixed.median)]);
        cells
    };
    table(header, rows.iter().map(row).collect())
}

/// Instructions of each class in each catalog.
#[must_use]
pub fn count_table(counts: &[Count]) -> String {
    let mut names: Vec<&str> = counts.iter().map(|count| count.catalog.as_str()).collect();
    names.dedup();
    let of =
        |name: &str, class| instructions::of(counts, name, class).map_or_else(|| "-".to_owned(), |count| format!("{count:.0}"));
    let row = |name: &&str| std::iter::once((*name).to_owned()).chain(Class::ALL.map(|class| of(name, class))).collect();
    let header = ["Instructions"].into_iter().chain(Class::ALL.map(Class::name));
    table(header, names.iter().map(row).collect())
}

/// Median microseconds to compile one change of each kind, and milliseconds for the whole catalog.
#[must_use]
pub fn compile_table(rows: &[Row]) -> String {
    let header = ["Microseconds"].into_iter().chain(KINDS).chain(["whole (ms)", "clone (ns)"]);
    let row = |row: &Row| {
        let mut cells = vec![row.name.to_owned()];
        cells.extend(row.compilation.changes.iter().map(|times| format!("{:.1}", times.median / 1e3)));
        cells.push(format!("{:.1}", row.compilation.whole / 1e6));
        cells.push(format!("{:.1}", row.compilation.clone));
        cells
    };
    table(header, rows.iter().map(row).collect())
}

/// Bytes per object of each kind.
#[must_use]
pub fn memory_table(memory_usage: &[MemoryUsage]) -> String {
    let row = |usage: &MemoryUsage| {
        let number = |bytes: f64| format!("{bytes:.0}");
        vec![usage.of.to_owned(), number(usage.catalog), number(usage.compiled), number(usage.catalog + usage.compiled)]
    };
    table(["Bytes per object", "in the catalog", "compiled", "both"], memory_usage.iter().map(row).collect())
}

/// All results as JSON.
#[must_use]
pub fn json(machine: Value, rows: &[Row], counts: &[Count], memory_usage: &[MemoryUsage]) -> Value {
    let nanos = |times: &Nanos| json!({"least": round(times.min), "median": round(times.median), "p90": round(times.p90)});
    let row = |row: &Row| {
        let classes = row.classes.iter().zip(&row.times.classes);
        let decisions: serde_json::Map<_, _> =
            classes.map(|((class, _), times)| (class.name().to_owned(), nanos(times))).collect();
        let changes: serde_json::Map<_, _> =
            KINDS.iter().zip(&row.compilation.changes).map(|(kind, times)| ((*kind).to_owned(), nanos(times))).collect();
        let interleaved = nanos(&row.times.mixed);
        json!({
            "catalog": row.name, "objects": row.objects, "decision_ns": decisions, "decision_ns_in_turn": interleaved,
            "compile_change_ns": changes, "compile_whole_ns": round(row.compilation.whole),
            "snapshot_clone_ns": round(row.compilation.clone),
        })
    };
    let count =
        |count: &Count| json!({"catalog": count.catalog, "class": count.class, "instructions": round(count.instructions)});
    let target = |target: &Target| json!({"claim": target.claim, "figure": target.value.map(round), "bar": target.limit, "verdict": target.verdict()});
    let usage = |usage: &MemoryUsage| json!({"of": usage.of, "catalog_bytes": round(usage.catalog), "compiled_bytes": round(usage.compiled)});
    json!({
        "machine": machine,
        "bars": targets(rows, counts).iter().map(target).collect::<Vec<_>>(),
        "catalogs": rows.iter().map(row).collect::<Vec<_>>(),
        "instructions": counts.iter().map(count).collect::<Vec<_>>(),
        "memory": memory_usage.iter().map(usage).collect::<Vec<_>>(),
    })
}

/// Rounds to two decimals.
fn round(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
