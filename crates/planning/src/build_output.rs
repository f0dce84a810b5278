//! Understands what build tools write: which files are updates, for which platforms, and their detached signatures.

#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidegate_manifest::text;
use tidegate_manifest::tree::{Data, Node};
use tidegate_model::Protocol;
use tidegate_model::platform::{Platform, parameter};

const ED25519_BYTES: usize = 64;
const MINISIGN_START: &str = "untrusted comment:";

/// A file that a channel file of electron-builder lists.
#[derive(Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its name, as in the channel file.
    pub name: String,
    /// Its platform, with parameters.
    pub platform: Option<String>,
    /// Its SHA-512 in hex; empty if there is none.
    pub sha512: String,
}

fn field<'n>(node: &'n Node, name: &str) -> Option<&'n str> {
    Some(node.get(name).filter(|value| !value.is_null())?.scalar()?.text.trim())
}

/// The version and files of a channel file such as `latest-mac.yml`; `None` if the document is something else.
pub fn electron_channel<'n>(file_name: &str, document: &'n Node) -> Option<(&'n str, Vec<Listed>)> {
    let Data::List(files) = &document.get("files")?.data else { return None };
    let channel = Platform::of_file_name(file_name);
    let os = channel.os.unwrap_or("windows");
    let listed = |file: &Node| {
        let name = field(file, "url")?;
        let own = Platform::of_file_name(name);
        // Elsewhere, a file without an architecture is universal, or runs under emulation.
        let arch = if os == "linux" { channel.arch.or(Some("x86_64")) } else { own.arch.filter(|arch| *arch != "x86_64") };
        let parameters = [
            (parameter::BLOCK_MAP_SIZE, field(file, "blockMapSize")),
            (parameter::OS_MIN, field(document, "minimumSystemVersion")),
            (parameter::ADMIN, field(file, "isAdminRightsRequired").filter(|flag| flag.eq_ignore_ascii_case("true")).map(|_| "")),
        ];
        let parameters: Vec<_> = parameters.into_iter().filter_map(|(name, value)| Some((name, value?.to_owned()))).collect();
        let sha512 = hex::encode(field(file, "sha512").and_then(|digest| STANDARD.decode(digest).ok()).unwrap_or_default());
        Some(Listed {
            name: name.to_owned(),
            platform: Platform { os: Some(os), arch, ..own }.with_parameters(&parameters),
            sha512,
        })
    };
    Some((field(document, "version")?, files.iter().map(listed).collect::<Option<_>>()?))
}

/// The fields of a channel file that a release made from it does not serve.
pub fn ignored_fields(document: &Node) -> Vec<&str> {
    const SERVED: [&str; 6] = ["version", "files", "path", "sha512", "releaseDate", "minimumSystemVersion"];
    let Data::Map(fields) = &document.data else { return Vec::new() };
    fields.iter().map(|field| field.name.as_str()).filter(|name| !SERVED.contains(name)).collect()
}

/// The platform of a signed file in Tauri's `bundle` directory. `all` has the paths of all files there.
///
/// # Errors
/// Its architecture cannot be told.
pub fn tauri_platform(path: &str, all: &[String]) -> Result<Platform<'static>, &'static str> {
    let mut parts = path.rsplit('/');
    let own = Platform::of_file_name(parts.next().unwrap_or_default());
    // The archive for macOS has no architecture in its name, but the disk image of the same build and the target directory have.
    let bundle = path.rsplitn(3, '/').nth(2).map(|bundle| format!("{bundle}/dmg/"));
    let images = all.iter().filter_map(|other| other.strip_prefix(bundle.as_ref()?)).filter(|_| own.os == Some("macos"));
    let arch = |name: &str| Platform::of_file_name(name).arch.map(Some).or(name.contains("universal").then_some(None));
    let found = path.rsplit('/').take(1).chain(images).chain(parts.take(4)).find_map(arch);
    found.map(|arch| Platform { arch, ..own }).ok_or("its name and directory have no architecture")
}

/// Whether a file name has a version, and not this one. Build directories keep the files of earlier builds.
pub fn is_of_other_version(name: &str, version: &str) -> bool {
    let core = version.trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
    let numbers = name.split(|letter: char| !letter.is_ascii_digit() && letter != '.').map(|number| number.trim_matches('.'));
    let mut versions = numbers.filter(|number| number.matches('.').count() == 2).peekable();
    versions.peek().is_some() && versions.all(|found| found != core)
}

/// The platform that the name of one of several files implies. Linux builds leave out the architecture for x86-64 only.
pub fn platform_of_name(name: &str) -> Platform<'static> {
    let platform = Platform::of_file_name(name);
    Platform { arch: platform.arch.or((platform.installer == Some("appimage")).then_some("x86_64")), ..platform }
}

/// Reads a detached signature, and returns it as its protocol carries it.
///
/// # Errors
/// It is in no known format.
pub fn signature(content: &[u8]) -> Result<(String, Protocol), &'static str> {
    const RULE: &str = "must be a minisign signature, as in Tauri's .sig files, or an Ed25519 one, as from Sparkle's sign_update";
    if content.len() == ED25519_BYTES && !content.is_ascii() {
        return Ok((STANDARD.encode(content), Protocol::Sparkle));
    }
    let text = text::read(content).map_err(|_| RULE)?.replace("\r\n", "\n");
    let quoted = text.split_once("edSignature=\"").and_then(|(_, rest)| rest.split('"').next());
    let encoded = match text.trim_start() {
        plain if plain.starts_with(MINISIGN_START) => STANDARD.encode(plain),
        other => quoted.unwrap_or(other).split_whitespace().collect(),
    };
    match STANDARD.decode(&encoded).map_err(|_| RULE)? {
        bytes if bytes.len() == ED25519_BYTES => Ok((encoded, Protocol::Sparkle)),
        // Key files begin in the same way, and a secret key must never be published.
        bytes if String::from_utf8_lossy(&bytes).contains("\ntrusted comment:") => Ok((encoded, Protocol::Tauri)),
        _ => Err(RULE),
    }
}
