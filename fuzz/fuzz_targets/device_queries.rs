//! Any text as an address of Cincinnati, Tauri or electron-updater, or as the context of a flag: no panic, and what is accepted is a check
//! within its bounds.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_dialects::{cincinnati, electron, openfeature, segments, tauri};

fuzz_target!(|text: &str| {
    if let Ok(asked) = cincinnati::parse_request(text) {
        let _check = asked.to_check("app").is_ok();
        assert!(serde_json::from_str::<serde_json::Value>(&asked.response(None, None)).is_ok());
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
