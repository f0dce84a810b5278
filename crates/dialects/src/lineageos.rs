//! The LineageOS Updater. The URL has the model, the release type and the running build; the response lists builds. The client reports
//! nothing, and shows only builds that are newer than its own.

use serde_json::json;
use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::Artifact;
use tidegate_model::hardware::parameter;

use crate::Offer;
use crate::path::parameter as query_parameter;

/// The generation of the client, which decides the format of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Api {
    V1,
    V2,
}

/// A parsed request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The equivalent check.
    pub check: CheckRequest,
    api: Api,
    release_type: String,
    os_version: Option<String>,
}

/// Parses `{product}/{api}/{device}/{type}/{incr}?key=KEY&os_version=VERSION`; `None` if `api` is neither `v1` nor `v2`.
///
/// # Errors
/// A part is over its limit.
pub fn parse_request(
    [product, api, model, release_type, build]: [String; 5],
    query: &str,
) -> Option<Result<Request, BadRequest>> {
    let api = match api.as_str() {
        "v1" => Api::V1,
        "v2" => Api::V2,
        _ => return None,
    };
    let attributes = vec![("board".to_owned(), model), ("cohort".to_owned(), release_type.clone())];
    // An image that lacks the change leaves the placeholder in the URL, and all its devices would share that key.
    let device = query_parameter(query, "key").filter(|key| !key.starts_with('{'));
    let check = CheckRequest { product, device, version: Some(build), attributes, ..CheckRequest::default() }.finish();
    Some(check.map(|check| Request { check, api, release_type, os_version: query_parameter(query, "os_version") }))
}

/// The packages that the client can be told about. It needs the time of the build, which only an OTA package states.
pub fn packages(files: &[Artifact]) -> impl Iterator<Item = (&Artifact, u64)> {
    let usable = files.iter().filter(|file| file.is_installable() && file.url.is_some());
    usable.filter_map(|file| Some((file, file.parameter(parameter::BUILT_AT)?.parse().ok()?)))
}

impl Request {
    /// The response body. The client reports no failure, so the full package is listed beside the incremental one.
    #[must_use]
    pub fn response(&self, offer: Option<&Offer<'_>>) -> String {
        let entry = |offer: &Offer<'_>, (file, built_at): (&Artifact, u64)| {
            let own = offer.version().split(['-', '+']).next().unwrap_or_default();
            let version = file.parameter(parameter::OS_VERSION).or(self.os_version.as_deref()).unwrap_or(own);
            let (name, kind) = (file.file_name(), &self.release_type);
            if self.api == Api::V1 {
                return json!({"datetime": built_at, "filename": name, "id": file.sha256, "romtype": kind, "size": file.size,
                    "url": file.url, "version": version});
            }
            let mut described = json!({"filename": name, "sha256": file.sha256, "size": file.size, "url": file.url});
            file.parameter(parameter::SDK)
                .and_then(|sdk| sdk.parse::<u32>().ok())
                .iter()
                .for_each(|sdk| described["os_sdk_level"] = json!(sdk));
            for (field, name) in [("os_patch_level", parameter::PATCH_LEVEL), ("ota_property_files", parameter::PROPERTY_FILES)] {
                file.parameter(name).iter().for_each(|value| described[field] = json!(value));
            }
            json!({"datetime": built_at, "type": kind, "version": version, "files": [described]})
        };
        let entries: Vec<_> =
            offer.into_iter().flat_map(|offer| packages(offer.artifacts()).map(|it| entry(offer, it))).collect();
        if self.api == Api::V1 { json!({"response": entries}) } else { json!(entries) }.to_string()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::artifact::testing::{artifact, built_for, offer};
    use crate::segments;

    fn request(api: &str, query: &str) -> Request {
        parse_request(segments(&format!("os/{api}/heron/nightly/b1")).unwrap(), query).unwrap().unwrap()
    }

    #[test]
    fn only_a_substituted_key_identifies_the_device() {
        assert_eq!(request("v1", "key=a%20b").check.device.as_deref(), Some("a b"));
        assert_eq!(
            ["", "key=", "key={key}", "key=%7Bkey%7D"].map(|query| request("v1", query).check.device),
            [const { None }; 4]
        );
    }

    #[test]
    fn each_generation_gets_the_fields_that_it_requires() {
        let files = [built_for("heron/a.zip", "any;board=heron;built_at=7;sdk=36;os_version=23.2"), artifact()];
        let body = |api| serde_json::from_str::<Value>(&request(api, "").response(Some(&offer(&files)))).unwrap();
        let (sha256, url) = (&files[0].sha256, &files[0].url);
        let v1 = json!({"datetime": 7, "filename": "a.zip", "id": sha256, "romtype": "nightly", "size": 3, "url": url, "version": "23.2"});
        assert_eq!(body("v1"), json!({"response": [v1]}));
        let file = json!({"filename": "a.zip", "sha256": sha256, "size": 3, "url": url, "os_sdk_level": 36});
        assert_eq!(body("v2"), json!([{"datetime": 7, "type": "nightly", "version": "23.2", "files": [file]}]));
        assert_eq!(["v1", "v2"].map(|api| request(api, "").response(None)), [r#"{"response":[]}"#, "[]"]);
    }
}
