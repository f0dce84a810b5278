//! The JSON encoding of Omaha. Numbers may be quoted, and absent flags are false.

use serde_json::Value;
use tidegate_check::json_writer::text;

use super::events::RawEvent;
use super::{App, AppResponse, OmahaRequest, split, update_file};
use crate::artifact::base64_of_hex;

fn field(value: &Value, name: &str) -> String {
    match &value[name] {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => String::new(),
    }
}

fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

pub(super) fn read(body: &[u8]) -> Result<OmahaRequest, String> {
    let body: Value = serde_json::from_slice(body).map_err(|error| format!("the body is not valid JSON: {error}"))?;
    let request = &body["request"];
    let session = field(request, "sessionid");
    let platform = field(&request["os"], "platform");
    let app = |fields: &Value| {
        let mut app =
            App { appid: field(fields, "appid"), version: field(fields, "version"), session: session.clone(), ..App::default() };
        // Without one of these optional fields the device has no key.
        let own = ["machineid", "userid", "iid"].map(|name| field(fields, name));
        app.device = own.into_iter().find(|id| !id.is_empty()).unwrap_or_default();
        let cohort = ["cohorthint", "cohort", "channel"].map(|name| field(fields, name));
        app.add_attribute("cohort", cohort.iter().find(|cohort| !cohort.is_empty()).map_or("", String::as_str));
        app.add_attribute("arch", &field(&request["os"], "arch"));
        app.add_attribute("platform", &platform);
        app.has_updatecheck = !fields["updatecheck"].is_null();
        app.is_on_demand = [request, fields].iter().any(|object| field(object, "installsource").starts_with("ondemand"));
        app.has_ping = !fields["ping"].is_null();
        app.events = list(&fields["event"]).iter().map(raw_event).collect();
        app
    };
    Ok(OmahaRequest { apps: list(&request["app"]).iter().map(app).collect() })
}

fn raw_event(event: &Value) -> RawEvent {
    RawEvent {
        kind: field(event, "eventtype").parse().unwrap_or(0),
        result: field(event, "eventresult").parse().unwrap_or(1),
        error_code: field(event, "errorcode"),
        previous_version: field(event, "previousversion"),
    }
}

/// Writes directly: building a `Value` would cost as much as the decision.
pub(super) fn write<'r, 'a: 'r>(responses: impl Iterator<Item = (&'r App, &'r AppResponse<'a>)>) -> String {
    let mut out = String::with_capacity(1_024);
    out.push_str(
        r#"{"response":{"protocol":"3.0","server":"tidegate","daystart":{"elapsed_days":0,"elapsed_seconds":0},"app":["#,
    );
    for (number, (app, response)) in responses.enumerate() {
        let status = if matches!(response, AppResponse::Unknown) { "error-unknownApplication" } else { "ok" };
        out.push_str(if number == 0 { "{\"appid\":" } else { ",{\"appid\":" });
        text(&mut out, &app.appid);
        out.push_str(",\"status\":");
        text(&mut out, status);
        if app.has_ping {
            out.push_str(",\"ping\":{\"status\":\"ok\"}");
        }
        if !app.events.is_empty() {
            let events = vec!["{\"status\":\"ok\"}"; app.events.len()].join(",");
            out.extend([",\"event\":[", &events, "]"]);
        }
        if app.has_updatecheck && !matches!(response, AppResponse::Unknown) {
            updatecheck(&mut out, response);
        }
        out.push('}');
    }
    out + "]}}"
}

fn updatecheck(out: &mut String, response: &AppResponse<'_>) {
    let offer = if let AppResponse::Update { offer, .. } = response { Some(offer) } else { None };
    let Some((offer, artifact)) = offer.and_then(|offer| Some((offer, update_file(offer)?))) else {
        return out.push_str(",\"updatecheck\":{\"status\":\"noupdate\"}");
    };
    let (codebase, name) = split(artifact.url.as_deref().unwrap_or_default());
    let sha1 = base64_of_hex(artifact.digests.sha1.as_deref().unwrap_or_default());
    let size = artifact.size.to_string();
    out.push_str(",\"updatecheck\":{\"status\":\"ok\",\"urls\":{\"url\":[{\"codebase\":");
    text(out, codebase);
    out.push_str("}]},\"manifest\":{\"version\":");
    text(out, &offer.semantic_version());
    out.push_str(",\"actions\":{\"action\":[{\"event\":\"install\",\"run\":");
    text(out, name);
    out.push_str("}]},\"packages\":{\"package\":[{\"name\":");
    text(out, name);
    out.extend([
        ",\"required\":true,\"size\":",
        &size,
        ",\"hash_sha256\":\"",
        &artifact.sha256,
        "\",\"hash\":\"",
        &sha1,
        "\",\"fp\":",
    ]);
    text(out, &offer.semantic_version());
    out.push_str("}]}}");
    if offer.is_critical() {
        out.push_str(",\"_urgent_update\":true");
    }
    out.push('}');
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::artifact::testing::{artifact, offer};

    const FUCHSIA: &[u8] = br#"{"request":{"protocol":"3.0","sessionid":"{s1}","os":{"platform":"Fuchsia","arch":"x86_64"},
        "app":[{"appid":"app_01","version":"1.0.0.0","cohorthint":"stable","updatecheck":{"sameversionupdate":true},
                "event":[{"eventtype":13,"eventresult":1},{"eventtype":"3","eventresult":0,"errorcode":7}]},{"appid":"other"}]}}"#;

    #[test]
    fn apps_are_read_however_their_numbers_are_written() {
        let request = read(FUCHSIA).unwrap();
        assert_eq!((request.apps[0].has_updatecheck, request.apps[1].has_updatecheck), (true, false));
        let codes: Vec<String> = request.apps[0].update_events().into_iter().map(|event| event.code).collect();
        assert_eq!(codes, ["", "omaha-7"]);
        assert_eq!(request.apps[0].to_check("app").unwrap().attribute("cohort"), Some("stable"));
        assert!(read(b"{\"request\":").is_err());
    }

    #[test]
    fn every_app_gets_a_response_with_all_required_package_fields() {
        let (request, artifacts) = (read(FUCHSIA).unwrap(), [artifact()]);
        let update = AppResponse::Update { offer: &offer(&artifacts), retry_after_s: 300 };
        let response: Value = serde_json::from_str(&write(request.apps.iter().zip([&update, &AppResponse::Unknown]))).unwrap();
        let app = &response["response"]["app"][0];
        assert_eq!((&app["status"], app["event"].as_array().unwrap().len()), (&json!("ok"), 2));
        let package = &app["updatecheck"]["manifest"]["packages"]["package"][0];
        assert_eq!(
            (&package["fp"], &package["required"], &package["name"]),
            (&json!("2.0.0"), &json!(true), &json!("app.AppImage"))
        );
        assert_eq!(app["updatecheck"]["urls"]["url"][0]["codebase"], "https://dl.example/2.0.0/");
        assert_eq!(response["response"]["app"][1], json!({"appid": "other", "status": "error-unknownApplication"}));
    }
}
