//! Finds tests that `cargo test` would silently omit. Manifests turn off empty test passes and link their integration tests
//! as one binary, so a new test can end up in no target.

use std::fs;
use std::path::Path;

use anyhow::Result;
use toml::{Table, Value};

use crate::workspace::{manifests, relative, rust_sources};

/// Names every file whose tests are not run.
///
/// # Errors
/// A manifest or source file cannot be read.
pub fn violations(root: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for (dir, manifest) in manifests(root)? {
        let main = fs::read_to_string(dir.join("tests/main.rs")).unwrap_or_default();
        for (file, text) in rust_sources(&dir, &[""])? {
            let problem = omission(&manifest, &main, &file, &text);
            found.extend(problem.map(|problem| format!("{}/{file}: {problem}", relative(root, &dir))));
        }
    }
    Ok(found)
}

/// Why the tests in `file` are not run. `main` is the text of the package's `tests/main.rs`.
fn omission(manifest: &Table, main: &str, file: &str, text: &str) -> Option<&'static str> {
    let is_off = |table: Option<&Value>, key| table.and_then(|table| table.get(key)?.as_bool()) == Some(false);
    let target = |kind| manifest.get(kind)?.as_array()?.iter().find(|one| one.get("path").and_then(Value::as_str) == Some(file));
    let has_tests = text.lines().map(str::trim).any(|line| line == "#[test]" || line.starts_with("#[tokio::test"));
    if let Some(name) = file.strip_prefix("tests/") {
        let is_listed = target("test").is_some() || main.contains(&format!("mod {};", name.split(['/', '.']).next()?));
        let is_omitted = has_tests && is_off(manifest.get("package"), "autotests") && !is_listed;
        return is_omitted.then_some("has tests, but is not a module of tests/main.rs");
    }
    // `src` belongs to the library unless that has its root elsewhere.
    let is_in_library = |lib: &&Value| file != "src/main.rs" && file.starts_with("src/") == lib.get("path").is_none();
    let target = target("bin").or(manifest.get("lib").filter(is_in_library));
    if has_tests && is_off(target, "test") {
        return Some("has tests; remove `test = false` from the manifest");
    }
    (has_doctest(text) && is_off(target, "doctest")).then_some("has a doctest; remove `doctest = false` from the manifest")
}

fn has_doctest(text: &str) -> bool {
    let docs = text.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let mut languages = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    languages.any(|language| !["text", "sh", "console", "json", "toml", "yaml", "xml"].contains(&language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_outside_all_targets_is_reported() {
        const TEST: &str = "#[test]\nfn a() {}";
        for (manifest, file, text, is_reported) in [
            ("lib.doctest = false", "src/a.rs", "/// ```\n/// a();\n/// ```", true),
            ("lib.doctest = false", "src/a.rs", "//! ```text\n//! ```", false),
            ("", "src/a.rs", "/// ```\n/// ```", false),
            ("lib.test = false", "src/a.rs", TEST, true),
            ("lib = {path = 'other.rs', test = false}", "src/a.rs", TEST, false),
            ("lib.test = false", "tests/new.rs", TEST, false),
            ("bin = [{path = 'src/main.rs', test = false}]", "src/main.rs", TEST, true),
            ("bin = [{path = 'src/main.rs', test = false}]", "src/a.rs", TEST, false),
            ("package.autotests = false", "tests/new.rs", TEST, true),
            ("package.autotests = false", "tests/listed/a.rs", TEST, false),
            ("package.autotests = false\ntest = [{path = 'tests/new.rs'}]", "tests/new.rs", TEST, false),
        ] {
            let problem = omission(&manifest.parse().expect("valid TOML"), "mod listed;", file, text);
            assert_eq!(problem.is_some(), is_reported, "{manifest}, {file}: {problem:?}");
        }
    }
}
