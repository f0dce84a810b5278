//! Runs one seed of the deterministic simulation: three nodes of the real server (consensus, store, state machine,
//! decisions, event log, hosted files) on a simulated network, disk, clock and random source, with clients, faults and checks.
//!
//! ```text
//! sim --seed 7 --json                  one line: {seed, simulated_s, crashes, partitions, writes, trace_hash, ok, ...}
//! sim --seed 7 --dump trace.txt        every packet, file operation and applied entry, one per line
//! sim --seed 7 --leak                  one node uses the OS random source: the trace must differ
//! sim --seed 7 --sabotage never-expires  broken freshness: the oracle must detect it
//! ```
//!
//! One process runs one seed: tokio numbers tasks per process, and their order of destruction depends on it. Start
//! reading with `run` (what happens), then `world` (the invariants) and `seams` (what is simulated).

#![allow(clippy::print_stdout, reason = "a command-line program")]

mod app;
mod arguments;
mod audit;
mod broken_peer;
mod client;
mod connection;
mod event_app;
mod event_clients;
mod event_oracle;
mod faults;
mod file_clients;
mod frontend;
mod node;
mod oracle;
mod protocol;
mod run;
mod script;
mod seams;
mod trace;
mod world;

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments = match arguments::parse(std::env::args().skip(1)) {
        Ok(arguments) => arguments,
        Err(error) => {
            eprintln!("{error}\n{}", arguments::USAGE);
            return ExitCode::from(2);
        }
    };
    if arguments.verbose {
        tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env()).without_time().init();
    }
    let report = run::seed(&arguments);
    if arguments.json {
        println!("{}", report.to_json());
    } else {
        println!("{report}");
    }
    ExitCode::from(report.exit_code())
}
