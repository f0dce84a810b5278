//! Installations without an outcome, on devices that keep checking.

use tidegate_fleet::EventKind::{Deferred, Downloading, Failed, Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Held, HeldCause, Verb};

use crate::fleet::{Act, Fleet, STEP, Script};
use crate::support::HOUR;

const HANGS: Script = &[(0, Act::Report(Installing))];
const IS_PROMPT: Script = &[(0, Act::Report(Downloading)), (STEP, Act::Report(Succeeded))];

fn hold(fleet: &Fleet) -> Held {
    fleet.runner.release(fleet.release).rollout.held().unwrap_or_else(|| panic!("not held: {}", fleet.status()))
}

#[test]
fn a_hanging_canary_costs_a_small_fleet_only_one_more_set_of_canaries() {
    let mut fleet = Fleet::new(20);
    fleet.play(48, |turn| if turn < 2 { IS_PROMPT } else { HANGS });
    assert_eq!((fleet.offered.len(), hold(&fleet).cause), (6, HeldCause::NoReports), "{}", fleet.status());
}

#[test]
fn one_hanging_canary_does_not_keep_a_good_release_from_the_others() {
    let mut fleet = Fleet::new(20);
    fleet.play(48, |turn| if turn == 2 { HANGS } else { IS_PROMPT });
    assert_eq!(fleet.offered.len(), 20, "{}", fleet.status());
}

#[test]
fn a_hold_says_that_devices_have_failed() {
    const FAILS: Script = &[(0, Act::Report(Installing)), (STEP, Act::Report(RolledBackLocally))];
    let mut fleet = Fleet::new(100);
    let Held { cause, message, .. } = hold(fleet.play(48, |turn| [FAILS, HANGS, HANGS, IS_PROMPT, IS_PROMPT][turn % 5]));
    assert!(cause == HeldCause::TooFewSuccesses && message.contains("devices have failed"), "{cause:?}: {message}");
}

#[test]
fn a_hold_without_any_success_mentions_confirmation_and_does_not_suggest_skipping_the_gate() {
    const DEFERS: Script = &[(0, Act::Report(Installing)), (0, Act::Report(Deferred))];
    for script in [HANGS, DEFERS] {
        let message = hold(Fleet::new(5).play(24 * 10, |_| script)).message;
        assert!(message.contains("tidegate-agent confirm") && !message.contains("advance"), "{message}");
    }
}

#[test]
fn deferred_devices_have_tried_and_their_held_stage_does_not_grow() {
    const DEFERS: Script = &[(0, Act::Report(Installing)), (0, Act::Report(Deferred))];
    let mut fleet = Fleet::new(100);
    hold(fleet.play(24, |_| DEFERS));
    let (progress, offered) = (fleet.runner.explain("r1"), fleet.offered.len() as u64);
    for counts in [progress.counts, progress.stages[0].outcomes] {
        assert_eq!((counts.attempted, counts.running, counts.silent), (offered, offered, 0), "{}", fleet.status());
    }
    assert!(fleet.status().contains("does not grow while it is held"), "{}", fleet.status());
}

#[test]
fn a_hold_suggests_a_rollback_only_if_devices_can_go_back() {
    let mut fleet = Fleet::new(5);
    assert!(hold(fleet.play(24 * 10, |_| HANGS)).message.ends_with("run `tidegate rollback os --version r1`"));
    let message = fleet.runner.act("r0", tidegate_model::Verb::Disable).explain("r1").held.unwrap().message;
    assert!(message.ends_with("withdraw it with `tidegate rollout withdraw r1`"), "{message}");
}

#[test]
fn the_start_of_a_late_retry_does_not_end_a_hold() {
    use Act::Report;
    const FAILS: Script = &[(0, Report(Installing)), (STEP, Report(Failed))];
    const RETRIES: Script = &[FAILS[0], FAILS[1], (40 * HOUR, Report(Installing)), (40 * HOUR + 4 * STEP, Report(Failed))];
    let script = |turn| match turn {
        30 => FAILS,
        31 => RETRIES,
        32..36 => HANGS,
        _ => IS_PROMPT,
    };
    let mut fleet = Fleet::new(300);
    let offered = fleet.play(30, script).offered.len();
    for _ in 0..20 {
        assert_eq!((fleet.play(1, script).offered.len(), hold(&fleet).cause), (offered, HeldCause::TooFewSuccesses));
    }
}

#[test]
fn a_rollback_does_not_turn_hanging_devices_into_failures() {
    let mut fleet = Fleet::new(20);
    fleet.play(48, |turn| if turn < 2 { IS_PROMPT } else { HANGS });
    crate::rollback::roll_back(&mut fleet.runner, "r1", None, false).unwrap();
    let counts = fleet.runner.at(60 * HOUR).explain("r1").counts;
    assert_eq!((counts.failed, counts.running), (0, 4));
}

#[test]
fn a_pause_before_the_last_success_does_not_delay_a_hold() {
    let script = |turn| if turn < 2 { IS_PROMPT } else { HANGS };
    let mut fleet = Fleet::new(20);
    fleet.runner.act("r1", Verb::Pause);
    fleet.play(100, script).runner.act("r1", Verb::Resume { acknowledge: false });
    assert_eq!(fleet.play(2, script).held(), None);
    assert_eq!(hold(fleet.play(46, script)).cause, HeldCause::NoReports);
}
