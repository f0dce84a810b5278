//! Mender's device API. A device authenticates, sends its inventory, polls for a deployment, and reports its status.
//!
//! Only the first request names the product and the device, so the [`Session`] token carries both. The device's state is stored like that
//! of a hawkBit device, and a deployment is an [action](crate::ddi::action).

mod session;
pub mod state;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::{Value, json};
use tidegate_check::json_writer;
use tidegate_model::Artifact;
use tidegate_model::hardware::parameter;

pub use self::session::{Authentication, Session};
use crate::Offer;
use crate::ddi::read_json;
use crate::endpoint::Endpoint;
use crate::path::parameter as query_parameter;

/// A deployment's ID is a UUID that ends with the number of its action.
const ID_PREFIX: &str = "00000000-0000-4000-8000-";

pub(crate) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::new("POST", "/api/devices/v2/deployments/device/deployments/next"),
    Endpoint::new("GET, POST", "/api/devices/v1/deployments/device/deployments/next"),
    Endpoint::new("POST", "/api/devices/v1/authentication/auth_requests"),
    Endpoint::new("PUT, PATCH", "/api/devices/v1/inventory/device/attributes"),
    Endpoint::new("PUT", "/api/devices/v1/deployments/device/deployments/{id}/status"),
    Endpoint::new("PUT", "/api/devices/v1/deployments/device/deployments/{id}/log"),
];

/// What a request is about. Numbers are those of actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Asks for a session token.
    Authentication,
    /// The device's attributes.
    Inventory,
    /// The poll.
    Next,
    /// The progress of a deployment.
    Status(u32),
    /// The log of a failed deployment.
    Log(u32),
}

/// The endpoint and resource of a path.
#[must_use]
pub fn resource(path: &str) -> Option<(&'static Endpoint, Resource)> {
    let (index, endpoint, rest) = ENDPOINTS.iter().enumerate().find_map(|(index, it)| Some((index, it, it.strip(path)?)))?;
    // No action has the number 0, so the deployment of another server is unknown.
    let number = |id: &str| id.strip_prefix(ID_PREFIX).and_then(|number| number.parse().ok()).unwrap_or(0);
    Some(match (index, rest.split_once('/')) {
        (0 | 1, _) => (endpoint, Resource::Next),
        (2, _) => (endpoint, Resource::Authentication),
        (3, _) => (endpoint, Resource::Inventory),
        (_, Some((id, "status"))) => (endpoint, Resource::Status(number(id))),
        (_, Some((id, "log"))) => (&ENDPOINTS[5], Resource::Log(number(id))),
        _ => return None,
    })
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Array(items) => Vec::from_iter(items.iter().map(text)).join(","),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// A name and value that a device reports.
pub type Attribute<'b> = (Cow<'b, str>, Cow<'b, str>);

/// The poll of current clients, if no text needs unescaping. It is read without building a JSON tree.
#[derive(serde::Deserialize)]
struct Poll<'b> {
    #[serde(borrow)]
    device_provides: BTreeMap<&'b str, &'b str>,
}

/// What the device runs, from any of the three forms of a poll.
///
/// # Errors
/// It names no artifact or device type.
pub fn read_provides<'b>(body: &'b [u8], query: &str) -> Result<Vec<Attribute<'b>>, String> {
    let provides: Vec<Attribute<'b>> = if body.is_empty() {
        state::REQUIRED.iter().filter_map(|name| Some(((*name).into(), query_parameter(query, name)?.into()))).collect()
    } else if let Ok(Poll { device_provides }) = serde_json::from_slice(body) {
        device_provides.into_iter().map(|(name, value)| (name.into(), value.trim().into())).collect()
    } else {
        let body = read_json(body)?;
        let all = body.get("device_provides").unwrap_or(&body).as_object().into_iter().flatten();
        all.map(|(name, value)| (name.clone().into(), text(value).into())).collect()
    };
    let missing = state::REQUIRED.iter().find(|name| !provides.iter().any(|(own, value)| own == *name && !value.is_empty()));
    missing.map_or(Ok(provides), |name| Err(format!("{name} is required")))
}

/// The attributes of an inventory. A list becomes one value with commas.
///
/// # Errors
/// The body is no JSON list.
pub fn read_inventory(body: &[u8]) -> Result<Vec<Attribute<'static>>, String> {
    let items: Vec<Value> = serde_json::from_slice(body).map_err(|error| format!("the body is no JSON list: {error}"))?;
    Ok(items.iter().map(|item| (text(&item["name"]).into(), text(&item["value"]).into())).collect())
}

/// Client 3 and later ones begin these lines differently.
fn is_module_output(line: &str) -> bool {
    ["Output (stderr)", "Update Module output (stderr)"].iter().any(|prefix| line.starts_with(prefix))
}

/// The errors in the log of a deployment and what its update module wrote to stderr, or else its last lines.
///
/// # Errors
/// The body is no JSON object.
pub fn read_log(body: &[u8]) -> Result<String, String> {
    let body = read_json(body)?;
    let all = body["messages"].as_array().map_or(&[][..], Vec::as_slice);
    let mut lines =
        Vec::from_iter(all.iter().filter(|line| line["level"] == "error" || is_module_output(&text(&line["message"]))));
    if lines.is_empty() {
        lines.extend(&all[all.len().saturating_sub(3)..]);
    }
    Ok(Vec::from_iter(lines.iter().map(|line| text(&line["message"]))).join("; "))
}

/// The file that the client installs: the best Mender artifact.
#[must_use]
pub fn artifact(files: &[Artifact]) -> Option<&Artifact> {
    let mut usable = files.iter().filter(|file| file.is_installable() && file.url.is_some());
    usable.clone().find(|file| file.name.ends_with(".mender")).or_else(|| usable.next().filter(|_| usable.next().is_none()))
}

/// Describes the deployment of an offer. The client refuses it unless the name and the device type are those in the file.
#[must_use]
pub fn deployment(action: u32, offer: &Offer<'_>, device_type: &str) -> Option<String> {
    let file = artifact(offer.artifacts())?;
    let name = file.parameter(parameter::BUILD).unwrap_or(offer.version());
    let mut body = String::with_capacity(512);
    write!(body, r#"{{"id":"{ID_PREFIX}{action:012}","artifact":{{"artifact_name":"#).ok()?;
    json_writer::text(&mut body, name);
    body.push_str(r#","source":{"uri":"#);
    json_writer::text(&mut body, file.url.as_deref()?);
    body.push_str(r#"},"device_types_compatible":["#);
    json_writer::text(&mut body, device_type);
    body.push_str("]}}");
    Some(body)
}

/// An error body. The client logs its message.
#[must_use]
pub fn error(message: &str) -> String {
    json!({"error": message}).to_string()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::artifact::testing::{built_for, offer};

    #[test]
    fn the_three_forms_of_a_poll_are_read_alike() {
        let flat = r#"{"artifact_name":"r 1","device_type":"pi"}"#;
        let wrapped = format!(r#"{{"device_provides":{flat},"update_control_map":true}}"#);
        for (body, query) in [(flat, ""), (&wrapped, ""), ("", "device_type=pi&artifact_name=r+1")] {
            let provides = read_provides(body.as_bytes(), query).unwrap();
            assert_eq!(format!("{provides:?}"), r#"[("artifact_name", "r 1"), ("device_type", "pi")]"#);
        }
        assert_eq!(read_provides(br#"{"artifact_name":"r1"}"#, "").unwrap_err(), "device_type is required");
    }

    #[test]
    fn the_id_of_a_deployment_leads_back_to_its_action() {
        let body: Value =
            serde_json::from_str(&deployment(7, &offer(&[built_for("a.mender", "any;build=r7")]), "pi").unwrap()).unwrap();
        assert_eq!(
            (&body["artifact"]["artifact_name"], &body["artifact"]["device_types_compatible"]),
            (&json!("r7"), &json!(["pi"]))
        );
        let below = |rest| resource(&format!("/api/devices/v1/deployments/device/deployments/{}/{rest}", text(&body["id"])));
        assert_eq!(
            ["status", "log", "x"].map(|rest| Some(below(rest)?.1)),
            [Some(Resource::Status(7)), Some(Resource::Log(7)), None]
        );
    }

    #[test]
    fn a_log_keeps_its_errors_and_what_the_module_wrote_to_stderr() {
        let lines = [
            ("info", "Installing"),
            ("info", "Output (stderr): a"),
            ("info", "Update Module output (stderr): b"),
            ("error", "c"),
        ];
        let body = json!({"messages": lines.map(|(level, message)| json!({"level": level, "message": message}))});
        assert_eq!(read_log(body.to_string().as_bytes()).unwrap(), "Output (stderr): a; Update Module output (stderr): b; c");
    }

    #[test]
    fn the_frozen_session_token_is_read() {
        let token = include_str!("../../../tests/compat/mender-session-1.txt").trim();
        let session = Session::parse(&format!("Bearer {token}")).unwrap();
        assert_eq!(
            [&session.product, &session.device, &session.proof, &session.secret, &session.token()],
            ["os", "d1", "proof", "secret", token]
        );
    }

    proptest::proptest! {
        #[test]
        fn no_input_causes_a_panic(body in r#"[\[\]{}":,a-z_0-9 ]{0,80}|\PC{0,40}"#) {
            let bytes = body.as_bytes();
            let _read = (read_provides(bytes, &body), read_inventory(bytes), read_log(bytes), state::Status::read(bytes));
            let _read = (Authentication::read(bytes), Session::parse(&body), resource(&body));
        }
    }
}
