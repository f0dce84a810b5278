//! Runs a few fixed seeds, each in two processes. `cargo xtask sim` sweeps more.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::process::{Command, Output};
use std::thread;

use serde_json::Value;

/// Seeds run on every `cargo test`. A seed that ever failed is added here.
const SEEDS: [u64; 5] = [1, 2, 3, 43, 54];

fn run(seed: u64, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.args(["--seed", &seed.to_string(), "--json"]).args(more);
    command.env("RUST_BACKTRACE", "0").output().unwrap()
}

fn report(seed: u64, more: &[&str]) -> Value {
    let output = run(seed, more);
    let stderr = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("seed {seed} gave no report ({error}): {stderr}"))
}

/// Runs the same seed in two processes at a time.
fn twice(seed: u64, first: &[&str], second: &[&str]) -> (Value, Value) {
    thread::scope(|scope| {
        let other = scope.spawn(|| report(seed, second));
        (report(seed, first), other.join().unwrap())
    })
}

/// P-01, P-03, P-05, P-07, P-41, and determinism: both processes produce the same report and trace hash.
#[test]
fn fixed_seeds_keep_every_law_and_repeat_exactly() {
    let mut event_snapshots = 0;
    for seed in SEEDS {
        let (first, second) = twice(seed, &[], &[]);
        assert_eq!(first["ok"], true, "seed {seed}: {first}");
        assert_eq!(first, second, "seed {seed} differs between two processes");
        assert!(first["simulated_s"].as_f64().unwrap() >= 30.0 && first["writes"].as_u64().unwrap() >= 100, "{first}");
        assert!(first["steered"].as_u64().unwrap() >= 1 && first["offers"].as_u64().unwrap() >= 1, "{first}");
        assert!(first["crashes"].as_u64().unwrap() >= 1 && first["partitions"].as_u64().unwrap() >= 1, "{first}");
        event_snapshots += first["event_snapshots_received"].as_u64().unwrap();
    }
    assert!(event_snapshots > 0, "no node needed a snapshot of the event log with the seeds {SEEDS:?}");
}

/// Any unseeded randomness changes the trace.
#[test]
fn an_unseeded_random_source_is_noticed() {
    let (seeded, leaky) = twice(SEEDS[0], &[], &["--leak"]);
    assert_ne!(seeded["trace_hash"], leaky["trace_hash"]);
    let (leaky, again) = twice(SEEDS[0], &["--leak"], &["--leak"]);
    assert_ne!(leaky["trace_hash"], again["trace_hash"]);
}

/// P-41: the oracle detects builds that read the clock first, never go stale, or skip the quorum round. `reused-start` needs a
/// response that is delayed beyond its probe's lifetime, so the freshness tests cover it with a paused clock.
#[test]
fn the_oracle_catches_broken_freshness() {
    for (sabotage, seeds) in [("clock-first", 1..3), ("never-expires", 1..3), ("no-quorum-round", 9..14)] {
        let caught = seeds.clone().any(|seed| {
            let report = report(seed, &["--sabotage", sabotage]);
            report["error"].as_str().is_some_and(|error| error.contains("claimed"))
        });
        assert!(caught, "{sabotage} was not caught by any of the seeds {seeds:?}");
    }
}

#[test]
fn the_oracles_catch_broken_events_and_files() {
    for (sabotage, expected) in [
        ("events-count-again", "was recorded twice"),
        ("events-dropped", "lacks the acknowledged event"),
        ("snapshot-truncated", "has different evidence"),
        ("files-not-stored", "is not on a majority"),
        ("pieces-withheld", "node 3 still lacks file"),
        ("downloads-corrupted", "served corrupt bytes"),
        ("idle", "the run had no acknowledged event"),
    ] {
        let report = report(SEEDS[0], &["--sabotage", sabotage]);
        assert!(report["error"].as_str().is_some_and(|error| error.contains(expected)), "{sabotage}: {report}");
    }
}
