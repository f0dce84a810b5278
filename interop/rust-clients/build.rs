//! Locates the source of Zincati, a binary-only crate, so that its graph client can be compiled unmodified.

use std::process::Command;

fn main() {
    let cargo = std::env::var("CARGO").expect("cargo sets CARGO");
    let target = std::env::var("TARGET").expect("cargo sets TARGET");
    let output = Command::new(cargo).args(["metadata", "--format-version", "1", "--filter-platform", &target]).output();
    let metadata: serde_json::Value = serde_json::from_slice(&output.expect("cargo starts").stdout).expect("cargo writes JSON");
    let packages = metadata["packages"].as_array().expect("there are packages");
    let other = packages.iter().find(|package| package["name"] == "hawkbit").expect("it is a dependency");
    // `cargo metadata` omits binary-only dependencies, so look next to a library's source.
    let manifest = std::path::Path::new(other["manifest_path"].as_str().expect("it has a manifest"));
    let sources = manifest.ancestors().nth(2).expect("a registry has a folder");
    let client = sources.join("zincati-0.0.32/src/cincinnati/client.rs");
    assert!(client.is_file(), "there is no {}", client.display());
    let out = format!("{}/zincati.rs", std::env::var("OUT_DIR").expect("cargo sets OUT_DIR"));
    std::fs::write(out, format!("#[allow(dead_code)]\n#[path = {client:?}]\npub mod client;\n")).expect("it can be written");
    println!("cargo::rerun-if-changed=build.rs");
}
