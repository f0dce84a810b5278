//! What a device says that it runs.

use tidegate_model::Updater;

/// The fields of a check besides its attributes and tags, as the device wrote them. An empty text was not sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The installed release.
    pub release: String,
    /// The installed bundle.
    pub bundle: String,
    /// The installed version.
    pub version: String,
    /// The highest security epoch that the device has run.
    pub security_epoch: Option<u64>,
    /// The group of a phased ramp that it has chosen.
    pub group: Option<u8>,
    /// The protocol of the check; `None` for Tidegate's own.
    pub updater: Option<Updater>,
}

impl Report {
    /// The name of the installed software that people know best; `None` if the check had none.
    pub fn name(&self) -> Option<&str> {
        [&self.version, &self.bundle, &self.release].into_iter().map(String::as_str).find(|name| !name.is_empty())
    }
}
