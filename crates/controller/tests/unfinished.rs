//! Installations without an outcome, on devices that keep checking.

use tidegate_controller::EventKind::{Deferred, Downloading, Installing, RolledBackLocally, Succeeded};
use tidegate_model::{Held, HeldCause};

use crate::fleet::{Act, Fleet, STEP, Script};

const HANGS: Script = &[(0, Act::Report(Installing))];
const IS_PROMPT: Script = &[(0, Act::Report(Downloading)), (STEP, Act::Report(Succeeded))];

fn hold(fleet: &Fleet) -> Held {
    fleet.runner.release(fleet.release).rollout.held().unwrap_or_else(|| panic!("not held: {}", fleet.status()))
}

#[test]
fn a_hanging_canary_costs_a_small_fleet_only_one_more_set_of_canaries() {
    let mut fleet = Fleet::continuous(20);
    fleet.play(48, |turn| if turn < 2 { IS_PROMPT } else { HANGS });
    assert_eq!((fleet.offered.len(), hold(&fleet).cause), (6, HeldCause::NoReports), "{}", fleet.status());
}

#[test]
fn one_hanging_canary_does_not_keep_a_good_release_from_the_others() {
    let mut fleet = Fleet::continuous(20);
    fleet.play(48, |turn| if turn == 2 { HANGS } else { IS_PROMPT });
    assert_eq!(fleet.offered.len(), 20, "{}", fleet.status());
}

#[test]
fn a_hold_says_that_devices_have_failed() {
    const FAILS: Script = &[(0, Act::Report(Installing)), (STEP, Act::Report(RolledBackLocally))];
    let mut fleet = Fleet::continuous(300);
    let Held { cause, message } = hold(fleet.play(48, |turn| [FAILS, HANGS, HANGS, IS_PROMPT, IS_PROMPT][turn % 5]));
    assert!(cause == HeldCause::TooFewSuccesses && message.contains("devices have failed"), "{cause:?}: {message}");
}

#[test]
fn a_hold_without_any_success_mentions_confirmation_and_does_not_suggest_skipping_the_gate() {
    const DEFERS: Script = &[(0, Act::Report(Installing)), (0, Act::Report(Deferred))];
    for script in [HANGS, DEFERS] {
        let message = hold(Fleet::continuous(5).play(24 * 10, |_| script)).message;
        assert!(message.contains("tidegate-agent confirm") && !message.contains("advance"), "{message}");
    }
}
