//! End-to-end tests of `tidegate test`: output, reports and exit codes.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn tidegate(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_tidegate")).arg("test").args(arguments).output().expect("the binary runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn test_that(reason: &str) -> String {
    format!(
        "name: \"checks & answers\"\nstart: \"2026-01-01T00:00:00Z\"\nobjects:\n  - {{kind: product, id: os, default_cohort: stable, \
         allow_unregistered: true}}\n  - {{kind: cohort, id: stable, product: os}}\nsteps:\n  - check: {{device: d1}}\n    expect: \
         {{eligible: false, reason: {reason}}}\n"
    )
}

fn write(directory: &Path, name: &str, content: &str) -> PathBuf {
    let path = directory.join(name);
    std::fs::create_dir_all(path.parent().expect("it lies in a directory")).expect("the directory can be made");
    std::fs::write(&path, content).expect("the file can be written");
    path
}

#[test]
fn the_scenarios_of_the_repository_pass() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/scenarios");
    let output = tidegate(&[directory.to_str().expect("the path is text")]);
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{printed}{}", text(&output.stderr));
    let last = printed.lines().last().unwrap_or_default();
    assert!(last.contains(" 0 failed"), "{last}");
}

#[test]
fn a_failed_expectation_exits_with_1() {
    let directory = tempfile::tempdir().expect("a directory");
    let good = write(directory.path(), "good.yaml", &test_that("NO_RELEASES"));
    write(directory.path(), "deep/bad.yaml", &test_that("UP_TO_DATE"));
    write(directory.path(), "manifest.yaml", "kind: product\nid: os\n");
    let junit = directory.path().join("report.xml");
    let output = tidegate(&[directory.path().to_str().expect("text"), "--junit", junit.to_str().expect("text")]);
    let (printed, stderr) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(1), "{printed}{stderr}");
    for part in
        ["deep/bad.yaml", "step 1: check device d1", "expected: eligible: false, reason: UP_TO_DATE", "NO_RELEASES", "trace:"]
    {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
    assert!(printed.contains("2 tests, 2 steps: 1 passed, 1 failed, in "), "{printed}");
    assert!(!printed.contains("good.yaml"), "what passes is only counted: {printed}");
    assert!(stderr.contains("skipped 1 manifest file\n"), "{stderr}");
    let report = std::fs::read_to_string(&junit).expect("the report is written");
    assert!(report.contains("tests=\"2\" failures=\"1\" errors=\"0\""), "{report}");
    assert!(report.contains("name=\"checks &amp; answers\""), "{report}");

    let output = tidegate(&["--verbose", good.to_str().expect("text")]);
    assert_eq!(output.status.code(), Some(0));
    assert!(text(&output.stdout).contains("check device d1: NO_RELEASES"), "{}", text(&output.stdout));
}

#[test]
fn an_invalid_test_exits_with_2() {
    let directory = tempfile::tempdir().expect("a directory");
    let typo = write(directory.path(), "slip.yaml", &test_that("NO_RELEASES").replace("steps:", "stesp:"));
    let output = tidegate(&[typo.to_str().expect("text")]);
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(printed.contains("slip.yaml:6:1: stesp: \"stesp\" is not a field; did you mean steps?"), "{printed}");
    for missing in ["nothing-there.yaml", "empty"] {
        std::fs::create_dir_all(directory.path().join("empty")).expect("a directory");
        let output = tidegate(&[directory.path().join(missing).to_str().expect("text")]);
        assert_eq!(output.status.code(), Some(2), "{}", text(&output.stderr));
    }
    assert_eq!(tidegate(&[]).status.code(), Some(2), "a test needs files");
}
