//! Tasks of the repository, run as `cargo xtask <task>`: generated code, checks, simulation sweeps. Never shipped.
//!
//! Start with [`verify`], which says what a commit must keep.

#![allow(clippy::print_stdout, reason = "a command-line tool")]

mod codegen;
mod docs;
mod fix;
mod interop;
mod laws;
mod layers;
mod properties;
mod sim;
mod sources;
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
    /// Check everything that a commit must keep; changes nothing
    Verify {
        /// Leave the tests out
        #[arg(long)]
        no_tests: bool,
        /// Only what needs no compiler
        #[arg(long, conflicts_with = "no_tests")]
        fast: bool,
    },
    /// Repair what verify complains of: generated code and docs, clippy's own fixes, format
    Fix,
    /// Generate crates/proto/src/gen from proto
    Codegen,
    /// Generate the pages of docs/reference that are made from the sources
    Docs,
    /// Test against real third-party programs, with production settings
    Interop {
        /// Suites to run, by their folder in interop/ (default: all)
        suites: Vec<String>,
        /// Test this binary instead of building one
        #[arg(long, value_name = "FILE")]
        binary: Option<PathBuf>,
    },
    /// Sweep the simulation over many seeds, each in a process of its own
    Sim {
        /// Number of seeds
        #[arg(long, default_value_t = 200)]
        seeds: u64,
        /// First seed
        #[arg(long, default_value_t = 1)]
        first: u64,
        /// Processes at a time
        #[arg(long, default_value_t = 2)]
        jobs: usize,
        /// One seed in so many is run twice, to see that it can be replayed; 1: all
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
        twice_every: u64,
        /// Build the simulation with optimisations
        #[arg(long)]
        release: bool,
        /// Sweep this executable instead of building one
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
        Task::Verify { no_tests, fast } => {
            let extent = match (fast, no_tests) {
                (true, _) => verify::Extent::Fast,
                (false, true) => verify::Extent::NoTests,
                (false, false) => verify::Extent::Full,
            };
            verify::run(&root, extent)
        }
        Task::Fix => fix::run(&root),
        Task::Codegen => {
            let changed = codegen::write(&root)?;
            eprintln!("codegen: {changed} files changed");
            Ok(())
        }
        Task::Docs => docs::write(&root),
        Task::Interop { suites, binary } => interop::run(&root, &suites, binary),
        Task::Sim { seeds, first, jobs, twice_every, release, binary } => {
            let binary = binary.map_or_else(|| sim::build(&root, release), Ok)?;
            sim::run(&binary, sim::Sweep { first, seeds, jobs, twice_every })
        }
    }
}
