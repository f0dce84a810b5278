//! The short sweep for CI, and the proof that planted faults are found.

use crate::Sweep;
use crate::fault::Fault;
use crate::history::{Build, Env, Feature, History, Quality, Ring, Step};
use crate::oracle::Property;
use crate::publishing::Way;

const HISTORIES: u64 = 1_000;

#[test]
fn no_history_violates_a_property() {
    std::thread::scope(|scope| {
        scope.spawn(|| sweep_half(1));
        sweep_half(HISTORIES / 2 + 1);
    });
}

fn sweep_half(first: u64) {
    let (coverage, failures) = Sweep { histories: HISTORIES / 2, first, failures: 1, fault: None }.run();
    println!("{coverage}");
    assert!(failures.is_empty(), "{}", failures[0]);
    assert!(coverage.rarest_pair() >= 50);
    let expected = ["deploy", "widen", "deploy --supersede", "promote", "hotfix", "pause", "undo", "undo --revert", "recall"];
    for operation in expected.into_iter().chain(["freeze", "register", "move", "pin", "apply", "restore", "approve", "rollback"])
    {
        assert!(coverage.operations.contains_key(operation), "no history has a successful {operation}");
    }
    assert!(coverage.operations.contains_key("refuse an unfinished source"), "no history promotes too early");
    for way in Way::ALL {
        assert!(coverage.operations.contains_key(way.name()), "no history offers anything by {way:?}");
    }
}

/// Random histories rarely take the several steps that lead to these.
#[test]
fn a_failed_version_and_a_command_beyond_its_environment_are_refused() {
    let deploy =
        |to, quality, supersede| Step::Deploy { ring: Ring::Stable, to, build: Build { quality, has_arm_file: true }, supersede };
    let (test, prod, wait) = (Some(Env::Test), Some(Env::Prod), Step::Wait(24));
    let failed_in_test = [deploy(prod, Quality::Good, false), wait, deploy(test, Quality::RollsBack, false), wait];
    for (refusal, steps) in [
        ("refuse a failed version", [&failed_in_test[..], &[Step::Widen(prod)]].concat()),
        ("refuse to miss an environment", [&failed_in_test[..], &[deploy(None, Quality::Good, false)]].concat()),
        (
            "refuse to supersede",
            vec![deploy(test, Quality::Good, false), wait, Step::Widen(prod), deploy(prod, Quality::Good, true)],
        ),
    ] {
        let (record, verdict) =
            crate::world::play(&History { seed: 1, features: [Feature::Environments].into(), devices: 30, steps }, None);
        assert!(
            verdict.is_ok() && record.operations.contains(refusal),
            "{refusal}: {verdict:?}\n{}",
            record.transcript.join("\n")
        );
    }
}

/// In order: a reverted device that moves to another cohort, a window that opens on a settled stage, and a widening to all devices
/// just before a window opens. Others restore a backup that was taken during an installation or before a revert.
#[test]
fn rare_histories_violate_no_property() {
    for seed in [43_562, 65_378, 68_019, 4_125, 44_508, 65_703, 4_999, 32_560] {
        let (_, verdict) = crate::world::play(&crate::generate::without_rollbacks(seed), None);
        assert!(verdict.is_ok(), "seed {seed}: {verdict:?}");
    }
}

/// In order: two widenings of a release whose devices with a window are unproven, a rollback to a release whose own rollback awaits
/// review, and the withdrawal of a release with a waitlist under review.
#[test]
fn rare_histories_with_rollbacks_violate_no_property() {
    for seed in [18_081, 21_187, 94_301, 68_045] {
        let (_, verdict) = crate::world::play(&crate::generate::without_queries(seed), None);
        assert!(verdict.is_ok(), "seed {seed}: {verdict:?}");
    }
}

/// The planners of `deploy` and of a request for machines write the policy themselves, so the fault does not reach them.
#[test]
fn each_way_of_publishing_reaches_canaries_and_shows_the_fault_of_the_state_machine() {
    for (seed, way) in (0..).zip(Way::ALL) {
        let history = History { seed, features: Default::default(), devices: 30, steps: Vec::new() };
        let (record, verdict) = crate::world::play(&history, None);
        assert!(verdict.is_ok() && record.operations.contains(way.name()), "{way:?}: {verdict:?}");
        let violated = crate::world::play(&history, Some(Fault::NoPolicyMeansEverybody)).1.err().map(|it| it.property);
        assert_eq!(violated, (!matches!(way, Way::Deploy | Way::Machines)).then_some(Property::Staging), "{way:?}");
    }
}

fn assert_passes(seed: u64) {
    let (_, verdict) = crate::world::play(&crate::generate::without_shares(seed), None);
    assert!(verdict.is_ok(), "seed {seed}: {verdict:?}");
}

#[test]
fn canaries_that_are_lost_during_a_pause_still_hold_the_rollout() {
    [6_396, 11_430].into_iter().for_each(assert_passes);
}

#[test]
fn pinned_devices_do_not_keep_the_controller_from_coming_to_rest() {
    assert_passes(8_381);
}

#[test]
fn an_outage_after_a_skipped_gate_only_holds_a_good_release() {
    [26_046, 518_628].into_iter().for_each(assert_passes);
}

#[test]
fn status_names_a_device_that_seems_to_have_failed_after_a_restore() {
    assert_passes(2_658);
}

#[test]
fn devices_that_appear_during_an_outage_are_listed_until_its_grace_period_ends() {
    assert_passes(3_883);
}

#[test]
fn a_hold_outlasts_a_newer_release_that_takes_its_control_group() {
    assert_passes(6_311);
}

#[test]
fn the_initial_copy_of_an_environment_keeps_its_continuous_gate() {
    assert_passes(8_548);
}

#[test]
fn a_rollback_in_a_former_cohort_is_no_fallback_from_an_own_release() {
    assert_passes(2_502);
}

#[test]
fn a_rollback_may_be_refused_while_the_way_to_its_target_is_halted() {
    assert_passes(11_997);
}

#[test]
fn a_widened_release_that_cuts_off_new_devices_of_a_passed_stage_is_paused() {
    assert_passes(21_479);
}

#[test]
fn a_paused_release_keeps_no_earlier_one_from_devices_that_it_does_not_fit() {
    assert_passes(4_910);
}

#[test]
fn a_hold_outlasts_an_outage_of_its_control_group() {
    assert_passes(14_501);
}

#[test]
fn dead_devices_keep_no_slot_from_those_with_a_window() {
    [12_014, 17_059].into_iter().for_each(assert_passes);
}

#[test]
fn a_stage_whose_devices_never_check_is_held_in_a_short_window() {
    assert_passes(26_251);
}

#[test]
fn an_overtaken_release_names_the_empty_stage_that_keeps_it_from_other_targets() {
    assert_passes(17_540);
}

#[test]
fn a_rollback_owes_no_device_the_version_from_which_it_has_fallen_back() {
    assert_passes(28_826);
}

/// Each search begins at a seed that is known to find the fault, and stays within the seeds of the sweep.
#[test]
fn each_planted_fault_is_found_and_shrinks_to_a_short_history() {
    for (first, fault, property) in [
        (20, Fault::TimeProves, Property::Pacing),
        (75, Fault::LostDevicesSeemOnline, Property::Pacing),
        (432, Fault::EdgeNeverExpires, Property::Agreement),
        (37, Fault::SnapshotMissesRecall, Property::Stops),
        (209, Fault::OffersWhileBlind, Property::FailsClosed),
        (10, Fault::ResumeSkipsReview, Property::Permissions),
        (61, Fault::RevertMissesSplit, Property::Rollbacks),
        (791, Fault::RollbackMissesMoved, Property::Rollbacks),
        (61, Fault::RollbackSkipsBroken, Property::Rollbacks),
        (3, Fault::QueriesAlwaysHold, Property::Pacing),
        (2, Fault::NoUpdateSlots, Property::Capacity),
        (39, Fault::MetricsAreLost, Property::Pacing),
        (27, Fault::SlotsNeverExpire, Property::Progress),
        (408, Fault::NoWaitlist, Property::Pacing),
        (217, Fault::PacingEndsAtCompletion, Property::Pacing),
        (869, Fault::GateEndsAtCompletion, Property::LateFailures),
        (12, Fault::StatusIgnoresDisable, Property::Agreement),
        (1, Fault::PreviewOmitsUnregistered, Property::Agreement),
        (13, Fault::NoPolicyMeansEverybody, Property::Staging),
    ] {
        let (_, failures) = Sweep { histories: HISTORIES + 1 - first, first, failures: 1, fault: Some(fault) }.run();
        let found = failures.first().unwrap_or_else(|| panic!("{fault:?} goes unnoticed"));
        println!("{fault:?}: {found}");
        assert_eq!(found.violation.property, property);
        assert!(found.history.steps.len() <= 8);
    }
}
