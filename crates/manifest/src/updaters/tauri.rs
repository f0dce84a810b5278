//! Tauri and cargo-packager: a static file with all platforms, or a server's response for one.

use tidegate_model::platform::Platform;

use super::reader::{File, Reader};
use crate::error::ManifestError;
use crate::input::Input;
use crate::served::file_name;

pub(super) fn read(reader: &mut Reader<'_>, root: Input<'_>) -> Result<(), ManifestError> {
    const FORMAT: &str = "a Tauri update file";
    // The client accepts `name` as an alias.
    let version = root.text("version").or_else(|| root.text("name")).ok_or_else(|| root.missing("version", FORMAT))?;
    let files = match root.get("platforms") {
        Some(platforms) => platforms.entries().into_iter().map(|(key, file)| (Platform::parse(key), file)).collect(),
        None => {
            let url = root.text("url").ok_or_else(|| root.missing("platforms", FORMAT))?;
            let platform = Platform { installer: None, ..Platform::of_file_name(file_name(url)) };
            reader.warn(root, format_args!("platforms is missing: the platform {platform} is taken from the file name"));
            vec![(platform, root)]
        }
    };
    let version = reader.version(None, version, root.text("notes"));
    for (platform, file) in files.iter().copied() {
        let (url, signature) = (file.text("url").unwrap_or_default(), file.text("signature"));
        let platform = Platform { arch: platform.arch.or_else(|| implied_arch(url, &files)), ..platform };
        reader.file(version, file, File { url, signature, platform, ..File::default() });
    }
    Ok(())
}

/// Older keys such as `linux` and `win64` name no architecture, although their file has one. Its other keys or its name tell which.
fn implied_arch<'p>(url: &str, files: &[(Platform<'p>, Input<'p>)]) -> Option<&'p str> {
    let mut others = files.iter().filter(|(_, file)| file.text("url") == Some(url)).filter_map(|(platform, _)| platform.arch);
    let first = others.next().or(Platform::of_file_name(file_name(url)).arch)?;
    others.all(|arch| arch == first).then_some(first)
}
