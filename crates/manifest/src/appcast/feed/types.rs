//! A parsed feed.

use tidegate_model::{InstallMode, Requirement, Span, Timestamp, Urgency, VersionScheme, VersionText};

pub struct Feed {
    pub scheme: VersionScheme,
    /// In the order of the feed.
    pub items: Vec<Item>,
    pub newest: super::survey::Newest,
}

pub struct Item {
    /// Byte offset in the feed.
    pub offset: usize,
    pub version: VersionText,
    /// Its channel; absent for the default one.
    pub channel: Option<String>,
    pub date: Option<Timestamp>,
    /// Time between the seven groups; never without a date.
    pub interval: Option<Span>,
    pub urgency: Urgency,
    pub install_mode: InstallMode,
    pub requirement: Requirement,
    /// The minimum version to update from.
    pub from: Option<VersionText>,
    /// Files, the full ones first.
    pub files: Vec<File>,
    /// Release notes.
    pub notes: String,
}

/// One enclosure.
pub struct File {
    pub url: String,
    /// Its name, unique in the item.
    pub name: String,
    /// Its size in bytes.
    pub length: u64,
    /// Ed25519 signature, base64.
    pub signature: Option<String>,
    /// DSA signature, base64.
    pub dsa_signature: Option<String>,
    /// Its platform, without parameters.
    pub platform: String,
    pub parameters: Vec<(&'static str, String)>,
    /// SHA-256, if the feed has one.
    pub sha256: Option<String>,
    /// The base version, if it is a delta.
    pub delta_from: Option<VersionText>,
}
