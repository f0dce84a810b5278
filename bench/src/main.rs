//! One subcommand for each performance claim. The benchmarks run the product as separate processes, and the product must not
//! depend on them.
//!
//! Each subcommand has a module of the same name. Start with [`compare`], which uses the load generator in [`slices`].

mod baseline;
mod binary_size;
mod charts;
mod checks;
mod compare;
mod comparison;
mod cost;
mod counting_proxy;
mod cpu_state;
mod credentials;
mod dialects;
mod events;
mod fleet;
mod freshness;
mod handshakes;
mod http1;
mod http2;
mod interference;
mod latencies;
mod machine;
mod metrics;
mod payloads;
mod peers;
mod population;
mod propagation;
mod sender;
mod slices;
mod slow_fleets;
mod store;
mod table;
mod usage;
mod verdict;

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
    /// Simulate how many devices a bad release harms, or with --live measure a real cluster that knows a large fleet.
    Fleet(fleet::Arguments),
    /// Simulate good and bad releases on servers, gateways, container hosts, sensors, phones and desktop apps.
    SlowFleets(slow_fleets::Arguments),
    /// Measure how fast a failing rollout is paused while thousands of others are active.
    Verdict(verdict::Arguments),
    /// Measure file downloads against nginx, uploads against the disk, and checks during downloads.
    Payloads(payloads::Arguments),
    /// Measure the web console's pages on a large fleet and a tenth of it, and what open pages cost update checks.
    Console(fleet::live::console::Arguments),
    /// Measure whether the catalog, memory and edge traffic grow over a thousand releases with a retention rule.
    Aging(fleet::live::aging::Arguments),
    /// Upgrade a large cluster node by node during a rollout, and time how soon it stops a bad release meanwhile.
    Upgrade(fleet::live::upgrade::Arguments),
    /// Draw the charts in `docs/charts` from `bench/results`.
    Charts,
    /// Run microbenchmarks of decisions, snapshot compilation and memory.
    Micro(tidegate_micro::Arguments),
    /// The hyper server that checks are compared with. `compare` starts it.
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
        Bench::SlowFleets(arguments) => tokio::task::block_in_place(|| slow_fleets::run(&arguments)),
        Bench::Verdict(arguments) => verdict::run(&arguments).await,
        Bench::Payloads(arguments) => payloads::run(&arguments).await,
        Bench::Console(arguments) => fleet::live::console::run(&arguments).await,
        Bench::Aging(arguments) => fleet::live::aging::run(&arguments).await,
        Bench::Upgrade(arguments) => fleet::live::upgrade::run(&arguments).await,
        Bench::Charts => charts::run(),
        Bench::Micro(arguments) => tidegate_micro::command(&arguments),
        Bench::ServeFixed(arguments) => peers::hyper::serve(&arguments).await,
    }
}
