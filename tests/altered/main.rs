//! Nodes and edges with test-only modifications: deliberate bugs that oracles must detect, clock and disk fault injection, and
//! the command versions of an older or newer build.
//!
//! `altered-node FILE ...` runs a node (see `node`), and `altered-node edge ...` an edge (see `edge`). Lines on standard input
//! control the clock and the disk (see `orders`). Closing it stops the process.

mod clock;
mod disk;
mod edge;
mod node;
mod orders;

fn main() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(run());
    // As in the real binary, do not wait for threads that are blocked on the disk.
    runtime.shutdown_background();
    outcome
}

async fn run() -> anyhow::Result<()> {
    let (platform, end) = orders::platform();
    let mut words = std::env::args().skip(1).peekable();
    if words.next_if_eq("edge").is_some() { edge::run(words, platform, end).await } else { node::run(words, platform, end).await }
}
