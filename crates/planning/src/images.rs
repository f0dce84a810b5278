//! Turns the metadata of OS images, and the options of their files, into a version and the parameters of their platforms.

use std::collections::BTreeSet;

use tidegate_images::{Format, Image};
use tidegate_model::hardware::parameter;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Updater};

/// What an operator says about a file, as lists with `|`.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// The boards that it is for.
    pub boards: Option<&'a str>,
    /// The builds that it applies to.
    pub from: Option<&'a str>,
}

/// An operator names a board that the image excludes.
#[derive(Debug, thiserror::Error)]
#[error("is built for {}, not for {other}", own.join(", "))]
pub struct OtherBoard {
    own: Vec<String>,
    other: String,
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

/// The versions that the images state.
pub fn versions<'a>(images: impl IntoIterator<Item = &'a Image>) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(images.into_iter().filter_map(version_of)))
}

/// Adds who may install the file to its platform.
pub fn describe(artifact: &mut Artifact, image: Option<&Image>, options: Options<'_>, version: &str) -> Result<(), OtherBoard> {
    let list = |option: Option<&str>| Vec::from_iter(option.iter().flat_map(|list| list.split('|')).map(str::to_owned));
    let (mut boards, mut from) = (list(options.boards), list(options.from));
    let mut others: Vec<(String, Vec<String>)> = Vec::new();
    if let Some(image) = image {
        let label = artifact.platform.as_deref().map(Platform::parse).filter(|it| it.is_custom()).and_then(|it| it.os);
        // RAUC's `compatible` is free text, which need not be the name that devices report.
        let own = if image.format == Format::Rauc && label.is_some() { &[][..] } else { &image.boards };
        let is_other = |name: &&str| !own.is_empty() && !own.iter().any(|own| own.eq_ignore_ascii_case(name));
        if let Some(other) = boards.iter().map(String::as_str).chain(label).find(is_other) {
            return Err(OtherBoard { own: own.to_vec(), other: other.to_owned() });
        }
        if boards.is_empty() {
            boards = label.filter(|_| !own.is_empty()).map_or_else(|| own.to_vec(), |label| vec![label.to_owned()]);
        }
        from.extend(image.from.iter().cloned());
        others = details(image, artifact.file_name(), version);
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
