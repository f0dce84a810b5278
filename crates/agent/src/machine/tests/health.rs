//! Probes after the first success, start-up allowances, and new machines.

use super::*;

/// Starts the trial of r2 on a device that runs r1.
fn trying(mode: Mode) -> Device {
    let mut device = Device::new(mode);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2")).stops_surplus().starts();
    device.events();
    device
}

fn wanted(device: &Device) -> Vec<String> {
    device.machine.wanted().iter().map(|wanted| wanted.target.name().to_owned()).collect()
}

#[test]
fn a_version_that_hangs_in_probation_is_restarted_and_then_rolled_back() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").installs("r2").fails_probe().fails_probe().passes_probe().fails_probe().fails_probe();
    assert!(device.events().is_empty(), "only three failures in a row count");
    device.fails_probe();
    assert_eq!(device.events(), ["Crashed r2 UNHEALTHY"]);
    assert!(!device.machine.wanted()[0].is_up, "the process is to be stopped");
    for _ in 0..2 {
        assert_eq!(device.starts(), "r2");
        device.pass(30_000).fails_probe();
    }
    assert_eq!(device.events(), ["Crashed r2 UNHEALTHY", "Failed r2 UNHEALTHY", "RolledBackLocally r2 UNHEALTHY"]);
    assert_eq!(device.starts(), "r1");
}

#[test]
fn a_probe_that_hangs_until_its_timeout_is_enough() {
    let mut device = Device::new(SERVICE);
    let probe = device.installs("r1").machine.probe().unwrap();
    assert!(device.machine.probe_failed(&probe, device.now, "", device.now + 30_000));
    assert_eq!(device.events(), ["Crashed r1 UNHEALTHY"]);
}

#[test]
fn the_allowance_counts_from_each_start_and_ends_with_a_probe() {
    let mut device = trying(SERVICE);
    device.pass(20_000).ends("r2", &exit(1)).starts();
    let (started, probe) = (device.now, device.machine.probe().unwrap());
    while device.machine.probe_due_ms().unwrap() < started + 30_000 {
        device.fails_probe();
    }
    assert_eq!(device.machine.probe_due_ms(), Some(started + 30_000));
    assert!(!device.machine.probe_failed(&probe, started + 29_000, "", started + 40_000), "it began before the deadline");
    assert_eq!(device.pass(60_000).passes_probe().runs(), "r2");
}

#[test]
fn the_old_version_cannot_pass_the_probe_for_the_new_one() {
    let mut device = trying(Mode::Service { is_beside: true });
    assert_eq!(device.machine.probe_due_ms(), Some(device.now + 5_000), "the new one gets time to listen");
    device.passes_probe();
    assert_eq!((wanted(&device), device.runs(), device.machine.probe()), (vec!["r2".to_owned()], "r1", None));
    device.stops_surplus().pass(30_000).fails_probe();
    assert_eq!(device.events(), ["Failed r2 UNHEALTHY", "RolledBackLocally r2 UNHEALTHY"]);
    assert_eq!(wanted(&device), ["r1"]);
}

#[test]
fn the_old_version_returns_while_a_slow_new_one_starts() {
    let mut device = trying(Mode::Service { is_beside: true });
    let started = device.now;
    device.passes_probe().stops_surplus().pass(1_000).fails_probe();
    assert_eq!(wanted(&device), ["r1", "r2"]);
    device.machine.starting(&sha("r1"), device.now);
    assert_eq!(device.machine.probe_due_ms(), Some(started + 30_000));
    let timeout = device.passes_probe().stops_surplus().machine.probe_timeout(std::time::Duration::from_secs(30));
    assert_eq!((timeout.as_secs(), device.passes_probe().runs()), (3, "r2"));
}

#[test]
fn an_installation_that_becomes_unhealthy_is_reported() {
    let mut device = Device::new(HOOK);
    device.receives(&offer("r1")).fetches().receives(&offer("r1")).machine.hook_starting(None);
    device.machine.hook_exited(&exit(0), device.now);
    device.pass(60_000).fails_probe().passes_probe().events();
    for _ in 0..30 {
        device.fails_probe();
    }
    assert_eq!(device.events(), ["Crashed r1 UNHEALTHY"; 3]);
}

#[test]
fn without_a_probe_or_an_interval_an_idle_agent_does_not_wake_up() {
    for rules in [Rules { alive_ms: Some(5_000), ..Rules::new(SERVICE) }, Rules { health_every_ms: 0, ..Rules::new(SERVICE) }] {
        let mut device = Device::new(SERVICE);
        device.machine.rules = rules;
        assert_eq!(device.installs("r1").pass(1).machine.probe_due_ms(), None);
        let mut device = device.restarted(None);
        device.starts();
        assert_eq!(device.machine.probe_due_ms(), None);
    }
}

#[test]
fn a_new_machine_that_cannot_be_placed_reports_the_oldest_version() {
    let mut device = Device::new(HOOK);
    assert_eq!(device.machine.due_check(device.now).unwrap().assumed_version, None);
    device.receives(&nothing("POSITION_UNKNOWN"));
    assert_eq!(device.machine.due_check(device.now).unwrap().assumed_version, Some("0"));
    device.receives(&nothing("POSITION_UNKNOWN"));
    assert_eq!(device.machine.due_check(device.now), None, "only the first retry is immediate");
}

#[test]
fn a_new_device_checks_again_soon_once_because_a_rollout_may_have_admitted_it() {
    let mut device = Device::new(SERVICE);
    for delay in [5_000, 300_000] {
        device.receives(&nothing("NOT_IN_PHASE"));
        assert_eq!(device.machine.state.checks.due_ms - device.now, delay);
        device.pass(delay);
    }
}

#[test]
fn a_product_that_does_not_exist_yet_is_checked_every_few_minutes() {
    let mut device = Device::new(SERVICE);
    for _ in 0..20 {
        device.machine.product_unknown("no product has this id", device.now, 0);
    }
    assert_eq!(device.machine.state.checks.due_ms - device.now, 240_000);
    assert_eq!(device.machine.state.last_error.as_ref().unwrap().code, "UNKNOWN_PRODUCT");
    assert_eq!(device.pass(240_000).receives(&nothing("ALREADY_LATEST")).machine.state.last_error, None);
}

#[test]
fn a_new_device_key_ends_the_backoff_and_a_renewal_does_not() {
    let mut device = Device::new(SERVICE);
    device.machine.set_device("revoked", device.now);
    for _ in 0..20 {
        device.machine.unauthenticated("the device is revoked", device.now, 0);
    }
    device.machine.set_device("revoked", device.now);
    assert!(device.machine.due_check(device.now).is_none());
    device.machine.set_device("rejoined", device.now);
    assert!(device.machine.due_check(device.now).is_some());
}
