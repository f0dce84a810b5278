//! `POST /v1/apply` and `GET /v1/objects`: manifests over plain HTTP. With `expected_version`, a read and a write form a
//! compare-and-set.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Query, Request, State};
use axum::routing::{MethodRouter, get, post};
use tidegate_admin::{Admin, Caller};
use tidegate_manifest::limits::MANIFEST_BYTES_MAX;
use tidegate_manifest::print::{Value, view};
use tidegate_manifest::{ManifestError, Source, text};
use tidegate_model::{Command, ObjectKind, ObjectRef};
use tidegate_proto::admin::v1::Consistency;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result};

use crate::http_response::json;

type Parameters = Query<Vec<(String, String)>>;

/// Applies YAML or JSON manifests atomically.
pub(crate) fn apply_route() -> MethodRouter<Arc<Admin>> {
    post(|State(admin): State<Arc<Admin>>, Extension(caller), Query(parameters): Parameters, request: Request| async move {
        json(apply(&admin, &caller, &parameters, request).await.map(|value| value.to_json()))
    })
}

/// Returns one object as a manifest, with its revision in `status`.
pub(crate) fn objects_route() -> MethodRouter<Arc<Admin>> {
    get(|State(admin): State<Arc<Admin>>, Extension(caller), Query(parameters): Parameters| async move {
        json(object(&admin, &caller, &parameters).await.map(|value| value.to_json()))
    })
}

/// The value of a parameter. Fails if any parameter is not in `known`.
fn parameter<'p>(parameters: &'p [(String, String)], name: &str, known: &[&str]) -> Result<Option<&'p str>> {
    if let Some((unknown, value)) = parameters.iter().find(|(given, _)| !known.contains(&given.as_str())) {
        return Err(RequestError::field(unknown, value, format!("is not a parameter; use {}", known.join(", "))));
    }
    Ok(parameters.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str()))
}

async fn apply(admin: &Admin, caller: &Caller, parameters: &[(String, String)], request: Request) -> Result<Value> {
    const KNOWN: [&str; 2] = ["dry_run", "request_id"];
    // Read before any refusal: an unread body resets an HTTP/2 stream.
    let body = axum::body::to_bytes(request.into_body(), MANIFEST_BYTES_MAX).await;
    let request_id = parameter(parameters, "request_id", &KNOWN)?.unwrap_or_default().to_owned();
    let is_dry_run = match parameter(parameters, "dry_run", &KNOWN)? {
        None | Some("false") => false,
        Some("true" | "") => true,
        Some(other) => return Err(RequestError::field("dry_run", other, "must be true or false")),
    };
    let body =
        body.map_err(|error| RequestError::field("body", "", format!("must have at most {MANIFEST_BYTES_MAX} bytes: {error}")))?;
    let text = text::read(&body).map_err(|error| RequestError::field("body", "", error.to_string()))?;
    let located = tidegate_manifest::parse_manifests(&[Source { name: "body".to_owned(), text }]).map_err(violations)?;
    if located.is_empty() {
        return Err(RequestError::field("body", "", "must have at least one manifest"));
    }
    let command = Command::Merge(located.into_iter().map(|located| located.value).collect());
    let outcome = admin.submit(caller, &request_id, command, is_dry_run).await?;
    Ok(outcome_json(&outcome, is_dry_run))
}

/// All violations, each with its line and column.
fn violations(errors: Vec<ManifestError>) -> RequestError {
    let violation = |error: ManifestError| {
        let place = if error.line > 0 { format!(" (line {}, column {})", error.line, error.column) } else { String::new() };
        types::FieldViolation {
            field: error.field,
            value: error.value,
            rule: format!("{}{place}", error.rule),
            ..Default::default()
        }
    };
    RequestError::Invalid(errors.into_iter().map(violation).collect())
}

fn outcome_json(outcome: &types::Outcome, is_dry_run: bool) -> Value {
    let object = |outcome: &types::ObjectOutcome| {
        let named = outcome.object.clone().and_then(|object| ObjectRef::try_from(object).ok());
        let (kind, id) = named.map_or_else(Default::default, |object| (object.kind().as_str().to_owned(), object.id()));
        let effect = outcome.effect().as_str_name().trim_start_matches("EFFECT_").to_ascii_lowercase();
        map([
            ("kind", Value::text(kind)),
            ("id", Value::text(id)),
            ("effect", Value::text(effect)),
            ("version", Value::number(outcome.version)),
        ])
    };
    let warning =
        |warning: &types::Warning| map([("code", Value::text(&warning.code)), ("message", Value::text(&warning.message))]);
    map([
        ("objects", Value::List(outcome.objects.iter().map(object).collect())),
        ("config_version", Value::number(outcome.config_version)),
        ("dry_run", Value::Bool(is_dry_run)),
        ("warnings", Value::List(outcome.warnings.iter().map(warning).collect())),
    ])
}

fn map<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Map(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

async fn object(admin: &Admin, caller: &Caller, parameters: &[(String, String)]) -> Result<Value> {
    const KNOWN: [&str; 2] = ["kind", "id"];
    let given =
        |name: &'static str| parameter(parameters, name, &KNOWN)?.ok_or_else(|| RequestError::field(name, "", "must be given"));
    let (kind, id) = (given("kind")?, given("id")?);
    let kind = ObjectKind::parse(kind).ok_or_else(|| {
        RequestError::field("kind", kind, format!("must be one of {}", ObjectKind::ALL.map(ObjectKind::as_str).join(", ")))
    })?;
    let reference = ObjectRef::parse(kind, id).map_err(|invalid| RequestError::field("id", id, invalid.rule))?;
    Ok(view(&admin.get(caller, &reference, Consistency::Linearizable.into()).await?.0))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_parameter_is_refused() {
        let given = [("dry-run".to_owned(), "true".to_owned())];
        let refused = parameter(&given, "dry_run", &["dry_run", "request_id"]).unwrap_err().to_string();
        assert_eq!(refused, r#"dry-run: "true" is not a parameter; use dry_run, request_id"#);
    }

    #[test]
    fn a_manifest_error_names_its_line_and_column() {
        let source = Source { name: "body".to_owned(), text: "kind: product\nidd: a\n".to_owned() };
        let refused = violations(tidegate_manifest::parse(&[source]).unwrap_err());
        let RequestError::Invalid(fields) = refused else { panic!("it is about fields") };
        assert!(fields.iter().any(|field| field.field == "idd" && field.rule.ends_with("(line 2, column 1)")), "{fields:?}");
    }
}
