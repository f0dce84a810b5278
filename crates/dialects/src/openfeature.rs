//! OpenFeature Remote Evaluation Protocol (OFREP). Each release is a boolean flag, which is on for eligible devices.

use serde_json::{Map, Value, json};
use tidegate_check::{BadRequest, CheckRequest, Offer};

/// The evaluation context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvaluationContext {
    device: String,
    version: Option<String>,
    attributes: Vec<(String, String)>,
}

/// An OFREP error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfrepError {
    /// The body is not a JSON object.
    Parse,
    /// The context is not an object.
    Context,
    /// The targeting key is missing.
    TargetingKey,
    /// There is no such flag.
    FlagNotFound,
}

impl OfrepError {
    /// Status and body of the response, which echoes `flag`.
    #[must_use]
    pub fn response(self, flag: Option<&str>) -> (u16, String) {
        let (status, code, details) = match self {
            Self::Parse => (400, "PARSE_ERROR", "the body must be a JSON object with a context"),
            Self::Context => (400, "INVALID_CONTEXT", "the context must be an object"),
            Self::TargetingKey => (400, "TARGETING_KEY_MISSING", "context.targetingKey must name the device"),
            Self::FlagNotFound => {
                (404, "FLAG_NOT_FOUND", "a flag is the id of a release whose product lists the protocol openfeature")
            }
        };
        let mut response = json!({"errorCode": code, "errorDetails": details});
        if let Some(flag) = flag {
            response["key"] = flag.into();
        }
        (status, response.to_string())
    }
}

/// Parses the body of a single or bulk evaluation.
///
/// # Errors
/// The body has no valid context.
pub fn parse_context(body: &[u8]) -> Result<EvaluationContext, OfrepError> {
    let Ok(Value::Object(mut body)) = serde_json::from_slice(body) else { return Err(OfrepError::Parse) };
    let Some(Value::Object(context)) = body.remove("context") else { return Err(OfrepError::Context) };
    let device = text(context.get("targetingKey")).ok_or(OfrepError::TargetingKey)?;
    Ok(EvaluationContext { device, version: text(context.get("version")), attributes: attributes(&context) })
}

fn text(value: Option<&Value>) -> Option<String> {
    match value? {
        Value::String(text) => Some(text.clone()).filter(|text| !text.is_empty()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn attributes(context: &Map<String, Value>) -> Vec<(String, String)> {
    let own = context.iter().filter(|(name, _)| !["targetingKey", "version"].contains(&name.as_str()));
    own.filter_map(|(name, value)| Some((name.clone(), text(Some(value))?))).collect()
}

impl EvaluationContext {
    /// The check request of a subject that runs the release `before`. Without one, the context's version is used.
    ///
    /// # Errors
    /// The context is over a limit.
    pub fn to_check(&self, product: &str, before: Option<&str>) -> Result<CheckRequest, BadRequest> {
        let lowest = || Some("0".to_owned());
        CheckRequest {
            product: product.to_owned(),
            device: Some(self.device.clone()),
            release: before.map(str::to_owned),
            version: if before.is_some() { None } else { self.version.clone().or_else(lowest) },
            attributes: self.attributes.clone(),
            ..Default::default()
        }
        .finish()
    }
}

/// One evaluated flag. `reason` is Tidegate's reason code.
#[must_use]
pub fn flag(release: &str, offer: Option<&Offer<'_>>, reason: &str) -> Value {
    let is_on = offer.and_then(Offer::release) == Some(release);
    json!({
        "key": release,
        "reason": "TARGETING_MATCH",
        "variant": if is_on { "on" } else { "off" },
        "value": is_on,
        "metadata": {"reason": reason},
    })
}

/// The response to a bulk evaluation.
#[must_use]
pub fn bulk(flags: Vec<Value>) -> String {
    json!({"flags": flags}).to_string()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_context_becomes_a_check_request() {
        let body = br#"{"context":{"targetingKey":"d1","region":"eu","beta":true,"seats":3,"nested":{"a":1}}}"#;
        let request = parse_context(body).unwrap().to_check("app", Some("r1")).unwrap();
        assert_eq!(
            (request.device.as_deref(), request.release.as_deref(), request.version.as_deref()),
            (Some("d1"), Some("r1"), None)
        );
        assert_eq!(request.attributes.len(), 3);
        assert_eq!((request.attribute("beta"), request.attribute("seats")), (Some("true"), Some("3")));
        assert_eq!(parse_context(body).unwrap().to_check("app", None).unwrap().version.as_deref(), Some("0"));
    }

    #[test]
    fn errors_use_ofrep_codes() {
        for (body, error) in
            [("[", OfrepError::Parse), ("{}", OfrepError::Context), (r#"{"context":{"a":"b"}}"#, OfrepError::TargetingKey)]
        {
            assert_eq!(parse_context(body.as_bytes()), Err(error), "{body}");
        }
        let (status, body) = OfrepError::FlagNotFound.response(Some("r9"));
        assert_eq!(status, 404);
        assert!(body.contains(r#""errorCode":"FLAG_NOT_FOUND""#) && body.contains(r#""key":"r9""#), "{body}");
    }
}
