//! A short run with every workload and as many kinds of faults as fit. `jepsen/README.md` describes longer runs.

use std::process::Command;

use tidegate_harness::{binary, report};

/// Determines which faults fit into so short a run.
const SEED: &str = "3";
const MINUTES: &str = "1.6";
/// A fault that targets the leader is skipped if it falls into an election.
const SKIPPED_MAX: usize = 3;

/// P-05, P-07, P-36, P-41 and P-44, and that no acknowledged write is lost.
#[test]
fn everything_promised_is_kept_under_faults() {
    let programs = binary::path().parent().expect("a program lies in a folder");
    let store = tempfile::TempDir::new().expect("there is a temporary folder");
    let output = Command::new(env!("CARGO_BIN_EXE_tidegate-jepsen"))
        .args(["run", "--workload", "all", "--nemesis", "all", "--minutes", MINUTES, "--seed", SEED, "--programs"])
        .arg(programs)
        .arg("--store")
        .arg(store.path())
        .output()
        .expect("the program starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    report::line(&printed);
    if !output.status.success() {
        // The history is deleted with the folder, and a violation cannot be understood without the faults around it.
        let history = std::fs::read_to_string(store.path().join(SEED).join("history.jsonl")).unwrap_or_default();
        let is_note = |line: &&str| line.contains(r#""process":"nemesis""#) || line.contains(r#""process":"harness""#);
        let notes: Vec<&str> = history.lines().filter(is_note).collect();
        panic!("{}\n{printed}{}", notes.join("\n"), String::from_utf8_lossy(&output.stderr));
    }

    // The nemesis skips faults that it cannot inject. These need no privileges; `cargo xtask interop disks` covers those that do.
    let report = std::fs::read(store.path().join(SEED).join("report.json")).expect("the run wrote a report");
    let report: serde_json::Value = serde_json::from_slice(&report).expect("the report is JSON");
    let kinds = ["bridge", "clock-drift", "clock-step", "disk-failing", "kill", "loss", "one-way", "votes"];
    let skipped: Vec<_> = kinds.iter().filter(|kind| report["faults"][kind]["installed"].as_u64().unwrap_or(0) == 0).collect();
    assert!(skipped.len() <= SKIPPED_MAX, "these faults were not injected: {skipped:?}");
}
