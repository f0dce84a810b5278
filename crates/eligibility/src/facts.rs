//! A device's record merged with its request.

use tidegate_model::hardware::Hardware;
use tidegate_model::{CohortId, DeviceFacts, DeviceRecord, DottedVersion};

use crate::request::Request;
use crate::table::KeyHash;

pub(crate) const FRAMEWORK_PREFIX: &str = "framework.";

/// Record and request. The record overrides only the tags and authoritative attributes that it names.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) request: &'a Request<'a>,
    pub(crate) device: Option<&'a DeviceRecord>,
    /// The device key with its hash, if there is a key.
    pub(crate) key: Option<(&'a str, KeyHash)>,
    /// The cohort with its hash, once it is known.
    pub(crate) cohort: Option<(&'a CohortId, KeyHash)>,
}

impl<'a> Facts<'a> {
    /// The version of a framework that the device has.
    pub(crate) fn framework(&self, name: &str) -> Option<DottedVersion> {
        let names_it = |attribute: &str| attribute.strip_prefix(FRAMEWORK_PREFIX) == Some(name);
        let reported = self.request.attributes.iter().find(|(attribute, _)| names_it(attribute)).map(|(_, version)| *version);
        // Scan the few attributes, because building the name would allocate.
        let recorded = || self.device?.attributes().find(|(attribute, _)| names_it(attribute)).map(|(_, version)| version);
        DottedVersion::read(reported.or_else(recorded)?)
    }

    /// No attribute of the hardware is authoritative. The reported version counts as one.
    pub(crate) fn hardware(self) -> Hardware<impl Fn(&str) -> Option<&'a str>> {
        Hardware(move |name: &str| {
            let version = self.request.version.filter(|version| name == "version" && !version.is_empty());
            version.or_else(|| self.request.attribute(name)).or_else(|| self.device?.attribute(name))
        })
    }

    /// The operating system's version.
    pub(crate) fn os(&self) -> Option<DottedVersion> {
        DottedVersion::read(self.attribute("os")?)
    }

    /// Calls `each` for every tag of the device.
    pub(crate) fn for_each_tag(&self, mut each: impl FnMut(&str)) {
        match self.device.filter(|device| device.names_tags()) {
            Some(device) => device.tags().for_each(each),
            None => self.request.tags.iter().for_each(|tag| each(tag)),
        }
    }
}

impl DeviceFacts for Facts<'_> {
    fn key(&self) -> Option<&str> {
        self.key.map(|(key, _)| key)
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        let reported = || self.request.attribute(name);
        self.device.map_or_else(reported, |device| device.resolve(name, reported))
    }

    fn has_tag(&self, tag: &str) -> bool {
        match self.device.filter(|device| device.names_tags()) {
            Some(device) => device.has_tag(tag),
            None => self.request.tags.contains(&tag),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use tidegate_model::{Created, Device, DeviceKey, ProductId, Stored};

    use super::*;

    #[test]
    fn a_record_speaks_for_itself_and_the_device_for_what_only_it_knows() {
        let attributes = [("region", "eu"), ("mf", "1"), ("model", "akita"), ("os", "14"), ("framework.sdk", "15.04")];
        let request = Request { product: "os", attributes: &attributes, tags: &["canary"], ..Request::default() };
        let pairs = |pairs: &[(&str, &str)]| pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let device = Device {
            cohort: Some(CohortId::new("beta").unwrap()),
            attributes: pairs(&[("mf", "7"), ("model", "komodo"), ("framework.sdk", "1"), ("framework.x", "2"), ("serial", "9")]),
            tags: BTreeSet::from(["gold".to_owned()]),
            ..Device::new(DeviceKey::new("d").unwrap(), ProductId::new("os").unwrap())
        };
        let device = DeviceRecord::of(&Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body: device });
        let facts = Facts { request: &request, device: Some(&device), key: None, cohort: None };
        assert_eq!(facts.attribute("region"), Some("eu"), "the record does not name it");
        assert_eq!(facts.attribute("mf"), Some("7"));
        assert_eq!(facts.attribute("cohort"), Some("beta"));
        assert_eq!(facts.attribute("model"), Some("akita"), "the device wins");
        assert_eq!(facts.attribute("serial"), Some("9"));
        assert!(facts.has_tag("gold") && !facts.has_tag("canary"));
        assert_eq!(facts.framework("sdk"), DottedVersion::parse("15.4").ok());
        assert_eq!(facts.framework("x"), DottedVersion::parse("2").ok());
        assert_eq!(facts.framework("y"), None);
        let body = Device::new(DeviceKey::new("d").unwrap(), ProductId::new("os").unwrap());
        let empty = DeviceRecord::of(&Stored { version: 1, created: Created { config_version: 1, seq: 0 }, body });
        assert!(Facts { device: Some(&empty), ..facts }.has_tag("canary"), "the record names no tags");
        let unregistered = Facts { device: None, ..facts };
        assert_eq!(unregistered.attribute("region"), Some("eu"));
        assert!(unregistered.has_tag("canary") && !unregistered.has_tag("gold"));
    }
}
