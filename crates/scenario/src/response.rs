//! Compares a check's response with a test's expectation.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use tidegate_eligibility::{Decision, Entry};
use tidegate_manifest::tree::{Data, Node, ScalarType};
use tidegate_model::{Artifact, Timestamp, named_enum};

named_enum! {
    /// Response fields that a test can assert.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum ResponseField {
        Eligible = "eligible",
        Reason = "reason",
        TargetRelease = "target_release",
        TargetBundle = "target_bundle",
        Version = "version",
        Artifacts = "artifacts",
        Urgency = "urgency",
        InstallMode = "install_mode",
        Source = "source",
        ConfigVersion = "config_version",
        StalenessMs = "staleness_ms",
        Node = "node",
        RetryAfterS = "retry_after_s",
        NextEligibleAt = "next_eligible_at",
        ExpiresAt = "expires_at",
        Nonce = "nonce",
    }
}

/// The node that tests run on.
const NODE: &str = "test";

/// The expected response; only these fields are compared.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Expectation {
    pub fields: Vec<(ResponseField, Value<'static>)>,
    /// Codes that must all occur in the trace.
    pub trace_has: Vec<String>,
}

/// An expected or actual value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value<'a> {
    Nothing,
    Flag(bool),
    Number(u64),
    Text(Cow<'a, str>),
    Instant(Timestamp),
    Set(BTreeSet<String>),
    Artifacts(&'a [Artifact]),
    /// A list of maps. Only the fields that a map names are compared.
    ExpectedArtifacts(Node),
}

/// The response to a check.
#[derive(Clone, Copy)]
pub(crate) struct Response<'s> {
    /// The public form, as a device receives it.
    pub decision: Decision<'s>,
    pub now: Timestamp,
    pub nonce: Option<&'s str>,
}

impl<'s> Response<'s> {
    /// The release that is offered; `None` also for an offer without one.
    pub(crate) fn offered_release(&self) -> Option<&'s str> {
        let target = self.decision.target.filter(|_| self.decision.is_offer())?;
        target.release.map(|release| release.as_str())
    }

    fn value(&self, field: ResponseField) -> Value<'s> {
        let Self { decision, now, nonce } = self;
        let target = decision.target.as_ref();
        let text = |text: Option<&'s str>| text.map_or(Value::Nothing, |text| Value::Text(text.into()));
        let instant = |at: Option<Timestamp>| at.map_or(Value::Nothing, Value::Instant);
        match field {
            ResponseField::Eligible => Value::Flag(decision.is_offer()),
            ResponseField::Reason => text(Some(decision.reason.as_str())),
            ResponseField::TargetRelease => text(target.and_then(|target| target.release).map(|id| id.as_str())),
            ResponseField::TargetBundle => text(target.map(|target| target.bundle.id.as_str())),
            ResponseField::Version => text(target.and_then(|target| target.version).map(|version| version.as_str())),
            ResponseField::Artifacts => Value::Artifacts(target.map_or(&[], |target| target.bundle.artifacts.as_slice())),
            ResponseField::Urgency => text(target.map(|_| decision.urgency.as_str())),
            ResponseField::InstallMode => text(target.map(|_| decision.install_mode.as_str())),
            ResponseField::Source => text(decision.source.map(tidegate_eligibility::Source::as_str)),
            ResponseField::ConfigVersion => Value::Number(decision.config_version),
            ResponseField::StalenessMs => Value::Number(0),
            ResponseField::Node => text(Some(NODE)),
            ResponseField::RetryAfterS => Value::Number(decision.retry_after.as_millis() / 1_000),
            ResponseField::NextEligibleAt => instant(decision.next_eligible_at),
            ResponseField::ExpiresAt => instant(decision.is_offer().then(|| now.plus(decision.retry_after))),
            ResponseField::Nonce => text(*nonce),
        }
    }

    /// True if the expected fields match. Ignores the trace.
    pub(crate) fn matches(&self, expected: &Expectation) -> bool {
        expected.fields.iter().all(|(field, value)| is_equal(value, &self.value(*field)))
    }

    /// Formats the actual values of the expected fields.
    pub(crate) fn named(&self, expected: &Expectation) -> String {
        let all = expected.fields.iter().map(|(field, _)| format!("{}: {}", field.as_str(), self.value(*field)));
        all.collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Response<'_> {
    /// The reason, and what is offered.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.decision.reason.as_str())?;
        if let Some(target) = &self.decision.target {
            match target.release {
                Some(release) => write!(f, " {release}")?,
                None => write!(f, " bundle {}", target.bundle.id)?,
            }
        }
        if let Some(at) = self.decision.next_eligible_at {
            write!(f, " until {at}")?;
        }
        Ok(())
    }
}

/// True if every code occurs in the trace.
pub(crate) fn trace_has(trace: &[Entry<'_>], codes: &[String]) -> bool {
    codes.iter().all(|code| trace.iter().any(|entry| entry.code().is_some_and(|reason| reason.as_str() == code)))
}

fn is_equal(expected: &Value<'_>, actual: &Value<'_>) -> bool {
    match (expected, actual) {
        (Value::Nothing, Value::Artifacts(artifacts)) => artifacts.is_empty(),
        (Value::ExpectedArtifacts(node), Value::Artifacts(actual)) => match &node.data {
            Data::List(items) => {
                items.len() == actual.len() && items.iter().zip(*actual).all(|(item, actual)| is_artifact(item, actual))
            }
            Data::Scalar(_) | Data::Map(_) => false,
        },
        _ => expected == actual, // Scalars.
    }
}

/// True if the artifact has every field that is named.
fn is_artifact(expected: &Node, actual: &Artifact) -> bool {
    let optional = |node: &Node, actual: &Option<String>| match actual {
        Some(actual) => node.quote() == actual,
        None => node.is_null(),
    };
    expected.fields().iter().all(|field| match field.name.as_str() {
        "name" => field.value.quote() == actual.name,
        "size" => matches!(&field.value.data, Data::Scalar(s) if s.scalar_type() == ScalarType::Number && s.text == actual.size.to_string()),
        "sha256" => field.value.quote() == actual.sha256,
        "base_sha256" => optional(&field.value, &actual.base_sha256),
        "url" => optional(&field.value, &actual.url),
        _ => false, // The reader refuses other names.
    })
}

impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("null"),
            Self::Flag(flag) => write!(f, "{flag}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(text),
            Self::Instant(at) => write!(f, "{at}"),
            Self::Set(set) => write!(f, "[{}]", Vec::from_iter(set.iter().map(String::as_str)).join(", ")),
            Self::ExpectedArtifacts(node) => f.write_str(node.quote()),
            Self::Artifacts(artifacts) => {
                let names: Vec<_> = artifacts.iter().map(|artifact| artifact.name.as_str()).collect();
                write!(f, "[{}]", names.join(", "))
            }
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all: Vec<_> = self.fields.iter().map(|(field, value)| format!("{}: {value}", field.as_str())).collect();
        if !self.trace_has.is_empty() {
            all.push(format!("trace_has: [{}]", self.trace_has.join(", ")));
        }
        f.write_str(&all.join(", "))
    }
}
