//! Tauri and cargo-packager: one file with all platforms.

use tidegate_model::Invalid;

use super::reader::{File, Reader, missing_field, text};
use crate::tree::{Data, Node};

pub(super) fn read(reader: &mut Reader<'_>, node: &Node) -> Result<(), Invalid> {
    const FORMAT: &str = "a Tauri update file";
    let version = text(node, "version").ok_or_else(|| missing_field("version", FORMAT))?;
    let Some(Data::Map(platforms)) = node.get("platforms").map(|platforms| &platforms.data) else {
        return Err(missing_field("platforms", FORMAT));
    };
    let mut artifacts = Vec::new();
    for platform in platforms {
        let file = &platform.value;
        let (Some(url), Some(signature)) = (text(file, "url"), text(file, "signature")) else {
            reader.warn(file, format_args!("{}: must have url and signature: the file is left out", platform.name));
            continue;
        };
        let (signature, platform) = (Some(signature.to_owned()), Some(platform.name.clone()));
        reader.file(file, &mut artifacts, File { url, signature, platform, ..File::default() });
    }
    reader.extend_version(version.trim_start_matches('v'), text(node, "notes"), artifacts);
    Ok(())
}
