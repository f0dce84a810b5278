//! Fuzzes the readers of OS images. They must not panic, and no name that they return may be empty.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(Some(image)) = tidegate_images::read("a.swu", std::io::Cursor::new(bytes)) {
        assert!(image.version.iter().chain(&image.boards).chain(&image.from).all(|name| !name.is_empty()));
    }
});
