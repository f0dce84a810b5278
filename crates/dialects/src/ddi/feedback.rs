//! Lenient parsers for DDI request bodies. Clients send raw control characters, quoted numbers, and scalars instead of lists.

use std::collections::BTreeMap;

use serde_json::Value;
use tidegate_proto::storage::v1::Fact;

use super::DdiDevice;

/// Progress of an action. The action id comes from the path, because some clients put a wrong one in the body.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Feedback {
    /// `closed`, `proceeding`, `canceled`, `scheduled`, `rejected`, `resumed`, `downloaded` or `download`.
    pub execution: String,
    /// `success`, `failure` or `none`.
    pub finished: String,
    /// The report is `proceeding` at step 0 of N: the device is about to install from the beginning.
    pub is_start: bool,
    /// The client's own code.
    pub code: Option<i64>,
    /// Human-readable messages.
    pub details: Vec<String>,
}

/// Attributes that a device reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigData {
    /// How to update the stored attributes.
    pub mode: Mode,
    /// Names and values.
    pub data: Vec<(String, String)>,
}

/// How `configData` updates the stored attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Adds or overwrites the given attributes.
    #[default]
    Merge,
    /// Replaces all attributes.
    Replace,
    /// Removes the given attributes.
    Remove,
}

/// A user's response to an update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirmation {
    /// Whether the user agreed.
    pub is_confirmed: bool,
    /// Human-readable messages.
    pub details: Vec<String>,
}

/// Parses JSON, tolerating a byte order mark and control characters.
///
/// # Errors
/// The body is not a JSON object.
pub fn read_json(body: &[u8]) -> Result<Value, String> {
    let text = String::from_utf8_lossy(body);
    let read = serde_json::from_str(text.trim_start_matches('\u{feff}')).or_else(|error| {
        // Outside strings, control characters can only be whitespace.
        let clean: String = text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
        serde_json::from_str(clean.trim_start_matches('\u{feff}')).map_err(|_| error)
    });
    match read {
        Ok(value @ Value::Object(_)) => Ok(value),
        Ok(_) => Err("the body must be an object".to_owned()),
        Err(error) => Err(format!("the body is not valid JSON: {error}")),
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

fn texts(value: &Value) -> Vec<String> {
    let all = match value {
        Value::Array(items) => items.iter().map(text).collect(),
        one => vec![text(one)],
    };
    all.into_iter().filter(|text: &String| !text.is_empty()).collect()
}

fn word(value: &Value) -> String {
    text(value).trim().to_ascii_lowercase()
}

impl Feedback {
    /// Parses a request body.
    ///
    /// # Errors
    /// `status.execution` is missing or unknown.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body = read_json(body)?;
        let status = &body["status"];
        let progress = |name: &str| word(&status["result"]["progress"][name]).parse::<u64>().ok();
        let execution = word(&status["execution"]);
        let feedback = Self {
            is_start: execution == "proceeding" && progress("cnt") == Some(0) && progress("of") > Some(0),
            execution,
            finished: word(&status["result"]["finished"]),
            code: word(&status["code"]).parse().ok(),
            details: texts(&status["details"]),
        };
        const KNOWN: [&str; 8] =
            ["closed", "proceeding", "canceled", "scheduled", "rejected", "resumed", "downloaded", "download"];
        if !KNOWN.contains(&feedback.execution.as_str()) {
            return Err(format!("status.execution: {:?} must be one of {}", feedback.execution, KNOWN.join(", ")));
        }
        Ok(feedback)
    }
}

impl ConfigData {
    /// Parses a request body.
    ///
    /// # Errors
    /// `data` is missing, or `mode` is unknown.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body = read_json(body)?;
        let mode = match word(&body["mode"]).as_str() {
            "" | "merge" => Mode::Merge,
            "replace" => Mode::Replace,
            "remove" => Mode::Remove,
            other => return Err(format!("mode: {other:?} must be merge, replace or remove")),
        };
        let Value::Object(data) = &body["data"] else { return Err("data: must be an object".to_owned()) };
        Ok(Self {
            mode,
            data: data.iter().map(|(name, value)| (name.trim().to_owned(), text(value).trim().to_owned())).collect(),
        })
    }

    /// Updates the device's attributes.
    pub fn apply(self, device: &mut DdiDevice) {
        let before = std::mem::take(&mut device.attributes).into_iter().filter(|_| self.mode != Mode::Replace);
        let mut known: BTreeMap<String, String> = before.map(|fact| (fact.name, fact.value)).collect();
        for (name, value) in self.data {
            if self.mode == Mode::Remove || value.is_empty() || name.is_empty() {
                known.remove(&name);
            } else {
                known.insert(name, value);
            }
        }
        device.attributes = known.into_iter().map(|(name, value)| Fact { name, value }).collect();
        device.has_told = true;
    }
}

impl Confirmation {
    /// Parses a request body.
    ///
    /// # Errors
    /// `confirmation` is neither `confirmed` nor `denied`.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body = read_json(body)?;
        let is_confirmed = match word(&body["confirmation"]).as_str() {
            "confirmed" => true,
            "denied" => false,
            other => return Err(format!("confirmation: {other:?} must be confirmed or denied")),
        };
        Ok(Self { is_confirmed, details: texts(&body["details"]) })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn feedback_is_read_as_clients_write_it() {
        let raw = b"{\"id\":\"2147483647\",\"time\":\"20260101T000000\",\"status\":{\"result\":{\"finished\":\"Failure\"},\"code\":\"7\",\
                    \"execution\":\"CLOSED\",\"details\":\"line one\nline\ttwo\"}}";
        let feedback = Feedback::read(raw).unwrap();
        assert_eq!((feedback.execution.as_str(), feedback.finished.as_str(), feedback.code), ("closed", "failure", Some(7)));
        assert_eq!(feedback.details, ["line one line two"]);
        assert!(
            Feedback::read(b"{\"status\":{\"execution\":\"maybe\"}}")
                .unwrap_err()
                .starts_with("status.execution: \"maybe\" must be")
        );
        assert_eq!(Feedback::read(b"[]").unwrap_err(), "the body must be an object");
        assert!(Feedback::read(b"{").unwrap_err().starts_with("the body is not valid JSON"));
    }

    #[test]
    fn config_data_is_merged_replaced_or_removed() {
        let after = |body: &str| {
            let fact = |name: &str, value: &str| Fact { name: name.to_owned(), value: value.to_owned() };
            let mut device = DdiDevice { attributes: vec![fact("hw", "rev1"), fact("region", "eu")], ..DdiDevice::default() };
            ConfigData::read(body.as_bytes()).unwrap().apply(&mut device);
            let reported = device.attributes.into_iter().map(|fact| format!("{}={}", fact.name, fact.value));
            reported.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(after(r#"{"id":"","data":{"hw":"rev2","count":3}}"#), "count=3 hw=rev2 region=eu");
        assert_eq!(after(r#"{"mode":"replace","data":{"hw":"rev2"}}"#), "hw=rev2");
        assert_eq!(after(r#"{"mode":"remove","data":{"hw":""}}"#), "region=eu");
        assert!(ConfigData::read(br#"{"mode":"merge"}"#).is_err());
    }

    proptest::proptest! {
        #[test]
        fn no_input_causes_a_panic(body in proptest::collection::vec(proptest::num::u8::ANY, 0..200)) {
            let _read = (Feedback::read(&body).is_ok(), ConfigData::read(&body).is_ok(), Confirmation::read(&body).is_ok());
        }

        #[test]
        fn details_round_trip(detail in "[^\\p{Cc}]{1,60}") {
            let body = serde_json::json!({"status": {"execution": "closed", "details": [detail]}}).to_string();
            proptest::prop_assert_eq!(Feedback::read(body.as_bytes()).unwrap().details, [detail]);
        }
    }
}
