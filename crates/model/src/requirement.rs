//! Device requirements of a bundle or release. An unreported attribute fails its requirement.

use std::collections::{BTreeMap, BTreeSet};

use crate::canonical::encode_fields;
use crate::invalid::Invalid;
use crate::limits;
use crate::validate::FieldErrors;
use crate::version::DottedVersion;

/// Hardware, OS and framework conditions; the empty one fits every device.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Requirement {
    /// For each hardware attribute (`model`, `arch`, ...), the accepted values.
    pub attributes: BTreeMap<String, BTreeSet<String>>,
    /// Lowest OS version, inclusive.
    pub os_min: Option<DottedVersion>,
    /// Highest OS version, inclusive.
    pub os_max: Option<DottedVersion>,
    /// Frameworks that the device must provide.
    pub frameworks: Vec<Framework>,
}

/// A required framework and its minimum version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Framework {
    /// The device reports its version in the attribute `framework.NAME`.
    pub name: String,
    /// Lowest version, inclusive.
    pub min: DottedVersion,
}

impl Requirement {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.attribute_values(&self.attributes);
        if let (Some(min), Some(max)) = (self.os_min, self.os_max) {
            errors.rule(min <= max, "os.min", min.to_string(), format!("must be <= os.max {max}"));
        }
        errors.count("frameworks", self.frameworks.len(), 0, limits::FRAMEWORKS_MAX);
        self.frameworks.iter().for_each(|framework| errors.name("frameworks", &framework.name));
        errors.distinct("frameworks", self.frameworks.iter().map(|framework| framework.name.as_str()));
        errors.into_vec()
    }
}

encode_fields! {
    Requirement { attributes, os_min, os_max, frameworks }
    Framework { name, min }
}
