//! Per-file lints: headers, lengths, forbidden markers, I/O that bypasses `platform`, and sleeping tests.
//!
//! The lints scan formatted source line by line. To allow direct I/O, give the reason in a comment that starts with `past the
//! seam:`, on that line or just above it.

use std::path::Path;

use anyhow::Result;

use crate::layers::PURE;
use crate::workspace::{MEMBERS, read, relative, rust_sources, walk};

/// A longer file gets a notice; one longer than [`FILE_LINES_MAX`] is an error.
const FILE_LINES_GOOD: usize = 600;
const FILE_LINES_MAX: usize = 1_000;
/// A longer function gets a notice.
const FUNCTION_LINES_GOOD: usize = 70;
/// Number of lines above a test's sleep that are searched for a polling deadline.
const DEADLINE_LINES: usize = 6;

/// The result of linting.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Broken rules.
    pub errors: Vec<String>,
    /// Warnings, which do not fail the check.
    pub notices: Vec<String>,
}

/// Lints every Rust file, and searches all text files for machine-specific paths.
///
/// # Errors
/// A file that cannot be read.
pub fn lint(root: &Path) -> Result<Findings> {
    let mut findings = Findings::default();
    for (path, text) in rust_sources(root, &[&MEMBERS[..], &["fuzz"]].concat())? {
        let Findings { errors, notices } = lint_file(&path, &text);
        findings.errors.extend(errors);
        findings.notices.extend(notices);
    }
    findings.errors.extend(machine_paths(root)?);
    Ok(findings)
}

/// Finds machine-specific paths outside the sample data.
fn machine_paths(root: &Path) -> Result<Vec<String>> {
    let is_text = |path: &Path| {
        let is_data = relative(root, path).starts_with("tests/data/");
        let extension = path.extension().and_then(|extension| extension.to_str());
        !is_data && extension.is_some_and(|extension| ["md", "toml", "proto", "yaml", "sh", "json"].contains(&extension))
    };
    let mut found = Vec::new();
    for path in walk(root, is_text)? {
        for (i, line) in read(&path)?.lines().enumerate() {
            if MACHINE.iter().any(|(head, tail)| line.contains(&format!("{head}{tail}"))) {
                found.push(format!("{}:{}: contains a machine-specific path", relative(root, &path), i + 1));
            }
        }
    }
    Ok(found)
}

/// Lints one Rust file; `path` is relative to the root.
#[must_use]
pub fn lint_file(path: &str, text: &str) -> Findings {
    let mut findings = Findings::default();
    if path.contains("/src/gen/") {
        return findings;
    }
    let lines: Vec<&str> = text.lines().collect();
    if !lines.first().is_some_and(|line| line.starts_with("//!")) {
        findings.errors.push(format!("{path}:1: must begin with //! and say what the file is for"));
    }
    if lines.len() > FILE_LINES_MAX {
        findings.errors.push(format!("{path}: {} lines must be <= {FILE_LINES_MAX}", lines.len()));
    } else if lines.len() > FILE_LINES_GOOD {
        findings.notices.push(format!("{path}: {} lines, better <= {FILE_LINES_GOOD}", lines.len()));
    }
    // Unit tests come last in a file.
    let tests_from = lines.iter().position(|line| line.starts_with("#[cfg(test)]")).unwrap_or(lines.len());
    for (i, line) in lines.iter().enumerate() {
        let is_test = i >= tests_from || is_test_file(path);
        let place = format!("{path}:{}", i + 1);
        findings.errors.extend(forbidden(line).map(|word| format!("{place}: {word} may not be merged")));
        if is_test {
            if sleeps(line) && !is_polling(&lines[i.saturating_sub(DEADLINE_LINES)..i]) && !is_simulated(path) {
                findings.errors.push(format!("{place}: a test must not sleep; wait for a condition with a deadline"));
            }
        } else if let Some(call) = past_the_seam(path, line)
            && !is_excused(&lines, i)
        {
            findings.errors.push(format!("{place}: {call} is not allowed in this crate; see docs/architecture.md"));
        }
    }
    let product = lines.get(..tests_from).filter(|_| !is_test_file(path)).unwrap_or_default();
    findings.notices.extend(
        long_functions(product)
            .map(|(line, name, length)| format!("{path}:{line}: fn {name} has {length} lines, better <= {FUNCTION_LINES_GOOD}")),
    );
    findings
}

/// Split in halves, so that this file does not match them.
const FORBIDDEN: [(&str, &str); 6] =
    [("FIX", "ME"), ("#[ign", "ore"), ("should_", "panic"), ("to", "do!("), ("unimple", "mented!("), ("XX", "X:")];
const MACHINE: [(&str, &str); 2] = [("/wo", "rk/"), ("../sha", "red")];

fn forbidden(line: &str) -> Option<String> {
    FORBIDDEN.iter().chain(&MACHINE).map(|(head, tail)| format!("{head}{tail}")).find(|word| line.contains(word.as_str()))
}

fn is_test_file(path: &str) -> bool {
    let is_part = |part: &str| ["tests", "testing", "scripts", "benches", "harness"].contains(&part);
    path.starts_with("tests/") || path.starts_with("bench/") || path.split('/').any(is_part) || path.ends_with("/tests.rs")
}

/// Sleeping in the simulation takes no time.
fn is_simulated(path: &str) -> bool {
    path.starts_with("tests/sim/")
}

fn sleeps(line: &str) -> bool {
    let line = line.trim_start();
    !line.starts_with("//") && ["thread::sleep(", "time::sleep("].iter().any(|call| line.contains(call))
}

fn is_polling(above: &[&str]) -> bool {
    let words = ["deadline", "until", "timeout", "select!", "elapsed()"];
    above.iter().any(|line| words.iter().any(|word| line.contains(word)))
}

/// The forbidden call on this line, if any: direct I/O outside `platform` and the command-line tools, or impurity in a pure
/// crate.
fn past_the_seam(path: &str, line: &str) -> Option<&'static str> {
    const REAL: [&str; 10] = [
        "SystemTime::now(",
        "std::time::Instant::now(",
        "tokio::spawn(",
        "task::spawn_blocking(",
        "thread::spawn(",
        "TcpStream::connect(",
        "TcpListener::bind(",
        "tokio::fs::",
        "std::fs::",
        "rand::rng(",
    ];
    // Banning `async` also bans `.await`.
    const IMPURE: [&str; 7] = ["HashMap", "HashSet", "async fn", "async move", "async {", "println!", "std::env::"];
    let krate = path.strip_prefix("crates/")?.split('/').next()?;
    let code = line.split("//").next().unwrap_or(line);
    let find = |calls: &[&'static str]| calls.iter().copied().find(|call| code.contains(call));
    let is_pure = PURE.iter().any(|pure| pure.strip_prefix("tidegate-") == Some(krate));
    // These do real I/O by design, and sled opens the journal's files itself.
    let is_exempt = ["platform", "xtask", "tidegate"].contains(&krate) || path.starts_with("crates/store/src/journal/");
    if is_pure {
        find(&REAL).or_else(|| find(&IMPURE))
    } else if is_exempt {
        None
    } else {
        find(&REAL)
    }
}

fn is_excused(lines: &[&str], at: usize) -> bool {
    lines[at.saturating_sub(2)..=at].iter().any(|line| line.contains("past the seam:"))
}

/// Line, name and length of each overlong function. Relies on rustfmt putting the closing brace at the function's indentation.
fn long_functions<'t>(lines: &'t [&'t str]) -> impl Iterator<Item = (usize, &'t str, usize)> {
    lines.iter().enumerate().filter_map(|(i, line)| {
        let code = line.trim_start();
        let indent = &line[..line.len() - code.len()];
        let name = code.split_once("fn ").filter(|(before, _)| is_signature(before))?.1;
        // A required trait method has no body.
        lines[i..].iter().find(|line| line.ends_with(['{', '}', ';'])).filter(|line| line.ends_with('{'))?;
        let end = format!("{indent}}}");
        let length = lines[i..].iter().position(|line| *line == end)? + 1;
        let name = name.split(['(', '<']).next().unwrap_or(name);
        (length > FUNCTION_LINES_GOOD).then_some((i + 1, name, length))
    })
}

fn is_signature(before: &str) -> bool {
    before.split_whitespace().all(|word| ["async", "const", "unsafe"].contains(&word) || word.starts_with("pub"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn check(path: &str, text: &str, errors: &[&str]) {
        assert_eq!(lint_file(path, text).errors, errors, "{text}");
    }

    #[test]
    fn files_begin_with_what_they_are_for() {
        check("crates/model/src/a.rs", "//! Of use.\n", &[]);
        check(
            "crates/model/src/a.rs",
            "fn a() {}\n",
            &["crates/model/src/a.rs:1: must begin with //! and say what the file is for"],
        );
        check("crates/proto/src/gen/a.rs", "fn a() {}\n", &[]);
    }

    #[test]
    fn words_that_promise_work_are_refused() {
        let text = format!("//! A.\n// {}{}: later\n", "FIX", "ME");
        assert_eq!(lint_file("crates/model/src/a.rs", &text).errors.len(), 1);
    }

    #[test]
    fn tests_wait_for_conditions() {
        let sleep = concat!("std::thread::", "sleep(SECOND);");
        let sleeping = format!("//! A.\n#[test]\nfn a() {{\n    {sleep}\n}}\n");
        let expected = "crates/store/tests/a.rs:4: a test must not sleep; wait for a condition with a deadline";
        check("crates/store/tests/a.rs", &sleeping, &[expected]);
        let polling = format!("//! A.\nfn a() {{\n    assert!(now() < deadline);\n    {sleep}\n}}\n");
        check("crates/store/tests/a.rs", &polling, &[]);
    }

    #[test]
    fn the_real_world_is_reached_through_seams() {
        let text = "//! A.\nfn a() {\n    let now = SystemTime::now();\n}\n";
        check(
            "crates/server/src/a.rs",
            text,
            &["crates/server/src/a.rs:3: SystemTime::now( is not allowed in this crate; see docs/architecture.md"],
        );
        check("crates/platform/src/a.rs", text, &[]);
        let excused = "//! A.\n// past the seam: the library asks for it.\nlet now = SystemTime::now();\n";
        check("crates/server/src/a.rs", excused, &[]);
        let in_tests = "//! A.\n#[cfg(test)]\nmod tests {\n    fn a() { SystemTime::now(); }\n}\n";
        check("crates/server/src/a.rs", in_tests, &[]);
        check(
            "crates/model/src/a.rs",
            "//! A.\nuse std::collections::HashMap;\n",
            &["crates/model/src/a.rs:2: HashMap is not allowed in this crate; see docs/architecture.md"],
        );
    }

    #[test]
    fn long_functions_get_a_notice() {
        let body = "    call();\n".repeat(FUNCTION_LINES_GOOD);
        let text = format!("//! A.\npub(crate) async fn long(a: u8) {{\n{body}}}\n");
        let findings = lint_file("crates/model/src/a.rs", &text.replace("async ", ""));
        assert_eq!(findings.notices, ["crates/model/src/a.rs:2: fn long has 72 lines, better <= 70"]);
        assert_eq!(findings.errors, Vec::<String>::new());
        let asked = format!("//! A.\ntrait A {{\n    fn long(\n        a: u8,\n    );\n}}\nimpl B {{\n{body}    }}\n}}\n");
        assert_eq!(lint_file("crates/model/src/a.rs", &asked).notices, Vec::<String>::new());
    }

    #[test]
    fn the_files_of_this_workspace_keep_the_rules() {
        assert_eq!(lint(&crate::workspace::root()).unwrap().errors, Vec::<String>::new());
    }
}
