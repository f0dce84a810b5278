//! Round trips, corrupt deltas, and the frozen format.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::io::Cursor;
use std::path::Path;

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tidegate_delta::{Error, Format, apply, make};

const FORMATS: [Format; 2] = [Format::Aligned, Format::Copies];

fn noise(rng: &mut ChaCha8Rng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rng.fill_bytes(&mut bytes);
    bytes
}

fn delta(format: Format, old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    make(format, &mut Cursor::new(old), &mut Cursor::new(new), &mut out, &mut |_| {}).unwrap();
    out
}

fn applied(old: &[u8], delta: &[u8], bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut out = Vec::new();
    apply(&mut Cursor::new(old), &mut Cursor::new(delta), &mut out, bytes_max as u64).map(|()| out)
}

/// The same file with some bytes taken out, put in and overwritten.
fn changed(rng: &mut ChaCha8Rng, old: &[u8]) -> Vec<u8> {
    let mut new = old.to_vec();
    for _ in 0..rng.random_range(1..20) {
        let at = rng.random_range(0..=new.len());
        let end = (at + rng.random_range(0..500)).min(new.len());
        let length = rng.random_range(0..500);
        new.splice(at..end, noise(rng, length));
    }
    new
}

#[test]
fn deltas_round_trip_and_small_changes_stay_small() {
    for (seed, format) in (0..24).zip(FORMATS.into_iter().cycle()) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // One of each format has more than one segment.
        let length = if seed < 2 { 20_000_000 } else { rng.random_range(0..300_000) };
        let old = noise(&mut rng, length);
        let new = changed(&mut rng, &old);
        let delta = delta(format, &old, &new);
        assert!(applied(&old, &delta, new.len()).unwrap() == new, "seed {seed}");
        assert!(delta.len() < 25_000, "seed {seed}: {} bytes for a small change of {length}", delta.len());
        if !new.is_empty() {
            let refused = applied(&old, &delta, new.len() - 1).unwrap_err().to_string();
            assert_eq!(refused, "the delta's output exceeds the expected size", "seed {seed}");
        }
    }
}

#[test]
fn corrupt_deltas_never_exceed_the_size_limit() {
    for (seed, format) in (0..300).zip(FORMATS.into_iter().cycle()) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let old = noise(&mut rng, 5_000);
        let new = changed(&mut rng, &old);
        let mut delta = delta(format, &old, &new);
        let at = rng.random_range(0..delta.len());
        if rng.random_ratio(1, 2) {
            delta.truncate(at);
        } else {
            delta[at] ^= rng.random_range(1..=255_u8);
        }
        if let Ok(out) = applied(&old, &delta, new.len()) {
            assert!(out.len() <= new.len(), "seed {seed}");
        }
    }
    for (bytes, expected) in [
        (b"".as_slice(), "the delta is truncated"),
        (b"#!/bin/sh\necho", "not a delta file"),
        (b"TGDELTA\0\x03\0\0\0", "unsupported delta format version"),
        (b"TGDELTA\0\x01\0\0\0\xff\xff\xff\xff", "a delta frame is too large"),
        (b"TGDELTA\0\x01\0\0\0\x09\0", "the delta is truncated"),
    ] {
        assert_eq!(applied(b"old", bytes, 100).unwrap_err().to_string(), expected);
    }
}

#[test]
fn format_2_finds_content_that_has_moved_far() {
    const MIB: usize = 1024 * 1024;
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let old = noise(&mut rng, 20 * MIB);
    // Too many edits for a copy, so this part needs the dictionary.
    let mut edited = old[19 * MIB..].to_vec();
    edited.iter_mut().step_by(300).for_each(|byte| *byte ^= 1);
    let new = [&edited, &old[18 * MIB..19 * MIB], &vec![0; 9 * MIB], &old[..18 * MIB]].concat();
    let delta = delta(Format::Copies, &old, &new);
    assert!(applied(&old, &delta, new.len()).unwrap() == new, "seed 1");
    assert!(delta.len() < 30_000, "seed 1: {} bytes", delta.len());
}

#[test]
fn empty_and_repetitive_files_round_trip() {
    let files = [Vec::new(), vec![7], vec![0; 100_000], b"ab".repeat(70_000), (0..=255).flat_map(|byte| [byte; 700]).collect()];
    for (old, new) in files.iter().flat_map(|old| files.iter().map(move |new| (old, new))) {
        for format in FORMATS {
            assert!(
                applied(old, &delta(format, old, new), new.len()).unwrap() == *new,
                "{format:?}, {} to {}",
                old.len(),
                new.len()
            );
        }
    }
}

#[test]
fn agents_that_read_only_format_1_ignore_the_name_of_format_2() {
    let names = FORMATS.map(|format| format.name("app.tar", &"ab".repeat(32)));
    assert_eq!(names, ["app.tar.from-abababababab", "_2.app.tar.from-abababababab"]);
    assert_eq!(names.each_ref().map(|name| Format::of_name(name, "app.tar")), FORMATS.map(Some));
    assert_eq!(Format::of_name(&names[1], "docs.tar"), None);
}

/// Devices apply what older builds have made.
#[test]
fn the_frozen_samples_are_read() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let old = noise(&mut rng, 3_000);
    let first = [&old[..1_000], b"something new", &old[1_500..]].concat();
    // Copies that move both ways, a match that is too short for a copy, and a second block that repeats earlier literals.
    let second = [&old[1_500..], &old[1_100..1_400], &old[..1_000], &old.repeat(2_800), &old[1_100..1_400]].concat();
    for (format, new) in FORMATS.into_iter().zip([first, second]) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../tests/compat/delta/delta-v{}.bin", format as u32));
        if std::env::var_os("TIDEGATE_FREEZE").is_some() && !path.exists() {
            std::fs::write(&path, delta(format, &old, &new)).unwrap();
        }
        assert!(applied(&old, &std::fs::read(&path).unwrap(), new.len()).unwrap() == new, "{format:?}");
    }
}
