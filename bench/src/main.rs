//! Every claim about speed or freshness as a command that prints its table. It measures the product from outside, as
//! processes, and must not be needed by it.
//!
//! Start with the subcommand: `freshness` (how long a pause takes to be everywhere, and how old an offer can be under each
//! fault) or `compare` (ours beside what people would use instead) or `cost` (bytes, memory, processor time and starts, by
//! the size of the catalog) or `micro` (the hot path inside one process, which a crate of its own measures) or `fleet` (whom bad
//! releases harm, by simulation) or `payloads` (files: downloads beside nginx, uploads beside the disk). `charts` draws what they found.

mod baseline;
mod beside_events;
mod charts;
mod checks;
mod compare;
mod comparison;
mod cost;
mod dialects;
mod events;
mod evidence;
mod figures;
mod fleet;
mod freshness;
mod http1;
mod http2;
mod machine;
mod payloads;
mod peers;
mod processors;
mod program;
mod propagation;
mod slices;
mod store;
mod table;
mod tap;
mod usage;

use clap::Parser;

#[derive(Parser)]
#[command(name = "tidegate-bench", about = "Measures Tidegate on this machine")]
enum Bench {
    /// Measure pause propagation to nodes and edges, restarts, and staleness under each fault.
    Freshness(freshness::Arguments),
    /// Compare checks, writes, reads and propagation with other systems, or with another build.
    Compare(compare::Arguments),
    /// Measure CPU, memory, disk and network usage by catalog size.
    Cost(cost::Arguments),
    /// Simulate how many devices a bad release harms.
    Fleet(fleet::Arguments),
    /// Measure file downloads against nginx, uploads against the disk, and checks during downloads.
    Payloads(payloads::Arguments),
    /// Draw the charts in `docs/charts` from `bench/results`.
    Charts,
    /// Run microbenchmarks of decisions, snapshot compilation and memory.
    Micro(tidegate_micro::Arguments),
    /// The bare server that checks are compared with; other subcommands start it.
    #[command(hide = true)]
    ServeFixed(peers::hyper::Arguments),
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match Bench::parse() {
        Bench::Freshness(arguments) => freshness::run(&arguments).await,
        Bench::Compare(arguments) => compare::run(&arguments).await,
        Bench::Cost(arguments) => cost::run(&arguments).await,
        Bench::Fleet(arguments) => fleet::run(&arguments).await,
        Bench::Payloads(arguments) => payloads::run(&arguments).await,
        Bench::Charts => charts::run(),
        Bench::Micro(arguments) => tidegate_micro::command(&arguments),
        Bench::ServeFixed(arguments) => peers::hyper::serve(&arguments).await,
    }
}
