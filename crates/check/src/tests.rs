//! Request parsing, including malformed input, and response encoding.

use expect_test::{Expect, expect};
use proptest::prelude::*;
use serde_json::{Value, json};
use tidegate_eligibility::Reason;
use tidegate_model::{Artifact, Timestamp};

use super::*;

fn refusal(request: Result<CheckRequest, BadRequest>) -> String {
    match request {
        Ok(request) => format!("no refusal: {request:?}"),
        Err(bad) => format!("{}: {bad}", bad.code()),
    }
}

fn check_refusals(bodies: &[&str], expected: &Expect) {
    let lines: Vec<_> = bodies.iter().map(|body| refusal(request_from_json(body.as_bytes()))).collect();
    expected.assert_eq(&lines.join("\n"));
}

#[test]
fn a_whole_request_in_both_forms() {
    let body = json!({
        "product": "phone-os", "device": "dev-0001", "release": "r0", "bundle": "b0", "version": "1.0.0",
        "attributes": {"region": "eu", "model": "akita", "framework.sdk": "15"}, "tags": ["canary", "a", "canary"],
        "mode": "interactive", "group": 6, "security_epoch": 3, "min_config_version": 18_446_744_073_709_551_615_u64,
        "pending": "r5", "nonce": "q1", "explain": true, "unknown": {"deep": [1, {"x": null}]}
    });
    let from_json = request_from_json(body.to_string().as_bytes()).expect("a good request");
    let query = "product=phone-os&device=dev-0001&release=r0&bundle=b0&version=1.0.0&attributes.region=eu&attributes=model=akita\
        &attributes.framework.sdk=15&tags=canary&tags=a&tags=canary&mode=interactive&group=6&security_epoch=3\
        &min_config_version=18446744073709551615&pending=r5&nonce=q1&explain=true&unknown=%20";
    assert_eq!(request_from_query(query).expect("a good query"), from_json);
    assert_eq!(from_json.attribute("model"), Some("akita"));
    assert_eq!(from_json.attribute("mode"), None);
    assert!(from_json.tags.contains(&"a".to_owned()) && !from_json.tags.contains(&"b".to_owned()));
    assert_eq!(from_json.tags, ["a", "canary"]);
}

#[test]
fn null_and_empty_are_left_out() {
    let minimal = CheckRequest { product: "os".to_owned(), ..CheckRequest::default() };
    let body =
        br#"{"product":"os","device":"","release":null,"attributes":null,"tags":null,"mode":null,"group":null,"explain":null}"#;
    assert_eq!(request_from_json(body).as_ref(), Ok(&minimal));
    assert_eq!(request_from_query("product=os&device=&group=&mode=").as_ref(), Ok(&minimal));
    let key = request_from_query("product=os&device=ger%C3%A4t-%C3%BC+1").expect("a good query");
    assert_eq!(key.device.as_deref(), Some("gerät-ü 1"));
}

#[test]
fn wrong_types_name_their_field() {
    check_refusals(
        &[
            r#"{}"#,
            r#"{"product":true}"#,
            r#"{"product":5}"#,
            r#"{"product":"os","device":["a"]}"#,
            r#"{"product":"os","version":1.10}"#,
            r#"{"product":"os","attributes":{"a":1.5}}"#,
            r#"{"product":"os","attributes":{"a":null}}"#,
            r#"{"product":"os","attributes":{"a":["b"]}}"#,
            r#"{"product":"os","attributes":[]}"#,
            r#"{"product":"os","attributes":{"a":"1","a":"2"}}"#,
            r#"{"product":"os","attributes":{"Model":"1","model":"2"}}"#,
            r#"{"product":"os","tags":"canary"}"#,
            r#"{"product":"os","tags":[null]}"#,
            r#"{"product":"os","mode":"foreground"}"#,
            r#"{"product":"os","group":7}"#,
            r#"{"product":"os","group":-1}"#,
            r#"{"product":"os","security_epoch":1.5}"#,
            r#"{"product":"os","security_epoch":"three"}"#,
            r#"{"product":"os","security_epoch":18446744073709551616}"#,
            r#"{"product":"os","explain":"yes"}"#,
            r#"{"product":"os","device":"a","device":"b"}"#,
            r#"{"product":"os","security_epoch":1,"securityEpoch":2}"#,
            r#"{"product":"os","device":"a\u0000"}"#,
            r#"{"product":"os","device":"\ud800"}"#,
        ],
        &expect![[r#"
            INVALID_REQUEST: product: must be given
            INVALID_REQUEST: product: is true or false but must be text: write it in quotes
            INVALID_REQUEST: product: is a number but must be text: write it in quotes
            INVALID_REQUEST: device: must be text
            INVALID_REQUEST: version: is a number but must be text: write it in quotes
            INVALID_REQUEST: attributes.a: is a number but must be text: write it in quotes
            INVALID_REQUEST: attributes.a: must be text
            INVALID_REQUEST: attributes.a: must be text
            INVALID_REQUEST: attributes: must be a map of text to text
            INVALID_REQUEST: attributes: must not contain duplicates: "a"
            INVALID_REQUEST: attributes: must not contain duplicates: "Model" and "model" are the same
            INVALID_REQUEST: tags: must be a list of text
            INVALID_REQUEST: tags: must be a list of text
            INVALID_REQUEST: mode: must be background or interactive
            INVALID_REQUEST: group: must be 0 to 6
            INVALID_REQUEST: group: must be 0 to 6
            INVALID_REQUEST: security_epoch: must be a whole number from 0 to 2^64 - 1
            INVALID_REQUEST: security_epoch: must be a whole number from 0 to 2^64 - 1
            INVALID_REQUEST: security_epoch: must be a whole number from 0 to 2^64 - 1
            INVALID_REQUEST: explain: must be true or false
            INVALID_REQUEST: device: must not appear twice
            INVALID_REQUEST: security_epoch: must not appear twice: "security_epoch" and "securityEpoch" are the same field
            INVALID_REQUEST: device: must have no control characters
            INVALID_REQUEST: body is not a JSON object: unexpected end of hex escape at line 1 column 33"#]],
    );
}

/// The same request in several spellings.
#[test]
fn unambiguous_variants_are_accepted() {
    let clean = br#"{"product":"os","device":" d1 ","release":"r0","version":"7","attributes":{"model":"wrack","sdk":"34"},
        "tags":["museum"],"mode":"interactive","group":3,"security_epoch":3,"min_config_version":9,"explain":true}"#;
    let clean = request_from_json(clean).expect("a good request");
    let bodies = [
        r#"{"Product":"os","Device":" d1 ","Release":"r0","Version":"7","Attributes":{"Model":"wrack","sdk":"34"},"Tags":["museum"],
            "Mode":"Interactive","Group":"3","SecurityEpoch":3.0,"minConfigVersion":"9","Explain":"True"}"#,
        r#"{"product":" os\n","device":" d1 ","release":"r0\n","version":" 7","attributes":{" model ":"wrack\n","sdk":"34\u0000"},
            "tags":["museum "],"mode":"MODE_INTERACTIVE","group":3,"security-epoch":"3","MIN_CONFIG_VERSION":9,"explain":true,"secure":1}"#,
        r#"{"product":"os","device":" d1 ","release":"r0","version":"7","attr.model":"wrack","attributes.sdk":"34","tags":["museum"],
            "mode":"interactive","group":3,"security epoch":3,"min_config_version":9,"explain":true,"attr":5,"tag":5}"#,
    ];
    for body in bodies {
        assert_eq!(request_from_json(body.as_bytes()).as_ref(), Ok(&clean), "{body}");
    }
    let queries = [
        "Product=os&device=+d1+&release=r0&version=7&attr.model=wrack&attr=sdk=34&tag=museum&mode=interactive&group=3\
            &securityEpoch=3&minConfigVersion=9&explain=True",
        "product=os%0A&device=%20d1%20&release=r0&version=7&attributes[model]=wrack%0A&attributes%5BSDK%5D=&Attributes.sdk=34\
            &tags[]=museum&mode=interactive&group=+3&security_epoch=3&min_config_version=9&explain=true",
    ];
    assert_eq!(request_from_query(queries[0]).as_ref(), Ok(&clean));
    let mut with_sdk = clean;
    with_sdk.attributes.insert(0, ("SDK".to_owned(), String::new()));
    assert_eq!(
        request_from_query(queries[1]).as_ref(),
        Ok(&with_sdk),
        "an attribute that only its product knows has its own case"
    );
}

#[test]
fn one_text_may_list_several_tags() {
    let listed = ["museum", "museum,old", "old"];
    for query in ["product=os&tags=museum,old", "product=os&tags=museum%2Cold&tags=old", "product=os&tags[0]=museum,old"] {
        assert_eq!(request_from_query(query).expect("a good query").tags, listed, "{query}");
    }
    for tags in [json!(["museum,old"]), json!(["museum,old", "museum"])] {
        let body = json!({"product": "os", "tags": tags}).to_string();
        assert_eq!(request_from_json(body.as_bytes()).expect("a good request").tags, listed, "{body}");
    }
}

#[test]
fn malformed_bodies_are_refused() {
    check_refusals(
        &["", "null", "5", "[]", "\"x\"", "{", r#"{"product":"os"} x"#, r#"{"product":NaN}"#, r#"{"product":"os","x":NaN}"#],
        &expect![[r#"
            INVALID_REQUEST: body is not a JSON object: EOF while parsing a value at line 1 column 0
            INVALID_REQUEST: body is not a JSON object: invalid type: null, expected an object at line 1 column 4
            INVALID_REQUEST: body is not a JSON object: invalid type: integer `5`, expected an object at line 1 column 1
            INVALID_REQUEST: body is not a JSON object: invalid type: sequence, expected an object at line 1 column 0
            INVALID_REQUEST: body is not a JSON object: invalid type: string "x", expected an object at line 1 column 3
            INVALID_REQUEST: body is not a JSON object: EOF while parsing an object at line 1 column 1
            INVALID_REQUEST: body is not a JSON object: trailing characters at line 1 column 18
            INVALID_REQUEST: body is not a JSON object: expected value at line 1 column 12
            INVALID_REQUEST: body is not a JSON object: expected value at line 1 column 21"#]],
    );
    let deep = format!("{{\"product\":\"os\",\"x\":{}1{}}}", "[".repeat(20_000), "]".repeat(20_000));
    let long = format!("{{\"product\":\"os\",\"version\":\"{}\"}}", "x".repeat(60_000));
    let text = format!("{{\"product\":\"os\",\"device\":\"{}\"}}", "x".repeat(65_536));
    let large = format!("{{\"product\":\"os\",\"x\":\"{}\"}}", "x".repeat(131_072));
    let many = format!("{{\"product\":\"os\",\"tags\":[{}\"t\"]}}", "\"t\",".repeat(256));
    let attributes: serde_json::Map<String, Value> = (0..65).map(|i| (format!("a{i}"), json!("x"))).collect();
    let attributes = json!({"product": "os", "attributes": attributes}).to_string();
    check_refusals(
        &[&deep, &long, &text, &large, &many, &attributes],
        &expect![[r#"
            INVALID_REQUEST: body is not a JSON object: recursion limit exceeded at line 1 column 147
            INVALID_REQUEST: version: must be at most 128 bytes
            INVALID_REQUEST: device: must be at most 256 bytes
            BODY_TOO_LARGE: request of 131095 bytes must have at most 131072
            INVALID_REQUEST: tags: must be at most 256
            INVALID_REQUEST: attributes: must be at most 64"#]],
    );
    let hidden_utf8 = refusal(request_from_json(b"{\"product\":\"os\",\"x\":[{\"y\":\"\xff\"}]}"));
    expect!["INVALID_REQUEST: body is not a JSON object: invalid unicode code point at line 1 column 28"].assert_eq(&hidden_utf8);
    let invalid_utf8 = refusal(request_from_json(b"{\"product\":\"\xff\xfe\"}"));
    expect!["INVALID_REQUEST: body is not a JSON object: invalid unicode code point at line 1 column 13"]
        .assert_eq(&invalid_utf8);
}

#[test]
fn bad_queries_are_refused() {
    let queries = [
        "",
        "device=d",
        "product=os&group=seven",
        "product=os&product=os",
        "product=%zz",
        "product=%ff",
        "product=os&tags=",
        "product=os&attributes=region",
        "product=os&security_epoch=%2B1",
        "product=os&explain=1",
        "product=os&attr.battery=10%",
        "product=os&securityEpoch=1&security_epoch=1",
    ];
    let lines: Vec<_> = queries.iter().map(|query| refusal(request_from_query(query))).collect();
    expect![[r#"
        INVALID_REQUEST: product: must be given
        INVALID_REQUEST: product: must be given
        INVALID_REQUEST: group: must be 0 to 6
        INVALID_REQUEST: product: must not appear twice
        INVALID_REQUEST: product: has a % without two hexadecimal digits: write the sign itself as %25
        INVALID_REQUEST: product: is not UTF-8 after percent-decoding
        no refusal: CheckRequest { product: "os", device: None, release: None, bundle: None, version: None, attributes: [], tags: [], mode: Background, group: None, security_epoch: None, min_config_version: None, pending: None, nonce: None, explain: false }
        INVALID_REQUEST: attributes: must be a map of text to text
        INVALID_REQUEST: security_epoch: must be a whole number from 0 to 2^64 - 1
        INVALID_REQUEST: explain: must be true or false
        INVALID_REQUEST: attr.battery: has a % without two hexadecimal digits: write the sign itself as %25
        INVALID_REQUEST: security_epoch: must not appear twice: "securityEpoch" and "security_epoch" are the same field"#]].assert_eq(&lines.join("\n"));
}

fn offer(artifacts: &[Artifact], trace: Vec<TraceLine>) -> CheckResponse<'_> {
    CheckResponse {
        notes: "",
        deadline: None,
        no_rollback: false,
        download: None,
        eligible: true,
        reason: Reason::OfferLatest,
        target_release: Some("r5"),
        target_bundle: Some("b5"),
        version: Some("2.0.0"),
        artifacts,
        urgency: Some("normal"),
        install_mode: Some("auto"),
        source: Some("release"),
        config_version: 123,
        epoch: 1,
        staleness_ms: Some(12),
        node: "2",
        retry_after_s: 300,
        next_eligible_at: None,
        expires_at: Some(Timestamp::from_secs(1_767_225_900)),
        nonce: Some("q\"1\n\u{1}ü"),
        hypothetical: false,
        trace,
    }
}

#[test]
fn answers_are_json_with_all_fields() {
    let artifacts = [Artifact {
        name: "image".to_owned(),
        size: 1_048_576,
        sha256: "00".repeat(32),
        base_sha256: None,
        url: Some("https://x/y".to_owned()),
        digests: Default::default(),
        signature: None,
        platform: None,
    }];
    let trace = vec![TraceLine {
        step: "candidate",
        subject: "r6".to_owned(),
        release: Some("r6".to_owned()),
        code: "NOT_IN_PHASE",
        detail: "candidate r6: NOT_IN_PHASE".to_owned(),
    }];
    let answer = offer(&artifacts, trace);
    let json: Value = serde_json::from_str(&answer.to_json()).expect("an answer is JSON");
    expect![[r#"
        {
          "eligible": true,
          "reason": "OFFER_LATEST",
          "target_release": "r5",
          "target_bundle": "b5",
          "version": "2.0.0",
          "artifacts": [
            {
              "name": "image",
              "size": 1048576,
              "sha256": "0000000000000000000000000000000000000000000000000000000000000000",
              "url": "https://x/y"
            }
          ],
          "urgency": "normal",
          "install_mode": "auto",
          "source": "release",
          "config_version": 123,
          "next_eligible_at": null,
          "expires_at": "2026-01-01T00:05:00Z",
          "staleness_ms": 12,
          "node": "2",
          "retry_after_s": 300,
          "nonce": "q\"1\n\u0001ü",
          "trace": [
            {
              "step": "candidate",
              "release": "r6",
              "code": "NOT_IN_PHASE",
              "detail": "candidate r6: NOT_IN_PHASE"
            }
          ]
        }
    "#]]
    .assert_eq(&format!("{json:#}\n"));
    assert_eq!(json["nonce"], "q\"1\n\u{1}ü");
    let hypothetical: Value =
        serde_json::from_str(&CheckResponse { hypothetical: true, ..answer.clone() }.to_json()).expect("an answer is JSON");
    assert_eq!(hypothetical["hypothetical"], true);
    let mut decision = String::new();
    answer.write_decision(&mut decision);
    let mut elsewhere = String::new();
    CheckResponse { node: "3", staleness_ms: None, retry_after_s: 311, nonce: None, ..answer }.write_decision(&mut elsewhere);
    assert_eq!(decision, elsewhere, "the decision's bytes do not depend on who answers when");
}

#[test]
fn a_problem_document_omits_what_it_does_not_have() {
    let fields = [ProblemField { field: "group", rule: "must be 0 to 6" }];
    let problem = Problem {
        status: 400,
        code: "INVALID_REQUEST",
        title: "invalid request",
        detail: "group: must be 0 to 6",
        fields: &fields,
    };
    expect![[r#"{"type":"about:blank","title":"invalid request","status":400,"code":"INVALID_REQUEST","detail":"group: must be 0 to 6","errors":[{"field":"group","rule":"must be 0 to 6"}]}"#]].assert_eq(&problem.to_json());
    expect![[r#"{"type":"about:blank","title":"invalid request","status":400,"code":"INVALID_REQUEST"}"#]]
        .assert_eq(&Problem { detail: "", fields: &[], ..problem }.to_json());
}

#[test]
fn an_oversized_request_is_rejected() {
    let large = request_from_json(&[b' '; 140_000]).expect_err("too large");
    assert_eq!(
        (large.code(), large.to_string().as_str()),
        ("BODY_TOO_LARGE", "request of 140000 bytes must have at most 131072")
    );
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic_the_parser(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _ = request_from_json(&bytes);
        if let Ok(text) = std::str::from_utf8(&bytes) {
            let _ = request_from_query(text);
        }
    }

    #[test]
    fn no_pieces_make_the_reader_panic(pieces in proptest::collection::vec(prop::sample::select(PIECES), 0..40)) {
        let text = pieces.concat();
        let _ = (request_from_json(text.as_bytes()), request_from_query(&text));
    }

    /// An accepted request is within all limits, and round-trips through a query.
    #[test]
    fn accepted_requests_are_within_bounds(device in "\\PC{0,300}", version in "\\PC{0,140}", tags in proptest::collection::vec("\\PC{0,4}", 0..4)) {
        let body = json!({"product": "os", "device": device, "version": version, "tags": tags}).to_string();
        match request_from_json(body.as_bytes()) {
            Ok(request) => {
                prop_assert!(request.device.is_none_or(|key| (1..=256).contains(&key.len())));
                prop_assert!(request.version.is_none_or(|version| version.len() <= 128));
                prop_assert!(request.tags.iter().all(|tag| !tag.is_empty()));
            }
            Err(bad) => prop_assert_eq!(bad.code(), "INVALID_REQUEST"),
        }
    }
}

const PIECES: &[&str] = &[
    "{",
    "}",
    "[",
    "]",
    ":",
    ",",
    "\"product\"",
    "\"os\"",
    "\"attributes\"",
    "\"tags\"",
    "\"mode\"",
    "null",
    "1",
    "-1",
    "1e999",
    "NaN",
    "true",
    "\"\\ud800\"",
    "\"\\u0000\"",
    "product=os",
    "&",
    "attributes.",
    "=",
    "%",
    "%41",
    "+",
    " ",
    "\u{0}",
];

#[test]
fn bad_metrics_are_ignored_and_never_refuse_a_check() {
    let metrics = |json: &str| {
        let request =
            crate::request_from_json(format!(r#"{{"product": "os", "metrics": {json}}}"#).as_bytes()).expect("it is accepted");
        let attributes = request.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        Vec::from_iter(tidegate_model::metrics::read(attributes).map(|(name, value)| format!("{name} {value}")))
    };
    assert_eq!(
        metrics(r#"{"a": -1.5, "b": "NaN", "c": 1e13, "d": " 2e3", "e f": 1, "": 1, "g": [1]}"#),
        ["a -1500000", "d 2000000000"]
    );
    assert!(["null", "[1]", "\"a\""].into_iter().all(|json| metrics(json).is_empty()));
    let many = Vec::from_iter((0..100).map(|number| format!("\"m{number}\": 1")));
    assert_eq!(metrics(&format!("{{{}}}", many.join(","))).len(), 8);
}
