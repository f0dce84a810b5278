//! Install events, over JSON and gRPC alike.

use http::Method;
use serde_json::json;
use tidegate_gateway::{EventLogError, IngestCounts};

use crate::support::{Fake, gateway, send, send_with};

fn batch(count: usize) -> String {
    let event = |number| json!({"event_id": format!("e{number}"), "product": "os", "device": "d1", "release": "os-r1", "kind": "succeeded"});
    json!({"events": (0..count).map(event).collect::<Vec<_>>()}).to_string()
}

#[tokio::test]
async fn events_are_answered_with_202_and_counted() {
    let fake = Fake::new();
    fake.set(|script| script.events = Ok(IngestCounts { accepted: 2, duplicates: 1, queued: 0, discarded: 0 }));
    let gateway = gateway(&fake);
    let response = send(&gateway, Method::POST, "/v1/events", batch(3)).await;
    assert_eq!((response.status.as_u16(), response.json()), (202, json!({"accepted": 2, "duplicates": 1})));
    assert_eq!(response.header("cache-control"), "no-store");
    let metrics = send(&gateway.for_status(), Method::GET, "/metrics", "").await;
    let metrics = String::from_utf8(metrics.body.to_vec()).unwrap();
    for line in
        [r#"tidegate_gateway_events_total{outcome="accepted"} 2"#, r#"tidegate_gateway_events_total{outcome="duplicate"} 1"#]
    {
        assert!(metrics.contains(line), "{line} is not in\n{metrics}");
    }
}

#[tokio::test]
async fn transient_errors_have_retry_after() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    for (refused, status, code) in [(EventLogError::Busy, 429, "BUSY"), (EventLogError::Unavailable, 503, "NO_LEADER")] {
        fake.set(|script| script.events = Err(refused));
        let response = send(&gateway, Method::POST, "/v1/events", batch(1)).await;
        assert_eq!((response.status.as_u16(), response.code().as_str()), (status, code));
        assert!((1..=9).contains(&response.header("retry-after").parse::<u64>().unwrap()), "{response:?}");
    }
}

#[tokio::test]
async fn invalid_events_are_refused_by_field() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let named = send(&gateway, Method::POST, "/v1/events", r#"{"events":[{"kind":"lost"}]}"#).await;
    assert_eq!((named.status.as_u16(), named.json()["errors"][0]["field"].as_str()), (400, Some("events[0].kind")));
    fake.set(|script| script.events = Err(EventLogError::Unsupported));
    assert_eq!(send(&gateway, Method::POST, "/v1/events", batch(1)).await.status, 404);
    assert_eq!(send(&gateway, Method::GET, "/v1/events", "").await.status, 405);
    let long = format!("{{\"events\":[]}}{}", " ".repeat(1024 * 1024));
    assert_eq!(send(&gateway, Method::POST, "/v1/events", long).await.status, 413);
    let coded = send_with(&gateway, Method::POST, "/v1/events", &[("content-encoding", "br")], batch(1)).await;
    assert_eq!(coded.status, 415);
}
