//! A parsed feed.

use tidegate_model::{InstallMode, Requirement, Span, Timestamp, Urgency, VersionScheme, VersionText};

/// What a feed says.
pub struct Feed {
    /// How its versions are written.
    pub scheme: VersionScheme,
    /// In the order of the feed.
    pub items: Vec<Item>,
}

/// One item.
pub struct Item {
    /// Where it stands, in bytes.
    pub place: usize,
    /// Its version.
    pub version: VersionText,
    /// Its channel; absent for the default one.
    pub channel: Option<String>,
    /// When it was published.
    pub date: Option<Timestamp>,
    /// Time between the seven groups; never without a date.
    pub interval: Option<Span>,
    /// How much of the caution is set aside.
    pub urgency: Urgency,
    /// Who decides on the device.
    pub install_mode: InstallMode,
    /// What the device must be.
    pub requirement: Requirement,
    /// Lowest version that may come here.
    pub from: Option<VersionText>,
    /// Files, the full one first.
    pub files: Vec<File>,
    /// For people.
    pub notes: String,
}

/// One enclosure.
pub struct File {
    /// Where to fetch it.
    pub url: String,
    /// Its name, unique in the item.
    pub name: String,
    /// Its size in bytes.
    pub length: u64,
    /// Ed25519 signature, base64.
    pub signature: Option<String>,
    /// SHA-256 of its content, if the feed says it.
    pub sha256: Option<String>,
    /// The version that it is a delta against.
    pub delta_from: Option<VersionText>,
}
