//! Any text as an address of Cincinnati, Tauri or electron-updater, or as the context of a flag: no panic, and what is accepted is a check
//! within its bounds.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_dialects::{cincinnati, electron, openfeature, segments, tauri};

fuzz_target!(|text: &str| {
    if let Ok(asked) = cincinnati::ask(text) {
        let _check = asked.to_check("app").is_ok();
        assert!(serde_json::from_str::<serde_json::Value>(&asked.answer(None, None)).is_ok());
    }
    if let Some(parts) = segments(text)
        && let Ok(check) = tauri::ask(parts, None)
    {
        assert!((1..=128).contains(&check.product.len()));
    }
    if let Some(Some(Ok(check))) = segments(text).map(|parts| electron::ask(parts, None, None)) {
        assert!((1..=128).contains(&check.product.len()));
    }
    let _context = openfeature::subject(text.as_bytes()).is_ok();
});
