//! Finds the files that `--file` names: single ones, or the output directory of electron-builder or Tauri.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use tidegate_manifest::tree;
use tidegate_model::limits::TEXT_BYTES_MAX;
use tidegate_model::platform::Platform;
use tidegate_model::{Protocol, Updater};
use tidegate_planning::build_output::{self, Listed};

use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;

/// Directory levels that are searched, enough for `target/TRIPLE/release/bundle/KIND`.
const DEPTH_MAX: usize = 5;

/// A file of a release, before it is hashed.
#[derive(Default)]
pub struct Input {
    pub path: PathBuf,
    /// The name under which clients expect it.
    pub name: String,
    pub platform: Option<String>,
    pub signature: Option<String>,
    /// The options `board=` and `from=`.
    pub boards: Option<String>,
    pub from: Option<String>,
    /// Its metadata, if it is an OS image.
    pub image: Option<tidegate_images::Image>,
    /// The Electron channel that lists it, unless that is `latest`.
    pub channel: Option<String>,
    /// The SHA-512 that its channel file states; empty if there is none.
    pub sha512: String,
    /// The updater that it was built or signed for.
    pub protocol: Option<Updater>,
    /// Whether it was found in a directory.
    pub is_found: bool,
}

/// Resolves the values of `--file`. Only a directory needs the version.
pub fn find(values: &[PathBuf], version: Option<&str>) -> Outcome<Vec<Input>> {
    let mut inputs = Vec::new();
    for value in values {
        let (path, [platform, signature, boards, from]) = split_options(value);
        if path.is_dir() {
            if signature.or(boards).or(from).is_some() {
                return Err(invalid(&path, "is a directory, so it cannot have a signature, board or source build"));
            }
            let version = version.ok_or_else(|| invalid(&path, "is a directory, so --version is required"))?;
            inputs.extend(of_directory(&path, platform, version)?);
            continue;
        }
        let signature = match signature {
            Some(signature) => Some(read_signature(Path::new(signature))?),
            // It may be another kind of signature, for another purpose.
            None => Some(path.with_added_extension("sig")).filter(|path| path.is_file()).and_then(|path| {
                read_signature(&path).map_err(|failure| note(format!("warning: ignoring a signature: {failure}"))).ok()
            }),
        };
        let (signature, protocol) = signature.unzip();
        // A single file is for all devices, whatever its name, unless it is an installer that was signed for Tauri.
        let implied = || {
            build_output::platform_of_name(&name_of(&path))
                .with_parameters(&[])
                .filter(|_| values.len() > 1 || protocol == Some(Protocol::Tauri))
        };
        let image = match read_image(&path) {
            Ok(image) => image,
            Err(tidegate_images::Error::Truncated) => return Err(invalid(&path, "is truncated; build or copy it again")),
            Err(_) if platform.or(boards).is_some() => None,
            Err(error) => {
                note(format!(
                    "warning: {}: {error}, so it is offered to every board; to limit that, append ,board=NAME",
                    path.display()
                ));
                None
            }
        };
        let names_board = boards.is_some() || image.as_ref().is_some_and(|image| !image.boards.is_empty());
        let platform = platform.map(str::to_owned).or_else(|| implied().filter(|_| !names_board));
        let by_name = match path.extension().and_then(|extension| extension.to_str()) {
            Some("swu" | "raucb") => Some(Updater::Ddi),
            Some("mender") => Some(Updater::Mender),
            _ => protocol.map(Updater::from),
        };
        let protocol = image.as_ref().and_then(|image| tidegate_planning::images::updater(image, &name_of(&path))).or(by_name);
        let (boards, from) = (boards.map(str::to_owned), from.map(str::to_owned));
        inputs.push(Input { name: name_of(&path), path, platform, signature, protocol, boards, from, image, ..Input::default() });
    }
    Ok(inputs)
}

/// The metadata of a file; the error says why it has none. A file that cannot be opened is reported when it is hashed.
fn read_image(path: &Path) -> Result<Option<tidegate_images::Image>, tidegate_images::Error> {
    // A pipe can be read only once.
    let file = path.is_file().then(|| File::open(path).ok()).flatten();
    file.map_or(Ok(None), |file| tidegate_images::read(&path.to_string_lossy(), BufReader::new(file)))
}

/// Splits `PATH,platform=P,signature=S,board=B,from=F`, unless a file has that name.
fn split_options(value: &Path) -> (PathBuf, [Option<&str>; 4]) {
    const KEYS: [&str; 4] = [",platform=", ",signature=", ",board=", ",from="];
    let Some(text) = value.to_str().filter(|_| !value.exists()) else { return (value.to_owned(), [None; 4]) };
    let until_key =
        |from: usize| &text[from..KEYS.iter().filter_map(|key| text[from..].find(key)).min().map_or(text.len(), |at| from + at)];
    (until_key(0).into(), KEYS.map(|key| text.find(key).map(|at| until_key(at + key.len()))))
}

fn of_directory(directory: &Path, platform: Option<&str>, version: &str) -> Outcome<Vec<Input>> {
    let paths = walk(&std::path::absolute(directory).map_err(|error| invalid(directory, error))?, DEPTH_MAX)?;
    let mut inputs = Vec::new();
    for channel in paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "yml")) {
        inputs.extend(of_electron(channel, version)?);
    }
    if inputs.is_empty() {
        inputs = of_tauri(&paths, platform.map(Platform::parse).unwrap_or_default(), version)?;
    } else if platform.is_some() {
        return Err(invalid(directory, "has channel files, which state the platforms: omit platform="));
    }
    if inputs.is_empty() {
        let expected = "latest*.yml of electron-builder, or installers with .sig files of Tauri";
        return Err(invalid(directory, format!("is a directory without a build of version {version}: expected {expected}")));
    }
    Ok(inputs)
}

/// The files below a directory, except those of unpacked apps.
fn walk(directory: &Path, levels: usize) -> Outcome<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in files::entries(directory)?.into_iter().filter(|path| !name_of(path).starts_with('.')) {
        let is_app = ["-unpacked", ".app", ".AppDir", "node_modules"].iter().any(|suffix| name_of(&path).ends_with(suffix));
        if !path.is_dir() {
            found.push(path);
        } else if levels > 1 && !is_app {
            found.extend(walk(&path, levels - 1)?);
        }
    }
    Ok(found)
}

fn of_electron(channel: &Path, version: &str) -> Outcome<Vec<Input>> {
    let name = name_of(channel);
    let documents = files::read(channel).map(|source| tree::read(&name, &source.text, &mut tree::Budget::default()).0);
    let Some((own, files)) = documents.iter().flatten().find_map(|document| build_output::electron_channel(&name, document))
    else {
        let rule = "must be valid YAML with `version`, and `files` that each have a `url`";
        return if name.starts_with("latest") { documents.and(Err(invalid(channel, rule))) } else { Ok(Vec::new()) };
    };
    if own != version.trim().trim_start_matches('v') {
        note(format!("warning: skipped {}: it is for version {own}", channel.display()));
        return Ok(Vec::new());
    }
    let ignored: Vec<_> = documents.iter().flatten().flat_map(build_output::ignored_fields).collect();
    if !ignored.is_empty() {
        note(format!(
            "warning: {name}: not carried over: {}; set stages with --stages, and notes with --notes",
            ignored.join(", ")
        ));
    }
    let own_channel = tidegate_dialects::electron::channel(&name).map(str::to_owned);
    let (siblings, mut inputs) = (files::entries(channel.parent().unwrap_or(channel))?, Vec::new());
    for Listed { name, platform, sha512 } in files {
        // For some publishers, electron-builder lists a name without its spaces.
        let path = siblings.iter().find(|path| [" ", "-", "%20"].iter().any(|space| name_of(path).replace(' ', space) == name));
        let path = path.ok_or_else(|| invalid(channel, format!("lists {name}, which is not in its directory")))?.clone();
        let (name, block_map) = (name.replace("%20", " "), path.with_added_extension("blockmap"));
        let found =
            || Input { protocol: Some(Updater::Electron), channel: own_channel.clone(), is_found: true, ..Input::default() };
        if block_map.is_file() {
            let platform = platform.as_deref().map(|platform| Platform::parse(platform).to_string());
            inputs.push(Input { path: block_map, name: format!("{name}.blockmap"), platform, ..found() });
        }
        inputs.push(Input { path, name, platform, sha512, ..found() });
    }
    Ok(inputs)
}

/// `given` completes the platforms that the names do not tell.
fn of_tauri(paths: &[PathBuf], given: Platform<'_>, version: &str) -> Outcome<Vec<Input>> {
    let texts: Vec<String> = paths.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    let mut inputs = Vec::new();
    for (path, text) in paths.iter().zip(&texts) {
        let (name, signature) = (name_of(path), path.with_added_extension("sig"));
        let own = Platform::of_file_name(&name);
        // Tauri never signs disk images, which are for the first installation.
        if !signature.is_file() && own.installer.is_none_or(|installer| installer == "dmg") {
            continue;
        }
        if !signature.is_file() || build_output::is_of_other_version(&name, version) {
            note(format!(
                "warning: skipped {text}: it {}",
                if signature.is_file() { "is of another version" } else { "has no .sig file" }
            ));
            continue;
        }
        let platform = if given.is_any() { build_output::tauri_platform(text, &texts) } else { Ok(own.or(given)) };
        let hint = "append it to the directory, e.g. DIR,platform=aarch64 or DIR,platform=macos-universal";
        let platform = platform.map_err(|cause| invalid(path, format!("{cause}; {hint}")))?.with_parameters(&[]);
        let (signature, protocol) = read_signature(&signature).map(|(text, protocol)| (Some(text), Some(protocol.into())))?;
        inputs.push(Input { path: path.clone(), name, platform, signature, protocol, is_found: true, ..Input::default() });
    }
    Ok(inputs)
}

fn read_signature(path: &Path) -> Outcome<(String, Protocol)> {
    build_output::signature(&files::bytes(path, TEXT_BYTES_MAX)?).map_err(|rule| invalid(path, rule))
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

pub fn invalid(path: &Path, problem: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("{}: {problem}", path.display()))
}
