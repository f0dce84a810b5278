//! Tasks of the repository, run as `cargo xtask <task>`: generated code, checks, simulation sweeps. Never shipped.
//!
//! Start with [`verify`], which lists the checks that every commit must pass.

#![allow(clippy::print_stdout, reason = "a command-line tool")]

mod api_reference;
mod codegen;
mod cycles;
mod dist;
mod docs;
mod fix;
mod interop;
mod laws;
mod layers;
mod properties;
mod sim;
mod sources;
mod targets;
mod verify;
mod workspace;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Tasks of the Tidegate repository")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run all linters and tests; modifies no file
    Verify(verify::Extent),
    /// Regenerate code and docs, apply clippy's fixes, and format
    Fix,
    /// Generate crates/proto/src/gen from proto
    Codegen,
    /// Regenerate the generated pages in docs/reference
    Docs,
    /// Build the release, and write its packages, SBOMs and checksums to target/dist
    Dist {
        /// Package tidegate and tidegate-agent from this directory instead of building them
        #[arg(long, value_name = "DIR")]
        binaries: Option<PathBuf>,
    },
    /// Test against third-party programs and the previous release
    Interop {
        /// Suites to run, by their folder in interop/ (default: all)
        suites: Vec<String>,
        /// Test this binary instead of building one
        #[arg(long, value_name = "FILE")]
        binary: Option<PathBuf>,
    },
    /// Run the deterministic simulation for many seeds, one process per seed
    Sim {
        #[command(flatten)]
        sweep: sim::Sweep,
        /// Build the simulation with optimisations
        #[arg(long)]
        release: bool,
        /// Use this binary instead of building one
        #[arg(long, value_name = "FILE", conflicts_with = "release")]
        binary: Option<PathBuf>,
    },
}

fn main() -> ExitCode {
    match run(Arguments::parse().task) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(task: Task) -> Result<()> {
    let root = workspace::root();
    match task {
        Task::Verify(extent) => verify::run(&root, extent),
        Task::Fix => fix::run(&root),
        Task::Codegen => {
            let changed = codegen::write(&root)?;
            eprintln!("codegen: {changed} files changed");
            Ok(())
        }
        Task::Dist { binaries } => dist::run(&root, binaries),
        Task::Docs => docs::write(&root),
        Task::Interop { suites, binary } => interop::run(&root, &suites, binary),
        Task::Sim { sweep, release, binary } => {
            let binary = binary.map_or_else(|| sim::build(&root, release), Ok)?;
            sim::run(&binary, sweep)
        }
    }
}
