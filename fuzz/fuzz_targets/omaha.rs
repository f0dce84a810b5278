//! Fuzzes Omaha requests in XML and JSON. Handling must not panic, and a JSON response must have one entry per app.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_dialects::omaha::{AppResponse, CupQuery, Form};

fuzz_target!(|bytes: &[u8]| {
    let _query = std::str::from_utf8(bytes).ok().and_then(CupQuery::of);
    for form in [Form::Xml, Form::Json] {
        let Ok(request) = form.read(bytes) else { continue };
        request.apps.iter().for_each(|app| {
            let _check = (app.to_check("app").is_ok(), app.update_events());
        });
        let answers = vec![AppResponse::NoUpdate { retry_after_s: 7 }; request.apps.len()];
        let answer = form.write(&request, &answers);
        if form == Form::Json {
            let read: serde_json::Value = serde_json::from_str(&answer).expect("an answer is JSON");
            assert_eq!(read["response"]["app"].as_array().map(Vec::len), Some(request.apps.len()));
        }
    }
});
