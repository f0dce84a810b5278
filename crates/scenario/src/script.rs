//! A parsed rollout test.

use tidegate_manifest::ManifestError;
use tidegate_manifest::tree::Node;
use tidegate_model::{Manifest, ObjectKind, Principal, ReleaseId, RequestId, Timestamp, Transition, named_enum};

use crate::response::{Expectation, Value};

/// A whole file.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The test's name.
    pub name: String,
    /// The file that it was read from.
    pub source_name: String,
    pub(crate) start: Timestamp,
    pub(crate) seed: String,
    /// Whether checks are evidence, as on a cluster.
    pub(crate) live_checks: bool,
    pub(crate) objects: Vec<Manifest>,
    /// The source of `objects`, for error locations.
    pub(crate) manifests: Manifests,
    pub(crate) steps: Vec<Step>,
}

/// The manifests of one apply, each with its file if that is not the test itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Manifests(pub Vec<(Option<String>, Node)>);

impl Manifests {
    /// Decodes them in order.
    pub(crate) fn documents(&self, source_name: &str) -> Result<Vec<Manifest>, Vec<ManifestError>> {
        let (mut documents, mut errors) = (Vec::new(), Vec::new());
        for (file, manifest) in &self.0 {
            match tidegate_manifest::decode(file.as_deref().unwrap_or(source_name), manifest) {
                Ok(decoded) => documents.extend(decoded.into_iter().map(|document| document.value)),
                Err(broken) => errors.extend(broken),
            }
        }
        if errors.is_empty() { Ok(documents) } else { Err(errors) }
    }
}

/// One step.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// From 1.
    pub number: usize,
    /// Line in the file.
    pub line: usize,
    /// The clock moves here first.
    pub at: Option<Timestamp>,
    pub action: Action,
    /// The error code that a write must fail with.
    pub refused_with: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Only the clock moves.
    Wait,
    Check {
        request: CheckFields,
        expected: Expected,
    },
    Fleet(Box<Fleet>),
    Do(Box<Write>),
    /// Read when the step runs.
    Apply(Manifests),
    Events(Vec<Series>),
    ExpectRollout(RolloutExpectation),
    ExpectObject(ObjectExpectation),
}

/// The expected result of a check.
#[derive(Clone, Debug)]
pub(crate) enum Expected {
    /// Any response except an error.
    Nothing,
    Response(Expectation),
    /// An error of this code.
    Error(String),
}

/// The raw fields of a check request, validated when the step runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckFields {
    /// As the JSON of a request, without `product` if it was left out.
    pub fields: serde_json::Map<String, serde_json::Value>,
}

/// One check per device, all at one instant.
#[derive(Clone, Debug)]
pub(crate) struct Fleet {
    pub count: u64,
    pub first: u64,
    /// `{i}` in its texts stands for the number of the device.
    pub request: CheckFields,
    pub remember: Option<String>,
    pub expected: FleetExpectation,
}

/// What is expected of a fleet.
#[derive(Clone, Debug, Default)]
pub(crate) struct FleetExpectation {
    pub offered: Option<u64>,
    pub offered_min: Option<u64>,
    pub offered_max: Option<u64>,
    /// Only offers of this release count.
    pub target_release: Option<String>,
    pub others: Option<Expectation>,
    pub same_as: Option<String>,
    pub contains: Option<String>,
    pub within: Option<String>,
    pub overlap: Option<Overlap>,
}

/// How many devices of two sets are the same.
#[derive(Clone, Debug)]
pub(crate) struct Overlap {
    pub with: String,
    pub min: Option<u64>,
    pub max: Option<u64>,
}

/// A write.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// The caller; defaults to the operator.
    pub by: Option<Principal>,
    pub request_id: Option<RequestId>,
    pub what: WriteKind,
    /// The error of an invalid option. If set, `what` must not be applied.
    pub malformed: Option<String>,
}

/// What is written.
#[derive(Clone, Debug)]
pub(crate) enum WriteKind {
    Transition(Transition),
    Delete { object: ObjectName, expected_version: Option<u64> },
}

/// The name of an object as written; cohorts and devices may lack their product.
#[derive(Clone, Debug)]
pub(crate) struct ObjectName {
    pub kind: ObjectKind,
    pub id: String,
    pub product: Option<String>,
}

/// Events of one kind: `{i}` in device and event id stands for the number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series {
    pub count: u64,
    pub first: u64,
    /// Names and texts of the fields as written; `at` in milliseconds since the Unix epoch.
    pub fields: Vec<(&'static str, String)>,
    /// The error of an invalid field.
    pub malformed: Option<String>,
}

impl Series {
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(field, _)| *field == name).map(|(_, text)| text.as_str())
    }
}

/// What is expected of a rollout.
#[derive(Clone, Debug)]
pub(crate) struct RolloutExpectation {
    pub release: ReleaseId,
    pub fields: Vec<(RolloutField, Value<'static>)>,
}

named_enum! {
    /// Fields of a rollout that can be expected.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum RolloutField {
        State = "state",
        Stage = "stage",
        SubStatus = "sub_status",
        Reason = "reason",
        Admitted = "admitted",
        OpenDomains = "open_domains",
        PassedDomains = "passed_domains",
        Flag = "flag",
        Status = "status",
        Cause = "cause",
        Causes = "causes",
        Offered = "offered",
        Action = "action",
        Targets = "targets",
        Blocked = "blocked",
        Succeeded = "succeeded",
        Failed = "failed",
    }
}

/// What is expected of an object.
#[derive(Clone, Debug)]
pub(crate) struct ObjectExpectation {
    pub object: ObjectName,
    pub exists: bool,
    pub version: Option<u64>,
    /// `Some(None)`: it has none.
    pub software_version: Option<Option<String>>,
    /// Fields of its manifest, also those with `null`.
    pub fields: Vec<(String, Node)>,
}
