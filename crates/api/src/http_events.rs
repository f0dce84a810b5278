//! `GET /v1/events` of the admin listener: install events as JSON.

use std::sync::Arc;

use axum::Extension;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::routing::{MethodRouter, get};
use http::header::ALLOW;
use http::{HeaderValue, StatusCode};
use tidegate_admin::limits::PAGE_OBJECTS_MAX;
use tidegate_admin::{Admin, Caller};
use tidegate_check::{Problem, json_writer as json};
use tidegate_events::limits::PAGE_SIZE_DEFAULT;
use tidegate_events::write_event_json;
use tidegate_proto::admin::v1::{Consistency, EventFilter, ListEventsRequest, ListEventsResponse};
use tidegate_proto::device::v1::InstallEventKind;
use tidegate_replica::{RequestError, Result};

use crate::http_response::{json, uncached};

pub(crate) fn route() -> MethodRouter<Arc<Admin>> {
    let answer = |State(admin): State<Arc<Admin>>,
                  Extension(caller): Extension<Caller>,
                  query: Result<Query<Vec<(String, String)>>, QueryRejection>| async move {
        let parameters = query.map_err(|rejection| RequestError::field("query", "", rejection.body_text()));
        let page = async { admin.list_events(&caller, parse_query(&parameters?.0)?).await };
        json(page.await.map(|page| to_json(&page)))
    };
    get(answer).fallback(|| async {
        let detail = "this path accepts only GET; send events to the device listener";
        let (status, code, title) = (StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", "method not allowed");
        let problem = Problem { status: status.as_u16(), code, title, detail, fields: &[] };
        let mut response = uncached(status, Problem::MEDIA_TYPE, problem.to_json());
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        response
    })
}

fn parse_query(parameters: &[(String, String)]) -> Result<ListEventsRequest> {
    let (mut after, mut limit, mut filter) = (None, PAGE_SIZE_DEFAULT, EventFilter::default());
    let mut consistency = Consistency::Linearizable;
    for (name, value) in parameters {
        let wrong = |rule: &str| RequestError::field(name.as_str(), value.as_str(), rule);
        match name.as_str() {
            "after" => after = Some(value.parse().map_err(|_| wrong("must be a position: a whole number"))?),
            "limit" => {
                let parsed = value.parse().ok().filter(|limit| (1..=PAGE_OBJECTS_MAX).contains(limit));
                limit = parsed.ok_or_else(|| wrong(&format!("must be 1 to {PAGE_OBJECTS_MAX}")))?;
            }
            "product" => filter.product = Some(value.clone()),
            "device" => filter.device = Some(value.clone()),
            "release" => filter.release = Some(value.clone()),
            "kind" => filter.kind = InstallEventKind::from_name(value).ok_or_else(|| wrong("must be a kind of event"))?.into(),
            "consistency" => {
                consistency = match value.as_str() {
                    "linearizable" => Consistency::Linearizable,
                    "local" => Consistency::Local,
                    _ => return Err(wrong("must be linearizable or local")),
                }
            }
            _ => return Err(wrong("must be after, limit, product, device, release, kind or consistency")),
        }
    }
    let page_size = u32::try_from(limit).unwrap_or(u32::MAX);
    Ok(ListEventsRequest { after, filter: Some(filter), page_size, consistency: consistency.into() })
}

fn to_json(page: &ListEventsResponse) -> String {
    let mut out = String::with_capacity(64 + page.events.len() * 256);
    json::open(&mut out, "events");
    json::list(&mut out, &page.events, write_event_json);
    json::field(&mut out, "next");
    json::number(&mut out, page.next);
    out.push('}');
    out
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_proto::admin::v1::RecordedEvent;
    use tidegate_proto::device::v1::InstallEvent;

    use super::*;

    fn refused(parameters: &[(&str, &str)]) -> String {
        let parameters: Vec<_> = parameters.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        parse_query(&parameters).unwrap_err().to_string()
    }

    #[test]
    fn a_bad_parameter_is_named_with_its_value_and_rule() {
        assert_eq!(refused(&[("after", "-1")]), r#"after: "-1" must be a position: a whole number"#);
        assert_eq!(refused(&[("after", "1"), ("limit", "1001")]), r#"limit: "1001" must be 1 to 1000"#);
        assert_eq!(refused(&[("kind", "lost")]), r#"kind: "lost" must be a kind of event"#);
        assert!(refused(&[("limt", "5")]).starts_with(r#"limt: "5" must be after, limit, "#));
    }

    #[test]
    fn an_event_has_the_fields_that_it_was_sent_with() {
        let event = InstallEvent {
            event_id: "e\"1".to_owned(),
            product: "os".to_owned(),
            device: "d1".to_owned(),
            release: Some("r1".to_owned()),
            kind: InstallEventKind::RolledBackLocally.into(),
            at_ms: Some(1_767_225_600_000),
            code: "wifi".to_owned(),
            ..InstallEvent::default()
        };
        let bare =
            InstallEvent { at_ms: None, code: String::new(), release: None, bundle: Some("b".to_owned()), ..event.clone() };
        let recorded = |position, event| RecordedEvent { position, taken_in_at_ms: 1_767_225_600_123, event: Some(event) };
        let page = ListEventsResponse { events: vec![recorded(7, event), recorded(8, bare)], next: 9, newest: 9 };
        let expected = concat!(
            r#"{"events":[{"position":7,"taken_in_at":"2026-01-01T00:00:00.123Z","event_id":"e\"1","product":"os","device":"d1","#,
            r#""release":"r1","kind":"rolled_back_locally","code":"wifi","at":"2026-01-01T00:00:00Z"},"#,
            r#"{"position":8,"taken_in_at":"2026-01-01T00:00:00.123Z","event_id":"e\"1","product":"os","device":"d1","bundle":"b","#,
            r#""kind":"rolled_back_locally"}],"next":9}"#
        );
        assert_eq!(to_json(&page), expected);
    }
}
