//! Runs both register checkers on the same histories: small fixed cases, small random ones compared with an exhaustive search,
//! and long ones from a simulated register with and without bugs.

mod exhaustive;
mod simulation;

use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use self::exhaustive::{has_order, mutate};
use self::simulation::{Bug, Plan, history};
use super::{Verdict, linearizable, versions};
use crate::history::{Operation, Outcome, operations};

const LONG: Plan = Plan { seed: 0, operations: 300, clients: 6, keys: 2, unknown_percent: 6, bug: None };
const SHORT: Plan = Plan { seed: 0, operations: 8, clients: 3, keys: 1, unknown_percent: 25, bug: None };

/// An operation on key `a`.
fn build_operation(f: &str, (invoked, completed): (u64, u64), version: u64, input: Value, outcome: Outcome) -> Operation {
    let version = Some(version).filter(|version| *version > 0);
    let (f, key) = (f.to_owned(), Some("a".to_owned()));
    Operation { index: invoked, invoked, completed, process: 0, f, key, input, node: None, version, outcome }
}

fn read(times: (u64, u64), version: u64, seen: impl Into<Value>) -> Operation {
    build_operation("read", times, version, Value::Null, Outcome::Ok(seen.into()))
}

fn write(times: (u64, u64), version: u64, new: i64) -> Operation {
    build_operation("write", times, version, json!(new), Outcome::Ok(json!(new)))
}

fn cas(times: (u64, u64), version: u64, old: i64, new: i64) -> Operation {
    build_operation("cas", times, version, json!([old, new]), Outcome::Ok(json!([old, new])))
}

fn conflict(times: (u64, u64), old: i64) -> Operation {
    build_operation("cas", times, 0, json!([old, 99]), Outcome::Fail("CONFLICT: it was changed".to_owned()))
}

/// A write with an unknown outcome.
fn lost(began: u64, new: i64) -> Operation {
    build_operation("write", (began, u64::MAX), 0, json!(new), Outcome::Unknown)
}

#[test]
fn small_histories_get_the_expected_verdicts() {
    type Case = (&'static str, Vec<Operation>, bool, bool);
    let one = || write((0, 1), 1, 1);
    let two = || write((2, 3), 2, 2);
    let nothing = Value::Null;
    // Description, history, valid by value, valid by version.
    let cases: Vec<Case> = vec![
        ("nothing happens", vec![], true, true),
        (
            "an object is missing, then there",
            vec![read((0, 3), 0, nothing.clone()), write((1, 5), 1, 1), read((4, 6), 1, 1)],
            true,
            true,
        ),
        ("an object goes missing", vec![one(), read((2, 3), 0, nothing)], false, false),
        ("a read is stale", vec![one(), two(), read((4, 5), 1, 1)], false, false),
        ("a read touches the write that passes it", vec![one(), two(), read((3, 5), 1, 1)], true, true),
        ("a read sees what is written later", vec![one(), read((2, 3), 2, 2), write((4, 5), 2, 2)], false, false),
        ("writes at one time go either way", vec![write((0, 9), 2, 1), write((1, 9), 1, 2), read((10, 11), 2, 1)], true, true),
        (
            "writes at one time go both ways",
            vec![write((0, 9), 2, 1), write((1, 9), 1, 2), read((10, 11), 2, 1), read((12, 13), 1, 2)],
            false,
            false,
        ),
        ("a lost write arrives late", vec![one(), lost(2, 2), read((3, 4), 1, 1), read((5, 6), 2, 2)], true, true),
        ("a lost write is undone", vec![one(), lost(2, 2), read((3, 4), 2, 2), read((5, 6), 1, 1)], false, false),
        ("two change the same value", vec![one(), cas((2, 9), 2, 1, 2), cas((3, 9), 2, 1, 3)], false, false),
        ("a value is found unchanged, and called changed", vec![one(), conflict((2, 3), 1), read((4, 5), 1, 1)], false, false),
        ("the same, with a lost write that explains it", vec![one(), lost(2, 2), conflict((2, 3), 1)], true, true),
        (
            "one lost write explains one change only",
            vec![one(), lost(2, 2), conflict((3, 4), 1), read((5, 6), 1, 1)],
            false,
            false,
        ),
        ("a version is missing", vec![one(), write((2, 3), 3, 2)], true, false),
        ("a lost write has the missing version", vec![one(), lost(0, 3), write((2, 3), 3, 2)], true, true),
        ("a lost write comes too late for it", vec![one(), write((2, 3), 3, 2), lost(4, 3)], true, false),
        ("a change skips a version", vec![one(), lost(0, 3), cas((2, 3), 3, 1, 2)], true, false),
        ("two writes have one version", vec![one(), write((2, 3), 1, 2)], true, false),
    ];
    for (what, operations, by_value, by_version) in cases {
        for (verdict, is_valid) in [(linearizable::check(&operations), by_value), (versions::check(&operations), by_version)] {
            assert!(matches!((&verdict, is_valid), (Verdict::Valid, true) | (Verdict::Invalid(_), false)), "{what}: {verdict:?}");
        }
    }
}

#[test]
fn a_verdict_names_key_and_operations() {
    let describe = |operations: &[Operation]| match (linearizable::check(operations), versions::check(operations)) {
        (Verdict::Invalid(by_value), Verdict::Invalid(by_version)) => [by_value, by_version].concat(),
        other => panic!("{other:?}"),
    };
    let stale = [write((0, 1), 1, 1), write((2, 3), 2, 2), read((4, 5), 1, 1)];
    let expected = [
        "key a: 3 operations are not linearizable: the longest valid prefix has 1 and ends with 1 of operation 0; \
         operation 2 (wrote 2) ended before operation 4 (read 1) began, which still observed that value",
        "key a: version 2 (value 2) violates real-time order: committed before operation 2 (wrote 2) ended, \
         but after operation 4 (read 1) began",
    ];
    assert_eq!(describe(&stale), expected);
    let invented = [write((0, 1), 1, 1), read((4, 5), 2, 7)];
    let expected = [
        "key a: operation 4 (read 7) observed 7, which was never written",
        "key a: operation 4 (read 7) observed 7, which was never written",
    ];
    assert_eq!(describe(&invented), expected);
    let twice = [write((0, 1), 1, 1), write((2, 9), 2, 2), read((4, 5), 3, 1)];
    let Verdict::Invalid(violations) = versions::check(&twice) else { panic!("valid") };
    assert_eq!(violations, ["key a: 1 is version 3 for operation 4 (read 1) and version 1 for operation 0 (wrote 1)"]);
}

#[test]
fn malformed_operations_are_never_valid() {
    let good = || write((0, 1), 1, 1);
    let bad = [
        Operation { key: None, ..good() },
        Operation { f: "append".to_owned(), ..good() },
        Operation { input: json!("1"), ..good() },
        Operation { outcome: Outcome::Ok(json!(2)), ..good() },
        Operation { completed: 0, invoked: 1, ..good() },
        build_operation("cas", (0, 1), 1, json!([1]), Outcome::Unknown),
        build_operation("read", (0, 1), 1, Value::Null, Outcome::Ok(json!(1.5))),
    ];
    for operation in bad {
        for verdict in [linearizable::check(std::slice::from_ref(&operation)), versions::check(std::slice::from_ref(&operation))]
        {
            assert!(matches!(verdict, Verdict::Unknown(_)), "{operation:?}: {verdict:?}");
        }
    }
    let twice = [good(), write((2, 3), 2, 1)];
    assert!(matches!(linearizable::check(&twice), Verdict::Unknown(_)), "no value may be written twice");
    let unversioned = [write((0, 1), 0, 1)];
    assert!(matches!(versions::check(&unversioned), Verdict::Unknown(_)), "an answer needs a version");
    // A violation on another key is still reported.
    let broken = Operation { key: Some("b".to_owned()), ..read((4, 5), 1, 7) };
    assert!(matches!(linearizable::check(&[Operation { input: json!("1"), ..good() }, broken]), Verdict::Invalid(_)));
}

#[test]
fn histories_of_a_correct_register_are_valid() {
    for seed in 0..1_000 {
        let operations = operations(&history(Plan { seed, ..LONG }), "register");
        assert_eq!(linearizable::check(&operations), Verdict::Valid, "seed {seed}");
        assert_eq!(versions::check(&operations), Verdict::Valid, "seed {seed}");
    }
}

#[test]
fn observed_register_bugs_are_detected() {
    for bug in [Bug::StaleRead, Bug::LostWrite, Bug::AppliedTwice, Bug::SwappedOrder, Bug::InventedValue] {
        let mut seen = 0;
        for seed in 0..100 {
            let operations = operations(&history(Plan { seed, bug: Some(bug), ..LONG }), "register");
            if is_seen(&operations) {
                seen += 1;
                let verdict = linearizable::check(&operations);
                assert!(matches!(verdict, Verdict::Invalid(_)), "{bug:?}, seed {seed}: {verdict:?}");
                let verdict = versions::check(&operations);
                assert!(matches!(verdict, Verdict::Invalid(_)), "{bug:?}, seed {seed}: {verdict:?}");
            }
        }
        assert!(seen >= 10, "{bug:?} was seen in {seen} of 100 histories");
    }
}

/// Whether an operation observed a value that was never written, or was overwritten before the operation began.
fn is_seen(operations: &[Operation]) -> bool {
    let written = |operation: &Operation| match operation.f.as_str() {
        "write" => operation.input.as_i64(),
        "cas" => operation.input[1].as_i64(),
        _ => None,
    };
    operations.iter().filter(|operation| operation.output().is_some()).any(|reader| {
        let seen = if reader.f == "cas" { &reader.input[0] } else { reader.output().unwrap_or(&Value::Null) };
        let Some(seen) = seen.as_i64().filter(|_| reader.f != "write") else { return false };
        let Some(writer) = operations.iter().find(|operation| written(operation) == Some(seen)) else { return true };
        operations.iter().any(|other| {
            other.output().is_some()
                && written(other).is_some()
                && other.key == reader.key
                && writer.completed < other.invoked
                && other.completed < reader.invoked
        })
    })
}

#[test]
fn checkers_agree_with_exhaustive_search() {
    let (mut invalid, mut unknown) = ((0, 0), 0);
    for seed in 0..4_000 {
        let mut operations = operations(&history(Plan { seed, ..SHORT }), "register");
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        (0..seed % 4).for_each(|_| mutate(&mut operations, &mut random));
        let describe =
            || operations.iter().fold(format!("seed {seed}"), |describe, operation| format!("{describe}\n{operation:?}"));
        let by_value = linearizable::check(&operations);
        if matches!(by_value, Verdict::Unknown(_)) {
            unknown += 1;
        } else {
            assert_eq!(by_value == Verdict::Valid, has_order(&operations, false), "{by_value:?}, {}", describe());
        }
        let by_version = versions::check(&operations);
        if !has_blind_spot(&operations) || by_version != Verdict::Valid {
            assert_eq!(by_version == Verdict::Valid, has_order(&operations, true), "{by_version:?}, {}", describe());
        }
        invalid.0 += usize::from(by_value != Verdict::Valid);
        invalid.1 += usize::from(by_version != Verdict::Valid);
    }
    assert!(unknown < 40, "{unknown} of 4000 histories were inconclusive");
    assert!(invalid.0 > 300 && invalid.1 > 300, "{invalid:?} of 4000 histories were invalid");
}

/// Whether the history has a case that `versions` checks only loosely: an indeterminate compare-and-set, or a conflict on the
/// value of an indeterminate write.
fn has_blind_spot(operations: &[Operation]) -> bool {
    let unknown = || operations.iter().filter(|operation| operation.outcome == Outcome::Unknown);
    let is_unknown = |value: &Value| unknown().any(|operation| operation.f == "write" && operation.input == *value);
    unknown().any(|operation| operation.f == "cas")
        || operations
            .iter()
            .any(|operation| operation.f == "cas" && operation.output().is_none() && is_unknown(&operation.input[0]))
}
