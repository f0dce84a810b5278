//! A version that has no way back: its predecessor never runs after it.

use super::*;

/// A device that runs r1, and is about to start r2.
fn migrating(mode: Mode) -> Device {
    let (mut device, marked) = (Device::new(mode), CheckResponse { no_rollback: true, ..offer("r2") });
    device.installs("r1").receives(&marked).fetches().receives(&marked).stops_surplus();
    device
}

fn wanted(device: &Device) -> Vec<String> {
    device.machine.wanted().iter().map(|wanted| wanted.target.name().to_owned()).collect()
}

fn crash_thrice(device: &mut Device, release: &str) {
    for _ in 0..3 {
        assert_eq!(wanted(device), [release]);
        device.starts();
        device.ends(release, &exit(1));
    }
}

#[test]
fn the_old_version_stays_down_after_a_failed_trial_and_after_a_failed_fix() {
    for is_beside in [false, true] {
        let mut device = migrating(Mode::Service { is_beside });
        crash_thrice(&mut device, "r2");
        assert_eq!(device.events()[2..], ["Failed r2 CRASHED"]);
        let mut device = device.restarted(None);
        assert_eq!((wanted(&device), device.machine.state.leftover().map(Target::name)), (vec![], Some("r2")));

        device.receives(&offer("r3")).fetches().receives(&offer("r3"));
        crash_thrice(&mut device, "r3");
        assert_eq!(wanted(&device), [""; 0]);
        assert!(device.installs("r4").machine.state.fallback.is_none());
    }
}

#[test]
fn an_operator_can_still_send_the_device_back() {
    let mut device = migrating(SERVICE);
    crash_thrice(&mut device, "r2");
    let revert = CheckResponse { reason: "OFFER_REVERT".to_owned(), ..offer("r1") };
    device.receives(&revert).fetches().receives(&revert);
    assert_eq!(wanted(&device), ["r1"]);
}

#[test]
fn crashes_after_a_healthy_start_only_restart_it() {
    let mut device = migrating(SERVICE);
    device.starts();
    device.passes_probe();
    crash_thrice(&mut device, "r2");
    assert_eq!(wanted(&device), ["r2"]);
}

#[test]
fn a_full_disk_takes_the_trial_back_only_before_it_was_saved() {
    let mut device = migrating(SERVICE);
    device.machine.save_failed();
    assert_eq!(wanted(&device), ["r1"]);

    let mut device = migrating(SERVICE);
    device.machine.save_succeeded();
    device.starts();
    device.ends("r2", &exit(1)).machine.save_failed();
    assert_eq!(device.starts(), "r2");
    assert!(device.machine.may_start(&sha("r2"), device.now));
}

#[test]
fn the_frozen_state_of_such_a_trial_still_has_no_way_back() {
    let mut device = migrating(SERVICE);
    device.machine.state =
        serde_json::from_str(include_str!("../../../../../tests/compat/agent-state-2-no-rollback.json")).unwrap();
    crash_thrice(&mut device, "r2");
    assert_eq!(wanted(&device), [""; 0]);
}
