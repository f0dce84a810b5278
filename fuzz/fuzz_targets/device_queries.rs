//! Fuzzes Cincinnati, Tauri and electron-updater URLs, and OpenFeature contexts. Parsing must not panic, and accepted product
//! names must be within the limits.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_dialects::{cincinnati, electron, openfeature, segments, tauri};

fuzz_target!(|text: &str| {
    if let Ok(request) = cincinnati::parse_request(text) {
        let _check = request.to_check("app").is_ok();
        assert!(serde_json::from_str::<serde_json::Value>(&request.response(None, None)).is_ok());
    }
    if let Some(parts) = segments(text)
        && let Ok(check) = tauri::parse_request(parts, None)
    {
        assert!((1..=128).contains(&check.product.len()));
    }
    if let Some(Some(Ok(check))) = segments(text).map(|parts| electron::parse_request(parts, None, None)) {
        assert!((1..=128).contains(&check.product.len()));
    }
    let _context = openfeature::parse_context(text.as_bytes()).is_ok();
});
