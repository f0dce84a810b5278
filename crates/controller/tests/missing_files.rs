//! A rollout whose file is lost is suspended, and resumes unaffected when the file is back.

use tidegate_controller::FilePresence::{Missing, Present};
use tidegate_controller::{FilePresence, missing_file_holds};
use tidegate_fleet::EventKind::{Downloading, Failed, Installing};
use tidegate_model::{Artifact, Bundle, Digests, Gate, PAYLOADS, ReleaseSpec, Span, Spec};

use crate::support::{HOUR, PUBLISH, Runner, bundle, canary, release};

/// An active rollout `r3` of a stored file with a delta.
fn rollout(gate: Gate) -> Runner {
    let artifact = |name: &str, sha256: String, base_sha256| Artifact {
        name: name.to_owned(),
        size: 1,
        url: Some(format!("{PAYLOADS}{sha256}")),
        sha256,
        base_sha256,
        digests: Digests::default(),
        signature: None,
        platform: None,
    };
    let artifacts = vec![artifact("image", "a".repeat(64), None), artifact("delta", "b".repeat(64), Some("c".repeat(64)))];
    let stored = Bundle { artifacts, ..bundle("stored") };
    let release = ReleaseSpec { bundle: stored.id.clone(), ..release(3) };
    let mut runner = Runner::new();
    runner
        .apply(vec![Spec::Bundle(stored), Spec::Release(Box::new(release)), Spec::Policy(canary("r3", gate))])
        .act("r3", PUBLISH);
    runner
}

/// The delta is always missing.
fn image_is(runner: &mut Runner, presence: Option<FilePresence>) {
    for command in missing_file_holds(runner.state.catalog(), |file| if file.name == "image" { presence } else { Some(Missing) })
    {
        runner.propose("controller", command).unwrap();
    }
    runner.settle();
}

#[test]
fn only_a_definite_result_changes_what_is_offered() {
    let mut runner = rollout(Gate { min_sample: 10, ..Gate::default() });
    for (presence, offers) in [(None, 5), (Some(Missing), 0), (None, 0), (Some(Present), 5)] {
        image_is(&mut runner, presence);
        assert_eq!(runner.offered(5, "r3").len(), offers, "{presence:?}");
    }
}

#[test]
fn failed_and_overdue_downloads_do_not_count_but_failed_installations_do() {
    let gate = Gate { deadline: Some(Span::from_secs(HOUR)), max_failures: Some(2), min_sample: 10, ..Gate::default() };
    let mut runner = rollout(gate);
    runner.sees(0..20, &[]).reported(0..3, "r3", Downloading).reported(3..4, "r3", Installing);
    image_is(&mut runner, Some(Missing));
    runner.reported(0..6, "r3", Failed).at(10 * HOUR);
    image_is(&mut runner, Some(Present));
    runner.at(11 * HOUR - 1).expect("r3", "Active canary RUNNING");
    assert_eq!(runner.explain("r3").counts.failed, 1);
    runner.at(11 * HOUR).expect("r3", "Paused canary - GATE_FAILED");
}

#[test]
fn a_stage_does_not_bake_while_the_file_is_missing() {
    let mut runner = rollout(Gate { bake: Span::from_secs(HOUR), ..Gate::default() });
    image_is(&mut runner, Some(Missing));
    image_is(runner.at(10 * HOUR), Some(Present));
    assert_eq!(runner.at(11 * HOUR - 1).release("r3").rollout.stage_index, 0);
    assert_eq!(runner.at(11 * HOUR).release("r3").rollout.stage_index, 1);
}
