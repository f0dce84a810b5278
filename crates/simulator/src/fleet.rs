//! The description of a simulated fleet.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{DeviceFacts, Ppm, Span};

/// A fleet, as groups of identical devices.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Its devices.
    pub groups: Vec<Group>,
    /// The interval between a device's update checks.
    pub check_interval: Span,
    /// From the offer to the first report.
    pub install_in: Span,
    /// How a device's failure manifests.
    pub failure: Failure,
}

/// Identical devices.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// Their attributes.
    pub attributes: BTreeMap<String, String>,
    /// Their tags.
    pub tags: BTreeSet<String>,
    /// How many there are.
    pub devices: u64,
    /// The share of them that the release breaks; none: it breaks nobody.
    pub failing: Option<Ppm>,
}

/// How a device's failure manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It reports that the installation failed.
    Reported,
    /// It stops reporting.
    Silent,
    /// It reports success, and rolls back after this time.
    After(Span),
}

impl Fleet {
    /// Number of devices.
    #[must_use]
    pub fn devices(&self) -> u64 {
        self.groups.iter().map(|group| group.devices).sum()
    }
}

impl DeviceFacts for Group {
    fn key(&self) -> Option<&str> {
        None
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.tags.contains(tag)
    }
}
