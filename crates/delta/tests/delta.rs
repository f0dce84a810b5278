//! Round trips, corrupt deltas, and the frozen format.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::io::Cursor;
use std::path::Path;

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tidegate_delta::{Error, apply, make};

fn noise(rng: &mut ChaCha8Rng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rng.fill_bytes(&mut bytes);
    bytes
}

fn delta(old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    make(&mut Cursor::new(old), &mut Cursor::new(new), &mut out, |_| {}).unwrap();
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
    for seed in 0..12 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // One has more than one segment.
        let length = if seed == 0 { 20_000_000 } else { rng.random_range(0..300_000) };
        let old = noise(&mut rng, length);
        let new = changed(&mut rng, &old);
        let delta = delta(&old, &new);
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
    for seed in 0..300 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let old = noise(&mut rng, 5_000);
        let new = changed(&mut rng, &old);
        let mut delta = delta(&old, &new);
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
        (b"TGDELTA\0\x02\0\0\0", "unsupported delta format version"),
        (b"TGDELTA\0\x01\0\0\0\xff\xff\xff\xff", "a delta frame is too large"),
        (b"TGDELTA\0\x01\0\0\0\x09\0", "the delta is truncated"),
    ] {
        assert_eq!(applied(b"old", bytes, 100).unwrap_err().to_string(), expected);
    }
}

/// Devices apply what older builds have made.
#[test]
fn format_1_is_read() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let old = noise(&mut rng, 3_000);
    let new = [&old[..1_000], b"something new", &old[1_500..]].concat();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/delta/delta-v1.bin");
    if std::env::var_os("TIDEGATE_FREEZE").is_some() && !path.exists() {
        std::fs::write(&path, delta(&old, &new)).unwrap();
    }
    assert!(applied(&old, &std::fs::read(&path).unwrap(), new.len()).unwrap() == new);
}
