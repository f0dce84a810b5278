//! Versions and devices read from another updater.

use tidegate_model::{Artifact, Device, DeviceKey, ProductId, VersionText};

/// The attribute of a device record with the version that it ran when it was imported.
pub const INSTALLED_VERSION: &str = "installed_version";

/// A version with its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundVersion {
    /// As it was written.
    pub version: String,
    /// Its Nebraska channel.
    pub channel: Option<String>,
    /// The platform and name of each file in the source, including those that are left out.
    pub listed: Vec<(String, String)>,
    /// For people.
    pub notes: String,
    /// What devices fetch.
    pub artifacts: Vec<Artifact>,
    /// Whether devices must install it before a later version.
    pub is_required: bool,
}

/// A device from another updater. It is a separate type from [`Device`], so that it cannot overwrite a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundDevice {
    /// Its key.
    pub key: DeviceKey,
    /// SHA-256 of its token, if the source has one.
    pub token_sha256: Option<String>,
    /// The name of its hawkBit target type.
    pub target_type: Option<String>,
    /// The version that it runs, if the source names it.
    pub installed_version: Option<VersionText>,
    /// Whether the source has installed anything on it.
    pub has_installed: bool,
}

impl FoundDevice {
    /// The record after the import: `stored`, or a new record, with only the imported fields changed.
    #[must_use]
    pub fn merged(self, product: &ProductId, stored: Option<&Device>) -> Device {
        let mut device = stored.cloned().unwrap_or_else(|| Device::new(self.key, product.clone()));
        device.token_sha256 = self.token_sha256.or(device.token_sha256);
        let installed = self.installed_version.map(|version| version.to_string());
        for (name, value) in [("target_type", self.target_type), (INSTALLED_VERSION, installed)] {
            if let Some(value) = value {
                device.attributes.insert(name.to_owned(), value);
            }
        }
        device
    }
}

/// The imported data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// In the order of the files.
    pub versions: Vec<FoundVersion>,
    /// In the order of the files; overlapping pages repeat a device.
    pub devices: Vec<FoundDevice>,
    /// What was left out, and why.
    pub warnings: Vec<String>,
}
