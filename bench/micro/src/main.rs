//! `tidegate-micro micro`: the microbenchmarks, without building the server.

use std::process::ExitCode;

use clap::Parser;

#[derive(Parser)]
#[command(name = "tidegate-micro", about = "Measures Tidegate's hot path on this machine")]
enum Bench {
    /// Run microbenchmarks of decisions, snapshot compilation and memory
    Micro(tidegate_micro::Arguments),
}

fn main() -> ExitCode {
    let Bench::Micro(arguments) = Bench::parse();
    match tidegate_micro::command(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
