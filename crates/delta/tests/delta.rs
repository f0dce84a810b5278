//! Round trips, corrupt deltas, and the frozen format.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::io::Cursor;
use std::path::Path;

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tidegate_delta::{Error, apply, make};

fn noise(dice: &mut ChaCha8Rng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    dice.fill_bytes(&mut bytes);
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
fn changed(dice: &mut ChaCha8Rng, old: &[u8]) -> Vec<u8> {
    let mut new = old.to_vec();
    for _ in 0..dice.random_range(1..20) {
        let at = dice.random_range(0..=new.len());
        let end = (at + dice.random_range(0..500)).min(new.len());
        let length = dice.random_range(0..500);
        new.splice(at..end, noise(dice, length));
    }
    new
}

#[test]
fn a_version_comes_out_as_it_was_and_a_small_change_is_a_small_difference() {
    for seed in 0..12 {
        let mut dice = ChaCha8Rng::seed_from_u64(seed);
        // One has more than one segment.
        let length = if seed == 0 { 20_000_000 } else { dice.random_range(0..300_000) };
        let old = noise(&mut dice, length);
        let new = changed(&mut dice, &old);
        let delta = delta(&old, &new);
        assert!(applied(&old, &delta, new.len()).unwrap() == new, "seed {seed}");
        assert!(delta.len() < 25_000, "seed {seed}: {} bytes for a small change of {length}", delta.len());
        if !new.is_empty() {
            let refused = applied(&old, &delta, new.len() - 1).unwrap_err().to_string();
            assert_eq!(refused, "it makes more bytes than the new file has", "seed {seed}");
        }
    }
}

#[test]
fn what_is_damaged_ends_with_an_error_or_other_bytes_and_never_with_more() {
    for seed in 0..300 {
        let mut dice = ChaCha8Rng::seed_from_u64(seed);
        let old = noise(&mut dice, 5_000);
        let new = changed(&mut dice, &old);
        let mut delta = delta(&old, &new);
        let at = dice.random_range(0..delta.len());
        if dice.random_ratio(1, 2) {
            delta.truncate(at);
        } else {
            delta[at] ^= dice.random_range(1..=255_u8);
        }
        if let Ok(out) = applied(&old, &delta, new.len()) {
            assert!(out.len() <= new.len(), "seed {seed}");
        }
    }
    for (bytes, said) in [
        (b"".as_slice(), "it ends too early"),
        (b"#!/bin/sh\necho", "it is no difference between files"),
        (b"TGDELTA\0\x02\0\0\0", "its format is of another version"),
        (b"TGDELTA\0\x01\0\0\0\xff\xff\xff\xff", "a part of it is too long"),
        (b"TGDELTA\0\x01\0\0\0\x09\0", "it ends too early"),
    ] {
        assert_eq!(applied(b"old", bytes, 100).unwrap_err().to_string(), said);
    }
}

/// Devices apply what older builds have made.
#[test]
fn format_1_is_read() {
    let mut dice = ChaCha8Rng::seed_from_u64(1);
    let old = noise(&mut dice, 3_000);
    let new = [&old[..1_000], b"something new", &old[1_500..]].concat();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/delta/delta-v1.bin");
    if std::env::var_os("TIDEGATE_FREEZE").is_some() && !path.exists() {
        std::fs::write(&path, delta(&old, &new)).unwrap();
    }
    assert!(applied(&old, &std::fs::read(&path).unwrap(), new.len()).unwrap() == new);
}
