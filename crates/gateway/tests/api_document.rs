//! Tests the OpenAPI document against the route table and a running gateway.

use std::collections::BTreeSet;

use http::Method;
use serde_json::{Map, Value, json};
use tidegate_gateway::{Gateway, routes};

use crate::support::{Fake, TestResponse, gateway, send, send_with, with_all_protocols};

/// The document as it is served.
async fn document() -> Value {
    send(&gateway(&Fake::new()).for_status(), Method::GET, "/openapi.json", "").await.json()
}

/// The schema itself, where it is a reference.
fn resolved<'d>(document: &'d Value, schema: &'d Value) -> &'d Value {
    match schema["$ref"].as_str() {
        Some(reference) => document.pointer(reference.trim_start_matches('#')).unwrap_or_else(|| panic!("{reference}")),
        None => schema,
    }
}

fn types(schema: &Value) -> Vec<&str> {
    let named = &schema["type"];
    named.as_array().map_or_else(|| named.as_str().into_iter().collect(), |all| all.iter().filter_map(Value::as_str).collect())
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Validates a value against a schema. Undocumented fields are errors.
fn violations(document: &Value, schema: &Value, value: &Value, at: &str) -> Vec<String> {
    let schema = resolved(document, schema);
    let mut found = Vec::new();
    let types = types(schema);
    if !types.is_empty() && !types.contains(&type_of(value)) {
        return vec![format!("{at} is of type {}, not {types:?}", type_of(value))];
    }
    if schema["enum"].as_array().is_some_and(|all| !all.contains(value)) {
        found.push(format!("{at} = {value} is not listed"));
    }
    if let (Some(minimum), Some(number)) = (schema["minimum"].as_u64(), value.as_u64())
        && number < minimum
    {
        found.push(format!("{at} = {number} is below {minimum}"));
    }
    for (number, item) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(violations(document, &schema["items"], item, &format!("{at}[{number}]")));
    }
    let (Some(fields), Some(properties)) = (value.as_object(), schema["properties"].as_object()) else { return found };
    let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    found.extend(required.filter(|name| !fields.contains_key(*name)).map(|name| format!("{at}.{name} is missing")));
    for (name, field) in fields {
        match properties.get(name) {
            Some(schema) => found.extend(violations(document, schema, field, &format!("{at}.{name}"))),
            None => found.push(format!("{at}.{name} is not described")),
        }
    }
    found
}

/// Asserts that the response is documented for this operation.
fn assert_listed(document: &Value, path: &str, method: &str, response: &TestResponse) {
    let responses = &document["paths"][path][method]["responses"];
    let class = format!("{}XX", response.status.as_u16() / 100);
    let listed = [response.status.as_str(), &class, "default"].into_iter().find_map(|key| responses.get(key));
    let listed = resolved(document, listed.unwrap_or_else(|| panic!("{method} {path}: {} is not listed", response.status)));
    // Hyper removes any body from a response to HEAD.
    if response.body.is_empty() || method == "head" {
        return;
    }
    let media_type = response.header("content-type").split(';').next().unwrap();
    let content = &listed["content"][media_type];
    assert!(content.is_object(), "{method} {path}: {} as {media_type} is not listed", response.status);
    if media_type.ends_with("json") {
        let found = violations(document, &content["schema"], &response.json(), "answer");
        assert!(found.is_empty(), "{method} {path}: {} {found:?}", response.status);
    }
}

/// Strings of the maximum length that a schema allows, and one that is too long. The pattern gives the number of arbitrary
/// characters that always fit; this asserts that it has the expected form.
fn texts(schema: &Value) -> (Vec<String>, String) {
    let max = usize::try_from(schema["maxLength"].as_u64().unwrap()).unwrap();
    let pattern = schema["pattern"].as_str().unwrap();
    assert!(pattern.contains(&format!("{{0,{}}}", max / 4)), "{pattern}");
    (vec!["x".repeat(max), "\u{1f30a}".repeat(max / 4), "~".to_owned()], "x".repeat(max + 1))
}

/// Boundary values of a schema, and some invalid ones that even a lenient parser must reject.
fn samples(schema: &Value) -> (Vec<Value>, Vec<Value>) {
    let types = types(schema);
    let (mut good, mut bad) = (Vec::new(), vec![json!([[0]])]);
    if types.contains(&"null") {
        good.push(Value::Null)
    } else {
        bad.push(Value::Null)
    }
    let number = |name: &str| usize::try_from(schema[name].as_u64().unwrap()).unwrap();
    if let Some(all) = schema["enum"].as_array() {
        good.extend(all.iter().cloned());
        bad.push(json!("no such word"));
    } else if types.contains(&"string") {
        let (fitting, long) = texts(schema);
        good.extend(fitting.into_iter().map(Value::from));
        bad.push(json!(long));
    } else if types.contains(&"integer") {
        good.extend([schema["minimum"].clone(), schema["maximum"].clone()]);
        bad.extend([json!(-1), json!(1.5), json!(schema["maximum"].as_u64().unwrap() as f64 * 2.0)]);
    } else if types.contains(&"boolean") {
        good.extend([json!(true), json!(false)]);
    } else if types.contains(&"array") {
        let (fitting, long) = texts(&schema["items"]);
        let many = |count: usize| Value::from((0..count).map(|n| format!("t{n}")).collect::<Vec<_>>());
        good.extend([json!([]), json!(fitting), many(number("maxItems"))]);
        bad.extend([json!([long]), many(number("maxItems") + 1)]);
    } else {
        let ((names, long_name), (values, long)) = (texts(&schema["propertyNames"]), texts(&schema["additionalProperties"]));
        let pairs = names.iter().flat_map(|name| values.iter().map(move |value| (name.clone(), json!(value))));
        let many = |count: usize| Value::from((0..count).map(|n| (format!("a{n}"), json!(""))).collect::<Map<_, _>>());
        good.extend([json!({}), Value::from(pairs.collect::<Map<_, _>>()), many(number("maxProperties"))]);
        bad.extend([json!({long_name: ""}), json!({"a": long}), many(number("maxProperties") + 1)]);
    }
    (good, bad)
}

#[tokio::test]
async fn checks_are_accepted_exactly_within_the_documented_limits() {
    let document = document().await;
    let gateway = gateway(&Fake::new());
    let schema = &document["components"]["schemas"]["CheckRequest"];
    for (name, field) in schema["properties"].as_object().unwrap() {
        let (good, bad) = samples(field);
        for (value, is_good) in good.iter().map(|value| (value, true)).chain(bad.iter().map(|value| (value, false))) {
            let mut request = json!({"product": "os"});
            request[name] = value.clone();
            let response = send(&gateway, Method::POST, "/v1/check", request.to_string()).await;
            // Any product id may be unknown.
            let is_accepted = response.status != 400;
            assert_eq!(is_accepted, is_good, "{name} = {value}: {response:?}");
            assert_listed(&document, "/v1/check", "post", &response);
        }
    }
}

/// Encodes a value for a query string.
fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

#[tokio::test]
async fn a_query_that_fits_the_document_is_accepted() {
    let document = document().await;
    let gateway = gateway(&Fake::new());
    for parameter in document["paths"]["/v1/check"]["get"]["parameters"].as_array().unwrap() {
        let (name, schema) = (parameter["name"].as_str().unwrap(), &parameter["schema"]);
        if parameter["in"] != "query" {
            continue;
        }
        let values: Vec<String> = match types(schema)[0] {
            "integer" => vec![schema["minimum"].to_string(), schema["maximum"].to_string()],
            "boolean" => vec!["true".to_owned(), "false".to_owned()],
            "string" if schema["enum"].is_array() => {
                schema["enum"].as_array().unwrap().iter().map(|word| word.as_str().unwrap().to_owned()).collect()
            }
            "string" => texts(schema).0,
            _ if name == "attributes" => vec![format!("{}={}", "a".repeat(256), "b".repeat(256)), "\u{1f30a}=".to_owned()],
            _ => texts(&schema["items"]).0,
        };
        for value in values {
            let product = if name == "product" { "" } else { "product=os&" };
            let response = send(&gateway, Method::GET, &format!("/v1/check?{product}{name}={}", escaped(&value)), "").await;
            assert_ne!(response.status, 400, "{name} = {value}: {response:?}");
            assert_listed(&document, "/v1/check", "get", &response);
        }
    }
}

#[tokio::test]
async fn every_response_is_documented() {
    let document = document().await;
    let fake = Fake::new();
    let all = gateway(&fake);
    for has_snapshot in [true, false] {
        if !has_snapshot {
            fake.set(|script| script.snapshot = None);
        }
        for (path, item) in document["paths"].as_object().unwrap() {
            for method in item.as_object().unwrap().keys() {
                for gateway in [&*all, &*with_all_protocols(&fake)] {
                    for body in [None, Some("{}")] {
                        assert_listed(&document, path, method, &send_example(gateway, &document, path, method, body).await);
                    }
                }
            }
        }
    }
    let requests = [
        ("post", "", vec![], "x".repeat(131_073)),
        ("post", "", vec![("content-encoding", "br")], "{}".to_owned()),
        ("post", "", vec![], r#"{"product":"other"}"#.to_owned()),
        ("get", "product=os&nonce=", vec![], String::new()),
        ("get", "product=os&group=9", vec![], String::new()),
    ];
    fake.set(|script| script.snapshot = Some(crate::support::snapshot(9)));
    let mut seen = BTreeSet::new();
    for (method, query, headers, body) in requests {
        let verb = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
        let long = if query.ends_with("nonce=") { "x".repeat(9_000) } else { String::new() };
        let response = send_with(&all, verb, &format!("/v1/check?{query}{long}"), &headers, body).await;
        assert_listed(&document, "/v1/check", method, &response);
        seen.insert(response.status.as_u16());
    }
    assert_eq!(seen, BTreeSet::from([400, 404, 413, 414, 415]));
}

/// Sends the document's example of an operation, optionally with another body. An undocumented method gets the parameters of a
/// documented one.
async fn send_example(gateway: &Gateway, document: &Value, path: &str, method: &str, body: Option<&str>) -> TestResponse {
    let item = document["paths"][path].as_object().unwrap();
    let operation = item.get(method).or_else(|| item.values().next()).unwrap();
    let text = |example: &Value| example.as_str().map_or_else(|| example.to_string(), str::to_owned);
    let (mut target, mut headers) = (format!("{path}?"), Vec::new());
    for parameter in operation["parameters"].as_array().into_iter().flatten().map(|parameter| resolved(document, parameter)) {
        let (name, Some(example)) = (parameter["name"].as_str().unwrap(), parameter.get("example")) else { continue };
        match parameter["in"].as_str().unwrap() {
            "path" => target = target.replace(&format!("{{{name}}}"), &text(example)),
            "query" => target += &format!("{name}={}&", text(example)),
            _ => headers.push((name, example.as_str().unwrap())),
        }
    }
    assert!(!target.contains('{'), "{method} {target}: a path parameter is undocumented or has no example");
    let content = operation["requestBody"]["content"].as_object().and_then(|content| content.values().next());
    let example = content.map(|content| {
        assert_eq!(violations(document, &content["schema"], &content["example"], path), [""; 0]);
        text(&content["example"])
    });
    let body = body.map(str::to_owned).or(example).unwrap_or_default();
    let status = ["/", "/v1/status", "/metrics", "/openapi.json"].contains(&path).then(|| gateway.for_status());
    send_with(status.as_ref().unwrap_or(gateway), method.to_uppercase().parse().unwrap(), &target, &headers, body).await
}

/// The path and lowercase method of every documented operation.
fn operations(document: &Value) -> BTreeSet<(&str, String)> {
    let paths = document["paths"].as_object().unwrap().iter();
    paths.flat_map(|(path, item)| item.as_object().unwrap().keys().map(|method| (path.as_str(), method.clone()))).collect()
}

#[tokio::test]
async fn the_document_and_the_route_table_list_the_same_operations() {
    let document = document().await;
    let documented = operations(&document);
    let routed: BTreeSet<_> = routes::endpoints()
        .flat_map(|endpoint| endpoint.allow.split(", ").map(|method| (endpoint.path, method.to_lowercase())))
        .collect();
    assert_eq!(&routed - &documented, BTreeSet::new(), "missing from assets/openapi.json");
    assert_eq!(&documented - &routed, BTreeSet::new(), "documented, but not in the route table");
}

#[tokio::test]
async fn every_route_accepts_exactly_its_documented_methods() {
    let (document, gateway) = (document().await, with_all_protocols(&Fake::new()));
    for endpoint in routes::endpoints() {
        let path = endpoint.path;
        for method in ["get", "head", "post", "put", "patch", "delete", "options"] {
            let response = send_example(&gateway, &document, path, method, None).await;
            assert_eq!(response.status == 405, document["paths"][path][method].is_null(), "{method} {path}: {response:?}");
            if response.status == 405 {
                assert_eq!(response.header("allow"), endpoint.allow, "{method} {path}");
            }
        }
    }
}

#[tokio::test]
async fn the_examples_succeed_with_the_documented_responses() {
    const DDI: &str = "/{product}/controller/v1/{device}";
    let document = document().await;
    for (path, method) in operations(&document) {
        let gateway = with_all_protocols(&Fake::new());
        // The second poll creates action 1.
        for _ in 0..2 {
            send_example(&gateway, &document, DDI, "get", None).await;
        }
        if path.ends_with("installedBase/{action}") {
            send_example(&gateway, &document, &format!("{DDI}/deploymentBase/{{action}}/feedback"), "post", None).await;
        }
        let response = send_example(&gateway, &document, path, &method, None).await;
        assert_listed(&document, path, &method, &response);
        // The test catalog has no hosted file, consent hold, enrolment token, TUF repository or Mender session.
        let is_absent = ["/payloads/", "confirmationBase/{action}", "/enrol/", "/tuf/", "/api/devices/"]
            .iter()
            .any(|part| path.contains(part));
        assert_eq!(response.status.as_u16() >= 400, is_absent, "{method} {path}: {response:?}");
    }
}

#[tokio::test]
async fn every_error_code_is_documented_and_has_a_page() {
    let document = document().await;
    let rows = include_str!("../src/problem.rs").lines().filter(|line| line.contains(", Code::"));
    let codes: BTreeSet<_> = rows.filter_map(|row| row.split('"').nth(1)).collect();
    let documented = document["components"]["schemas"]["Problem"]["properties"]["code"]["enum"].as_array().unwrap();
    assert_eq!(codes, documented.iter().filter_map(Value::as_str).collect());
    for code in codes {
        let page = format!("{}/../../docs/reference/errors/{code}.md", env!("CARGO_MANIFEST_DIR"));
        assert!(std::fs::exists(&page).unwrap(), "{page}");
    }
}
