//! The frozen programs of `tests/compat/rust` still compile and run.

use std::path::Path;

use sha2::{Digest as _, Sha256};

// The files cannot be edited, so no formatter or lint may ask for it.
#[rustfmt::skip]
#[allow(warnings, clippy::all, reason = "frozen")]
#[path = "../../../tests/compat/rust"]
mod frozen {
    pub mod commands_c6ae0b7;
    mod names_411c108;
    pub mod sdk_411c108;
    pub mod sdk_b9395c0;
    mod traits_411c108;
}

#[test]
fn a_program_written_against_c6ae0b7_runs() {
    frozen::commands_c6ae0b7::main().unwrap();
}

#[test]
fn a_program_written_against_411c108_runs() {
    frozen::sdk_411c108::main().unwrap();
}

#[test]
fn a_program_written_against_b9395c0_runs() {
    frozen::sdk_b9395c0::main().unwrap();
}

#[test]
fn the_frozen_programs_are_unedited() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/rust");
    let mut names: Vec<_> = directory.read_dir().unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| name.ends_with(".rs"));
    names.sort();
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).unwrap();
    let sums: String = names.iter().map(|name| format!("{}  {name}\n", hex::encode(Sha256::digest(read(name))))).collect();
    assert_eq!(sums, read("SHA256SUMS"), "revert the edit, and keep the SDK compatible instead");
}
