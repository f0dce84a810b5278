//! Generates `crates/proto/src/gen/` from `proto/**/*.proto`, reproducibly.
//!
//! It uses `protox`, so protoc is not needed, and formats with `prettyplease`; the lock file pins both. The output is committed,
//! so that it can be read and a build needs no generator. Clients and servers are generated without a transport, because all
//! connections go through `platform`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::workspace::{relative, walk};

/// The output directory, relative to the root.
const OUT: &str = "crates/proto/src/gen";
/// The descriptors of all files, for the reflection service.
const DESCRIPTORS: &str = "descriptors.bin";
/// The files whose types are `#[non_exhaustive]`, so that they can gain fields after their release.
const EXTENSIBLE: [&str; 6] = [
    "tidegate/admin/v1/access.proto",
    "tidegate/admin/v1/deploy.proto",
    "tidegate/admin/v1/retention.proto",
    "tidegate/admin/v1/rollback.proto",
    "tidegate/admin/v1/status.proto",
    "tidegate/storage/v1/extension.proto",
];

/// Writes the generated files and removes obsolete ones. Returns the number of changes.
///
/// # Errors
/// A `.proto` file does not compile, or a file cannot be written.
pub fn write(root: &Path) -> Result<usize> {
    let made = generate(root)?;
    let out = root.join(OUT);
    fs::create_dir_all(&out)?;
    let mut changed = 0;
    for path in walk(&out, |_| true)? {
        let name = relative(&out, &path);
        if !made.contains_key(&name) {
            fs::remove_file(&path)?;
            changed += 1;
        }
    }
    for (name, content) in &made {
        let path = out.join(name);
        if fs::read(&path).ok().as_ref() != Some(content) {
            fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
            changed += 1;
        }
    }
    Ok(changed)
}

/// Lists the generated files that are out of date.
///
/// # Errors
/// A `.proto` file does not compile.
pub fn differences(root: &Path) -> Result<Vec<String>> {
    let mut made = generate(root)?;
    let out = root.join(OUT);
    let mut differences = Vec::new();
    for path in walk(&out, |_| true)? {
        let name = relative(&out, &path);
        match made.remove(&name) {
            None => differences.push(format!("{OUT}/{name}: is no longer generated")),
            Some(content) if fs::read(&path)? != content => differences.push(format!("{OUT}/{name}: differs from proto/")),
            Some(_) => {}
        }
    }
    differences.extend(made.into_keys().map(|name| format!("{OUT}/{name}: missing")));
    Ok(differences)
}

/// The generated files by name.
fn generate(root: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let proto = root.join("proto");
    let files: Vec<PathBuf> = walk(&proto, |path| path.extension().is_some_and(|e| e == "proto"))?;
    if files.is_empty() {
        bail!("no .proto files below {}", proto.display());
    }
    let mut compiler = protox::Compiler::new([&proto])?;
    compiler.include_source_info(true).include_imports(true).open_files(&files)?;
    let descriptors = compiler.file_descriptor_set();
    let scratch = tempfile::tempdir().context("cannot create a temporary directory")?;
    let mut config = prost_build::Config::new();
    config.btree_map(["."]).bytes(["."]).out_dir(scratch.path());
    for file in descriptors.file.iter().filter(|file| EXTENSIBLE.contains(&file.name())) {
        let messages = file.message_type.iter().map(|message| message.name());
        for name in messages.chain(file.enum_type.iter().map(|values| values.name())) {
            config.type_attribute(format!(".{}.{name}", file.package()), "#[non_exhaustive]");
        }
    }
    tonic_prost_build::configure()
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(scratch.path())
        .compile_fds_with_config(descriptors, config)
        .context("cannot generate code")?;
    // Reflection does not serve comments, and without source info the file is a tenth of the size.
    let descriptors = compiler.include_source_info(false).encode_file_descriptor_set();
    let mut made = BTreeMap::from([(DESCRIPTORS.to_owned(), descriptors)]);
    for path in walk(scratch.path(), |_| true)? {
        made.insert(relative(scratch.path(), &path), fs::read(&path)?);
    }
    Ok(made)
}
