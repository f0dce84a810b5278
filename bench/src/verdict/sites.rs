//! Generates one product with a cohort and a rollout for each site, and its devices. Sites and devices are numbered from 0.

use std::collections::BTreeMap;

use anyhow::ensure;
use tidegate_client::device::v1::{CheckRequest, InstallEvent, InstallEventKind};
use tidegate_client::edge::v1::Sighting;
use tidegate_machine::built_in::{self, DEFAULT_BAKE};
use tidegate_model::{Document, ReleaseId, Spec};

use crate::cost::documents;

/// The id of the product.
pub const PRODUCT: &str = "os";
/// The first roster takes a sixth of a site. Four rollbacks fail the built-in gate with a margin; fewer may be inconclusive.
const SITE_DEVICES_MIN: usize = 24;

/// The size of the fleet.
#[derive(Clone, Copy, Debug)]
pub struct Sites {
    /// The number of sites.
    pub count: usize,
    /// The number of devices, which are spread evenly over the sites.
    pub devices: usize,
}

impl Sites {
    /// Fails if the sites are too small for their first rosters to stop a release.
    pub fn new(count: usize, devices: usize) -> anyhow::Result<Self> {
        ensure!(count > 0, "--rollouts must be at least 1");
        let needed = count.saturating_mul(SITE_DEVICES_MIN);
        ensure!(devices >= needed, "--devices must be at least {needed}: {SITE_DEVICES_MIN} for each of {count} rollouts");
        Ok(Self { count, devices })
    }

    /// The site of a device.
    pub fn site_of(self, device: usize) -> usize {
        device % self.count
    }

    /// The devices of a site.
    pub fn devices_of(self, site: usize) -> impl Iterator<Item = usize> {
        (site..self.devices).step_by(self.count)
    }

    /// The check of a device that runs `release`.
    pub fn check(self, device: usize, release: String) -> CheckRequest {
        CheckRequest {
            product: PRODUCT.to_owned(),
            device: Some(key(device)),
            release: Some(release),
            attributes: self.attributes(device),
            ..CheckRequest::default()
        }
    }

    /// What an edge reports about a device that checked before the rollouts began.
    pub fn sighting(self, device: usize) -> Sighting {
        Sighting {
            product: PRODUCT.to_owned(),
            device: key(device),
            release: old_release(self.site_of(device)),
            attributes: self.attributes(device),
            ..Sighting::default()
        }
    }

    fn attributes(self, device: usize) -> BTreeMap<String, String> {
        let (site, position) = (self.site_of(device), device / self.count);
        let attributes = [
            ("site", format!("site-{site}")),
            ("region", format!("region-{}", site % 12)),
            ("model", format!("model-{}", (site + position) % 7)),
            ("rack", format!("rack-{}", position % 5)),
            ("serial", format!("SN{device:012}")),
            ("arch", "x86_64".to_owned()),
            ("env", "prod".to_owned()),
        ];
        attributes.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// The key of a device. The odd factor keeps keys distinct, and scatters them as machine ids are.
pub fn key(device: usize) -> String {
    format!("{:016x}", (device as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// The release that a site starts on.
pub fn old_release(site: usize) -> String {
    format!("old-{site}")
}

/// The release that rolls out to a site.
pub fn new_release(site: usize) -> String {
    format!("new-{site}")
}

/// A device's only event of this kind.
pub fn event(device: usize, release: String, kind: InstallEventKind) -> InstallEvent {
    InstallEvent {
        event_id: format!("{device}-{}", kind.as_str_name()),
        product: PRODUCT.to_owned(),
        device: key(device),
        release: Some(release),
        kind: kind.into(),
        ..InstallEvent::default()
    }
}

/// The product, and the two bundles that all sites share.
pub fn product_documents() -> anyhow::Result<Vec<Document>> {
    documents(format!(
        "{{kind: product, id: {PRODUCT}, default_cohort: unassigned, allow_unregistered: true, version_scheme: semver}}\n---\n\
         {{kind: cohort, id: unassigned, product: {PRODUCT}}}\n---\n\
         {{kind: bundle, id: b1, product: {PRODUCT}, version: 1.0.0}}\n---\n\
         {{kind: bundle, id: b2, product: {PRODUCT}, version: 2.0.0}}\n"
    ))
}

/// A site's cohort, its completed release, and a draft with the built-in policy.
pub fn site_documents(site: usize) -> anyhow::Result<Vec<Document>> {
    let (old, new) = (old_release(site), new_release(site));
    let release = format!("kind: release, product: {PRODUCT}, cohort: site-{site}");
    let mut documents = documents(format!(
        "{{kind: cohort, id: site-{site}, product: {PRODUCT}, rules: [{{attributes: {{site: [site-{site}]}}}}]}}\n---\n\
         {{{release}, id: {old}, bundle: b1, version: 1.0.0, adopt: completed}}\n---\n\
         {{{release}, id: {new}, bundle: b2, version: 2.0.0, previous: [{old}]}}\n"
    ))?;
    documents
        .push(Document { spec: Spec::Policy(built_in::gated(DEFAULT_BAKE).of(ReleaseId::new(&new)?)), expected_version: None });
    Ok(documents)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_device_has_its_own_key_and_matches_the_rule_of_one_site() {
        let sites = Sites::new(3, 100).unwrap();
        let mut keys = BTreeSet::new();
        for site in 0..sites.count {
            let documents = site_documents(site).unwrap();
            let Spec::Cohort(cohort) = &documents[0].spec else { panic!("the cohort comes first") };
            for sighting in sites.devices_of(site).map(|device| sites.sighting(device)) {
                assert!(cohort.rules[0].attributes["site"].contains(&sighting.attributes["site"]));
                assert_eq!(sighting.release, old_release(site));
                assert!(keys.insert(sighting.device));
            }
        }
        assert_eq!((keys.len(), product_documents().unwrap().len()), (100, 4));
    }

    #[test]
    fn sites_too_small_for_a_verdict_are_refused() {
        assert!(Sites::new(10, 240).is_ok());
        assert_eq!(Sites::new(10, 239).unwrap_err().to_string(), "--devices must be at least 240: 24 for each of 10 rollouts");
        assert!(Sites::new(0, 100).is_err());
    }
}
