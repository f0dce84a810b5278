//! Cincinnati: an update graph. A device sees only its own node and its current target. Supports the variants of Fedora CoreOS
//! (`stream`, `basearch`) and OpenShift (`channel`).

use serde_json::json;
use tidegate_check::json_writer::text;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::Protocol;

use crate::Offer;
use crate::path::parameter;
use crate::usable;

const FCOS: &str = "org.fedoraproject.coreos.";

/// The protocol variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Zincati, which identifies nodes by their payload.
    FedoraCoreos,
    /// The cluster version operator.
    OpenShift,
}

/// A graph request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GraphRequest {
    /// The protocol variant.
    pub form: Form,
    /// Stream or channel: the cohort.
    pub cohort: String,
    device: Option<String>,
    version: Option<String>,
    payload: String,
    is_oci: bool,
    attributes: Vec<(String, String)>,
}

/// An error body. Clients use `kind` as a metric label, so it comes from a fixed set.
#[must_use]
pub fn error(kind: &str, value: &str) -> String {
    json!({"kind": kind, "value": value}).to_string()
}

/// Parses the query string.
///
/// # Errors
/// The parameter that is missing.
pub fn parse_request(query: &str) -> Result<GraphRequest, String> {
    let given = |name: &str| parameter(query, name);
    if let Some(cohort) = given("channel") {
        let attributes = vec![("arch".to_owned(), given("arch").unwrap_or_else(|| "amd64".to_owned()))];
        let (device, version) = (given("id"), given("version"));
        return Ok(GraphRequest {
            form: Form::OpenShift,
            cohort,
            device,
            version,
            payload: String::new(),
            is_oci: false,
            attributes,
        });
    }
    let missing = |name: &str| format!("{name} must be given");
    let cohort = given("stream").ok_or_else(|| missing("stream"))?;
    let arch = given("basearch").ok_or_else(|| missing("basearch"))?;
    let reported = ["platform", "group"].into_iter().filter_map(|name| Some((name.to_owned(), given(name)?)));
    Ok(GraphRequest {
        form: Form::FedoraCoreos,
        cohort,
        device: given("node_uuid"),
        version: given("os_version"),
        payload: given("os_checksum").unwrap_or_default(),
        is_oci: given("oci").is_some_and(|oci| oci == "true"),
        attributes: std::iter::once(("arch".to_owned(), arch)).chain(reported).collect(),
    })
}

impl GraphRequest {
    /// The equivalent check request.
    ///
    /// # Errors
    /// A parameter is over its limit.
    pub fn to_check(&self, product: &str) -> Result<CheckRequest, BadRequest> {
        let cohort = ("cohort".to_owned(), self.cohort.clone());
        CheckRequest {
            product: product.to_owned(),
            device: self.device.clone(),
            version: self.version.clone(),
            attributes: self.attributes.iter().cloned().chain([cohort]).collect(),
            ..Default::default()
        }
        .finish()
    }

    /// The device's node, and an edge to the offer if there is one. `dead_end` is the reason why there will never be one.
    #[must_use]
    pub fn response(&self, offer: Option<&Offer<'_>>, dead_end: Option<&str>) -> String {
        let Some(version) = self.version.as_deref() else { return self.graph("", "") };
        let mut nodes = String::with_capacity(512);
        self.node(&mut nodes, version, &self.payload, "0", dead_end);
        let Some((offer, payload)) = offer.and_then(|offer| Some((offer, self.payload_of(offer)?))) else {
            return self.graph(&nodes, "");
        };
        nodes.push(',');
        self.node(&mut nodes, offer.version(), payload, "1", None);
        self.graph(&nodes, "[0,1]")
    }

    /// What the client hands to its installer: an image reference or an OSTree checksum. Without one, there is no edge.
    #[must_use]
    pub fn payload_of<'o>(&self, offer: &'o Offer<'_>) -> Option<&'o str> {
        let mut files = usable(offer.artifacts(), Protocol::Cincinnati);
        if self.is_oci || self.form == Form::OpenShift {
            return files.find_map(|file| file.url.as_deref());
        }
        // The digest of an image is not a checksum that rpm-ostree can deploy.
        let is_image = |url: &str, sha256| url.split_once("@sha256:").is_some_and(|(_, digest)| digest == sha256);
        files.find(|file| !file.url.as_deref().is_some_and(|url| is_image(url, &file.sha256))).map(|file| file.sha256.as_str())
    }

    fn graph(&self, nodes: &str, edges: &str) -> String {
        match self.form {
            Form::FedoraCoreos => format!("{{\"nodes\":[{nodes}],\"edges\":[{edges}]}}"),
            Form::OpenShift => format!("{{\"version\":1,\"nodes\":[{nodes}],\"edges\":[{edges}],\"conditionalEdges\":[]}}"),
        }
    }

    /// All metadata values are strings.
    fn node(&self, out: &mut String, version: &str, payload: &str, age: &str, dead_end: Option<&str>) {
        out.push_str("{\"version\":");
        text(out, version);
        out.push_str(",\"payload\":");
        text(out, payload);
        out.push_str(",\"metadata\":{");
        if self.form == Form::FedoraCoreos {
            let scheme = if self.is_oci { "oci" } else { "checksum" };
            out.extend(["\"", FCOS, "releases.age_index\":\"", age, "\",\"", FCOS, "scheme\":\"", scheme, "\""]);
            if let Some(reason) = dead_end {
                out.extend([",\"", FCOS, "updates.deadend\":\"true\",\"", FCOS, "updates.deadend_reason\":"]);
                text(out, reason);
            }
        }
        out.push_str("}}");
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::artifact::testing::{artifact, offer};

    const ZINCATI: &str = "basearch=x86_64&stream=stable&node_uuid=0123456789abcdef0123456789abcdef&os_version=41.1.0&os_checksum=c0ffee\
                           &group=default&platform=qemu&rollout_wariness=0.500000";

    #[test]
    fn a_machine_finds_itself_by_payload_and_one_edge() {
        let request = parse_request(ZINCATI).unwrap();
        let check = request.to_check("fcos").unwrap();
        assert_eq!(
            (check.version.as_deref(), check.attribute("cohort"), check.attribute("arch")),
            (Some("41.1.0"), Some("stable"), Some("x86_64"))
        );
        let graph: Value = serde_json::from_str(&request.response(Some(&offer(&[artifact()])), None)).unwrap();
        let node = |version: &str, payload: &str, age: &str| {
            json!({"version": version, "payload": payload, "metadata": {
                "org.fedoraproject.coreos.releases.age_index": age, "org.fedoraproject.coreos.scheme": "checksum"}})
        };
        let expected =
            json!({"nodes": [node("41.1.0", "c0ffee", "0"), node("2.0.0", &artifact().sha256, "1")], "edges": [[0, 1]]});
        assert_eq!(graph, expected);
        let alone: Value = serde_json::from_str(&request.response(None, Some("gone"))).unwrap();
        assert_eq!((alone["nodes"].as_array().unwrap().len(), alone["edges"].as_array().unwrap().len()), (1, 0));
        assert_eq!(alone["nodes"][0]["metadata"]["org.fedoraproject.coreos.updates.deadend_reason"], "gone");
    }

    #[test]
    fn a_cluster_gets_its_own_form() {
        let request = parse_request("channel=stable-4.10&arch=arm64&version=4.10.1&id=u1").unwrap();
        assert_eq!((request.form, request.cohort.as_str()), (Form::OpenShift, "stable-4.10"));
        let graph: Value = serde_json::from_str(&request.response(None, None)).unwrap();
        let node = json!({"version": "4.10.1", "payload": "", "metadata": {}});
        assert_eq!(graph, json!({"version": 1, "nodes": [node], "edges": [], "conditionalEdges": []}));
        assert_eq!(parse_request("basearch=x86_64").unwrap_err(), "stream must be given");
        assert_eq!(parse_request("stream=stable").unwrap_err(), "basearch must be given");
    }
}
