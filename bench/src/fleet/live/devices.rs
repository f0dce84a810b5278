//! Generates the products, releases and device requests. Devices and products are numbered from 0, and every device starts on
//! release 0.

use std::fmt::{self, Write as _};

use tidegate_model::Document;

use crate::cost::documents;
use crate::http1;

/// The built-in gate, with a bake that outlasts the run.
const GATE: &str = "{tolerate_percent: 1, stop_percent: 10, bake: 24h, deadline: 24h}";

/// The size of one run.
#[derive(Clone, Copy, Debug)]
pub struct Fleet {
    pub devices: u64,
    /// Every device runs all products.
    pub products: u64,
    /// Successful rollouts of each product.
    pub rollouts: u64,
}

impl Fleet {
    /// A check of the last device, which never reports a failure.
    pub fn probe(self, release: u64) -> Vec<u8> {
        check(0, self.devices - 1, release)
    }
}

impl fmt::Display for Fleet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.products {
            1 => write!(formatter, "{} devices", self.devices),
            products => write!(formatter, "{} devices x {products} products", self.devices),
        }
    }
}

pub fn product_id(product: u64) -> String {
    format!("service{product}")
}

pub fn release_id(product: u64, release: u64) -> String {
    format!("service{product}-{release}")
}

/// The key of a device: 32 hex digits, scattered as machine ids are. The odd factor keeps keys distinct.
pub fn key(device: u64) -> String {
    format!("{:032x}", u128::from(device + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

/// The value of a device's unique attribute.
pub fn serial(device: u64) -> String {
    format!("SN{device:012}")
}

/// The HTTP request of a device that runs `release`.
pub fn check(product: u64, device: u64, release: u64) -> Vec<u8> {
    let body = format!(
        concat!(
            r#"{{"product":"{}","device":"{}","release":"{}","attributes":{{"model":"model-{}","region":"region-{}","#,
            r#""os":"linux-6.8","arch":"x86_64","env":"prod","fd":"fd-{}","site":"site-{}","serial":"{}"}}}}"#
        ),
        product_id(product),
        key(device),
        release_id(product, release),
        device % 7,
        device % 12,
        device % 5,
        device % 3_000,
        serial(device),
    );
    http1::post("/v1/check", &body)
}

/// The HTTP request with one event of this kind from each device.
pub fn events(product: u64, devices: impl Iterator<Item = u64>, release: u64, kind: &str) -> Vec<u8> {
    let shared = format!(r#""product":"{}","release":"{}","kind":"{kind}""#, product_id(product), release_id(product, release));
    let mut body = r#"{"events":["#.to_owned();
    for (index, key) in devices.map(key).enumerate() {
        let comma = if index == 0 { "" } else { "," };
        write!(body, r#"{comma}{{"event_id":"{key}-{product}-{release}-{kind}","device":"{key}",{shared}}}"#)
            .expect("writing to a string cannot fail");
    }
    http1::post("/v1/events", &(body + "]}"))
}

/// A product, its cohort and its completed release 0.
pub fn product_documents(product: u64) -> anyhow::Result<Vec<Document>> {
    let (id, release) = (product_id(product), release_manifest(product, 0, "adopt: completed"));
    documents(format!(
        "{{kind: product, id: {id}, default_cohort: all, allow_unregistered: true, version_scheme: semver}}\n---\n\
         {{kind: cohort, id: all, product: {id}}}\n---\n{release}"
    ))
}

/// A draft whose only stage admits all devices.
pub fn release_documents(product: u64, release: u64) -> anyhow::Result<Vec<Document>> {
    let draft = release_manifest(product, release, &format!("previous: [{}]", release_id(product, release - 1)));
    let id = release_id(product, release);
    documents(format!("{draft}---\n{{kind: policy, release: {id}, stages: [{{name: all, gate: {GATE}}}]}}\n"))
}

/// A bundle, and a release with these further fields.
pub fn release_manifest(product: u64, release: u64, fields: &str) -> String {
    let id = release_id(product, release);
    let shared = format!("id: {id}, product: {}, version: {}.0.0", product_id(product), release + 1);
    format!("{{kind: bundle, {shared}}}\n---\n{{kind: release, {shared}, cohort: all, bundle: {id}, {fields}}}\n")
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::Value;

    use super::*;

    fn body(request: Vec<u8>) -> Value {
        serde_json::from_str(String::from_utf8(request).unwrap().split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    #[test]
    fn requests_and_manifests_are_well_formed() {
        let check = body(check(2, 7, 0));
        assert_eq!((check["release"].as_str(), check["attributes"].as_object().unwrap().len()), (Some("service2-0"), 8));
        let events = &body(events(2, 7..9, 1, "succeeded"))["events"];
        assert_eq!((&events[0]["device"], events.as_array().unwrap().len()), (&check["device"], 2));
        assert_ne!(events[0]["event_id"], events[1]["event_id"]);
        assert_eq!((product_documents(2).unwrap().len(), release_documents(2, 1).unwrap().len()), (4, 3));
    }
}
