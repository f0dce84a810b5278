//! Makes the files of a release: a Debian package, an archive and a CycloneDX SBOM of each binary, and their checksums.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

/// Each binary, and the script that packages it.
const BINARIES: [(&str, &str); 2] = [("tidegate", "build-deb"), ("tidegate-agent", "build-agent-deb")];

/// Writes them to `target/dist`.
///
/// # Errors
/// The build or a tool fails.
pub fn run(root: &Path, binaries: Option<PathBuf>) -> Result<()> {
    let cargo = || Command::new(std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned()));
    let target = root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    // One at a time, so that the agent gets no features that only the server needs.
    for (name, _) in BINARIES.iter().filter(|_| binaries.is_none()) {
        output(cargo().current_dir(root).args(["build", "--release", "--locked", "--package", name]))?;
    }
    let (binaries, to) = (std::path::absolute(binaries.unwrap_or_else(|| target.join("release")))?, target.join("dist"));
    if to.exists() {
        fs::remove_dir_all(&to)?;
    }
    fs::create_dir_all(&to)?;
    let version: Value = serde_json::from_str(&output(Command::new(binaries.join("tidegate")).args(["version", "-o", "json"]))?)?;
    let version = version["build"].as_str().context("the binary does not name its build")?;
    for (name, script) in BINARIES {
        let stem = format!("{name}-{version}-{}-{}", std::env::consts::OS, std::env::consts::ARCH);
        output(Command::new(root.join("packaging").join(script)).arg(binaries.join(name)).arg(&to))?;
        let archive = to.join(format!("{stem}.tar.gz"));
        output(
            Command::new("tar")
                .arg("-czf")
                .arg(archive)
                .args(["--owner=0", "--group=0", "-C"])
                .arg(&binaries)
                .args([name, "-C"])
                .arg(root)
                .arg("LICENSE"),
        )?;
        let flags = ["tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--format={p}|{l}", "--package", name];
        let sbom = sbom(name, version, &output(cargo().current_dir(root).args(flags))?);
        fs::write(to.join(format!("{stem}.cdx.json")), serde_json::to_string_pretty(&sbom)?)?;
    }
    let names = fs::read_dir(&to)?.map(|entry| Ok(entry?.file_name())).collect::<Result<BTreeSet<_>>>()?;
    let sums = output(Command::new("sha256sum").current_dir(&to).args(names))?;
    println!("{sums}written to {}", to.display());
    Ok(fs::write(to.join("SHA256SUMS"), sums)?)
}

fn output(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(Stdio::inherit()).output().with_context(|| format!("cannot run {name}"))?;
    ensure!(output.status.success(), "{name} failed");
    Ok(String::from_utf8(output.stdout)?)
}

/// The third-party crates in the output of `cargo tree`. The workspace's own have a path after their version.
fn sbom(name: &str, version: &str, tree: &str) -> Value {
    let crates = tree.lines().filter_map(|line| {
        let (package, license) = line.trim_end_matches(" (*)").split_once('|')?;
        let (name, version) = package.split_once(" v").filter(|(_, version)| !version.contains(' '))?;
        Some((name, version, license.replace(" / ", " OR ").replace('/', " OR ")))
    });
    let component = |(name, version, license): (&str, &str, String)| {
        let purl = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"));
        let licenses = Vec::from_iter((!license.is_empty()).then(|| json!({"expression": license})));
        json!({"type": "library", "name": name, "version": version, "purl": purl, "licenses": licenses})
    };
    let components = Vec::from_iter(BTreeSet::from_iter(crates).into_iter().map(component));
    let own = json!({"type": "application", "name": name, "version": version});
    json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": own}, "components": components})
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_sbom_lists_each_third_party_crate_once() {
        let sbom = super::sbom(
            "a",
            "1",
            "a v0.1.0 (/src/a)|Apache-2.0\nzstd v1.0.0+x|MIT/Apache-2.0\nzstd v1.0.0+x|MIT/Apache-2.0 (*)\n",
        );
        let expected = serde_json::json!([{"type": "library", "name": "zstd", "version": "1.0.0+x", "purl": "pkg:cargo/zstd@1.0.0%2Bx",
            "licenses": [{"expression": "MIT OR Apache-2.0"}]}]);
        assert_eq!(sbom["components"], expected);
    }
}
