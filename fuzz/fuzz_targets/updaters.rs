//! Fuzzes the import of other updaters' files. It must not panic, and every imported artifact must have a URL.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_manifest::Source;
use tidegate_manifest::updaters::{Updater, read};

fuzz_target!(|text: &str| {
    let source = [Source { name: "latest-linux.yml".to_owned(), text: text.to_owned() }];
    let nebraska = Updater::Nebraska { channels: vec!["stable".to_owned()] };
    for updater in [Updater::Electron, Updater::Tauri, Updater::Hawkbit, nebraska] {
        let Ok(found) = read(&updater, &source, Some("https://x.example/")) else { continue };
        assert!(found.versions.iter().flat_map(|version| &version.artifacts).all(|artifact| artifact.url.is_some()));
    }
});
