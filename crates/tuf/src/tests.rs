//! A repository that this crate writes, as a device reads it.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll, Waker};

use tidegate_model::{Repository, Span, Timestamp, VersionScheme};
use tidegate_signing::SigningKey;

use crate::{
    Error, History, Online, Role, Root, Source, Statement, Target, Targets, TimestampAge, Unsigned, is_renewal_due, refresh,
};

const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);
const NODE: u8 = 9;

impl Source for Repository {
    async fn fetch(&self, name: &str, _: u64) -> Result<Option<Vec<u8>>, String> {
        Ok(self.file(name).cloned().map(String::into_bytes))
    }
}

fn key(seed: u8) -> SigningKey {
    SigningKey::generate(|bytes| bytes.fill(seed)).0
}

fn sign(mut draft: Unsigned, seeds: &[u8]) -> Unsigned {
    for seed in seeds {
        assert!(draft.add_signature(&key(*seed).sign(&draft.message)));
    }
    draft
}

/// Appends a root with these root keys, of which all must sign, and this targets key.
fn rotate(chain: &[String], (root, targets): (&[u8], u8), signers: &[u8]) -> Vec<String> {
    let role =
        |seeds: &[u8]| Role { keys: seeds.iter().map(|seed| key(*seed).public().into()).collect(), threshold: seeds.len() };
    let draft = Root::draft("app", Root::verify(chain).ok().as_ref(), &role(root), &role(&[targets]), &[key(NODE).public()], NOW);
    [chain, &[sign(draft, signers).finish()]].concat()
}

/// The versions 1 to `count`. The seventh raises the security epoch.
fn versions(count: u64) -> Targets {
    versions_with_stable(count, &BTreeSet::new())
}

fn versions_with_stable(count: u64, stable: &BTreeSet<String>) -> Targets {
    let mut targets = Targets::default();
    for number in 1..=count {
        let version = format!("{number}.0.0");
        let statement = Statement {
            revert_to: targets.default_reverts(&version, stable, |_| false),
            ..Statement::new("app", &version, VersionScheme::SemVer, number / 7)
        };
        targets.files.insert((version, "app".to_owned()), Target { size: 1, sha256: "0".repeat(64), platform: None, statement });
    }
    targets
}

fn repository(roots: Vec<String>, targets_key: u8, days: u64) -> Repository {
    let (root, now) = (Root::verify(&roots).unwrap(), NOW.plus(Span::from_days(days)));
    let json = sign(versions(2).draft(&root, now), &[targets_key]).finish();
    let targets = Targets::verify(&root, "app", &json).unwrap();
    let mut online = Online::new(&root, targets.version, 0, now);
    online.drafts = online.drafts.map(|draft| sign(draft, &[NODE]));
    Repository { roots, targets: targets.stored(&root, json, now).unwrap(), online: online.finish() }
}

fn first_root() -> Vec<String> {
    rotate(&[], (&[1, 2], 5), &[1, 2])
}

fn read(repository: &Repository, trusted: &mut BTreeMap<String, String>, days: u64) -> Result<usize, Error> {
    let root = first_root().remove(0);
    let work = std::pin::pin!(refresh(repository.clone(), ("app", &root), trusted, NOW.plus(Span::from_days(days))));
    let Poll::Ready(result) = work.poll(&mut Context::from_waker(Waker::noop())) else { panic!("the source never waits") };
    result.map(|targets| targets.files.len())
}

#[test]
fn a_device_follows_a_rotation_and_then_refuses_the_old_key() {
    let (mut trusted, rotated) = (BTreeMap::new(), rotate(&first_root(), (&[3], 6), &[1, 2, 3]));
    assert_eq!(read(&repository(rotated, 6, 0), &mut trusted, 0), Ok(2));
    let error = read(&repository(first_root(), 5, 1), &mut trusted, 1).unwrap_err();
    assert!(error.message.contains("threshold not met for role targets"), "{error}");
    for signers in [&[1, 3], &[1, 2]] {
        assert!(Root::verify(&rotate(&first_root(), (&[3], 6), signers)).is_err(), "both old keys and the new one must sign");
    }
}

#[test]
fn expired_older_mixed_truncated_and_foreign_metadata_is_refused() {
    let [old, current, new] = [0, 1, 2].map(|days| repository(first_root(), 5, days));
    let with_targets = |json: &str| {
        let mut changed = new.clone();
        changed.targets.json = json.to_owned();
        changed
    };
    for (served, days, cause) in [
        (current.clone(), 9, "timestamp.json expired"),
        (old.clone(), 2, "rollback detected"),
        (with_targets(&current.targets.json), 2, "version"),
        (with_targets(&new.targets.json[..100]), 2, "truncated"),
        (with_targets(&new.targets.json.replace("\"length\":1", "\"length\":2")), 2, "threshold"),
        (repository(rotate(&[], (&[4], 6), &[4]), 6, 2), 2, "threshold"),
    ] {
        let mut trusted = BTreeMap::new();
        assert_eq!(read(&current, &mut trusted, 1), Ok(2));
        let error = read(&served, &mut trusted, days).unwrap_err();
        assert!(error.message.contains(cause), "{cause}: {error}");
        assert_eq!(read(&new, &mut trusted, 2), Ok(2), "{cause}");
    }
    let foreign = Targets::verify(&Root::verify(&first_root()).unwrap(), "other", &new.targets.json);
    assert!(foreign.unwrap_err().message.contains("is signed for product app"));
    assert!(!is_renewal_due(&old.online, NOW) && is_renewal_due(&old.online, NOW.plus(Span::from_days(1))));
}

#[test]
fn reverts_cannot_be_chained_and_never_lower_the_security_epoch() {
    let (targets, mut history) = (versions(7), History::default());
    let mut allowed_from = |running: Option<&str>| {
        history.record(running, &targets);
        Vec::from_iter((1..=7).filter(|number| history.allow(targets.statement(&format!("{number}.0.0")).unwrap()).is_ok()))
    };
    assert_eq!(allowed_from(Some("factory image")), [1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(allowed_from(Some("6.0.0")), [3, 4, 5, 6, 7]);
    assert_eq!(allowed_from(Some("3.0.0")), [3, 4, 5, 6, 7]);
    assert_eq!(allowed_from(None), [3, 4, 5, 6, 7], "a lost state.json allows no more");
    assert_eq!(allowed_from(Some("7.0.0")), [7]);
}

#[test]
fn the_signer_and_not_the_server_orders_code_names() {
    let (mut targets, names) = (Targets::default(), ["zeus", "dunfell", "1.0.0-r9", "kirkstone"]);
    for name in names {
        let sequence = Some(targets.sequence(name, NOW));
        let statement = Statement { sequence, ..Statement::new("app", name, tidegate_model::Scheme::Natural, 0) };
        targets
            .files
            .insert((name.to_owned(), "app".to_owned()), Target { size: 1, sha256: "0".repeat(64), platform: None, statement });
    }
    for (index, running) in names.into_iter().enumerate() {
        let mut history = History::default();
        history.record(Some(running), &targets);
        let allowed = names.into_iter().filter(|name| history.allow(targets.statement(name).unwrap()).is_ok());
        assert_eq!(Vec::from_iter(allowed), names[index..]);
    }
    let frozen: Statement = serde_json::from_str(include_str!("../../../tests/compat/tuf-statement-2.json")).unwrap();
    assert_eq!(Some(&frozen), targets.statement("dunfell"));
}

#[test]
fn a_stable_version_stays_a_revert_target_but_an_unlisted_one_does_not_become_one() {
    let stable = BTreeSet::from(["1.0.0".to_owned()]);
    let listed = |targets: Targets| Vec::from_iter(targets.default_reverts("9.0.0", &stable, |_| false)).join(" ");
    assert_eq!(listed(versions_with_stable(8, &stable)), "1.0.0 6.0.0 7.0.0 8.0.0");
    assert_eq!(listed(versions(8)), "6.0.0 7.0.0 8.0.0");
}

#[test]
fn a_device_that_was_reverted_can_go_back_from_one_hotfix_to_another() {
    let (mut targets, mut history) = (versions(6), History::default());
    for version in ["2.0.1", "5.0.1", "5.0.2"] {
        let statement = Statement::new("app", version, VersionScheme::SemVer, 0);
        targets.files.insert(
            (version.to_owned(), "app".to_owned()),
            Target { size: 1, sha256: "0".repeat(64), platform: None, statement },
        );
    }
    let mut allowed_from = |running| {
        history.record(Some(running), &targets);
        ["2.0.1", "5.0.1"].map(|version| history.allow(targets.statement(version).unwrap()).is_ok())
    };
    assert_eq!(allowed_from("6.0.0"), [false, false]);
    assert_eq!(allowed_from("5.0.2"), [false, true]);
}

#[test]
fn a_device_without_a_clock_refuses_a_timestamp_that_it_has_had_for_a_week() {
    let (mut trusted, mut age) = (BTreeMap::new(), TimestampAge::default());
    assert_eq!(read(&repository(first_root(), 5, 0), &mut trusted, 0), Ok(2));
    for (days, is_valid) in [(0, true), (6, true), (1, false)] {
        age.advance(Span::from_days(days));
        assert_eq!(age.check(&trusted).is_ok(), is_valid, "after {days} more days");
    }
    assert_eq!(read(&repository(first_root(), 5, 1), &mut trusted, 1), Ok(2));
    assert_eq!(age.check(&trusted), Ok(()), "a new timestamp");
}

#[test]
fn a_full_repository_drops_only_its_lowest_obsolete_versions() {
    let mut targets = Targets::default();
    for number in 1..=1_001 {
        assert_eq!(targets.make_room(|_| true), [""; 0], "{number} files fit");
        let version = format!("{number}.0.0");
        let statement = Statement::new("app", &version, VersionScheme::SemVer, 0);
        targets.files.insert((version, "app".to_owned()), Target { size: 1, sha256: "0".repeat(64), platform: None, statement });
    }
    assert_eq!(targets.make_room(|version| version != "1.0.0"), Vec::from_iter((2..=202).map(|number| format!("{number}.0.0"))));
    assert_eq!(targets.files.len(), 800);
}
