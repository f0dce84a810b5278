//! Instructions per decision, counted by valgrind. The counts do not depend on machine load, so a test can detect a regression of a
//! few percent.
//!
//! The binary runs itself under `valgrind --tool=callgrind`, which counts from `begin` to `end` and writes one file each time.
//! (iai-callgrind does the same, but needs a separately installed runner of a matching version.) Without valgrind the benchmark
//! omits the counts, and `--instructions` fails.

use std::hint::black_box;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use tidegate_eligibility::{Request, Snapshot, decide_plain};

use crate::catalog::World;
use crate::objects::NOW;
use crate::requests::{self, Class};
use crate::shape::{self, Named};

/// Requests of each class that are counted.
const REQUESTS: usize = 200;
/// The seed of the requests.
const SEED: u64 = 7;

/// Instructions per decision, of one class in one catalog.
#[derive(Clone, Debug, PartialEq)]
pub struct Count {
    /// The catalog.
    pub catalog: String,
    /// The class.
    pub class: String,
    /// Instructions of one decision, on average.
    pub instructions: f64,
}

/// True if valgrind can be run here.
#[must_use]
pub fn is_available() -> bool {
    let version = Command::new("valgrind").arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    version.is_ok_and(|status| status.success())
}

/// Counts the classes of these catalogs.
///
/// # Errors
/// Valgrind cannot be started or fails, or its files cannot be read.
pub fn count(catalogs: &[Named]) -> Result<Vec<Count>> {
    let folder = tempfile::tempdir().context("cannot create a directory for valgrind's output")?;
    let out = folder.path().join("out");
    let binary = std::env::current_exe().context("cannot find the running executable")?;
    let ran = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet"])
        .args([format!("--zero-before={BEGIN}"), format!("--dump-before={END}")])
        .arg(format!("--callgrind-out-file={}", out.display()))
        .arg(binary)
        .args(["micro", "--counted"])
        .args(catalogs.iter().map(|catalog| catalog.name))
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start valgrind; install it with `apt-get install valgrind`")?;
    ensure!(ran.status.success(), "valgrind failed: {}", ran.status);
    let output = String::from_utf8(ran.stdout).context("the output under valgrind is not UTF-8")?;
    output.lines().enumerate().map(|(i, line)| read(line, &folder.path().join(format!("out.{}", i + 1)))).collect()
}

/// Valgrind counts between calls of these functions.
const BEGIN: &str = "tidegate_micro::instructions::begin*";
const END: &str = "tidegate_micro::instructions::end*";

/// Parses one output line of [`run_counted`] and the file that valgrind wrote for it.
fn read(line: &str, path: &Path) -> Result<Count> {
    let file = std::fs::read_to_string(path).with_context(|| format!("valgrind wrote no {}", path.display()))?;
    let total = file.lines().find_map(|line| line.strip_prefix("totals: ").or_else(|| line.strip_prefix("summary: ")));
    let total: u32 = total.context("valgrind's output has no total")?.trim().parse().context("the total is not a number")?;
    let mut parts = line.split('\t');
    let (catalog, class, decisions) = (parts.next(), parts.next(), parts.next());
    let (Some(catalog), Some(class), Some(decisions)) = (catalog, class, decisions) else {
        anyhow::bail!("expected catalog, class and count, got {line:?}");
    };
    let decisions: u32 = decisions.parse().context("the count of decisions is not a number")?;
    Ok(Count {
        catalog: catalog.to_owned(),
        class: class.to_owned(),
        instructions: f64::from(total) / f64::from(decisions.max(1)),
    })
}

/// Runs under valgrind: decides every class of every catalog once, and prints one line for each.
///
/// # Errors
/// A catalog name is unknown.
#[allow(clippy::print_stdout, reason = "the parent process reads it")]
pub fn run_counted(names: &[String]) -> Result<()> {
    for name in names {
        let named = shape::find(name).with_context(|| format!("unknown catalog {name:?}"))?;
        let world = World::new(named.shape);
        let snapshot = Snapshot::of(&world.catalog, world.stamp());
        for set in requests::generate(&world, &snapshot, REQUESTS, SEED) {
            set.with(|requests| counted(&snapshot, requests));
            println!("{name}\t{}\t{}", set.class.name(), set.len());
        }
    }
    Ok(())
}

fn counted(snapshot: &Snapshot, requests: &[Request<'_>]) {
    begin();
    for request in requests {
        black_box(decide_plain(snapshot, black_box(request), NOW));
    }
    end();
}

/// Marks the start. Its body differs from that of [`end`], so that the compiler does not merge them.
#[inline(never)]
fn begin() {
    black_box("begin");
}

/// Marks the end.
#[inline(never)]
fn end() {
    black_box("end of it");
}

/// The greatest count of one catalog, with its class.
#[must_use]
pub fn worst<'c>(counts: &'c [Count], catalog: &str) -> Option<&'c Count> {
    counts.iter().filter(|count| count.catalog == catalog).max_by(|a, b| a.instructions.total_cmp(&b.instructions))
}

/// The count of one class of one catalog.
#[must_use]
pub fn of(counts: &[Count], catalog: &str, class: Class) -> Option<f64> {
    counts.iter().find(|count| count.catalog == catalog && count.class == class.name()).map(|count| count.instructions)
}
