//! Turns the metadata of OS images, and the options of their files, into a version and the parameters of their platforms.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use tidegate_images::{Format, Image};
use tidegate_model::hardware::parameter;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Scheme, Updater};

use super::inputs::{Input, invalid};
use crate::commands::backup::abridged;
use crate::exit::{Failure, Outcome};
use crate::output::note;

/// The metadata of a file; the error says why it has none. A file that cannot be opened is reported when it is hashed.
pub fn read(path: &Path) -> Result<Option<Image>, tidegate_images::Error> {
    // A pipe can be read only once.
    let file = path.is_file().then(|| File::open(path).ok()).flatten();
    file.map_or(Ok(None), |file| tidegate_images::read(&path.to_string_lossy(), BufReader::new(file)))
}

/// The updater that installs it.
pub fn updater(image: &Image, name: &str) -> Option<Updater> {
    match image.format {
        Format::Android => name.starts_with("lineage-").then_some(Updater::Lineageos),
        Format::SwUpdate | Format::Rauc => Some(Updater::Ddi),
        Format::Mender => Some(Updater::Mender),
    }
}

/// A version has no spaces.
fn version_of(image: &Image) -> Option<String> {
    Some(Vec::from_iter(image.version.as_ref()?.split_whitespace()).join("-"))
}

fn versions(inputs: &[Input]) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(inputs.iter().filter_map(|input| version_of(input.image.as_ref()?))))
}

/// The version that all images state.
pub fn version(inputs: &[Input]) -> Outcome<String> {
    match &versions(inputs)[..] {
        [only] => Ok(only.clone()),
        [] => Err(Failure::usage("--version is required, because no file states one")),
        several => Err(Failure::usage(format!("--version is required, because the files state several: {}", abridged(several)))),
    }
}

/// Warns of what an operator may not expect of the images.
pub fn warn(inputs: &[Input], version: &str) {
    let others = Vec::from_iter(versions(inputs).into_iter().filter(|own| !Scheme::Natural.is_same(own, version)));
    if !others.is_empty() {
        note(format!("warning: the release gets version {version}, but its files state {}", abridged(&others)));
    }
    let wiping = inputs.iter().filter(|input| input.image.as_ref().is_some_and(|image| image.android.wipes_data));
    wiping.for_each(|input| note(format!("warning: {} erases the user's data", input.name)));
}

/// Adds who may install the file to its platform.
pub fn describe(artifact: &mut Artifact, input: &Input, version: &str) -> Outcome {
    let list = |option: &Option<String>| Vec::from_iter(option.iter().flat_map(|list| list.split('|')).map(str::to_owned));
    let (mut boards, mut from) = (list(&input.boards), list(&input.from));
    let mut others: Vec<(String, Vec<String>)> = Vec::new();
    if let Some(image) = &input.image {
        let label = input.platform.as_deref().map(Platform::parse).filter(|it| it.is_custom()).and_then(|it| it.os);
        // RAUC's `compatible` is free text, which need not be the name that devices report.
        let own = if image.format == Format::Rauc && label.is_some() { &[][..] } else { &image.boards };
        let is_other = |name: &&str| !own.is_empty() && !own.iter().any(|own| own.eq_ignore_ascii_case(name));
        if let Some(other) = boards.iter().map(String::as_str).chain(label).find(is_other) {
            return Err(invalid(&input.path, format!("is built for {}, not for {other}", own.join(", "))));
        }
        if boards.is_empty() {
            boards = label.filter(|_| !own.is_empty()).map_or_else(|| own.to_vec(), |label| vec![label.to_owned()]);
        }
        from.extend(image.from.iter().cloned());
        others = details(image, &input.name, version);
    }
    for (name, values) in [(parameter::BOARD.to_owned(), boards), (parameter::FROM.to_owned(), from)].into_iter().chain(others) {
        if !values.is_empty() {
            artifact.set_parameter(&name, &values.join("|"));
        }
    }
    Ok(())
}

fn details(image: &Image, name: &str, version: &str) -> Vec<(String, Vec<String>)> {
    // Other formats often have a placeholder, which must not come to stand for this release.
    let is_reported = matches!(image.format, Format::Android | Format::Mender) || version_of(image).as_deref() == Some(version);
    let build = image.version.clone().filter(|own| is_reported && own != version);
    let os_version =
        name.strip_prefix("lineage-").and_then(|rest| rest.split('-').next()).filter(|_| image.format == Format::Android);
    let android = image.android.clone();
    let single = [
        (parameter::BUILD, build),
        (parameter::BUILT_AT, android.built_at),
        (parameter::SDK, android.sdk),
        (parameter::PATCH_LEVEL, android.patch_level),
        (parameter::OS_VERSION, os_version.map(str::to_owned)),
        (parameter::PROPERTY_FILES, android.property_files),
    ];
    let needs = image.needs.iter().map(|(name, values)| (format!("{}{name}", parameter::NEEDS), values.clone()));
    let lists = needs.chain([(parameter::REVISION.to_owned(), image.revisions.clone())]);
    lists.chain(single.map(|(name, value)| (name.to_owned(), Vec::from_iter(value)))).collect()
}
