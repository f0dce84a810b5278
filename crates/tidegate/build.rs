//! Embeds the reference pages in the binary for `tidegate explain`, and identifies the build as the agent does.
#![allow(clippy::print_stdout, reason = "how a build script talks to cargo")]

use std::fmt::Write as _;
use std::path::PathBuf;

#[path = "../agent/build.rs"]
mod identity;

/// Directories with one page per topic, and the name of the generated list.
const DIRECTORIES: [(&str, &str); 2] = [("reference/errors", "ERRORS"), ("runbook", "RUNBOOK")];

fn main() -> std::io::Result<()> {
    identity::main();
    // Read at run time, because several checkouts may share a target directory.
    let here = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default();
    let docs = here.join("../../docs").canonicalize()?;
    let mut lists = String::new();
    for (directory, name) in DIRECTORIES {
        let directory = docs.join(directory);
        println!("cargo::rerun-if-changed={}", directory.display());
        let mut pages = Vec::new();
        for entry in std::fs::read_dir(directory)? {
            pages.push(entry?.path());
        }
        pages.sort();
        lists.push_str(&list(name, &pages));
    }
    let to = std::env::var_os("OUT_DIR").map(PathBuf::from).unwrap_or_default();
    std::fs::write(to.join("pages.rs"), lists)
}

/// `(topic, text)` of each page but the index, in the order of the topics.
fn list(name: &str, pages: &[PathBuf]) -> String {
    let mut list = format!("pub static {name}: &[(&str, &str)] = &[\n");
    for page in pages {
        let topic = page.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        if topic != "README" && page.extension().is_some_and(|extension| extension == "md") {
            writeln!(list, "    ({topic:?}, include_str!({page:?})),").expect("writing to a string cannot fail");
        }
    }
    list + "];\n"
}
