//! `test`: finds rollout tests, runs them in parallel with `tidegate-scenario`, and reports the results.
mod junit;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_manifest::print::Value;
use tidegate_manifest::{ManifestError, Source};
use tidegate_planning::plural;
use tidegate_scenario::{Report, load_with_files, run};
use tokio::task::spawn_blocking;

use crate::cli::{Output, Test};
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::{map, note};

/// More test files are an error.
const FILES_MAX: usize = 100_000;
const THREADS_MAX: usize = 16;

/// The result of one test file.
pub(crate) struct FileResult {
    pub(crate) source_name: String,
    pub(crate) verdict: Verdict,
    pub(crate) elapsed: Duration,
}

pub(crate) enum Verdict {
    Ran(Report),
    /// The file is not a valid test.
    Unreadable(Vec<ManifestError>),
}

/// Runs all tests. Exits with 1 if one fails, and with 2 if one is invalid.
pub async fn test(output: Output, arguments: &Test) -> Outcome {
    let began = Instant::now();
    let mut skipped = 0;
    let mut sources = Vec::new();
    for path in &arguments.files {
        collect(path, &mut sources, &mut skipped)?;
    }
    if sources.is_empty() {
        return Err(Failure::usage("no rollout tests found: a test is a .yaml, .yml or .json file with name, start and steps"));
    }
    let results = run_all(sources).await;
    let elapsed = began.elapsed();
    if output == Output::Table {
        results.iter().flat_map(|file| lines(file, arguments.verbose)).for_each(|line| println!("{line}"));
    } else {
        crate::output::print(output, &summary(&results, elapsed), &[]);
    }
    if let Some(path) = &arguments.junit {
        let written = std::fs::write(path, junit::report(&results, elapsed));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    if skipped > 0 {
        note(format_args!("skipped {}", plural(skipped, "manifest file")));
    }
    conclude(output, &results, elapsed)
}

fn conclude(output: Output, results: &[FileResult], elapsed: Duration) -> Outcome {
    let unreadable = results.iter().filter(|file| matches!(file.verdict, Verdict::Unreadable(_))).count();
    let failed = results.iter().filter(|file| matches!(&file.verdict, Verdict::Ran(report) if !report.passed())).count();
    let passed = results.len() - unreadable - failed;
    let steps: usize = results.iter().map(steps_of).sum();
    if output == Output::Table {
        let mut line = format!("{} tests, {steps} steps: {passed} passed, {failed} failed", results.len());
        if unreadable > 0 {
            line.push_str(&format!(", {unreadable} unreadable"));
        }
        println!("{line}, in {:.2} s", elapsed.as_secs_f64());
    }
    if unreadable > 0 {
        return Err(Failure::usage(format!("{unreadable} of {} files are not valid tests", results.len())));
    }
    if failed > 0 {
        return Err(Failure::Local(anyhow!("{failed} of {} tests failed", results.len())));
    }
    Ok(())
}

fn steps_of(results: &FileResult) -> usize {
    match &results.verdict {
        Verdict::Ran(report) => report.steps.iter().filter(|step| step.number > 0).count(),
        Verdict::Unreadable(_) => 0,
    }
}

/// Collects a file, or a directory recursively in sorted order. Manifests in directories are skipped, so tests can sit beside them.
fn collect(path: &Path, sources: &mut Vec<Source>, skipped: &mut usize) -> Outcome {
    if !path.is_dir() {
        sources.push(files::read(path)?);
        return Ok(());
    }
    let before = sources.len() + *skipped;
    for file in files::walk(path, &|_| true)? {
        let source = files::read(&file)?;
        if is_manifest(&source) {
            *skipped += 1;
        } else {
            sources.push(source);
        }
        if sources.len() > FILES_MAX {
            return Err(Failure::usage(format!("{}: must contain at most {FILES_MAX} tests", path.display())));
        }
    }
    if sources.len() + *skipped == before { Err(files::no_files_error(path, &files::entries(path)?)) } else { Ok(()) }
}

/// Whether the first document, or its first item, has a `kind` and no `steps`.
fn is_manifest(source: &Source) -> bool {
    files::first_item(source).is_some_and(|item| item.get("kind").is_some() && item.get("steps").is_none())
}

/// Runs the files in parallel and returns the results in input order.
async fn run_all(sources: Vec<Source>) -> Vec<FileResult> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
    let runs = stream::iter(sources).enumerate().map(|(at, source)| spawn_blocking(move || (at, run_file(&source))));
    let results: BTreeMap<_, _> = runs.buffer_unordered(threads).try_collect().await.expect("a test run has panicked");
    results.into_values().collect()
}

fn run_file(source: &Source) -> FileResult {
    let began = Instant::now();
    let directory = Path::new(&source.name).parent().unwrap_or(Path::new(""));
    let beside = |name: &str| files::read(&directory.join(name)).map_err(|failure| failure.to_string());
    let verdict = match load_with_files(source, &beside) {
        Ok(scenario) => Verdict::Ran(run(&scenario)),
        Err(errors) => Verdict::Unreadable(errors),
    };
    FileResult { source_name: source.name.clone(), verdict, elapsed: began.elapsed() }
}

/// The output for one file: only failures, unless verbose.
fn lines(results: &FileResult, is_verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    match &results.verdict {
        Verdict::Unreadable(errors) => {
            lines.push(format!("UNREADABLE {}", results.source_name));
            lines.extend(errors.iter().map(|error| format!("  {error}")));
        }
        Verdict::Ran(report) => {
            let verdict = if report.passed() { "ok    " } else { "FAILED" };
            if is_verbose || !report.passed() {
                lines.push(format!("{verdict} {}: {} ({} ms)", report.source_name, report.name, results.elapsed.as_millis()));
            }
            if is_verbose {
                lines.extend(report.steps.iter().flat_map(step_lines));
            }
            if let Some(failure) = &report.failure {
                lines.extend(failure.to_string().lines().map(|line| format!("  {line}")));
            }
        }
    }
    lines
}

fn step_lines(step: &tidegate_scenario::StepReport) -> Vec<String> {
    let act = |act: &String| format!("        {act}");
    let own = format!("  {:>4}  {} {}: {}", step.number, step.at, step.title, step.actual);
    step.actions_before.iter().map(act).chain([own]).chain(step.actions_after.iter().map(act)).collect()
}

/// The results for JSON and YAML output.
fn summary(results: &[FileResult], elapsed: Duration) -> Value {
    let millis = |elapsed: Duration| Value::number(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
    let of = |file: &FileResult| {
        let (name, verdict, detail) = match &file.verdict {
            Verdict::Ran(report) => match &report.failure {
                None => (report.name.as_str(), "passed", Value::Null),
                Some(failure) => (report.name.as_str(), "failed", Value::text(failure)),
            },
            Verdict::Unreadable(errors) => {
                let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
                ("", "unreadable", Value::text(errors.join("\n")))
            }
        };
        map([
            ("file", Value::text(&file.source_name)),
            ("name", Value::text(name)),
            ("verdict", Value::text(verdict)),
            ("steps", Value::number(u64::try_from(steps_of(file)).unwrap_or(u64::MAX))),
            ("took_ms", millis(file.elapsed)),
            ("detail", detail),
        ])
    };
    map([("tests", Value::List(results.iter().map(of).collect())), ("took_ms", millis(elapsed))])
}
