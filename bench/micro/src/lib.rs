//! In-process microbenchmarks: the time, instructions and allocations of a decision, the time to compile a change, memory per
//! object, and how each scales with the catalog.
//!
//! `tidegate-bench` offers it as `micro`. It is a separate crate so that the instruction check does not build the server. It must
//! not use the product's processes, sockets or disk.
//!
//! [`shape`] lists the catalogs, [`catalog`] and [`objects`] generate them, and [`requests`] generates requests for each outcome.
//! [`time`] and [`instructions`] measure decisions, and [`cost`] measures changes and objects. [`report`] compares the results
//! with their targets, and [`baseline`] detects regressions in instruction counts.

pub mod baseline;
pub mod catalog;
pub mod cost;
pub mod instructions;
pub mod machine;
pub mod objects;
pub mod report;
pub mod requests;
pub mod rng;
pub mod shape;
pub mod time;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::cost::MemoryUsage;
use crate::instructions::Count;
use crate::report::Row;
use crate::shape::{AXES, LARGE, LARGEST, Named, TYPICAL};

/// Options of `micro`.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct Arguments {
    /// Measure fewer catalogs and slices, in a few minutes
    #[arg(long)]
    pub quick: bool,
    /// Write the results to this file as JSON
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Only count instructions, and compare them with the baseline
    #[arg(long, conflicts_with_all = ["quick", "json"])]
    pub instructions: bool,
    /// Save the counts as the new baseline
    #[arg(long, requires = "instructions")]
    pub accept: bool,
    /// Catalogs to decide in; used when this binary runs itself under valgrind
    #[arg(long, hide = true, num_args = 1..)]
    pub counted: Vec<String>,
}

/// Runs the command. It must be the subcommand `micro`, because the binary runs itself under valgrind with that name.
///
/// # Errors
/// Those of [`run`], [`check_instructions`] and [`instructions::run_counted`].
pub fn command(arguments: &Arguments) -> Result<()> {
    if !arguments.counted.is_empty() {
        instructions::run_counted(&arguments.counted)
    } else if arguments.instructions {
        check_instructions(arguments.accept)
    } else {
        run(arguments)
    }
}

/// Requests of each class. In large catalogs, records and what belongs to them no longer fit a core's cache.
const REQUESTS: usize = 2_000;
/// The seed of the requests.
const SEED: u64 = 11;
/// Slices of each class.
const SLICES: usize = 40;
const SLICES_QUICK: usize = 15;

/// Measures, prints the tables and writes the results.
///
/// # Errors
/// Those of [`measured`], or the results cannot be written.
pub fn run(arguments: &Arguments) -> Result<()> {
    let measured = measured(arguments.quick)?;
    measured.print();
    match &arguments.json {
        Some(path) => write(path, &measured.json()),
        None => Ok(()),
    }
}

/// Everything measured in one run.
#[derive(Clone, Debug)]
pub struct Measured {
    rows: Vec<Row>,
    counts: Vec<Count>,
    memory_usage: Vec<MemoryUsage>,
    machine: serde_json::Value,
}

/// Measures, and prints only progress. `quick` skips most catalogs.
///
/// # Errors
/// Valgrind is installed but fails.
pub fn measured(quick: bool) -> Result<Measured> {
    let rows: Vec<Row> = catalogs(quick).into_iter().map(|named| measure(named, quick)).collect();
    let counts = if instructions::is_available() {
        eprintln!("counting instructions under valgrind; large catalogs take minutes to build there");
        instructions::count(&counted(quick))?
    } else {
        eprintln!("instructions: skipped, valgrind is not installed");
        Vec::new()
    };
    eprintln!("measuring memory per object");
    Ok(Measured { rows, counts, memory_usage: cost::memory_usage(), machine: machine::describe() })
}

impl Measured {
    /// Prints the tables.
    #[allow(clippy::print_stdout, reason = "the tables are what this command is for")]
    pub fn print(&self) {
        println!("machine: {}\n", self.machine);
        println!("{}", report::time_table(&self.rows));
        println!("{}", report::count_table(&self.counts));
        println!("{}", report::compile_table(&self.rows));
        println!("{}", report::memory_table(&self.memory_usage));
        println!("{}", report::target_table(&report::targets(&self.rows, &self.counts)));
    }

    /// The results as JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        report::json(self.machine.clone(), &self.rows, &self.counts, &self.memory_usage)
    }
}

fn catalogs(quick: bool) -> Vec<Named> {
    [TYPICAL, LARGE].into_iter().chain(axes(quick)).chain((!quick).then_some(LARGEST)).collect()
}

/// The catalogs of all axes; with `quick`, only those of the releases axis.
fn axes(quick: bool) -> impl Iterator<Item = Named> {
    AXES.iter().filter(move |(name, _)| !quick || name.starts_with("releases")).flat_map(|(_, axis)| axis.iter().copied())
}

/// The catalogs whose instructions are counted. A million objects take 15 minutes to build under valgrind, so only small catalogs
/// are included, plus the large one without `quick`.
fn counted(quick: bool) -> Vec<Named> {
    let is_small = |named: &Named| {
        let shape = named.shape;
        shape.releases <= 10_000 && shape.devices + shape.overrides + shape.holds <= 20_000 && shape.products <= 100
    };
    [TYPICAL].into_iter().chain((!quick).then_some(LARGE)).chain(axes(quick).filter(is_small)).collect()
}

fn measure(named: Named, quick: bool) -> Row {
    eprintln!("{}", named.name);
    let (world, snapshot, whole) = cost::build(named);
    let sets = requests::generate(&world, &snapshot, REQUESTS, SEED);
    let times = time::measure(&snapshot, &sets, if quick { SLICES_QUICK } else { SLICES });
    let classes = sets.iter().map(|set| (set.class, time::allocations(&snapshot, set))).collect();
    let compilation = cost::compilation(&world, &snapshot, whole);
    Row { name: named.name, objects: world.catalog.len(), classes, times, compilation }
}

fn write(path: &Path, results: &serde_json::Value) -> Result<()> {
    let text = serde_json::to_string_pretty(results).context("cannot serialize the results")?;
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    std::fs::write(path, text + "\n").with_context(|| format!("cannot write {}", path.display()))
}

/// Counts instructions and compares them with the baseline, or with `accept` saves them as the baseline.
///
/// # Errors
/// A count exceeds its baseline, or valgrind is missing or fails.
#[allow(clippy::print_stdout, reason = "the table is what this command is for")]
pub fn check_instructions(accept: bool) -> Result<()> {
    let counts = instructions::count(&baseline::catalogs())?;
    println!("{}", report::count_table(&counts));
    if accept {
        return baseline::write(&baseline::path(), &counts);
    }
    let found = baseline::regressions(&baseline::read(&baseline::path())?, &counts);
    if found.is_empty() {
        return Ok(());
    }
    bail!("decisions take more instructions (if intended, run with --accept):\n  {}", found.join("\n  "))
}
