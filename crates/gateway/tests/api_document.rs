//! Tests the OpenAPI document against the route table and a running gateway.

use std::collections::BTreeSet;

use http::Method;
use serde_json::{Map, Value, json};

use crate::support::{Answer, Fake, gateway, send, send_with};

/// The document as it is served.
async fn document() -> Value {
    send(&gateway(&Fake::new()), Method::GET, "/openapi.json", "").await.json()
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
fn misfits(document: &Value, schema: &Value, value: &Value, at: &str) -> Vec<String> {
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
        found.extend(misfits(document, &schema["items"], item, &format!("{at}[{number}]")));
    }
    let (Some(fields), Some(properties)) = (value.as_object(), schema["properties"].as_object()) else { return found };
    let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    found.extend(required.filter(|name| !fields.contains_key(*name)).map(|name| format!("{at}.{name} is missing")));
    for (name, field) in fields {
        match properties.get(name) {
            Some(schema) => found.extend(misfits(document, schema, field, &format!("{at}.{name}"))),
            None => found.push(format!("{at}.{name} is not described")),
        }
    }
    found
}

/// Asserts that the response is documented for this operation.
fn assert_listed(document: &Value, path: &str, method: &str, answer: &Answer) {
    let listed = &document["paths"][path][method]["responses"][answer.status.as_str()];
    assert!(listed.is_object(), "{method} {path}: {} is not listed", answer.status);
    if answer.body.is_empty() {
        return;
    }
    let media_type = answer.header("content-type").split(';').next().unwrap();
    let content = &listed["content"][media_type];
    assert!(content.is_object(), "{method} {path}: {} as {media_type} is not listed", answer.status);
    if media_type.ends_with("json") {
        let found = misfits(document, &content["schema"], &answer.json(), "answer");
        assert!(found.is_empty(), "{method} {path}: {} {found:?}", answer.status);
    }
}

/// Texts of the greatest length that a schema allows, and one that is too long. The pattern says how many characters surely fit,
/// whatever they are; this checks that it says so in the one form that is used.
fn texts(schema: &Value) -> (Vec<String>, String) {
    let max = usize::try_from(schema["maxLength"].as_u64().unwrap()).unwrap();
    let pattern = schema["pattern"].as_str().unwrap();
    assert!(pattern.contains(&format!("{{0,{}}}", max / 4)), "{pattern}");
    (vec!["x".repeat(max), "\u{1f30a}".repeat(max / 4), "~".to_owned()], "x".repeat(max + 1))
}

/// Values at the edges of what a schema allows, and some beyond, which no leniency can mean to take.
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
async fn a_check_that_fits_the_document_is_taken_and_one_beyond_its_bounds_refused() {
    let document = document().await;
    let gateway = gateway(&Fake::new());
    let schema = &document["components"]["schemas"]["CheckRequest"];
    for (name, field) in schema["properties"].as_object().unwrap() {
        let (good, bad) = samples(field);
        for (value, is_good) in good.iter().map(|value| (value, true)).chain(bad.iter().map(|value| (value, false))) {
            let mut request = json!({"product": "os"});
            request[name] = value.clone();
            let answer = send(&gateway, Method::POST, "/v1/check", request.to_string()).await;
            // A product may be unknown, whatever it is called.
            let is_taken = answer.status != 400;
            assert_eq!(is_taken, is_good, "{name} = {value}: {answer:?}");
            assert_listed(&document, "/v1/check", "post", &answer);
        }
    }
}

/// A value as a query writes it.
fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

#[tokio::test]
async fn so_is_a_query() {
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
            let answer = send(&gateway, Method::GET, &format!("/v1/check?{product}{name}={}", escaped(&value)), "").await;
            assert_ne!(answer.status, 400, "{name} = {value}: {answer:?}");
            assert_listed(&document, "/v1/check", "get", &answer);
        }
    }
}

#[tokio::test]
async fn every_answer_is_one_that_the_document_lists() {
    let document = document().await;
    let fake = Fake::new();
    let all = gateway(&fake);
    let (devices, _) = crate::support::unshared(&fake, Default::default()).split();
    for is_there in [true, false] {
        if !is_there {
            fake.set(|script| script.snapshot = None);
        }
        for (path, item) in document["paths"].as_object().unwrap() {
            for method in item.as_object().unwrap().keys() {
                for gateway in [&*all, &devices] {
                    let verb = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
                    let (target, body) = match path.as_str() {
                        "/v1/check" => (format!("{path}?product=os"), r#"{"product":"os"}"#),
                        "/v1/events" => (path.clone(), r#"{"events":[{"kind":"failed"}]}"#),
                        _ => (path.clone(), ""),
                    };
                    assert_listed(&document, path, method, &send(gateway, verb, &target, body).await);
                }
            }
        }
    }
    let asked = [
        ("post", "", vec![], "x".repeat(131_073)),
        ("post", "", vec![("content-encoding", "br")], "{}".to_owned()),
        ("post", "", vec![], r#"{"product":"other"}"#.to_owned()),
        ("get", "product=os&nonce=", vec![], String::new()),
        ("get", "product=os&group=9", vec![], String::new()),
    ];
    fake.set(|script| script.snapshot = Some(crate::support::snapshot(9)));
    let mut seen = BTreeSet::new();
    for (method, query, headers, body) in asked {
        let verb = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
        let long = if query.ends_with("nonce=") { "x".repeat(9_000) } else { String::new() };
        let answer = send_with(&all, verb, &format!("/v1/check?{query}{long}"), &headers, body).await;
        assert_listed(&document, "/v1/check", method, &answer);
        seen.insert(answer.status.as_u16());
    }
    assert_eq!(seen, BTreeSet::from([400, 404, 413, 414, 415]));
}
